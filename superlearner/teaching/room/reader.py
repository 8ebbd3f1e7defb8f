"""Follows the copies of the learners' progress. Any student can put anything into that folder, so none is trusted."""

import json
import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.files import is_own
from superlearner._util.os_compat.own_files import NO_FOLLOW, user_name
from superlearner.teaching.definition.progress_path import default_path
from superlearner.teaching.learner.class_copy import TEACHER, hub_login
from superlearner.teaching.learner.progress import is_valid
from superlearner.teaching.room.tally import Student

#: The largest copy that is read, in bytes. That of a learner who has finished the course has less than a tenth.
COPY_LIMIT = 2**20


@immutable
class Room:
    """The class at one moment."""

    students: tuple[Student, ...] = ()
    #: The names of those whose newest copy cannot be read. If an earlier one could, it is still among `students`.
    unreadable: tuple[str, ...] = ()


@immutable
class _Copy:
    """A file in the class folder, with the two parts of its name."""

    path: str
    status: os.stat_result
    learner: str
    #: Empty unless it was written on JupyterHub.
    login: str


@immutable
class _Reading:
    """The result of reading one student's newest copy."""

    version: tuple[int, ...]
    is_readable: bool
    student: Student | None


class RoomReader:
    """Reads each student's newest copy, and reads it again only after it has changed. It never writes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._readings: dict[str, _Reading] = {}

    def read(self) -> Room:
        """Return the class as it is now; raise `OSError` if the folder cannot be listed."""
        readings = {name: self._reading(name, copy) for name, copy in sorted(self._newest().items())}
        self._readings = readings
        return Room(
            tuple(reading.student for reading in readings.values() if reading.student),
            tuple(name for name, reading in readings.items() if not reading.is_readable),
        )

    def _newest(self) -> dict[str, _Copy]:
        """Return each student's newest copy, by their name. The teachers' copies are left out.

        An account is one student, however many files it has: its id changes when it imports or deletes its progress.
        The exception is this account, which all learners share on a hub with containers. There, each login is one.
        """
        copies = sorted(self._copies(), key=lambda copy: copy.status.st_mtime_ns)
        known_ids = {_own_id(), *(copy.learner for copy in copies if copy.login)}
        named = []
        for copy in copies:
            account = user_name(copy.status.st_uid)
            if not is_own(copy.status):
                named.append((account, copy))
            elif copy.login and copy.login != hub_login():
                named.append((_printable(unquote(copy.login)), copy))
            elif copy.learner not in known_ids:
                named.append((f"{account} ({_printable(copy.learner)})", copy))
        teachers = {name for name, copy in named if copy.learner == TEACHER}
        return {name: copy for name, copy in named if name not in teachers}

    def _copies(self) -> Iterator[_Copy]:
        with os.scandir(self.folder) as entries:
            for entry in entries:
                if entry.name.endswith(".json") and not entry.name.startswith("."):
                    learner, _, login = entry.name.removesuffix(".json").partition("@")
                    with suppress(FileNotFoundError):
                        yield _Copy(entry.path, entry.stat(follow_symlinks=False), learner, login)

    def _reading(self, name: str, copy: _Copy) -> _Reading:
        status = copy.status
        version = status.st_ino, status.st_size, status.st_ctime_ns
        earlier = self._readings.get(name)
        if earlier and earlier.version == version:
            return earlier
        try:
            return _Reading(version, is_readable=True, student=Student.of(name, _content(copy.path, status)))
        except OSError, ValueError, RecursionError:
            return _Reading(version, is_readable=False, student=earlier.student if earlier else None)


def _own_id() -> str:
    """Return the id in the teacher's own progress; empty without one. `Progress.learner_id` would create it."""
    try:
        return str(json.loads(default_path().read_bytes())["learner"])
    except OSError, ValueError, KeyError, TypeError:
        return ""


def _printable(name: str) -> str:
    return name if name.isprintable() else ascii(name)[1:-1]


def _content(path: str, listed: os.stat_result) -> dict[str, object]:
    if not stat.S_ISREG(listed.st_mode):
        raise ValueError("not a regular file")
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | NO_FOLLOW)) as file:
        # It may have been replaced since it was listed.
        opened = os.fstat(file.fileno())
        if not stat.S_ISREG(opened.st_mode) or opened.st_uid != listed.st_uid:
            raise ValueError("not the file that was listed")
        data = file.read(COPY_LIMIT + 1)
    if len(data) > COPY_LIMIT:
        raise ValueError("too large")
    known = json.loads(data)
    if not is_valid(known):
        raise ValueError("not a progress file")
    return dict(known)
