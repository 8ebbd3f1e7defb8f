"""Whose upload a file is, which of a student's uploads is graded, and what the teacher is told about the others."""

import json
from pathlib import Path

import pytest

from superlearner.teaching.submissions import collection
from superlearner.teaching.submissions.collection import Collector
from superlearner.teaching.submissions.files import Handout
from superlearner.teaching.submissions.platforms import (
    blackboard_receipt,
    gradescope_roster,
    in_listing,
    in_path,
)
from tests.support.teaching.marking_kit import CODE, write, zipped

STARTER = "class Counter: ..."
HANDOUT = Handout("01_count", frozenset({"Counter", "Hall"}), frozenset({STARTER}))
BOTH = f"{CODE}\nclass Hall: ..."


@pytest.fixture
def collector(tmp_path, monkeypatch) -> Collector:
    """Its table of marks has one student, Di."""
    monkeypatch.chdir(tmp_path)
    Path("spool").mkdir()
    return Collector(Path("spool"), HANDOUT, [Path("all/a_pages")], lambda student: student.name == "di")


def from_download(collector: Collector, files: dict):
    write({f"all/{name}": content for name, content in files.items()})
    return collector.whole_class([Path("all")])


def canvas(upload: int, name: str) -> str:
    return f"ann_LATE_4711_90{upload}_{name}"


def blackboard(day: int, name: str) -> str:
    return f"Lab_ann_attempt_2026-10-0{day}-12-00-00_{name}"


def brightspace(day: str, name: str) -> str:
    return f"11-88 - Ann Lee - {day}, 2026 915 AM - {name}"


@pytest.mark.parametrize(
    ("graded", "others", "notes"),
    [
        ({canvas(2, "b.py"): CODE}, {canvas(1, "a.py"): BOTH}, ["not the earlier a.py"]),
        ({canvas(2, "b.py"): CODE}, {canvas(1, "a.py"): CODE}, []),
        ({canvas(2, "a-1.py"): STARTER}, {canvas(1, "a.py"): CODE}, ["not the earlier a.py"]),
        ({canvas(1, "a.py"): CODE}, {canvas(2, "b.py"): "x = 1"}, []),
        ({canvas(1, "a.py"): CODE}, {canvas(2, "b.ipynb"): "{"}, ["b.ipynb is not a valid"]),
        (
            {canvas(2, "b.py"): CODE},
            {canvas(1, "a.py"): BOTH, "ann_4711_text.html": ""},
            ["not the earlier a.py"],
        ),
        (
            {canvas(1, "a.py"): CODE},
            {canvas(2, "b.py"): 'q = lesson("02")\nq.check("hall", 1)'},
            ["not the later b.py"],
        ),
        ({canvas(2, "b.py"): f'q = lesson("1")\n{CODE}'}, {canvas(1, "a.py"): CODE}, ["earlier"]),
        ({canvas(2, "b.py"): f'q = lesson("01_count")\n{CODE}'}, {canvas(1, "a.py"): CODE}, ["earlier"]),
        ({blackboard(2, "b.py"): STARTER}, {blackboard(1, "a.py"): CODE}, ["not the earlier a.py"]),
        ({blackboard(1, "a.py"): CODE}, {blackboard(2, "a.pdf"): ""}, ["latest attempt has no solution"]),
        ({brightspace("Oct 1", "a.py"): CODE}, {brightspace("Sep 2", "a.py"): BOTH}, ["earlier"]),
        (
            {blackboard(1, "a.py"): CODE},
            {blackboard(2, "a.py"): f'q = lesson("02")\n{BOTH}'},
            ["later", "latest"],
        ),
        ({"ann/a.py": CODE}, {"ann/b.py": f'q = lesson("02")\n{BOTH}', "ann/c.py": STARTER}, []),
    ],
)
def test_which_upload_is_graded(graded, others, notes, collector):
    [(name, code)] = graded.items()
    ann, _ = from_download(collector, graded | others | {"bob.py": CODE})
    assert Path(ann.origin) == Path("all", name)
    assert ann.file.read_text("utf-8") == code
    for note, expected in zip(ann.notes, notes, strict=True):
        assert expected in note
    assert ann.others == ()


