"""A lesson as a notebook. The same lesson always gives the same file."""

import hashlib
import json
import re
import sys
import zlib
from collections import Counter
from pathlib import Path
from typing import Any

from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.page_markup import for_notebook

#: Tags a cell that asserts the lesson's claims. Learners may run cells in any order, so their copies omit it.
PROOF = "proof"
#: The summary of the folded text after an experiment.
_READ_ON = "Open this after you have run it."
#: Tags a cell that defines a run and sweeps it. It starts collapsed, so that the charts are in view.
_SWEEP = "sweep"
_DEFINES_AND_SWEEPS = re.compile(r"^(async )?def .*^ *(\w+ = )?sweep\(", re.MULTILINE | re.DOTALL)
_METADATA: dict[str, Any] = {
    "kernelspec": {"display_name": "Python 3 (ipykernel)", "language": "python", "name": "python3"},
    "language_info": {"name": "python"},
}
_IN_BROWSER: dict[str, Any] = {
    "kernelspec": {"display_name": "Python (Pyodide)", "language": "python", "name": "python"}
}
_SIMULATED = (
    "> **Simulated.** This lesson runs in your browser. Its nodes, operating system processes and network are "
    "simulated, even where the text says real; they follow the rules of a real cluster. On your own machine, "
    "`superlearner lab` runs lessons on real processes."
)


def notebook(
    lesson: Lesson, *, solution: bool = False, simulated: bool = sys.platform == "emscripten"
) -> dict[str, Any]:
    """Return a lesson as a notebook (nbformat 4.5, as plain data), without outputs.

    With `solution`, it has the worked solutions and the proof cells instead of the starters. With `simulated`, it is
    for a browser, and begins with a note that its cluster is simulated.
    """
    seen: Counter[str] = Counter()
    note = {"cell_type": "markdown", "id": "simulated", "metadata": {}, "source": [_SIMULATED]}
    cells: list[dict[str, Any]] = [note] if simulated else []
    after_experiment = False
    for cell in lesson.cells():
        if PROOF in cell.tags and not solution:
            continue
        source = lesson.cut(cell, solution=solution)
        if cell.kind == "markdown":
            source = for_notebook(source)
            if not source:
                continue
        if cell.kind == "code":
            after_experiment = after_experiment or "with q.experiment(" in source
        elif after_experiment:
            source = folded(source)
            after_experiment = False
        tags = set(cell.tags)
        if cell.kind == "code" and not cell.exercise and _DEFINES_AND_SWEEPS.search(source):
            tags.add(_SWEEP)
        metadata: dict[str, Any] = {"tags": sorted(tags)} if tags else {}
        if tags & {"hide-input", _SWEEP}:
            metadata["jupyter"] = {"source_hidden": True}
        plain: dict[str, Any] = {
            "cell_type": cell.kind,
            "id": _cell_id(lesson.name, cell.kind, source, seen),
            "metadata": metadata,
            "source": source.splitlines(keepends=True),
        }
        if cell.kind == "code":
            plain |= {"execution_count": None, "outputs": []}
        cells.append(plain)
    metadata = _METADATA | _IN_BROWSER | site_version(cells) if simulated else _METADATA
    return {"cells": cells, "metadata": metadata, "nbformat": 4, "nbformat_minor": 5}


def site_version(cells: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the metadata with a checksum, by which ``frontend/site/versions.js`` detects edits and new versions."""
    sources = filter(None, ("".join(cell["source"]) for cell in cells))
    return {"superlearner": {"checksum": zlib.crc32("\0".join(sources).encode())}}


def folded(text: str) -> str:
    r"""Fold the text after an experiment, up to its first heading, because it gives the result away.

    A last paragraph that ends in a colon stays: it leads to the next cell. JupyterLab opens the fold once the
    experiment has run; ``frontend/lab/explanations.js`` finds it by its position.

    >>> print(folded("Nobody noticed.\n\n## 2. A rope\n\nSo somebody must."))
    <details><summary><b>Open this after you have run it.</b></summary>
    <BLANKLINE>
    Nobody noticed.
    <BLANKLINE>
    </details>
    <BLANKLINE>
    ## 2. A rope
    <BLANKLINE>
    So somebody must.
    >>> folded("This shows the run once more:")
    'This shows the run once more:'
    """
    heading = re.search(r"^#|^\*\*Keep this|^(?:.+\n)*.*:\Z", text, re.MULTILINE)
    end = heading.start() if heading else len(text)
    result = text[:end].strip()
    rest = text[end:]
    if not result:
        return text
    summary = f"<summary><b>{_READ_ON}</b></summary>"
    return f"<details>{summary}\n\n{result}\n\n</details>\n\n{rest}".rstrip()


def render(lesson: Lesson, *, solution: bool = False) -> str:
    """Return the text of a lesson's notebook file."""
    content = notebook(lesson, solution=solution)
    return json.dumps(content, indent=1, sort_keys=True, ensure_ascii=False) + "\n"


def edited(path: Path) -> bool:
    """Return whether a cell of a built notebook was changed or added. Running it is not a change."""
    seen: Counter[str] = Counter()
    try:
        cells = json.loads(path.read_bytes())["cells"]
        return any(
            source and cell.get("id") != _cell_id(path.stem, cell["cell_type"], source, seen)
            for cell in cells
            for source in ["".join(cell["source"])]
        )
    except ValueError, LookupError, TypeError, AttributeError:  # not a notebook in this format
        return True


def _cell_id(lesson: str, kind: str, source: str, seen: Counter[str]) -> str:
    # Derived from the content, so that inserting a cell changes no other cell's id.
    digest = hashlib.sha256(f"{lesson}\0{kind}\0{source}".encode()).hexdigest()[:12]
    seen[digest] += 1
    return digest if seen[digest] == 1 else f"{digest}-{seen[digest]}"
