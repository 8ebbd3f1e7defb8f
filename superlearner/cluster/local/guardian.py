"""The parent of a local cluster's daemon: restarts it if it is killed, and stops it when its owner exits.

The daemon runs the scheduler and the nannies, so all nodes die with it. The guardian then kills what is left and starts
a new daemon with the same socket and keys, which restores every sandbox from the state directory with a higher epoch
and continues the journal. Clients reconnect automatically. For robustness, the guardian has one thread and no other
job.

Imports dominate startup, so the guardian imports the daemon's modules once and forks it; the daemon forks the workers'
fork server, and all share that memory. The template for the sandboxes' fork servers starts earlier and serves all
daemons. With the start method ``spawn``, `superlearner.cluster.local.spawning_guardian` takes over instead.

`superlearner.cluster.local.launch` starts it as ``python -m superlearner.cluster.local.guardian SETTINGS``.
"""

import contextlib
import gc
import json
import os
import selectors
import signal
import socket
import sys
import time
import warnings
from collections.abc import Callable, Iterator
from multiprocessing import get_context
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any

from superlearner._util.dependencies import naming_old_dependencies
from superlearner.cluster.dask_compat import features
from superlearner.cluster.local.base_guardian import STOP_TIMEOUT, BaseGuardian, read_report
from superlearner.cluster.wire.keys import new_keys
from superlearner.cluster.wire.processes import pin_machine_id
from superlearner.errors import Unsupported
from superlearner.sandbox.spawn import template
from superlearner.sandbox.spawn.parent_pipe import take_descriptor
from superlearner.sandbox.spawn.start_method import spawns

#: The listen backlog; the same as ``distributed.comm.socket-backlog``.
_BACKLOG = 2048
#: Seconds between checks whether the Jupyter servers that a cluster was started for still run.
_SERVER_POLL = 0.5


class Guardian(BaseGuardian):
    """Supervises a forked daemon; `run_daemon` is like `superlearner.cluster.local.daemon.main`."""

    def __init__(self, settings: dict[str, Any], run_daemon: Callable[[dict[str, Any]], None]) -> None:
        super().__init__(settings)
        self._run = run_daemon
        #: The scheduler's socket. It stays open from one daemon to the next, so that clients connect without retries.
        self._listener = listen_for_scheduler()
        self._wakeup, self._write = socket.socketpair()
        self._wakeup.setblocking(False)
        self._write.setblocking(False)

    def run(self) -> int:
        """Run daemons until one exits normally or the owner exits; return the exit code."""
        signal.set_wakeup_fd(self._write.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD):
            signal.signal(number, lambda *_: None)  # `_watch` reads it from the wakeup socket
        return super().run()

    def _run_daemon(self) -> int:
        ready, ready_write = os.pipe()
        # The write end closes however this process exits, which stops the daemon.
        guardian, guardian_write = os.pipe()
        settings = {
            **self._daemon_settings(),
            "ready": ready_write,
            "guardian": guardian,
            "listener": self._listener,
        }
        daemon = get_context("fork").Process(target=self._be_daemon, args=(settings, [ready, guardian_write]))
        daemon.start()
        os.close(ready_write)
        os.close(guardian)
        try:
            return self._watch(daemon, ready)
        finally:
            os.close(ready)
            assert daemon.pid is not None
            with contextlib.suppress(ProcessLookupError):
                os.killpg(daemon.pid, signal.SIGKILL)  # the remaining processes of a killed daemon
            daemon.join()
            os.close(guardian_write)

    def _be_daemon(self, settings: dict[str, Any], foreign: list[int]) -> None:
        """Run a daemon in a forked child, which keeps none of the guardian's signals and descriptors."""
        os.setsid()
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD):
            signal.signal(number, signal.SIG_DFL)
        self._wakeup.close()
        self._write.close()
        for descriptor in foreign if self._starter is None else [*foreign, self._starter]:
            os.close(descriptor)
        self._run(settings)

    def _watch(self, daemon: BaseProcess, ready: int) -> int:
        """Wait for the daemon to exit; meanwhile report that it is ready, and pass on requests to stop."""
        received = b""
        deadline: float | None = None
        idle = None if self._servers is None else _SERVER_POLL
        with selectors.DefaultSelector() as selector:
            selector.register(self._wakeup, selectors.EVENT_READ)
            selector.register(ready, selectors.EVENT_READ)
            if self._has_owner:
                # Nothing is ever written there: readable means that the owner has exited.
                selector.register(0, selectors.EVENT_READ)
            while daemon.exitcode is None:
                for key, _ in selector.select(
                    idle if deadline is None else max(0.0, deadline - time.monotonic())
                ):
                    if key.fileobj == ready:
                        chunk = os.read(ready, 65536)
                        received += chunk
                        if not chunk:
                            selector.unregister(ready)
                            self._report_ready(read_report(received.splitlines()))
                    elif key.fileobj == 0:
                        selector.unregister(0)
                        self._stop_orphaned()
                    elif self._stop_requested():
                        self._stopping = True
                self._check_servers()
                if self._stopping and deadline is None:
                    daemon.terminate()
                    # Until it is ready it has nothing to save, and Dask may hang on closing a nanny that is starting.
                    deadline = time.monotonic() + (STOP_TIMEOUT if self._connection else 0.0)
                if deadline is not None and time.monotonic() >= deadline:
                    daemon.kill()
        return daemon.exitcode

    def _stop_requested(self) -> bool:
        requested = False
        with contextlib.suppress(BlockingIOError):
            while numbers := self._wakeup.recv(4096):
                requested = requested or bool({signal.SIGTERM, signal.SIGINT} & set(numbers))
        return requested


