"""Runs an actor's quick methods with few hand-offs between the event loop and the actor's thread.

A method that has returned quickly will probably do so again. So the event loop briefly blocks for its result instead of
creating a task, and the thread also runs the quick calls that are next in the mailbox. These stay in the mailbox, and
find their results ready. If a method is slow after all, the thread stops after it and the loop awaits it as usual.

No checkpoint is taken while a finished call of a batch lacks its reply, so a state and its request ids agree. If a
durable call kills the process, the node must count that against the call, or it would be retried too often. So the node
is told of a batch before it begins, and counts a crash against every call in it. A retry always runs alone.

Stored calls have batches of their own; see `StoredBatches`.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future
from itertools import islice
from time import perf_counter
from typing import Any, NamedTuple

from superlearner.otp.lowlevel import CALL, Process, Sender
from superlearner.sandbox.actors.stored_calls.batches import StoredBatches
from superlearner.sandbox.calls.actor_messages import is_stored
from superlearner.sandbox.calls.batched_calls import MAX_BATCH, BatchedCall
from superlearner.sandbox.calls.checkpointed_responses import DeferredSender
from superlearner.sandbox.calls.deduplication import OnceSender

#: Maximum seconds that a quick method takes, and that the event loop blocks.
_QUICK = 0.0002
_BLOCK = 0.002
#: The factor for both in a durable actor, whose calls include their savepoints.
_DURABLE_FACTOR = 3
#: The result of a call that has not run.
NOT_RUN = object()


class NodeLink(NamedTuple):
    """How a durable actor lets its node know which calls are running."""

    #: Sends the numbers of a batch's calls immediately.
    report_batch: Callable[[list[int]], None]
    #: Sends the responses that have been written.
    flush: Callable[[], None]
    #: Returns whether the node has confirmed all of those.
    all_confirmed: Callable[[], bool]


class QuickCalls:
    """The quick calls of one actor that runs one method at a time.

    `method_of` returns the method that a request invokes, or None if the request must take the usual path. `invoke`
    runs a request in `thread`; it returns a tuple unless the call is still unfinished, and never raises. `may_share`
    returns whether a durable request may be in a batch with others.
    """

    def __init__(
        self,
        process: Process,
        thread: Executor,
        method_of: Callable[[Any], str | None],
        invoke: Callable[[Any], Any],
        may_share: Callable[[Any], bool],
        stored: StoredBatches,
    ) -> None:
        #: None unless the actor is durable.
        self.node: NodeLink | None = None
        self._process = process
        self._thread = thread
        self._method_of = method_of
        self._invoke = invoke
        self._may_share = may_share
        self._stored = stored
        self._changes = process.kernel.in_place
        self._quick: set[str | None] = set()
        #: The thread's current batch, until all its results are taken; its requests, and how many have started.
        self._batch: Future[None] | None = None
        self._requests: list[Any] = []
        self._started = 0
        self._results: deque[Any] = deque()
        self._stop = False
        #: Whether calls were queued when the last durable batch began, so that its responses may not be written yet.
        self._had_backlog = False

    @property
    def _factor(self) -> int:
        return 1 if self.node is None else _DURABLE_FACTOR

    def timed(self, request: Any) -> Any:
        """Run a request in the actor's thread, and record whether its method was quick."""
        began = perf_counter()
        result = self._invoke(request)
        method = self._method_of(request)
        if method is not None:
            if type(result) is tuple and perf_counter() - began < _QUICK * self._factor:
                self._quick.add(method)
            else:
                self._quick.discard(method)
        return result

    def take(self, request: Any, sender: Sender) -> Any:
        """Return the result of the process's current call if it finishes soon; else None, and await `wait`."""
        # A postponed checkpoint needs a gap between two methods.
        if self._batch is None and self._is_quick(request, sender) and not self._changes.postponed:
            self._start(request, sender)
        # An unfinished call stays in the batch, which holds back checkpoints until the caller of `wait` does.
        return self._next() if self._results and type(self._results[0]) is tuple else None

    async def wait(self) -> Any:
        """Return the result of the current call if the thread has started it; else `NOT_RUN`."""
        if self.node is not None and self._had_backlog:
            self.node.flush()  # without the last batch's responses, the node would blame it for a crash
        if self._batch is None:
            return NOT_RUN
        self._process.current = self._method_of(self._requests[max(self._started - 1, 0)])
        await asyncio.wrap_future(self._batch)
        return self._next()

    def forget(self) -> None:
        """Forget which methods were quick."""
        self._quick.clear()

    def has_started(self, request: Any) -> bool:
        """Return whether a call that is still in the mailbox has been started."""
        return any(request is started for started in self._requests[: self._started])

    def _is_quick(self, request: Any, sender: Sender) -> bool:
        if self._method_of(request) not in self._quick:
            return False
        kind = type(sender)
        if is_stored(request):  # only a durable actor admits those
            return self.node is not None and kind is DeferredSender
        if self.node is not None:
            return kind is OnceSender
        # Not an actor's calls to itself.
        return kind is BatchedCall or (kind is Sender and sender.pid != self._process.kernel.outside)

    def _shares(self, request: Any, sender: Sender) -> bool:
        is_retry = type(sender) is OnceSender and sender.is_retry
        return self.node is None or (not is_retry and self._may_share(request))

    def _following(self, request: Any, sender: Sender) -> list[Any]:
        """Return the senders of the queued calls that run in one batch with the current call."""
        following: list[Any] = []
        # A traced reply is reported with the state, which no later call may have changed yet.
        if self._process.kernel.tracer is None and self._shares(request, sender):
            for kind, queued in islice(self._process.mailbox, MAX_BATCH - 1):
                if kind != CALL or not self._is_quick(queued.request, queued):
                    break
                if not self._shares(queued.request, queued):
                    break
                if self.node is not None and type(queued) is not type(sender):  # stored and direct
                    break
                following.append(queued)
        if following and is_stored(request):
            calls = (queued.request.arguments for queued in following)
            return following[: self._stored.count_following(request.arguments, calls)]
        return following

    def _report(self, node: NodeLink, senders: list[Any]) -> None:
        """Tell the node which calls begin, unless it is just the first one that the node has no response to."""
        has_backlog = bool(self._process.mailbox)
        if has_backlog or self._had_backlog or not node.all_confirmed():
            node.report_batch([sender.number for sender in senders])
        self._had_backlog = has_backlog

    def _start(self, request: Any, sender: Sender) -> None:
        following = self._following(request, sender) if self._process.mailbox else []
        if self.node is not None:
            self._report(self.node, [sender, *following])
        self._requests = [request, *(queued.request for queued in following)]
        self._started = 0
        self._stop = False
        self._changes.begin()
        self._batch = self._thread.submit(self._run)
        try:
            self._batch.result(_BLOCK * self._factor)
        except TimeoutError:
            self._stop = True
            asyncio.wrap_future(self._batch).add_done_callback(self._end_if_done)

    def _run(self) -> None:
        are_stored = is_stored(self._requests[0])
        requests = self._stored.in_turn(self._requests) if are_stored else self._requests
        for index, request in enumerate(requests):
            self._started = index + 1  # before `_stop` is read, so that `has_started` misses nothing
            if self._stop and index:
                self._started = index
                return
            result = self.timed(request)
            self._results.append(result)
            if type(result) is not tuple or (are_stored and result[0] == "refused"):  # none may pass a gap
                return

    def _next(self) -> Any:
        result = self._results.popleft() if self._results else NOT_RUN
        if not self._results:
            self._end_if_done()
        return result

    def _end_if_done(self, _: object = None) -> None:
        # In this order: a thread that is not done may add a result at any time.
        if self._batch is not None and self._batch.done() and not self._results:
            self._batch = None
            self._requests = []
            self._changes.end()
