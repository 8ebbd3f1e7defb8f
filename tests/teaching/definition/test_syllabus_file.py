"""A syllabus as a teacher writes it: what is accepted, what is refused with its line, and the shipped examples."""

import datetime as dt
import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli.app import main
from superlearner.teaching.authoring.syllabus_check import check_syllabus
from superlearner.teaching.definition.lesson import all_lessons
from superlearner.teaching.definition.syllabus_file import SYLLABUS_LIMIT, installed, installed_path, parse

DOCS = Path(__file__).parents[3] / "docs"
SYLLABUS = """\
weeks:
  - title: Crashes
    date: 2027-02-01
    lessons: [1, 02_someone_is_watching]
    note: Bring a laptop, Zoë.
  - title: Restarts
    lessons:
      - 2
      - 3
"""


@pytest.fixture(autouse=True)
def _in_scratch_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def add(content: str | bytes, *options: str):
    Path("term.yaml").write_bytes(content if isinstance(content, bytes) else content.encode())
    return CliRunner().invoke(main, ["lessons", "add", "term.yaml", *options])


def test_a_syllabus_is_installed_and_replaced():
    assert installed() == (None, "")
    result = add(SYLLABUS)
    assert (result.exit_code, result.stderr) == (0, "")
    first, _ = installed()[0].weeks
    assert (first.title, first.date, first.note) == (
        "Crashes",
        dt.date(2027, 2, 1),
        "Bring a laptop, Zoë.",
    )
    weeks = json.loads(
        add("weeks: [{title: no, lessons: [010]}, {title: Break, lessons: []}]", "--json").stdout
    )["weeks"]
    assert [(week["title"], week["lessons"]) for week in weeks] == [("no", ["10"]), ("Break", [])]
    assert [week.title for week in installed()[0].weeks] == ["no", "Break"]


def test_quotes_keep_a_hash_and_comments_on_other_lines_are_accepted():
    text = SYLLABUS.replace("Crashes", '"Lab #2"  # ours').replace(
        "      - 3", "      # later\n      - 3  # short"
    )
    assert add(text).exit_code == 0
    assert installed()[0].weeks[0].title == "Lab #2"


def test_an_installed_syllabus_with_a_comment_after_its_title_still_opens():
    add(SYLLABUS)
    installed_path().write_text(SYLLABUS.replace("Crashes", "Crashes  # ours"), "utf-8")
    assert installed() == (parse(SYLLABUS.encode(), ""), "")


@pytest.mark.parametrize(
    ("clean", "typed"),
    [("title: C", "title:\tC"), ("a laptop", "a\tlaptop"), ("Crashes", "Crashes\t"), ("\n", "\n\t\n")],
)
def test_a_tab_that_indents_nothing_is_a_space(clean, typed):
    expected = SYLLABUS.replace(clean, typed.replace("\t", " "))
    assert parse(SYLLABUS.replace(clean, typed).encode(), "") == parse(expected.encode(), "")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_is_the_same(encoding):
    assert parse(SYLLABUS.replace("\n", "\r\n").encode(encoding), "") == parse(SYLLABUS.encode(), "")


@pytest.mark.parametrize(
    ("right", "wrong", "line", "said"),
    [
        ("weeks:", "week:", 1, "Did you mean 'weeks'?"),
        ("Crashes", "Week 1: Crashes", 2, "put quotes around"),
        ("Crashes", '"Crashes', 2, "not valid YAML"),
        ("Crashes", "#1", 2, "the title is empty"),
        ("Crashes", "Lab #2 on crashes", 2, "would drop '#2 on crashes' from this title. Put quotes around"),
        ("Bring a laptop", "#204 is our room", 5, "would drop '#204 is our room, Zoë.' from this note"),
        ("Bring a laptop", "!Important Bring a laptop", 5, "would drop '!Important'"),
        ("Crashes", "&more crashes", 2, "would drop '&more'"),
        ("Crashes", r'"Lab #2 in C:\temp"', 2, r"would drop \t from this title. Use single quotes"),
        ("Crashes", "[Crashes]", 2, "a title must be text"),
        ("2027-02-01", "01/02/2027", 3, "as in 2027-02-15"),
        ("2027-02-01", "2027-02-30", 3, "is not a date"),
        ("    date", "\tdate", 3, "Indent with spaces"),
        ("watching]", "watching", 4, "close each bracket"),
        ("watching]", "waching]", 4, "Did you mean '02_someone_is_watching'?"),
        ("[1, 02_someone_is_watching]", "1, 2", 4, "List each one"),
        ("[1, ", "[1-3, ", 4, "List each one"),
        ("[1, ", "[2, ", 4, "listed twice"),
        ("note:", "notes:", 5, "Did you mean 'note'?"),
        ("Zoë", "\x00", 5, "control character"),
        ("Restarts", r'"\U00110000"', 6, "names no character"),
        ("Restarts", r'"\UFFFFFFFF"', 6, "names no character"),
        ("  - title: Restarts", "    title: Restarts", 6, "occurs twice"),
        ("  - title: Restarts\n   ", "  -", 6, "needs `title:`"),
        ("      - 2\n      - 3\n", "", 7, "no lessons are listed"),
        ("- 3", "- 49", 9, "there is no lesson '49'"),
        (SYLLABUS, "", 1, "the file is empty"),
        (SYLLABUS, "weeks: []", 1, "must be a list"),
        (SYLLABUS, "- title: Crashes", 1, "must be a syllabus"),
        pytest.param(SYLLABUS, "[" * 5000, 1, "nested too deeply", id="deep"),
        pytest.param("Zoë", "x" * SYLLABUS_LIMIT, 1, "at most 64 KiB", id="large"),
    ],
)
def test_a_mistake_is_refused_with_its_line_and_the_earlier_syllabus_stays(right, wrong, line, said):
    installed_path().parent.mkdir(parents=True, exist_ok=True)
    installed_path().write_bytes(b"earlier")
    result = add(SYLLABUS.replace(right, wrong))
    assert result.exit_code == 1
    assert f"term.yaml:{line}: " in result.stderr
    assert said in result.stderr
    assert "was not added" in result.stderr
    assert installed_path().read_bytes() == b"earlier"


