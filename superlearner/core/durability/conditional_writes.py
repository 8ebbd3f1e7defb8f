"""How one scheduler owns an object store, and how checkpoints commit there. Both rest on compare-and-swap (CAS).

**The root object** names the owner and holds the registry. The owner rewrites it regularly, and owns the store for one
term from the moment it *sent* its last successful write. A successor takes over only after it has seen the object
unchanged for longer than that term. So clocks need to agree only in their rates, and a former owner cannot change the
registry, because its CAS fails.

**A head object** per sandbox holds the owner's epoch and the newest checkpoints. A new instance is preceded by `fence`,
which raises the epoch. From then on no earlier instance can `commit`, so what the new one restores contains every
acknowledged call.

The rules are generators: they yield requests and are sent the results, so the same code runs against S3 and in a
simulation. A request whose outcome is unknown may take effect at any later time. That is harmless, since each write is
conditional on a content that never recurs, and no commit refers to an object that may have been deleted.
"""

from collections.abc import Callable, Generator
from typing import Any, NamedTuple, TypeVar

from superlearner._util.immutable import immutable
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.instance.decisions import ReadClock, Sleep
from superlearner.core.scheduling.lease import safe_expiry
from superlearner.errors import StaleEpoch

T = TypeVar("T")
#: Conflicts in a row after which a write fails.
ATTEMPTS = 8
#: Seconds between a successor's reads of the root object.
POLL = 1.0
#: Maximum bytes of the states in a head object; larger states are objects of their own.
INLINE = 256 * 1024


@immutable
class Read:
    """Read the object; the result is a `Tagged`."""


@immutable
class Swap:
    """Write `value` if the object still has `tag` (None: if it does not exist); the result is the new tag, or None."""

    value: Any
    tag: str | None


@immutable
class Tagged[T]:
    """An object's value, None if it is missing or damaged; and its ETag, None if it is missing."""

    value: T | None
    tag: str | None


Requests = Generator[Read | Swap | ReadClock | Sleep, Any, T]


def update[T](known: Tagged[T] | None, change: Callable[[T | None], T]) -> Requests[Tagged[T]]:
    """Apply `change` atomically, starting from the `known` value if there is one; write only if it changes anything."""
    for _ in range(ATTEMPTS):
        seen: Tagged[T] = known or (yield Read())
        value = change(seen.value)
        if value == seen.value:
            return seen
        tag = yield Swap(value, seen.tag)
        if tag is not None:
            return Tagged(value, tag)
        known = None  # another writer came first, or this write took effect and was sent again
    raise TimeoutError(f"{ATTEMPTS} conditional writes in a row were rejected")


# -- One scheduler per store


class Root(NamedTuple):
    """The content of the root object."""

    #: Identifies one run of a scheduler.
    owner: str
    #: Seconds for which each write extends the ownership; 0 once the owner has released the store.
    term: float
    #: Counts the writes.
    serial: int
    registry: Any


class NotOwner(Exception):
    """Another scheduler owns the store, or the root object is gone."""


def acquire(owner: str, term: float, empty: Any) -> Requests[tuple[Tagged[Root], float]]:
    """Wait out the previous owner and take over; return the root object and the time until which it is owned.

    `empty` is the registry of a new store. Raises `NotOwner` if the previous owner keeps writing, or another successor
    comes first.
    """
    seen: Tagged[Root] = yield Read()
    for _ in range(2):  # the last write of a dead owner may arrive late
        before = seen
        seen = yield from _watch(seen)
        if seen == before:
            break
    else:
        if seen.value is not None and seen.value.term:
            raise NotOwner

    def take(root: Root | None) -> Root:
        if root is not None and root.owner == owner:
            return root
        if root != seen.value:
            raise NotOwner
        if root is None:
            return Root(owner, term, 1, empty)
        return Root(owner, term, root.serial + 1, root.registry)

    sent: float = yield ReadClock()
    written = yield from update(seen, take)
    return written, sent + term


