"""Marking into a roster: which cell takes a mark, and what becomes of it as exports come and go."""

import csv
import json
from dataclasses import replace

import pytest

from superlearner.teaching.marking.marks import Mark
from superlearner.teaching.marking.roster import Roster
from superlearner.teaching.marking.roster_table import RosterTable, recorded_points
from superlearner.teaching.marking.sheets import InvalidTable
from superlearner.teaching.marking.table_file import TableFile
from superlearner.teaching.marking.updates import Update
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.made_marks import ANN, BOB, LAB, PROJECT, TENFOLD, marked


class Teacher:
    """Keeps the latest export, the table and its record from one run to the next."""

    def __init__(self, export: str, id_column: str | None = None, *, in_place: bool = False) -> None:
        self.export = export
        self.id_column = id_column
        self.in_place = in_place
        self.column = "Lab"
        self.table = export if in_place else ""
        self.record = b""

    def roster(self) -> Roster:
        return Roster((self.table if self.in_place else self.export).encode(), self.column, self.id_column)

    def start(self, *marks: Mark) -> RosterTable:
        table = RosterTable(marks[0].scheme if marks else LAB, self.roster(), in_place=self.in_place)
        self.unmatched = table.match([one.student for one in marks])
        return table

    def enter(self, *marks: Mark) -> Update:
        update = self.start(*marks).update(self.table.encode(), self.record, marks, "backup.csv")
        self.table = update.content.decode()
        self.record = update.record
        return update

    def with_other_points(self, *planned: Mark) -> list[str]:
        return self.start(*planned).with_other_points(self.table.encode(), self.record, planned)

    def cells(self) -> list[str]:
        """Return the table's last column."""
        return [row[-1] for row in csv.reader(self.table.splitlines()[1:])]


def canvas(ann: str | None = "", bob: str = "", *, section: str = "A", lab: str = "Lab (7)") -> str:
    """Return an export with these marks. Another section makes it a new one, and None leaves Ann out."""
    first = "" if ann is None else f"ann,4711,A,{ann}\n"
    return f"Student,ID,Section,{lab}\n{first}bob,4712,{section},{bob}\n"


# -- Rows and columns

