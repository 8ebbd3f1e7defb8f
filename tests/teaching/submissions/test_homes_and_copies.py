"""The right work is marked for the right student: home folders, and several copies of a lesson."""

import csv
import json
import shutil
import sys
from dataclasses import replace
from html import escape
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching.definition.course import course_folder
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.notebook import notebook
from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.own_table import OwnTable
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.best_copy import BestCopies, best_of
from superlearner.teaching.submissions.files import Outline
from superlearner.teaching.submissions.grader import Grade
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.marking_kit import collect, grade, read_gradebook, write, zipped

pytestmark = pytest.mark.slow_after(1)

LESSON = find_lesson("01")
NAME = f"{LESSON.name}.ipynb"
PROGRESS = ".local/share/superlearner/progress.json"
UNTOUCHED = json.dumps(notebook(LESSON))
SOLVED = json.dumps(notebook(LESSON, solution=True))
PLAYGROUND = (course_folder() / "notebooks/playground.ipynb").read_text("utf-8")
[EXERCISE] = [cell.exercise for cell in LESSON.cells() if cell.exercise]


@pytest.fixture(autouse=True)
def _in_scratch_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def tried(remark: str = "# <b>not yet</b>", *, saved_pass: bool = False) -> str:
    """Return the lesson's notebook with a worked, but failing, exercise."""
    content = notebook(LESSON)
    [cell] = [one for one in content["cells"] if f"exercise-{EXERCISE}" in one["metadata"].get("tags", ())]
    cell["source"].append(f"\n{remark}")
    if saved_pass:
        cell["outputs"] = [{"output_type": "stream", "name": "stdout", "text": "[passed] It"}]
    return json.dumps(content)


def home(folder: str, files: dict | None = None, *, has_progress: bool = True) -> None:
    """Write a home as a hub fills it, with these `files` in its folder of notebooks."""
    given = {NAME: UNTOUCHED, "playground.ipynb": PLAYGROUND} | (files or {})
    write({f"{folder}/superlearner/{name}": content for name, content in given.items()})
    write({f"{folder}/.bashrc": ""})
    if has_progress:
        write({f"{folder}/{PROGRESS}": json.dumps({"version": 1, "learner": folder[-3:] * 4, "lessons": {}})})


def paths(pattern: str) -> list[str]:
    return sorted(map(str, Path().glob(pattern)))


@pytest.mark.parametrize("has_progress", [True, False])
@pytest.mark.parametrize(
    "pattern",
    ["all", "all/home", "all.zip", "all/home/*", "*/*/*/superlearner", "*/*/*/superlearner/*.ipynb"],
)
def test_each_home_is_one_student_with_its_name(pattern, has_progress):
    home("all/home/ann", {NAME: tried(), "mine.ipynb": SOLVED}, has_progress=has_progress)
    home("all/home/lab2", has_progress=has_progress)
    shutil.make_archive("all", "zip", "all")
    ann, lab2 = collect(*paths(pattern))
    assert (ann.student.name, lab2.student.name) == ("ann", "lab2")
    assert {copy.name for copy in ann.copies} == {f"superlearner/{NAME}", "superlearner/mine.ipynb"}
    assert [(copy.name, copy.outline.is_worked) for copy in lab2.copies] == [(f"superlearner/{NAME}", False)]
    assert ann.notes == lab2.notes == ()


@pytest.mark.parametrize(
    "pattern", ["all", "all/home/ann", "ann.zip", "*/*/ann/superlearner", "*/*/ann/superlearner/01*"]
)
def test_a_single_home_is_one_student_too(pattern):
    home("all/home/ann", {NAME: tried(), f"{LESSON.name}_2.ipynb": SOLVED})
    shutil.make_archive("ann", "zip", "all/home/ann")
    [ann] = collect(*paths(pattern))
    assert (ann.student.name, len(ann.copies)) == ("ann", 2)


