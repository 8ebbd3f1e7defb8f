"""With a syllabus, the Course panel, Continue, Next lesson, the course map and the site follow its weeks."""

import html
import json
import os
import re
import shutil

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner.cli import course_outline
from superlearner.cli.app import main
from superlearner.teaching import Progress
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.syllabus_check import check_syllabus
from superlearner.teaching.definition.lesson import all_lessons, find_lesson
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from superlearner.teaching.definition.syllabus_file import installed_path, parse
from superlearner.teaching.site.build import build_site
from superlearner.teaching.site.outline import outline
from superlearner.teaching.site.weekly_outline import by_week
from superlearner.teaching.site.welcome import welcome_page
from superlearner.teaching.ui.ending import show_ending
from tests.support.pace import scaled
from tests.support.teaching.course_lab import running_lab
from tests.support.views import lab
from tests.support.views.accessibility import violations
from tests.support.views.static import served

FIRST, SECOND, THIRD = "01_a_process_that_dies", "02_someone_is_watching", "03_back_to_life"
NOTEBOOKS = ("00_start_here", FIRST, SECOND, THIRD, "museum")
SYLLABUS = """\
weeks:
  - title: "Week 1: <b>Crashes</b>"
    date: 2099-02-01
    lessons: [quiz_before_part_1, 1, 50_full_queues, 3]
    note: Bring <i>a laptop</i>.
  - title: Lab
    lessons: []
  - title: Lab
    lessons: [3, museum]
"""


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Return a server's root, whose folder ``notebooks`` has a few lessons."""
    (tmp_path / "notebooks").mkdir()
    for name in NOTEBOOKS:
        shutil.copy(lab.ROOT / "notebooks" / f"{name}.ipynb", tmp_path / "notebooks")
    monkeypatch.chdir(tmp_path / "notebooks")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", "notebooks")
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / ".data/progress.json"))
    return tmp_path


def install(text: str = SYLLABUS) -> None:
    installed_path().parent.mkdir(exist_ok=True)
    installed_path().write_text(text, "utf-8")


def add_own_lesson(home) -> None:
    folder = create_lesson("Full queues", home / ".teacher")
    result = CliRunner().invoke(main, ["lessons", "add", str(folder), "--into", str(home / "notebooks")])
    assert result.exit_code == 0, result.output


def ending(name: str) -> str:
    return show_ending(find_lesson(name), {}, {}, Progress()).text


def finish(name: str) -> None:
    for id in find_lesson(name).questions():
        Progress().checked(name, id, "passed")


def test_the_outline_has_the_weeks_and_counts_only_their_lessons():
    course = outline([find_lesson(name) for name in NOTEBOOKS], simulated=True)
    assert by_week(course, None) == course
    parts = by_week(course, parse(SYLLABUS.encode(), ""))["parts"]
    assert [[(one["name"], one["role"]) for one in part["notebooks"]] for part in parts] == [
        [
            ("00_start_here", "tour"),
            ("quiz_before_part_1", "quiz"),
            (FIRST, "lesson"),
            ("50_full_queues", "missing"),
            (THIRD, "lesson"),
        ],
        [],
        [(THIRD, "lesson"), ("museum", "lesson")],
        [(SECOND, "extra"), ("quiz_after_part_1", "quiz")],
    ]


def test_a_week_has_only_the_puzzles_that_it_sets():
    course = outline([find_lesson("break_it")], simulated=True)
    weeks = by_week(course, parse((lab.ROOT / "docs/syllabi/term.yaml").read_bytes(), ""))["parts"]
    first, last = (one for week in weeks for one in week["notebooks"] if one["name"] == "break_it")
    puzzles = list(find_lesson("break_it").questions())
    for entry, ids in [(first, puzzles[:5]), (last, puzzles[5:])]:
        assert [id for step in entry["steps"] for id in step["required"] | step["optional"]] == ids
    assert last["title"].endswith(" (6 to 10)")


def test_next_lesson_follows_the_syllabus_and_names_a_lesson_that_is_not_added(home):
    install()
    assert f"({FIRST}.ipynb)" in ending("00")
    assert "Next in your syllabus: Full queues (not added yet)." in ending(FIRST)
    assert f"({THIRD}.ipynb)" in ending(FIRST)
    assert "(museum.ipynb)" in ending(THIRD)
    assert "It is the last one." in ending("museum")
    assert "(05_storm_and_alarm.ipynb)" in ending("04")
    add_own_lesson(home)
    assert "not added" not in ending(FIRST)
    assert "Next lesson: Full queues (50_full_queues.ipynb)" in ending(FIRST)
    assert f"({THIRD}.ipynb)" in ending("50")


