"""Stores earlier versions of applications, so that a reload can be rolled back."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field

from superlearner._util.clocks import unix_time
from superlearner.core.control.events import ApplicationReplaced
from superlearner.core.control.records import SandboxRecord
from superlearner.core.info import ApplicationVersion
from superlearner.errors import InvalidSpec

#: Maximum number of versions per sandbox; the oldest are dropped first.
MAX_VERSIONS = 10


@dataclass
class _History:
    #: Creation time of the sandbox: a later sandbox may have the same id.
    created_at: float
    #: Number of the oldest stored version.
    first: int = 1
    #: Serialised applications, each with the time since when it is known.
    kept: list[tuple[bytes, float]] = field(default_factory=list)

    def add(self, application: bytes, at: float) -> None:
        if all(known != application for known, _ in self.kept):
            self.kept.append((application, at))
            if len(self.kept) > MAX_VERSIONS:
                del self.kept[0]
                self.first += 1


class ApplicationVersions:
    """The versions of each sandbox since the sandbox or this control plane was started; kept in memory only."""

    def __init__(self) -> None:
        self._histories: dict[str, _History] = {}

    def replaced(self, records: Mapping[str, SandboxRecord], event: ApplicationReplaced) -> None:
        """Store a new version; call this before the control machine handles the event."""
        for id in self._histories.keys() - records.keys():
            del self._histories[id]
        record = records.get(event.sandbox)
        if record is not None and record.epoch == event.epoch:
            history = self._history(record)
            history.add(event.application, event.at)
            self._histories[event.sandbox] = history

    def of(self, record: SandboxRecord) -> list[ApplicationVersion]:
        """Return the versions of a sandbox, oldest first."""
        history = self._history(record)
        return [
            ApplicationVersion(
                number=number,
                digest=hashlib.sha256(application).hexdigest()[:16],
                size=len(application),
                at=at,
                current=application == record.spec.application,
            )
            for number, (application, at) in enumerate(history.kept, history.first)
        ]

    def find(self, record: SandboxRecord, number: int | None) -> bytes:
        """Return a version's application; by default, the version before the current one."""
        history = self._history(record)
        known = {first: application for first, (application, _) in enumerate(history.kept, history.first)}
        available = ", ".join(map(str, known))
        if number is None:
            now = next((n for n, application in known.items() if application == record.spec.application), 0)
            number = now - 1
            if number not in known:
                advice = (
                    "Versions are forgotten when the scheduler restarts: reload the earlier code instead."
                )
                if len(known) > 1:
                    advice = f"It runs version {now}. Pass the number of another; available: {available}."
                raise InvalidSpec(
                    f"The sandbox {record.id!r} has no earlier version of its application; "
                    f"nothing was changed. {advice}"
                )
        if number not in known:
            raise InvalidSpec(
                f"The sandbox {record.id!r} has no version {number} of its application; nothing was changed. "
                f"Available versions: {available}."
            )
        return known[number]

    def between(self, record: SandboxRecord, application: bytes) -> list[bytes]:
        """Return the versions whose changes lie between the current version and another one; none if it is new."""
        kept = [known for known, _ in self._history(record).kept]
        if application not in kept:
            return []
        first, last = sorted((kept.index(record.spec.application), kept.index(application)))
        return kept[first + 1 : last + 1]

    def _history(self, record: SandboxRecord) -> _History:
        """Return a sandbox's history, including its current application."""
        history = self._histories.get(record.id)
        if history is None or history.created_at != record.created_at:
            history = _History(record.created_at)
        history.add(record.spec.application, record.created_at or unix_time())
        return history