@pytest.mark.parametrize(
    "pattern", ["tess/superlearner/class", "tess/superlearner/class/*", "tess/*/??.ipynb"]
)
def test_a_class_in_the_teachers_own_home_keeps_its_names(pattern):
    home("tess", {f"{folder}{name}.ipynb": SOLVED for folder in ("", "class/") for name in ("cy", "di")})
    assert [one.student.name for one in collect(*paths(pattern))] == ["cy", "di"]


def test_an_uploaded_folder_of_notebooks_does_not_swallow_its_classmates():
    home("class", {NAME: tried()}, has_progress=False)
    write({"class/bob.ipynb": SOLVED})
    assert [one.student.name for one in collect("class")] == ["bob", "superlearner"]


@pytest.mark.parametrize("pattern", ["home", "home/*", "home/ann"])
@pytest.mark.parametrize(
    "names",
    [
        ["submission_1/work.ipynb", "submission_2/work.ipynb"],
        ["lab_2027_0201_final.ipynb"],
        ["superlearner/Lab 1_bob_attempt_2027-02-01-12-00-00_work.ipynb"],
    ],
)
def test_a_name_like_a_platforms_does_not_take_work_out_of_a_home(names, pattern):
    home("home/ann")
    home("home/bob")
    write({f"home/ann/{name}": tried(f"# {name}") for name in names})
    ann, *others = collect(*paths(pattern))
    assert (ann.student.name, sorted(copy.name for copy in ann.copies)) == ("ann", names)
    assert [one.student.name for one in others] == ([] if pattern == "home/ann" else ["bob"])


def test_a_home_that_was_uploaded_to_a_platform_is_named_by_the_platform():
    home("class/Ann Lee_17_assignsubmission_file/jovyan", {NAME: SOLVED})
    [ann] = collect("class")
    assert (ann.student.label, ann.name) == ("Ann Lee (17)", f"jovyan/superlearner/{NAME}")


def test_a_link_to_a_classmates_notebook_counts_only_for_the_classmate():
    home("home/ann")
    home("home/bob", {NAME: SOLVED})
    Path("home/ann/superlearner/mine.ipynb").symlink_to(f"../../bob/superlearner/{NAME}")
    assert [one.outline.is_worked for one in collect("home")] == [False, True]


def test_a_playground_is_no_attempt_under_any_name_or_release():
    early = PLAYGROUND.replace("sl.lesson(", "print(")
    home("home/ann", {"ideas.ipynb": PLAYGROUND, "playground.ipynb": early, "playground-Copy1.ipynb": early})
    [ann] = collect("home")
    assert [copy.name for copy in ann.copies] == [f"superlearner/{NAME}"]


def test_five_distinct_copies_are_graded_those_with_saved_passes_first():
    copies = {f"{number}.ipynb": tried(f"# {number}") for number in range(1, 7)}
    home("home/ann", {"0.ipynb": tried(saved_pass=True), "twin.ipynb": copies["6.ipynb"], **copies})
    [ann] = collect("home")
    assert ann.name == "superlearner/0.ipynb"
    assert len({copy.outline.fingerprint for copy in ann.copies}) == len(ann.copies) == 5
    assert ann.notes[0].startswith("Only 5 copies were graded, and not superlearner/")


def test_the_kept_versions_in_a_download_are_neither_graded_nor_readable():
    kept = {f"progress_code/{LESSON.name}.{suffix}": LESSON.solution(EXERCISE) for suffix in ("txt", "py")}
    write({"ann.zip": zipped({"superlearner-work.json": "{}", NAME: tried(), **kept})})
    [ann] = collect("ann.zip")
    assert ([copy.name for copy in ann.copies], ann.notes) == ([NAME], ())
    assert not list(ann.folder.rglob("progress_code"))


PASSED = Grade("a", "A", "passed", "", None, "", "")
POINTS = {"a": 1, "b": 1, "c": 3}


def graded(name: str, passed: str, *, judged: bool = True):
    copy = Submission(Student("ann"), Path("ann"), Path(name), name, (), Outline(), name)
    outcomes = {id: "passed" if id in passed else "wrong" for id in POINTS}
    return copy, [replace(PASSED, id=id, outcome=one, judged=judged) for id, one in outcomes.items()]


