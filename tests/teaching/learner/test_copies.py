"""Learners' copies are created atomically, updated while untouched, and never overwrite their work."""

import errno
import json
import os
import re
import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest

from superlearner._util import new_files
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.learner.notebook_copies import (
    MANIFEST,
    CopyFailed,
    NotebookCopies,
    copy_notebooks,
    fresh_copy,
    holds_copies,
    home_folder,
)
from superlearner.teaching.learner.this_notebook import notebook_folder
from tests.support.released.releases import RELEASES

ROOT = Path(__file__).parents[3]
LESSON = Lesson(ROOT / "lessons" / "01_a_process_that_dies")
NAMES = sorted(path.name for path in (ROOT / "notebooks").glob("*.ipynb"))
FIGURES = sorted(f"figures/{path.name}" for path in (ROOT / "notebooks" / "figures").iterdir())


def listing(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


def test_every_notebook_is_copied_into_a_new_folder(tmp_path):
    folder = tmp_path / "new" / "folder"
    assert copy_notebooks(folder).new == [folder / name for name in NAMES + FIGURES]
    assert listing(folder) == sorted([MANIFEST, "figures", *NAMES])
    for name in NAMES + FIGURES:
        assert (folder / name).read_bytes() == (ROOT / "notebooks" / name).read_bytes()


def test_a_copy_has_the_permissions_of_any_new_file(tmp_path):
    (tmp_path / "usual").touch()
    copy_notebooks(tmp_path / "folder")
    modes = {path.stat().st_mode for path in (tmp_path / "folder").rglob("*") if path.is_file()}
    assert modes == {(tmp_path / "usual").stat().st_mode}


def test_edits_are_kept_and_missing_files_restored(tmp_path):
    copy_notebooks(tmp_path)
    (tmp_path / NAMES[0]).write_text("my answers")
    (tmp_path / NAMES[1]).unlink()
    assert copy_notebooks(tmp_path) == NotebookCopies(
        new=[tmp_path / NAMES[1]], damaged=[tmp_path / NAMES[0]]
    )
    assert (tmp_path / NAMES[0]).read_text("utf-8") == "my answers"
    assert copy_notebooks(tmp_path) == NotebookCopies(damaged=[tmp_path / NAMES[0]])


def test_dangling_symlink_is_not_followed(tmp_path):
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder" / NAMES[0]).symlink_to(tmp_path / "unplugged")
    assert tmp_path / "folder" / NAMES[0] not in copy_notebooks(tmp_path / "folder").new
    assert not (tmp_path / "unplugged").exists()


def test_concurrently_created_file_is_not_overwritten(tmp_path, monkeypatch):
    def taken_meanwhile(_: int) -> None:
        (tmp_path / "a.ipynb").write_text("theirs")

    monkeypatch.setattr(os, "fsync", taken_meanwhile)
    assert not new_files.create(tmp_path / "a.ipynb", b"ours")
    assert (tmp_path / "a.ipynb").read_text("utf-8") == "theirs"
    assert listing(tmp_path) == ["a.ipynb"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "refusal",
    [
        pytest.param(OSError(errno.EOPNOTSUPP, "Operation not supported"), id="file system"),
        pytest.param(NotImplementedError("hardlink_to() is unsupported on this system"), id="browser"),
    ],
)
def test_works_without_hard_links(refusal, tmp_path, monkeypatch):
    monkeypatch.setattr(Path, "hardlink_to", Mock(side_effect=refusal))
    copy_notebooks(tmp_path)
    (tmp_path / NAMES[0]).write_text("my answers")
    assert copy_notebooks(tmp_path) == NotebookCopies(damaged=[tmp_path / NAMES[0]])
    assert (tmp_path / NAMES[0]).read_text("utf-8") == "my answers"
    assert listing(tmp_path) == sorted([MANIFEST, "figures", *NAMES])


# -- Updates --------------------------------------------------------------------------------------------------


@pytest.fixture(params=["0.1.0", "0.1.0+0cc3d61"])
def old_copy(request, tmp_path) -> Path:
    """Lesson 1 in a folder that an earlier release has filled."""
    shutil.copytree(ROOT / "tests" / "released" / request.param / "notebooks", tmp_path / "copies")
    return tmp_path / "copies" / f"{LESSON.name}.ipynb"


def resave(path: Path, change=lambda _cells: None) -> bytes:
    """Save a notebook as JupyterLab does, with other metadata and layout, after `change` to its cells."""
    notebook = json.loads(path.read_bytes())
    notebook["metadata"]["language_info"]["version"] = "3.11.7"
    notebook["cells"].append({"cell_type": "code", "source": [], "outputs": []})
    change(notebook["cells"])
    path.write_text(json.dumps(notebook))
    return path.read_bytes()


@pytest.mark.slow
def test_opened_but_untouched_old_copies_are_replaced(old_copy):
    resave(old_copy)
    assert holds_copies(old_copy.parent)
    copies = copy_notebooks(old_copy.parent)
    assert (old_copy in copies.updated, copies.offered) == (True, {})
    for name in NAMES:
        assert (old_copy.parent / name).read_bytes() == (ROOT / "notebooks" / name).read_bytes()


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda cells: cells[1].update(source="mine"), id="edited"),
        pytest.param(lambda cells: cells.pop(1), id="cell deleted"),
        pytest.param(list.reverse, id="reordered"),
        pytest.param(lambda cells: cells[1].update(outputs=[{"output_type": "stream"}]), id="run"),
    ],
)
def test_a_used_copy_is_kept_and_the_new_version_is_offered_once(old_copy, change):
    mine, offer = resave(old_copy, change), old_copy.with_stem(f"{LESSON.name}_updated")
    assert copy_notebooks(old_copy.parent).offered == {old_copy: offer}
    assert offer.read_bytes() == (ROOT / "notebooks" / old_copy.name).read_bytes()
    offer.unlink()
    assert copy_notebooks(old_copy.parent) == NotebookCopies()
    assert old_copy.read_bytes() == mine


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_a_used_copy_of_any_release_is_kept_beside_the_new_version(release, tmp_path):
    old = Path(shutil.copy(release / "notebooks" / f"{LESSON.name}.ipynb", tmp_path))
    mine = resave(old, lambda cells: cells[1].update(source="mine"))
    offer = copy_notebooks(tmp_path).offered[old]
    assert offer.read_bytes() == (ROOT / "notebooks" / old.name).read_bytes()
    assert old.read_bytes() == mine


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("damage", ["{", "[]", '{"a": 1}'])
def test_damaged_manifest_loses_no_work(damage, tmp_path):
    copy_notebooks(tmp_path)
    (tmp_path / NAMES[0]).write_text("my answers")
    (tmp_path / MANIFEST).write_text(damage)
    assert copy_notebooks(tmp_path).updated == []
    assert (tmp_path / NAMES[0]).read_text("utf-8") == "my answers"


