"""The program of a spawned daemon. It reads its settings from standard input, and reports on standard output."""

import gc
import json
import os
import warnings

from superlearner.cluster.local.guardian import checking_dependencies, listen_for_pages, listen_for_scheduler
from superlearner.sandbox.limits.limits import raise_open_file_limit
from superlearner.sandbox.spawn.environment import restore_python_path
from superlearner.sandbox.spawn.parent_pipe import read_settings, take_descriptor


def main() -> None:
    """Run a daemon, on the ports of its predecessor if it has one."""
    warnings.simplefilter("ignore")
    ready = take_descriptor(1)
    raise_open_file_limit()
    gc.disable()  # collecting during imports adds 10% and finds little
    with checking_dependencies():
        from superlearner.cluster.local import daemon
        from superlearner.cluster.wire.tls import make_unused_defaults

        make_unused_defaults()

    gc.freeze()
    gc.enable()
    settings = json.loads(read_settings())
    restore_python_path(settings.pop("python_path"))
    daemon.complete(settings)
    settings["ready"] = ready
    settings["listener"] = listen_for_scheduler(settings["port"])
    settings["pages"] = listen_for_pages(settings["pages_port"] or settings["dashboard"], settings["journal"])
    ports = [settings[name].getsockname()[1] for name in ("listener", "pages")]
    os.write(ready, "ports {} {}".format(*ports).encode())
    daemon.main(settings)


if __name__ == "__main__":
    main()
