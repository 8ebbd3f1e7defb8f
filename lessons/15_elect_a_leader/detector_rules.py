"""A failure detector: it suspects exactly the peers that it cannot reach."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import permutations
from math import inf
from typing import Any

from superlearner.teaching.protocols import LATENCY, MAX_RATE, NODES, text_of
from superlearner.testing import Cell, Contradiction, Network, Row
from superlearner.testing.network.simulation.world import World

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

#: Seconds in which a detector must notice a change, and how much longer the check waits.
DEADLINE = 1.5
GRACE = 0.1
#: A partition this long drops 0.3 s of traffic, because it also drops the messages in flight.
GLITCH = 0.3 - LATENCY
#: Within this many seconds of the last full poll, only the member that took the step is polled.
_POLL = 0.01
#: The types that are accepted as a set.
_COLLECTIONS = (set, frozenset, list, tuple, type({}.keys()))


@dataclass
class _Link:
    """What one member may believe about a peer."""

    reachable: bool = True
    since: float = 0.0
    #: The step in which that changed.
    step: int = 0
    #: Until when a suspicion is allowed, and whether the outage is more than a glitch.
    excused_until: float = -inf
    serious: bool = False
    #: How many of the peer's messages have arrived since it became reachable, and the step of the last one.
    arrived: int = 0
    last_arrival: int = 0


def valid_reply(run: World) -> None:
    """Ask the members whom they suspect, and record which peers they can reach."""
    memo = run.memo
    running = run.states
    step = run.steps[-1] if run.steps else None
    routine = step is not None and step.kind in ("deliver", "timer")
    if not routine:
        _update_links(run, running)
    if step is not None:
        _record_step(run, step.member)
    everyone = not routine or run.time >= memo.get("polled", 0.0) + _POLL
    if everyone:
        memo["polled"] = run.time
    asked = {}
    memo["suspects"] = asked
    polled = running if everyone else running.keys() & {step.member}
    for name in polled:
        reply = run.ask(name, "suspects")
        valid = isinstance(reply, _COLLECTIONS) and all(peer in NODES for peer in reply)
        assert valid, f'{name} replied {text_of(reply)} to "suspects", which is not a set of node names.'
        assert name not in reply, f"{name} suspects itself."
        asked[name] = reply


def _record_step(run: World, member: str) -> None:
    """Record the steps that a violation cites. It may be noticed in a step of any other member."""
    run.memo.setdefault("latest step", {})[member] = len(run.steps)
    if message := run.received:
        link = run.memo["links"].get((member, message.source))
        if link is not None and link.reachable:
            link.arrived += 1
            link.last_arrival = len(run.steps)


def _update_links(run: World, running: dict[str, Any]) -> None:
    """Record which links a fault has changed, and for how long each change excuses a suspicion."""
    links = run.memo.setdefault("links", {pair: _Link() for pair in permutations(NODES, 2)})
    restarted = run.steps[-1].member if run.steps and run.steps[-1].kind == "restart" else None
    for (name, peer), link in links.items():
        reachable = peer in running and run.connected(name, peer)
        if reachable != link.reachable or restarted in (name, peer):
            if link.reachable:  # an outage that closely follows another is more than a glitch
                link.serious = run.time < link.excused_until
            was_long_outage = not link.reachable and _is_long(run, link)
            if restarted == peer or was_long_outage:
                link.serious = True
            # After a glitch the next outage may come too soon to tell the two apart.
            link.excused_until = run.time + DEADLINE + GRACE if reachable else inf
            link.reachable = reachable
            link.since = run.time
            link.step = len(run.steps)
            link.arrived = 0
            link.last_arrival = 0
        if peer not in running:
            link.serious = True


def _is_long(run: World, link: _Link) -> bool:
    return run.time - link.since > GLITCH + 1e-6


def _links_by_suspicion(run: World, *, suspected: bool) -> list[tuple[str, str, _Link]]:
    links = run.memo["links"]
    return [
        (name, peer, links[name, peer])
        for name, suspects in run.memo["suspects"].items()
        for peer in NODES
        if peer != name and (peer in suspects) == suspected
    ]


def completeness(run: World) -> None:
    """Require that an unreachable peer is suspected in time."""
    for name, peer, link in _links_by_suspicion(run, suspected=False):
        seconds = run.time - link.since
        if not link.reachable and seconds > DEADLINE + GRACE:
            raise Contradiction(
                f"{name} does not suspect {peer}, which has been unreachable for {seconds:.1f} s.",
                max(link.step, run.memo["latest step"].get(name, 0)),
                look=[(name, peer)],
            )


def recovery(run: World) -> None:
    """Require that a peer is trusted again soon after it recovers."""
    for name, peer, link in _links_by_suspicion(run, suspected=True):
        if link.reachable and link.serious and link.excused_until < run.time < link.excused_until + DEADLINE:
            seconds = run.time - link.since
            messages = "1 message" if link.arrived == 1 else f"{link.arrived} messages"
            raise Contradiction(
                f"{name} still suspects {peer}, which has been back for {seconds:.1f} s. "
                f"In that time, {name} has received {messages} from {peer}.",
                link.last_arrival or max(link.step, run.memo["latest step"].get(name, 0)),
                look=[(name, peer)],
            )


def accuracy(run: World) -> None:
    """Require that no peer is suspected without an outage, or after a mere glitch."""
    for name, peer, link in _links_by_suspicion(run, suspected=True):
        excused = link.serious and run.time <= link.excused_until
        in_long_outage = not link.reachable and _is_long(run, link)
        if not excused and not in_long_outage:
            glitch = ", apart from a glitch of at most 0.3 s" if run.time <= link.excused_until else ""
            raise Contradiction(
                f"{name} suspects {peer}, which has been reachable{glitch}.", link.step, look=[(name, peer)]
            )


def suspicion(run: World) -> Iterator[Row]:
    """Draw what each node believes about each peer, and tag the peers that really are down."""
    running = run.states
    for name in NODES:
        if name not in running:
            yield Row(name, {}, "down", heading="peer")
            continue
        suspects = run.ask(name, "suspects")
        cells = {}
        for peer in NODES:
            truth = "" if peer in running else "down"
            if peer in suspects:
                cells[peer] = Cell("suspects", truth, tone=1)
            elif peer == name:
                cells[peer] = Cell("itself")
            else:
                cells[peer] = Cell("trusts", truth, tone=2)
        yield Row(name, cells, f"suspects {len(suspects)}" if suspects else "", heading="peer")


def network(detector: type) -> Network:
    """Return five detectors, with the requirements of the exercise. Clocks differ, but timers fire on time."""
    return Network(
        detector,
        NODES,
        always=[valid_reply, completeness, recovery, accuracy],
        faults=["partition", "restart", "duplicate_message"],
        latency=LATENCY,
        max_rate=MAX_RATE,
        picture=suspicion,
    )
