"""Sends the messages of one sandbox to another: in order, and each at most once.

Messages go to the sandbox's last known address until that node refuses them (the sandbox migrated or was restarted
elsewhere) or is lost.

- A refused message certainly had no effect. The receiver also refuses all later messages of the same *generation*,
  which is a counter of the sender's attachments to an address. The sender takes them back and sends them again, in
  order, to the new address. So within a generation, messages must be sent in the order of their sequence numbers.
- A message sent on a connection that broke may have had an effect. A call fails with `NoConnection`; a message
  without response is not tracked further. Neither is sent again.
- A call with a request id takes effect once, however often it arrives, so it is sent again, even after the OS
  process that received it has died. Such calls keep their order; see `superlearner.sandbox.protocol.frames.Envelope`.
- The calls of a host that was stopped as planned are still delivered, since its final checkpoint counts them as made.
"""

import asyncio
import itertools
from collections import deque
from collections.abc import Awaitable, Callable, Container, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol

from superlearner._util.clocks import unix_time
from superlearner.cluster.client.connection.cancelled_calls import Withdrawn
from superlearner.cluster.client.connection.transport import QUORUM_PATIENCE, InstanceAddress
from superlearner.cluster.wire.channel import ChannelClosed
from superlearner.core.durability.stamps import Stamp, Stamps
from superlearner.core.retry import decide, ends_series, is_ambiguous
from superlearner.sandbox.instance.backlog import REQUEST_BYTES, WORKER_FULL, Backlog
from superlearner.sandbox.instance.services import ResponseCallback
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import dumps_error
from superlearner.sandbox.protocol.responses import outcome
from superlearner.sandbox.protocol.statuses import ERROR, REFUSED, is_definite, no_connection, overloaded

#: Maximum number of messages queued while a sandbox is being located; more are refused.
MAX_QUEUED = 100_000
#: Maximum bytes of calls, and of messages queued while a sandbox is being located; more are refused.
MAX_QUEUED_BYTES = 256 * 2**20
#: Above this many bytes of unconfirmed casts and sends, the host must pause.
HIGH_WATER = 16 * 2**20
#: In place of the number of a call whose host has stopped.
_NO_CALLER = -1
_CALLS = ("ask", "once")
_MESSAGES = (*_CALLS, "cast", "send")
_OVERLOADED = overloaded("too many messages from this sandbox are on their way to it")
_LOST = no_connection("the network, its node or its OS process failed")


class PeerChannel(Protocol):
    """Sends messages to one node."""

    def post(self, verb: str, *fields: Any) -> None:
        """Send a message; raise `ChannelClosed` if it cannot arrive."""


#: Returns the address of a sandbox, other than the given stale one, and the open channel to its node. The third
#: argument limits the seconds for which the control plane may wait for a quorum.
Locate = Callable[[str, InstanceAddress | None, float | None], Awaitable[tuple[InstanceAddress, PeerChannel]]]


@dataclass(slots=True, eq=False)
class Message:
    """One message to another sandbox."""

    verb: str
    #: The host's number for it; 0 if it gets no response.
    number: int
    target: Any
    body: Payload
    deadline: float | None
    #: Its sequence number in the sender.
    seq: int = 0
    #: The channel on which it was sent, and the generation.
    route: PeerChannel | None = None
    generation: int = 0
    #: Whether an earlier attempt may have had an effect, so that no later refusal is definite.
    may_have_run: bool = False
    #: How often the OS process has died during this request.
    deaths: int = 0
    #: Of a call with a request id.
    stamp: Stamp = b""
    #: False once its caller has cancelled it.
    may_resend: bool = True
    #: Whether its host's stop has reported that its reply is discarded.
    is_reported: bool = False

    def time_left(self, now: float) -> float | None:
        """Return the seconds until its deadline; None: no deadline."""
        return None if self.deadline is None else max(0.0, self.deadline - now)


