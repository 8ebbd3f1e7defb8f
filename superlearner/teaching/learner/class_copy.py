"""The copy of a learner's progress that a hub's teacher reads. `superlearner.teaching.room` is the other end."""

import getpass
import os
import re
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from superlearner._util.os_compat.files import is_own
from superlearner._util.paths import write_private
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE

#: Stands for the id in the name of the empty file that marks a teacher. No learner's id has a dot there.
TEACHER = "is.teacher"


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
            write_private(folder / _file_name(learner, hub_login()), text, group=True)
        except PermissionError:
            # Importing a classmate's work adopts their id, and only they may replace their copy.
            write_private(folder / _file_name(f"{learner}-{getpass.getuser()}"), text, group=True)


def mark_as_teacher(folder: Path) -> None:
    """Tell every view of this folder that this user's answers are no votes.

    A failure is ignored: whoever cannot write here has no copy here either.
    """
    with suppress(OSError):
        _teachers_mark(folder).touch()


def is_watched() -> bool:
    """Return whether a teacher sees this user's progress: there is a class, and they do not teach it."""
    folder = class_folder()
    if folder is None:
        return False
    try:
        return not is_own(_teachers_mark(folder).lstat())
    except OSError:
        return True


def _teachers_mark(folder: Path) -> Path:
    return folder / f"{TEACHER}@{hub_login()}.json"


def hub_login() -> str:
    """Return this learner's login on JupyterHub, as a copy's name has it; empty elsewhere."""
    return quote(os.environ.get("JUPYTERHUB_USER", ""), safe="")


def _file_name(learner: str, login: str = "") -> str:
    """Return the name of a copy. An imported id may be any text.

    Where students share an account, as on a hub with containers, only the login tells them apart.

    >>> _file_name("id-3f2a91", "ann"), _file_name("../notes")
    ('id-3f2a91@ann.json', '___notes.json')
    """
    return re.sub(r"[^A-Za-z0-9-]", "_", learner) + (login and f"@{login}") + ".json"
