"""``lessons check --run`` tells an author when a check tests too little, and why a solution fails it."""

import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli.lessons import lessons
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.package import pack
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson

GUIDE = Path(__file__).parents[3] / "docs" / "writing-lessons.md"
TEXT = """\
# A register

```{code-cell} ipython3
from superlearner.otp import GenServer, NoReply, Reply
```

```{code-cell} ipython3
:tags: [exercise-store]

class Store(GenServer):
    def init(self):
        return NoReply(None)

    def handle_call(self, request, sender, value):
        ### BEGIN SOLUTION
        if request == "read":
            return Reply(value, value)
        return Reply("ok", request[1])
        ### END SOLUTION
        ### BEGIN STARTER
        # return ...
        ### END STARTER
```

```{code-cell} ipython3
import superlearner as sl

q = sl.lesson("50_register")
q.check("store", Store)
```
"""
CHECKS = """\
from superlearner.otp import call
from superlearner.teaching import DirectedRun, Mistake, Suite, broke, exercise
from superlearner.testing import Network, Register


class Customer:
    def __init__(self, name, members):
        self.server = members[0]

    async def read(self):
        return await call(self.server, "read", timeout=2)

    async def write(self, value):
        await call(self.server, ("write", value), timeout=2)


def network(solution):
    workload = lambda random, number: random.choice([("read",), ("write", number)])
    return Network(solution, 1, clients={{"ann": Customer}}, workload=workload, model=Register(), faults=[])

{runs}
STORE = exercise(
    Suite(network, scenarios=({scenarios})), id="store", title="A store", defines="Store", praise="Right.",
    hints=("Reply.",), mistakes=({mistakes}),
)
QUESTIONS = (STORE,)
"""
WRITES = 'return Reply("ok", request[1])'
IGNORES = "return NoReply(value)"
IDLE = f'Mistake("idle", broke("all_return"), "No reply.", "Reply.", {{{WRITES!r}: {IGNORES!r}}}),'
WARNING = "No write completed in any run"


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_lesson(write: str = WRITES, *, runs: str = "", scenarios: str = "", mistakes: str = "") -> None:
    folder = Path("lessons", "50_register")
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text(TEXT.replace(WRITES, write), "utf-8")
    (folder / "check.py").write_text(
        CHECKS.format(runs=runs, scenarios=scenarios, mistakes=mistakes), "utf-8"
    )


def check(*options: str):
    assert CliRunner().invoke(lessons, ["build"]).exit_code == 0
    return CliRunner().invoke(lessons, ["check", "--run", *options])


def guides_directed_run() -> str:
    section = GUIDE.read_text("utf-8").partition("### How a directed run fails")[2]
    return re.search(r"```py\n(.*?)```", section, re.DOTALL)[1]


@pytest.mark.slow
def test_a_solution_that_passes_with_a_warning_is_reported():
    write_lesson(IGNORES)
    done = check()
    assert (done.exit_code, done.stdout) == (0, "")
    assert (
        f"50_register/lesson.md:10: the solution of 'store' passes with a warning: {WARNING}" in done.stderr
    )
    assert "with 1 warning" in done.stderr


@pytest.mark.full
def test_json_has_the_warnings():
    write_lesson(IGNORES)
    [warning] = json.loads(check("--json").stdout)["warnings"]
    assert WARNING in warning


@pytest.mark.full
def test_a_mistake_that_passes_is_reported_with_its_warning():
    write_lesson(mistakes=IDLE)
    done = check()
    assert done.exit_code == 1
    assert WARNING in done.stdout


@pytest.mark.full
def test_the_guides_directed_run_catches_a_write_that_does_nothing():
    write_lesson(runs=guides_directed_run(), scenarios="CALM,", mistakes=IDLE)
    done = check()
    assert (done.exit_code, done.stdout) == (0, "")
    assert "warning" not in done.stderr


@pytest.mark.slow
def test_a_failing_solution_is_reported_with_the_requirement_and_the_run():
    write_lesson(IGNORES, runs=guides_directed_run(), scenarios="CALM,")
    said = check().stdout
    assert "Required: Every operation returns while nothing fails." in said
    assert "ann's write(1) did not return" in said
    assert "Shrunk from a simulated run in which nothing fails" in said


@pytest.mark.full
def test_a_crashing_solution_is_reported_with_its_exception_and_line():
    write_lesson('return Reply("ok", request[2])')
    said = check().stdout
    assert "IndexError: tuple index out of range" in said
    assert 'return Reply("ok", request[2])' in said


@pytest.mark.parametrize("protocol", [False, True])
def test_a_template_packs_without_a_warning(protocol):
    lesson = Lesson(create_lesson("Seats", protocol=protocol))
    assert pack(lesson, Path("seats.zip"), solutions=False).warnings == []


def test_a_file_with_both_main_lines_of_a_solution_gives_it_away():
    lesson = Lesson(create_lesson("Seats"))
    (lesson.folder / "draft.txt").write_text(lesson.solution("hall"), "utf-8")
    (lesson.folder / "lesson.md").write_text(f"{lesson.text()}\nSee draft.txt.\n", "utf-8")
    with pytest.raises(InvalidLesson, match=r"draft\.txt gives away the exercise 'hall'"):
        pack(lesson, Path("seats.zip"), solutions=False)
    assert not Path("seats.zip").exists()
    (lesson.folder / "draft.txt").rename("draft.txt")
    assert pack(lesson, Path("seats.zip"), solutions=False).warnings == []
