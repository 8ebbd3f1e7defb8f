"""A file beside a class's folder does not make that folder one student."""

import pytest

from tests.support.teaching.marking_kit import CODE, collect, write, zipped
from tests.support.teaching.table_kit import RIGHT, WRONG, column, mark, replace_checks

checked = pytest.fixture(replace_checks, autouse=True, name="checked")


def students(names: list[str], *more: str) -> list[str]:
    write({"all.zip": zipped(dict.fromkeys(names, CODE))})
    return [one.student.name for one in collect("all.zip", *more) if one.file]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("work", ["{}/work.py", "{}.py"])
@pytest.mark.parametrize(
    "strays", [["Blatt/list.xlsx"], ["index.html"], ["index.html", "Blatt/list.xlsx"], ["Blatt/code/a.csv"]]
)
def test_each_student_is_found_beside_stray_files(work, strays):
    names = [f"Blatt/Abgaben/{work.format(name)}" for name in ("ann", "bob")]
    assert students(names + strays) == ["ann", "bob"]


def test_a_class_with_a_stray_file_can_be_one_of_several_paths():
    write({"cy.py": CODE})
    assert students(["A/ann.py", "A/bob.py", "list.xlsx"], "cy.py") == ["all/ann", "all/bob", "cy"]


@pytest.mark.parametrize(
    ("names", "found"),
    [
        (["Submissions/ann/w.py", "Submissions/bob/w.py", "model.py"], ["ann", "bob", "model"]),
        (["ann/old/w.py", "ann/new/w.py", "bob.py"], ["ann", "bob"]),
        (["ann/w.py", "list.xlsx"], ["ann"]),
    ],
)
def test_a_folder_beside_other_work_is_a_class_only_if_its_name_is_generic(names, found):
    assert students(names) == found


def test_a_doubtful_folder_is_reported_unless_the_roster_settles_it():
    files = {"Abgaben/ann/w.py": RIGHT, "Abgaben/bob/w.py": WRONG, "cy.py": RIGHT}
    write({"roster.csv": "id,Lab\nann,\nbob,\ncy,\n"})
    assert mark(files, "--roster", "roster.csv", "--column", "Lab")["warnings"] == []
    assert column(1) == ["2.5", "0", "2.5"]
    [warning] = mark(files, "--gradebook", "own.csv")["warnings"]
    assert "one student each: Abgaben." in warning


@pytest.mark.slow
@pytest.mark.parametrize(
    ("solutions", "other", "found", "doubt"),
    [
        ("ann/draft.py ann/final.py", "bob/report.pdf", "ann bob", "one student each: ann."),
        ("Submissions/ann.py Submissions/bob.py ann.py", "", "ann ann bob", "beside it: ann."),
        ("Submissions/ann/w.py Submissions/bob/w.py ann/w.py", "", "ann bob", "beside it: ann."),
        ("ann/old/w.py ann/new/w.py", "bob/other.py", "ann bob", "one student each: ann."),
        ("Abgaben/ann.py Abgaben/bob.py model.py", "", "Abgaben model", "one student each: Abgaben."),
        ("Abgaben/ann.py Abgaben/bob.py", "lists/a.csv", "Abgaben lists", "one student each: Abgaben."),
        ("Abgaben/ann.py Abgaben/bob.py", "list.xlsx", "ann bob", "Abgaben counts as a class"),
        ("lab1/ann.py lab1/bob.py lab2/cy.py lab2/di.py", "", "lab1 lab2", "one student each: lab1, lab2."),
    ],
)
def test_every_run_reports_an_ambiguous_layout(solutions, other, found, doubt):
    files = dict.fromkeys(solutions.split(), RIGHT) | dict.fromkeys(other.split(), "x = 1")
    has_folder_without_code = other.endswith((".pdf", ".csv"))
    for _ in range(2):  # the second run finds the first one's guess in the table
        report = mark(files, exit_code=int(has_folder_without_code))
        assert sorted(column(0)) == found.split()
        assert doubt in report["warnings"][-1]
        assert doubt in report["said"].partition("Check whose files are whose:")[2]


def test_a_roster_settles_that_a_folder_is_one_students():
    write({"roster.csv": "id,Lab\nann,\nbob,\n"})
    files = {"ann/draft.py": RIGHT, "ann/final.py": RIGHT, "list.xlsx": ""}
    assert "whose files" not in mark(files, "--roster", "roster.csv", "--column", "Lab")["said"]
    assert column(1) == ["2.5", ""]
