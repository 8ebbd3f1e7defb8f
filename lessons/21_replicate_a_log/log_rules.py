"""What must hold of a replicated log. The rules see only each node's "status", and which messages it sends."""

import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Any, NamedTuple

from log_pictures import logs

from superlearner.teaching.protocols import LATENCY, names, text_of
from superlearner.testing import FAULTS, Contradiction, Message, Network, NetworkRun
from superlearner.testing.network.simulation.world import World

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

#: Seconds in which the logs must agree once the faults have ended.
DEADLINE = 10.0
#: Seconds in which a leader must learn that a follower has stored an entry, while nothing fails.
ACKNOWLEDGEMENT = 1.0
#: After this many round trips in a row that carried an entry which the follower has, the leader must not send it again.
ACKNOWLEDGED_ROUNDS = 5
#: For each follower: the most messages per second, and how many more each command allows.
IDLE_MESSAGES = 60
COMMAND_MESSAGES = 6
#: How often a command may be sent to one follower.
COPIES = 3
#: The most messages in which a new leader must repair a log, and how many entries that it has they may repeat.
REPAIR_MESSAGES = 20
REPEATED_ENTRIES = 20

Entry = tuple[int, Any]


class Status(NamedTuple):
    """What a node believes."""

    term: int
    leader: str | None
    log: list[Entry]
    commit: int

    @property
    def end(self) -> tuple[int, int]:
        """The term and the index of the last entry, by which voters compare logs."""
        term = self.log[-1][0] if self.log else 0
        return term, len(self.log)

    def has(self, index: int, entry: Entry) -> bool:
        """Return whether the log has this entry at this index, counted from 1."""
        return self.log[index - 1 : index] == [entry]


class Change(NamedTuple):
    """How a step has changed a node's status."""

    name: str
    #: None if the node has just started.
    before: Status | None
    now: Status
    #: How many entries at the start of its log are unchanged.
    kept: int


class Fact(NamedTuple):
    """Something that a node reported, which later steps must not contradict."""

    value: Any
    name: str
    term: int
    step: int


class Record:
    """What has been observed of one run."""

    def __init__(self) -> None:
        #: Each node's last status, also if it has stopped; none if its power failed in the middle of a step.
        self.status: dict[str, Status] = {}
        self.starts: dict[str, int] = {}
        self.changes: list[Change] = []
        #: The entry that the last step asked a leader to append, and all such entries that no log has shown yet.
        self.asked: Entry | None = None
        self.unseen: list[Entry] = []
        #: The leader of each term, with its log as the value.
        self.leaders: dict[int, Fact] = {}
        #: For each index and term, the command and the term of the entry before it.
        self.entries: dict[tuple[int, int], Fact] = {}
        self.committed: list[Fact] = []
        #: The term of each message's sender, and for each node the highest term in which it has sent one.
        self.terms: dict[Any, int] = {}
        self.spoke: dict[str, Fact] = {}
        self.power_has_failed = False
        #: What is special about the run, for the choice of a hint.
        self.features: set[str] = set()


def record_of(run: World | NetworkRun) -> Record:
    """Return what has been observed of a run."""
    if "record" not in run.memo:
        run.memo["record"] = Record()
    return run.memo["record"]


def order(number: int) -> tuple[str, str]:
    """Return the message with which a customer submits a command."""
    return "command", f"seat {number}"


def _seats_in(message: Message) -> list[str]:
    """Return the commands that a message carries, whatever its format."""
    return [seat.decode() for seat in re.findall(rb"seat \d+", message.payload.data)]


def _status_of(run: World, name: str) -> Status:
    reply = run.ask(name, "status")
    try:
        term, leader, log, commit = reply
        log = list(map(tuple, log))
        known = leader is None or leader in run.network.classes
        if known and type(term) is type(commit) is int and all(number > 0 for number, _ in log):
            return Status(term, leader, log, commit)
    except TypeError, ValueError:
        pass
    raise AssertionError(
        f'{name} replied {text_of(reply)} to "status". Expected (term, leader, log, commit), where the log is a list '
        "of (term, command) pairs with terms from 1."
    )


def _shared(one: list[Entry], other: list[Entry]) -> int:
    """Return the length of the common start of two logs."""
    if one[: len(other)] == other[: len(one)]:
        return min(len(one), len(other))
    return next(index for index, entry in enumerate(one) if entry != other[index])


