"""A progress file of the test's own, so that no test touches the learner's."""

from pathlib import Path

import pytest

from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE

collect_ignore = ["solutions"]  # notebook cells, which cannot be imported


@pytest.fixture(autouse=True)
def progress_file(tmp_path, monkeypatch) -> Path:
    path = tmp_path / "own" / "progress.json"
    monkeypatch.setenv(PROGRESS_VARIABLE, str(path))
    return path
