"""How requests and replies read in a replay; an actor's read as its caller wrote them, not as they travel."""

from contextlib import suppress
from typing import Any

from superlearner._util.value_text import ValueText, cut
from superlearner.core.durability.shards import (
    ATTRIBUTE,
    DELETE,
    EXISTS,
    FROM,
    KEYS,
    TO,
    Entities,
    plain_name,
    split_entities,
)
from superlearner.core.message_reports import MAX_TEXT, message_text
from superlearner.sandbox.calls.actor_messages import Delivery, Invoke, Read
from superlearner.sandbox.payloads.preview import preview, preview_text

_TO = TO.encode()
_FROM = FROM.encode()
_argument_text = ValueText(length=MAX_TEXT, depth=2, items=4).of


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
    return _entity_call_text(request.method, arguments) or stored_call_text(request.method, arguments)


def _entity_call_text(method: str, arguments: object) -> str:
    """Return a request to a shard as its caller wrote it; an empty string for any other."""
    if method == KEYS:
        return "keys()"
    entity = entities_of(arguments).receiver
    if not entity:
        return ""
    if method in (EXISTS, DELETE):
        collection, _, key = entity.removesuffix("]").partition("[")
        return cut(f"{collection}.{plain_name(method)}({key})", MAX_TEXT)
    text = method if method.startswith(ATTRIBUTE) else f".{stored_call_text(method, arguments)}"
    return cut(entity + text, MAX_TEXT)


def entities_of(arguments: object) -> Entities:
    """Return the entities that serialised arguments name, without running their code; never raise."""
    if type(arguments) is bytes and (_TO in arguments or _FROM in arguments):
        with suppress(Exception):
            return split_entities(preview(arguments)[1])[0]
    return Entities()


def stored_call_text(method: str, arguments: object) -> str:
    """Return a call with serialised arguments as one line, without its entity or running their code; never raise."""
    method = plain_name(method)
    if type(arguments) is bytes:  # large ones are not read
        with suppress(Exception):
            args, kwargs = preview(arguments)
            parts = [preview_text(value) for value in args[:MAX_TEXT]]
            parts += [f"{name}={preview_text(value)}" for name, value in split_entities(kwargs)[1].items()]
            return cut(f"{method}({', '.join(parts)})", MAX_TEXT)
    return f"{method}(…)"


def timer_text(method: str, args: Any, kwargs: Any) -> str:
    """Return the call that a timer will make as one line, without its entity or running its arguments' code.

    >>> timer_text("credit", (5,), {"note": "rent"})
    "credit(5, note='rent')"
    """
    parts = [_argument_text(value) for value in args[:MAX_TEXT]]
    parts += [f"{name}={_argument_text(value)}" for name, value in split_entities(kwargs)[1].items()]
    return f"{plain_name(method)}({cut(', '.join(parts), MAX_TEXT)})"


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
