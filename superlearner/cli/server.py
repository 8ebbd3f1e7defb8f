"""The JupyterLab child process of ``superlearner lab``; it stops whenever the command exits."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import sys
from typing import Any

#: The request of prctl(2) that asks for a signal when the parent ends.
PR_SET_PDEATHSIG = 1
#: What stands before the address in the line that is written to stderr once JupyterLab listens there. (Its own
#: log tells the address before that, so whoever goes there at once may be refused.)
LISTENS = "superlearner: JupyterLab listens at "


def main() -> None:
    """Run JupyterLab with the arguments of the command line; the first one is the pid of the parent."""
    parent = int(sys.argv.pop(1))
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGTERM), 0, 0, 0)
    if os.getppid() != parent:  # it ended before the signal was asked for
        return
    from jupyterlab.labapp import LabApp

    server = LabApp.initialize_server(argv=sys.argv[1:])
    hold_port(server)
    # Callbacks run in the order in which they were added, and binding the port is one of those before.
    server.io_loop.add_callback(
        lambda: print(f"{LISTENS}{server.connection_url}", file=sys.stderr, flush=True)
    )
    server.start()


def hold_port(server: Any) -> None:
    """Bind the port that Jupyter has found free, or another one if it was taken since.

    Jupyter itself binds it only later, and ends if another server that started at the same moment was faster, as
    happens in a class on one machine.
    """
    try:
        held = socket.create_server((server.ip, server.port), backlog=128)
    except OSError:
        held = socket.create_server((server.ip, 0), backlog=128)
        server.port = held.getsockname()[1]
    held.setblocking(False)
    server.http_server.listen = lambda *_: server.http_server.add_sockets([held])


if __name__ == "__main__":
    main()