class MessageSender:
    """Sends the messages of one host of `source` to `sandbox`, on a `stream` whose number both sides know.

    `answer` receives ``[number, status, payload]`` once for each numbered message that was not cancelled. `ended` is
    called when the sender is closed and idle.
    """

    def __init__(
        self,
        stream: int,
        source: str,
        sandbox: str,
        locate: Locate,
        answer: ResponseCallback,
        ended: Callable[[MessageSender], None],
        stamps: Stamps,
        backlog: Backlog,
    ) -> None:
        self._backlog = backlog
        self.stream = stream
        self._stamps = stamps
        self.source = source
        self.sandbox = sandbox
        self._locate = locate
        self._answer = answer
        self._on_end = ended
        self._loop = asyncio.get_running_loop()
        self._seqs = itertools.count(1)
        #: Messages to send, in order; empty while a channel is open.
        self._queue: dict[int, Message] = {}
        #: Sent messages without a response yet.
        self._sent: dict[int, Message] = {}
        #: Sent casts and sends that are not confirmed yet.
        self._posts: deque[Message] = deque()
        self._generation = 0
        self._place: InstanceAddress | None = None
        self._channel: PeerChannel | None = None
        self._stale: InstanceAddress | None = None
        self._locating: asyncio.Task[None] | None = None
        #: The current series of calls with request ids, and where it goes; None after a failure.
        self._series = b""
        self._series_route: tuple[InstanceAddress, PeerChannel] | None = None
        #: Set when messages leave `_sent` or `_posts`.
        self._landed = asyncio.Event()
        self._closed = False
        #: Bytes held for messages that get no response, and for those that do.
        self.posted_bytes = 0
        self._awaited_bytes = 0
        #: Called once when `posted_bytes` has fallen below half of `HIGH_WATER`.
        self.on_room: Callable[[], None] | None = None
        #: Functions to call once the message with that number has arrived, in order.
        self._callbacks: deque[tuple[int, Callable[[], None]]] = deque()
        self._urgent = False
        #: The generation and sequence number up to which the receiver has confirmed an ``urge``.
        self._arrived = 0, 0
        #: Called for each message that fails after its host has stopped.
        self.on_dropped: Callable[[], None] = lambda: None
        #: Set after a handover: returns whether the next host sends from another node.
        self.may_be_overtaken: Callable[[], Awaitable[bool]] | None = None
        #: The Unix time until which a recording traces the source, and so the receiver; 0: none does.
        self.traced_until = 0.0
        #: The generation and the time of the last ``trace`` that was sent.
        self._sent_trace = 0, 0.0
        backlog.add(self)

    @property
    def held(self) -> int:
        """Bytes of the node's memory that its messages occupy."""
        return self._awaited_bytes + self.posted_bytes + REQUEST_BYTES * (len(self._queue) + len(self._sent))

    @property
    def undelivered(self) -> int:
        """The number of messages that no caller awaits, and that are queued or unconfirmed."""
        queued = sum(message.number <= 0 for message in self._queue.values())
        return len(self._posts) + queued + sum(message.number < 0 for message in self._unconfirmed_calls())

    @property
    def orphaned(self) -> int:
        """The number of unreported calls of stopped hosts that have arrived, but may still need a retry."""
        arrived = set(self.retriable()).difference(self._queue.values(), self._unconfirmed_calls())
        return sum(call.number == _NO_CALLER and not call.is_reported for call in arrived)

    def _unconfirmed_calls(self) -> Iterator[Message]:
        for message in self._sent.values():
            if message.verb in _CALLS and (message.generation, message.seq) > self._arrived:
                yield message

    def has_arrived(self, *, answered: bool) -> bool:
        """Return whether all messages are known to have arrived; `answered`: and none may need a retry."""
        if self._posts or any(message.verb in _MESSAGES for message in self._queue.values()):
            return False
        if answered and any(message.verb == "once" for message in self._sent.values()):
            return False
        return not any(self._unconfirmed_calls())

    def retriable(self) -> list[Message]:
        """Return the unanswered calls that would be sent again after a failure, in order."""
        messages = sorted((self._sent | self._queue).items())
        return [message for _, message in messages if message.verb == "once" and message.may_resend]

    @property
    def idle(self) -> bool:
        """Whether no message is queued or unconfirmed."""
        return not (self._queue or self._sent or self._posts or self._locating)

    # -- Requests of the host

    def take(self, message: Message) -> None:
        """Send a message after all earlier ones."""
        message.seq = next(self._seqs)
        if (why := self._why_full(message)) is not None:
            self._backlog.count_refusal(self.sandbox, message.verb)
            self._answer_host(message, REFUSED, why)
            return
        self._count_bytes(message, len(message.body))
        if self._channel is not None:
            self._send(message)
        else:
            self._wait(message)

    def _why_full(self, message: Message) -> list[Any] | None:
        """Return the refusal for a message that would exceed a limit."""
        if self._channel is not None and not message.number:
            return None  # on an open channel, casts and sends pause the host instead; see `congested`
        queued_bytes = self._awaited_bytes + (self.posted_bytes if self._channel is None else 0)
        if len(self._queue) >= MAX_QUEUED or queued_bytes > MAX_QUEUED_BYTES:
            return _OVERLOADED
        return None if self._backlog.admits(self, len(message.body)) else WORKER_FULL

    @property
    def congested(self) -> bool:
        """Whether the host should pause until messages have arrived."""
        return self._channel is not None and self.posted_bytes > HIGH_WATER

    def _count_bytes(self, message: Message, size: int) -> None:
        if message.number:
            self._awaited_bytes += size
        else:
            self.posted_bytes += size
            self._signal_room()
            if self._callbacks:
                self._run_callbacks()

    def after(self, then: Callable[[], None]) -> None:
        """Call `then` once every cast and send so far has arrived or is lost."""
        # Queued messages are newer than sent ones.
        queued = (message.seq for message in reversed(self._queue.values()) if not message.number)
        last = next(queued, self._posts[-1].seq if self._posts else None)
        if last is None:
            then()
        else:
            self._callbacks.append((last, then))

    def _run_callbacks(self) -> None:
        queued = (message.seq for message in self._queue.values() if not message.number)
        first = self._posts[0].seq if self._posts else next(queued, None)
        while self._callbacks and (first is None or self._callbacks[0][0] < first):
            self._callbacks.popleft()[1]()

    def _signal_room(self) -> None:
        """Let the host continue if there is room, or if the sandbox is being located, which may take any time."""
        if self.on_room is not None and (self.posted_bytes < HIGH_WATER / 2 or self._channel is None):
            on_room = self.on_room
            self.on_room = None
            on_room()

    def cancel(self, message: Message) -> None:
        """Cancel a message: its response is no longer needed."""
        if self._queue.pop(message.seq, None) is not None:
            self._count_bytes(message, -len(message.body))
        elif self._sent.pop(message.seq, None) is not None:
            self._count_bytes(message, -len(message.body))
            self._post(message.route, "forget", message.seq)
            self._landed.set()
        self._end_if_done()

    def recall(self, message: Message) -> bool:
        """Cancel a call; return whether it has certainly had no effect."""
        is_unsent = message.seq in self._queue and not message.may_have_run
        self.cancel(message)
        return is_unsent

    def stop_sending(self, message: Message) -> None:
        """Make no further attempt to send a call; one that is in flight still gets its response."""
        message.may_resend = False
        if self._queue.pop(message.seq, None) is not None:
            self._withdraw(message)

    def _withdraw(self, message: Message) -> None:
        self._done(message, ERROR, dumps_error(Withdrawn(message.may_have_run)))

    def set_urgent(self, urgent: bool) -> None:
        """Set whether to ``urge`` the receiver to take each message, beginning with those in flight."""
        self._urgent = urgent
        in_flight = (*self._posts, *self._sent.values()) if urgent else ()
        in_order = sorted(in_flight, key=lambda message: message.seq)
        for last in {message.generation: message for message in in_order}.values():
            self._post(last.route, "urge", last.generation, last.seq)

    def press(self, hops: int) -> None:
        """Tell the receiver that a stop may be waiting for its replies."""
        calls = (one for one in reversed(self._sent.values()) if one.verb in _CALLS and one.number > 0)
        if (last := next(calls, None)) is not None:
            self._post(last.route, "press", last.generation, last.seq, hops)

    def hand_over(self, reported: Container[int] = ()) -> None:
        """Close, but still deliver the calls; their responses are discarded, as `reported` for these numbers."""
        self.on_room = None
        for message in (*self._queue.values(), *self._sent.values()):
            if message.verb in _CALLS:
                message.is_reported |= message.number in reported
                message.number = _NO_CALLER
                message.deadline = None
            elif message.number:
                self.cancel(message)
        self._closed = True
        self._stop_if_empty()

    def reopen(self, answer: ResponseCallback, ended: Callable[[MessageSender], None]) -> None:
        """Continue for the next host of the source, whose messages follow those that were handed over."""
        self._closed = False
        self.may_be_overtaken = None
        self._answer = answer
        self._on_end = ended

    def withdraw(self) -> int:
        """Drop the queued messages of a closed sender; return their number."""
        queued = list(self._queue.values())
        for message in queued:
            self.cancel(message)
        self._stop_if_empty()
        return len(queued)

    def close(self) -> None:
        """Cancel all messages that need a response, since the host has died; still send the others."""
        for message in (*self._queue.values(), *self._sent.values()):
            if message.number > 0:
                self.cancel(message)
        self._closed = True
        self._stop_if_empty()

    def _stop_if_empty(self) -> None:
        if not self._queue:
            self.stop()
        self._end_if_done()

    def stop(self) -> asyncio.Task[None] | None:
        """Stop locating the sandbox, because the node is closing or no message is left; return the cancelled task."""
        runner = self._locating
        self._locating = None
        if runner is not None:
            runner.cancel()
        return runner

    def _post(self, route: PeerChannel | None, verb: str, *fields: Any) -> None:
        if route is not None:
            with suppress(ChannelClosed):  # the receiver cancels a closed channel's requests
                route.post(verb, self.stream, *fields)

    # -- Locating and sending

    def _wait(self, message: Message) -> None:
        self._queue[message.seq] = message
        if self._locating is None:
            self._locating = self._loop.create_task(
                self._locate_and_send(), name=f"superlearner-way-to-{self.sandbox}"
            )

    async def _locate_and_send(self) -> None:
        try:
            while self._queue:
                first = next(iter(self._queue.values())).time_left(self._loop.time())
                patience = None if first is None else QUORUM_PATIENCE * first
                route = await self._locate(self.sandbox, self._stale, patience)
                if route != self._series_route:
                    await self._begin_series(*route)
                # Last, so that a successor that is placed after this check has yet to start when these are sent.
                if self.may_be_overtaken is not None and await self.may_be_overtaken() and self._closed:
                    self._drop_queued()
                    break
                self._place, self._channel = route
                self._stale = None
                self._generation += 1
                queue = self._queue
                self._queue = {}
                for _, message in sorted(queue.items()):
                    if self._channel is None:
                        self._queue[message.seq] = message
                    else:
                        self._send(message)
        except Exception as error:  # passed on as the response
            self._stale = None
            body = dumps_error(error)
            refused = self._queue
            self._queue = {}
            for message in refused.values():
                if message.may_have_run:
                    self._done(message, REFUSED, _LOST)
                else:
                    self._done(message, REFUSED if message.number == _NO_CALLER else ERROR, body)
        self._locating = None
        self._end_if_done()

    def _drop_queued(self) -> None:
        for message in list(self._queue.values()):
            self.cancel(message)
            self.on_dropped()

    async def _begin_series(self, place: InstanceAddress, channel: PeerChannel) -> None:
        """Begin a new series, once no cast, send or call with a request id can still need to be sent again."""
        while self._posts or any(message.verb == "once" for message in self._sent.values()):
            self._landed.clear()
            await self._landed.wait()
        self._series = self._stamps.issue(place.epoch)
        self._series_route = place, channel

    def _send(self, message: Message) -> None:
        assert self._channel is not None
        assert self._place is not None
        sender = self.stream, self._generation, message.seq, self.source
        target = message.target
        if message.verb == "once":
            if not message.may_have_run:
                message.stamp = self._stamps.issue(self._place.epoch)
            target = (target, self._series, message.stamp, message.may_have_run + message.deaths)
        request = self._place.epoch, target, message.body, message.time_left(self._loop.time())
        if self.traced_until and message.verb not in ("watch", "command"):
            self._send_trace(self._place.epoch)
        try:
            self._channel.post(message.verb, *sender, self.sandbox, *request)
        except ChannelClosed:
            # This message was not sent. `channel_closed` will handle the earlier ones.
            self._detach()
            self._wait(message)
            return
        message.route = self._channel
        message.generation = self._generation
        if message.number:
            self._sent[message.seq] = message
        else:
            self._posts.append(message)
        if self._urgent:
            self._post(message.route, "urge", message.generation, message.seq)

    def _send_trace(self, epoch: int) -> None:
        """Have the receiver traced. This goes ahead of the message on its channel, so that message is reported too."""
        if self.traced_until <= unix_time():
            self.traced_until = 0.0
        elif self._sent_trace != (self._generation, self.traced_until):
            self._sent_trace = self._generation, self.traced_until
            self._post(self._channel, "trace", self.sandbox, epoch, self.traced_until)

    def _detach(self) -> None:
        """Stop using the current address; the next lookup must find another."""
        self._channel = None
        self._stale = self._place

    # -- Responses

    def answered(self, seq: int, status: int, body: Any) -> None:
        """Handle a response or a final refusal."""
        message = self._sent.pop(seq, None)
        if message is None or (message.verb == "once" and self._resend(message, status, body)):
            return
        if message.may_have_run and is_definite(status, body):
            status = REFUSED
            body = _LOST
        self._done(message, status, body)
        if self._closed:
            self._end_if_done()

    def arrived(self, generation: int, seq: int) -> None:
        """Handle the confirmation of an ``urge``."""
        self._arrived = max(self._arrived, (generation, seq))

    def _resend(self, message: Message, status: int, body: Any) -> bool:
        """Send a call with a request id again, unless it got a normal response."""
        self._landed.set()
        ended = outcome(status, body)
        message.may_have_run = message.may_have_run or is_ambiguous(ended)
        if ended == "died":
            message.deaths += 1
        if decide(ended, idempotent=message.may_resend, deaths=message.deaths) not in ("again", "elsewhere"):
            return False
        if ends_series(ended):
            self._series_route = self._channel = None
            self._signal_room()
        self._retry(message)
        return True

    def _retry(self, message: Message) -> None:
        """Send a message again. An open channel is used even if its node is fenced, since that refuses it in order."""
        self._landed.set()
        if not message.may_resend:
            self._withdraw(message)
        elif self._channel is None:
            self._wait(message)
        else:
            message.seq = next(self._seqs)
            self._send(message)

    def accepted(self, seq: int) -> None:
        """Handle the confirmation that all casts and sends up to `seq` have arrived."""
        self._landed.set()
        while self._posts and self._posts[0].seq <= seq:
            message = self._posts.popleft()
            self._count_bytes(message, -len(message.body))
        self._end_if_done()

    def refused(self, generation: int, seq: int) -> None:
        """Take back a message that was sent to an old address, and all later ones of its generation.

        That may be an earlier generation: a request that has waited for its host is refused late.
        """

        def is_refused(message: Message) -> bool:
            return message.generation == generation and message.seq >= seq

        back = list(filter(is_refused, (*self._posts, *self._sent.values())))
        self._posts = deque(itertools.filterfalse(is_refused, self._posts))
        if generation == self._generation and self._channel is not None:
            self._detach()
        for message in sorted(back, key=lambda m: m.seq):
            self._sent.pop(message.seq, None)
            self._retry(message)
        # Later messages may have been queued first, and `after` relies on the order of casts and sends.
        self._queue = dict(sorted(self._queue.items()))
        self._signal_room()
        self._end_if_done()

    def channel_closed(self, route: PeerChannel) -> None:
        """Handle the loss of a channel: unanswered messages sent on it may have had an effect."""
        lost = [message for message in self._sent.values() if message.route is route]
        for message in lost:
            del self._sent[message.seq]
        lost += [message for message in self._posts if message.route is route]
        self._posts = deque(message for message in self._posts if message.route is not route)
        self._landed.set()
        if self._channel is route:
            self._channel = None
        for message in sorted(lost, key=lambda message: message.seq):
            if message.verb == "once":
                message.may_have_run = True
                self._retry(message)
            else:
                self._done(message, REFUSED, _LOST)
        self._end_if_done()

    def _done(self, message: Message, status: int, body: Any) -> None:
        self._count_bytes(message, -len(message.body))
        self._answer_host(message, status, body)

    def _answer_host(self, message: Message, status: int, body: Any) -> None:
        if message.number > 0:
            self._answer([message.number, status, body])
        elif message.number and status == REFUSED:
            self.on_dropped()

    def _end_if_done(self) -> None:
        if self._closed and self.idle:
            self._post(self._channel, "leave")
            self._on_end(self)
