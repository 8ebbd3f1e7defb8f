"""What may still enter and leave a host during a planned stop; see `superlearner.core.instance.stopping`."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Any, get_args

from superlearner.core.instance.admission import Admission, Admits
from superlearner.core.instance.decisions import Goal
from superlearner.core.instance.stages import Stage
from superlearner.errors import CheckpointFailed
from superlearner.sandbox.instance.backlog import REQUEST_BYTES
from superlearner.sandbox.instance.request_queue import MAX_QUEUED_BYTES, RequestQueue
from superlearner.sandbox.instance.services import OutgoingMessages, ResponseCallback
from superlearner.sandbox.protocol import inspection_files, stopping
from superlearner.sandbox.protocol.calls import OutgoingMessage
from superlearner.sandbox.protocol.frames import Envelope, Request
from superlearner.sandbox.protocol.retries import Retry

#: The first and the longest interval, in seconds, between checks of a goal.
_FIRST_INTERVAL = 0.001
_MAX_INTERVAL = 0.02
#: Seconds between presses for the replies that a working host awaits, and how many sandboxes pass each one on.
_PRESS_INTERVAL = 0.1
_PRESS_HOPS = 8
_CALLS = ("ask", "once")
_MESSAGES = (*_CALLS, "cast", "send")


class HostGate:
    """The node's side of one host's stop.

    `write` sends a frame to the host, `orders` numbers those frames, and `directory` is the host's temporary directory.
    """

    def __init__(
        self,
        sandbox: str,
        requests: RequestQueue,
        outgoing: OutgoingMessages,
        write: Callable[[stopping.ToHost], None],
        orders: Iterator[int],
        directory: str,
    ) -> None:
        self._directory = directory
        self._requests = requests
        self._outgoing = outgoing
        self._write = write
        self._orders = orders
        self._loop = asyncio.get_running_loop()
        self._admission = Admission(sandbox, "needed", self._loop.time())
        self._stage: Stage | None = None
        self._order = 0
        self._halted = False
        #: As of the host's last halt: whether it runs an actor that has no use for the replies to its calls.
        self._is_idle_actor = False
        #: The calls that its final checkpoint leaves to the next host.
        self._passed_on: list[Retry] = []
        #: The receivers of the calls whose replies it was waiting for at that checkpoint, by number.
        self.awaited: dict[int, str] = {}
        #: Whether the host can get no more messages.
        self.sealed = False
        self._excluded: set[str] = set()
        #: Whether the host has exited or resumed.
        self._over = False
        self._changed: asyncio.Future[None] = self._loop.create_future()
        #: What the host has sent while it was halted, and the messages for which there was no room, by receiver.
        self._held: list[OutgoingMessage] = []
        self._held_bytes = 0
        self._overflow: Counter[str] = Counter()
        #: As of the host's latest requested checkpoint.
        self.unfinished = stopping.Unfinished(sent=0, calls=[], siblings_ran=False)
        self._interruptions: list[asyncio.TimerHandle] = []
        self._next_press = self._loop.call_later(_PRESS_INTERVAL, self._press)
        outgoing.set_urgent(True)
        write(stopping.BeginStop())

    # -- Incoming messages

    def restrict(self, admits: Admits) -> None:
        """Set which messages from other sandboxes are admitted; ``none`` is final."""
        if self._admission.admits != "none":
            self._admission.admits = admits

    def holds(self, sender: str) -> bool:
        """Return whether a sandbox's messages wait for admission; otherwise the request queue holds or refuses them."""
        return not self.sealed and sender not in self._excluded

    def exclude(self, sender: str) -> None:
        """Leave all further messages of a sandbox to the next host, so that none overtakes another."""
        self._excluded.add(sender)

    def admits(self, sender: str, *, urgent: bool) -> bool:
        """Return whether the held messages of a sandbox are passed on now."""
        awaited = self._outgoing.awaited()
        waits = bool(awaited) or not self._outgoing.has_arrived()
        called = sender in awaited and not self._halted
        return self._admission.allows(sender, self._loop.time(), urgent=urgent, waits=waits, called=called)

    def admit(self, frame: list[Any], answer: ResponseCallback) -> None:
        """Pass a request to the host, which works again until it has handled it."""
        request = Request(*frame)
        self._requests.admit(frame, answer)
        if request.verb in _MESSAGES:
            self._release()  # first: the handler's messages must follow the held ones
            self._order = next(self._orders)
            target = Envelope(*request.target).target if request.verb == "once" else request.target
            self._write(stopping.Admit(order=self._order, target=target, is_call=request.verb in _CALLS))

    # -- Outgoing messages

    def send(self, message: OutgoingMessage) -> None:
        """Send a message of the host, or hold it if the final checkpoint may not know of it."""
        if not (self._halted or self.sealed):
            self._outgoing.take(message)
        elif self._held_bytes > MAX_QUEUED_BYTES and message.verb in ("cast", "send"):
            self._overflow[message.receiver] += 1
        else:
            self._held.append(message)
            self._held_bytes += REQUEST_BYTES + len(message.body)

    def _press(self) -> None:
        """Unblock a handler whose receiver, in turn, waits for a sandbox that is stopping."""
        if not self.sealed:
            self._next_press = self._loop.call_later(_PRESS_INTERVAL, self._press)
            if not self._halted:
                self._outgoing.press(_PRESS_HOPS)

    def _release(self) -> None:
        self._halted = False
        for message in self._take_held():
            self._outgoing.take(message)

    def _take_held(self) -> list[OutgoingMessage]:
        held = self._held
        self._held = []
        self._held_bytes = 0
        return held

    def recall_unfinished(self) -> str:
        """Cancel the calls that a retry will make again; describe what it may repeat nevertheless, if anything."""
        held = {message.number for message in self._held if message.verb in _CALLS}
        recalled = sum(self._outgoing.recall(number) or number in held for number in self.unfinished.calls)
        sent = self.unfinished.sent - recalled
        repeated = [f"{sent} of its messages to other sandboxes"] if sent else []
        if self.unfinished.siblings_ran:
            repeated.append("any messages that the handler sent to or through its sibling processes")
        return ", and ".join(repeated)

    def discarded_replies(self) -> Counter[str]:
        """Count the `awaited` calls by receiver, except the held ones, which count as unsent."""
        held = {message.number for message in self._held if message.verb in _CALLS}
        return Counter(receiver for number, receiver in self.awaited.items() if number not in held)

    def forget_passed_on(self) -> None:
        """Leave the retries to the next host alone, so that a fatal call kills its receiver no more often."""
        if self._passed_on:
            self._outgoing.forget(self._passed_on)

    def _retries(self) -> list[Retry]:
        """Return the calls that the next host can retry in this one's place: all that may need it, or none."""
        return self._outgoing.retries() if self._is_idle_actor else []

    def count_unsent(self, counts: Counter[str]) -> None:
        """Count messages that never left the host, by receiver."""
        self._overflow += counts

    def take_unsent(self, *, withdraw: bool) -> Counter[str]:
        """Execute `TakeUnsent`."""
        held = Counter(message.receiver for message in self._take_held() if message.verb in _MESSAGES)
        unsent = held + self._overflow
        self._overflow.clear()
        return unsent + self._outgoing.withdraw() if withdraw else unsent

    # -- Progress

    def halt(self, stage: Stage) -> None:
        """Have the host halt after this stage, unless it has reached a later one."""
        self._stage = max(stage, self._stage or stage, key=get_args(Stage).index)
        self._order = next(self._orders)
        self._write(stopping.Halt(order=self._order, stage=self._stage))

    def interrupt_after(self, seconds: float) -> None:
        """Execute `InterruptBacklog`."""
        self._interruptions.append(self._loop.call_later(seconds, self._interrupt))

    def _interrupt(self) -> None:
        if not (self._halted or self.sealed):
            if self._stage in (None, "backlog"):
                self.halt("handlers")
            inspection_files.put(self._directory, stopping.Halt(order=self._order, stage="handlers"))

    def on_halted(self, order: int, *, is_idle_actor: bool) -> None:
        """Handle the host's report, unless a later order has outdated it."""
        if order == self._order:
            self._halted = True
            self._is_idle_actor = is_idle_actor
            self._notify()

    def seal(self, *, passes_on: bool) -> None:
        """Execute `SealHost`."""
        if not self.sealed:
            self.sealed = True
            self._passed_on = self._retries() if passes_on else []
            self._write(stopping.Seal(retries=self._passed_on))

    def has_reached(self, goal: Goal) -> bool:
        """Return whether nothing is left to wait for."""
        if self._over or self.sealed:
            return True
        if not self._halted or goal == "halted":
            return self._halted
        if self._requests.awaits_checkpoint:
            return False
        if goal == "retriable":
            return self._outgoing.has_arrived(answered=not self._retries())
        return goal == "replied" or self._outgoing.has_arrived(answered=goal == "answered")

    async def reach(self, goal: Goal, seconds: float, cohort: Cohort | None, alone_from: float) -> bool:
        """Execute `AwaitHost`; from the loop time `alone_from`, do not wait for the cohort."""
        deadline = self._loop.time() + seconds
        interval = _FIRST_INTERVAL
        while not self._over:
            is_alone = goal == "halted" or self._loop.time() >= alone_from
            if self.has_reached(goal) and (cohort is None or is_alone or cohort.has_reached(goal)):
                return True
            if self._loop.time() >= deadline:
                return False
            await asyncio.wait((self._changed,), timeout=interval)
            interval = min(2 * interval, _MAX_INTERVAL)
        raise CheckpointFailed(None, "the sandbox died while it was being saved")

    def _notify(self) -> None:
        self._changed.set_result(None)
        self._changed = self._loop.create_future()

    def resume(self) -> None:
        """Let the host continue, and send its held messages."""
        if not self._over:
            self._write(stopping.Resume())
            self._release()
            self.close()

    def close(self) -> None:
        """End all waits."""
        for timer in (self._next_press, *self._interruptions):
            timer.cancel()
        self._over = True
        self.sealed = True
        self._notify()


class Cohort:
    """The sandboxes of a node that stop together. None is sealed while another may still need it."""

    def __init__(self, members: Iterable[Callable[[Goal], bool]]) -> None:
        self._members = list(members)
        self._reached: set[Goal] = set()

    def has_reached(self, goal: Goal) -> bool:
        """Return whether all members have reached the goal at the same time."""
        if goal not in self._reached:
            for position, has_reached in enumerate(self._members):
                if not has_reached(goal):
                    self._members.insert(0, self._members.pop(position))  # every other member asks next
                    return False
            self._reached.add(goal)
        return True
