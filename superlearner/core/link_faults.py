"""Link faults: their specs, their effect on each link, and when a message is delivered.

A *link* is an ordered pair of endpoints ``(source, target)``: messages that `source` sends to `target`.
An endpoint is a node, the ``"scheduler"``, or ``"client"``, which is every client together. Rules of several
faults on one link add up. Nothing here waits or sends: see `superlearner.cluster.wire.link_faults`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations, product
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec, UnknownNode

Link = tuple[str, str]
#: The endpoints that are not nodes.
SCHEDULER = "scheduler"
CLIENT = "client"
RESERVED = frozenset({SCHEDULER, CLIENT})
#: The faults of links.
LINK_FAULTS = ("cut", "delay", "drop", "flap", "partition", "slow")


@immutable
class LinkRule:
    """The effect of a link on its messages; all times are in seconds."""

    #: Messages wait until the link is restored.
    cut: bool = False
    delay: float = 0.0
    #: The maximum random extra delay; messages are never reordered.
    jitter: float = 0.0
    #: Bytes per second, None without a limit.
    rate: float | None = None
    #: The probability that a message is lost, and with it its connection.
    drop: float = 0.0
    #: Seeds the jitter and the drops, together with the link's name.
    seed: int = 0

    @property
    def clear(self) -> bool:
        """Whether the link is unaffected."""
        return not (self.cut or self.delay or self.jitter or self.rate or self.drop)

    def plain(self) -> list[Any]:
        """Return the rule in its wire format."""
        return [self.cut, self.delay, self.jitter, self.rate, self.drop, self.seed]


CLEAR = LinkRule()


def combined(first: LinkRule, second: LinkRule) -> LinkRule:
    """Return the combined effect of two rules.

    >>> combined(LinkRule(delay=1.0), LinkRule(cut=True, delay=0.5))
    LinkRule(cut=True, delay=1.5, jitter=0.0, rate=None, drop=0.0, seed=0)
    """
    rates = [rate for rate in (first.rate, second.rate) if rate is not None]
    return LinkRule(
        cut=first.cut or second.cut,
        delay=first.delay + second.delay,
        jitter=first.jitter + second.jitter,
        rate=min(rates, default=None),
        drop=1 - (1 - first.drop) * (1 - second.drop),
        seed=first.seed ^ second.seed,
    )


def rules_of(faults: Iterable[tuple[Iterable[Link], LinkRule]]) -> dict[Link, LinkRule]:
    """Return the rule of each link that some fault concerns.

    >>> rules_of([([("alpha", "beta")], LinkRule(cut=True))])[("alpha", "beta")].cut
    True
    """
    rules: dict[Link, LinkRule] = {}
    for links, rule in faults:
        for link in links:
            rules[link] = combined(rules.get(link, CLEAR), rule)
    return rules


def partition_links(groups: Sequence[Sequence[str]], nodes: Iterable[str]) -> tuple[Link, ...]:
    """Return the links between endpoints of different groups, in order.

    Nodes that no group names form one more group. The scheduler is in the group that names it, else in the
    one with most nodes (of equals, the first); clients are where the scheduler is, unless a group names ``"client"``.

    >>> sorted({target for source, target in partition_links([["a"], ["b"]], ["a", "b"]) if source == "b"})
    ['a', 'client', 'scheduler']
    """
    sides = [list(group) for group in groups]
    named = [name for side in sides for name in side]
    for name in named:
        if named.count(name) > 1:
            raise InvalidSpec(f"partition: {name!r} is listed twice; no fault was injected.")
    if rest := [name for name in nodes if name not in named]:
        sides.append(rest)
    if SCHEDULER not in named:
        max(sides, key=lambda side: len(set(side) - RESERVED), default=[]).append(SCHEDULER)
    home = next((side for side in sides if SCHEDULER in side), [])
    if CLIENT not in named:
        home.append(CLIENT)
    if len([side for side in sides if side]) < 2:
        raise InvalidSpec(
            f'partition({groups!r}) puts all nodes on one side; no fault was injected. Write [["alpha"], ["beta", '
            '"gamma"]].'
        )
    links: list[Link] = []
    for here, there in permutations(sides, 2):
        links.extend(product(here, there))
    return tuple(sorted(links))


def link_fault(
    kind: str, detail: Mapping[str, Any], nodes: Sequence[str]
) -> tuple[tuple[Link, ...], LinkRule]:
    """Return the links that a fault affects, and its rule; the endpoint ``"*"`` stands for all others.

    >>> link_fault("delay", {"a": "alpha", "b": "beta", "seconds": 0.2, "one_way": True}, ["alpha", "beta"])[0]
    (('alpha', 'beta'),)
    """
    seed = detail.get("seed", 0)
    match kind:
        case "partition":
            groups = detail["groups"]
            _known([name for group in groups for name in group], nodes)
            return partition_links(groups, nodes), LinkRule(cut=True)
        case "cut" | "flap":
            rule = LinkRule(cut=True)
        case "delay":
            rule = LinkRule(delay=detail["seconds"], jitter=detail.get("jitter", 0.0), seed=seed)
        case "slow":
            rule = LinkRule(rate=detail["bytes_per_second"])
        case "drop":
            rule = LinkRule(drop=detail["probability"], seed=seed)
        case _:
            raise InvalidSpec(
                f"There is no fault {kind!r}; no fault was injected. Available: {', '.join(LINK_FAULTS)}."
            )
    return between(detail["a"], detail["b"], nodes, one_way=detail.get("one_way", False)), rule


def between(a: str, b: str, nodes: Sequence[str], *, one_way: bool = False) -> tuple[Link, ...]:
    """Return the links between two endpoints, in both directions unless `one_way`; ``"*"`` stands for all others.

    >>> between("alpha", "*", ["alpha", "beta"], one_way=True)
    (('alpha', 'beta'), ('alpha', 'client'), ('alpha', 'scheduler'))
    """
    _known([name for name in (a, b) if name != "*"], nodes)
    if a == b != "*":
        raise InvalidSpec(
            f"There is no link from {a!r} to itself; no fault was injected. Pass two different endpoints."
        )
    ends = sorted({*nodes, *RESERVED})
    pairs = [(x, y) for x in (ends if a == "*" else [a]) for y in (ends if b == "*" else [b]) if x != y]
    return tuple(pairs if one_way else dict.fromkeys(way for x, y in pairs for way in ((x, y), (y, x))))


def _known(names: Iterable[str], nodes: Sequence[str]) -> None:
    for name in names:
        if name not in nodes and name not in RESERVED:
            raise UnknownNode(name, (*nodes, *sorted(RESERVED)))


@dataclass(slots=True)
class Shaper:
    """Decides when each message on one link is delivered; the rule's seed determines the random choices."""

    link: Link
    #: Returns a generator of random numbers from 0 to 1 for a seed, since ``core`` has no randomness of its own.
    begin: Callable[[str], Callable[[], float]]
    rule: LinkRule = CLEAR
    _free: float = 0.0
    _random: Callable[[], float] = lambda: 1.0  # until a rule seeds it

    def set(self, rule: LinkRule) -> None:
        """Follow another rule from now on."""
        if rule.seed != self.rule.seed or self.rule.clear:
            self._random = self.begin(f"{rule.seed} {self.link[0]} {self.link[1]}")
            self._free = 0.0
        self.rule = rule

    def lost(self) -> bool:
        """Decide whether the next message is dropped."""
        return self.rule.drop > 0 and self._random() < self.rule.drop

    def due(self, now: float, size: int) -> float:
        """Return when a message of `size` bytes that is sent now arrives."""
        sent = max(now, self._free)
        if self.rule.rate is not None:
            sent += size / self.rule.rate
            self._free = sent
        late = self._random() * self.rule.jitter if self.rule.jitter else 0.0
        return sent + self.rule.delay + late


