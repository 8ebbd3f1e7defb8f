"""Why no shared local cluster was found: none runs, or one that has its connection file elsewhere."""

from __future__ import annotations

from pathlib import Path

from superlearner._util.paths import runtime_dir, state_dir
from superlearner.cluster.local.locks import STARTING, holder_name, lock_holder
from superlearner.cluster.storage.connection_file import journal_path
from superlearner.errors import ClusterNotFound


def not_found(waiting: str = "") -> ClusterNotFound:
    """Return the error for a program that needs a running cluster; `waiting` is said if there is none."""
    if lock_holder(state_dir() / STARTING) is None:  # else the connection file may not be written yet
        held = lock_holder(Path(f"{journal_path()}.lock"))
        if held is not None:
            error = ClusterNotFound(in_use(state_dir(), held.holder))
            error.advice = "Set the variable to the same directory here."
            return error
    return ClusterNotFound(f"No local cluster is running.{waiting}")


def refused(journal: str, holder: int | None) -> str:
    """Say that no cluster was started, since another one uses the state directory with this journal."""
    return (
        f"{in_use(Path(journal).parent, holder)} Nothing was started. Set the variable to the same directory to use "
        "that cluster, or point SUPERLEARNER_STATE_DIR elsewhere to start a second cluster."
    )


def in_use(state: Path, holder: int | None) -> str:
    """Say that a cluster without a connection file in this runtime directory uses the state directory."""
    return (
        f"The state directory {state} is in use by the local cluster of {holder_name(holder)}, which has no "
        f"connection file in the runtime directory {runtime_dir()}. It was probably started with another "
        "XDG_RUNTIME_DIR or SUPERLEARNER_RUNTIME_DIR, or in another container or on another machine."
    )
