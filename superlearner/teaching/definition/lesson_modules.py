"""Makes the modules in a lesson's folder importable for a while, since another lesson may use the same names."""

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

#: Keeps a lesson's checks out of the debugger's code view, which is for the learner's code.
NOT_IN_CODE_VIEW = "__codeviewhide__"


class _FolderFinder:
    """Finds top-level modules in one folder, and remembers their names."""

    def __init__(self, folder: Path, is_shared: Callable[[str], bool]) -> None:
        self.folder = folder
        self._is_shared = is_shared
        self._found: set[str] = set()

    def find_spec(
        self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return the folder's module, unless the ordinary import should provide it."""
        if path is not None:
            return None
        own = PathFinder.find_spec(name, [str(self.folder)])
        if own is None:
            return None
        is_plain_folder = own.origin is None  # such as `figures`; as on ``sys.path``, a real module wins
        if PathFinder.find_spec(name) and (is_plain_folder or self._is_shared(name)):
            return None
        self._found.add(name)
        return own

    def imported(self) -> list[str]:
        """Return the names of the modules that were imported from the folder, with their submodules."""
        if not self._found:
            return []
        return [name for name in list(sys.modules) if name.partition(".")[0] in self._found]


@contextmanager
def importing_from(folder: Path, is_shared: Callable[[str], bool]) -> Iterator[None]:
    """Import from `folder` first, and forget its modules after the outermost such block.

    A module `is_shared` if the notebook imports it too. The copy next to the notebook is then used and kept, so that
    the checks and the learner's code have the same classes.
    """
    finders = (one for one in sys.meta_path if isinstance(one, _FolderFinder) and one.folder == folder)
    outer = next(finders, None)
    finder = outer or _FolderFinder(folder, is_shared)
    if outer is None:
        sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        for name in finder.imported():
            vars(sys.modules[name])[NOT_IN_CODE_VIEW] = True
            if outer is None:
                del sys.modules[name]
        if outer is None:
            sys.meta_path.remove(finder)
