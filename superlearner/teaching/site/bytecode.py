"""Adds bytecode to archives of Python sources, so that a browser need not compile them.

`bytecode.mjs` runs this file in the Python that will load the bytecode, so it uses only the standard library.
"""

import importlib.util
import marshal
import sys
import zipfile
from collections.abc import Callable, Iterable
from pathlib import Path, PurePosixPath

#: A module that imports those of the listed modules that exist.
_IMPORTS = """from contextlib import suppress
from importlib import import_module

for name in {}:
    with suppress(ImportError):
        import_module(name)
"""
_VERSION = sys.version_info[:2]
#: Where Pyodide puts packages, and the standard library, which it does not unpack.
_PACKAGES = "/lib/python{}.{}/site-packages".format(*_VERSION)
_STANDARD_LIBRARY = "/lib/python{}{}.zip".format(*_VERSION)


def imported_files() -> set[str]:
    """Return the source files of all modules that this interpreter has imported."""
    return {str(getattr(module, "__file__", None)) for module in list(sys.modules.values())}


def write_imports(path: Path) -> None:
    """Write a module that imports what this interpreter has imported."""
    modules = sys.modules.items()
    names = [name for name, module in modules if getattr(module, "__file__", None) and name != "__main__"]
    path.write_text(_IMPORTS.format(names), "utf-8")


def add_bytecode(folder: Path, sources: Iterable[str]) -> None:
    """Add the bytecode of `sources`, given by their paths in Pyodide, to the archives in `folder`."""
    wanted = set(sources)
    for wheel in folder.glob("*.whl"):
        _compile(wheel, _PACKAGES, wanted, _cached)
    # An import from an archive looks for bytecode beside the source.
    _compile(folder / "python_stdlib.zip", _STANDARD_LIBRARY, wanted, lambda name: f"{name}c")


def _cached(name: str) -> str:
    """Return the path of an unpacked module's bytecode; `cache_from_source` would apply this machine's settings."""
    file = PurePosixPath(name)
    return str(file.parent / "__pycache__" / f"{file.stem}.{sys.implementation.cache_tag}.pyc")


def _compile(path: Path, root: str, wanted: set[str], place: Callable[[str], str]) -> None:
    """Rewrite an archive with the bytecode of the wanted files, at the paths that `place` returns."""
    with zipfile.ZipFile(path) as archive:
        files = {name: archive.read(name) for name in archive.namelist() if not name.endswith("/")}
    # Flag 1: an unchecked hash-based pyc (PEP 552).
    head = importlib.util.MAGIC_NUMBER + (1).to_bytes(4, "little")
    for name, source in list(files.items()):
        if f"{root}/{name}" in wanted and name.endswith(".py"):
            code = compile(source, f"{root}/{name}", "exec", dont_inherit=True)
            files[place(name)] = head + importlib.util.source_hash(source) + marshal.dumps(code)
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in files.items():
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED, 9)
