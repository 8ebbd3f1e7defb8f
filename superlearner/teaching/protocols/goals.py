"""A learner's way through the goals of the live panel. It has no widgets."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from superlearner.otp.messages import one_line
from superlearner.teaching.definition.goal import Goal, as_goals
from superlearner.testing.network.deployment.reported_run import NotReported
from superlearner.testing.network.simulation.spec import Network

if TYPE_CHECKING:
    from superlearner.core.checking.protocol_trace import TracedMessage
    from superlearner.teaching.protocols.live_run import LiveRun, Plan

#: Seconds between two looks at a run.
_INTERVAL = 0.2


class _Observed:
    """What a condition gets: the run of the panel's picture, and what has happened to it."""

    def __init__(self, run: LiveRun, attempt: _Attempt) -> None:
        self._live = run.live
        self._reported = run.live.reported()
        self.since = attempt.since
        self.memo = attempt.memo
        self.faults = {name: run.live.faults_of(name) for name in run.network.classes}
        self.violation = run.camera.broken if isinstance(run.camera.broken, AssertionError) else None

    @property
    def delivered(self) -> list[TracedMessage]:
        return self._live.delivered(self.since)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reported, name)


@dataclass
class _Attempt:
    """How far one run has come towards one goal."""

    run: LiveRun
    number: int
    #: When the latest condition came true, or else when the attempt began.
    since: float
    #: How many of the conditions have come true.
    met: int = 0
    memo: dict[Any, Any] = field(default_factory=dict)
    #: What a condition has raised in the latest look.
    problem: str = ""


class GoalList:
    """The goals of one panel, which outlast its runs. Only the current one is checked.

    The cluster's event loop ticks them off, while any thread may read them and call `advance`.
    """

    def __init__(self, goals: Sequence[Goal]) -> None:
        self.goals = as_goals(goals)
        #: The index of the current goal, and the indexes of those that were reached.
        self.number = 0
        self.reached: frozenset[int] = frozenset()
        self._attempt: _Attempt | None = None

    @property
    def current(self) -> Goal:
        """The goal that the panel shows."""
        return self.goals[self.number]

    @property
    def variant(self) -> tuple[str, Callable[[Network], Network]] | None:
        """What the current goal changes in the network."""
        return self.current.variant if self.goals else None

    @property
    def problem(self) -> str:
        """Why the current goal cannot be checked; empty if it can."""
        attempt = self._attempt
        return attempt.problem if attempt is not None and attempt.number == self.number else ""

    def advance(self) -> None:
        """Go to the next goal, or from the last to the first."""
        self.number = (self.number + 1) % len(self.goals)

    def adapt(self, plan: Plan) -> Plan:
        """Return what *Start* runs for the current goal."""
        if (variant := self.variant) is None:
            return plan
        words, change = variant
        return replace(plan, network=change(plan.network), subject=f"{plan.subject} ({words})", variant=words)

    def fits(self, run: LiveRun) -> bool:
        """Return whether a run has the code that the current goal is about."""
        words, _ = self.variant or ("", None)
        return run.plan.variant == words

    async def watch(self, run: LiveRun) -> None:
        """Tick goals off until this is cancelled."""
        try:
            while self.goals:
                self._look(run)
                await asyncio.sleep(_INTERVAL)
        except asyncio.CancelledError:
            self._look(run)  # a violation may have ended the run since the last look
            raise

    def _look(self, run: LiveRun) -> None:
        number = self.number
        attempt = self._attempt
        if attempt is None or attempt.run is not run or attempt.number != number:
            attempt = self._attempt = _Attempt(run, number, run.live.time)
        if number in self.reached or not self.fits(run):
            return

        conditions = self.goals[number].conditions
        try:
            while attempt.met < len(conditions) and conditions[attempt.met](_Observed(run, attempt)):
                attempt.met += 1
                attempt.since = run.live.time
        except NotReported:
            return
        except Exception as error:  # a condition may not expect the replies of code that has not passed
            attempt.problem = one_line(error)
            return
        attempt.problem = ""
        if attempt.met == len(conditions):
            self.reached |= {number}
