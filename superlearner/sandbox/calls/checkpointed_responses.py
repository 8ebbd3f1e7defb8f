"""The host's side of ``durability="reply"``: each response is followed by a checkpoint with its effect.

The instance holds the response until that checkpoint is stored; see `superlearner.core.durability.replies`.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any, NamedTuple

from superlearner.core.durability.replies import GroupCommit
from superlearner.otp.lowlevel import Kernel, Pid, Sender, ServerProcess, current
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol.calls import CallFrame, covered_frame, durable_frame
from superlearner.sandbox.protocol.checkpoints import Barrier


class CheckpointedResponses:
    """Sends responses that the instance must hold, and takes the checkpoints after them."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        write: Callable[[Barrier | CallFrame], None],
        save: Callable[[], None],
    ) -> None:
        self._loop = loop
        self._write = write
        self._save = save
        self._commit = GroupCommit()
        #: Returns whether the instance has confirmed all responses so far.
        self.all_confirmed = self._commit.idle
        #: The callbacks of `store_then`, in the order of their barriers.
        self._after_barriers: deque[Callable[[bool], None]] = deque()

    def write(self, number: int, status: int, payload: Payload) -> None:
        """Send a response; a checkpoint follows."""
        # The checkpoint is taken at the end of this iteration of the event loop, or when the current one is stored.
        # Schedule it before writing, so that response and checkpoint leave together.
        if self._commit.add_reply():
            self._loop.call_soon(self._take)
        self._write(durable_frame(number, status, payload))

    def write_covered(self, number: int, status: int, payload: Payload) -> None:
        """Send a response that waits only for the checkpoint of the previous one."""
        self._write(covered_frame(number, status, payload))

    def save_then(self, then: Callable[[], None]) -> None:
        """Take a checkpoint; call `then` when the instance has released the responses that it covers."""
        self.store_then(lambda _is_stored: then())

    def store_then(self, then: Callable[[bool], None]) -> None:
        """As `save_then`, but tell `then` whether the checkpoint is stored, or has failed."""
        # Wait for a barrier, because the next ``stored`` may confirm an earlier, periodic checkpoint.
        self._after_barriers.append(then)
        if self._commit.add_reply():
            self._loop.call_soon(self._take)
        self._write(Barrier())

    def barrier_passed(self, is_stored: bool) -> None:
        """Handle the confirmation that the responses before the oldest barrier are released or refused."""
        self._loop.call_soon(self._after_barriers.popleft(), is_stored)

    def stored(self) -> None:
        """Handle the confirmation that the last checkpoint is stored, or has failed."""
        if self._commit.end():
            self._take()

    def _take(self) -> None:
        self._commit.begin()
        self._save()


def running_handler() -> asyncio.Task[None] | None:
    """Return the task of the running async handler; the process has its new state when the task is done."""
    process = current.get(None)
    return process.task if isinstance(process, ServerProcess) else None


class CoveredReply(NamedTuple):
    """The reply to a call that has seen only what the previous durable response waits for, and has changed nothing."""

    value: Any


class DeferredSender(Sender):
    """The caller of a call whose reply is sent when the state includes its effect.

    An async handler that calls ``reply()`` before it returns has not changed the state yet.
    """

    __slots__ = ("covered", "number")
    #: By which the node knows the call.
    number: int
    #: Whether its reply is a `CoveredReply`.
    covered: bool

    @property
    def is_awaited(self) -> bool:
        """Whether its reply will lead to a response; False after its timeout."""
        return self.future is not None and not self.future.done()

    def answer(self, value: Any) -> None:
        """Send the reply; if an async handler is running, wait until it has returned."""
        task = running_handler()
        if task is None:
            super().answer(CoveredReply(value) if self.is_awaited and self.covered else value)
        else:
            task.add_done_callback(lambda _: Sender.answer(self, value))


def post_deferred(
    kernel: Kernel, target: Any, request: Any, caller: Pid, arrived: float, number: int
) -> asyncio.Future[Any]:
    """Send a call as `Kernel.post_call` does; the reply is sent when the state includes the call's effect."""
    if kernel.remote_address(target) is not None:
        return kernel.post_call(target, request, caller, None)
    future = kernel.loop.create_future()
    sender = DeferredSender(caller, future, kernel.find(target), request, arrived)
    sender.number = number
    sender.covered = False
    kernel.deliver_call(sender)
    return future
