"""``lessons grade`` for a class: whose files are whose, the run, and the marks."""

import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import tracemalloc
import zipfile
from pathlib import Path

import psutil
import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.loader.selection import select
from superlearner.teaching.loader.source import statements
from superlearner.teaching.submissions.class_run import ClassRun, default_jobs
from superlearner.teaching.submissions.grader import Grade, Grader, _with_output
from superlearner.teaching.submissions.starter import starter_file
from tests.support.teaching.marking_kit import CODE, collect, grade, read_gradebook, write, zipped

ROSTER = "submission_7:\n  :submitters:\n  - :name: Ann Lee\n    :sid: '007'\n"


@pytest.fixture(autouse=True)
def _in_scratch_folder(tmp_path: Path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def checked(monkeypatch) -> list[tuple[str, bool]]:
    """Replace the child process. Record each file that is checked, and whether that was in the main thread."""
    calls = []

    def check(self, exercise, file, failed, scratch):
        alone = threading.current_thread() is threading.main_thread()
        calls.append((file.stem, alone))
        text = file.read_text("utf-8")
        if text == "interrupt" and len(calls) < 3:
            raise KeyboardInterrupt
        if text == "endless" or (text == "slow" and not alone):
            return Grade.unchecked(exercise, "crashed", "Does a loop in your code never end?")
        return Grade.unchecked(exercise, "wrong" if text == "wrong" else "passed", "Checked.")

    monkeypatch.setattr(Grader, "_grade_exercise", check)
    return calls


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    ("files", "expected"),
    [
        pytest.param(
            {
                "leeann_LATE_4711_90210_work-1.py": CODE,
                "leeann_LATE_4711_90211_helper.py": "",
                "leeann_4712_90212_work.zip": zipped({"src/work.py": CODE}),
                "anon_aB3x9_90213_work.py": CODE,
                "wu_4713_text.html": "",
            },
            [
                ("anon", "aB3x9", "work.py"),
                ("leeann", "4711", "work-1.py"),
                ("leeann", "4712", "work.py"),
                ("wu", "4713", None),
            ],
            id="canvas",
        ),
        pytest.param(
            {"leeann_4712_90212_work.zip": zipped({"src/work.py": CODE, "src/scratch.py": ""})},
            [("leeann", "4712", "work.py")],
            id="canvas with one archive",
        ),
        pytest.param(
            {"cs_425_2026_a.zip": zipped({"ann.py": CODE, "bob.py": CODE})},
            [("ann", "", "ann.py"), ("bob", "", "bob.py")],
            id="a class with a name like canvas's",
        ),
        pytest.param(
            {
                "Zoë Ng_17_assignsubmission_file/work.py": CODE,
                "Zoë Ng_17_assignsubmission_onlinetext/onlinetext.html": "",
                "Al Bo_18_assignsubmission_file_/work.py": CODE,
                "Cy Do_19_assignsubmission_file_work.py": CODE,
            },
            [("Al Bo", "18", "work.py"), ("Cy Do", "19", "work.py"), ("Zoë Ng", "17", "work.py")],
            id="moodle",
        ),
        pytest.param(
            {
                "Lab_A_alee_attempt_2026-10-01-12-00-00.txt": "Name: Ann Lee (alee)\nAssignment: Lab_A",
                "Lab_A_alee_attempt_2026-10-01-12-00-00_work.py": CODE,
                "Lab_A_alee_attempt_2026-10-01-12-00-00_steps.py": "",
                "Lab_A_b_ng_attempt_2026-10-01-12-00-00.txt": "Name: Bob Ng (b_ng)",
            },
            [("alee", "alee", "work.py"), ("b_ng", "b_ng", None)],
            id="blackboard",
        ),
        pytest.param(
            {
                "export/submission_7/work.py": CODE,
                "export/submission_8/work.py": CODE,
                "export/submission_metadata.yml": ROSTER,
            },
            [("Ann Lee", "007", "work.py"), ("submission_8", "8", "work.py")],
            id="gradescope",
        ),
        pytest.param(
            {
                "all/ann/a_helper.py": "",
                "all/ann/work.py": CODE,
                "all/bob.zip": zipped({"work.py": CODE}),
                "all/hw_1_2_cy.py": f"import tools\n{CODE}",
                "all/tools.py": "",
                "__MACOSX/all/._ann.py": "",
            },
            [("ann", "", "work.py"), ("bob", "", "work.py"), ("hw_1_2_cy", "", "hw_1_2_cy.py")],
            id="by hand",
        ),
    ],
)
@pytest.mark.parametrize("given", ["class.zip", "class"])
def test_files_are_sorted_by_student(files: dict, expected: list, given: str):
    write({"class.zip": zipped(files)} | {f"class/{name}": data for name, data in files.items()})
    found = [(one.student.name, one.student.id, one.file and one.file.name) for one in collect(given)]
    assert found == expected


