"""Detects code that has changed since a sandbox imported it: from ``site-packages``, or from anywhere else.

Such code is pickled by name, so a reload does not bring it. Importing a module again would leave two versions of it in
one process; only a restart replaces it.
"""

import sys
import zlib
from collections.abc import Container, Iterator, Mapping
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

from superlearner._util.interrupts import raise_if_interrupt
from superlearner._util.user_code import is_runtime_file
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.errors import ReloadFailed
from superlearner.otp.application import ByPath
from superlearner.pickling.classes.successors import find_definition

#: The checksum that each source file had when this process imported it.
_imported: dict[str, int | None] = {}


def note_executed(code: object) -> None:
    """Record the source of a module that is being imported; this handles the audit event ``exec``."""
    if isinstance(code, CodeType) and code.co_name == "<module>":
        file = code.co_filename
        if file.endswith(".py") and not is_runtime_file(file):
            _imported[file] = file_checksum(file)


def checksums(application: Any) -> dict[str, int | None]:
    """In a client, return the checksums of the imported modules in the packages of an application's children."""
    packages = packages_of(application)
    files = ((name, file) for name, file in _module_files() if _package(name) in packages)
    return {name: file_checksum(file) for name, file in files if not is_runtime_file(file)}


def packages_of(application: Any) -> set[str]:
    """Return the packages from which the children of an application are imported."""
    path = application.path if isinstance(application, ByPath) else application
    if isinstance(path, str):
        return {_package(path.partition(":")[0])}
    return {_package(module) for _, module in _child_modules(application)}


def outdated(packages: Container[str], in_client: Mapping[str, int | None]) -> list[str]:
    """In a sandbox, return the imported modules of these packages that differ on its disk or in a client."""
    return [
        name
        for name, file in _module_files()
        if _package(name) in packages
        and _imported.get(file) is not None
        and {file_checksum(file), in_client.get(name)} - {None, _imported[file]}
    ]


def check_reload(
    sandbox: str | None, application: Any, in_client: Mapping[str, int | None], running: Container[str]
) -> list[str]:
    """Raise `ReloadFailed` if a child from a `running` module would keep outdated code; warn of other such code."""
    files = {name: file for name, file in _module_files() if _imported.get(file) is not None}
    changed = [name for name, file in files.items() if file_checksum(file) not in (None, _imported[file])]
    remedy = (
        f"Install the new version on every node, and call cluster.sandbox({sandbox!r}).restart(), which runs it from "
        "a checkpoint."
    )
    stale = outdated(packages_of(application), in_client)
    for child, module in _child_modules(application):
        for name in stale:
            if module in running and _package(name) == _package(module):
                reason = f"the sandbox has imported another version of {name}, which a reload cannot replace"
                refused = ReloadFailed(child, reason)
                refused.advice += f" {remedy}"
                raise refused
    packages = ", ".join(sorted(set(map(_package, changed))))
    return (
        [f"the sandbox still runs the version of {packages} that it first imported. {remedy}"]
        if changed
        else []
    )


def _child_modules(spec: Any) -> Iterator[tuple[Any, str]]:
    """Yield the id of each child that runs imported code, and its module; an actor's class is its first argument."""
    if isinstance(spec, SupervisorSpec):
        for child in spec.children:
            yield from _child_modules(child)
    elif isinstance(spec, ChildSpec):
        for code in (spec.start, *spec.args[:1]):
            if (
                isinstance(code, type | FunctionType)
                and find_definition((code.__module__, code.__qualname__)) is code
            ):
                yield spec.id, code.__module__


def _module_files() -> Iterator[tuple[str, str]]:
    for name, module in sys.modules.copy().items():
        file = getattr(module, "__file__", None)
        if isinstance(file, str) and file.endswith(".py"):
            yield name, file


def _package(module: str) -> str:
    return module.partition(".")[0]


def file_checksum(file: str) -> int | None:
    """Return the checksum of a source file; None if it cannot be read."""
    try:
        # A client on Windows may have checked out the same code with other line endings.
        return zlib.crc32(Path(file).read_bytes().replace(b"\r\n", b"\n"))
    except OSError as error:
        raise_if_interrupt(error)
        return None
