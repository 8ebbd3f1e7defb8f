"""Tells apart the names of a lesson's modules: two modules may use one name for different things. Pure."""

import ast
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import PurePath
from typing import NamedTuple


class Global(NamedTuple):
    """A name at the top level of a module."""

    #: Only the last part of a dotted name, so that it does not depend on the import path.
    module: str
    name: str


def module_of(file: str) -> str:
    """Return a file's `Global.module`.

    >>> module_of("stages/cart.py"), module_of("stages/__init__.py")
    ('cart', 'stages')
    """
    path = PurePath(file)
    return path.parent.name if path.stem == "__init__" else path.stem


def imported_by(statement: ast.ImportFrom, file: str) -> dict[str, Global]:
    """Return the origin of each name that a statement of `file` binds."""
    path = PurePath(file).parts[: -statement.level] if statement.level else ()
    module = (statement.module or ".".join(path)).rpartition(".")[2]
    return {one.asname or one.name: Global(module, one.name) for one in statement.names}


class Imports:
    """The ``from`` imports of modules, which are given as sources by file."""

    def __init__(self, modules: Mapping[str, str]) -> None:
        self._origins: defaultdict[Global, set[Global]] = defaultdict(set)
        for file, source in modules.items():
            for node in ast.walk(ast.parse(source, file)):
                if isinstance(node, ast.ImportFrom):
                    for name, origin in imported_by(node, file).items():
                        self._origins[Global(module_of(file), name)].add(origin)
        #: The names that the imports bind.
        self.names = frozenset(self._origins)

    def follow(self, names: Iterable[Global]) -> set[Global]:
        """Return `names`, and all those that they may have been imported from."""
        reached = set()
        pending = list(names)
        while pending:
            if (one := pending.pop()) not in reached:
                reached.add(one)
                pending += self._origins[one]
                pending += (Global(star.module, one.name) for star in self._origins[Global(one.module, "*")])
        return reached
