"""Receives the messages of another node's senders and passes them to the sandboxes of this node.

==========================================================================  ========================================
message                                                                     response
==========================================================================  ========================================
``(verb, 0, stream, generation, seq, source, sandbox, epoch, target, ...)`` ``("answer", stream, seq, status, body)``
the same with verb ``cast`` or ``send``                                     ``("accepted", stream, seq)``, batched
any of these for a sandbox that is not here                                 ``("refused", stream, generation, seq)``
``("urge", 0, stream, generation, seq)``: the sender waits for the arrival  ``("arrived", stream, generation, seq)``
``("press", 0, stream, generation, seq, hops)``: a stop awaits the reply    as for ``urge``
``("forget", 0, stream, seq)``: the response is no longer needed            none needed
``("trace", 0, stream, sandbox, epoch, until)``: the sender is traced       none
``("leave", 0, stream)``: the stream ends                                   none
==========================================================================  ========================================

After a refusal, all messages of that stream and generation are dropped: the sender sends them again, in order.

Messages for a sandbox that is stopping wait here, unconfirmed, until it admits them, resumes, or is sealed. If they
were refused immediately, two stopping sandboxes could wait for each other's successors. A ``press`` is passed
on along the calls that its receiver awaits, since they may lead to a sandbox that holds them until that stop has ended.

A call whose arrival was confirmed outlives the connection: its caller's final checkpoint may count it as made.
An attempt of a stored call (``deliver``) does not, as its sender repeats it; to the instance it is an ``ask``.
"""

import asyncio
import functools
import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from superlearner.cluster.node.message_sender import HIGH_WATER
from superlearner.errors import StaleEpoch
from superlearner.sandbox.instance.lifecycle import Instance
from superlearner.sandbox.instance.services import ResponseCallback
from superlearner.sandbox.protocol.statuses import REFUSED, Refusal, no_connection

#: The response to a request after the lease expired; the request may have been handled.
FENCED = no_connection("its node's lease expired")
Defer = Callable[[Callable[[], object]], bool]
#: Keys for monitors of processes on this node, unique in this OS process.
_keys = itertools.count(1)
#: The first and the longest interval, in seconds, between attempts to pass on held messages.
_FIRST_INTERVAL = 0.002
_MAX_INTERVAL = 0.032
#: Maximum bytes of one sender that are held: more unconfirmed casts would soon pause its host.
_MAX_HELD = HIGH_WATER // 2


@dataclass
class _HeldStream:
    """The messages of one sender that wait for a stopping instance."""

    instance: Instance
    source: str
    #: The arguments of `MessageReceiver._take`, by sequence number.
    messages: dict[int, tuple[Any, ...]] = field(default_factory=dict)
    #: The generation and sequence number of the sender's last ``urge``.
    urged: tuple[int, int] | None = None
    #: The size of the messages in bytes.
    size: int = 0


