"""What a check knows before its verdict: the runs that have passed so far, or that one has failed.

A verdict comes from the first failing run in a fixed order, once that is shrunk. To know sooner that there will be
one, a check may preview some runs out of turn. A preview only yields a headline, so it cannot decide a verdict.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from typing import Any

from superlearner.teaching.definition.check import Exercise, Headline, Observation, Preview
from superlearner.teaching.grading.missing_await import await_warnings
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.grading.verdicts import NOT_YET, judge
from superlearner.testing.exploration.progress import ProgressLine
from superlearner.views.text import numbers as fmt


class Interim:
    """Follows one check. `on_failure` gets each failure, with the preview that repeats its run, if there is one."""

    def __init__(
        self,
        line: ProgressLine | None = None,
        previews: Sequence[Preview] = (),
        on_failure: Callable[[Headline, Preview | None], object] = lambda _headline, _again: None,
    ) -> None:
        self.line = line
        self._previews = previews
        self._on_failure = on_failure
        self._passed: dict[str, str] = {}
        self._has_failed = False

    def preview(self, given: Any) -> None:
        """Play the previews until one fails."""
        if not self._previews:
            return
        from superlearner.testing.virtual.breakpoints import skipping_breakpoints
        from superlearner.testing.virtual.runaway_handlers import NeverEnds

        for preview in self._previews:
            headline = None
            # The check reports all of this when it reaches the run.
            with suppress(Exception, NeverEnds), await_warnings(), skipping_breakpoints(lambda: True):
                headline = preview(given)
            if headline is not None:
                self.failed(headline, preview)
                return

    def passed(self, runs: str, count: int, total: int | None = None) -> None:
        """Note how many `runs` of one kind have passed."""
        if self.line is not None and count and not self._has_failed:
            self._passed[runs] = f"{count:,} of {total:,} {runs}s" if total else fmt.count(count, runs)
            self.line.update(f"Passed so far: {' and '.join(self._passed.values())}")

    def failed(self, headline: Headline, again: Preview | None) -> None:
        """Note that a run of the check has failed."""
        self._has_failed = True
        self._on_failure(headline, again)


_current: ContextVar[Interim] = ContextVar("interim")


def current_interim() -> Interim:
    """Return what follows the running check."""
    return _current.get(None) or Interim()


@contextmanager
def followed_by(interim: Interim | None = None) -> Iterator[Interim]:
    """Report the checks in this block to `interim`, or else only to a progress line."""
    with closing(ProgressLine()) as line, _current.set(interim or Interim(line)):
        yield _current.get()


def broken(requirement: str) -> Headline:
    """Return the headline for a requirement that a run has broken."""
    return Headline("wrong", f"Your code breaks this requirement: {requirement}")


def headline_of(exercise: Exercise, seen: Observation) -> Headline | None:
    """Return the headline of a run, if it has failed. It names no mistake: shrinking may reveal another one."""
    verdict = judge(exercise, seen)
    if verdict.outcome not in ("wrong", "crashed"):
        return None
    if verdict.outcome == "wrong" and verdict.mismatch is not None:
        return broken(verdict.mismatch.requirement)
    text = verdict.message if verdict.mistake is None else NOT_YET
    return Headline(verdict.outcome, local_names(text, seen.run.id) if seen.run else text)
