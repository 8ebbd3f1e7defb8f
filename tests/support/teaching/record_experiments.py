"""Record the experiments of all lessons on a cluster, for the tests that replay them.

Run it when an experiment was changed: ``superlearner start; python -m tests.support.teaching.record_experiments``.
"""

from __future__ import annotations

import contextlib
import io
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.definition.check import Observation, Prediction
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from superlearner.teaching.definition.notebook import notebook

FOLDER = Path(__file__).parents[2] / "teaching" / "recorded"
LESSONS = Path(__file__).parents[3] / "lessons"
#: Events that no prediction reads; a storm of restarts has hundreds of them.
LEFT_OUT = {"name_registered", "name_freed", "start_failed", "restart_scheduled", "process_started"}


def record(lesson: Lesson) -> dict[str, Observation]:
    """Play a solved lesson; return what each experiment has recorded."""
    made = notebook(lesson, solution=True)["cells"]
    source = "\n\n".join("".join(cell["source"]) for cell in made if cell["cell_type"] == "code")
    with contextlib.redirect_stdout(io.StringIO()):
        return dict(run_source(source, f"<{lesson.name}>")["q"]._context.memory.seen)


def plain_event(event: Event) -> dict[str, Any]:
    """Return an event as plain data, without the traceback that no prediction reads."""
    detail = {name: value for name, value in event.detail.items() if name != "traceback"}
    return replace(event, detail=detail).as_dict()


def read(lesson: Lesson) -> dict[str, Observation]:
    """Return the stored record of each experiment of a lesson."""
    path = FOLDER / f"{lesson.name}.json"
    stored = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}
    return {
        about: Observation(
            tuple(map(Event.from_dict, seen["events"])), calls=tuple(map(Operation.from_dict, seen["calls"]))
        )
        for about, seen in stored.items()
    }


def main() -> None:
    for lesson in find_lessons(LESSONS):
        if not any(isinstance(question, Prediction) for question in lesson.questions().values()):
            continue
        if seen := record(lesson):
            plain = {
                about: {
                    "events": [plain_event(event) for event in one.events if event.kind not in LEFT_OUT],
                    "calls": [call.as_dict() for call in one.calls],
                }
                for about, one in seen.items()
            }
            text = json.dumps(plain, indent=1, sort_keys=True, default=str)
            (FOLDER / f"{lesson.name}.json").write_text(
                text.replace(f"{LESSONS.parent}/", "") + "\n", encoding="utf-8"
            )


if __name__ == "__main__":
    main()
