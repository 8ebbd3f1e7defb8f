"""Judge small changes to the worked solutions of some lessons, and print those that pass and are not listed.

Either strengthen the check, or add the printed line with a reason to solutions/LESSON/equivalent_mutants.toml.
"""

import argparse
import ast
import copy
import json
import operator
import re
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from itertools import takewhile

from superlearner.teaching.definition.lesson import Lesson, find_lesson, solved
from tests.support.teaching.judge_solution import LESSONS, SOLUTIONS, exercises, verdict_on

_OPERATORS = {
    ast.Add: [ast.Sub],
    ast.Sub: [ast.Add],
    ast.Mult: [ast.Div],
    ast.Div: [ast.Mult],
    ast.FloorDiv: [ast.Mult],
    ast.And: [ast.Or],
    ast.Or: [ast.And],
    ast.Eq: [ast.NotEq],
    ast.NotEq: [ast.Eq],
    ast.Lt: [ast.LtE, ast.Gt],
    ast.LtE: [ast.Lt, ast.GtE],
    ast.Gt: [ast.GtE, ast.Lt],
    ast.GtE: [ast.Gt, ast.LtE],
    ast.In: [ast.NotIn],
    ast.NotIn: [ast.In],
}
_OPTIONS = (
    ("permanent", "transient", "temporary"),
    ("one_for_one", "one_for_all", "rest_for_one"),
    ("reply", "interval"),
    ("normal", "error"),
    ("a", "w"),
)
_STATEMENTS = (ast.Expr, ast.Assign, ast.AugAssign, ast.Return, ast.Delete, ast.Raise)
_WRITTEN = "# written by the learner"


def changes(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes that may replace one."""

    def but(**fields):
        changed = copy.copy(node)
        vars(changed).update(fields)
        return changed

    match node:
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value)
        case ast.Constant(value=int(value) | float(value)):
            yield from (ast.Constant(other) for other in dict.fromkeys([value + 1, 0]) if other != value)
        case ast.Constant(value=str(value)):
            others = (other for group in _OPTIONS if value in group for other in group if other != value)
            yield from map(ast.Constant, others)
        case ast.BinOp(op=op) | ast.BoolOp(op=op) | ast.AugAssign(op=op):
            yield from (but(op=other()) for other in _OPERATORS.get(type(op), ()))
        case ast.Compare(ops=[op]):
            yield from (but(ops=[other()]) for other in _OPERATORS.get(type(op), ()))
        case ast.UnaryOp(op=ast.Not(), operand=operand) | ast.Await(value=operand):
            yield operand
        case ast.Call(args=args, keywords=keywords):
            if len(args) == 2 and ast.dump(args[0]) != ast.dump(args[1]):
                yield but(args=args[::-1])
            yield from (but(keywords=[other for other in keywords if other is not one]) for one in keywords)
        case ast.keyword(arg=str(), value=ast.Name() | ast.JoinedStr()):
            yield but(value=ast.Constant("constant"))
        case ast.List(elts=[_, _, *_] as items, ctx=ast.Load()):
            yield but(elts=items[::-1])
            yield from (but(elts=[other for other in items if other is not one]) for one in items)
        case ast.If() | ast.IfExp():
            yield from (but(test=ast.Constant(value)) for value in (True, False))
    if isinstance(node, ast.BinOp):
        yield node.left
    if isinstance(node, _STATEMENTS) and not isinstance(getattr(node, "value", None), ast.Constant):
        yield ast.Pass()


def mutants(source: str) -> dict[str, str]:
    """Return the mutants of a cell's SOLUTION blocks, each named by its change and not by a line number."""

    def marked(block):
        return re.sub(r"(?m)^(?!\s*###).*\S$", rf"\g<0>  {_WRITTEN}", block[0])

    lines = solved(re.sub(r"(?ms)^ *### BEGIN SOLUTION.*?### END SOLUTION", marked, source)).splitlines()
    tree = ast.parse("\n".join(line.removesuffix(f"  {_WRITTEN}") for line in lines))
    original = ast.unparse(tree)
    found = {}
    seen = Counter()
    for node in ast.walk(tree):
        if hasattr(node, "lineno") and lines[node.lineno - 1].endswith(_WRITTEN):
            for change in changes(node):
                mutant = ast.unparse(copy.deepcopy(tree, {id(node): change}))
                name = _difference(original, mutant)
                if mutant not in found.values():
                    seen[name] += 1
                    found[name if seen[name] == 1 else f"{name} ({seen[name]})"] = mutant
    return found


def _difference(source: str, mutant: str) -> str:
    """Return the text that differs, before and after, with the word that precedes it."""
    before, after = source.split(), mutant.split()
    start = _common(before, after)
    end = _common(before[start:][::-1], after[start:][::-1])
    return " -> ".join(" ".join(words[max(0, start - 1) : len(words) - end]) for words in (before, after))


def _common(one: list[str], other: list[str]) -> int:
    """Return the length of the common prefix."""
    return sum(takewhile(bool, map(operator.eq, one, other, strict=False)))


def mutants_of(lesson: Lesson) -> dict[str, dict[str, str]]:
    """Return the mutants of each exercise."""
    known = exercises(lesson)
    return {cell.exercise: mutants(cell.source) for cell in lesson.cells() if cell.exercise in known}


def equivalent(lesson: Lesson) -> dict[str, dict[str, str]]:
    """Return, by exercise, the mutants that are correct too, with the reasons."""
    path = SOLUTIONS / lesson.name / "equivalent_mutants.toml"
    return tomllib.loads(path.read_text(encoding="utf-8")) if path.exists() else {}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lessons", nargs="+", help="numbers or folder names")
    code = 0
    for lesson in (find_lesson(name, LESSONS) for name in parser.parse_args().lessons):
        for id, cells in mutants_of(lesson).items():
            listed = equivalent(lesson).get(id, {})
            sys.stdout.write(f"[{id}]  # {lesson.name}: {len(cells)} mutants, {len(listed)} listed\n")
            for name, cell in cells.items():
                if name not in listed and verdict_on(lesson, id, cell).outcome == "passed":
                    sys.stdout.write(f'{json.dumps(name)} = ""\n')
                    sys.stdout.flush()
                    code = 1
    return code


if __name__ == "__main__":
    sys.exit(main())
