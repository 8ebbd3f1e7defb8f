"""The requests that clients may send to the control plane: the public methods of `Requests` below ``-- Requests``."""

from __future__ import annotations

import asyncio
import operator
import os
import pickle
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from typing import TYPE_CHECKING, Any, Protocol

import msgpack

from superlearner import setting
from superlearner._util.clocks import unix_time
from superlearner._util.fast_dataclass import changed
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.protocol_version import PROTOCOL_VERSION
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.control.actor_collector import ActorCollector, CollectorHost
from superlearner.cluster.control.alert_monitor import AlertMonitor
from superlearner.cluster.control.application_versions import ApplicationVersions
from superlearner.cluster.control.backups import BackupHost, Backups
from superlearner.cluster.control.concealment import Concealments
from superlearner.cluster.control.faults import FaultControl, FaultTarget
from superlearner.cluster.control.held_tasks import HeldTasks
from superlearner.cluster.control.offer_registry import OfferRegistry
from superlearner.cluster.control.protocols import NodeLauncher
from superlearner.cluster.control.unnamed_actors import LONG_GRACE, UnnamedActors
from superlearner.cluster.node.commands import InstanceGone
from superlearner.cluster.wire.channel import ServedChannel
from superlearner.cluster.wire.names import node_id
from superlearner.core.attribution import Attribution
from superlearner.core.concealment import ConcealmentRecord
from superlearner.core.control.events import (
    ControlEvent,
    CreateRequested,
    DestroyRequested,
    DrainRequested,
    GroupCreateRequested,
    GroupDestroyRequested,
    GroupRestartRequested,
    MigrationRequested,
    ResetRequested,
    RespecifyRequested,
    RestartRequested,
)
from superlearner.core.control.records import SandboxRecord
from superlearner.core.control.version_history import VersionChanged, digest
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.listings import merge_listings
from superlearner.core.durability.stamps import CONNECTIONS_PER_ERA
from superlearner.core.durability.steps import Claim, TaskOrder, TaskOutcome
from superlearner.core.health.alerts import Alert
from superlearner.core.health.bottlenecks import Bottlenecks
from superlearner.core.health.deliveries import Sweep
from superlearner.core.health.links import Reading
from superlearner.core.health.scores import ClusterScore
from superlearner.core.history import Event
from superlearner.core.info import (
    ApplicationVersion,
    CheckpointListing,
    ClusterStatus,
    GroupInfo,
    HeldStep,
    Migration,
    NodeInfo,
    NodeSurvey,
    PlacementRow,
    SandboxInfo,
)
from superlearner.core.link_faults import CLIENT, SCHEDULER, FaultRecord
from superlearner.core.message_reports import MessageReport, TaskReport
from superlearner.core.offers import Offer
from superlearner.core.scheduling.rebalance import Suggestion, planning
from superlearner.core.scheduling.usage import sustained_usage
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import MEASURED, EventWithRows, Rows
from superlearner.core.snapshot.serialization import event_to_plain
from superlearner.core.spec import GroupSpec, SandboxSpec, validate_labels
from superlearner.errors import (
    CheckpointFailed,
    GroupFailed,
    InvalidSpec,
    NoConnection,
    NoSandbox,
    ReloadFailed,
    SandboxDown,
    SandboxFailed,
    StaleEpoch,
    SuperlearnerError,
    UnknownNode,
    Unsupported,
    in_words,
    sandbox_failure,
)
from superlearner.errors.sandboxes import is_from_other_python, needs_reload
from superlearner.otp.application import Packed
from superlearner.sandbox.limits import limits
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.parcel import Deferred
from superlearner.sandbox.protocol.statuses import ERROR, OK, REFUSED, Refusal

if TYPE_CHECKING:
    from distributed.comm import Comm

#: A running sandbox's (node, address, epoch, pid, status, addresses of standby nodes).
Found = tuple[str, str, int, int | None, str, tuple[str, ...]]


#: Read from disk once, before schedulers are forked.
_VERSION = version("superlearner")
#: Seconds that a lookup waits for a new location if the caller reports the current one as stale.
_STALE_LOOKUP_WAIT = 0.25
#: Seconds that a reload waits for a busy process, however short ``move-timeout`` is.
_MIN_RELOAD_PATIENCE = 5.0
#: Steps of planning a rebalance, of some microseconds each, between two turns of the event loop.
_PLANNING_STEPS = 100


class _Serialised(bytes):
    """A response that is already serialised."""


class ServedPlane(BackupHost, CollectorHost, FaultTarget, Protocol):
    """What the request handlers need of the control plane."""

    actor_collector: ActorCollector
    alert_monitor: AlertMonitor
    attribution: Attribution
    concealments: Concealments
    faults: FaultControl
    held_tasks: HeldTasks
    versions: ApplicationVersions
    unnamed_actors: UnnamedActors

    @property
    def keeps_state(self) -> bool:
        """Whether there is a state directory or an object store."""

    def refuse_temporary(self, spec: SandboxSpec) -> None:
        """Raise `Unsupported` if a durable sandbox would end with the scheduler, and no client allows that."""

    async def require_stored(self, id: str, change: str) -> None:
        """Raise `NotDurable` if the object store lacks a change that has taken effect."""

    async def stored_checkpoints(self, sandbox: str, timeout: float) -> CheckpointListing:
        """List a sandbox's checkpoints in the state directory or the object store."""

    def inventory(self) -> dict[str, Any]:
        """Return everything held for sandboxes."""

    def note_links(self, source: str, readings: Mapping[str, Reading]) -> None:
        """Record what a node or a client has measured on its links, by the address of the other end."""

    def forget(self, node: str) -> None:
        """Remove a node permanently."""

    async def retire(self, node: str, address: str) -> None:
        """Stop the worker of a drained node."""

    async def expect(self, address: str, sandbox: str) -> None:
        """Prepare a node for a sandbox that will migrate to it."""

    def now(self) -> float:
        """Return the time of an event."""

    def trace(self, sandbox: str) -> None:
        """Have a sandbox report its messages for a while."""

    def hold_timers(self, sandbox: str) -> None:
        """Have an actor that is down hold its timers when it starts."""

    async def on_instance(self, address: str, sandbox: str, epoch: int, method: str, *args: Any) -> Any:
        """Call a method of an instance."""

    async def wait_change(self) -> None:
        """Wait until the next event has been handled."""

    async def wait_record_change(self, record: SandboxRecord) -> None:
        """Wait until a sandbox's record differs from `record`."""

    async def wait_for_place(self, spec: SandboxSpec) -> None:
        """Wait while a new sandbox has no place, but can expect one."""

    def expected_jobs(self) -> str:
        """Describe the batch jobs that have yet to provide a node."""

    async def wait_for_nodes(self, names: Iterable[str]) -> None:
        """Wait until the named nodes have joined."""


