"""The pages read as a book: no runs of blank starters, no missing buttons, and charts that answer their questions."""

import base64
import gzip
import re
from pathlib import Path

import pytest

from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.definition.lesson_text import Cell
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.definition.page_markup import for_page
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.parts import Code, parts_of
from superlearner.teaching.site.reading.recording import Recorded, record_all
from superlearner.teaching.site.reading.starters import using_starters

COURSE = find_lessons(Path(__file__).parents[3] / "lessons")
BY_NUMBER = {lesson.name[:2]: lesson for lesson in COURSE}
NEEDS_A_NOTEBOOK = re.compile(
    r"\*\*(Run all|Take over|Replay|Request|Undo|Hint|Deliver|Drop|Kill)\*\*|Shift \+|slider|kernel|a new cell"
)


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        (["run = start(Hall)", "run.step()", "run = 1", "run"], [True, True, False, False]),
        (["Hall = q.use('hall', Hall)", "Hall()"], [False, False]),
        (["worked = q.use('hall', Hall)", "worked()", "Hall()"], [False, False, True]),
        (
            ["def late(): return Hall()", "late()", "Hall = q.use('hall')", "late()"],
            [False, True, False, False],
        ),
        (["class Big(Hall): pass", "Hall = q.use('hall')", "Big()"], [True, False, True]),
        (["run = Hall()", "with block:\n    run = 1\n    print(run)"], [True, False]),
        (["shop.hall = Hall", "shop.open()"], [True, True]),
        (["%time Hall()", "print('Hall', math.pi)", "not Python ("], [True, False, False]),
    ],
)
def test_cells_that_use_a_starter_are_found(cells, expected):
    exercise = Code("import math\nclass Hall: ...", Cell("code", "", ("exercise-hall",)))
    codes = [Code(source, Cell("code", source, line=line)) for line, source in enumerate(cells)]
    found = using_starters([exercise, *codes])
    assert [code in found for code in codes] == expected


@pytest.mark.slow
def test_no_experiment_or_chart_of_the_course_depends_on_a_starter():
    for lesson in COURSE:
        for code in using_starters(part for part in parts_of(lesson) if isinstance(part, Code)):
            assert not re.search(r"q\.experiment\(|sweep\(", code.source), (lesson.name, code.cell.line)


def test_no_page_of_the_course_mentions_the_controls_of_a_notebook():
    for lesson in COURSE:
        text = " ".join(for_page(cell.source) for cell in lesson.cells() if cell.kind == "markdown")
        assert not NEEDS_A_NOTEBOOK.search(" ".join(text.split())), lesson.name


def lesson_ending_in(folder, text):
    create_lesson("Retries", folder)
    (lesson,) = find_lessons(folder / "lessons")
    (lesson.folder / "lesson.md").write_text(f"{lesson.text()}\n{text}\n", "utf-8")
    return lesson


@pytest.mark.slow
def test_notebook_only_text_is_only_in_the_notebook(tmp_path):
    lesson = lesson_ending_in(tmp_path, "Look.<notebook-only> Press `Go`.</notebook-only> Think.")
    assert "Look. Press `Go`. Think." in render(lesson)
    assert "Look. Think." in Page(lesson, Recorded(), []).markdown()
    assert problems(lesson) == []


@pytest.mark.parametrize(
    "text", ["<notebook-only>a", "a</notebook-only>", "<notebook-only>" * 2 + "</notebook-only>"]
)
def test_an_unmatched_tag_is_reported_with_its_line(tmp_path, text):
    lesson = lesson_ending_in(tmp_path, text)
    (problem,) = problems(lesson)
    assert f"lesson.md:{len(lesson.text().splitlines())}: this tag is unmatched" in problem


def recorded_page(number: str) -> str:
    pytest.importorskip("nbclient")
    lesson = BY_NUMBER[number]
    recorded = record_all([lesson], print)[lesson.name]
    assert recorded.warnings == []
    return Page(lesson, recorded, COURSE).markdown()


def curve(page: str, heading: str) -> list[float]:
    """Return the values that follow a heading in the text version of the page's chart."""
    line = re.search(rf'<pre class="printed"[^<]*?{heading}\s+(.*)', page)[1]
    return [float(value) for value in re.findall(r": ([\d.]+)", line)]


@pytest.mark.full
def test_a_page_links_to_the_notebook_instead_of_running_a_starter():
    page = recorded_page("16")
    runs = [gzip.decompress(base64.b64decode(run)) for run in re.findall(r'data-sl-run="([^"]+)', page)]
    assert runs
    assert not any(b"Ellipsis" in run for run in runs)
    assert page.count("This cell runs your solution. <a href=") == 3
    assert "kernel," not in page


@pytest.mark.full
def test_the_pause_of_a_migration_is_a_labelled_real_measurement():
    page = recorded_page("09")
    pauses = curve(page, r"by state size \(MB\)")
    assert 0 < pauses[0] < pauses[2] < pauses[4]
    assert '<p class="kind">Chart</p><figure><figcaption>Measured earlier on a real cluster' in page


@pytest.mark.slow
@pytest.mark.full
def test_the_chart_of_retries_varies_the_jitter():
    page = recorded_page("05")
    assert max(curve(page, "\n  jitter = 1")) < min(curve(page, "\n  jitter = 0")) == 12


@pytest.mark.slow
@pytest.mark.full
def test_the_incident_has_the_evidence_for_its_question():
    page = recorded_page("18")
    assert re.search(r"opera +last 8", page), "the live chart has the restarts"
    assert page.count("on beta, restarts: 4, alert: flapping") == 2
