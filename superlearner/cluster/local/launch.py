"""Starts and stops the daemon of a local cluster.

The daemon runs the Dask scheduler and supervises the nodes. Notebooks, scripts and commands start it in the same
way, so sandboxes outlive the kernel that created them.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from pathlib import Path
from typing import IO

import psutil

from superlearner import setting
from superlearner._util.os_compat.process_trees import module_arguments, start_python
from superlearner._util.paths import state_dir
from superlearner._util.running_cell import kernel_shell
from superlearner._util.simulated_mode import SIMULATED_VARIABLE
from superlearner.cluster.local.base_guardian import STOP_FILE, STOP_TIMEOUT, read_report
from superlearner.cluster.local.locks import STARTING, locked
from superlearner.cluster.storage.connection_file import (
    GUARDIAN,
    JOURNAL,
    ConnectionInfo,
    connection_path,
    daemon_process,
    find_connection,
    is_orphaned,
    is_zombie,
    journal_path,
    read_connection,
    state_path,
)
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.errors import SuperlearnerError, with_fields
from superlearner.sandbox.spawn.start_method import spawns

#: Dask's ``distributed.nanny.pre-spawn-environ``. Set for the daemon, since forked workers would get it too late.
_ENVIRONMENT = {
    "MALLOC_TRIM_THRESHOLD_": "65536",
    "MKL_NUM_THREADS": "1",
    "OMP_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
}
#: Prefixes the error message with which the daemon refuses to start.
REFUSED = "refused: "
#: Seconds to wait for a daemon that failed to start to exit, and for killed processes to disappear.
_EXIT_TIMEOUT = 10
_KILL_TIMEOUT = 5
#: Seconds between checks whether a start was aborted.
_ABORT_POLL = 0.02
#: Bytes of the daemon's log that an error quotes.
_LOG_TAIL = 2000


class DaemonFailed(SuperlearnerError):
    """The local cluster could not start; none of its processes is left."""

    code = "daemon_failed"
    advice = (
        "`superlearner doctor` lists what this machine lacks. For a simulated cluster in Python, set the environment "
        f"variable {SIMULATED_VARIABLE} to 1 before importing superlearner."
    )


@with_fields
class AlreadyRuns(DaemonFailed):
    """The shared local cluster is already running; no other was started."""

    code = "already_runs"
    template = "A local cluster is already running (process {pid}); no new one was started."
    advice = "connect() to it, or stop it with `superlearner stop`."
    plain_advice = "Use it, or stop it with `superlearner stop`."

    pid: int = 0


def start_daemon(
    nodes: Sequence[str] | None,
    *,
    detached: bool,
    owned: bool = False,
    server: int | None = None,
    dashboard: bool | int | None = None,
    labels: Mapping[str, Mapping[str, str]] | None = None,
    state: Path | None = None,
    timeout: float | None = None,
    abort: threading.Event | None = None,
    meanwhile: Callable[[], object] = lambda: None,
) -> ConnectionInfo:
    """Start a local cluster and wait until all its nodes are ready.

    A `detached` cluster is the shared one, which has a connection file and runs until it is stopped; any other exits
    with this process. The shared one also stops, keeping its state, with this process if it is `owned`, or once the
    Jupyter server with the pid `server` and the user's other servers have exited. Any other cluster keeps its sandboxes
    only if it has a `state` directory.

    `nodes`, `dashboard`, `timeout` (``start-timeout``) and each node's `labels` default to the settings.
    The start is aborted once `abort` is set, and `meanwhile` is called during it.

    On failure no process is left, and the message of `DaemonFailed` ends with the daemon's output.
    """
    _reap_exited_daemons()
    owned = owned or not detached
    if detached:
        state = state_path()
        journal: Path | None = journal_path()
    else:
        journal = None if state is None else state / JOURNAL
    with (
        _starting_shared(abort) if detached else contextlib.nullcontext(),
        tempfile.TemporaryFile() as log,  # the daemon's stderr, for its lifetime
    ):
        settings = {
            "nodes": nodes if nodes is None else list(nodes),
            "labels": {name: dict(own) for name, own in (labels or {}).items()},
            "path": str(connection_path()) if detached else None,
            "owned": owned,
            "server": server,
            "dashboard": dashboard,
            "journal": None if journal is None else str(journal),
            "state": None if state is None else str(state),
            # If they are not loaded, the daemon reads them itself; loading them first would delay its start.
            "config": setting.everything() if setting.is_loaded() else None,
        }
        relay = module_arguments("superlearner.cluster.local.relay_main") if _needs_relay(owned=owned) else []
        daemon = start_python(
            [*relay, *module_arguments(GUARDIAN), json.dumps(settings)],
            # An owned daemon stops when its standard input closes, which happens however the owner exits.
            stdin=subprocess.PIPE if owned else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=log,
            env=_ENVIRONMENT | os.environ,
        )
        report = _read_report(daemon)
        try:
            meanwhile()
            if settings["config"] is None:
                setting.everything()  # raises for an invalid setting
            spawns()  # raises for a start method that cannot work here
            seconds = setting.get("start-timeout") if timeout is None else timeout
            connection = ConnectionInfo.parse(_await_ready(report, seconds, daemon, log, abort))
            if relay:
                daemon.wait()
        except BaseException:
            _stop_process(daemon)
            raise
        _daemons[connection.pid] = daemon
    return connection


def _needs_relay(*, owned: bool) -> bool:
    """Return whether the cluster must not descend from this process.

    VS Code's Interrupt and Restart signal all descendants of a kernel. On Windows, any restart of a kernel kills them.
    """
    return not owned if os.name == "nt" else kernel_shell() is not None


@contextlib.contextmanager
def _starting_shared(abort: threading.Event | None) -> Iterator[None]:
    """Start the shared cluster in the block; of two concurrent starts, the second waits and raises `AlreadyRuns`."""
    with locked(state_dir() / STARTING, wait=True, abort=abort):
        before = read_connection(connection_path())
        if before is not None and is_orphaned(before):
            _await_stop(before, abort)
        if before is not None and before.alive:
            raise AlreadyRuns(before.pid)
        yield
        if before is not None:
            # It has exited, even if it ran in another container: the new daemon holds the journal's lock.
            before.forget()


def _await_stop(orphan: ConnectionInfo, abort: threading.Event | None) -> None:
    """Wait until a cluster that is stopping has saved its state and exited."""
    deadline = time.monotonic() + STOP_TIMEOUT + _EXIT_TIMEOUT
    while orphan.alive:
        _raise_if_aborted(abort)
        if time.monotonic() >= deadline:
            error = DaemonFailed("The previous local cluster is still stopping; no new one was started.")
            error.advice = f"Try again, or kill its process, {orphan.pid}."
            raise error
        time.sleep(_ABORT_POLL)


def _raise_if_aborted(abort: threading.Event | None) -> None:
    if abort is not None and abort.is_set():
        raise DaemonFailed("The start of the local cluster was cancelled.")


#: Daemons started by this process, which must reap them and hold the standard input of owned ones.
_daemons: dict[int, subprocess.Popen[bytes]] = {}


def _reap_exited_daemons() -> None:
    """Reap the daemons that were killed, or stopped by another process: `stop_daemon` is never called for those."""
    for daemon in list(_daemons.values()):  # a copy, as other threads start and stop daemons
        daemon.poll()


def stop_daemon(connection: ConnectionInfo, timeout: float = 20.0, *, keep: bool = False) -> None:
    """Stop a local cluster and wait until all its processes are gone; idempotent.

    Its sandboxes and checkpoints are deleted. With `keep` they stay on disk, as after a crash, and the next start of
    the shared cluster restores them. A `state` directory that was passed to `start_daemon` is always kept.
    """
    daemon = _daemons.pop(connection.pid, None)
    process = daemon_process(connection)
    if process is not None:
        with contextlib.suppress(psutil.NoSuchProcess):  # it was already stopping
            _stop_tree(process, timeout, connection.directory)
    if daemon is not None:
        if daemon.stdin:
            daemon.stdin.close()
        daemon.wait()
    if connection.state is None or connection.path is None:
        connection.forget()
        return
    folder = Path(connection.state).parent
    folder.mkdir(parents=True, exist_ok=True)  # it may have been removed
    left = "the cluster has stopped, but its sandboxes were not deleted"
    with locked(folder / STARTING, wait=True, otherwise=left):
        connection.forget()
        if process is not None and not keep and find_connection() is None:
            # A clean stop deletes the cluster's sandboxes, but never a successor's.
            StateDirectory(connection.state).clear()


def delete_kept_sandboxes() -> None:
    """Delete the sandboxes of the shared cluster, which has stopped; raise `LockHeld` if one is using them."""
    left = "nothing was deleted"
    with (
        locked(state_dir() / STARTING, wait=True, otherwise=left),
        locked(Path(f"{journal_path()}.lock"), otherwise=left),  # a running cluster holds it, on any machine
    ):
        StateDirectory(state_path()).clear()


def _read_report(daemon: subprocess.Popen[bytes]) -> Future[str]:
    """Read a daemon's connection info in a thread, because Windows has no timeouts for pipes."""
    report: Future[str] = Future()

    def read() -> None:
        assert daemon.stdout is not None
        with daemon.stdout:
            connection = read_report(daemon.stdout)
        report.set_result(connection)

    threading.Thread(target=read, name="superlearner-launch", daemon=True).start()
    return report


