"""Runs pytest from within a test, with the hooks and fixtures of `tests/conftest.py`."""

import os
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

from tests.support.pace import VARIABLE, scaled

TESTS = Path(__file__).parents[2]


def run_pytest(folder: Path, body: str, *options: str) -> subprocess.CompletedProcess[str]:
    """Run a test module with this body in an empty folder; all time limits are a fiftieth of the usual."""
    shutil.copy(TESTS / "conftest.py", folder)
    (folder / "test_sample.py").write_text(textwrap.dedent(body))
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-p",
        "no:cacheprovider",
        "-W",
        "ignore",
        *options,
        str(folder),
    ]
    # The plugins that happen to be installed cost seconds each and have no part in this.
    env = os.environ | {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        VARIABLE: "0.02",
        "PYTHONPATH": str(TESTS.parent),
    }
    return subprocess.run(
        command, capture_output=True, text=True, check=False, cwd=folder, env=env, timeout=scaled(60)
    )
