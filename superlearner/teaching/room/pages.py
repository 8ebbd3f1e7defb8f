"""The two pages of the live view, as data: the votes on a prediction, and the steps of a lesson."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from html import escape

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Exercise, Prediction
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.withheld_choices import usual_result
from superlearner.teaching.room import tally
from superlearner.teaching.room.tally import Step, Student
from superlearner.teaching.site.outline import outline
from superlearner.teaching.ui.choices import arranged, letter
from superlearner.views.charts.plot import Plot, Series
from superlearner.views.text import numbers as fmt


@immutable
class Page:
    """A table and its chart. It is sent to a projector, so it holds no name or answer that was not asked for."""

    heading: str
    header: tuple[str, ...]
    #: Each row's label on the chart, its text and its counts.
    rows: tuple[tuple[str, ...], ...]
    plot: Plot
    notes: tuple[str, ...]
    #: The index of the row to emphasise.
    marked: int | None = None

    def text(self) -> str:
        """Return the page without its chart, as text."""
        return "\n".join((self.heading, fmt.table(self.header, self.rows), *self.notes))

    def html(self) -> str:
        """Return the table as HTML."""
        header = "".join(f"<th scope=col>{escape(name)}</th>" for name in self.header)
        rows = "".join(
            f"<tr{' class=sl-marked' * (index == self.marked)}><th scope=row>{escape(label)}</th>"
            f"{''.join(f'<td>{escape(cell)}</td>' for cell in cells)}</tr>"
            for index, (label, *cells) in enumerate(self.rows)
        )
        return f"<table><caption>{escape(self.heading)}</caption><tr>{header}</tr>{rows}</table>"


@dataclass
class Poll:
    """The votes on one prediction, and what the teacher has done with them."""

    lesson: str
    prediction: Prediction
    #: None if this copy of the lesson has no answers.
    right: str | None
    is_revealed: bool = False
    #: The counts of the earlier rounds.
    frozen: list[dict[str, int]] = field(default_factory=list)
    #: The counts that `page` has returned last.
    shown: dict[str, int] = field(default_factory=dict)
    #: Each student's newest choice and its time: as `page` has seen them last, and when this round began.
    _choices: dict[str, tuple[float, str] | None] = field(default_factory=dict)
    _earlier_choices: dict[str, tuple[float, str] | None] = field(default_factory=dict)

    @property
    def can_freeze(self) -> bool:
        """Whether there are votes, and they differ from the previous round's."""
        return any(self.shown.values()) and self.frozen[-1:] != [self.shown]

    def freeze(self) -> None:
        """Keep the bars as they are shown, and begin another round without the answer."""
        if self.can_freeze:
            self.frozen.append(self.shown)
            self._earlier_choices = self._choices
            self.is_revealed = False

    def page(self, students: Sequence[Student]) -> Page:
        """Count the votes, and return them beside those of the earlier rounds."""
        self.shown = tally.votes(students, self.lesson, self.prediction, self.right)
        self._choices = {one.name: one.choices.get((self.lesson, self.prediction.id)) for one in students}
        rounds = [*self.frozen, self.shown]
        titles = [f"Vote {number}" for number in range(1, len(rounds) + 1)] if self.frozen else ["Votes"]
        revealed = self.right if self.is_revealed else None
        choices = arranged(self.prediction.question, self.prediction.choices)  # as on the learners' cards
        rows = tuple(
            (
                letter(index) + (" ✓" if key == revealed else ""),
                text + (" (the right answer)" if key == revealed else ""),
                *(str(counts[key]) for counts in rounds),
            )
            for index, (key, text) in enumerate(choices.items())
        )
        labels = [row[0] for row in rows]
        series = [
            Series(title if self.frozen else "", labels, [counts[key] for key in choices], "bars")
            for title, counts in zip(titles, rounds, strict=True)
        ]
        return Page(
            self.prediction.question,
            ("", "Choice", *titles),
            rows,
            Plot("", series, y_label="votes", x_scale="category"),
            tuple(self._notes(students)),
            marked=list(choices).index(revealed) if revealed in choices else None,
        )

    def _notes(self, students: Sequence[Student]) -> Iterator[str]:
        everyone = fmt.count(len(students), "learner")
        if self.frozen:
            voters = [
                one
                for one in students
                if self._choices[one.name] != self._earlier_choices.get(one.name)
                and tally.newest_counts(one, self.lesson, self.prediction.id, self.right)
            ]
            yield f"Voted in this round: {len(voters)} of {everyone}."
            yield "The others count with their earlier choice, so those who keep it need not vote again."
        else:
            yield f"Voted: {sum(self.shown.values())} of {everyone}."
        if late := tally.have_run(students, self.lesson, self.prediction.id):
            yield f"{fmt.count(late, 'learner')} already ran the experiment, so only their earlier choice counts."
        if self.is_revealed and self.right is None:
            yield "Your copy of this lesson does not state the answer. Run the experiment to show it."


class LessonPages:
    """The pages of one lesson. Creating them runs its ``check.py``, and raises `InvalidLesson` if that fails."""

    def __init__(self, lesson: Lesson) -> None:
        self._name = lesson.name
        questions = lesson.questions()
        self._exercises = [one for one in questions.values() if isinstance(one, Exercise)]
        #: By prediction id.
        self.polls = {
            one.id: Poll(lesson.name, one, usual_result(lesson, one))
            for one in questions.values()
            if isinstance(one, Prediction)
        }
        self._steps = [
            Step(step["title"], tuple(questions[id] for id in step["required"]))
            for part in outline([lesson], simulated=False)["parts"]
            for notebook in part["notebooks"]
            if notebook["name"] == lesson.name
            for step in notebook["steps"]
            if step["required"]
        ]

    def steps(self, students: Sequence[Student], *, names: bool) -> Page:
        """Return how many students are at each step, and who needs help."""
        counts = Counter(tally.position(student, self._name, self._steps) for student in students)
        places = [
            ("–", "Not started", counts[None]),
            *((letter(index), step.title, counts[index]) for index, step in enumerate(self._steps)),
            ("✓", "Past the last step", counts[len(self._steps)]),
        ]
        bars = Series("", [label for label, _, _ in places], [count for _, _, count in places], "bars")
        return Page(
            "Where the class is",
            ("", "Step", "Learners"),
            tuple((label, title, str(count)) for label, title, count in places),
            Plot("", [bars], y_label="learners", x_scale="category"),
            tuple(self._stuck(students, names=names)),
        )

    def _stuck(self, students: Sequence[Student], *, names: bool) -> Iterator[str]:
        for exercise in self._exercises:
            if found := tally.stuck(students, self._name, exercise.id):
                what = f"failed “{exercise.title}” at least {tally.STUCK_AFTER} times"
                yield with_names(f"{fmt.count(len(found), 'learner')} {what}", found if names else ())


def with_names(clause: str, names: Sequence[str]) -> str:
    """End a sentence, with the names if there are any.

    >>> with_names("2 learners failed", ["ann", "bob"]), with_names("2 learners failed", [])
    ('2 learners failed: ann, bob.', '2 learners failed.')
    """
    return f"{clause}: {', '.join(names)}." if names else f"{clause}."
