"""The classes and functions that the API reference documents."""

import functools
import inspect
import pkgutil
import re
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from tests.support.manual_kit import ROOT

REFERENCE = "".join(
    page.read_text(encoding="utf-8") for page in sorted((ROOT / "docs" / "api").glob("*.rst"))
)
MODULES = re.findall(r"^\.\. automodule:: (\S+)$", REFERENCE, re.MULTILINE)
#: The classes that have a page.
CLASSES = [f"superlearner.{name}" for name in re.findall(r"^ +~(\S+)$", REFERENCE, re.MULTILINE)]
#: Classes that the reference describes without their methods, which are internal.
OPAQUE = [
    pkgutil.resolve_name(f"superlearner.{name}")
    for table in re.findall(r":template: opaque\.rst\n\n((?: +~\S+\n)+)", REFERENCE)
    for name in re.findall(r"~(\S+)", table)
]


def is_ours(value: Any) -> bool:
    return (getattr(value, "__module__", None) or "").partition(".")[0] == "superlearner"


def exported(module: ModuleType) -> list[Any]:
    """Return the public objects of a module."""
    if hasattr(module, "__all__"):
        return [getattr(module, name) for name in module.__all__]
    public = [value for name, value in vars(module).items() if not name.startswith("_")]
    return [value for value in public if getattr(value, "__module__", None) == module.__name__]


def documented() -> list[Any]:
    """Return the classes and functions in the reference."""
    found = [pkgutil.resolve_name(name) for name in CLASSES]
    for module in MODULES:
        found += [value for value in exported(pkgutil.resolve_name(module)) if not inspect.isclass(value)]
    return [value for value in found if is_ours(value)]


def functions_of(value: Any) -> Iterator[Any]:
    """Yield a function itself, or the public methods and property getters of a class, including inherited ones."""
    if not inspect.isclass(value):
        yield value
        return
    for name in dir(value):
        if name.startswith("_") and name not in {"__call__", "__enter__", "__aenter__"}:
            continue
        member = inspect.getattr_static(value, name, None)
        if isinstance(member, property):
            member = member.fget
        elif isinstance(member, functools.cached_property):
            member = member.func
        elif isinstance(member, classmethod | staticmethod):
            member = member.__func__
        if inspect.isfunction(member) and is_ours(member):
            yield member