@pytest.mark.slow
def test_the_course_map_has_the_weeks_and_exports_the_same_rows():
    questions = [(row.lesson, row.question) for row in sl.progress().rows()]
    install()
    course_map = sl.progress()
    weeks, _, others = repr(course_map).partition("Other lessons")
    assert weeks.startswith("Week 1: <b>Crashes</b> · 1 Feb 2099\nBring <i>a laptop</i>.\n")
    assert re.findall(r"^· (\d\d)|(Full queues \(not added yet\))", weeks, re.MULTILINE) == [
        ("01", ""),
        ("", "Full queues (not added yet)"),
        ("03", ""),
        ("03", ""),
    ]
    assert "· 02" in others
    shown, _, closed = course_map._repr_html_().partition("<details><summary>Other lessons")
    assert f"{SECOND}.ipynb" in closed
    assert not re.search(f"<b>|<i>|{SECOND}", shown)
    assert [(row.lesson, row.question) for row in course_map.rows()] == questions


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["weeks: [", None])
@pytest.mark.full_after(1)
def test_a_broken_syllabus_leaves_the_whole_course_with_a_notice(home, damage):
    course = course_outline.cached_outline(home / "notebooks")
    course_map = repr(sl.progress())
    if damage:
        install(damage)
    else:
        installed_path().mkdir()
    broken = course_outline.cached_outline(home / "notebooks")
    notice = broken.pop("notice")
    assert broken == course
    assert notice.startswith("Your syllabus cannot be read")
    assert repr(sl.progress()) == f"{notice}\n\n{course_map}"
    assert f"({SECOND}.ipynb)" in ending(FIRST)


def test_the_landing_page_lists_the_weeks():
    lessons = [lesson for lesson in all_lessons() if lesson.name in NOTEBOOKS]
    weeks, _, closed = welcome_page(lessons, syllabus=parse(SYLLABUS.encode(), "")).partition("Other lessons")
    assert re.findall(r'<li data-lesson="(\w+)"', weeks) == ["00_start_here", FIRST, THIRD, THIRD, "museum"]
    assert re.findall(r'<li data-lesson="(\w+)"', closed) == [SECOND]
    for text in ("&lt;b&gt;Crashes", "1 Feb 2099", "Bring &lt;i&gt;", "not added yet"):
        assert text in weeks


def test_the_landing_page_has_only_the_puzzles_that_a_week_sets():
    lesson = find_lesson("break_it")
    page = welcome_page([lesson], syllabus=parse((lab.ROOT / "docs/syllabi/term.yaml").read_bytes(), ""))
    rows = re.findall(r'<li data-lesson="break_it" data-steps="(.*?)">(.*?)</li>', page)
    puzzles = list(lesson.questions())
    assert [list(json.loads(html.unescape(steps))) for steps, _ in rows] == [puzzles[:5], puzzles[5:]]
    for (_, row), numbers in zip(rows, ("1 to 5", "6 to 10"), strict=True):
        assert f">{lesson.title} ({numbers})<" in row
        assert " min" not in row


def test_a_site_is_not_built_with_a_mistaken_syllabus(home):
    (home / "term.yaml").write_text(SYLLABUS.replace("museum", "musem"), "utf-8")
    result = CliRunner().invoke(main, ["lessons", "site", "site", "--syllabus", str(home / "term.yaml")])
    assert result.exit_code == 1
    assert "term.yaml:9: there is no lesson 'musem'" in result.stderr
    assert not (home / "notebooks/site").exists()


def in_browser(test):
    for mark in lab.marks():
        test = mark(test)
    return test


