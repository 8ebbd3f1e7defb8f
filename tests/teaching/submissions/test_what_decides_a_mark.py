"""A mark depends on the student's work and the teacher's options, and on nothing else."""

import json
import os
import random
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

import superlearner
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.own_table import OwnTable
from superlearner.teaching.marking.updates import Entry, same_mark, why_kept
from superlearner.teaching.submissions import gradescope, reports
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.class_run import ClassRun
from superlearner.teaching.submissions.files import Outline
from superlearner.teaching.submissions.grader import Grade, Grader, _unfinished
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.marking_kit import CODE, collect, grade, write, zipped

#: A lesson with three exercises.
LESSON = find_lesson("13")
PASSED = Grade("first", "First", "passed", "", None, "", "")
WRONG = replace(PASSED, outcome="wrong")
KILLED = replace(PASSED, outcome="crashed", died=True)
TIMED_OUT = replace(PASSED, outcome="crashed", feedback="Does a loop in your code never end?")
NOT_JUDGED = replace(PASSED, outcome="not tried", judged=False)


@pytest.fixture(autouse=True)
def _in_scratch_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))


PROBE = """
import json, os, pathlib, random
from superlearner.teaching.grading import seeds, thorough

seen = dict(
    scenario=seeds.seeded(3),
    random=random.random(),
    effort=thorough.effort.get().factor,
    environment=dict(os.environ),
)
pathlib.Path(__file__).with_name("seen.json").write_text(json.dumps(seen))
"""


@pytest.mark.slow
def test_a_submission_does_not_get_the_teachers_secrets(monkeypatch):
    for name in ("CANVAS_API_TOKEN", "PYTHONANYWHERE_KEY", "DASK_SUPERLEARNER__ALERTS__WEBHOOK"):
        monkeypatch.setenv(name, "https://localhost/moonlight")
    write({"work.py": PROBE})
    grade("01", "work.py")
    seen = Path("seen.json").read_text("utf-8")
    assert json.loads(seen)["environment"]["PATH"] == os.environ["PATH"]
    assert "moonlight" not in seen


@pytest.mark.slow
@pytest.mark.parametrize(("options", "seed", "effort"), [([], 0, 1), (["--seed", 7, "--thorough"], 7, 20)])
def test_the_process_of_a_check_has_the_teachers_seed_and_effort(options, seed, effort):
    write({"work.py": PROBE})
    grade("01", "work.py", *options)
    seen = json.loads(Path("seen.json").read_bytes())
    environment = seen.pop("environment")
    assert seen == {"scenario": 1000 * seed + 3, "random": random.Random(seed).random(), "effort": effort}
    assert environment["PYTHONHASHSEED"] == "1"
    for name in ("SUPERLEARNER_RUNTIME_DIR", "SUPERLEARNER_STATE_DIR", "SUPERLEARNER_PROGRESS", "TMPDIR"):
        assert environment[name] != os.environ[name]


def test_an_autograder_grades_with_its_settings(monkeypatch):
    used = []

    def check(grader, exercise, *_):
        used.append((grader.seed, grader.timeout, grader.memory))
        return replace(PASSED, id=exercise.id)

    monkeypatch.setattr(Grader, "_grade_exercise", check)
    shutil.copytree(find_lesson("01").folder, "lessons/31_own")
    settings = {"lesson": "31_own", "points": {"counter": 4}, "seed": 7, "timeout": 50, "memory": 560}
    write({"settings.json": json.dumps(settings), "upload/work.py": CODE})
    gradescope.main(Path("settings.json"), Path("upload"), Path("results.json"))
    assert used == [(7, 50, 560)]
    assert json.loads(Path("results.json").read_bytes())["score"] == 4


# -- Retries, and the results of an interrupted run