def cells(*sources: str, **fields) -> str:
    return json.dumps({"cells": [{"cell_type": "code", "source": one, **fields} for one in sources]})


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("files", "labels"),
    [
        ("cs_425_200001_lab1.py", None),
        ("cs_425_200001_lab1.py cs_425_200002_lab1.py cs_425_200003_lab1.py", None),
        ("systems_2026_2001_lab1.py systems_2026_2002_Lab_1.py", None),
        ("cs_425_200001_a.py cs_425_200002_b.py ece_428_200003_a.py ece_428_200004_a.py", None),
        ("ann_425_2026_lab1.py bob_425_2026_lab1.py", None),
        ("a_b4711_question_55_901_w.py c_d4712_question_55_902_w.py", ["a_b (4711)", "c_d (4712)"]),
        ("ann_4711_901_w.py ann_LATE_4711_902_w-1.py", ["ann (4711)"]),
        (
            "Lab_1_a_lee_attempt_2026-10-01-12-00-00_w.py Lab_1_b_lee_attempt_2026-10-01-12-00-00_w.py",
            ["a_lee", "b_lee"],
        ),
    ],
)
def test_only_a_platforms_names_join_files(files: str, labels: list[str] | None):
    write({"class.zip": zipped(dict.fromkeys(files.split(), CODE))})
    own_names = files.replace(".py", "").split()
    assert [one.student.label for one in collect("class.zip")] == (labels or own_names)


@pytest.mark.parametrize("given", ["ann", "ann.zip", "late.zip", "late"])
def test_a_single_submission_is_not_named_after_a_generic_word(given: str):
    write({"ann/work.py": CODE, "late/ann.py": CODE})
    write({"ann.zip": zipped({"work.py": CODE}), "late.zip": zipped({"ann.py": CODE})})
    assert [one.student.name for one in collect(given)] == ["ann"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("encoding", "names"), [("big5", "成功 許 甲 乙"), ("shift_jis", "能 表 山"), ("cp850", "Zoé Zoë")]
)
@pytest.mark.parametrize("pattern", ["{}.py", "{}/work.py", "{}\\work.py"])
def test_legacy_names_are_neither_split_nor_merged(encoding: str, names: str, pattern: str):
    class Legacy(zipfile.ZipInfo):
        def _encodeFilenameFlags(self):  # noqa: N802
            return self.filename.encode(encoding), self.flag_bits & ~0x800  # without the UTF-8 flag

    files = {pattern.format(name): f"{CODE}  # {name}" for name in names.split()}
    write({"class.zip": zipped({Legacy(name): text for name, text in files.items()})})
    sources = ["class.zip"]
    if sys.platform == "linux":  # where unzip keeps the bytes
        write({f"class/{os.fsdecode(name.encode(encoding))}": text for name, text in files.items()})
        sources.append("class")
    for source in sources:
        found = {one.student.name: one.file.read_text("utf-8") for one in collect(source)}
        assert sorted(found.values()) == sorted(files.values())
        assert not any("work" in name for name in found)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "names",
    [
        "ann_4711_9001_work.py ann_4711_9002_steps.py ann_4711_10003_work-1.py ann_4711_10004_steps-1.py",
        "ann_4711_9001_a.py ann_4711_9002_steps-1.py ann_4711_9003_a_updated.py ann_4711_9004_steps-2.py",
        "{0}1_a.py {0}1_steps.py {0}2_b.py {0}2_steps.py".format("Lab_ann_attempt_2026-10-01-12-00-0"),
    ],
)
def test_the_latest_attempt_is_graded_with_its_module(names: str, checked):
    texts = [CODE, "STEP = 0", f"import steps\n{CODE}", "STEP = 1"]
    others = {"bob_4712_9005_work.py": CODE, "bob_4712_9006_essay.pdf": "", ".DS_Store": ""}
    write({"class.zip": zipped(dict(zip(names.split(), texts, strict=True)) | others)})
    ann, _ = collect("class.zip")
    assert [ann.file.read_text("utf-8"), ann.file.with_name("steps.py").read_text("utf-8")] == texts[2:]
    assert "and not the earlier" in ann.notes[0]
    assert "Files: 3 graded, 2 superseded, 2 ignored." in grade("01", "class.zip").stderr


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("later", "is_graded"),
    [
        ("unfinished.py", True),
        ("renamed.ipynb", True),
        ("starter.ipynb", False),
        ("starter.py", False),
        ("other.ipynb", False),
        ("base.py", False),
    ],
)
def test_a_later_file_on_canvas_is_graded_if_it_is_an_attempt(later: str, is_graded: bool):
    texts = {
        "unfinished.py": "class Counter: ...",
        "renamed.ipynb": cells('q = sl.lesson("1")', "q.check('counter', Mine)"),
        "starter.ipynb": (Path(__file__).parents[3] / "notebooks/01_a_process_that_dies.ipynb").read_bytes(),
        "starter.py": starter_file(find_lesson("01")),
        "other.ipynb": cells('q = sl.lesson("13")', CODE),
        "base.py": CODE,
    }
    write(
        {"all/ann_4711_901_first.py": f"import base\n{CODE}", f"all/ann_LATE_4711_902_{later}": texts[later]}
    )
    [ann] = collect("all")
    assert ann.file.name == (later if is_graded else "first.py")
    assert later in ann.notes[0]


