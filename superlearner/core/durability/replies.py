"""When a sandbox with ``durability="reply"`` may send a reply: once a checkpoint with its effect is stored.

This is group commit (DeWitt et al., "Implementation techniques for main memory database systems", SIGMOD 1984): while
one checkpoint is in flight, replies accumulate for the next.

The host uses `GroupCommit` to time its checkpoints, and sends its replies ahead of each. Its instance holds them in a
`ReplyGate`, decides by `why_not_durable` whether a checkpoint is durable, and by `Holders` whether the registry must
learn of it before any client does.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection
from typing import TYPE_CHECKING

from superlearner._util.immutable import immutable

if TYPE_CHECKING:  # hosts import this module, and need no more of the control machine
    from superlearner.core.control.instructions import Addresses


class GroupCommit:
    """Decides when to take the next checkpoint; only one is in flight at a time.

    >>> commit = GroupCommit()
    >>> commit.add_reply(), commit.add_reply()  # the first of a group triggers a checkpoint
    (True, False)
    >>> commit.begin()
    >>> commit.add_reply(), commit.end()        # one that arrives meanwhile waits for the next
    (False, True)
    >>> commit.begin()
    >>> commit.end()
    False
    """

    def __init__(self) -> None:
        self._due = False
        self._in_flight = False

    def idle(self) -> bool:
        """Return whether the outcome of every reply so far is known."""
        return not (self._due or self._in_flight)

    def add_reply(self) -> bool:
        """Record a waiting reply; return whether to take a checkpoint now."""
        now = self.idle()
        self._due = True
        return now

    def begin(self) -> None:
        """Record that a checkpoint was taken, which covers all replies so far."""
        self._due = False
        self._in_flight = True

    def end(self) -> bool:
        """Record that it was stored or has failed; return whether to take the next one now."""
        was_in_flight = self._in_flight
        self._in_flight = False
        return was_in_flight and self._due


class ReplyGate[T]:
    """Holds replies until a checkpoint that was taken after them is stored.

    Checkpoints have increasing marks, and a later one contains everything that an earlier one does.

    >>> gate = ReplyGate()
    >>> gate.hold("one")
    >>> mark = gate.mark()
    >>> gate.hold("two")                              # its effect may have missed that checkpoint
    >>> gate.stored(mark)
    >>> gate.due()
    ['one']
    """

    def __init__(self) -> None:
        self._uncovered: list[T] = []
        #: By mark, in order: the replies that its checkpoint is the first to cover.
        self._covered: deque[tuple[int, list[T]]] = deque()
        #: The last mark, the last stored one, and the last one that a reply has waited for.
        self._mark = 0
        self._stored = 0
        self._needed = 0
        self._frozen = False

    def hold(self, reply: T) -> None:
        """Hold a reply."""
        self._uncovered.append(reply)

    def follow(self, reply: T) -> bool:
        """Hold a read as long as the previous reply; return False if that was lost, so that it needs a checkpoint."""
        if self._uncovered:
            self._uncovered.append(reply)
        elif self._covered:
            self._covered[-1][1].append(reply)
        elif self._needed <= self._stored:
            self._covered.append((self._needed, [reply]))
        else:
            self.hold(reply)
            return False
        return True

    def mark(self) -> int:
        """Record that a checkpoint covers all held replies; return its mark."""
        self._mark += 1
        if self._uncovered:
            self._covered.append((self._mark, self._uncovered))
            self._uncovered = []
            self._needed = self._mark
        return self._mark

    def stored(self, mark: int) -> None:
        """Record that a checkpoint is durable."""
        self._stored = max(self._stored, mark)

    def due(self) -> list[T]:
        """Remove and return the replies that may be sent, in order."""
        return [] if self._frozen else self._take(self._stored)

    def lost(self, mark: int) -> list[T]:
        """Remove and return the replies that depend on a checkpoint that could not be stored."""
        return self._take(mark)

    def _take(self, mark: int) -> list[T]:
        taken: list[T] = []
        while self._covered and self._covered[0][0] <= mark:
            taken += self._covered.popleft()[1]
        return taken

    def freeze(self) -> None:
        """Release nothing: another instance starts from a checkpoint that may lack the effects of later replies."""
        self._frozen = True

    def thaw(self) -> None:
        """Release replies again: no other instance will start."""
        self._frozen = False

    @property
    def is_empty(self) -> bool:
        """Whether no reply is held.

        >>> ReplyGate().is_empty
        True
        """
        return not (self._uncovered or self._covered)

    @property
    def wants_more(self) -> bool:
        """Whether a held reply is not covered by any checkpoint yet."""
        return bool(self._uncovered)

    def clear(self) -> None:
        """Drop all replies: their callers were notified that the process died."""
        self._uncovered.clear()
        self._covered.clear()


@immutable
class Replication:
    """The outcome of storing a checkpoint outside its own node."""

    #: The peers that have it.
    nodes: tuple[str, ...] = ()
    #: Whether it is in the state directory; None where there is none.
    in_directory: bool | None = None
    #: Whether the control plane has accepted it; None if it was not asked, because others have it.
    on_control_plane: bool | None = None
    #: Why the directory, a peer or the control plane does not have it, where that is known.
    trouble: str = ""
    #: Whether a recipient knows a newer epoch.
    stale: bool = False
    #: Whether all copies are on its node's host, although one has to leave it; see `separation`.
    confined: bool = False

    @property
    def is_empty(self) -> bool:
        """Whether no replica exists; then a late peer is awaited, instead of counting as silent."""
        return not self.nodes and not self.in_directory

    def with_response(self, node: str, *, stored: bool) -> Replication:
        """Add a peer's response; a peer that has not stored the checkpoint knows a newer epoch.

        >>> Replication().with_response("beta", stored=True).with_response("gamma", stored=False)
        Replication(nodes=('beta',), in_directory=None, on_control_plane=None, trouble='', stale=True, confined=False)
        """
        nodes = (*self.nodes, node) if stored else self.nodes
        stale = self.stale or not stored
        return Replication(nodes, self.in_directory, self.on_control_plane, self.trouble, stale)


def why_not_durable(peers: Collection[str], replication: Replication) -> str | None:
    """Return why a checkpoint is not durable, or None.

    It must be in the state directory if there is one; otherwise on at least one peer, or with the control plane,
    and not confined to one host. Without any of these, its own node suffices.

    >>> why_not_durable(["beta"], Replication(("beta",))), why_not_durable([], Replication())
    (None, None)
    >>> why_not_durable(["beta", "gamma"], Replication())
    'none of the nodes for its copies could take it (beta, gamma)'
    >>> why_not_durable([], Replication(trouble="the control plane does not answer"))
    'the control plane does not answer'
    """
    if replication.stale:
        return replication.trouble or "another instance has taken over"
    if replication.in_directory is False:
        return replication.trouble
    if replication.confined:
        return "no node on another host could take a replica"
    if replication.nodes or replication.on_control_plane or replication.in_directory:
        return None
    if replication.trouble:
        return replication.trouble
    if peers:
        return f"none of the nodes for its copies could take it ({', '.join(sorted(peers))})"
    return None


#: Seconds that a peer may take to store a checkpoint: if another replica can release the replies, and if not.
OPTIONAL_TIMEOUT = 0.5
REQUIRED_TIMEOUT = 5.0
#: The bandwidth of a slow network in bytes per second, which extends these timeouts.
_SLOW = 10 * 2**20


def replica_timeout(size: int, *, needed: bool) -> float:
    """Return the seconds to wait for a peer to confirm a checkpoint of `size` bytes.

    A silent peer, such as one behind a cut link, must not delay replies whose effects are stored elsewhere.

    >>> replica_timeout(1000, needed=True), replica_timeout(100 * 2**20, needed=False)
    (5.0, 10.5)
    """
    return (REQUIRED_TIMEOUT if needed else OPTIONAL_TIMEOUT) + size // _SLOW


class SilentPeers:
    """The peers that have not confirmed a checkpoint in time: frozen, or behind a broken link.

    They get no checkpoints until they respond again, so that they delay replies only once.

    >>> silent = SilentPeers()
    >>> peers = (("beta", "tcp://b"), ("gamma", "tcp://c"))
    >>> silent.add("tcp://b"), silent.add("tcp://b")
    (True, False)
    >>> silent.choose(peers, needed=True)
    (('gamma', 'tcp://c'),)
    """

    def __init__(self) -> None:
        self._addresses: set[str] = set()

    def add(self, address: str) -> bool:
        """Record that a peer has timed out; return whether this is new."""
        new = address not in self._addresses
        self._addresses.add(address)
        return new

    def discard(self, address: str) -> None:
        """Record that a peer has responded, or that its connection has closed."""
        self._addresses.discard(address)

    def choose(self, peers: Addresses, *, needed: bool) -> Addresses:
        """Return the peers that get a checkpoint; if all are silent and a replica is `needed`, all of them."""
        responsive = tuple(peer for peer in peers if peer[1] not in self._addresses)
        if needed and not responsive:
            return peers
        return responsive


class Holders:
    """Decides whether a checkpoint must be reported to the registry before any reply is sent.

    The registry starts the next instance from any node with the last reported checkpoint or a newer one. Reporting each
    would cost more than storing it. So a report comes first only if some node may hold an older checkpoint that the
    registry would accept: a current or former peer that was sent such a checkpoint, and has not confirmed this one. The
    control plane counts as a node when it holds one.

    >>> holders = Holders()
    >>> holders.must_report(1, asked={"alpha", "beta"}, confirmed={"alpha", "beta"})   # the first report
    True
    >>> holders.reported(1)
    >>> holders.must_report(2, asked={"alpha", "beta"}, confirmed={"alpha", "beta"})
    False
    >>> holders.must_report(3, asked={"alpha", "gamma"}, confirmed={"alpha", "gamma"})  # beta has the first two
    True
    """

    def __init__(self) -> None:
        #: The newest checkpoint sent to each node, among those that the registry would accept.
        self._asked: dict[str, int] = {}
        #: Whether the registry has confirmed any report.
        self._reported = False

    def must_report(self, seq: int, asked: Collection[str], confirmed: Collection[str]) -> bool:
        """Record who was sent the newest checkpoint, and who has it; return whether to report it first."""
        self._asked.update(dict.fromkeys(asked, seq))
        return not self._reported or not self._asked.keys() <= set(confirmed)

    def reported(self, seq: int) -> None:
        """Record that the registry knows this checkpoint, and so accepts no older one."""
        self._reported = True
        self._asked = {node: newest for node, newest in self._asked.items() if newest >= seq}
