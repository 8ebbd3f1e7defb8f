"""The request queue of one instance: requests waiting for the host to start, and requests in flight."""

import asyncio
import contextlib
import itertools
import logging
from collections import Counter, deque
from collections.abc import Callable, Iterator
from typing import Any

from superlearner._util.clocks import call_clock
from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner.core.instance.waiting_calls import WaitingCalls
from superlearner.sandbox.instance.backlog import (
    REQUEST_BYTES,
    SHORT_QUEUE,
    WORKER_FULL,
    CallSizes,
    payload_size,
)
from superlearner.sandbox.instance.call_statistics import CallStatistics
from superlearner.sandbox.instance.services import NodeServices, ResponseCallback
from superlearner.sandbox.protocol import statuses
from superlearner.sandbox.protocol.actors import BatchProgress, StoredCallId
from superlearner.sandbox.protocol.calls import batch_frame, request_frame
from superlearner.sandbox.protocol.frames import Envelope, FrameError, Request
from superlearner.sandbox.protocol.link import StreamToHost
from superlearner.sandbox.protocol.statuses import ERROR, OK, REFUSED

logger = logging.getLogger(__name__)

#: Maximum number of queued requests, and of requests in flight; more are refused.
MAX_REQUESTS = 200_000
#: Maximum number of bytes that the host has not read yet; more requests are refused.
MAX_QUEUED_BYTES = 256 * 2**20
#: Maximum number of failed series that are remembered; each matters only until its client has read the failure.
_MAX_FAILED_SERIES = 100_000
#: Number of requests in flight below which a small one is always admitted, while the host keeps reading.
_FEW_REQUESTS = SHORT_QUEUE // REQUEST_BYTES
_TOO_MANY = statuses.overloaded(f"{MAX_REQUESTS:,} requests are queued for it")
_TOO_LARGE = statuses.overloaded(f"{MAX_QUEUED_BYTES // 2**20} MiB of messages are queued for it")
_NO_MEMORY = statuses.overloaded("more queued calls would exhaust its memory limit")
_CALLS = frozenset({"call", "ask", "once"})
#: The requests that go to a mailbox.
_MESSAGES = _CALLS | {"cast", "send"}
#: The id, callback and target of a request, its monotonic arrival time (0.0 for commands), and its series.
_InFlight = tuple[Any, ResponseCallback, Any, float, bytes | None]


