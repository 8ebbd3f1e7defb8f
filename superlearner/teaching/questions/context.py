"""What all parts of `q` share: the lesson, its cluster, and what the learner has done so far."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.check import Exercise, Preview, Puzzle, Question
from superlearner.teaching.definition.course import short_name
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.grading.attack_moves import refuse_in_attack
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.learner.progress import Entry, Progress
from superlearner.teaching.learner.this_notebook import last_own_name, notebook_path, own_name, own_sandbox
from superlearner.teaching.ui.experiment import Experiment


class NoQuestion(SuperlearnerError, LookupError):
    """The lesson has no exercise or prediction of that id."""

    code = "no_question"
    advice = "Use the id that the lesson's cell passes to q.check or q.predict."


class LessonContext:
    """One lesson in one kernel."""

    def __init__(self, lesson: Lesson, progress: Progress, cluster: Any) -> None:
        self.lesson = lesson
        self.progress = progress
        self.cluster = cluster
        self.questions = lesson.questions()
        self.memory = NOTEBOOK.memory(lesson)
        #: The prefix of this lesson's sandbox ids, in any notebook.
        self.stem = f"lesson-{short_name(lesson.name)}"
        #: The most recent experiment, which must know when a sandbox is replaced.
        self.experiment: Experiment | None = None
        #: The exercise and the solution of each network from `Questions.network`.
        self.networks: WeakKeyDictionary[Any, tuple[Exercise, Any]] = WeakKeyDictionary()
        #: For each exercise, the run that failed in its last check, if that can be previewed.
        self.failed_runs: dict[str, tuple[Preview, ...]] = {}
        for question in self.questions.values():
            NOTEBOOK.words.update(() if isinstance(question, Exercise | Puzzle) else question.choices)
        self._carry_predictions_over()

    def _carry_predictions_over(self) -> None:
        """If the notebook was last run under another path, save its predictions under this one."""
        path = notebook_path()
        former = last_own_name(path) if path else None
        if former is None or former == own_name():
            return
        with suppress(OSError):  # a check reports the error
            own = self.progress.predictions(self.lesson.name, own_name())
            for about, saved in self.progress.predictions(self.lesson.name, former).items():
                # A later choice was made under this path, but the notebook has not been saved since.
                if _chosen_at(saved) >= _chosen_at(own.get(about, {})):
                    self.save_prediction(about, **saved)

    @property
    def sandbox(self) -> str:
        """The id of the notebook's main sandbox."""
        return own_sandbox(self.stem)

    def sandbox_for(self, question: Question) -> str:
        """Return the id of the main sandbox in a question's run. Each exercise has its own."""
        if isinstance(question, Exercise):
            return f"{self.sandbox.replace('lesson', 'check')}-{question.id}"
        return self.sandbox

    @property
    def real(self) -> bool:
        """Whether the lesson's cluster consists of real processes."""
        return bool(getattr(self.cluster, "real", True))

    def connect(self) -> Any:
        """Return the lesson's cluster, connecting to the local one if none was given."""
        refuse_in_attack("q")
        if self.cluster is None:
            import superlearner

            self.cluster = superlearner.connect()
        return self.cluster

    def question(self, about: str) -> Question:
        """Return a question by its id."""
        if about not in self.questions:
            raise NoQuestion(
                f"{self.lesson.name} has no question {about!r}; there are: {', '.join(self.questions)}."
            )
        return self.questions[about]

    def resolve(self, about: str | None) -> str:
        """Return the given question id, or the id of the most recent question."""
        chosen = about or self.memory.last
        if chosen is None:
            raise NoQuestion(f"Say which one: {', '.join(self.questions)}.")
        return chosen

    def entries(self) -> Mapping[str, Entry]:
        """Return this lesson's saved progress."""
        try:
            return self.progress.entries(self.lesson.name)
        except OSError:
            return {}  # a check reports the error

    def save(self, update: Callable[..., object], *arguments: Any, **fields: Any) -> str:
        """Call a method of `progress` for this lesson; return a message for the learner if that fails."""
        try:
            update(self.lesson.name, *arguments, **fields)
        except OSError as error:
            return f"(Your progress could not be saved: {error}.)"
        return ""

    def save_prediction(self, about: str, **fields: Any) -> None:
        """Save a prediction, so that it survives a kernel restart."""
        self.save(self.progress.predicted, own_name(), about, **fields)


def _chosen_at(prediction: Mapping[str, Any]) -> float:
    at = prediction.get("at")
    return at if isinstance(at, float) else 0.0
