"""Errors of checkpoints, durable replies and request ids."""

import errno
from typing import Any

from superlearner.errors.base import (
    SuperlearnerError,
    with_fields,
)
from superlearner.errors.phrases import (
    CANNOT_BE_SAVED,
    DASK_FUTURE,
    HELD_LOCK,
    LOADING,
    NOT_AWAITED,
    NOT_WRITTEN,
)
from superlearner.errors.serialization import advice_for_cause


class DurabilityWarning(UserWarning):
    """A durable sandbox was created on a local manager without a ``state_dir``."""


#: Follows the name of a global or a class attribute that cannot be pickled.
SAVED_WITH_CLASS = "which is saved with the class"


def unsaved_advice(reason: Any) -> str:
    """Return what to do about a state that cannot be saved for this reason."""
    if NOT_AWAITED in str(reason):
        return "Define that method without async, and move what needs the event loop to __actor_start__."
    if DASK_FUTURE in str(reason):
        return "Store the computed result, or publish the collection with client.publish_dataset() and store its name."
    if HELD_LOCK in str(reason):
        return (
            "A lock can be saved only while it is free: release it before the method returns, and hold it only briefly "
            "in other threads. Or exclude it in __getstate__, and recreate it in __setstate__."
        )
    if SAVED_WITH_CLASS in str(reason):
        return (
            "Keep a task or a connection on self, and exclude it in __getstate__. Or get a shared connection from a "
            "function with @functools.cache, whose results are not saved."
        )
    if "MemoryError" in str(reason):
        return (
            "The sandbox has reached its memory limit, or that of its machine, and saving needs memory too: keep less "
            "in its state, or create it with a higher resources=Resources(memory=...)."
        )
    if f"({LOADING} " in str(reason):
        return (
            "That value can be pickled but not unpickled: store plain data instead, such as an exception's message, "
            "or give its class a __reduce__."
        )
    return advice_for_cause(reason) or (
        "Connections, open files and threads cannot be saved: exclude them in __getstate__. Start an actor's threads "
        "and tasks in __actor_start__, and reopen connections and files in __setstate__. For a loaded model, define a "
        '__reduce__ that returns the class and the constructor\'s arguments, as in the guide "Serve a model".'
    )


@with_fields
class CheckpointFailed(SuperlearnerError):
    """A checkpoint could not be taken or stored; the previous one stays valid."""

    code = "checkpoint_failed"
    template = "The checkpoint of sandbox {id!r} failed: {reason!w}."
    advice = "The last good checkpoint is kept."
    _quoted_in_full = True

    #: The sandbox's id.
    id: Any = None
    #: The cause.
    reason: Any = None


@with_fields
class NotDurable(SuperlearnerError):
    """The state behind a reply could not be stored, in a sandbox with ``durability="reply"``."""

    code = "not_durable"
    template = "The reply from {target!q} is not durable: {reason!s}."
    definite = False
    advice = (
        "The request was executed, but its effect is lost if the sandbox restarts before a checkpoint succeeds. "
        "Until then, other calls fail too, including reads. Afterwards, a retry with the same request_id is safe. "
        "A new call, such as any call of an actor's method, may repeat the effect, so read the state first."
    )

    #: The sandbox or process that was called.
    target: Any = None
    #: Why it could not be stored.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        reason = str(self.reason)
        if CANNOT_BE_SAVED in reason:
            self.advice += (
                " Make a call that removes the value, or restart the sandbox from its last checkpoint. "
                + unsaved_advice(reason)
            )
        elif any(f"[Errno {code}]" in reason for code in (errno.ENOSPC, errno.EDQUOT)):
            self.advice += " Checkpoints resume as soon as space is available where this write failed."
        elif f"{NOT_WRITTEN} to s3://" in reason:
            self.advice += " Checkpoints resume automatically once the object store accepts writes again."
        elif NOT_WRITTEN in reason:
            self.advice += (
                " Check that this directory exists, is mounted and is writable; checkpoints then resume "
                "automatically."
            )


@with_fields
class UnsavedChange(SuperlearnerError):
    """A durable call has changed data that no checkpoint saves, so it was not acknowledged."""

    code = "unsaved_change"
    definite = False  # its calls to others, and its outside effects, are not undone

    #: The names of the class and of its method.
    cls: str = "the class"
    method: str = "method"
    #: What has changed, such as ``"self.sold"``.
    changed: str = "data"
    #: Where data is saved.
    home: str = "on self"
    #: What ``__transient__`` must list to allow it.
    names: tuple[str, ...] = ()

    def what(self) -> str:
        """Include the remedy, as an exit reason is quoted without its advice."""
        line = f"__transient__ = {self.names!r}".replace("'", '"')
        return (
            f"{self.cls}.{self.method}() changed {self.changed}, which no checkpoint saves. Keep such data "
            f"{self.home}. If it may be lost, as a cache may, write `{line}` in the class {self.cls}."
        )


@with_fields
class RequestIdTaken(SuperlearnerError):
    """The request id was already used for a different request, which may have taken effect; this one has not."""

    code = "request_id_taken"
    template = "The request id {request_id!r} was already used for another request to this sandbox; nothing was done."
    advice = (
        "The earlier request may have taken effect. If this was meant as its retry, check the state before you send it "
        "with a new id. Otherwise, use a unique id for each request."
    )

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None


@with_fields
class RequestExpired(SuperlearnerError):
    """An automatic retry came too late for the sandbox to know whether the request had taken effect."""

    code = "request_expired"
    definite = False
    template = (
        "The request {request_id!r} got no reply, and its retry came after the sandbox may have forgotten its id. "
        "It may have taken effect, so the retry was not executed."
    )
    advice = (
        "Check the state before you repeat it, even with the same id. To allow later retries, raise "
        "superlearner.request-ids.limit and superlearner.request-ids.age."
    )
    plain_advice = "Check the state before you repeat it, even with the same id."

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None


@with_fields
class ReplyEvicted(SuperlearnerError):
    """A request with this id was executed earlier, and its reply is no longer stored; it was not executed again."""

    code = "reply_evicted"
    definite = False
    template = (
        "The request {request_id!r} was executed earlier, but its reply is no longer stored; "
        "it was not executed again."
    )
    advice = "Read the result with a new request. The settings superlearner.request-ids say how long replies are kept."
    plain_advice = "Read the result with a new request."

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None
