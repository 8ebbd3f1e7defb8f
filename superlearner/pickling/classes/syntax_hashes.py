"""Gives each lambda and closure a hash of its syntax tree, by which another Python sees that it is unedited.

The hash is an extra constant that no instruction uses. So it stays with the code, also in a sandbox that has no source.
"""

import ast
import functools
import hashlib
import linecache
from collections.abc import Iterable
from types import CodeType
from typing import Any

from superlearner.pickling.classes.fingerprints import HASH_BYTES, code_hash
from superlearner.pickling.classes.mentions import with_nested

#: Precedes the hash. Stored code contains it.
_PREFIX = b"superlearner syntax "
_CACHED_CODES = 4096
_CACHED_SOURCES = 8
_Function = ast.Lambda | ast.FunctionDef | ast.AsyncFunctionDef


def syntax_hash(constants: Iterable[Any]) -> bytes | None:
    """Return the hash among the constants of a code object; None if its source was not available."""
    return next((one for one in constants if type(one) is bytes and one.startswith(_PREFIX)), None)


def with_syntax_hashes(code: CodeType) -> CodeType:
    """Return a code object in which the lambdas and closures have their hashes."""
    if "<" not in code.co_qualname and CodeType not in map(type, code.co_consts):
        return code
    return _with_hashes(code, code.co_filename, code.co_qualname)


@functools.lru_cache(_CACHED_CODES)
def _with_hashes(code: CodeType, file: str, qualname: str) -> CodeType:
    """Code objects may be equal although their files and names differ, so the cache needs those too."""
    if syntax_hash(code.co_consts):
        return code
    constants = [with_syntax_hashes(one) if type(one) is CodeType else one for one in code.co_consts]
    is_function = code.co_name == "<lambda>" or not code.co_name.startswith(("<", "__annotate__"))
    if "<" in qualname and is_function and (node := _node_of(code, file)):
        constants.append(_PREFIX + hashlib.sha256(repr(_outline(node)).encode()).digest()[:HASH_BYTES])
    return code.replace(co_consts=tuple(constants))


def _node_of(code: CodeType, file: str) -> ast.AST | None:
    linecache.checkcache(file)
    nodes, compiled = _parsed("".join(linecache.getlines(file)), file)
    # The file may have been edited since it was imported.
    if not any(_place(one) == _place(code) and code_hash(one) == code_hash(code) for one in compiled):
        return None
    found = [node for node in nodes if _is_source(node, code)]
    return found[-1] if found else None  # of nested lambdas, the innermost


def _place(code: CodeType) -> tuple[int, bytes]:
    return code.co_firstlineno, code.co_linetable


@functools.lru_cache(_CACHED_SOURCES)
def _parsed(source: str, file: str) -> tuple[list[_Function], list[CodeType]]:
    """Return the functions in a source, outermost first, and its code objects."""
    try:
        tree = ast.parse(source, file)
        module = compile(tree, file, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
    except SyntaxError, ValueError, RecursionError:
        return [], []
    return [node for node in ast.walk(tree) if isinstance(node, _Function)], [*with_nested([module])]


def _is_source(node: _Function, code: CodeType) -> bool:
    if not isinstance(node, ast.Lambda):
        first: ast.expr | ast.stmt = node.decorator_list[0] if node.decorator_list else node
        return (node.name, first.lineno) == (code.co_name, code.co_firstlineno)
    if (code.co_name, code.co_firstlineno) != ("<lambda>", node.lineno):
        return False
    begin = node.body.lineno, node.body.col_offset
    end = node.body.end_lineno or 0, node.body.end_col_offset or 0
    starts = [(line, column) for line, _, column, _ in code.co_positions() if line and column]
    return any(begin <= start < end for start in starts)


def _outline(node: Any) -> Any:
    """Describe a tree without its empty fields, to which each version of Python adds some."""
    if isinstance(node, list):
        return list(map(_outline, node))
    if isinstance(node, ast.Constant):
        return ascii(node.value)
    if isinstance(node, ast.AST):
        return type(node).__name__, sorted(
            (name, _outline(part)) for name, part in ast.iter_fields(node) if part
        )
    return node
