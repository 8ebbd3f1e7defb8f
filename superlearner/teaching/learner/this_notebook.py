"""The notebook of this kernel: where it is, and the names that keep it apart from its copies."""

import hashlib
import itertools
import json
import os
import platform
import sys
import time
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from superlearner._util.os_compat.file_locks import FileLock
from superlearner.teaching.definition.progress_path import BROWSER_FILES, default_path
from superlearner.teaching.learner.copy_versions import MANIFEST
from superlearner.teaching.learner.current_copy import STAMP, stamps_in
from superlearner.teaching.learner.saved_copies import saved_copies
from superlearner.views.display import kernel_shell

#: Identifies the learner: the JupyterHub user, or else the host name.
_LEARNER = os.environ.get("JUPYTERHUB_USER") or platform.node()
#: No `stamp` of this kernel is older.
_IMPORTED_AT = time.time()


def notebook_path() -> Path | None:
    """Return the path of this kernel's notebook; None if only its editor knows it.

    Jupyter's server names the notebook in ``JPY_SESSION_NAME``; other programs that run notebooks do not. The
    variable keeps its value when the notebook is renamed or moved, so the file is then found by its stamps.
    """
    path = Path(os.environ.get("JPY_SESSION_NAME", ""))
    if not path.is_absolute():
        return None
    if not os.path.lexists(path):
        path = _stamped_last(_learner_folder_of(path.parent)) or path
    return path if path.parent.is_dir() else None


def _stamped_last(folder: Path) -> Path | None:
    """Return the notebook in `folder` or a subfolder that has this kernel's latest saved stamp, if there is one."""
    found = []
    for copy in saved_copies(folder):
        for name, made_at in _saved_stamps(folder / copy.path) if copy.has_work else ():
            if name == own_name() and made_at >= _IMPORTED_AT:
                found.append((made_at, copy.modified, folder / copy.path))
    return max(found)[-1] if found else None


def notebook_folder() -> Path:
    """Return the folder of the notebook that this kernel belongs to, else the working directory."""
    path = notebook_path()
    return path.parent if path else Path.cwd()


def learner_folder() -> Path:
    """Return the folder with the learner's notebooks. This one may have been moved into a subfolder of it."""
    return _learner_folder_of(notebook_folder())


def _learner_folder_of(here: Path) -> Path:
    roots = BROWSER_FILES, Path(os.environ.get("SUPERLEARNER_WORK_DIR", "")).expanduser()
    folders = (one for one in (here, *here.parents) if one in roots or os.path.lexists(one / MANIFEST))
    return next(folders, here)


def own_name(path: str | None = None) -> str:
    """Return a short id that distinguishes this notebook, or the one at `path`, from its copies and other learners'.

    Outside Jupyter the working directory stands in for the path. The path alone is not enough: in containers and on
    classroom computers, all learners may have the same one.
    """
    # In a browser, a notebook must keep its id when it moves to another folder.
    folder = BROWSER_FILES if sys.platform == "emscripten" else None
    return _short_hash(path or os.environ.get("JPY_SESSION_NAME") or str(folder or Path.cwd()))


def _short_hash(place: str) -> str:
    return hashlib.sha256(f"{_LEARNER}:{place}".encode(errors="surrogateescape")).hexdigest()[:6]


def own_sandbox(stem: str) -> str:
    """Return the id of this notebook's sandbox: `stem` and `own_name`, unless another running kernel has that id.

    That happens when a notebook takes the former name of one that is still open, and in editors that name no notebook.
    """
    if kernel_shell() is None or sys.platform == "emscripten":  # there, each kernel has its own cluster
        return f"{stem}-{own_name()}"
    id, _lock = _reserve(stem, own_name())
    return id


@cache  # which holds the lock until the kernel exits
def _reserve(stem: str, name: str) -> tuple[str, FileLock | None]:
    with suppress(OSError):  # a file system without locks must not stop the lesson
        folder = default_path().with_name(".running-notebooks")
        folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        folder.mkdir(mode=0o700, exist_ok=True)
        others = (_short_hash(f"{name}:{number}") for number in itertools.count(2))
        for free in itertools.chain([name], others):
            lock = FileLock(folder / f"{stem}-{free}.lock")
            if lock.acquire(timeout=0):
                return f"{stem}-{free}", lock
    return f"{stem}-{name}", None


def stamp(*, judged: bool = False) -> dict[str, Any] | None:
    """Return the metadata for the output of a question or a verdict; None outside a kernel.

    It is saved with the notebook, so it survives a rename, a move and a download.
    """
    if kernel_shell() is None:
        return None
    return {STAMP: {"own_name": own_name(), "judged_at" if judged else "shown_at": time.time()}}


def last_own_name(path: Path) -> str | None:
    """Return the `own_name` that a saved notebook had when it was last run; None if that is unknown."""
    stamps = _saved_stamps(path)
    return max(stamps, key=lambda one: one[1])[0] if stamps else None


def _saved_stamps(path: Path) -> list[tuple[str, float]]:
    """Return the `own_name` and the time of each stamp in a saved notebook; none if it cannot be read."""
    try:
        stamps = stamps_in(json.loads(path.read_bytes()))
        return [(str(one["own_name"]), float(one.get("judged_at") or one["shown_at"])) for one in stamps]
    except OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError, OverflowError:
        return []