def test_built_notebooks_are_not_taken_for_copies():
    assert not holds_copies(ROOT / "notebooks")


# -- Errors ---------------------------------------------------------------------------------------------------


@pytest.fixture
def locked(tmp_path, monkeypatch):
    """A folder in which this process cannot create another."""
    folder = tmp_path / "locked"
    folder.mkdir(mode=0o500)
    mkdir = os.mkdir

    def as_another_user(*arguments):  # only for this call: that user may be unable to read the clone
        os.seteuid(65534)
        try:
            mkdir(*arguments)
        finally:
            os.seteuid(0)

    if os.geteuid() == 0:
        monkeypatch.setattr(os, "mkdir", as_another_user)
    return folder


def test_read_only_folder_is_reported_with_advice(locked):
    with pytest.raises(CopyFailed, match=rf"{locked}.*Permission denied.*superlearner lab DIR"):
        copy_notebooks(locked / "new")


def test_conflicting_file_is_reported_and_kept(tmp_path):
    (tmp_path / "mine").write_text("notes")
    for folder in (tmp_path / "mine", tmp_path / "mine" / "below"):
        with pytest.raises(
            CopyFailed, match=re.escape(f"{tmp_path / 'mine'} is not a folder. Rename it, or use another")
        ):
            copy_notebooks(folder)
    assert (tmp_path / "mine").read_text("utf-8") == "notes"


@pytest.fixture
def full_disk(monkeypatch):
    """A disk with room for one notebook."""
    sync, written = os.fsync, []

    def fill(descriptor: int) -> None:
        written.append(descriptor)
        if len(written) > 1:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", fill)


