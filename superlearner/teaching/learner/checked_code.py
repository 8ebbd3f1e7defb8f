"""Every version of a learner's code that a check has judged. It is kept beside the progress file, never in it.

Teachers collect the progress, whereas this history stays with the learner. Each lesson has one file, with a line of
JSON for each check. Lines are only added, so two files merge as their union. ``frontend/site/work/checked_code.js``
reads the same format.
"""

import json
import os
import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import asdict
from itertools import groupby
from pathlib import Path
from typing import get_args

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.file_io import sync_handle
from superlearner.teaching.definition.check import Outcome
from superlearner.teaching.learner.progress import Progress

#: The names of lessons that are safe as file names.
LESSON_NAME = re.compile(r"[^/\\:\x00-\x1f]{1,200}")
#: The Unix time of the year 3000, in milliseconds. Not every system can show a later date.
_LATEST = 32_503_680_000_000


@immutable
class Version:
    """A solution as one check has judged it."""

    exercise: str
    outcome: Outcome
    #: Unix time in milliseconds.
    at: int
    source: str


def parse(content: bytes) -> Iterator[Version]:
    """Yield the versions in a file's content. A damaged line, such as one that a crash has cut off, is skipped."""
    for line in content.splitlines():
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case {"exercise": str(id), "outcome": outcome, "at": int(at), "source": str(source)}:
                    if outcome in get_args(Outcome) and 0 <= at < _LATEST:
                        yield Version(id, outcome, at, source)


def last_pass(versions: Iterable[Version]) -> Version | None:
    """Return the last of these versions that has passed."""
    return next((one for one in reversed(list(versions)) if one.outcome == "passed"), None)


class CheckedCode:
    """The judged versions that belong to one progress file: for ``progress.json``, those in ``progress_code/``."""

    def __init__(self, progress: Progress) -> None:
        self.folder = progress.path.with_name(f"{progress.path.stem}_code")

    def versions(self, lesson: str, exercise: str) -> list[Version]:
        """Return an exercise's versions, oldest first. Repeated checks with the same code and outcome are one."""
        checks = sorted(
            (one for one in self._read(lesson) if one.exercise == exercise), key=lambda one: one.at
        )
        return [list(alike)[-1] for _, alike in groupby(checks, lambda one: (one.source, one.outcome))]

    def keep(self, lesson: str, exercise: str, outcome: Outcome, source: str) -> None:
        """Add a version as the latest, even if the clock has been set back."""
        latest = max((one.at for one in self._read(lesson) if one.exercise == exercise), default=0)
        at = max(time.time_ns() // 1_000_000, latest + 1)
        self._append(lesson, [Version(exercise, outcome, at, source)])

    def contents(self) -> dict[str, str]:
        """Return the content of each lesson's file, by the lesson's name."""
        return {path.stem: path.read_text("utf-8", "replace") for path in sorted(self.folder.glob("*.txt"))}

    def merge(self, lesson: str, content: bytes) -> None:
        """Add the versions of another file that are missing here."""
        known = set(self._read(lesson))
        if missing := [one for one in dict.fromkeys(parse(content)) if one not in known]:
            self._append(lesson, missing)

    def _path(self, lesson: str) -> Path:
        # Not ``.jsonl``: JupyterLite parses any file with "json" in its extension as a single value.
        return self.folder / f"{lesson}.txt"

    def _read(self, lesson: str) -> list[Version]:
        try:
            return list(parse(self._path(lesson).read_bytes()))
        except FileNotFoundError:
            return []

    def _append(self, lesson: str, versions: Iterable[Version]) -> None:
        # Each line break comes first, to end a line that was cut off. A single write needs no lock.
        lines = "".join(f"\n{json.dumps(asdict(one))}" for one in versions)
        for folder in (self.folder.parent, self.folder):
            folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        with open(self._path(lesson), "ab", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(lines.encode())
            file.flush()
            sync_handle(file.fileno())
