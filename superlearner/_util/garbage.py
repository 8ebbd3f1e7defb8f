"""Code that the garbage collector must not interrupt."""

import ast
import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def gc_paused() -> Iterator[None]:
    """Postpone collections until the block ends."""
    if not gc.isenabled():  # disabling it again could undo another thread's `gc.enable`
        yield
        return
    try:
        gc.disable()
        yield
    finally:
        gc.enable()


@gc_paused()
def parse(source: str | bytes, filename: str = "<unknown>") -> ast.Module:
    """Parse Python source. On Python 3.11, `ast.parse` raises SystemError if a finalizer parses meanwhile."""
    return ast.parse(source, filename)  # noqa: TID251