class Requests:
    """Serves the requests of clients."""

    def __init__(self, plane: ServedPlane) -> None:
        self._plane = plane
        #: When each recording expires, as Unix time.
        self._recordings: dict[str, float] = {}
        #: Follows a Dask task, given its key and one of its reports.
        self.watch_task: Callable[[Any, MessageReport], None] = lambda _key, _report: None
        #: The id of the cluster; None for a local manager or a simulation.
        self.cluster_id: str | None = None
        #: Channels of clients that receive events, with the kinds they want; None: all kinds, and samples.
        self._subscribers: dict[ServedChannel, frozenset[str] | None] = {}
        #: Subscribers that maintain a snapshot, and so get every event with its rows.
        self._followers: set[ServedChannel] = set()
        self._connections = 0
        self._offers = OfferRegistry()
        self._backups = Backups(plane, self.checkpoint)
        #: The cached, serialised sandbox list, after its cache key.
        self._listed: tuple[tuple[Any, ...], _Serialised] | None = None

    async def serve(self, comm: Comm) -> None:
        """Serve one client until it disconnects."""
        channel = ServedChannel(comm)
        grace = 2 * setting.get("connect-timeout")

        def handle(message: tuple[Any, ...]) -> None:
            nonlocal grace
            verb, id, *body = message
            if verb == "subscribe":
                kinds = body[0] if body else None
                if len(body) > 1 and body[1] is not None:  # how long the client would try to reconnect
                    grace = body[1]
                self._subscribers[channel] = None if kinds is None else frozenset(kinds)
                self._announce_era(channel)
                channel.answer(id, OK, payload.dumps(None))
            elif verb == "unreachable":
                self._plane.note_links(CLIENT, {address: Reading(*fields) for address, *fields in body[0]})
            elif verb == "carried_out":
                self._offers.respond(channel, *body)
            elif verb in REQUESTS or verb == "offer":
                if verb == "snapshot":
                    self._followers.add(channel)
                channel.spawn(self._respond(channel, id, partial(self._handle, channel, verb, body[0])))
            else:
                why = f"This cluster's version of superlearner does not support {verb!r}."
                channel.answer(id, REFUSED, ["unsupported", True, why])

        try:
            await channel.serve(handle)
        finally:
            self._subscribers.pop(channel, None)
            self._followers.discard(channel)
            if channel.timed_out:
                grace = max(grace, LONG_GRACE)
            self._plane.unnamed_actors.disconnected(channel, grace)
            for offer in self._offers.gone(channel):
                self._record_offer(offer, "operation_removed", reason="its process has ended")

    def disconnect_clients(self) -> None:
        """Break the clients' connections, as a killed scheduler would; they try to reconnect."""
        for channel in self._subscribers:
            channel.comm.abort()
        self._subscribers.clear()

    def _announce_era(self, subscriber: ServedChannel) -> None:
        """Count a new subscriber, and keep all informed of the era; see `superlearner.core.durability.stamps`."""
        self._connections += 1
        era, later = divmod(self._connections, CONNECTIONS_PER_ERA)
        if era:
            for channel in [subscriber] if later else self._subscribers:
                channel.push(("era", era))

    async def _handle(self, channel: ServedChannel, verb: str, body: bytes) -> Any:
        kwargs = payload.loads(body, "the request")
        match verb:
            case "offer":
                return await self._offer(channel, **kwargs)
            case "keep":
                return await self.keep(client=channel, **kwargs)
            case "sandboxes":
                return await self._list(**kwargs)
            case "add_node" | "remove_node" | "drain":
                with self._plane.concealments.restoration.changing():
                    return await getattr(self, verb)(**kwargs)
        return await getattr(self, verb)(**kwargs)

    async def _respond(
        self, channel: ServedChannel, id: int, work: Callable[[], Coroutine[Any, Any, Any]]
    ) -> None:
        try:
            value = await work()
            answer = OK, value if isinstance(value, _Serialised) else payload.dumps(value, "the answer")
        except SuperlearnerError as error:
            if isinstance(error, NoSandbox):
                error = self._plane.actor_collector.not_found(error.target)
            answer = ERROR, payload.dumps(error, "the error")  # expected errors are sent without a traceback
        except Exception as error:
            answer = ERROR, payload.dumps_error(error)
        channel.answer(id, *answer)

    def push_event(self, event: Event) -> None:
        """Push an event to the subscribers of its kind, and with its rows to followers."""
        plain = with_rows = None
        for channel, kinds in self._subscribers.items():
            if channel in self._followers:
                with_rows = with_rows or event_to_plain(event)
                channel.push(("event", with_rows))
            elif event.kind != MEASURED and (kinds is None or event.kind in kinds):
                plain = plain or event.as_dict()
                channel.push(("event", plain))

    def push_reports(self, reports: list[MessageReport]) -> None:
        """Push message reports about Dask tasks to the recordings."""
        now = self._plane.now()
        messages = [report._asdict() for report in reports]
        self.push_event(EventWithRows(MEASURED, at=now, rows=Rows(now), detail={"messages": messages}))

    # -- Requests ----------------------------------------------------------------------------------

    async def hello(self) -> dict[str, Any]:
        """Return what a client needs to know about the control plane before its first request."""
        return {
            "version": _VERSION,
            "protocol": PROTOCOL_VERSION,
            "cluster": self.cluster_id,
            "external": self.cluster_id is not None and self._plane.launcher is None,
            "address": self._plane.address,
            "state_dir": self._plane.keeps_state,
            "unenforced": limits.UNENFORCED,
            "era": self._connections // CONNECTIONS_PER_ERA,
        }

    async def lookup(
        self,
        sandbox: str,
        stale: tuple[str, int] | None = None,
        patience: float | None = None,
        *,
        for_sandbox: bool = False,
    ) -> Found:
        """Return the location of a sandbox; wait while it is starting or migrating.

        `stale` is an (address, epoch) that failed for the client. It is returned again only after the sandbox's record
        has changed or the control plane has had time to detect a loss. `patience` is the maximum seconds to wait for a
        quorum before raising `NoQuorum`.

        `for_sandbox` also returns an instance that is stopping, which may be waiting for the sandbox that asks.
        """
        try:
            async with asyncio.timeout(patience):
                return await self._lookup(sandbox, stale, for_sandbox)
        except TimeoutError:
            if (refusal := self._plane.state.no_quorum) is not None:
                raise refusal from None
        return await self._lookup(sandbox, stale, for_sandbox)

    async def _lookup(self, sandbox: str, stale: tuple[str, int] | None, for_sandbox: bool) -> Found:
        loop = asyncio.get_running_loop()
        until = loop.time() + _STALE_LOOKUP_WAIT
        while True:
            record = self._plane.state.sandboxes.get(sandbox)
            if record is None:
                raise self._plane.actor_collector.not_found(sandbox)
            if for_sandbox and self._plane.state.joins_after_restart(sandbox):
                raise NoSandbox(sandbox)  # a member that waited for it could not finish, and so not save
            if record.status == "failed":
                raise sandbox_failure(sandbox, record.reason)
            if record.status == "stopped":
                raise SandboxFailed(sandbox, f"stopped ({record.reason})")
            remaining = None
            if record.status in {"running", "suspended"} or (
                for_sandbox and self._plane.state.is_stopping(sandbox)
            ):
                remaining = until - loop.time() if (record.address, record.epoch) == stale else 0.0
                if remaining <= 0:
                    standby = tuple(address for _, address in self._plane.state.standby_nodes(sandbox))
                    node = str(record.node)
                    address = str(record.address)
                    return node, address, record.epoch, record.pid, record.status, standby
            with suppress(TimeoutError):
                async with asyncio.timeout(remaining):
                    await self._plane.wait_record_change(record)

    async def _owner(self, sandbox: str) -> Found:
        """Locate a sandbox, waiting at most ``call-timeout`` for a quorum."""
        return await self.lookup(sandbox, patience=setting.get("call-timeout"))

    async def create(self, spec: SandboxSpec, checkpoint: CheckpointVersion | None = None) -> SandboxInfo:
        """Create a sandbox, optionally from a checkpoint; return once it runs."""
        if spec.id not in self._plane.state.sandboxes:
            self._plane.refuse_temporary(spec)
        await self._plane.wait_for_place(spec)
        return self._info(await self._ask("create", CreateRequested, spec, checkpoint))

    async def check_lasting(self, sandbox: str, spec: SandboxSpec) -> None:
        """Raise if `spec`, which is to replace the spec of this sandbox, needs a state directory that is missing."""
        self._plane.refuse_temporary(spec)

    async def trace(self, sandbox: str) -> None:
        """Have a sandbox report its messages for a while; it may be created afterwards."""
        self._plane.trace(sandbox)

    async def keep_recording(self, id: str, seconds: float) -> None:
        """Have the Dask tasks of a recording report their messages for that long."""
        now = unix_time()
        self._recordings = {other: until for other, until in self._recordings.items() if until > now}
        self._recordings[id] = now + seconds

    async def is_recording(self, ids: tuple[str, ...]) -> bool:
        """Return whether any of these recordings continues."""
        return any(self._recordings.get(id, 0.0) > unix_time() for id in ids)

    async def report_messages(self, reports: list[TaskReport]) -> None:
        """Pass the message reports of Dask tasks on to the recordings."""
        self.push_reports([report.message for report in reports])
        for report in reports:
            if report.message.phase == "sent":
                self.watch_task(report.key, report.message)

    async def destroy(self, sandbox: str) -> None:
        """Destroy a sandbox; return once nothing of it is left."""
        await self._ask("destroy", DestroyRequested, sandbox)
        await self._plane.require_stored(sandbox, "destroyed")

    async def restart(self, sandbox: str, holds: bool = False, by: str | None = None) -> SandboxInfo:
        """Restart a sandbox; return once it runs. With `holds`, an actor that is down waits for its declaration."""
        if holds:
            self._plane.hold_timers(sandbox)
        return self._info(await self._ask("restart", RestartRequested, sandbox, by=by))

    async def reset(self, sandbox: str, by: str | None = None) -> SandboxInfo:
        """Discard the state of a sandbox that is down, and start it from scratch."""
        while (record := self._plane.state.sandboxes.get(sandbox)) and record.status == "restarting":
            await self._plane.wait_record_change(record)  # it may be searching a new node for a replica
        before = await self._plane.deliveries.status_of(sandbox)
        # The reset still took effect: another member keeps the group down, or the state cannot be saved.
        with suppress(GroupFailed, CheckpointFailed):
            await self._ask("reset", ResetRequested, sandbox, by=by)
            await self.checkpoint(sandbox)  # so that the reset outlives the scheduler
        self._plane.deliveries.warn(sandbox, "reset", before)
        return await self.sandbox(sandbox)

    async def move(self, sandbox: str, node: str, by: str | None = None) -> Migration:
        """Migrate a sandbox; return once it serves requests on the new node."""
        target = self._plane.state.migration_target(sandbox, node)
        if target is not None:
            await self._plane.expect(target, sandbox)  # before callers have to wait
        moved: Migration = await self._ask("move", MigrationRequested, sandbox, node, by=by)
        return moved

    async def checkpoint(self, sandbox: str) -> dict[str, Any]:
        """Take a checkpoint; return once it is stored and in the registry."""
        _, address, epoch, *_ = await self._owner(sandbox)
        stored: dict[str, Any] = await self._on_instance(address, sandbox, epoch, "checkpoint")
        await self._wait_stored(sandbox, epoch, stored)
        return stored

    async def backup(self, path: str) -> dict[str, str]:
        """Copy the state directory; see `Backups.take`."""
        return await self._backups.take(path)

    async def checkpoints(self, sandbox: str, timeout: float) -> CheckpointListing:
        """Return a sandbox's checkpoints on all nodes, and in the state directory or the object store."""
        await self.sandbox(sandbox)
        state = self._plane.state
        keep = state.sandboxes[sandbox].spec.checkpoint.keep
        discarded = state.discarded(sandbox)
        (replies, failed), stored = await asyncio.gather(
            self._ask_nodes("held", sandbox, timeout=timeout),
            self._plane.stored_checkpoints(sandbox, timeout),
        )
        found = merge_listings(replies, stored.found, keep)
        newest_first = tuple(one for one in found if one.epoch > discarded)
        return CheckpointListing(newest_first, {**failed, **stored.failed})

    async def restore(self, sandbox: str, epoch: int, seq: int, by: str | None = None) -> dict[str, Any]:
        """Restart a sandbox from one of its checkpoints; return the new checkpoint with the same content."""
        before = await self._plane.deliveries.status_of(sandbox)
        stored = await self._restore(sandbox, epoch, seq, by)
        await self._plane.deliveries.warn_of_restore(sandbox, before)
        return stored

    async def _restore(self, sandbox: str, epoch: int, seq: int, by: str | None) -> dict[str, Any]:
        try:
            _, address, current, *_ = await self._owner(sandbox)
        except SandboxFailed:
            await self._ask("restore", ResetRequested, sandbox, (epoch, seq), by=by)
            return await self.checkpoint(sandbox)
        self._plane.attribution.note_command(sandbox, "restore", by)
        stored: dict[str, Any] = await self._on_instance(address, sandbox, current, "restore", epoch, seq)
        await self._wait_stored(sandbox, current, stored)
        return stored

    async def application(self, sandbox: str) -> bytes:
        """Return a sandbox's application, serialised."""
        await self.sandbox(sandbox)
        return self._plane.state.sandboxes[sandbox].spec.application

    async def spec(self, sandbox: str) -> SandboxSpec:
        """Return a sandbox's spec, with its current application."""
        await self.sandbox(sandbox)
        return self._plane.state.sandboxes[sandbox].spec

    async def versions(self, sandbox: str) -> list[ApplicationVersion]:
        """Return the versions of a sandbox's application, oldest first."""
        await self.sandbox(sandbox)
        return self._plane.versions.of(self._plane.state.sandboxes[sandbox])

    async def roll_back(
        self,
        sandbox: str,
        version: int | None,
        timeout: float,
        accepted: Sequence[str] = (),
        by: str | None = None,
    ) -> list[Any]:
        """Reload an earlier version of a sandbox's application; return the host's status and payload."""
        async with self._plane.versions.lock(sandbox):
            await self.sandbox(sandbox)
            application = self._plane.versions.find(self._plane.state.sandboxes[sandbox], version)
            return await self._reload(sandbox, b"", application, timeout, accepted, by)

    async def reload(
        self,
        sandbox: str,
        body: bytes,
        application: bytes,
        timeout: float,
        replaces: str | None = None,
        accepted: Sequence[str] = (),
        by: str | None = None,
    ) -> list[Any]:
        """Reload a sandbox's application; return the host's status and payload.

        `body` is the client's request for the host, which has the application and the new classes of stored objects.
        `accepted` are the names of the classes whose doubtful edits are meant.
        Raises `VersionChanged` if `replaces` is given, and is not the digest of the running version.
        """
        async with self._plane.versions.lock(sandbox):
            if replaces is not None and replaces != digest(await self.application(sandbox)):
                raise VersionChanged
            return await self._reload(sandbox, body, application, timeout, accepted, by)

    async def _reload(
        self,
        sandbox: str,
        body: bytes,
        application: bytes,
        timeout: float,
        accepted: Sequence[str],
        by: str | None,
    ) -> list[Any]:
        """Reload, or roll back if `body` is empty. For a known version, the host also gets the versions in between."""
        try:
            _, address, epoch, *_ = await self._owner(sandbox)
        except SandboxFailed as error:
            if not needs_reload(error.reason):
                raise
            try:
                await self._start_with(sandbox, application, by, rollback=not body)
            finally:
                if is_from_other_python(error.reason):  # no rollback can run that code
                    self._plane.versions.forget(sandbox)
            return [OK, payload.dumps(([], b""))]
        before = self._plane.state.sandboxes[sandbox]
        replaced = before.spec.application
        crossed = self._plane.versions.begin(before, application, rollback=not body)
        self._plane.attribution.note_command(sandbox, "reload" if body else "rollback", by)
        earlier = b"" if body else self._plane.versions.reply_for(before, application)
        patience = max(_MIN_RELOAD_PATIENCE, setting.get("move-timeout"))
        body = _request_with_options(body, application, crossed, earlier, patience, accepted)
        answer: list[Any] = await self._on_instance(
            address, sandbox, epoch, "reload", body, application, patience + timeout
        )
        status, result = answer
        if status == REFUSED and Refusal.of(result).code == StaleEpoch.code:
            raise SandboxDown(sandbox, "restarting or migrating")
        if status == OK:
            await self._wait_record(sandbox, epoch, lambda record: record.spec.application == application)
            self._plane.versions.keep_reply(before, replaced, result)
            await self._plane.require_stored(sandbox, "reloaded")
        return answer

    async def _start_with(self, sandbox: str, application: bytes, by: str | None, *, rollback: bool) -> None:
        """Start a failed sandbox from its checkpoint with another application."""
        before = self._plane.state.sandboxes[sandbox]
        self._plane.versions.begin(before, application, rollback=rollback)
        spec = replace(before.spec, application=application)
        try:
            await self._ask("reload", RespecifyRequested, sandbox, spec, by=by)
        except SuperlearnerError as error:
            if isinstance(error, GroupFailed) and error.culprit != sandbox:
                # It keeps the new code, or two members that both need a reload would block each other.
                self._plane.versions.add(before, application, unix_time())
                error.definite = False
                error.advice = f"{sandbox!r} has the new code. Reload or fix the member that did not start."
                raise
            # The old application fails as before, so its exit reason allows another reload.
            with suppress(SuperlearnerError):
                await self._ask("reload", RespecifyRequested, sandbox, before.spec)
            refused = ReloadFailed(sandbox, getattr(error, "reason", None) or error.what())
            refused.advice = "The sandbox stays down, and keeps its checkpoint."
            raise refused from error
        self._plane.versions.add(before, application, unix_time())
        await self._plane.require_stored(sandbox, "reloaded")

    async def respecify(
        self, sandbox: str, changes: Mapping[str, Any], replaces: str, by: str | None = None
    ) -> None:
        """Restart a sandbox, with its state, after these `changes` to its spec; undo them if it does not start.

        Raises `VersionChanged` if `replaces` is not the digest of its application.
        """
        async with self._plane.versions.lock(sandbox):
            if (await self.sandbox(sandbox)).status == "lost":
                await self._plane.wait_for_place(replace(await self.spec(sandbox), **changes))
            is_down = (await self.sandbox(sandbox)).status in ("failed", "stopped", "lost")
            if is_down:
                self._plane.hold_timers(sandbox)  # its declaration may bring new code too
            else:
                await self._owner(sandbox)
            before = await self.spec(sandbox)
            if replaces != digest(before.application):
                raise VersionChanged
            spec = replace(before, **changes)
            if spec == before and not is_down:  # another program was faster
                return
            try:
                await self._ask("respecify", RespecifyRequested, sandbox, spec, by=by)
            except (SandboxFailed, GroupFailed) as error:
                with suppress(SuperlearnerError):  # it may have been down before
                    await self._ask("respecify", RespecifyRequested, sandbox, before)
                status = (await self.sandbox(sandbox)).status
                raise InvalidSpec(
                    f"{sandbox!r} did not start with the new options: {in_words(error.reason)}. It has its earlier "
                    f"options again, and its status is {status!r}. Fix the cause, and declare it again."
                ) from error
            if spec.application != before.application:
                self._plane.versions.forget(sandbox)  # they have the earlier options
            await self._plane.require_stored(sandbox, "restarted")

    async def sandboxes(self, node: str | None = None, status: str | None = None) -> list[SandboxInfo]:
        """Return the sandboxes, by id."""
        return self._plane.snapshots.now().sandboxes(node, status)

    async def sandbox(self, sandbox: str) -> SandboxInfo:
        """Return the info of one sandbox, with its options."""
        info = self._plane.snapshots.now().sandbox(sandbox)
        record = self._plane.state.sandboxes.get(sandbox)
        if info.status == "lost" and (jobs := self._plane.expected_jobs()):
            info = changed(info, reason=f"{str(info.reason).rstrip('.')}; {jobs}")
        return info if record is None else changed(info, options=record.spec.options())

    async def why_unplaced(self) -> str:
        """Return what the creation of a sandbox waits for."""
        why = self._plane.state.why_waiting.rstrip(".")
        return (
            f"{why}; {self._plane.expected_jobs() or 'scale the cluster up, unless a worker is on its way'}"
        )

    async def keep(self, sandboxes: list[str], client: object = None) -> None:
        """Keep a client's unnamed actors for as long as it is connected."""
        self._plane.unnamed_actors.keep(sandboxes, client)

    async def release(self, sandbox: str, reason: str) -> None:
        """Destroy an unnamed actor after the calls it has received, even if the client disconnects meanwhile."""
        self._plane.unnamed_actors.forget(sandbox)
        await asyncio.shield(self._plane.actor_collector.release(sandbox, reason))

    async def create_group(self, spec: GroupSpec) -> GroupInfo:
        """Create a group of sandboxes."""
        made: GroupInfo = await self._ask("create-group", GroupCreateRequested, spec)
        return made

    async def restart_group(self, group: str, by: str | None = None) -> GroupInfo:
        """Restart all members of a group; return once all run."""
        restarted: GroupInfo = await self._ask("restart-group", GroupRestartRequested, group, by=by)
        return restarted

    async def destroy_group(self, group: str) -> None:
        """Destroy a group with its members; return once nothing of them is left."""
        await self._ask("destroy-group", GroupDestroyRequested, group)
        await self._plane.require_stored(group, "destroyed")

    async def groups(self) -> list[GroupInfo]:
        """Return the groups, by id."""
        return self._plane.snapshots.now().groups()

    async def group(self, group: str) -> GroupInfo:
        """Return one group."""
        return self._plane.snapshots.now().group(group)

    async def nodes(self) -> list[NodeInfo]:
        """Return the nodes by name, including those that are down."""
        return self._plane.snapshots.now().nodes()

    async def status(self) -> ClusterStatus:
        """Return a summary: nodes, health, quorum."""
        return self._plane.snapshots.now().status()

    async def snapshot(self) -> ClusterSnapshot:
        """Return the current snapshot, and from now on send this client every event with its rows."""
        return self._plane.snapshots.now()

    async def recent_history(self) -> tuple[ClusterSnapshot, list[Event]]:
        """Return an earlier snapshot, and the events since then with their rows."""
        return self._plane.snapshots.recent.span()

    async def explain(self, spec: SandboxSpec) -> list[PlacementRow]:
        """Return the scores by which a sandbox like this one would be placed now."""
        return list(self._plane.state.explain(spec).rows)

    async def events(self, since: int = 0, **only: Any) -> list[Event]:
        """Return the events in memory after `since`; `only` are filters of `EventLog.since`."""
        return self._plane.log.since(since, **only)

    async def note(self, event: Event) -> None:
        """Record an operation's event; clients may record no other kind."""
        if event.kind != "operation_called":
            raise InvalidSpec(f"A client can record only events of its operations, not {event.kind!r}.")
        try:
            msgpack.packb(event.as_dict())
        except (ValueError, TypeError, OverflowError) as error:
            # It could not be pushed to clients: encoding it would close their channels.
            raise InvalidSpec(f"The event cannot be sent: {error}.") from None
        self._plane.record(replace(event, at=self._plane.now()))

    async def offers(self, known: str | None = None) -> tuple[str, list[Offer]] | None:
        """Return all offers with their mark; None if `known` is the current mark."""
        return self._offers.listed(known)

    async def withdraw_offer(self, by: str, name: str) -> None:
        """Withdraw a client's offer; does nothing if it is gone or belongs to another client."""
        offer = self._offers.withdraw(by, name)
        if offer is not None:
            self._record_offer(offer, "operation_removed", reason="it was withdrawn")

    async def ask_offer(self, name: str, mark: str, body: bytes) -> bytes:
        """Call an offer and return its client's response."""
        return await self._offers.ask(name, mark, body)

    async def story(self, sandbox: str) -> list[Event]:
        """Return a sandbox's events and their causes elsewhere, such as the loss of its node."""
        events = self._plane.log.since()
        causes = {event.cause for event in events if event.sandbox == sandbox and event.cause}
        found = [e for e in events if e.sandbox == sandbox or (e.sandbox is None and e.cause in causes)]
        # Reports of one node may arrive out of order; the sort is stable.
        return sorted(found, key=lambda event: event.at)

    async def survey(self, timeout: float) -> dict[str, NodeSurvey]:
        """Return what runs on each known node; waits at most `timeout` seconds."""
        replies, failed = await self._ask_nodes("running", timeout=timeout)
        found = {node: NodeSurvey(sandboxes) for node, sandboxes in replies.items()}
        return found | {node: NodeSurvey(failure=reason) for node, reason in failed.items()}

    async def outboxes(self, saves: bool = True) -> Sweep:
        """Return the status of each actor's stored calls; see `Deliveries.sweep`."""
        return await self._plane.deliveries.sweep(saves=saves)

    async def run_task(self, sandbox: str, claim: Claim, order: TaskOrder) -> TaskOutcome | None:
        """Return the outcome of a step's task to a node; see `HeldTasks.run`."""
        return await self._plane.held_tasks.run(sandbox, claim, order)

    async def release_tasks(self, sandbox: str, claim: Claim, ids: list[str]) -> bool:
        """Let Dask forget the tasks of steps that have ended."""
        self._plane.held_tasks.release(sandbox, ids)
        return True

    async def metrics(self) -> dict[str, list[dict[str, Any]]]:
        """Return the newest samples of each node, oldest first."""
        return {node: list(samples) for node, samples in self._plane.samples.items()}

    async def alerts(self) -> list[Alert]:
        """Return the pending and firing alerts, then the resolved ones."""
        return [*self._plane.alert_monitor.manager.active, *self._plane.alert_monitor.manager.resolved]

    async def acknowledge(self, alert: str, by: str, note: str | None = None) -> Alert:
        """Acknowledge an alert."""
        return self._plane.alert_monitor.acknowledge(alert, by, note)

    async def health(self) -> ClusterScore:
        """Return health scores."""
        return self._plane.alert_monitor.score()

    async def bottlenecks(self) -> Bottlenecks:
        """Return the resources that are nearly exhausted or have a queue."""
        return self._plane.alert_monitor.bottlenecks()

    async def inventory(self) -> dict[str, dict[str, list[str]]]:
        """Return everything that the control plane and the running nodes hold for sandboxes.

        All lists are empty once all sandboxes are destroyed; tests use this to find leaks.
        """
        nodes = self._plane.state.nodes
        replies = await asyncio.gather(
            *(self._plane.nodes.ask(n.address, "inventory") for n in nodes.values())
        )
        return {SCHEDULER: self._plane.inventory(), **dict(zip(nodes, replies, strict=True))}

    async def add_node(self, node: str, labels: Mapping[str, str] | None = None) -> NodeInfo:
        """Start a node; return once it has joined."""
        node_id(node)
        labels = validate_labels(labels or {}, "labels")
        if node in self._plane.known_nodes:
            raise InvalidSpec(
                f"A node named {node!r} already exists; nothing was added. Choose another name."
            )
        await self._launcher().add(node, labels)
        await self._plane.wait_for_nodes([node])
        return next(info for info in await self.nodes() if info.name == node)

    async def check_scalable(self) -> None:
        """Raise `Unsupported` if this cluster cannot start nodes, and so could not replace one that it stopped."""
        self._launcher()

    async def remove_node(self, node: str) -> None:
        """Stop a node permanently; its sandboxes restart elsewhere."""
        known = self._plane.known_nodes.get(node)
        if known is not None and not known.is_up:
            self._plane.alert_monitor.losses.dismiss(node)
            if self._plane.launcher is not None:
                await self._plane.launcher.remove(node)  # it may only be cut off, or about to be restarted
            await self._forget_when_down(node)  # the user confirms that it will not return
            return
        launcher = self._launcher()
        self._address(node)
        self._plane.alert_monitor.planned.expect(node)
        self._plane.alert_monitor.losses.dismiss(node)
        await launcher.remove(node)
        await self._forget_when_down(node)

    async def drain(self, node: str, by: str | None = None) -> list[str]:
        """Migrate all sandboxes off a node, then stop its worker; return once it has exited."""
        moved = await self._ask("drain", DrainRequested, node, by=by)
        address = self._address(node)
        await self._plane.retire(node, address)
        await self._forget_when_down(node)
        return list(moved)

    async def _forget_when_down(self, node: str) -> None:
        # A simultaneous removal may already have forgotten it.
        while (known := self._plane.known_nodes.get(node)) is not None and known.is_up:
            await self._plane.wait_change()
        self._plane.forget(node)

    async def rebalance(self, *, dry_run: bool, by: str | None = None) -> list[Suggestion]:
        """Return the suggested migrations; unless `dry_run`, execute them and raise the first failure."""
        state = self._plane.state
        usage = sustained_usage(sample for samples in self._plane.samples.values() for sample in samples)
        steps = planning(state.sandboxes.values(), [node.load for node in state.nodes.values()], usage)
        suggested = []
        for number, step in enumerate(steps, start=1):
            if step is not None:
                suggested.append(step)
            elif number % _PLANNING_STEPS == 0:
                await asyncio.sleep(0)  # this loop also renews the leases
        if not dry_run:
            for suggestion in suggested:
                await self.move(suggestion.sandbox, suggestion.target, by)
        return suggested

    async def signal_sandbox(self, sandbox: str, number: int, concealment: str | None = None) -> int | None:
        """Send a signal to a sandbox's OS process; after SIGKILL, return once its instance has detected the exit."""
        concealed = self._plane.concealments.require(concealment)
        record = self._plane.state.sandboxes.get(sandbox)
        if record is None:
            raise NoSandbox(sandbox)
        if record.address is None or record.pid is None:
            raise SandboxDown(sandbox, record.status)
        self._plane.faults.note_signal(
            number, sandbox=sandbox, node=record.node, pid=record.pid, concealed=concealed
        )
        await self._plane.faults.signal_sandbox(record.address, sandbox, record.epoch, number)
        return record.pid

    async def signal_node(self, node: str, number: int, concealment: str | None = None) -> int:
        """Send a signal to a node's worker process; after SIGKILL, return once the loss is detected."""
        concealed = self._plane.concealments.require(concealment)
        self._address(node)
        pid = self._plane.known_nodes[node].pid
        self._plane.faults.note_signal(number, node=node, pid=pid, concealed=concealed)
        await self._plane.faults.signal_node(node, number)
        while number == SIGKILL and not self._plane.faults.rules.hides(node):
            known = self._plane.known_nodes.get(node)  # None: exited and forgotten
            if known is None or not known.is_up or known.pid != pid:
                break
            await self._plane.wait_change()
        return pid

    async def signal_scheduler(self, number: int) -> int:
        """Send a signal to the scheduler's process, if a guardian would restart it."""
        if self._plane.launcher is None:
            raise Unsupported(
                "This cluster's scheduler was not started by superlearner, which therefore could not restart it; "
                "nothing was done. To kill a scheduler, use a cluster started by superlearner.Cluster()."
            )
        pid = os.getpid()
        self._plane.faults.note_signal(number, node=None, pid=pid)
        send_signal(pid, number)
        return pid

    async def inject(self, kind: str, detail: dict[str, Any], concealment: str | None = None) -> FaultRecord:
        """Inject a fault; return once it is in effect."""
        concealed = self._plane.concealments.require(concealment)
        return await self._plane.faults.inject(kind, detail, concealed=concealed)

    async def next_step(self, sandbox: str) -> HeldStep | None:
        """Release the held step of a sandbox, and return it."""
        if sandbox not in self._plane.state.sandboxes:
            raise NoSandbox(sandbox)
        step = self._plane.holds.step(sandbox)
        self._plane.release_step(sandbox)
        return step

    async def revert(self, id: str) -> bool:
        """End one fault; return once it has no effect."""
        return await self._plane.faults.revert(id)

    async def heal(self, concealment: str | None = None) -> list[str]:
        """End all visible faults, or those of a concealment."""
        return await self._plane.faults.heal(concealed=self._plane.concealments.require(concealment))

    async def faults(self, concealment: str | None = None) -> list[FaultRecord]:
        """Return the visible faults that are active, or those of a concealment, oldest first."""
        return self._plane.faults.active(concealed=self._plane.concealments.require(concealment))

    async def conceal(self) -> ConcealmentRecord:
        """Begin a concealment."""
        return self._plane.concealments.begin()

    async def attend_concealment(self, concealment: str) -> None:
        """Return when a concealment is over; it ends if this client disconnects first."""
        await self._plane.concealments.attend(concealment)

    async def concealment(self) -> ConcealmentRecord | None:
        """Return the active concealment."""
        return self._plane.concealments.active

    async def end_concealment(self, record: ConcealmentRecord) -> list[Event]:
        """End a concealment; return its withheld events once its nodes are restored."""
        return await self._plane.concealments.end(record)

    # -- Helpers -----------------------------------------------------------------------------------

    async def _list(self, node: str | None = None, status: str | None = None) -> _Serialised:
        """Return the serialised response to `sandboxes`, cached until its inputs change."""
        now = self._plane.snapshots.now()
        shown = (now.cluster, now.node_rows, now.sandbox_rows, now.measured, node, status)
        if self._listed is None or self._listed[0] != shown:
            self._listed = shown, _Serialised(payload.dumps(now.sandboxes(node, status), "the answer"))
        return self._listed[1]

    async def _offer(self, channel: ServedChannel, by: str, offer: Offer, *, replace: bool) -> None:
        """Register a client's offer for as long as its channel is open."""
        self._offers.add(channel, by, offer, replace=replace)
        self._record_offer(offer, "operation_registered")

    def _record_offer(self, offer: Offer, kind: str, reason: str | None = None) -> None:
        detail = {"route": offer.place}
        self._plane.record(Event(kind, at=self._plane.now(), name=offer.name, reason=reason, detail=detail))

    async def _ask(self, what: str, event: type[ControlEvent], *fields: Any, by: str | None = None) -> Any:
        request = event(*fields, cause=self._plane.new_cause(what), at=self._plane.now())
        if by is not None:
            migrates = isinstance(request, MigrationRequested | DrainRequested)
            self._plane.attribution.note_request(
                request.cause, by, getattr(request, "sandbox", None), migrates=migrates
            )
        return await self._plane.ask(request)

    async def _on_instance(self, address: str, sandbox: str, epoch: int, method: str, *args: Any) -> Any:
        """Call a method of an instance; raise `NoConnection` if its node is lost."""
        try:
            return await self._plane.on_instance(address, sandbox, epoch, method, *args)
        except (OSError, InstanceGone) as error:
            raise NoConnection(sandbox, "its instance is gone") from error

    async def _wait_stored(self, sandbox: str, epoch: int, stored: dict[str, Any]) -> None:
        version = (stored["epoch"], stored["seq"])

        def known(record: SandboxRecord) -> bool:
            newest = record.checkpoint
            return newest is not None and (newest.epoch, newest.seq) >= version

        await self._wait_record(sandbox, epoch, known)

    async def _ask_nodes(
        self, command: str, *args: Any, timeout: float
    ) -> tuple[dict[str, Any], dict[str, str]]:
        """Send a command to all known nodes in parallel; return the results, and the reasons of failures, by node."""

        async def ask(node: str) -> Any:
            try:
                async with asyncio.timeout(timeout):
                    return await self._plane.nodes.ask(self._address(node), command, *args)
            except UnknownNode:  # known, but down
                return NoConnection(node, "it is down")
            except TimeoutError:
                return NoConnection(node, f"it did not respond within {timeout:g} s")
            except OSError:
                return NoConnection(node, "its connection broke")

        names = sorted(self._plane.known_nodes)
        results = dict(zip(names, await asyncio.gather(*map(ask, names)), strict=True))
        failed = {node: str(e.reason) for node, e in results.items() if isinstance(e, NoConnection)}
        return {node: answer for node, answer in results.items() if node not in failed}, failed

    async def _wait_record(self, sandbox: str, epoch: int, arrived: Callable[[SandboxRecord], bool]) -> None:
        """Wait until an instance's report has reached the registry, or the instance is no longer the owner.

        Reports use another connection than responses, so they may arrive later.
        """
        while (record := self._plane.state.sandboxes.get(sandbox)) and record.epoch == epoch:
            if arrived(record):
                return
            await self._plane.wait_record_change(record)

    def _launcher(self) -> NodeLauncher:
        if self._plane.launcher is None:
            raise Unsupported(
                "Superlearner did not start this cluster's nodes, so it cannot add or remove any. Use the tool "
                "that started them (Dask's commands, Kubernetes, a job queue); superlearner detects the change "
                "automatically."
            )
        return self._plane.launcher

    def _address(self, node: str) -> str:
        known = self._plane.known_nodes.get(node)
        if known is None or not known.is_up:
            raise self._plane.not_up(node)
        return known.address

    def _info(self, record: SandboxRecord) -> SandboxInfo:
        return self._plane.snapshots.now().with_measurements(self._plane.snapshots.row(record))


REQUESTS = frozenset(
    name
    for name in vars(Requests)
    if not name.startswith("_") and name not in {"serve", "push_event", "disconnect_clients"}
)


def _request_with_options(
    body: bytes,
    application: bytes,
    crossed: list[bytes],
    earlier: bytes,
    patience: float,
    accepted: Sequence[str],
) -> bytes:
    """Return a reload request that has these options; only the sandbox deserialises the code in it."""
    arguments: object
    if body:
        request = Deferred(pickle.loads, body)  # the pair (arguments, options)
        arguments = Deferred(operator.getitem, request, 0)
    else:
        arguments = (Packed(application),)
    options = {
        "crossed": tuple(map(Packed, crossed)),
        "earlier": earlier,
        "patience": patience,
        "accept_edits": list(accepted),
    }
    return payload.dumps((arguments, options), "the application")
