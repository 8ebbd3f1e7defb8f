"""Marking into an existing table or a roster. The checks themselves are replaced: a file states its own verdict."""

import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.marking.table_file import exclusive
from tests.support.teaching.marking_kit import grade, read_gradebook, write
from tests.support.teaching.table_kit import (
    CANVAS,
    FORMS,
    INTO_CANVAS,
    MOODLE,
    RIGHT,
    WRONG,
    column,
    edit,
    load,
    mark,
    replace_checks,
    save,
)

checked = pytest.fixture(replace_checks, autouse=True, name="checked")


# -- superlearner's own table -----------------------------------------------------------------------------------------


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("form", FORMS)
def test_late_work_keeps_the_other_rows_and_columns_of_a_resaved_table(form: tuple):
    mark({"007.py": RIGHT, "zoë.py": WRONG, "王.py": WRONG, "李.py": WRONG})
    save([["Term 1"], *(["essay (of 5)", *row] for row in load())], form)
    before = load(form)
    report = mark({"zoë.py": RIGHT, "王.py": RIGHT, "黃.py": WRONG})
    after = load(form)
    full = f"2{form[2]}5"
    assert [row[3] for row in after[2:]] == [full, full, "0", full, "0"]
    assert [row[:3] for row in after[:-1]] == [row[:3] for row in before]
    assert sum(change.endswith(": 0 -> 2.5") for change in report["changes"]) == 2
    assert load(form, "marks.backup.csv") == before


@pytest.mark.slow
@pytest.mark.parametrize("cells", [{2: "1"}, {2: "2.5", 3: "2.5"}, {3: "1"}, {2: "excused"}])
def test_an_edited_mark_is_kept_and_listed_until_it_is_cleared(cells: dict):
    mark({"ann.py": WRONG})
    edit(1, cells | {4: "Saw me on Monday."})
    edited = load()[1]
    for files in ({"ann.py": RIGHT}, {"ann.py": WRONG}, {"bob.py": RIGHT}):
        [kept] = mark(files)["kept"]
        assert kept.startswith(f"ann: {edited[2]} is kept, because you have edited it")
        assert load()[1] == edited
    edit(1, {2: ""})
    assert mark({"ann.py": RIGHT})["kept"] == []
    assert load()[1][2:5] == ["2.5", "2.5", "Saw me on Monday."]


def test_neither_an_earlier_attempt_nor_a_damaged_file_replaces_a_mark_or_its_page():
    words = ("--html", "pages")
    mark({"leeann_4711_902_work-1.py": RIGHT}, *words)
    assert "later attempt" in mark({"leeann_4711_901_work.py": WRONG}, *words)["kept"][0]
    assert "could not be graded" in mark({"leeann_4711_903_work.ipynb": "{"}, *words, exit_code=1)["kept"][0]
    assert column(2) == ["2.5"]
    assert "2.5 of 2.5 points" in Path("pages", *column(6)).read_text("utf-8")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("notes", ["{} Emailed her.", "Emailed her. {}"])
def test_outdated_notes_are_removed_and_the_teachers_are_kept(notes: str):
    mark({"leeann_4711_901_work.pdf": ""}, exit_code=1)
    edit(1, {4: notes.format(*column(4))})
    mark({"leeann_LATE_4711_902_work.py": RIGHT})
    assert column(4) == ["Emailed her. Late."]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["work.py", "Counter.py"])
def test_files_that_name_no_student_share_neither_a_row_nor_a_page(name: str):
    files = {f"ann/{name}": RIGHT, f"bob/{name}": WRONG}
    write(files)
    for file in [*files, *files]:
        grade("01", file, "--gradebook", "marks.csv", "--html", "pages")
    assert column(2) == ["1", "0"]
    assert column(6) == sorted(page.name for page in Path("pages").iterdir())


@pytest.mark.slow
def test_a_mark_that_may_be_a_namesakes_stays_in_the_notes():
    mark({"monday/ann.py": RIGHT, "monday/bob.py": RIGHT})
    tuesday = {"tuesday/ann.py": WRONG, "tuesday/cy.py": RIGHT}
    assert "If these are two people" in mark(tuesday)["said"]
    mark(tuesday)
    assert load()[1][2:5] == ["0", "0", "Earlier mark: 2.5 for download.zip/monday/ann.py."]


