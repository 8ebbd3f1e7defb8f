"""The past that a reader's page begins with is redacted even if an earlier release recorded it."""

import json
import shutil
from pathlib import Path

import pytest

from superlearner.cluster.client.history import open_history
from superlearner.cluster.storage.journal_snapshots import recent_snapshots
from superlearner.views.stage.playback import live_playback


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("reader", [False, True])
def test_journal_of_an_earlier_release(reader, tmp_path, monkeypatch):
    for file in (Path(__file__).parents[1] / "released/0.6.0/state").glob("journal.sqlite*"):
        shutil.copy(file, tmp_path)
    history = open_history(tmp_path / "journal.sqlite")
    monkeypatch.setattr("superlearner.views.stage.playback.state_dir", lambda: tmp_path)
    *_, (_, last) = recent_snapshots(history.path, 500)
    record = live_playback(None, last, reader=reader).as_dict()
    assert ('"value": ' in json.dumps(record)) != reader
