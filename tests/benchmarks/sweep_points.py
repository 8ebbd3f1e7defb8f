"""The CPU time of a point in each simulated sweep of the lessons. Run this file to see every lesson."""

import ast
import statistics
import time
from collections.abc import Iterator
from contextlib import suppress
from types import SimpleNamespace

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.lesson import find_lessons, lessons_folder
from superlearner.teaching.definition.notebook import notebook

_DEFINITIONS = (ast.Import, ast.ImportFrom, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)


def sweeps(lesson):
    """Yield a solved lesson's simulated sweeps, running its definitions but none of its experiments."""
    names = {"__name__": "__main__", "q": SimpleNamespace(use=Questions(lesson, Progress()).use)}
    cells = [
        "".join(c["source"]) for c in notebook(lesson, solution=True)["cells"] if c["cell_type"] == "code"
    ]
    if not any("sweep(" in cell for cell in cells):
        return
    for statement in ast.parse("\n".join(cells)).body:
        source = ast.unparse(statement)
        if "= sweep(" in source:
            if "real=True" not in source:
                yield eval(ast.unparse(statement.value), names)
        elif isinstance(statement, _DEFINITIONS) or (
            isinstance(statement, ast.Assign) and "sl.connect(" not in source
        ):
            with suppress(NameError, AttributeError):  # it needs the lesson's cluster
                exec(source, names)


def costs() -> Iterator[tuple[str, float]]:
    """Yield each sweep's lesson and mean CPU seconds per point of "Run all", with recording and chart updates."""
    for lesson in find_lessons(lessons_folder()):
        for panel in sweeps(lesson):
            with panel:
                panel.wait()
                began = time.process_time()
                points = panel.run_all()
                yield lesson.name, (time.process_time() - began) / len(points)


def lesson_point() -> Iterator[dict[str, float]]:
    seconds = [cost for _, cost in costs()]
    yield {"median": statistics.median(seconds), "slowest": max(seconds)}


if __name__ == "__main__":
    for name, cost in costs():
        print(f"{name}: {cost:.2f} s")
