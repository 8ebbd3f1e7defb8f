"""The request queue for ``durability="reply"``: holds each response until its effect is stored."""

from __future__ import annotations

from typing import Any

from superlearner.core.durability.replies import ReplyGate
from superlearner.sandbox.instance.request_queue import RequestQueue
from superlearner.sandbox.instance.services import NodeServices, ResponseCallback
from superlearner.sandbox.protocol.frames import FrameStream
from superlearner.sandbox.protocol.statuses import OK, REFUSED, not_durable


class DurableRequestQueue(RequestQueue):
    """Holds each response until a checkpoint taken after it is stored; see `superlearner.core.durability.replies`."""

    def __init__(self, sandbox: str, epoch: int, node: NodeServices) -> None:
        super().__init__(sandbox, epoch, node)
        #: Number, status and payload of each held response.
        self._gate: ReplyGate[tuple[int, int, bytes]] = ReplyGate()
        #: Whether the next frame to the host must be preceded by ``stored``, which allows its next checkpoint.
        self._confirm_pending = False
        #: Whether the host is waiting for ``stored``.
        self._confirm_wanted = False

    def hold_response(self, host: FrameStream, number: int, status: int, payload: bytes) -> None:
        """Hold a response of the host."""
        self._gate.hold((number, status, payload))
        if self._confirm_pending:
            self._confirm(host)

    def hold_covered(self, host: FrameStream, number: int, status: int, payload: bytes) -> None:
        """Hold a response as long as the previous one; if that was refused, try another checkpoint."""
        if self._gate.follow((number, status, payload)):
            self._release()
        else:
            host.write(["save", 0, 0])

    def mark(self) -> int:
        """Record that the host has taken a checkpoint, which covers all responses held so far; return its mark."""
        return self._gate.mark()

    def settle(self, mark: int, trouble: str | None) -> None:
        """Release the responses covered by the checkpoint with this mark, or refuse them if `trouble` is given."""
        if trouble is None:
            self._gate.stored(mark)
            self._release()
            return
        for number, status, _ in self._gate.lost(mark):
            _, _, target, *_ = self._inflight.get(number, (None, None, None))
            self.reply(number, REFUSED, not_durable(trouble, target, succeeded=status == OK))

    def _release(self) -> None:
        for answer in self._gate.due():
            self.reply(*answer)

    def allow_checkpoint(self, host: FrameStream) -> None:
        """Allow the host's next checkpoint: now if responses wait for it, else with the next request."""
        if self._gate.wants_more or self._confirm_wanted:
            self._confirm(host)
        else:
            self._confirm_pending = True

    def confirm_promptly(self, host: FrameStream) -> None:
        """Send the next ``stored`` without waiting for a request."""
        self._confirm_wanted = True
        if self._confirm_pending:
            self._confirm(host)

    def _confirm(self, host: FrameStream) -> None:
        self._confirm_pending = self._confirm_wanted = False
        host.write(["stored"])

    def _send(self, host: FrameStream, frame: list[Any], answer: ResponseCallback, came: float) -> None:
        if self._confirm_pending:
            self._confirm(host)
        super()._send(host, frame, answer, came)

    def _send_batch(self, host: FrameStream, frame: list[Any], answer: ResponseCallback) -> bool:
        if self._confirm_pending:
            self._confirm(host)
        return super()._send_batch(host, frame, answer)

    def freeze(self) -> None:
        """Release no response: another instance will start from a checkpoint that may lack its effect."""
        self._gate.freeze()

    def thaw(self) -> None:
        """Release responses again: no other instance will start."""
        self._gate.thaw()
        self._release()

    def _withdraw_held(self) -> list[tuple[int, int, Any]]:
        return self._gate.lost(self._gate.mark())
