"""Plans for `superlearner.testing.explore`: which fault strikes at which boundary of a run, and in which order to try.

A *boundary* is a moment at which a message or a checkpoint has just advanced. It is named by what happened and by how
often that has happened, not by a time, so it keeps its name when an earlier fault is removed from a plan.
"""

import re
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple
from urllib.parse import quote, unquote

from superlearner.core.checking.shrinking import shrink
from superlearner.core.fault_kinds import sentence
from superlearner.errors import InvalidSpec

#: Returns a seeded random number in [0, 1).
Chance = Callable[[], float]

#: The names that `explore` and its replay tokens use, the simplest fault first, with their descriptions.
FAULTS = {
    "kill_process": sentence("kill_process", "process {}"),
    "kill_sandbox": sentence("kill_sandbox", "sandbox {}"),
    "lose_reply": sentence("lose_reply", "{}"),
    "migrate": sentence("migrate_sandbox", "sandbox {}"),
    **{name: sentence(name, "node {}") for name in ("slow_replication", "kill_node")},
    "pause_node": "node {} freezes with its sandboxes",
    "partition": "a partition isolates node {}",
    **{name: sentence(name, "{}") for name in ("lose_message", "duplicate_message")},
}
#: The faults that a real cluster can have: it never duplicates a message, and loses none over a working connection.
DEFAULT_FAULTS = tuple(kind for kind in FAULTS if not kind.endswith("_message"))
_INJECTION = re.compile(r"(\w+):([^@]+)@([0-9a-f]{8})\.([1-9][0-9]{0,8})")


class PlannedFault(NamedTuple):
    """A kind of fault, and the process, sandbox or node that it affects."""

    kind: str
    target: str

    def __str__(self) -> str:
        return FAULTS[self.kind].format(self.target)


class Moment(NamedTuple):
    """Names a boundary: the checksum of its description, and its number among those with the same description."""

    checksum: int
    occurrence: int

    @classmethod
    def of(cls, description: str, occurrence: int) -> Moment:
        """Name a boundary."""
        return cls(zlib.crc32(description.encode(errors="replace")), occurrence)


class Boundary(NamedTuple):
    """A boundary that a run has passed, with the faults that could have struck there."""

    moment: Moment
    faults: tuple[PlannedFault, ...]


class Injection(NamedTuple):
    """A fault at a boundary."""

    fault: PlannedFault
    moment: Moment


#: The faults of one run.
Plan = tuple[Injection, ...]


def select_faults(wanted: Iterable[str]) -> Callable[[PlannedFault], bool]:
    """Return a test for the faults named as ``"kind"`` or ``"kind:target"``.

    >>> selected = select_faults(["kill_node", "kill_sandbox:hall"])
    >>> selected(PlannedFault("kill_sandbox", "hall")), selected(PlannedFault("kill_sandbox", "kiosk"))
    (True, False)
    """
    if isinstance(wanted, str) or not isinstance(wanted, Iterable):
        raise InvalidSpec(f'faults={wanted!r} must be a list, such as ["kill_node"]; nothing was run.')
    names = list(wanted)
    for name in names:
        if not isinstance(name, str) or name.partition(":")[0] not in FAULTS:
            raise InvalidSpec(f"Unknown fault {name!r}; nothing was run. Choose from: {', '.join(FAULTS)}.")
    return lambda fault: fault.kind in names or f"{fault.kind}:{fault.target}" in names


def injections_at(boundaries: Iterable[Boundary], chance: Chance) -> list[Injection]:
    """Return each fault at each boundary, shuffled, with the kinds taking turns: any prefix is a fair sample."""
    by_kind: dict[str, list[Injection]] = {kind: [] for kind in FAULTS}
    for moment, faults in boundaries:
        for fault in faults:
            by_kind[fault.kind].append(Injection(fault, moment))
    rounds = zip_longest(*(_shuffled(injections, chance) for injections in by_kind.values()))
    return [injection for round_ in rounds for injection in round_ if injection is not None]


def pairs(firsts: Sequence[tuple[Injection, Sequence[Boundary]]], chance: Chance) -> Iterator[Plan]:
    """Yield each pair of faults once, in random order.

    `firsts` has each single fault with the boundaries that followed it in its own run, including those of the recovery.
    """
    seconds: dict[Injection, list[Injection]] = {}
    waiting = _shuffled(firsts, chance)
    while waiting:
        for first, later in waiting:
            if first not in seconds:
                seconds[first] = injections_at(later, chance)
            untried = seconds[first]
            if untried:
                # The kinds take turns in this list, so its front has about one fault of each kind.
                front = min(len(untried), len(DEFAULT_FAULTS))
                yield first, untried.pop(int(chance() * front))
        waiting = [(first, later) for first, later in waiting if seconds[first]]


def simplify(plan: Plan, boundaries: Sequence[Boundary], fails: Callable[[Plan], bool]) -> Plan:
    """Return a simpler plan that still `fails`: fewer faults, then a simpler kind of fault, then an earlier boundary.

    `boundaries` are those of the run without faults.
    """
    plan = shrink(plan, fails)
    fault, moment = plan[0]
    rest = plan[1:]
    moments = [boundary.moment for boundary in boundaries]
    if moment not in moments:
        return plan
    position = moments.index(moment)

    kinds = list(FAULTS)
    simpler = [one for one in boundaries[position].faults if kinds.index(one.kind) < kinds.index(fault.kind)]
    simpler.sort(key=lambda one: kinds.index(one.kind))
    for other in simpler:
        if fails((Injection(other, moment), *rest)):
            fault = other
            break

    for boundary in boundaries[:position]:
        earlier = (Injection(fault, boundary.moment), *rest)
        if fault in boundary.faults and fails(earlier):
            return earlier
    return (Injection(fault, moment), *rest)


def to_token(seed: int, plan: Plan) -> str:
    """Return the replay token of a run.

    >>> to_token(7, (Injection(PlannedFault("kill_process", "shop/hall"), Moment(255, 2)),))
    '7,kill_process:shop/hall@000000ff.2'
    """
    injections = (
        f"{fault.kind}:{quote(fault.target)}@{moment.checksum:08x}.{moment.occurrence}"
        for fault, moment in plan
    )
    return ",".join([str(seed), *injections])


def from_token(token: object) -> tuple[int, Plan]:
    """Return the seed and the plan in a replay token.

    >>> from_token("7,kill_node:alpha@000000ff.2")
    (7, (Injection(fault=PlannedFault(kind='kill_node', target='alpha'), moment=Moment(checksum=255, occurrence=2)),))
    """
    text = token.strip() if isinstance(token, str) else ""
    seed, *parts = text.split(",")
    found = [match for part in parts if (match := _INJECTION.fullmatch(part)) and match[1] in FAULTS]
    if not re.fullmatch(r"-?[0-9]+", seed) or len(found) != len(parts):
        raise InvalidSpec(
            f"replay={token!r} is not a replay token; nothing was run. Copy the whole token from a failed "
            "exploration, or pass report.counterexample.token."
        )

    injections = []
    for match in found:
        kind, target, checksum, occurrence = match.groups()
        moment = Moment(int(checksum, 16), int(occurrence))
        injections.append(Injection(PlannedFault(kind, unquote(target)), moment))
    return int(seed), tuple(injections)


def _shuffled[T](items: Iterable[T], chance: Chance) -> list[T]:
    return sorted(items, key=lambda _: chance())
