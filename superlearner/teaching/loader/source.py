"""Reads a Python file or a notebook as top-level statements, so that a broken one does not affect the others."""

import __future__

import ast
import dis
import json
import linecache
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import CodeType

from superlearner._util.global_reads import global_reads
from superlearner.teaching.grading.kernel_history import bound_by
from superlearner.teaching.grading.learner_traceback import first_line
from superlearner.teaching.learner.current_copy import passes_in
from superlearner.teaching.loader.magics import as_python

#: A line that may begin a top-level statement.
_STATEMENT = re.compile(r"^(?!(?:else|elif|except|finally)\b)(?=[\w@]|# %%)", re.MULTILINE)
_MEMBERS = (ast.Attribute, ast.Subscript)


class Unreadable(ValueError):
    """A submission is neither Python source nor a notebook."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__(f"{path.name} {problem}.")
        self.problem = problem


@dataclass(frozen=True, eq=False)
class Statement:
    """A top-level statement, or a stretch of text that does not compile."""

    source: str
    #: Counted from 1 among a notebook's cells; 0 in a Python file.
    cell: int
    line: int
    code: CodeType | SyntaxError
    #: The global names that it binds, and those that it reads.
    binds: frozenset[str]
    reads: frozenset[str] = frozenset()
    #: None if it does not compile.
    node: ast.stmt | None = None

    @property
    def place(self) -> str:
        """Where it begins, such as ``Cell 3, line 1``."""
        return f"Cell {self.cell}, line {self.line}" if self.cell else f"Line {self.line}"

    @property
    def is_definition(self) -> bool:
        """Whether this defines a function or a class."""
        return isinstance(self.node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)

    @cached_property
    def changes(self) -> frozenset[str]:
        """The global names whose attributes or items it assigns, as in ``Hall.SEATS = 3``."""
        parts = () if self.node is None or self.is_definition else ast.walk(self.node)
        targets = [one for one in parts if isinstance(one, _MEMBERS) and not isinstance(one.ctx, ast.Load)]
        return frozenset(filter(None, map(_owner, targets)))

    @cached_property
    def mentions(self) -> frozenset[str]:
        """The global names that it reads, and the names of all attributes."""
        parts = () if self.node is None else ast.walk(self.node)
        return self.reads | {one.attr for one in parts if isinstance(one, ast.Attribute)}

    @property
    def is_broken(self) -> bool:
        """Whether this has a syntax error."""
        return isinstance(self.code, SyntaxError)

    @property
    def is_import(self) -> bool:
        """Whether this is an import statement."""
        return re.match(r"(import|from)\s", self.source) is not None


def _owner(target: ast.expr) -> str | None:
    while isinstance(target, _MEMBERS):
        target = target.value
    return target.id if isinstance(target, ast.Name) else None


def read_cells(path: Path) -> dict[int, str]:
    """Return a notebook's code cells by number, or a Python file as cell 0."""
    text = _decoded(path)
    if path.suffix.lower() != ".ipynb" and not text.lstrip().startswith("{"):
        return {0: _text(text)}
    try:
        cells = enumerate(json.loads(text)["cells"], 1)
        return {n: _text("".join(cell["source"])) for n, cell in cells if cell["cell_type"] == "code"}
    except (ValueError, LookupError, TypeError, RecursionError) as error:
        why = f"{error} is missing" if isinstance(error, KeyError) else error
        raise Unreadable(path, f"is not a valid notebook ({why}). Save it again in Jupyter") from None


def saved_passes(path: Path) -> frozenset[str]:
    """Return the titles of the exercises that have passed according to a notebook's saved outputs."""
    try:
        return passes_in(json.loads(_decoded(path)))
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:  # not a notebook
        return frozenset()


def _decoded(path: Path) -> str:
    """Return the text of a file in Unicode. Other bytes are replaced, which does no harm in a comment."""
    data = path.read_bytes()
    text = data.decode(json.detect_encoding(data), "replace")
    if "\0" in text:
        raise Unreadable(
            path,
            "is not a Python file or a notebook: it contains null bytes. "
            "Hand in the .py or .ipynb file itself, or a .zip archive",
        )
    return text


def _text(source: str) -> str:
    """Normalise line ends, and replace the lone surrogates that JSON allows and Python's compiler does not."""
    return re.sub(r"\r\n?", "\n", source).encode(errors="replace").decode()


def statements(cells: dict[int, str]) -> list[Statement]:
    """Compile `cells`. A syntax error costs its cell in a notebook, and its statement in a file."""
    postponed = any(
        re.search(r"^from __future__ .*annotations", text, re.MULTILINE) for text in cells.values()
    )
    flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT | (__future__.annotations.compiler_flag if postponed else 0)
    found: list[Statement] = []
    for cell, text in cells.items():
        whole = _compile(text, cell, 1, flags)
        if any(one.is_broken for one in whole):
            whole = _compile(as_python(text), cell, 1, flags) if cell else list(_salvage(text, flags))
        found += whole
    return found


def _salvage(text: str, flags: int) -> Iterator[Statement]:
    """Yield the shortest stretches of `text` that compile, and the broken ones between them."""
    edges = sorted({0, len(text), *(match.start() for match in _STATEMENT.finditer(text))})
    while len(edges) > 1:
        line = text.count("\n", 0, edges[0]) + 1
        for end in (*edges[1:], edges[1]):
            compiled = _compile(text[edges[0] : end], 0, line, flags)
            if not any(one.is_broken for one in compiled):
                break
        yield from compiled
        edges = edges[edges.index(end) :]


def _compile(text: str, cell: int, line: int, flags: int) -> list[Statement]:
    padded = "\n" * (line - 1) + text
    filename = f"<submission {cell}:{line}>"
    lines = [f"{one}\n" for one in padded.split("\n")]
    linecache.cache[filename] = (len(padded), None, lines, filename)
    found = []
    try:
        for node in ast.parse(padded, filename).body:
            code = compile(ast.Module([node], []), filename, "exec", flags, dont_inherit=True)
            first = first_line(node)
            binds = frozenset(op.argval for op in dis.get_instructions(code) if op.opname in _STORES)
            source = "".join(lines[first - 1 : node.end_lineno]).rstrip()
            found.append(Statement(source, cell, first, code, binds, frozenset(global_reads(code)), node))
    except SyntaxError as error:
        if "\N{REPLACEMENT CHARACTER}" in error.msg:
            error.msg = "this line has a letter that is not in UTF-8. Save the file as UTF-8"
        return [Statement(text, cell, error.lineno or line, error, frozenset(bound_by(text)))]
    except RecursionError, MemoryError:
        too_deep = SyntaxError("it is too deeply nested to compile")
        return [Statement(text, cell, line, too_deep, frozenset(bound_by(text)))]
    return found


_STORES = ("STORE_NAME", "STORE_GLOBAL")


def needed_by(names: Iterable[str], program: Sequence[Statement]) -> set[str]:
    r"""Return `names` and all the names that their definitions read, directly or indirectly.

    >>> sorted(needed_by(["f"], statements({0: "A = 1\nB = 2\ndef g(B): return A + B\ndef f(): return g(0)"})))
    ['A', 'f', 'g']
    """
    needed = set(names)
    while more := {name for one in program if one.binds & needed for name in one.reads} - needed:
        needed |= more
    return needed
