"""What a checkpoint says about the host's calls that have no reply yet, and what the restored host does with that.

``unanswered`` counts them by receiver. They end with the host in a crash, so a restore reports that they may be lost.
A final checkpoint has no counts, since the node delivers the calls of a host that has stopped as planned.

``retries`` has the calls to durable actors that an idle actor takes along when it migrates or restarts. The restored
host sends them again, with their request ids, before any new call. So they take effect once and in order, whatever
becomes of the old node.

The counts are those of the restored checkpoint, so a report can include calls that were answered after it was taken.
"""

import logging
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

from superlearner.core.health.lost_calls import CallLoss, discarded_replies, failed_retry, unanswered_calls
from superlearner.errors import ReplyEvicted
from superlearner.otp.lowlevel import Kernel
from superlearner.otp.messages import one_line
from superlearner.sandbox.actors.cluster_gateway import ClusterGateway, running_callbacks
from superlearner.sandbox.actors.state_losses import actor_of
from superlearner.sandbox.payloads.payload import loads
from superlearner.sandbox.protocol.responses import unpack
from superlearner.sandbox.protocol.retries import Retry

logger = logging.getLogger(__name__)


class UnansweredCalls:
    """The unanswered calls of one host; `restored` is the snapshot whose calls it takes over."""

    def __init__(self, kernel: Kernel, gateway: ClusterGateway, restored: Mapping[str, Any]) -> None:
        self._kernel = kernel
        self._gateway = gateway
        self._unreported: dict[str, int] = restored.get("unanswered", {})
        self._retries: dict[int, list[Any]] = dict(enumerate(restored.get("retries", ())))
        #: While the host is sealed, the calls that its successor must retry; otherwise None.
        self.passed_on: list[Retry] | None = None
        #: The entries of the latest checkpoint.
        self.saved = self._entries()

    def take_over(self) -> None:
        """Report or retry the restored calls, now that this instance owns the sandbox."""
        for receiver, count in sorted(self._unreported.items()):
            _record(self._kernel, unanswered_calls(receiver, count))
        self._unreported = {}
        for key, retry in self._retries.items():
            self._gateway.retry(Retry(*retry), partial(self._on_response, key))

    def before_checkpoint(self) -> None:
        """Update `saved`; not in a forked child, where another thread may hold the lock of the open calls."""
        self.saved = self._entries()

    @property
    def has_changed(self) -> bool:
        """Whether the latest checkpoint would report a loss that can no longer happen, or miss one."""
        return self.passed_on is None and _outline(self._entries()) != _outline(self.saved)

    def _entries(self) -> dict[str, Any]:
        if self.passed_on is not None:
            return {"retries": list(map(list, self.passed_on))} if self.passed_on else {}
        entries: dict[str, Any] = {}
        counts = self._unreported
        if calls := self._gateway.open_calls:
            at_risk = Counter(calls.may_be_lost(running_callbacks(self._kernel.processes.values())))
            counts = dict(at_risk - self._of_open_turns()) | counts
        if counts:
            entries["unanswered"] = counts
        if self._retries:
            entries["retries"] = list(self._retries.values())
        return entries

    def _of_open_turns(self) -> Counter[str]:
        """Count the calls of the methods that a checkpoint leaves out, which would run again after a crash."""
        actor: Any = actor_of(self._kernel)
        turns = [] if actor is None else actor.turns.open.copy()
        return Counter(receiver for turn in turns for receiver in turn.open_calls.copy().values())

    def _on_response(self, key: int, status: int, body: Any) -> None:
        receiver = Retry(*self._retries.pop(key)).receiver
        try:
            match unpack(status, body, receiver):
                case ("error" | "refused", error, *_):
                    raised = one_line(loads(error, "the error"))
                    logger.error("An earlier process's call to actor %r raised %s", receiver, raised)
        except ReplyEvicted:
            return  # it has taken effect
        except Exception as error:  # no caller is left to get it
            _record(self._kernel, failed_retry(receiver, type(error).__name__))


@contextmanager
def reporting_discarded_replies(kernel: Kernel) -> Iterator[None]:
    """Report the unanswered calls whose waiting tasks the block cancels, as a reload does."""
    assert isinstance(kernel.gateway, ClusterGateway)
    calls = kernel.gateway.open_calls
    before = {call for call in calls.awaited() if call.may_be_lost}
    try:
        yield
    finally:
        abandoned = before.intersection(calls.by_future().values()).difference(calls.awaited())
        for receiver, count in sorted(Counter(call.receiver for call in abandoned).items()):
            _record(kernel, discarded_replies(receiver, count))


def _record(kernel: Kernel, loss: CallLoss) -> None:
    kernel.record("messages_dropped", reason=loss.reason, detail=loss.detail)


def _outline(entries: Mapping[str, Any]) -> tuple[set[str], bool]:
    """Return what is worth another checkpoint; a count that merely falls is not."""
    return set(entries.get("unanswered", ())), "retries" in entries