ROSTERS = {
    "plain": "id,name,seat,Lab\n17,Ann Lee,18,\n18,Bob Ng,3,\n",
    "unnamed": "id,Lab\n17,\n18,\n",
    "numbers": "Nr,Konto,Lab\n20001,alee,\n20002,bng,\n",
    "canvas": "Student,ID,SIS User ID,Section,Lab\nann,20001,20002,A,\nbob,20002,30003,A,\n",
    "moodle": "Identifier,Full name,Group,Login,Lab\nParticipant 17,Ann Lee,Red,18,\nParticipant 18,Bob Ng,Red,17,\n",
    "id first": "ID,Student,SIS User ID,Section,Lab\n20001,ann,20002,A,\n20002,bob,30003,A,\n",
    "reordered": "Status,Identifier,Full name,Lab\n,Participant 17,Ann Lee,\n,Participant 18,Ann Lee,\n",
    "no section": "Student,ID,Lab\nann,17,\nbob,18,\n",
    "no student": "Name,ID,Section,Lab\nann,17,A,\nbob,18,A,\n",
    "partners": "id,name,partner,Lab\n17,Ann Lee,Bob Ng,\n18,Bob Ng,Ann Lee,\n",
    "usernames": "Username,id,Name,Lab\nuser18,17,Ann Lee,\nuser17,18,Bob Ng,\n",
    "with email": "Kennung,Email,Group,Lab\nTeilnehmer/in17,ann@x,Red,\nTeilnehmer/in18,bob@x,Red,\n",
    "logins": "Login,Name,Group,Lab\nal17,Ann Lee,Red,\nbn18,Bob Ng,Red,\n",
    "brightspace": "OrgDefinedId,Username,Last Name,First Name,Lab\n#17,#alee,Lee,Ann,\n#18,#blee,Lee,Bob,\n",
}


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    ("roster", "id_column", "platform", "name", "id", "rows"),
    [
        ("plain", None, "", "18", "", [1]),
        ("plain", None, "", "3", "", []),
        ("plain", "seat", "", "18", "", [0]),
        ("plain", None, "", "monday/Bob Ng", "", [1]),
        ("plain", None, "", "lab_17", "", []),
        ("plain", None, "moodle", "Ann Lee", "17", [0]),
        ("plain", None, "moodle", "Ann Lee", "18", []),
        ("plain", None, "moodle", "Ann Ng", "18", []),
        ("plain", None, "moodle", "Ann L", "17", [0]),
        ("plain", None, "moodle", "Red-Lee Ann", "17", [0]),
        ("plain", None, "moodle", "Team 17", "17", []),
        ("plain", "id", "moodle", "Annie", "17", [0]),
        ("plain", "name", "moodle", "Ann Lee", "18", [0]),
        ("plain", None, "canvas", "annie", "17", [0]),
        ("plain", None, "gradescope", "Ann Lee", "99", []),
        ("unnamed", None, "moodle", "Ann Lee", "17", [0]),
        ("numbers", None, "", "lab_20002", "", [1]),
        ("numbers", None, "", "20002_lab_20002", "", [1]),
        ("numbers", None, "", "submission_20002", "20002", []),
        ("canvas", None, "canvas", "bob", "20002", [1]),
        ("canvas", None, "canvas", "cy", "30003", []),
        ("canvas", "SIS User ID", "canvas", "bob", "30003", [1]),
        ("canvas", None, "gradescope", "ann", "20002", [0]),
        ("canvas", "ID", "gradescope", "bob", "20002", [1]),
        ("moodle", None, "moodle", "Ann Lee", "17", [0]),
        ("moodle", None, "moodle", "Participant", "18", [1]),
        ("with email", None, "moodle", "Red", "17", [0, 1]),
        ("moodle", "Identifier", "moodle", "Red", "17", [0, 1]),
        ("moodle", "Login", "moodle", "Ann Lee", "18", [0]),
        ("moodle", None, "gradescope", "Ann Lee", "18", [0]),
        ("id first", None, "canvas", "bob", "20002", [1]),
        ("reordered", None, "moodle", "Ann Lee", "18", [1]),
        ("no section", None, "gradescope", "bob", "18", [1]),
        ("no student", None, "gradescope", "bob", "18", [1]),
        ("partners", None, "moodle", "Ann Lee", "18", []),
        ("usernames", None, "moodle", "Ann Lee", "17", [0]),
        ("logins", None, "moodle", "Red", "17", []),
        ("brightspace", None, "brightspace", "Ann Lee", "18", [0]),
        ("brightspace", None, "brightspace", "Ann Ng", "17", []),
        ("brightspace", None, "brightspace", "blee Robert Lee", "17", [1]),
        ("brightspace", "OrgDefinedId", "brightspace", "Robert Lee", "18", [1]),
        ("brightspace", "OrgDefinedId", "brightspace", "Bob Lee", "99", [1]),
    ],
)
def test_a_mark_goes_to_the_students_rows_or_is_listed(roster, id_column, platform, name, id, rows):
    teacher = Teacher(ROSTERS[roster], id_column)
    teacher.enter(marked(Student(name, id, platform=platform), 3))
    assert teacher.cells() == ["3" if row in rows else "" for row in range(2)]
    assert bool(teacher.unmatched) == (not rows)


@pytest.mark.parametrize(("roster", "upload"), [("canvas", 30003), ("numbers", 90001)])
def test_the_number_of_an_upload_to_canvas_is_not_a_partners_id(roster, upload):
    teacher = Teacher(ROSTERS[roster])
    teacher.enter(marked(replace(ANN, id="20001", attempt=upload), 3))
    assert teacher.cells() == ["3", ""]
    assert teacher.unmatched == {}