class RequestQueue:
    """Passes requests to the host in order, and responds to each call exactly once.

    A new queue holds its requests until `open` is called with a host. Requests for another epoch are refused.
    """

    def __init__(self, sandbox: str, epoch: int, node: NodeServices) -> None:
        self._sandbox = sandbox
        self._epoch = epoch
        self._clock = call_clock(running_loop())
        self._backlog = node.backlog
        self._host: StreamToHost | None = None
        self._has_room: Callable[[int, int], bool] | None = None
        self._closed: str | None = None
        self._numbers = itertools.count(1)
        self._inflight: dict[int, _InFlight] = {}
        #: Of the calls in flight, except those whose payloads are negligible: at most `REQUEST_BYTES`.
        self._sizes = CallSizes()
        #: The series with a call that was in flight when a host died, oldest first; see `Envelope.series`.
        self._failed_series: dict[bytes, None] = {}
        #: Monitors held by processes of other sandboxes; the response is sent when the monitored process exits.
        self._watches: dict[int, _InFlight] = {}
        self._waiting: deque[_QueuedRequest] = deque()
        self._waiting_bytes = 0
        #: The stream of the latest host, which may hold messages even while no new ones are passed on.
        self._stream: StreamToHost | None = None
        self._idle: asyncio.Event | None = None
        #: Responses held since `freeze`; None if not frozen.
        self._frozen: list[tuple[int, int, Any]] | None = None
        #: Number of requests for this epoch refused since the queue was last open; their clients retry elsewhere.
        self.turned_away = 0
        #: Whether the sandbox is being deleted with its state, so that no response needs a checkpoint any more.
        self.is_destroyed = False
        self.statistics = CallStatistics(self._clock, node.durations)
        #: When each running timer has begun, and how often the host has died during each unfinished one.
        self._timers: dict[str, float] = {}
        self.timer_deaths: Counter[str] = Counter()
        #: The unfinished timers that later hosts must not run.
        self.skipped_timers: set[str] = set()
        #: The stored call that is running, or was when the last host ended.
        self._stored_call: StoredCallId | None = None
        #: The numbers of the durable calls in the batch that the host has begun last.
        self.batch: list[int] = []
        self.of_entities = WaitingCalls()
        #: Of the latest crash; see `Blame.is_unclear`.
        self.is_crash_unclear = False
        #: When the latest stored call or timer began.
        self._began_at = 0.0
        self._backlog.add(self)

    @property
    def in_flight(self) -> int:
        """Number of requests without a response yet."""
        return len(self._inflight)

    @property
    def waiting(self) -> int:
        """Number of requests waiting for the host to start."""
        return len(self._waiting)

    @property
    def held(self) -> int:
        """Bytes that the requests occupy, in the node or in the host."""
        unread = 0 if self._stream is None else self._stream.held
        passed_on = max(unread, self._sizes.waiting)  # an unread call is in both
        return passed_on + self._waiting_bytes + REQUEST_BYTES * (len(self._inflight) + len(self._waiting))

    def sample(self) -> dict[str, Any]:
        """Return the metrics of the calls, see `Cluster.metrics`."""
        arrivals = [came for _, _, _, came, _ in self._inflight.values() if came]
        arrivals += [entry.came for entry in self._waiting if entry.frame[0] in _CALLS]
        oldest = self._clock() - arrivals[0] if arrivals else None
        sample = self.statistics.sample(len(self._waiting)) | {"in_flight": len(arrivals), "oldest": oldest}
        if self._timers:
            sample["timer_age"] = self._clock() - min(self._timers.values())
        return sample

    # -- State

    def open(self, host: StreamToHost, has_room: Callable[[int, int], bool] | None = None) -> None:
        """Send the queued requests to the host, in order, and pass on new ones; see `Watchdog.has_room`."""
        self._has_room = has_room
        self._host = self._stream = host
        self._closed = None
        self.turned_away = 0
        for entry in self._take_waiting():
            self._send(host, entry.release(), entry.respond, entry.came)

    def hold(self) -> None:
        """Queue new requests."""
        self._host = None
        self._closed = None

    def close(self, word: str) -> int:
        """Refuse queued and new requests; `word` is the reason: ``moving``, ``stopped``, ``failed``.

        Returns how many casts and sends of other sandboxes this drops: their arrival was confirmed to their senders.
        """
        requests = (Request(*entry.frame) for entry in self._waiting)
        dropped = sum(request.verb in ("cast", "send") and bool(request.id) for request in requests)
        self._host = None
        self._closed = word
        for entry in self._take_waiting():
            self._turn_away(entry.release(), entry.respond, word)
        return dropped

    def _take_waiting(self) -> Iterator[_QueuedRequest]:
        waiting = self._waiting
        self._waiting = deque()
        self._waiting_bytes = 0
        while waiting:
            yield waiting.popleft()  # frees each payload once it is copied to the stream

    def _remove_waiting(self, entry: _QueuedRequest) -> None:
        self._waiting.remove(entry)
        self._waiting_bytes -= _size(entry.frame)

    def fail(self, reason: Any) -> None:
        """Fail all in-flight requests and all monitors, because the host has died.

        Calls that cannot have caused this are marked as bystanders, so that their retries are not limited.
        """
        held = self._withdraw_held()
        errors = {number: payload for number, status, payload in held if status == ERROR}
        handled = [number for number, status, _ in held if status == OK]
        blame = self.of_entities.blame(self._suspects(handled), set(self._timers))
        if len(blame.calls.intersection(self.batch)) > 1:  # any of them may have been running
            self._stored_call = None
        self.of_entities = WaitingCalls()
        self.is_crash_unclear = blame.is_unclear
        self.timer_deaths.update(blame.timers)
        self._timers.clear()
        self.statistics.forget_queue()
        unanswered = {**self._inflight, **self._watches}
        self._inflight = {}
        self._sizes = CallSizes()
        self._watches = {}
        for number, (call_id, respond, target, came, series) in unanswered.items():
            if series is not None:
                self._fail_series(series)
            bystander = bool(came) and number not in blame.calls
            if came:
                is_retried = bystander and series is not None
                self.statistics.note_unanswered(came, failed=not is_retried)
            why = statuses.process_died(reason, target, bystander=bystander, error=errors.get(number))
            _deliver(respond, [call_id, REFUSED, why])
        if self._idle is not None:
            self._idle.set()

    def _fail_series(self, series: bytes) -> None:
        self._failed_series[series] = None
        if len(self._failed_series) > _MAX_FAILED_SERIES:
            del self._failed_series[next(iter(self._failed_series))]

    def note_timer(self, id: str, *, running: bool) -> None:
        """Record that a timer begins, or has finished."""
        if running:
            self._timers[id] = self._clock()
            self.note_stored_call(None)  # one that an earlier host was running is not what hangs now
        else:
            self._timers.pop(id, None)
            self.timer_deaths.pop(id, None)
            self.skipped_timers.discard(id)

    def note_stored_call(self, call: StoredCallId | None) -> None:
        """Record that a stored call begins; with None, that none occupies the actor."""
        self._stored_call = call
        self._began_at = self._clock()

    def note_batch_progress(self, progress: BatchProgress) -> None:
        """Record which stored call of a batch is running, unless the host has reported on one since."""
        if progress.first == self._stored_call:
            self._stored_call = progress.running

    @property
    def runs_timer(self) -> bool:
        """Whether the host is in a timer."""
        return bool(self._timers)

    def skip_hanging(self) -> StoredCallId | None:
        """Add the timers that hang to `skipped_timers`, and return the stored call that does."""
        work = self.of_entities.hanging(self._timers, self._stored_call, self._clock() - self._began_at)
        self.skipped_timers |= work.timers
        call: StoredCallId | None = work.call
        return call

    def mark(self) -> int:
        """Record that the host has taken a checkpoint, or failed to; return its mark for held responses."""
        return 0

    def _withdraw_held(self) -> list[tuple[int, int, Any]]:
        """Remove and return the responses that wait for a checkpoint."""
        return []

    def _suspects(self, handled: list[int]) -> set[int]:
        """Return the calls that may have killed the host; `handled` are those that it replied to, in order.

        A shard reports them while its calls overtake each other. Otherwise there are none during a timer.
        While a batch is unfinished, any of its calls may be running. Otherwise they are the first unhandled call to
        each target, as a process handles its calls in order. If there is none, it is the last handled call: a process
        can crash after its reply, for example in ``handle_continue``.
        """
        replied = set(handled)
        reported = self.of_entities.suspects(
            lambda number: number in self._inflight and number not in replied
        )
        if reported is not None or self._timers:
            return reported or set()
        if in_batch := {number for number in self.batch if number in self._inflight} - replied:
            return in_batch
        first: dict[str, int] = {}
        for number, (_, _, target, came, _) in self._inflight.items():
            if came and number not in replied:
                first.setdefault(str(target), number)
        return set(first.values() or handled[-1:])

    def freeze(self) -> None:
        """Hold all responses: another instance may start from a checkpoint that lacks their effect."""
        self._frozen = self._frozen or []

    @property
    def awaits_checkpoint(self) -> bool:
        """Whether a response is held until its checkpoint is stored."""
        return False

    def thaw(self) -> None:
        """Pass on the held responses, and new ones: no other instance will start."""
        held = self._frozen or []
        self._frozen = None
        for response in held:
            self.reply(*response)

    async def idle(self, timeout: float) -> bool:
        """Wait until no request is in flight; return False after `timeout` seconds."""
        if self._inflight:
            if self._idle is None or self._idle.is_set():  # overlapping stops share it
                self._idle = asyncio.Event()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._idle.wait(), timeout)
            if not self._inflight:
                self._idle = None
        return not self._inflight

    # -- Requests

    def request(self, frame: list[Any], respond: ResponseCallback) -> None:
        """Handle one request, or a batch of calls; see `Instance.request`."""
        verb, _, epoch, _, _, _ = frame
        if verb == "calls":
            self._request_batch(frame, respond)
        elif epoch != self._epoch:
            self._refuse(frame, respond, self._stale_refusal(frame, self._closed or "another epoch"))
        elif self._closed is not None:
            self.turned_away += 1
            self._turn_away(frame, respond, self._closed)
        elif self._host is not None:
            self._send(self._host, frame, respond, self._clock())
        elif len(self._waiting) >= MAX_REQUESTS:
            self._refuse_overloaded(frame, respond, _TOO_MANY)
        elif not self._backlog.admits(self, _size(frame)):
            self._refuse_overloaded(frame, respond, WORKER_FULL)
        else:
            self._waiting_bytes += _size(frame)
            self._waiting.append(_QueuedRequest(frame, respond, self._clock(), self._expire))

    def _turn_away(self, frame: list[Any], respond: ResponseCallback, word: str) -> None:
        """Refuse a request for the closed queue, and its series, so that no later call overtakes it on reopening.

        A series with calls in the host stays open: its client would wait for those, and they may never finish.
        """
        if frame[0] == "once" and (series := Envelope(*frame[3]).series) not in self._failed_series:
            is_in_host = any(one == series for *_, one in self._inflight.values())
            if not is_in_host:
                self._fail_series(series)
        self._refuse(frame, respond, self._stale_refusal(frame, word))

    def admit(self, frame: list[Any], respond: ResponseCallback) -> None:
        """Pass a request to a host that is stopping, although others are held or refused."""
        assert self._stream is not None
        self._send(self._stream, frame, respond, self._clock())

    def _request_batch(self, frame: list[Any], respond: ResponseCallback) -> None:
        """Send a batch of calls as one frame if possible, else one by one."""
        _, ids, epoch, target, payloads, timeout = frame
        free = epoch == self._epoch and self._closed is None
        if not (free and self._host is not None and self._send_batch(self._host, frame, respond)):
            for id, payload in zip(ids, payloads, strict=True):
                self.request(["call", id, epoch, target, payload, timeout], respond)

    def _send_batch(self, host: StreamToHost, frame: list[Any], respond: ResponseCallback) -> bool:
        _, ids, _, target, payloads, timeout = frame
        if self._why_full(host, frame, len(ids)) is not None:
            return False
        numbers = list(itertools.islice(self._numbers, len(ids)))
        came = self._clock()
        try:
            host.write(request_frame("calls", numbers[0], target, payloads, timeout, came))
        except FrameError:
            return False
        self.statistics.sent += len(ids)
        if max(map(len, payloads)) > REQUEST_BYTES:
            for number, payload in zip(numbers, payloads, strict=True):
                self._sizes.add(number, len(payload))
        self._inflight.update(zip(numbers, ((id, respond, target, came, None) for id in ids), strict=True))
        return True

    def _why_full(self, host: StreamToHost, frame: list[Any], requests: int = 1) -> list[Any] | None:
        """Return the refusal for a frame that would exceed a limit."""
        if host.queued > MAX_QUEUED_BYTES:
            return _TOO_LARGE
        if len(self._inflight) + requests > MAX_REQUESTS:
            return _TOO_MANY
        size = _size(frame)
        if (frame[0] in _CALLS or frame[0] == "calls") and not self._fits_in_host(size):
            return _NO_MEMORY
        return None if self._backlog.admits(self, size) else WORKER_FULL

    def _fits_in_host(self, size: int) -> bool:
        """Return whether the host has memory for more calls."""
        queue = self._sizes.waiting + REQUEST_BYTES * len(self._inflight)
        if queue < SHORT_QUEUE or self._has_room is None:
            return True
        return self._has_room(size, queue)

    def _send(self, host: StreamToHost, frame: list[Any], respond: ResponseCallback, came: float) -> None:
        verb, call_id, _, target, payload, timeout = frame
        is_small = type(payload) is bytes and len(payload) <= REQUEST_BYTES
        may_be_full = host.blocked or not is_small or len(self._inflight) >= _FEW_REQUESTS
        if may_be_full and (why := self._why_full(host, frame)) is not None:
            self._refuse_overloaded(frame, respond, why)
            return
        number = 0
        if verb == "call" or verb == "ask":  # noqa: PLR1714 - the hot path: a tuple costs more
            number = next(self._numbers)
            self._inflight[number] = (call_id, respond, target, came, None)
        elif verb == "once":
            process, series, _, _ = target
            if series in self._failed_series:
                self._refuse(frame, respond, statuses.overtaking())
                return
            number = next(self._numbers)
            self._inflight[number] = (call_id, respond, process, came, series)
        elif verb == "command":
            number = next(self._numbers)
            self._inflight[number] = (call_id, respond, target, 0.0, None)
        elif verb == "watch":
            number = next(self._numbers)
            self._watches[number] = (call_id, respond, target, 0.0, None)
        try:
            host.write(request_frame(verb, number, target, payload, timeout, came))
        except FrameError as error:
            self._inflight.pop(number, None)
            self._watches.pop(number, None)
            self._refuse(frame, respond, statuses.not_serializable("the request", str(error), definite=True))
        else:
            if verb in _MESSAGES:
                self.statistics.sent += 1
                if number and not is_small:
                    self._sizes.add(number, len(payload))

    def reply(self, number: int, status: int, payload: Any) -> None:
        """Pass on a response of the host."""
        if self._frozen is not None and number not in self._watches:  # an exit acknowledges no change
            self._frozen.append((number, status, payload))
            return
        if self._sizes.total:
            self._sizes.discard(number)
        self.of_entities.has_begun.pop(number, None)
        found = self._inflight.pop(number, None)
        if found is None and (found := self._watches.pop(number, None)) is None:
            return
        call_id, respond, _, came, _ = found
        if came:
            statistics = self.statistics
            statistics.answered += 1
            if status != OK:
                statistics.errors += 1
            statistics.latency.add(self._clock() - came)
        if self._idle is not None and not self._inflight:
            self._idle.set()
        _deliver(respond, [call_id, status, payload])

    def reply_batch(self, numbers: list[int], payloads: list[bytes]) -> None:
        """Pass on the host's responses to a batch of calls; consecutive ones for the same client stay batched."""
        if self._frozen is not None:
            self._frozen += [(number, OK, payload) for number, payload in zip(numbers, payloads, strict=True)]
            return
        if self._sizes.total:
            for number in numbers:
                self._sizes.discard(number)
        ids: list[Any] = []
        bodies: list[bytes] = []
        way: ResponseCallback | None = None
        arrivals = []
        for number, payload in zip(numbers, payloads, strict=True):
            found = self._inflight.pop(number, None)
            if found is None:
                continue
            call_id, respond, _, came, _ = found
            if respond is not way:
                if way is not None:
                    _deliver(way, batch_frame(ids, bodies))
                ids = []
                bodies = []
                way = respond
            arrivals.append(came)
            ids.append(call_id)
            bodies.append(payload)
        self.statistics.note_replies(arrivals)
        if way is not None:
            _deliver(way, batch_frame(ids, bodies))
        if self._idle is not None and not self._inflight:
            self._idle.set()

    def forget(self, respond: ResponseCallback) -> None:
        """Drop the request with this callback; the host may still handle it."""
        for entry in self._waiting:
            if entry.respond is respond:
                entry.release()
                self._remove_waiting(entry)
                return
        for number, (_, hold_response, _, came, _) in self._inflight.items():
            if hold_response is respond:
                del self._inflight[number]
                self._sizes.discard(number)
                if came:
                    self.statistics.note_unanswered(came, failed=False)
                break
        if self._idle is not None and not self._inflight:
            self._idle.set()

    def _refuse(self, frame: list[Any], respond: ResponseCallback, why: list[Any]) -> None:
        request = Request(*frame)
        if request.verb in ("call", "command") or request.id is not None:
            _deliver(respond, [request.id, REFUSED, why])

    def _refuse_overloaded(self, frame: list[Any], respond: ResponseCallback, why: list[Any]) -> None:
        self._backlog.count_refusal(self._sandbox, frame[0])
        self._refuse(frame, respond, why)

    def _stale_refusal(self, frame: list[Any], word: str) -> list[Any]:
        return statuses.stale_epoch(word, self._sandbox, Request(*frame).epoch, self._epoch)

    def _expire(self, entry: _QueuedRequest) -> None:
        self._remove_waiting(entry)
        request = Request(*entry.frame)
        if request.verb in _CALLS:
            self.statistics.note_unanswered(entry.came, failed=True)
        target = Envelope(*request.target).target if request.verb == "once" else request.target
        why = statuses.call_timeout("the sandbox was still starting", target, request.timeout, definite=True)
        self._refuse(entry.frame, entry.respond, why)