@pytest.mark.parametrize(
    "files",
    [
        {brightspace("Okt 1", "a.py"): BOTH, brightspace("Sep 2", "a.py"): CODE},
        {"ann/b.py": BOTH, "ann/a.py": CODE, "ann/c.py": "import b\nq.check('hall', b.Hall)"},
    ],
)
def test_uploads_of_unknown_order_are_all_graded_the_most_complete_first(files, collector):
    ann, _ = from_download(collector, files | {"bob.py": CODE})
    assert [copy.file.read_text("utf-8") for copy in ann.copies] == list(files.values())


@pytest.mark.parametrize(("later", "attempt", "late"), [(BOTH, 902, True), (STARTER, 901, False)])
def test_the_graded_upload_decides_the_attempt_and_whether_it_is_late(later, attempt, late, collector):
    [ann] = from_download(collector, {"ann_4711_901_a.py": CODE, canvas(2, "b.py"): later})
    assert (ann.student.attempt, ann.student.late) == (attempt, late)


def test_brightspaces_dates_are_ordered():
    times = ["1205 AM", "915 AM", "916 AM", "1205 PM", "1210", "115 PM", "1400"]
    dates = ["Dec 31, 2025 1159 PM", *(f"Sep 9, 2026 {time}" for time in times), "Sep 10, 2026 100 AM"]
    attempts = [in_path([f"11-88 - Ann Lee - {date}"], {})[0].attempt for date in dates]
    assert attempts == sorted(set(attempts))


def test_each_student_gets_a_shared_module_and_an_imported_solution_is_still_graded(collector):
    files = {
        "ann.py": f"import tools\nimport bob\n{CODE}",
        "bob.py": f"import tools\n{CODE}",
        "tools.py": "N = 1",
    }
    found = from_download(collector, files)
    assert [one.file.with_name("tools.py").read_text("utf-8") for one in found] == ["N = 1"] * 2


def test_every_file_is_accounted_for_except_the_commands_own(collector, monkeypatch):
    monkeypatch.setattr(collection, "FILE_LIMIT", len(CODE))
    files = {"a_pages/ann.html": "", "ann.py": CODE, "Bob.py": BOTH, "cy.zip": "damaged", "di.pdf": ""}
    found = from_download(collector, files)
    assert [(Path(one.origin).name, one.file is not None) for one in found] == [
        ("ann.py", True),
        ("Bob.py", False),
        ("cy.zip", False),
    ]
    [warning] = collector.warnings
    assert "di.pdf was left out" in warning


@pytest.mark.parametrize(
    ("files", "said"),
    [("cs_425_200001_a.py", "may not be Canvas's"), ("ann.py submission_metadata.yml", "could not be read")],
)
def test_doubtful_names_are_reported(files, said, collector):
    from_download(collector, dict.fromkeys(files.split(), CODE))
    [warning] = collector.warnings
    assert said in warning


@pytest.mark.parametrize(
    ("files", "given", "labels"),
    [
        ("ann.py bob/a.py", "ann.py bob bob/../ann.py", ["ann", "bob"]),
        ("ann.txt bob.py", "ann.txt bob.py", ["ann.txt", "bob"]),
        (
            "Ann_17_assignsubmission_file/a.py bob.py",
            "Ann_17_assignsubmission_file bob.py",
            ["Ann (17)", "bob"],
        ),
        (
            "submission_7/a.py submission_8/a.py",
            "submission_7 submission_8",
            ["submission_7 (7)", "submission_8 (8)"],
        ),
        ("ann_4711_901_a.py ann_4711_902_a-1.py", "ann_4711_901_a.py ann_4711_902_a-1.py", ["ann (4711)"]),
        ("mon/ann_4711_901_a.py mon/bob.py cy.py", "mon cy.py", ["ann (4711)", "cy", "mon/bob"]),
        ("mon/ann_4711_901_a.py mon/work.py", "mon", ["ann (4711)", "work"]),
        ("mon/ann.py", "mon", ["ann"]),
        ("di/work.py", "di/work.py", ["di"]),
        ("mon/work.py", "mon/work.py", ["work"]),
    ],
)
def test_each_given_path_is_graded_once_under_its_students_name(files, given, labels, collector):
    write(dict.fromkeys(files.split(), CODE))
    found = collector.whole_class([*map(Path, given.split())])
    assert [one.student.label for one in found] == labels
    assert all(one.file for one in found)


