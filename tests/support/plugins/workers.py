"""Chooses the number of processes for ``-n auto``.

It is a plugin because pytest does not load ``tests/conftest.py`` for the doctests in the package.
"""

import os

import pytest

from tests.support.plugins.nbval_plugin import runs_notebooks


@pytest.hookimpl(tryfirst=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Run folders on two workers. Run single files, and tests that need the whole machine, in this process."""
    if runs_notebooks(config):  # they share a cluster
        return 0
    has_folder = any((config.invocation_params.dir / argument).is_dir() for argument in config.args)
    can_share = "not network" in config.option.markexpr and (os.cpu_count() or 1) > 1
    return 2 if has_folder and can_share else 0
