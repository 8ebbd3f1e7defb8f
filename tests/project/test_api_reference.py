"""The API reference documents every class of ours that a documented function, method or property returns."""

from __future__ import annotations

import ast
import functools
import inspect
import pkgutil
import re
import sys
import typing
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from superlearner.testing import Network
from tests.support.manual_kit import ROOT

REFERENCE = "".join(
    page.read_text(encoding="utf-8") for page in sorted((ROOT / "docs" / "api").glob("*.rst"))
)


#: Classes that the reference describes without their methods, which are internal.
OPAQUE = [pkgutil.resolve_name(name) for name in re.findall(r"autoclass:: (\S+)\n +:no-members:", REFERENCE)]


def is_ours(value: Any) -> bool:
    return (getattr(value, "__module__", None) or "").partition(".")[0] == "superlearner"


def exported(module: ModuleType) -> list[Any]:
    """Return what ``automodule`` documents."""
    if hasattr(module, "__all__"):
        return [getattr(module, name) for name in module.__all__]
    public = [value for name, value in vars(module).items() if not name.startswith("_")]
    return [value for value in public if getattr(value, "__module__", None) == module.__name__]


def documented() -> list[Any]:
    """Return the classes and functions in the reference."""
    found = []
    for directive, name in re.findall(r"^\.\. auto(module|class|function):: (\S+)$", REFERENCE, re.MULTILINE):
        value = pkgutil.resolve_name(name)
        found += exported(value) if directive == "module" else [value]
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


@functools.cache
def imports_of(module: str) -> dict[str, str]:
    """Return the path of each name that a module imports from our package, even if only for type checkers."""
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {
        alias.asname or alias.name: f"{node.module}.{alias.name}"
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("superlearner")
        for alias in node.names
    }


def resolve(name: str, module: str) -> Any:
    """Return what a dotted name in an annotation of that module stands for, or None."""
    first, *attributes = name.split(".")
    value = vars(sys.modules[module]).get(first)
    if value is None and first in imports_of(module):
        value = pkgutil.resolve_name(imports_of(module)[first])
    for attribute in attributes:
        value = getattr(value, attribute, None)
    return value


def classes_in(value: Any) -> Iterator[type]:
    """Yield our classes in a type, which may be an alias of a union or of a generic type."""
    for part in (typing.get_origin(value), *typing.get_args(value)):
        if part is not None:
            yield from classes_in(part)
    if inspect.isclass(value) and is_ours(value):
        yield value


def returned_classes(function: Any) -> Iterator[type]:
    """Yield our classes in the return annotations of a function and its overloads."""
    function = inspect.unwrap(function)
    if not inspect.isfunction(function):
        return
    for signature in (function, *typing.get_overloads(function)):
        annotation = str(signature.__annotations__.get("return"))
        for name in re.findall(r"[A-Za-z_][\w.]*", annotation):
            yield from classes_in(resolve(name, function.__module__))


def missing_classes(reference: list[Any]) -> dict[str, str]:
    """Return the path of each returned class that is not in the reference, with a function that returns it."""
    return {
        f"{cls.__module__}.{cls.__qualname__}": function.__qualname__
        for value in reference
        if value not in OPAQUE
        for function in functions_of(value)
        for cls in returned_classes(function)
        if cls not in reference
    }


def test_returned_classes_are_documented():
    assert missing_classes(documented()) == {}


def test_an_undocumented_class_is_found():
    found = {path.rpartition(".")[2] for path in missing_classes([Network])}
    assert {"NetworkRun", "Deployment"} <= found
