"""Pickles the generators behind the functions of `random` and ``numpy.random`` by reference.

``from random import randint`` binds a method of a hidden generator. Each process has its own; if code took a copy
along, all its receivers would draw the same numbers.
"""

import pickle
import pkgutil
import sys
from types import SimpleNamespace
from typing import Any

#: The module of each generator, by the name of its class.
GENERATORS = {"Random": "random", "RandomState": "numpy.random"}
#: The names by which a plain pickle rebuilds a generator of these classes.
GENERATOR_NAMES = ("Random", "__randomstate_ctor")


def reduce_global_generator(obj: Any) -> Any:
    """Reduce a module's hidden generator to its name; return NotImplemented for any other object.

    >>> import random
    >>> reduce_global_generator(random.randint.__self__)[1], reduce_global_generator(random.Random(1))
    (('random:choice.__self__',), NotImplemented)
    """
    module = GENERATORS.get(type(obj).__name__)
    if module is None:
        return NotImplemented
    choice = getattr(sys.modules.get(module), "choice", None)
    if obj is not getattr(choice, "__self__", None):
        return NotImplemented
    return pkgutil.resolve_name, (f"{module}:choice.__self__",)


def holds_global_generator(value: Any) -> bool:
    """Return whether plain pickle would copy a hidden generator with `value`.

    >>> import random
    >>> holds_global_generator([random.randint]), holds_global_generator([random.Random(1).randint])
    (True, False)
    """
    finder = _Finder(SimpleNamespace(write=id), protocol=5)  # discards its output
    finder.dump(value)
    return finder.found


class _Finder(pickle.Pickler):
    found = False

    def reducer_override(self, obj: Any) -> Any:
        reduced = reduce_global_generator(obj)
        self.found |= reduced is not NotImplemented
        return reduced