class MessageReceiver:
    """Serves the message senders of another node.

    `find` returns the instance for a sandbox and epoch if it may serve, and `may_answer` whether the lease is valid.
    `push` sends a response. `defer` schedules a call for the end of a suspension, or returns False if it was fenced.
    """

    def __init__(
        self,
        find: Callable[[str, int], Instance | None],
        may_answer: Callable[[], bool],
        push: Callable[[tuple[Any, ...]], None],
        defer: Defer = lambda _: False,
    ) -> None:
        self._find = find
        self._may_answer = may_answer
        self._push = push
        self._defer = defer
        self._loop = asyncio.get_running_loop()
        #: The refused generation, by stream.
        self._refused: dict[int, int] = {}
        #: The last accepted message, by stream; reported at the end of this iteration of the event loop.
        self._accepted: dict[int, int] = {}
        #: By stream and number: requests without a response yet, and the keys of monitors.
        self._open: dict[tuple[int, int], tuple[Instance, ResponseCallback]] = {}
        self._watches: dict[tuple[int, int], int] = {}
        #: Those of the open requests that are stored calls.
        self._stored: set[tuple[int, int]] = set()
        #: Responds to the request with this id, by which a node checks its new channel.
        self.on_hello: Callable[[int], None] = lambda _: None
        self._held: dict[int, _HeldStream] = {}
        #: The last message whose arrival was confirmed, by stream.
        self._confirmed: dict[int, int] = {}
        self._closed = False
        #: Called with the receiver of each such call that fails once no sender is left to report it.
        self.on_dropped: Callable[[str], None] = lambda _: None

    def handle(self, message: tuple[Any, ...]) -> None:
        """Handle one message."""
        match message:
            case ("forget", _, stream, seq):
                self._forget((stream, seq))
            case ("leave", _, stream):
                self._refused.pop(stream, None)
                self._confirmed.pop(stream, None)
            case ("urge", _, stream, generation, seq):
                self._urge(stream, generation, seq)
            case ("press", _, stream, generation, seq, hops):
                self._urge(stream, generation, seq)
                instance, _ = self._open.get((stream, seq), (None, None))
                if hops and instance is not None and instance.outgoing is not None:
                    instance.outgoing.press(hops - 1)
            case ("trace", _, _, sandbox, epoch, until):
                if (instance := self._find(sandbox, epoch)) is not None:
                    instance.trace(until)
            case ("hello", id):
                self.on_hello(id)
            case (verb, _, *fields):
                self._take(verb, *fields)

    def _take(
        self,
        verb: str,
        stream: int,
        generation: int,
        seq: int,
        source: str,
        sandbox: str,
        epoch: int,
        target: Any,
        body: Any,
        timeout: float | None,
        *,
        admitted_by: Instance | None = None,
    ) -> None:
        if self._is_over(stream, generation):
            return
        instance = self._find(sandbox, epoch)
        gate = None if instance is None else instance.gate
        if gate is not None and not gate.holds(source):
            gate = None
        if stream in self._held or (gate is not None and instance is not admitted_by):
            held = self._held.get(stream) or self._hold(stream, instance, source)
            held.messages[seq] = verb, stream, generation, seq, source, sandbox, epoch, target, body, timeout
            held.size += len(body)
            return
        if instance is None:
            self._refuse(stream, generation, seq)
            return
        post = verb in ("cast", "send")
        if verb == "watch":
            body = self._watches[stream, seq] = next(_keys)
        elif verb == "deliver":
            verb = "ask"
            self._stored.add((stream, seq))
        answer = functools.partial(self._answer, instance, source, stream, generation)
        if not post:
            self._open[stream, seq] = (instance, answer)
        if gate is None:
            instance.request([verb, seq, epoch, target, body, timeout], answer)
        else:
            gate.admit([verb, seq, epoch, target, body, timeout], answer)
        if post and not self._is_over(stream, generation):
            if not self._accepted:
                self._loop.call_soon(self._tell_accepted)
            self._accepted[stream] = seq

    def _hold(self, stream: int, instance: Instance | None, source: str) -> _HeldStream:
        assert instance is not None
        held = self._held[stream] = _HeldStream(instance, source)
        self._loop.call_later(_FIRST_INTERVAL, self._retry, stream, held, _FIRST_INTERVAL)
        return held

    def _retry(self, stream: int, held: _HeldStream, interval: float) -> None:
        if self._held.get(stream) is held and not self._release(stream, held):
            self._loop.call_later(interval, self._retry, stream, held, min(2 * interval, _MAX_INTERVAL))

    def _release(self, stream: int, held: _HeldStream) -> bool:
        """Pass on the held messages of a stream if its instance takes them now; return whether it did."""
        gate = held.instance.gate
        urgent = held.urged is not None
        if gate is not None and gate.holds(held.source) and not gate.admits(held.source, urgent=urgent):
            if held.size <= _MAX_HELD:
                return False
            gate.exclude(held.source)
        del self._held[stream]
        for message in held.messages.values():
            self._take(*message, admitted_by=held.instance)
        if held.urged is not None:
            self._urge(stream, *held.urged)
        return True

    def release_held(self) -> None:
        """Pass on or refuse the messages that need no longer be held, without waiting for the next attempt."""
        for stream, held in list(self._held.items()):
            self._release(stream, held)

    def _urge(self, stream: int, generation: int, seq: int) -> None:
        if (held := self._held.get(stream)) is not None:
            held.urged = max((generation, seq), held.urged or (0, 0))
            self._release(stream, held)
        else:
            self._confirmed[stream] = max(seq, self._confirmed.get(stream, 0))
            # After any refusal, with which the sender has taken back the messages that did not arrive.
            self._push(("arrived", stream, generation, seq))

    def _is_over(self, stream: int, generation: int) -> bool:
        return generation <= self._refused.get(stream, 0)

    def _refuse(self, stream: int, generation: int, seq: int) -> None:
        # A request of an earlier generation may be refused late, after it has waited for the host.
        latest = self._refused.get(stream, 0)
        if generation != latest:
            self._refused[stream] = max(generation, latest)
            self._push(("refused", stream, generation, seq))

    def _tell_accepted(self) -> None:
        accepted = self._accepted
        self._accepted = {}
        for stream, seq in accepted.items():
            self._push(("accepted", stream, seq))

    def _answer(
        self, instance: Instance, source: str, stream: int, generation: int, answer: list[Any]
    ) -> None:
        seq, status, body = answer
        was_open = self._open.pop((stream, seq), None) is not None
        is_watch = self._watches.pop((stream, seq), None) is not None
        if self._stored:
            self._stored.discard((stream, seq))
        if self._closed:
            if status == REFUSED and was_open and not is_watch:
                self.on_dropped(instance.spec.id)
            return
        if status == REFUSED and Refusal.of(body).code == StaleEpoch.code:
            self._refuse(stream, generation, seq)
            return
        if not self._may_answer():
            if self._defer(functools.partial(self._answer, instance, source, stream, generation, answer)):
                return
            status = REFUSED
            body = FENCED
        # A reply or exit notification must not overtake earlier messages from the same process.
        respond = functools.partial(self._push, ("answer", stream, seq, status, body))
        if instance.outgoing is None:
            respond()
        else:
            instance.outgoing.after(source, respond)

    def _forget(self, which: tuple[int, int]) -> None:
        stream, seq = which
        if stream in self._held:
            self._held[stream].messages.pop(seq, None)
        instance, answer = self._open.get(which, (None, None))
        if instance is None or answer is None:
            return  # answered meanwhile
        if which in self._watches:
            # The host has the monitor too; it responds when that is removed.
            unwatch = ["unwatch", None, instance.epoch, self._watches[which], b"", None]
            instance.request(unwatch, lambda _response: None)
        else:
            del self._open[which]
            self._stored.discard(which)
            instance.forget(answer)

    def close(self) -> None:
        """Cancel the monitors and the unconfirmed requests of a node that has disconnected."""
        self._closed = True
        self._held.clear()
        for stream, seq in list(self._open):
            is_repeated = (stream, seq) in self._stored
            if is_repeated or (stream, seq) in self._watches or seq > self._confirmed.get(stream, 0):
                self._forget((stream, seq))
