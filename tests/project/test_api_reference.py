"""The API reference documents every class of ours that a documented function, method or property returns."""

import ast
import dis
import functools
import inspect
import pkgutil
import re
import sys
import tomllib
import typing
from collections.abc import Iterator
from typing import Any

import pytest

from superlearner.testing import Network
from tests.support.manual_kit import ROOT
from tests.support.project.api_reference import MODULES, OPAQUE, documented, exported, functions_of, is_ours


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


@pytest.mark.parametrize("module", MODULES)
def test_every_exported_class_has_a_page(module):
    classes = {one for one in exported(pkgutil.resolve_name(module)) if inspect.isclass(one) and is_ours(one)}
    assert classes - set(documented()) == set(), "list it in a table of docs/api/"


def test_every_listed_member_exists():
    members = tomllib.loads((ROOT / "docs/api/members.toml").read_text("utf-8"))
    bases = {base for cls in documented() if inspect.isclass(cls) for base in cls.__mro__ if is_ours(base)}
    found = {(base.__name__, name) for base in bases for name in (*dir(base), *attributes_of(base))}
    assert {(cls, name) for cls, names in members.items() for name in names} - found == set()


def attributes_of(cls: type) -> Iterator[str]:
    """Yield the attributes that a class declares, or that its methods assign."""
    for base in filter(is_ours, cls.__mro__):
        yield from inspect.get_annotations(base)
        for method in filter(inspect.isfunction, vars(base).values()):
            yield from (op.argval for op in dis.get_instructions(method) if op.opname == "STORE_ATTR")
