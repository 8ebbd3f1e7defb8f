"""The frames on a call's path: requests, responses, and a host's messages to other sandboxes.

They are plain lists, because classes would triple their cost. Only this module knows their layout: its functions build
them, and pass their fields to the typed methods of a receiver.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple, NewType, Protocol

from superlearner.core.durability.stamps import Stamp
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol.statuses import OK

CallFrame = NewType("CallFrame", list[Any])


class OutgoingMessage(NamedTuple):
    """A host's message to another sandbox."""

    #: ``ask``, ``once``, ``deliver`` (a stored call), ``cast``, ``send``, ``watch`` or ``command``. Or one that refers
    #: to an earlier request, and has no receiver: ``drop`` cancels it, and ``stop_sending`` ends its retries.
    verb: str
    #: Identifies the response; 0 if there is none.
    number: int
    receiver: str
    target: Any
    body: Payload
    timeout: float | None


# -- To the host


def request_frame(
    verb: str, number: int, target: Any, payload: Any, timeout: float | None, arrived: float
) -> CallFrame:
    """Return the frame of a `Request` that reached the node at the monotonic time `arrived`.

    `number` identifies the response, and is 0 if there is none. The calls of a batch are numbered from it.
    """
    return CallFrame([verb, number, target, payload, timeout, arrived])


def incoming_frame(number: int, status: int, body: Any) -> CallFrame:
    """Return the frame of the response to an `OutgoingMessage`."""
    return CallFrame(["in", number, status, body])


def stored_frame() -> CallFrame:
    """Return the frame which says that the checkpoint for durable responses is stored, or has failed."""
    return CallFrame(["stored"])


class HostReceiver(Protocol):
    """Handles the frames to a host. Each request with a `number` gets one response."""

    def on_calls(
        self, first: int, target: Any, payloads: list[bytes], timeout: float | None, arrived: float
    ) -> None:
        """Handle a client's call, or a batch of them."""

    def on_ask(self, number: int, target: Any, payload: bytes, timeout: float | None, arrived: float) -> None:
        """Handle a call with a caller; the payload is ``(caller, request)``."""

    def on_once(
        self,
        number: int,
        target: Any,
        payload: bytes,
        timeout: float | None,
        arrived: float,
        stamp: Stamp,
        retry: int,
    ) -> None:
        """Handle a call with a request id; the payload is ``(caller, id, request)``. See `Envelope`."""

    def on_stored(self) -> None:
        """Handle a `stored_frame`, which allows the next checkpoint."""

    def on_post(self, verb: str, target: Any, payload: bytes) -> None:
        """Handle a ``cast`` or a ``send``."""

    def on_command(self, number: int, verb: str, payload: bytes) -> None:
        """Run a method of the runtime."""

    def on_watch(self, number: int, target: Any, key: int) -> None:
        """Respond with ``(pid, text, reason)`` when a process exits."""

    def on_unwatch(self, key: int) -> None:
        """Remove the monitor with this key."""

    def on_incoming(self, number: int, status: int, body: Any) -> None:
        """Handle the response to an `OutgoingMessage`."""


def read_in_host(frame: list[Any], host: HostReceiver) -> bool:
    """Pass a frame to its handler; return False if it is not one of this module's."""
    match frame:
        case ["call", number, target, payload, timeout, arrived]:
            host.on_calls(number, as_target(target), [payload], timeout, arrived)
        case ["stored"]:
            host.on_stored()
        case ["calls", first, target, payloads, timeout, arrived]:
            host.on_calls(first, as_target(target), payloads, timeout, arrived)
        case ["once", number, [target, _series, stamp, retry], payload, timeout, arrived]:
            host.on_once(number, as_target(target), payload, timeout, arrived, stamp, retry)
        case ["cast" | "send" as verb, _, target, payload, _, _]:
            host.on_post(verb, as_target(target), payload)
        case ["ask", number, target, payload, timeout, arrived]:
            host.on_ask(number, as_target(target), payload, timeout, arrived)
        case ["in", number, status, body]:
            host.on_incoming(number, status, body)
        case ["watch", number, target, key, _, _]:
            host.on_watch(number, as_target(target), key)
        case ["unwatch", _, key, _, _, _]:
            host.on_unwatch(key)
        case ["command", number, verb, payload, _, _]:
            host.on_command(number, verb, payload)
        case _:
            return False
    return True