class Scripted(Grader):
    """Gives these results instead of running checks, and then passes everything."""

    def __init__(self, *results, lesson=LESSON, **options):
        super().__init__(lesson, **{"seed": 0, "timeout": 60} | options)
        self._results = iter(results)
        #: For each check: the number of its exercise, and those of the failed ones that it was told of.
        self.checks = []

    def _grade_exercise(self, exercise, file, failed, scratch):
        number = list(self.exercises).index
        self.checks.append((number(exercise.id), [*map(number, failed)]))
        result = next(self._results, PASSED)
        if result is KeyboardInterrupt:
            raise result
        return replace(result, id=exercise.id)


@pytest.fixture
def ann():
    write({"ann/work.py": CODE, "ann/tools/helper.py": ""})
    return Submission(Student("Ann"), Path("ann"), Path("ann/work.py"), "work.py", (), Outline())


def outcomes(grader, submission, *, forget=False):
    finished = []
    run = ClassRun(grader, lambda _, grades: finished.extend(grades), announce=lambda _: None)
    run.grade([submission], jobs=1)
    if forget:
        run.forget()
    return [one.outcome for one in finished]


def test_only_a_killed_check_gets_a_second_try():
    grader = Scripted(KILLED, PASSED, KILLED, KILLED, WRONG)
    assert [one.outcome for one in grader.grade(Path())] == ["passed", "crashed", "wrong"]
    assert grader.checks == [(0, []), (0, []), (1, []), (1, []), (2, [1])]


@pytest.mark.parametrize("setback", [[TIMED_OUT], [KILLED, KILLED]])
def test_a_setback_costs_no_points_if_the_check_passes_alone(ann, setback):
    grader = Scripted(WRONG, *setback)
    assert outcomes(grader, ann) == ["wrong", "passed", "passed"]
    assert grader.checks[-2:] == [(1, [0]), (2, [0])]
    assert outcomes(Scripted(KeyboardInterrupt), ann) == ["wrong", "passed", "passed"]


@pytest.mark.parametrize("outcome", ["wrong", "crashed", "not tried"])
def test_an_interrupted_submission_continues_with_its_next_exercise(ann, outcome):
    with pytest.raises(KeyboardInterrupt):
        outcomes(Scripted(PASSED, replace(PASSED, outcome=outcome), KeyboardInterrupt), ann)
    grader = Scripted()
    assert outcomes(grader, ann) == ["passed", outcome, "passed"]
    assert grader.checks == [(2, [1])]


def test_results_are_kept_although_the_submission_writes_into_its_folder(ann):
    class Writing(Scripted):
        def _grade_exercise(self, *arguments):
            write({"ann/log.txt": "Started."})
            return super()._grade_exercise(*arguments)

    outcomes(Writing(WRONG), ann)
    Path("ann/log.txt").unlink()  # each run unpacks the download again
    assert outcomes(Scripted(), ann)[0] == "wrong"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("option", [{"seed": 7}, {"timeout": 61}, {"thorough": True}])
def test_kept_results_are_not_used_with_other_options(ann, option):
    outcomes(Scripted(WRONG), ann)
    assert outcomes(Scripted(**option), ann)[0] == "passed"
    assert outcomes(Scripted(), ann)[0] == "wrong"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "file", ["ann/work.py", "ann/tools/helper.py", "31_own/check.py", "state/grading/*.json"]
)
def test_kept_results_are_not_used_after_a_file_has_changed(ann, file):
    lesson = Lesson(Path(shutil.copytree(find_lesson("01").folder, "31_own")).absolute())
    outcomes(Scripted(WRONG, lesson=lesson), ann)
    (path,) = Path().glob(file)
    path.write_bytes(path.read_bytes() + b"\n# changed")
    assert outcomes(Scripted(lesson=lesson), ann) == ["passed"]


def test_kept_results_belong_to_one_student_file_and_release(ann, monkeypatch):
    outcomes(Scripted(WRONG), ann)
    assert outcomes(Scripted(), replace(ann, student=Student("Ann", id="2")))[0] == "passed"
    assert outcomes(Scripted(), replace(ann, origin="tools/helper.py"))[0] == "passed"
    monkeypatch.setattr(superlearner, "__version__", "99.0")
    assert outcomes(Scripted(), ann)[0] == "passed"


