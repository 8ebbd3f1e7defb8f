"""The nemesis's workload: a register, a counter and a durable actor, and clients that record all their calls.

All three store the numbers of all operations that changed them, so the final state shows lost and duplicated ones.
Every reply names the instance that sent it.
"""

import asyncio
import os
import random
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import Verdict
from superlearner.core.spec import Checkpoint
from superlearner.errors import CallTimeout, SuperlearnerError
from superlearner.otp import GenServer, Reply, child, self_, supervisor

REGISTER = "register"
COUNTER = "counter"
ACTOR = "actor"
SUBJECTS = (REGISTER, COUNTER, ACTOR)
#: The number of different values in the register; few, so that a compare-and-set often succeeds.
_VALUES = 5
#: The requests to each sandbox; repeated entries are more frequent.
KINDS = {
    REGISTER: ("read", "write", "write", "cas"),
    COUNTER: ("read", "increment", "increment"),
    ACTOR: ("read", "increment", "increment"),
}
#: The requests that change a state.
CHANGES = ("write", "cas", "increment")
#: Timeout of a request, and pause after it, in seconds.
PATIENCE = 2.0
PAUSE = 0.01
#: Size of a large message in bytes; one in this many calls of the durable actor carries one.
LARGE = 2**21
LARGE_EVERY = 20
#: How much longer the pauses are in a simulation, whose cost is the number of calls and not their duration.
SIMULATED_PACE = 25
#: The options with which a sandbox never exceeds its restart intensity.
RESTARTS: dict[str, Any] = {"max_restarts": 1000, "max_seconds": 1.0}
POISONED = "the nemesis has poisoned this checkpoint"


class Workload(ABC):
    """A sandbox with its own client and verdict, on an asynchronous cluster, real or simulated."""

    sandbox: str
    #: Seconds between two steps.
    interval: float

    def __init__(self, cluster: Any) -> None:
        self._cluster = cluster

    @abstractmethod
    async def create(self) -> None:
        """Create the sandbox."""

    @abstractmethod
    async def step(self) -> None:
        """Call it; errors of the cluster and timeouts are ignored."""

    @abstractmethod
    async def judge(self) -> Verdict:
        """Check its final state, after the cluster has recovered."""

    async def work(self, stop: asyncio.Event) -> None:
        """Take steps until `stop` is set."""
        while not stop.is_set():
            with suppress(SuperlearnerError, TimeoutError):
                await self.step()
            await _pause(self._cluster, self.interval)


async def _pause(cluster: Any, seconds: float) -> None:
    await asyncio.sleep(seconds if cluster.real else seconds * SIMULATED_PACE)