@pytest.mark.slow
def test_a_gradescope_roster_may_exceed_the_limit_of_a_file():
    attempt = f"  - :submitters: []\n    :results:\n      output: {'x' * 2**20}\n"
    files = {"submission_7/work.py": CODE, "submission_metadata.yml": f"{ROSTER}  :history:\n{attempt * 9}"}
    write({"class.zip": zipped(files)} | {f"class/{name}": data for name, data in files.items()})
    assert [collect(given)[0].student.label for given in ("class.zip", "class")] == ["Ann Lee (007)"] * 2


@pytest.mark.slow
def test_a_large_download_is_collected_in_bounded_memory():
    notebook = cells(CODE, outputs=[{"data": {"text/html": "x" * 850_000}}])
    write({"class.zip": zipped({f"s{number}.ipynb": notebook for number in range(100)})})
    tracemalloc.start()
    try:
        found = collect("class.zip")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert sum(one.file is not None for one in found) == 100
    assert peak < 20 * 2**20


def test_jobs_fit_into_a_containers_limits(monkeypatch):
    host = psutil.virtual_memory()._replace(available=120 << 30)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: host)
    monkeypatch.setattr("superlearner.cluster.dask_compat.helpers.CPU_COUNT", 32)
    monkeypatch.setattr("superlearner.cluster.dask_compat.helpers.MEMORY_LIMIT", 3 << 30)
    monkeypatch.setattr("superlearner.teaching.grading.parallel_jobs.container_memory", lambda: 1 << 30)
    assert default_jobs(Grader(find_lesson("01"), seed=0, timeout=300)) == 2


def test_separate_paths_are_named_after_what_tells_them_apart():
    write({"ann/work.py": CODE, "bob/work.py": CODE, "cy.zip": zipped({"hw/work.py": CODE}), "di/x.py": CODE})
    found = collect("ann/work.py", "bob/work.py", "cy.zip", "di", "di")
    assert [one.student.name for one in found] == ["ann", "bob", "cy", "di"]


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    ("files", "given", "names"),
    [
        ("cs_425_2026_a/ann.py cs_425_2026_a/bob.py", "cs_425_2026_a", "ann bob"),
        ("submission_1/ann.py submission_1/bob.py", "submission_1", "ann bob"),
        ("s/ann/cs_425_2026_a.py s/bob/work.py", "s", "ann bob"),
        ("s/cs_425_2026_a.py s/cs_425_2026_b.py", "s", "cs_425_2026_a cs_425_2026_b"),
        ("ann/cs_425_2026_a.py bob/cs_425_2026_a.py", "ann/cs_425_2026_a.py bob/cs_425_2026_a.py", "ann bob"),
        (
            "ann_101_901_a.py ann_101_902_b.py bob_102_903_a.py",
            "ann_101_901_a.py ann_101_902_b.py bob_102_903_a.py",
            "ann bob",
        ),
        ("a/ann_101_901_a.py b/bob_102_902_a.py", "a b", "ann bob"),
        ("ann/work.py ann/empty.py bob/work.py bob/images/empty.png", "ann bob", "ann bob"),
        ("mon/ann.py mon/bob.py cy/work.py", "mon cy", "cy mon/ann mon/bob"),
        ("s/ann/work.py", "s", "ann"),
        ("s/empty.pdf s/all/ann_101_901_a.py s/all/bob_102_902_a.py", "s", "ann bob"),
    ],
)
def test_students_are_neither_merged_nor_invented(files: str, given: str, names: str):
    write({name: "" if "empty" in name else CODE for name in files.split()})
    assert [one.student.name for one in collect(*given.split())] == names.split()


