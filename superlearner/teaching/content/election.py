"""A leader election: at most one leader per term, and a connected majority elects one."""

import operator
import random
from collections.abc import Iterator
from dataclasses import replace
from math import inf
from typing import Any, NamedTuple

from superlearner._util.durations import Duration, in_seconds
from superlearner.core.checking.network_steps import FAULTS
from superlearner.teaching.protocols.runner import LATENCY, MAJORITY, MAX_RATE, NODES, names
from superlearner.testing import Cell, Row
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.network.simulation.violations import Contradiction
from superlearner.testing.network.simulation.world import World

#: Seconds in which a connected majority must agree on a leader, and for which a leader must last without faults.
DEADLINE = 5.0
LASTING = 3.0


class Status(NamedTuple):
    """What a voter believes."""

    term: int
    leader: str | None


class _Observed:
    """The observations of one run. A fact that may be contradicted later is stored with its step."""

    def __init__(self) -> None:
        self.status: dict[str, Status] = {}
        #: The members that have just run, each with its previous status; None if it has just started.
        self.changed: dict[str, Status | None] = {}
        self.starts: dict[str, int] = {}
        self.winners: dict[int, tuple[str, int]] = {}
        #: The term of each message's sender. It is unknown, and so infinite, if the power failed in that step.
        self.terms: dict[Any, float] = {}
        #: For each member, the highest term in which it sent a message, and in which it heard from each peer.
        self.sent_in: dict[str, tuple[int, int]] = {}
        self.heard: dict[str, dict[str, float]] = {name: {} for name in NODES}
        #: The members that sent messages in a step in which their power failed.
        self.unobserved: set[str] = set()


def status_of(run: World | NetworkRun, name: str) -> Status:
    """Ask a voter, and validate its reply."""
    reply = run.ask(name, "status")
    try:
        term, leader = reply
        if leader is None or leader in NODES:
            return Status(operator.index(term), leader)
    except TypeError, ValueError:
        pass
    raise AssertionError(f'{name} replied {text_of(reply)} to "status", which is not a term and a leader.')


def valid_reply(run: World) -> None:
    """Ask the members that have just run for their status."""
    if "record" not in run.memo:
        run.memo["record"] = _Observed()
    record: _Observed = run.memo["record"]
    record.changed.clear()
    stepped = [run.steps[-1].member] if run.steps and run.steps[-1].member else NODES
    for name in stepped:
        member = run.members[name]
        before = record.status.pop(name, None)
        if member.instance is not None and member.instance.server.status == "running":
            record.status[name] = status_of(run, name)
            before = before if record.starts.get(name) == member.starts else None
            record.starts[name] = member.starts
            if record.status[name] != before:
                record.changed[name] = before
    if (message := run.received) is not None:
        heard = record.heard[message.target]
        term = record.terms.get(message.id, inf)
        heard[message.source] = max(heard.get(message.source, -inf), term)
    for message in run.sent:
        if (status := record.status.get(message.source)) is None:
            record.unobserved.add(message.source)
        else:
            record.terms[message.id] = status.term
            # Rejecting an outdated message promises nothing.
            outdated = run.received is not None and record.terms.get(run.received.id, inf) < status.term
            highest, _ = record.sent_in.get(message.source, (-inf, 0))
            if not outdated and status.term > highest:
                record.sent_in[message.source] = status.term, len(run.steps)


def one_leader_per_term(run: World) -> None:
    """Require that no term has two leaders."""
    record: _Observed = run.memo["record"]
    for name in record.changed:
        term, leader = record.status[name]
        if leader == name:
            first, step = record.winners.setdefault(term, (name, len(run.steps)))
            if first != name:
                look = [(first, "leader"), (name, "leader")]
                raise Contradiction(f"Term {term} has two leaders: {first} and {name}.", step, look=look)


def elected_by_a_majority(run: World) -> None:
    """Require that a leader has heard from a majority in its term."""
    record: _Observed = run.memo["record"]
    for name in record.changed:
        term, leader = record.status[name]
        if leader == name:
            heard = [peer for peer, latest in record.heard[name].items() if latest >= term]
            if len(heard) + 1 < MAJORITY:
                raise Contradiction(
                    f"{name} leads term {term} without a majority of the {len(NODES)} nodes: "
                    f"in that term, it heard from {names(heard)}.",
                    look=[(name, "leader"), (name, "votes")],
                )


def follows_the_winner(run: World) -> None:
    """Require that a member reports only the winner of its term as the leader."""
    record: _Observed = run.memo["record"]
    for name in record.changed:
        term, leader = record.status[name]
        if leader in record.unobserved:
            record.winners.setdefault(term, (leader, len(run.steps)))
        winner, step = record.winners.get(term, (None, 0))
        if leader not in (None, winner):
            raise Contradiction(
                f"{name} follows {leader} in term {term}, which {leader} has not won.",
                step,
                look=[(name, "term"), (name, "leader")],
            )


def term_never_decreases(run: World) -> None:
    """Require that terms never decrease, and a restart keeps the highest one in which a message was sent."""
    record: _Observed = run.memo["record"]
    for name, before in record.changed.items():
        term = record.status[name].term
        look = [(name, "term")]
        if before is not None and term < before.term:
            raise Contradiction(f"{name} went back from term {before.term} to {term}.", look=look)
        sent_in, step = record.sent_in.get(name, (-inf, 0))
        if term < sent_in:
            raise Contradiction(
                f"{name} restarted in term {term}, but had sent a message in term {sent_in}.", step, look=look
            )


