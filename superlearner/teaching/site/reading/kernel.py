"""An IPython extension for the kernel that records a lesson: it makes outputs that are of use without Python.

It changes superlearner's own classes, so it is loaded only into a kernel that does nothing else.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from IPython import get_ipython
from IPython.display import display

from superlearner.teaching import questions
from superlearner.teaching.drill.panel import DrillPanel
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.questions import exercises, predictions, results
from superlearner.teaching.site.reading.outputs import CHART, INTERACTIVE
from superlearner.teaching.ui.course_map import CourseMap
from superlearner.teaching.ui.feedback import Shown
from superlearner.teaching.ui.quiz import Quiz
from superlearner.testing.virtual import browser
from superlearner.views.charts.chart import Chart
from superlearner.views.debugger.widget import DebuggerWidget
from superlearner.views.panels.panel import Panel
from superlearner.views.panels.series import SeriesPanel
from superlearner.views.panels.sweep import NOT_REAL, Sweep


def load_ipython_extension(_shell: Any) -> None:
    """Replace what needs a learner."""
    use = exercises.use
    debugger_bundle = DebuggerWidget._repr_mimebundle_

    def use_worked_solution(context: Any, about: str, _given: Any = None) -> Any:
        return use(context, about)

    def debugger_with_steps(debugger: Any, **options: Any) -> dict[str, Any]:
        has_steps = len(debugger._trace.frames) > 1  # noqa: SLF001
        return debugger_bundle(debugger, **options) if has_steps else _interactive(debugger)

    replacements = [
        (browser, "_NOTICE", ""),  # the page has its own
        (questions, "REAL_ONLY", {}),
        (exercises, "use", use_worked_solution),
        (exercises, "own_solution", lambda *_: None),
        (DrillPanel, "show", _show_played_drill),
        (exercises, "check", partial(exercises.check, show=_failing_run)),
        (predictions, "conclude", _no_verdict),
        (Panel, "show", _show_panel),
        (LivePanel, "show", _show_panel),
        (SeriesPanel, "_ipython_display_", _show_live_chart),
        (Chart, "_repr_mimebundle_", _chart_bundle),
        (DebuggerWidget, "_repr_mimebundle_", debugger_with_steps),
        (Quiz, "_repr_mimebundle_", _interactive),
        (CourseMap, "_repr_mimebundle_", _interactive),
    ]
    for owner, name, replacement in replacements:
        setattr(owner, name, replacement)


def _no_verdict(*_: Any) -> Shown:
    """Nobody has predicted anything; the page has the answer with its question."""
    return Shown("", "")


def _failing_run(context: Any, verdict: Any, exercise: Any, notes: list[str | None], *, real: bool) -> Shown:
    """Show a verdict with its run, but without the notes about commands that a reader cannot type."""
    return results.show(
        context, verdict, exercise, [note for note in notes if note == results.REPLAY], real=real
    )


def _interactive(_subject: Any, **_: Any) -> dict[str, Any]:
    return {INTERACTIVE: {}, "text/plain": ""}


def _chart_bundle(chart: Chart, title: str = "", **_: Any) -> dict[str, Any]:
    data = {"templates": chart.templates, "content": chart.content, "note": chart.note, "title": title}
    return {CHART: data, "text/plain": chart.text()}


def _show_live_chart(panel: SeriesPanel) -> None:
    """Show a live chart as it is after the next cell: it opens before there is anything to see."""
    panel._window = None  # noqa: SLF001 - as for a recorded run, the time axis fits the data
    _show_later(lambda: _chart_bundle(panel._current()), cells=2)  # noqa: SLF001


def _show_panel(panel: Panel) -> Panel:
    """Show a sweep as it is after its cell and *Run all*, unless it measures what is not simulated."""

    def measured(sweep: Sweep) -> dict[str, Any]:
        sweep.run_all()
        return _chart_bundle(sweep.chart, sweep.title)

    if isinstance(panel, Sweep) and not panel.title.endswith(NOT_REAL):
        _show_later(lambda: measured(panel), cells=1)
    else:
        display(_interactive(panel), raw=True)
    panel._shown = True  # noqa: SLF001
    return panel


def _show_played_drill(panel: DrillPanel) -> DrillPanel:
    """Show the chart of a drill whose solution has been played; a drill without goals is only interactive."""
    with panel:
        if panel.drill.goals:
            chart = Chart([panel.play().whole_plot()], height=300)
            display(_chart_bundle(chart), raw=True)
            chart.close()
        else:
            display(_interactive(panel), raw=True)
    return panel


def _show_later(bundle: Callable[[], dict[str, Any]], cells: int) -> None:
    """Reserve an output, and fill it when this many cells have ended, counting the running one."""
    events = get_ipython().events
    output = display(_interactive(None), raw=True, display_id=True)

    def cell_ended(_result: Any) -> None:
        nonlocal cells
        cells -= 1
        if not cells:
            events.unregister("post_run_cell", cell_ended)
            output.update(bundle(), raw=True)

    events.register("post_run_cell", cell_ended)
