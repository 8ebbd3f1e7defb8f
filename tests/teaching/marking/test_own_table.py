"""superlearner's own table over several runs: which row takes a mark, what is kept, and how the file is saved."""

from dataclasses import replace
from pathlib import Path

import pytest

from superlearner._util import new_files
from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.own_table import OwnTable, recorded_points
from superlearner.teaching.marking.sheets import InvalidTable, read_sheet
from superlearner.teaching.marking.table_file import TableFile, exclusive, read_table
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.made_marks import ANN, BOB, LAB, PROJECT, TENFOLD, marked
from tests.support.teaching.table_kit import column, edit, load, save

TABLE = Path("marks.csv")
NAME, ID, TOTAL, FIRST, SECOND, NOTES, FILE, PAGE, RECORD = range(9)
#: As in version 0.4, there is no record.
OLD_HEADER = ["student", "id", *LAB.columns, "notes", "file", "feedback"]


@pytest.fixture(autouse=True)
def _in_scratch_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def start(*marks: Mark, announce=pytest.fail) -> TableFile:
    table = OwnTable(marks[0].scheme, read_table(TABLE))
    table.match([one.student for one in marks])
    return TableFile(TABLE, table, announce)


def enter(*marks: Mark) -> TableFile:
    run = start(*marks)
    for one in marks:
        run.add(one)
    return run


# -- Rows


@pytest.mark.parametrize(
    ("first", "second", "totals"),
    [
        (ANN, replace(ANN, name="Ann", id="04711"), ["1"]),
        (Student("First", "7"), Student("First", "7"), ["1"]),
        (Student("lab", "7"), Student("lab", "7"), ["1"]),
        (ANN, replace(ANN, id="4712"), ["3", "1"]),
        (ANN, replace(ANN, name="team"), ["3", "1"]),
        (Student("First"), Student("First"), ["3", "1"]),
    ],
)
def test_another_file_replaces_a_mark_only_under_the_same_name_and_id(first, second, totals):
    enter(marked(first, 3, file="monday.py"))
    run = enter(marked(second, 1, file="tuesday.py"))
    assert column(TOTAL) == totals
    assert not any(column(NOTES))
    assert "two people" not in str(run.changes)
    assert ("names no student" in str(run.changes)) == (not second.id)


def test_namesakes_are_told_apart_by_their_files():
    ann = Student("ann")
    enter(marked(ann, 3, file="a/ann.py"))
    both = [marked(ann, 1, file="b/ann.py"), marked(ann, 2, file="a\\ann.py")]
    assert enter(*both).changes[1:] == ["ann: 3 -> 2"]
    enter(marked(ann, 0, file="c/ann.py"))
    assert column(TOTAL) == ["2", "1", "0"]
    assert not any(column(NOTES))


def test_a_file_keeps_its_row_if_it_is_given_with_other_paths():
    enter(marked(Student("ann"), 1, file="tue/ann.py"), marked(Student("mon/ann"), 1, file="mon/ann.py"))
    enter(marked(Student("ann"), 2, file="mon/ann.py"))
    assert column(TOTAL) == ["1", "2"]
    enter(marked(ANN, 3, file="mon/ann.py"))
    enter(marked(Student("ann"), 0, file="wed/ann.py"))
    assert column(TOTAL) == ["0", "3"]


def test_an_id_counts_for_more_than_the_name_of_a_file():
    enter(marked(ANN, 1, file="late.zip"), marked(BOB, 2))
    enter(marked(BOB, 3, file="late.zip"))
    assert column(TOTAL) == ["1", "3"]


@pytest.mark.parametrize("student", [Student("ann"), Student("late/Ann"), Student("04711")])
def test_a_new_row_that_resembles_an_earlier_one_is_reported(student):
    enter(marked(ANN, 1), marked(Student("bob"), 1))
    assert enter(marked(student, 3)).changes[1:] == [
        f"{student.name} gets a new row. Check whether this is the same person as ann (4711)."
    ]