def test_an_odd_file_costs_nobody_their_mark():
    files = {
        "ann/a.py": "from collections import Counter,",
        "ann/b.py": f"{CODE}  # ...",
        "bob/work.py": CODE,
        f"bob/{'课' * 90}.txt": "",
    }
    write({"class.zip": zipped(files)})
    assert [one.file.name for one in collect("class.zip")] == ["b.py", "work.py"]


def test_a_timeout_in_an_unrelated_cell_is_not_the_exercises():
    wrong = Grade("counter", "Counter", "wrong", "Wrong.", None, "Wrong.", "")
    assert not _with_output(wrong, "Cell 2: Does a loop in your code never end?").timed_out


def test_of_two_versions_both_are_graded_the_fuller_one_first():
    write({"all/ann/a.py": "class Counter: ...", "all/ann/b.py": CODE, "all/bob.py": CODE})
    assert [copy.name for copy in collect("all")[0].copies] == ["b.py", "a.py"]


def test_equal_solutions_in_one_folder_are_both_named():
    write({"all.zip": zipped(dict.fromkeys(["mon/ann.py", "mon/bob.py", "tue/cy.py"], CODE))})
    [note] = collect("all.zip")[0].notes
    assert "ann.py" in note
    assert "bob.py" in note


def test_a_notebook_that_checks_a_renamed_class_is_preferred_to_its_helper():
    cells = [{"cell_type": "code", "source": "q.check('counter', Mine)  # ..."}]
    write({"all/ann/a.py": "", "all/ann/b.ipynb": json.dumps({"cells": cells}), "all/bob.py": CODE})
    assert collect("all")[0].file.name == "b.ipynb"


def test_a_student_who_checks_a_renamed_class_gets_a_row():
    notebook = json.dumps({"cells": [{"cell_type": "code", "source": "q.check('counter', Mine)"}]})
    write({"mon/ann.py": CODE, "mon/bob.ipynb": notebook, "cy/work.py": CODE})
    assert [one.student.name for one in collect("mon", "cy")] == ["cy", "mon/ann", "mon/bob"]


def test_a_helper_is_not_graded_in_place_of_a_damaged_notebook():
    write({"all/ann/work.ipynb": '{"cells": [', "all/ann/helper.py": "SEATS = 3", "all/bob.py": CODE})
    assert [one.file is None for one in collect("all")] == [True, False]


def test_a_check_in_the_main_block_of_a_script_is_not_run():
    script = f"{CODE}\nif __name__ == '__main__':\n    q = lesson()\n    q.check('counter', Counter)\n"
    selection = select(statements({0: script}), find_lesson("01").questions()["counter"])
    assert selection.check is None
    assert [one.source.strip() for one in selection.program] == [CODE]


def test_a_file_that_cannot_be_read_gets_a_note_and_no_mark(checked):
    write({"class/ann.ipynb": "<html>", "class/bob/work.pdf": "%PDF", "class/cy.py": CODE})
    done = grade("01", "class", "--json")
    ann, bob, cy = json.loads(done.stdout)["students"]
    assert (done.exit_code, ann["total"], bob["total"], cy["total"]) == (1, None, None, 1)
    assert ann["notes"][0].startswith("ann.ipynb is not a valid notebook")
    assert bob["notes"] == ["No Python file or notebook was found, only work.pdf."]


