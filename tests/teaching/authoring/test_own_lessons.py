"""A teacher's own lesson: checked, packed, added by a student, and updated."""

import json
import re
import stat
import sys
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli.app import main
from superlearner.teaching.authoring import dry_run, package
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.course import added_folder
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.learner.notebook_copies import copy_notebooks

NAME = "50_retries"


def lessons(*arguments):
    return CliRunner().invoke(main, ["lessons", *map(str, arguments)])


def change(path: Path, old: str, new: str) -> str:
    """Replace text in a lesson's file, and return the place at which a problem in it is reported."""
    text = path.read_text("utf-8")
    path.write_text(text.replace(old, new, 1))
    return f"{NAME}/{path.name}:{text[: text.index(old)].count(chr(10)) + 1}: "


@pytest.fixture
def lesson(tmp_path, monkeypatch) -> Path:
    """The folder of a lesson with a picture, modules for its cells, and a module for its checks."""
    monkeypatch.setenv("HOME", str(tmp_path / "student"))
    monkeypatch.setenv("USERPROFILE", str(tmp_path / "student"))
    (tmp_path / "teacher").mkdir()
    monkeypatch.chdir(tmp_path / "teacher")
    folder = create_lesson("Retries")
    change(
        folder / "lesson.md", "import superlearner as sl", "import superlearner as sl\nfrom bank import LIMIT"
    )
    change(folder / "lesson.md", "## Predict", "![States](pictures/states.svg)\n\n## Predict")
    change(folder / "check.py", "from superlearner", "import answers\nfrom superlearner")
    (folder / "pictures").mkdir()
    files = {"bank.py": "from rules import LIMIT\n", "rules.py": "LIMIT = 3\n", "answers.py": ""}
    for name, text in (files | {"pictures/states.svg": "<svg/>"}).items():
        (folder / name).write_text(text)
    return folder


def names(folder: Path) -> set[str]:
    return {path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()}


def test_a_number_needs_no_leading_zero():
    assert find_lesson("2") == find_lesson("02")


def test_an_own_lesson_adds_to_the_course(lesson):
    listed = [row["name"] for row in json.loads(lessons("list", "--json").stdout)]
    assert {"02_someone_is_watching", NAME} <= set(listed)
    assert (find_lesson("02").name, find_lesson("50").folder) == ("02_someone_is_watching", lesson)


@pytest.mark.parametrize("added", [False, True], ids=["in the teacher's folder", "added by a student"])
def test_an_own_lesson_keeps_a_number_that_part_two_also_has(lesson, added, tmp_path, monkeypatch):
    own = lesson.rename(lesson.with_name("13_zebras"))
    course = tmp_path / "course" / "lessons" / "13_write_a_supervisor"
    course.mkdir(parents=True)
    (course / "lesson.md").write_text("# Part two")
    monkeypatch.setattr(sys.modules[Lesson.__module__], "course_folder", lambda: tmp_path / "course")
    if added:
        package.add(own)
        monkeypatch.chdir(tmp_path)
    assert (find_lesson("13").name, find_lesson("13").part) == ("13_zebras", None)
    assert (find_lesson("13_write_a_supervisor").folder, find_lesson("13_write_a_supervisor").part) == (
        course,
        2,
    )


def test_build_copies_what_the_notebook_needs_and_keeps_an_edited_copy(lesson):
    lessons("build")
    built = Path("notebooks")
    assert names(built) == {f"{NAME}.ipynb", "bank.py", "rules.py", "pictures/states.svg"}
    assert lessons("check").exit_code == 0
    (built / "rules.py").write_text("LIMIT = 4\n")
    assert "rules.py is out of date" in lessons("check").stdout
    lessons("build")
    assert [(built / name).read_text("utf-8") for name in ("rules.py", "rules_2.py")] == [
        "LIMIT = 3\n",
        "LIMIT = 4\n",
    ]


@pytest.mark.slow
def test_two_lessons_cannot_have_different_files_of_one_name(lesson):
    other = create_lesson("Other")
    (other / "pictures").mkdir()
    (other / "pictures" / "states.svg").write_text("<svg></svg>")
    assert "has the same name but other content" in lessons("check").stdout
    assert lessons("add", lesson).exit_code == 0
    assert f"{NAME} has a different file named pictures/states.svg" in lessons("add", other).stderr


@pytest.mark.parametrize(
    ("file", "old", "new"),
    [
        ("lesson.md", "q.start(Hall)", "q.start(Hall"),
        (
            "lesson.md",
            "```{code-cell} ipython3\n:tags: [exercise-hall]",
            "```{code-cell} ipython3\n:tags: [a",
        ),
        ("check.py", "HALL = Exercise(", "HALL = Exercis("),
        ("check.py", "QUESTIONS = (KILLED, HALL)", "QUESTIONS = HALL"),
    ],
)
def test_check_names_the_line_of_a_mistake(lesson, file, old, new):
    place = change(lesson / file, old, new)
    assert problems(Lesson(lesson))[0].startswith(place)