@pytest.mark.parametrize(
    ("name", "before", "file", "note"),
    [
        ("ann", 0, "b.py", "Earlier mark: 0 for a.py."),
        ("ann", 1, "b.py", ""),
        ("ann", None, "b.py", ""),
        ("ann", 3, "a.py", ""),
        ("work", 3, "a.py", "Earlier mark: 3 for a.py."),
    ],
)
def test_a_replaced_mark_is_noted_if_it_may_be_another_students(name, before, file, note):
    enter(marked(Student(name), before, file="a.py"))
    enter(marked(Student(name), 1, file=file))
    assert load()[1][TOTAL:PAGE] == ["1", "1", "0", note, file]


@pytest.mark.parametrize(
    ("cells", "names"), [({}, "ann bob Cy"), ({NAME: "zoe"}, "zoe Cy bob"), ({NOTES: "=C3"}, "ann Cy bob")]
)
def test_a_new_row_moves_others_only_in_a_sorted_table_without_formulas(cells, names):
    enter(marked(Student("Cy"), 3), marked(ANN, 1))
    edit(1, cells)
    enter(marked(BOB, 2))
    assert column(NAME) == names.split()


def test_ids_files_and_notes_stay_text():
    mark = marked(Student("ann", "007"), 1, file="=ann.py")
    enter(replace(mark, submission=replace(mark.submission, notes=("=ann.py was graded.",))))
    assert load()[1][:PAGE] == ["ann", "'007", "1", "1", "0", "'=ann.py was graded.", "'=ann.py"]
    enter(marked(Student("=ann"), 3, file="=ann.py"))
    assert column(TOTAL) == ["3"]
    assert column(NOTES) == [""]


def test_a_renamed_student_stays_in_their_row_through_two_regrades():
    enter(marked(Student("=ann"), 1, file="mon\\ann.py"))
    enter(marked(Student("mon/ann"), 2, file="mon/ann.py"))
    assert enter(marked(Student("=ann"), 3, file="tue/ann.py")).changes[1] == "=ann: 2 -> 3"
    assert column(NAME) == ["'=ann"]


def test_a_row_that_the_teacher_has_added_is_not_an_edit():
    enter(marked(ANN, None))
    save([*load(), ["Mean", "", "0.75"]])
    run = enter(marked(ANN, None))
    assert (run.kept, run.entered) == ([], 0)


def test_a_table_knows_its_students_and_the_names_of_their_course():
    enter(marked(ANN, 1), marked(Student("cs_425_200001_lab"), 1))
    students = [ANN, Student("cs_425_200002_lab"), BOB, Student("bob"), Student("cs_426_200002_lab")]
    assert list(filter(OwnTable(LAB, read_table(TABLE)).knows, students)) == students[:2]


# -- Edits


@pytest.mark.parametrize(
    ("before", "cells"),
    [(1, {TOTAL: "0"}), (1, {SECOND: "2"}), (1, {TOTAL: "3", SECOND: "2"}), (None, {TOTAL: "0"})],
)
def test_an_edit_of_any_score_is_kept(before, cells):
    enter(marked(ANN, before, file="all\\ann.py"), marked(BOB, before))
    edit(1, cells)
    edit(2, cells)
    table = load()
    run = enter(marked(ANN, 2), marked(Student("cy"), 0), marked(Student("di"), None))
    assert load()[:3] == table
    assert run.kept == [
        f"ann (4711): {table[1][TOTAL]} is kept, because you have edited it; grading gives 2.",
        f"bob (4712): {table[2][TOTAL]} is kept, because you have edited it.",
    ]
    assert run.entered == 1
    assert run.declined == {ANN.label}
    assert run.overruled >= {ANN.label, "all/ann.py", BOB.label}


@pytest.mark.parametrize(("page", "after"), [("ann.html", "new.html"), ("On paper", "On paper")])
def test_a_regrade_keeps_the_teachers_text(page, after):
    late = replace(ANN, late=True)
    enter(marked(late, 1))
    edit(1, {NAME: "Lee, Ann", ID: "S1", FIRST: "", NOTES: "Ill. Late. Excused.", PAGE: page})
    enter(replace(marked(late, 3, file="b.py"), page="new.html"))
    assert enter(marked(late, 0, file="c.py")).entered == 1
    [_, row] = load()
    assert row[:RECORD] == ["Lee, Ann", "S1", "0", "0", "0", "Ill. Late. Excused.", "c.py", after]


