"""A cell that tries out the learner's code shows its whole error, with the line that raised it."""

import ast
import re
import traceback

import pytest

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.testing import NetworkRun, VirtualCluster, explore
from tests.support.teaching.judge_solution import LESSONS

pytestmark = pytest.mark.slow

ERROR = "a message that is much too long for the label in a picture, " * 3 + "and that ends here"
LINE = "raise ValueError(ERROR)"


def try_it_cells():
    """Yield each cell that comes between an exercise and its check."""
    for lesson in find_lessons(LESSONS):
        cells = [cell for cell in lesson.cells() if cell.kind == "code"]
        for exercise, cell, check in zip(cells, cells[1:], cells[2:], strict=False):
            if exercise.exercise and check.source.startswith(f'q.check("{exercise.exercise}"'):
                marks = () if lesson.name.startswith(("13", "14")) else pytest.mark.full
                yield pytest.param(
                    lesson, exercise.exercise, cell, id=f"{lesson.name}-{exercise.exercise}", marks=marks
                )


def raising(source, *, at_start):
    """Return a solution in which every function raises; the constructors only `at_start`."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        if is_function and (at_start or node.name not in ("init", "__init__")):
            node.body = ast.parse(LINE).body
    return f"ERROR = {ERROR!r}\n{ast.unparse(tree)}"


def output_of(source, namespace):
    """Run a cell, and return its result or its traceback. A network is searched for a run that fails."""
    *body, last = ast.parse(source).body
    try:
        if not isinstance(last, ast.Expr):
            exec(source, namespace)
            return ""
        exec(ast.unparse(ast.Module(body, [])), namespace)
        result = eval(ast.unparse(last), namespace)
    except ValueError:
        return traceback.format_exc()
    if not isinstance(result, NetworkRun):
        return str(result)
    if result.violation is None:
        result = explore(result.network, progress=False).counterexample
    return result._repr_mimebundle_()["text/plain"]


@pytest.mark.parametrize("at_start", [False, pytest.param(True, marks=pytest.mark.full)])
@pytest.mark.parametrize(("lesson", "id", "cell"), list(try_it_cells()))
def test_the_error_is_whole_and_has_the_learners_line(lesson, id, cell, at_start, capsys):
    steps = re.findall(r"(?m)^\w+ = \[\s*(?:Start|Worker)\([\s\S]*?\]$", lesson.text())  # of lesson 13
    solution = "\n".join([*steps, raising(lesson.solution(id), at_start=at_start)])
    with lesson.importing(), VirtualCluster() as cluster:
        namespace = run_source(standalone(lesson, id, cell=solution), f"<{lesson.name} {id} {at_start}>")
        namespace["q"] = Questions(lesson, Progress(), cluster)
        shown = output_of(cell.source, namespace) + capsys.readouterr().out
    assert ERROR in shown
    assert LINE in shown
