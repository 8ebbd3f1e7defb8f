"""The static types of a manager's methods follow its ``asynchronous=`` argument."""

import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(300)
def test_mypy_distinguishes_blocking_from_asynchronous_clusters():
    pytest.importorskip("mypy")
    usage = Path(__file__).with_name("typed_usage.py")
    command = [sys.executable, "-m", "mypy", "--follow-imports=silent", str(usage)]
    done = subprocess.run(command, cwd=usage.parents[3], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