def test_results_are_not_kept_after_a_finished_run_or_a_failure_of_a_check(ann):
    outcomes(Scripted(WRONG), ann, forget=True)
    assert outcomes(Scripted(PASSED, NOT_JUDGED), ann) == ["passed", "not tried", "passed"]
    assert outcomes(Scripted(), ann) == ["passed"] * 3


@pytest.mark.parametrize(
    ("limit", "exit_code", "expected"),
    [
        (None, 0, set()),
        (None, 1, {"died", "doubt"}),
        (None, -9, {"died", "doubt"}),
        ("Your code used more than 9 MiB of memory, and was stopped.", -9, {"doubt"}),
        (TIMED_OUT.feedback, -9, {"timed_out"}),
    ],
)
def test_a_check_without_a_result_fails_with_its_cause(limit, exit_code, expected):
    one = _unfinished(Scripted().exercises["restart"], limit, exit_code).brief()
    assert one.outcome == "crashed"
    assert {name for name in ("died", "doubt", "timed_out") if getattr(one, name)} == expected


# -- Points

SCHEME = Scheme("lesson", {"first": 0.1, "second": 4.25, "third": 0.2})


def mark_with(second, submission):
    return Mark(SCHEME, submission, (PASSED, replace(second, id="second"), replace(PASSED, id="third")))


@pytest.mark.parametrize("outcome", ["wrong", "crashed", "not tried"])
def test_every_report_gives_points_only_for_a_pass(ann, outcome):
    mark = mark_with(replace(PASSED, outcome=outcome), ann)
    assert mark.scores == [0.3, 0.1, 0, 0.2]
    assert mark.result == "0.3 of 4.55 points"
    assert [one["points"] for one in mark.document()["exercises"]] == [0.1, 0, 0.2]
    results = reports.gradescope(mark.grades, SCHEME.points)
    assert results["score"] == 0.3
    assert results["output"] == "2 of 3 passed."
    rows = [(one["score"], one["max_score"], one["status"]) for one in results["tests"]]
    assert rows == [(0.1, 0.1, "passed"), (0, 4.25, "failed"), (0.2, 0.2, "passed")]


def test_gradescope_gets_no_score_for_an_exercise_that_was_not_judged(ann):
    doubt = "Not judged: the solution imports steps."
    mark = mark_with(replace(PASSED, outcome="crashed", judged=False, doubt=doubt), ann)
    results = reports.gradescope(mark.grades, SCHEME.points)
    assert [one.get("score") for one in results["tests"]] == [0.1, None, 0.2]
    assert "status" not in results["tests"][1]
    assert doubt in results["output"]
    assert "not final" in results["output"]


def test_full_marks_are_exact_and_need_no_review(ann):
    late = replace(ann, student=Student("Ann", late=True), notes=("Two files.",))
    mark = mark_with(replace(PASSED, equals_worked=True), late)
    assert mark.total == reports.total(mark.grades, SCHEME.points) == 4.55
    assert mark.notes == ["Late.", "Two files.", "Same as the worked solution: second."]
    assert mark.to_review == []
    assert mark_with(TIMED_OUT, late).to_review == ["Two files.", "Time limit reached twice: second."]
    assert Scheme("lesson", {"first": 0.1, "second": 0.2}).most == 0.3
    assert SCHEME.totals() == {0, 0.1, 0.2, 0.3, 4.25, 4.35, 4.45, 4.55}


@pytest.mark.parametrize("outcome", ["wrong", "crashed", "not tried"])
def test_only_a_failure_is_doubted(ann, outcome):
    notebook = replace(ann, outline=Outline(other_lesson="02", passed=frozenset({PASSED.title})))
    failed = replace(PASSED, outcome=outcome, doubt="An import failed.")
    assert mark_with(failed, notebook).to_review == [
        "This notebook is for another lesson: 02.",
        "An import failed.",
        "Passed in the notebook's saved output, but not here: second.",
    ]
    assert mark_with(PASSED, notebook).notes == []


