"""Executes the control machine's instructions: one method per effect, whose outcome becomes the next event."""

import asyncio
import itertools
import logging
from collections.abc import Coroutine, Iterable
from contextlib import suppress
from dataclasses import asdict, replace
from typing import Any

from superlearner import setting
from superlearner._util.clocks import monotonic, unix_time
from superlearner.cluster.control.registry_files import RegistryFiles
from superlearner.cluster.node.agent import PEER_TIMEOUT
from superlearner.cluster.node.commands import InstanceGone, NodeClient
from superlearner.cluster.node.node import failure_reason
from superlearner.cluster.storage.bucket_registry import BucketRegistry
from superlearner.cluster.storage.interfaces import Registry
from superlearner.core.control.events import (
    ApplicationReplaced,
    CheckpointStored,
    ControlEvent,
    InstanceRestarted,
    InstanceStartFailed,
    InstanceStopped,
    InstanceWoundDown,
    Quiesced,
    QuiesceFailed,
    RegistryRestored,
    TimerFired,
)
from superlearner.core.control.instructions import (
    DropCheckpoints,
    InstanceInstruction,
    QuiesceInstance,
    RestartInstance,
    ResumeInstance,
    SetPeers,
    StartInstance,
    StopInstance,
    WindDownInstance,
)
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.health.alert_rules import of_outdated, of_registry, of_store, of_unreadable
from superlearner.core.health.alerts import Condition
from superlearner.core.history import Event
from superlearner.core.info import CheckpointInfo, CheckpointListing
from superlearner.core.instance.decisions import Interrupted
from superlearner.core.node_reports import Restoration
from superlearner.core.reason_codes import SandboxDownCode
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.errors import NotDurable, StaleEpoch, SuperlearnerError
from superlearner.errors.phrases import NOT_WRITTEN

logger = logging.getLogger(__name__)
#: Seconds before retrying a command whose connection broke.
RETRY_DELAY = 0.2
#: Maximum seconds that a migration waits for the target to prepare a host process.
PREPARE_TIMEOUT = 1.0
#: Seconds between two renewals of the holds on timers.
RENEWAL_INTERVAL = 5.0


