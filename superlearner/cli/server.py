"""The JupyterLab child process of ``superlearner lab``; it stops whenever the command exits."""

import os
import socket
import sys
import threading
from typing import Any

from superlearner._util.simulated_mode import simulated_mode

#: Prefixes the address on stderr once JupyterLab listens. Its own log has the address before it accepts connections.
LISTENS = "superlearner: JupyterLab listens at "


def main() -> None:
    """Run JupyterLab with the arguments of the command line, until its standard input is closed."""
    started: list[Any] = []
    stop_with_parent(started)
    # If jsonschema can import this, it compiles dozens of grammars for the format "iri", which Jupyter does not use.
    sys.modules.setdefault("rfc3987_syntax", None)  # type: ignore[arg-type]
    from jupyterlab.labapp import LabApp

    server = LabApp.initialize_server(argv=sys.argv[1:])
    if simulated_mode():
        server.web_app.settings["page_config_hook"] = without_dashboard
    hold_port(server)
    # Callbacks run in the order in which they were added, and binding the port is one of those before.
    server.io_loop.add_callback(
        lambda: print(f"{LISTENS}{server.connection_url}", file=sys.stderr, flush=True)
    )
    server.io_loop.add_callback(started.append, server)
    server.start()


def stop_with_parent(started: list[Any]) -> None:
    """Stop the server in `started`, or exit if it has not started, once the parent closes our input or dies."""
    pipe = os.dup(0)
    with open(os.devnull, "rb") as nothing:  # noqa: PTH123
        os.dup2(nothing.fileno(), 0)  # on Windows, a pending read of stdin can block the loading of libraries

    def watch() -> None:
        os.read(pipe, 1)
        if not started:
            os._exit(0)
        started[0].io_loop.add_callback(started[0].stop)

    threading.Thread(target=watch, name="superlearner-parent", daemon=True).start()


def without_dashboard(_handler: Any, config: dict[str, Any]) -> dict[str, Any]:
    """Hide the Cluster button: each kernel has its own simulated cluster, and the server has none to show."""
    return config | {"disabledExtensions": [*config.get("disabledExtensions", ()), "superlearner:dashboard"]}


def hold_port(server: Any) -> None:
    """Bind the port that Jupyter has found free, or another one if it was taken since.

    Jupyter itself binds it only later, and exits if another server that started at the same moment was faster, as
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
