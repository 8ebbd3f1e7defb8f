import sys
import types
from collections.abc import Iterator

import pytest

from superlearner.testing import VirtualCluster
from tests.support.sandbox.sandbox_kit import shared_loop


@pytest.fixture(scope="module", autouse=True)
def loop_of_the_module(nothing_left_behind: None) -> Iterator[None]:
    """Stop the fork server shared by the tests of a module, before the check for leaks."""
    yield
    shared_loop.close()


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def cell(monkeypatch):
    """Return a function that runs source code as a notebook cell does, and returns the notebook's module."""
    notebook = types.ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", notebook)

    def run(source):
        exec(source, vars(notebook))
        return notebook

    return run
