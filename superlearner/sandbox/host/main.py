"""The sandbox's OS process: runs the application on asyncio, and exchanges frames with its instance.

`superlearner.sandbox.protocol.link` lists the frames. The host exits immediately when its instance is gone.
"""

import asyncio
import contextlib
import faulthandler
import functools
import os
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable, Coroutine, Mapping, MutableMapping
from pathlib import Path
from types import FrameType
from typing import Any, NoReturn, TextIO, assert_never

from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.durability.segments import SegmentId, verified
from superlearner.core.durability.stamps import Stamp
from superlearner.core.durability.used_ids import UsedIds
from superlearner.core.snapshot.saved_values import INCOMPLETE
from superlearner.core.spec import Resources
from superlearner.core.supervision.restart import is_normal
from superlearner.errors import NotSerializable, StartFailed, SuperlearnerError, in_words
from superlearner.errors.phrases import UNFIT
from superlearner.errors.sandboxes import is_from_other_python
from superlearner.otp import Runtime, as_application
from superlearner.otp.application import in_durable_sandbox
from superlearner.otp.lowlevel import Kernel, Process, blocking_at, public_reason
from superlearner.otp.messages import add_explainer, normalize_reason, one_line
from superlearner.pickling.conversion.missing_classes import remedy_for_missing
from superlearner.pickling.objects.async_locks import track_holds
from superlearner.sandbox.actors.class_mismatches import ClassMismatches
from superlearner.sandbox.actors.cluster_gateway import ClusterGateway
from superlearner.sandbox.actors.dask_client import dask_clients
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.long_methods import LongMethods
from superlearner.sandbox.actors.method_waits import MethodWaits
from superlearner.sandbox.actors.quick_calls import NodeLink
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.state_losses import actor_of, check_restore, report_dropped, report_reset
from superlearner.sandbox.actors.timer_hold import TimerHold
from superlearner.sandbox.actors.unanswered_calls import UnansweredCalls
from superlearner.sandbox.calls.batched_calls import ResponseBatcher
from superlearner.sandbox.calls.checkpointed_responses import CheckpointedResponses
from superlearner.sandbox.calls.deduplication import OnceCalls
from superlearner.sandbox.calls.response_encoder import ResponseEncoder, Write
from superlearner.sandbox.calls.ticketed import Ticketed
from superlearner.sandbox.host import prompts
from superlearner.sandbox.host.call_dispatcher import CallDispatcher
from superlearner.sandbox.host.checkpointer import Checkpointer
from superlearner.sandbox.host.commands import CommandRunner
from superlearner.sandbox.host.halting import Halting
from superlearner.sandbox.host.other_python import takeover
from superlearner.sandbox.host.reports.event_sender import EventSender, plain
from superlearner.sandbox.host.reports.inspector import Inspector
from superlearner.sandbox.host.reports.message_reporter import MessageReporter, arriving, trace_for
from superlearner.sandbox.host.reports.tree_reports import TreeReports
from superlearner.sandbox.limits.limits import (
    EXIT_BROKEN,
    EXIT_MEMORY,
    EXIT_ORPHANED,
    SHOW_BLOCKING,
    apply_limits,
    data_size,
    name_in,
)
from superlearner.sandbox.limits.prctl import PR_SET_NAME, prctl
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import cut, loads, loads_comparing, loads_snapshot
from superlearner.sandbox.protocol import (
    actors,
    checkpoints,
    inspection,
    inspection_files,
    starting,
    stopping,
)
from superlearner.sandbox.protocol.calls import CallFrame, as_target, read_in_host, response_frame
from superlearner.sandbox.protocol.codec import Codec
from superlearner.sandbox.protocol.frames import FrameStream
from superlearner.sandbox.protocol.link import TO_HOST, StreamToNode, ToHost, ToNode
from superlearner.sandbox.protocol.statuses import OK
from superlearner.sandbox.state_files import read_snapshot

