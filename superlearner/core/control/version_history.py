"""The versions of a sandbox's application, and the order in which they ran."""

import hashlib
from typing import NamedTuple

#: Maximum number of versions per sandbox; the one that ran longest ago is dropped first.
MAX_VERSIONS = 10
#: Maximum number of reloads that can be undone, which may alternate between a few versions.
_MAX_UNDO = 100


class VersionChanged(Exception):
    """A conditional reload was not attempted, because the version that it would replace no longer runs."""


def digest(application: bytes) -> str:
    """Return a short hash that identifies a version.

    >>> digest(b"")
    'e3b0c44298fc1c14'
    """
    return hashlib.sha256(application).hexdigest()[:16]


class KnownVersion(NamedTuple):
    """An application that a sandbox has run."""

    application: bytes
    #: When it first ran.
    at: float
    #: The numbers of the versions that it builds on, and its own.
    lineage: frozenset[int]


class VersionHistory:
    """An undo stack of reloads. An identical application keeps its number when it runs again.

    >>> history = VersionHistory(b"good", at=0.0)
    >>> for application in (b"broken", b"good", b"next"):
    ...     history.reloaded(application, at=0.0)
    >>> history.current, history.previous
    (3, 1)
    """

    def __init__(self, application: bytes, at: float) -> None:
        #: By number, in the order in which they last ran.
        self.versions = {1: KnownVersion(application, at, frozenset({1}))}
        self._count = 1
        #: The versions that have run and were not rolled back; the last one is running.
        self._stack = [1]

    @property
    def current(self) -> int:
        """The number of the running version."""
        return self._stack[-1]

    @property
    def previous(self) -> int | None:
        """The number of the version that ran before, skipping those that were rolled back; None if it is unknown."""
        if len(self._stack) > 1 and self._stack[-2] in self.versions:
            return self._stack[-2]
        return None

    def reloaded(self, application: bytes, at: float) -> None:
        """Record a reload."""
        number = self._number(application) or self._add(application, at)
        self.versions[number] = self.versions.pop(number)
        if number != self.current:
            self._stack = [*self._stack[-_MAX_UNDO:], number]

    def rolled_back(self, application: bytes, at: float) -> None:
        """Record a rollback, which withdraws the reloads since that version, unless it is itself withdrawn."""
        number = self._number(application)
        while number in self._stack and self.current != number:
            self._stack.pop()
        self.reloaded(application, at)

    def between(self, application: bytes) -> list[bytes]:
        """Return the versions whose changes lie between the current version and another one; none if it is new."""
        number = self._number(application)
        if number is None:
            return []
        crossed = self.versions[number].lineage ^ self.versions[self.current].lineage
        return [self.versions[one].application for one in sorted(crossed) if one in self.versions]

    def _number(self, application: bytes) -> int | None:
        return next((number for number, one in self.versions.items() if one.application == application), None)

    def _add(self, application: bytes, at: float) -> int:
        self._count += 1
        ancestors = self.versions[self.current].lineage.intersection(self.versions)
        self.versions[self._count] = KnownVersion(application, at, ancestors | {self._count})
        if len(self.versions) > MAX_VERSIONS:
            del self.versions[next(iter(self.versions))]
        return self._count
