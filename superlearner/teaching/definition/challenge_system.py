"""The system of a challenge, flawed or repaired. It is read from the lesson, so editing a notebook cannot weaken it."""

import ast
import difflib
import re
from collections.abc import Callable
from textwrap import dedent
from typing import Any

from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.exercise_script import plain, run_source
from superlearner.teaching.definition.lesson import InvalidLesson, starter


def system_source(challenge: Challenge, *, repaired: bool) -> str:
    """Return the cell that defines the system, after the imports of the earlier cells.

    Raises
    ------
    InvalidLesson
        If there is no such cell, or the fix does not apply to it.
    """
    imports: list[str] = []
    for cell in challenge.lesson.cells():
        if cell.kind != "code":
            continue
        source = plain(starter(cell.source))
        if re.search(rf"^def {re.escape(challenge.system)}\(", source, re.MULTILINE):
            return "\n".join([*imports, _repaired(challenge, source) if repaired else source, ""])
        statements = ast.parse(source).body
        imports += [ast.unparse(one) for one in statements if isinstance(one, ast.Import | ast.ImportFrom)]
    raise _invalid(challenge, "system", f"is {challenge.system!r}, but no cell defines such a function.")


def load_system(challenge: Challenge, *, repaired: bool) -> Callable[..., Any]:
    """Return the function that starts the system."""
    source = system_source(challenge, repaired=repaired)
    filename = f"<the {'repaired' if repaired else 'given'} {challenge.system}>"
    try:
        with challenge.lesson.importing():
            system: Callable[..., Any] = run_source(source, filename)[challenge.system]
    except Exception as error:
        problem = f"cannot be run: {type(error).__name__}: {error}. Its cell has only the lesson's imports."
        raise _invalid(challenge, "fix" if repaired else "system", problem) from error
    return system


def repair_diff(challenge: Challenge) -> str:
    """Return the lines that the fix removes and adds, each after a ``-`` or a ``+``."""
    flawed = system_source(challenge, repaired=False).splitlines()
    repaired = system_source(challenge, repaired=True).splitlines()
    hunks = list(difflib.unified_diff(flawed, repaired, n=0))[2:]  # without the two file names
    changed = [line for line in hunks if line[0] in "+-"]
    code = dedent("\n".join(line[1:] for line in changed)).split("\n")
    return "\n".join(f"{line[0]} {text}" for line, text in zip(changed, code, strict=False))


def _repaired(challenge: Challenge, source: str) -> str:
    for wrong, right in challenge.fix.items():
        if wrong not in source:
            raise _invalid(challenge, "fix", f"replaces {wrong!r}, which the system's cell does not contain.")
        source = source.replace(wrong, right)
    return source


def _invalid(challenge: Challenge, option: str, problem: str) -> InvalidLesson:
    place = challenge.lesson.place("check.py", f"{option}=")
    return InvalidLesson(f"{place}: the {option} of the challenge {challenge.id} {problem}")