#: Seconds that an exiting host waits for its last frames to be read.
_CLOSE_TIMEOUT = 5.0
#: Seconds for which events are batched during the start.
_START_BATCH = 0.01
#: Linux's limit on the name of a process, in bytes.
_MAX_TITLE = 15
#: The frames after which the states of the processes need not be reported again.
_KEEP_STATES: Codec[ToHost] = Codec(
    inspection.ToHost | starting.Own | actors.PauseTimers | checkpoints.TakeValues
)


def main(sock: socket.socket) -> int:
    """Run a host over its socket; return the exit code."""
    # The C stack would push the application's last lines out of the retained output.
    faulthandler.enable(c_stack=False)
    sys.argv = ["sandbox"]
    # The inherited streams still refer to the fork server's files.
    sys.stdout = _open_output(1)
    sys.stderr = _open_output(2)
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=functools.partial(_detach_stream, sock.fileno()))
    dask_clients.install()
    prompts.install()
    loop = asyncio.new_event_loop()
    # Applications may replace asyncio's clock; timeouts need the real one.
    loop.time = time.monotonic  # type: ignore[method-assign]
    asyncio.set_event_loop(loop)
    loop.set_exception_handler(_on_loop_error)
    task = loop.create_task(_serve(sock))
    while not task.done():
        try:
            loop.run_until_complete(task)
        except SystemExit, KeyboardInterrupt:
            # Raised by a task of the application: asyncio stops the loop for these two, but only that task should fail.
            write_output(traceback.format_exc())
        except MemoryError:
            return EXIT_MEMORY
        except RuntimeError:
            # The application stopped the loop. Continue, unless it is closed.
            if loop.is_closed():
                raise
    return task.result()


async def _serve(sock: socket.socket) -> int:
    host = Host(_configure)
    # Read now: the sandbox's ``env`` or its application may change the variable.
    host.directory = directory = os.environ.get("TMPDIR", os.devnull)
    if hasattr(signal, "SIGUSR2"):
        signal.signal(SHOW_BLOCKING, functools.partial(_show_blocking, host, directory))
    return await host.run(sock)


def _configure(title: str, limits: Mapping[str, Any]) -> None:
    """Configure this spare host for one sandbox."""
    prctl(PR_SET_NAME, title.encode()[:_MAX_TITLE])
    resources = Resources(**limits)
    add_explainer(functools.partial(name_in, limits=resources))
    apply_limits(resources)


def _open_output(descriptor: int) -> TextIO:
    return open(descriptor, "w", buffering=1, encoding="utf-8", errors="replace", newline="\n", closefd=False)


def _detach_stream(descriptor: int) -> None:
    """Replace the frame stream in a forked child, which could otherwise respond in the host's name."""
    nothing = os.open(os.devnull, os.O_RDWR)
    os.dup2(nothing, descriptor, inheritable=False)
    os.close(nothing)


def write_output(text: str) -> None:
    """Write to this process's output, even if the application has replaced ``sys.stderr``."""
    # The application may have closed the output, or the disk is full.
    with contextlib.suppress(OSError):
        os.write(2, text.encode(errors="replace"))


def _show_blocking(host: Host, directory: str, _number: int, frame: FrameType | None) -> None:
    """Respond to an inspection if one is waiting; otherwise print the stack of the call that blocks the event loop."""
    if (waiting := inspection_files.take(directory, inspection.Inspect)) is not None:
        inspection_files.put(directory, host.inspect(waiting, frame))
    elif (blocking := blocking_at(frame)) is not None:
        write_output(f"This sandbox does not respond until {blocking} returns:\n{blocking.stack}")
        if host.long_methods is not None and (warning := host.long_methods.blocked()):
            write_output(warning)


def _on_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    # A MemoryError in an application task fails only that task; in the host's own code it is fatal.
    if (
        isinstance(context.get("exception"), MemoryError)
        and "task" not in context
        and "future" not in context
    ):
        os._exit(EXIT_MEMORY)
    loop.default_exception_handler(context)


