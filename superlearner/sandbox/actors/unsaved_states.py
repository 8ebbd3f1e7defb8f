"""Handles states that cannot be saved: names the attribute, and keeps the last version that could be."""

import pickle
from collections.abc import Mapping
from typing import Any

from superlearner.errors.phrases import CANNOT_BE_SAVED
from superlearner.otp.lowlevel import ClassHost, Kernel, ServerProcess, describe_failure, dumps
from superlearner.pickling.savepoints.unpicklable import first_unpicklable
from superlearner.pickling.savepoints.variables import Variables
from superlearner.sandbox.payloads.payload import cut
from superlearner.sandbox.payloads.unpicklable import find_unpicklable

#: Maximum size in bytes of a pickled state that is kept in memory until the next checkpoint.
_MAX_KEPT = 2**20


def path_name(path: tuple[Any, ...]) -> str:
    """Return a process's path in the supervision tree as a string."""
    return "/".join(map(str, path))


class UnsavedStates:
    """The states that are missing from a host's last checkpoint. Each is searched only once, as that takes time."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        #: By path in the tree: the error, and its explanation.
        self._known: dict[Any, tuple[str, str]] = {}
        #: By path: the pickle in the last checkpoint; None if this process does not hold it.
        self._previous: dict[Any, bytes | None] = {}
        #: By path: the version of the state in that pickle.
        self._versions: dict[Any, bytes] = {}
        #: By path: the segments which that pickle needs.
        self._segments: dict[Any, list[bytes]] = {}

    def explain(self, skipped: Mapping[Any, str]) -> dict[Any, str]:
        """Return an explanation for each skipped state."""
        self._known = {path: known for path, known in self._known.items() if path in skipped}
        for path, error in skipped.items():
            known_error, _ = self._known.get(path, ("", ""))
            if known_error != error:
                self._known[path] = error, self._explain(path, error)
        return {path: self._known[path][1] for path in skipped}

    def _explain(self, path: Any, error: str) -> str:
        process = next((one for one in self._kernel.processes.values() if one.path == path), None)
        if not isinstance(process, ServerProcess):
            return cut(error)

        def dump(part: Any) -> None:
            try:
                dumps(part)
            except Exception as raised:
                # A part that fails differently is not the cause: __getstate__ may leave it out.
                if describe_failure(raised) == error:
                    raise

        where, part = find_unpicklable(process.state, dump)
        if not where and (spoiled := first_unpicklable(Variables(type(part)))):
            return cut(f"{spoiled[0]}, is the cause ({error})")
        since = process.server.unsaved_since() if isinstance(process.server, ClassHost) else ""
        return cut(f"{where.removeprefix('.') or 'it'} is of type {type(part).__name__}{since} ({error})")

    def carry_forward(self, snapshot: Mapping[str, Any]) -> None:
        """Give each skipped state its previous pickle, so that this checkpoint may replace the previous one.

        Raises `pickle.PicklingError` if only the previous checkpoint has that pickle; it must then remain the newest.
        """
        for path, why in snapshot["skipped"].items():
            if path not in self._previous:
                continue
            previous = self._previous[path]
            if previous is None:
                raise pickle.PicklingError(f"the state of {path_name(path)!r} {CANNOT_BE_SAVED}: {why}")
            snapshot["states"][path] = previous
            if path in self._versions:
                snapshot["versions"][path] = self._versions[path]
            if path in self._segments:
                snapshot["segments"].setdefault(path, []).extend(self._segments[path])
        self.remember(snapshot)

    def remember(self, snapshot: Mapping[str, Any]) -> None:
        """Record the states of the newest checkpoint."""
        self._previous = {
            path: state if isinstance(state, bytes) and len(state) <= _MAX_KEPT else None
            for path, state in snapshot["states"].items()
        }
        self._versions = snapshot.get("versions", {})
        if self._segments or "segments" in snapshot:
            carried = {path: ids for path, ids in self._segments.items() if path in snapshot["skipped"]}
            self._segments = snapshot.get("segments", {}) | carried

    def saved_by_child(self, skipped: Mapping[str, str]) -> None:
        """Record that a forked child has saved all states except those named in `skipped`."""
        for process in self._kernel.processes.values():
            if isinstance(process, ServerProcess) and process.path and path_name(process.path) not in skipped:
                self._previous[process.path] = None