def valid_reply(run: World) -> None:
    """Require that a node replies to "status" with its term, leader, log and commit index.

    This asks the nodes that have just run. The other rules read what it records.
    """
    record = record_of(run)
    step = run.steps[-1] if run.steps else None
    record.changes = []
    record.asked = None
    if step and step.kind == "request":
        before = record.status[step.member]
        request = run.drawn(step.detail) if isinstance(step.detail, int) else step.detail
        match request:
            case [("command", command)] if before.leader == step.member:
                record.asked = before.term, command
                record.unseen.append(record.asked)
    if step and step.member:
        _observe(run, record, step.member)
    elif step is None or step.kind == "stabilize":
        for name in run.network.classes:
            _observe(run, record, name)
    for message in run.sent:
        if (status := record.status.get(message.source)) is not None:
            record.terms[message.id] = status.term
    if run.received is not None and _is_outdated(record, run.received):
        record.features.add("old message")


def _observe(run: World, record: Record, name: str) -> None:
    member = run.members[name]
    before = record.status.get(name)
    if member.instance is None:
        if run.steps and run.steps[-1].failing_write:
            record.status.pop(name, None)
            record.power_has_failed = True
        return
    assert member.instance.server.status == "running", f"{name} is still waiting in init."
    now = _status_of(run, name)
    record.status[name] = now
    if record.starts.get(name) != member.starts:
        record.starts[name] = member.starts
        before = None
    if now != before:
        record.changes.append(Change(name, before, now, _shared(before.log, now.log) if before else 0))


def _is_outdated(record: Record, message: Message) -> bool:
    status = record.status.get(message.target)
    original = message if message.id in record.terms else message.related or message  # of a duplicate
    return status is not None and record.terms.get(original.id, inf) < status.term


# -- Stage one


def one_leader_per_term(run: World) -> None:
    """Require that no term has two leaders."""
    record = record_of(run)
    for name, _, now, _ in record.changes:
        if now.leader == name:
            first = record.leaders.get(now.term) or Fact(now.log, name, now.term, len(run.steps))
            if first.name != name:
                raise Contradiction(f"Term {now.term} has two leaders: {first.name} and {name}.", first.step)
            record.leaders[now.term] = first._replace(value=now.log)


def leader_appends(run: World) -> None:
    """Require that a leader appends each command, and otherwise leaves its log alone."""
    record = record_of(run)
    for name, before, now, kept in record.changes:
        still_leads = before and before.leader == now.leader == name and before.term == now.term
        if still_leads and kept < len(before.log):
            raise Contradiction(
                f"{name} leads term {now.term}, and has removed its own entry {kept + 1}, {before.log[kept]}.",
                look=[(name, kept + 1)],
            )
    if record.asked and run.steps[-1].member in record.status:
        name = run.steps[-1].member
        status = record.status[name]
        added = status.log[record.changes[0].kept :] if record.changes else []
        if record.asked not in added:
            raise Contradiction(
                f"{name} leads term {record.asked[0]} and has received a command, so its log must end with "
                f"{record.asked}. It is {text_of(status.log)}.",
                look=[(name, len(status.log) if added else len(status.log) + 1)],
            )


def logs_match(run: World) -> None:
    """Require that entries come from leaders, and two logs with the same entry agree on all before it."""
    record = record_of(run)
    for name, _, now, kept in record.changes:
        for index in range(kept + 1, len(now.log) + 1):
            entry = now.log[index - 1]
            previous = now.log[index - 2] if index > 1 else None
            first = record.entries.get((index, entry[0]))
            if first is None:
                _require_submitted(record, name, index, entry)
                record.entries[index, entry[0]] = Fact((previous, entry), name, now.term, len(run.steps))
            elif first.value != (previous, entry):
                first_previous, first_entry = first.value
                differing = index if entry != first_entry else index - 1
                if entry != first_entry:
                    difference = f"Entry {index} is now {entry} on {name}, but it was {first_entry}"
                else:
                    difference = f"Entry {index - 1} is now {previous} on {name}, but it was {first_previous}"
                raise Contradiction(
                    f"Logs whose entry {index} has term {entry[0]} must be identical up to there. "
                    f"{difference} on {first.name}.",
                    first.step,
                    look=[(name, differing), (first.name, differing)],
                )


