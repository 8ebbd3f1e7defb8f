"""Replaces expressions in Python source, keeping its comments and layout."""

import ast
from collections.abc import Mapping
from itertools import accumulate


def with_replacements(source: str, replacements: Mapping[ast.expr, str]) -> str:
    """Return a module with other code in place of some expressions, none of which may contain another."""
    content = source.encode()  # columns count bytes
    starts = [0, 0, *accumulate(map(len, content.splitlines(keepends=True)))]
    for node in sorted(replacements, key=lambda node: (node.lineno, node.col_offset), reverse=True):
        start = starts[node.lineno] + node.col_offset
        end = starts[node.end_lineno or 0] + (node.end_col_offset or 0)
        content = content[:start] + replacements[node].encode() + content[end:]
    return content.decode()