def test_uploads_that_are_given_one_by_one_get_their_own_names_back(collector):
    files = {canvas(1, "a.py"): f"import tools\n{CODE}", canvas(2, "tools-1.py"): "N = 1"}
    write(files)
    [ann] = collector.whole_class([*map(Path, files)])
    assert ann.file.with_name("tools.py").read_text("utf-8") == "N = 1"


def test_an_empty_upload_has_nothing_to_grade(collector):
    Path("upload").mkdir()
    found = collector.one_student(Path("upload"))
    assert found.file is None
    assert found.notes == ("upload contains no files.",)


def test_an_archive_from_the_site_is_named_after_a_known_students_folder(collector):
    names = ["di/work.zip", "di/ann.zip", "monday/lab.zip"]
    write(dict.fromkeys(names, zipped({"superlearner-work.json": "{}", "a.py": CODE})))
    assert [one.student.name for one in collector.whole_class([*map(Path, names)])] == ["ann", "di", "lab"]


def test_two_exports_from_gradescope_keep_their_students(collector):
    for folder, name in [("submission_7", "ann"), ("submission_8", "bob")]:
        roster = json.dumps({folder: {":submitters": [{":name": name, ":email": f"{name}@x"}]}})
        write({f"{name}.zip": zipped({f"{folder}/a.py": CODE, "submission_metadata.yml": roster})})
    found = collector.whole_class([Path("ann.zip"), Path("bob.zip")])
    assert [one.student.id for one in found] == ["ann@x", "bob@x"]
    assert collector.warnings == []


def test_gradescopes_id_is_preferred_to_an_address():
    roster = {"submission_7": {":submitters": [{":name": "ann", ":sid": "17", ":email": "ann@x"}]}}
    assert gradescope_roster(json.dumps(roster).encode())["submission_7"].id == "17"


@pytest.mark.parametrize(("ending", "text"), [(".txt", b"Name: Ann (guest)"), ("_a.py", b"# Ann (lee)")])
def test_only_a_matching_receipt_names_a_blackboard_user(ending, text):
    assert blackboard_receipt(f"Lab_a_lee_attempt_2026-10-01-12-00-00{ending}", text) == {}


@pytest.mark.parametrize(
    ("files", "has_classmates", "known", "is_one_user"),
    [
        ("ann_4711_901_a.py ann_4711_901_b.py", True, "", False),
        ("ann_4711_901_a.py bob_4711_902_b.py", True, "", False),
        ("ann_4711_901_a.py ann_4711_902_a.py", True, "", True),
        ("ann_4711_901_a.py ann_4711_902_a.py ann_4711_903_a.py ann_4711_904_b.py", True, "", False),
        ("ann_4711_901_a.py ann_4711_text.html ann_4711_link.html", False, "", True),
        ("ann_4711_901_a.py ann_4711_902_b.py", False, "", False),
        ("ann_4711_901_a.py ann_4711_902_b.py", False, "ann", True),
        ("ann_4711_901_a.py", False, "ann_4711_901_a.py", False),
        ("wu_4711_900001_a.py", True, "", True),
    ],
)
def test_files_with_one_id_are_joined_only_if_canvas_has_named_them(
    files, has_classmates, known, is_one_user
):
    entries = files.split() + (["cy_4713_999_a.py"] if has_classmates else [])
    solutions = [name for name in entries if name.endswith(".py")]
    named = in_listing(entries, solutions, lambda student: student.name == known)
    assert {name in named for name in files.split()} == {is_one_user}
