"""Finds the modules that a sandbox could not import, such as those beside a notebook; they are pickled by value."""

import contextlib
import functools
import os
import re
import sys
import sysconfig
import traceback
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import ModuleType

from superlearner.pickling.classes.global_generators import GENERATOR_NAMES

#: The names of a script's own module; `multiprocessing` uses the second.
_SCRIPT = ("__main__", "__mp_main__")
#: The longest string that pickle writes with the opcode ``SHORT_BINUNICODE``.
_LONGEST_NAME = 255


class LocalModules:
    """The local modules of this process. They are searched again whenever a module has been imported."""

    def __init__(self) -> None:
        self._enabled = True
        #: The modules, each with a trailing dot, whose import has sent an application.
        self._senders: set[str] = set()
        #: The size of `sys.modules` at the last search; 0 forces another.
        self._module_count = 0
        self._names: frozenset[str] = frozenset()
        self._pattern = self._with_generators = re.compile(b"")

    def names(self) -> frozenset[str]:
        """Return their names."""
        if len(sys.modules) != self._module_count:
            self._search()
        return self._names

    def pattern(self) -> re.Pattern[bytes]:
        """Return a pattern that matches their names, and that of the script, in a pickle."""
        if len(sys.modules) != self._module_count:
            self._search()
        return self._pattern

    def named_in(self, data: bytes) -> frozenset[str]:
        """Return those that a pickle names."""
        # A match begins with an opcode and a length.
        return self.names() & {match[2:].decode() for match in self.pattern().findall(data)}

    def pattern_with_generators(self) -> re.Pattern[bytes]:
        """Return a `pattern` that also matches random generators, so that a message is searched only once."""
        if len(sys.modules) != self._module_count:
            self._search()
        return self._with_generators

    def folders(self) -> list[str]:
        """Return the folders that they are imported from."""
        return sorted({str(folder) for folder in _local_folders()}) if self._enabled else []

    def disable(self) -> None:
        """From now on, count no module as local."""
        self._enabled = False
        self._module_count = 0

    def add_importers(self) -> None:
        """From now on, count the modules that this thread is importing as local, even if they are installed.

        They are sending an application, and would send it again if its sandbox imported them.
        """
        for frame, _ in traceback.walk_stack(sys._getframe()):  # noqa: SLF001 - documented
            name = frame.f_globals.get("__name__", "")
            is_module = getattr(sys.modules.get(name), "__dict__", None) is frame.f_globals
            if frame.f_code.co_name == "<module>" and is_module and f"{name}." not in self._senders:
                self._senders.add(f"{name}.")
                self._module_count = 0

    def _search(self) -> None:
        modules = dict(sys.modules)
        self._names = _local_names(modules, tuple(self._senders)) if self._enabled else frozenset()
        self._pattern = _pattern_of(*_SCRIPT, *self._names)
        self._with_generators = _pattern_of(*_SCRIPT, *self._names, *GENERATOR_NAMES)
        self._module_count = len(modules)


def _pattern_of(*names: str) -> re.Pattern[bytes]:
    # pickle writes a name as an opcode, its length and its text; other data rarely matches.
    encoded = [name.encode() for name in names]
    pickled = [b"\x8c%c%s" % (len(name), name) for name in encoded if len(name) <= _LONGEST_NAME]
    return re.compile(b"|".join(map(re.escape, pickled)))


local_modules = LocalModules()


def is_in_environment(file: str) -> bool:
    """Return whether a file is in this environment's standard library or in one of its folders of installed packages.

    This asks whether a sandbox can import the file, whereas `is_user_file` asks who wrote it. A package in another
    environment's ``site-packages``, added to ``sys.path`` later, is not the user's, but is not in this environment.
    """
    return file.startswith(_prefixes(_INSTALLED))


def _local_names(modules: Mapping[str, ModuleType], senders: tuple[str, ...]) -> frozenset[str]:
    folders = _local_folders()
    # If the notebook itself is inside an environment, the environment's prefix does not mark modules as installed.
    roots = (root for root in _PREFIXES if not any(_is_below(here, (root,)) for here in folders))
    # Compare strings: with thousands of modules, creating path objects would take most of the time.
    local = _prefixes(folders)
    installed = _prefixes((*_INSTALLED, *roots))

    found = []
    for name, module in modules.items():
        file = getattr(module, "__file__", None)
        if not isinstance(file, str) or name.partition(".")[0] in ("superlearner", *_SCRIPT):
            continue
        is_beside = file.startswith(local) and not file.startswith(installed)
        if is_beside or f"{name}.".startswith(senders):
            found.append(name)
    return frozenset(found)


def _prefixes(folders: Iterable[Path]) -> tuple[str, ...]:
    return tuple(str(folder).rstrip(os.sep) + os.sep for folder in folders)


def _local_folders() -> tuple[Path, ...]:
    main = getattr(sys.modules.get("__main__"), "__file__", None)
    here = None
    # The folder may have been deleted: then no module is below it.
    with contextlib.suppress(FileNotFoundError):
        here = os.getcwd()  # noqa: PTH109 - needed for each message with code; making paths takes longer
    return _folders_of(here, main if isinstance(main, str) else None, tuple(sys.path))


@functools.lru_cache(maxsize=1)
def _folders_of(here: str | None, main: str | None, path: tuple[str, ...]) -> tuple[Path, ...]:
    folders = []
    if here:
        folders.append(Path(here))
    if main:
        folders.append(Path(main).resolve().parent)

    # Folders that this process has added to its path are missing from a node's path.
    installed = (*_INSTALLED, *_PREFIXES)
    entries = (Path(entry) for entry in path if entry)
    added = (e for e in entries if e not in _configured_folders() and not _is_below(e / "module", installed))
    return (*folders, *added)


@functools.cache
def _configured_folders() -> frozenset[Path]:
    """Return the folders on the path of every Python in this environment, including editable installations."""
    named = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    for folder in {sysconfig.get_path("purelib"), sysconfig.get_path("platlib")}:
        for file in Path(folder).glob("*.pth"):
            named += file.read_text(encoding="utf-8", errors="replace").splitlines()
    return frozenset(Path(line) for line in named if line and Path(line).is_absolute())


def _is_below(path: Path, roots: tuple[Path, ...]) -> bool:
    return any(root in path.parents for root in roots)


_INSTALLED = tuple(
    Path(folder)
    for folder in {
        *(sysconfig.get_path(key) for key in ("stdlib", "platstdlib", "purelib", "platlib")),
        *(str(Path(p)) for p in sys.path if "site-packages" in p or "dist-packages" in p),
    }
    if folder
)
_PREFIXES = tuple({Path(sys.prefix), Path(sys.base_prefix)})
