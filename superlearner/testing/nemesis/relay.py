"""A workload of two durable sandboxes that call and cast to each other."""

import itertools
from collections import Counter
from contextlib import suppress
from typing import Any, TypeAlias

from superlearner.core.checking.verdicts import Verdict
from superlearner.core.spec import Checkpoint
from superlearner.errors import SuperlearnerError
from superlearner.otp import GenServer, Reply, call, cast, child, supervisor
from superlearner.testing.nemesis.workload import PATIENCE, RESTARTS, Workload

RELAYED = "a message between sandboxes takes effect at most once, and an acknowledged call is kept"
#: The verb with which a message was sent, and its number.
Message: TypeAlias = tuple[str, int]
_PARTNER = "relay-partner"


class Inbox(GenServer):
    """Keeps every message."""

    def init(self) -> list[Message]:
        """Start without messages."""
        return []

    def handle_cast(self, number: int, messages: list[Message]) -> list[Message]:
        """Keep a cast."""
        return [*messages, ("cast", number)]

    def handle_call(self, number: int | None, sender: Any, messages: list[Message]) -> Any:
        """Keep a call; without a number, return all messages."""
        if number is None:
            return Reply(messages, messages)
        return Reply(None, [*messages, ("call", number)])


class Relay(GenServer):
    """Passes numbers on to another sandbox."""

    async def handle_call(self, request: tuple[str, int], sender: Any, state: None) -> Any:
        """Send a number as a cast and as a call; return whether the call was acknowledged."""
        inbox, number = request
        cast(inbox, number)
        with suppress(SuperlearnerError):
            await call(inbox, number, timeout=PATIENCE)
            return Reply(value=True, state=state)
        return Reply(value=False, state=state)


application = supervisor([child(Inbox, name="inbox", recover=True), child(Relay, name="relay", recover=True)])


class RelayClient(Workload):
    """Has the sandboxes take turns to send. Its own calls are never retried, so each number is sent only once."""

    sandbox = "relay"
    interval = 0.02

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        self._numbers = itertools.count()
        self._directions = itertools.cycle([(self.sandbox, _PARTNER), (_PARTNER, self.sandbox)])
        self._acknowledged: list[int] = []

    async def create(self) -> None:
        """Create both sandboxes."""
        durable = Checkpoint(durability="reply")
        for id in (self.sandbox, _PARTNER):
            await self._cluster.create_sandbox(id, f"{__name__}:application", checkpoint=durable, **RESTARTS)

    async def step(self) -> None:
        """Have one sandbox send the next number to the other."""
        sender, receiver = next(self._directions)
        number = next(self._numbers)
        if await self._cluster.call(f"{sender}/relay", (f"{receiver}/inbox", number), PATIENCE):
            self._acknowledged.append(number)

    async def judge(self) -> Verdict:
        """Compare the inboxes with the acknowledged calls."""
        kept: Counter[Message] = Counter()
        try:
            for id in (self.sandbox, _PARTNER):
                kept.update(await self._cluster.call(f"{id}/inbox", None, 10 * PATIENCE))
        except SuperlearnerError:
            return Verdict(RELAYED, holds=None, why="the final state cannot be read")
        wrong = [
            f"{verb} {number} took effect {times} times"
            for (verb, number), times in kept.items()
            if times > 1
        ]
        wrong += [f"call {number} was lost" for number in self._acknowledged if not kept["call", number]]
        why = "; ".join(wrong[:3]) or f"{len(self._acknowledged)} calls acknowledged"
        return Verdict(RELAYED, holds=not wrong, why=why)