def as_target(target: Any) -> Any:
    """Convert a target from msgpack, which turns tuples into lists."""
    return tuple(map(as_target, target)) if type(target) is list else target


def incoming_number(frame: Sequence[Any]) -> int | None:
    """Return the number in an `incoming_frame`; None for any other frame."""
    return frame[1] if frame[0] == "in" else None


# -- To the node


def response_frame(number: int, status: int, payload: Payload) -> CallFrame:
    """Return the frame of a response that the node passes on immediately."""
    return CallFrame([number, status, payload])


def batch_frame(ids: list[Any], payloads: list[Any]) -> CallFrame:
    """Return the frame of successful responses: a batch, or the plain frame of a single one.

    >>> batch_frame([7], [b"a"]), batch_frame([7, 8], [b"a", b"b"])
    ([7, 0, b'a'], [[7, 8], 0, [b'a', b'b']])
    """
    return CallFrame([ids, OK, payloads] if len(ids) > 1 else [ids[0], OK, payloads[0]])


def durable_frame(number: int, status: int, payload: Payload) -> CallFrame:
    """Return the frame of a response with ``durability="reply"``; a checkpoint with its effect must follow."""
    return CallFrame(["durable", number, status, payload])


def covered_frame(number: int, status: int, payload: Payload) -> CallFrame:
    """Return the frame of such a response to a read-only call, which needs no checkpoint of its own."""
    return CallFrame(["covered", number, status, payload])


def outgoing_frame(
    verb: str,
    number: int,
    receiver: str = "",
    target: Any = None,
    body: Payload = b"",
    timeout: float | None = None,
    *,
    from_stop_hook: bool = False,
) -> CallFrame:
    """Return the frame of an `OutgoingMessage`."""
    return CallFrame(["hook_out" if from_stop_hook else "out", verb, number, receiver, target, body, timeout])


class NodeReceiver(Protocol):
    """Handles the frames from a host."""

    def on_response(self, number: int, status: int, payload: Payload) -> None:
        """Handle a `response_frame`."""

    def on_batch(self, numbers: list[int], payloads: list[bytes]) -> None:
        """Handle a `batch_frame` of several responses."""

    def on_durable(self, number: int, status: int, payload: Payload) -> None:
        """Handle a `durable_frame`."""

    def on_covered(self, number: int, status: int, payload: Payload) -> None:
        """Handle a `covered_frame`."""

    def on_outgoing(self, message: OutgoingMessage) -> None:
        """Handle a message to another sandbox."""

    def on_outgoing_from_hook(self, message: OutgoingMessage) -> None:
        """Handle such a message from a stop hook, which a planned stop must not hold."""


def read_in_node(frame: list[Any], node: NodeReceiver) -> bool:
    """Pass a frame to its handler; return False if it is not one of this module's."""
    # A response begins with its number, a batch with a list of numbers, every other frame with its kind.
    kind = frame[0]
    if type(kind) is int:
        node.on_response(*frame)
    elif kind == "durable" and len(frame) == 4:
        node.on_durable(*frame[1:])
    elif type(kind) is list:
        numbers, _, payloads = frame
        node.on_batch(numbers, payloads)
    elif kind == "out":
        node.on_outgoing(OutgoingMessage(*frame[1:]))
    elif kind == "covered" and len(frame) == 4:
        node.on_covered(*frame[1:])
    elif kind == "hook_out":
        node.on_outgoing_from_hook(OutgoingMessage(*frame[1:]))
    else:
        return False
    return True


def outgoing_message(frame: Sequence[Any]) -> OutgoingMessage | None:
    """Return the message in an `outgoing_frame`; None for any other frame, or one from a stop hook."""
    return OutgoingMessage(*frame[1:]) if frame[0] == "out" else None
