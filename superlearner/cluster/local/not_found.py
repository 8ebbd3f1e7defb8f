"""Explains why no shared local cluster was found: none is running, or its connection file is elsewhere."""

from pathlib import Path

from superlearner._util.paths import runtime_dir, state_dir
from superlearner.cluster.local.locks import STARTING, LockHeld, holder_name, lock_holder
from superlearner.cluster.storage.connection_file import (
    connection_path,
    is_orphaned,
    journal_path,
    read_connection,
)
from superlearner.errors import ClusterNotFound


def not_found(waiting: str = "") -> ClusterNotFound:
    """Return the error for a program that needs a running cluster; `waiting` is appended if none is running."""
    last = read_connection(connection_path())
    if last is not None and is_orphaned(last) and last.alive:
        return ClusterNotFound(f"The local cluster is stopping, because its JupyterLab has exited.{waiting}")
    if lock_holder(state_dir() / STARTING) is None:  # else the connection file may not be written yet
        held = lock_holder(Path(f"{journal_path()}.lock"))
        if held is not None:
            error = ClusterNotFound(_in_use(state_dir(), held))
            error.advice = _remedy(held)
            return error
    return ClusterNotFound(f"No local cluster is running.{waiting}")


def refused(journal: str, held: LockHeld) -> str:
    """Return the message for a start refused because another cluster uses this journal."""
    return f"{_in_use(Path(journal).parent, held)} Nothing was started. {_remedy(held)}"


def _remedy(held: LockHeld) -> str:
    if held.other_host is not None:
        return (
            f"Work on {held.other_host}, or run `superlearner stop` there to continue here with its sandboxes. "
            "For a second cluster, set SUPERLEARNER_STATE_DIR and SUPERLEARNER_RUNTIME_DIR to directories that only "
            "this machine uses."
        )
    return (
        "Set the variable to the same directory to use that cluster, or point SUPERLEARNER_STATE_DIR elsewhere to "
        "start a second cluster."
    )


def _in_use(state: Path, held: LockHeld) -> str:
    """Describe a cluster that uses the state directory, but cannot be found from here."""
    in_use = f"The state directory {state} is in use by the local cluster of {holder_name(held)}"
    if held.other_host is not None:
        return f"{in_use}. A local cluster can be reached only from its own machine."
    return (
        f"{in_use}, which has no "
        f"connection file in the runtime directory {runtime_dir()}. It was probably started with another "
        "XDG_RUNTIME_DIR or SUPERLEARNER_RUNTIME_DIR, or in another container or on another machine."
    )
