"""Runs notebooks under nbval from within a test."""

import subprocess
import sys
from pathlib import Path

from tests.support.pace import scaled

PROJECT = Path(__file__).parents[2] / "pyproject.toml"


def run_nbval(mode: str, path: Path) -> subprocess.CompletedProcess[str]:
    """Run ``pytest --nbval`` or ``pytest --nbval-lax`` on a notebook or folder, with the project's settings."""
    options = ["-q", "--color=no", "--noconftest", "--timeout=0", f"--nbval-cell-timeout={scaled(90)}"]
    options += ["-o", "verbosity_assertions=2", "-p", "no:hypothesispytest", "-p", "no:cacheprovider"]
    command = [sys.executable, "-m", "pytest", "-c", PROJECT, *options, mode, path]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