@pytest.mark.parametrize(
    "pair", [Student("29999_20002"), Student("Cy / Bob", "29999 / 20002", platform="gradescope")]
)
def test_an_unknown_partner_is_listed_and_the_other_gets_the_mark(pair):
    teacher = Teacher(ROSTERS["numbers"], "Nr")
    teacher.enter(marked(pair, 3))
    assert teacher.cells() == ["", "3"]
    assert teacher.unmatched[pair].startswith("A member of this group is not in the roster")


def test_a_pair_whose_file_is_named_like_canvass_gets_two_marks():
    teacher = Teacher("Student,ID,SIS User ID,Section,Lab\nann,1,20001,A,\nbob,2,20002,A,\n")
    assert teacher.enter(marked(Student("team", "20001", platform="canvas", attempt=20002), 3)).entered == 2
    assert teacher.cells() == ["3", "3"]


@pytest.mark.parametrize(
    ("export", "table"),
    [
        ("Term,1\nid,name\n4711,ann\n", "Term,1\nid,name,Lab\n4711,ann,3\n"),
        ("Lab\nLogin,name\n4711,ann\n", "Lab\nLogin,name,Lab\n4711,ann,3\n"),
        ("Lab,id\n,4711\n", "Lab,id\n3,4711\n"),
        ("id,lab,Lab\n4711,A,\n", "id,lab,Lab\n4711,A,3\n"),
        ("id,Lab (20)\n4711,\n", "id,Lab (20)\n4711,3\n"),
    ],
)
def test_the_header_and_the_column_are_found_again_for_a_regrade(export, table):
    teacher = Teacher(export)
    assert teacher.enter(marked(ANN, 1)).changes == []
    teacher.enter(marked(ANN, 3))
    assert teacher.table == table


def test_an_ambiguous_file_costs_no_other_student_their_mark():
    teacher = Teacher("id,name,Lab\n17,Ann,\n18,Ann,\n19,Cy,\n")
    teacher.enter(marked(Student("Ann"), 1), marked(Student("17"), 3))
    assert teacher.cells() == ["3", "", ""]


def test_a_roster_knows_an_id_only_with_its_name():
    students = [ANN, Student("4712"), replace(ANN, name="cs"), Student("cy")]
    assert list(filter(Teacher(canvas()).start().knows, students)) == students[:2]


@pytest.mark.parametrize(
    ("header", "row"),
    [
        ("Name,Email,Lab", "{name},{id}@x,"),
        ("Group ID,Email,Lab", "1,{id}@x,"),
        ("Konto,Group ID,Lab", "{id}@x,1,"),
        ("Email,LastName,ID,Section,Lab", "{name}@y,{id}@x,{id},A,"),
    ],
)
def test_a_mark_follows_its_student_through_a_new_order_and_name(header, row):
    teacher = Teacher("\n".join([header, row.format(name="a", id=1), row.format(name="b", id=2)]))
    teacher.enter(marked(Student("1@x"), 1))
    teacher.export = "\n".join([header, row.format(name="b", id=2), row.format(name="c", id=1) + "1"])
    teacher.enter(marked(Student("1@x"), 3))
    assert teacher.cells() == ["", "3"]


@pytest.mark.parametrize(
    ("export", "column", "id_column", "said"),
    [
        (canvas(), "Section", None, "cannot take marks"),
        (ROSTERS["plain"], "id", None, "cannot take marks"),
        (ROSTERS["moodle"], "Identifier", "Login", "cannot take marks"),
        (canvas(lab="Lab (7),Lab (8)"), "Lab", None, "two assignments"),
        (canvas(), "Lab", "Login", "no column 'Login'"),
        ("id,Lab\n,1\n", "Lab", None, "no column of ids"),
    ],
)
def test_an_unusable_column_is_refused(export, column, id_column, said):
    with pytest.raises(InvalidTable, match=said):
        Roster(export.encode(), column, id_column)


