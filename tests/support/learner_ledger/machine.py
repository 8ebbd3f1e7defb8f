"""A learner's files on a computer, where `course_lab.running_lab` expects them."""

import json
import os
import shutil
import time
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from superlearner.teaching import Lesson, Progress, Questions
from tests.support.learner_ledger import course
from tests.support.pace import scaled


def my_code(lesson: Lesson, progress: Path, stage: str) -> str:
    return Questions(lesson, Progress(progress)).my_code(stage).text


@contextmanager
def environment(home: Path):
    """Make this process and its children those of a learner with this home."""
    variables = {
        "SUPERLEARNER_PROGRESS": str(home / "progress.json"),
        "SUPERLEARNER_RUNTIME_DIR": str(home / "run"),
        "SUPERLEARNER_SIMULATED": "1",
        "JUPYTER_RUNTIME_DIR": str(home / "runtime"),
    }
    with patch.dict(os.environ, variables):
        yield


class Machine:
    """The part of a `Place` that needs only the disk."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.folder = home / "course"
        self.lesson = course.write_lesson(home / "added-lessons", 0)

    def erase(self) -> None:
        for path in (*self.folder.glob("*"), *self.home.glob("progress*")):
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()

    def publish(self, edition: int) -> None:
        course.write_lesson(self.lesson.folder.parent, edition)

    def notebooks(self):
        """Read the lesson's notebooks. Jupyter rewrites a file in place, so wait until none is half written."""
        deadline = time.monotonic() + scaled(10)
        while True:
            try:
                return self._read_notebooks()
            except ValueError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.02)

    def _read_notebooks(self):
        found = {}
        for path in self.folder.rglob("[!.]*.ipynb"):  # during a save, `.~NAME` is Jupyter's backup
            if ".ipynb_checkpoints" not in path.parts:
                content = path.read_bytes()
                notebook = json.loads(content)
                if course.NAME.encode() in content:
                    found[path.relative_to(self.folder).as_posix()] = notebook
        return found

    def my_code(self, stage: str) -> str:
        return my_code(self.lesson, self.home / "progress.json", stage)