def _watch(seen: Tagged[Root]) -> Requests[Tagged[Root]]:
    """Return the root object as soon as it changes, or once the term of its owner has surely ended."""
    if seen.value is None or not seen.value.term:
        return seen
    began: float = yield ReadClock()
    expiry = began + safe_expiry(seen.value.term)
    while True:
        now: float = yield ReadClock()
        if now >= expiry:
            return seen
        yield Sleep(min(expiry - now, POLL))
        latest: Tagged[Root] = yield Read()
        if latest != seen:
            return latest


def renew(
    known: Tagged[Root] | None, owner: str, term: float, registry: Any
) -> Requests[tuple[Tagged[Root], float]]:
    """Write the registry and extend the ownership by `term`, or release the store with 0; return as `acquire` does."""

    def extend(root: Root | None) -> Root:
        if root is None or root.owner != owner:
            raise NotOwner
        return Root(owner, term, root.serial + 1, registry)

    sent: float = yield ReadClock()
    written = yield from update(known, extend)
    return written, sent + term


# -- Fenced checkpoints


@immutable
class ListedVersion(CheckpointVersion):
    """A version in a head object. It has no segments, and an empty payload if its state is an object of its own."""

    #: The suffixes in the names of its segments, in the order of the manifest; empty if written by release 0.3.0.
    suffixes: tuple[str, ...] = ()


class Head(NamedTuple):
    """The content of a head object."""

    #: The lowest epoch that may commit.
    epoch: int
    #: Newest first.
    versions: tuple[ListedVersion, ...] = ()
    #: Whether an earlier head object, with whatever it held, has disappeared or was damaged.
    lost: bool = False


def fence(sandbox: str, epoch: int) -> Requests[Tagged[Head]]:
    """Stop all epochs before `epoch` from committing; raise `StaleEpoch` if a later one has begun."""

    def raise_epoch(head: Head | None) -> Head:
        return Head(epoch, lost=True) if head is None else _owned(head, sandbox, epoch)

    return update(None, raise_epoch)


def commit(known: Tagged[Head] | None, version: ListedVersion, keep: int) -> Requests[Tagged[Head]]:
    """Add a version and keep the newest `keep`; raise `StaleEpoch` if its epoch is over or the sandbox is gone.

    The target of a migration is not fenced in advance, as the source continues if the migration is rolled back. Its
    first commit raises the epoch; the source has stopped replying by then.

    A version that is older than all listed ones is not added: a delete of its objects may be in flight.
    """

    def add(head: Head | None) -> Head:
        if head is None:
            raise StaleEpoch(version.sandbox, version.epoch)
        head = _owned(head, version.sandbox, version.epoch)
        if is_garbage(head, version.version):
            return head
        others = (old for old in head.versions if old.version != version.version)
        return Head(version.epoch, tuple(sorted([version, *others], reverse=True)[:keep]))

    return update(known, add)


def _owned(head: Head, sandbox: str, epoch: int) -> Head:
    if head.epoch > epoch:
        raise StaleEpoch(sandbox, epoch, head.epoch)
    return head._replace(epoch=epoch)


def as_listed(version: CheckpointVersion, keep: int, suffixes: tuple[str, ...] = ()) -> ListedVersion:
    """Return a version as a head object with `keep` versions lists it: without segments or a large payload.

    >>> as_listed(CheckpointVersion.of("shop", 1, 1, b"state"), keep=3).payload
    b'state'
    >>> as_listed(CheckpointVersion.of("shop", 1, 1, bytes(INLINE)), keep=3).payload
    b''
    """
    apart = version.large or version.size * keep > INLINE
    fields = version.head()
    if apart:
        fields["payload"] = b""
    return ListedVersion(**fields, suffixes=suffixes)


def is_garbage(head: Head, version: tuple[int, int]) -> bool:
    """Return whether the state object of `version` can be deleted; a newer one may be about to be committed.

    >>> head = Head(1, (as_listed(CheckpointVersion.of("shop", 1, 5, b""), keep=3),))
    >>> [is_garbage(head, (1, seq)) for seq in (4, 5, 6)], is_garbage(Head(1), (1, 4))
    ([True, False, False], False)
    """
    return bool(head.versions) and version < head.versions[-1].version
