"""Assembles a replay: the steps of a recording, the stage after each, and the lanes of its sequence diagram."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from html import escape
from math import inf, nextafter

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.core.message_reports import MessageReport
from superlearner.core.snapshot.rows import MEASURED
from superlearner.views.replay.call_steps import call_steps, join_round_trips
from superlearner.views.replay.calls import Call, join, sandbox_of, waiting_at
from superlearner.views.replay.cards import with_cards
from superlearner.views.replay.events import event_step, lane_of, notable
from superlearner.views.replay.focus import RecordedCall, felt_by_caller, step_of, with_citations
from superlearner.views.replay.folding import fold
from superlearner.views.replay.kept_calls import note_kept
from superlearner.views.replay.lanes import is_process, namer, rows_of, titles_of
from superlearner.views.replay.lifetimes import Lifetimes
from superlearner.views.replay.payloads import Mark, ReplayView, Step
from superlearner.views.replay.pending_calls import with_pending_calls
from superlearner.views.replay.placements import Placements
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.restores import with_lost_calls
from superlearner.views.replay.sales import seat_maps
from superlearner.views.replay.size import MAX_PACKED, MAX_TEXT, Moment, fitted
from superlearner.views.replay.startups import early_starts, shown_starting, with_inits
from superlearner.views.replay.states import States
from superlearner.views.replay.steps import (
    CLIENT,
    CLUSTER,
    OUTSIDE,
    DiagramMark,
    Position,
    ReplayStep,
    Weight,
)
from superlearner.views.replay.task_runs import TaskRun, loss_steps, task_runs, with_tasks
from superlearner.views.replay.ties import with_ties
from superlearner.views.replay.timing import corrected_positions
from superlearner.views.replay.transit import note_transits, note_unawaited
from superlearner.views.stage import captions
from superlearner.views.stage.lesson_look import MAIN, main_label, short_names
from superlearner.views.stage.payloads import State, StateExtras
from superlearner.views.stage.playback import difference, merged
from superlearner.views.text.status_marks import origin
from superlearner.views.web.saved import packed

#: A pid in a message; a client has it as a string.
_PID = re.compile(r"('?)(?P<pid><[^<>\s]+\.(?P<serial>\d+)>)\1")
#: In a longer replay, the steps inside a fold have no seat map.
_MAX_SEAT_MAPS = 300
_NO_CALLS = (
    "No call was recorded. Wait for Dask tasks inside the block; the subtasks and threads that they start are not "
    "followed."
)


class Storyboard:
    """Builds the view of a recording, which may still be growing.

    A `prefix` shows only the sandbox with that id and those named ``<prefix>-...``, under their short names; those that
    existed before the recording are shown only if they take part. `caller` is the name shown for this client.
    Everything after the Unix time `until` is ignored. `stage` adds keys such as ``layers`` to the stage's state. With
    `seats`, replies such as ``'seat 4'`` are tickets, and fill a seat map. `groups` has the name of each
    shared lane, with a shell-style pattern for the names of its members.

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
        stage: StateExtras | None = None,
        seats: bool = False,
        groups: Mapping[str, str] | None = None,
        only: Callable[[], frozenset[str] | None] = lambda: None,
    ) -> None:
        self._recording = recording
        self._title = title
        self._prefix = prefix
        self._until = until
        self._stage: StateExtras = stage.copy() if stage else {}
        self._seats = seats
        self._groups = groups or {}
        #: The list that `_states` follows; a recording replaces it when it drops events.
        self._events = recording.events
        self._special = {CLIENT: caller, OUTSIDE: "another client", CLUSTER: "cluster"}
        self._only = only
        self._chosen = only()
        self._states = States(recording.first, self._wanted)
        #: When each idle sandbox from before the recording is replaced.
        self._hidden_until: dict[str, float] = {}
        self._tasks: list[TaskRun] = []

    def view(
        self,
        focus: Event | Operation | None = None,
        *,
        causes: Iterable[Event | Operation] = (),
        cited: Iterable[Event | Operation] = (),
        felt: bool = False,
        live: bool = False,
        omit: Container[str] = (),
    ) -> ReplayView:
        """Return the replay as plain data, opened at the step of `focus`, or else at the first one.

        A fold has its own ``steps``, unless the view is live.
        The steps of `causes` are the last to lose their labels. Those of `cited` never do, and are never folded.
        With `felt`, a call that waits during `focus` is shown to its end.
        `live`: the recording continues, so messages may still be in flight.
        The calls whose reports have an id in `omit` are left out, and so are the effects of those after the last step.
        """
        steps, calls, reports = self._steps(omit, live=live)
        steps = with_citations(steps, cited)
        omitted = [call for call in calls if call.request.id in omit]
        calls = [call for call in calls if call.request.id not in omit]
        focused = step_of(focus, steps)
        if focused and felt:
            focused = felt_by_caller(focused, steps)
        explaining = {step.end for cause in causes if (step := step_of(cause, steps))}
        until = min(self._until, _before_effects(omitted, steps))
        is_lesson = bool(self._prefix)
        if live:
            steps = [replace(step, parts=()) for step in fold(steps, focused, is_lesson=is_lesson)]
        start, moments = self._moments(steps, calls, reports, until)
        keep = moments[steps.index(focused)].step if focused else None

        def build(moments: Sequence[Moment], dropped: Counter[str]) -> ReplayView:
            shown = [moment.step for moment in moments]
            folded = shown if live else fold(shown, keep, is_lesson=is_lesson)
            states = [start, *(moment.state for moment in moments)]
            lanes, places = self._lanes([mark for step in shown for mark in step.marks])
            view: ReplayView = {
                "title": self._title,
                "real": self._recording.real,
                "live": live,
                "note": self._note(reports, calls, dropped),
                "start": self._start(start, states),
                "lanes": lanes,
                "opened": folded.index(keep) if keep else 0,
                "steps": self._plain_steps(folded, states, calls, places, explaining),
            }
            shortened: ReplayView = json.loads(self._shorten(json.dumps(view)))
            return shortened

        return fitted(moments, keep, build, _fullness)

    def full_text(self) -> str:
        """Return every step as text, without folds, and whatever its size."""
        steps, calls, reports = self._steps((), live=False)
        lines = _numbered([(step.end.at, self._sentence(step.text)) for step in steps])
        note = self._note(reports, calls, Counter())
        heading = _heading(self._title, real=self._recording.real)
        return self._shorten("\n".join(filter(None, [heading, *lines, note])))

    def calls(self) -> list[RecordedCall]:
        """Return the calls and timers that have a step, oldest first."""
        steps, calls, _ = self._steps((), live=False)
        by_call: defaultdict[str, list[ReplayStep]] = defaultdict(list)
        for step in steps:
            by_call[step.call].append(step)
        name = self._namer(lane for call in calls for lane in (call.source, call.target))

        def recorded(call: Call, own: Sequence[ReplayStep]) -> RecordedCall:
            sentences = dict.fromkeys(self._shorten(self._sentence(step.text)) for step in (own[0], own[-1]))
            return RecordedCall(
                self._shorten(name(call.source)),
                "retry" if call.request.is_retry else call.request.verb,
                call.request.text,
                call.attempts[0].sent.at,
                own[-1].end.at,
                value=call.outcome.report.text if call.outcome else None,
                subject=self._shorten(name(call.target)),
                id=call.request.id,
                sentence=" ".join(sentences),
                has_raised=any(step.has_raised for step in own),
            )

        return [recorded(call, own) for call in calls if (own := by_call[call.request.id])]

    def _moments(
        self,
        steps: Sequence[ReplayStep],
        calls: Sequence[Call],
        reports: Sequence[MessageReport],
        until: float,
    ) -> tuple[State, list[Moment]]:
        """Return the stage at the start, and each step with its stage."""
        states: list[State] = [self._visible(self._states.first, -inf) | {"callers": {}}]
        waiting = waiting_at(calls, (step.end for step in steps))
        for step, state, callers in zip(steps, self._states.at(steps, until), waiting, strict=True):
            states.append(self._visible(state, step.end.at) | {"callers": callers})
        if "placement" in self._stage.get("layers", ()):
            steps, states = self._with_placements(steps, states)
        states[1:] = shown_starting(steps, states[1:])
        states[1:] = with_cards(steps, states[1:], reports, until)
        states[1:] = with_pending_calls(steps, states[1:], calls)
        if self._tasks:
            name = self._namer(run.lane for run in self._tasks)
            states[1:] = with_tasks(steps, states[1:], self._tasks, name)
            states[0] |= {"tasks": []}
        start, *later = with_ties(states, self._stage.get("notes", {}))
        return start, list(map(Moment, steps, later, strict=False))

    def _plain_steps(
        self,
        folded: Sequence[ReplayStep],
        states: Sequence[State],
        calls: Sequence[Call],
        places: Mapping[str, int],
        explaining: Container[Position],
    ) -> list[Step]:
        """Return the steps as plain data; `states` has the stage at the start, and after each unfolded step."""
        mapped = folded
        if len(states) <= _MAX_SEAT_MAPS:
            mapped = [part for step in folded for part in step.parts or [step]]
        maps = seat_maps(
            calls if self._seats else [], mapped, always="seats" in self._stage.get("layers", ())
        )
        halls = {step.end: seats for step, seats in zip(mapped, maps, strict=True)}
        numbers = {call.request.id: str(number) for number, call in enumerate(calls)}

        def plain(steps: Sequence[ReplayStep], done: int) -> Iterator[Step]:
            for step in steps:
                size = len(step.parts) or 1
                made: Step = {
                    "at": step.end.at,
                    "text": self._sentence(step.text),
                    "marks": [_plain(mark, places, numbers) for mark in step.marks],
                    "rows": difference(states[done], states[done + size]),
                    "weight": _weight(step, is_evidence=step.end in explaining),
                    "seats": halls.get(step.end, []),
                }
                if step.parts:
                    made["steps"] = list(plain(step.parts, done))
                yield made
                done += size

        return list(plain(folded, 0))

    def _note(self, reports: Sequence[MessageReport], calls: Sequence[Call], dropped: Counter[str]) -> str:
        """Say what the replay lacks."""
        gaps = self._recording._gaps  # noqa: SLF001 - internal to this package
        notes = [
            f"Too many messages in {id}: it did not report {count:,}, so its arrows and states are incomplete."
            for id, count in self._skipped(reports).items()
        ]
        notes += replace(gaps, dropped=gaps.dropped + dropped).sentences()
        unseen = {
            sandbox_of(call.target)
            for call in calls
            if call.outcome and call.outcome.report.phase == "returned" and not call.attempts[-1].delivery
        } - self._skipped(reports).keys()
        has_block_ended = self._chosen is not None and self._recording._observed is None  # noqa: SLF001
        if has_block_ended and not self._chosen:
            notes.append(_NO_CALLS)
        if has_block_ended and unseen:
            notes.append(f"Some reports of {', '.join(sorted(unseen))} were lost, so steps may be missing.")
        return " ".join(notes)

    def _skipped(self, reports: Iterable[MessageReport]) -> Counter[str]:
        """Return how many messages the rate limit of each sandbox has skipped."""
        counts: Counter[str] = Counter()
        for report in reports:
            if report.phase == "skipped" and self._shown(report.target, report.at):
                counts[sandbox_of(report.target)] += int(report.text)
        return counts

    def _start(self, start: State, states: Sequence[State]) -> State:
        """Add to the first stage what holds for all `states`."""
        whole: State = {**self._stage, **start}
        if self._prefix:
            whole["labels"] = {self._prefix: main_label(self._prefix, states)}
        return whole | {"vacant": self._vacant(states)}

    def _vacant(self, states: Sequence[State]) -> list[str]:
        """Return the nodes that never have anything to show but their status."""
        nodes = {name for state in states for name in state["nodes"]}
        for state in states:
            nodes -= {name for name in nodes if captions.note(state, f"@{name}")}
            nodes -= {old["node"] for old in state["left"].values()}
            nodes -= {task["node"] for task in state.get("tasks", ())}
            for row in state["sandboxes"].values():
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

    def _steps(
        self, omit: Container[str], *, live: bool
    ) -> tuple[list[ReplayStep], list[Call], list[MessageReport]]:
        """Return all steps in the order of time, their calls, and the reports."""
        if (wanted := self._only()) != self._chosen or self._events is not self._recording.events:
            self._events = self._recording.events
            self._chosen = wanted
            self._states = States(self._recording.first, self._wanted)
        recorded = list(self._events)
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
        logged = [(orders[id(event)], event) for event in shown]
        moved = corrected_positions(logged, calls, self._states.endpoint)
        self._states.move_events(moved)
        self._states.locate_tasks(calls)
        orders = {key: moved.get(order, order) for key, order in orders.items()}
        ordered = [(orders[id(event)], event) for event in shown]
        covered = note_kept(calls, shown)
        uncovered = [event for event in shown if event.seq not in covered]
        chosen = list(notable(uncovered, list(early_starts(ordered, calls))))
        lifetimes = Lifetimes([(orders[id(event)], event) for event, _ in chosen], self._states.is_suspended)
        for call in calls:
            lifetimes.align(call)
        name = self._namer(
            [
                *(lane_of(event) for event, _ in chosen),
                *(lane for call in calls for lane in (call.source, call.target)),
            ]
        )
        steps = [
            event_step(self._as_it_was(event), restart, orders[id(event)], name) for event, restart in chosen
        ]
        self._tasks = task_runs(calls, reports, ordered)
        drawn = [call for call in calls if call.request.id not in omit]
        steps = with_lost_calls(steps, ordered, drawn)
        steps += [
            event_step(earlier, None, orders[id(event)]._replace(at=earlier.at), name)
            for event, _ in chosen
            if (earlier := self._states.suspension(event))
        ]
        note_transits(drawn, steps, self._states.is_blocked)
        # Tracing precedes a block's messages, so its sandboxes report them even if they have reported nothing else.
        complete = (traced | (self._chosen or set())) - self._skipped(reports).keys()
        note_unawaited(calls)
        steps += call_steps(drawn, name, complete, live=live)
        steps += loss_steps(self._tasks, name)
        steps = sorted((step for step in steps if step.end.at <= self._until), key=lambda step: step.start)
        return join_round_trips(with_inits(steps, calls, ordered, self._states.names, name)), calls, reports

    def _as_it_was(self, event: Event) -> Event:
        return self._states.as_taken(event) if event.kind == "checkpoint_stored" else event

    # -- Which sandboxes are shown

    def _wanted(self, id: str) -> bool:
        if self._chosen is not None:
            return id in self._chosen
        return not self._prefix or id == self._prefix or id.startswith(f"{self._prefix}-")

    def _shown(self, lane: str, at: float) -> bool:
        id = sandbox_of(lane)
        return not is_process(lane) or (self._wanted(id) and at >= self._hidden_until.get(id, -inf))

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
            "sandboxes": {id: row for id, row in state["sandboxes"].items() if self._shown(id, at)},
            "processes": {key: row for key, row in state["processes"].items() if self._shown(key, at)},
            "left": {id: row for id, row in state["left"].items() if self._shown(id, at)},
        }

    # -- Names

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

        def short(text: str) -> str:
            return self._shorten(_PID.sub(named, text))

        return [
            report._replace(text=short(report.text), fields=[tuple(map(short, one)) for one in report.fields])
            for report in reports
        ]

    def _sentence(self, text: str) -> str:
        """Capitalise a sentence, unless it starts with an identifier."""
        if self._prefix:
            text = re.sub(rf"(?:[Ss]andbox )?{re.escape(self._prefix)}(?![-/\w]|\.\d)", f"the {MAIN}", text)
        text = text.removeprefix(f"{self._prefix}-")
        return text[0].upper() + text[1:] if text.startswith(("the ", "your ", "another ", "task ")) else text

    def _namer(self, lanes: Iterable[str]) -> Callable[[str], str]:
        return namer(lanes, self._states.names.values(), self._special)

    def _lanes(self, marks: Sequence[DiagramMark]) -> tuple[list[str], dict[str, int]]:
        """Return the titles of the diagram's rows, and the row of each lane."""
        rows = rows_of(marks)
        name = self._namer(rows.values())
        titles = titles_of({row: self._shorten(name(row)) for row in rows.values()}, self._groups)
        numbers = {title: number for number, title in enumerate(dict.fromkeys(titles.values()))}
        return list(numbers), {lane: numbers[titles[row]] for lane, row in rows.items()}