def _require_submitted(record: Record, name: str, index: int, entry: Entry) -> None:
    if entry in record.unseen:
        record.unseen.remove(entry)
    elif entry[1] is not None:
        record.features.add("misplaced")
        raise Contradiction(
            f"{name} has {entry} as entry {index}, but no leader has appended it there.", look=[(name, index)]
        )


def only_conflicts_are_deleted(run: World) -> None:
    """Require that a node deletes an entry only if the leader of its term lacks it."""
    record = record_of(run)
    for name, before, now, kept in record.changes:
        if before is None or kept == len(before.log):
            continue
        deleted = f"{name} has deleted entry {kept + 1}, {before.log[kept]}"
        if (leader := record.leaders.get(now.term)) is None:
            if not record.power_has_failed:
                raise Contradiction(
                    f"{deleted}, although term {now.term} has no leader.", look=[(name, kept + 1)]
                )
        elif leader.value[kept : kept + 1] == [before.log[kept]]:
            raise Contradiction(
                f"{deleted}, although its leader {leader.name} has the same entry there.",
                look=[(name, kept + 1), (leader.name, kept + 1)],
            )


def logs_converge(run: World) -> None:
    """Require that all running nodes get their leader's log within 10 s after the faults end."""
    leader, statuses = _agreed(run)
    log = statuses[leader].log
    for name, status in statuses.items():
        shared = _shared(log, status.log)
        if shared < len(log):
            raise Contradiction(
                f"After {run.network.deadline:g} s without faults, {name} still lacks entry {shared + 1} of its "
                f"leader {leader}, {log[shared]}. Its own log is {text_of(status.log)}.",
                look=[(name, shared + 1), (leader, shared + 1)],
            )


def _agreed(run: World) -> tuple[str, dict[str, Status]]:
    """Return the leader that all running nodes follow, and their statuses."""
    record = record_of(run)
    statuses = {name: status for name, status in record.status.items() if run.instance_of(name)}
    (_, leader), *others = {(status.term, status.leader) for status in statuses.values()}
    if others or leader not in statuses:
        beliefs = (
            f"{name} reports {one.leader or 'no leader'} in term {one.term}" for name, one in statuses.items()
        )
        raise Contradiction(
            f"After {run.network.deadline:g} s without faults, {names(statuses)} do not follow one running leader: "
            f"{', '.join(beliefs)}.",
            look=[
                (name, "leader") for name in statuses
            ],  # no such cell exists, but the card then shows these rows
        )
    return leader, statuses


def leader_is_elected(run: World) -> None:
    """Require that all running nodes follow one leader within 10 s after the faults end."""
    _agreed(run)


def leader_stays(run: World) -> None:
    """Require that a leader whom all follow is not replaced while nothing fails."""
    (term, leader), *others = {(status.term, status.leader) for status in record_of(run).status.values()}
    if "established" in run.memo:
        term, leader = run.memo["established"]
        for name, _, now, _ in record_of(run).changes:
            assert now.term == term, (
                f"{name} has started term {now.term}, although nothing has failed and {leader} leads term {term}."
            )
    elif leader and not others:
        run.memo["established"] = term, leader


# -- What stage two builds on. From then on, the rules for commits and for costs take over.


def _acting_leader(run: World) -> str | None:
    """Return the node that has just run, if it leads."""
    name = run.steps[-1].member if run.steps else ""
    is_leader = run.instance_of(name) and record_of(run).status[name].leader == name
    return name if is_leader else None


def _match_indexes(run: World, leader: str) -> dict[str, int]:
    """Return a leader's match indexes; none if its design does not use the given field."""
    indexes = getattr(run.states[leader], "match_index", None)
    if not isinstance(indexes, dict):
        return {}
    peers = (name for name in run.network.classes if name != leader)
    return {name: indexes[name] for name in peers if isinstance(indexes.get(name), int)}


def match_indexes_are_true(run: World) -> None:
    """Require that a leader's match index for a follower covers only entries that the follower has stored."""
    if (leader := _acting_leader(run)) is None:
        return
    statuses = record_of(run).status
    own = statuses[leader]
    for name, index in _match_indexes(run, leader).items():
        if statuses[name].term > own.term:
            continue
        shared = _shared(own.log, statuses[name].log)
        if index > shared:
            raise Contradiction(
                f"{leader}'s match index for {name} is {index}, but their logs match only up to index {shared}.",
                look=[(leader, shared + 1), (name, shared + 1)],
            )