def test_a_pass_that_was_worth_nothing_counts_when_the_points_change(ann):
    optional = Scheme("lesson", {**SCHEME.points, "second": 0})
    mark = replace(mark_with(PASSED, ann), scheme=optional)
    table = OwnTable(optional, b"").update(b"", b"", [mark], backup="").content
    assert OwnTable(SCHEME, table).update(table, b"", [], backup="").changes == ["Ann: 0.3 -> 4.55"]


def test_one_exercise_that_was_not_judged_withholds_the_whole_mark(ann):
    mark = mark_with(NOT_JUDGED, ann)
    assert mark.total is None
    assert [one["points"] for one in mark.document()["exercises"]] == [0.1, None, 0.2]


@pytest.mark.parametrize(
    ("entry", "total", "attempt", "kept"),
    [
        (Entry("2", edited=False, attempt=2), 1, 1, True),
        (Entry("2", edited=False, attempt=2), 1, 2, False),
        (Entry("2", edited=False, attempt=2), 0, 3, False),
        (Entry("2", edited=False, attempt=2), 1, 0, False),
        (Entry("2", edited=False), None, 0, True),
        (Entry("2", edited=True), 3, 9, True),
        (Entry("2", edited=None), 3, 0, True),
        (Entry("2", edited=None), 2, 0, False),
        (Entry("2", edited=False, other_lesson="other"), 0, 0, True),
        (Entry("2", edited=False, other_lesson="other"), 1, 0, True),
        (Entry("0.00", edited=False, other_lesson="other"), 1, 0, False),
        (Entry("0", edited=False, attempt=2, other_lesson="other"), 1, 1, False),
        (Entry(" ", edited=True), 1, 0, False),
        (Entry("", edited=True, is_cleared=True), 1, 0, True),
    ],
)
def test_which_mark_in_a_table_is_kept(entry, total, attempt, kept):
    assert (why_kept(entry, total, attempt) is not None) == kept


@pytest.mark.parametrize(
    ("one", "other"), [("0.00", "0"), ("Needs Grading(2.00)", "2"), ("Needs Grading", "")]
)
def test_a_platforms_spelling_is_no_edit(one, other):
    assert same_mark(one, other)
    assert same_mark(other, one)


def test_a_platforms_rounding_is_no_edit_but_a_hundredth_of_a_point_is():
    assert same_mark("0.13", "0.125")
    assert not same_mark("0.13", "0.12")
    assert not same_mark("0.12", "0.13")


# -- The file


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("names", [("a.py", "b.py"), ("b.py", "a.py")])
@pytest.mark.parametrize(
    ("newer_code", "chosen"), [("class Counter: n = 1", 1), ("class Counter:\n    ...", 0)]
)
def test_the_newer_of_two_files_is_graded_unless_it_has_more_blanks(names, newer_code, chosen):
    older, newer = (f"all/ann/{name}" for name in names)
    write({older: CODE, newer: newer_code, "all/bob/work.py": CODE})
    os.utime(older, (1e9, 1e9))
    assert collect("all")[0].file.name == names[chosen]


@pytest.mark.parametrize(("upload", "is_explained"), [("ann/work.py", False), ("ann.zip", True)])
def test_gradescope_grades_a_file_next_to_its_modules(upload, is_explained):
    class Importing(Scripted):
        def _grade_exercise(self, exercise, file, *_):
            return replace(PASSED if file.with_name("tools.py").exists() else WRONG, id=exercise.id)

    files = {"ann/work.py": "q.check('restart', mine)", "ann/tools.py": "", "ann/old.ipynb": "{"}
    write(files | {"ann.zip": zipped(files)})
    grader = Importing()
    list(
        gradescope.grade_upload(
            grader, Path(upload), Path("results.json"), dict.fromkeys(grader.exercises, 1)
        )
    )
    results = json.loads(Path("results.json").read_bytes())
    assert results["score"] == 3
    assert ("old.ipynb is not a valid" in results["output"]) == is_explained