def _size(frame: list[Any]) -> int:
    verb, _, _, _, payload, _ = frame
    return payload_size(verb, payload)


def _deliver(respond: ResponseCallback, frame: list[Any]) -> None:
    try:
        respond(frame)
    except Exception:
        # One client's broken connection must not affect the host's other clients.
        logger.exception("A response could not be delivered.")


class _QueuedRequest:
    """A request that waits for the host to start, until its own timeout."""

    __slots__ = ("_deadline", "_timer", "came", "frame", "respond")

    def __init__(
        self,
        frame: list[Any],
        respond: ResponseCallback,
        came: float,
        expire: Callable[[_QueuedRequest], None],
    ) -> None:
        self.frame = frame
        self.respond = respond
        self.came = came
        self._deadline: float | None = None
        self._timer: asyncio.TimerHandle | None = None
        if (timeout := Request(*frame).timeout) is not None:
            loop = asyncio.get_running_loop()
            self._deadline = loop.time() + timeout
            self._timer = loop.call_at(self._deadline, expire, self)

    def release(self) -> list[Any]:
        """Cancel the timer; return the frame with the remaining timeout."""
        if self._timer is None or self._deadline is None:
            return self.frame
        self._timer.cancel()
        remaining = max(0.0, self._deadline - asyncio.get_running_loop().time())
        return list(Request(*self.frame)._replace(timeout=remaining))
