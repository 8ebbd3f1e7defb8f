"""Turns a cell with IPython's syntax into Python that runs no magic and no shell command."""

import ast
from textwrap import indent

from superlearner._util.source_replacements import with_replacements

#: The cell magics whose body is ordinary Python.
_WRAPPERS = ("time", "timeit", "capture", "prun")


def as_python(cell: str) -> str:
    r"""Return the Python code of a cell, on the same lines.

    >>> print(as_python("%%time\nif colab:\n    ! pip install it\nfiles = !ls\n%time x = 1").strip())
    if colab:
        pass
    files = []
    x = 1
    """
    from IPython.core.inputtransformer2 import TransformerManager  # slow to import, and rarely needed

    blank_lines = cell.removesuffix(cell.lstrip()).count("\n")  # IPython drops them
    try:
        code = TransformerManager().transform_cell(cell)  # type: ignore[no-untyped-call, unused-ignore]
    except Exception:  # as in IPython's shell, any error means that the cell is invalid
        return cell
    return "\n" * blank_lines + _without_shell(code)


def _without_shell(code: str) -> str:
    """Replace the calls of ``get_ipython()``'s methods, into which IPython translates its syntax."""
    try:
        tree = ast.parse(code, "<cell>")
    except SyntaxError, RecursionError, MemoryError:  # reported when the cell is compiled
        return code
    replacements: dict[ast.expr, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr | ast.Assign | ast.AnnAssign):
            match node.value:
                case ast.Call(ast.Attribute(ast.Call(ast.Name("get_ipython")))) as call:
                    nothing = "pass" if isinstance(node, ast.Expr) else "[]"
                    replacements[call] = _wrapped_code(call) or nothing
    return with_replacements(code, replacements)


def _wrapped_code(call: ast.Call) -> str:
    match call.args:
        case [ast.Constant(magic), _, ast.Constant(str(body))] if magic in _WRAPPERS:
            return "\n" + indent(as_python(body), " " * call.col_offset)
        case [ast.Constant("time"), ast.Constant(str(statement))]:
            return as_python(statement).strip()
    return ""