@pytest.mark.parametrize("about", ["minutes: 30 min", "topics: queues"])
def test_metadata_that_the_panel_cannot_read_is_neither_passed_nor_packed(lesson, about):
    place = change(lesson / "lesson.md", "kernelspec:", f"lesson: {{{about}}}\nkernelspec:")
    lessons("build")
    checked = lessons("check")
    assert checked.exit_code == 1
    assert checked.stdout.startswith(f"{place}the front matter cannot be read")
    assert lessons("pack", "50", "--with-solutions").exit_code == 1


def test_check_names_the_line_in_an_imported_module(lesson):
    (lesson / "answers.py").write_text("\n\ndef broken(:\n")
    assert problems(Lesson(lesson))[0].startswith(f"{NAME}/answers.py:3: SyntaxError")


# -- check --run ----------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_valid_lesson_runs_with_its_modules_and_records_no_progress(lesson):
    lessons("build")
    checked = lessons("check", "--run")
    assert (checked.exit_code, checked.stdout) == (0, "")
    assert not list(added_folder().parent.glob("progress*"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "old", "new", "said"),
    [
        ("lesson.md", "q.start(Hall)", "q.start(Hall).no_such_method()", "AttributeError"),
        ("lesson.md", '"killed", "fresh"', '"killed", "kept"', "the solution predicts 'kept'"),
        ("check.py", "finders.answer_after(", "finders.answer_aftr(", "AttributeError"),
        ("check.py", "trial.call(", "trial.cal(", "AttributeError"),
        ("rules.py", "LIMIT = 3", "LIMIT = 3 / 0", "ZeroDivisionError"),
    ],
)
@pytest.mark.full
def test_running_names_the_line_of_a_mistake(lesson, file, old, new, said):
    place = change(lesson / file, old, new)
    [problem] = dry_run.simulated_complaints([Lesson(lesson)])
    assert problem.startswith(f"{place}{said}")


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("q.start(Hall)", "q.start([Hall])", "InvalidSpec"),
        ('box.kill("Hall")', 'box.kill("Hal")', "NoProcess"),
        ('"buy"))\n```', '"buy")); q.start([Hall])\n```', "InvalidSpec"),  # after the predicted result
    ],
)
def test_running_names_the_error_that_ends_an_experiment(lesson, old, new, error):
    place = change(lesson / "lesson.md", old, new)
    problem, *_ = dry_run.simulated_complaints([Lesson(lesson)])
    assert problem.startswith(f"{place}the experiment killed ended with {error}: ")


@pytest.mark.slow
@pytest.mark.full
def test_an_experiment_with_the_predicted_result_may_end_with_an_error(lesson):
    change(lesson / "lesson.md", '"buy"))\n```', '"buy"))\n    box.kill("Gone")\n```')
    assert dry_run.simulated_complaints([Lesson(lesson)]) == []


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(("name", "id"), [("passed", "hall"), ("found", "endless")])
def test_a_judge_that_returns_a_bool_is_told_what_to_return(lesson, name, id):
    checks = lesson / "check.py"
    source = checks.read_text("utf-8")
    checks.write_text(re.sub(rf"({name}=lambda seen:) .+ if (.+) else None", r"\1 \2", source), "utf-8")
    [problem] = dry_run.simulated_complaints([Lesson(lesson)])
    assert f"`{name}` of {id!r} returned" in problem
    assert "nothing was judged. Return the evidence" in problem


@pytest.mark.slow
@pytest.mark.full
def test_a_wrong_solution_fails_the_check(lesson):
    change(lesson / "lesson.md", "if sold == 3", "if sold == 4")
    lessons("build")
    checked = lessons("check", "--run", lesson)
    assert checked.exit_code == 1
    assert checked.stdout.startswith(f"{NAME}/lesson.md:")
    assert "the solution must get the verdict 'passed', but got 'wrong'" in checked.stdout


@pytest.mark.slow
@pytest.mark.full
def test_crash_in_a_helper_module_is_reported_at_its_line(lesson):
    (lesson / "till.py").write_text("def is_full(sold):\n    return sold == SEETS\n")
    change(
        lesson / "lesson.md",
        "import superlearner as sl",
        "import superlearner as sl\nfrom till import is_full",
    )
    change(lesson / "lesson.md", "if sold == 3", "if is_full(sold)")
    [problem] = dry_run.simulated_complaints([Lesson(lesson)])
    assert problem.startswith(f"{NAME}/till.py:2: in the exercise 'hall', the solution must")


@pytest.mark.slow
@pytest.mark.full
def test_endless_cell_is_stopped(lesson, monkeypatch):
    monkeypatch.setattr(dry_run, "STEP_LIMIT", 5)
    change(lesson / "lesson.md", "import superlearner as sl", "while True: pass")
    [problem] = dry_run.simulated_complaints([Lesson(lesson)])
    assert problem.startswith(f"{NAME}/lesson.md:")
    assert "did not finish within 5 s" in problem