@in_browser
@pytest.mark.full
def test_the_panel_and_continue_follow_the_syllabus(home):
    install()
    finish(FIRST)
    with lab.jupyterlab(home) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        page.goto(f"{url}/lab?token={lab.TOKEN}")
        panel = page.get_by_role("region", name="Course", exact=True)
        panel.get_by_role("button", name=re.compile("Continue · lesson 3")).wait_for()
        assert panel.locator("details").evaluate_all("all => all.map(one => one.open)") == [
            True,
            False,
            False,
            False,
        ]
        for text in (
            "1 of 3 lessons done",
            "Week 1 · 1 Feb 2099",
            "<b>Crashes</b>",
            "Bring <i>a laptop</i>.",
        ):
            assert text in panel.inner_text()
        assert "Full queues is in your syllabus, but has not been added yet." in panel.inner_text()
        assert panel.get_by_role("button", name="50. Full queues, not added yet").is_disabled()
        assert violations(page, ".sl-course") == []

        # A shared lesson stays in the week from which it was opened.
        later_week = panel.locator("details").nth(2)
        later_week.locator("summary").click()
        later_week.get_by_role("button", name=re.compile("3. Back to life")).click()
        later_week.locator(".sl-course-current").wait_for()
        assert panel.locator(".sl-course-current").count() == 1

        panel.get_by_text("Other lessons").click()
        panel.get_by_role("button", name=re.compile("2. Someone is watching")).click()
        page.get_by_role("tab", name=f"{SECOND}.ipynb").wait_for()

        add_own_lesson(home)
        panel.locator("summary").first.click()
        panel.get_by_role("button", name=re.compile("1. A process that dies")).click()
        panel.get_by_role("button", name=re.compile("(Continue|Start) · lesson 50")).click()
        page.get_by_role("tab", name="50_full_queues.ipynb").wait_for()
        assert "not been added" not in panel.inner_text()

        install("weeks: [")
        page.evaluate("dispatchEvent(new Event('focus'))")
        panel.get_by_text("Your syllabus cannot be read").wait_for()
        assert "Part one" in panel.inner_text()


@in_browser
@pytest.mark.full
@pytest.mark.timeout(900)
def test_a_site_follows_its_syllabus_in_the_panel_and_in_python(home):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    (home / "term.yaml").write_text(SYLLABUS, "utf-8")
    lessons = [find_lesson(name) for name in NOTEBOOKS]
    build_site(home / "site", lessons, record=False, syllabus=check_syllabus(home / "term.yaml", lessons))
    with served(home) as server, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(120_000))
        page.goto(f"http://127.0.0.1:{server.server_port}/site/#syllabus")
        page.get_by_role("heading", name="Week 1").wait_for()
        page.get_by_role("link", name="Notebook: A process that dies").click()
        panel = page.get_by_role("region", name="Course", exact=True)
        panel.get_by_role("button", name="50. Full queues, not added yet").wait_for()
        page.locator(".jp-CodeCell .cm-content").first.click()
        page.keyboard.press("Control+a")
        page.keyboard.insert_text("import superlearner as sl; sl.progress()")
        page.keyboard.press("Control+Enter")
        page.locator(".jp-OutputArea").get_by_text("Full queues (not added yet)").wait_for()


@in_browser
@pytest.mark.full
@pytest.mark.skipif(os.name == "nt", reason="it types into a POSIX shell")
def test_the_panel_follows_a_syllabus_from_the_labs_terminal_and_its_weeks_puzzles(home, monkeypatch):
    monkeypatch.setenv("PATH", os.defpath)  # as if the environment had not been activated
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv(PROGRESS_VARIABLE, str(home / "progress.json"))
    for name in (FIRST, SECOND, THIRD):
        finish(name)
    for id in list(find_lesson("break_it").questions())[:5]:
        Progress().checked("break_it", id, "passed")
    syllabus = (lab.ROOT / "docs/syllabi/term.yaml").read_text("utf-8")
    (home / "term.yaml").write_text(syllabus.replace("Restart strategies and limits", "iOS lab"), "utf-8")

    with running_lab(home) as (url, _), lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(90_000))
        page.goto(url)
        panel = page.get_by_role("region", name="Course", exact=True)
        panel.get_by_text("Break it and fix it").wait_for()
        page.evaluate("jupyterapp.commands.execute('terminal:create-new').then(() => {})")
        page.locator(".jp-Terminal .xterm").click()
        page.keyboard.type("superlearner lessons add ~/term.yaml\n")
        first, second = (panel.locator("summary").nth(place) for place in (0, 1))
        first.get_by_text("4 of 4").wait_for()
        assert "iOS lab" in second.inner_text()
        panel.get_by_role("button", name="Continue · lesson 4").wait_for()