def test_the_copy_with_most_points_counts_whichever_finishes_first():
    (first, two_passes), (second, one_pass) = graded("first", "ab"), graded("second", "c")
    student = replace(first, others=(second,))
    finished = []
    copies = BestCopies([student], POINTS, lambda *result: finished.append(result))
    copies.add(second, one_pass)
    copies.add(student, two_passes)
    [(best, grades)] = finished
    assert grades == one_pass
    assert best.notes == ("Of 2 copies, second (3 of 5) counts, and not first (2 of 5).",)


@pytest.mark.parametrize(("passed", "counts"), [("ab", "unknown"), ("abc", "known")])
def test_only_full_points_outrank_a_copy_that_was_not_judged(passed, counts):
    best, _ = best_of([graded("known", passed), graded("unknown", "", judged=False)], POINTS)
    assert best.name == counts


def entered(table: bytes, pattern: str, outcome: str):
    """Enter the first student's result into a table, and return the mark and the update."""
    scheme = Scheme(LESSON.name, {EXERCISE: 1})
    mark = Mark(scheme, collect(*paths(pattern))[0], (replace(PASSED, id=EXERCISE, outcome=outcome),))
    own = OwnTable(scheme, table)
    own.match([mark.student])
    return mark, own.update(table, b"", [mark], "")


@pytest.mark.parametrize("name", [EXERCISE, "work", "lee"])
@pytest.mark.parametrize(
    ("pattern", "notebooks"),
    [
        ("home", "superlearner"),
        ("home/*", "superlearner"),
        ("home/{}", "superlearner"),
        ("home/*/superlearner", "superlearner"),
        ("home", "renamed"),
        ("home/*", "renamed"),
    ],
)
def test_a_new_file_in_a_home_keeps_the_students_row_and_page(name, pattern, notebooks):
    write({f"home/{name}/{notebooks}/{NAME}": UNTOUCHED})
    home("home/zoe")
    before, first = entered(b"", pattern.format(name), "wrong")
    write({f"home/{name}/{notebooks}/{LESSON.name}_updated.ipynb": SOLVED})
    after, second = entered(first.content, pattern.format(name), "passed")
    assert first.changes + second.changes == [f"{name}: 0 -> 1"]
    [row] = csv.DictReader(second.content.decode("utf-8-sig").splitlines())
    assert (row["student"], row["notes"]) == (name, "")
    assert before.identity == after.identity


def test_namesakes_homes_in_two_folders_may_be_two_people():
    home("monday/lee")
    home("tuesday/lee", {NAME: SOLVED})
    _, first = entered(b"", "monday", "wrong")
    _, second = entered(first.content, "tuesday", "passed")
    assert "If these are two people" in second.changes[-1]


def test_an_archive_of_notebooks_with_a_generic_name_names_nobody():
    write({"homework.zip": zipped({f"superlearner/{NAME}": SOLVED})})
    _, update = entered(b"", "homework.zip", "passed")
    assert "names no student" in update.changes[0]


@pytest.mark.slow
def test_homes_are_marked_and_those_without_work_are_listed():
    home("home/ann", {NAME: tried(saved_pass=True), "week 1/mine.ipynb": SOLVED})
    home("home/bob")
    home("home/cyd")
    Path(f"home/cyd/superlearner/{NAME}").unlink()
    kept = {"exercise": EXERCISE, "outcome": "passed", "at": 1, "source": LESSON.solution(EXERCISE)}
    write({f"home/bob/.local/share/superlearner/progress_code/{LESSON.name}.txt": json.dumps(kept)})
    write({"home/dee/.bashrc": "", "roster.csv": "login,name\nann,A\nbob,B\ncyd,C\ndee,D\neve,Eve Ek\n"})
    result = grade(
        1, "home", "--roster", "roster.csv", "--column", "Lab", "--gradebook", "marks.csv", "--json"
    )
    assert [row[2] for row in read_gradebook()] == ["Lab", "1", "0", "0", "", ""]
    document = json.loads(result.stdout)
    absent = "Eve Ek (eve), who is in the roster but has no files in this run"
    assert document["without_work"] == ["bob", "cyd", "dee", absent]
    assert f"No worked copy of this lesson was found for:\n  bob\n  cyd\n  dee\n  {absent}" in result.stderr
    ann = document["students"][0]
    assert Path(ann["file"]) == Path("home/ann/superlearner/week 1/mine.ipynb")
    assert "superlearner/week 1/mine.ipynb (1 of 1) counts" in ann["notes"][0]


