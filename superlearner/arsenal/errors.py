"""Errors raised by the arsenal itself, before or instead of the cluster."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from superlearner.errors import SuperlearnerError, with_fields
from superlearner.errors.base import closest

_MAX_SUGGESTIONS = 4


class InvalidOperation(SuperlearnerError, TypeError):
    """An operation's declaration is invalid; it was not registered."""

    code = "invalid_operation"


class BadRequest(SuperlearnerError):
    """A request cannot be parsed, for example because its body is not JSON; nothing was done."""

    code = "bad_request"
    advice = "GET openapi.json describes the parameters of each operation."


@with_fields
class InvalidParameters(SuperlearnerError, ValueError):
    """The parameters of an operation are invalid; nothing was done."""

    code = "invalid_parameters"

    #: Its name.
    operation: str = "it"
    #: The location and description of each problem.
    problems: tuple[tuple[str, str], ...] = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        self.advice = f"`superlearner op {self.operation} --help` describes its parameters."

    def what(self) -> str:
        """Say what happened."""
        failure = "; ".join(f"{where}: {why}" if where else why for where, why in self.problems)
        return f"The parameters of {self.operation} are not valid; nothing was done: {failure}."


@with_fields
class NotConfirmed(SuperlearnerError):
    """A dangerous operation was not confirmed; nothing was done."""

    code = "not_confirmed"
    template = "{operation} cannot be undone and was not confirmed; nothing was done."
    advice = "Add confirm=true to the request's query, confirm=True in Python, or --confirm to the command."
    plain_advice = "Add confirm=true to the request's query, or --confirm to the command."

    #: Its name.
    operation: str = "it"


class Unauthenticated(SuperlearnerError):
    """The caller is not authenticated; nothing was done."""

    code = "unauthenticated"
    advice = (
        "Send the header `Authorization: Bearer TOKEN` with a token of the server's token file; to a Jupyter server, "
        "`Authorization: token TOKEN` with its own."
    )


class Forbidden(SuperlearnerError):
    """The caller lacks the required access; nothing was done."""

    code = "forbidden"
    advice = "Use a token with the required access."


class WrongOrigin(Forbidden):
    """The request is cross-origin, or uses an unknown host name; nothing was done."""

    code = "wrong_origin"
    advice = "Use the address that the server printed, and do not send the request from another site's page."


def operations_with(wanted: str, known: Iterable[str]) -> list[str]:
    """Return the names that have all the words of `wanted`, in any order."""
    words = set(str(wanted).lower().replace("-", "_").split("_"))
    return [name for name in known if words <= set(name.split("_"))]


def suggest_operation(wanted: str, known: Sequence[str], prefix: str = "") -> str:
    """Suggest the operations that have the words of `wanted`, or else one that is spelled alike.

    >>> suggest_operation("restart", ["restart_child", "restart_sandbox", "start_trace"])
    "Did you mean 'restart_child' or 'restart_sandbox'?"
    """
    found = operations_with(wanted, known) or [closest(wanted, known) or ""]
    names = [repr(prefix + name) for name in found[:_MAX_SUGGESTIONS] if name]
    return f"Did you mean {' or '.join(names)}?" if names else ""


class NoOperation(SuperlearnerError):
    """There is no such operation, route or page.

    Parameters
    ----------
    wanted
        The requested name.
    known
        The existing names, for a suggestion.
    """

    code = "no_operation"
    template = "There is no operation {wanted!r}; nothing was done."

    def __init__(self, wanted: str = "it", known: tuple[str, ...] = ()) -> None:
        super().__init__(wanted, known)
        self.wanted = wanted
        near = suggest_operation(wanted, known)
        self.advice = f"{near} `superlearner op --list` lists all operations.".lstrip()


class NoRoute(NoOperation):
    """There is no such route."""

    code = "no_route"
    template = "There is nothing at this path; nothing was done."

    def __init__(self) -> None:
        super().__init__()
        self.advice = "GET openapi.json lists all routes."


@with_fields
class MethodNotAllowed(SuperlearnerError):
    """The route does not support this method; nothing was done."""

    code = "method_not_allowed"
    advice = "Use one of the allowed methods."

    #: The method of the request.
    method: str = "GET"
    #: The supported methods.
    allowed: tuple[str, ...] = ()

    def what(self) -> str:
        """Say what happened."""
        return f"This route does not support {self.method} (allowed: {', '.join(self.allowed)}); nothing was done."


class TooLarge(SuperlearnerError):
    """The body of a request is too large; nothing was done."""

    code = "too_large"
    advice = "Put large data into a file that the nodes can read, and send its path."


class UnknownContent(SuperlearnerError):
    """The body of a request is not JSON according to its Content-Type; nothing was done."""

    code = "unknown_content"
    advice = "Send JSON with the header `Content-Type: application/json`."


@with_fields
class TooManyRequests(SuperlearnerError):
    """The caller has exceeded the rate limit; nothing was done."""

    code = "too_many_requests"
    template = "Too many requests; nothing was done."
    advice = "Wait for the time in the Retry-After header, or follow events/stream instead of polling."

    #: Seconds until the next request is accepted.
    wait: float = 1.0


class OperationTimeout(SuperlearnerError, TimeoutError):
    """An operation has exceeded its timeout.

    Parameters
    ----------
    operation
        Its name.
    timeout
        The timeout in seconds.
    reads
        Whether it changes nothing.
    """

    code = "operation_timeout"
    template = "{operation} did not finish within {timeout:g} s."

    def __init__(self, operation: str = "it", timeout: float = 0.0, *, reads: bool = False) -> None:
        super().__init__(operation, timeout)
        self.operation = operation
        self.timeout = timeout
        self.definite = reads
        self.advice = "Retry the request." if reads else "It may still take effect: check before you retry."


class RemoteFailure(SuperlearnerError):
    """An operation was refused or has failed in another process, which determines code, status and message.

    Parameters
    ----------
    failure
        The `Failure` from there, as plain data.
    status
        The HTTP status.
    """

    code = "failed_elsewhere"

    def __init__(self, failure: Mapping[str, Any] | None = None, status: int = 503) -> None:
        super().__init__(failure, status)
        self.failure = dict(failure or {})
        self.status = status
        self.code = str(self.failure.get("code", type(self).code))
        self.definite = bool(self.failure.get("definite", False))
        self.advice = str(self.failure.get("advice", ""))

    def what(self) -> str:
        """Say what happened."""
        return str(
            self.failure.get(
                "message", f"The operation failed with status {self.status} and no error message."
            )
        )


@with_fields
class Unexpected(SuperlearnerError):
    """An unexpected error; the server's log contains it under the same id."""

    code = "internal_error"
    template = "An unexpected error occurred (id {id})."
    definite = False
    advice = "The request may have taken effect. The details are logged under this id, by the server or this process."

    #: The id in the log.
    id: Any = None