def test_a_total_that_is_typed_in_for_an_unjudged_submission_is_kept():
    mark = marked(ANN, 1)
    enter(replace(mark, grades=(mark.grades[0], replace(mark.grades[1], judged=False))))
    edit(1, {TOTAL: "1"})
    enter(marked(ANN, 3))
    assert column(TOTAL) == ["1"]


def test_each_replacement_records_its_attempt():
    for attempt, total in [(901, 1), (903, 3), (902, 2)]:
        enter(marked(replace(ANN, attempt=attempt), total))
    assert column(TOTAL) == ["3"]


@pytest.mark.parametrize(
    ("cells", "after"),
    [
        ("1,1,0,,old/ann_4711_901_w.py", "3"),
        ("2,1,0,,old/ann_4711_901_w.py", "2"),
        ("1,1,0,,old/ann_4711_902_w.py", "1"),
        ("0,0,0,Late.,old/ann_4711_902_w.py,ann.html", "3"),
        ("0,1,0,,old/ann_4711_902_w.py", "0"),
        ("1,1,0,,", "1"),
    ],
)
def test_a_mark_without_a_record_is_replaced_only_if_it_cannot_be_an_edit(cells, after):
    save([OLD_HEADER, ["ann", "4711", *cells.split(",")]])
    enter(marked(ANN, 3, file="new/ann_4711_902_w.py"))
    assert column(TOTAL) == [after]


# -- Points


def test_other_points_need_each_graded_student_including_zeros_and_namesakes():
    cy = Student("cy")
    enter(marked(ANN, 0), marked(BOB, 1), marked(cy, 1), marked(Student("di"), None))
    edit(1, {FILE: ""})
    save([*load(), ["ed", "", "1", "1", "0", "", "ed.py"], ["Mean", "", "0.75"]])
    planned = [marked(one, None, TENFOLD, f"{at}.py") for at, one in enumerate([BOB, cy, cy])]
    assert start(*planned).with_other_points(planned) == [ANN.label, "cy", "ed"]


def test_the_first_mark_with_other_points_converts_all_that_are_unedited():
    enter(marked(ANN, 1), marked(BOB, 2), marked(Student("cy"), 0))
    edit(1, {TOTAL: "1.5"})
    run = enter(marked(Student("cy"), 10, TENFOLD))
    assert [row[TOTAL:NOTES] for row in load()] == [
        TENFOLD.columns,
        ["1.5", "1", "0"],
        ["20", "0", "20"],
        ["10", "10", "0"],
    ]
    assert run.changes[1:] == ["bob (4712): 2 -> 20", "cy: 0 -> 10"]
    assert run.kept == ["ann (4711): 1.5 is kept, because you have edited it."]


def test_points_are_recorded_even_if_no_new_mark_is_entered():
    optional = Scheme("lab", {"first": 0, "second": 5})
    enter(marked(ANN, 3))
    enter(marked(ANN, None, optional))
    assert recorded_points(LAB, read_table(TABLE)) == optional.points
    assert recorded_points(PROJECT, read_table(TABLE)) == {}


@pytest.mark.parametrize("points", [{"second": 2}, {"first": 1, "renamed": 2}, {**LAB.points, "third": 4}])
def test_other_exercises_replace_the_table_once_all_are_marked_again(points):
    enter(marked(ANN, 1), marked(BOB, 2))
    again = marked(ANN, 2, Scheme("lab", points))
    assert start(again).with_other_points([again]) == [BOB.label]
    assert "so it is replaced" in enter(again).changes[1]
    assert load()[0][TOTAL:-4] == again.scheme.columns
    assert column(TOTAL) == ["2"]


def test_a_row_that_is_pasted_from_another_lesson_costs_no_marks():
    enter(marked(Student("cy"), 2, PROJECT))
    pasted = load()[1]
    enter(marked(ANN, 1))
    save([*load(), pasted])
    enter(marked(BOB, 3))
    assert column(TOTAL) == ["1", "3", "2"]


def test_a_deleted_column_of_scores_costs_no_marks():
    enter(marked(ANN, 1))
    save([row[:FIRST] + row[SECOND:] for row in load()])
    enter(marked(BOB, 2))
    assert column(TOTAL) == ["1", "2"]


# -- The file


def backups() -> list[bytes]:
    return [path.read_bytes() for path in sorted(Path().glob("marks.backup*"))]


