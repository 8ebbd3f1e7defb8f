"""What a learner is told in a container, and which of their files count as work."""

import shutil

import pytest

import superlearner as sl
from superlearner.teaching.definition.course import course_folder
from superlearner.teaching.housekeeping import low_memory
from superlearner.teaching.learner.progress import ProgressFile
from superlearner.teaching.learner.work_files import classify

MIB = 2**20


@pytest.fixture(autouse=True)
def own_progress(tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))


@pytest.mark.parametrize("host", ["https://binder.invalid/", ""])
def test_progress_warns_of_its_deletion_only_on_binder(host, monkeypatch, tmp_path):
    monkeypatch.setenv("BINDER_LAUNCH_HOST", host)
    course_map = sl.progress(tmp_path)
    for text in (repr(course_map), course_map._repr_html_(), sl.lesson("01").progress().text):
        assert ("Binder deletes your progress" in text) == bool(host)


@pytest.mark.parametrize(
    ("used", "cached", "limit", "warned"),
    [
        (1800, 0, 2048 * MIB, True),
        (1500, 0, 2048 * MIB, False),
        (2000, 900, 2048 * MIB, False),
        (700, 0, 1024 * MIB, False),
        (60_000, 0, 64_000 * MIB, False),
        (1800, 0, "max", False),
    ],
)
def test_a_lesson_says_how_to_free_memory_near_the_limit(
    used, cached, limit, warned, tmp_path, monkeypatch, capsys
):
    (tmp_path / "memory.current").write_text(f"{used * MIB}\n")
    (tmp_path / "memory.stat").write_text(f"inactive_file {cached * MIB}\n")
    (tmp_path / "memory.max").write_text(f"{limit}\n")
    monkeypatch.setattr(low_memory, "CGROUP", tmp_path)
    sl.lesson("01")
    assert ("Shut Down All Kernels" in capsys.readouterr().out) == warned


def test_only_changed_and_new_files_are_work(tmp_path):
    shutil.copy(course_folder() / "notebooks/museum.ipynb", tmp_path)
    for name in ("playground.ipynb", "data/mine.csv", ".ipynb_checkpoints/old.ipynb", "__pycache__/a.pyc"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("{}")
    assert classify(tmp_path) == ({"playground.ipynb": 2, "data/mine.csv": 2}, ["museum.ipynb"])


def test_a_file_that_is_its_own_original_may_be_work():
    work, _ = classify(course_folder() / "notebooks")
    assert "museum.ipynb" in work


def test_an_import_does_not_overwrite_progress_that_was_saved_meanwhile():
    progress = ProgressFile()
    imported = {"version": 1, "lessons": {"01": {"imported": {"outcome": "passed"}}}}
    before = progress.content()
    progress.checked("01", "meanwhile", "passed")
    assert not progress.compare_and_set(before, imported)
    assert list(progress.entries("01")) == ["meanwhile"]
    assert progress.compare_and_set(progress.content(), imported)
    assert list(progress.entries("01")) == ["imported"]
