"""The history that checkers read: client operations with their start and end times."""

from collections.abc import Mapping
from dataclasses import fields
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner._util.value_text import ValueText, cut

#: ``ok``: it got a reply. ``failed``: it certainly had no effect. ``unknown``: it may take effect at any time after its
#: start, or never.
Outcome = Literal["ok", "failed", "unknown"]
_TEXT = ValueText(length=200, depth=5, items=30)
#: The most characters of a client's name in a sentence or a picture.
_MAX_NAME = 40


@immutable
class Operation:
    """One operation of one client on one object.

    ``argument`` and ``value`` are plain, so that a history can be written as JSON lines and read again.

    >>> print(Operation("ann", "write", 3, invoked=1.0, completed=1.25, subject="shop"))
    ann: write(3) on shop, 1.000 s to 1.250 s
    >>> print(Operation("bob", "read", value=3, invoked=1.0, outcome="unknown", reason="call_timeout"))
    bob: read(), from 1.000 s onwards: unknown (call_timeout)
    """

    client: str
    #: Such as ``read``, ``write``, ``cas`` (compare and set), ``increment``.
    kind: str
    argument: Any = None
    #: Seconds, by one clock for all clients.
    invoked: float = 0.0
    #: Seconds; None without a reply.
    completed: float | None = None
    outcome: Outcome = "ok"
    #: The reply.
    value: Any = None
    #: The object that it addressed, such as a sandbox.
    subject: str = ""
    #: Unique within the history; its effect is recorded under this number.
    number: int = 0
    #: The incarnation of the subject that replied, if the reply names it.
    by: str | None = None
    #: The error code, if it got no reply.
    reason: str | None = None
    #: The id that deduplicates its retries, if any.
    request_id: str | None = None

    def as_dict(self) -> dict[str, Any]:
        """Return the operation as a plain dict, ready for JSON."""
        return {field.name: getattr(self, field.name) for field in fields(self)}

    @classmethod
    def from_dict(cls, plain: Mapping[str, Any]) -> Operation:
        """Rebuild an operation from `as_dict`, restoring a tuple that JSON turned into a list."""
        argument = plain.get("argument")
        if isinstance(argument, list):
            argument = tuple(argument)
        return cls(**{**plain, "argument": argument})

    @property
    def call(self) -> str:
        """The operation as code.

        >>> Operation("ann", "cas", (1, 2)).call, Operation("ann", "read").call
        ('cas(1, 2)', 'read()')
        """
        match self.argument:
            case None:
                return f"{self.kind}()"
            case tuple(several):
                return f"{self.kind}({', '.join(map(repr, several))})"
            case one:
                return f"{self.kind}({one!r})"

    def __str__(self) -> str:
        text = f"{self.client}: {self.call}"
        if self.outcome == "ok" and self.value is not None:
            text += f" -> {self.value!r}"
        if self.subject:
            text += f" on {self.subject}"
        if self.completed is None:
            text += f", from {self.invoked:.3f} s onwards"
        else:
            text += f", {self.invoked:.3f} s to {self.completed:.3f} s"
        if self.outcome != "ok":
            text += f": {self.outcome}" + (f" ({self.reason})" if self.reason else "")
        return text


def describe_client(operation: Operation) -> str:
    r"""Return the name of an operation's client, short and on one line, whatever a recorded history calls it.

    >>> print(describe_client(Operation("ann", "read")), describe_client(Operation("b\nob", "read")))
    ann 'b\nob'
    """
    name = str(operation.client)
    return cut(name if name.isprintable() else repr(name), _MAX_NAME)


def describe_call(operation: Operation, *, is_culprit: bool = False) -> str:
    """Return an operation's call, with its result if it has one. An impossible result is shown even if it is None."""
    call = cut(operation.call, _TEXT.length)
    is_write = operation.value is None and operation.argument is not None  # or it looks like one
    is_silent = is_write and not is_culprit
    return call if operation.outcome != "ok" or is_silent else f"{call} → {_TEXT.of(operation.value)}"


def describe_operation(operation: Operation, *, is_culprit: bool = False) -> str:
    """Return an operation with its client and its result.

    >>> describe_operation(Operation("bob", "read", value=3))
    "bob's read() → 3"
    >>> describe_operation(Operation("ann", "write", 3, outcome="unknown"))
    "ann's write(3), unfinished"
    """
    unfinished = "" if operation.outcome == "ok" else ", unfinished"
    return f"{describe_client(operation)}'s {describe_call(operation, is_culprit=is_culprit)}{unfinished}"
