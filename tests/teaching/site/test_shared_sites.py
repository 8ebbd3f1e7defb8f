"""The tests build each site once."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
import pathlib, pytest
from tests.support.teaching.sites import copy_of_site, shared_site

def build(folder):
    with pathlib.Path("builds").open("a") as builds:
        builds.write("built\\n")
    folder.mkdir()
    (folder / "index.html").write_text("original")

def test_a_change_stays_in_its_copy(tmp_path_factory):
    (copy_of_site(tmp_path_factory, "small", build) / "index.html").write_text("changed")
    assert (shared_site(tmp_path_factory, "small", build) / "index.html").read_text() == "original"
"""


@pytest.mark.slow
def test_two_workers_share_one_build(tmp_path):
    (tmp_path / "test_site.py").write_text(TESTS)
    root = Path(__file__).parents[3]
    environment = os.environ | {"PYTHONPATH": str(root), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    options = ["-p", "xdist.plugin", "-n", "2", "--dist", "each", "--basetemp", tmp_path / "run"]
    subprocess.run([sys.executable, "-m", "pytest", *options], cwd=tmp_path, env=environment, check=True)
    assert (tmp_path / "builds").read_text() == "built\n"
