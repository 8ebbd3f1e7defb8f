"""The cells of a lesson, and their verdicts."""

import re

from superlearner import examples
from superlearner.teaching.definition.check import Exercise, Prediction
from superlearner.teaching.definition.notebook import notebook

#: The module and lesson of each example, as the table in `examples` has them.
STAGES = re.findall(r"^``(\w+)`` +(\d+)", examples.__doc__, re.MULTILINE)


def refresh_advice(lesson: str) -> str:
    """Return the message of a test that fails because a lesson has changed."""
    return f"If the lesson has changed, run `python -m tests.support.teaching.refresh {lesson}`."


def cells_of(lesson, *, solution: bool) -> list[str]:
    made = notebook(lesson, solution=solution)
    return ["".join(cell["source"]) for cell in made["cells"] if cell["cell_type"] == "code"]


def verdicts(played: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the question and outcome of each verdict in a lesson, in order."""
    asked = re.compile(r"""^(?:q\.check|with q\.experiment)\("(\w+)\"""", re.MULTILINE)
    predicted = {"as predicted": "passed", "not as predicted": "wrong", "not judged": "not tried"}
    return [
        (about[1], predicted.get(said[1], said[1]))
        for source, text in played
        if (about := asked.search(source)) and (said := re.search(r"^\[([\w ]+)\]", text, re.MULTILINE))
    ]


def replay_view(shown) -> dict:
    """Return the view of a verdict's replay, which may be folded."""
    widget = shown.widget
    while hasattr(widget, "children"):
        widget = widget.children[-1]
    return widget.view


def to_try(lesson) -> list[str]:
    """Return the questions that require running code."""
    return [id for id, question in lesson.questions().items() if isinstance(question, Exercise | Prediction)]


def untouched_verdicts(lesson) -> list[tuple[str, str]]:
    """Return the verdicts of a notebook that is run as it comes: only a starter that runs is judged."""
    runs = {id for id, question in lesson.questions().items() if getattr(question, "starter_mistake", None)}
    return [(id, "wrong" if id in runs else "not tried") for id in to_try(lesson)]
