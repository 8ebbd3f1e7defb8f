"""Where the course's lessons are installed, and the lessons that a student has added."""

from __future__ import annotations

from pathlib import Path

from superlearner.teaching.progress import default_path


def course_folder() -> Path:
    """Return the folder that holds this release's ``lessons`` and ``notebooks``.

    A wheel carries them in this package. An editable installation runs in the source tree, where they lie beside
    the folder ``superlearner``.
    """
    package = Path(__file__).parent
    return package if (package / "lessons").is_dir() else package.parents[1]


def added_folder() -> Path:
    """Return the folder into which ``superlearner lessons add`` installs, next to the progress file."""
    return default_path().with_name("added-lessons")
