"""A hub's class folder, with learners who save their progress into it."""

import itertools
import time
from pathlib import Path

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE
from superlearner.teaching.learner.progress import Progress

LESSON = "01_a_process_that_dies"
PREDICTION = find_lesson(LESSON).questions()["process"]
RIGHT = "fresh"
WRONG, OTHER = (key for key in PREDICTION.choices if key != RIGHT)


class ClassFolder:
    def __init__(self, root: Path, monkeypatch) -> None:
        self.path = root / "class"
        self.path.mkdir()
        self._homes = (root / "homes" / str(number) for number in itertools.count())
        monkeypatch.setenv(CLASS_VARIABLE, str(self.path))

    def learner(self, choice: str | None = None) -> Progress:
        """Return the progress of a new learner, who has voted for `choice` if there is one."""
        progress = Progress(next(self._homes) / "progress.json")
        if choice:
            vote(progress, choice)
        return progress

    def copy_of(self, progress: Progress) -> Path:
        return self.path / f"{progress.learner_id()}.json"


def vote(progress: Progress, choice: str, notebook: str = "lesson") -> None:
    progress.predicted(LESSON, notebook, PREDICTION.id, key=choice, at=time.time())
