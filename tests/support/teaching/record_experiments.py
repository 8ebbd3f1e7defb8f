"""The records of the lessons' experiments, for the tests that replay them.

``python -m tests.support.teaching.refresh LESSON --experiments`` renews a lesson's.
"""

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
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.notebook import notebook
from tests.support.plugins.nbval_plugin import private_cluster

FOLDER = Path(__file__).parents[2] / "teaching" / "recorded"
LESSONS = Path(__file__).parents[3] / "lessons"
#: Events that no prediction reads; a storm of restarts has hundreds of them.
LEFT_OUT = {"name_registered", "name_freed", "start_failed", "restart_scheduled", "process_started"}


def play(lesson: Lesson) -> dict[str, Observation]:
    """Play a solved lesson; return what each experiment has recorded."""
    made = notebook(lesson, solution=True)["cells"]
    source = "\n\n".join("".join(cell["source"]) for cell in made if cell["cell_type"] == "code")
    with private_cluster(), contextlib.redirect_stdout(io.StringIO()):
        return dict(run_source(source, f"<{lesson.name}>")["q"]._context.memory.seen)


def plain_event(event: Event) -> dict[str, Any]:
    """Return an event as plain data, without the traceback that no prediction reads."""
    detail = {name: value for name, value in event.detail.items() if name != "traceback"}
    return replace(event, detail=detail).as_dict()


def file_of(lesson: Lesson) -> Path:
    return FOLDER / f"{lesson.name}.json"


def read(lesson: Lesson) -> dict[str, Observation]:
    """Return the stored record of each experiment of a lesson."""
    path = file_of(lesson)
    stored = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}
    return {
        about: Observation(
            tuple(map(Event.from_dict, seen["events"])), calls=tuple(map(Operation.from_dict, seen["calls"]))
        )
        for about, seen in stored.items()
    }


def is_outdated(lesson: Lesson) -> bool:
    """Return whether a lesson has records, and they do not match its predictions."""
    predictions = {id for id, one in lesson.questions().items() if isinstance(one, Prediction)}
    return file_of(lesson).exists() and read(lesson).keys() != predictions


def record(lesson: Lesson) -> str:
    """Play a solved lesson; return the content of its file."""
    plain = {
        about: {
            "events": [plain_event(event) for event in one.events if event.kind not in LEFT_OUT],
            "calls": [call.as_dict() for call in one.calls],
        }
        for about, one in play(lesson).items()
    }
    text = json.dumps(plain, indent=1, sort_keys=True, default=str)
    return text.replace(f"{LESSONS.parent}/", "") + "\n"
