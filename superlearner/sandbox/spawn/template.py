"""The template of fork servers: a pre-initialised process from which a local cluster forks them.

It has imported the code of hosts and warmed it up. Each node has its fork server forked here, within milliseconds, and
all of them share that memory. The template outlives the scheduler and its nodes, whose successors need it immediately.

Requests come over a socket that `start` opens, and that forked processes inherit. The template exits when all of them
have exited. Without one, a node starts its fork server as a new interpreter.
"""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import traceback
from pathlib import Path
from typing import NoReturn

import msgpack

from superlearner.sandbox.spawn.environment import of_new_interpreter, scrubbed, search_path

#: Maximum size of a request in bytes; it contains the environment of the hosts and their search path.
_MAX_REQUEST = 2**17
#: Where this process, and those forked from it, can ask for fork servers.
_requests: socket.socket | None = None
#: The template, in the process that started it.
_process: subprocess.Popen[bytes] | None = None


def start() -> None:
    """Start the template without waiting for it."""
    global _requests, _process  # noqa: PLW0603 - forked processes inherit them
    _requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        _process = subprocess.Popen(
            [sys.executable, "-P", "-m", "superlearner.sandbox.spawn.template", str(theirs.fileno())],
            env=of_new_interpreter(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=[theirs.fileno()],
            start_new_session=True,
        )


def descriptors() -> set[int]:
    """Return the descriptors that a forked process must keep to use the template."""
    return set() if _requests is None else {_requests.fileno()}


def fork_server(control: socket.socket, root: str) -> bool:
    """Fork a fork server, connected to this node by `control`; return False if there is no template.

    Its hosts get the same environment and find the same modules as those of a new interpreter. Their directories are
    below `root`.
    """
    if _requests is None:
        return False
    request = msgpack.packb([scrubbed(os.environ), search_path(), root], unicode_errors="surrogateescape")
    if len(request) > _MAX_REQUEST:
        return False
    try:
        socket.send_fds(_requests, [request], [control.fileno()], socket.MSG_DONTWAIT)
    except OSError:  # it has exited, or the request is too large
        return False
    return True


class ForkedServer:
    """A fork server forked by the template, with the subset of `subprocess.Popen` that its node needs."""

    def __init__(self, pid: int) -> None:
        import psutil

        self.pid = pid
        self._process: psutil.Process | None = None
        with contextlib.suppress(psutil.NoSuchProcess):
            self._process = psutil.Process(pid)

    def kill(self) -> None:
        """Kill it, unless it has exited."""
        import psutil

        with contextlib.suppress(psutil.NoSuchProcess):
            if self._process is not None:
                self._process.kill()

    def wait(self, timeout: float | None = None) -> None:
        """Wait for its exit; raise `subprocess.TimeoutExpired` after `timeout` seconds."""
        import psutil

        try:
            if self._process is not None:
                self._process.wait(timeout)
        except psutil.TimeoutExpired:
            raise subprocess.TimeoutExpired("the fork server", timeout or 0.0) from None


def main() -> None:
    """Fork servers until all clients have exited. Argument: the descriptor of the request socket."""
    from superlearner.sandbox.spawn import forkserver_main

    requests = socket.socket(fileno=int(sys.argv[1]))
    forkserver_main.prepare()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps the servers
    while True:
        request, received, _, _ = socket.recv_fds(requests, _MAX_REQUEST, 1)
        if not received:
            return
        with contextlib.suppress(OSError):  # the node notices that its socket is closed
            if os.fork() == 0:
                requests.close()
                _become_server(socket.socket(fileno=received[0]), request)
        os.close(received[0])


def _become_server(control: socket.socket, request: bytes) -> NoReturn:
    from superlearner.sandbox.spawn import forkserver_main

    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        environment, sys.path[:], root = msgpack.unpackb(request, unicode_errors="surrogateescape")
        os.environ.clear()
        os.environ.update(environment)
        forkserver_main.serve(control, Path(root), prepared=True)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(0)


if __name__ == "__main__":
    main()
