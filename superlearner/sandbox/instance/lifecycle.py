"""One instance of a sandbox on one node: runs the host process and passes requests to it.

An `Instance` lives on the worker's event loop. It does not use Dask, only the node's `NodeServices`. Requests, replies,
applications and states are opaque bytes to it.

The rules are in `superlearner.core.instance`: when the host is restarted, from which checkpoint, and when a durable
reply may be sent. The simulator uses the same rules. An instance only executes their decisions.
"""

import asyncio
import contextlib
import functools
import math
from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import Any

from superlearner import setting
from superlearner._util.clocks import monotonic, unix_time
from superlearner.core.control.instructions import DESTROYED, StartInstance
from superlearner.core.durability.checkpoints import CheckpointVersion, LargeState
from superlearner.core.health.deadlocks import Waits
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.history import Event
from superlearner.core.info import CheckpointInfo
from superlearner.core.instance import decisions, quiescing, stopping
from superlearner.core.instance.decisions import (
    Decision,
    Goal,
    HostCheckpoint,
    Interrupted,
    StartedHost,
    Steps,
)
from superlearner.core.instance.state import REPORT_TIMEOUT, InstanceState
from superlearner.core.message_reports import MESSAGE, TRACED, MessageReport
from superlearner.core.node_reports import EventsReport, OutboxReport
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.core.supervision.restart import RESTART
from superlearner.errors import CheckpointFailed, SandboxDown, StartFailed, in_words
from superlearner.sandbox.instance.durable_replies import DurableRequestQueue
from superlearner.sandbox.instance.host_connection import HostConnection
from superlearner.sandbox.instance.host_gate import Cohort, HostGate
from superlearner.sandbox.instance.pinned_checkpoints import PinnedCheckpoints
from superlearner.sandbox.instance.request_queue import RequestQueue
from superlearner.sandbox.instance.services import NodeServices, OutgoingMessages, Peer, ResponseCallback
from superlearner.sandbox.instance.value_reports import ValueReports
from superlearner.sandbox.payloads.payload import cut
from superlearner.sandbox.protocol import actors, checkpoints, inspection, starting
from superlearner.sandbox.protocol.frames import Request
from superlearner.sandbox.spawn.output import (
    PAST_KEPT,
    OutputReporter,
    exit_line,
    exit_output,
    join_output,
)
from superlearner.sandbox.state_files import StateFile

#: Timeout in seconds of a requested checkpoint, plus a second per this many bytes of the last one.
SAVE_TIMEOUT = 10.0
SAVED_IN_A_SECOND = 10 * 2**20
#: Maximum length of an exit reason in the message that a supervisor gave up.
MAX_REASON = 200
#: The requests that reach no mailbox.
_WITHOUT_MESSAGE = frozenset({"command", "watch", "unwatch"})
#: Seconds that `Instance.checkpoint_backlog` waits for the requests in flight.
_BACKLOG_WAIT = 1.0


