"""A script that reloads its actors continues under another Python, even if the conversion is interrupted."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled
from tests.support.released.declaration import other_python
from tests.support.released.stored import kill_everything, running

pytestmark = [pytest.mark.full, pytest.mark.timeout(600)]

SCRIPT = Path(__file__).with_name("moving_shop.py")


def test_an_unchanged_script_continues_after_a_kill_during_the_conversion(tmp_path, monkeypatch):
    def run(python, step):
        subprocess.run([python, SCRIPT, step], timeout=scaled(240), check=True)

    state = tmp_path / "state"
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(state))
    monkeypatch.setenv("PAUSE", str(tmp_path / "pause"))
    python = other_python()
    try:
        run(python, "write")
    finally:
        kill_everything()

    (tmp_path / "pause").touch()
    with running(state), subprocess.Popen([sys.executable, SCRIPT, "declare"]) as interrupted:
        try:
            wait_until((tmp_path / "paused").exists, timeout=scaled(120))
        finally:
            interrupted.kill()
            kill_everything()

    with running(state):
        run(sys.executable, "declare")
        kill_everything()
    with running(state):
        run(sys.executable, "look up")
