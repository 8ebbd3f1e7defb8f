"""Errors of sandboxes and their groups: lookup, failure, migration and reload."""

import re
from collections.abc import Iterable
from typing import Any

from superlearner.errors.base import (
    SuperlearnerError,
    in_words,
    with_fields,
)
from superlearner.errors.phrases import OTHER_BYTECODE, OTHER_PYTHON, UNFIT, UNFIT_AFTER_RELOAD
from superlearner.errors.processes import (
    NoProcess,
)

#: Part of the exit reason of a sandbox whose checkpoint does not load.
NOT_RESTORED = "could not be restored"
#: The prefix of the exit reason of a durable sandbox that cannot find its acknowledged state.
STATE_LOST = "its state is lost"
#: The advice for a sandbox that another version of Python has stored.
DECLARE_AGAIN = (
    'It keeps everything until its program declares it again with if_exists="reload", or passes its code to '
    "reload()."
)


class NoSandbox(NoProcess):
    """The cluster has no sandbox with that id."""

    code = "no_sandbox"
    template = "There is no sandbox {target!q}."
    advice = "Use sandboxes() to list them."
    plain_advice = "Check the list of sandboxes."

    def __init__(self, target: Any = "it", known: Iterable[str] = ()) -> None:
        ids = list(known)
        super().__init__(target, ids)
        # The closest match would be a shard, which someone might then destroy.
        if any(str(id).startswith(f"{target}-0-of-") for id in ids):
            self.hint = f"If you mean the collection, cluster.actors({target!r}) returns it."
        elif shard := re.fullmatch(r"(.+)-\d+-of-\d+", str(target)):
            self.hint = ""
            self.template = (
                "There is no sandbox {target!q}. "
                "If it was a shard, it was destroyed or its collection was replaced."
            )
            self.plain_advice = NoSandbox.plain_advice
            self.advice = (
                f"Use cluster.actors({shard[1]!r}) for a new proxy, also in place of those that actors keep."
            )


@with_fields
class NoEntity(SuperlearnerError):
    """An operation names an entity that its collection does not have."""

    code = "no_entity"
    template = "There is no entity {entity}; nothing was changed."
    advice = "Check the key; the operation list_keys finds keys by their prefix."

    #: The entity, such as ``carts['ann']``.
    entity: str = ""


@with_fields
class SandboxExists(SuperlearnerError):
    """The id is in use; nothing was created."""

    code = "sandbox_exists"
    advice = (
        'Pass if_exists="reload" to keep its state and update its code, or if_exists="replace" to delete its state '
        "and start afresh. Or choose another id."
    )
    plain_advice = "Choose another id, or destroy the old one first."

    #: The sandbox's id.
    id: Any = None
    #: Where it runs.
    node: Any = None

    def what(self) -> str:
        where = f" on node {self.node!r}" if self.node else ""
        return f"A sandbox {self.id!r} already exists{where}; nothing was created."


@with_fields
class SandboxFailed(SuperlearnerError):
    """The sandbox exceeded its restart intensity and is no longer restarted."""

    code = "sandbox_failed"
    template = "The sandbox {id!r} has failed and will not be restarted: {reason!w}."
    advice = "See cluster.story(id) for the cause; call restart() to try again."
    plain_advice = "Check its event log and fix the cause, then restart it."

    #: The sandbox's id.
    id: Any = None
    #: Its last exit reason.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        if is_from_other_python(self.reason):
            self.template = "The sandbox {id!r} waits for its program: {reason!w}."
            self.advice = self.plain_advice = DECLARE_AGAIN
        elif needs_reload(self.reason):
            self.advice = (
                "The checkpoint is kept. Call reload() with code that can read it, or roll_back(). To discard the "
                "state, call reset()."
            )
            self.plain_advice = (
                "The checkpoint is kept. Reload the sandbox with code that can read it, or roll it back. To discard "
                "the state, reset it."
            )
        elif isinstance(self.reason, str) and UNFIT in self.reason:
            self.advice = "The checkpoint is kept. Fix the installed code on every node, and call restart()."
            self.plain_advice = (
                "The checkpoint is kept. Fix the installed code on every node, and restart it."
            )
        elif isinstance(self.reason, str) and NOT_RESTORED in self.reason:
            self.advice = (
                "If the cause is temporary, call restart(). Otherwise call restore(epoch, seq) with an older entry of "
                "checkpoints(), or reset() to start from scratch."
            )
            self.plain_advice = (
                "If the cause is temporary, restart it. Otherwise restore an older checkpoint, or reset it to start "
                "from scratch."
            )


