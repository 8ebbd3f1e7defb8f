"""``SUPERLEARNER_WORK_DIR`` names the folder that "Download my work" packs."""

import json
from urllib.request import urlopen

import pytest

from tests.support.views import lab

pytestmark = pytest.mark.slow


def test_a_tilde_stands_for_the_home_folder(tmp_path, monkeypatch):
    (tmp_path / "course").mkdir()
    (tmp_path / "course" / "notes.txt").write_text("mine")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", "~/course")
    with (
        lab.jupyterlab(tmp_path) as url,
        urlopen(f"{url}/superlearner-work/files?token={lab.TOKEN}") as response,
    ):
        assert "notes.txt" in json.load(response)["work"]