def test_a_class_gets_marks_and_pages_and_leaves_the_progress_alone():
    lesson = find_lesson("01")
    files = {
        "=1+1.py": lesson.solution("counter"),
        "<b>bob.py": "import os; os._exit(0)",
        "cy.zip": "damaged",
    }
    imports = "from superlearner.otp import *\n"
    write({"class.zip": zipped({name: imports + code for name, code in files.items()})})
    done = grade("01", "class.zip", "--gradebook", "marks.csv", "--html", "pages", "--points", "counter=2.5")
    assert [row[:4] for row in read_gradebook()] == [
        ["student", "id", "total (of 2.5)", "counter (of 2.5)"],
        ["'<b>bob", "", "0", "0"],
        ["'=1+1", "", "2.5", "2.5"],
        ["cy", "", "", ""],
    ]
    assert done.exit_code == 1
    assert [row[4] for row in read_gradebook()[1:3]] == ["", ""]  # honest answers equal this worked solution
    assert "worked solution" not in Path("pages/1_1.html").read_text("utf-8")
    assert "cy.zip is not a valid zip archive" in done.stdout
    assert "<p>&lt;b&gt;bob</p><p>0 of 2.5 points." in Path("pages/b_bob.html").read_text("utf-8")
    assert "passed" not in Path("pages/cy.html").read_text("utf-8")
    assert not Progress().entries(lesson.name)


def test_a_timeout_is_retried_alone_before_it_is_marked(checked):
    write({"all/ann.py": "slow", "all/bob.py": "endless", "all/cy.py": "wrong"})
    done = grade("01", "all", "--json")
    students = json.loads(done.stdout)["students"]
    assert [(one["total"], one["notes"]) for one in students] == [
        (1, []),
        (0, ["Time limit reached twice: counter."]),
        (0, []),
    ]
    assert sorted(checked[3:]) == [("ann", True), ("bob", True)]
    assert done.exit_code == 0


def test_the_terminal_shows_each_mark_and_lists_only_the_doubtful_ones(checked):
    write({"all/ann.py": "right", "all/bob.py": "wrong", "all/cy.py": "endless"})
    done = grade("01", "all")
    rows = [line.split()[:3] for line in done.stdout.splitlines()[-3:]]
    assert rows == [["ann", "1", "1"], ["bob", "0", "0"], ["cy", "0", "0"]]
    assert done.stderr.endswith("fault:\n  cy: Time limit reached twice: counter.\n")
    assert done.stderr.count("is graded again alone") == 1


def test_a_mark_survives_another_command_that_finishes_the_same_files(checked, monkeypatch):
    save = ClassRun._save

    def save_and_lose(run, submission, grades):
        save(run, submission, grades)
        run.forget()

    monkeypatch.setattr(ClassRun, "_save", save_and_lose)
    write({"all/ann.py": "right", "all/bob.py": "slow"})
    assert [one["total"] for one in json.loads(grade("01", "all", "--json").stdout)["students"]] == [1, 1]


def test_an_interrupted_run_keeps_its_results_and_continues(checked):
    write({"all/ann.py": "right", "all/bob.py": "interrupt"})
    words = ("01", "all", "--gradebook", "marks.csv", "--jobs", 1)
    assert "run the same command again" in grade(*words).stderr
    assert grade(*words).exit_code == 0
    assert [name for name, _ in checked] == ["ann", "bob", "bob"]
    assert [row[0] for row in read_gradebook()[1:]] == ["ann", "bob"]
    grade(*words)
    assert len(checked) == 5


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--gradebook", "roster.csv"), "not an earlier table of marks"),
        (("--html", "roster.csv"), "names a folder"),
        (("--points", "hall=1"), "there are: counter"),
        (("--points", "counter=nan"), "needs a number"),
        (("--roster", "roster.csv"), "--column NAME"),
        (("--gradebook", "new/marks.csv"), "is in a folder that does not exist"),
        (("--html", "all"), "is one of the paths to grade"),
        (("missing.py",), "does not exist"),
    ],
)
def test_bad_options_are_refused_before_anything_is_graded(words: tuple, said: str, checked):
    write({"all/ann.py": CODE, "roster.csv": "student,id\n"})
    done = grade("01", "all", *words)
    assert (done.exit_code, checked) == (2, [])
    assert said in done.stderr


@pytest.mark.parametrize(("path", "score"), [("upload", 3), ("upload/work.py", 0)])
def test_gradescope_gets_results_for_a_misnamed_or_missing_upload(path: str, score: int, checked):
    write({"upload/work (1).py": CODE})
    grade("01", path, "--gradescope", "results.json", "--points", "counter=3")
    results = json.loads(Path("results.json").read_bytes())
    assert (results["score"], results["tests"][0]["max_score"]) == (score, 3)


