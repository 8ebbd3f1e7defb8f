"""Finds the cells, or the file, in which a learner wrote a solution."""

from __future__ import annotations

import linecache
import re
import sys
from collections.abc import Collection
from typing import Any

from superlearner.teaching.grading.kernel_history import undefined
from superlearner.teaching.grading.learner_traceback import functions
from superlearner.views.display import ipython_shell


def source_of(given: Any, name: str, *, other_names: Collection[str], given_cells: Collection[str]) -> str:
    """Return the code of a solution and its helpers, in the order in which it ran; empty if it is unknown.

    `name` is what the exercise asks for. The cell of a helper or a base class is left out if it is one of the
    lesson's `given_cells`, or defines one of the `other_names`, which belong to other exercises.
    """
    shell = ipython_shell()
    variables = shell.user_ns if shell else {}
    history = [cell.strip() for cell in shell.history_manager.input_hist_parsed] if shell else []
    names = {key for key, value in variables.items() if value is given and not key.startswith("_")}
    if name in names:  # a small number may be the value of many variables
        names = {name}
    names.add(getattr(given, "__name__", name))

    # A function knows its cell, even if its name has been redefined since.
    cells = list(dict.fromkeys(_sources_of_functions(given, variables)))
    own = [cell for cell in cells if _defines(cell, names)]
    own = own or [cell for cell in history if _defines(cell, names)][-1:]
    helpers = [cell for cell in cells if cell not in given_cells and not _defines(cell, other_names)]
    order = {cell: index for index, cell in enumerate(history)}
    return "\n\n\n".join(sorted(dict.fromkeys([*helpers, *own]), key=lambda cell: order.get(cell, -1)))


def _sources_of_functions(given: Any, variables: dict[str, Any]) -> list[str]:
    """Return the cell or file of each function of a solution that is in the notebook, or in the solution's module."""
    home = str(getattr(given, "__module__", ""))
    module = None if home.partition(".")[0] == "superlearner" else sys.modules.get(home)
    namespaces = (variables, getattr(module, "__dict__", None))
    lineage = given.__mro__ if isinstance(given, type) else given
    own = (one for one in functions(lineage) if any(one.__globals__ is namespace for namespace in namespaces))
    sources = ("".join(linecache.getlines(one.__code__.co_filename)).strip() for one in own)
    return [source for source in sources if source]


def _defines(cell: str, names: Collection[str]) -> bool:
    """Return whether a cell defines one of these names, other than by taking it from ``q``."""
    return not undefined(re.sub(r"(?m)^\w+ = q\.(use|load)\(", "(", cell)).isdisjoint(names)