def _fullness(view: ReplayView) -> float:
    text = json.dumps(escape(transcript(view)))
    return max(len(packed(json.dumps(view))) / MAX_PACKED, len(text) / MAX_TEXT)


def _before_effects(calls: Iterable[Call], steps: Sequence[ReplayStep]) -> float:
    """Return the last time before one of these calls is delivered after all the steps."""
    deliveries = (one.delivery.order.at for call in calls for one in call.attempts if one.delivery)
    return min((nextafter(at, -inf) for at in deliveries if steps and at > steps[-1].end.at), default=inf)


def _weight(step: ReplayStep, *, is_evidence: bool) -> Weight:
    """Raise the weight of a step by one if a verdict cites it."""
    if not is_evidence:
        return step.weight
    return "ordinary" if step.weight == "routine" else "cause"


def _plain(mark: DiagramMark, rows: Mapping[str, int], calls: Mapping[str, str]) -> Mark:
    """Return a mark with the numbers of its lanes and of its call."""
    plain: Mark = {
        "kind": mark.kind,
        "lane": rows[mark.lane],
        "label": mark.label,
        "to": rows[mark.to or mark.lane],
        "symbol": mark.symbol,
        "bad": mark.bad,
        "repeated": mark.repeated,
        "call": calls.get(mark.call, ""),
        "count": mark.count,
        "note": mark.note,
        "toward": rows.get(mark.toward),
    }
    if mark.content not in {"", mark.label}:  # the viewer searches it
        plain["content"] = mark.content
    return plain