class Effects:
    """The effects of the control machine's instructions; `ControlDriver` calls them."""

    nodes: NodeClient
    #: Whether creating a sandbox fails if it cannot be saved in the state directory.
    must_save = False

    def __init__(self, directory: Registry | None = None) -> None:
        self.use_directory(directory)

    def use_directory(self, directory: Registry | None) -> None:
        """Set where sandboxes and groups are saved; call it before `begin`."""
        #: The state directory or the object store; None if there is none.
        self._directory = directory
        self._store = directory if isinstance(directory, BucketRegistry) else None
        self._files = None if directory is None else RegistryFiles(directory)

    def begin(self, policy: ControlPolicy) -> None:
        """Initialise the state of one run; call it on the event loop that will be used."""
        self._clock = unix_time() - monotonic()
        self.state = ControlState(policy)
        self._causes = itertools.count(1)
        self._waiting: dict[str, asyncio.Future[Any]] = {}
        #: The last checkpoints of sandboxes whose nodes shut down, until another node has a newer one.
        self._held_checkpoints: dict[str, CheckpointVersion] = {}
        #: By sandbox: the (epoch, seq) of a migration's final checkpoint, and the output up to it.
        self._outputs: dict[str, tuple[tuple[int, int], bytes]] = {}
        #: By sandbox: the timer at which the last request to trace it expires.
        self._traced: dict[str, asyncio.TimerHandle] = {}
        #: The sandboxes of an earlier run that have not started in this one, and those of `hold_timers`.
        self._reopened: set[str | None] = set()
        self._renewal: asyncio.Task[None] | None = None
        #: Running effects, with the address of the node that each waits for.
        self._tasks: dict[asyncio.Task[None], str | None] = {}
        #: The last quiesce or resume order of each sandbox, and its last order to set peers.
        self._orders: dict[tuple[str, str], InstanceInstruction] = {}
        #: Starts that wait for the object store, by sandbox and epoch.
        self._fencing: dict[tuple[str, int], asyncio.Task[Any] | None] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._loop = asyncio.get_running_loop()

    def handle(self, event: ControlEvent) -> None:
        """Pass an event to the machine and execute its instructions, in order."""
        raise NotImplementedError

    def record(self, *events: Event) -> None:
        """Append simultaneous events to the log and the journal, and publish them."""
        raise NotImplementedError

    def now(self) -> float:
        """Return Unix time in seconds, from a clock that never jumps: leases depend on it."""
        return self._clock + monotonic()

    def new_cause(self, what: str) -> str:
        """Return a unique id for a request or a report."""
        return f"{what}-{next(self._causes)}"

    async def send_start(self, i: StartInstance) -> None:
        """Create the instance; it starts in the background and reports the outcome."""
        raise NotImplementedError

    def release(self, sandbox: str, epoch: int) -> None:
        """Release the resources of a stopped instance."""

    def abandon(self, address: str) -> None:
        """Cancel all effects on a lost node immediately."""
        self.nodes.abandon(address)
        for task, waits_for in list(self._tasks.items()):
            if waits_for == address:
                task.cancel()

    # -- Effects -------------------------------------------------------------------------------------

    def _spawn(self, effect: Coroutine[Any, Any, None], address: str | None = None) -> asyncio.Task[None]:
        task = asyncio.create_task(effect)
        self._tasks[task] = address
        task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[None]) -> None:
        del self._tasks[task]
        if not task.cancelled() and (error := task.exception()) is not None:
            logger.error("superlearner: an effect of the control plane failed", exc_info=error)

    async def _start(self, i: StartInstance) -> None:
        if (refusal := await self._prepare(i)) is not None:
            self._start_failed(i.spec.id, i.node, i.epoch, refusal, i.cause)
            return
        if self._store is not None:
            try:
                i = await self._fenced(i, self._store)
            except (OSError, StaleEpoch) as error:
                why = f"it {NOT_WRITTEN} to {self._store.path}: {error}"
                self._start_failed(i.spec.id, i.node, i.epoch, why, i.cause)
                return
        if (held := self._held_checkpoints.get(i.spec.id)) is not None:
            with suppress(OSError, TimeoutError):  # the next start sends it again
                async with asyncio.timeout(PEER_TIMEOUT):
                    plain = await asyncio.to_thread(held.plain) if held.large else held.plain()
                    await self.nodes.ask(i.address, "store", plain, i.spec.checkpoint.keep)
        final, output = self._outputs.pop(i.spec.id, (None, b""))
        if output and i.exact == final:
            i = replace(i, output=output)
        if (expiry := self._traced.get(i.spec.id)) is not None:
            i = replace(i, traced_for=expiry.when() - self._loop.time())
        if i.spec.id in self._reopened:
            i = replace(i, reopened=True)
            if self._renewal not in self._tasks:
                self._renewal = self._spawn(self._renew_holds())
        await self.send_start(i if i.seed is None else replace(i, seed=None))  # the node has stored its seed

    async def _prepare(self, i: StartInstance) -> str | None:
        """Store an instance's seed and save its sandbox; return the reason if it must not start."""
        id = i.spec.id
        refusal = self._set_aside_files(id)
        if refusal is None and i.seed is not None:
            refusal = await self._store_seed(i, i.seed)
        if refusal is not None or self._files is None:
            return refusal
        record = self.state.sandboxes.get(id)  # its spec is the user's; that of an instance may differ
        if why := self._files.save(SavedSandbox(i.spec if record is None else record.spec, i.epoch)):
            if self.must_save and self.state.sandboxes[id].status == "starting":
                return why
            self._report_not_saved(id, why)  # and start it anyway: a full disk must not prevent restarts
        return None

    async def _fenced(self, i: StartInstance, store: BucketRegistry) -> StartInstance:
        """Commit an instance's epoch, fence off earlier instances, and return the order for the node.

        During a store outage, a start requested by a client fails, while a failover waits for recovery.
        """
        id = i.spec.id
        patient = not i.tentative and i.cause not in self._waiting
        self._fencing[id, i.epoch] = asyncio.current_task()
        try:
            while True:
                try:
                    await asyncio.wrap_future(store.saved())
                    fenced = store.fence(id, None if i.tentative else i.epoch)
                    return replace(i, stored=await asyncio.wrap_future(fenced))
                except OSError:
                    if not patient:
                        raise
                await asyncio.sleep(RETRY_DELAY)
        finally:
            del self._fencing[id, i.epoch]

    async def registry_saved(self) -> str | None:
        """Wait until the object store has all changes so far; return the reason if an attempt fails."""
        if self._store is None:
            return None
        if self._store.failure is None:
            with suppress(OSError):
                await asyncio.wrap_future(self._store.saved())
        return self._store.failure and f"it {NOT_WRITTEN} to {self._store.path}: {self._store.failure}"

    async def require_stored(self, id: str, change: str) -> None:
        """Raise `NotDurable` if the object store lacks a `change` of a sandbox or group that has taken effect."""
        if self._store is None or (reason := await self.registry_saved()) is None:
            return
        error = NotDurable(id, reason)
        error.template = "The change to {target!q} is not durable: {reason!s}."
        error.advice = (
            f"It was {change} on this scheduler only; repeat that on the one that owns the store."
            if self._store.deposed
            else f"It was {change}, and this is stored as soon as the store accepts writes again. If the scheduler "
            "exits before that, the change is undone: check it afterwards."
        )
        raise error

    async def stored_checkpoints(self, sandbox: str, timeout: float) -> CheckpointListing:
        """List a sandbox's checkpoints in the state directory or the object store."""
        if self._directory is None:
            return CheckpointListing()
        try:
            async with asyncio.timeout(timeout):
                return CheckpointListing(tuple(await asyncio.to_thread(self._directory.checkpoints, sandbox)))
        except OSError as error:
            why = str(error) or f"it did not respond within {timeout:g} s"
            return CheckpointListing(failed={str(self._directory.path): why})

    def hold_checkpoint(self, version: CheckpointVersion) -> None:
        """Hold the last checkpoint of a sandbox whose node is shutting down."""
        known = self._held_checkpoints.get(version.sandbox)
        if version.sandbox in self.state.sandboxes and (known is None or known < version):
            self._held_checkpoints[version.sandbox] = version

    def held_checkpoint(self, sandbox: str) -> CheckpointInfo | None:
        """Return a sandbox's checkpoint that only the control plane holds."""
        version = self._held_checkpoints.get(sandbox)
        return (
            None if version is None else CheckpointInfo(version.epoch, version.seq, version.size, version.at)
        )

    def release_checkpoint(self, sandbox: str, version: tuple[int, int]) -> None:
        """Drop the held checkpoint if it is older than `version`, which a node has stored."""
        held = self._held_checkpoints.get(sandbox)
        if held is not None and held.version < version:
            del self._held_checkpoints[sandbox]

    def restore_sandboxes(self, sandboxes: Iterable[SavedSandbox], groups: Iterable[SavedGroup] = ()) -> None:
        """Restore the sandboxes and groups of an earlier run; requests to a sandbox wait until it runs."""
        cause = self.new_cause("remembered")
        saved = tuple(sandboxes)
        self._reopened.update(one.spec.id for one in saved)
        checkpointed = frozenset(filter(self._was_checkpointed, (one.spec.id for one in saved)))
        self.handle(RegistryRestored(saved, tuple(groups), checkpointed, cause=cause, at=self.now()))

    def hold_timers(self, sandbox: str) -> None:
        """Have an actor that is down start as from a reopened state directory, so that a reload precedes its timers."""
        self._reopened.add(sandbox)

    async def _renew_holds(self) -> None:
        """Renew the actors' holds while others are being restored, since a program waits for that too."""
        deadline = self.now() + setting.get("start-timeout")
        while True:
            await asyncio.sleep(RENEWAL_INTERVAL)
            records = self.state.sandboxes.values()
            statuses = {record.status for record in records if record.id in self._reopened}
            if statuses.isdisjoint({"starting", "restarting"}) or self.now() > deadline:
                return
            for address in sorted({str(record.address) for record in records if record.status == "running"}):
                self._spawn(self._renew_holds_on(address), address)

    async def _renew_holds_on(self, address: str) -> None:
        with suppress(OSError):  # includes the timeout; the next renewal makes up for it
            async with asyncio.timeout(RENEWAL_INTERVAL):
                await self.nodes.ask(address, "renew_holds")

    def _was_checkpointed(self, sandbox: str) -> bool:
        directory = self._directory
        return directory is not None and (
            sandbox in directory.without_state or directory.stored_at(sandbox) is not None
        )

    def not_restored(self, sandbox: str, why: str) -> None:
        """Record that a sandbox of an earlier run is not restored."""
        self.record(Event("sandbox_not_restored", at=self.now(), sandbox=sandbox, reason=why))

    def report_unreadable(self, directory: Registry) -> None:
        """Record which sandboxes and groups of an earlier run cannot be restored."""
        for sandbox, reason in directory.unreadable:
            self.not_restored(sandbox, reason)
        for group, reason in directory.unreadable_groups:
            self.record(Event("group_not_restored", at=self.now(), reason=reason, detail={"group": group}))
        for sandbox in directory.without_state:
            reason = f"all its files are missing from {directory.folder(sandbox)}"
            detail = {"checkpoint_epoch": 0, "seq": 0}
            self.record(
                Event("checkpoint_refused", at=self.now(), sandbox=sandbox, reason=reason, detail=detail)
            )

    def _set_aside_files(self, sandbox: str) -> str | None:
        """Set aside the files of an unreadable sandbox with the same id; return the reason if that fails."""
        if self._directory is None:
            return None
        try:
            place = self._directory.set_aside(sandbox)
        except OSError as error:
            return f"the files of an earlier sandbox with this id could not be set aside: {error}"
        if place is not None:
            self.not_restored(sandbox, f"a new sandbox has its id, and the old files are in {place}")
        return None

    def _save_application(self, event: ApplicationReplaced) -> None:
        record = self.state.sandboxes.get(event.sandbox)
        if record is None or record.spec.application != event.application:
            return
        self._save_sandbox(SavedSandbox(record.spec, record.epoch))

    def _save_sandbox(self, saved: SavedSandbox) -> None:
        if self._files is not None and (why := self._files.save(saved)):
            self._report_not_saved(saved.spec.id, why)

    def _save_group(self, saved: SavedGroup) -> None:
        if self._files is not None and (why := self._files.save(saved)):
            detail = {"group": saved.spec.id}
            self.record(Event("group_not_kept", at=self.now(), reason=why, detail=detail))

    def save_unwritten(self) -> list[Condition]:
        """Retry failed writes; return a condition for each sandbox or group that is still unsaved or unrestored."""
        if self._files is None or self._directory is None:
            return []
        self._files.save_unwritten()
        store = self._store
        return [
            *of_registry(self._files.unwritten(SavedSandbox), self._files.unwritten(SavedGroup)),
            *(() if store is None else of_store(store.path, store.failure, expired=store.expired)),
            *of_unreadable(self._directory.unreadable),
            *of_outdated(
                id
                for id, application in self._directory.outdated.items()
                if id in self.state.sandboxes and self.state.sandboxes[id].spec.application == application
            ),
        ]

    def _report_not_saved(self, sandbox: str, reason: str) -> None:
        self.record(Event("sandbox_not_kept", at=self.now(), sandbox=sandbox, reason=reason))

    async def _store_seed(self, i: StartInstance, seed: CheckpointVersion) -> str | None:
        """Store the initial checkpoint on the node and its peers; return the reason if the node refuses it."""
        plain = asdict(seed)
        keep = i.spec.checkpoint.keep

        async def store(address: str) -> str | None:
            try:
                async with asyncio.timeout(PEER_TIMEOUT):
                    refused: str | None = await self.nodes.ask(address, "store", plain, keep)
            except (OSError, TimeoutError) as error:
                return f"its checkpoint could not be stored there ({type(error).__name__}: {error})"
            return refused

        places = [(i.node, i.address), *i.peers]
        refusals = await asyncio.gather(*(store(address) for _, address in places))
        holders = tuple(node for (node, _), no in zip(places, refusals, strict=True) if no is None)
        if refusals[0] is None:
            fields = (seed.sandbox, seed.epoch, seed.seq, seed.size, holders)
            self.handle(CheckpointStored(*fields, cause=i.cause, at=seed.at))
        return refusals[0]

    def _start_failed(
        self,
        sandbox: str,
        node: str,
        epoch: int,
        reason: Any,
        cause: str,
        code: SandboxDownCode | None = None,
    ) -> None:
        self.release(sandbox, epoch)
        self.handle(InstanceStartFailed(sandbox, node, epoch, reason, code, cause=cause, at=self.now()))

    async def _wind_down(self, i: WindDownInstance) -> None:
        with suppress(InstanceGone, SuperlearnerError):  # the stop that follows reports any loss
            await self._retry_until_done(i, "wind_down")
        self.handle(InstanceWoundDown(i.sandbox, i.epoch, cause=i.cause, at=self.now()))

    async def _stop(self, i: StopInstance) -> None:
        if (waiting := self._fencing.get((i.sandbox, i.epoch))) is not None:
            waiting.cancel()
        buffered = 0
        with suppress(InstanceGone, SuperlearnerError):  # a missing instance counts as stopped
            buffered = (await self._retry_until_done(i, "stop", i.reason, i.keep))["turned_away"]
        self.release(i.sandbox, i.epoch)
        self.handle(InstanceStopped(i.sandbox, i.epoch, buffered, cause=i.cause, at=self.now()))

    async def _restart(self, i: RestartInstance) -> None:
        try:
            info = await self._retry_until_done(i, "restart", i.reason)
        except InstanceGone, Interrupted:
            # Its group or its node is stopping it, and restarts it afterwards. A failure now would start the next
            # instance before the final checkpoint is stored.
            return
        except Exception as error:
            reason = failure_reason(error)
            self.handle(InstanceStartFailed(i.sandbox, i.node, i.epoch, reason, cause=i.cause, at=self.now()))
            return
        what = (i.sandbox, i.epoch, info["pid"], i.reason, *Restoration.of(info))
        self.handle(InstanceRestarted(*what, cause=i.cause, at=self.now()))

    async def _quiesce(self, i: QuiesceInstance) -> None:
        self._orders[i.topic] = i
        target, _ = i.target
        try:
            async with asyncio.timeout(setting.get("move-timeout")):
                # No retry: the migration may be over by then, and nothing would resume the sandbox.
                info = await self.on_instance(i.address, i.sandbox, i.epoch, "quiesce", target)
        except Exception as error:
            reason = str(error) or type(error).__name__
            if type(error) is TimeoutError:
                reason = f"it did not finish its calls and save within {setting.get('move-timeout'):g} s"
            self.handle(QuiesceFailed(i.sandbox, i.epoch, reason, cause=i.cause, at=self.now()))
            return
        if output := info.get("output"):
            self._outputs[i.sandbox] = (i.epoch, info["seq"]), output
        self.handle(Quiesced(i.sandbox, i.epoch, info["seq"], info["size"], cause=i.cause, at=self.now()))

    async def expect(self, address: str, sandbox: str) -> None:
        """Prepare a node for a sandbox that will migrate there; return once it is ready."""
        record = self.state.sandboxes[sandbox]
        if record.address is None:
            return  # it is on no node, so its migration is refused
        places = {record.address, *(peer for _, peer in self.state.standby_nodes(sandbox))}
        # Best effort: the migration proceeds regardless, and fails if the node is gone.
        with suppress(OSError, TimeoutError, SuperlearnerError):
            async with asyncio.timeout(PREPARE_TIMEOUT):
                await self.nodes.ask(address, "expect", record.spec, tuple(places - {address}))

    async def _send_order(self, i: ResumeInstance | SetPeers, method: str, *args: Any) -> None:
        self._orders[i.topic] = i
        with suppress(OSError, InstanceGone, SuperlearnerError):  # its loss arrives as a separate event
            await self._retry_until_done(i, method, *args)

    async def _retry_until_done(self, i: InstanceInstruction, method: str, *args: Any) -> Any:
        """Call an instance's method, retrying after broken connections; the method may therefore run twice.

        Stops when the instance responds, a later order supersedes this one, or the node's loss cancels this task.
        """
        while True:
            try:
                return await self.on_instance(i.address, i.sandbox, i.epoch, method, *args)
            except OSError:
                await asyncio.sleep(RETRY_DELAY)
                if self._orders.get(i.topic, i) is not i:
                    raise

    async def _drop(self, i: DropCheckpoints) -> None:
        self._held_checkpoints.pop(i.sandbox, None)
        self._outputs.pop(i.sandbox, None)
        for topic in ("move", "peers"):
            self._orders.pop((i.sandbox, topic), None)

        async def drop(address: str) -> None:
            with suppress(OSError):  # the replicas are gone with the node
                await self.nodes.ask(address, "drop", i.sandbox, i.epoch)

        await asyncio.gather(*map(drop, i.addresses))
        if self._files is not None:
            self._files.forget_sandbox(i.sandbox, i.epoch)

    async def _respond(
        self,
        cause: str,
        before: list[asyncio.Task[None]],
        *,
        value: Any = None,
        error: Exception | None = None,
    ) -> None:
        """Reply to or refuse a request once the effects in `before` are done."""
        await asyncio.gather(*before, return_exceptions=True)
        future = self._waiting.get(cause)
        if future is None or future.done():
            return  # the requester has disconnected
        if error is None:
            future.set_result(value)
        else:
            future.set_exception(error)

    def _set_timer(self, token: str, delay: float) -> None:
        def fire() -> None:
            del self._timers[token]
            self.handle(TimerFired(token, cause=self.new_cause("timer"), at=self.now()))

        if token in self._timers:
            self._timers[token].cancel()
        self._timers[token] = self._loop.call_later(delay, fire)

    def trace(self, sandbox: str) -> None:
        """Have a sandbox's instances report their messages for `WATCH_SECONDS`, including those that start later."""
        if (expiry := self._traced.get(sandbox)) is not None:
            expiry.cancel()
        self._traced[sandbox] = self._loop.call_later(WATCH_SECONDS, self._traced.pop, sandbox)
        record = self.state.sandboxes.get(sandbox)
        if record is not None and record.address is not None:
            self._spawn(self._renew_trace(record.address, sandbox, record.epoch), record.address)

    async def _renew_trace(self, address: str, sandbox: str, epoch: int) -> None:
        with suppress(OSError, InstanceGone):  # the client asks again
            async with asyncio.timeout(PEER_TIMEOUT):
                await self.on_instance(address, sandbox, epoch, "renew_trace")

    async def on_instance(self, address: str, sandbox: str, epoch: int, method: str, *args: Any) -> Any:
        """Call a method of an instance on its node; return its result or raise its error."""
        return await self.nodes.ask(address, "instance", sandbox, epoch, method, *args)
