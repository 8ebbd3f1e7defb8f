"""The request queue for ``durability="reply"``: holds each response until its effect is stored."""

from typing import Any

from superlearner.core.durability.replies import ReplyGate
from superlearner.sandbox.instance.request_queue import RequestQueue
from superlearner.sandbox.instance.services import NodeServices, ResponseCallback
from superlearner.sandbox.protocol.calls import stored_frame
from superlearner.sandbox.protocol.checkpoints import BarrierPassed, Save
from superlearner.sandbox.protocol.link import StreamToHost
from superlearner.sandbox.protocol.statuses import OK, REFUSED, not_durable

#: The number of a held barrier, which no request has. Its payload is the host to notify.
_BARRIER = -1


class DurableRequestQueue(RequestQueue):
    """Holds each response until a checkpoint taken after it is stored; see `superlearner.core.durability.replies`."""

    def __init__(self, sandbox: str, epoch: int, node: NodeServices) -> None:
        super().__init__(sandbox, epoch, node)
        #: Number, status and payload of each held response.
        self._gate: ReplyGate[tuple[int, int, Any]] = ReplyGate()
        #: Whether the next frame to the host must be preceded by ``stored``, which allows its next checkpoint.
        self._confirm_pending = False

    def hold_response(self, host: StreamToHost, number: int, status: int, payload: Any) -> None:
        """Hold a response of the host."""
        self._gate.hold((number, status, payload))
        if self._confirm_pending:
            self._confirm(host)

    def hold_barrier(self, host: StreamToHost) -> None:
        """Notify the host when its next checkpoint has settled all responses so far."""
        self.hold_response(host, _BARRIER, OK, host)

    def hold_covered(self, host: StreamToHost, number: int, status: int, payload: Any) -> None:
        """Hold a response as long as the previous one; if that was refused, try another checkpoint."""
        if self._gate.follow((number, status, payload)):
            self._release()
        else:
            host.write(Save(number=0))

    def mark(self) -> int:
        """Record that the host has taken a checkpoint, which covers all responses held so far; return its mark."""
        return self._gate.mark()

    def settle(self, mark: int, trouble: str | None) -> None:
        """Release the responses covered by the checkpoint with this mark, or refuse them if `trouble` is given."""
        if trouble is None:
            self._gate.stored(mark)
            self._release()
            return
        for number, status, payload in self._gate.lost(mark):
            if number == _BARRIER:
                _pass_barrier(payload, is_stored=False)
                continue
            _, _, target, *_ = self._inflight.get(number, (None, None, None))
            self.reply(number, REFUSED, not_durable(trouble, target, succeeded=status == OK))

    def _release(self) -> None:
        for number, status, payload in self._gate.due():
            if number == _BARRIER:
                _pass_barrier(payload, is_stored=True)
            else:
                self.reply(number, status, payload)

    def allow_checkpoint(self, host: StreamToHost) -> None:
        """Allow the host's next checkpoint: now if responses wait for it, else with the next request."""
        if self._gate.wants_more:
            self._confirm(host)
        else:
            self._confirm_pending = True

    def _confirm(self, host: StreamToHost) -> None:
        self._confirm_pending = False
        host.write(stored_frame())

    def _send(self, host: StreamToHost, frame: list[Any], answer: ResponseCallback, came: float) -> None:
        if self._confirm_pending:
            self._confirm(host)
        super()._send(host, frame, answer, came)

    def _send_batch(self, host: StreamToHost, frame: list[Any], answer: ResponseCallback) -> bool:
        if self._confirm_pending:
            self._confirm(host)
        return super()._send_batch(host, frame, answer)

    @property
    def awaits_checkpoint(self) -> bool:
        """Whether a response is held until its checkpoint is stored."""
        return not self._gate.is_empty

    def freeze(self) -> None:
        """Release no response: another instance will start from a checkpoint that may lack its effect."""
        self._gate.freeze()

    def thaw(self) -> None:
        """Release responses again: no other instance will start."""
        self._gate.thaw()
        self._release()

    def _withdraw_held(self) -> list[tuple[int, int, Any]]:
        if self.is_destroyed:
            self.settle(self._gate.mark(), None)
        return [held for held in self._gate.lost(self._gate.mark()) if held[0] != _BARRIER]


def _pass_barrier(host: StreamToHost, *, is_stored: bool) -> None:
    host.write(BarrierPassed(is_stored=is_stored))
