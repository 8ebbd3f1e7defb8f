"""Assembles a replay: the steps of a recording, the stage after each, and the lanes of its sequence diagram."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import reduce
from math import inf, nextafter
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.core.message_reports import MessageReport
from superlearner.core.snapshot.rows import MEASURED
from superlearner.views.replay.calls import Call, call_steps, join, join_round_trips, sandbox_of, waiting_at
from superlearner.views.replay.events import event_step, lane_of, notable
from superlearner.views.replay.focus import felt_by_caller, step_of
from superlearner.views.replay.lifetimes import Lifetimes
from superlearner.views.replay.placements import Placements
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.restores import with_lost_calls
from superlearner.views.replay.sales import seat_maps
from superlearner.views.replay.startups import early_starts, shown_starting, with_inits
from superlearner.views.replay.states import States
from superlearner.views.replay.steps import (
    CLIENT,
    CLUSTER,
    OUTSIDE,
    DiagramMark,
    Position,
    ReplayStep,
    fold,
    generalise,
    without_numbers,
)
from superlearner.views.replay.ties import with_ties
from superlearner.views.stage import captions
from superlearner.views.stage.layout import State
from superlearner.views.stage.lesson_look import MAIN, main_label, short_names
from superlearner.views.stage.playback import difference, merged
from superlearner.views.text.status_marks import origin

#: The process of an actor, whose name is that of its sandbox.
_ACTOR = "actor"
#: A pid in a message; a client has it as a string.
_PID = re.compile(r"('?)(?P<pid><[^<>\s]+\.(?P<serial>\d+)>)\1")
#: Maximum steps of a replay, and maximum lanes for processes.
MAX_STEPS = 200
MAX_LANES = 4


class Storyboard:
    """Builds the view of a recording, which may still be growing.

    A `prefix` shows only the sandbox with that id and those named ``<prefix>-...``, under their short names; those that
    existed before the recording are shown only if they take part. `caller` is the name shown for this client.
    Everything after the Unix time `until` is ignored. `stage` adds keys such as ``layers`` to the stage's state. With
    `seats`, replies such as ``'seat 4'`` are tickets, and fill a seat map.

    Without a prefix, `only` may return the sandboxes to show, which can become more as the recording grows.
    """

    def __init__(
        self,
        recording: Recording,
        *,
        title: str = "",
        prefix: str = "",
        caller: str = "the client",
        until: float = inf,
        stage: Mapping[str, Any] | None = None,
        seats: bool = False,
        only: Callable[[], frozenset[str] | None] = lambda: None,
    ) -> None:
        self._recording = recording
        self._title = title
        self._prefix = prefix
        self._until = until
        self._stage = dict(stage or {})
        self._seats = seats
        self._special = {CLIENT: caller, OUTSIDE: "another client", CLUSTER: "cluster"}
        self._only = only
        self._chosen = only()
        self._states = States(recording.first, self._wanted)
        #: When each idle sandbox from before the recording is replaced.
        self._hidden_until: dict[str, float] = {}

    def view(
        self,
        focus: Event | Operation | None = None,
        *,
        causes: Iterable[Event | Operation] = (),
        felt: bool = False,
        live: bool = False,
        omit: Container[str] = (),
    ) -> dict[str, Any]:
        """Return the replay as plain data, opened at the step of `focus`, or else at the first one.

        The steps of `causes` stay in view. With `felt`, a call that waits during `focus` is shown to its end.
        `live`: the recording continues, so messages may still be in flight.
        The calls whose reports have an id in `omit` are left out, and so are the effects of those after the last step.
        """
        steps, calls, notes = self._steps(omit, live=live)
        omitted = [call for call in calls if call.request.id in omit]
        calls = [call for call in calls if call.request.id not in omit]
        focused = step_of(focus, steps)
        if focused and felt:
            focused = felt_by_caller(focused, steps)
        explaining = {step.end for cause in causes if (step := step_of(cause, steps))}
        steps = list(fold(steps, focused))
        opened = steps.index(focused) if focused else 0
        if len(steps) > MAX_STEPS:
            skipped = max(0, opened + 1 - MAX_STEPS)
            notes.append(f"Only steps {skipped + 1} to {skipped + MAX_STEPS} of {len(steps)} are shown.")
            until = steps[skipped + MAX_STEPS - 1].end.at
            steps = steps[skipped : skipped + MAX_STEPS]
            opened = opened - skipped
        else:
            until = min(self._until, _before_effects(omitted, steps))
        states = [self._visible(self._states.first, -inf)]
        states += map(self._visible, self._states.at(steps, until), (step.end.at for step in steps))
        states[0] = states[0] | {"callers": {}}
        for number, step in enumerate(steps, 1):
            states[number] = states[number] | {"callers": waiting_at(calls, step.end)}
        if "placement" in self._stage.get("layers", ()):
            steps, states = self._with_placements(steps, states)
        states[1:] = shown_starting(steps, states[1:])
        states = list(with_ties(states, self._stage.get("notes", {})))
        halls = seat_maps(
            calls if self._seats else [], steps, always="seats" in self._stage.get("layers", ())
        )
        cited = {mark.lane for step in steps if step.end in explaining for mark in step.marks}
        lanes, places = self._lanes([mark for step in steps for mark in step.marks], cited)
        view = {
            "title": self._title,
            "real": self._recording.real,
            "live": live,
            "note": " ".join(notes),
            "start": self._stage | states[0] | self._labels(states) | {"vacant": self._vacant(states)},
            "lanes": lanes,
            "opened": opened,
            "steps": [
                {
                    "at": step.end.at,
                    "text": self._sentence(step.text),
                    "marks": [_plain(mark, places) for mark in step.marks],
                    "rows": difference(before, after),
                    "weight": _weight(step, is_evidence=step.end in explaining),
                    "seats": seats,
                }
                for step, before, after, seats in zip(steps, states, states[1:], halls, strict=False)
            ],
        }
        return dict(json.loads(self._shorten(json.dumps(view))))

    def _vacant(self, states: Sequence[State]) -> list[str]:
        """Return the nodes that never have anything to show but their status."""
        nodes = {name for state in states for name in state["nodes"]}
        for state in states:
            nodes -= {name for name in nodes if captions.note(state, f"@{name}")}
            for row in [*state["sandboxes"].values(), *state["left"].values()]:
                nodes -= {row["node"], row.get("target")}
                if captions.shows(self._stage, "checkpoints"):
                    nodes -= {name for saved in row.get("saved", ()) for name in saved["nodes"]}
        return sorted(nodes)

    def _with_placements(
        self, steps: Sequence[ReplayStep], states: Sequence[State]
    ) -> tuple[list[ReplayStep], list[State]]:
        placements = Placements(list(self._recording.events))
        times = [-inf, *(step.end.at for step in steps)]
        notes = self._stage.get("notes", {})
        noted = [
            placements.with_empty_nodes(state, at, notes) for state, at in zip(states, times, strict=True)
        ]
        return list(map(placements.with_reason, steps)), noted

    def _steps(self, omit: Container[str], *, live: bool) -> tuple[list[ReplayStep], list[Call], list[str]]:
        """Return all steps in the order of time, their calls, and notes about what is missing."""
        if (wanted := self._only()) != self._chosen:
            self._chosen = wanted
            self._states = States(self._recording.first, self._wanted)
        recorded = list(self._recording.events)
        orders = {id(event): Position(event.at, number) for number, event in enumerate(recorded)}
        events = [event for event in recorded if isinstance(event, Event) and event.kind != MEASURED]
        reports = list(self._recording.messages)
        traced = {sandbox_of(one.target) for one in reports if one.phase in {"started", "delivered"}}
        self._states.follow(recorded, traced)
        reports = self._with_names(reports)
        calls = [call for call in join(reports, self._states.names) if self._wanted(sandbox_of(call.target))]
        self._hide_idle(events, calls)
        calls = [
            call
            for call in calls
            if self._shown(call.source, call.request.at) and self._shown(call.target, call.request.at)
        ]
        shown = [event for event in events if self._shown(lane_of(event), event.at)]
        ordered = [(orders[id(event)], event) for event in shown]
        chosen = list(notable(shown, list(early_starts(ordered, calls))))
        lifetimes = Lifetimes([(orders[id(event)], event) for event, _ in chosen], self._states.is_suspended)
        for call in calls:
            lifetimes.align(call)
        name = self._namer(
            [
                *(lane_of(event) for event, _ in chosen),
                *(lane for call in calls for lane in (call.source, call.target)),
            ]
        )
        busy = {
            sandbox_of(one.target)
            for one in reports
            if one.phase == "skipped" and self._shown(one.target, one.at)
        }
        complete = dict.fromkeys(() if self._recording.truncated else traced - busy, -inf)
        if self._chosen is not None:  # their tracing began during the recording
            for report in reversed(reports):
                if report.phase in {"started", "delivered"} and sandbox_of(report.target) in complete:
                    complete[sandbox_of(report.target)] = report.at
        steps = [event_step(event, restart, orders[id(event)], name) for event, restart in chosen]
        drawn = [call for call in calls if call.request.id not in omit]
        steps = with_lost_calls(steps, shown, drawn)
        steps += [
            event_step(earlier, None, orders[id(event)]._replace(at=earlier.at), name)
            for event, _ in chosen
            if (earlier := self._states.suspension(event))
        ]
        steps += call_steps(drawn, name, complete, live=live)
        notes = [f"Too many messages in {', '.join(sorted(busy))}: some are not shown."] if busy else []
        if self._recording.truncated:
            notes.append("The recording reached its size limit, so its end is incomplete.")
        steps = sorted((step for step in steps if step.end.at <= self._until), key=lambda step: step.start)
        return join_round_trips(with_inits(steps, calls, ordered, self._states.names, name)), calls, notes

    # -- Which sandboxes are shown

    def _wanted(self, id: str) -> bool:
        if self._chosen is not None:
            return id in self._chosen
        return not self._prefix or id == self._prefix or id.startswith(f"{self._prefix}-")

    def _shown(self, lane: str, at: float) -> bool:
        id = sandbox_of(lane)
        return lane in self._special or (self._wanted(id) and at >= self._hidden_until.get(id, -inf))

    def _hide_idle(self, events: Sequence[Event], calls: Iterable[Call]) -> None:
        if not self._prefix and self._chosen is None:
            return
        created = {event.sandbox: event.at for event in reversed(events) if event.kind == "sandbox_created"}
        otherwise = inf if self._prefix else -inf  # a chosen sandbox is known to take part
        self._hidden_until = {id: created.get(id, otherwise) for id in self._states.first["sandboxes"]}

        def takes_part(id: str, at: float) -> None:
            if not self._shown(id, at):
                self._hidden_until.pop(id, None)

        for event in events:
            killed = (
                event.kind == "process_exited" and event.reason == "killed" and event.sandbox not in created
            )
            if event.sandbox and (killed or event.kind in {"fault_injected", "sandbox_moving"}):
                takes_part(event.sandbox, event.at)
        for call in calls:
            if call.source != OUTSIDE and self._shown(call.source, call.request.at):
                takes_part(sandbox_of(call.target), call.request.at)

    def _visible(self, state: State, at: float) -> State:
        return state | {
            table: {key: row for key, row in state[table].items() if self._shown(key, at)}
            for table in ("sandboxes", "processes", "left")
        }

    # -- Names

    def _labels(self, states: Sequence[State]) -> State:
        return {"labels": {self._prefix: main_label(self._prefix, states)}} if self._prefix else {}

    def _shorten(self, text: str) -> str:
        return short_names(text, self._prefix) if self._prefix else text

    def _with_names(self, reports: Iterable[MessageReport]) -> list[MessageReport]:
        """Shorten the ids in the texts. A pid reads ``<ann>``, or ``<ann.3>`` if several processes had that name."""
        lanes = {pid: lane for pid, lane in self._states.names.items() if self._wanted(sandbox_of(lane))}
        lives = Counter(lanes.values())
        name = self._namer(lives)

        def named(found: re.Match[str]) -> str:
            if (lane := lanes.get(found["pid"])) is None:
                return found[0]
            return f"<{name(lane)}>" if lives[lane] == 1 else f"<{name(lane)}.{found['serial']}>"

        return [report._replace(text=self._shorten(_PID.sub(named, report.text))) for report in reports]

    def _sentence(self, text: str) -> str:
        """Capitalise a sentence, unless it starts with an identifier."""
        if self._prefix:
            text = re.sub(rf"(?:[Ss]andbox )?{re.escape(self._prefix)}(?![-/\w]|\.\d)", f"the {MAIN}", text)
        text = text.removeprefix(f"{self._prefix}-")
        return text[0].upper() + text[1:] if text.startswith(("the ", "your ", "another ")) else text

    def _namer(self, lanes: Iterable[str]) -> Callable[[str], str]:
        """Return a function that names a lane: an actor by its name, and a process too if that is unique."""
        known = set(lanes)
        # A sandbox that appears only as a whole may still have a process of the same name.
        known |= {
            lane
            for lane in self._states.names.values()
            if f"{sandbox_of(lane)}/" in known and not lane.endswith("/root")
        }
        uses = Counter(lane.partition("/")[2] for lane in known)

        def name(lane: str) -> str:
            sandbox, _, process = lane.partition("/")
            if special := self._special.get(lane):
                return special
            if process in ("", _ACTOR):
                return sandbox
            return process if uses[process] == 1 else lane

        return name

    def _lanes(self, marks: Sequence[DiagramMark], cited: Iterable[str]) -> tuple[list[str], dict[str, int]]:
        """Return the names of the diagram's rows, and the row of each lane.

        Lanes share a row if there are many, and those that a verdict has `cited` do so last.
        """
        used = list(dict.fromkeys(lane for mark in marks for lane in (mark.lane, mark.to) if lane))
        inside = [lane for lane in used if lane not in self._special]
        rows = {lane: lane for lane in used}
        for sandbox in dict.fromkeys(map(sandbox_of, inside)):
            whole = [f"{sandbox}/", f"{sandbox}/root"]
            own = [lane for lane in inside if sandbox_of(lane) == sandbox and lane not in whole]
            # A sandbox shares the row of its only process.
            rows |= {lane: own[0] if len(own) == 1 else whole[0] for lane in whole if lane in rows}
        families: dict[str, set[str]] = {}
        for row in rows.values():
            families.setdefault(without_numbers(row), set()).add(row)
        # So do numbered siblings, such as task-1 to task-50.
        shared = {pattern: generalise(family) for pattern, family in families.items() if len(family) > 2}
        rows = {lane: shared.get(without_numbers(row), row) for lane, row in rows.items()}
        traffic = Counter(rows[lane] for mark in marks for lane in (mark.lane, mark.to) if lane in inside)
        if len(traffic) > MAX_LANES + 1:
            arrows = {rows[lane] for mark in marks if mark.to for lane in (mark.lane, mark.to)}
            evidence = {rows[lane] for lane in cited}
            ranked = sorted(traffic, key=lambda row: (row not in arrows, row not in evidence, -traffic[row]))
            busiest = ranked[:MAX_LANES]
            rows |= {lane: "others/" for lane in inside if rows[lane] not in busiest}
        # Callers go above their callees.
        talking = [rows[lane] for mark in marks if mark.to for lane in (mark.lane, mark.to)]
        order = sorted(
            dict.fromkeys([*talking, *rows.values()]), key=lambda row: {CLIENT: -1, CLUSTER: 1}.get(row, 0)
        )
        return list(map(self._namer(order), order)), {lane: order.index(row) for lane, row in rows.items()}


def _before_effects(calls: Iterable[Call], steps: Sequence[ReplayStep]) -> float:
    """Return the last time before one of these calls is delivered after all the steps."""
    deliveries = (one.delivery.order.at for call in calls for one in call.attempts if one.delivery)
    return min((nextafter(at, -inf) for at in deliveries if steps and at > steps[-1].end.at), default=inf)


def _weight(step: ReplayStep, *, is_evidence: bool) -> str:
    """Raise the weight of a step by one if a verdict cites it."""
    if not is_evidence:
        return step.weight
    return "ordinary" if step.weight == "routine" else "cause"


def _plain(mark: DiagramMark, rows: Mapping[str, int]) -> dict[str, Any]:
    fields = {name: value for name, value in vars(mark).items() if name != "summary"}
    return fields | {"lane": rows[mark.lane], "to": rows[mark.to or mark.lane]}


def opened_state(view: Mapping[str, Any]) -> State:
    """Return the stage at the step at which a replay opens, with its sentence as the headline."""
    steps = view["steps"][: view["opened"] + 1]
    headline = view.get("violation") or (steps[-1]["text"] if steps else "")
    start: State = view["start"] | {"at": 0.0, "glance": {"tone": "wrong", "text": headline}}
    return reduce(merged, steps, start)


def transcript(view: Mapping[str, Any]) -> str:
    """Return a replay as text, one line per step."""
    lines = [f"Replay ({origin(view['real'])}) {view['title']}".rstrip()]
    for number, step in enumerate(view["steps"]):
        lines.append(f"{number + 1:3}. +{step['at'] - view['steps'][0]['at']:.3f} s  {step['text']}")
        if number == view["opened"] and view.get("violation"):
            lines.append(f"     ✕ {view['violation']}")
    halls = view["steps"][-1].get("seats", ()) if view["steps"] else ()
    lines += [f"What the customers of {hall['name']} were told: {hall['text']}" for hall in halls]
    return "\n".join(filter(None, [*lines, view["note"]]))
