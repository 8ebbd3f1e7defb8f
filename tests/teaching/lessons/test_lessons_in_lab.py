"""`superlearner lab` on a real cluster and on a simulated one, played with Shift + Enter in a laptop's browser window.

With ``--basetemp DIR``, screenshots of each experiment and chart stay in that directory.
"""

import json
import os
import re

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.notebook import render
from tests.support.pace import scaled
from tests.support.teaching.course_lab import IN_VIEW, running_lab, wait_until_in_view
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

#: For each experiment, the failure that the learner must see without scrolling or clicking.
FAILURES = {
    "01": {
        "process": "counter is killed",
        "program": "SIGKILL",
        "node": r"Node \w+ is sent SIGKILL|declares \w+ lost",
    },
    "05": {"beside": "gives up|gave up", "patience": "gives up|gave up", "alarm": "Alert"},
    "06": {"next": "SIGKILL", "lost": "never reaches|NoConnection", "twice": "SIGKILL"},
    "10": {
        "short": "freezes|no heartbeats",
        "long": "freezes|no heartbeats",
        "late": "freezes|no heartbeats",
    },
}
NOTEBOOK = "jupyterapp.shell.currentWidget.content"
#: Collects each sentence that a cell's stage shows while the whole stage is in view, and whether it was live.
WATCH = f"""cell => {{
    window.seen = {{}};
    clearInterval(window.watching);
    window.watching = setInterval(() => {{
        const stage = cell.querySelector(".sl-replay");
        if (stage && ({IN_VIEW})(stage)) seen[stage.querySelector(".sentence").textContent] ??= stage.dataset.mode;
    }}, 20);
}}"""
#: For each plot in a cell, the y values that BokehJS draws, by the key of their point.
PLOTTED = """cell => [...cell.querySelectorAll(".sl-plot")].map(plot => {
    const points = {}, data = plot.bokeh?.model.document.get_model_by_name("points").data;
    data?.key.forEach((key, row) => key && (points[key] ??= []).push(data.y[row]));
    return points;
})"""
#: The plots are filled one after another, so a new point is complete only when all of them have it.
NEW_POINT = f"""([cell, known]) => {{
    const plots = ({PLOTTED})(cell);
    const key = Object.keys(plots[0] ?? {{}}).find(key => !known.includes(key));
    return key && plots.every(plot => key in plot) && [key, plots.map(plot => plot[key])];
}}"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The URL that `superlearner lab` prints, and the new folder with its copies of the notebooks."""
    with running_lab(tmp_path_factory.mktemp("lab")) as found:
        yield found


@pytest.fixture
def page():
    with lab.browser_page(1366, 850) as page:
        page.set_default_timeout(scaled(60_000))
        yield page
        page.evaluate("window.jupyterapp?.serviceManager.sessions.shutdownAll()")


def play(page, url: str, name: str):
    """Open a notebook and press Shift + Enter on each cell; yield each code cell and its source once it has run."""
    page.goto(f"{url.replace('00_start_here', name)}&reset")
    lab.wait_for_kernel(page, 60_000)
    page.locator(".jp-Notebook h1").click()
    for index in range(page.evaluate(f"{NOTEBOOK}.widgets.length")):
        widget = f"{NOTEBOOK}.widgets[{index}]"
        content = page.evaluate(f"{widget}.model.toJSON()")
        page.evaluate(f"{NOTEBOOK}.activeCellIndex = {index}; {widget}.node.dataset.index = {index}")
        cell = page.locator(f'.jp-Cell[data-index="{index}"]')
        cell.evaluate(WATCH)
        cell.press("Shift+Enter")
        if content["cell_type"] == "code":
            page.wait_for_function(f"{widget}.model.executionCount")
            outputs = page.evaluate(f"{widget}.model.outputs.toJSON()")
            assert not [
                one for one in outputs if one["output_type"] == "error" or one.get("name") == "stderr"
            ]
            yield cell, content["source"]


def use_sliders(cell) -> None:
    """Wait for the curve with which a sweep opens; then move each slider, which must select another point."""
    filled = f"cell => ({PLOTTED})(cell).some(plot => Object.keys(plot).length >= 4)"
    cell.page.wait_for_function(filled, arg=cell.element_handle())
    status = cell.locator(".sl-row [role=status]", has_text="(simulated):")
    sliders = cell.get_by_role("slider").all()
    assert sliders
    for slider in sliders:
        previous = status.inner_text()
        slider.press("End")
        status.filter(has_not_text=previous).wait_for()


