"""Starts a guardian, passes on its report and exits, so that it no longer descends from the launching process."""

import os
import signal
import subprocess
import sys

from superlearner._util.os_compat.process_trees import start_python
from superlearner.cluster.local.base_guardian import REPORT, read_report


def main() -> None:
    """Run Python with this program's arguments, until it is ready or has failed."""
    # It inherits the standard input, by which it knows when its owner has exited.
    guardian = start_python(sys.argv[1:], env=os.environ, stdin=sys.stdin, stdout=subprocess.PIPE)
    for number in (signal.SIGTERM, signal.SIGINT):  # the start is cancelled
        signal.signal(number, lambda *_: guardian.terminate())
    assert guardian.stdout is not None
    report = read_report(guardian.stdout)
    if not report:
        sys.exit(guardian.wait())
    sys.stdout.buffer.write(f"{REPORT}{report}\n".encode())


if __name__ == "__main__":
    main()