# -- pack and add ---------------------------------------------------------------------------------------------


def test_a_packed_lesson_reaches_a_student_in_any_directory(lesson, tmp_path, monkeypatch):
    assert lessons("pack", "50", "--with-solutions").stdout == f"{NAME}.zip\n"
    monkeypatch.chdir(tmp_path)
    assert lessons("add", f"teacher/{NAME}.zip").stdout.startswith(f"Added {NAME}.")
    copies = names(tmp_path / "student" / "superlearner")
    assert {"00_start_here.ipynb", f"{NAME}.ipynb", "bank.py", "rules.py", "pictures/states.svg"} <= copies
    assert not {"answers.py", "check.py", "lesson.md"} & copies
    assert list(find_lesson("50").questions()) == ["killed", "hall"]
    assert tmp_path / "new" / f"{NAME}.ipynb" in copy_notebooks(tmp_path / "new").new


@pytest.mark.slow
def test_corrected_lesson_keeps_the_students_work(lesson, tmp_path):
    notebook = tmp_path / "student" / "superlearner" / f"{NAME}.ipynb"
    offer = notebook.with_stem(f"{NAME}_updated")

    def publish(old: str, new: str) -> str:
        change(lesson / "lesson.md", old, new)
        lessons("pack", lesson, "--with-solutions")
        return lessons("add", f"{NAME}.zip").stdout

    publish("# Retries", "# First")
    (lesson / "rules.py").write_text("LIMIT = 4\n")
    assert f"Updated: {notebook.name}, rules.py." in publish("# First", "# Second")
    notebook.write_text("my answers")
    assert f"Kept your {notebook.name}; the new version is {offer.name}." in publish("# Second", "# Third")
    publish("# Third", "# Fourth")
    assert "# Fourth" in offer.read_text("utf-8")
    offer.write_text("more answers")
    assert f"{NAME}_updated_2.ipynb" in publish("# Fourth", "# Fifth")
    assert (notebook.read_text("utf-8"), offer.read_text("utf-8")) == ("my answers", "more answers")


def test_pack_refuses_a_broken_lesson_and_overwrites_no_other_file(lesson):
    Path("grades.zip").write_text("mine")
    assert (
        "is not a lesson package"
        in lessons("pack", "50", "--with-solutions", "--output", "grades.zip").stderr
    )
    assert Path("grades.zip").read_text("utf-8") == "mine"
    place = change(lesson / "check.py", "HALL = Exercise(", "HALL = Exercis(")
    assert lessons("pack", "50", "--with-solutions").stderr.startswith(f"{NAME} was not packed: {place}")


LINK = zipfile.ZipInfo("a/link")
LINK.external_attr = (stat.S_IFLNK | 0o777) << 16


@pytest.mark.parametrize(
    ("files", "said"),
    [
        ({"a/../../outside.py": ""}, "leaves the lesson's folder"),
        ({"/a/outside.py": ""}, "leaves the lesson's folder"),
        ({"a/..\\outside.py": ""}, "not valid on every platform"),
        ({"a/nul.txt": ""}, "not valid on every platform"),
        ({"b/lesson.md": ""}, "exactly one folder"),
        ({"a/Lesson.md": ""}, "is used twice"),
        ({"a/x": "", "a/x/y": ""}, "is used twice"),
        ({LINK: "elsewhere"}, "is a link"),
        ({"a/large": "0" * 2000}, "at most"),
        ({f"a/{number}": "" for number in range(package.MAX_FILES)}, "at most 500 files"),
        ({"a/lesson.md": "```{code-cell}\n### BEGIN SOLUTION\n```"}, "a/lesson.md:2"),
    ],
)
def test_an_invalid_archive_is_refused_and_nothing_is_written(files, said, tmp_path, monkeypatch):
    monkeypatch.setattr(package, "MAX_BYTES", 1000)
    with zipfile.ZipFile(tmp_path / "a.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in ({"a/lesson.md": "# A"} | files).items():
            archive.writestr(name, content)
    added = lessons("add", tmp_path / "a.zip", "--into", tmp_path / "copies")
    assert added.stderr.startswith(f"{tmp_path / 'a.zip'} was not added: ")
    assert said in added.stderr
    assert names(tmp_path) == {"a.zip"}
    assert not list(added_folder().glob("*"))


def test_add_refuses_other_files_and_the_names_of_the_course(lesson):
    assert "is not a zip file" in lessons("add", lesson / "lesson.md").stderr
    assert "has no lesson.md" in lessons("add", lesson.parent).stderr
    assert "a notebook of the course" in lessons("add", lesson.rename(lesson.with_name("dashboard"))).stderr
