"""Multiple-choice questions with immediate feedback: on earlier lessons, and on charts."""

import time
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner.teaching.definition.check import ChartQuestion, Recall
from superlearner.teaching.grading.comparable import short
from superlearner.teaching.questions import sandboxes
from superlearner.teaching.questions.context import LessonContext, NoQuestion
from superlearner.teaching.ui.choices import arranged, card, feedback_on, radio_group, stacked
from superlearner.teaching.ui.feedback import Shown, show_note, show_question


def recall(context: LessonContext, about: str | None = None, choice: Any = ...) -> Shown:
    """See `Questions.recall`."""
    asked = [
        question
        for question in context.questions.values()
        if isinstance(question, Recall) and about in (None, question.id)
    ]
    if not asked:
        raise NoQuestion(f"{context.lesson.name} has no question {about!r} to recall.")
    if isinstance(choice, str) and choice in asked[0].choices:
        return show_note(asked[0].question, _answer(context, asked[0], choice))
    shown = [_show(context, "recall", one, choice, "From memory") for one in asked]
    widgets = [one.widget for one in shown]
    if about is None:
        if others := sandboxes.leftovers_notice(context):
            shown.append(others)
            widgets.append(others.widget)
        with suppress(ImportError):
            from superlearner.teaching.ui.reset_button import ResetButton

            widgets.append(ResetButton(context.lesson))
    text = "\n".join(one.text for one in shown)
    return Shown(text, "".join(one.html for one in shown), widget=stacked(widgets), stamp=shown[0].stamp)


def ask(context: LessonContext, about: str, choice: Any = ...) -> Shown:
    """See `Questions.ask`."""
    question = context.question(about)
    if not isinstance(question, ChartQuestion):
        raise NoQuestion(f"{about!r} is not a question about a chart: use q.check({about!r}, ...).")
    if isinstance(choice, str) and choice in question.choices:
        return show_note(question.question, _answer(context, question, choice))
    return _show(context, "ask", question, choice, "From the chart")


def _show(
    context: LessonContext, verb: str, question: Recall | ChartQuestion, choice: Any, label: str
) -> Shown:
    refused = invalid_choice(choice)
    answer = partial(_answer, context, question)
    choices = arranged(question.question, question.choices)
    known = context.memory.predicted.get(question.id)
    chosen = known.key if known and not refused else None
    said = refused if chosen is None else feedback_on(question, chosen)
    options = radio_group(
        question.question, choices, chosen, answer, label=label, said=said, right=question.right
    )
    return show_question(verb, question, f"{refused} {label}:".strip(), card([options]))


def _answer(context: LessonContext, question: Recall | ChartQuestion, choice: str) -> str:
    # Kept like a prediction: for this notebook only, so that a fresh copy asks again.
    chosen = context.memory.choose(question.id, choice, time.time())
    context.save_prediction(question.id, key=chosen.key, at=chosen.at)
    if choice == question.right:
        context.save(context.progress.checked, question.id, "passed")
    else:
        context.save(context.progress.checked, question.id, "wrong", mistake=choice)
    return feedback_on(question, choice)


def invalid_choice(choice: Any) -> str:
    """Return the message for an invalid choice; empty if no choice was made."""
    return "" if choice is ... or choice is None else f"{short(choice)} is not one of the choices."
