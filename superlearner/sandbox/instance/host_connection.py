"""An instance's connection to its host: the host's frames, output, health and exit."""

import asyncio
import contextlib
import itertools
import socket
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Protocol, assert_never

from superlearner._util.signal_numbers import SIGKILL
from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.durability.overdue_changes import OverdueChanges
from superlearner.core.durability.segments import SEGMENT_LOST, SegmentId, ids_in, size_of
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.health.lost_calls import discarded_replies
from superlearner.core.instance.decisions import HostCheckpoint, Interrupted, StartedHost, StartTimedOut
from superlearner.core.instance.waiting_calls import Work
from superlearner.core.node_reports import OutboxReport
from superlearner.core.spec import SandboxSpec
from superlearner.errors import CheckpointFailed, StaleEpoch, StartFailed, in_words
from superlearner.errors.phrases import OTHER_PYTHON
from superlearner.errors.sandboxes import is_refused_conversion
from superlearner.sandbox.instance.durable_replies import DurableRequestQueue
from superlearner.sandbox.instance.host_gate import HostGate
from superlearner.sandbox.instance.inspections import Inspections
from superlearner.sandbox.instance.request_queue import RequestQueue
from superlearner.sandbox.instance.services import NodeServices, OutgoingMessages
from superlearner.sandbox.instance.task_relay import TaskRelay
from superlearner.sandbox.instance.tentative_messages import TentativeMessages
from superlearner.sandbox.instance.watchdog import Watchdog
from superlearner.sandbox.limits.limits import (
    EXIT_BROKEN,
    EXIT_ORPHANED,
    SHOW_BLOCKING,
    ExitStatus,
    name_exit,
)
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol import (
    actors,
    checkpoints,
    inspection,
    inspection_files,
    outgoing,
    starting,
    stopping,
)
from superlearner.sandbox.protocol.calls import CallFrame, OutgoingMessage, incoming_frame, read_in_node
from superlearner.sandbox.protocol.frames import FrameError, FrameStream, pack
from superlearner.sandbox.protocol.link import TO_NODE, StreamToHost, ToHost, ToNode
from superlearner.sandbox.protocol.statuses import REFUSED, not_serializable
from superlearner.sandbox.spawn.forkserver import HostProcess
from superlearner.sandbox.spawn.output import Output
from superlearner.sandbox.state_files import HostFile, StateFile

#: Seconds to read the remaining frames of a host that has exited.
_DRAIN_TIMEOUT = 5.0
#: Seconds until a host that has closed its frame stream is killed.
_LINGER_TIMEOUT = 2.0
#: A timeout that is noticed this many seconds late means that the worker was blocked.
_LATE_IF_BLOCKED = 1.0
#: Multiplies the start timeout for another Python's checkpoint, whose unpickler is that much slower.
_CONVERSION_FACTOR = 10


class HostCallbacks(Protocol):
    """Receives what the host sends; implemented by the instance. Called on the event loop; must not block."""

    def on_ending(self) -> None:
        """Stop sending to the host: its application has exited, and it is shutting down."""

    def record(self, kind: str, reason: Any = None, **detail: Any) -> None:
        """Record an event about the sandbox."""

    def on_events(self, events: list[dict[str, Any]], tree: dict[str, Any] | None) -> None:
        """Handle the host's events, and changes of its process tree."""

    def store(self, saved: HostCheckpoint) -> CheckpointVersion:
        """Number and store a checkpoint; raise `StaleEpoch` or `CheckpointFailed` if it is refused."""

    def on_checkpoint(self, saved: HostCheckpoint) -> None:
        """Handle a checkpoint that the host took by its policy."""

    def on_not_saved(self, reason: str, mark: int) -> None:
        """Handle a failed checkpoint of the host's policy."""


#: Exit codes with an external cause: unknown, SIGKILL, a lost instance.
_EXTERNAL_EXITS = frozenset({None, -SIGKILL, EXIT_ORPHANED})


def _send_now(sock: socket.socket, data: bytes) -> int:
    try:
        return sock.send(data)
    except OSError:  # the host has exited; its stream reports that
        return 0


