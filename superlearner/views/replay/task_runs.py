"""The runs of Dask tasks in a replay. A run is known from its first call, and is drawn on its node until it ends."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import inf

from superlearner.core.history import Event
from superlearner.core.message_reports import MessageReport
from superlearner.views.replay.calls import Call
from superlearner.views.replay.steps import DiagramMark, Position, ReplayStep
from superlearner.views.stage.payloads import State, TaskRow

_NEVER = Position(inf, 0)


@dataclass
class TaskRun:
    """One run of a task."""

    lane: str
    node: str
    began: Position
    #: The last time that it is known to have been alive.
    last_act: Position
    ended: Position = _NEVER
    #: Whether it ended with its node, unfinished, and whether that node was killed.
    is_lost: bool = False
    is_killed: bool = False


def task_runs(
    calls: Iterable[Call], reports: Sequence[MessageReport], events: Iterable[tuple[Position, Event]]
) -> list[TaskRun]:
    """Return the runs that have made these calls, oldest first."""
    runs: dict[tuple[str, int], TaskRun] = {}
    for call in calls:
        if call.request.node:
            sent = call.attempts[0].sent
            first = TaskRun(call.source, call.request.node, sent, sent)
            run = runs.setdefault((call.source, call.request.run_id), first)
            run.last_act = max(run.last_act, call.outcome.order if call.outcome else sent)
    kills = [(order, event.node) for order, event in events if _kills_node(event)]
    for number, report in enumerate(reports):
        key = report.source_name, report.run_id
        if report.phase in {"ended", "lost"} and key in runs and runs[key].ended == _NEVER:
            run = runs[key]
            run.ended = Position(report.at, report.after, number)
            run.is_lost = report.phase == "lost"
            # The scheduler notices a death only later.
            own = [order for order, node in kills if node == run.node and run.began < order < run.ended]
            if run.is_lost and own:
                run.is_killed = True
                run.ended = own[0]
            run.ended = max(run.ended, run.last_act.just_after())
    return list(runs.values())


def _kills_node(event: Event) -> bool:
    return event.kind == "fault_injected" and event.detail.get("signal") == "SIGKILL" and not event.sandbox


def loss_steps(runs: Iterable[TaskRun], name: Callable[[str], str]) -> Iterator[ReplayStep]:
    """Yield a step for each run that ended with its node. On a node that is only cut off, it may still be running."""
    for run in runs:
        if run.is_lost:
            label = "dies" if run.is_killed else "is lost"
            summary = f"{name(run.lane)} {label}"
            mark = DiagramMark("event", run.lane, label, symbol="✕", bad=True, summary=summary)
            yield ReplayStep(run.ended, run.ended, f"{summary} with {run.node}, unfinished.", (mark,))


def with_tasks(
    steps: Sequence[ReplayStep], states: Sequence[State], runs: Iterable[TaskRun], name: Callable[[str], str]
) -> Iterator[State]:
    """Yield the stage after each step with its ``tasks``. A lost run stays until the next run, or its node, is back."""
    due = deque(runs)
    shown: dict[str, TaskRun] = {}
    for step, state in zip(steps, states, strict=True):
        while due and due[0].began <= step.end:
            run = due.popleft()
            shown[run.lane] = run
        shown = {
            lane: run
            for lane, run in shown.items()
            if step.end <= run.ended or (run.is_lost and not _is_up(run.node, state))
        }
        tasks: list[TaskRow] = [
            {"name": name(lane), "node": run.node, "lost": run.is_lost and run.ended <= step.end}
            for lane, run in shown.items()
        ]
        yield state | {"tasks": tasks}


def _is_up(name: str, state: State) -> bool:
    node = state["nodes"].get(name)
    return node is not None and node["status"] == "up" and not node.get("killed") and not node.get("unheard")
