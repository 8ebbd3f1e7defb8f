"""Splits the learner's version of a lesson into text, code, and the requests that its cells make of `q`."""

import ast
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.exercise_script import plain
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_text import Cell
from superlearner.teaching.definition.notebook import PROOF

#: The methods of `q` in whose place a page shows something of its own, or nothing.
_VERBS = frozenset(
    {"recall", "ask", "predict", "puzzle", "walkthrough", "check", "finale"}
    | {"progress", "hint", "solution", "rerun"}
)


@dataclass(frozen=True)
class Text:
    """Markdown."""

    source: str


@dataclass(frozen=True)
class Code:
    """A cell, or the part of it between two requests. An exercise has its starter."""

    source: str
    #: The whole cell, for its tags and its line.
    cell: Cell

    def runs_experiment(self, about: str) -> bool:
        """Return whether this is the experiment of a prediction."""
        return any(f"q.experiment({quote}{about}{quote})" in self.source for quote in "\"'")


@dataclass(frozen=True)
class Request:
    """A statement such as ``q.predict("killed")``."""

    verb: str
    #: The id of a question; None if the statement names none.
    about: str | None
    #: The statement itself.
    code: Code | None = field(default=None, compare=False)


Part = Text | Code | Request


def parts_of(lesson: Lesson) -> list[Part]:
    """Return the parts of a lesson in their order. They contain no worked solution and no proof."""
    parts: list[Part] = []
    for cell in lesson.cells():
        if cell.kind == "markdown":
            parts.append(Text(cell.source))
        elif cell.kind == "code" and PROOF not in cell.tags:
            parts += _split(lesson.cut(cell, solution=False), cell)
    return parts


def starter_check(lesson: Lesson) -> Code | None:
    """Return the check of the first starter that runs and fails. Later starters extend the learner's solution."""
    failing = {
        id for id, one in lesson.questions().items() if isinstance(one, Exercise) and one.starter_mistake
    }
    checks = (part for part in parts_of(lesson) if isinstance(part, Request) and part.verb == "check")
    return next((check.code for check in checks if check.about in failing), None)


def _split(source: str, cell: Cell) -> Iterator[Code | Request]:
    lines = source.splitlines()
    try:
        statements = ast.parse(plain(source)).body
    except SyntaxError:  # `lessons check` reports it
        statements = []
    done = 0
    for statement in statements:
        if request := _request(statement):
            yield from _code(lines[done : statement.lineno - 1], cell)
            done = statement.end_lineno or statement.lineno
            yield replace(request, code=Code(ast.unparse(statement), cell))
    yield from _code(lines[done:], cell)


def _code(lines: list[str], cell: Cell) -> Iterator[Code]:
    if source := "\n".join(lines).strip("\n"):
        yield Code(source, cell)


def _request(statement: ast.stmt) -> Request | None:
    match statement:
        case ast.Expr(ast.Name("q")):
            return Request("progress", None)
        case ast.Expr(ast.Call(ast.Attribute(ast.Name("q"), "drill"))):
            return Request("drill", None)
        case ast.Expr(ast.Call(ast.Attribute(ast.Name("q"), verb), arguments)) if verb in _VERBS:
            match arguments:
                case []:
                    return Request(verb, None)
                case [ast.Constant(str(about)), *_]:
                    return Request(verb, about)
    return None
