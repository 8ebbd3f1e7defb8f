"""Each lesson as a web page: what it shows, what it keeps back, and how it works without Python."""

import re
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.spoilers import reveals, solution_lines
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.definition.lesson_metadata import topics_and_minutes
from superlearner.teaching.site.build import write_static
from superlearner.teaching.site.reading.edition import write_edition
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.parts import Code, parts_of
from superlearner.teaching.site.reading.recording import Recorded, record_all
from superlearner.teaching.site.syllabus import facts_html
from superlearner.teaching.site.welcome import welcome_page
from superlearner.views.web.saved import embedded
from tests.support.pace import scaled
from tests.support.views.lab import browser_page, chromium
from tests.support.views.static import served

COURSE = find_lessons(Path(__file__).parents[3] / "lessons")
BY_NUMBER = {lesson.name[:2]: lesson for lesson in COURSE}
(CLASSICS,) = (lesson for lesson in COURSE if lesson.name == "classics")
#: A line of the worked solution in the template of a new lesson.
SOLVED = 'return Reply("sold out", sold)'
#: Cells to append to that template.
MORE_CELLS = (
    'print(q.solution("hall", reveal=True).text)',
    "print('<b>', 6 * 7)",
    "raise KeyError('no such hall')",
    """from superlearner.views import sweep

def squares(side):
    return {"area": side * side}

panel = sweep(squares, side=(1, 3))""",
)


def new_lesson(folder: Path, *cells: str, header: str = "") -> Lesson:
    create_lesson("Retries", folder)
    (lesson,) = find_lessons(folder / "lessons")
    (lesson.folder / "states.svg").write_text(
        '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>'
    )
    text = lesson.text().replace("# Retries", "# Retries\n\n![states](states.svg)")
    text = text.replace("---\n", f"---\n{header}", 1)
    text += "".join(f"\n```{{code-cell}} ipython3\n{cell}\n```\n" for cell in cells)
    (lesson.folder / "lesson.md").write_text(text, "utf-8")
    return lesson


def page_of(lesson: Lesson, recorded: Recorded | None = None) -> str:
    return Page(lesson, recorded or Recorded(), COURSE).markdown()


def test_an_exercise_shows_its_starter_and_a_question_folds_its_answer(tmp_path):
    page = page_of(new_lesson(tmp_path))
    assert "return Reply(..., sold)" in page
    assert SOLVED not in page
    assert "q.check" not in page
    assert "<summary>Show the answer</summary><p><b>Seat 1 again.</b>" in page


@pytest.mark.parametrize(
    "data",
    [
        {"text/plain": f"    {SOLVED}"},
        {"text/html": "<b>return</b> Reply(&quot;sold out&quot;, sold)"},
        {"text/html": embedded("run", {"code": [SOLVED]}, "a run")},
    ],
    ids=["text", "highlighted", "inside a saved run"],
)
def test_an_output_with_a_worked_solution_is_left_out(tmp_path, data):
    lesson = new_lesson(tmp_path)
    first = next(part for part in parts_of(lesson) if isinstance(part, Code))
    outputs = [{"output_type": "display_data", "data": data}, {"output_type": "stream", "text": "harmless"}]
    assert reveals(outputs, solution_lines(lesson))
    page = page_of(lesson, Recorded({first: outputs}))
    assert not reveals(page, solution_lines(lesson))
    assert "left out here, because it shows a worked solution" in page
    assert "harmless" in page


def test_a_lesson_that_needs_a_real_cluster_is_readable_but_is_not_run():
    assert record_all([BY_NUMBER["17"]], print) == {}
    page = page_of(BY_NUMBER["17"])
    assert "needs a real cluster" in page
    assert "Show the answer" in page
    assert "lab/index.html" not in page


@pytest.mark.slow
def test_walkthroughs_are_on_the_pages_without_a_recording():
    page = page_of(CLASSICS)
    assert page.count('<div class="walkthrough"><div data-sl-run=') == CLASSICS.text().count("q.walkthrough(")
    assert "q.walkthrough" not in page
    assert '<div id="walkthrough"><div data-sl-run=' in welcome_page([CLASSICS])


def test_the_explanation_of_an_experiment_is_folded_but_not_what_follows():
    page = page_of(BY_NUMBER["08"])
    folded = re.findall(r'<details class="answer result".*?</details>', page, re.DOTALL)
    assert len(folded) == 3
    assert "and then it stays there" in folded[0]
    for visible in ("You can ask it to *rebalance*", "## 3. A rule for neighbours"):
        assert visible in page
        assert visible not in "".join(folded)


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("name", ["numbers", "seats", "stream", "failover"])
def test_a_design_problem_shows_its_starter_failing(name):
    (lesson,) = (lesson for lesson in COURSE if lesson.name == f"design_{name}")
    recorded = record_all([lesson], print)[lesson.name]
    assert recorded.warnings == []
    _, after = page_of(lesson, recorded).split("in which the starter fails.")
    shown = after.partition("Solve it in the notebook")[0]
    assert "data-sl-run=" in shown
    assert ">wrong</span>" in shown
    assert "q.hint()" not in shown


