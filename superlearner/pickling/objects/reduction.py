"""The parts into which pickle takes an object."""

from collections.abc import Callable
from operator import methodcaller
from typing import Any, NamedTuple

Reducer = Callable[[Any], Any]
#: What pickle does with an object whose class is not in its ``dispatch_table``.
default_reducer: Reducer = methodcaller("__reduce_ex__", 5)


class Reduction(NamedTuple):
    """What ``__reduce_ex__`` returns, unless that is a name."""

    make: Any
    args: tuple[Any, ...]
    state: Any = None
    items: Any = None
    pairs: Any = None
    state_setter: Any = None
