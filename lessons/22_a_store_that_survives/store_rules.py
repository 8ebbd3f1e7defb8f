"""The network of lesson 22: three members, the kiosks that use their store, and the requirements of each stage."""

import asyncio
import operator
import random
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, NamedTuple

from snapshot_rules import entries_keep_their_index, snapshot_never_changes
from store_pictures import stores

from superlearner.core.checking.linearizability import linearizable
from superlearner.errors import CallTimeout, NoConnection, NoProcess, ProcessDied
from superlearner.otp import call
from superlearner.teaching.protocols import LATENCY, MAX_RATE, NODES, LessonNetwork, names, text_of
from superlearner.testing import FAULTS, Contradiction, Network, NetworkRun, Operation
from superlearner.testing.network.simulation.violations import Unordered, describe_operation
from superlearner.testing.network.simulation.world import World

#: Failures show the learner's lines, not these.
__tracebackhide__ = True
MEMBERS = NODES[:3]
KIOSKS = ("ann", "bob", "cy")
#: Seconds for which a kiosk waits for a reply, and in which an operation must return once the faults have ended.
TIMEOUT = 0.5
DEADLINE = 5.0
#: The snapshot interval of the notebook's network, and of most runs of a check.
INTERVAL = 2
#: The most bytes on a disk at rest: for the snapshot, and for each entry of the interval.
SNAPSHOT_BYTES = 800
ENTRY_BYTES = 100
#: The most steps of one check of linearizability. An undecided history passes.
CHECK_BUDGET = 20_000


class Kiosk:
    """A client that follows redirects, and sends a request again if there is no reply."""

    retries = True

    def __init__(self, name: str, members: list[str]) -> None:
        self.name = name
        self.members = members
        self.number = 0
        self.contact = members[0]

    async def read(self, key: str) -> Any:
        """Return the value of a key."""
        return await self._submit("read", key)

    async def cas(self, key: str, expected: Any, new: Any) -> bool:
        """Set a key if it has the expected value; return whether it had."""
        return await self._submit("cas", key, expected, new)

    async def add(self, key: str, amount: int) -> int:
        """Add to a key, and return the sum."""
        return await self._submit("add", key, amount)

    async def _submit(self, *operation: Any) -> Any:
        self.number += 1
        while True:
            following = self.members[self.members.index(self.contact) - 1]
            try:
                kind, value = await call(self.contact, (self.name, self.number, operation), timeout=TIMEOUT)
            except CallTimeout, NoConnection, NoProcess, ProcessDied:
                self.contact = following
                if not self.retries:
                    raise
                continue
            if kind == "ok":
                return value
            if value in (None, self.contact):
                await asyncio.sleep(0.1)
            self.contact = value or following


class OneShotKiosk(Kiosk):
    """A client that gives up if there is no reply."""

    retries = False


def request(chance: random.Random, _number: int) -> tuple[Any, ...]:
    """Draw a request: count tickets, or buy, return or look at a seat."""
    one, other = chance.sample((None, chance.choice(KIOSKS)), 2)
    return chance.choice(
        [("add", "sold", chance.randint(1, 4))] * 4
        + [("read", "sold")] * 3
        + [("cas", "A1", one, other), ("read", "A1")]
    )


# -- What the kiosks see


def key_of(operation: Operation) -> str:
    """Return the key that an operation is about."""
    return operation.argument if operation.kind == "read" else operation.argument[0]


class Keys:
    """A single copy of the store. Its state is a set of (key, value) pairs."""

    initial: frozenset[tuple[str, Any]] = frozenset()

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """Return whether an operation gives its result in this state, and the state afterwards."""
        data = dict(state)
        key = key_of(operation)
        result = data.get(key)
        if operation.kind == "add":
            _, amount = operation.argument
            result = (result or 0) + amount
            data[key] = result
        elif operation.kind == "cas":
            _, expected, new = operation.argument
            result = data.get(key) == expected
            if result:
                data[key] = new
        fits = operation.outcome != "ok" or operation.value == result
        return fits, frozenset(data.items())


def valid_reply(run: World) -> None:
    """Require that a kiosk gets a result or a redirect."""
    for message in run.sent:
        if message.target in KIOSKS:
            match message.value:
                case ("ok", _) | ("redirect", None | "alpha" | "beta" | "gamma") if message.kind == "reply":
                    continue
            raise AssertionError(
                f"{message.source} sent {text_of(message.value)} to {message.target}. A kiosk expects the reply "
                '("ok", result) or ("redirect", leader).'
            )


