"""The clerks of lesson 25, and the transactions that they run."""

import asyncio
from random import Random
from typing import Any

from superlearner.otp import call
from superlearner.testing import Operation

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

STORE = "store"
CLERKS = ("ann", "bob", "cy")
JAZZ, ROCK, FOLK, SOUL = SHOWS = ("jazz", "rock", "folk", "soul")
COMMITTED = "committed"
ABORTED = "aborted"
_GUESTS = ("Zoe", "Ada", "Ben", "Dev", "Eva", "Fay", "Gus", "Hal", "Ida", "Jo", "Kim", "Lea", "Max", "Ned")

#: ``("read", key)`` or ``("append", key, guest)``.
Step = tuple[str, ...]


class Clerk:
    """Runs one transaction at a time. If a call times out, it gives that transaction up."""

    def __init__(self, name: str, members: list[str]) -> None:
        self.name = name

    async def transact(self, steps: list[Step]) -> list[Any] | str:
        """Return the lists that were read, or "aborted". A list must be read before a guest is appended to it."""
        if await self.ask("begin") == ABORTED:
            return ABORTED
        known = {}
        lists = []
        for verb, key, *guest in steps:
            if verb == "read":
                reply = known[key] = await self.ask("read", key)
                lists.append(reply)
            else:
                known[key] = (*known[key], *guest)
                reply = await self.ask("write", key, known[key])
            if reply == ABORTED:
                return ABORTED
        return lists if await self.commit(steps) else ABORTED

    async def ask(self, verb: str, *details: Any) -> Any:
        return await call(STORE, (verb, self.name, *details), timeout=2)

    async def commit(self, steps: list[Step]) -> bool:
        return bool(await self.ask("commit") == COMMITTED)


class HesitantClerk(Clerk):
    """Commits only what has changed nothing, and walks away from any other transaction."""

    async def commit(self, steps: list[Step]) -> bool:
        return not written(steps) and await super().commit(steps)


class PausingClerk(Clerk):
    """Waits before each commit, so that a person can act meanwhile. Gives up if the guest has a ticket already."""

    PAUSE = 6

    async def ask(self, verb: str, *details: Any) -> Any:
        match verb, details:
            case "begin", _:
                self.listed: list[str] = []
            case "write", (_, (*_, name)) if name in self.listed:
                return ABORTED
        reply = await super().ask(verb, *details)
        if isinstance(reply, tuple | list):
            self.listed += reply
        return reply

    async def commit(self, steps: list[Step]) -> bool:
        await asyncio.sleep(self.PAUSE)
        return await super().commit(steps)


class SlowClerk(Clerk):
    """Takes ten minutes over each call."""

    PAUSE = 600

    async def ask(self, verb: str, *details: Any) -> Any:
        reply = await super().ask(verb, *details)
        await asyncio.sleep(self.PAUSE)
        return reply


def reads(*keys: str) -> list[Step]:
    return [("read", key) for key in keys]


def sale(guest: str, *keys: str) -> list[Step]:
    """Return the steps that add a guest to each of these lists."""
    return [step for key in keys for step in (("read", key), ("append", key, guest))]


def used(steps: list[Step]) -> set[str]:
    return {key for _, key, *_ in steps}


def written(steps: list[Step]) -> set[str]:
    return {key for verb, key, *_ in steps if verb == "append"}


def tickets(steps: list[Step]) -> list[tuple[str, str]]:
    """Return the key and the guest of each append."""
    return [(key, guest[0]) for verb, key, *guest in steps if verb == "append"]


def has_committed(transaction: Operation) -> bool:
    return transaction.outcome == "ok" and transaction.value != ABORTED


def overlap(one: Operation, other: Operation) -> bool:
    """Return whether neither of two transactions had its outcome before the other began."""
    first, second = sorted((one, other), key=lambda transaction: transaction.invoked)
    return one is not other and (first.completed is None or first.completed > second.invoked)


def guest(number: int) -> str:
    """Return a different name for each number."""
    lap, place = divmod(number, len(_GUESTS))
    return f"{_GUESTS[place]}{lap + 1}" if lap else _GUESTS[place]


def any_transaction(chance: Random, number: int, shows: tuple[str, ...] = SHOWS) -> tuple[str, list[Step]]:
    """Draw a transaction that reads one to three lists, adds to some of them, and may return to one."""
    keys = chance.sample(shows, min(len(shows), chance.choice((1, 2, 2, 2, 3))))
    changed = chance.sample(keys, min(len(keys), chance.choice((0, 1, 1, 1, 2))))
    steps = []
    for key in keys:
        steps += sale(guest(number), key) if key in changed else reads(key)
    again = chance.choice(keys)
    if chance.random() < 0.3:
        steps += sale(f"{guest(number)}'s friend", again) if again in changed else reads(again)
    return "transact", steps
