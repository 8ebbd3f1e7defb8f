"""How requests and replies read in a replay; an actor's read as its caller wrote them, not as they travel."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from superlearner._util.value_text import cut
from superlearner.core.message_reports import MAX_TEXT, message_text
from superlearner.sandbox.host.actor_messages import Delivery, Invoke, Read
from superlearner.sandbox.pickling.preview import preview, preview_text


def request_text(request: Any) -> str:
    """Return a request as one line; never raise, so that tracing cannot change the outcome of a call.

    >>> import pickle
    >>> request_text(Invoke("deposit", pickle.dumps(((5,), {"note": "rent"}))))
    "deposit(5, note='rent')"
    """
    if type(request) is Read:
        return f".{request.attribute}"
    if type(request) is not Invoke:
        return message_text(request)
    arguments: object = request.arguments
    if type(arguments) is Delivery:
        arguments = arguments.arguments
    return stored_call_text(request.method, arguments)


def stored_call_text(method: str, arguments: object) -> str:
    """Return a call with serialised arguments as one line, without running their code; never raise."""
    if type(arguments) is bytes:  # large ones are not read
        with suppress(Exception):
            args, kwargs = preview(arguments)
            parts = [preview_text(value) for value in args[:MAX_TEXT]]
            parts += [f"{name}={preview_text(value)}" for name, value in kwargs.items()]
            return cut(f"{method}({', '.join(parts)})", MAX_TEXT)
    return f"{method}(…)"


def reply_text(request_type: type, reply: Any) -> str:
    """Return the reply to a type of request as one line; never raise."""
    if request_type not in (Invoke, Read):
        return message_text(reply)
    match reply:
        case ("method", _):
            return "a method"
        case ("cancelled", _):
            return "CancelledError"
        case ("duplicate", _):
            return "duplicate"
        case ("value", b"", *_):  # of a stored call
            return "done"
        case (kind, bytes(body), *_):
            with suppress(Exception):
                return preview_text(preview(body))
            return "a result" if kind == "value" else "an exception"
    return "a large result"


def chosen_id(request: Any, request_id: str | None) -> str | None:
    """Return a request's id, unless a proxy has generated it."""
    return None if ticket_of(request) else request_id


def ticket_of(request: Any) -> str:
    """Return the number of a proxy's call, which is too large for a frame's integers; empty for other messages."""
    return str(request.ticket) if type(request) in (Invoke, Read) and request.ticket else ""