def entries_are_acknowledged(run: World) -> None:
    """Require that a leader learns within 1 s that a follower has stored an entry, while nothing fails."""
    record = record_of(run)
    stored = run.memo.setdefault("stored", {})
    for name, _, now, kept in record.changes:
        times = stored.get(name, [])[:kept]
        stored[name] = times + [run.time] * (len(now.log) - kept)
    if (leader := _acting_leader(run)) is None:
        return

    def overdue(name: str) -> list[Entry]:
        count = sum(at < run.time - ACKNOWLEDGEMENT for at in stored[name])
        return record.status[name].log[:count]

    for name, index in _match_indexes(run, leader).items():
        if index < (count := len(overdue(name))):
            raise Contradiction(
                f"{name} has had entry {count} for {ACKNOWLEDGEMENT:g} s, but {leader}'s match index for it is "
                f"{index}.",
                look=[(name, count)],
            )
    for message in run.sent:
        seats = _seats_in(message)
        for index, (_, command) in enumerate(overdue(message.target), 1):
            if command in seats:
                raise Contradiction(
                    f"{message.target} has had entry {index} for {ACKNOWLEDGEMENT:g} s, but {leader} still sends it.",
                    look=[(message.target, index)],
                )


def resending_ends(run: World) -> None:
    """Require that a leader stops sending an entry that a follower keeps acknowledging, even after a late refusal.

    Only round trips that follow each other count, so lost and delayed replies are not held against the leader.
    """
    record = record_of(run)
    # By term, follower and command: the round trips so far. By message: the count that its round trip would reach.
    rounds = run.memo.setdefault("rounds", Counter())
    carried = run.memo.setdefault("carried", {})
    received = carried.get(run.received.id, {}) if run.received else {}
    for key, count in received.items():
        _, follower, _ = key
        if follower == run.received.source:
            rounds[key] = max(rounds[key], count)

    for message in run.sent:
        sender = record.status[message.source]
        if sender.leader != message.source:
            stored = {(sender.term, message.source, command) for _, command in sender.log}
            carried[message.id] = {key: count for key, count in received.items() if key in stored}
            continue
        carried[message.id] = {}
        seats = _seats_in(message)
        for index, (_, command) in enumerate(sender.log, 1):
            if command not in seats:
                continue
            key = sender.term, message.target, command
            if rounds[key] >= ACKNOWLEDGED_ROUNDS:
                raise Contradiction(
                    f"{message.target} has entry {index}, and has replied to {rounds[key]} messages in a row that "
                    f"carried it, but {message.source} sends it yet again.",
                    look=[(message.target, index)],
                )
            carried[message.id][key] = rounds[key] + 1


# -- Stage two


def commits_agree(run: World) -> None:
    """Require that all nodes commit the same entry at each index, and none takes a commit back."""
    record = record_of(run)
    for name, before, now, kept in record.changes:
        was = before.commit if before else 0
        if now.commit < was:
            raise Contradiction(
                f"{name} has lowered its commit index from {was} to {now.commit}.", look=[(name, was)]
            )
        if now.commit > len(now.log):
            raise Contradiction(
                f"{name} has the commit index {now.commit}, but its log ends at entry {len(now.log)}.",
                look=[(name, now.commit)],
            )
        for index in range(min(was, kept) + 1, now.commit + 1):
            entry = now.log[index - 1]
            if index > len(record.committed):
                record.committed.append(Fact(entry, name, now.term, len(run.steps)))
                continue
            first = record.committed[index - 1]
            if first.value != entry:
                raise Contradiction(
                    f"{name} has committed {entry} as entry {index}, but {first.name} committed {first.value}.",
                    first.step,
                    look=[(name, index), (first.name, index)],
                )


def _last_committed(run: World) -> tuple[int, Fact, list[str]]:
    """Return the last committed entry's index, the entry, and who lacks it. Logs match, so it stands for all."""
    record = record_of(run)
    index = len(record.committed)
    last = record.committed[-1]
    return index, last, [name for name, status in record.status.items() if not status.has(index, last.value)]