@pytest.mark.parametrize(
    ("export", "maximum"),
    [
        (canvas() + "Points Possible,,,5\n", 5),
        ("Identifier,Lab,Maximum\nParticipant 1,,5\nParticipant 2,,5\n,,\n", 5),
        ("Identifier,Lab,Essay\nParticipant 1,,5\nParticipant 2,,4\n", None),
        ("id,Lab,Essay\n1,,5\n2,,5\n", None),
    ],
)
def test_the_maximum_is_read_only_where_a_platform_states_it(export, maximum):
    assert Teacher(export).roster().maximum() == maximum


@pytest.mark.parametrize("table", ["name,Lab\nann,1\n", "student,id,total (of 3)\nann,4711,1\n"])
def test_another_kind_of_table_is_not_replaced(table):
    teacher = Teacher(canvas())
    teacher.table = table
    with pytest.raises(InvalidTable, match="not an earlier table"):
        teacher.enter(marked(ANN, 3))


@pytest.mark.parametrize("record", [b"{", b'{"version": 3}'])
def test_a_damaged_or_newer_record_is_not_replaced(record):
    teacher = Teacher(canvas())
    teacher.record = record
    with pytest.raises(InvalidTable, match="damaged or newer"):
        teacher.enter(marked(ANN, 3))


# -- Regrades and edits


@pytest.mark.parametrize("in_place", [False, True])
def test_the_table_has_the_latest_attempt_that_could_be_graded(in_place):
    teacher = Teacher(canvas(), in_place=in_place)
    for attempt, total, cell in [
        (1, 1, "1"),
        (4, 3, "3"),
        (2, 2, "3"),
        (3, 2, "3"),
        (6, None, "3"),
        (5, 0, "0"),
    ]:
        update = teacher.enter(marked(replace(ANN, attempt=attempt), total))
        assert teacher.table == canvas(cell)
        assert update.entered == (cell == str(total))
        assert [*update.edited, *update.missing, *update.dropped] == []
    assert update.changes == ["ann (4711): 3 -> 0"]


@pytest.mark.parametrize(
    ("exported", "typed", "in_place", "reason"),
    [
        ("", "0", False, "you have edited it"),
        ("", "1.5", False, "you have edited it"),
        ("1.5", "1.5", False, "it was set on the platform"),
        ("1.5", "1.5", True, "you have edited it"),
    ],
)
def test_a_mark_that_was_there_before_grading_stays(exported, typed, in_place, reason):
    teacher = Teacher(canvas(exported), in_place=in_place)
    teacher.enter()
    teacher.table = canvas(typed)
    for _ in range(2):
        update = teacher.enter(marked(ANN, 3))
        assert update.kept == {ANN.label: f"{typed} is kept, because {reason}; grading gives 3."}
        assert teacher.table == canvas(typed)
    teacher.export = canvas(typed, section="B")
    update = teacher.enter()
    assert update.missing == update.dropped == []
    assert update.overruled == {ANN.label}


def test_one_members_mark_can_be_edited():
    pair = Student("20001_20002")
    teacher = Teacher(ROSTERS["numbers"])
    teacher.enter(marked(pair, 1))
    teacher.table = teacher.table.replace("alee,1", "alee,0")
    update = teacher.enter(marked(pair, 3))
    assert teacher.cells() == ["0", "3"]
    assert list(update.edited) == ["20001_20002, 20001"]
    assert update.overruled == {pair.name}
    teacher.column = "Lab 2"
    assert teacher.enter(marked(pair, 3)).overruled == set()


@pytest.mark.parametrize("table", [canvas(None), "ID,Lab (7)\n4711,\n4712,\n"])
def test_a_table_that_has_lost_a_row_or_column_starts_from_the_export(table):
    teacher = Teacher(canvas())
    teacher.enter()
    teacher.table = table
    assert "starts from the export" in teacher.enter(marked(ANN, 3)).start
    assert teacher.table == canvas("3")


