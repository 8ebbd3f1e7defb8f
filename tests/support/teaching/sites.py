"""Builds each site once per run of pytest, whichever workers and modules need it."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path

import locket
import pytest

#: Writes a site into a folder that does not exist yet.
Build = Callable[[Path], object]


def shared_site(folders: pytest.TempPathFactory, name: str, build: Build) -> Path:
    """Return the folder of the site with this name, which no test may change."""
    run = folders.getbasetemp()
    if "PYTEST_XDIST_WORKER" in os.environ:
        run = run.parent
    home = run / "sites" / name
    home.mkdir(parents=True, exist_ok=True)
    with locket.lock_file(home / "lock"):
        if not (home / "site").exists():
            unfinished = folders.mktemp("unfinished") / "site"  # a failed build leaves nothing to share
            build(unfinished)
            unfinished.rename(home / "site")
    return home / "site"


def copy_of_site(folders: pytest.TempPathFactory, name: str, build: Build) -> Path:
    """Return a copy of that site, which tests may change."""
    return shutil.copytree(shared_site(folders, name, build), folders.mktemp(name) / "site")
