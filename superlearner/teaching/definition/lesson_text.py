"""The text of a lesson, ``lesson.md``, and its cells: MyST Markdown, read as jupytext reads it.

jupytext itself takes seconds to load, and a learner would wait for it at their first error or hint.
"""

import re
from collections.abc import Iterator
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.pasted_yaml import with_plain_spaces

_EXERCISE_TAG = "exercise-"
_FENCE = re.compile(r"(`{3,}|~{3,})(.*)")
_CELL = re.compile(r"\{(code|raw)-cell\}")


class UnreadableOptions(ValueError):
    """The options of a cell, or the front matter, are not valid YAML."""

    def __init__(self, error: Exception) -> None:
        super().__init__(str(error))
        #: What is wrong, without its place.
        self.problem: str = getattr(error, "problem", None) or str(error).partition("\n")[0]
        # An unclosed bracket or quote is noticed only on a later line, but a block begins long before its mistake.
        opened = (
            None if "block" in str(getattr(error, "context", "")) else getattr(error, "context_mark", None)
        )
        #: The line within the YAML, counted from 0.
        self.line: int = getattr(opened or getattr(error, "problem_mark", None), "line", 0)


@immutable
class Cell:
    """One cell of a lesson, with the worked solution still in it."""

    #: ``code``, ``markdown`` or ``raw``.
    kind: str
    source: str
    tags: tuple[str, ...] = ()
    #: The line of ``lesson.md`` on which a code cell's source begins; 0 for Markdown.
    line: int = 0

    @property
    def exercise(self) -> str | None:
        """The id of the exercise that is solved in this cell: its tag ``exercise-<id>``."""
        return next(
            (tag.removeprefix(_EXERCISE_TAG) for tag in self.tags if tag.startswith(_EXERCISE_TAG)), None
        )


def read_cells(text: str) -> Iterator[Cell]:
    r"""Yield the cells of a lesson's text.

    >>> [(cell.kind, cell.source) for cell in read_cells("# One\n```{code-cell}\n:tags: [proof]\nx = 1\n```")]
    [('markdown', '# One'), ('code', 'x = 1')]
    """
    lines = text.splitlines()
    prose: list[str] = []
    for begins, ends, info in _blocks(lines):
        cell = _CELL.match(info)
        if cell is None and info != "+++":
            prose += lines[begins:ends]
            continue
        yield from _prose_cell(prose)
        prose = []
        if cell is not None:
            yield _code_cell(cell[1], lines[begins + 1 : ends - 1], begins + 2)
    yield from _prose_cell(prose)


def front_matter(text: str) -> dict[str, Any]:
    r"""Return the YAML header of a lesson's text; empty if it has none.

    >>> front_matter("---\nlesson:\n  minutes: 25\n---\n# One")
    {'lesson': {'minutes': 25}}
    """
    lines = text.splitlines()
    return _read_options("\n".join(lines[: _header_length(lines)][1:-1]))


def prose(text: str) -> list[tuple[int, str]]:
    """Return the numbered lines of a lesson's text that are neither code nor the header."""
    lines = text.splitlines()
    return [(begins + 1, lines[begins]) for begins, _, info in _blocks(lines) if not info]


def unclosed(text: str) -> int | None:
    r"""Return the line of an unclosed fence; None if there is none.

    >>> unclosed("# One\n```{code-cell}\nx = 1"), unclosed("```\n```")
    (2, None)
    """
    lines = text.splitlines()
    return next((begins + 1 for begins, ends, _ in _blocks(lines) if ends > len(lines)), None)


def _header_length(lines: list[str]) -> int:
    """Return the number of lines of the front matter, with both its rules."""
    if lines and lines[0].rstrip() == "---":
        return next((n for n, line in enumerate(lines[1:], 2) if line.rstrip() == "---"), 0)
    return 0


def _blocks(lines: list[str]) -> Iterator[tuple[int, int, str]]:
    """Yield the start, end and info string of each block after the front matter.

    A line outside any fence is its own block, with an empty info string, or ``+++`` if it separates two cells.
    """
    number = _header_length(lines)
    while number < len(lines):
        fence = _FENCE.match(lines[number])
        ends = number + 1
        if fence is not None:
            closing = re.compile(rf" {{0,3}}{re.escape(fence[1])}{fence[1][0]}*\s*")
            ends = next(
                (n + 1 for n in range(ends, len(lines)) if closing.fullmatch(lines[n])), len(lines) + 1
            )
            kind = fence[2] or "code"
        else:
            kind = "+++" if lines[number].startswith("+++") else ""
        yield number, ends, kind
        number = ends


def _prose_cell(lines: list[str]) -> Iterator[Cell]:
    written = [number for number, line in enumerate(lines) if line.strip()]
    if written:
        yield Cell("markdown", "\n".join(lines[written[0] : written[-1] + 1]))


def _code_cell(kind: str, lines: list[str], first: int) -> Cell:
    """Return a cell, given its lines: its options, such as ``:tags: [proof]``, a blank line, and the source."""
    if lines and lines[0].startswith("---"):
        ends = next((n for n, line in enumerate(lines[1:], 1) if line.startswith("---")), len(lines))
        options = lines[1:ends]
        begins = ends + 1
    else:
        begins = next((n for n, line in enumerate(lines) if not re.match(r":\w", line)), len(lines))
        options = [line[1:] for line in lines[:begins]]
    if begins < len(lines) and not lines[begins].strip():
        begins += 1
    tags = _read_options("\n".join(options)).get("tags", ())
    return Cell(kind, "\n".join(lines[begins:]), tuple(tags), first + begins)


def _read_options(text: str) -> dict[str, Any]:
    if not text:
        return {}
    import yaml

    try:
        return yaml.safe_load(with_plain_spaces(text)) or {}
    except yaml.YAMLError as error:
        raise UnreadableOptions(error) from None
