"""The version of a class's variable, and the rules that decide whether a receiver takes its value."""

from typing import Any, NamedTuple

from superlearner.pickling.classes.fingerprints import legacy_hash

# Where a value comes from. Checkpoints contain these numbers.
INITIAL = 0  # a program's first use of the class
RELOADED = 1  # a reload
CHANGED = 2  # a program's later change
COMPUTED = 3  # a sandbox's change


class Version(NamedTuple):
    """Where the value of a variable comes from."""

    #: The hash of its initial value; None if that is unknown.
    origin: bytes | None
    source: int
    #: When it got its value, in nanoseconds.
    since: int
    #: The origins that reloads have replaced. A program that still starts with one of them is out of date.
    superseded: tuple[bytes, ...] = ()
    #: For a sandbox's change: the `since` of the last change that its holder has received, which may be this one.
    base: int = 0
    #: The hash of the last value that a program has changed it to, as by running an edited cell.
    assigned: bytes | None = None

    def packed(self) -> tuple[Any, ...]:
        """Return the plain tuple that messages and checkpoints contain."""
        if self.assigned:
            return tuple(self)
        if self.base:
            return self[:5]
        return self[:4] if self.superseded else self[:3]

    @property
    def is_own(self) -> bool:
        """Whether the sandbox that holds the value has computed it."""
        return self.source == COMPUTED and self.base != self.since

    def received(self) -> Version:
        """Return the version that the receiver of a message gives the value."""
        return self._replace(base=self.since if self.source == COMPUTED else 0)

    def changed(self, source: int, now: int) -> Version:
        """Return the version of a change to the value."""
        since = max(now, self.since + 1)  # even if the clock has gone back
        base = self.since if source == COMPUTED and self.source in (RELOADED, CHANGED) else self.base
        return self._replace(source=source, since=since, base=base)


def same_origin(one: bytes | None, other: bytes | None) -> bool:
    """Return whether two origins are the same; either may come from the checkpoint of an earlier release."""
    if one is None or other is None:
        return one is other
    return one in (other, legacy_hash(other)) or other == legacy_hash(one)


def is_missed(new: Version, own: Version) -> bool:
    """Return whether a sandbox has changed a variable without having seen a program's earlier change."""
    return own.is_own and new.source == CHANGED and new.since > own.base


def accepts(new: Version, own: Version, *, edited: bool, in_program: bool) -> bool:
    """Return whether the value of a variable is news to a receiver, which takes it unless it is a sandbox's own.

    `edited` says whether the receiver has changed the value since its version `own`, and `in_program` whether the
    variable is a client's original rather than a copy.
    """
    untouched = own.source == INITIAL and not edited
    if in_program:  # a client takes only what a sandbox has computed
        return new.source == COMPUTED and (
            new.since > own.since or (untouched and same_origin(new.origin, own.origin))
        )
    sender_changed_it = new.source in (CHANGED, COMPUTED)
    is_known = any(same_origin(new.origin, origin) for origin in (own.origin, *own.superseded))
    if not sender_changed_it and (own.origin is None or is_known):
        return False  # an initial value that is not known to be new
    return new.since > own.since or untouched