class StateLost(SandboxFailed):
    """A durable sandbox has no intact checkpoint with everything it acknowledged, so it refuses to start."""

    code = "state_lost"
    template = "The durable sandbox {id!r} accepts no requests because {reason!w}."
    advice = (
        "If a node with a replica is unreachable, wait until it rejoins; if the sandbox does not recover then, call "
        "cluster.sandbox(id).restart(). Otherwise call restore(epoch, seq) to accept an older, intact checkpoint, or "
        "reset() to start from scratch. "
        "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
    )
    plain_advice = (
        "If a node with a replica is unreachable, wait until it rejoins; if the sandbox does not recover then, restart "
        "it. Otherwise restore an older, intact checkpoint, or reset it to start from scratch. "
        "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
    )


def is_state_lost(reason: Any) -> bool:
    """Return whether an exit reason says that the state of a durable sandbox is lost."""
    return isinstance(reason, str) and reason.startswith(STATE_LOST)


def needs_reload(reason: Any) -> bool:
    """Return whether an exit reason says that the code stored with a sandbox does not fit its checkpoint."""
    return is_from_other_python(reason) or (isinstance(reason, str) and UNFIT_AFTER_RELOAD in reason)


def is_from_other_python(reason: Any) -> bool:
    """Return whether an exit reason says that another version of Python has stored a sandbox's code."""
    return isinstance(reason, str) and (OTHER_BYTECODE in reason or OTHER_PYTHON in reason)


def is_refused_conversion(reason: Any) -> bool:
    """Return whether an exit reason says that another Python's checkpoint was not converted."""
    return isinstance(reason, str) and OTHER_PYTHON in reason


def sandbox_failure(id: str, reason: Any) -> SandboxFailed:
    """Return the error for a request to a sandbox that failed with this reason."""
    error = StateLost if is_state_lost(reason) else SandboxFailed
    return error(id, reason)


@with_fields
class SandboxDown(SuperlearnerError):
    """The sandbox currently has no OS process; nothing was done to it."""

    code = "sandbox_down"
    template = "The sandbox {id!r} currently has no OS process: it is {status}."
    advice = "Nothing was done to it. Wait until info().status is 'running'."
    plain_advice = "Nothing was done to it. Wait until it is running."

    #: The sandbox's id.
    id: Any = None
    #: Its status.
    status: str = "starting"


@with_fields
class StaleEpoch(SuperlearnerError):
    """The request reached an instance that no longer owns the sandbox; it was rejected."""

    code = "stale_epoch"
    advice = "Retry: the registry has the new owner."

    #: The sandbox's id.
    sandbox: Any = None
    #: The epoch of the request.
    epoch: int | None = None
    #: The latest epoch, if known.
    current: int | None = None

    def what(self) -> str:
        newer = f" (now {self.current})" if self.current is not None else ""
        return f"Epoch {self.epoch} of sandbox {self.sandbox!r} is stale{newer}."


@with_fields
class MoveFailed(SuperlearnerError):
    """A migration failed; the old instance keeps serving, unless it was lost in the meantime."""

    code = "move_failed"
    advice = "The sandbox is still running on its original node; see cluster.story(id) for each phase."
    plain_advice = "The sandbox is still running on its original node; see its event log for each phase."

    #: The sandbox's id.
    id: Any = None
    #: The cause.
    reason: Any = None
    #: Whether the old instance keeps serving.
    stays: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.stays:
            self.advice = "See info() for its current status and cluster.story(id) for each phase."
            self.plain_advice = "See its event log for each phase and the outcome."

    def what(self) -> str:
        rolled_back = " and was rolled back" if self.stays else ""
        return f"The migration of sandbox {self.id!r} failed{rolled_back}: {in_words(self.reason)}."


@with_fields
class ReloadFailed(SuperlearnerError):
    """Loading new code failed; the old code, states and specs were restored."""

    code = "reload_failed"
    template = "The reload failed at {id!q}, and the code was not changed: {reason!w}."
    advice = "The application keeps running as before."

    #: The child at which it failed.
    id: Any = None
    #: The cause.
    reason: Any = None


@with_fields
class NoGroup(SuperlearnerError):
    """The cluster has no such group of sandboxes."""

    code = "no_group"
    template = "There is no group {group!r}; nothing was changed."
    advice = "Use groups() to list them, or create_group() to create one."
    plain_advice = "Check the list of groups, or create it."

    #: The requested id.
    group: Any = None


@with_fields
class GroupExists(SuperlearnerError):
    """The group's id is in use; nothing was created."""

    code = "group_exists"
    template = "A group {group!r} already exists; nothing was created."
    advice = "Choose another id, or destroy_group() the old one first."
    plain_advice = "Choose another id, or destroy the old one first."

    #: The id.
    group: Any = None


@with_fields
class GroupFailed(SuperlearnerError):
    """The group exceeded its restart intensity; all its members are down."""

    code = "group_failed"
    template = "The group {group!r} has failed and its members are down: {reason!s}."
    advice = "Call cluster.restart_group(id) to restart all its members."
    plain_advice = "Restart the group to start all its members again."
    # The member that made it fail during this request. Only the control plane reads it.
    culprit = ""

    #: The group's id.
    group: Any = None
    #: Why it failed.
    reason: Any = None