def load_frame(spec: SandboxSpec) -> bytes:
    """Return a host's first frames, which make it load the application under the sandbox's limits."""
    env = pack(starting.SetEnvironment(variables=spec.env)) if spec.env else b""
    return env + pack(
        starting.Load(title=f"sl:{spec.id}", limits=asdict(spec.resources), application=spec.application)
    )


def _restore_frame(id: SegmentId, content: Content) -> starting.RestoreSegment:
    return starting.RestoreSegment(
        id=id, content=content.path if isinstance(content, StateFile) else bytes(content)
    )


class HostConnection:
    """A running host process, its frame stream and its output. Create one with `HostConnection.open`."""

    def __init__(
        self,
        spec: SandboxSpec,
        process: HostProcess,
        services: NodeServices,
        requests: RequestQueue,
        owner: HostCallbacks,
    ) -> None:
        loop = asyncio.get_running_loop()
        self.pid = process.pid
        self._spec = spec
        self._process = process
        self._services = services
        self._fork_server = services.fork_server
        self._requests = requests
        self._owner = owner
        self._loop = loop
        self._output: Output | None = None
        self.stream: StreamToHost
        #: Set when the streams are open, or opening them has failed.
        self._opened = asyncio.Event()
        self._drained: asyncio.Future[None] = loop.create_future()
        self._ready: asyncio.Future[StartedHost | StartFailed] = loop.create_future()
        #: None unless it restores a checkpoint of another Python.
        self._conversion: starting.Converting | None = None
        self._saves: dict[int, asyncio.Future[tuple[HostCheckpoint, CheckpointVersion]]] = {}
        self._next_save = 0
        #: The host's last response to `FindOwnWork`.
        self.has_own_work = False
        #: `HostCheckpoint.unhandled`, by the number of a requested checkpoint.
        self._unhandled: dict[int, int] = {}
        #: The segments that the host may refer to; and its manifest with their contents, or None if one is lost.
        self._segments: dict[SegmentId, Content] = {}
        self._manifest: tuple[bytes, tuple[Content, ...]] | None = b"", ()
        #: Sends the host's messages to other sandboxes; None until the first one.
        self.outgoing: OutgoingMessages | None = None
        self._traced_until = 0.0
        self._serving = False
        self._epoch = 0
        #: None except on a migration's target, until the commit.
        self._tentative: TentativeMessages | None = None
        #: The number of its calls that wait for their arguments, by receiver.
        self._deferred: Counter[str] = Counter()
        #: Those that have ended inside the host after its final checkpoint, which the gate does not see.
        self._lost_while_sealed: Counter[str] = Counter()
        #: None except during a planned stop.
        self._gate: HostGate | None = None
        self._orders = itertools.count(1)
        #: Whether its final checkpoint is stored; and the newest that it has taken since, which only a rollback needs.
        self._has_final = False
        self._after_final: HostCheckpoint | None = None
        #: None until the application runs.
        self.inspections: Inspections | None = None
        self._cause: str | None = None
        self._lingered = False
        self._reported_reason: Any = None
        #: Whether the host has exited only to undo a bad request.
        self.blames_request = False
        self._linger_timer: asyncio.TimerHandle | None = None
        self._watchdog = Watchdog(
            process, spec, self.ping, self._kill_now, self._on_health, self._fork_server.suspended_since
        )
        self._overdue = OverdueChanges(spec.checkpoint.every)
        #: Reports that a method is delaying a checkpoint, unless one arrives first; and whether it has fired.
        self._delay_timer: asyncio.TimerHandle | None = None
        self._delayed = False
        #: None unless its actor has used stored calls.
        self.outbox: OutboxStatus | None = None
        self._tasks = TaskRelay(partial(services.ask_about_tasks, spec.id, self.pid), self.write)
        self.runs_stored_call = False
        self.stop_hook_pending = False
        #: Whether a server of its application has a ``terminate`` that runs when it stops.
        self.has_terminate = False
        #: Counts from the last pong: handled messages, queued messages, and processes (None before the first).
        self.handled = 0
        self.mailbox = 0
        self.processes: int | None = None
        #: Resolves to the exit reason once the process has exited and all its frames have been read.
        self.ended: asyncio.Task[Any] = loop.create_task(self._wait_for_end(), name=f"end of host {self.pid}")

    @classmethod
    async def open(
        cls,
        spec: SandboxSpec,
        services: NodeServices,
        requests: RequestQueue,
        owner: HostCallbacks,
        start: starting.Start,
        segments: Mapping[SegmentId, Content],
        is_stopping: asyncio.Event,
    ) -> HostConnection:
        """Take a host from the fork server, send it `segments` and `start`; then await `started`."""
        load = load_frame(spec)
        fork_server = services.fork_server
        if (process := fork_server.take_spare(load)) is not None:
            load = b""  # already sent
        else:
            process = await fork_server.host_unless(is_stopping)
        connection = cls(spec, process, services, requests, owner)
        connection._epoch = start.epoch
        if start.tentative:
            connection._tentative = TentativeMessages(connection._send_message)
        try:
            connection._segments = dict(segments)
            connection._manifest = start.manifest, tuple(segments.values())
            restored = (pack(_restore_frame(id, one)) for id, one in segments.items())
            order = b"".join([load, *restored, pack(start)])
            # Send now, so that the host starts while this process prepares others.
            sent = _send_now(process.socket, order)
            connection.stream = await FrameStream.open(
                process.socket, connection._receive, connection._on_close
            )
            connection.stream.send(order[sent:])
            connection._output = await process.open_output()
        except BaseException:
            connection._kill_now("its start was cancelled")  # no instance knows of it
            raise
        finally:
            connection._opened.set()
        connection._watchdog.limits(process.shared)
        return connection

    async def started(self, timeout: float) -> StartedHost:
        """Wait until the application runs.

        Raises `StartFailed` if it fails or times out, leaving nothing of the host; `Interrupted` if it was killed.
        """
        await self._wait(timeout, self._ready, self.ended)
        if self._conversion is not None:
            await self._wait(timeout * (_CONVERSION_FACTOR - 1), self._ready, self.ended)
            timeout *= _CONVERSION_FACTOR
        if (
            self._ready.done()
            and isinstance(host := self._ready.result(), StartedHost)
            and not self.ended.done()
        ):
            return host
        has_timed_out = not self._ready.done() and not self.ended.done()
        if has_timed_out:
            self._cause = f"start timed out after {timeout:g} s"
        await self.kill()
        if self._ready.done() and isinstance(error := self._ready.result(), StartFailed):
            # A new error: the original's traceback would keep this object and the checkpoint alive until a collection.
            raise StartFailed(self._as_refusal(error.reason))
        reason = await self.ended
        if has_timed_out:
            raise StartTimedOut(self._as_refusal(reason))
        if self._cause is None and self._process.exited.result().code in _EXTERNAL_EXITS:
            raise Interrupted(reason)
        raise StartFailed(
            self._as_refusal(reason if self._cause is not None else self._with_last_words(reason))
        )

    def _as_refusal(self, reason: Any) -> Any:
        """Mark the failure of a declared conversion, so that the sandbox waits rather than skips its checkpoint."""
        if self._conversion is None or not self._conversion.is_declared or is_refused_conversion(reason):
            return reason
        return f"{OTHER_PYTHON}, and {in_words(reason)}"

    async def _wait(self, timeout: float, *futures: asyncio.Future[Any]) -> None:
        """Wait for one of the futures; restart the timeout if the host was suspended or the worker was blocked."""
        while True:
            began = self._loop.time()
            done, _ = await asyncio.wait(futures, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
            if done or not (
                self._fork_server.suspended_since(began)
                or self._loop.time() > began + timeout + _LATE_IF_BLOCKED
            ):
                return

    # -- Requests

    def write(self, frame: ToHost | CallFrame) -> None:
        """Send a frame to the host."""
        self.stream.write(frame)

    async def save(self, timeout: float) -> tuple[HostCheckpoint, CheckpointVersion]:
        """Have the host take a checkpoint.

        The checkpoint is stored as soon as it arrives, before any later one, so that the newest has the highest number.

        Raises `CheckpointFailed` if the host cannot take it, has died, or does not respond in time; `StaleEpoch` if
        this instance no longer owns the sandbox.
        """
        self._next_save += 1
        number = self._next_save
        saved: asyncio.Future[tuple[HostCheckpoint, CheckpointVersion]] = self._loop.create_future()
        self._saves[number] = saved
        try:
            self.write(checkpoints.Save(number=number))
            await self._wait(timeout, saved)
            if not saved.done():
                raise CheckpointFailed(None, f"the sandbox did not respond within {timeout:g} s")
            checkpoint, version = saved.result()
            return replace(checkpoint, unhandled=self._unhandled.get(number, 0)), version
        finally:
            saved.cancel()  # also marks an exception as retrieved
            self._saves.pop(number, None)
            self._unhandled.pop(number, None)

    def replace_lost_segments(self) -> None:
        """Have the host send its segments again if the file of one has disappeared."""
        if any(len(content) != size_of(id) for id, content in self._segments.items()):
            self.write(checkpoints.ResendSegments())

    def _open_outgoing(self) -> OutgoingMessages:
        if self.outgoing is None:
            self.outgoing = self._services.outgoing(self._spec.id, self._send_response, self._pause_host)
            self.outgoing.set_urgent(not self._serving)  # a stopping sandbox may be waiting for this start
            self.trace_receivers(self._traced_until)
        return self.outgoing

    def trace_receivers(self, until: float) -> None:
        """Have the receivers of the host's further messages traced until a Unix time."""
        self._traced_until = until
        if until and self.outgoing is not None:
            self.outgoing.trace(until)

    def _send_message(self, message: OutgoingMessage) -> None:
        if self._gate is None:
            (self.outgoing or self._open_outgoing()).take(message)
        else:
            self._gate.send(message)

    def _note_deferred(self, receiver: str, status: outgoing.DeferredStatus) -> None:
        is_sealed = self._gate is not None and self._gate.sealed
        if status == "waiting":
            self._deferred[receiver] += 1
        elif is_sealed and (status == "failed" or receiver == self._spec.id):
            self._deferred[receiver] -= 1
            self._lost_while_sealed[receiver] += 1
        else:
            self._deferred -= Counter([receiver])

    def confirm_owner(self) -> None:
        """Tell the host that its instance owns the sandbox, and send the messages that have waited for that."""
        self.write(starting.Own())
        if self._tentative is not None:
            self._tentative.release()
            self._tentative = None

    def set_serving(self) -> None:
        """Record that the host gets requests."""
        self._serving = True
        if self.outgoing is not None:
            self.outgoing.set_urgent(False)

    def read_batch_progress(self) -> None:
        """Find out how far the host has come in its latest batch of stored calls."""
        if (frame := inspection_files.take(self._process.directory, actors.BatchProgress)) is not None:
            self._on_actor_frame(frame)

    # -- Shutdown

    def begin_stop(self) -> HostGate:
        """Return the gate of the host's planned stop."""
        if self._gate is None:
            messages = self._open_outgoing()
            self._gate = HostGate(
                self._spec.id, self._requests, messages, self.write, self._orders, self._process.directory
            )
        return self._gate

    def resume(self) -> None:
        """Roll back a planned stop."""
        if self._gate is not None:
            self._gate.resume()
            self._gate = None
        self._lost_while_sealed.clear()
        later = self._after_final
        self._after_final = None
        self._has_final = False
        if later is not None and not self.ended.done():
            self._owner.on_checkpoint(later)

    async def stop(self, reason: str, timeout: float) -> Any:
        """Stop and clean up the host, by force after `timeout` seconds; return the exit reason."""
        planned = not self.ended.done()
        self.write(stopping.Stop(reason=reason, timeout=timeout))
        await asyncio.wait((self.ended,), timeout=timeout)
        if not self.ended.done():
            self._cause = f"killed: it did not stop within {timeout:g} s"
        await self.kill()
        if planned and self.stop_hook_pending:
            advice = "It raised, or it or a running method took too long; shutdown= sets the time limit."
            self._owner.record("state_lost", "it stopped before __actor_stop__ had finished", advice=advice)
        return await self.ended

    async def kill(self, cause: str | None = None) -> None:
        """Kill the host's whole process group and wait until it is cleaned up."""
        if cause is not None and self._cause is None:
            self._cause = cause
        await self._fork_server.kill_group(self.pid)
        await asyncio.wait((self.ended,))

    def signal(self, number: int) -> None:
        """Send a signal to the host."""
        self._process.signal(number)

    def _kill_now(self, cause: str) -> None:
        """Kill the host without waiting; `cause` becomes its exit reason."""
        if self._cause is None and not self.ended.done():
            self._cause = cause
            # Until `exited` is done, the pid still belongs to the host.
            if not self._process.exited.done():
                with contextlib.suppress(ProcessLookupError):
                    self._process.signal(SIGKILL)

    async def _wait_for_end(self) -> Any:
        status = await asyncio.shield(self._process.exited)
        await self._opened.wait()
        # Read its last frames: they contain used serials and responses.
        await asyncio.wait((self._drained,), timeout=_DRAIN_TIMEOUT)
        self._watchdog.close()
        self._tasks.close()
        self._report_outbox()
        self._segments = {}
        self._manifest = None
        for timer in filter(None, (self._linger_timer, self._delay_timer)):
            timer.cancel()
        for saved in self._saves.values():
            if not saved.done():
                saved.set_exception(CheckpointFailed(None, "the sandbox died while it was being saved"))
        if self._tentative is not None and (count := self._tentative.repeatable):
            self._warn_of_duplicates(
                f"its migration failed after the target had begun to work, so it may repeat {count} of its messages "
                "to other sandboxes"
            )
        if self._gate is not None:
            self._hand_over(self._gate)
        elif self.outgoing is not None:
            self.outgoing.close()
        if hasattr(self, "stream"):
            self.stream.close()
        if self._output is not None:
            self._output.close()
        return self._reason(status)

    def _hand_over(self, gate: HostGate) -> None:
        """Leave the messages of a planned stop to the node, except those that the final checkpoint has not sent."""
        gate.close()
        gate.count_unsent(self._deferred + self._lost_while_sealed)
        if self._has_final and (repeated := gate.recall_unfinished()):
            self._warn_of_duplicates(f"it stopped during a call, whose retry may repeat {repeated}")
        if self._has_final:
            gate.forget_passed_on()
            for receiver, count in gate.discarded_replies().items():
                loss = discarded_replies(receiver, count)
                self._owner.record("messages_dropped", loss.reason, **loss.detail)
        self._open_outgoing().hand_over(self._epoch, gate.awaited if self._has_final else ())

    def _warn_of_duplicates(self, reason: str) -> None:
        advice = "Check the receivers for duplicates. Calls with a request_id take effect only once."
        self._owner.record("state_lost", reason, advice=advice)

    def _reason(self, status: ExitStatus) -> Any:
        if self._cause is not None:
            return self._cause
        if self._reported_reason is not None and (status.code == 0 or self._lingered):
            return self._reported_reason
        reason = name_exit(status, self._spec.resources)
        return self._with_last_words(reason) if status.code == EXIT_BROKEN else reason

    def _with_last_words(self, reason: Any) -> Any:
        last = "" if self._output is None else self._output.last_line
        return f"{reason} ({last})" if last and last not in str(reason) else reason

    # -- Frames from the host

    def _receive(self, plain: list[Any]) -> None:
        if not read_in_node(plain, self) and (frame := TO_NODE.decode(plain)) is not None:
            self._on_frame(frame)

    def on_response(self, number: int, status: int, payload: Payload) -> None:
        """Pass on a response."""
        self._requests.reply(number, status, payload)

    def on_batch(self, numbers: list[int], payloads: list[bytes]) -> None:
        """Pass on a batch of responses."""
        self._requests.reply_batch(numbers, payloads)

    def on_durable(self, number: int, status: int, payload: Payload) -> None:
        """Hold a response until its checkpoint is stored."""
        if isinstance(self._requests, DurableRequestQueue):
            self._requests.hold_response(self.stream, number, status, payload)

    def on_covered(self, number: int, status: int, payload: Payload) -> None:
        """Hold a response as long as the previous one."""
        if isinstance(self._requests, DurableRequestQueue):
            self._requests.hold_covered(self.stream, number, status, payload)

    def on_outgoing(self, message: OutgoingMessage) -> None:
        """Send a message to another sandbox, unless a migration or a stop holds it."""
        if self._tentative is None:
            self._send_message(message)
        else:
            self._tentative.take(message, is_starting=not self._ready.done())

    def on_outgoing_from_hook(self, message: OutgoingMessage) -> None:
        """Send a stop hook's message to another sandbox."""
        self._open_outgoing().take(message)

    def _on_frame(self, frame: ToNode) -> None:
        if isinstance(frame, checkpoints.ToNode):
            self._on_checkpoint_frame(frame)
        elif isinstance(frame, inspection.ToNode):
            self._on_inspection_frame(frame)
        elif isinstance(frame, actors.ToNode):
            self._on_actor_frame(frame)
        elif isinstance(frame, outgoing.ToNode):
            self._on_outgoing_frame(frame)
        elif isinstance(frame, starting.ToNode):
            self._on_starting_frame(frame)
        else:
            self._on_stopping_frame(frame)

    def _on_starting_frame(self, frame: starting.ToNode) -> None:
        match frame:
            case starting.Loaded():
                pass  # only `ForkServer.prepare` waits for it
            case starting.Converting():
                self._conversion = frame
            case starting.Ready():
                self.inspections = Inspections(self._process, self.write)
                self._requests.statistics.note_queue(self._requests.statistics.mark())
                self._watchdog.health()
                self._set_started(StartedHost(self.pid, frame.converted, frame.dropped, frame.values))
            case starting.Failed():
                self._set_started(StartFailed(frame.reason))
            case _:
                assert_never(frame)

    def _on_checkpoint_frame(self, frame: checkpoints.ToNode) -> None:
        match frame:
            case checkpoints.Saved():
                self._take_checkpoint(frame)
            case checkpoints.Barrier():
                if isinstance(self._requests, DurableRequestQueue):
                    self._requests.hold_barrier(self.stream)
            case checkpoints.NotSaved():
                self._on_not_saved(frame.number, frame.reason)
            case checkpoints.NewSegment():
                with contextlib.suppress(CheckpointFailed):  # noticed with the manifest
                    self._segments[frame.id] = self._adopt(frame.content)
            case checkpoints.Manifest():
                self._on_manifest(frame.ids)
            case checkpoints.Unhandled():
                if frame.number in self._saves:
                    self._unhandled[frame.number] = frame.count
            case checkpoints.UnsavedCalls():
                if self._delay_timer is None and not (self._gate and self._gate.sealed):
                    self._delay_timer = self._loop.call_later(frame.due_in, self._report_delay)
            case checkpoints.CheckpointDue():
                self._note_unsaved(frame.obstacle)
            case checkpoints.OwnWork():
                self.has_own_work = frame.found
            case _:
                assert_never(frame)

    def _on_stopping_frame(self, frame: stopping.ToNode) -> None:
        gate = self._gate
        match frame:
            case stopping.HasTerminate():
                self.has_terminate = True
            case stopping.StopHook():
                self.stop_hook_pending = frame.pending
            case stopping.Halted():
                if gate is not None:
                    gate.on_halted(frame.order, is_idle_actor=frame.is_idle_actor)
            case stopping.Unfinished():
                if gate is not None and not self._has_final:
                    gate.unfinished = frame
                    gate.awaited = {}
            case stopping.Awaited():
                if gate is not None and not self._has_final:
                    gate.awaited = dict(frame.receivers)
            case stopping.Ended():
                self._reported_reason = frame.reason
                self.blames_request = frame.blames_request
                self._owner.on_ending()
            case _:
                assert_never(frame)

    def _on_inspection_frame(self, frame: inspection.ToNode) -> None:
        match frame:
            case inspection.Events():
                self._owner.on_events(frame.events, frame.tree)
            case inspection.Pong():
                self._requests.statistics.note_queue(frame.mark, frame.queue, frame.blocking, frame.finished)
                self.handled = frame.handled
                self.mailbox = frame.mailbox
                self.processes = frame.processes
                self._watchdog.pong()
            case inspection.MethodsWaiting():
                self._requests.statistics.waits = frame.waits
            case inspection.Inspected():
                if self.inspections is not None:
                    self.inspections.on_response(frame)
            case _:
                assert_never(frame)

    def _on_actor_frame(self, frame: actors.ToNode) -> None:
        match frame:
            case actors.OutboxChanged():
                self._on_outbox(frame.status)
            case actors.RunTask():
                self._tasks.run(frame.order)
            case actors.ReleaseTasks():
                self._tasks.release(frame.ids)
            case actors.StoredCallRunning():
                self._requests.note_stored_call(frame.call)
                self.runs_stored_call = frame.call is not None
            case actors.TimerRunning():
                self._requests.note_timer(frame.id, running=frame.running)
            case actors.BatchRunning():
                self._requests.batch = frame.numbers
            case actors.BatchProgress():
                self._requests.note_batch_progress(frame)
            case actors.CallProgress():
                self._requests.of_entities.has_begun[frame.number] = frame.has_begun
            case actors.MethodWaiting():
                work = Work(frozenset([frame.timer] if frame.timer else []), frame.call)
                self._requests.of_entities.note_waiting(work, waits=frame.waits)
            case actors.LastAttemptWaiting():
                self._requests.of_entities.note_last_attempt(frame.attempt, waits=frame.waits)
            case actors.CodeRunning():
                self._requests.of_entities.running = frame.attempt
            case actors.Raised():
                self._requests.statistics.errors += 1
            case _:
                assert_never(frame)

    def _on_outgoing_frame(self, frame: outgoing.ToNode) -> None:
        match frame:
            case outgoing.RetryCall():
                self._open_outgoing().retry(frame.number, frame.call)
            case outgoing.CallDeferred():
                self._note_deferred(frame.receiver, frame.status)
            case outgoing.FromInit():
                if self._tentative is not None:
                    self._tentative.next_is_from_init = True
            case _:
                assert_never(frame)

    def _take_checkpoint(self, frame: checkpoints.Saved) -> None:
        try:
            state = self._adopt(frame.payload)
        except CheckpointFailed as error:
            self._on_not_saved(frame.number, error.reason)
            return
        if self._manifest is None:
            self._on_not_saved(frame.number, SEGMENT_LOST)
            return
        manifest, segments = self._manifest
        saved = HostCheckpoint(
            payload=state,
            next_serial=frame.next_serial,
            skipped=frame.skipped,
            refuses_creation=frame.refuses_creation,
            mark=self._requests.mark(),
            manifest=manifest,
            segments=segments,
            values=frame.values,
            taken_at=frame.taken_at,
        )
        self._on_saved(frame.number, saved)

    def _on_outbox(self, status: OutboxStatus) -> None:
        is_first = self.outbox is None
        self.outbox = status
        if is_first:
            self._report_outbox()

    def _report_outbox(self) -> None:
        """Report the first and the last status; the node's samples have those in between."""
        if self.outbox is not None:
            self._services.report(OutboxReport(sandbox=self._spec.id, epoch=self._epoch, status=self.outbox))

    def _adopt(self, content: bytes | HostFile) -> Content:
        """Return a state or segment from the host, taking over its file; raise `CheckpointFailed` if it is damaged."""
        if not isinstance(content, HostFile):
            return content
        if self._services.states is None:
            raise CheckpointFailed(self._spec.id, "the node does not store states as files")
        return self._services.states.adopt(*content)

    def _on_manifest(self, manifest: bytes) -> None:
        ids = ids_in(manifest)
        held = self._segments
        self._segments = {id: held[id] for id in ids if len(held.get(id, b"")) == size_of(id)}
        self._manifest = manifest, tuple(self._segments.values())
        if len(self._segments) < len(ids):
            self._manifest = None
            self.write(checkpoints.ResendSegments())

    def _pause_host(self, wait: bool) -> None:
        if wait:
            self.stream.pause_reading()
        else:
            self.stream.resume_reading()

    def _send_response(self, answer: list[Any]) -> None:
        """Pass the response from another sandbox to the host."""
        number, status, body = answer
        try:
            self.write(incoming_frame(number, status, body))
        except FrameError as error:
            refusal = not_serializable("the reply", str(error), definite=False)
            self.write(incoming_frame(number, REFUSED, refusal))

    def _set_started(self, outcome: StartedHost | StartFailed) -> None:
        if not self._ready.done():
            self._ready.set_result(outcome)

    def _on_saved(self, number: int, saved: HostCheckpoint) -> None:
        if self._delay_timer is not None:
            self._delay_timer.cancel()
        if self._delayed:
            self._owner.record("state_safe", risk="delayed")
        self._delay_timer = None
        self._delayed = False
        if saved.skipped:
            self.checkpoint_kept()  # an incomplete checkpoint has its own alert
        else:
            self._note_unsaved("the node has not stored its checkpoint")
        waiting = self._saves.get(number)
        if waiting is None and self._has_final:
            self._after_final = saved
        elif waiting is None:
            self._owner.on_checkpoint(saved)
        elif not waiting.done():
            try:
                waiting.set_result((saved, self._owner.store(saved)))
                self._has_final = self._gate is not None and self._gate.sealed
                if self._after_final is not None:
                    self._after_final = saved  # an older state must not get a higher number
            except (StaleEpoch, CheckpointFailed) as error:
                # Its traceback would refer to the refused state until a garbage collection.
                waiting.set_exception(error.with_traceback(None))

    def _note_unsaved(self, cause: str) -> None:
        if (
            self._tentative is None
        ):  # a migration's target stores nothing, and serves nobody, until it is the owner
            self._overdue.unsaved(cause, self._loop.time())

    def _on_not_saved(self, number: int, reason: str) -> None:
        if self._ready.done():
            self._overdue.unsaved(reason, self._loop.time())
        waiting = self._saves.get(number)
        if waiting is None:
            self._owner.on_not_saved(reason, self._requests.mark())
        elif not waiting.done():
            waiting.set_exception(CheckpointFailed(None, reason))

    def _on_close(self, error: Exception | None) -> None:
        if not self._drained.done():
            self._drained.set_result(None)
        # Kill a host that sends invalid frames. One that has closed the stream should exit on its own.
        if error is not None and not isinstance(error, OSError):
            self._kill_now(f"protocol error: {error}")
        elif not self._process.exited.done():
            self._linger_timer = self._loop.call_later(_LINGER_TIMEOUT, self._kill_lingering)

    def _kill_lingering(self) -> None:
        if self._process.exited.done() or self._process.has_ended():
            return
        if self._reported_reason is None:
            self._kill_now("it closed the connection to its node (file descriptor 3)")
        else:
            self._lingered = True
            with contextlib.suppress(ProcessLookupError):
                self._process.signal(SIGKILL)

    # -- Health

    @property
    def responsive(self) -> bool:
        """Whether the host responds to pings."""
        return self._watchdog.responsive

    def has_room(self, size: int, queue: int) -> bool:
        """See `Watchdog.has_room`."""
        return self._watchdog.has_room(size, queue, self.stream.held)

    def ping(self) -> None:
        """Ping the host."""
        self._watchdog.pinged = True
        self.write(inspection.Ping(mark=self._requests.statistics.mark()))
        if (reason := self._overdue.check(self._loop.time())) is not None and not self.ended.done():
            self._owner.record("state_at_risk", reason, risk="overdue", until_restart=True)

    def checkpoint_kept(self) -> None:
        """Record that the node has stored the host's latest checkpoint."""
        if self._overdue.saved():
            self._owner.record("state_safe", risk="overdue", until_restart=True)

    def _report_delay(self) -> None:
        self._delayed = True
        self._owner.record("checkpoint_delayed", "a method or handler is still running")

    def _on_health(self, responsive: bool) -> None:
        if not responsive:
            with contextlib.suppress(ProcessLookupError):
                self._process.signal(SHOW_BLOCKING)
        self._owner.record("sandbox_responsive" if responsive else "sandbox_unresponsive")

    def measure(self) -> tuple[int, float]:
        """Return the memory that the host adds to the machine's use, in bytes, and its CPU time in seconds."""
        return self._process.own_memory(), self._process.usage().cpu_time

    def copy_output(self, write: Callable[[bytes], None]) -> None:
        """Pass the host's output to `write`: see `Output.copy_to`."""
        if self._output is not None:
            self._output.copy_to(write)

    @property
    def output_size(self) -> int:
        """The number of bytes that the host has ever printed."""
        return 0 if self._output is None else self._output.total

    @property
    def output(self) -> bytes:
        """The last 64 KiB of the sandbox's standard output and error."""
        return b"" if self._output is None else self._output.tail
