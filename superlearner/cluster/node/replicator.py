"""Replicates checkpoints to other nodes, and fetches them back.

Nodes on one machine share the file of a large state, and others copy only the blocks that have changed. A restore
verifies the file's checksum.
"""

import asyncio
import pickle
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.cluster.node.confirmed_reports import ConfirmedReports
from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.node import Node
from superlearner.cluster.node.peers import Peers
from superlearner.cluster.node.state_copies import copy_blocks, gather_segments, state_of
from superlearner.cluster.storage.file_format import damaged
from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.durability.replies import Replication, replica_timeout
from superlearner.core.durability.segments import SegmentId, checksum_of, size_of, verified
from superlearner.core.durability.separation import NO_SEPARATION, OTHER_HOST, Separation
from superlearner.core.node_reports import CheckpointLeftReport, LargeCheckpointLeftReport
from superlearner.sandbox.state_files import StateFile, StateFolder

#: Maximum bytes of a checkpoint that the control plane keeps when no other place has it.
MAX_LEFT_SIZE = 512 * 2**20


class Replicator:
    """Replicates the checkpoints of `node`, which its peers reach at `address`."""

    def __init__(
        self, node: Node, address: str, lease: Lease, peers: Peers, reports: ConfirmedReports
    ) -> None:
        self._node = node
        self._address = address
        self._lease = lease
        self._peers = peers
        self._reports = reports
        #: By sandbox: the Unix time at which its newest replica here last had all its segment files.
        self._complete_at: dict[str, float] = {}
        #: Set while all workers may be killed: it is called with each sandbox whose checkpoint would not survive that.
        self.on_exposed: Callable[[str], None] | None = None

    async def replicate(
        self,
        version: CheckpointVersion,
        peers: Iterable[tuple[str, str]],
        *,
        replies_wait: bool,
        written: bool,
    ) -> Replication:
        """Store a checkpoint on `peers`, and in parallel in the state directory; return where it was stored.

        If `written` is false, the state directory is used only when no peer stores it.
        """
        if not self._lease.holds and not await self._lease.wait():
            return Replication(trouble="its node's lease has expired", stale=True)
        writer = self._node.writer
        client = self._peers.client
        policy = self._node.policy_of(version)
        keep = version.kept(policy.keep)
        syncs = writer is not None and writer.syncs(policy)
        written = written or syncs
        # A peer reads a large state, and the segments that it lacks, from here.
        pulled = version.large or bool(version.manifest)
        size = version.total_size
        if pulled:
            command = "copy"
            body = pickle.dumps((version.head(), keep, self._address))
            self._node.copying[version.sandbox, *version.version] = version
        else:
            command = "store"
            body = pickle.dumps((version.plain(), keep), pickle.HIGHEST_PROTOCOL)

        peers = tuple(peers)
        separation = NO_SEPARATION
        if writer is None and (replies_wait or policy.durability == "reply"):
            # A lost peer counts until the control plane has replaced it, perhaps with one on a third host.
            separation = self._peers.separation(self._address, peers)
            if size > MAX_LEFT_SIZE:
                separation = separation._replace(control_plane=0)

        reachable = tuple((node, address) for node, address in peers if address not in self._peers.lost)
        limit = replica_timeout(size, needed=True)
        needs_peer = (writer is None or not written) and not separation.control_plane
        asked = [
            (node, address, client.start_request(address, command, body, limit=limit))
            for node, address in self._peers.silent.choose(reachable, needed=needs_peer)
        ]
        try:
            if asked and not syncs:  # let the requests be sent, so that peers work while the loop writes
                await asyncio.sleep(0)
            if writer is None:
                copies = Replication()
            elif written:
                copies = await writer.write(version, policy)
            else:
                copies = Replication(in_directory=False)

            if late := [answer for _, _, answer in asked if not answer.done()]:
                await asyncio.wait(late, timeout=replica_timeout(size, needed=not replies_wait))
            # Those that have responded come first.
            for node, address, answer in sorted(asked, key=lambda request: not request[2].done()):
                if not answer.done() and not separation.awaits(node, copies):
                    self._peers.mark_silent(address)
                    continue
                # Do not raise its error: the traceback would keep the state file alive until garbage collection.
                if not answer.done():
                    await asyncio.wait((answer,))
                error = answer.exception()
                if isinstance(error, TimeoutError):
                    self._peers.mark_silent(address)
                if isinstance(error, OSError):
                    continue
                try:
                    refused = client.result(answer.result())
                except OSError:
                    continue
                copies = copies.with_response(node, stored=not refused)

            if copies.stale:
                return copies
            if replies_wait and separation.control_plane < OTHER_HOST and separation.is_confined(copies):
                copies = replace(copies, confined=True)  # a copy on the control plane would release no reply
            elif writer is None:
                copies = await self._spread(version, copies, separation, limit)
            elif copies.is_empty and not written:
                copies = await writer.write(version, policy)
            if self.on_exposed is not None and written:
                copies = await self._outlive_workers(version, copies, limit, self.on_exposed)
        finally:
            for _, _, answer in asked:
                answer.cancel()
            self._node.copying.pop((version.sandbox, *version.version), None)
        return copies

    async def _spread(
        self, version: CheckpointVersion, copies: Replication, separation: Separation, limit: float
    ) -> Replication:
        """Add a copy on the control plane if the peers' are too few or too near; note if they still are too near."""
        if separation is NO_SEPARATION and copies.nodes:
            return copies  # fast path: durable replies wait for this
        if separation.needs_control_plane(copies) and version.total_size <= MAX_LEFT_SIZE:
            left = await self._leave_copy(version, limit)
            trouble = "" if left else "the control plane does not answer"
            copies = replace(copies, on_control_plane=left, trouble=trouble)
        return replace(copies, confined=True) if separation.is_confined(copies) else copies

    async def _outlive_workers(
        self, version: CheckpointVersion, copies: Replication, limit: float, on_exposed: Callable[[str], None]
    ) -> Replication:
        """Add a copy on the control plane, unless it or the state directory has one."""
        if copies.in_directory or copies.on_control_plane:
            return copies
        if self._node.writer is None and version.total_size <= MAX_LEFT_SIZE:
            copies = replace(copies, on_control_plane=await self._leave_copy(version, limit))
        if not copies.on_control_plane:
            on_exposed(version.sandbox)
        return copies

    async def _leave_copy(self, version: CheckpointVersion, limit: float) -> bool:
        """Store a checkpoint on the control plane; return whether that was acknowledged.

        An unacknowledged report may be lost with this process.
        """
        if version.large or version.manifest:
            return await self._reports.send(
                limit,
                lambda number: LargeCheckpointLeftReport(
                    head=version.head(), address=self._address, number=number
                ),
            )
        return await self._reports.send(
            limit, lambda number: CheckpointLeftReport(version=version.plain(), number=number)
        )

    async def fetch(self, sandbox: str, sources: Iterable[tuple[str, str]]) -> list[CheckpointVersion]:
        """Return the checkpoints of a sandbox on this node and on `sources`, without duplicates."""
        # Another place may have what is damaged or missing here.
        found = {version.version: version for version in self._node.checkpoints.newest(sandbox)}
        known = frozenset(key for key, version in found.items() if version.intact)

        async def ask(address: str) -> list[dict[str, Any]]:
            try:
                return list(await self._peers.ask(address, "fetch", sandbox, known))
            except OSError:
                return []

        nodes = {address: node for node, address in sources if address != self._address}
        answers = await asyncio.gather(*map(ask, nodes))
        for address, answer in zip(nodes, answers, strict=True):
            for plain in answer:
                key = plain["epoch"], plain["seq"]
                if key in found and found[key].intact:
                    continue
                try:
                    fields = await self.copy_contents(plain, address, found.values())
                    found[key] = CheckpointVersion(**fields, source=nodes[address])
                except OSError:  # do not mistake an older one for the newest
                    found[key] = damaged(sandbox, key, f"its replica at {address} is damaged or unreachable")
        return list(found.values())

    async def copy_contents(
        self, head: Mapping[str, Any], address: str, fetched: Iterable[CheckpointVersion] | None = None
    ) -> dict[str, Any]:
        """Return the fields of another node's version with their contents; raise as `copy_state` does.

        Copies only the segments missing from this node's versions or, if given, from the intact ones in `fetched`.
        """
        fields = dict(head)
        sandbox = head["sandbox"]
        if "manifest" in head:
            own = self._node.checkpoints.newest(sandbox)
            held = own if fetched is None else [version for version in fetched if version.intact]
            copy = partial(self._copy_segment, sandbox, address)
            lost = bool(own) and self._has_lost_a_file(own[0])
            fields["segments"] = await gather_segments(head["manifest"], held, copy, damaged=lost)
        if not isinstance(head["payload"], bytes):
            fields["payload"] = await self.copy_state(head, address)
        return fields

    def _has_lost_a_file(self, replica: CheckpointVersion) -> bool:
        """Return whether a file of a replica was deleted, as by a cleaner of temporary files.

        Durable replies wait for this, so the files are examined only if their folder has changed.
        """
        states = self._node.states
        if states is None or not states.changed_since(self._complete_at.get(replica.sandbox, 0.0)):
            return False
        now = time.time()  # first, so that the next call notices a deletion during this one
        if not replica.intact:
            return True
        if replica.sandbox not in self._complete_at:
            for dropped in self._complete_at.keys() - self._node.checkpoints.sandboxes():
                del self._complete_at[dropped]
        self._complete_at[replica.sandbox] = now
        return False

    async def _copy_segment(self, sandbox: str, address: str, id: SegmentId) -> Content:
        found: bytes | str = await self._peers.ask(address, "segment", sandbox, id)
        if isinstance(found, bytes):
            return verified(id, found)
        states = self._states()
        size = size_of(id)
        checksum = checksum_of(id)
        if (shared := states.link(found, size, checksum)) is not None:
            return shared
        with states.new() as writer:
            await copy_blocks(size, partial(self._peers.ask, address, "segment", sandbox, id), writer)
            return writer.finish(size, checksum)

    def _states(self) -> StateFolder:
        if self._node.states is None:
            raise OSError("this node does not store states as files")
        return self._node.states

    async def copy_state(self, head: Mapping[str, Any], address: str) -> StateFile:
        """Copy a large state from another node; `head` is from `CheckpointVersion.head`.

        Nodes on one machine share the file; otherwise only the blocks that differ from the newest local version are
        sent. Raises OSError or TimeoutError if the state is unavailable, or the copy is corrupt or cannot be written.
        """
        if (shared := self._states().link(head["payload"], head["size"], head["checksum"])) is not None:
            return shared
        held = next((one for one in self._node.checkpoints.newest(head["sandbox"]) if one.large), None)
        try:
            return await self._copy_changes(head, address, held)
        except OSError as error:
            if held is None or isinstance(error, TimeoutError):
                raise
        # The file of that version may be missing or damaged on either node, although the wanted one is intact.
        return await self._copy_changes(head, address, None)

    async def _copy_changes(
        self, head: Mapping[str, Any], address: str, held: CheckpointVersion | None
    ) -> StateFile:
        """Copy a large state, and take the blocks that have not changed from `held`."""
        known = None if held is None else (*held.version, held.checksum)
        before = None if held is None else state_of([held], held.version)

        async def read(offset: int) -> bytes:
            which = head["sandbox"], (head["epoch"], head["seq"])
            block: bytes | None = await self._peers.ask(address, "read", *which, offset, known)
            if block is not None:
                return block
            assert before is not None
            return await asyncio.to_thread(before.read, offset)

        with self._states().new() as writer:
            await copy_blocks(head["size"], read, writer)
            return writer.finish(head["size"], head["checksum"])
