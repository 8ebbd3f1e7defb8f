"""Queries that several lessons run on an `Observation`. Each is a pure function."""

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from math import inf
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.errors import NoConnection, NoQuorum
from superlearner.teaching.definition.check import Evidence, Mismatch, Observation
from superlearner.teaching.grading.comparable import reply_text
from superlearner.views.replay.focus import RecordedCall
from superlearner.views.text.numbers import count

#: A supervisor's decisions about an exit.
_DECIDED = ("restart_scheduled", "supervisor_gave_up")


def died(seen: Observation, *names: str, reason: str | None = None) -> list[Event]:
    """Return the unplanned exits of processes, optionally only those with one of `names` or with `reason`."""
    exits = [event for event in seen.of("process_exited") if not names or event.name in names]
    if reason is None:
        return [event for event in exits if event.reason not in ("normal", "shutdown", "destroyed")]
    return [event for event in exits if event.reason == reason]


def who_died(seen: Observation, choices: Mapping[str, str]) -> tuple[str, Evidence] | None:
    """Return the choice for the sorted names of all processes that died, such as ``"ann bob hall"``."""
    deaths = died(seen)
    choice = choices.get(" ".join(sorted({str(event.name) for event in deaths})))
    return None if choice is None else (choice, deaths)


def restarted(seen: Observation, *names: str) -> list[Event]:
    """Return the restarts of processes, oldest first."""
    return [event for event in seen.of("process_restarted") if not names or event.name in names]


def exits_and_restarts(seen: Observation, *names: str) -> list[Event]:
    """Return the exits and restarts of some processes, with their supervisors' decisions."""
    kinds = ("process_exited", "restart_scheduled", "process_restarted")
    return [event for event in seen.events if event.name in names and event.kind in kinds]


def killed(seen: Observation) -> list[Event]:
    """Return the kills of processes and their supervisors' decisions, without sandbox names.

    >>> died, freed = Event("process_exited", name="till", reason="killed"), Event("name_freed", reason="killed")
    >>> killed(Observation((freed, died))) == [died]
    True
    """
    exits = [event for event in died(seen, reason="killed") if event.name]
    events = [event for event in seen.events if event in exits or event.kind == "restart_scheduled"]
    return [replace(event, sandbox=None) for event in events]


def gave_up(seen: Observation, name: str) -> list[Event]:
    """Return a process's first exit and its supervisor's giving up; empty if it has not given up."""
    ends = seen.of("supervisor_gave_up")
    return [*seen.of("process_exited", name)[:1], *ends] if ends else []


def tries(seen: Observation) -> list[Event]:
    """Return the restarts of sandboxes, with their nodes and backoff delays."""
    kinds = ("restart_scheduled", "sandbox_restarting")
    return [replace(event, reason=None) for event in seen.events if event.kind in kinds and not event.name]


def answers(seen: Observation, *labels: str) -> tuple[Any, ...]:
    """Return the replies recorded under these labels; None for a label that was not reached."""
    return tuple(seen.answers.get(label) for label in labels)


def wrong_reply(requirement: str, call: Operation, expected: str) -> Mismatch:
    """Return the mismatch of a call whose reply breaks a requirement."""
    return Mismatch(requirement, expected, reply_text(call), [call])


def request_ids(seen: Observation, address: str, until: float = inf) -> str:
    """Return a sentence with the request ids of the calls to a process such as ``hall/Hall``, if there were any."""
    messages = seen.run.recording.messages if seen.run else ()
    sent = [one for one in messages if one.phase == "sent" and one.at < until]
    ids = [one.request_id for one in sent if one.verb == "call" and one.target.endswith(address)]
    name = address.lstrip("/")
    if not any(ids):
        return f"No call to {name} had a request id." if ids else ""
    parts = []
    for id, equal in groupby(ids):
        calls = len(list(equal))
        if id is None:
            parts.append(f"{count(calls, 'call')} without one")
        else:
            parts.append(repr(id) if calls == 1 else f"{id!r} ({calls} times)")
    return f"Request ids sent to {name}: {', '.join(parts)}."


def recorded_calls(seen: Observation) -> list[RecordedCall]:
    """Return the calls and timers of the replay, including those of actors. As evidence, each gets a label there.

    ``argument`` is the call's text, and ``kind`` is ``call``, ``store``, ``timer`` or ``retry`` for an actor's.
    """
    from superlearner.views.replay.storyboard import Storyboard

    if (run := seen.run) is None:
        return []
    return Storyboard(run.recording, prefix=run.id, caller="the check", until=run.until).calls()


