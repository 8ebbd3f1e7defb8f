"""Solved lessons with their expected output, as notebooks for nbval.

``python -m tests.support.teaching.refresh LESSON`` rewrites a lesson's file in ``tests/teaching/outputs``.
"""

import re
from collections import Counter
from pathlib import Path

import nbformat

from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.definition.notebook import PROOF, notebook, render
from tests.support.plugins.nbval_plugin import as_outputs, private_cluster, transcript
from tests.support.teaching.lesson_kit import refresh_advice, verdicts

TESTS = Path(__file__).parents[2]
COURSE = {lesson.name: lesson for lesson in find_lessons(TESTS.parent / "lessons") if lesson.questions()}


def output_file(name: str) -> Path:
    return TESTS / "teaching" / "outputs" / f"{name}.txt"


def solved(name: str):
    return nbformat.reads(render(COURSE[name], solution=True), as_version=4)


def solutions(name: str) -> dict[str, str]:
    """Return the worked solution of each cell that a learner completes, by the cell's id in the learner's notebook."""
    cells = [cell for cell in solved(name).cells if PROOF not in cell.metadata.get("tags", ())]
    return {
        given["id"]: cell.source
        for given, cell in zip(notebook(COURSE[name])["cells"], cells, strict=True)
        if cell.cell_type == "code" and cell.source != "".join(given["source"])
    }


def labelled_cells(notebook):
    """Yield each code cell with its first line as a label, so that inserting a cell does not renumber the others."""
    seen = Counter()
    for cell in notebook.cells:
        if cell.cell_type == "code":
            line = cell.source.partition("\n")[0]
            seen[line] += 1
            yield (line if seen[line] == 1 else f"{line} ({seen[line]})"), cell


def with_expected_output(name: str):
    """Return the solved lesson with its proof cells. A cell that its output file does not list must print nothing."""
    assert output_file(name).exists(), refresh_advice(name)
    _, *parts = re.split(r"^>>> (.*)\n", output_file(name).read_text(encoding="utf-8"), flags=re.MULTILINE)
    expected, notebook = dict(zip(parts[::2], parts[1::2], strict=True)), solved(name)
    for count, (label, cell) in enumerate(labelled_cells(notebook), start=1):
        cell.execution_count = count  # nbval does not compare a cell without one
        cell.outputs = as_outputs(expected.pop(label, ""))
    assert not expected, f"These cells no longer exist: {list(expected)}. {refresh_advice(name)}"
    return notebook


def expected_verdicts(name: str) -> list[tuple[str, str]]:
    """Return the question and outcome of each verdict in the expected output."""
    cells = labelled_cells(with_expected_output(name))
    return verdicts([(cell.source, cell.outputs[0].text) for _, cell in cells])


def record(name: str) -> str:
    """Run the solved lesson on a cluster of its own; return the content of its output file."""
    from nbclient import NotebookClient

    with private_cluster():
        notebook = NotebookClient(solved(name)).execute()
    printed = {label: transcript(cell.outputs) for label, cell in labelled_cells(notebook)}
    return "".join(f">>> {label}\n{text}" for label, text in printed.items() if text)
