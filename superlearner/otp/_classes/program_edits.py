"""Finds what a program defines differently from a sandbox that runs the code of one of its earlier runs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from superlearner.otp._classes import identity, models
from superlearner.otp._classes.class_state import Variable, content_hash, find_variables, is_code
from superlearner.otp._classes.fingerprints import SCALARS, fingerprint, module_of
from superlearner.otp._classes.identity import ClassId, identify
from superlearner.otp._classes.versions import COMPUTED, INITIAL, same_origin

#: By the path of a variable: the content hashes that its value may have in the program that sent it.
VariableHashes = dict[str, list[bytes]]
StoredCode = dict[ClassId, VariableHashes]


def stored_code() -> StoredCode:
    """Describe the named classes of this sandbox."""
    classes = list(identity.registry().classes.items())
    return {id: _received_variables(cls) for id, cls in classes if not id.number}


def edited_names(stored: StoredCode) -> list[str]:
    """Return the classes, attributes, globals and helper functions that differ in this program, if it defines them."""
    edited = set()
    for name in {id.name for id in stored}:
        cls = identity.defined(*name)
        if cls is None:
            continue
        hashes = stored.get(identify(cls).id)
        if hashes is None:
            edited.add(cls.__qualname__)
        else:
            edited.update(_edited_variables(cls, hashes))
    return sorted(edited)


def _received_variables(cls: type) -> VariableHashes:
    """Hash the variables of a class, except those that the sandbox has changed: they are its state."""
    hashes = {}
    for path, variable in find_variables(cls).items():
        if variable.key not in variable.versions or _is_generated(variable):
            continue
        origin, source, *_ = variable.version
        if origin is None or source == COMPUTED or variable.is_edited():
            continue
        if source == INITIAL:
            hashes[path] = [origin]
        elif type(variable.value) in SCALARS or is_code(variable.value):
            hashes[path] = [content_hash(variable.value)]  # a notebook may have edited it since its origin
        else:
            hashes[path] = [content_hash(variable.value), origin]  # unpickling may change an object's hash
    return hashes


def _is_generated(variable: Variable) -> bool:
    return variable.name.startswith("__") or models.is_generated(variable.name, variable.value)


def _edited_variables(cls: type, hashes: VariableHashes) -> Iterator[str]:
    for path, variable in find_variables(cls).items():
        if path not in hashes:
            continue
        own = content_hash(variable.value)
        if not any(same_origin(own, stored) for stored in hashes[path]) and not _holds_proxy(variable.value):
            yield _display_name(cls, path)


def _holds_proxy(value: Any) -> bool:
    """Return whether a value refers to a cluster, whose address differs in every run."""
    definitions: list[Any] = []
    fingerprint(value, definitions.append)
    return any(module_of(obj).startswith("superlearner.cluster.") for obj in definitions)


def _display_name(cls: type, path: str) -> str:
    """Return what the script calls a variable; for a closure variable, the function that has it."""
    name = path.partition("/")[0]
    if name.isidentifier():
        return f"{cls.__qualname__}.{name}"
    return name.removeprefix("__main__:").replace(":", ".")
