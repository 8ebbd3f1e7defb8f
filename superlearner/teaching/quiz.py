"""Ten failures to predict, before the course and after it: with other names and numbers, so that nobody learns them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from superlearner.teaching.check import Recall
from superlearner.teaching.grading.comparable import short
from superlearner.teaching.progress import Entry, Progress
from superlearner.teaching.ui.choices import SURE, arranged, choice_buttons, paged, stacked
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.views.display import exportable

#: The choice of whoever has no idea. It is no mistake, and tells more than a guess.
UNKNOWN = {"unknown": "I do not know."}


def ten(*, after: bool = False) -> tuple[Recall, ...]:
    """Return the ten questions, before the course or after it."""
    if after:
        place, wares, ware, buyer = "bakery", "cakes", "cake", "courier"
        one, two, three = "menu", "kitchen", "waiter"
        sold, newer, limit, seconds, lease, silent = 9, 3, 5, 20, 4, 15
        nodes, frozen, joining = "five", "Three", "A sixth"
    else:
        place, wares, ware, buyer = "hall", "seats", "ticket", "visitor"
        one, two, three = "visitors", "seats", "till"
        sold, newer, limit, seconds, lease, silent = 5, 2, 3, 5, 3, 10
        nodes, frozen, joining = "three", "Two", "A fourth"
    return (
        Recall(
            "killed",
            f"A {place} has sold {sold} {wares}. Its process is killed; its supervisor lives. "
            "How many has it sold now?",
            {"kept": f"{sold}", "zero": "0", "none": "It does not answer."},
            "zero",
            "A restart begins with init.",
        ),
        Recall(
            "linked",
            f"The process of a {buyer} is linked to that of the {place}. "
            f"The {buyer}'s finishes its work and ends as planned. The {place}'s",
            {"dies": "ends, too.", "goes_on": "goes on.", "again": "is started again."},
            "goes_on",
            "Only ends that were not planned travel along a link.",
        ),
        Recall(
            "rest",
            f"Under rest_for_one stand {one}, {two} and {three}, in this order. {two.capitalize()} dies. "
            "Who is started anew?",
            {"one": f"The {two}.", "two": f"The {two} and the {three}.", "three": "All three."},
            "two",
            "The dead one, and those after it.",
        ),
        Recall(
            "limit",
            f"{limit} restarts within {seconds} seconds are allowed. A child crashes once more than that. "
            "Its sibling is well. Their supervisor",
            {
                "again": "starts the child again.",
                "without": "leaves it dead, and the sibling works on.",
                "ends": "stops the sibling, too, and ends.",
            },
            "ends",
            "Then the level above decides.",
        ),
        Recall(
            "checkpoint",
            f"A checkpoint was taken at {sold - newer} sales. {newer} more are confirmed to their buyers. "
            "The OS process is killed. How many sales are known?",
            {"all": f"{sold}", "saved": f"{sold - newer}", "none": "0"},
            "saved",
            "Confirmed is not stored, unless you have asked for that.",
        ),
        Recall(
            "lost",
            f"You buy a {ware}. The connection breaks before the answer comes. The {ware} is",
            {"not": "not sold.", "sold": "sold.", "either": "one of the two, and you cannot tell."},
            "either",
            "So send the order again, with the same number.",
        ),
        Recall(
            "cast",
            f"The process {three} was restarted. You cast a message to its old pid.",
            {
                "error": "You get an error.",
                "arrives": "The new process gets it.",
                "nothing": "Nothing, and nobody tells you.",
            },
            "nothing",
            "Address the name.",
        ),
        Recall(
            "joins",
            f"{joining}, empty node joins {nodes} full ones. Within a minute",
            {"share": "it gets its share.", "nothing": "nothing moves.", "anew": "everything is dealt anew."},
            "nothing",
            "A place is chosen at the start.",
        ),
        Recall(
            "frozen",
            f"A node may be silent for {lease} s. It freezes for {silent} s, and wakes up. "
            f"The {place} that it had",
            {
                "sells": "sells on.",
                "shares": "shares the work with its successor.",
                "stops": "may not sell any more.",
            },
            "stops",
            "Its right to answer has run out, on both sides.",
        ),
        Recall(
            "majority",
            f"{frozen} of {nodes} nodes freeze for a long time. The rest is well, and has copies of everything. "
            f"What ran on the frozen ones",
            {
                "starts": "starts on the rest.",
                "rests": "stays down, and the rest goes on with its own.",
                "all": "stays down, and the rest stops, too.",
            },
            "rests",
            "The rest is no majority.",
        ),
    )


class Quiz:
    """The ten questions, to be clicked or typed. Before the course nothing is said about the answers.

    >>> quiz = Quiz()                                                           # doctest: +SKIP
    >>> quiz.answer("killed", "zero", sure="guess")                             # doctest: +SKIP
    """

    def __init__(self, *, after: bool = False, progress: Progress | None = None) -> None:
        self._after, self._progress = after, progress or Progress()
        self._questions = {question.id: question for question in ten(after=after)}

    def answer(self, about: str, choice: str, sure: str | None = None) -> str:
        """Note an answer; the last one counts. Return what is said to it."""
        question = self._questions.get(about)
        if question is None:
            return _not_one_of(about, self._questions)
        if choice not in (known := [*question.choices, *UNKNOWN]):
            return _not_one_of(choice, known)
        if sure is not None and sure not in SURE:
            return _not_one_of(sure, SURE)
        right = choice == question.right
        entry = Entry("passed" if right else "wrong", tries=1, sure=sure, mistake=None if right else choice)
        self._progress.note(self._round, about, entry)
        if not self._after:
            answered = len(self._progress.entries(self._round))
            return f"Noted. {answered} of {len(self._questions)} questions are answered."
        return f"{'Right.' if right else f'No: {question.choices[question.right]}'} {question.why}"

    def gains(self) -> Iterator[tuple[str, str, str]]:
        """Yield each question with its outcomes before and after the course."""
        before, after = (self._progress.entries(name) for name in ROUNDS)
        for id, question in self._questions.items():
            yield question.question, before.get(id, Entry()).outcome, after.get(id, Entry()).outcome

    def result(self) -> Shown:
        """Show the gain for each question that was answered after the course; the others would be given away."""
        gains = [gain for gain in self.gains() if gain[2] != "not tried"]
        if not gains:
            return show_note(_TITLE, "Answer them again after the course, with Quiz(after=True).")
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
        widget = paged([self._widget(question) for question in self._questions.values()])
        shown = {"text/plain": repr(self)}
        return shown if widget is None else exportable(widget._repr_mimebundle_() | shown)

    def _widget(self, question: Recall) -> Any:
        given: dict[str, str | None] = {"choice": None, "sure": None}

        def note(**new: str) -> str:
            given.update(new)
            if given["choice"] is None:
                return "Choose an answer first."
            said = self.answer(question.id, given["choice"], given["sure"])
            return said if "choice" in new else "Noted."

        choices = choice_buttons(
            question.question, self._choices(question), None, lambda key: note(choice=key)
        )
        return stacked(
            [choices, choice_buttons("How sure?", SURE, None, lambda key: note(sure=key), wide=False)]
        )


def _not_one_of(word: object, known: Iterable[str]) -> str:
    return f"Nothing was noted: {short(word)} is not one of: {', '.join(known)}."


_TITLE = "The ten failures"
#: Under which names the answers are kept in the progress file.
ROUNDS = ("quiz before the course", "quiz after the course")
