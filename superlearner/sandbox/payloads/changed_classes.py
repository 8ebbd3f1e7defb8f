"""Converts the replies of a sandbox whose version of a class differs from the caller's, and warns the caller."""

import logging
import pickle
import warnings
from collections.abc import Iterable
from typing import Any

from superlearner.errors import ClassMismatch
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.identity import Conflict
from superlearner.pickling.conversion.own_classes import other_versions, with_own_classes
from superlearner.sandbox.payloads.parcel import Deferred, Parcel, Payload
from superlearner.sandbox.payloads.payload import dumps_message

logger = logging.getLogger(__name__)

_CHANGE_IT_THERE = "Change it in one place only, such as in the {noun}, or pass the value as an argument."
_warned: set[tuple[str, frozenset[object]]] = set()


def with_conflicts(body: Payload, conflicts: list[Conflict]) -> Payload:
    """Return a response that loads as `body` does, and also gives the caller the conflicts of its request."""
    return dumps_message(Deferred(_load_with_conflicts, body, conflicts), "the reply")


def _load_with_conflicts(body: Payload, conflicts: list[Conflict]) -> Any:
    if class_identity.thread.conflicts is not None:
        class_identity.thread.conflicts += conflicts
    return body.load() if isinstance(body, Parcel) else pickle.loads(body)


def own_reply(sandbox: str, reply: Any, conflicts: list[Conflict]) -> Any:
    """Return a reply with the caller's versions of its classes; raise `ClassMismatch` if it does not fit them."""
    try:
        return with_own_classes(reply, conflicts)
    except Exception as misfit:
        error = ClassMismatch(sandbox, ", ".join(other_versions(conflicts)))
        error.definite = False
        error.template = (
            "Sandbox {sandbox!r} has another version of the class {class_name}; the call was executed, but its reply "
            "cannot be read."
        )
        error.advice = (
            f"It does not fit: {misfit}. If you have edited the class, run cluster.sandbox({sandbox!r}).reload(...). "
            "Otherwise, give both sides the same version."
        )
        raise error from None


def own_error(error: BaseException, conflicts: list[Conflict]) -> BaseException:
    """Return an exception with the caller's versions of its classes, so that ``except`` catches it.

    One that does not fit them stays as it is, since it says more about the call than a `ClassMismatch` would.
    """
    try:
        own: BaseException = with_own_classes(error, conflicts)
    except Exception:
        return error
    for link in ("__cause__", "__context__", "__suppress_context__"):  # a copy has none of them
        BaseException.__setattr__(own, link, getattr(error, link))  # a frozen class refuses `setattr`
    return own


def warn_once(sandbox: str, conflicts: Iterable[Conflict], noun: str = "actor") -> None:
    """Warn once per sandbox about each pair of conflicting definitions; they do not show which is the newer one."""
    for conflict in conflicts:
        if (key := (sandbox, frozenset(conflict))) not in _warned:
            _warned.add(key)
            # This may run on the connection's thread, where the caller's stack is unavailable.
            warnings.warn_explicit(_warning(sandbox, conflict, noun), UserWarning, "<superlearner>", 0)


def log_kept_variables(conflicts: Iterable[Conflict]) -> None:
    """Log once each variable that this sandbox has kept, for a message whose sender gets no reply."""
    reported = class_identity.registry().reported
    for conflict in conflicts:
        if isinstance(conflict, class_identity.VariableConflict) and conflict not in reported:
            reported.add(conflict)
            logger.warning(
                "This sandbox and the sender of a message have both changed %s. The message is handled, and the "
                "sandbox keeps its own value. %s",
                conflict.title,
                _CHANGE_IT_THERE.format(noun="sandbox"),
            )


def _warning(sandbox: str, conflict: Conflict, noun: str) -> str:
    if isinstance(conflict, class_identity.VariableConflict):
        return (
            f"The {noun} {sandbox!r} and its caller have both changed {conflict.title}. The call was executed, and "
            f"the {noun} keeps its own value. {_CHANGE_IT_THERE.format(noun=noun)}"
        )
    if isinstance(conflict, class_identity.PackageConflict):
        return (
            f"The {noun} {sandbox!r} has another version of a package than this program. The call was executed, but "
            f"on one side {conflict.change}. Install the same version on clients and nodes, and restart the side "
            "that is behind."
        )
    if conflict[0] == conflict[1]:
        effect = "each side keeps its own defaults and validators"
    else:
        effect = (
            "its outcome is converted to this program's version, except for an exception that does not fit"
        )
    return (
        f"The {noun} {sandbox!r} has another version of the class {conflict[0].qualname} than this program. "
        f"The call was executed; {effect}. If the {noun} has the newer version, update this program: a "
        f"reload from here would downgrade the {noun}. If this program has the newer version, upgrade the "
        f"{noun} and its objects with cluster.sandbox({sandbox!r}).reload(...)."
    )