def test_a_backup_is_made_of_each_version_that_the_run_has_not_written():
    assert enter(marked(ANN, 1), marked(BOB, 1)).changes == []
    assert enter(marked(ANN, 1)).changes == []
    assert backups() == []
    before = TABLE.read_bytes()
    run = enter(marked(ANN, 2), marked(BOB, 2))
    edit(1, {TOTAL: "EX"})
    edited = TABLE.read_bytes()
    run.add(marked(Student("cy"), 3))
    assert column(TOTAL) == ["EX", "2", "3"]
    assert backups() == [before, edited]
    assert run.entered == 3
    assert run.changes == [
        "The earlier table is saved as marks.backup.csv.",
        "ann (4711): 1 -> 2",
        "bob (4712): 1 -> 2",
        "The earlier table is saved as marks.backup_2.csv.",
    ]


@pytest.mark.parametrize("lock", ["~$marks.csv", ".~lock.marks.csv#", None])
def test_marks_that_could_not_be_written_are_entered_with_the_next(lock, monkeypatch):
    def refuse(*_, **__):
        raise PermissionError(13, "Access is denied")

    enter(marked(ANN, 0))
    before = TABLE.read_bytes()
    marks = [marked(ANN, 1), marked(BOB, 2), marked(Student("cy"), 3)]
    said = []
    run = start(*marks, announce=said.append)
    with monkeypatch.context() as patch:
        if lock:
            Path(lock).touch()
        else:
            patch.setattr(new_files, "replace", refuse)
        run.add(marks[0])
        run.add(marks[1])
    assert TABLE.read_bytes() == before
    assert said == [f"marks.csv {run.problem}. Grading continues."]
    if lock:
        Path(lock).unlink()
    run.add(marks[2])
    assert column(TOTAL) == ["1", "2", "3"]
    assert (run.problem, run.entered) == ("", 3)
    assert backups() == [before]


def test_a_table_has_one_lock_however_its_path_is_spelt():
    def give_up(message):
        raise TimeoutError(message)

    with (
        exclusive(TABLE, pytest.fail),
        exclusive(Path("other/marks.csv"), pytest.fail),
        pytest.raises(TimeoutError, match="Waiting for another command"),
        exclusive(TABLE.absolute(), give_up),
    ):
        pass


@pytest.mark.parametrize("content", [b"student,total\nann,1\n", b"name,total (of 3)\nann,1\n"])
def test_a_teachers_own_table_is_refused(content):
    with pytest.raises(InvalidTable, match="not an earlier table"):
        OwnTable(LAB, content)


@pytest.mark.parametrize(
    ("content", "half"),
    [
        (b"id;mark\rann;\r", "0,5"),
        (b"id;mark\nann;1.5\nbob;2.5\ncy;1,5\n", "0.5"),
        (b'id,mark\nann,"1,5"\n"two\rlines",\n', "0,5"),
        (b"sep=|\r\nid|mark\r\nann|\r\n", "0.5"),
        (b"Term 1;Lab 1\nid;mark\n\x81\xe9;\n", "0,5"),
        ("id\tmark\nzoë\t\n".encode("utf-32"), "0.5"),
        ("id,mark\nzoë,\n".encode(), "0.5"),
    ],
)
def test_a_sheet_is_written_as_it_was_read(content, half):
    sheet = read_sheet(content, lambda row: "id" in row)
    assert sheet.header == ["id", "mark"]
    assert sheet.encode() == content
    assert sheet.format(0.5) == half


def test_an_ascii_sheet_becomes_utf_8_when_a_name_needs_it():
    sheet = read_sheet(b'id, "name"\n1, "Lee, Ann"\n', lambda row: "id" in row)
    sheet.add_row()[1] = "Zoë"
    assert sheet.encode() == 'id,name\n1,"Lee, Ann"\n,Zoë\n'.encode("utf-8-sig")


def test_a_truncated_sheet_in_utf_16_is_refused():
    with pytest.raises(InvalidTable, match=r"not valid UTF-16.*CSV UTF-8"):
        read_sheet("id,mark\n".encode("utf-16")[:-1], lambda row: "id" in row)


def test_an_unclosed_quote_does_not_swallow_the_rows_below():
    with pytest.raises(InvalidTable, match="not valid CSV"):
        read_sheet(b'id,mark\nann,"1\nbob,2\n', lambda row: "id" in row)
