"""The result of an exploration: what was covered, and the counterexample if there is one."""

import textwrap
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, Literal

from superlearner.core.checking.fault_plans import to_token
from superlearner.testing.exploration.boundaries import Injected
from superlearner.testing.exploration.progress import in_notebook
from superlearner.testing.exploration.run import Run, Scenario, play

Outcome = Literal[
    "passed",
    "failed",
    "fails_without_faults",
    "nondeterministic",
    "nothing_explored",
    "not_reproduced",
    "unsupported",
]
_MAX_FAILED_CALLS = 5


class Counterexample:
    """A run in which the scenario fails. As the last line of a notebook cell it shows its replay."""

    def __init__(self, scenario: Scenario, run: Run) -> None:
        assert run.failure is not None
        self._scenario = scenario
        self._run = run
        self._failure = run.failure
        #: The faults in order, each with its ``kind``, ``target`` and ``boundary``.
        self.faults: tuple[Injected, ...] = tuple(run.injected)
        #: The exception that ended the scenario.
        self.error: BaseException = run.failure.error
        #: That exception in one line.
        self.summary: str = run.failure.summary
        #: What the scenario printed in this run.
        self.output: str = run.output
        #: Reproduces the run: ``explore(scenario, replay=token)``.
        self.token: str = to_token(scenario.seed, run.plan)

    def __str__(self) -> str:
        lines = [f"  {number}. {_sentence(str(fault))}" for number, fault in enumerate(self.faults, 1)]
        if lines:
            lines.append("")
        lines.append(self._failure.details)
        if self._run.failed_calls:
            lines += ["", "Failed calls:", list_failed_calls(self._run.failed_calls)]
        if self.output:
            lines += ["", "Output:", textwrap.indent(self.output.rstrip(), "  ")]
        if self.faults:
            lines += ["", f'Reproduce it by adding replay="{self.token}" to the same call of explore().']
        return "\n".join(lines)

    def __repr__(self) -> str:
        return f"<Counterexample {self.token}: {self.summary}>"

    def record[T](self, recorder: Callable[[Any], AbstractContextManager[T]]) -> tuple[T, bool]:
        """Run it again with all sandboxes traced, inside ``with recorder(cluster)``.

        Return the value of that ``with``, and whether the run failed in the same way.
        """
        run = play(self._scenario, self._run.plan, recorder=recorder)
        same = run.failure is not None and run.failure.signature == self._failure.signature
        return run.recording, same

    def _repr_mimebundle_(
        self, include: Any = None, exclude: Any = None, *, text: str = ""
    ) -> dict[str, Any]:
        from superlearner.views.replay.counterexample import displayed

        return displayed(text or str(self), self, in_notebook=in_notebook())


@dataclass(frozen=True)
class Coverage:
    """What an exploration has tried."""

    #: The message and checkpoint boundaries of the run without faults.
    boundaries: int = 0
    #: By kind of fault: how many single faults were tried, and how many are possible.
    faults: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    #: How many pairs of faults were tried.
    pairs: int = 0
    #: For a `Network`: the messages that were delivered, and how many runs reached each situation of ``sometimes``.
    messages: int = 0
    reached: Mapping[str, int] = field(default_factory=dict)

    @property
    def tried(self) -> int:
        """How many single faults were tried."""
        return sum(tried for tried, _ in self.faults.values())

    @property
    def possible(self) -> int:
        """How many single faults are possible."""
        return sum(possible for _, possible in self.faults.values())

    def __str__(self) -> str:
        if not self.faults:
            text = f"Delivered {self.messages:,} messages."
            if self.reached:
                reached = ", ".join(f"{name} in {_count(runs, 'run')}" for name, runs in self.reached.items())
                text += f" Reached {reached}."
            return text

        kinds = ", ".join(f"{kind} {tried}/{possible}" for kind, (tried, possible) in self.faults.items())
        return (
            f"Covered {self.tried:,} of {self.possible:,} single faults at {self.boundaries:,} boundaries ({kinds}), "
            f"and {_count(self.pairs, 'pair')} of faults."
        )


@dataclass(frozen=True, repr=False)
class Exploration:
    """The report of `explore`. Print it, or leave it as the last line of a notebook cell to see a failure's replay."""

    #: ``"passed"``, ``"failed"``, ``"fails_without_faults"``, ``"nondeterministic"``, ``"nothing_explored"``,
    #: ``"not_reproduced"`` for the replay of a `Network` that no longer fails, or
    #: ``"unsupported"`` if the simulation cannot run the code.
    outcome: Outcome
    #: How often the scenario ran, not counting the runs that shrank a counterexample.
    runs: int
    #: Real seconds that it took.
    seconds: float
    coverage: Coverage
    #: The failing run, if the outcome is ``"failed"`` or ``"fails_without_faults"``.
    counterexample: Counterexample | None = None
    #: More about the outcome.
    note: str = ""
    #: For a `Network`: the steps that the search executed, and those of a replay that no longer applied.
    steps: int = 0
    skipped: int = 0

    @property
    def ok(self) -> bool:
        """Whether faults were injected and no run failed. That is evidence, not proof."""
        return self.outcome == "passed"

    def assert_ok(self) -> None:
        """Raise `AssertionError` with this report, unless it is `ok`."""
        __tracebackhide__ = True
        if not self.ok:
            raise AssertionError(str(self))

    def __str__(self) -> str:
        effort = f"{_count(self.runs, 'run')} ({self.seconds:.1f} s)"
        headline = {
            "passed": f"No failure found in {effort}.",
            "failed": f"Counterexample found after {effort}:",
            "fails_without_faults": "The scenario fails without any fault, so none was injected. Fix this first:",
            "nondeterministic": "The scenario is not deterministic, so its failures could not be reproduced.",
            "nothing_explored": "Nothing was explored.",
            "not_reproduced": "The failure was not reproduced.",
            "unsupported": "No verdict: the code may be correct, but it needs a real cluster.",
        }[self.outcome]
        covered = self.coverage if self.ok and (self.coverage.faults or self.steps) else None
        return "\n".join(str(part) for part in (headline, self.counterexample, covered, self.note) if part)

    __repr__ = __str__

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        if self.counterexample is None:
            return {"text/plain": str(self)}
        return self.counterexample._repr_mimebundle_(text=str(self))


def list_failed_calls(calls: Iterable[str]) -> str:
    """Return the first few distinct failed calls as indented lines."""
    distinct = list(dict.fromkeys(calls))
    lines = distinct[:_MAX_FAILED_CALLS]
    if len(distinct) > len(lines):
        lines.append(f"... and {len(distinct) - len(lines):,} more")
    return textwrap.indent("\n".join(lines), "  ")


def _count(number: int, noun: str) -> str:
    return f"1 {noun}" if number == 1 else f"{number:,} {noun}s"


def _sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."
