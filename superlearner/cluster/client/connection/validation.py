"""Checks and serialises requests before they are sent; a refusal here means that nothing happened."""

from collections.abc import Mapping
from typing import Any

from superlearner import setting
from superlearner.core.spec import example_name
from superlearner.errors import InvalidSpec, MessageTooLarge
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.local_modules import local_modules
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.sent_sources import with_sources
from superlearner.sandbox.protocol.frames import MAX_FRAME

#: Maximum bytes of an application, which the scheduler and the nodes handle in one piece.
APPLICATION_LIMIT = 64 * 2**20


def message_limit() -> int:
    """Return the maximum size of a message in bytes."""
    return setting.get("message-limit")


def serialized_message(value: Any, what: str = "the request") -> Payload:
    """Serialise a value for a sandbox; raise `NotSerializable`, or `MessageTooLarge` above `message_limit`."""
    return payload.dumps_message(value, what, message_limit)


def serialized_application(value: Any) -> bytes:
    """Serialise an application for the control plane; raise as `serialized_message` does."""
    local_modules.add_importers()
    # The control plane recognises an earlier version by its bytes, which the pickle cache would change.
    data = with_sources(payload.dumps(value, "the application", cached=False))
    # A message limit that one frame can carry also applies to applications.
    limit = message_limit()
    if limit > MAX_FRAME:
        limit = APPLICATION_LIMIT
    if len(data) > limit:
        raise MessageTooLarge("the application", len(data), limit)
    return data


#: Arguments of requests that name something in the cluster.
_NAMES = frozenset({"sandbox", "node", "group", "alert", "id", "a", "b"})
_FILTERS = frozenset({"sandbox", "node"})


def check_names(arguments: Mapping[str, Any]) -> None:
    """Reject names that are not strings; for sandboxes and nodes, None means all.

    >>> check_names({"node": ["alpha"]})
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: node=['alpha'] is not a valid name; nothing was done. Pass a string such as...
    """
    for option in _NAMES & arguments.keys():
        value = arguments[option]
        if not isinstance(value, str) and (value is not None or option not in _FILTERS):
            example = example_name(value, "node" if option in {"a", "b"} else option)
            raise InvalidSpec(
                f"{option}={value!r} is not a valid name; nothing was done. Pass a string such as {example!r}."
            )


def process_address(target: Any) -> Any:
    """Return `target` if it is a valid process address; raise `InvalidSpec` otherwise.

    >>> process_address("counter"), process_address(("shards", 7))
    ('counter', ('shards', 7))
    """
    if (isinstance(target, str) and target) or (isinstance(target, tuple) and len(target) == 2):
        return target
    raise InvalidSpec(
        f"{target!r} is not a process address; nothing was sent. Pass a registered name such as 'counter', a pid, "
        "or ('shards', key) for a partition."
    )


def split_target(target: Any) -> tuple[str, str]:
    """Split ``"sandbox/process"``.

    >>> split_target("shop/counter")
    ('shop', 'counter')
    """
    sandbox, slash, process = target.partition("/") if isinstance(target, str) else ("", "", "")
    if not slash or not sandbox or not process:
        raise InvalidSpec(
            f'{target!r} is not a process address; nothing was sent. Use "sandbox/process", such as "shop/counter".'
        )
    return sandbox, process