def test_a_table_continues_after_a_spreadsheet_has_dropped_zeros_and_empty_rows():
    teacher = Teacher("id,Lab\n04711,\n,\n04712,\n")
    teacher.enter(marked(ANN, 3))
    teacher.table = "id,Lab\n4712,\n4711,3.00\n"
    teacher.enter(marked(ANN, 3), marked(BOB, 0))
    assert teacher.table == "id,Lab\n4712,0\n4711,3.00\n"


def test_a_row_that_is_deleted_during_a_run_is_reported():
    mark = marked(ANN, 3)
    table = Teacher(canvas(), in_place=True).start(mark)
    with pytest.raises(InvalidTable, match="lost the row of ann"):
        table.update(canvas(None).encode(), b"", [mark], "")


# -- New exports


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    ("typed", "exports", "listed", "regraded"),
    [
        pytest.param("3", ["3.00", "3.00"], ["", ""], "2", id="uploaded"),
        pytest.param("3", ["", "Needs Grading"], ["3", "3"], "2", id="forgotten"),
        pytest.param("3", ["", "3"], ["3", ""], "2", id="uploaded late"),
        pytest.param("3", ["1", "1"], ["3", ""], "1", id="overruled before an export"),
        pytest.param("3", ["3", "1", "1"], ["", "", ""], "1", id="overruled after an export"),
        pytest.param("3", ["", "0", "0"], ["3", "3", ""], "0", id="forgotten and overruled"),
        pytest.param("3", ["3", "", ""], ["", "3", ""], "", id="cleared"),
        pytest.param("3", ["3", "", "3", None, ""], ["", "3", "", "3", ""], "2", id="restored and left"),
        pytest.param("3", ["3", "Needs Grading"], ["", "3"], "2", id="handed in again"),
        pytest.param("3", ["Needs Grading(3.00)"], [""], "2", id="uploaded and handed in again"),
        pytest.param("3", [None, None, ""], ["3", "", ""], "2", id="left and returned"),
        pytest.param("1", ["1"], [""], "1", id="edited and uploaded"),
        pytest.param("ill", ["", ""], ["ill", ""], "2", id="edited and forgotten"),
        pytest.param("", [""], ["3"], "2", id="deleted from the table"),
    ],
)
def test_what_each_export_lacks_is_listed_and_its_edits_stay(typed, exports, listed, regraded):
    teacher = Teacher(canvas())
    teacher.enter(marked(ANN, 3))
    teacher.table = canvas(typed)
    for week, (cell, lacking) in enumerate(zip(exports, listed, strict=True)):
        teacher.export = canvas(cell, section=f"S{week}")
        update = teacher.enter()
        assert teacher.table == teacher.export
        expected = [(lacking, "backup.csv" if typed else "")] if lacking else []
        assert [(one.mark, one.backup) for one in update.missing + update.dropped] == expected
    assert bool(update.overruled) == (regraded != "2")
    teacher.enter(marked(ANN, 2))
    assert teacher.cells()[0] == regraded


def test_a_forgotten_regrade_is_no_edit_and_yields_to_no_earlier_attempt():
    teacher = Teacher(canvas())
    earlier = marked(replace(ANN, attempt=901), 1)
    teacher.enter(earlier)
    teacher.export = teacher.table
    teacher.enter(marked(ANN, 3))
    for section in "BC":
        teacher.export = canvas("1", section=section)
        update = teacher.enter(earlier)
        assert "later attempt" in update.kept[ANN.label]
        assert update.changes == []
        assert [one.mark for one in update.missing] == ["3"]
    teacher.table = canvas("2", section="C")
    assert teacher.enter(marked(ANN, 3)).missing == []
    assert teacher.cells() == ["2", ""]


def test_a_mark_that_the_export_already_had_is_not_listed_once_it_is_overruled():
    teacher = Teacher(canvas("3"))
    teacher.enter(marked(ANN, 3))
    teacher.export = canvas("1")
    assert teacher.enter().dropped == []


