"""What the author of a drill writes."""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec
from superlearner.teaching.definition.goal import Goal, as_goals
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.drill.run import Run

DRILL_FILE = "drill.py"
#: A step of a solution: the label of a button, a choice and its value, or seconds to wait.
Move = str | tuple[str, str] | float


@immutable
class Lane:
    """Customers of one kind. They arrive by the clock, whether or not the earlier ones were served."""

    label: str
    #: ``await send(run, order)`` returns the reply. `order` is unique, so it can be a request id. Without it,
    #: the lane has only the dots of `Run.record`.
    send: Callable[[Run, str], Awaitable[Any]] | None = None
    #: Customers per second.
    rate: float | Callable[[Run], float] = 2
    #: ``problem(reply, earlier)`` names what is wrong with a reply, in a word or two, or returns None. `earlier`
    #: has the lane's previous replies.
    problem: Callable[[Any, list[Any]], str | None] = lambda _reply, _earlier: None
    #: While this many wait, further customers go home.
    queue: int = 40
    #: The sandbox in front of which the stage shows them waiting.
    at: str = "shop"


@immutable
class Button:
    """An action. Until it has returned, no other button can be pressed."""

    label: str
    #: ``await do(run)`` may return a sentence that says what it did.
    do: Callable[[Run], Awaitable[str | None]]
    #: Whether it can be pressed.
    when: Callable[[Run], object] = lambda _run: True


@immutable
class Choice:
    """A setting, which lanes and buttons read from `Run.choices`. It begins with its first option."""

    label: str
    options: Sequence[str]


@immutable
class Steps:
    """A row that shows how far a procedure has come."""

    names: Sequence[str]
    #: The index of the next step; the earlier ones are done.
    next: Callable[[Run], int]


@immutable
class Drill:
    """A shop, its customers, the buttons that break it, and what the learner should bring about."""

    title: str
    #: Starts the sandboxes with `Run.start`. Unlike the other functions, it may block.
    open: Callable[[Run], object]
    lanes: Sequence[Lane]
    controls: Sequence[Button | Choice]
    #: They can be reached in any order. Progress keeps them by their titles.
    goals: Sequence[Goal] = ()
    #: For each goal, the moves that reach it after the previous one. `DrillPanel.play` makes them.
    solution: Sequence[Sequence[Move]] = ()
    #: The exercise whose solution is `Run.code`.
    of: str | None = None
    #: What the shop consists of, for a learner who has not opened it yet.
    about: str = ""
    #: The height of a customer's dot: its lane, its wait, or its reply if that is a number.
    #: A function returns plots of its own, which take the place of the dots and the stage.
    chart: Literal["lane", "wait", "reply"] | Callable[[Run], Sequence[Any]] = "wait"
    #: Returns a second, flat `Plot`.
    beside: Callable[[Run], Any] | None = None
    #: A row of steps above the stage, or a function that returns a line of measurements.
    strip: Steps | Callable[[Run], str] | None = None
    #: Runs for as long as the shop is open, for example to audit its books.
    background: Callable[[Run], Coroutine[Any, Any, None]] | None = None
    #: The layers of the stage, and also ``"nodes"`` for the empty nodes and ``"values"`` for the processes' states.
    layers: Sequence[str] = ()

    def __post_init__(self) -> None:
        if not callable(self.chart) and self.chart not in {"lane", "wait", "reply"}:
            raise InvalidSpec(f"chart={self.chart!r} is not valid: choose lane, wait or reply.")
        for names in (
            [lane.label for lane in self.lanes],
            [control.label for control in self.controls],
            [goal.title for goal in as_goals(self.goals)],
        ):
            if twice := [name for name in names if names.count(name) > 1]:
                raise InvalidSpec(f"The drill has {twice[0]!r} twice. Rename one of them.")
        for goal in self.goals:
            if goal.variant is not None or len(goal.conditions) > 1:
                raise InvalidSpec(f"The goal {goal.title!r} of a drill takes one condition, and no variant.")
        self._check_solution()

    def _check_solution(self) -> None:
        if len(self.solution) != len(self.goals):
            raise InvalidSpec(f"solution= needs a list of moves for each of the {len(self.goals)} goals.")
        possible: list[Move] = [one.label for one in self.controls if isinstance(one, Button)]
        for choice in self.controls:
            if isinstance(choice, Choice):
                possible += [(choice.label, option) for option in choice.options]
        for moves in self.solution:
            for move in moves:
                if move not in possible and not isinstance(move, int | float):
                    raise InvalidSpec(f"solution= has the move {move!r}. Use seconds, or one of {possible}.")


def sold_twice(reply: Any, earlier: list[Any]) -> str | None:
    """Find the `Lane.problem` of a hall whose replies are seats.

    >>> sold_twice("seat 2", ["seat 1"]), sold_twice("seat 1", ["seat 1"])
    (None, 'sold twice')
    """
    return "sold twice" if reply in earlier else None


def progress_key(goal: Goal) -> str:
    """Return the id under which the progress file keeps a goal that was reached."""
    return f"goal: {goal.title}"


def drill_of(lesson: Lesson) -> Drill | None:
    """Return a lesson's drill; None if it has none.

    Raises
    ------
    InvalidLesson
        If ``drill.py`` cannot be run, or does not define one; the message names the line.
    """
    if not (lesson.folder / DRILL_FILE).exists():
        return None
    drill = getattr(lesson.module(DRILL_FILE), "DRILL", None)
    if not isinstance(drill, Drill):
        raise InvalidLesson(f"{lesson.place(DRILL_FILE, 'DRILL')}: {DRILL_FILE} must define DRILL, a Drill.")
    return drill
