"""Routes messages between sandboxes, on the same node or on different ones.

A sandbox of the same node gets the same messages, without a connection.
"""

from __future__ import annotations

import asyncio
import itertools
from collections import Counter
from collections.abc import Callable, Container, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from superlearner.cluster.client.connection.transport import InstanceAddress
from superlearner.cluster.node.message_receiver import Defer, MessageReceiver
from superlearner.cluster.node.message_sender import Message, MessageSender, PeerChannel
from superlearner.cluster.wire.channel import Channel, ServedChannel, ServedChannels
from superlearner.core.durability.stamps import Stamps
from superlearner.sandbox.instance.backlog import Backlog
from superlearner.sandbox.instance.lifecycle import Instance
from superlearner.sandbox.instance.services import ResponseCallback
from superlearner.sandbox.protocol.calls import OutgoingMessage
from superlearner.sandbox.protocol.retries import MAX_RETRY_BYTES, Retry
from superlearner.sandbox.protocol.statuses import OK

if TYPE_CHECKING:
    from distributed.comm import Comm

#: A host with this many senders closes its idle ones before it gets another.
MAX_SENDERS = 1_000
#: Minimum seconds between two presses by one host, which would otherwise multiply where calls branch and join.
_PRESS_PAUSE = 0.05


class Locator(Protocol):
    """Finds the nodes of sandboxes."""

    #: For the calls with request ids that this node sends.
    stamps: Stamps

    async def locate(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> tuple[InstanceAddress, Channel | None]:
        """Return a sandbox's address, other than `stale`, and the channel to its node (None: this node)."""

    async def has_left(self, sandbox: str, epoch: int) -> bool:
        """Return whether a later instance of a sandbox is starting or running on another node."""

    async def ask(self, verb: str, **fields: Any) -> Any:
        """Send a request to the control plane."""

    async def close(self) -> None:
        """Close every channel."""


class MessageRouter:
    """Routes messages from the sandboxes of this node to sandboxes on any node.

    `locator` makes the locator, given a function that receives responses; the other callbacks are `MessageReceiver`'s.
    """

    def __init__(
        self,
        find: Callable[[str, int], Instance | None],
        may_answer: Callable[[], bool],
        locator: Callable[[Callable[[Any], None]], Locator],
        defer: Defer = lambda _: False,
        backlog: Backlog | None = None,
        dropped: Counter[str] | None = None,
    ) -> None:
        #: By receiver: the calls that have failed after their hosts had stopped.
        self._dropped = Counter() if dropped is None else dropped
        #: By source and receiver: the senders that stopped hosts have handed over, until they are idle.
        self._handed_over: dict[str, dict[str, MessageSender]] = {}
        self._backlog = backlog or Backlog()
        self._find = find
        self._may_answer = may_answer
        self._defer = defer
        self._loop = asyncio.get_running_loop()
        self._local_channel = _LocalChannel(MessageReceiver(find, may_answer, self._on_local_push, defer))
        self._locator = locator(self._on_push)
        self._streams = itertools.count(1)
        self._senders: dict[int, MessageSender] = {}
        self._served = ServedChannels()
        self._receivers: list[MessageReceiver] = []
        #: The channels in use, each with a task that waits until it closes.
        self._close_watchers: dict[Channel, asyncio.Task[None]] = {}

    def outgoing(
        self, sandbox: str, answer: ResponseCallback, wait: Callable[[bool], None]
    ) -> OutgoingMessages:
        """Return the outbound message queue for one host of `sandbox`."""
        return OutgoingMessages(self, sandbox, answer, wait)

    async def ask(self, verb: str, **fields: Any) -> Any:
        """Send a request to the control plane, over the locator's connection."""
        return await self._locator.ask(verb, **fields)

    async def serve(self, comm: Comm) -> None:
        """Serve the message senders of another node until it disconnects."""
        channel = ServedChannel(comm)
        receiver = MessageReceiver(self._find, self._may_answer, channel.push, self._defer)
        receiver.on_hello = lambda request: channel.answer(request, OK, b"")
        receiver.on_dropped = lambda sandbox: self._dropped.update((sandbox,))
        self._receivers.append(receiver)
        try:
            await self._served.serve(channel, receiver.handle)
        finally:
            self._receivers.remove(receiver)
            receiver.close()

    async def leave(self) -> None:
        """Announce this node's shutdown; return once the other nodes have stopped sending."""
        # First: a sender resends what is refused, but gives up what is unanswered when the channel closes.
        for receiver in self._receivers:
            receiver.release_held()
        await self._served.leave()

    def orphaned_calls(self) -> Counter[tuple[str, str]]:
        """Count the calls that nothing can retry after `close`, by caller and receiver."""
        counts: Counter[tuple[str, str]] = Counter()
        for sender in self._senders.values():
            counts[sender.source, sender.sandbox] += sender.orphaned
        return +counts

    async def close(self) -> Counter[str]:
        """Stop all senders; return how many unawaited messages to each sandbox are dropped."""
        dropped: Counter[str] = Counter()
        for sender in self._senders.values():
            if count := sender.undelivered:
                dropped[sender.sandbox] += count

        ending = [task for sender in self._senders.values() if (task := sender.stop()) is not None]
        self._senders.clear()
        watchers = list(self._close_watchers.values())
        for watcher in watchers:
            watcher.cancel()
        await asyncio.gather(*ending, *watchers, return_exceptions=True)
        await self._locator.close()
        return dropped

    # -- Senders

    def sender(
        self, source: str, sandbox: str, answer: ResponseCallback, ended: Callable[[MessageSender], None]
    ) -> MessageSender:
        """Create a sender from `source` to `sandbox`; `ended` is called once it is closed and idle."""
        stream = next(self._streams)
        sender = MessageSender(
            stream,
            source,
            sandbox,
            self._locate,
            answer,
            partial(self._end, ended),
            self._locator.stamps,
            self._backlog,
        )
        sender.on_dropped = partial(self._dropped.update, (sandbox,))
        self._senders[stream] = sender
        return sender

    def _end(self, ended: Callable[[MessageSender], None], sender: MessageSender) -> None:
        self._senders.pop(sender.stream, None)
        ended(sender)
        if not self._handed_over.get(sender.source):
            self._handed_over.pop(sender.source, None)

    def keep(self, source: str, epoch: int, senders: dict[str, MessageSender]) -> None:
        """Keep the senders of a stopped host for its successor; each leaves `senders` when it ends."""
        if senders:
            self._handed_over[source] = senders
        for sender in senders.values():
            if sender.undelivered:
                sender.may_be_overtaken = partial(self._locator.has_left, source, epoch)

    def inherit(
        self, source: str, answer: ResponseCallback, ended: Callable[[MessageSender], None]
    ) -> dict[str, MessageSender]:
        """Return the senders that the previous host of `source` has handed over, by receiver."""
        kept = self._handed_over.pop(source, {})
        senders = dict(kept)
        kept.clear()
        for sender in senders.values():
            sender.reopen(answer, partial(self._end, ended))
        return senders

    async def _locate(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> tuple[InstanceAddress, PeerChannel]:
        place, channel = await self._locator.locate(sandbox, stale, patience)
        if channel is None:
            return place, self._local_channel
        if channel not in self._close_watchers:
            self._close_watchers[channel] = self._loop.create_task(self._watch_close(channel))
        return place, channel

    async def _watch_close(self, channel: Channel) -> None:
        await channel.wait_closed()
        del self._close_watchers[channel]
        for sender in list(self._senders.values()):
            sender.channel_closed(channel)

    def _on_push(self, message: Any) -> None:
        kind, stream, *fields = message
        sender = self._senders.get(stream)
        if sender is None:
            return  # the host has died
        match kind:
            case "answer":
                sender.answered(*fields)
            case "accepted":
                sender.accepted(*fields)
            case "arrived":
                sender.arrived(*fields)
            case "refused":
                sender.refused(*fields)

    def _on_local_push(self, message: tuple[Any, ...]) -> None:
        # Deferred: a sender must not be called back while it is sending.
        self._loop.call_soon(self._on_push, message)


class OutgoingMessages:
    """Sends the messages of one host, through one sender per target sandbox."""

    def __init__(
        self, router: MessageRouter, sandbox: str, answer: ResponseCallback, wait: Callable[[bool], None]
    ) -> None:
        self._router = router
        self._sandbox = sandbox
        self._answer = answer
        self._wait = wait
        self._waiting = False
        self._loop = asyncio.get_running_loop()
        self._urgent = False
        self._traced_until = 0.0
        self._next_press = self._loop.time()
        self._senders = router.inherit(sandbox, self._answered, self._on_sender_ended)
        #: Messages waiting for a response, by number.
        self._pending: dict[int, tuple[MessageSender, Message]] = {}

    def take(self, outgoing: OutgoingMessage) -> None:
        """Send a message of the host, or apply it to the earlier one that it names."""
        verb, number, sandbox, target, body, timeout = outgoing
        if verb == "drop":
            sender, message = self._pending.pop(number, (None, None))
            if sender is not None and message is not None:
                sender.cancel(message)
            return
        if verb == "stop_sending":
            if number in self._pending:
                sender, message = self._pending[number]
                sender.stop_sending(message)
            return
        deadline = None if timeout is None else self._loop.time() + timeout
        message = Message(verb, number, target, body, deadline)
        sender = self._senders.get(sandbox) or self._new_sender(sandbox)
        if number:
            self._pending[number] = (sender, message)
        sender.take(message)
        if sender.congested and not self._waiting:
            self._waiting = True
            sender.on_room = self._go_on
            self._wait(True)

    def after(self, sandbox: str, then: Callable[[], None]) -> None:
        """Call `then` once all messages that the host has posted to `sandbox` so far have arrived."""
        sender = self._senders.get(sandbox)
        if sender is None:
            then()
        else:
            sender.after(then)

    def set_urgent(self, urgent: bool) -> None:
        """Set whether the host is starting or stopping, so that receivers that are stopping may admit its messages."""
        self._urgent = urgent
        for sender in list(self._senders.values()):
            sender.set_urgent(urgent)

    def trace(self, until: float) -> None:
        """Have the receivers of further messages traced until a Unix time."""
        self._traced_until = until
        for sender in self._senders.values():
            sender.traced_until = until

    def press(self, hops: int) -> None:
        """Make the calls that await a reply urgent, and those of their receivers, through `hops` more sandboxes."""
        if self._loop.time() >= self._next_press:
            self._next_press = self._loop.time() + _PRESS_PAUSE
            for sender in list(self._senders.values()):
                sender.press(hops)

    def awaited(self) -> set[str]:
        """Return the sandboxes that owe a response."""
        pending = self._pending.values()
        return {sender.sandbox for sender, message in pending if message.verb not in ("watch", "deliver")}

    def has_arrived(self, *, answered: bool = False) -> bool:
        """Return whether all messages of an urgent host have arrived; `answered`: and none may need a retry."""
        return all(sender.has_arrived(answered=answered) for sender in self._senders.values())

    def recall(self, number: int) -> bool:
        """Cancel a call; return whether it has certainly had no effect."""
        if number not in self._pending:
            return False
        sender, message = self._pending.pop(number)
        return sender.recall(message)

    def retries(self) -> list[Retry]:
        """Return the calls that may need a retry, in order; none if they are too large for a checkpoint."""
        found = []
        size = 0
        for sender in self._senders.values():
            for call in sender.retriable():
                size += len(call.body)
                # A call that was never sent has no stamp yet.
                if size > MAX_RETRY_BYTES or type(call.body) is not bytes or not call.stamp:
                    return []
                found.append(Retry(sender.sandbox, call.target, call.body, call.stamp, call.deaths))
        return found

    def forget(self, retries: Iterable[Retry]) -> None:
        """Stop retrying these calls."""
        bodies = {retry.body for retry in retries}  # each contains its request id
        for sender in list(self._senders.values()):
            for call in sender.retriable():
                if type(call.body) is bytes and call.body in bodies:
                    sender.cancel(call)

    def retry(self, number: int, call: Retry) -> None:
        """Send a call of an earlier host again, as this one's request `number`."""
        message = Message(
            "once",
            number,
            call.target,
            call.body,
            None,
            may_have_run=True,
            deaths=call.deaths,
            stamp=call.stamp,
        )
        sender = self._senders.get(call.receiver) or self._new_sender(call.receiver)
        self._pending[number] = (sender, message)
        sender.take(message)

    def hand_over(self, epoch: int, reported: Container[int]) -> None:
        """Close after a planned stop. Calls are still delivered, before the messages of a successor on this node."""
        self._pending.clear()
        for sender in list(self._senders.values()):
            sender.hand_over(reported)
        self._router.keep(self._sandbox, epoch, self._senders)

    def withdraw(self) -> Counter[str]:
        """Drop the messages that wait for their receiver's address; return how many each receiver has lost."""
        return +Counter({sandbox: sender.withdraw() for sandbox, sender in list(self._senders.items())})

    def _go_on(self) -> None:
        self._waiting = False
        self._wait(False)

    def _new_sender(self, sandbox: str) -> MessageSender:
        if len(self._senders) >= MAX_SENDERS:
            for resting in [sender for sender in self._senders.values() if sender.idle]:
                resting.close()
        sender = self._router.sender(self._sandbox, sandbox, self._answered, self._on_sender_ended)
        sender.set_urgent(self._urgent)
        sender.traced_until = self._traced_until
        self._senders[sandbox] = sender
        return sender

    def _on_sender_ended(self, sender: MessageSender) -> None:
        if self._senders.get(sender.sandbox) is sender:
            del self._senders[sender.sandbox]

    def _answered(self, answer: list[Any]) -> None:
        number, _, _ = answer
        if self._pending.pop(number, None) is not None:
            self._answer(answer)

    def close(self) -> None:
        """Close: the host has died. Messages that need no response are still sent."""
        self._pending.clear()
        for sender in list(self._senders.values()):
            sender.close()


class _LocalChannel:
    """The channel to the sandboxes of this node."""

    def __init__(self, receiver: MessageReceiver) -> None:
        self._receiver = receiver

    def post(self, verb: str, *fields: Any) -> None:
        self._receiver.handle((verb, 0, *fields))
