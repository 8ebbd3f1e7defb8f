"""Keeps the default run from collecting what it would only deselect.

Every worker imports each module and builds each case before ``-m`` selects any, and two cases in five are long tests.
"""

import ast
import re
from pathlib import Path

import pytest

DEFAULT = "not slow and not full and not network"
_LONG = frozenset({"slow", "full", "network"})
#: A module with one of those markers, which `lab.marks()` has too. Any other spelling is collected and deselected.
_LONG_MODULE = re.compile(
    rb"^pytestmark = \[?\s*(pytest\.mark\.(slow|full|network)\b|\*?lab\.marks\(\))", re.MULTILINE
)


def _is_default_run(config: pytest.Config) -> bool:
    """Return whether it has only folders and the default markers; a named file reports what is deselected."""
    return config.option.markexpr == DEFAULT and not any(".py" in argument for argument in config.args)


def _is_long(source: bytes) -> bool:
    if (found := _LONG_MODULE.search(source)) is None:
        return False
    try:
        ast.parse(source[: found.start()])
    except SyntaxError:  # the line is inside a string
        return False
    return True


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import a module whose tests are all long."""
    is_candidate = collection_path.match("test_*.py") and _is_default_run(config)
    return True if is_candidate and _is_long(collection_path.read_bytes()) else None


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, name: str, obj: object) -> list | None:
    """Do not build the cases of a long test."""
    is_long = name.startswith("test_") and any(mark.name in _LONG for mark in getattr(obj, "pytestmark", ()))
    return [] if is_long and _is_default_run(collector.config) else None


@pytest.hookimpl(wrapper=True)
def pytest_collect_file(file_path: Path):
    """Search a module for doctests only if it has a prompt."""
    collectors = yield
    if file_path.suffix != ".py" or b">>>" in file_path.read_bytes():
        return collectors
    return [collector for collector in collectors if type(collector).__name__ != "DoctestModule"]