@pytest.mark.slow
def test_a_second_command_waits_for_the_table():
    mark({"ann.py": RIGHT}, points=1)
    write({"bob.ipynb": "{"})
    command = [sys.executable, "-m", "superlearner", "lessons", "grade", "01", "bob.ipynb"]
    with contextlib.ExitStack() as first:
        first.enter_context(exclusive(Path("both.csv").absolute(), pytest.fail))
        with subprocess.Popen([*command, "--gradebook", "both.csv"], stderr=subprocess.PIPE) as second:
            with first:
                assert second.stderr.readline().startswith(b"Waiting for another command")
                shutil.copyfile("marks.csv", "both.csv")
            second.communicate()
    assert [row[0] for row in load(name="both.csv")[1:]] == ["ann", "bob"]


@pytest.mark.slow
def test_another_lesson_replaces_the_table_after_a_private_backup():
    shutil.copytree(find_lesson("01").folder, "31_same_exercises")
    mark({"ann.py": RIGHT})
    Path("marks.csv").chmod(0o600)
    mode = Path("marks.csv").stat().st_mode
    assert "so it is replaced" in mark({"bob.py": RIGHT}, lesson="31_same_exercises")["said"]
    mark({"cy.py": RIGHT}, points=3)
    names = ("marks.backup.csv", "marks.backup_2.csv", "marks.csv")
    assert [[row[0] for row in load(name=name)[1:]] for name in names] == [["ann"], ["bob"], ["cy"]]
    assert {Path(name).stat().st_mode for name in names} == {mode}


@pytest.mark.slow
@pytest.mark.parametrize("lock", ["LibreOffice", "Windows"])
def test_a_locked_table_is_finished_without_grading_again(lock: str, checked, monkeypatch):
    def refuse(*_, **__):
        raise PermissionError(13, "Access is denied")

    mark({"ann.py": RIGHT})
    late = {"bob.py": WRONG, "cy.py": RIGHT}
    with monkeypatch.context() as patch:
        if lock == "Windows":
            patch.setattr("superlearner._util.new_files.replace", refuse)
        else:
            write({".~lock.marks.csv#": ""})
        assert "run the same command again" in mark(late, exit_code=1)["said"]
    assert (column(2), len(checked)) == (["2.5"], 3)
    Path(".~lock.marks.csv#").unlink(missing_ok=True)
    mark(late)
    assert (column(2), len(checked)) == (["2.5", "0", "2.5"], 3)


@pytest.mark.slow
@pytest.mark.parametrize(
    "runs",
    [
        ["systems_2026_2001_a.py systems_2026_2002_a.py", "systems_2026_2003_a.py", "systems_2026_2004_a.py"],
        ["ann.py ann/work.py"],
        ["a-b.py", "a_b.py"],
        ["ann_4711_901_work.py", "ann.py"],
    ],
)
def test_similar_names_share_neither_a_row_nor_a_page(runs: list[str]):
    for files in runs * 2:
        mark(dict.fromkeys(files.split(), RIGHT), "--html", "pages")
    assert sorted(column(5)) == sorted(f"download.zip/{name}" for files in runs for name in files.split())
    assert sorted(column(6)) == sorted(page.name for page in Path("pages").iterdir())


@pytest.mark.parametrize("separator", [b"/", b"\\"], ids=["from Linux", "from Windows"])
def test_a_table_of_version_0_4_is_updated(separator):
    table = (Path(__file__).parents[2] / "released/0.4.0/marks.csv").read_bytes()
    Path("marks.csv").write_bytes(table.replace(b"/", separator))
    header, ann, _, zoe = read_gradebook()
    write({"class/ann.py": WRONG, "class/bob.py": RIGHT, "class/cy.py": RIGHT})
    said = grade("01", "class", "--gradebook", "marks.csv").stderr
    assert [row[:-1] for row in read_gradebook()] == [
        header,
        ann,
        ["bob", "", "1", "1", "", str(Path("class/bob.py")), ""],
        ["cy", "", "1", "1", "", str(Path("class/cy.py")), ""],
        zoe,
    ]
    assert "bob: 0 -> 1" in said
    assert "ann: 1 is kept, because you may have edited it; grading gives 0." in said


@pytest.mark.slow
@pytest.mark.parametrize("remarks", [["Copied.", ""], ["", "Copied."]])
def test_a_zero_with_a_remark_is_kept_in_a_table_of_version_0_4(remarks: list[str]):
    file = "leeann_4711_901_work.py"
    header = ["student", "id", "total (of 1)", "counter (of 1)", "file", "notes", "mine"]
    save([header, ["leeann", "4711", "0", "0", f"first.zip/{file}", *remarks]])
    assert "may have edited it" in mark({file: RIGHT}, points=1)["kept"][0]
    assert column(2) == ["0"]


