"""Finds the global names that compiled code reads."""

import dis
from collections.abc import Iterator
from types import CodeType


def global_reads(code: CodeType) -> Iterator[str]:
    """Yield each global name that `code`, or a function or class in it, may read.

    >>> list(global_reads(compile("def add(b): return a + b", "<example>", "exec")))
    ['a']
    """
    for op in dis.get_instructions(code):
        if op.opname in ("LOAD_NAME", "LOAD_GLOBAL", "LOAD_FROM_DICT_OR_GLOBALS"):
            yield op.argval
        elif isinstance(op.argval, CodeType):
            yield from global_reads(op.argval)