def test_gradescope_has_valid_results_before_each_exercise(monkeypatch):
    scores = []

    def check(self, exercise, file, failed, scratch):
        scores.append([test["score"] for test in json.loads(Path("results.json").read_bytes())["tests"]])
        return Grade.unchecked(exercise, "passed", "Checked.")

    monkeypatch.setattr(Grader, "_grade_exercise", check)
    write({"upload/work.py": CODE})
    grade("13", "upload", "--gradescope", "results.json")
    assert scores == [[0, 0, 0], [1, 0, 0], [1, 1, 0]]


def test_a_single_archive_is_a_class_of_one(checked):
    write({"ann.zip": zipped({"homework/work.py": CODE})})
    [student] = json.loads(grade("01", "ann.zip", "--json").stdout)["students"]
    assert (student["name"], student["total"]) == ("ann", 1)


@pytest.mark.parametrize(
    ("words", "timeout"), [((), 300), (("--thorough",), 6000), (("--thorough", "--timeout", 9), 9)]
)
def test_a_thorough_search_has_a_timeout_to_match(words: tuple, timeout: int, monkeypatch):
    def check(self, exercise, file, failed, scratch):
        return Grade.unchecked(exercise, "wrong", f"{self.timeout} s")

    monkeypatch.setattr(Grader, "_grade_exercise", check)
    write({"work.py": CODE})
    assert f"  {timeout} s\n" in grade("01", "work.py", *words).stdout


# -- With real processes ----------------------------------------------------------------------------------------------


def solution(prelude: str = "") -> str:
    """Return a solution of lesson 1 that first appends its process id to a file next to the test's own."""
    path = f"Path({str(Path.cwd())!r}, Path(__file__).stem + '.log')"
    log = f"with {path}.open('a') as log: print(os.getpid(), file=log)"
    imports = "import os, time\nfrom pathlib import Path\nfrom superlearner.otp import *"
    return "\n".join([imports, log, prelude, find_lesson("01").solution("counter")])


def starts(name: str) -> list[int]:
    log = Path(f"{name}.log")
    return [int(pid) for pid in log.read_text("utf-8").split()] if log.exists() else []


@pytest.mark.full
def test_a_real_timeout_is_retried_alone():
    first_time = f"len(Path({str(Path('ann.log').absolute())!r}).read_text().split()) == 1"
    write({"all/ann.py": solution(f"SLOW = {first_time}").replace("Reply(", "(SLOW and hang()) or Reply(")})
    with Path("all/ann.py").open("a") as file:
        file.write("\ndef hang():\n    while True: pass\n")
    done = grade("01", "all", "--json")
    [student] = json.loads(done.stdout)["students"]
    assert "ann reached a time limit, and is graded again alone." in done.stderr
    assert (student["total"], student["notes"], len(starts("ann"))) == (1, [], 2)


@pytest.mark.slow
def test_a_killed_check_is_retried_and_noted_if_it_never_finishes():
    kill = "__import__('psutil').Process().kill()"
    first_time = f"len(Path({str(Path('ann.log').absolute())!r}).read_text().split()) == 1"
    write({"all/ann.py": solution(f"if {first_time}: {kill}"), "all/bob.py": solution(kill)})
    done = grade("01", "all", "--json")
    report = json.loads(done.stdout)
    assert [one["total"] for one in report["students"]] == [1, 0]
    assert "bob had a check killed, and is graded again alone." in done.stderr
    [review] = report["review"]
    assert review.startswith("bob: The check was killed or crashed on every try")


@pytest.mark.slow
def test_a_doubtful_zero_has_a_note_and_is_listed_at_the_end():
    saved = [{"data": {"text/plain": ["[passed] A counter that counts\n", "  Well done."]}}]
    write(
        {
            "all/ann.ipynb": cells('q = sl.lesson("19_what_happened_first", cluster)'),
            "all/bob.ipynb": cells("q.check('counter', Counter)", solution(), outputs=saved),
            "all/cy.py": solution("import steps").replace("+ 1", "+ 2"),
        }
    )
    done = grade("01", "all", "--gradebook", "marks.csv")
    expected = ["another lesson: 19_what", "saved output, but not here: counter", "No module named 'steps'"]
    for said, row, line in zip(expected, read_gradebook()[1:], done.stderr.splitlines()[-3:], strict=True):
        assert row[2] == "0"
        assert said in row[4]
        assert said in line


