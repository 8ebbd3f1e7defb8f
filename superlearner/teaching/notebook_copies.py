"""Learners work on copies of the notebooks. A copy never replaces a file, whatever that file holds."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Iterator
from pathlib import Path

from superlearner.errors import SuperlearnerError
from superlearner.teaching.authoring.build import render
from superlearner.teaching.course import course_folder
from superlearner.teaching.lesson import Lesson
from superlearner.teaching.new_files import create, create_numbered


class CopyFailed(SuperlearnerError):
    """A copy could not be written; no file was changed."""

    code = "copy_failed"


def home_folder() -> Path:
    """Return where a learner's copies belong: ``~/superlearner``.

    A clone of the source code often has that name. Beside one, it is ``~/superlearner-notebooks``.
    """
    try:
        folder = Path.home() / "superlearner"
    except RuntimeError:
        raise CopyFailed("You have no home folder. Name another: `superlearner lab DIR`.") from None
    is_clone = (folder / "superlearner" / "__init__.py").exists()
    return folder.with_name("superlearner-notebooks") if is_clone else folder


def notebook_folder() -> Path:
    """Return the folder of the notebook that this kernel belongs to, else the working directory.

    Jupyter's server names the notebook in ``JPY_SESSION_NAME`` when it starts the kernel; other programs that run
    notebooks do not.
    """
    folder = Path(os.environ.get("JPY_SESSION_NAME", "")).parent
    return folder if folder.is_absolute() and folder.is_dir() else Path.cwd()


def copy_notebooks(folder: Path) -> list[Path]:
    """Copy this release's notebooks into `folder`, which is created if need be, and return the new files.

    A notebook whose name is taken there is left out. After a failure the folder is as it was before.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    new: list[Path] = []
    with _explained(folder):
        is_new = not folder.exists()
        try:
            folder.mkdir(parents=True, exist_ok=True)
            for notebook in sorted((course_folder() / "notebooks").glob("*.ipynb")):
                copy = folder / notebook.name
                if create(copy, notebook.read_bytes()):
                    new.append(copy)
        except BaseException:
            for copy in new:
                copy.unlink()
            if is_new:
                with contextlib.suppress(OSError):
                    folder.rmdir()
            raise
    return new


def fresh_copy(lesson: Lesson, folder: Path) -> Path:
    """Write the untouched notebook of `lesson` into `folder` under the first free name, and return the new file.

    The names are ``01_topic.ipynb``, ``01_topic_2.ipynb``, ``01_topic_3.ipynb`` and so on.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    with _explained(folder):
        return create_numbered(folder / f"{lesson.name}.ipynb", render(lesson).encode())


@contextlib.contextmanager
def _explained(folder: Path) -> Iterator[None]:
    """Turn an `OSError` into one that says what to do."""
    try:
        yield
    except OSError as error:
        raise CopyFailed(f"No notebook was copied into {folder}: {_reason(folder, error)}") from error


def _reason(folder: Path, error: OSError) -> str:
    other = "use another folder: `superlearner lab DIR`."
    match error.errno:
        case errno.EACCES | errno.EPERM | errno.EROFS:
            return f"you have no write permission ({error.strerror}). Change that, or {other}"
        case errno.EEXIST | errno.ENOTDIR:
            file = next((path for path in (folder, *folder.parents) if path.is_file()), folder)
            return f"{file} is not a folder. Rename it, or {other}"
        case errno.ENOSPC | errno.EDQUOT:
            return f"the disk is full ({error.strerror}). Free some space and try again, or {other}"
        case _:
            return f"{error.strerror or error}. Fix that, or {other}"
