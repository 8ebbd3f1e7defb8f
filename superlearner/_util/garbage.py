"""Code that the garbage collector must not interrupt."""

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
