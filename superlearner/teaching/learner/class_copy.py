"""The copy of a learner's progress that a hub's teacher reads. `superlearner.teaching.room` is the other end."""

from __future__ import annotations

import getpass
import os
import re
from contextlib import suppress
from pathlib import Path

from superlearner._util.paths import write_private
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE


def class_folder() -> Path | None:
    """Return the folder that ``$SUPERLEARNER_CLASS_DIR`` names; None if it is not set."""
    named = os.environ.get(CLASS_VARIABLE)
    return Path(named) if named else None


def write_copy(learner: str, text: str) -> None:
    """Write a progress file's `text` into the class folder, if there is one. A failure is ignored."""
    folder = class_folder()
    if folder is None:
        return
    with suppress(OSError, KeyError):  # the latter: an account without a name
        try:
            write_private(folder / _file_name(learner), text, group=True)
        except PermissionError:
            # Importing a classmate's work adopts their id, and only they may replace their copy.
            write_private(folder / _file_name(f"{learner}-{getpass.getuser()}"), text, group=True)


def _file_name(learner: str) -> str:
    """Return the name of a copy. An imported id may be any text.

    >>> _file_name("id-3f2a91"), _file_name("../notes")
    ('id-3f2a91.json', '___notes.json')
    """
    return re.sub(r"[^A-Za-z0-9-]", "_", learner) + ".json"