class Host:
    """One application, its runtime, and the stream to its instance.

    `configure` sets the process's name and limits, before any code of the application is loaded.
    """

    def __init__(
        self,
        configure: Callable[[str, Mapping[str, Any]], None],
        exit: Callable[[int], NoReturn] = os._exit,
        log: Callable[[str], None] = write_output,
        environ: MutableMapping[str, str] = os.environ,
    ) -> None:
        track_holds()
        #: Its temporary directory; None in a simulation.
        self.directory: str | None = None
        self._environ = environ
        self._configure = configure
        self._exit = exit
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._done: asyncio.Future[int] = self._loop.create_future()
        self._closed: asyncio.Future[None] = self._loop.create_future()
        self._stream: StreamToNode
        #: Batches responses; all frames go through it, so that they stay in order.
        self._answers: ResponseBatcher
        self._checkpointed: CheckpointedResponses | None = None
        self._calls: CallDispatcher
        self._mismatches: ClassMismatches
        self._commands: CommandRunner
        self._inspector: Inspector
        self._gateway = ClusterGateway(self._loop, self.write)
        self._rt: Runtime
        self._kernel: Kernel
        #: The loaded application, or why it cannot be loaded.
        self._application: asyncio.Future[Any] = self._loop.create_future()
        #: The segments of the checkpoint to restore.
        self._segments: dict[SegmentId, bytes | str] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        self._event_sender = EventSender(self._send_events)
        #: None until the tree has started.
        self._trees: TreeReports | None = None
        self._checkpointer: Checkpointer
        self.long_methods: LongMethods | None = None
        self._waits: MethodWaits | None = None
        self._unanswered: UnansweredCalls
        self._halting: Halting
        #: The message count at the last ping.
        self._seen = 0
        #: Whether the whole tree has started; a checkpoint before that would lack processes.
        self._started = False
        self._leaving = False
        #: Whether a call, cast or send has arrived.
        self._has_requests = False
        #: The background work in the restored checkpoint; None once this host knows that it is the owner.
        self._expected: list[str] | None = []
        #: None unless it runs an actor.
        self._hold: TimerHold | None = None

    async def run(self, sock: socket.socket) -> int:
        """Serve until the application exits; return the exit code."""
        self._stream = await FrameStream.open(sock, self._receive, self._on_close)
        self._answers = ResponseBatcher(self._stream)
        # An application that cancels all tasks of the loop must not cancel this one.
        while not self._done.done():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait((self._done,))
        code = self._done.result()
        self._event_sender.flush()
        self._event_sender.report_dropped()
        self._answers.flush()
        self._leaving = True
        self._stream.close()
        await asyncio.wait((self._closed,), timeout=_CLOSE_TIMEOUT)
        return code

    def _on_close(self, error: Exception | None) -> None:
        if isinstance(error, MemoryError):
            self._exit(EXIT_MEMORY)
        if error is not None and not isinstance(error, OSError):
            # A frame handler raised, for example because the application has replaced something it uses.
            self._log("".join(traceback.format_exception(error)))
            self._exit(EXIT_BROKEN)
        if not self._leaving:
            # The instance is gone, so there are no more requests and no need for a graceful shutdown.
            self._exit(EXIT_ORPHANED)
        self._closed.set_result(None)

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def write(self, frame: ToNode | CallFrame) -> None:
        """Send a frame to the instance."""
        self._answers.write_unbatched(frame)

    def _respond_after_events(self, number: int, status: int, payload: Payload) -> None:
        # A recording takes the response to a command as proof that the earlier reports have reached the node.
        self._event_sender.flush_first()
        self.write(response_frame(number, status, payload))

    def _send_events(self, events: list[dict[str, Any]]) -> None:
        tree = None if self._trees is None else self._trees.changes()
        if self._trees is not None and isinstance(reporter := self._kernel.tracer, MessageReporter):
            events = [*events, *map(plain, reporter.new_states(of_all=not events))]
        if events or tree is not None:
            self.write(inspection.Events(events=events, tree=tree))

    def report_tree(self) -> None:
        """Send what has changed in the process tree since the last report."""
        self._send_events([])

    def _finish(self, code: int) -> None:
        if not self._done.done():
            self._done.set_result(code)

    # -- Frames

    def _receive(self, plain: list[Any]) -> None:
        trees = self._trees
        if trees is not None and trees.state_timer is None and not _KEEP_STATES.recognises(plain):
            trees.schedule_states()
        if not read_in_host(plain, self) and (frame := TO_HOST.decode(plain)) is not None:
            self._on_frame(frame)

    def _on_frame(self, frame: ToHost) -> None:
        if isinstance(frame, checkpoints.ToHost):
            self._on_checkpoint_frame(frame)
        elif isinstance(frame, inspection.ToHost):
            self._on_inspection_frame(frame)
        elif isinstance(frame, starting.ToHost):
            self._on_starting_frame(frame)
        elif isinstance(frame, stopping.ToHost):
            self._on_stopping_frame(frame)
        else:
            self._on_actor_frame(frame)

    def _on_starting_frame(self, frame: starting.ToHost) -> None:
        match frame:
            case starting.SetEnvironment():
                self._environ.update(frame.variables)
            case starting.Load():
                self._configure(frame.title, frame.limits)
                self._load(frame.application)
            case starting.RestoreSegment():
                self._segments[frame.id] = frame.content
            case starting.Start():
                if self._configure is _configure:  # simulated hosts share their OS process
                    held_actors.sandbox = frame.sandbox
                    held_actors.cluster_id = frame.cluster_id
                    dask_clients.opener = frame.dask_client
                self._spawn(self._start(frame))
            case starting.Own():
                self._take_ownership()
            case _:
                assert_never(frame)

    def _on_checkpoint_frame(self, frame: checkpoints.ToHost) -> None:
        match frame:
            case checkpoints.BarrierPassed():
                if self._checkpointed is not None:
                    self._checkpointed.barrier_passed(frame.is_stored)
            case checkpoints.Save() if not self._started:
                self.write(checkpoints.NotSaved(number=frame.number, reason="it has not started yet"))
            case _ if not self._started:
                pass
            case checkpoints.Save():
                self._checkpointer.save_soon(frame.number)
            case checkpoints.Copied():
                self._checkpointer.copied()
            case checkpoints.ResendSegments():
                self._checkpointer.rewrite()
            case checkpoints.TakeValues():
                self._checkpointer.take_values()
            case checkpoints.FindOwnWork():
                self.write(checkpoints.OwnWork(found=self._checkpointer.has_own_work(frame.horizon)))
            case _:
                assert_never(frame)

    def _on_stopping_frame(self, frame: stopping.ToHost) -> None:
        match frame:
            case stopping.Stop():
                self._spawn(self._stop(frame.reason, frame.timeout))
            case _ if not self._started:
                pass
            case stopping.BeginStop():
                self._halting.begin()
            case stopping.Halt():
                self._halting.halt(frame.order, frame.stage)
            case stopping.Admit():
                self._halting.admit(frame.order, as_target(frame.target), is_call=frame.is_call)
            case stopping.Seal():
                self._unanswered.passed_on = frame.retries
            case stopping.Resume():
                self._unanswered.passed_on = None
                self._halting.resume()
            case _:
                assert_never(frame)

    def _on_inspection_frame(self, frame: inspection.ToHost) -> None:
        match frame:
            case inspection.Inspect():
                self.write(self.inspect(frame))
            case _ if not self._started:
                pass
            case inspection.Ping():
                self._pong(frame)
                self._checkpointer.resume()
            case inspection.Trace():
                trace_for(self._kernel, frame.seconds)
                self._checkpointer.take_values()
            case _:
                assert_never(frame)

    def _on_actor_frame(self, frame: actors.ToHost) -> None:
        match frame:
            case _ if self._hold is None:
                pass
            case actors.PauseTimers():
                if self._expected is None:
                    self._hold.set_serving(not frame.paused)
            case actors.PauseStoredCalls():
                self._hold.await_reload(frame.paused)
            case actors.EndHold():
                self._hold.release()
            case actors.RenewHold():
                self._hold.renew()
            case actors.SaveAnswers():
                if isinstance(actor := actor_of(self._kernel), ActorServer):
                    actor.outbox.save_answers()
            case actors.TaskEnded():
                if isinstance(actor := actor_of(self._kernel), ActorServer):
                    actor.outbox.steps.finish(frame.id, frame.outcome)
            case _:
                assert_never(frame)

    def _take_ownership(self) -> None:
        if not self._started or self._expected is None:
            return
        expected = self._expected
        self._expected = None
        self._unanswered.take_over()  # first: the calls of the start hook must not overtake these
        actor = actor_of(self._kernel)
        if isinstance(actor, ActorServer):
            actor.activate(expected, lambda pending: self.write(stopping.StopHook(pending=pending)))
        if self._hold is not None:
            self._hold.set_serving(True)

    def _on_reloaded(self) -> None:
        self._checkpointer.save_reloaded()
        if self._hold is not None:
            self._hold.release()

    def inspect(
        self, frame: inspection.Inspect, interrupted: FrameType | None = None
    ) -> inspection.Inspected:
        """Return the response to an inspection; a signal handler passes the stack frame that it has `interrupted`."""
        status, payload = self._inspector.respond(frame.request, interrupted)
        return inspection.Inspected(number=frame.number, status=status, payload=payload)

    def _report_timer(self, id: str, running: bool) -> None:
        self.write(actors.TimerRunning(id=id, running=running))
        if running:
            self._stream.flush()  # it may kill this process
        elif self._checkpointed is not None:
            # Stored like the effect of a call; no request has this number.
            self._checkpointed.write(0, OK, b"")

    def _report_stored_call(self, call: actors.StoredCallId | None) -> None:
        self.write(actors.StoredCallRunning(call=call))
        if call is not None:
            self._stream.flush()  # it may block this process

    def _report_batch(self, numbers: list[int]) -> None:
        self._report_now(actors.BatchRunning(numbers=numbers))

    def _report_now(self, frame: actors.ToNode) -> None:
        self.write(frame)
        self._stream.flush()  # what begins may kill this process

    def _pong(self, ping: inspection.Ping) -> None:
        if self._trees is not None and self._rt.handled != self._seen:
            self._trees.schedule_states()  # caused by internal messages or timers
            self._seen = self._rt.handled
        processes = self._kernel.processes.values()
        waiting = sum(len(process.mailbox) for process in processes)
        queue, blocking, finished = self._queue(waiting)
        pong = inspection.Pong(
            mark=ping.mark,
            handled=self._rt.handled,
            mailbox=waiting,
            processes=len(processes),
            queue=queue,
            blocking=blocking,
            finished=finished,
        )
        obstacle = self._checkpointer.delay()
        self.write(pong)
        if obstacle is not None:
            self.write(checkpoints.CheckpointDue(obstacle=obstacle))
        if self._waits is not None and self.long_methods is not None:
            if (waits := self._waits.sample()) is not None:
                self.write(inspection.MethodsWaiting(waits=waits))
            self.long_methods.sample(self._waits.idle)

    def _queue(self, in_mailboxes: int) -> tuple[int, str | None, int]:
        """Return how many messages have not started, the method that they wait behind, and its process's progress."""
        actor = actor_of(self._kernel)
        if isinstance(actor, ActorServer):
            queue = in_mailboxes + actor.calls_about_to_start()
            finished = self._rt.handled - len(actor.concurrent_calls())
            return queue, actor.blocking_method() if queue else None, finished
        if not in_mailboxes:
            return 0, None, 0
        fullest = max(self._kernel.processes.values(), key=lambda process: len(process.mailbox))
        return in_mailboxes, fullest.current, fullest.handled

    # -- The `HostReceiver`

    def on_calls(
        self, first: int, target: Any, payloads: list[bytes], timeout: float | None, arrived: float
    ) -> None:
        """Handle a client's call, or a batch of them."""
        self._has_requests = True
        self._calls.calls(first, target, payloads, timeout, arrived)

    def on_ask(self, number: int, target: Any, payload: bytes, timeout: float | None, arrived: float) -> None:
        """Handle a call with a caller."""
        self._has_requests = True
        self._calls.ask(number, target, payload, timeout, arrived)

    def on_once(
        self,
        number: int,
        target: Any,
        payload: bytes,
        timeout: float | None,
        arrived: float,
        stamp: Stamp,
        retry: int,
    ) -> None:
        """Handle a call with a request id."""
        self._has_requests = True
        self._calls.once(number, target, payload, timeout, arrived, stamp, retry=retry)

    def on_stored(self) -> None:
        """Allow the next checkpoint for durable responses."""
        if self._checkpointed is not None:
            self._checkpointed.stored()

    def on_post(self, verb: str, target: Any, payload: bytes) -> None:
        """Handle a ``cast`` or a ``send``."""
        self._has_requests = True
        try:
            message, conflicts = loads_comparing(payload, "the message")
        except NotSerializable:
            # There is no caller, so the error goes to the sandbox's output.
            self._log(traceback.format_exc())
            return
        if type(message) is Ticketed:
            with arriving(self._kernel, message.ticket):
                self.on_post(verb, target, message.content)
            return
        if conflicts:
            try:
                message = self._mismatches.converted(message, conflicts)
            except Exception as error:
                self._log(f"Dropped a {verb} that has another version of a class: {error}\n")
                return
        if verb == "cast":
            self._kernel.cast(target, message)
        else:
            self._kernel.send(target, message)

    def on_command(self, number: int, verb: str, payload: bytes) -> None:
        """Run a method of the runtime."""
        self._spawn(self._commands.run(number, verb, payload))

    def on_watch(self, number: int, target: Any, key: int) -> None:
        """Monitor a process for another sandbox."""
        self._gateway.add_monitor(self._kernel, number, target, key)

    def on_unwatch(self, key: int) -> None:
        """Remove such a monitor."""
        self._gateway.remove_monitor(key)

    def on_incoming(self, number: int, status: int, body: Any) -> None:
        """Handle a response from another sandbox."""
        self._gateway.answered(number, status, body)

    # -- Start and stop

    def _load(self, application: bytes) -> None:
        """Load the application; in a migration, this happens before callers are paused."""
        try:
            self._application.set_result((as_application(loads(application, "the application")), application))
        except BaseException as error:
            self._application.set_exception(error)
        self.write(starting.Loaded())

    async def _start(self, config: starting.Start) -> None:
        self._event_sender.pause = _START_BATCH
        self._gateway.is_tentative = config.tentative
        data_before = data_size() if config.forks else 0
        encoder = ResponseEncoder(config.message_limit)
        used = UsedIds(config.request_ids_digest_limit, config.request_ids_digest_age)
        memory = RequestMemory(
            config.request_ids_limit, config.request_ids_age, config.request_ids_reply_bytes, used
        )
        once_calls = OnceCalls(memory, encoder.encode)
        try:
            _refuse_missing_class(self._application.exception(), config.restore)
            application, pickled = self._application.result()
            restore = _restored(config.restore)
            contents = {id: _segment(id, one) for id, one in self._segments.items()}
            self._segments = {}
            by_name = None if restore is None else takeover(restore, contents, pickled)
            if by_name is not None:
                self.write(starting.Converting(is_declared=by_name.is_declared))
                await asyncio.sleep(0)  # sends the frame before the conversion blocks the loop
                restore = by_name.renewed(restore)
            if restore is not None:
                restore["contents"] = contents
                once_calls.restore(restore)
            del contents  # not kept for longer than the states that need them
            self._rt = Runtime(
                in_durable_sandbox(application) if config.durable else application,
                asynchronous=True,
                node=config.node,
                sandbox=config.sandbox,
                epoch=config.epoch,
                first_serial=config.first_serial,
                restore=restore,
                on_event=self._event_sender.add,
                gateway=self._gateway,
                _tracer=MessageReporter if config.traced or config.traced_for else None,
                _durable=config.durable,
            )
            await self._rt.start()
            self._kernel = kernel = self._rt.kernel
            dropped = None
            if restore is not None:
                dropped = check_restore(kernel, restore, strict=config.strict)
                self._expected = restore.get("background", [])
            if by_name is not None:
                by_name.finish(kernel, restore)
            resumed = {} if restore is None or config.rewinds else restore
            self._unanswered = UnansweredCalls(kernel, self._gateway, resumed)
            self._attach(config, once_calls, encoder)
        except BaseException as error:
            reason = error.reason if isinstance(error, StartFailed) else error
            if isinstance(reason, NotSerializable) and is_from_other_python(reason.reason):
                reason = reason.reason
            if isinstance(reason, BaseException) and not isinstance(reason, SuperlearnerError):
                reason = one_line(reason)
            self._event_sender.flush()
            self.write(starting.Failed(reason=cut(in_words(public_reason(reason)))))
            self._finish(1)
            return
        self._event_sender.flush()
        assert self._trees is not None
        self._trees.schedule()
        self._event_sender.pause = None
        self._gateway.is_tentative = False
        self._halting.announce_terminate()
        values = None if restore is None else restore.get("values")
        if values and dropped:
            values = INCOMPLETE
        self.write(starting.Ready(converted=kernel.converted_on_restore, dropped=dropped, values=values))
        self._started = True
        self._spawn(self._wait())
        self._checkpointer.start(restore, data_before)
        kernel.on_long_turn = self._on_long_turn

    def _on_long_turn(self, server: Process) -> None:
        if self.directory is not None:
            self._halting.look_for_order(self.directory)
        if self._kernel.gate is None:
            self._checkpointer.save_during_backlog(server)

    def _attach(self, config: starting.Start, once_calls: OnceCalls, encoder: ResponseEncoder) -> None:
        kernel = self._kernel
        self.long_methods = LongMethods(kernel, config.every)
        self._checkpointer = Checkpointer(
            kernel, once_calls, self._unanswered, config, self._stream, self.write
        )
        if config.traced_for and not config.traced:
            trace_for(kernel, config.traced_for)
            self._checkpointer.take_values()
        self._halting = Halting(kernel, self._gateway, self.write)
        self._checkpointer.before_final = functools.partial(self._gateway.report_unfinished, kernel)
        self._answers.after_handlers = self._checkpointer.save_if_due
        self._trees = TreeReports(lambda: self._rt.tree_now, lambda: len(kernel.processes), self.report_tree)
        kernel.on_change = self._trees.schedule
        kernel.on_dropped = report_dropped
        kernel.save_then = self._checkpointer.save_then
        self._mismatches = ClassMismatches(kernel)

        actor = actor_of(kernel)
        if isinstance(actor, ActorServer):
            actor.on_raised = lambda: self.write(actors.Raised())
            actor.mismatches = self._mismatches
            self._waits = MethodWaits(kernel, actor, self._gateway.open_calls)
            actor.outbox.steps.write = self.write
            actor.timers.report = self._report_timer
            actor.timers.deaths = config.timer_deaths
            actor.timers.skipped = config.skipped_timers
            if config.revives:
                actor.timers.mark_revived()
            self._checkpointer.watch_timers(actor.timers)
            self._hold = TimerHold(actor, self._loop, is_reopened=config.reopened)

        write_durable: Write = self._answers.respond_unbatched
        if config.durable:
            self._checkpointed = CheckpointedResponses(self._loop, self.write, self._checkpointer.save_soon)
            write_durable = self._checkpointed.write
            kernel.on_reset = report_reset
            kernel.save_then = self._checkpointed.save_then
            if isinstance(actor, ActorServer):
                actor.quick.node = NodeLink(
                    self._report_batch, self._stream.flush, self._checkpointed.all_confirmed
                )
                if actor.waiting is not None:
                    actor.waiting.report = self._report_now
                    actor.waiting.isolates_last_attempts = config.isolates_last_attempts
                actor.outbox.store_then = self._checkpointed.store_then
                actor.outbox.on_change = actor.timers.on_change
                actor.outbox.on_status = lambda status: self.write(actors.OutboxChanged(status=status))
                actor.inbox.on_running = self._report_stored_call
                actor.stored_batches.directory = self.directory
                actor.inbox.report_own = self._report_timer
                actor.inbox.own_deaths = config.timer_deaths
                for sender, number in config.skipped_calls:
                    actor.inbox.skip(sender, int(number))
                actor.outbox.report()

        self._inspector = Inspector(kernel)
        self._commands = CommandRunner(
            self._rt,
            once_calls.memory,
            encoder,
            self._respond_after_events,
            write_durable,
            self._on_reloaded,
            self._mismatches,
            durable=config.durable,
        )
        self._calls = CallDispatcher(
            kernel,
            once_calls,
            encoder,
            self._answers,
            mismatches=self._mismatches,
            checkpointed=self._checkpointed,
            flush_events=self._event_sender.flush_first,
            exit=self._exit,
        )

    async def _wait(self) -> None:
        while True:
            try:
                reason = await self._rt.wait()
                break
            except asyncio.CancelledError:
                # As in `run`: the application has cancelled all tasks, but the exit must still be reported.
                continue
        self._event_sender.flush()
        # A server that raises without any request would do so after each restart, so that must count.
        blames_request = self._kernel.blames_request and self._has_requests
        self.write(stopping.Ended(reason=_plain_reason(reason), blames_request=blames_request))
        self._finish(0)

    async def _stop(self, reason: str, timeout: float) -> None:
        if self._started:
            self._halting.exit()
        if self._started and (actor := actor_of(self._kernel)) is not None:
            self._loop.call_later(timeout / 2, actor.skip_queued_calls)  # the rest is for its stop hook
        await self._rt.stop(reason, timeout)


