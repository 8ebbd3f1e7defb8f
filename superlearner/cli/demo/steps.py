"""The demo's verified steps and measured timings."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import psutil

from superlearner.cli.output import print_json
from superlearner.core.history import Event
from superlearner.errors import SuperlearnerError
from superlearner.views.text import numbers as fmt

#: Seconds that each recovery may take before its step counts as failed.
STEP_TIMEOUT = 20.0


class DemoFailed(SuperlearnerError):
    """A step did not show what was expected."""

    code = "demo_failed"


@dataclass(slots=True)
class DemoStep:
    """One step of a demo, with the expected and the actual result."""

    name: str
    ok: bool
    #: From the fault to the first correct reply; without a fault, the duration of the step.
    seconds: float
    expected: str
    got: str


@dataclass(slots=True)
class DemoLog:
    """The steps and measurements of a demo so far."""

    echo: Callable[[str], None]
    steps: list[DemoStep] = field(default_factory=list)
    #: Seconds by name.
    timings: dict[str, float] = field(default_factory=dict)
    events: list[Event] = field(default_factory=list)
    story: str = ""

    @property
    def ok(self) -> bool:
        """Whether every step was verified."""
        return bool(self.steps) and all(step.ok for step in self.steps)

    def begin(self, what: str) -> float:
        """Announce the next step, and return the monotonic time."""
        self.echo(f"        …         {what}")
        return time.monotonic()

    def verify(
        self,
        name: str,
        began: float,
        expected: str,
        got: str,
        *,
        ok: bool,
        timing: str,
        ended: float | None = None,
    ) -> None:
        """Record a step, timed from `began` until `ended` or now; raise `DemoFailed` unless it is `ok`.

        Its duration is also stored under the name `timing`.
        """
        seconds = (time.monotonic() if ended is None else ended) - began
        self.steps.append(DemoStep(name, ok, seconds, expected, got))
        if ok:
            self.timings[timing] = round(seconds, 4)
        mark = "ok    " if ok else "FAILED"
        wrong = "" if ok else f" (expected {expected})"
        self.echo(f"{mark}  {fmt.seconds(seconds):>8}  {name}: {got}{wrong}")
        if not ok:
            raise DemoFailed(f"{name}: expected {expected}, got {got}.")

    def nothing_left(self, family: list[psutil.Process], closing: float) -> None:
        """Verify that the processes of a cluster that was closed are gone."""
        left = [p.pid for p in family if p.is_running() and p.status() != psutil.STATUS_ZOMBIE]
        got = f"{len(family)} processes exited, {len(left)} left"
        self.verify("nothing is left running", closing, "0 processes left", got, ok=not left, timing="stop")

    def show_json(self, failure: SuperlearnerError | None) -> None:
        """Print the whole demonstration as one document."""
        document: dict[str, Any] = {
            "ok": self.ok and failure is None,
            "error": None if failure is None else str(failure),
            "steps": self.steps,
            "events": [event.as_dict() for event in self.events],
            "figures": {f"{name}_seconds": seconds for name, seconds in self.timings.items()},
        }
        print_json(document)
