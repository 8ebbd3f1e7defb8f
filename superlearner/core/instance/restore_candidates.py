"""Which checkpoint a host starts from.

=================================  ==================================================================
start                              checkpoint
=================================  ==================================================================
migration, promotion, ``restore``  exactly the one that the order names, or the start fails
``durability="reply"``             the newest, with everything acknowledged, or the start fails
``durability="interval"``          the newest that loads, and finally none; a loss is reported
=================================  ==================================================================

The newest one that does not load is set aside; see `superlearner.core.durability.set_aside`. One that cannot be read
cannot be set aside either, so the start fails.
"""

from collections import deque
from collections.abc import Sequence
from typing import Any

from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import (
    ANY_VERSION,
    CheckpointVersion,
    DamagedCheckpoint,
    TornCheckpoint,
    UnreadableCheckpoint,
    choose,
)
from superlearner.core.durability.segments import SEGMENT_LOST
from superlearner.core.durability.set_aside import carried
from superlearner.core.instance.checkpoints import InstanceCheckpoints
from superlearner.core.instance.decisions import FetchVersions, ReadVersions, RecordEvent, Steps
from superlearner.errors import NOT_RESTORED, STATE_LOST, StartFailed, in_words

_AFTER_DAMAGE = (
    "It is running again. Repeat the lost changes, and check the disk and what else writes to those files."
)


class RestoreCandidates:
    """The checkpoints that a host may be restored from, newest first: the node's own, then those of other nodes.

    For the `first` host of an instance, other nodes may have a newer one unless the order names the newest, and the
    instance continues the numbering of those that it finds.
    """

    def __init__(
        self, order: StartInstance, checkpoints: InstanceCheckpoints, *, first: bool = False
    ) -> None:
        self._order = order
        self._checkpoints = checkpoints
        self._first = first
        self._queue: deque[CheckpointVersion] | None = None
        #: The versions tried before other nodes were queried, and whether they were intact; None afterwards.
        self._tried: dict[tuple[int, int], bool] | None = {}
        self._exact = None if checkpoints.has_own else order.exact
        #: Whether there is only one candidate: if the host does not start from it, the start fails.
        self.strict = self._exact is not None or checkpoints.durable
        #: Why each skipped version could not be used.
        self._refused: dict[tuple[int, int], Any] = {}
        #: Whether one of them was damaged, and a power cut is not the likely cause.
        self._found_damage = False
        #: The newest version that this start has set aside.
        self._set_aside: tuple[int, int] | None = None

    def next(self) -> Steps[CheckpointVersion | None]:
        """Return the next one; None means a start from scratch.

        Raises
        ------
        StartFailed
            The required checkpoint is unreachable or gone: an older one would lose acknowledged state.
        """
        if self._exact is not None:
            version = yield from self._exactly(self._exact)
        elif self._checkpoints.durable:
            version = yield from self._acknowledged()
        else:
            version = yield from self._next_older()
        if version is not None and self._first and version.epoch == self._order.epoch:
            self._checkpoints.seq = max(self._checkpoints.seq, version.seq)
        return version

    def refuse(self, version: CheckpointVersion, reason: Any) -> Steps[None]:
        """Record that a version cannot be used."""
        self._refused[version.version] = reason
        self._found_damage |= not version.intact and (
            type(version) is not TornCheckpoint or bool(version.why)
        )
        yield RecordEvent(
            "checkpoint_refused", reason, {"seq": version.seq, "checkpoint_epoch": version.epoch}
        )

    def set_aside(self, version: CheckpointVersion) -> None:
        """Keep a version that does not load, unless it is damaged or a newer one is kept."""
        if version.intact and version.version > (self._set_aside or ANY_VERSION):
            self._set_aside = version.version
            self._checkpoints.aside.add(version)

    def advice(self) -> dict[str, str]:
        """Return the ``advice`` for the event that reports a loss, if there is any."""
        parts = [_AFTER_DAMAGE] if self._found_damage else []
        if self._set_aside is not None:
            epoch, seq = self._set_aside
            parts.append(
                f"Checkpoint {seq} of epoch {epoch} was set aside. Fix the cause, then call "
                f"cluster.sandbox({self._order.spec.id!r}).restore({epoch}, {seq}), which replaces the current state."
            )
        return {"advice": " ".join(parts)} if parts else {}

    def loss(self, version: CheckpointVersion | None) -> str | None:
        """Return why a start from this version loses stored state; None if it loses nothing."""
        restored = () if version is None else version.version
        if self._refused and restored < (newest := max(self._refused)):
            return does_not_load(newest, self._refused[newest])
        floor = self._order.floor
        if self._first and self._exact is None and floor is not None and restored < floor:
            return "no replica of its newest checkpoint is left"
        return None

    def _exactly(self, wanted: tuple[int, int]) -> Steps[CheckpointVersion | None]:
        versions = yield from self._own()
        found = find(versions, wanted)
        if found is None:
            versions = yield from self._everywhere()
            found = find(versions, wanted)
            if found is None and self._order.tentative:
                # Timers keep running on the source of a migration, so its later checkpoints may have evicted this one.
                found = choose(v for v in versions if v.version > wanted)
        if found is None:
            raise StartFailed(f"there is no intact {_name(wanted)}", self._order.spec.id)
        if not self._order.tentative and (newest := choose(versions)) is not None and found < newest:
            self._checkpoints.aside.add(newest)  # a failed sandbox is restored from an older one
        return found

    def _acknowledged(self) -> Steps[CheckpointVersion | None]:
        own = yield from self._own()
        if own and own[0].intact:
            return own[0]
        versions = yield from self._everywhere()
        if not versions and self._order.floor is None:
            return None
        # Without fsync, durability does not cover what a power cut tears. Any other damage counts.
        counted = (v.version for v in versions if not isinstance(v, TornCheckpoint))
        needed = max([self._order.floor or ANY_VERSION, *counted])
        intact = choose(versions)
        if intact is None or intact.version < needed:
            self._require_readable(max(versions, default=None))
            raise StartFailed(f"{STATE_LOST}: {_what_is_left(versions)}", self._order.spec.id)
        for version in versions:
            if intact < version:
                yield from self.refuse(version, damage(version))
        return intact

    def _next_older(self) -> Steps[CheckpointVersion | None]:
        if self._queue is None:
            self._queue = deque((yield from self._own()))
        if not self._queue and self._tried is not None:
            tried = self._tried
            self._tried = None
            # Another node may have an intact replica of a damaged version.
            self._queue.extend(
                v
                for v in (yield from self._everywhere())
                if v.version not in tried or (not tried[v.version] and v.intact)
            )
        if not self._queue:
            return None
        version = self._queue.popleft()
        if self._set_aside is None:
            self._require_readable(version)
        if self._tried is not None:
            self._tried[version.version] = version.intact
        return version

    def _require_readable(self, version: CheckpointVersion | None) -> None:
        if isinstance(version, UnreadableCheckpoint):
            raise StartFailed(does_not_load(version.version, version.why), self._order.spec.id)

    def _own(self) -> Steps[Sequence[CheckpointVersion]]:
        own = of_this_sandbox(self._order, (yield ReadVersions()))
        # An instance on trial stores nothing: its node has what it started from, or older versions.
        unsure = self._order.expects is None and (self._first or self._checkpoints.tentative)
        outdated = bool(own) and own[0].version < (self._order.floor or ANY_VERSION)
        if unsure or outdated or not include_expected(self._order, own):
            return []
        self._inherit(own)
        return own

    def _everywhere(self) -> Steps[Sequence[CheckpointVersion]]:
        versions = yield from fetch(self._order, self._checkpoints)
        if not include_expected(self._order, versions):
            epoch, seq = self._order.expects or (0, 0)
            reason = f"its checkpoint {seq} of epoch {epoch} is on nodes that cannot be reached from here now"
            raise StartFailed(reason, self._order.spec.id)
        self._inherit(versions)
        return versions

    def _inherit(self, versions: Sequence[CheckpointVersion]) -> None:
        """Keep what the newest of these has set aside, whichever of them the host starts from."""
        if any(version.aside for version in versions) and (newest := choose(versions)) is not None:
            for version in carried(newest):
                self._checkpoints.aside.add(version)


