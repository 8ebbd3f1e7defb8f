"""Finds the cells of a lesson that only ask or judge a question. A learner who resumes need not run them again."""

import ast
import dis
from collections.abc import Iterator, Mapping
from itertools import groupby
from types import CodeType

from superlearner.teaching.definition.check import Exercise, Question
from superlearner.teaching.loader.source import Statement, needed_by

#: The methods of `Questions` that take a question's id, and ask or judge it.
_ASKING = {"ask", "check", "experiment", "predict", "puzzle", "recall"}
#: Those that only show something.
_SHOWING = {"drill", "finale", "progress", "replay", "walkthrough"}


def asked(statement: Statement) -> Iterator[str]:
    """Yield the ids of the questions that a statement asks or judges."""
    for node in ast.walk(statement.node) if statement.node else ():
        match node:
            case ast.Call(ast.Attribute(ast.Name("q"), method), [ast.Constant(str(id)), *_]) if (
                method in _ASKING
            ):
                yield id


def skippable(program: list[Statement], questions: Mapping[str, Question]) -> list[int]:
    """Return the cells that only ask, judge or show something, and set no variable that a later cell reads."""
    definitions = [statement for statement in program if statement.is_definition]
    cells = [(cell, list(members)) for cell, members in groupby(program, lambda statement: statement.cell)]
    # `q.use` cannot judge these exercises itself, so it relies on their checks.
    relied_on = {
        id for id, one in questions.items() if isinstance(one, Exercise) and one.defines and not one.script
    }
    read_later = set[str]()
    found = []
    for cell, members in reversed(cells):
        if all(
            _only_asks(statement)
            and read_later.isdisjoint(statement.binds | statement.changes)
            and relied_on.isdisjoint(asked(statement))
            for statement in members
        ):
            found.append(cell)
        for statement in reversed(members):
            read_later -= statement.binds
            read_later |= needed_by(statement.reads, definitions) - _set_before_use(statement)
    return found[::-1]


def _only_asks(statement: Statement) -> bool:
    match statement.node:
        case ast.Expr(ast.Call(ast.Attribute(ast.Name("q"), method))) | ast.With(
            [ast.withitem(ast.Call(ast.Attribute(ast.Name("q"), method)))]
        ):
            return method in _ASKING | _SHOWING
    return False


def _set_before_use(statement: Statement) -> set[str]:
    """Return the variables that a statement sets before it reads them, as an experiment does with its sandbox."""
    first_use: dict[str, str] = {}
    for instruction in dis.get_instructions(statement.code) if isinstance(statement.code, CodeType) else ():
        if instruction.opname in ("LOAD_NAME", "STORE_NAME"):
            first_use.setdefault(instruction.argval, instruction.opname)
    return {name for name, use in first_use.items() if use == "STORE_NAME"}