def test_a_cleared_mark_that_is_typed_in_again_can_be_regraded():
    teacher = Teacher(canvas("3"))
    teacher.enter(marked(ANN, 3))
    teacher.export = canvas()
    teacher.enter()
    teacher.table = canvas("3")
    teacher.enter(marked(ANN, 2))
    assert teacher.table == canvas("2")


@pytest.mark.parametrize(("lab", "after"), [("Renamed (7)", ""), ("Lab (8)", "2")])
def test_an_empty_cell_was_cleared_only_if_the_assignment_has_kept_its_id(lab, after):
    teacher = Teacher(canvas("3"))
    teacher.enter(marked(ANN, 3))
    teacher.export = canvas(lab=lab)
    teacher.column = lab
    teacher.enter(marked(ANN, 2))
    assert teacher.table == canvas(after, lab=lab)


def test_an_assignment_that_takes_the_title_of_a_deleted_one_keeps_its_own_marks():
    teacher = Teacher(canvas(",", ",", lab="Lab (7),Retake (6)"))
    teacher.enter(marked(ANN, 1), marked(BOB, 1))
    teacher.column = "Retake"
    teacher.enter(marked(ANN, 2))
    teacher.export = canvas("2", "1", lab="Lab (6)")
    teacher.column = "Lab"
    teacher.enter(marked(ANN, 3), marked(BOB, 3))
    assert teacher.cells() == ["3", "1"]


def test_an_empty_assignment_that_was_deleted_is_not_uploaded_again():
    teacher = Teacher(canvas(lab="Lab (7),Essay (9)"))
    teacher.enter()
    teacher.export = canvas()
    teacher.enter(marked(ANN, 3))
    assert teacher.table == canvas("3")


@pytest.mark.parametrize(("column", "scheme"), [("Essay", LAB), ("Project", PROJECT)])
def test_a_forgotten_mark_for_another_assignment_protects_no_zero_for_missing_work(column, scheme):
    teacher = Teacher(canvas(",0", lab="Essay (9),Lab (7)"))
    teacher.column = column
    teacher.enter(marked(ANN, 2, scheme))
    teacher.export = canvas(",0", lab="Essay (9),Lab (7)", section="B")
    teacher.column = "Lab"
    teacher.enter(marked(ANN, 3))
    assert teacher.cells() == ["3", ""]


def record_of_version_1(totals: dict[str, dict[str, int]], roster: dict) -> bytes:
    columns = {
        name: {
            "lesson": LAB.lesson,
            "points": LAB.points,
            "marks": {id: {"student": id, "total": total, "attempt": 0} for id, total in marks.items()},
        }
        for name, marks in totals.items()
    }
    return json.dumps({"version": 1, "columns": columns, "roster": roster}).encode()


def test_two_columns_that_version_0_5_gave_one_assignment_are_merged():
    teacher = Teacher(canvas("2", "1"))
    teacher.enter()
    exported = json.loads(teacher.record)["roster"]
    teacher.record = record_of_version_1({"lab": {"4711": 1, "4712": 1}, "lab (7)": {"4711": 2}}, exported)
    teacher.table = canvas("2,1", "1,1", lab="Lab (7),Lab")
    assert teacher.enter(marked(ANN, 3), marked(BOB, 3)).dropped == []
    assert teacher.table == canvas("3", "3")


def test_a_new_assignment_of_version_0_5_is_continued_and_can_get_other_points():
    teacher = Teacher(canvas(lab="Essay (9)") + "Points Possible,,,50\n")
    teacher.enter(marked(ANN, 1))
    exported = json.loads(teacher.record)["roster"]
    exported[""]["lab"] = "3"
    teacher.record = record_of_version_1({"lab": {"4711": 1}}, exported)
    teacher.enter(marked(BOB, 2))
    assert teacher.cells() == ["1", "2", "3"]
    teacher.enter(marked(ANN, 10, TENFOLD), marked(BOB, 20, TENFOLD))
    assert recorded_points(LAB, teacher.roster(), teacher.record) == TENFOLD.points