def large_message(number: int) -> bytes:
    """Return a large message that is unique to `number` and reveals swapped chunks."""
    block = random.Random(number).randbytes(4099)  # a prime, so it divides no chunk size
    return block * (LARGE // len(block) + 1)


class Poison:
    """Can always be pickled, but not unpickled while a marker file exists; like a database that is locked."""

    def __init__(self, marker: str) -> None:
        self.marker = marker

    def __setstate__(self, state: dict[str, str]) -> None:
        self.marker = state["marker"]
        if Path(self.marker).exists():
            raise OSError(POISONED)


class Remembering(GenServer):
    """Keeps ``(value, numbers of the operations that changed it, poison)``, and replies ``(value, who)``."""

    def init(self, value: Any) -> Any:
        """Start with a value and no operations."""
        return value, (), None

    def handle_cast(self, message: Any, state: Any) -> Any:
        """Crash."""
        raise RuntimeError("the nemesis has crashed this handler")

    def handle_call(self, request: Any, sender: Any, state: Any) -> Any:
        """Handle ``(kind, number, argument)``."""
        kind, number, argument = request
        value, applied, poison = state
        node, _, _ = str(self_()).removeprefix("<").partition(".")
        who = f"{node} {os.getpid()}"
        changed = (*applied, number)
        match kind:
            case "read":
                return Reply((value, who), state)
            case "write":
                return Reply((None, who), (argument, changed, poison))
            case "increment":
                return Reply((value + 1, who), (value + 1, changed, poison))
            case "cas" if value == argument[0]:
                return Reply((True, who), (argument[1], changed, poison))
            case "cas":
                return Reply((False, who), state)
            case "poison":
                return Reply((None, who), (value, applied, Poison(argument)))
            case "applied":
                return Reply((applied, who), state)
            case _:
                raise ValueError(f"There is no operation {kind!r}.")


class RememberingActor:
    """The counter as an actor."""

    def __init__(self) -> None:
        self.state = Remembering().init(0)

    async def handle(self, request: Any, message: bytes) -> Any:
        """Handle a request as `Remembering` does, and echo the message."""
        reply = Remembering().handle_call(request, None, self.state)
        self.state = reply.state
        return reply.value, message


def application(name: str) -> Any:
    """Return the supervision tree of the register or the counter."""
    value = None if name == REGISTER else 0
    return supervisor([child(Remembering, value, id=name, name=name, recover=True)])


#: Passed to the cluster by their import paths.
register = application(REGISTER)
counter = application(COUNTER)


async def create(cluster: Any, name: str) -> None:
    """Create one of the sandboxes; their replies are durable."""
    if name == ACTOR:
        await cluster.actor(RememberingActor, name=name, **RESTARTS)
        return
    # The counter also takes checkpoints at intervals, to test them together with those for durable replies.
    checkpoint = Checkpoint(every=None if name == REGISTER else 0.1, durability="reply")
    await cluster.create_sandbox(name, f"{__name__}:{name}", checkpoint=checkpoint, **RESTARTS)


async def ask(
    cluster: Any, subject: str, kind: str, number: int | str, argument: Any, patience: float = PATIENCE
) -> tuple[Any, str | None]:
    """Execute one operation; return its value, and the instance that replied, if known.

    Calls to the counter and the actor have request ids, so they are retried until there is a reply. That may be the
    recorded reply of an earlier instance.
    """
    request = (kind, number, argument)
    sandbox = cluster.sandbox(subject)
    if subject == REGISTER:
        value, who = await sandbox.call(REGISTER, request, timeout=patience)
        return value, who
    if subject == COUNTER:
        value, _ = await sandbox.call(COUNTER, request, timeout=patience, request_id=f"request-{number}")
        return value, None
    message = large_message(number) if isinstance(number, int) and number % LARGE_EVERY == 1 else b""
    try:
        async with asyncio.timeout(patience):
            actor = await cluster.actor(ACTOR)
            (value, _), echo = await actor.handle(request, message)
    except TimeoutError:
        raise CallTimeout(ACTOR, patience) from None
    assert echo == message, f"the large reply to operation {number} is damaged"
    return value, None


class Client:
    """A client that sends requests sequentially and records the results.

    `name` identifies it in the history and, with `seed`, determines its requests. `cluster` is its own asynchronous
    connection. `numbers` returns a unique number for each operation, and `note` gets each finished one.
    """

    def __init__(
        self,
        name: str,
        cluster: Any,
        seed: int,
        numbers: Callable[[], int],
        note: Callable[[Operation], None],
    ) -> None:
        self.name = name
        self._cluster = cluster
        self._numbers = numbers
        self._note = note
        self._chance = random.Random(f"{seed} {name}")

    async def work(self, stop: asyncio.Event, subjects: Sequence[str]) -> None:
        """Send requests until `stop` is set."""
        while not stop.is_set():
            subject = self._chance.choice(subjects)
            kind = self._chance.choice(KINDS[subject])
            await self.once(subject, kind, self._argument(kind))
            await _pause(self._cluster, PAUSE * self._chance.uniform(0.5, 1.5))

    async def once(self, subject: str, kind: str, argument: Any = None) -> None:
        """Send one request, and record it."""
        number = self._numbers()
        invoked = time.monotonic()
        asked = Operation(self.name, kind, argument, invoked=invoked, subject=subject, number=number)
        try:
            async with asyncio.timeout(2 * PATIENCE):
                value, who = await ask(self._cluster, subject, kind, number, argument)
        except (SuperlearnerError, TimeoutError) as error:
            definite = isinstance(error, SuperlearnerError) and error.definite
            reason = getattr(error, "code", "call_timeout")
            self._note(replace(asked, outcome="failed" if definite else "unknown", reason=reason))
        else:
            self._note(replace(asked, completed=time.monotonic(), value=value, by=who))

    def _argument(self, kind: str) -> Any:
        value = self._chance.randrange(_VALUES)
        match kind:
            case "write":
                return value
            case "cas":
                return value, self._chance.randrange(_VALUES)
        return None
