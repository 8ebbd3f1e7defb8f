"""The replays of a lesson: of a running experiment, and of a finished run at the step that decided its verdict."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf, nextafter
from typing import Any, cast

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Evidence, Observation, RecordedRun, Verdict, known_at
from superlearner.teaching.grading.kernel_history import Replayable
from superlearner.teaching.grading.recorder import MAIN
from superlearner.teaching.grading.verdicts import CRASHED
from superlearner.teaching.ui.feedback import still_image
from superlearner.views.debugger import text as protocol_text
from superlearner.views.debugger.controls import CheckControls
from superlearner.views.debugger.payloads import VerdictView
from superlearner.views.debugger.saved import saved
from superlearner.views.display import current_cell
from superlearner.views.replay import saved as saved_replay
from superlearner.views.replay.live import replay_widget
from superlearner.views.replay.payloads import ReplayView
from superlearner.views.replay.storyboard import Storyboard, transcript
from superlearner.views.stage.payloads import StateExtras

#: The widget in each cell's output, by cell and purpose. Running the cell again closes it.
_widgets: dict[tuple[str | None, str], Any] = {}


@immutable
class Replay:
    """A recorded run of sandboxes."""

    #: Returns the view of a `ReplayWidget`, opened at the step that decided the verdict.
    view: Callable[[], ReplayView]

    def drawn(self) -> tuple[str, Any | None]:
        """Return HTML for pages without widgets, and the widget."""
        view = self.view()
        return saved_replay.saved(view, still_image(view)), replay_widget(view)

    def text(self) -> str:
        """Return all steps as text."""
        return transcript(self.view())


@immutable
class ChartReplay:
    """A run as charts. Without widgets, the steps of its `Trace` say the same."""

    plots: Sequence[Any]

    def drawn(self) -> tuple[str, Any | None]:
        """Return no HTML, and the chart."""
        from superlearner.views.charts.chart import Chart

        try:
            return "", Chart(self.plots)
        except Unsupported:
            return "", None

    def text(self) -> str:
        """Return the charts as text."""
        return "\n".join(plot.text() for plot in self.plots)


@immutable
class ProtocolReplay:
    """A run of a `superlearner.testing.Network`."""

    run: Any

    def drawn(self) -> tuple[str, Any | None]:
        """Return HTML for pages without widgets, and a debugger on a copy of the run."""
        try:
            from superlearner.views.debugger.widget import DebuggerWidget
        except ImportError:
            return saved(self.run.trace), None
        return saved(self.run.trace), DebuggerWidget(self.run.branch())

    def judged(self, verdict: VerdictView, hint: Callable[[], list[tuple[str, str]]] | None) -> Any | None:
        """Return the card of a failed check with a debugger on a copy of the run; None without widgets."""
        try:
            from superlearner.views.debugger.widget import DebuggerWidget
        except ImportError:
            return None
        run = self.run.branch()
        return DebuggerWidget(run, CheckControls(run, hint) if hint else None, verdict=verdict)

    def text(self) -> str:
        """Return all steps as text."""
        return protocol_text.transcript(self.run.trace)


def replay_of(
    seen: Observation,
    verdict: Verdict,
    *,
    checked: bool = True,
    marks: Any = None,
    layers: Sequence[str] | None = None,
    seats: bool = True,
) -> Replayable | None:
    """Return what shows the moment that decided the verdict of a check, or else of an experiment with its `marks`."""
    for trace in verdict.traces:
        if trace.run is not None:
            return ProtocolReplay(trace.run)
        if isinstance(trace.visual, dict):
            return Replay(cast("ReplayView", trace.visual).copy)
        if trace.visual is not None:
            with suppress(ImportError):  # charts are optional
                return ChartReplay(trace.visual())
            return None
    run = seen.run
    if run is None or not verdict.evidence:
        return None
    failed = checked and verdict.outcome in ("wrong", "crashed")
    headline = (verdict.message.removeprefix(CRASHED) or CRASHED).partition(". ")[0].strip() if failed else ""
    caller = "the check" if checked else "your cell"

    def view() -> ReplayView:
        if failed:
            made = _failed_case(run, verdict.evidence, layers)
        else:
            made = _at_rest(storyboard(run, caller, layers, seats=seats), verdict.evidence, felt=not checked)
        made["predicted"] = {MAIN: marks} if marks else {}
        made["violation"] = headline
        return made

    return Replay(view)


def _at_rest(board: Storyboard, evidence: Evidence, *, felt: bool) -> ReplayView:
    """Return the view that opens at the last piece of evidence, with the others in view."""
    return board.view(evidence[-1] if evidence else None, causes=evidence, felt=felt)


def _failed_case(run: RecordedRun, evidence: Evidence, layers: Sequence[str] | None) -> ReplayView:
    """Return the view of the case that the evidence ends in, without the probes that it does not cite."""
    if (case := _sandbox_of(evidence[-1], run)) in run.cases:
        evidence = [one for one in evidence if _sandbox_of(one, run) == case]
        run = replace(run, id=f"{run.id}-{case}")
    elif (began := _start_of_cases(run)) > known_at(evidence):
        run = replace(run, until=min(run.until, nextafter(began, -inf)))
    cited = {one.number for one in evidence if isinstance(one, Operation)}
    probes = {id for id, number in run.probes.items() if number not in cited}
    return storyboard(run, "the check", layers).view(evidence[-1], cited=evidence, omit=probes)


def _start_of_cases(run: RecordedRun) -> float:
    ids = {f"{run.id}-{case}" for case in run.cases}
    events = (one for one in run.recording.events if isinstance(one, Event) and one.sandbox in ids)
    return min((one.at for one in events), default=inf)


def _sandbox_of(step: Event | Operation, run: RecordedRun) -> str:
    if isinstance(step, Operation):
        return step.subject.rpartition("/")[0]
    # A finder may have removed the name from its copy of the event.
    ids = (one.sandbox for one in run.recording.events if isinstance(one, Event) and one.seq == step.seq)
    return next(filter(None, ids), "").removeprefix(f"{run.id}-")


def storyboard(
    run: RecordedRun, caller: str, layers: Sequence[str] | None = None, *, seats: bool = True
) -> Storyboard:
    """Return the storyboard of a run's own sandboxes."""
    stage: StateExtras = {"notes": dict(run.notes)}
    if layers is not None:
        stage["layers"] = list(layers)
    return Storyboard(
        run.recording,
        prefix=run.id,
        caller=caller,
        until=run.until,
        stage=stage,
        seats=seats,
        groups=run.groups,
    )


def replace_widget(purpose: str, widget: Any | None) -> Any | None:
    """Close the widget that the running cell last showed for this purpose; remember and return the new one."""
    key = (current_cell()[0], purpose)
    _close(_widgets.get(key))
    _widgets[key] = widget
    if widget is not None:
        from superlearner.views.live.page_messages import isolate

        isolate(widget)
    return widget


def _close(widget: Any | None) -> None:
    if widget is not None:
        for part in (
            *getattr(widget, "children", ()),
            getattr(widget, "layout", None),
            getattr(widget, "style", None),
        ):
            _close(part)
        widget.close()
