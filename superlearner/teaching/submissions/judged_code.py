"""The student's code behind a grade, for the feedback page."""

import sys
from contextlib import suppress
from pathlib import Path

from superlearner.teaching.loader.selection import Selection
from superlearner.teaching.loader.source import Unreadable, read_cells

#: The most characters that are shown for one exercise.
CODE_LIMIT = 100_000


def selected_code(file: Path, selection: Selection) -> str:
    """Return a whole Python file, or the cells of a notebook that define the solution and check it."""
    cells = read_cells(file)
    if 0 in cells:
        return cells[0].strip("\n")
    numbers = {*selection.cells, *(one.cell for one in selection.program if one.is_broken)}
    if selection.check is not None:
        numbers.add(selection.check.cell)
    return "\n\n".join(
        f"# Cell {number}\n{cells[number].strip()}" for number in sorted(numbers & cells.keys())
    )


def imported_code(file: Path) -> list[str]:
    """Return each module next to `file` that this process has imported."""
    listings = []
    for path in sorted(file.parent.glob("*.py")):
        is_imported = getattr(sys.modules.get(path.stem), "__file__", None) == str(path)
        if is_imported and path != file:
            with suppress(OSError, Unreadable):
                listings.append(f"# {path.name}\n{read_cells(path)[0].strip()}")
    return listings


def within_limit(code: str) -> str:
    """Return the beginning of `code`, and say so if that is not all of it."""
    if len(code) <= CODE_LIMIT:
        return code
    return f"{code[:CODE_LIMIT]}\n# Only the first {CODE_LIMIT:,} characters are shown."