@pytest.mark.parametrize("typed", [r"'C:\temp #2'", r'"C:\\temp #2"'])
def test_single_quotes_or_a_second_backslash_keep_a_backslash(typed):
    assert add(SYLLABUS.replace("Crashes", typed)).exit_code == 0
    assert installed()[0].weeks[0].title == r"C:\temp #2"


def test_pasted_spaces_and_slashes_in_a_date_change_nothing():
    pasted = SYLLABUS.replace(" ", "\N{NO-BREAK SPACE}").replace("2027-02-01", "2027/2/1")
    assert parse(pasted.encode(), "") == parse(SYLLABUS.encode(), "")


def test_another_encoding_is_refused_with_its_line():
    assert "term.yaml:5: this is not UTF-8" in add(SYLLABUS.encode("cp1252")).stderr


@pytest.mark.parametrize(
    ("lessons", "warning"),
    [
        ("3, 1", "03_back_to_life is listed before 01_a_process_that_dies, which it builds on."),
        ("22, 21", "22_a_store_that_survives is listed before 21_replicate_a_log, which it builds on."),
        ("1, 50_queues", "lesson 50_queues has not been added yet."),
        ("1, 21, museum", None),
    ],
)
def test_a_doubtful_syllabus_is_added_with_a_warning(lessons, warning):
    result = add(f"weeks:\n- title: All\n  lessons: [{lessons}]")
    assert result.exit_code == 0
    assert result.stderr.startswith(f"term.yaml:3: warning: {warning}") if warning else not result.stderr


@pytest.mark.parametrize(
    ("listed", "sections"),
    [("break_it (2-4)", [2, 3, 4]), ("break_it(10)", [10]), ("break_it (2 \N{EN DASH} 3)", [2, 3])],
)
def test_a_week_can_set_some_sections(listed, sections):
    assert add(f"weeks: [{{title: One, lessons: [{listed}]}}]").exit_code == 0
    (one,) = installed()[0].weeks[0].lessons
    assert (one.name, list(one.sections)) == ("break_it", sections)


def test_a_section_that_does_not_exist_is_refused():
    result = add("weeks:\n- title: One\n  lessons: [break_it (6-11)]")
    assert "term.yaml:3: break_it has no section numbered 11." in result.stderr
    assert installed() == (None, "")


def test_a_shared_number_means_the_teachers_lesson():
    syllabus = parse(b"weeks: [{title: One, lessons: [13]}]", "")
    assert list(syllabus.among(["13_write_a_supervisor", "13_zebras"]).order()) == ["13_zebras"]


def plan(heading: str) -> list[list[str]]:
    """Return the rows of the first table below a heading of the teaching guide."""
    section = (DOCS / "teaching.md").read_text("utf-8").partition(f"# {heading}\n")[2].partition("\n#")[0]
    rows = [line.strip("|").split("|") for line in section.splitlines() if re.match(r"\| \d", line)]
    return [[cell.strip() for cell in row] for row in rows]


def named_in(text: str) -> set[str]:
    """Return the lessons and quizzes that a week of the guide mentions."""
    phrases = {
        "five puzzles": "break_it",
        "museum": "museum",
        "first quiz": "quiz_before_part_1",
        "final quiz": "quiz_after_part_3",
    }
    parts = {"one": 1, "two": 2, "three": 3}
    return {
        *re.findall(r"\b(\d+)\b(?! minutes)", text),
        *re.findall(r"`(\w+)`", text),
        *(name for phrase, name in phrases.items() if phrase in text),
        *(f"quiz_{when}_part_{parts[part]}" for when, part in re.findall(r"(before|after) part (\w+)", text)),
    }


@pytest.mark.parametrize(
    ("file", "heading"),
    [("term.yaml", "A plan for a term"), ("protocols.yaml", "A course on protocols alone")],
)
def test_an_example_is_the_manuals_plan(file, heading):
    checked = check_syllabus(DOCS / "syllabi" / file, all_lessons())
    assert checked.warnings == ()
    for week, (number, topics, *work, _, reading) in zip(checked.syllabus.weeks, plan(heading), strict=True):
        assert week.title == f"Week {number}: {topics}"
        assert {one.name for one in week.lessons} == named_in(" ".join(work))
        for text in (*work, reading):
            assert text.replace("`", "").lower() in week.note.lower()