@pytest.mark.usefixtures("full_disk")
def test_a_full_disk_leaves_no_half_filled_folder(tmp_path):
    with pytest.raises(CopyFailed, match=r"the disk is full .*Free some space"):
        copy_notebooks(tmp_path / "folder")
    assert listing(tmp_path) == []


@pytest.mark.usefixtures("full_disk")
def test_full_disk_keeps_existing_files(tmp_path):
    (tmp_path / "notes.txt").write_text("mine")
    with pytest.raises(CopyFailed):
        copy_notebooks(tmp_path)
    assert listing(tmp_path) == ["notes.txt"]


# -- Location -----------------------------------------------------------------------------------------------


def test_copies_go_to_home_folder_and_not_into_a_clone(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    assert home_folder() == tmp_path / "superlearner"
    (tmp_path / "superlearner" / "superlearner").mkdir(parents=True)
    (tmp_path / "superlearner" / "superlearner" / "__init__.py").touch()
    assert home_folder() == tmp_path / "superlearner-notebooks"


@pytest.mark.parametrize(
    ("named", "found"),
    [
        ("{here}/below/01.ipynb", "{here}/below"),
        ("{here}/gone/01.ipynb", "{here}"),
        ("01.ipynb", "{here}"),
        ("", "{here}"),
    ],
)
def test_a_kernel_knows_the_folder_of_its_notebook(named: str, found: str, tmp_path, monkeypatch):
    (tmp_path / "below").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("JPY_SESSION_NAME", named.format(here=tmp_path))
    assert notebook_folder() == Path(found.format(here=tmp_path))


# -- Fresh copies -------------------------------------------------------------------------------------------


def test_reset_creates_fresh_copy_beside_old_ones(tmp_path):
    copy_notebooks(tmp_path)
    (tmp_path / "01_a_process_that_dies.ipynb").write_text("my answers")
    made = [fresh_copy(LESSON, tmp_path) for _ in range(2)]
    assert [path.name for path in made] == [
        "01_a_process_that_dies_2.ipynb",
        "01_a_process_that_dies_3.ipynb",
    ]
    assert {path.read_text("utf-8") for path in made} == {render(LESSON)}
    assert (tmp_path / "01_a_process_that_dies.ipynb").read_text("utf-8") == "my answers"


BLANK = json.dumps({"cells": [{"cell_type": "code", "source": [], "outputs": []}]}).encode()


@pytest.mark.parametrize("left", [b"", b"\0" * 4096, BLANK], ids=["empty", "zeros", "no code"])
def test_an_emptied_notebook_or_figure_is_restored(tmp_path, left):
    notebook, figure, *_ = copy_notebooks(tmp_path, LESSON).new
    originals = [path.read_bytes() for path in (notebook, figure)]
    notebook.write_bytes(left)
    figure.write_bytes(b"")
    assert notebook.name in copy_notebooks(tmp_path, LESSON).summary(tmp_path)
    assert [path.read_bytes() for path in (notebook, figure)] == originals
    assert copy_notebooks(tmp_path, LESSON) == NotebookCopies()


@pytest.mark.parametrize("backup", [".~{}.ipynb", ".ipynb_checkpoints/{}-checkpoint.ipynb"])
def test_an_emptied_notebook_gets_the_work_in_jupyters_backup(tmp_path, backup):
    notebook, *_ = copy_notebooks(tmp_path, LESSON).new
    work = notebook.read_bytes().replace(b"import ", b"import my_work, ", 1)
    (tmp_path / ".ipynb_checkpoints").mkdir()
    (tmp_path / backup.format(LESSON.name)).write_bytes(work)
    notebook.write_bytes(b"")
    assert copy_notebooks(tmp_path, LESSON).restored == [notebook]
    assert notebook.read_bytes() == work


def test_a_truncated_notebook_is_kept_and_named(tmp_path):
    notebook, *_ = copy_notebooks(tmp_path, LESSON).new
    remains = notebook.read_bytes()[:500]
    notebook.write_bytes(remains)
    assert f"{notebook.name} cannot be read" in copy_notebooks(tmp_path, LESSON).summary(tmp_path)
    assert notebook.read_bytes() == remains