class Instance:
    """One instance of a sandbox. Creating it has no effect before `start`."""

    def __init__(self, order: StartInstance, services: NodeServices) -> None:
        self.spec = order.spec
        self.node = order.node
        self.epoch = order.epoch
        self._services = services
        self._state = InstanceState(order)
        self._checkpoints = self._state.checkpoints
        #: The request queue, if it holds responses until checkpoints are stored.
        self._durable_requests = (
            DurableRequestQueue(order.spec.id, order.epoch, services) if self._checkpoints.durable else None
        )
        self._requests = self._durable_requests or RequestQueue(order.spec.id, order.epoch, services)
        self._host: HostConnection | None = None
        #: Called once, before the next call, cast or send is passed on.
        self.before_next_message: Callable[[], None] | None = None
        #: Decides about the messages from other sandboxes during a planned stop; otherwise None.
        self.gate: HostGate | None = None
        #: The gate of the latest planned stop, which may have dropped messages even if it was rolled back.
        self._last_gate: HostGate | None = None
        #: The sandboxes with which it stops together, once its node is closing.
        self.cohort: Cohort | None = None
        #: The loop time from which it no longer waits for them, to have time for saving.
        self._alone_from = math.inf
        #: The tail of the output of earlier hosts, including those on the node that it migrated from.
        self._earlier_output = order.output
        #: The size of that output before it was cut.
        self._earlier_size = len(order.output)
        self._serial = order.first_serial
        #: A lock for each name of `RunExclusively`.
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._stopping = asyncio.Event()
        self._tasks: set[asyncio.Task[Any]] = set()
        self._recovery: asyncio.Task[None] | None = None
        self._traced = order.spec.labels.get(TRACED) == "yes"
        #: The Unix time at which a recording's request to trace the sandbox expires.
        self._traced_until = unix_time() + order.traced_for if order.traced_for else 0.0
        self._values = ValueReports(
            self.spec.id,
            self.epoch,
            services.report,
            is_traced=lambda: self._traced or self._traced_for() > 0,
        )
        self._pinned = PinnedCheckpoints()
        self._last_cpu = (0.0, 0.0)
        #: The checkpoints that `restore` is returning to. Their unanswered calls were settled long ago.
        self._rewinds: list[tuple[int, int]] = []
        #: The checkpoint that a client has chosen to restore while the sandbox was down.
        self._chosen = order.exact if order.seed is None and not order.tentative else None
        #: The stored calls that its next hosts must not run. Earlier ones stay, because the next call may hang before
        #: a checkpoint has recorded their skip.
        self._skipped_calls: list[actors.StoredCallId] = []
        #: Ends the pause of `pause_stored_calls`; None if there is none.
        self._pause_expiry: asyncio.TimerHandle | None = None
        #: Whether its next host is the first after a state directory was reopened, and whether this one was.
        self._is_reopened = order.reopened
        self._may_hold = False

    @property
    def status(self) -> str:
        """``starting running restarting migrating stopping stopped failed``."""
        return self._state.status

    @property
    def has_stop_hook(self) -> bool:
        """Whether its actor has an ``__actor_stop__`` that has yet to run."""
        return self._host is not None and self._host.stop_hook_pending

    @property
    def has_terminate(self) -> bool:
        """Whether one of its servers has a ``terminate`` that runs when it stops."""
        return self._host is not None and self._host.has_terminate

    @property
    def outbox(self) -> OutboxStatus | None:
        """The status of its actor's stored calls, as of its newest checkpoint or later; None if it has used none."""
        return None if self._host is None else self._host.outbox

    def poll_outbox(self) -> OutboxStatus | None:
        """Return `outbox` to a caller that waits for it to be empty, also in the stored checkpoint."""
        if self._host is None or self.outbox is None:
            return None
        status = self.outbox.at(unix_time())
        if status.unsaved or status.is_due:  # a checkpoint also shows that a due call was cancelled
            self._host.write(actors.SaveAnswers())
        return status

    def end_hold(self) -> None:
        """Let an actor from a reopened state directory run its timers, and the stored calls to it."""
        if self._may_hold and self._host is not None:
            self._may_hold = False
            self._host.write(actors.EndHold())

    def renew_hold(self) -> None:
        """Let that hold begin again, unless it has ended."""
        if self._may_hold and self._host is not None:
            self._host.write(actors.RenewHold())

    # -- Operations

    async def start(self) -> dict[str, Any]:
        """Start the host, and restore it from the newest valid checkpoint.

        Returns the host's ``pid``, and ``restored``: ``[epoch, seq]`` of the checkpoint, or None. Raises `StartFailed`,
        leaving nothing behind, if the application does not start from any checkpoint that it may use.
        """
        return await self._run(self._state.start())

    async def stop(self, reason: str = "shutdown", keep: bool = False) -> dict[str, Any]:
        """Stop gracefully, by force after the spec's ``shutdown`` seconds; idempotent.

        Afterwards no process, file or descriptor of the sandbox is left on the node. Returns the host's exit
        ``reason``, and ``turned_away``: the number of requests refused since the queue was last open.

        With `keep`, it first takes a final checkpoint: for its group's restart, or to close together with its `cohort`.
        """
        await self._run(self._state.stop(reason, self._joint_deadlines if keep else None))
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if reason == DESTROYED and self.outbox is not None:
            await self.flush_reports(REPORT_TIMEOUT)  # the control plane reports what was pending
        self._checkpoints.release()
        self._pinned.release()
        self._values.cancel()
        self._requests.statistics.latency.take()  # passes its last calls on to the node's next sample
        return {"reason": self._state.reason, "turned_away": self._requests.turned_away}

    async def fence(self) -> None:
        """Kill the host immediately: the lease has expired, and another instance may have taken over."""
        reason = "its node's lease has run out"
        await self._run(self._state.fence(reason))
        await self.stop(reason)

    async def restart(self, reason: str = RESTART) -> dict[str, Any]:
        """Restart the host, see `InstanceState.restart`; return the same as `start`."""
        return await self._run(self._state.restart(reason))

    async def skip_call(self) -> None:
        """Have later hosts fail the stored call or timer that is running, unless their checkpoint has its effect."""
        if self._host is not None:
            self._host.read_batch_progress()
        if (call := self._requests.skip_hanging()) is not None and call not in self._skipped_calls:
            self._skipped_calls.append(call)

    async def is_in_stored_call(self) -> bool:
        """Return whether the actor is running a stored call or a timer."""
        runs_other = self._requests.runs_timer or bool(self._requests.of_entities.waiting)
        return self._host is not None and (self._host.runs_stored_call or runs_other)

    async def pause_stored_calls(self, seconds: float) -> None:
        """Have the hosts that start within `seconds` run no stored call or timer until then; 0 ends the pause."""
        if self._pause_expiry is not None:
            self._pause_expiry.cancel()
        self._pause_expiry = asyncio.get_running_loop().call_later(seconds, self._resume_stored_calls)

    def _resume_stored_calls(self) -> None:
        self._pause_expiry = None
        if self._host is not None and not self._host.ended.done():
            self._host.write(actors.PauseStoredCalls(paused=False))

    async def restore(self, epoch: int, seq: int) -> dict[str, Any]:
        """Roll back to an existing checkpoint, see `InstanceState.restore`; return the same as `checkpoint`."""
        self._rewinds.append((epoch, seq))
        try:
            return await self._run(self._state.restore(epoch, seq, tuple(self._pinned.versions().values())))
        finally:
            self._rewinds.remove((epoch, seq))

    async def pin_checkpoints(self, again: Sequence[tuple[int, int]]) -> list[CheckpointInfo]:
        """Keep checkpoints for `restore`, and list them: those of `again` that are still pinned, or else the newest."""
        pinned = self._pinned.versions()
        versions = [pinned[one] for one in again if one in pinned]
        if not versions:
            stored = self._services.checkpoints.newest(self.spec.id)
            versions = [one for one in stored if one.epoch == self.epoch]
        self._pinned.pin(versions)
        return [CheckpointInfo(*one.version, one.size, one.at, (self.node,)) for one in versions]

    async def checkpoint(self) -> dict[str, Any]:
        """Take a checkpoint now and store it on the node and its peers, see `InstanceState.checkpoint`."""
        return await self._run(self._state.checkpoint())

    @property
    def has_own_work(self) -> bool:
        """Whether `checkpoint_backlog` has found threads, tasks or timers that may change the state soon."""
        return self._host is not None and self._host.has_own_work

    async def checkpoint_backlog(self, horizon: float) -> bool:
        """Take a checkpoint after a short wait for the requests in flight; return whether it has all their effects.

        This also updates `has_own_work`, for the next `horizon` seconds.
        """
        is_idle = await self._requests.idle(_BACKLOG_WAIT)
        if self._host is not None:  # first, so that its response precedes the checkpoint
            self._host.write(checkpoints.FindOwnWork(horizon=horizon))
        outcome = await self._run(self._state.save())
        return is_idle and not outcome.unhandled

    async def quiesce(self, target: str | None = None) -> dict[str, Any]:
        """Pause for a migration to the node `target`, see `quiescing.quiesce`; return the same as `checkpoint`."""
        usual = stopping.MIGRATION
        deadlines = replace(usual, methods=max(usual.methods, setting.get("move-timeout")))
        return await self._run(quiescing.quiesce(self._state, target, deadlines))

    async def wind_down(self, *, tentative: bool = False) -> None:
        """Prepare for `leave`, or for `stop` with ``keep``; see `quiescing.wind_down`."""
        await self._run(quiescing.wind_down(self._state, self._joint_deadlines, tentative=tentative))

    async def cancel_wind_down(self) -> None:
        """Serve again after a tentative `wind_down`, unless a stop has followed."""
        resumed = decisions.run_now(quiescing.cancel_wind_down(self._state), self._execute_now)
        if not self._state.stopping:
            self.cohort = None
            self._stopping.clear()
        if resumed and (host := self._host) is not None and host.ended.done():
            self._on_ended(host, host.ended)  # it was not restarted, because a stop was expected

    @property
    def _joint_deadlines(self) -> stopping.Deadlines:
        return stopping.RESTART if self.cohort is None else stopping.RETIREMENT

    async def leave(self, unreplicated: int, *, retired: bool = False) -> None:
        """Take a last checkpoint, as the node is about to shut down, see `quiescing.leave`."""
        deadlines = stopping.RETIREMENT if retired else stopping.SHUTDOWN
        self._alone_from = asyncio.get_running_loop().time() + deadlines.patience(self._saved_size())
        await self._run(quiescing.leave(self._state, unreplicated, deadlines))

    def _saved_size(self) -> int:
        return next((version.total_size for version in self._services.checkpoints.newest(self.spec.id)), 0)

    def has_reached(self, goal: Goal) -> bool:
        """Return whether its `cohort` need not wait for it."""
        return not self._state.can_save if self.gate is None else self.gate.has_reached(goal)

    async def resume(self) -> None:
        """Continue after a migration that was rolled back."""
        await self._run(quiescing.resume(self._state))

    async def set_peers(self, peers: Sequence[Peer]) -> None:
        """Set the nodes that store replicas of the newest checkpoint and of every later one."""
        self._confirm_owner()
        await self._run(self._checkpoints.set_peers(peers))

    async def complete_copies(self) -> None:
        """Retry the failed replication of the newest checkpoint."""
        await self._run(self._checkpoints.complete())

    def request(self, frame: list[Any], answer: ResponseCallback) -> None:
        """Pass a client's request to the host; call `answer` with the response, once for each call or command.

        `frame` has the fields of a `Request`. A cast or send gets no response, unless it has an id and is refused.
        `answer` receives ``[id, status, payload]``; see `superlearner.sandbox.protocol.statuses`. Successful responses
        to calls with the same `answer` may be batched: then id and payload are lists.
        """
        if self._checkpoints.tentative and Request(*frame).epoch == self.epoch:
            # Clients only know this epoch if this instance is the owner, although `set_peers` has not arrived yet.
            self._confirm_owner()
            self._spawn(self._run(self._checkpoints.confirm_owner()))
        if self.before_next_message is not None and Request(*frame).verb not in _WITHOUT_MESSAGE:
            self.before_next_message()
            self.before_next_message = None
        self._requests.request(frame, answer)

    def forget(self, answer: ResponseCallback) -> None:
        """Drop the request with this callback: its response is no longer needed."""
        self._requests.forget(answer)

    # -- Decisions

    async def _run[T](self, steps: Steps[T]) -> T:
        return await decisions.run(steps, self._execute_now, self._execute)

    async def _execute(self, decision: Decision) -> Any:
        """Execute an asynchronous decision."""
        services = self._services
        host = self._host
        match decision:
            case decisions.RunExclusively(name, steps):
                async with self._locks[name]:
                    return await self._run(steps)
            case decisions.ReplicateVersion(version, to, replies_wait, written):
                saved = self._values.of(version)  # first: a newer checkpoint may arrive meanwhile
                copies = await services.replicate(version, to, replies_wait=replies_wait, written=written)
                if saved is not None:
                    self._values.stored(saved, (self.node, *copies.nodes))
                if to and not copies.nodes and host is not None:
                    host.replace_lost_segments()  # peers cannot copy what this node has lost too
                return copies
            case decisions.StartHost(version, dirty, strict):
                return await self._start_host(version, dirty=dirty, strict=strict)
            case decisions.StopHost(reason):
                self._requests.is_destroyed = reason == DESTROYED
                return None if host is None else await host.stop(reason, self.spec.shutdown)
            case decisions.KillHost(reason):
                return None if host is None else await host.kill(reason)
            case decisions.SaveState():
                if host is None or host.ended.done():
                    raise CheckpointFailed(self.spec.id, f"the sandbox is {self.status}")
                return await host.save(SAVE_TIMEOUT + self._saved_size() / SAVED_IN_A_SECOND)
            case decisions.AwaitHost(goal, seconds):
                if self.gate is None:
                    raise CheckpointFailed(self.spec.id, f"the sandbox is {self.status}")
                return await self.gate.reach(goal, seconds, self.cohort, self._alone_from)
            case decisions.FetchVersions(sources):
                return await services.fetch(self.spec.id, sources)
            case decisions.FlushReports(seconds):
                return await services.settled(seconds)
            case decisions.DrainRequests(seconds):
                return await self._requests.idle(seconds)
            case decisions.AwaitRecovery():
                return self._recovery and await asyncio.wait((self._recovery,))
            case decisions.Sleep(seconds):
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._stopping.wait(), seconds)
                return not self._stopping.is_set()
        return None

    def _execute_now(self, decision: Decision) -> Any:
        """Execute a synchronous decision."""
        services = self._services
        host = self._host
        durable = self._durable_requests
        match decision:
            # Hot path: every durable reply needs the first five cases.
            case decisions.StoreVersion(version):
                services.checkpoints.put(version, version.kept(self.spec.checkpoint.keep))
                if host is not None:
                    host.checkpoint_kept()
            case decisions.Spawn(steps, recovers):
                task = self._spawn(self._run(steps))
                self._recovery = task if recovers else self._recovery
            case decisions.ReadClock():
                return asyncio.get_running_loop().time()
            case decisions.SettleReplies(mark, trouble) if durable is not None:
                durable.settle(mark, trouble)
            case decisions.AllowCheckpoint() if durable is not None and host is not None:
                durable.allow_checkpoint(host.stream)
            case decisions.EndCheckpoint() if host is not None:
                host.write(checkpoints.Copied())
            case decisions.HoldRequests():
                self._requests.hold()
                self._pause_timers(paused=True)
            case decisions.ForwardRequests() if host is not None:
                self._requests.open(host.stream, host.has_room)
                host.set_serving()
            case decisions.RefuseRequests(why):
                if dropped := self._requests.close(why):
                    self.record("messages_dropped", dropped=dropped)
                self._pause_timers(paused=True)
            case decisions.FailRequests(reason):
                self._requests.fail(reason)
                # Finding the cause takes one more crash, which must not exceed the restart intensity.
                if self._requests.is_crash_unclear:
                    self._state.budget = self._state.budget.refunded()
            case decisions.ReadVersions():
                return services.own_checkpoints(self.spec.id)
            case decisions.SendReport(report):
                services.report(report)
            case decisions.RecordEvent(kind, reason, detail):
                self.record(kind, reason, **detail)
            case decisions.CheckHost():
                return host is not None and not host.ended.done() and host.responsive
            case decisions.CancelSleeps():
                self._stopping.set()
            case decisions.WatchHost() if host is not None:
                host.ended.add_done_callback(functools.partial(self._on_ended, host))
            case _:
                return self._execute_for_stop(decision)
        return None

    def _execute_for_stop(self, decision: Decision) -> Any:
        """Execute a synchronous decision of a planned stop."""
        host = self._host
        gate = self.gate
        match decision:
            case decisions.HoldMessages(admits) if host is not None and not host.ended.done():
                self.gate = self._last_gate = host.begin_stop()
                self.gate.restrict(admits)
            case decisions.HaltHost(stage) if gate is not None:
                gate.halt(stage)
            case decisions.InterruptBacklog(seconds) if gate is not None:
                gate.interrupt_after(seconds)
            case decisions.SealHost(passes_on):
                self._requests.freeze()
                if gate is not None:
                    gate.seal(passes_on=passes_on)
            case decisions.ResumeHost() if host is not None:
                self.gate = None
                host.resume()  # first: a reply must not overtake the held messages
                self._requests.thaw()
                self._pause_timers(paused=False)
            case decisions.TakeUnsent(withdraw):
                return (
                    Counter() if self._last_gate is None else self._last_gate.take_unsent(withdraw=withdraw)
                )
            case decisions.RecordDropped(receiver, count):
                detail = {"dropped": count, "sender": self.spec.id}
                event = Event(
                    "messages_dropped", at=unix_time(), sandbox=receiver, node=self.node, detail=detail
                )
                self._services.report(EventsReport(events=[event.as_dict()]))
        return None

    async def _start_host(
        self, version: CheckpointVersion | None, *, dirty: bool, strict: bool
    ) -> StartedHost:
        policy = self.spec.checkpoint
        states = self._services.states
        segments = {} if version is None else version.contents()
        if self._pause_expiry is not None:
            self._requests.timer_deaths.clear()  # the restart for a reload must not make a timer fail
        start = starting.Start(
            sandbox=self.spec.id,
            node=self.node,
            epoch=self.epoch,
            cluster_id=self._services.cluster_id,
            dask_client=self._services.dask_client,
            restore=None if version is None else _for_host(version.payload),
            manifest=b"".join(segments),
            states=None if states is None else states.path,
            # A durable reply must not wait for a checkpoint that began before it.
            forks=states is not None and not self._checkpoints.durable and self._services.fork_server.forks,
            first_serial=max(self._serial, 0 if version is None else version.next_serial),
            every=policy.every,
            messages=policy.messages,
            durable=self._checkpoints.durable,
            request_ids_limit=setting.get("request-ids.limit"),
            request_ids_age=setting.get("request-ids.age"),
            request_ids_reply_bytes=setting.get("request-ids.reply-bytes"),
            request_ids_digest_limit=setting.get("request-ids.digest-limit"),
            request_ids_digest_age=setting.get("request-ids.digest-age"),
            message_limit=setting.get("message-limit"),
            tentative=self._checkpoints.tentative,
            dirty=dirty,
            strict=strict,
            rewinds=version is not None and version.version in self._rewinds,
            revives=version is not None and version.version in (*self._rewinds, self._chosen),
            reopened=self._is_reopened and version is not None,
            timer_deaths=self._requests.timer_deaths,
            isolates_last_attempts=self._requests.is_crash_unclear,
            skipped_calls=self._skipped_calls,
            skipped_timers=sorted(self._requests.skipped_timers),
            traced=self._traced,
            traced_for=self._traced_for(),
        )
        loop = asyncio.get_running_loop()
        began = loop.time()
        try:
            host = await HostConnection.open(
                self.spec, self._services, self._requests, self, start, segments, self._stopping
            )
        except OSError as error:
            # The node may lack file descriptors or disk space: the next attempt may succeed.
            raise Interrupted(f"{type(error).__name__}: {error}", self.spec.id) from error
        except StartFailed as error:
            raise Interrupted(error.reason, self.spec.id) from error  # no host was started
        finally:
            if not self._services.fork_server.forks:
                # Otherwise a crash loop would never exceed the intensity where Python is slow to start.
                self._state.budget = self._state.budget.paused(loop.time() - began)
        self._host = host
        host.trace_receivers(self._traced_until)
        log = self._services.output_log(self.spec.id)
        if start.traced:
            log = OutputReporter(self._report_output, log).write
        if log is not None:
            host.copy_output(log)
        host.ended.add_done_callback(functools.partial(self._keep_output, host))
        if self._stopping.is_set():
            await host.kill("it was stopped meanwhile")
        started = await host.started(self.spec.start_timeout)
        self._is_reopened = False  # a restart holds nothing
        self._may_hold = start.reopened
        self._send_trace()  # a host ignores requests during its start
        if self._pause_expiry is not None:  # before its timers start, with the next frame
            host.write(actors.PauseStoredCalls(paused=True))
        if not self._checkpoints.tentative:
            host.confirm_owner()
        if version is None:
            return started
        if started.values:
            self._values.restored(version, started.values)
        return replace(started, source=version.source or self.node)

    def _pause_timers(self, *, paused: bool) -> None:
        if self._host is not None:
            self._host.write(actors.PauseTimers(paused=paused))

    def _confirm_owner(self) -> None:
        """Notify the host on a migration's target that the migration is committed."""
        if self._checkpoints.tentative and self._host is not None:
            self._host.confirm_owner()

    def ping(self) -> None:
        """Ping the host."""
        if self._host is not None:
            self._host.ping()

    def _on_ended(self, host: HostConnection, ended: asyncio.Task[Any]) -> None:
        if host is self._host and not ended.cancelled():
            detail = {"os_pid": host.pid, "output": exit_output(host.output)}
            steps = self._state.host_exited(ended.result(), detail, counts=not host.blames_request)
            decisions.run_now(steps, self._execute_now)

    # -- Checkpoints from the host

    def store(self, saved: HostCheckpoint) -> CheckpointVersion:
        """Number and store a checkpoint from the host."""
        self._values.taken(self._checkpoints.seq + 1, saved.values)
        return decisions.run_now(self._state.store(saved, saved.taken_at or unix_time()), self._execute_now)

    def on_checkpoint(self, saved: HostCheckpoint) -> None:
        """Handle a checkpoint that the host took by its policy, or for durable replies."""
        self._values.taken(self._checkpoints.seq + 1, saved.values)
        decisions.run_now(self._state.host_saved(saved, saved.taken_at or unix_time()), self._execute_now)

    async def take_values(self) -> None:
        """Have the host take values with its checkpoints for a while: a view is watching."""
        if self._host is not None and not self._host.ended.done():
            self._host.write(checkpoints.TakeValues())

    def trace(self, until: float = math.inf) -> None:
        """Have this and any later host report their messages until a Unix time, but for at most `WATCH_SECONDS`.

        Their receivers get the same deadline. With a duration, sandboxes that call each other would stay traced.
        """
        until = min(until, unix_time() + WATCH_SECONDS)
        if until > self._traced_until:
            self._traced_until = until
            self._send_trace()

    async def renew_trace(self) -> None:
        """`trace`, as a command of the control plane."""
        self.trace()

    def _traced_for(self) -> float:
        return self._traced_until and max(0.0, self._traced_until - unix_time())

    def _send_trace(self) -> None:
        seconds = self._traced_for()
        if seconds and self._host is not None and not self._host.ended.done():
            self._host.trace_receivers(self._traced_until)
            if not self._traced:  # the label never expires
                self._host.write(inspection.Trace(seconds=seconds))

    async def flush_reports(self, timeout: float) -> None:
        """Wait until the control plane has handled the reports so far, for at most `timeout` seconds."""
        await self._services.settled(timeout)

    def on_not_saved(self, reason: str, mark: int) -> None:
        """Record that a policy or durable checkpoint failed."""
        decisions.run_now(self._state.save_failed(reason, mark), self._execute_now)

    # -- Responses and information

    def on_ending(self) -> None:
        """Hold new requests until the next host runs, or the sandbox has stopped."""
        if self._state.status == "running":
            self._requests.hold()

    @property
    def outgoing(self) -> OutgoingMessages | None:
        """The object through which the host sends messages to other sandboxes; None before the first message."""
        return None if self._host is None else self._host.outgoing

    async def info(self) -> dict[str, Any]:
        """Return the state of the instance and its host, measured now."""
        host = self._host
        known: dict[str, Any] = {
            "sandbox": self.spec.id,
            "node": self.node,
            "epoch": self.epoch,
            "status": self.status,
            "restarts": self._state.restarts,
            "reason": self._state.reason,
            "in_flight": self._requests.in_flight,
            "waiting": self._requests.waiting,
            "checkpoint": self._checkpoints.stored,
            "output": await self.logs(),
        }
        if host is None or host.ended.done():
            return known | {"pid": None, "memory": None, "cpu": None, "mailbox": 0, "responsive": False}
        memory, cpu_time = host.measure()
        now = monotonic()
        (before, used) = self._last_cpu
        self._last_cpu = (now, cpu_time)
        # After a restart the CPU time is lower than before, so no rate can be computed yet.
        cpu = (cpu_time - used) / (now - before) if before and cpu_time >= used and now > before else None
        return known | {
            "pid": host.pid,
            "memory": memory,
            "cpu": cpu,
            "cpu_time": cpu_time,
            "mailbox": host.mailbox,
            "handled": host.handled,
            "responsive": host.responsive,
        }

    def counts(self) -> dict[str, int | None]:
        """Return the numbers of processes and of messages in their mailboxes, from the host's last pong."""
        host = self._host
        if host is None or host.processes is None:
            return {"processes": None, "mailbox": None}
        return {"processes": host.processes, "mailbox": host.mailbox}

    def traffic(self) -> dict[str, Any]:
        """Return the metrics of its calls and its queue; rates and latencies are those since the last reading."""
        sample = self._requests.sample()
        if self.outbox is not None:
            sample |= self.outbox.metrics(unix_time())
        return sample

    def outbox_report(self) -> OutboxReport | None:
        """Return its part of the node's next sample; None unless it is running with durable replies."""
        if self._checkpoints.durable and self.status == "running":
            return OutboxReport(sandbox=self.spec.id, epoch=self.epoch, status=self.outbox)
        return None

    @property
    def waits(self) -> Waits | None:
        """The methods of its actor that wait for other actors; None if there are none."""
        return self._requests.statistics.waits

    @property
    def responsive(self) -> bool | None:
        """Whether the host responds to pings; None without a host."""
        return None if self._host is None or self._host.ended.done() else self._host.responsive

    async def logs(self) -> str:
        """Return the last 64 KiB of the sandbox's standard output and error.

        The output of earlier hosts comes first, each followed by a line with its exit reason.
        """
        present = b"" if self._host is None or self._host.ended.done() else self._host.output
        return join_output(self._earlier_output, present)

    async def output_after(self, epoch: int, offset: int) -> tuple[int, int, bytes]:
        """Return this epoch, the offset at which the output ends, and what is left of it after `offset`.

        An offset from another epoch counts as 0.
        """
        start = offset if epoch == self.epoch else 0
        kept = self._earlier_output
        end = self._earlier_size
        if self._host is not None and not self._host.ended.done():
            present = self._host.output
            kept = kept + present if len(present) == self._host.output_size else present
            end += self._host.output_size
        return (self.epoch, end, kept[start - end :]) if end > start else (self.epoch, start, b"")

    async def inspect(self, request: bytes, timeout: float) -> tuple[int, bytes] | None:
        """Return the host's response to an inspection; None after `timeout` seconds."""
        host = self._host
        if host is None or host.inspections is None or host.ended.done():
            raise SandboxDown(self.spec.id, self.status)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                return await host.inspections.ask(request)
        return None

    def _report_output(self, at: float, text: str) -> None:
        report = MessageReport("printed", at, "", text, target=f"{self.spec.id}/")
        self.on_events([Event(MESSAGE, sandbox=self.spec.id, detail=report._asdict()).as_dict()], None)

    def _keep_output(self, host: HostConnection, ended: asyncio.Task[Any]) -> None:
        if (states := self._services.states) is not None:
            states.forget_host(host.pid)
        if not ended.cancelled():
            text = self._earlier_output + host.output
            line = exit_line(text, host.pid, ended.result())
            self._earlier_output = (text + line)[-PAST_KEPT:]
            self._earlier_size += host.output_size + len(line)

    def on_events(self, events: list[dict[str, Any]], tree: dict[str, Any] | None) -> None:
        """Report the host's events and changes of its process tree; track the highest serial used in a pid."""
        for event in events:
            if event["kind"] in ("process_started", "events_dropped") and event["pid"]:
                serial = str(event["pid"]).rstrip(">").rpartition(".")[2]
                if serial.isdecimal():
                    self._serial = max(self._serial, int(serial) + 1)
            elif event["kind"] == "supervisor_gave_up":
                self._state.gave_up = _describe_give_up(event)
        self._services.report(EventsReport(events=events, sandbox=self.spec.id, epoch=self.epoch, tree=tree))

    def record(self, kind: str, reason: Any = None, **detail: Any) -> None:
        """Record an event about the sandbox."""
        origin: dict[str, Any] = {"sandbox": self.spec.id, "node": self.node, "epoch": self.epoch}
        event = Event(kind, at=unix_time(), reason=reason, detail=detail, **origin)
        self._services.report(EventsReport(events=[event.as_dict()], sandbox=self.spec.id, epoch=self.epoch))

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work, name=f"sandbox {self.spec.id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


def _for_host(payload: bytes | LargeState) -> bytes | starting.CheckpointFile:
    """Return a checkpoint's payload for the host; a large one as its file path and checksum."""
    if isinstance(payload, StateFile):
        return starting.CheckpointFile(payload.path, payload.checksum)
    return bytes(payload)


def _describe_give_up(gave_up: Mapping[str, Any]) -> str:
    child = gave_up["detail"].get("child")
    reason = cut(in_words(gave_up["detail"].get("public_reason", gave_up["reason"])), MAX_REASON)
    return f"{gave_up['name']!r} gave up: its child {child!r} exited too often, most recently with {reason!r}"
