"""Lessons on a real cluster: untouched, with typical mistakes, with cells out of order, and twice with an edit."""

import ast
import asyncio
import random
import re
from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

from superlearner._util.simulated_mode import SIMULATED_VARIABLE
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.wire.names import node_names
from superlearner.teaching.authoring.selftest import complaints
from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.definition.notebook import PROOF
from superlearner.teaching.definition.notebook import notebook as lesson_notebook
from tests.support.pace import scaled
from tests.support.teaching.judge_solution import exercises
from tests.support.teaching.lesson_kit import cells_of, untouched_verdicts, verdicts

ROOT = Path(__file__).parents[3]
LESSONS = find_lessons(ROOT / "lessons")
CELL_TIMEOUT = 60
#: The lessons that have questions. The other notebooks are the same whether solved or not.
COURSE = [lesson for lesson in LESSONS if lesson.questions()]
#: Those whose exercises need a cluster: `test_lesson_self_checks` has the others.
ON_A_CLUSTER = [
    lesson for lesson in COURSE if any(exercise.needs_cluster for exercise in exercises(lesson).values())
]


@pytest.fixture(scope="module")
def running_cluster():
    """The local cluster that `superlearner.connect()` finds."""
    connection = start_daemon(node_names(3), detached=True)
    yield connection
    stop_daemon(connection)


def play(sources: list[str], **options) -> list[tuple[str, str]]:
    """Run cells in a kernel of their own; return each with the text of its result."""
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(source) for source in sources])
    resources = {"metadata": {"path": str(ROOT / "notebooks")}}
    client = NotebookClient(
        notebook, timeout=round(scaled(CELL_TIMEOUT)), kernel_name="python3", resources=resources, **options
    )
    # Not `execute()`: that keeps an event loop for the life of the interpreter.
    asyncio.run(client.async_execute())
    return [
        (cell.source, "\n".join(output.data["text/plain"] for output in cell.outputs if "data" in output))
        for cell in notebook.cells
    ]


@pytest.mark.slow
@pytest.mark.usefixtures("running_cluster")
@pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)
@pytest.mark.full
def test_untouched_lesson_completes_without_a_pass(lesson):
    assert verdicts(play(cells_of(lesson, solution=False))) == untouched_verdicts(lesson)


@pytest.mark.slow
@pytest.mark.usefixtures("running_cluster")
@pytest.mark.parametrize("lesson", ON_A_CLUSTER, ids=lambda lesson: lesson.name)
@pytest.mark.full
@pytest.mark.timeout(600)  # it judges every worked and wrong solution of the lesson
def test_lesson_passes_self_check_on_cluster(lesson):
    import superlearner as sl

    cluster = sl.connect()
    try:
        assert complaints(lesson, cluster) == []
    finally:
        cluster.close()


# -- Cells that are run out of order -----------------------------------------------------------------------------------

FIRST = next(lesson for lesson in LESSONS if lesson.name.startswith("01"))
PREDICTED = re.compile(r'q\.predict\("(\w+)", "(\w+)"\)')


def guessing(lesson, rng: random.Random) -> tuple[list[str], dict[str, str]]:
    """Return a lesson's solved cells with predictions of any kind, and the outcome that each of these deserves."""
    sources = [cell for cell in cells_of(lesson, solution=True) if "assert" not in cell]
    deserved = {}

    def guess(prediction: re.Match[str]) -> str:
        about, truth = prediction.groups()
        choice = rng.choice(sorted(lesson.questions()[about].choices))
        deserved[about] = "passed" if choice == truth else "wrong"
        return f'q.predict("{about}", "{choice}")'

    return [PREDICTED.sub(guess, source) for source in sources], deserved


def false_verdicts(played: list[tuple[str, str]], deserved: dict[str, str]) -> list[tuple[str, str]]:
    """Return every verdict that says "passed" of a wrong prediction, or "wrong" of a right one."""
    return [
        (about, outcome)
        for about, outcome in verdicts(played)
        if about in deserved and outcome not in ("not tried", deserved[about])
    ]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("running_cluster")
def test_check_reports_failed_cell_instead_of_judging_stale_code():
    setup, counter = cells_of(FIRST, solution=True)[:2]
    check = 'q.check("counter", Counter)'
    broken = counter.replace("def init(self, start=0):", "def init(self, start=0)")
    said = [
        text
        for source, text in play([setup, counter, check, broken, check, counter, check], allow_errors=True)
    ]
    assert said[2].startswith("[passed]")
    assert said[4].startswith("[wrong]")
    assert "SyntaxError: expected ':', in line 2" in said[4]
    assert said[6].startswith("[passed]")


@pytest.mark.slow
@pytest.mark.usefixtures("running_cluster")
@pytest.mark.parametrize("lesson", COURSE, ids=lambda lesson: lesson.name)
@pytest.mark.full
def test_verdict_is_correct_in_any_cell_order(lesson):
    rng = random.Random(lesson.name)
    cells, deserved = guessing(lesson, rng)
    setup, rest = cells[:4], cells[4:-1]
    order = setup + [cell for cell in rest for _ in range(rng.choice((0, 1, 1, 1, 2)))]
    for _ in range(3):  # and some are run where they do not belong
        order.insert(rng.randrange(4, len(order)), rng.choice(rest))
    assert false_verdicts(play([*order, "q.clean_up(cluster)"], allow_errors=True), deserved) == []


# -- A second run, after an edit ---------------------------------------------------------------------------------------

#: Every sandbox that gets another version of a class records it, also if the lesson hides the error.
NO_MISMATCH = """
if "cluster" in globals():
    assert not cluster.events(kind="class_mismatch"), cluster.events(kind="class_mismatch")
"""
REFUSE_WARNINGS = 'import warnings; warnings.filterwarnings("error", ".*another version of the class")'


def with_edited_classes(source: str) -> str:
    """Return a cell in which every class has one more method, and so is another version."""
    lines = source.splitlines()
    classes = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.ClassDef)]
    # From the end, so that the line numbers stay valid; an outer class first, so that its line follows the inner one's.
    for node in sorted(classes, key=lambda node: (-node.end_lineno, node.col_offset)):
        lines.insert(node.end_lineno, " " * node.body[0].col_offset + "def _edited(self): pass")
    return "\n".join(lines)


def test_the_edit_changes_every_class():
    scope = {}
    exec(with_edited_classes("class A:\n    x = 1\nclass B:\n    class C:\n        y = 2\nz = 3"), scope)
    assert all("_edited" in vars(cls) for cls in (scope["A"], scope["B"], scope["B"].C))


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "lesson",
    [
        pytest.param(
            lesson, id=lesson.name, marks=() if lesson.name[:2] in ("02", "07") else pytest.mark.full
        )
        for lesson in LESSONS
    ],
)
def test_lesson_runs_again_in_its_kernel_after_an_edit_of_its_classes(lesson, request, monkeypatch):
    if lesson.name in REAL_ONLY:
        request.getfixturevalue("running_cluster")
    else:
        monkeypatch.setenv(SIMULATED_VARIABLE, "1")
    cells = [
        "".join(cell["source"])
        for cell in lesson_notebook(lesson, solution=True)["cells"]
        if cell["cell_type"] == "code" and PROOF not in cell["metadata"].get("tags", ())
    ]
    # Without the final cleanup, so that the second run meets the sandboxes of the first.
    first = cells[:-1] if "clean_up(" in cells[-1] else cells
    played = play([REFUSE_WARNINGS, *first, *map(with_edited_classes, cells), NO_MISMATCH])
    assert verdicts(played[len(first) + 1 :]) == verdicts(played[: len(first) + 1])
