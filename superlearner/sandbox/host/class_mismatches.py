"""Handles the calls and messages that bring another version of a class than the sandbox has.

Nothing is converted. They raise an alert, and are delivered or refused as the setting ``class-mismatch`` says.
"""

from __future__ import annotations

import math
from functools import partial

from superlearner._util.clocks import monotonic
from superlearner.core.health.class_mismatch import Outcome, describe
from superlearner.errors import ClassMismatch
from superlearner.otp.lowlevel import Conflict, Kernel, class_identity

#: Minimum seconds between two equal events.
_REPORT_INTERVAL = 60.0


class ClassMismatches:
    """The mismatches of one sandbox. An actor's thread may call the methods too."""

    def __init__(self, kernel: Kernel, *, refuse: bool) -> None:
        self._kernel = kernel
        self.refuses = refuse
        #: By reason: when it was last reported.
        self._reported: dict[str, float] = {}

    def admit(self, conflicts: list[Conflict]) -> None:
        """Report a call that is about to run; raise `ClassMismatch` if it must not."""
        names = self._report(conflicts, "refused" if self.refuses else "accepted")
        if names and self.refuses:
            raise ClassMismatch(self._kernel.sandbox, names[0])

    def admits_message(self, conflicts: list[Conflict]) -> bool:
        """Report a cast or send, and return whether it is delivered."""
        names = self._report(conflicts, "dropped" if self.refuses else "accepted")
        return not (names and self.refuses)

    def _report(self, conflicts: list[Conflict], outcome: Outcome) -> list[str]:
        """Record the events behind the alert, and return the names of the classes."""
        names = [name for name in map(_class_name, conflicts) if name is not None]
        now = monotonic()
        for name in names:
            reason = describe(outcome, name)
            if now - self._reported.get(reason, -math.inf) >= _REPORT_INTERVAL:
                self._reported[reason] = now
                detail = {"class": name, "outcome": outcome}
                record = partial(self._kernel.record, "class_mismatch", reason=reason, detail=detail)
                self._kernel.loop.call_soon_threadsafe(record)
        return names


def _class_name(conflict: Conflict) -> str | None:
    if isinstance(conflict, class_identity.PackageConflict):
        return conflict.class_name
    sent, own = conflict
    # A model that only has other defaults is still one class, so its objects can be mixed.
    return None if sent == own else sent.qualname