def _restored(checkpoint: bytes | starting.CheckpointFile | None) -> Any:
    """Return the snapshot in a checkpoint: bytes, or a file with its checksum."""
    if isinstance(checkpoint, starting.CheckpointFile):
        return read_snapshot(checkpoint.path, checkpoint.checksum)
    return None if checkpoint is None else loads_snapshot(checkpoint)


def _refuse_missing_class(
    error: BaseException | None, checkpoint: bytes | starting.CheckpointFile | None
) -> None:
    """Raise with the alias to add, if an application does not load since its package has moved or renamed a class."""
    cause = error.__cause__ if isinstance(error, NotSerializable) else None
    if checkpoint is not None and isinstance(cause, ImportError | AttributeError):
        snapshot = _restored(checkpoint)
        stored = snapshot.get("shapes", ()) if isinstance(snapshot, dict) else ()
        if (remedy := remedy_for_missing(cause, stored)) is not None:
            raise StartFailed(f"{UNFIT}: {one_line(cause)}. {remedy}")


def _segment(id: SegmentId, content: bytes | str) -> bytes:
    return verified(id, content if isinstance(content, bytes) else Path(content).read_bytes())


def _plain_reason(reason: Any) -> str | tuple[str, str]:
    if is_normal(normalize_reason(reason)):
        return reason if isinstance(reason, str) else ("shutdown", cut(str(public_reason(reason[1]))))
    return cut(str(public_reason(reason)))
