"""The result of one nemesis run: verdicts, totals, and the history, which can be written to a file."""

import json
from collections.abc import Iterator
from dataclasses import field
from pathlib import Path

from superlearner._util.immutable import immutable
from superlearner.cluster.client.chaos_schedule import ExecutedStep
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import Recovery, Verdict, Window, median_and_worst, together
from superlearner.core.history import Event
from superlearner.testing.nemesis.fault_schedule import FaultSchedule


@immutable
class NemesisReport:
    """The result of one run; its ``str`` is a readable report."""

    schedule: FaultSchedule
    verdicts: tuple[Verdict, ...]
    done: tuple[ExecutedStep, ...] = ()
    #: Unix time of the start. The times of operations are relative to it, those of events are Unix times.
    began: float = 0.0
    operations: tuple[Operation, ...] = field(default=(), repr=False)
    events: tuple[Event, ...] = field(default=(), repr=False)
    recoveries: tuple[Recovery, ...] = field(default=(), repr=False)
    windows: tuple[Window, ...] = field(default=(), repr=False)

    @property
    def verdict(self) -> bool | None:
        """True if every guarantee held, False if one was violated, None if that is unknown."""
        return together(self.verdicts)

    def count(self, outcome: str) -> int:
        """Count the operations with this outcome."""
        return sum(operation.outcome == outcome for operation in self.operations)

    def lines(self) -> Iterator[str]:
        """Yield the history as JSON lines: the schedule, then operations and events in the order of their times."""
        yield json.dumps(
            {
                "seed": self.schedule.seed,
                "nodes": self.schedule.nodes,
                "seconds": self.schedule.seconds,
                "began": self.began,
                "steps": [[d.at, d.step.verb, d.step.args, d.refused] for d in self.done],
                "verdicts": [[v.word, v.promise, v.why] for v in self.verdicts],
            }
        )
        rows = [(self.began + o.invoked, {"operation": o.as_dict()}) for o in self.operations]
        rows += [(e.at, {"event": e.as_dict()}) for e in self.events]
        for _, row in sorted(rows, key=lambda row: row[0]):
            yield json.dumps(row, default=str)

    def write(self, path: Path) -> Path:
        """Write the history to a file of JSON lines; return its path."""
        path.write_text("".join(f"{line}\n" for line in self.lines()), encoding="utf-8")
        return path

    def __str__(self) -> str:
        typical, worst = median_and_worst(recovery.seconds for recovery in self.recoveries)
        share = self.count("ok") / len(self.operations) if self.operations else 0.0
        lowest = min((window.share for window in self.windows), default=0.0)
        totals = (
            f"{len(self.operations)} operations: {self.count('ok')} succeeded, {self.count('failed')} refused, "
            f"{self.count('unknown')} unknown; {share:.0%} available, {lowest:.0%} in the worst second"
        )
        recovered = "not measured" if typical is None else f"{typical:.3f} s median, {worst:.3f} s worst"
        recovery = f"time to the first reply after a fault: {recovered}"
        head = f"{self.schedule.title} ({self.schedule.origin})"
        return "\n".join(map(str, [head, *self.done, *self.verdicts, totals, recovery]))