@pytest.mark.slow
@pytest.mark.parametrize(("conflicts", "is_recorded"), [(1, True), (3, False)])
def test_a_kernel_whose_port_was_taken_is_started_again(tmp_path, monkeypatch, conflicts, is_recorded):
    from jupyter_client import LocalProvisioner

    launch = LocalProvisioner.launch_kernel
    taken = []

    async def launch_too_late(self, *arguments, **options):
        if len(taken) < conflicts:
            address = ("127.0.0.1", self.connection_info["shell_port"])
            taken.append(sockets.enter_context(socket.create_server(address)))
        return await launch(self, *arguments, **options)

    monkeypatch.setattr(LocalProvisioner, "launch_kernel", launch_too_late)
    lesson = new_lesson(tmp_path)
    with ExitStack() as sockets:
        recorded = record_all([lesson], print)[lesson.name]
    assert len(taken) == conflicts
    assert ["Kernel died" in warning for warning in recorded.warnings] == ([] if is_recorded else [True])
    assert any(recorded.outputs.values()) == is_recorded


def test_the_page_of_the_tour_shows_its_recording():
    assert 'real cluster</p><img src="../static/superlearner/tour_still.png' in page_of(BY_NUMBER["00"])


def test_links_to_notebooks_lead_to_pages():
    assert "](15_elect_a_leader.html)" in page_of(BY_NUMBER["01"])


def test_the_syllabus_has_topics_duration_and_prerequisites(tmp_path):
    own = new_lesson(tmp_path, header="lesson:\n  topics: [a < b, queues]\n  minutes: 150\n")
    assert re.sub(r"<.*?>", "", facts_html(own, COURSE)) == "a &lt; b, queues 2 h 30 min"
    assert "after lessons 12 and 17" in re.sub(r"<.*?>", "", facts_html(BY_NUMBER["18"], COURSE))
    assert "after" not in facts_html(BY_NUMBER["01"], COURSE)


@pytest.mark.parametrize("about", ["soon", "{minutes: soon}", "{topics: queues}", "{minutes: 0}", "["])
def test_unreadable_front_matter_is_reported_with_its_line(tmp_path, about):
    with pytest.raises(InvalidLesson, match=r"lesson\.md:2: the front matter"):
        topics_and_minutes(new_lesson(tmp_path, header=f"lesson: {about}\n"))


@pytest.mark.parametrize(
    ("line", "cause"),
    [("  minutes: 30\u200b", r"not '30\u200b'"), ("  topics: queues", "a list"), ("\tminutes: 30", r"'\t'")],
)
def test_a_message_about_front_matter_names_the_cause(tmp_path, line, cause):
    with pytest.raises(InvalidLesson, match=rf"lesson\.md:3: .*{re.escape(cause)}"):
        topics_and_minutes(new_lesson(tmp_path, header=f"lesson:\n{line}\n"))


@pytest.mark.parametrize("line", ["  minutes:\xa030", "\xa0\xa0minutes: 30\xa0", "  minutes:\t30"])
def test_pasted_spaces_in_front_matter_are_read_as_in_a_syllabus(tmp_path, line):
    lesson = new_lesson(tmp_path, header=f"lesson:\n  topics: [queues]\n{line}\n")
    assert topics_and_minutes(lesson) == (["queues"], 30)


