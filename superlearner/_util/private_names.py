"""Checks that the private names of other projects exist. It sees names, not behaviour: the tests cover that."""

import inspect
import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from pkgutil import resolve_name
from types import CodeType
from typing import Any

logger = logging.getLogger(__name__)
#: The messages that `warn_once` has logged in this process.
_warned: set[str] = set()


@dataclass
class PrivateNames:
    """Internal names that one part of superlearner depends on."""

    purpose: str
    #: ``module:name`` or ``module:Class.attribute``. ``module:Class#name`` is an instance attribute or a message key,
    #: which counts as present if a method of the class mentions it; ``module:function#name`` is a variable.
    names: tuple[str, ...]
    #: What happens instead if a name is missing; None: the names are required.
    fallback: str | None = None
    #: Whether saving, interrupts or deadlock detection depend on them, so that the fallback deserves a warning.
    is_guarantee: bool = False

    def missing(self) -> list[str]:
        """Return the names that this installation lacks."""
        return [name for name in self.names if not _exists(name)]

    @cached_property
    def available(self) -> bool:
        """Whether all names exist; checked once per process."""
        missing = self.missing()
        if missing and self.fallback is not None:
            logger.info("superlearner: %s", self.describe_fallback())
        return not missing

    def describe_fallback(self) -> str:
        """Say what is missing, and what happens instead."""
        return f"{', '.join(self.missing())} not found, so {self.fallback}"


def names_of(prefix: str, names: str) -> tuple[str, ...]:
    """Return each of the space-separated names with a prefix."""
    return tuple(prefix + name for name in names.split())


def lost_guarantees(features: Iterable[PrivateNames]) -> list[str]:
    """Describe the fallbacks in use that weaken a guarantee."""
    return [one.describe_fallback() for one in features if one.is_guarantee and not one.available]


def warn_once(fallbacks: Iterable[str]) -> None:
    """Log a warning for each of the `lost_guarantees` of any process, unless this one already has."""
    for fallback in fallbacks:
        if fallback not in _warned:
            _warned.add(fallback)
            logger.warning(
                "superlearner: %s. Upgrade superlearner, or return to an earlier version of that dependency. "
                "`superlearner doctor` lists every fallback.",
                fallback,
            )


def _exists(name: str) -> bool:
    path, _, member = name.partition("#")
    try:
        found = resolve_name(path)
    except ImportError, AttributeError:
        return False
    if not member:
        return True
    if inspect.isfunction(found):
        code = inspect.unwrap(found).__code__
        return member in (*code.co_varnames, *code.co_cellvars, *code.co_names)
    bases = getattr(found, "__mro__", ())
    methods = (inspect.unwrap(one) for base in bases for one in vars(base).values() if callable(one))
    return member in _words(getattr(method, "__code__", None) for method in methods)


def _words(constants: Iterable[Any]) -> Iterator[str]:
    """Yield the attribute names and strings in compiled code."""
    for constant in constants:
        if isinstance(constant, str):
            yield constant
        elif isinstance(constant, tuple):
            yield from _words(constant)
        elif isinstance(constant, CodeType):
            yield from constant.co_names
            yield from _words(constant.co_consts)
