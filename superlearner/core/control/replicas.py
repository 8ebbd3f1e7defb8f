"""Checkpoint replicas: which nodes hold them, and which nodes (the peers) receive the next ones."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from superlearner.core.control.events import CheckpointStored
from superlearner.core.control.index import Index
from superlearner.core.control.instructions import Addresses, SetPeers
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import OWNED, Work
from superlearner.core.control.registry import Registry
from superlearner.core.durability.checkpoints import ANY_VERSION
from superlearner.core.info import CheckpointInfo
from superlearner.core.scheduling.placement import peers_for


class Copies:
    """The holders and the peers of every sandbox."""

    def __init__(self, registry: Registry, nodes: Nodes, outbox: Outbox) -> None:
        self._registry = registry
        self._nodes = nodes
        self._outbox = outbox
        #: Node -> the sandboxes that have it as a peer.
        self.by_peer = Index()
        #: Node -> the sandboxes of which it holds a checkpoint.
        self.by_holder = Index()

    # -- Holders --

    def stored(self, work: Work, event: CheckpointStored) -> None:
        """Note which nodes hold a checkpoint, unless its epoch is over; record it if it is new.

        An owner reports its newest checkpoint again whenever another node gets a copy.
        """
        current = {work.record.epoch} | ({work.move.epoch} if work.move and work.move.epoch else set())
        current |= {work.seed.epoch} if work.seed else set()
        if event.epoch not in current or event.epoch <= work.above:
            detail = {"epoch": event.epoch, "seq": event.seq}
            self._outbox.record("stale_checkpoint", event, work, reason="its epoch is over", detail=detail)
            return
        checkpoint = CheckpointInfo(event.epoch, event.seq, event.size, event.at)
        if event.safe or work.record.spec.checkpoint.durability != "reply":
            work.floor, work.chosen = max(work.floor or ANY_VERSION, _version(checkpoint)), None
        before, changed = work.record.checkpoint, False
        for node in event.nodes:
            known = work.copies.get(node)
            if node in self._nodes.records and (known is None or _version(known) < _version(checkpoint)):
                if known is None:
                    self.by_holder.add(node, work.id)
                work.copies[node] = checkpoint
                changed = True
        if changed:
            self._registry.set(work, checkpoint=self.newest(work))
        if changed and (before is None or _version(before) < _version(checkpoint)):
            stored = {"seq": event.seq, "size": event.size, "nodes": list(event.nodes)}
            self._outbox.record("checkpoint_stored", event, work, epoch=event.epoch, detail=stored)

    def newest(self, work: Work) -> CheckpointInfo | None:
        """Return the newest checkpoint that a living node holds, with all its holders."""
        best = max(work.copies.values(), key=_version, default=None)
        if best is None:
            return None
        holders = (node for node, copy in work.copies.items() if _version(copy) == _version(best))
        return replace(best, nodes=tuple(holders))

    def sources(self, work: Work, first: str | None) -> Addresses:
        """Return the nodes to read a checkpoint from: the newest first, `first` before its equals.

        The last peers follow: one may hold a checkpoint whose report was lost with its sender. If no node is known to
        hold the checkpoint that is needed, all nodes follow: one may have rejoined with a replica.
        """
        known = sorted(
            work.copies, key=lambda node: (_version(work.copies[node]), node == first), reverse=True
        )
        held = _version(work.copies[known[0]]) if known else ANY_VERSION
        search = work.chosen is not None or held < (work.floor or ANY_VERSION)
        others = self._nodes.records if search else ()
        return self._nodes.addresses(dict.fromkeys([*known, *work.peers, *others]))

    # -- Peers --

    def choose_peers(self, work: Work, node: str | None, keep: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Return the peers for a sandbox on `node`: the living ones of `keep`, then others.

        One of `keep` is replaced if all are in the failure domain of `node`, and another node is not.
        """
        copies = self._registry.policy.copies(work.record.spec)
        kept = tuple(peer for peer in keep if peer in self._nodes.records and peer != node)[:copies]
        spread, distance = self._nodes.spread, None
        if spread and node in self._nodes.records:
            distance = partial(self._nodes.distance, node)
            if all(distance(peer) < spread for peer in kept):
                kept = kept[: copies - 1]
        if len(kept) == copies:
            return kept
        others = (name for name in self._nodes.records if name not in kept)
        return kept + peers_for(work.id, node, others, copies - len(kept), distance)

    def set_peers(self, work: Work, peers: tuple[str, ...]) -> None:
        """Change the peers of a sandbox; `send_peers` tells its owner."""
        for peer in work.peers:
            self.by_peer.remove(peer, work.id)
        for peer in peers:
            self.by_peer.add(peer, work.id)
        work.peers = peers
        self._registry.mark_short(work)

    def send_peers(self, work: Work) -> None:
        """Send the owner its peers if they have changed; a starting one gets them once it runs."""
        peers = self._nodes.addresses(work.peers)
        record = work.record
        if peers != work.peers_sent and work.phase in OWNED and work.phase != "starting":
            work.peers_sent = peers
            self._outbox.add(SetPeers(work.id, str(record.node), str(record.address), record.epoch, peers))

    # -- Nodes and sandboxes that come and go --

    def node_joined(self, *, wider: bool) -> None:
        """Give the new node to sandboxes that have too few peers; to all, if it makes the cluster's spread `wider`."""
        owned = [id for id, work in self._registry.work.items() if work.phase in OWNED] if wider else ()
        for sandbox in list(owned or self._registry.short):
            work = self._registry.work[sandbox]
            self.set_peers(work, self.choose_peers(work, work.record.node, work.peers))
            self.send_peers(work)

    def holder_lost(self, node: str) -> None:
        """Forget the checkpoints that a lost node held."""
        for sandbox in self.by_holder.at(node):
            work = self._registry.work[sandbox]
            del work.copies[node]
            self.by_holder.remove(node, work.id)
            self._registry.set(work, checkpoint=self.newest(work))

    def peer_lost(self, node: str) -> None:
        """Replace a lost node as a peer."""
        for sandbox in self.by_peer.at(node):
            work = self._registry.work[sandbox]
            kept = tuple(peer for peer in work.peers if peer != node)
            owned = work.phase in OWNED
            self.set_peers(work, self.choose_peers(work, work.record.node, kept) if owned else kept)
            self.send_peers(work)

    def forget(self, work: Work) -> None:
        """Forget the holders and the peers of a sandbox that is destroyed or reset."""
        for node in work.copies:
            self.by_holder.remove(node, work.id)
        work.copies.clear()
        self.set_peers(work, ())


def _version(checkpoint: CheckpointInfo) -> tuple[int, int]:
    return checkpoint.epoch, checkpoint.seq