def committed_on_a_majority(run: World) -> None:
    """Require that a majority has every committed entry, stopped nodes included."""
    record = record_of(run)
    nodes = run.network.classes
    if record.changes and record.committed:
        index, last, lacking = _last_committed(run)
        if len(lacking) > len(nodes) / 2:
            raise Contradiction(
                f"{last.name} has committed entry {index}, {last.value}, so at least {len(nodes) // 2 + 1} of the "
                f"{len(nodes)} nodes must have it. But {names(lacking)} do not.",
                last.step,
                look=[(name, index) for name in (last.name, *lacking)],
            )


def committed_for_good(run: World) -> None:
    """Require that no entry is committed while a node that lacks it could win an election."""
    record = record_of(run)
    if not record.committed or record.committed[-1].step != len(run.steps):
        return
    index, last, lacking = _last_committed(run)
    entry_term, _ = last.value
    if entry_term >= last.term:
        return
    for name in lacking:
        end = record.status[name].end
        voters = {voter for voter, status in record.status.items() if status.end <= end}
        if len(voters) > len(run.network.classes) / 2:
            raise Contradiction(
                f"In term {last.term}, {last.name} has committed entry {index}, {last.value}, which can still be lost: "
                f"{name} lacks it, and its log ends in term {end[0]}, so {names(voters - {name})} could elect it.",
                look=[(last.name, index), (name, index)],
            )


def leaders_have_committed_entries(run: World) -> None:
    """Require that a new leader has every entry that was committed in an earlier term."""
    record = record_of(run)
    for name, before, now, _ in record.changes:
        if now.leader != name or (before and before.leader == name and before.term == now.term):
            continue
        for index, first in enumerate(record.committed, 1):
            if first.term < now.term and not now.has(index, first.value):
                elected_with = before.log if before else now.log  # it may have appended an empty entry since
                record.features.add("long log" if len(elected_with) >= index else "short log")
                raise Contradiction(
                    f"{name} leads term {now.term} without entry {index}, {first.value}, which {first.name} committed "
                    f"in term {first.term}.",
                    first.step,
                    look=[(name, index), (first.name, index)],
                )


def commands_commit(run: World) -> None:
    """Require that all running nodes commit the leader's log, if that ends with an entry of the leader's term."""
    leader, statuses = _agreed(run)
    if statuses[leader].end[0] == statuses[leader].term:
        whole_log_commits(run)


# -- Stage three


def whole_log_commits(run: World) -> None:
    """Require that all running nodes commit the leader's log, whatever the term of its last entry."""
    leader, statuses = _agreed(run)
    length = len(statuses[leader].log)
    for name in (leader, *statuses):
        if statuses[name].commit != length:
            raise Contradiction(
                f"After {run.network.deadline:g} s without faults, the log of the leader {leader} ends at entry "
                f"{length}, but the commit index of {name} is {statuses[name].commit}.",
                look=[(name, length)],
            )


def term_is_kept(run: World) -> None:
    """Require that a node never returns to a term below one in which it has sent a message."""
    record = record_of(run)
    for name, _, now, _ in record.changes:
        spoke = record.spoke.get(name)
        if spoke and now.term < spoke.term:
            raise Contradiction(
                f"{name} is back in term {now.term}, but it sent a message in term {spoke.term}.", spoke.step
            )
    # Turning down an outdated message promises nothing.
    if run.sent and not (run.received and _is_outdated(record, run.received)):
        name = run.sent[0].source
        term = record.terms.get(run.sent[0].id, 0)
        if name not in record.spoke or term > record.spoke[name].term:
            record.spoke[name] = Fact(None, name, term, len(run.steps))


# -- Stage four. Each of these rules is checked only in the directed run that it was written for.


def few_messages(run: World) -> None:
    """Require that at most 60 messages per second, plus 6 per command, are sent for each follower."""
    commands = run.memo.get("commands", 0)
    if record_of(run).asked:
        commands += 1
    run.memo["commands"] = commands
    followers = len(run.network.classes) - 1
    seconds = max(1.0, run.time)
    limit = round(followers * (IDLE_MESSAGES * seconds + COMMAND_MESSAGES * commands))
    assert run.messages_sent <= limit, (
        f"The nodes have sent {run.messages_sent} messages in {run.time:.1f} s. With {followers} followers and "
        f"{commands} commands, the limit is {limit}."
    )