@immutable
class FaultRecord:
    """The control plane's record of a fault, which is stored before the fault takes effect."""

    #: Such as ``"cut-3"``.
    id: str
    #: The kind of fault, such as ``"cut"``.
    kind: str
    #: Its arguments, and what it affects.
    detail: dict[str, Any]
    #: When it was injected: Unix time in seconds.
    at: float


def frozen(node: str, active: Iterable[FaultRecord]) -> bool:
    """Return whether one of the faults has frozen a node."""
    return any(fault.kind == "pause_node" and fault.detail.get("node") == node for fault in active)


def cut_off(node: str, active: Iterable[FaultRecord]) -> tuple[str, ...]:
    """Return the sorted endpoints from which a node is cut off, even one way or intermittently.

    >>> links = [["alpha", "beta"], ["beta", "alpha"], ["alpha", "scheduler"], ["scheduler", "alpha"]]
    >>> cut_off("alpha", [FaultRecord("partition-1", "partition", {"links": links}, at=0.0)])
    ('beta', 'scheduler')
    """
    cuts = (fault for fault in active if fault.kind in {"cut", "flap", "partition"})
    links = (link for fault in cuts for link in fault.detail.get("links") or ())
    others = {b if a == node else a for a, b in links if node in (a, b)}
    return tuple(sorted(others, key=lambda end: (end in {SCHEDULER, CLIENT}, end)))


def silencing(node: str, active: Iterable[FaultRecord]) -> str | None:
    """Return the id of the fault that blocks a node's heartbeats, if any.

    >>> silencing("alpha", [FaultRecord("pause_node-1", "pause_node", {"node": "alpha"}, at=0.0)])
    'pause_node-1'
    """
    return next((f.id for f in active if frozen(node, [f]) or SCHEDULER in cut_off(node, [f])), None)
