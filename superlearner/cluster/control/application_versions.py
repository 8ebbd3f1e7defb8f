"""Stores earlier versions of applications, so that a reload can be rolled back."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from weakref import WeakValueDictionary

from superlearner._util.clocks import unix_time
from superlearner.core.control.events import ApplicationReplaced
from superlearner.core.control.records import SandboxRecord
from superlearner.core.control.version_history import VersionHistory, digest
from superlearner.core.info import ApplicationVersion
from superlearner.errors import InvalidSpec


@dataclass
class _Entry:
    #: Creation time of the sandbox: a later sandbox may have the same id.
    created_at: float
    history: VersionHistory
    #: The target of the latest rollback, which its node reports like any reload, possibly after a timeout.
    returning_to: bytes | None = None
    #: By application: the reply to the reload that last replaced it, which has the code of its stored objects.
    replies: dict[bytes, bytes] = field(default_factory=dict)


class ApplicationVersions:
    """The versions of each sandbox since the sandbox or this control plane was started; kept in memory only."""

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    def lock(self, sandbox: str) -> asyncio.Lock:
        """Return the lock for changing a sandbox's version; each change must be recorded before the next begins."""
        return self._locks.setdefault(sandbox, asyncio.Lock())

    def begin(self, record: SandboxRecord, application: bytes, *, rollback: bool) -> list[bytes]:
        """Record that a reload or rollback is about to be sent; return the versions that it crosses."""
        entry = self._entry(record)
        if rollback:
            entry.returning_to = application
        elif entry.returning_to == application:
            entry.returning_to = None
        return entry.history.between(application)

    def replaced(self, records: Mapping[str, SandboxRecord], event: ApplicationReplaced) -> None:
        """Store a new version; call this before the control machine handles the event."""
        for id in self._entries.keys() - records.keys():
            del self._entries[id]
        record = records.get(event.sandbox)
        if record is None or record.epoch != event.epoch:
            return
        self.add(record, event.application, event.at)

    def add(self, record: SandboxRecord, application: bytes, at: float) -> None:
        """Store the version that follows the one in `record`."""
        entry = self._entries[record.id] = self._entry(record)
        if entry.returning_to == application:
            entry.history.rolled_back(application, at)
        else:
            entry.history.reloaded(application, at)

    def keep_reply(self, record: SandboxRecord, replaced: bytes, reply: bytes) -> None:
        """Store the host's reply to the reload that has replaced an application."""
        entry = self._entry(record)
        known = {version.application for version in entry.history.versions.values()}
        replies = entry.replies | {replaced: reply}
        entry.replies = {application: one for application, one in replies.items() if application in known}

    def reply_for(self, record: SandboxRecord, application: bytes) -> bytes:
        """Return what `keep_reply` has stored for an application; empty if there is nothing."""
        return self._entry(record).replies.get(application, b"")

    def forget(self, sandbox: str) -> None:
        """Forget a sandbox's earlier versions."""
        self._entries.pop(sandbox, None)

    def of(self, record: SandboxRecord) -> list[ApplicationVersion]:
        """Return the versions of a sandbox, oldest first."""
        history = self._entry(record).history
        return [
            ApplicationVersion(
                number=number,
                digest=digest(version.application),
                size=len(version.application),
                at=version.at,
                current=number == history.current,
            )
            for number, version in sorted(history.versions.items())
        ]

    def find(self, record: SandboxRecord, number: int | None) -> bytes:
        """Return a version's application; by default, the one that ran before and was not rolled back."""
        history = self._entry(record).history
        available = ", ".join(map(str, sorted(history.versions)))
        if number is None:
            number = history.previous
        if number is None:
            advice = "Versions are forgotten when the scheduler restarts: reload the earlier code instead."
            if len(history.versions) > 1:
                advice = (
                    f"It runs version {history.current}. Pass the number of another; available: {available}."
                )
            raise InvalidSpec(
                f"The sandbox {record.id!r} has no earlier version of its application; nothing was changed. {advice}"
            )
        if number not in history.versions:
            raise InvalidSpec(
                f"The sandbox {record.id!r} has no version {number} of its application; nothing was changed. "
                f"Available versions: {available}."
            )
        return history.versions[number].application

    def _entry(self, record: SandboxRecord) -> _Entry:
        entry = self._entries.get(record.id)
        if entry is not None and entry.created_at == record.created_at:
            return entry
        return _Entry(
            record.created_at, VersionHistory(record.spec.application, record.created_at or unix_time())
        )