@pytest.mark.slow
@pytest.mark.browser
@pytest.mark.timeout(600)
# Playwright closes its event loop after its own threads have ended.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_teachers_lesson_is_recorded_and_works_on_a_phone_without_python(tmp_path):
    pytest.importorskip("furo")
    if chromium() is None:
        pytest.skip("needs Chromium")
    lesson = new_lesson(tmp_path, *MORE_CELLS)
    site = tmp_path / "site"
    stages = []
    recordings = record_all([lesson], stages.append)
    assert stages == [f"Recorded {lesson.name} (1 of 1)"]
    (warning,) = recordings[lesson.name].warnings
    assert "KeyError" in warning
    assert lesson.text().splitlines()[int(warning.split(":")[1]) - 1] == MORE_CELLS[2]
    assert reveals(list(recordings[lesson.name].outputs.values()), {SOLVED})
    write_edition(site / "read", [lesson], recordings, notebook_files(lesson))
    write_static(site / "static")
    assert not any(reveals(path.read_text("utf-8"), {SOLVED}) for path in (site / "read").glob("*.html"))

    with served(site) as server, browser_page(390, 800) as page:
        root = f"http://127.0.0.1:{server.server_port}/"
        requested = []
        page.on("request", lambda request: requested.append(request.url))
        page.goto(f"{root}read/{lesson.name}.html")
        assert page.get_by_alt_text("states").evaluate("image => image.naturalWidth") == 7
        assert page.get_by_text("<b> 42").is_visible()

        why = page.get_by_text("a restarted process starts from init")
        assert not why.is_visible()
        assert not page.locator(".output", has_text="Seat 1").is_visible()
        page.get_by_role("button", name="Seat 2.").click()
        assert why.is_visible()
        assert page.get_by_text("Not quite.").is_visible()

        experiment = page.locator(".output", has_text="Seat 1")
        assert "Recorded on a simulated cluster" in experiment.text_content()
        experiment.get_by_text(re.compile(r"Step \d+ of")).wait_for()
        experiment.locator(".sl-replay").press("Home")
        experiment.get_by_role("button", name="Next").click()
        experiment.get_by_text("Step 2 of").wait_for()
        page.locator("[data-chart]").scroll_into_view_if_needed()
        page.wait_for_selector(".sl-plot[data-ready]")
        points = "plot => plot.bokeh.model.document.get_model_by_name('points').data.y"
        assert sorted(page.locator(".sl-plot").evaluate(points)) == [1, 4, 9]

        assert page.evaluate("document.documentElement.scrollWidth") <= 390
        assert sum(path.stat().st_size for path in server.loaded) < 1_000_000
        page.goto(f"{root}read/search.html?q=customer")
        page.locator("#search-results").get_by_role("link", name="Retries").wait_for()
        assert [url for url in requested if not url.startswith((root, "data:", "blob:"))] == []


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.browser
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_landing_page_autoplays_and_pages_have_figures(tmp_path):
    pytest.importorskip("furo")
    if chromium() is None:
        pytest.skip("needs Chromium")
    write_edition(tmp_path / "read", [CLASSICS], {}, notebook_files(CLASSICS))
    write_static(tmp_path / "static")
    (tmp_path / "index.html").write_text(welcome_page([CLASSICS]), "utf-8")

    with served(tmp_path) as server, browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        page.emulate_media(reduced_motion="no-preference")
        page.goto(f"http://127.0.0.1:{server.server_port}/")
        shows = "name => document.images[0].currentSrc.includes(name) && document.images[0].naturalWidth"
        page.wait_for_function(shows, arg="/tour.webp")
        page.get_by_role("button", name="Stop the recording").press("Enter")
        page.wait_for_function(shows, arg="/tour_still.png")
        page.locator("#walkthrough").evaluate("place => place.scrollIntoView()")
        page.locator("#walkthrough .sl-debugger", has_text="Step 2 of").wait_for()

        page.get_by_role("link", name=CLASSICS.title).first.click()
        walkthrough = page.locator(".walkthrough .sl-debugger").first
        walkthrough.get_by_role("button", name="Next").click()
        walkthrough.get_by_text("Step 2 of 5").wait_for()

        spoiler = page.get_by_alt_text("In the database, both are at home.")
        assert not spoiler.is_visible()
        page.get_by_text("What write skew proves").click()
        assert spoiler.is_visible()
        assert spoiler.evaluate("image => image.naturalWidth") > 0


@pytest.mark.full
@pytest.mark.browser
@pytest.mark.timeout(600)
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_lesson_is_found_by_an_abbreviation_and_printed_without_unopened_answers(tmp_path):
    pytest.importorskip("furo")
    if chromium() is None:
        pytest.skip("needs Chromium")
    lesson = BY_NUMBER["24"]
    write_edition(tmp_path / "read", [lesson], {}, notebook_files(lesson))
    write_static(tmp_path / "static")

    with served(tmp_path) as server, browser_page(1366, 650) as page:
        page.goto(f"http://127.0.0.1:{server.server_port}/read/search.html?q=2PC")
        page.locator("#search-results").get_by_role("link", name=lesson.title).click()
        page.wait_for_load_state()
        page.locator("summary:text-is('Answer')").first.click()
        page.emulate_media(media="print")
        page.evaluate("dispatchEvent(new Event('beforeprint'))")
        printed = page.locator("article section > details[open] > summary").all_inner_texts()
        assert printed == ["What happens, and why", "Answer", *["The exact requirements"] * 4]
        text = page.locator("body").inner_text()
    for unwanted in ("Skip to content", "Back to top", "All lessons", "Show the answer", "Need a plan?"):
        assert unwanted not in text


def test_a_finale_links_the_notebook_in_which_its_live_panel_runs():
    finale = page_of(BY_NUMBER["25"]).split("Finale: on the real cluster")[1].split("## In practice")[0]
    assert "Ann sells jazz" in finale
    assert 'path=25_two_clerks.ipynb">Open it in the notebook' in finale