def _await_ready(
    report: Future[str],
    timeout: float,
    daemon: subprocess.Popen[bytes],
    log: IO[bytes],
    abort: threading.Event | None,
) -> str:
    """Return the connection info that a daemon reports when ready; raise `DaemonFailed` if it exits or is too slow."""
    deadline = time.monotonic() + timeout
    while not wait([report], _ABORT_POLL).done:
        _raise_if_aborted(abort)
        if time.monotonic() >= deadline:
            raise DaemonFailed(f"The local cluster was not ready within {timeout:g} s.")
    if report.result():
        return report.result()

    daemon.wait(_EXIT_TIMEOUT)
    log.seek(0)
    output = log.read()[-_LOG_TAIL:].decode(errors="replace").strip()
    if output.startswith(REFUSED):
        refused = DaemonFailed(output.removeprefix(REFUSED))
        refused.advice = ""  # the message says what to do
        raise refused
    raise DaemonFailed(f"The local cluster could not start. Output of its daemon: {output or 'none'}.")


def _stop_process(daemon: subprocess.Popen[bytes]) -> None:
    if daemon.stdin and os.name == "nt":  # where a terminated guardian could not delete its files
        daemon.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            daemon.wait(_EXIT_TIMEOUT)
    with contextlib.suppress(psutil.NoSuchProcess):
        _stop_tree(psutil.Process(daemon.pid), timeout=_EXIT_TIMEOUT)
    daemon.wait()
    if daemon.stdin:
        daemon.stdin.close()


def _stop_tree(process: psutil.Process, timeout: float, directory: str | None = None) -> None:
    """Terminate a guardian, which stops its nodes, and wait; then kill what is left of its process tree."""
    tree = [process, *process.children(recursive=True)]
    if directory is None or not _write_stop_file(directory):
        process.terminate()
    alive = _wait_exit(tree, timeout)
    for left in alive:
        with contextlib.suppress(psutil.NoSuchProcess):
            left.kill()
    _wait_exit(alive, _KILL_TIMEOUT)


def _write_stop_file(directory: str) -> bool:
    """Ask a guardian to stop through its file; return False if it has none."""
    try:
        with Path(directory, STOP_FILE).open("r+b") as file:
            file.write(b"stop")
    except OSError:
        return False
    return True


def _wait_exit(processes: list[psutil.Process], timeout: float) -> list[psutil.Process]:
    """Wait until all processes have exited; return those that have not.

    A zombie counts as exited: its parent, perhaps a notebook's kernel, may not reap it soon.
    """
    deadline = time.monotonic() + timeout
    while processes and time.monotonic() < deadline:
        _, alive = psutil.wait_procs(processes, timeout=0.05)
        processes = [process for process in alive if not is_zombie(process)]
    return processes
