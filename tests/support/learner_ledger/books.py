"""What the learner has done, and so what must still be there. Nothing here asks the product."""

from dataclasses import dataclass, field

from tests.support.learner_ledger.course import STAGES, STARTER, is_right


@dataclass(frozen=True, order=True)
class Check:
    """One attempt, as a check has judged it."""

    #: Increases with time.
    number: int
    stage: str
    source: str


@dataclass
class Copy:
    """One notebook of the lesson."""

    #: Each stage's code, as `course.written_in` returns it.
    code: dict[str, str | None] = field(default_factory=lambda: dict.fromkeys(STAGES, STARTER))
    #: The number of the `Check` whose verdict each stage shows.
    verdicts: dict[str, int] = field(default_factory=dict)
    #: The number of its latest edit or run, which increases with time; 0 if there was none.
    worked: int = 0
    #: Whether it is a duplicate in which nobody has worked.
    is_duplicate: bool = False

    @property
    def has_work(self) -> bool:
        return self.worked > 0

    @property
    def is_only_run(self) -> bool:
        return set(self.code.values()) == {STARTER}


@dataclass
class Books:
    """The work on one machine, or in one download."""

    #: By path.
    copies: dict[str, Copy] = field(default_factory=dict)
    checks: set[Check] = field(default_factory=set)

    def latest(self, stage: str) -> Check | None:
        return max((one for one in self.checks if one.stage == stage), default=None)

    def last_pass(self, stage: str) -> Check | None:
        return max((one for one in self.checks if one.stage == stage and is_right(one.source)), default=None)

    def worked_on(self) -> dict[str, Copy]:
        return {path: copy for path, copy in self.copies.items() if copy.has_work}

    def handed_in(self) -> set[Check]:
        """Return the checks that a download carries."""
        return {one for stage in STAGES for one in (self.last_pass(stage), self.latest(stage)) if one}

    def current(self) -> set[str]:
        """Return the copies that may be current. There are several if nothing sets one apart."""
        ranks = {
            path: (one.worked, one.has_work and not one.is_duplicate) for path, one in self.copies.items()
        }
        return {path for path, rank in ranks.items() if rank == max(ranks.values())}
