"""The program of a spawned host. It connects to its node after its imports, so they count against no time limit."""

import contextlib
import os
import signal
import sys
import time
import traceback
from typing import NoReturn

from superlearner.sandbox.host import main as host
from superlearner.sandbox.limits import limits
from superlearner.sandbox.limits.prctl import PR_SET_CHILD_SUBREAPER, prctl
from superlearner.sandbox.payloads import by_value
from superlearner.sandbox.payloads.payload import pickle_modules_by_reference
from superlearner.sandbox.spawn.environment import restore_python_path
from superlearner.sandbox.spawn.loopback import Invitation
from superlearner.sandbox.spawn.parent_pipe import read_settings


def main() -> NoReturn:
    """Run a host, and exit without waiting for the application's threads."""
    code = limits.EXIT_BROKEN
    try:
        invitation, python_path = read_settings()
        restore_python_path(python_path)
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        prctl(PR_SET_CHILD_SUBREAPER, 1)
        limits.raise_oom_score()
        pickle_modules_by_reference()
        by_value.import_from_senders()
        limits.startup_cpu_time = time.process_time()
        code = host.main(Invitation(*invitation).connect())
    except BaseException:
        host.write_output(traceback.format_exc())
    finally:
        with contextlib.suppress(Exception):
            sys.stdout.flush()
        os._exit(code)


if __name__ == "__main__":
    main()