def few_copies(run: World) -> None:
    """Require that commands that arrive one at a time are each sent to a follower at most three times."""
    record = record_of(run)
    copies = run.memo.setdefault("copies", Counter())
    run.memo["bytes"] = run.memo.get("bytes", 0) + sum(len(message.payload.data) for message in run.sent)
    if record.asked and any(
        status.commit < len(record.changes[0].now.log) - 1 for status in record.status.values()
    ):
        run.memo["burst"] = True
    if "burst" in run.memo:
        return
    for message in run.sent:
        if record.status[message.source].leader != message.source:
            continue
        for seat in _seats_in(message):
            copies[seat, message.target] += 1
            assert copies[seat, message.target] <= COPIES, (
                f"{message.source} has sent the command {seat!r} to {message.target} {COPIES + 1} times, although no "
                f"message was lost. The limit is {COPIES}."
            )


@dataclass
class Repair:
    """How a leader brings one follower up to date."""

    #: The leader's log when it first reached the follower, and how many of those entries the follower had.
    goal: list[Entry]
    shared: int
    #: Whether it had others after those.
    conflict: bool
    #: The step in which the first message arrived.
    step: int
    #: How many messages have arrived, and how many of them have left the follower's log as it was.
    messages: int = 0
    fruitless: int = 0
    seats: set[str] = field(default_factory=set)


def quick_repair(run: World) -> None:
    """Require that a leader repairs a follower's log with at most 20 messages."""
    record = record_of(run)
    message = run.received
    leader = record.leaders.get(record.terms[message.id]) if message else None
    if not leader or leader.name != message.source:
        return
    follower = record.changes[0].before if record.changes else record.status[message.target]
    log = follower.log
    repairs = run.memo.setdefault("repairs", {})
    shared = _shared(leader.value, log)
    repair = repairs.setdefault(
        (leader.term, message.target), Repair(leader.value, shared, len(log) > shared, len(run.steps))
    )
    if log[: len(repair.goal)] != repair.goal:
        repair.messages += 1
        repair.fruitless += record.status[message.target].log == log
        repair.seats.update(_seats_in(message))
        if repair.conflict and repair.messages > REPAIR_MESSAGES:
            record.features.add("conflict")
        if repair.messages > REPAIR_MESSAGES:
            raise Contradiction(
                f"{message.target} lacked {len(repair.goal) - repair.shared} entries of its leader {leader.name}, and "
                f"{REPAIR_MESSAGES} messages, which is the limit, did not repair that. This is message "
                f"{repair.messages} since step {repair.step}; {repair.fruitless} of them left its log as it was.",
                repair.step,
            )


def few_repeats(run: World) -> None:
    """Require that a repair repeats at most 20 entries that the follower has already."""
    for (_, name), repair in run.memo.get("repairs", {}).items():
        repeated = sum(command in repair.seats for _, command in repair.goal[: repair.shared])
        assert repeated <= REPEATED_ENTRIES, (
            f"To repair the log of {name}, its leader has sent {repeated} entries that {name} already had. The limit "
            f"is {REPEATED_ENTRIES}."
        )


# -- The networks


def safety(stage: int) -> list[Callable[[World], None]]:
    """Return the rules that must hold after every step of a stage."""
    stages = (
        [valid_reply, one_leader_per_term, leader_appends, logs_match, only_conflicts_are_deleted],
        [commits_agree, committed_on_a_majority, committed_for_good, leaders_have_committed_entries],
        [term_is_kept],
    )
    rules = [rule for added in stages[:stage] for rule in added]
    return [*rules, match_indexes_are_true] if stage == 1 else rules


def network(server: type, stage: int) -> Network:
    """Return three nodes, with the requirements up to a stage."""
    liveness = [leader_is_elected, logs_converge]
    if stage >= 2:
        liveness.append(commands_commit)
    if stage >= 3:
        liveness.append(whole_log_commits)
    return Network(
        server,
        3,
        disk=True,
        always=safety(stage),
        eventually=liveness,
        deadline=DEADLINE,
        workload=lambda _random, number: order(number),
        faults=[fault for fault in FAULTS if fault != "restart" or stage >= 3],
        latency=LATENCY,
        picture=partial(logs, commits=stage >= 2),
    )
