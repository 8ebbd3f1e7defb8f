"""Shows the start of a process that acts before its start is logged.

The log has a process's start only when its ``init`` has returned, and a sandbox's only when all its processes run.
"""

from bisect import bisect, insort
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace

from superlearner.core.history import Event
from superlearner.views.replay.calls import Call, sandbox_of
from superlearner.views.replay.events import lane_of
from superlearner.views.replay.steps import DiagramMark, Position, ReplayStep
from superlearner.views.stage.payloads import State

#: The label of the mark at which an ``init`` begins.
INIT = "init"
_SANDBOX_STARTS = {"sandbox_started", "sandbox_restarted", "sandbox_moved", "move_rolled_back"}


def early_starts(events: Sequence[tuple[Position, Event]], calls: Iterable[Call]) -> Iterator[Event]:
    """Yield the starts of the processes that send or reply while their sandbox is still starting."""
    acts: dict[str, list[Position]] = {}
    for call in calls:
        acts.setdefault(call.source, []).append(call.attempts[0].sent)
        acts.setdefault(call.target, []).extend(one.reply.order for one in call.attempts if one.reply)
    waiting: dict[str | None, list[tuple[Position, Event]]] = {}
    for order, event in events:
        if event.kind == "process_started" and not event.detail.get("restart"):
            waiting.get(event.sandbox, []).append((order, event))
        elif event.kind in {"sandbox_created", "sandbox_restarting", "sandbox_moving"}:
            waiting.setdefault(event.sandbox, [])
        elif event.kind in _SANDBOX_STARTS or event.kind == "host_exited":
            for began, start in waiting.pop(event.sandbox, ()):
                if any(began < act < order for act in acts.get(lane_of(start), ())):
                    yield start
            if event.kind == "host_exited":
                waiting[event.sandbox] = []


def with_inits(
    steps: Iterable[ReplayStep],
    calls: Iterable[Call],
    events: Sequence[tuple[Position, Event]],
    known: Container[str],
    name: Callable[[str], str],
) -> Iterator[ReplayStep]:
    """Add the beginning of an ``init`` to the first message that it sends; `known` has the pids that ever ran."""
    started = {event.pid: order for order, event in events if event.kind == "process_started"}
    failures: defaultdict[str, list[Position]] = defaultdict(list)
    for order, event in events:
        if event.kind == "start_failed":
            insort(failures[lane_of(event)], order)
    # By pid and earlier failures: the sandbox's next OS process may reuse the pid of a failed start.
    first: dict[tuple[str, int], Call] = {}
    for call in calls:
        if call.request.source and call.request.source_name and call.request.verb != "signal":
            earlier = bisect(failures[call.source], call.attempts[0].sent)
            first.setdefault((call.request.source, earlier), call)
    from_init = {
        call.request.id
        for (pid, _), call in first.items()
        if (call.attempts[0].sent < started[pid] if pid in started else pid not in known)
    }
    starting = set()
    for step in steps:
        mark = step.marks[0]
        if mark.call in from_init:
            from_init.remove(mark.call)
            starting.add(mark.lane)
            who = name(mark.lane)
            text = f"{who} is starting, and its init{step.text.removeprefix(who)}"
            yield replace(
                step, text=text, marks=(DiagramMark("event", mark.lane, INIT, symbol="○"), *step.marks)
            )
        elif step.seq and mark.lane in starting:
            starting.remove(mark.lane)
            yield replace(step, text=step.text.replace(" restarts as ", " has restarted as "))
        else:
            yield step


def shown_starting(steps: Sequence[ReplayStep], states: Sequence[State]) -> Iterator[State]:
    """Yield the stage after each step, on which a process in its ``init`` has replaced its dead predecessor."""
    starting: set[str] = set()
    for step, state in zip(steps, states, strict=True):
        for mark in step.marks:
            if mark.kind == "event" and mark.label == INIT:
                starting.add(mark.lane)
            elif mark.kind == "event" and not mark.call:
                starting = {lane for lane in starting if mark.lane not in (lane, f"{sandbox_of(lane)}/")}
        rows = {
            key: row | {"status": "starting"}
            for key, row in state["processes"].items()
            if f"{sandbox_of(key)}/{row['name']}" in starting
        }
        yield state | {"processes": state["processes"] | rows}
