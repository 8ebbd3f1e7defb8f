"""Finds the new code of a stored lambda or closure, which has no name of its own.

A match is certain only if both have the same hash of their syntax tree. Bytecode of two Pythons cannot be compared, so
an edit of a number or an operator would go unnoticed; the user confirms every other match.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import PurePath
from types import FunctionType
from typing import NamedTuple

from superlearner.pickling.classes.syntax_hashes import syntax_hash, with_syntax_hashes
from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.other_python.stored_code import Code


class Match(NamedTuple):
    """A stored closure, and the blank function with its new code."""

    stored: Code
    blank: FunctionType
    is_certain: bool


class Parents:
    """The stored functions, which show the position of each closure among its namesakes."""

    def __init__(self) -> None:
        self._siblings: dict[tuple[str, int, bytes], list[Code]] = {}

    def add(self, parent: Code) -> None:
        """Note the closures in a stored function, unless that is one itself."""
        if "<" not in parent.qualname:
            nested = sorted(parent.nested(), key=lambda code: code.position)
            for code in nested:
                self._siblings[_key(code)] = [one for one in nested if one.qualname == code.qualname]

    def match(self, stored: Code, blanks: list[FunctionType]) -> Match | None:
        """Pick the successor among the new closures of that name; None unless exactly one fits."""
        described = {blank: Code.of(with_syntax_hashes(blank.__code__)) for blank in blanks}
        fitting = {
            blank: code
            for blank, code in described.items()
            if (code.parameters, code.free) == (stored.parameters, stored.free)
        }
        if stored_hash := syntax_hash(stored.constants):
            for blank, code in fitting.items():
                if syntax_hash(code.constants) == stored_hash:
                    return Match(stored, blank, is_certain=True)

        siblings = self._siblings.get(_key(stored), [])
        if len(siblings) == len(blanks) > 0:
            in_order = sorted(blanks, key=lambda blank: described[blank].position)
            blank = in_order[list(map(_key, siblings)).index(_key(stored))]
            return Match(stored, blank, is_certain=False) if blank in fitting else None

        in_place = [blank for blank, code in fitting.items() if code.position == stored.position]
        alike = [blank for blank, code in fitting.items() if code.vocabulary == stored.vocabulary]
        for found in (alike, in_place, list(fitting)):
            if len(found) == 1:
                return Match(stored, found[0], is_certain=False)
        return None


def _key(code: Code) -> tuple[str, int, bytes]:
    return code.qualname, code.line, code.line_table


def rivals(matches: Iterable[Match]) -> list[Match]:
    """Return the uncertain matches of different stored closures with the same new one."""
    by_successor = defaultdict(list)
    for match in matches:
        by_successor[match.blank].append(match)
    return [
        match
        for group in by_successor.values()
        for match in group
        if not match.is_certain and any(other.stored.body != match.stored.body for other in group)
    ]


def unconfirmed(matches: Iterable[Match]) -> Iterator[Doubt]:
    """Yield a doubt for each match that is not certain."""
    for stored, blank, is_certain in matches:
        if not is_certain:
            risk = f"{describe(stored)} would get the code at {_place(Code.of(blank.__code__))}"
            # Not the class's own name: confirming a lambda must not excuse its other edits.
            name = f"closures of {owner_of(stored)}"
            yield Doubt(name, risk, "Check that this code is what was stored; an edit cannot be detected.")


def describe(stored: Code) -> str:
    """Name a stored function in a message."""
    return f"the stored {stored.qualname.replace('.<locals>', '')} from {_place(stored)}"


def owner_of(stored: Code) -> str:
    """Return the name of a function's outermost class or function."""
    return stored.qualname.partition(".")[0]


def _place(code: Code) -> str:
    line, column = code.position if code.qualname.endswith("<lambda>") else (code.line, None)
    return f"{PurePath(code.file).name}:{line}" + ("" if column is None else f":{column + 1}")
