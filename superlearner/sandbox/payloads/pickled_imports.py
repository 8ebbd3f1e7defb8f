"""Stops pickle from importing modules whose code arrived by value.

To pickle a class by name, pickle first imports its module. An actor's class arrived by value, but its module may be
importable from the sender's folder. Importing it for a checkpoint would be slow, run its code here, and find a
different class object from the running one.
"""

import importlib.machinery
import sys
from collections.abc import Callable, Sequence
from types import CodeType, ModuleType

from superlearner._util.cpython_compat.stdlib import IMPORT_MACHINERY


class PickledImports:
    """A finder that refuses the imports of pickle itself, except for those of modules in this environment.

    `picklers` are the functions that call pickle.
    """

    def __init__(
        self, picklers: Sequence[Callable[..., object]], is_in_environment: Callable[[str], bool]
    ) -> None:
        self._picklers: set[CodeType] = {pickler.__code__ for pickler in picklers}
        self._is_in_environment = is_in_environment

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> importlib.machinery.ModuleSpec | None:
        """Reject an import by pickle; defer all others to later finders."""
        # pickle is written in C, so its imports appear in the frame of its caller.
        frame = sys._getframe(1)  # noqa: SLF001 - there is no public way
        while frame.f_back is not None and frame.f_code.co_filename == IMPORT_MACHINERY:
            frame = frame.f_back
        if frame.f_code in self._picklers:
            found = importlib.machinery.PathFinder.find_spec(name, path, target)
            if found is not None and found.origin is not None and not self._is_in_environment(found.origin):
                raise ModuleNotFoundError(
                    f"{name} is not in this environment, so pickle may not import it", name=name
                )
        return None
