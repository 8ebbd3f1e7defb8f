"""The checkpoints of one instance: numbered, stored on its node, replicated to its peers, and reported."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from superlearner.core.control.instructions import Addresses, StartInstance
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.replies import Holders, Replication, why_not_durable
from superlearner.core.durability.set_aside import SetAside
from superlearner.core.instance.decisions import (
    EndCheckpoint,
    FlushReports,
    HostCheckpoint,
    ReadClock,
    RecordEvent,
    ReplicateVersion,
    RunExclusively,
    SendReport,
    Sleep,
    Spawn,
    Steps,
    StoreVersion,
)
from superlearner.core.node_reports import CheckpointStoredReport

#: Seconds between reports of checkpoints for durable replies, unless the registry must know immediately.
REPORT_INTERVAL = 1.0
#: Seconds that the control plane has to handle a report that replies wait for.
REPORT_TIMEOUT = 5.0
#: Retries of such a report before replies fail: a large graph can block a scheduler for minutes.
REPORT_RETRIES = 24
#: Seconds that replies wait for a replica on another host, whose worker a task may block, and between two attempts.
OTHER_HOST_TIMEOUT = 120.0
_OTHER_HOST_RETRY = 0.25
_REPLICATION = "replication"
#: Stands for the control plane among the nodes that may have a checkpoint.
_CONTROL_PLANE = ""


class InstanceCheckpoints:
    """Numbers and stores the checkpoints of an instance; only the newest is replicated."""

    def __init__(self, order: StartInstance) -> None:
        self._node = order.node
        self._sandbox = order.spec.id
        self._epoch = order.epoch
        #: Whether replies wait for checkpoints.
        self.durable = order.spec.checkpoint.durability == "reply"
        #: The nodes that get replicas.
        self.peers: Addresses = order.peers
        #: While True, no checkpoint is stored: this instance does not own the sandbox yet, and a stored one would
        #: fence off the owner.
        self.tentative = order.tentative
        #: Whether replies may wait for another host. Not during a start, when no lost peer would be replaced.
        self.awaits_other_host = False
        #: What was last stored: ``epoch seq size nodes at``, and ``trouble`` if it has too few replicas.
        self.stored: dict[str, Any] | None = None
        #: The number of the newest checkpoint.
        self.seq = 0
        #: The checkpoints that did not load, which every new one carries.
        self.aside = SetAside()
        self._newest: CheckpointVersion | None = None
        #: Whether the state directory lacks what was last stored.
        self._unwritten = False
        self._holders = Holders()
        #: The address to which each peer's last replica was sent.
        self._addresses: dict[str, str] = {}
        #: The newest checkpoint that durable replies may rely on.
        self._relied_on = 0
        self._reported_at: float | None = None
        self._report_due = False

    @property
    def has_own(self) -> bool:
        """Whether this instance has stored a checkpoint on its node."""
        return self.seq > 0 and not self.tentative

    def store(self, saved: HostCheckpoint, at: float) -> Steps[CheckpointVersion]:
        """Number a checkpoint taken at Unix time `at`, and store it here; raise `StaleEpoch` if no longer the owner."""
        self.seq += 1
        version = CheckpointVersion.of(
            self._sandbox,
            self._epoch,
            self.seq,
            saved.payload,
            at=at,
            next_serial=saved.next_serial,
            manifest=saved.manifest,
            segments=saved.segments,
        )
        if self.aside.versions:
            version = yield from self._with_set_aside(version)
        if not self.tentative:
            yield StoreVersion(version)
        self._newest = version
        return version

    def _with_set_aside(self, version: CheckpointVersion) -> Steps[CheckpointVersion]:
        for (epoch, seq), why in self.aside.prune().items():
            reason = f"checkpoint {seq} of epoch {epoch} is no longer set aside, as {why}"
            advice = "checkpoints() lists the others, and restore(epoch, seq) returns to one."
            yield RecordEvent("state_lost", reason, {"advice": advice})
        return self.aside.attach(version) if self.aside.versions else version

    def release(self) -> None:
        """Drop the versions, which may be large: the instance has exited."""
        self.aside = SetAside()
        self._newest = None

    # -- Replication

    def replicate(self, version: CheckpointVersion, first: str | None = None) -> Steps[dict[str, Any]]:
        """Replicate a version and report it; return its ``epoch seq size nodes``, and ``trouble`` if any.

        If `first` is a peer, only it gets a replica now; `complete` does the others, and the state directory.
        """
        chosen = tuple(peer for peer in self.peers if peer[0] == first)
        replicating = self._replicate(version, chosen or None, reports=True, written=not chosen)
        nodes, trouble = yield RunExclusively(_REPLICATION, replicating)
        return _describe(version, trouble, nodes=nodes)

    def complete(self, *, reports: bool = True) -> Steps[None]:
        """Replicate the newest version to wherever `replicate` has not.

        An instance that is no longer the owner must not report it: that would look as if it were still running.
        """
        yield RunExclusively(_REPLICATION, self._complete(reports))

    def _complete(self, reports: bool) -> Steps[None]:
        newest = self._newest
        held = self.stored
        if newest is None or held is None or held["seq"] != newest.seq:
            return
        others = tuple(peer for peer in self.peers if peer[0] not in held["nodes"])
        if not others and not self._unwritten:
            return
        if reports:
            yield from self._replicate(newest, others, held["nodes"], reports=True)
        else:
            yield ReplicateVersion(newest, others)

    def replicate_newest(self) -> Steps[None]:
        """Replicate the newest version, unless that is done."""
        yield RunExclusively(_REPLICATION, self._replicate_newest())

    def _replicate_newest(self) -> Steps[None]:
        # Several versions may have been taken while one was being copied.
        newest = self._newest
        if newest is not None and (self.stored is None or self.stored["seq"] < newest.seq):
            yield from self._replicate(newest, reports=True)

    def make_durable(self, version: CheckpointVersion) -> Steps[str | None]:
        """Replicate this or a newer version for durable replies; return why it is not durable, or None."""
        trouble: str | None = yield RunExclusively(_REPLICATION, self._make_durable(version))
        return trouble

    def _make_durable(self, version: CheckpointVersion) -> Steps[str | None]:
        if version.seq <= self._relied_on:
            return None
        assert self._newest is not None
        _, trouble = yield from self._replicate(self._newest, reports=False)
        return trouble

    def _replicate(
        self,
        version: CheckpointVersion,
        to: Addresses | None = None,
        holders: Sequence[str] = (),
        *,
        reports: bool,
        written: bool = True,
    ) -> Steps[tuple[list[str], str | None]]:
        """Replicate to `to` (None: all peers); return the holders, and why the version is not durable."""
        if self.tentative:
            return [], "this instance is not the owner yet"
        peers = [node for node, _ in self.peers]
        replies_wait = self.durable and not reports
        if to is None:  # the peers may have changed while this was queued
            to = self.peers
        replication: Replication = yield ReplicateVersion(version, to, replies_wait, written)
        if replication.confined and replies_wait and self.awaits_other_host:
            to, replication = yield from self._await_other_host(version, to, replication)
            peers = [node for node, _ in to]
        if version.large:
            yield EndCheckpoint()
        nodes = [*(holders or [self._node]), *replication.nodes]
        trouble = why_not_durable(peers, replication)
        if self.stored is not None and version.seq < self.stored["seq"]:
            return nodes, trouble
        self._unwritten = replication.in_directory is False
        self.stored = _describe(version, trouble, nodes=nodes, at=version.at)
        self._addresses.update(to)

        asked = [self._node, *peers]
        confirmed = list(nodes)
        if replication.on_control_plane is not None:
            asked.append(_CONTROL_PLANE)
        if replication.on_control_plane:
            confirmed.append(_CONTROL_PLANE)
        report_first = self.durable and self._holders.must_report(version.seq, asked, confirmed)
        yield from self._report(now=reports or report_first)
        if trouble is None and report_first:
            if not (yield from self._flush_reports(REPORT_RETRIES if replies_wait else 0)):
                return nodes, "the control plane does not answer"
            self._holders.reported(version.seq)
        if trouble is None:
            self._relied_on = version.seq
        return nodes, trouble

    def _await_other_host(
        self, version: CheckpointVersion, first: Addresses, replication: Replication
    ) -> Steps[tuple[Addresses, Replication]]:
        """Retry until a copy has left this host; return all peers that were asked, and the combined outcome."""
        asked = dict(first)
        deadline = (yield ReadClock()) + OTHER_HOST_TIMEOUT
        while replication.confined and (yield ReadClock()) < deadline and (yield Sleep(_OTHER_HOST_RETRY)):
            # The peers change meanwhile if the control plane replaces those of a lost host.
            holders = [node for node in replication.nodes if (node, asked[node]) in self.peers]
            lacking = tuple(peer for peer in self.peers if peer[0] not in holders)
            asked.update(lacking)
            retried: Replication = yield ReplicateVersion(version, lacking, replies_wait=True)
            on_control_plane = (
                replication.on_control_plane if retried.on_control_plane is None else retried.on_control_plane
            )
            replication = replace(
                retried, nodes=(*holders, *retried.nodes), on_control_plane=on_control_plane
            )
        return tuple(asked.items()), replication

    # -- Reports

    def _report(self, *, now: bool) -> Steps[None]:
        at: float = yield ReadClock()
        if now or self._reported_at is None or at >= self._reported_at + REPORT_INTERVAL:
            self._reported_at = at
            self._report_due = False
            yield SendReport(self._stored_report())
        elif not self._report_due:
            self._report_due = True
            yield Spawn(self._report_later(self._reported_at + REPORT_INTERVAL - at))

    def _stored_report(self) -> CheckpointStoredReport:
        stored = self.stored
        assert stored is not None
        return CheckpointStoredReport(
            sandbox=self._sandbox,
            epoch=stored["epoch"],
            seq=stored["seq"],
            size=stored["size"],
            at=stored["at"],
            nodes=tuple(stored["nodes"]),
            addresses=dict(self._addresses),
            is_durable="trouble" not in stored,
        )

    def _flush_reports(self, retries: int) -> Steps[bool]:
        """Return whether the control plane has handled the last report. An instance that is stopping does not retry."""
        while not (yield FlushReports(REPORT_TIMEOUT)):
            if not retries or not (yield Sleep(0.0)):
                return False
            retries -= 1
            yield from self._report(now=True)  # the last one may have been lost
        return True

    def _report_later(self, wait: float) -> Steps[None]:
        if (yield Sleep(wait)) and self._report_due:
            yield from self._report(now=True)

    # -- Its owner

    def confirm_owner(self) -> Steps[None]:
        """Store the newest version and all later ones: this instance has become the owner."""
        if self.tentative:
            self.tentative = False
            if self._newest is not None:
                yield StoreVersion(self._newest)
                yield from self.replicate(self._newest)

    def set_peers(self, peers: Sequence[tuple[str, str]]) -> Steps[None]:
        """Replicate to these nodes from now on, starting with the newest version. Only the owner is sent its peers."""
        before = set(self.peers)
        self.peers = tuple((node, address) for node, address in peers)
        if self.tentative:
            yield from self.confirm_owner()
        elif set(self.peers) - before and self._newest is not None:
            yield from self.replicate(self._newest)


def _describe(version: CheckpointVersion, trouble: str | None, **more: Any) -> dict[str, Any]:
    stored = {"epoch": version.epoch, "seq": version.seq, "size": version.size, **more}
    return stored | {"trouble": trouble} if trouble else stored
