import json
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE, default_path
from superlearner.teaching.learner.progress import Entry, Progress


def test_file_is_created_private(progress_file):
    Progress().checked("01", "counter", "wrong")
    assert stat.S_IMODE(progress_file.stat().st_mode) == 0o600
    assert stat.S_IMODE(progress_file.parent.stat().st_mode) == 0o700


def test_passed_stays_passed():
    progress = Progress()
    progress.checked("01", "counter", "not tried")
    progress.checked("01", "counter", "wrong")
    first = progress.checked("01", "counter", "passed")
    again = progress.checked("01", "counter", "wrong")
    assert (again.outcome, again.tries, again.passed_at) == ("passed", 3, first.passed_at)
    assert first.passed_at is not None


def test_regressed_first_release_entry_reads_as_passed(progress_file):
    entry = {"outcome": "not tried", "tries": 2, "hints": 1, "revealed": False, "passed_at": 12.5}
    progress_file.parent.mkdir(parents=True)
    progress_file.write_text(json.dumps({"version": 1, "lessons": {"01": {"counter": entry}}}))
    assert Progress().entry("01", "counter") == Entry("passed", 2, 1, passed_at=12.5)
    assert Progress().checked("01", "counter", "wrong").outcome == "passed"


def test_hints_and_solution_are_recorded():
    progress = Progress()
    progress.hinted("01", "counter", 2)
    progress.hinted("01", "counter", 1)
    progress.revealed("01", "counter")
    assert progress.entries("01") == {"counter": Entry(hints=2, revealed=True)}


def test_two_notebooks_can_write_concurrently():
    def note(number):
        return Progress().checked("01", f"exercise-{number % 4}", "wrong")

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(note, range(40)))
    assert [entry.tries for entry in Progress().entries("01").values()] == [10] * 4


def test_unreadable_file_is_backed_up(progress_file):
    progress_file.parent.mkdir(parents=True)
    progress_file.write_text("{ not json")
    Progress().checked("01", "counter", "passed")
    assert progress_file.with_name("progress.json.unreadable").read_text("utf-8") == "{ not json"
    assert json.loads(progress_file.read_text("utf-8"))["lessons"]["01"]["counter"]["outcome"] == "passed"


def test_failed_write_keeps_old_file_and_leaves_no_temporary(progress_file, monkeypatch):
    Progress().checked("01", "counter", "passed")
    before = progress_file.read_text("utf-8")

    def full(descriptor):
        raise OSError("disk full")

    monkeypatch.setattr("os.fsync", full)
    with pytest.raises(OSError, match="disk full"):
        Progress().checked("01", "counter", "wrong")
    assert progress_file.read_text("utf-8") == before
    assert {path.name for path in progress_file.parent.iterdir()} == {"progress.json", ".progress.json.lock"}


def test_a_lesson_can_be_forgotten():
    progress = Progress()
    progress.checked("01", "counter", "passed")
    progress.checked("02", "ring", "passed")
    progress.forget("01")
    assert progress.entries("01") == {}
    assert list(progress.entries("02")) == ["ring"]


def test_default_location_is_user_data_directory(tmp_path, monkeypatch):
    monkeypatch.delenv(PROGRESS_VARIABLE)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    assert default_path() == tmp_path / "superlearner" / "progress.json"
