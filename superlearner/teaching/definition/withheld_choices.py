"""The usual result of a prediction's experiment, by which a notebook notices that the experiment was changed.

An assignment does not have it: whatever lets the notebook recognise the answer lets a student try each choice. Some
earlier assignments have a digest of it, which is still read.
"""

import hashlib
import json

from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import RECORDINGS


def usual_result(lesson: Lesson, prediction: Prediction) -> str | None:
    """Return the choice in which the unchanged experiment results; None if it is not stated, or withheld."""
    stated = lesson.usual_choice(prediction.id)  # packages of version 0.6 and earlier still have it
    if stated or lesson.has_solutions:
        return stated
    digests = json.loads((lesson.folder / RECORDINGS).read_bytes()).get("predictions", ())
    return next((one for one in prediction.choices if _digest(prediction.id, one) in digests), None)


def _digest(prediction: str, choice: str) -> str:
    return hashlib.sha256(f"{prediction} {choice}".encode()).hexdigest()
