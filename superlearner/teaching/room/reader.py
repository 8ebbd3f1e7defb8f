"""Follows the copies of the learners' progress. Any student can put anything into that folder, so none is trusted."""

from __future__ import annotations

import json
import os
import stat
from pathlib import Path

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.files import is_own
from superlearner._util.os_compat.own_files import NO_FOLLOW, user_name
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
        readings = {name: self._reading(name, *file) for name, file in sorted(self._newest().items())}
        self._readings = readings
        return Room(
            tuple(reading.student for reading in readings.values() if reading.student),
            tuple(name for name, reading in readings.items() if not reading.is_readable),
        )

    def _newest(self) -> dict[str, tuple[str, os.stat_result]]:
        """Return the path and status of each student's newest copy, by their name.

        An account is one student, however many files it has: its id changes when it imports or deletes its progress.
        The exception is this account, which all learners share on a hub with containers.
        """
        newest: dict[tuple[int, str], tuple[str, os.stat_result]] = {}
        with os.scandir(self.folder) as entries:
            for entry in entries:
                if not entry.name.endswith(".json") or entry.name.startswith("."):
                    continue
                try:
                    status = entry.stat(follow_symlinks=False)
                except FileNotFoundError:
                    continue
                key = status.st_uid, entry.name if is_own(status) else ""
                if key not in newest or status.st_mtime_ns > newest[key][1].st_mtime_ns:
                    newest[key] = entry.path, status
        return {_name(uid, file): found for (uid, file), found in newest.items()}

    def _reading(self, name: str, path: str, status: os.stat_result) -> _Reading:
        version = status.st_ino, status.st_size, status.st_ctime_ns
        earlier = self._readings.get(name)
        if earlier and earlier.version == version:
            return earlier
        try:
            return _Reading(version, is_readable=True, student=Student.of(name, _content(path, status)))
        except (OSError, ValueError, RecursionError):
            return _Reading(version, is_readable=False, student=earlier.student if earlier else None)


def _name(uid: int, file: str) -> str:
    return f"{user_name(uid)} ({ascii(file)[1:-1].removesuffix('.json')})" if file else user_name(uid)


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
