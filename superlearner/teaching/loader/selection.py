"""Chooses the statements of a submission that are run for one exercise."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.loader.source import Statement, needed_by

#: What drives a notebook, or runs only when a file is the main program.
_SKIPPED = re.compile(r"(\w+ = )?q\.(check|use|load|hint|my_code|solution|replay|rerun)\(|if __name__ ==")
#: What starts a cluster, a search or a sweep.
_EXPERIMENTS = frozenset({"connect", "Cluster", "LocalCluster", "VirtualCluster", "explore", "sweep"})


@dataclass(frozen=True)
class Selection:
    """What is run for an exercise."""

    program: list[Statement]
    #: The names that the solution is built from, directly or indirectly.
    needed: frozenset[str]
    #: The notebook's last ``q.check`` of the exercise. It follows the program, and what it receives is judged.
    check: Statement | None = None
    #: The statements of the program that are skipped, because they would start an experiment.
    experiments: frozenset[Statement] = frozenset()

    @property
    def definitions(self) -> dict[str, Statement]:
        """The statement that defines each needed name last. ``q.use`` only passes a definition on."""
        own = [one for one in self.program if "q" not in one.reads or one.is_definition]
        return {name: one for one in own for name in one.binds & self.needed}

    @property
    def cells(self) -> list[int]:
        """The cells that define or change the solution."""
        defining = {name: one for name, one in self.definitions.items() if not one.is_import}
        changing = [one for one in self.program if one.changes & defining.keys()]
        return sorted({one.cell for one in (*defining.values(), *changing)} - {0})

    def without(self, name: str) -> Selection:
        """Return this selection without the definitions of `name`."""
        return replace(self, program=[one for one in self.program if name not in one.binds])


def select(program: list[Statement], exercise: Exercise) -> Selection:
    """Return what is run for an exercise.

    That is all of a file, and of a notebook all that precedes its last check of the exercise. Without such a check,
    it is the notebook's imports and the cells that the exercise's definition needs. A file that makes a `q` and
    checks the exercise is an exported notebook.
    """
    checks = [one for one in program if one.node and _checks(one.node, exercise.id)]
    # A script's main block that makes its own `q` would run the real check.
    checks = [one for one in checks if one.cell or "q" not in one.binds]
    if checks and any(one.cell or "q" in one.binds for one in program):
        return _up_to(checks[-1], program, exercise)
    code = [one for one in program if one.is_broken or not _SKIPPED.match(one.source)]
    if any(one.cell for one in program):
        code = [one for one in code if one.is_broken or "q" not in one.reads | one.binds]
        needed = needed_by([exercise.defines], code)
        near = {one.cell for one in code if one.binds & needed and not one.is_import}
        code = [one for one in code if one.is_import or one.is_broken or one.cell in near]
    return Selection(code, frozenset(needed_by([exercise.defines], code)))


def _up_to(check: Statement, program: list[Statement], exercise: Exercise) -> Selection:
    code = [one for one in program[: program.index(check)] if one.is_broken or "q" not in one.binds]
    given = check.reads - {"q"} or {exercise.defines}
    needed = frozenset(needed_by(given, [replace(one, binds=one.binds | one.changes) for one in code]))
    functions = [one for one in code if isinstance(one.node, ast.FunctionDef | ast.AsyncFunctionDef)]

    def is_experiment(one: Statement) -> bool:
        if one.is_definition or one.is_import or (one.binds | one.changes) & needed:
            return False
        reached = needed_by(one.reads, functions)
        called = [function for function in functions if function.binds & reached]
        return any(part.mentions & _EXPERIMENTS for part in (one, *called))

    return Selection(code, needed - {"q"}, check, frozenset(filter(is_experiment, code)))


def _checks(statement: ast.AST, id: str) -> bool:
    """Return whether a statement calls ``q.check`` for the exercise `id`."""
    for node in _evaluated(statement):
        match node:
            case ast.Call(ast.Attribute(ast.Name("q"), "check"), arguments, keywords):
                about = [*arguments[:1], *(keyword.value for keyword in keywords if keyword.arg == "about")]
                if any(isinstance(one, ast.Constant) and one.value == id for one in about):
                    return True
    return False


def _evaluated(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and its parts, except those of functions and classes."""
    nodes = [node]
    while nodes:
        node = nodes.pop()
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef | ast.Lambda):
            yield node
            nodes.extend(ast.iter_child_nodes(node))