def like_a_single_copy(run: World) -> None:
    """Require that the store behaves like a single copy, on which each request takes effect once."""
    last = run.returned
    if last is None or last.outcome != "ok":
        return
    others = [one for one in run.history if key_of(one) == key_of(last) and one is not last]
    # The store ignores who has asked. Without the names, the search tries only one order of equal unanswered requests.
    judged = [one if one.outcome == "ok" else replace(one, client="", request_id=None) for one in others]

    def fits(value: Any) -> bool:
        return linearizable([*judged, replace(last, value=value)], Keys(), CHECK_BUDGET).holds is not False

    if fits(last.value):
        return
    most = sum(one.argument[1] for one in [*others, last] if one.kind == "add")
    values = [True, False] if last.kind == "cas" else [None, *KIOSKS, *range(1, most + 1)]
    allowed = " or ".join(repr(value) for value in values if fits(value))
    writes = [one for one in others if one.kind != "read"]
    # Some of these writes may have to be ordered after the operation.
    given = f"given {'; '.join(map(describe_operation, writes[-4:]))}"
    if not writes:
        given = "with no other write to that key"
    elif writes[:-4]:
        given += ", and the writes before those"
    raise Unordered(
        f"{last.client}'s {last.call} returned {text_of(last.value)}. A single copy would return "
        f"{allowed or 'something else'}, {given}.",
        [*writes[-4:], last],
    )


def operations_return(run: World) -> None:
    """Require that every request gets its result once the faults have ended."""
    for kiosk, index in run.pending.items():
        raise AssertionError(
            f"After {DEADLINE:g} s without faults, {kiosk}'s {run.history[index].call} has not returned."
        )


def answered_in_time(run: World) -> None:
    """Require that the leader replies within 0.5 s while nothing fails."""
    for operation in run.history[len(KIOSKS) :]:  # with its first request, a kiosk looks for the leader
        late = operation.outcome != "ok" and run.time > operation.invoked + TIMEOUT - 1e-6
        assert not late, (
            f"Nothing has failed, but {operation.client}'s {operation.call} has no result after {TIMEOUT} s."
        )


def reads_write_nothing(run: World) -> None:
    """Require that a read adds no entry to the log while nothing fails."""
    operation = run.returned
    if operation is not None and operation.kind == "read":
        term, _, _, commit = max((status_of(run, name) for name in MEMBERS), key=lambda one: one.commit)
        writes = sum(one.kind != "read" for one in run.history)
        if commit > term + writes:
            raise Contradiction(
                f"After {operation.client}'s {operation.call}, the commit index is {commit}, but the "
                f"writes ({writes}) and the new leaders ({term}) explain only {term + writes}.",
                look=[(leader_of(run), commit)],
            )


# -- What the members report


class Status(NamedTuple):
    """A member's reply to ``"status"``."""

    term: int
    leader: str | None
    log: list[tuple[int, Any]]
    commit: int


def status_of(run: World | NetworkRun, name: str) -> Status:
    """Ask a member, and validate its reply."""
    reply = run.ask(name, "status")
    try:
        term, leader, log, commit = reply
        return Status(operator.index(term), leader, list(log), operator.index(commit))
    except TypeError, ValueError:
        message = f'{name} replied {text_of(reply)} to "status", and not (term, leader, log, commit).'
    raise AssertionError(message)


def leader_of(run: World | NetworkRun) -> str | None:
    """Return the running member that leads the highest term."""
    statuses = {name: status_of(run, name) for name in run.states}
    leading = {status.term: name for name, status in statuses.items() if status.leader == name}
    return leading[max(leading)] if leading else None


def has_a_leader(run: World) -> None:
    """Require that all running members follow one leader, which is itself running."""
    leaders = {status_of(run, name).leader for name in run.states}
    agreed = len(leaders) == 1 and leaders <= run.states.keys()
    assert agreed, (
        f"After {DEADLINE:g} s without faults, {names(run.states)} do not follow one running leader."
    )


def last_index(run: World | NetworkRun, name: str) -> int:
    """Return where a member's log ends, in stage four."""
    return run.ask(name, "snapshot")[0] + len(status_of(run, name).log)


