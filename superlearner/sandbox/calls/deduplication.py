"""Calls with a request id: each takes effect once, however often it is sent.

Such a call has a special `Sender`, which records the reply in the same step in which the server gets its next state. No
checkpoint can fall between the two, so stored states and stored request ids always agree.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any
from weakref import WeakValueDictionary

from superlearner._util.clocks import monotonic
from superlearner._util.stored_names import stored_as
from superlearner.core.durability.request_ids import EVICTED, RequestMemory, RequestRecord
from superlearner.core.durability.stamps import Stamp
from superlearner.errors import Overloaded, ReplyEvicted, RequestExpired, RequestIdTaken
from superlearner.otp.lowlevel import Kernel, Pid, Sender
from superlearner.sandbox.calls.call_texts import ticket_of
from superlearner.sandbox.calls.checkpointed_responses import running_handler
from superlearner.sandbox.calls.request_digests import is_same_request, request_digest
from superlearner.sandbox.payloads.parcel import Payload

__name__ = stored_as("sandbox.host.deduplication")

#: Status and body of a response.
Response = tuple[int, Payload]
#: Serialises a value or an exception.
Encode = Callable[[Any, BaseException | None], Response]


class CoveredResponse(tuple[int, Payload]):
    """The response to a call that has seen only what the previous durable response waits for, and changed nothing."""

    __slots__ = ()


class OnceSender(Sender):
    """The caller of a call with a request id. One that is stored in a state can still reply after a restore."""

    __slots__ = ("calls", "covered", "deaths", "id", "is_retry", "number", "read_only")

    def __init__(
        self,
        id: str,
        calls: OnceCalls | None,
        pid: Pid,
        future: asyncio.Future[Any] | None = None,
        callee: Any = None,
        request: Any = None,
        arrived: float = 0.0,
        retry: int = 0,
        number: int = 0,
    ) -> None:
        super().__init__(pid, future, callee, request, arrived)
        self.id = id
        self.calls = calls
        #: Whether an earlier attempt may have run, although the state has no trace of it.
        self.is_retry = retry > 0
        #: How many crashes of the process were counted against the call.
        self.deaths = retry - 1 if retry else 0
        #: By which the node knows this attempt.
        self.number = number
        #: Whether the reply is not recorded, as the call has no effect; and whether it is a `CoveredResponse`.
        self.read_only = self.covered = False

    def __reduce__(self) -> tuple[Any, ...]:
        return OnceSender, (self.id, None, self.pid)

    @property
    def is_awaited(self) -> bool:
        """Whether its reply will lead to a response; False after the timeouts of all its attempts."""
        return self.calls is not None and self.calls.is_awaited(self.id)

    def answer(self, value: Any) -> None:
        """Record the reply, and send it to all callers waiting for it."""
        calls = self.calls or _calls_here()
        if calls is not None and self.read_only:
            calls.answered_read(self.id, value, covered=self.covered)
        elif calls is not None:
            calls.answered(self.id, value, None, running_handler(), covered=self.covered)
        super().answer(None)

    def fail(self, error: BaseException) -> None:
        """Record the error; a call that was still in the mailbox has had no effect."""
        calls = self.calls or _calls_here()
        if calls is not None and self.request is not None:
            calls.undone(self.id, error)
        elif calls is not None:
            calls.answered(self.id, None, error, None)
        super().answer(None)

    def on_deferred(self) -> None:
        """Record that the call has had its effect, although the reply comes later; unless it has its request back."""
        calls = self.calls or _calls_here()
        if calls is not None and self.request is None:
            calls.memory.defer(self.id, monotonic())


#: The calls of each host by the id of its event loop, for restored senders. Simulated hosts share an interpreter.
_hosts: WeakValueDictionary[int, OnceCalls] = WeakValueDictionary()


def _calls_here() -> OnceCalls | None:
    return _hosts.get(id(asyncio.get_running_loop()))


class OnceCalls:
    """The calls with request ids of one sandbox."""

    def __init__(self, memory: RequestMemory, encode: Encode) -> None:
        _hosts[id(asyncio.get_running_loop())] = self
        self.memory = memory
        self._encode = encode
        self._waiting: dict[str, list[asyncio.Future[Response]]] = {}
        #: Replies of handlers that are still running; recorded together with the new state.
        self._early: dict[str, tuple[asyncio.Task[None], Response]] = {}

    def call(
        self,
        kernel: Kernel,
        id: str,
        target: Any,
        request: Any,
        caller: Pid,
        stamp: Stamp,
        *,
        received: Payload,
        admit: Callable[[], None] | None,
        retry: int,
        arrived: float,
        number: int = 0,
    ) -> asyncio.Future[Response]:
        """Start a call, wait for a running one with this id, or return a recorded response.

        `request` was unpickled from `received`. `admit` is called only for a new request, and may refuse it by raising.

        Raises `RequestIdTaken`, `Overloaded` or `NoProcess` without any effect, `ReplyEvicted` if an earlier request
        with this id was executed, and `RequestExpired` if that is no longer known.
        """
        future: asyncio.Future[Response] = kernel.loop.create_future()
        now = monotonic()
        chosen = not ticket_of(request)
        digest = request_digest(target, request, received)
        verdict = self.memory.classify(id, digest, now, stamp, retry=retry > 0, chosen=chosen)
        if verdict == "another" and is_same_request(
            stored := self.memory.digest_of(id, now), target, request, received
        ):
            verdict = self.memory.classify(id, stored, now, stamp, retry=retry > 0, chosen=chosen)
        match verdict:
            case "new":
                if admit is not None:
                    self._admit(id, admit)
                sender = OnceSender(id, self, caller, None, None, request, arrived, retry, number)
                self._start(kernel, target, sender)
            case RequestRecord(status=int(status), body=answer):
                if kernel.tracer is not None:
                    kernel.tracer.note_duplicate(target, request, caller, id)
                future.set_result((status, answer))
                return future
            case "another":
                raise RequestIdTaken(id, target)
            case "evicted":
                raise ReplyEvicted(id, target)
            case "expired":
                raise RequestExpired(id, target)
            case "full":
                raise _too_many_ids(kernel.sandbox, self.memory.used.limit)
        others = [waiting for waiting in self._waiting.get(id, ()) if not waiting.done()]
        self._waiting[id] = [*others, future]
        return future

    def _admit(self, id: str, admit: Callable[[], None]) -> None:
        try:
            admit()
        except BaseException:
            self.memory.withdraw(id)
            raise

    def _start(self, kernel: Kernel, target: Any, sender: OnceSender) -> None:
        try:
            sender.callee = kernel.find(target)
            sender.future = kernel.loop.create_future()
            kernel.deliver_call(sender)
        except BaseException:
            self.memory.withdraw(sender.id)
            raise

    def is_awaited(self, id: str) -> bool:
        """Return whether an attempt of a call is waiting for its response."""
        return not all(map(asyncio.Future.done, self._waiting.get(id, ())))

    def answered(
        self,
        id: str,
        value: Any,
        error: BaseException | None,
        task: asyncio.Task[None] | None,
        *,
        covered: bool = False,
    ) -> None:
        """Record a reply; if `task` is given, only after that handler has returned."""
        outcome = self._encode(value, error)
        if task is None:
            self._record(id, CoveredResponse(outcome) if covered else outcome)
        elif id not in self._early:
            self._early[id] = (task, outcome)
            task.add_done_callback(lambda _: self._record_finished())

    def answered_read(self, id: str, value: Any, *, covered: bool) -> None:
        """Send a reply without recording it: a repeated request runs again."""
        self.memory.withdraw_deferred(id)
        outcome = self._encode(value, None)
        self._resolve(id, CoveredResponse(outcome) if covered else outcome)

    def _record_finished(self) -> None:
        for id, (task, outcome) in list(self._early.items()):
            if task.done():
                del self._early[id]
                self._record(id, outcome)

    def _record(self, id: str, outcome: Response) -> None:
        status, body = outcome
        if len(body) > self.memory.budget:  # too large to store
            status = EVICTED
            body = b""
        self.memory.complete(id, status, bytes(body), monotonic())
        self._resolve(id, outcome)

    def undone(self, id: str, error: BaseException) -> None:
        """Record that a call will have no effect, because of `error`."""
        self.memory.withdraw(id)
        self._resolve(id, self._encode(None, error))

    def _resolve(self, id: str, outcome: Response) -> None:
        for waiting in self._waiting.pop(id, ()):
            if not waiting.done():
                waiting.set_result(outcome)

    # -- Checkpoints

    def save(self, snapshot: dict[str, Any]) -> None:
        """Add the recorded requests to a checkpoint, in the same step as the states."""
        self._record_finished()
        if self.memory:
            snapshot["answers"] = self.memory.snapshot(monotonic())
        if stamps := self.memory.snapshot_stamps():
            snapshot["stamps"] = stamps
        if self.memory.used:
            snapshot["used_ids"] = self.memory.used.snapshot(monotonic())

    def restore(self, snapshot: Mapping[str, Any]) -> None:
        """Restore the recorded requests from a checkpoint."""
        if "answers" in snapshot:
            self.memory.restore(snapshot["answers"], monotonic())
        if "stamps" in snapshot:
            self.memory.restore_stamps(snapshot["stamps"])
        if "used_ids" in snapshot:
            self.memory.used.restore(snapshot["used_ids"], snapshot.get("contents", {}), monotonic())


def _too_many_ids(sandbox: str, limit: float) -> Overloaded:
    error = Overloaded(sandbox, f"it remembers {limit:,} request ids, and must not forget one early")
    error.advice = (
        "The request was not executed. Retry once older ids have expired; or raise the setting "
        "superlearner.request-ids.digest-limit on the workers, and restart the sandbox."
    )
    return error