def unfolded(view: ReplayView) -> ReplayView:
    """Return a replay with all its folds open."""
    runs = [step.get("steps", [step]) for step in view["steps"]]
    return {
        **view,
        "steps": [step for run in runs for step in run],
        "opened": sum(map(len, runs[: view["opened"]])),
    }


def opened_state(view: ReplayView) -> State:
    """Return the stage at the step at which a replay opens, with its sentence as the headline."""
    steps = view["steps"][: view["opened"] + 1]
    headline = view.get("violation", "").replace("`", "") or (steps[-1]["text"] if steps else "")
    start: State = view["start"] | {"at": 0.0, "glance": {"tone": "wrong", "text": headline}}
    return reduce(merged, steps, start)


def transcript(view: ReplayView) -> str:
    """Return a replay as text, one line per step or fold."""
    lines = _numbered([(step["at"], step["text"]) for step in view["steps"]])
    if lines and view.get("violation"):
        lines.insert(view["opened"] + 1, f"     ✕ {view['violation']}")
    halls = view["steps"][-1].get("seats", ()) if view["steps"] else ()
    lines += [f"What the customers of {hall['name']} were told: {hall['text']}" for hall in halls]
    return "\n".join(filter(None, [_heading(view["title"], real=view["real"]), *lines, view["note"]]))


def _heading(title: str, *, real: bool) -> str:
    return f"Replay ({origin(real)}) {title}".rstrip()


def _numbered(steps: Sequence[tuple[float, str]]) -> list[str]:
    """Return a line for each time and sentence."""
    return [f"{number:3}. +{at - steps[0][0]:.3f} s  {text}" for number, (at, text) in enumerate(steps, 1)]
