"""Checkpoint replicas: which nodes hold them, and which nodes (the peers) receive the next ones."""

from dataclasses import replace
from functools import partial

from superlearner.core.control.events import CheckpointStored
from superlearner.core.control.index import Index
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Addresses, SetPeers
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import OWNED, SandboxEntry
from superlearner.core.control.registry import Registry
from superlearner.core.durability.checkpoints import ANY_VERSION
from superlearner.core.info import CheckpointInfo
from superlearner.core.scheduling.placement import peers_for


class Replicas:
    """The holders and the peers of every sandbox."""

    def __init__(self, registry: Registry, nodes: Nodes, output: InstructionBuffer) -> None:
        self._registry = registry
        self._nodes = nodes
        self._output = output
        #: Node -> the sandboxes that have it as a peer.
        self.by_peer = Index()
        #: Node -> the sandboxes of which it holds a checkpoint.
        self.by_holder = Index()

    # -- Holders --

    def stored(self, entry: SandboxEntry, event: CheckpointStored) -> None:
        """Record the holders of a checkpoint, unless its epoch is stale; log it if it is new.

        An owner reports its newest checkpoint again whenever another node gets a replica.
        """
        current = {entry.record.epoch}
        current |= {entry.migration.epoch} if entry.migration and entry.migration.epoch else set()
        current |= {entry.seed.epoch} if entry.seed else set()
        if event.epoch not in current or event.epoch <= entry.above:
            detail = {"epoch": event.epoch, "seq": event.seq}
            self._output.record("stale_checkpoint", event, entry, reason="its epoch is over", detail=detail)
            return
        checkpoint = CheckpointInfo(event.epoch, event.seq, event.size, event.at)
        if event.safe or entry.record.spec.checkpoint.durability != "reply":
            entry.floor = max(entry.floor or ANY_VERSION, _version(checkpoint))
            entry.chosen = None
        before = entry.record.checkpoint
        changed = False
        holders = [node for node in event.nodes if not self._has_restarted(node, event)]
        for node in holders:
            known = entry.replicas.get(node)
            if node in self._nodes.records and (known is None or _version(known) < _version(checkpoint)):
                if known is None:
                    self.by_holder.add(node, entry.id)
                entry.replicas[node] = checkpoint
                changed = True
        if changed:
            self._registry.set(entry, checkpoint=self.newest(entry))
        if changed and (before is None or _version(before) < _version(checkpoint)):
            stored = {"seq": event.seq, "size": event.size, "nodes": holders}
            self._output.record("checkpoint_stored", event, entry, epoch=event.epoch, detail=stored)

    def _has_restarted(self, node: str, event: CheckpointStored) -> bool:
        """Return whether a delayed report names a node whose process, and so its replica, is gone."""
        live = self._nodes.records.get(node)
        return live is not None and event.addresses.get(node, live.address) != live.address

    def newest(self, entry: SandboxEntry) -> CheckpointInfo | None:
        """Return the newest checkpoint that a live node holds, with all its holders."""
        best = max(entry.replicas.values(), key=_version, default=None)
        if best is None:
            return None
        holders = (node for node, copy in entry.replicas.items() if _version(copy) == _version(best))
        return replace(best, nodes=tuple(holders))

    def sources(self, entry: SandboxEntry, first: str | None) -> Addresses:
        """Return the nodes to read a checkpoint from: the newest first, `first` before its equals.

        The last peers follow: one may hold a checkpoint whose report was lost with its sender. If no node is known to
        hold the checkpoint that is needed, all nodes follow: one may have rejoined with a replica.
        """
        known = sorted(
            entry.replicas, key=lambda node: (_version(entry.replicas[node]), node == first), reverse=True
        )
        held = _version(entry.replicas[known[0]]) if known else ANY_VERSION
        search = entry.chosen is not None or held < (entry.floor or ANY_VERSION)
        others = self._nodes.records if search else ()
        return self._nodes.addresses(dict.fromkeys([*known, *entry.peers, *others]))

    # -- Peers --

    def choose_peers(
        self, entry: SandboxEntry, node: str | None, keep: tuple[str, ...] = ()
    ) -> tuple[str, ...]:
        """Return the peers for a sandbox on `node`: the living ones of `keep`, then others.

        One of `keep` is replaced if all are in the failure domain of `node`, and another node is not.
        """
        wanted = self._registry.policy.replica_count(entry.record.spec)
        kept = tuple(peer for peer in keep if peer in self._nodes.records and peer != node)[:wanted]
        spread = self._nodes.spread
        distance = None
        if spread and node in self._nodes.records:
            distance = partial(self._nodes.distance, node)
            if all(distance(peer) < spread for peer in kept):
                kept = kept[: wanted - 1]
        if len(kept) == wanted:
            return kept
        others = (name for name in self._nodes.records if name not in kept)
        return kept + peers_for(entry.id, node, others, wanted - len(kept), distance)

    def set_peers(self, entry: SandboxEntry, peers: tuple[str, ...]) -> None:
        """Change the peers of a sandbox; `send_peers` notifies its owner."""
        for peer in entry.peers:
            self.by_peer.remove(peer, entry.id)
        for peer in peers:
            self.by_peer.add(peer, entry.id)
        entry.peers = peers
        self._registry.index_peers(entry)

    def send_peers(self, entry: SandboxEntry) -> None:
        """Send the owner its peers if they have changed; a starting one gets them once it runs."""
        peers = self._nodes.addresses(entry.peers)
        record = entry.record
        if peers != entry.peers_sent and entry.phase in OWNED and entry.phase != "starting":
            entry.peers_sent = peers
            self._output.add(SetPeers(entry.id, str(record.node), str(record.address), record.epoch, peers))

    # -- Membership changes --

    def node_joined(self, *, wider: bool) -> None:
        """Offer the new node to sandboxes with too few peers; to all, if it makes the cluster's spread `wider`."""
        owned = [id for id, entry in self._registry.entries.items() if entry.phase in OWNED] if wider else ()
        for sandbox in list(owned or self._registry.under_replicated):
            entry = self._registry.entries[sandbox]
            self.set_peers(entry, self.choose_peers(entry, entry.record.node, entry.peers))
            self.send_peers(entry)

    def holder_lost(self, node: str) -> None:
        """Forget the checkpoints that a lost node held."""
        for sandbox in self.by_holder.at(node):
            entry = self._registry.entries[sandbox]
            del entry.replicas[node]
            self.by_holder.remove(node, entry.id)
            self._registry.set(entry, checkpoint=self.newest(entry))

    def peer_lost(self, node: str) -> None:
        """Replace a lost node as a peer."""
        for sandbox in self.by_peer.at(node):
            entry = self._registry.entries[sandbox]
            kept = tuple(peer for peer in entry.peers if peer != node)
            owned = entry.phase in OWNED
            self.set_peers(entry, self.choose_peers(entry, entry.record.node, kept) if owned else kept)
            self.send_peers(entry)

    def forget(self, entry: SandboxEntry) -> None:
        """Forget the holders and the peers of a sandbox that is destroyed or reset."""
        for node in entry.replicas:
            self.by_holder.remove(node, entry.id)
        entry.replicas.clear()
        self.set_peers(entry, ())


def _version(checkpoint: CheckpointInfo) -> tuple[int, int]:
    return checkpoint.epoch, checkpoint.seq
