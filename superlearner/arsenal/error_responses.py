"""The body and the HTTP status of failed requests.

Tracebacks, file paths and secrets are removed from all texts.
"""

import logging
import secrets
from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel, ConfigDict, Field

from superlearner import errors as e
from superlearner._util.clean_text import clean_text
from superlearner.arsenal import errors as r
from superlearner.core.offers import NotOffered, OfferTaken
from superlearner.errors import SuperlearnerError

logger = logging.getLogger(__name__)

#: The possible statuses of a failure.
STATUSES = (400, 401, 403, 404, 405, 409, 413, 415, 422, 429, 500, 503, 504)

#: The default status of each error class; subclasses inherit it.
_STATUSES: Mapping[type[SuperlearnerError], int] = {
    # Invalid requests.
    r.BadRequest: 400,
    r.Unauthenticated: 401,
    r.Forbidden: 403,
    r.NoOperation: 404,
    r.MethodNotAllowed: 405,
    r.NotConfirmed: 409,
    r.TooLarge: 413,
    r.UnknownContent: 415,
    r.InvalidParameters: 422,
    r.TooManyRequests: 429,
    r.OperationTimeout: 504,
    NotOffered: 404,
    OfferTaken: 409,
    # The target does not exist.
    e.NoProcess: 404,
    e.NoEntity: 404,
    e.NoGroup: 404,
    e.NoFault: 404,
    e.NoAlert: 404,
    e.UnknownNode: 404,
    e.ChildNotFound: 404,
    e.NoTrace: 404,
    # The target is in the wrong state.
    e.SandboxExists: 409,
    e.SandboxFailed: 409,
    e.StateLost: 409,
    e.SandboxDown: 409,
    e.StartFailed: 409,
    e.ReloadFailed: 409,
    e.GroupExists: 409,
    e.GroupFailed: 409,
    e.NameTaken: 409,
    e.AlreadyStarted: 409,
    e.AlreadyPresent: 409,
    e.ChildRunning: 409,
    e.MaxChildren: 409,
    e.TooManyTraces: 409,
    e.NoPlacement: 409,
    e.StaleEpoch: 409,
    e.MoveFailed: 409,
    e.DrainFailed: 409,
    e.CheckpointFailed: 409,
    e.RequestIdTaken: 409,
    e.ClassMismatch: 409,
    e.ReplyEvicted: 409,
    e.RequestExpired: 409,
    e.CallsItself: 409,
    e.MethodRaised: 409,
    e.Unsupported: 409,
    # The request is valid but cannot be executed.
    e.InvalidSpec: 422,
    e.BadReturn: 422,
    e.NotSerializable: 422,
    e.UnsavedChange: 422,
    e.MessageTooLarge: 413,
    # The cluster, or a part of it, is not available.
    e.ProcessDied: 503,
    e.NoConnection: 503,
    e.NodeDown: 503,
    e.NodeNotAvailable: 503,
    e.NoQuorum: 503,
    e.NotDurable: 503,
    e.Overloaded: 503,
    e.ClusterNotFound: 503,
    e.ClusterClosed: 503,
    e.CallTimeout: 504,
}


#: Transient errors, with the seconds after which the cluster has usually recovered.
_RETRY_AFTER: Mapping[type[SuperlearnerError], int] = {
    e.ProcessDied: 1,
    e.CallTimeout: 2,
    e.NoConnection: 2,
    e.ClusterClosed: 2,
    r.OperationTimeout: 2,
    e.NodeNotAvailable: 5,
    e.NodeDown: 5,
    e.NoQuorum: 5,
    e.NotDurable: 5,
    e.Overloaded: 5,
    e.ClusterNotFound: 5,
}


class Failure(BaseModel):
    """What failed."""

    model_config = ConfigDict(extra="forbid", frozen=True)
    code: str = Field(description="A stable name for programs.")
    message: str = Field(description="What happened, as a sentence.")
    definite: bool = Field(description="True: the request did not take effect. False: it may have.")
    details: dict[str, Any] = Field(description="Additional fields that describe the error.")
    advice: str = Field(description="What to do.")


class FailureBody(BaseModel):
    """The body of every error response."""

    model_config = ConfigDict(extra="forbid", frozen=True)
    error: Failure


def status_of(
    error: SuperlearnerError | type[SuperlearnerError],
    own: Mapping[type[SuperlearnerError], int] | None = None,
) -> int:
    """Return the HTTP status of an error or an error class, from the operation's own table or the default one.

    >>> status_of(e.NoSandbox), status_of(e.NoQuorum), status_of(SuperlearnerError)
    (404, 503, 500)
    """
    if isinstance(error, r.RemoteFailure):
        return error.status
    for kind in (error if isinstance(error, type) else type(error)).__mro__:
        for table in (own or {}, _STATUSES):
            if kind in table:
                return table[kind]
    return 500


#: The advice for errors whose message already says what to do.
ADVICE = "Fix the problem described in the message, then retry."


def known_error(
    error: BaseException,
    operation: str = "a request",
    own: Mapping[type[SuperlearnerError], int] | None = None,
) -> SuperlearnerError:
    """Return an error of superlearner: the error itself, or `Unexpected` with the id under which it is logged.

    `own` is the table of statuses of the operation that raised it.
    """
    if isinstance(error, r.RemoteFailure | r.Unexpected):
        return error  # already logged
    if isinstance(error, SuperlearnerError) and status_of(error, own) != 500:
        return error
    id = secrets.token_hex(6)
    logger.error("superlearner: %s failed unexpectedly (id %s)", operation, id, exc_info=error)
    return r.Unexpected(id)


def retry_after(error: SuperlearnerError) -> int | None:
    """Return the seconds after which a request may be retried; None if the error is not transient.

    >>> retry_after(e.NoQuorum(1, 3)), retry_after(e.NoSandbox("shop"))
    (5, None)
    """
    return next((_RETRY_AFTER[kind] for kind in type(error).__mro__ if kind in _RETRY_AFTER), None)


def _advice(error: SuperlearnerError) -> str:
    wait = retry_after(error)
    advice = error.next_step() or ADVICE
    return advice if wait is None else f"{advice} Retry in {wait} s."


def to_failure(error: SuperlearnerError) -> Failure:
    """Return the body for an error."""
    return Failure(
        code=error.code,
        message=clean_text(error.what()),
        definite=error.definite,
        details=_details(error),
        advice=clean_text(_advice(error)),
    )


def _details(error: SuperlearnerError) -> dict[str, Any]:
    """Return the attributes of an error as JSON values."""
    match error:
        case r.RemoteFailure(failure=there):
            return dict(there.get("details", {}))
        case r.InvalidParameters(problems=problems):
            return {"problems": [{"where": where, "message": clean_text(why)} for where, why in problems]}
        case e.NoPlacement(id=id, reasons=reasons):
            return {"id": id, "reasons": {node: clean_text(reason) for node, reason in reasons}}
    found: dict[str, Any] = {}
    for name, value in vars(error).items():
        if name.startswith("_") or name in {"advice", "definite", "hint"}:
            continue
        if value is None or isinstance(value, bool | int | float):
            found[name] = value
        elif isinstance(value, tuple) and all(isinstance(item, str) for item in value):
            found[name] = [clean_text(item) for item in value]
        else:
            found[name] = clean_text(e.in_words(value))
    return found
