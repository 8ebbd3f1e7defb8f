"""Serialises the results and errors of a host's requests as responses."""

from collections.abc import Callable
from typing import Any

from superlearner.errors import MessageTooLarge, NotSerializable
from superlearner.otp.messages import explain
from superlearner.sandbox.calls.deduplication import Response
from superlearner.sandbox.payloads.parcel import LARGE, Parcel, Payload
from superlearner.sandbox.payloads.payload import dumps_error, dumps_message
from superlearner.sandbox.protocol.frames import FrameError
from superlearner.sandbox.protocol.statuses import ERROR, OK

#: Sends a response, given its number, status and payload.
Write = Callable[[int, int, Payload], None]


class ResponseEncoder:
    """Encodes responses; a value that cannot be pickled, or is larger than `limit` bytes, becomes an error."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._get_limit = lambda: limit

    def reply(self, write: Write, number: int, value: Any, what: str = "the reply") -> None:
        """Respond with a value; `what` names it in error messages."""
        try:
            data = dumps_message(value, what, self._get_limit)
            if len(data) <= self.limit:
                write(number, OK, data)
            else:
                self.fail(write, number, MessageTooLarge(what, len(data), self.limit))
        except FrameError as error:
            self.fail(write, number, NotSerializable(what, error))
        except BaseException as error:  # pickling a value may raise SystemExit
            self.fail(write, number, error)

    def send(self, write: Write, number: int, response: Response) -> None:
        """Send a response from `encode`, possibly stored before a restart."""
        status, body = response
        try:
            large = isinstance(body, bytes) and len(body) >= LARGE
            write(number, status, Parcel.of([body], []) if large else body)
        except FrameError as error:
            self.fail(write, number, NotSerializable("the reply", error))

    def fail(self, write: Write, number: int, error: BaseException) -> None:
        """Respond with an error."""
        explain(error)
        write(number, ERROR, dumps_error(error))

    def encode(self, value: Any, error: BaseException | None) -> Response:
        """Return the status and body of a response, to store it for repeated requests."""
        responses: list[Response] = []

        def keep(_number: int, status: int, body: Payload) -> None:
            responses.append((status, body))

        if error is None:
            self.reply(keep, 0, value)
        else:
            self.fail(keep, 0, error)
        return responses.pop()