@pytest.mark.slow
@pytest.mark.parametrize("passing", [NAME, f"{LESSON.name}_2.ipynb"])
@pytest.mark.full_after(1)
def test_the_better_copy_of_a_download_counts_here_and_on_gradescope(passing):
    files = dict.fromkeys([NAME, f"{LESSON.name}_2.ipynb"], tried(saved_pass=True)) | {passing: SOLVED}
    write({"class/bob/superlearner-work-2027-02-01.zip": zipped({"superlearner-work.json": "{}"} | files)})
    grade(1, "class", "--gradebook", "marks.csv")
    [row] = csv.DictReader(Path("marks.csv").read_text("utf-8-sig").splitlines())
    assert (row["student"], row["total (of 1)"]) == ("bob", "1")
    grade(1, "class/bob", "--gradescope", "results.json")
    results = json.loads(Path("results.json").read_bytes())
    assert results["score"] == 1
    assert f"{passing} (1 of 1) counts" in results["output"]


def test_the_playground_earns_nothing_on_gradescope():
    write({"upload/work.ipynb": PLAYGROUND})
    grade(1, "upload", "--gradescope", "results.json")
    results = json.loads(Path("results.json").read_bytes())
    assert results["score"] == 0
    assert "work.ipynb belongs to playground" in results["tests"][0]["output"]


@pytest.mark.slow
def test_the_page_shows_the_judged_code_as_text_even_if_it_ends_python():
    exits = "import os; os._exit(0)  # <i>"
    helper = {"class/cy/work.py": f"import tools\n{LESSON.solution(EXERCISE)}", "class/cy/tools.py": "N = 42"}
    write({"class/ann.ipynb": tried(), "class/bob.ipynb": tried(exits), **helper})
    grade(1, "class", "--html", "pages", "--gradebook", "marks.csv")
    code = {
        name: Path(f"pages/{name}.html").read_text("utf-8").partition("The code that was judged")[2]
        for name in ("ann", "bob", "cy")
    }
    assert escape("# <b>not yet</b>") in code["ann"]
    assert "q.experiment" not in code["ann"]
    assert escape(exits) in code["bob"]
    assert "# tools.py\nN = 42" in code["cy"]


@pytest.mark.parametrize("pattern", ["home", "home/*", f"home/*/{PROGRESS}"])
def test_progress_in_homes_is_named_after_them(pattern):
    home("home/ann")
    home("home/bob")
    home("home/cyd", has_progress=False)
    result = CliRunner().invoke(
        main, ["lessons", "class", *paths(pattern), "--gradebook", "marks.csv", "--json"]
    )
    assert [row[0] for row in read_gradebook()[1:]] == ["ann", "bob"]
    left_out = [] if PROGRESS in pattern else [f"{Path('home/cyd')} has no readable progress."]
    assert json.loads(result.stdout)["left_out"] == left_out


@pytest.mark.parametrize("pattern", ["home", "home/*"])
def test_a_home_whose_notebooks_were_moved_is_reported_once(pattern):
    home("home/ann")
    write({f"home/bob/course/{NAME}": UNTOUCHED, "home/bob/course/images/hall.svg": "<svg/>"})
    result = CliRunner().invoke(main, ["lessons", "class", *paths(pattern), "--json"])
    assert json.loads(result.stdout)["left_out"] == [f"{Path('home/bob')} has no readable progress."]


def test_homes_that_share_a_learner_id_keep_their_own_rows():
    for folder in ("monday/ann", "friday/ann", "friday/joann"):
        home(folder)
    result = CliRunner().invoke(
        main, ["lessons", "class", "monday", "friday", "--gradebook", "marks.csv", "--names"]
    )
    assert [row[0] for row in read_gradebook()[1:]] == ["ann", "joann"]
    assert "count separately (--by-folder merges each folder): ann = joann." in result.output