def find(versions: Sequence[CheckpointVersion], wanted: tuple[int, int]) -> CheckpointVersion | None:
    """Return an intact version among these, or among those that they have set aside."""
    return choose(
        one for version in versions for one in (version, *carried(version)) if one.version == wanted
    )


def damage(version: CheckpointVersion) -> str:
    """Return what is wrong with a damaged version."""
    if isinstance(version, DamagedCheckpoint) and version.why:
        return version.why
    if isinstance(version, TornCheckpoint):
        return "it was not synced to disk when the machine went down"
    return SEGMENT_LOST if version.payload_intact else "its checksum is wrong"


def does_not_load(version: tuple[int, int], reason: Any) -> str:
    """Return the reason for a failed start from a checkpoint."""
    return f"{_name(version)} {NOT_RESTORED}: {in_words(reason)}"


def _what_is_left(versions: Sequence[CheckpointVersion]) -> str:
    if (intact := choose(versions)) is not None:
        return f"the newest intact replica, {_name(intact.version)}, may lack acknowledged changes"
    if versions:
        return f"all its checkpoints are damaged ({_name(versions[0].version)}: {damage(versions[0])})"
    return "no replica of its checkpoints is left"


def _name(version: tuple[int, int]) -> str:
    epoch, seq = version
    return f"checkpoint {seq} of epoch {epoch}"


def fetch(order: StartInstance, checkpoints: InstanceCheckpoints) -> Steps[Sequence[CheckpointVersion]]:
    """Return a sandbox's checkpoints from all nodes that may hold one, newest first."""
    sources = tuple(dict.fromkeys((*order.sources, *checkpoints.peers)))
    return of_this_sandbox(order, (yield FetchVersions(sources)))


def of_this_sandbox(
    order: StartInstance, versions: Sequence[CheckpointVersion]
) -> Sequence[CheckpointVersion]:
    """Exclude the checkpoints of a destroyed sandbox with the same id, and those from before a reset."""
    return [version for version in versions if version.epoch > order.above]


def include_expected(order: StartInstance, versions: Sequence[CheckpointVersion]) -> bool:
    """Return whether these, newest first, include everything that is known to be stored."""
    return order.expects is None or (bool(versions) and versions[0].version >= order.expects)
