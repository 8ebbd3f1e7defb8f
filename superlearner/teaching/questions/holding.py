"""An experiment waits for its prediction, so that one Shift+Enter too many does not give its answer away."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.learner.progress import Entry
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.choices import stacked
from superlearner.teaching.ui.feedback import Shown, show, show_note
from superlearner.teaching.ui.held_card import held_card, stop_asking
from superlearner.teaching.ui.replay import replace_widget
from superlearner.views.display import is_batch_run, kernel_shell

#: The lesson and id of each experiment that this kernel runs without a prediction.
_released: set[tuple[str, str]] = set()
#: The cards that ask for a prediction, by its lesson and id.
_cards: dict[tuple[str, str], list[Any]] = {}


class PredictionNeeded(Exception):
    """An experiment was held. Later cells of "Run All" do not run. The JupyterLab extension knows this name."""

    def _render_traceback_(self) -> list[str]:
        return [str(self)]


def hold(context: LessonContext, prediction: Prediction, ask: Callable[[], Shown]) -> None:
    """Raise `PredictionNeeded` if a person is about to see an answer that they have not predicted.

    `ask` returns the question, which is shown here unless it was the last one asked.
    """
    if not _must_wait(context, prediction):
        return
    question = None if context.memory.last == prediction.id else ask()
    note = show_note("Predict first", "Choose your prediction above, then run this cell again.")
    run_one = partial(_release, context, prediction.id)
    run_all = partial(_release, context, *context.questions)
    parts: list[Any] = [held_card(note.html, run_one, run_all)]
    if parts[0] is not None:
        _cards.setdefault((context.lesson.name, prediction.id), []).append(parts[0])
    if question is not None:
        note = Shown(f"{question.text}\n{note.text}", question.html + note.html)
        parts.insert(0, question.widget)
    show(replace(note, widget=replace_widget(f"held {prediction.id}", stacked(parts))))
    raise PredictionNeeded("This experiment did not run, because you had not predicted its result.")


def predicted(context: LessonContext, prediction: Prediction) -> None:
    """Update the cards that have asked for this prediction."""
    for box in _cards.pop((context.lesson.name, prediction.id), ()):
        stop_asking(box, show_note("Ready", "You have made your prediction. Run this cell again.").html)


def _must_wait(context: LessonContext, prediction: Prediction) -> bool:
    if kernel_shell() is None or is_batch_run():
        return False
    if prediction.needs_real and not context.real:  # it shows no answer here
        return False
    if prediction.id in context.memory.predicted or (context.lesson.name, prediction.id) in _released:
        return False
    entry = context.entries().get(prediction.id, Entry())
    # The earliest releases did not record a first try.
    return entry.first is None and entry.outcome == "not tried"


def _release(context: LessonContext, *ids: str) -> None:
    _released.update((context.lesson.name, id) for id in ids)