def test_a_roster_that_is_marked_in_place_follows_a_renamed_assignment():
    teacher = Teacher(canvas(), in_place=True)
    teacher.enter(marked(ANN, 1))
    teacher.table = canvas("1", lab="Renamed (7)")
    teacher.column = "Renamed"
    teacher.enter(marked(ANN, 3))
    assert teacher.cells() == ["3", ""]


@pytest.mark.parametrize(("typed", "listed"), [("0", ["0"]), ("EX", ["EX"]), ("see me", []), ("5.0", [])])
def test_only_new_marks_are_listed_from_another_column(typed, listed):
    teacher = Teacher(canvas("5", lab="Essay (9)") + "Points Possible,,,10\n")
    teacher.enter()
    teacher.table = teacher.table.replace("A,5", f"A,{typed}")
    teacher.export = canvas("6", lab="Essay (9)")
    assert [one.mark for one in teacher.enter().dropped] == listed


def test_a_run_lists_the_marks_that_it_left_behind_after_its_last_student(tmp_path):
    def run(export, *marks):
        file = TableFile(tmp_path / "marks.csv", Teacher(export).start(*marks), pytest.fail)
        for one in marks:
            file.add(one)
        return file

    run(canvas(), marked(ANN, 3))
    run(canvas(), marked(BOB, 2))
    last = run(canvas(None) + "cy,4713,A,\ndi,4714,A,\n", marked(Student("cy"), 1), marked(Student("di"), 1))
    assert last.missing == ["Column lab (7), saved in marks.backup_2.csv. ann (4711): 3; bob (4712): 2."]
    (tmp_path / "marks.backup_2.csv").unlink()
    assert last.missing == ["Column lab (7). ann (4711): 3; bob (4712): 2."]


# -- Points


@pytest.mark.parametrize(("attempt", "left"), [(901, [ANN.label]), (902, []), (903, []), (0, [])])
def test_an_earlier_attempt_does_not_bring_a_mark_to_other_points(attempt, left):
    teacher = Teacher(canvas())
    teacher.enter(marked(ANN, 0))
    again = marked(replace(ANN, attempt=attempt), 10, TENFOLD)
    assert teacher.with_other_points(again) == left
    teacher.enter(again)
    assert teacher.with_other_points(marked(BOB, 10, TENFOLD)) == left


def test_other_points_need_a_forgotten_mark_but_no_student_who_has_left():
    teacher = Teacher(canvas())
    teacher.enter(marked(ANN, 1), marked(BOB, 1))
    teacher.export = canvas(None)
    assert teacher.with_other_points(marked(Student("cy"), 10, TENFOLD)) == [BOB.label]


def test_an_edited_mark_is_graded_with_other_points_only_once():
    teacher = Teacher(canvas())
    teacher.enter(marked(ANN, 1))
    teacher.table = canvas("15")
    teacher.enter(marked(ANN, 10, TENFOLD))
    teacher.enter(marked(ANN, 2, PROJECT))
    assert teacher.with_other_points(marked(BOB, 10, TENFOLD)) == []


def test_the_recorded_points_are_those_of_the_lessons_latest_mark():
    teacher = Teacher(canvas() + "cy,4713,A,\n")
    teacher.enter(marked(ANN, 1), marked(BOB, 1))
    teacher.enter(marked(ANN, 10, TENFOLD))
    teacher.enter(marked(Student("cy"), 2, PROJECT))
    assert recorded_points(LAB, teacher.roster(), teacher.record) == TENFOLD.points


@pytest.mark.parametrize(("lab", "possible"), [("Lab (7)", "50"), ("Essay (9)", "6")])
def test_only_a_new_assignment_gets_the_points_of_its_largest_project(lab, possible):
    teacher = Teacher(canvas(lab=lab) + "Points Possible,,,50\n")
    teacher.enter(marked(ANN, 2, PROJECT))
    teacher.enter(marked(BOB, 1))
    assert teacher.cells() == ["2", "1", possible]