def main() -> None:
    """Run the guardian; the command line has the settings as JSON."""
    warnings.simplefilter("ignore")
    settings = json.loads(sys.argv[1]) | {"ready": take_descriptor(1)}
    pin_machine_id()
    gc.disable()  # collecting during imports adds 10% and finds little
    settings["spawns"] = spawns((settings["config"] or {}).get("start-method"))
    if settings["spawns"]:
        from superlearner.cluster.local.spawning_guardian import SpawningGuardian

        gc.enable()
        sys.exit(SpawningGuardian(settings).run())

    receive_keys = _make_keys()
    with checking_dependencies():
        from superlearner.cluster.local import daemon

        daemon.import_all()
    # Forked processes share existing objects as long as the garbage collector does not write to them.
    gc.freeze()
    gc.enable()
    template.start()
    settings["tls"] = receive_keys()
    daemon.complete(settings)
    settings["pages"] = listen_for_pages(settings["dashboard"], settings["journal"])
    sys.exit(Guardian(settings, daemon.main).run())


@contextlib.contextmanager
def checking_dependencies() -> Iterator[None]:
    """Exit with the reason if Dask lacks a needed internal, or if the block fails on an old package."""
    try:
        with naming_old_dependencies():
            features.require(*features.FEATURES)
            yield
    except Unsupported as error:
        from superlearner.cluster.local.launch import REFUSED

        sys.exit(f"{REFUSED}{error}")


def listen_for_scheduler(port: int = 0) -> socket.socket:
    """Return the scheduler's listening socket."""
    listener = socket.create_server(("127.0.0.1", port), backlog=_BACKLOG)
    listener.setblocking(False)
    return listener


def listen_for_pages(dashboard: bool | int, journal: str | None = None) -> socket.socket:
    """Return the HTTP socket that successive schedulers share; exit if its port is unavailable.

    If another cluster holds the same `journal`, that is reported instead, as it may also hold the port.
    """
    port = 0 if isinstance(dashboard, bool) else dashboard
    try:
        pages = socket.create_server(("127.0.0.1", port))
    except OSError as error:
        from superlearner.cluster.local.launch import REFUSED
        from superlearner.cluster.local.locks import lock_holder
        from superlearner.cluster.local.not_found import refused

        if journal is not None and (held := lock_holder(Path(f"{journal}.lock"))) is not None:
            sys.exit(f"{REFUSED}{refused(journal, held)}")
        why = str(error.strerror).partition(" (while")[0]  # without the address, which Python appends
        sys.exit(
            f"{REFUSED}Dask's dashboard cannot be served at 127.0.0.1, port {port}: {why}. Nothing was started. Set "
            "superlearner.dashboard to another port, or to true for any free port."
        )
    pages.setblocking(False)
    return pages


def _make_keys() -> Callable[[], dict[str, str]]:
    """Generate the cluster's keys in a child process; return a function that waits for them.

    Importing `cryptography` would add a tenth to the startup time, and nothing else needs it.
    """
    context = get_context("fork")
    receiving, sending = context.Pipe(duplex=False)
    maker = context.Process(target=lambda: sending.send(new_keys()))
    maker.start()
    sending.close()

    def receive() -> dict[str, str]:
        with receiving:
            keys: dict[str, str] = receiving.recv()
        maker.join()
        return keys

    return receive


if __name__ == "__main__":
    main()