# -- Rosters ----------------------------------------------------------------------------------------------------------


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("form", FORMS)
def test_only_the_column_of_a_canvas_export_changes(form: tuple):
    save(CANVAS, form, "roster.csv")
    files = ["léeann_4711_901_w.py", "ngbob_4712_902_w.pdf", "wucy_4713_903_w.py", "guest_4799_904_w.py"]
    report = mark(dict.fromkeys(files, RIGHT), *INTO_CANVAS, exit_code=1)
    expected = [list(row) for row in CANVAS]
    expected[3][5] = "2.5"
    save(expected, form, "expected.csv")
    assert Path("marks.csv").read_bytes() == Path("expected.csv").read_bytes()
    assert report["unmatched"] == [
        f"download.zip/{files[3]}: 2.5 of 2.5 points. This student is not in the roster under this id and name."
    ]


def test_names_in_a_legacy_code_page_are_never_guessed():
    rows = [["name", "mark"], ["Paweł", ""], ["ann", ""]]
    words = ("--roster", "roster.csv", "--column", "mark")
    files = {"Paweł.py": RIGHT, "Pawe³.py": WRONG, "ann.py": RIGHT}
    legacy = (",", "cp1250", ".")
    save(rows, legacy, "roster.csv")
    report = mark(files, *words, exit_code=1)
    assert load(legacy) == [rows[0], ["Paweł", ""], ["ann", "2.5"]]
    assert ['"CSV UTF-8"' in one for one in report["unmatched"]] == [True, True]
    assert "roster.csv is not in UTF-8" in report["said"]
    assert "Pawe?" in report["said"]
    save(rows, name="roster.csv")
    mark({"Paweł.py": RIGHT, "ann.py": RIGHT}, *words)
    assert load() == [rows[0], ["Paweł", "2.5"], ["ann", "2.5"]]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("rows", "heading", "file"),
    [
        ([["id", "Übung 1"], ["ann", ""]], "Übung 1", "ann.py"),
        (MOODLE, "Bewertung", "Ann Lee_17_assignsubmission_file/work.py"),
    ],
)
def test_headings_in_a_legacy_code_page_are_not_taken_for_missing(rows: list, heading: str, file: str):
    words = ("--roster", "roster.csv", "--column", heading)
    save(rows, FORMS[1], "roster.csv")
    said = mark({file: RIGHT}, *words, exit_code=2)["said"]
    assert "roster.csv is not in UTF-8" in said
    assert '"CSV UTF-8"' in said
    assert not Path("marks.csv").exists()
    save(rows, name="roster.csv")
    mark({file: RIGHT}, *words)
    assert load()[0] == rows[0]
    assert load()[1][rows[0].index(heading)] in ("2.5", "2,5")


@pytest.mark.slow
@pytest.mark.parametrize(("header", "bob"), [("Student,ID,Section", "3"), ("name,id,group", "0")])
def test_a_lower_mark_in_a_roster_is_kept_except_for_a_zero_from_canvas(header: str, bob: str):
    write({"marks.csv": f"{header},mark\nann,1,A,2\nbob,2,A,0\n", "all/ann.py": RIGHT, "all/bob.py": RIGHT})
    said = grade("13", "all", "--roster", "marks.csv", "--column", "mark").stderr
    assert column(3) == ["2", bob]
    assert "ann: 2 is kept, because you may have edited it; grading gives 3." in said


def test_without_a_gradebook_the_roster_gets_the_new_column():
    save(CANVAS)
    write({"cs_425_200002_lab1.py": RIGHT})
    assert grade("01", "cs_425_200002_lab1.py", "--roster", "marks.csv", "--column", "Lab 2").exit_code == 0
    assert load() == [[*row, cell] for row, cell in zip(CANVAS, ["Lab 2", "", "1", "", "1", ""], strict=True)]
    assert load(name="marks.backup.csv") == CANVAS


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("folder", "marks"),
    [("Ann Lee_18", ["", "2,5", ""]), ("Blau_17", ["", "2,5", "2,5"]), ("Di Roy_19", ["", "", ""])],
)
def test_a_moodle_worksheet_is_matched_by_participant_or_group(folder: str, marks: list[str]):
    save(MOODLE, name="roster.csv")
    files = {f"{folder}_assignsubmission_file/work.py": RIGHT}
    mark(files, "--roster", "roster.csv", "--column", "Bewertung", exit_code=int(not any(marks)))
    assert column(4) == marks


def test_each_member_of_a_gradescope_group_gets_the_mark():
    save(CANVAS, name="roster.csv")
    members = [{":name": "Ann", ":sid": "0200001"}, {":name": "Bob", ":sid": "0200002"}]
    metadata = json.dumps({"submission_7": {":submitters": members}})
    mark({"submission_7/work.py": RIGHT, "submission_metadata.yml": metadata}, *INTO_CANVAS)
    assert column(5)[2:] == ["2.5", "2.5", "EX"]


