"""Links as the stage draws them: the sides of a partition, other injected faults, and the links that measure badly.

>>> from superlearner.core.link_faults import partition_links
>>> nodes = ["alpha", "beta", "gamma"]
>>> split = FaultRecord("partition-1", "partition", {"links": partition_links([["alpha"]], nodes)}, at=0.0)
>>> [(side["nodes"], side["count"], side["verdict"]) for side in sides(nodes, [split], dead=(), known=3)]
[(['alpha'], '1 of 3 nodes', 'no majority'), (['beta', 'gamma'], '2 of 3 nodes', 'a majority')]
"""

from collections.abc import Container, Iterable, Iterator, Sequence

from superlearner.core.health.links import LinkInfo
from superlearner.core.link_faults import CLIENT, SCHEDULER, FaultRecord, Link
from superlearner.core.scheduling.quorum import has_quorum
from superlearner.views.stage.payloads import FaultyLink, Side, Verdict
from superlearner.views.text.nodes import round_trip
from superlearner.views.text.numbers import size

_ENDS = {"*": "all others", CLIENT: "clients"}


def _links(fault: FaultRecord) -> list[Link]:
    return [(source, target) for source, target in fault.detail.get("links") or ()]


def cut_links(faults: Iterable[FaultRecord]) -> set[Link]:
    """Return the links over which nothing arrives."""
    return {link for fault in faults if fault.kind in {"cut", "partition"} for link in _links(fault)}


def sides(
    nodes: Sequence[str], faults: Iterable[FaultRecord], *, dead: Container[str], known: int
) -> list[Side]:
    """Return the groups between which no message passes in either direction; none if the network is in one piece.

    `dead` nodes do not count towards a majority of the `known` ones.
    """
    cut = cut_links(faults)
    if not cut:
        return []

    def touches(end: str, group: Iterable[str]) -> bool:
        return any((end, other) not in cut or (other, end) not in cut for other in group)

    ends = [*nodes, SCHEDULER]  # clients relay nothing, so they join no sides together
    groups: list[set[str]] = []
    for end in ends:
        joined = [group for group in groups if touches(end, group)]
        groups = [group for group in groups if group not in joined] + [{end}.union(*joined)]
    if len(groups) < 2:
        return []

    found: list[Side] = []
    for group in sorted(groups, key=lambda group: min(map(ends.index, group))):
        members = [name for name in nodes if name in group]
        alive = sum(name not in dead for name in members)
        verdict: Verdict = "no majority"
        if has_quorum(alive, known):
            verdict = "a majority" if SCHEDULER in group else "a majority, but no scheduler"
        found.append(
            {
                "nodes": members,
                "scheduler": SCHEDULER in group,
                "clients": touches(CLIENT, group),
                "count": f"{alive} of {known} nodes",
                "verdict": verdict,
            }
        )
    return found


def faulty_links(faults: Iterable[FaultRecord], split: Sequence[Side]) -> Iterator[FaultyLink]:
    """Yield the faulty links, except those that the gaps between the sides in `split` already show."""
    groups = [
        {*side["nodes"], *([SCHEDULER] if side["scheduler"] else []), *([CLIENT] if side["clients"] else [])}
        for side in split
    ]
    for fault in faults:
        links = [link for link in _links(fault) if not split or any(group >= set(link) for group in groups)]
        if not links:
            continue
        detail = fault.detail
        pairs = (
            [(detail["a"], detail["b"])] if "a" in detail else [link for link in links if link[0] < link[1]]
        )
        for source, target in pairs:
            yield {
                "from": _ENDS.get(source, source),
                "to": _ENDS.get(target, target),
                "one_way": bool(detail.get("one_way")),
                "text": _effect(fault),
            }


def troubled_links(links: Iterable[LinkInfo]) -> list[FaultyLink]:
    """Return the worst measurement between each two ends, unless it is healthy or an injected fault shows it already.

    >>> troubled_links([LinkInfo("beta", "alpha", "slow", 0.8), LinkInfo("alpha", "beta", "slow", 0.7)])
    [{'from': 'alpha', 'to': 'beta', 'one_way': False, 'text': 'slow round trip of 800 ms'}]
    """
    bad = (link for link in links if link.status != "healthy" and link.fault is None)
    worst = {_pair(link): link for link in sorted(bad, key=lambda link: link.seconds)}
    return [
        # A round trip does not show which direction is at fault.
        {"from": _ENDS.get(first, first), "to": second, "one_way": False, "text": round_trip(link)}
        for (first, second), link in sorted(worst.items())
    ]


def _pair(link: LinkInfo) -> Link:
    first, second = sorted((link.source, link.target), key=lambda end: (end != CLIENT, end))
    return first, second


def _effect(fault: FaultRecord) -> str:
    detail = fault.detail
    match fault.kind:
        case "delay":
            return f"{detail['seconds']:g} s late"
        case "slow":
            return f"{size(detail['bytes_per_second'])}/s"
        case "drop":
            return f"✕ {detail['probability']:.0%} lost"
        case "flap":
            return "✕ flapping"
    return "✕ cut one way" if detail.get("one_way") else "✕ cut"