@pytest.mark.slow
def test_a_missing_package_gives_no_mark_until_it_is_installed(monkeypatch):
    needs_package = solution("from steps import STEP").replace("+ 1", "+ STEP")
    write({"all/bob.py": needs_package, "roster.csv": "id,Lab\nbob,\n", "installed/steps.py": "STEP = 1"})
    options = ("01", "all", "--roster", "roster.csv", "--column", "Lab", "--gradebook", "upload.csv")
    done = grade(*options)
    assert done.exit_code == 1
    assert "Not judged: the solution imports steps" in done.stderr
    assert not Path("upload.csv").exists() or Path("upload.csv").read_text().split() == ["id,Lab", "bob,"]

    monkeypatch.setenv("PYTHONPATH", str(Path("installed").absolute()), prepend=os.pathsep)
    assert grade(*options).exit_code == 0
    assert Path("upload.csv").read_text().split() == ["id,Lab", "bob,1"]


@pytest.mark.slow
def test_a_failure_of_the_simulator_gives_a_note_and_no_mark():
    sabotage = (
        "from superlearner.testing.virtual.event_loop import VirtualLoop\nVirtualLoop._run_calls = None"
    )
    write({"all/ann.py": solution(sabotage)})
    assert grade("01", "all", "--gradebook", "marks.csv").exit_code == 1
    assert read_gradebook()[1][2:5] == ["", "", "Not judged: superlearner's simulator has failed."]


@pytest.mark.slow
def test_a_failure_of_the_lessons_check_gives_a_note_and_no_mark():
    check = Path(shutil.copytree(find_lesson("01").folder, "31_broken"), "check.py")
    broken = 'trial.later(0, None); trial.cluster.sleep(1); trial.kill("nobody")'
    write(
        {check: check.read_text("utf-8").replace('trial.kill("counter")', broken), "all/ann.py": solution()}
    )
    assert grade("31_broken", "all", "--gradebook", "marks.csv").exit_code == 1
    assert read_gradebook()[1][2:5] == ["", "", "Not judged: the lesson's check has failed."]


@pytest.mark.slow
def test_missing_widgets_hide_no_failed_import():
    without_lab = "import sys\nsys.modules['ipywidgets'] = None\nfrom superlearner.views import watch"
    write(
        {
            "all/ann.ipynb": cells(
                without_lab, "import steps\nimport tools", CODE, "q.check('counter', Counter)"
            )
        }
    )
    [review] = json.loads(grade("01", "all", "--json").stdout)["review"]
    assert [review.count(name) for name in ("ipywidgets", "'steps'", "'tools'")] == [0, 1, 1]


@pytest.mark.slow
def test_a_real_interrupt_stops_the_children_and_the_next_run_continues():
    wait = f"while Path({str(Path('hold').absolute())!r}).exists(): time.sleep(0.1)"
    write({"all/ann.py": solution(), "all/bob.py": solution(wait), "hold": ""})
    words = ["01", "all", "--gradebook", "marks.csv", "--jobs", "1"]
    command = [sys.executable, "-m", "superlearner", "lessons", "grade", *words]
    with subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, start_new_session=True
    ) as teacher:
        try:
            assert any(line.startswith("[1/2] ann") for line in teacher.stderr)
            while not starts("bob") and teacher.poll() is None:
                time.sleep(0.05)
        finally:
            os.killpg(teacher.pid, signal.SIGINT)  # as a terminal does
        assert "Interrupted after 1 of 2." in teacher.stderr.read()
    assert teacher.returncode != 0
    assert not psutil.pid_exists(starts("bob")[0])
    assert [row[:3] for row in read_gradebook()[1:]] == [["ann", "", "1"]]

    Path("hold").unlink()
    assert grade(*words).exit_code == 0
    assert [row[:3] for row in read_gradebook()[1:]] == [["ann", "", "1"], ["bob", "", "1"]]
    assert (len(starts("ann")), len(starts("bob"))) == (1, 2)


@pytest.mark.slow
def test_the_same_file_gets_the_same_feedback(monkeypatch):
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    write({"work.py": "import random\nprint(set('abcdefghij'), random.random())"})
    assert grade("01", "work.py").stdout == grade("01", "work.py").stdout