def two_broadcast_in_one_term(run: World) -> bool:
    """Return whether a second member has addressed a majority in some term, as two candidates do."""
    name = run.steps[-1].member if run.steps else ""
    status = run.memo["record"].status.get(name)
    if status is None or status.term == 0 or len(run.sent) < MAJORITY:
        return False
    return bool(run.memo.setdefault(("broadcast", status.term), name) != name)


def _agreed(run: World) -> Status | None:
    status, *different = set(run.memo["record"].status.values()) or {None}
    return status if status and not different and status.leader in run.memo["record"].status else None


def agree_on_a_leader(run: World) -> bool:
    """Require that all running members report the same term and leader."""
    agreed = _agreed(run) is not None
    if agreed or run.steps[-1].kind != "wait":  # the deadline is a wait
        return agreed
    statuses = run.memo["record"].status
    leading = [name for name, status in statuses.items() if status.leader == name]
    what = f"do not all follow {names(leading)}" if leading else "have no leader"
    look = [(name, "leader") for name in statuses]
    deadline = run.network.deadline
    raise Contradiction(f"After {deadline:g} s without faults, {names(statuses)} {what}.", look=look)


def leader_stays(run: World) -> None:
    """Require that the members keep one leader for a while."""
    status = _agreed(run)
    before, since = run.memo.get("agreed", (None, 0.0))
    if status != before:
        since = run.time
        run.memo["agreed"] = status, since
        if before is not None:
            run.memo["replaced"] = before, len(run.steps), run.steps[-1].member
    if status is not None and run.time >= since + LASTING:
        return
    message = f"No leader lasted for {LASTING:g} s, although nothing failed."
    assert "replaced" in run.memo, message
    (term, leader), step, name = run.memo["replaced"]
    what = "stopped leading" if name == leader else f"gave up on {leader}, the leader of"
    raise Contradiction(
        f"{message} In step {step}, {name} {what} term {term}.", step, look=[(name, "term"), (name, "leader")]
    )


def _name_cell(name: object) -> Cell:
    """Return a cell in the colour of the node that it names."""
    if name is None:
        return Cell("none")
    return Cell(str(name), tone=NODES.index(name) + 1 if name in NODES else 0)


def _tally_cell(votes: object) -> Cell:
    if not isinstance(votes, set | frozenset | list):
        return Cell(text_of(votes))
    initials = " ".join(sorted(str(voter)[:1] for voter in votes))
    return Cell(str(len(votes)), initials)


def _disk_cell(disk: Any) -> Cell:
    saved = disk.load()
    return Cell("empty" if saved is None else text_of(saved))


def terms_and_votes(run: World) -> Iterator[Row]:
    """Draw each voter's status, and its vote, tally and disk if its state has the starter's fields."""
    states = run.states
    has_disks = any(getattr(node, "disk", None) is not None for node in states.values())
    for name in NODES:
        if name not in states:
            surviving = {"disk": _disk_cell(run.members[name].disk)} if has_disks else {}
            yield Row(name, surviving, "down", heading="")
            continue
        node = states[name]
        term, leader = status_of(run, name)
        cells = {"term": Cell(str(term)), "leader": _name_cell(leader)}
        if hasattr(node, "voted_for"):
            cells["voted for"] = _name_cell(node.voted_for)
        if hasattr(node, "votes"):
            cells["votes"] = _tally_cell(node.votes)
        if getattr(node, "disk", None) is not None:
            cells["disk"] = _disk_cell(node.disk)

        if leader == name:
            yield Row(name, cells, f"leads term {term}", NODES.index(name) + 1, heading="")
        # A restart keeps a node's vote for itself, but ends its candidacy and empties its tally.
        elif leader is None and getattr(node, "voted_for", None) == name and getattr(node, "votes", True):
            yield Row(name, cells, "candidate", heading="")
        else:
            yield Row(name, cells, f"in term {term}", heading="")


def network(voter: type, *, disk: bool = False) -> Network:
    """Return five voters, with the requirements of the exercise."""
    safety = [
        valid_reply,
        one_leader_per_term,
        elected_by_a_majority,
        follows_the_winner,
        term_never_decreases,
    ]
    return Network(
        voter,
        NODES,
        disk=disk,
        always=safety,
        eventually=[agree_on_a_leader],
        sometimes=[two_broadcast_in_one_term],
        deadline=DEADLINE,
        latency=LATENCY,
        max_rate=MAX_RATE,
        faults=FAULTS if disk else None,
        picture=terms_and_votes,
    )


def watch(voter: type, *, loss: float, seconds: Duration = 20) -> list[list[Status]]:
    """Elect a leader, then lose a share of all messages; return the status of every voter, ten times a second.

    Raises `AssertionError` if the voters break a rule of the election.
    """
    seconds = in_seconds(seconds, "seconds")
    reliable = network(voter)
    first = NetworkRun(reliable)
    if first.violation is None:
        first.stabilize()

    def link(_source: str, _target: str, rng: random.Random, at: float) -> float:
        return inf if at > first.time and rng.random() < loss else 0.0

    run = replace(reliable, link=link).run()
    samples: list[list[Status]] = []
    if run.violation is None:
        run.stabilize()
    while run.violation is None and len(samples) < 10 * seconds:
        run.sleep(0.1)
        samples.append([status_of(run, name) for name in run.states])
    assert run.violation is None, run.violation.message
    return samples
