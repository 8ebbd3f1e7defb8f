"""A goal of a drill, or of a protocol's live panel."""

import inspect
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec

Condition = Callable[[Any], object]


@immutable
class Goal:
    """Something for a learner to bring about in a panel. It never affects a verdict or a mark.

    Its texts may use ``**bold**``, ``*italics*`` and backticks.

    Examples
    --------
    >>> goal = Goal(
    ...     "Lose a replica",
    ...     "**Kill** alpha. Do the others still answer?",
    ...     "They do, because each has its own copy.",
    ...     reached=lambda run: "killed" in run.faults["alpha"],
    ... )
    """

    title: str
    #: What to bring about, and what to look for.
    task: str
    #: What happens, and why. It opens when the goal is reached.
    explanation: str
    #: A condition on the run. In a drill, it returns a sentence with what was measured, or None. A protocol's goal
    #: may have several, which must come true in this order.
    reached: Condition | Sequence[Condition]
    #: Runs another protocol for this goal: words that say how it differs, and a function that changes the network.
    variant: tuple[str, Callable[[Any], Any]] | None = None
    #: Which buttons to press, for a learner who asks.
    hint: str = ""

    def __post_init__(self) -> None:
        if not self.conditions:
            raise InvalidSpec(f"The goal {self.title!r} needs at least one condition in reached=.")
        for one in self.conditions:
            if not callable(one) or inspect.iscoroutinefunction(one) or inspect.isgeneratorfunction(one):
                raise InvalidSpec(
                    f"reached= takes a list of plain functions of the run, not {one!r:.60}; nothing was run."
                )
        match self.variant:
            case None:
                pass
            case (str(), change) if callable(change):
                pass
            case _:
                raise InvalidSpec(
                    f"variant= of the goal {self.title!r} takes a description and a function of the network, as in "
                    '("without its disk", forgetful).'
                )

    @property
    def conditions(self) -> tuple[Condition, ...]:
        """`reached`, as a tuple."""
        return tuple(self.reached) if isinstance(self.reached, Iterable) else (self.reached,)


def as_goals(given: Any) -> tuple[Goal, ...]:
    """Return the value of a ``goals`` option."""
    goals = tuple(given) if isinstance(given, Iterable) else (given,)
    for one in goals:
        if not isinstance(one, Goal):
            raise InvalidSpec(f"goals= takes a list of Goal, not {one!r:.60}; nothing was run.")
    return goals