@pytest.mark.parametrize("number", FAILURES)
def test_failures_are_visible_and_sliders_drive_the_chart(number, served, page, tmp_path):
    (url, folder), lesson = served, find_lesson(number, lab.ROOT)
    questions, played = lesson.questions(), []
    for cell, source in play(page, url, lesson.name):
        match re.findall(r'q\.(predict|experiment|ask)\("(\w+)"', source):
            case [("predict", id)]:
                cell.get_by_role("radio", name=questions[id].choices[lesson.usual_choice(id)]).click()
                cell.get_by_text("You predict:").wait_for()
            case [("experiment", id)]:
                cell.locator('.sl-replay[data-mode="pause"]').wait_for()
                page.screenshot(path=tmp_path / f"{id}.png")
                seen = page.evaluate("seen")
                modes = [mode for sentence, mode in seen.items() if re.search(FAILURES[number][id], sentence)]
                assert modes, seen
                if id in ("long", "late"):  # these cells block for a whole lease; the others may finish first
                    assert "live" in modes, seen
                wait_until_in_view(cell.locator(".sl-verdict"))
                wait_until_in_view(cell.locator(".sl-replay"))
                cell.locator(".sl-verdict", has_text="as predicted").wait_for()
                played.append(id)
            case [("ask", id)]:
                cell.get_by_role("radio", name=questions[id].choices[questions[id].right]).click()
                cell.get_by_text(f"Right. {questions[id].why}").wait_for()
                page.screenshot(path=tmp_path / "chart.png")
                played.append("question")
            case _ if "sweep(" in source:
                use_sliders(cell)
                played.append("sliders")
    assert played == [*FAILURES[number], "sliders", "question"]
    page.evaluate("jupyterapp.shell.currentWidget.context.save()")
    saved = (folder / f"{lesson.name}.ipynb").read_bytes()
    assert b"application/vnd.jupyter.widget-view+json" in saved
    assert len(saved) < 2_000_000


def test_the_tour_and_the_first_quiz_question_need_no_scrolling(served, page, tmp_path):
    cells = play(page, served[0], "00_start_here")
    tour, _ = next(cells)
    tour.locator(".sl-stage").get_by_text("hall", exact=True).first.wait_for()
    page.screenshot(path=tmp_path / "tour.png")
    wait_until_in_view(tour.get_by_text("one seat, one owner"))
    wait_until_in_view(tour.get_by_role("button", name="Kill its node"))

    quiz, _ = next(cells)
    quiz.get_by_text("Question 1 of 10").wait_for()
    page.screenshot(path=tmp_path / "quiz.png")
    wait_until_in_view(quiz.get_by_text("A ticket hall has sold 5 seats."))
    quiz.get_by_role("button", name="Next question").click()
    quiz.get_by_text("is linked to the hall").wait_for()
    list(cells)


def test_a_lesson_runs_on_a_simulated_cluster_without_linux(tmp_path, monkeypatch):
    lesson, judged = find_lesson("01", lab.ROOT), []
    with lab.browser_page(1366, 850) as page:
        monkeypatch.setenv("PYTHONPATH", str(lab.ROOT / "tests" / "without_linux"), os.pathsep)
        monkeypatch.setenv("DASK_SUPERLEARNER__START_METHOD", "fork")  # so that a real cluster fails
        page.set_default_timeout(scaled(60_000))
        with running_lab(tmp_path) as (url, _):
            for cell, source in play(page, url, lesson.name):
                match re.findall(r'q\.(predict|experiment)\("(\w+)"', source):
                    case [("predict", id)]:
                        choice = lesson.questions()[id].choices[lesson.usual_choice(id)]
                        cell.get_by_role("radio", name=choice).click()
                        cell.get_by_text("You predict:").wait_for()
                    case [("experiment", id)]:
                        cell.locator(".sl-verdict", has_text="as predicted").wait_for()
                        cell.locator(".sl-replay").get_by_text("replay, simulated").wait_for()
                        page.screenshot(path=tmp_path / f"{id}.png")
                        judged.append(id)
                    case _ if "sl.connect()" in source:
                        cell.get_by_text("This cluster is simulated").wait_for()
                    case _ if "sweep(" in source:
                        page.wait_for_function(NEW_POINT, arg=[cell.element_handle(), []])
                        assert not cell.get_by_role("button", name="Repeat on a real cluster").is_visible()
                        page.screenshot(path=tmp_path / "chart.png")
            tour, _ = next(play(page, url, "00_start_here"))
            tour.get_by_role("button", name="Kill its node").click()
            tour.get_by_text("Seats 1 to 10 were sold twice.").wait_for()
            page.screenshot(path=tmp_path / "tour.png")
            assert not page.evaluate("jupyterapp.commands.hasCommand('superlearner:dashboard')")
    assert judged == [*FAILURES["01"]]
    assert set(judged) <= set(
        json.loads((tmp_path / "progress.json").read_text("utf-8"))["lessons"][lesson.name]
    )


def test_a_design_problem_charts_an_attempt_and_unfolds_a_walkthrough(served, page):
    url, folder = served
    lesson = find_lesson("design_seats")
    (folder / "solved_seats.ipynb").write_text(render(lesson, solution=True), "utf-8")
    cells = play(page, url, "solved_seats")

    check = next(cell for cell, source in cells if source.startswith('q.check("budget"'))
    check.locator(".sl-plot").last.scroll_into_view_if_needed()
    page.wait_for_function(
        """cell => [...cell.querySelectorAll(".sl-plot")].at(-1)
            .bokeh?.model.document.get_model_by_name("points").data.y.includes(28)""",
        arg=check.element_handle(),
    )

    walkthrough = next(cell for cell, source in cells if source == 'q.walkthrough("b")')
    button = walkthrough.get_by_role("button", name="Show: Design B at work")
    button.wait_for()
    caption = walkthrough.get_by_text("Its row shows").locator("visible=true")
    assert caption.count() == 0
    button.press("Space")
    caption.first.wait_for()
