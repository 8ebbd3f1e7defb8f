"""A lesson's text has the same cells as in jupytext, which authors can use to open it as a notebook."""

import ast
import gc
from pathlib import Path

import pytest

from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, find_lessons
from superlearner.teaching.definition.lesson_text import read_cells

LESSONS = Path(__file__).parents[3] / "lessons"
TEXTS = {lesson.name: lesson.text() for lesson in find_lessons(LESSONS)} | {
    "a block of options": "# a\n\n```{code-cell} ipython3\n---\ntags: [a, b]\n---\n\nx\n```\nb\n",
    "another fence": "~~~{code-cell}\n:tags: [q]\n\n\nx\n~~~",
    "a break between texts": "a\n\n+++\n\nb",
    "a cell that is only quoted": "````md\n```{code-cell}\nx\n```\n````\nhi\n```python\ny\n```",
    "a cell that never ends": "a\n```{code-cell}\nx = 1\ny",
    "a rule, and no header": "a\n\n---\n\nb",
    "a raw cell": "```{raw-cell}\nr\n```",
    "an empty cell": "```{code-cell}\n```",
    "nothing": "",
}


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("text", TEXTS.values(), ids=TEXTS)
def test_cells_match_jupytext(text):
    jupytext = pytest.importorskip("jupytext")
    cells = list(read_cells(text))
    assert [(cell.kind, cell.source, cell.tags) for cell in cells] == [
        (cell["cell_type"], cell["source"], tuple(cell["metadata"].get("tags", ())))
        for cell in jupytext.reads(text, fmt="md:myst")["cells"]
    ]
    lines = text.splitlines()
    for cell in cells:
        assert (
            cell.kind != "code"
            or cell.source.splitlines()[:1] == lines[cell.line - 1 :][:1]
            or not cell.source
        )


def test_unreadable_options_are_reported(tmp_path):
    (tmp_path / "lesson.md").write_text("```{code-cell}\n:tags: [a\nx\n```")
    with pytest.raises(InvalidLesson, match="options of this cell"):
        Lesson(tmp_path).cells()


def test_source_is_parsed_while_finalizers_parse_too():
    class Cycle:
        def __init__(self):
            self.me = self

        def __del__(self):
            ast.parse("1")

    source = "x = [1]\n" * 2000
    gc.collect()
    Cycle()
    assert len(ast.parse(source).body) == 2000
