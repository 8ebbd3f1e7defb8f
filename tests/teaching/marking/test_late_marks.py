"""An upload changes only the marks that were just given, and marking one student never clears another."""

import contextlib
import copy
import re
import shutil
import tempfile
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.canvas_model import Canvas
from tests.support.teaching.table_kit import (
    CANVAS,
    INTO_CANVAS,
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

ANN = "4711"
BOB = "4712"
STUDENTS = {ANN: "ann", BOB: "bob", "4713": "cy"}
each_table = pytest.mark.parametrize("words", [(), INTO_CANVAS], ids=["own table", "roster"])


def mark_for(canvas: Canvas, work: dict[str, str], title: str = "Lab 1", **options) -> dict:
    save(canvas.export(), name="export.csv")
    files = {f"{STUDENTS[id]}_LATE_{id}_9{id}_work.py": code for id, code in work.items()}
    return mark(files, "--roster", "export.csv", "--column", title, **options)


def test_the_same_export_continues_from_the_earlier_upload():
    canvas = Canvas(STUDENTS)
    mark_for(canvas, {ANN: RIGHT})
    mark_for(canvas, {ANN: WRONG}, "Lab 2")
    assert "continues from the earlier table" in mark_for(canvas, {BOB: RIGHT})["said"]
    assert [row[5:] for row in load()] == [
        ["Lab 1", "Lab 2"],
        ["2.5", "2.5"],
        ["2.5", "0"],
        ["2.5", ""],
        ["", ""],
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("title", "name"), [("Lab 1", "Lab 1"), ("Counter", "Counter"), ("Counter", "Lab 1 (901)")]
)
def test_a_new_or_renamed_assignment_keeps_one_column_and_its_record(title: str, name: str):
    canvas = Canvas(STUDENTS)
    for _ in range(2):
        mark_for(canvas, {ANN: RIGHT})
        canvas.upload(load())
    canvas.titles[901] = title
    assert mark_for(canvas, {ANN: WRONG, BOB: RIGHT}, name, points=None)["missing"] == []
    assert load()[0] == canvas.export()[0]
    assert column(4)[1:] == ["0", "2.5", ""]


@pytest.mark.slow
@pytest.mark.parametrize("title", ["Lab 1", "Lab 2"])
def test_a_mark_that_is_set_back_on_canvas_stays(title: str):
    canvas = Canvas(STUDENTS, "Lab 1", "Lab 2")
    for code in (WRONG, RIGHT, RIGHT):
        mark_for(canvas, {ANN: code})
        canvas.upload(load())
    canvas.grades[901, ANN] = "0.00"
    report = mark_for(canvas, {ANN: RIGHT}, title)
    assert column(4)[1] == "0.00"
    assert ("0.00 is kept, because it was set on the platform" in report["said"]) == (title == "Lab 1")


@pytest.mark.slow
@pytest.mark.parametrize("is_created_by_hand", [False, True])
def test_a_mark_that_is_cleared_on_canvas_stays_so_until_its_assignment_is_deleted(is_created_by_hand: bool):
    canvas = Canvas(STUDENTS, "Lab 1")
    for _ in range(2):
        mark_for(canvas, {ANN: RIGHT})
        canvas.upload(load())
    canvas.grades[901, ANN] = ""
    for _ in range(3):
        assert mark_for(canvas, {ANN: RIGHT, BOB: RIGHT})["kept"] == [
            "ann (4711): the empty cell is kept, because it was cleared on the platform; grading gives 2.5."
        ]
        assert column(4)[1:] in (["", "2.5", ""], ["", "2.50", ""])
        canvas.upload(load())
    del canvas.titles[901]
    if is_created_by_hand:
        canvas.create("Lab 1")
    assert mark_for(canvas, {ANN: RIGHT, BOB: RIGHT})["entered"] == 2


@pytest.mark.slow
def test_a_student_who_is_absent_from_one_export_has_not_had_a_mark_cleared():
    canvas = Canvas(STUDENTS, "Lab 1")
    for _ in range(2):
        mark_for(canvas, {ANN: RIGHT})
        canvas.upload(load())
    canvas.students = {BOB: "bob"}
    mark_for(canvas, {BOB: RIGHT})
    canvas.upload(load())

    canvas.students = STUDENTS
    del canvas.grades[901, ANN]  # enrolled again, without her mark
    assert mark_for(canvas, {ANN: RIGHT})["kept"] == []
    assert column(4)[1] == "2.5"


@pytest.mark.slow
def test_a_mark_from_canvas_is_replaced_once_it_is_cleared_in_the_table():
    canvas = Canvas(STUDENTS, "Lab 1")
    canvas.grades[901, ANN] = "1.00"
    assert mark_for(canvas, {ANN: RIGHT})["entered"] == 0
    edit(2, {4: ""})
    mark_for(canvas, {ANN: RIGHT})
    assert column(4)[1] == "2.5"


@pytest.mark.slow
def test_a_zero_stays_if_a_new_assignment_is_renamed_before_its_first_export():
    canvas = Canvas(STUDENTS)
    mark_for(canvas, {ANN: RIGHT})
    canvas.upload(load())
    canvas.titles[901] = "Counter"
    canvas.grades |= {(901, ANN): "0.00", (901, BOB): "0.00"}
    assert len(mark_for(canvas, {ANN: RIGHT, BOB: RIGHT}, "Counter")["kept"]) == 1
    assert column(4)[1:] == ["0.00", "2.5", ""]


@pytest.mark.slow
def test_a_forgotten_upload_is_listed_with_its_backup_until_it_is_marked_again():
    canvas = Canvas(STUDENTS, "Lab 1", "Essay")
    canvas.grades[901, ANN] = "0.00"  # for missing work
    mark_for(canvas, {ANN: RIGHT})
    for essay in ("1.00", "2.00"):
        canvas.grades[902, BOB] = essay
        report = mark_for(canvas, {BOB: RIGHT})
        assert report["missing"] == ["Column lab 1 (901), saved in marks.backup.csv. ann (4711): 2.5."]
        assert column(4)[1:] == ["0.00", "2.5", ""]
    assert load(name="marks.backup.csv")[2][4] == "2.5"
    report = mark_for(canvas, {ANN: RIGHT})
    assert report["missing"] == []
    assert "ann (4711): the export has 0.00, as if 2.5 was never uploaded" in report["said"]
    assert column(4)[1:] == ["2.5", "2.5", ""]


@pytest.mark.slow
def test_marks_that_were_typed_into_a_forgotten_upload_are_listed():
    canvas = Canvas(STUDENTS, "Lab 1", "Essay")
    mark_for(canvas, {ANN: RIGHT})
    edit(2, {4: "1.5", 5: "7"})
    canvas.create("Exam")
    assert sorted(mark_for(canvas, {BOB: RIGHT})["missing"]) == [
        "Column essay (902), saved in marks.backup.csv. 4711: 7.",
        "Column lab 1 (901), saved in marks.backup.csv. ann (4711): 1.5.",
    ]


@pytest.mark.slow
def test_an_export_that_is_saved_over_the_table_lists_what_it_lacks():
    for name in ("alee.py", "bng.py"):
        save(CANVAS)
        report = mark({name: RIGHT}, "--roster", "marks.csv", "--column", "Lab 1")
    assert report["missing"] == ["Column lab 1 (88). alee: 2.5."]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_fresh", [False, True])
@pytest.mark.parametrize("release", ["0.5.0", "0.6.0"])
def test_a_released_upload_keeps_its_marks_and_its_record(release: str, is_fresh: bool):
    for path in (Path(__file__).parents[2] / f"released/{release}/roster").iterdir():
        shutil.copyfile(path, path.name.replace("upload", "marks").replace("export", "roster"))
    if is_fresh:
        shutil.copyfile("marks.csv", "roster.csv")
    assert "other points" in mark({"zoe.py": RIGHT}, *INTO_CANVAS, exit_code=2)["said"]
    assert mark({"bob.py": RIGHT, "zoe.py": RIGHT}, *INTO_CANVAS, points=None)["missing"] == []
    assert column(6)[1:] == ["1", "1", "1"]


# -- Points and projects ----------------------------------------------------------------------------------------------


def totals(words: tuple) -> list[str]:
    return column(5)[2:] if words else column(2)


@pytest.mark.slow_after(1)
@each_table
def test_late_work_gets_the_recorded_points(words: tuple):
    save(CANVAS, name="roster.csv")
    mark({"alee.py": RIGHT}, *words)
    assert "--points counter=2.5" in mark({"bng.py": RIGHT}, *words, points=None)["said"]
    assert totals(words)[:2] == ["2.5", "2.5"]


@pytest.mark.slow
@each_table
def test_other_points_are_refused_unless_all_are_marked_again(words: tuple, checked):
    save(CANVAS, name="roster.csv")
    everybody = dict.fromkeys(["alee.py", "bng.py", "cwu.py"], RIGHT)
    mark(everybody, *words)
    edit(-1, {5 if words else 2: "EX"})
    before = {path: path.read_bytes() for path in Path().glob("marks*")}
    said = mark({"alee.ipynb": "{", "bng.py": RIGHT}, *words, points=4, exit_code=2)["said"]
    assert "other points, for alee. Nothing was graded or changed" in said
    assert {path: path.read_bytes() for path in Path().glob("marks*")} == before
    assert len(checked) == 3
    assert "alee: 2.5 -> 4" in mark(everybody, *words, points=4)["changes"]
    mark({"bng.py": RIGHT}, *words, points=None)
    assert totals(words) == ["4", "4", "EX"]


@pytest.mark.slow
def test_projects_share_a_column_even_if_each_is_run_on_the_whole_download():
    shutil.copytree(find_lesson("01").folder, "31_project")
    save(CANVAS, name="roster.csv")
    mark({"alee.py": RIGHT, "bng.py": WRONG}, *INTO_CANVAS)
    report = mark({"alee.py": WRONG, "bng.py": RIGHT}, *INTO_CANVAS, lesson="31_project", points=2)
    assert "it is for 01_a_process_that_dies" in report["kept"][0]
    mark({"alee.py": RIGHT}, *INTO_CANVAS, points=None)
    assert column(5)[2:] == ["2.5", "2", "EX"]


@pytest.mark.slow
@pytest.mark.parametrize("second", [4, 6])
def test_a_second_lesson_replaces_no_points_and_fails_until_the_teacher_decides(second):
    shutil.copytree(find_lesson("01").folder, "31_project")
    save(CANVAS, name="roster.csv")
    mark({"alee.py": RIGHT, "bng.py": WRONG}, *INTO_CANVAS, points=6)
    both = {"alee.py": RIGHT, "bng.py": RIGHT}
    for _ in range(2):
        [refused] = mark(both, *INTO_CANVAS, lesson="31_project", points=second, exit_code=1)["refused"]
        assert f"6 is kept, because it is for 01_a_process_that_dies; this lesson gives {second}." in refused
        assert column(5)[2:] == ["6", str(second), "EX"]
    edit(3, {5: "10"})
    mark(both, *INTO_CANVAS, lesson="31_project", points=second)
    assert column(5)[2] == "10"


# -- Whole terms ------------------------------------------------------------------------------------------------------

students = st.sampled_from(list(STUDENTS))
labs = st.sampled_from([0, 0, 1])
changes = st.tuples(labs, students, st.sampled_from(["0.00", "1.25", "2.50", "EX", "", "rename", "delete"]))
weeks = st.tuples(
    st.lists(changes, max_size=2), labs, st.dictionaries(students, st.booleans(), min_size=1), st.booleans()
)


class Term:
    """A teacher, who marks two labs with a fresh export each time. Canvas starts with only the first."""

    def __init__(self) -> None:
        self.canvas = Canvas(STUDENTS, "Lab 1", "Essay")
        self.titles = ["Lab 1", "Lab 2"]
        #: All by lab and student: the last export, the marks that were entered, and those still to be uploaded.
        self.exported = self.grades()
        self.entered = {}
        self.waiting = {}
        #: Who has been graded, and the cells that an export has shown to be changed on Canvas.
        self.graded = set()
        self.edited = set()
        #: The graded cells that an export has shown to be cleared.
        self.cleared = set()
        self.known = set(self.canvas.titles)

    def grades(self) -> dict:
        ids = map(self.canvas.find, self.titles)
        return {(lab, one): self.canvas.grade(id, one) for lab, id in enumerate(ids) for one in STUDENTS}

    def change(self, lab: int, student: str, what: str) -> None:
        id = self.canvas.find(self.titles[lab])
        if id is None:
            return
        if what == "delete":
            del self.canvas.titles[id]
        elif what != "rename":
            self.canvas.grades[id, student] = what
        elif id in self.known:  # an earlier renaming cannot be followed, and has its own test
            self.titles[lab] += "b"
            self.canvas.titles[id] = self.titles[lab]

    def mark(self, lab: int, verdicts: dict, *, uploads: bool) -> None:
        before = self.grades()
        self.edited |= {cell for cell in before if before[cell] != self.exported[cell]}
        self.cleared = {
            cell
            for cell in self.graded
            if (self.exported[cell] or cell in self.cleared)
            and not before[cell]
            and self.canvas.find(self.titles[cell[0]]) in self.known
        }
        self.exported = before
        self.known = set(self.canvas.titles)
        work = {id: RIGHT if is_right else WRONG for id, is_right in verdicts.items()}
        report = mark_for(self.canvas, work, self.titles[lab], lesson=["01", "31_lab"][lab])
        after = self.preview(lab, report)
        for id, is_right in verdicts.items():
            cell = lab, id
            total = "2.50" if is_right else "0.00"
            is_first = before[cell] in ("0.00", total) and cell not in self.graded
            is_ours = before[cell] == self.entered.get(cell)
            if cell in self.cleared or (cell in self.edited and before[cell] and not (is_first or is_ours)):
                assert after[cell] == before[cell], "an edit is undone"
                assert any(f"({id})" in line for line in report["kept"])
                self.entered.setdefault(cell, total)
            else:
                assert after[cell] == total, "a mark is not entered"
                self.entered[cell] = self.waiting[cell] = total
                self.edited.discard(cell)
            self.graded.add(cell)
        for cell in before:
            if after[cell] != before[cell]:
                assert cell not in self.edited, "an edit is undone"
                assert after[cell] == self.entered[cell]
                assert "continues" in report["said"] or (cell[0] == lab and cell[1] in verdicts)
        self.check_waiting(after, report)
        if uploads:
            self.canvas.upload(load())

    def preview(self, lab: int, report: dict) -> dict:
        """Return the grades that Canvas would have after the upload."""
        trial = copy.deepcopy(self)
        trial.canvas.upload(load())
        titles = list(trial.canvas.titles.values())
        assert len(load()[0]) == len(trial.canvas.export()[0]), "an assignment has two columns"
        assert len(set(titles)) == len(titles)
        if "continues" not in report["said"]:
            assert set(titles) == {*self.canvas.titles.values(), self.titles[lab]}
        return trial.grades()

    def check_waiting(self, after: dict, report: dict) -> None:
        """A mark is in each upload or listed with its backup, until its cell has it or changes on Canvas."""
        for cell, total in list(self.waiting.items()):
            lab, id = cell
            earlier = f"The earlier mark was {float(total):g}."
            is_overruled = cell in self.edited and any(
                f"({id}): " in line and earlier in line for line in report["kept"]
            )
            if after[cell] != total and not is_overruled:
                item = f"({id}): {float(total):g}"
                lines = [line for line in report["missing"] if f"lab {lab + 1}" in line and item in line]
                assert lines, "a mark is lost silently"
                header, *rows = load(name=re.search(r"marks\.backup\w*\.csv", lines[0])[0])
                [at] = [at for at, name in enumerate(header) if name.startswith(f"Lab {lab + 1}")]
                assert [float(row[at]) for row in rows if row[1] == id] == [float(total)]
            if self.exported[cell] == total or cell in self.edited:
                del self.waiting[cell]


@pytest.mark.slow
@settings(max_examples=settings().max_examples // 3, deadline=None, suppress_health_check=list(HealthCheck))
@given(st.lists(weeks, min_size=3, max_size=8))
def test_every_mark_reaches_canvas_or_is_listed_and_no_edit_is_undone(weeks: list):
    term = Term()
    with tempfile.TemporaryDirectory(dir=Path.cwd()) as folder, contextlib.chdir(folder):
        shutil.copytree(find_lesson("01").folder, "31_lab")
        for changes, lab, verdicts, uploads in weeks:
            for change in changes:
                term.change(*change)
            term.mark(lab, verdicts, uploads=uploads)
