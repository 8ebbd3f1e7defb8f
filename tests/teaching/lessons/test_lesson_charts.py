"""Every lesson of part one has a question about a Bokeh chart: that of its sweep, or else that of its drill."""

from pathlib import Path
from types import SimpleNamespace

import bokeh.models
import ipywidgets
import pytest

from superlearner.teaching import ChartQuestion, Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.questions import NoQuestion
from superlearner.teaching.ui.course_map import CourseMap
from tests.support.teaching.lesson_kit import cells_of

LESSONS = [
    lesson for lesson in find_lessons(Path(__file__).parents[3] / "lessons") if "01" < lesson.name < "13"
]
WITH_SWEEP = [lesson for lesson in LESSONS if "sweep(" in lesson.text()]
SLIDERS = (ipywidgets.IntSlider, ipywidgets.FloatSlider, ipywidgets.SelectionSlider)


def open_panel(lesson):
    """Run the learner's chart cell, with the definitions above it."""
    exercise = next(cell.exercise for cell in lesson.cells() if cell.exercise)
    names = run_source(standalone(lesson, exercise), f"<{lesson.name}>")
    names["q"] = Questions(lesson, Progress())
    names["cluster"] = SimpleNamespace(real=True)  # each point starts its own
    [source] = [cell for cell in cells_of(lesson, solution=False) if "sweep(" in cell]
    exec(source, names)
    return names["panel"]


def plotted(panel) -> set:
    panel.wait()
    assert panel.error is None
    figures = panel.chart.figures
    assert all(isinstance(figure, bokeh.models.Plot) for figure in figures)
    return {key for figure in figures for key in figure.select_one({"name": "points"}).data["key"]}


@pytest.mark.parametrize("lesson", WITH_SWEEP, ids=lambda lesson: lesson.name)
@pytest.mark.slow
@pytest.mark.full_after(1)
def test_each_slider_changes_the_result_and_adds_it_to_a_bokeh_chart(lesson):
    with open_panel(lesson) as panel:
        sliders = [control for control in panel.controls.values() if isinstance(control, SLIDERS)]
        assert sliders
        for slider in sliders:
            before, result = plotted(panel), panel.points[-1].metrics
            for value in getattr(slider, "options", None) or (slider.max, slider.min):
                slider.value = value
                panel.wait()
            assert plotted(panel) > before
            assert any(point.metrics != result for point in panel.points[len(before) :]), slider.description


@pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)
def test_a_lesson_asks_about_its_chart_and_proves_the_answer(lesson):
    [question] = [one for one in lesson.questions().values() if isinstance(one, ChartQuestion)]
    cells = cells_of(lesson, solution=True)
    at = cells.index(f'q.ask("{question.id}")')
    if lesson not in WITH_SWEEP:  # the drill's goals are the proof, and have their own tests
        assert cells[at - 1].startswith("q.drill(")
        return
    assert "def run(cluster" in cells[at - 1]
    assert "sweep(" in cells[at - 1]
    assert f'q.ask("{question.id}", "{question.right}")' in cells[at + 1]


def test_a_chart_question_gives_feedback_and_records_the_first_answer():
    q = Questions(LESSONS[0], Progress())
    assert "is not one of the choices" in q.ask("radius", "nod").text
    assert "Not quite" in q.ask("radius", "program").text
    _, radios, status = q.ask("radius").widget.children[0].children
    radios.label = "A killed node."
    assert "Right. At six sandboxes" in status.value
    entry = Progress().entry(q.lesson.name, "radius")
    assert (entry.outcome, entry.mistake, entry.tries) == ("passed", "program", 2)
    with pytest.raises(NoQuestion, match="not a question about a chart"):
        q.ask("counter")


def test_wrong_answer_about_a_chart_is_marked():
    q = Questions(LESSONS[0], Progress())
    question = q.lesson.questions()["radius"]
    _, radios, status = q.ask("radius").widget.children[0].children
    radios.label = question.choices["program"]
    assert "Not quite." in status.value
    [line] = [line for line in q.progress().text.splitlines() if question.question in line]
    assert "wrong" in line
    assert "remembered" not in line


def test_a_lesson_completed_without_its_chart_stays_completed():
    lesson, progress = LESSONS[0], Progress()
    for id in lesson.questions().keys() - {"radius"}:
        progress.checked(lesson.name, id, "passed")
    assert repr(CourseMap([lesson], progress)).startswith("✓")
    shown = Questions(lesson, progress).progress().text
    assert "6 of 6 done" in shown
    assert "optional: Each of the six halls" in shown
    progress.checked(lesson.name, "radius", "passed")
    shown = Questions(lesson, progress).progress().text
    assert "6 of 6 done" in shown
    assert "optional, done (passed): Each of the six halls" in shown
