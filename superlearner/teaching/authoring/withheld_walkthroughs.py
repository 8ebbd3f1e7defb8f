"""Removes walkthroughs from a lesson's modules: the captions in their scripts explain a solution. Pure."""

import ast
from collections.abc import Collection, Iterator, Mapping

from superlearner._util.source_replacements import with_replacements
from superlearner.teaching.authoring.module_names import Global, Imports, module_of
from superlearner.teaching.authoring.source_edits import without_unused


def without_walkthroughs(modules: Mapping[str, str], ids: Collection[str]) -> dict[str, str]:
    r"""Return the sources of `modules` without these walkthroughs and the definitions that only they used.

    A walkthrough is taken out of each tuple that lists it.

    >>> source = "def tell(run): ...\nA = Walkthrough('a', script=tell)\nWALKTHROUGHS = (A, B)\n"
    >>> without_walkthroughs({"check.py": source}, {"a"})
    {'check.py': 'WALKTHROUGHS = (B,)\n'}
    """
    trees = {name: ast.parse(source, name) for name, source in modules.items()}
    imports = Imports(modules)
    constants = set()
    for file, tree in trees.items():
        for statement in tree.body:
            match statement:
                case ast.Assign([ast.Name(name)], value) if _id_of(value) in ids:
                    constants.add(Global(module_of(file), name))

    def is_withheld(node: ast.expr, file: str) -> bool:
        if isinstance(node, ast.Name):
            return not constants.isdisjoint(imports.follow([Global(module_of(file), node.id)]))
        return _id_of(node) in ids

    def shortened(node: ast.AST, file: str) -> Iterator[tuple[ast.expr, str]]:
        if isinstance(node, ast.Tuple) and any(is_withheld(one, file) for one in node.elts):
            node.elts = [one for one in node.elts if not is_withheld(one, file)]
            yield node, ast.unparse(node)
        elif not isinstance(node, ast.FunctionDef | ast.ClassDef):
            for child in ast.iter_child_nodes(node):
                yield from shortened(child, file)

    sources = {
        file: with_replacements(modules[file], dict(shortened(tree, file))) for file, tree in trees.items()
    }
    return without_unused(sources, before=modules)


def _id_of(node: ast.expr) -> str:
    """Return the id in a call of `Walkthrough`; nothing for other code."""
    match node:
        case ast.Call(ast.Name("Walkthrough") | ast.Attribute(attr="Walkthrough"), arguments, keywords):
            match [*arguments[:1], *(one.value for one in keywords if one.arg == "id")]:
                case [ast.Constant(str(id))]:
                    return id
    return ""