def never_goes_back(run: World) -> None:
    """Require that a member keeps what it has committed, and while it runs, the entries of its current term."""
    name = run.steps[-1].member if run.steps else None
    if name not in run.states:
        return
    now = status_of(run, name)
    last = last_index(run, name)
    start = run.members[name].starts
    step, before, before_last, before_start = run.memo.get(("seen", name), (0, now, last, start))
    run.memo["seen", name] = len(run.steps), now, last, start
    if last - len(now.log) > before_last:  # its snapshot covers entries that it did not have
        run.memo["installed"] = True
    if start != before_start:
        if last < before.commit:
            message = (
                f"{name} had committed entry {before.commit}. After its restart, its log ends at {last}."
            )
            raise Contradiction(message, step, look=[(name, before.commit)])
    elif now.commit < before.commit:
        raise Contradiction(
            f"{name}'s commit index has gone back from {before.commit} to {now.commit}.",
            step,
            look=[(name, before.commit)],
        )
    elif last < before_last and before.log and before.log[-1][0] == now.term:
        raise Contradiction(
            f"{name}'s log ended at index {before_last}, and now ends at {last}. It has dropped an entry of the "
            f"current term {now.term}, which the leader may have counted.",
            step,
            look=[(name, before_last)],
        )


def still_raft(run: World) -> None:
    """Require that Raft's rules still hold: a term has one leader, and a log continues its snapshot."""
    name = run.steps[-1].member if run.steps else None
    if name not in run.states:
        return
    term, leader, log, _ = status_of(run, name)
    index, covered = run.ask(name, "snapshot")
    if leader == name:
        first = run.memo.setdefault(("leader", term), name)
        assert first == name, f"Term {term} has two leaders: {first} and {name}."
    if log and log[0][0] < covered:
        raise Contradiction(
            f"{name}'s snapshot ends with entry {index} of term {covered}, but the entry after it is from "
            f"term {log[0][0]}.",
            look=[(name, index), (name, index + 1)],
        )


#: What stage four requires after each step of every run.
SNAPSHOT_RULES = (never_goes_back, entries_keep_their_index, snapshot_never_changes, still_raft)


def catches_up(run: World) -> None:
    """Require that all running members reach the same commit index."""
    commits = {name: status_of(run, name).commit for name in run.states}
    if len(set(commits.values())) != 1:
        highest = max(commits.values(), default=0)
        raise Contradiction(
            f"After {DEADLINE:g} s without faults, the members' commit indexes still differ: {commits}.",
            look=[(name, highest) for name, commit in commits.items() if commit < highest],
        )


def stays_small(run: World) -> None:
    """Require that the log and the disk stay small."""
    interval = run.network.interval
    limit = SNAPSHOT_BYTES + ENTRY_BYTES * interval
    for name in run.states:
        entries = len(status_of(run, name).log)
        size = stored_bytes(run, name)
        if entries > interval:
            raise Contradiction(
                f"At rest, {name}'s log has {entries} entries, with a snapshot due every {interval}.",
                look=[(name, last_index(run, name))],
            )
        assert size <= limit, f"At rest, {name}'s disk holds {size:,} bytes; the limit is {limit:,}."


def stored_bytes(run: World, name: str) -> int:
    """Return the size of the value on a member's disk."""
    return len(run.members[name].disk._stored.data)  # noqa: SLF001


@dataclass(frozen=True, eq=False, repr=False)
class CompactingNetwork(LessonNetwork):
    """A network that sets its members' ``INTERVAL``."""

    interval: int = field(default=INTERVAL, kw_only=True)

    def __post_init__(self) -> None:
        super().__post_init__()
        member = type(self.members.__name__, (self.members,), {"INTERVAL": self.interval})
        object.__setattr__(self, "classes", dict.fromkeys(self.classes, member))

    @property
    def setting(self) -> str:
        """The interval, for the heading of a failure."""
        return f"INTERVAL = {self.interval}"


def network(store: type, *, stage: int = 4, interval: int = INTERVAL) -> Network:
    """Return three members and three kiosks, with the requirements of a stage."""
    build = LessonNetwork
    always = [valid_reply, like_a_single_copy]
    eventually = [operations_return, has_a_leader]
    faults = set(FAULTS)
    if stage == 1:
        faults.remove("duplicate_message")
    if stage == 4:
        build = partial(CompactingNetwork, interval=interval)
        always += SNAPSHOT_RULES
        eventually.append(catches_up)
    return build(
        store,
        MEMBERS,
        disk=True,
        clients=dict.fromkeys(KIOSKS, OneShotKiosk if stage == 1 else Kiosk),
        workload=request,
        always=always,
        eventually=eventually,
        faults=faults,
        deadline=DEADLINE,
        latency=LATENCY,
        picture=partial(stores, snapshots=stage == 4),
        max_rate=2 * MAX_RATE,
        made=(partial(network, stage=stage, interval=interval), store),
    )
