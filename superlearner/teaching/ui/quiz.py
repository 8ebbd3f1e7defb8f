"""Failures to predict before each part of the course, and new situations that test the same ideas after it."""

from collections.abc import Iterable, Iterator
from typing import Any

from superlearner.errors import InvalidSpec
from superlearner.teaching.definition.check import Recall
from superlearner.teaching.definition.quiz_questions import ROUNDS, quiz_questions
from superlearner.teaching.grading.comparable import short
from superlearner.teaching.learner.progress import Entry, Progress
from superlearner.teaching.ui.choices import (
    SURE,
    arranged,
    confidence,
    feedback_on,
    paged,
    radio_group,
    stacked,
)
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.views.display import exportable

#: An honest answer, which tells an instructor more than a guess.
UNKNOWN = {"unknown": "I do not know."}


class Quiz:
    """The questions about one part of the course, to be clicked or typed. Before that part, answers get no feedback.

    >>> quiz = Quiz()                                                           # doctest: +SKIP
    >>> quiz.answer("killed", "zero", sure="guess")                             # doctest: +SKIP
    """

    def __init__(self, *, after: bool = False, part: int = 1, progress: Progress | None = None) -> None:
        if part not in (1, 2, 3):
            raise InvalidSpec(f"part={part!r} must be 1, 2 or 3.")
        self._after = after
        self._progress = progress or Progress()
        self._questions = {question.id: question for question in quiz_questions(after=after, part=part)}

    def answer(self, about: str, choice: str, sure: str | None = None) -> str:
        """Record an answer, replacing any earlier one; return the feedback."""
        question = self._questions.get(about)
        if question is None:
            return _not_one_of(about, self._questions)
        known = [*question.choices, *UNKNOWN]
        if choice not in known:
            return _not_one_of(choice, known)
        if sure is not None and sure not in SURE:
            return _not_one_of(sure, SURE)
        right = choice == question.right
        entry = Entry("passed" if right else "wrong", tries=1, sure=sure, mistake=None if right else choice)
        self._progress.note(self._round, about, entry)
        return self._feedback(question, choice)

    def _feedback(self, question: Recall, choice: str) -> str:
        if self._after:
            return feedback_on(question, choice)
        answered = len(self._progress.entries(self._round).keys() & self._questions)
        return f"Saved. You have answered {answered} of {len(self._questions)} questions."

    def gains(self) -> Iterator[tuple[str, str, str]]:
        """Yield each question of the whole course with its outcomes before and after."""
        before, after = (self._progress.entries(name) for name in ROUNDS)
        for one in quiz_questions(after=self._after):
            yield one.question, before.get(one.id, Entry()).outcome, after.get(one.id, Entry()).outcome

    def result(self) -> Shown:
        """Show the gain for each question that was answered after the course; the others would be given away."""
        gains = [gain for gain in self.gains() if gain[2] != "not tried"]
        if not gains:
            return show_note(_TITLE, "Take the final quiz after the course, with Quiz(after=True).")
        right = [sum(gain[place] == "passed" for gain in gains) for place in (1, 2)]
        items = [f"{before} → {after}: {question}" for question, before, after in gains]
        return show_note(
            _TITLE,
            f"Right: {right[0]} before the course, {right[1]} after it, of {len(gains)} answered.",
            items=items,
        )

    @property
    def _round(self) -> str:
        return ROUNDS[self._after]

    def _choices(self, question: Recall) -> dict[str, str]:
        return arranged(question.question, question.choices) | UNKNOWN

    def __repr__(self) -> str:
        lines = []
        for question in self._questions.values():
            typed = f'quiz.answer("{question.id}", ...) with one of these words:'
            items = [f'"{key}": {text}' for key, text in self._choices(question).items()]
            lines.append(show_note(question.question, typed, items=items).text)
        return "\n".join(lines)

    def _repr_mimebundle_(self, **_: Any) -> dict[str, Any]:
        entries = self._progress.entries(self._round)
        pages = [self._widget(question) for question in self._questions.values()]
        last_answered = max((page for page, id in enumerate(self._questions) if id in entries), default=0)
        widget = paged(pages, last_answered)
        shown = {"text/plain": repr(self)}
        return shown if widget is None else exportable(widget._repr_mimebundle_() | shown)

    def _widget(self, question: Recall) -> Any:
        saved = self._progress.entry(self._round, question.id)
        chosen = question.right if saved.outcome == "passed" else saved.mistake
        if chosen not in self._choices(question):  # the question may have changed since
            chosen = None
        given = {"choice": chosen, "sure": saved.sure if saved.sure in SURE else None}

        def note(**new: str) -> str:
            given.update(new)
            if given["choice"] is None:
                return "Choose an answer first."
            feedback = self.answer(question.id, given["choice"], given["sure"])
            return feedback if "choice" in new else "Saved."

        choices = radio_group(
            question.question,
            self._choices(question),
            chosen,
            lambda key: note(choice=key),
            label="Quiz",
            said="" if chosen is None else self._feedback(question, chosen),
            right=question.right if self._after else None,
        )
        return stacked([choices, confidence(given["sure"], lambda key: note(sure=key))])


def _not_one_of(word: object, known: Iterable[str]) -> str:
    return f"Nothing was saved: {short(word)} is not one of: {', '.join(known)}."


_TITLE = "The quiz"