@pytest.mark.skipif(sys.platform == "win32", reason="a folder's name cannot have a backslash")
@pytest.mark.parametrize(
    ("given", "separator"), [("collected", "\\"), ("collected/*", "\\"), ("collected.zip", "/")]
)
def test_accounts_of_one_domain_are_different_students(given, separator):
    for account in ("CAMPUS\\cy", "CAMPUS\\di", "ann"):
        home(f"collected/{account}", {NAME: tried()})
    shutil.make_archive("collected", "zip", "collected")
    names = [one.student.name for one in collect(*paths(given))]
    assert names == ["ann", f"CAMPUS{separator}cy", f"CAMPUS{separator}di"]


@pytest.mark.skipif(sys.platform == "win32", reason="a folder's name cannot have a backslash")
@pytest.mark.slow
def test_a_hubs_accounts_match_the_logins_in_a_roster():
    home("collected/jupyter-ann", {NAME: SOLVED})
    home("collected/CAMPUS\\bob")
    home("collected/jupyter-cy", {NAME: SOLVED})
    write({"roster.csv": "Name,Username,Lab\nAnn,ann,\nBob,bob,\nCy,cy,\nOther Cy,jupyter-cy,\n"})
    grade(
        "1",
        "collected",
        "--roster",
        "roster.csv",
        "--column",
        "Lab",
        "--id-column",
        "Username",
        "--html",
        "pages",
    )
    with Path("roster.csv").open(encoding="utf-8-sig") as table:
        marks = {row["Username"]: row["Lab"] for row in csv.DictReader(table)}
    assert marks == {"ann": "1", "bob": "0", "cy": "", "jupyter-cy": "1"}


@pytest.mark.parametrize("given", ["collected", "collected.zip"])
@pytest.mark.parametrize("marker", ["conda-meta/history", "pyvenv.cfg"])
def test_a_library_in_a_home_is_no_attempt(marker, given):
    home("collected/ann")
    library = "class Counter(dict):\n    pass\n"
    write({f"collected/ann/env/{marker}": "", "collected/ann/env/lib/collections.py": library})
    write({"collected/ann/env/mine.py": library + "# mine"})
    shutil.make_archive("collected", "zip", "collected")
    [ann] = collect(given)
    assert [copy.name for copy in ann.copies if copy.outline.is_worked] == ["env/mine.py"]


@pytest.mark.slow
def test_a_home_that_was_empty_at_first_is_still_one_person():
    home("collected/ann")
    Path("collected/cat").mkdir()
    grade("1", "collected", "--gradebook", "marks.csv")
    home("collected/cat", {NAME: SOLVED})
    output = grade("1", "collected", "--gradebook", "marks.csv").output
    assert "cat: 1 of 1" in output
    assert "two people" not in output


def test_a_number_that_fits_two_lessons_is_refused():
    assert CliRunner().invoke(main, ["lessons", "new", "A full queue"]).exit_code == 0
    shutil.copytree("lessons/50_a_full_queue", "lessons/50_a_small_hall")
    home("collected/ann")
    refused = grade("50", "collected", "--gradebook", "marks.csv")
    assert "50 fits several lessons: 50_a_full_queue, 50_a_small_hall" in refused.output
    assert not Path("marks.csv").exists()


def test_a_renamed_lesson_is_not_packed_from_its_earlier_folder():
    def pack(name):
        return CliRunner().invoke(main, ["lessons", "pack", name, "--with-solutions", "--output", "50.zip"])

    assert CliRunner().invoke(main, ["lessons", "new", "A full queue"]).exit_code == 0
    shutil.copytree("lessons/50_a_full_queue", "lessons/50_a_small_hall")
    assert "50 fits several lessons: 50_a_full_queue, 50_a_small_hall" in pack("50").output
    assert not Path("50.zip").exists()
    assert pack("50_a_full_queue").exit_code == 0