def failed_in_transit(call: Operation) -> bool:
    """Return whether a call failed because of the network or the quorum, which says nothing about its target."""
    return call.reason in (NoConnection.code, NoQuorum.code)


def answer_after(
    seen: Observation, kind: str, choices: Mapping[Hashable, str], silent: str | None = None
) -> tuple[str, Evidence] | None:
    """Return the choice that the last call shows, if an event of that `kind` came before it.

    `choices` has the choice for each reply, and `silent` is the one for a call without a reply.
    """
    events = seen.of(kind)
    if not events:
        return None

    def latest(call: Operation) -> float:
        # A process replies before its exit is recorded, so a call may be sent before the event and handled after it.
        return call.completed if call.outcome == "ok" and call.completed else call.invoked

    calls = [call for call in seen.calls if latest(call) >= events[0].at]
    if not calls or failed_in_transit(calls[-1]):
        return None
    choice = choices.get(calls[-1].value) if calls[-1].outcome == "ok" else silent
    if choice is None:
        return None
    causes = [event for event in seen.events if event.kind in {kind, *_DECIDED}]
    return choice, [*causes, calls[-1]]


def last_answer(seen: Observation, choices: Mapping[Hashable, str]) -> tuple[str, Evidence] | None:
    """Return the choice that the last of several calls shows; the evidence includes the exits of OS processes."""
    choice = choices.get(seen.calls[-1].value) if len(seen.calls) > 1 else None
    return None if choice is None else (choice, [*seen.of("host_exited"), *seen.calls[-3:]])


def sold_twice(sales: Sequence[tuple[Any, Operation]]) -> dict[Any, list[Operation]]:
    """Return the seats that more than one sale gave away, each with these sales.

    >>> sold_twice([("A7", "ann"), ("A8", "bob"), ("A7", "cid")])
    {'A7': ['ann', 'cid']}
    """
    by_seat: defaultdict[Any, list[Operation]] = defaultdict(list)
    for seat, sale in sales:
        by_seat[seat].append(sale)
    return {seat: sold for seat, sold in by_seat.items() if len(sold) > 1}


def shared_seat(seen: Observation) -> Evidence | None:
    """Find two different requests that got the same ticket, such as ``'seat 4'``."""
    tickets: dict[str, Operation] = {}
    for call in seen.calls:
        if isinstance(call.value, str) and call.value.startswith("seat "):
            first = tickets.setdefault(call.value, call)
            if first.argument != call.argument:
                return [first, call]
    return None


def before(seen: Observation, call: Operation, events: Sequence[Event]) -> list[Event]:
    """Return those of `events` that happened before a call ended. Within one simulated instant, their order decides."""
    newest = seen.run.preceding.get(call.number, inf) if seen.run else inf
    return [event for event in events if (event.at, event.seq) <= (call.completed or inf, newest)]


def placed(seen: Observation, *sandboxes: str) -> list[Event]:
    """Return the starts, restarts and migrations of these sandboxes."""
    kinds = ("sandbox_started", "sandbox_restarted", "sandbox_moved")
    return [event for event in seen.events if event.kind in kinds and event.sandbox in sandboxes]


def owner_at(seen: Observation, sandbox: str, at: float) -> tuple[str, int] | None:
    """Return a sandbox's node and epoch at a given time; None if it had none.

    >>> record = Observation((Event("sandbox_started", at=1.0, sandbox="shop", node="alpha", epoch=1),
    ...                       Event("sandbox_restarted", at=5.0, sandbox="shop", node="beta", epoch=2)))
    >>> owner_at(record, "shop", 0.5), owner_at(record, "shop", 3.0), owner_at(record, "shop", 9.0)
    (None, ('alpha', 1), ('beta', 2))
    """
    owners = [(event.node, event.epoch) for event in placed(seen, sandbox) if event.at <= at]
    node, epoch = owners[-1] if owners else (None, None)
    return None if node is None or epoch is None else (node, epoch)


def lost_together(seen: Observation, *sandboxes: str) -> Event | None:
    """Return the loss of a node that hosted all of these sandboxes, if there was one.

    >>> record = Observation((Event("sandbox_started", at=1.0, sandbox="cards", node="alpha", epoch=1),
    ...                       Event("sandbox_started", at=2.0, sandbox="standby", node="alpha", epoch=1),
    ...                       Event("node_lost", at=3.0, node="alpha")))
    >>> lost_together(record, "cards", "standby") is record.events[-1], lost_together(record, "cards", "hall")
    (True, None)
    """
    for loss in seen.of("node_lost"):
        owners = [owner_at(seen, sandbox, loss.at) for sandbox in sandboxes]
        if all(owner is not None and owner[0] == loss.node for owner in owners):
            return loss
    return None