@pytest.mark.slow
def test_an_ambiguous_match_is_listed_and_not_entered():
    write({"roster.csv": "Konto,Partner\nann,bob\nbob,ann\n"})
    words = ("--roster", "roster.csv", "--column", "mark")
    assert "matches 2 rows" in mark({"ann.py": RIGHT}, *words, exit_code=1)["said"]
    report = mark(
        {"ann.py": RIGHT, "bob.py": RIGHT, "bob/w.py": WRONG}, *words, "--id-column", "Konto", exit_code=1
    )
    assert "several submissions" in report["said"]
    assert column(2) == ["2.5", ""]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("rows", "name", "said"),
    [
        (CANVAS, "Final Score", "cannot take marks"),
        (CANVAS, "ID", "cannot take marks"),
        (MOODLE, "Grade", "has no column 'Grade', only: ID, "),
        ([["id", "mark", "mark"], ["1", "", ""]], "mark", "two columns"),
        ([], "mark", "is empty"),
    ],
)
def test_an_unusable_roster_is_refused_before_grading(rows: list, name: str, said: str, checked):
    save(rows, name="roster.csv")
    files = {"Cy Wu_19_assignsubmission_file/work.py": RIGHT}
    assert said in mark(files, "--roster", "roster.csv", "--column", name, exit_code=2)["said"]
    assert not checked
    assert not Path("marks.csv").exists()


# -- A whole term -----------------------------------------------------------------------------------------------------

#: The name of a student's nth upload.
LAYOUTS = {
    "canvas": "{name}_{id}_{id}{n}_work-{n}.py",
    "quiz": "{name}{id}_question_55_{id}{n}_work.py",
    "blackboard": "Lab 1_{id}_attempt_2026-10-0{n}-12-00-00_work.py",
    "moodle": "{name}_{id}_assignsubmission_file/work.py",
    "gradescope": "export/submission_{id}/work.py",
    "course": "cs_425_{id}_lab1.py",
    "folders": "class/{name} {id}/work.py",
}
IDS = [str(200001 + number) for number in range(4)]


@settings(max_examples=settings().max_examples // 3, deadline=None, suppress_health_check=list(HealthCheck))
@given(
    names=st.fixed_dictionaries(
        dict.fromkeys(IDS, st.sampled_from(["ann", "zoë", "王", "o'lee, jo", "=a;b"]))
    ),
    layout=st.sampled_from(list(LAYOUTS)),
    has_roster=st.booleans(),
    runs=st.lists(
        st.tuples(
            st.dictionaries(st.sampled_from(IDS), st.booleans(), min_size=1),
            st.sampled_from(FORMS),
            st.none() | st.sampled_from(IDS),
        ),
        min_size=2,
        max_size=4,
    ),
)
@pytest.mark.slow
def test_each_student_has_exactly_their_own_mark(names: dict, layout: str, has_roster: bool, runs: list):
    """After each run, a spreadsheet reverses the rows, may edit a mark, and saves the table in another form."""
    prefix = "Participant " if layout == "moodle" else ""
    words = ("--roster", "roster.csv", "--column", "Grade") if has_roster else ()
    metadata = {f"submission_{id}": {":submitters": [{":name": names[id], ":sid": id}]} for id in IDS}
    expected = dict.fromkeys(IDS, "") if has_roster else {}
    edited = {}
    uploads = {id: {} for id in IDS}
    form = FORMS[0]

    def owner(row: list[str]) -> str:
        return next(id for id in IDS if id in row[0] + row[1])

    with tempfile.TemporaryDirectory(dir=Path.cwd()) as folder, contextlib.chdir(folder):
        save(
            [["Identifier", "Name", "Grade"], *([prefix + id, names[id], ""] for id in IDS)],
            name="roster.csv",
        )
        for n, (verdicts, next_form, to_edit) in enumerate(runs, 1):
            files = {"export/submission_metadata.yml": json.dumps(metadata)} if layout == "gradescope" else {}
            for id, is_right in verdicts.items():
                uploads[id][LAYOUTS[layout].format(name=names[id], id=id, n=n)] = RIGHT if is_right else WRONG
                files |= uploads[id]
                expected[id] = "2.5" if is_right else "0"
            report = mark(files, *words)
            header, *rows = load(form)
            found = [(owner(row), row[2].replace(",", ".")) for row in rows]
            assert sorted(found) == sorted((expected | edited).items())
            assert sum(map(len, report["files"].values())) == len(files)
            for row in rows:
                if owner(row) == to_edit:
                    row[2] = edited[to_edit] = "1.25"
            save([header, *reversed(rows)], next_form)
            form = next_form
