"""Finds the cells, or the file, in which a learner wrote a solution."""

import dis
import linecache
import re
import sys
from collections.abc import Collection
from types import FunctionType
from typing import Any

from superlearner.teaching.grading.kernel_history import undefined
from superlearner.teaching.grading.learner_traceback import functions
from superlearner.views.display import ipython_shell

#: By file: a module's ``__spec__``, which importing it again replaces, and its source at the first check since.
_imported: dict[str, tuple[object, str]] = {}


def source_of(given: Any, name: str, *, other_names: Collection[str], given_cells: Collection[str]) -> str:
    """Return the code of a solution and its helpers, in the order in which it ran; empty if it is unknown.

    `name` is what the exercise asks for. The cell of a helper, a constant or a base class is left out if it is one
    of the lesson's `given_cells`, or defines one of the `other_names`, which belong to other exercises.
    """
    shell = ipython_shell()
    variables = shell.user_ns if shell else {}
    history = [cell.strip() for cell in shell.history_manager.input_hist_parsed] if shell else []
    names = {key for key, value in variables.items() if value is given and not key.startswith("_")}
    if name in names:  # a small number may be the value of many variables
        names = {name}
    names.add(getattr(given, "__name__", name))

    # A function knows its cell, even if its name has been redefined since.
    written = _own_functions(given, variables)
    cells = list(dict.fromkeys(filter(None, map(_source_of_function, written))))
    own = [cell for cell in cells if _defines(cell, names)]
    own = own or [cell for cell in history if _defines(cell, names)][-1:]
    for constant in _constants(written, variables):
        cells += [cell for cell in history if _defines(cell, [constant])][-1:]
    helpers = [cell for cell in cells if cell not in given_cells and not _defines(cell, other_names)]
    order = {cell: index for index, cell in enumerate(history)}
    return "\n\n\n".join(sorted(dict.fromkeys([*helpers, *own]), key=lambda cell: order.get(cell, -1)))


def _own_functions(given: Any, variables: dict[str, Any]) -> list[FunctionType]:
    """Return each function of a solution that is in the notebook, or in the solution's module."""
    home = str(getattr(given, "__module__", ""))
    module = None if home.partition(".")[0] == "superlearner" else sys.modules.get(home)
    namespaces = (variables, getattr(module, "__dict__", None))
    lineage = given.__mro__ if isinstance(given, type) else given
    return [one for one in functions(lineage) if any(one.__globals__ is space for space in namespaces)]


def _source_of_function(function: FunctionType) -> str:
    """Return a function's cell or file. An edit of a module counts once the module has been imported again."""
    file = function.__code__.co_filename
    spec = function.__globals__.get("__spec__")
    if spec is None:  # a cell or a script
        return "".join(linecache.getlines(file)).strip()
    if file not in _imported or _imported[file][0] is not spec:
        linecache.checkcache(file)
        _imported[file] = spec, "".join(linecache.getlines(file)).strip()
    return _imported[file][1]


def _constants(written: list[FunctionType], variables: dict[str, Any]) -> list[str]:
    """Return the notebook's variables that these functions read, other than functions and classes."""
    in_cells = (one for one in written if one.__globals__ is variables)
    steps = (step for one in in_cells for step in dis.get_instructions(one))
    read = dict.fromkeys(step.argval for step in steps if step.opname == "LOAD_GLOBAL")
    return [name for name in read if name in variables and not callable(variables[name])]


def _defines(cell: str, names: Collection[str]) -> bool:
    """Return whether a cell defines one of these names, other than by taking it from ``q``."""
    return not undefined(re.sub(r"(?m)^\w+ = q\.(use|load)\(", "(", cell)).isdisjoint(names)
