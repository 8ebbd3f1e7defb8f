"""Recognises the unedited starter of a design problem, which has no ``...`` to show that it is unwritten."""

import ast
from collections.abc import Iterable, Mapping
from contextlib import suppress

from superlearner.teaching.grading.learner_traceback import functions, statement_of


def is_starter_class(given: object, starters: Iterable[str]) -> bool:
    """Return whether a class, and each earlier stage that it extends, is still as the starters define it."""
    originals: dict[str, ast.stmt] = {}
    for starter in starters:
        with suppress(SyntaxError):
            originals |= {one.name: one for one in ast.parse(starter).body if hasattr(one, "name")}
    if not isinstance(given, type) or given.__name__ not in originals:
        return False
    return all(_is_unedited(cls, originals) for cls in given.__mro__ if cls.__name__ in originals)


def _is_unedited(cls: type, originals: Mapping[str, ast.stmt]) -> bool:
    original = originals[cls.__name__]
    names = {getattr(part, "name", None) or getattr(part, "id", None) for part in ast.walk(original)}
    if any(name not in names and not name.startswith("__") for name in vars(cls)):
        return False

    if methods := functions(cls):
        known = set(map(ast.dump, originals.values()))
        return all(ast.dump(statement_of(method.__code__)) in known for method in methods)

    # Only a method leads to the source of a class, so one without any must be empty, as in the starter.
    match original:
        case ast.ClassDef(bases=bases, body=[ast.Expr() | ast.Pass()]):
            return list(map(ast.unparse, bases)) == [base.__name__ for base in cls.__bases__]
        case _:
            return False
