"""What is measured while a drill's shop is open. All times are seconds since it opened."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from math import inf
from typing import Any

#: The problem of a customer whose request has raised, and of one who found the queue full.
ERROR = "error"
WENT_HOME = "went home"


@dataclass
class Customer:
    """One request."""

    #: The label of its `Lane`.
    lane: str
    came: float
    #: The value of each `Choice` when the customer came.
    choices: Mapping[str, str]
    #: None while the customer waits.
    left: float | None = None
    #: The reply, or the exception.
    reply: Any = None
    #: Empty, ``"error"``, ``"went home"``, or the words of `Lane.problem`.
    problem: str = ""

    @property
    def wait(self) -> float:
        """Seconds until the customer left; infinite while they still wait."""
        return inf if self.left is None else self.left - self.came


@dataclass
class Press:
    """One press of a `Button`."""

    label: str
    at: float
    #: The value of each `Choice` at the time.
    choices: Mapping[str, str]
    #: What its action has noted for the goals, with `Run.note`.
    facts: dict[str, Any] = field(default_factory=dict)
    #: When its action returned.
    ended: float = inf
    #: When the next button was pressed. What happens after that may have another cause.
    until: float = inf
