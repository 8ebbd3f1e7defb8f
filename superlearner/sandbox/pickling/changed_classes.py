"""Warns a caller whose version of a class differs from the one in an actor."""

from __future__ import annotations

import warnings
from collections.abc import Iterable

from superlearner.otp.lowlevel import Conflict

_warned: set[tuple[str, frozenset[object]]] = set()


def warn_once(actor: str, conflicts: Iterable[Conflict]) -> None:
    """Warn once per actor about each pair of conflicting definitions; they do not show which is the newer one."""
    for conflict in conflicts:
        if (key := (actor, frozenset(conflict))) not in _warned:
            _warned.add(key)
            if conflict[0] == conflict[1]:
                effect = "each side keeps its own defaults and validators"
            else:
                effect = "==, isinstance and except treat the versions as different classes"
            message = (
                f"The actor {actor!r} has another version of the class {conflict[0].qualname} than this program. The "
                f"call was executed, but {effect}. If the actor has the newer version, update this program: a reload "
                "from here would downgrade the actor. If this program has the newer version, upgrade the actor and "
                f"its objects with cluster.sandbox({actor!r}).reload(...)."
            )
            # This may run on the connection's thread, where the caller's stack is unavailable.
            warnings.warn_explicit(message, UserWarning, "<superlearner>", 0)
