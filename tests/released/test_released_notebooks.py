"""Learners keep their copies of the notebooks, so those of every release must run on the current version."""

from __future__ import annotations

import shutil

import pytest
from nbval_kit import run_nbval
from releases import RELEASES

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.mark.parametrize("release", RELEASES, ids=lambda folder: folder.name)
def test_released_notebooks_run(release, tmp_path):
    done = run_nbval("--nbval-lax", shutil.copytree(release / "notebooks", tmp_path / "notebooks"))
    assert done.returncode == 0, done.stdout
