"""Restart types, intensity and backoff, for both processes and sandboxes."""

from bisect import bisect_left
from typing import Any, Literal, assert_never

from superlearner._util.immutable import immutable

Restart = Literal["permanent", "transient", "temporary"]
#: The reasons for requested restarts: of a sandbox, of its OS process, and (a prefix) from a chosen checkpoint.
#: These are exit reasons, which applications see and may compare, so they cannot be reworded.
ASKED = "it was asked for"
RESTART = "restart"
RESTORED = "restored from checkpoint"


def was_requested(reason: Any) -> bool:
    """Return whether a restart was requested, not caused by a failure.

    >>> was_requested("restart"), was_requested("restored from checkpoint 3 of epoch 1"), was_requested("killed")
    (True, True, False)
    """
    return reason in (ASKED, RESTART) or (isinstance(reason, str) and reason.startswith(RESTORED))


def is_normal(reason: Any) -> bool:
    """Return whether an exit reason is ``"normal"``, ``"shutdown"`` or ``("shutdown", detail)``.

    >>> is_normal("normal"), is_normal(("shutdown", "scaled down")), is_normal("killed")
    (True, True, False)
    """
    match reason:
        case str():
            return reason in {"normal", "shutdown"}
        case (str() as word, _):
            return word == "shutdown"
        case _:
            return False


def should_restart(restart: Restart, reason: Any) -> bool:
    """Return whether a child that exited with `reason` is restarted, as in OTP's ``supervisor``.

    >>> [should_restart(r, "crash") for r in ("permanent", "transient", "temporary")]
    [True, True, False]
    >>> [should_restart(r, "shutdown") for r in ("permanent", "transient", "temporary")]
    [True, False, False]
    """
    match restart:
        case "permanent":
            return True
        case "transient":
            return not is_normal(reason)
        case "temporary":
            return False
    assert_never(restart)


@immutable
class Intensity:
    """An immutable restart budget: at most `max_restarts` within any `max_seconds`.

    >>> budget = Intensity(max_restarts=1, max_seconds=5.0)
    >>> budget, allowed = budget.spend(at=0.0); allowed
    True
    >>> budget, allowed = budget.spend(at=1.0); allowed
    False
    """

    max_restarts: int = 3
    max_seconds: float = 5.0
    #: The times of the restarts still inside the window, oldest first.
    restarts: tuple[float, ...] = ()

    def spend(self, at: float) -> tuple[Intensity, bool]:
        """Count one restart at time `at`; return the new budget and whether it was still allowed."""
        recent = (*self.restarts[self._outside(at) :], at)
        return Intensity(self.max_restarts, self.max_seconds, recent), len(recent) <= self.max_restarts

    def paused(self, seconds: float) -> Intensity:
        """Return the budget as if the last `seconds` had not passed.

        >>> budget, _ = Intensity(max_restarts=1, max_seconds=5.0).spend(at=0.0)
        >>> budget.left(at=9.0), budget.paused(8.0).left(at=9.0)
        (1, 0)
        """
        return Intensity(self.max_restarts, self.max_seconds, tuple(at + seconds for at in self.restarts))

    def refunded(self) -> Intensity:
        """Return the budget without its latest restart.

        >>> budget, _ = Intensity(max_restarts=1, max_seconds=5.0).spend(at=0.0)
        >>> budget.refunded().left(at=1.0)
        1
        """
        return Intensity(self.max_restarts, self.max_seconds, self.restarts[:-1])

    def left(self, at: float) -> int:
        """Return how many restarts are still allowed at time `at`."""
        return max(0, self.max_restarts - len(self.restarts) + self._outside(at))

    def _outside(self, at: float) -> int:
        # Binary search, since a budget may be large.
        return bisect_left(self.restarts, -self.max_seconds, key=lambda t: t - at)


@immutable
class Backoff:
    """Capped exponential backoff, without jitter.

    >>> backoff = Backoff(first=0.1, factor=2.0, longest=1.0)
    >>> [backoff.wait(n) for n in (1, 2, 3, 9)]
    [0.0, 0.1, 0.2, 1.0]
    """

    #: Seconds before the second attempt; the first is immediate.
    first: float = 0.05
    factor: float = 2.0
    longest: float = 5.0

    def wait(self, attempt: int) -> float:
        """Return the delay in seconds before an attempt, counted from 1."""
        if attempt <= 1:
            return 0.0
        # The exponent is bounded so that a child that failed for days cannot overflow a float.
        return min(self.longest, self.first * self.factor ** min(attempt - 2, 64))
