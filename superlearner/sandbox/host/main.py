"""The sandbox's OS process: runs the application on asyncio, and exchanges frames with its instance.

 frame to the host | response |
---|---|
 ``["load", title, limits, application]`` | ``["loaded"]``, also if it has failed, which ``start`` reports |
 ``["start", config]`` | ``["ready"]`` or ``["failed", reason]`` |
 ``["call" or "command", number, target, payload, timeout]`` | ``[number, 0, value]`` or ``[number, 1, error]`` |
 ``["calls", first number, target, payloads, timeout]`` | as for calls, or ``[numbers, 0, values]`` |
 ``["cast" or "send", 0, target, payload, None]`` | none |
 ``["ask", number, target, payload, timeout]``: a call from another sandbox, ``(caller, request)`` | as for a call |
 ``["once", number, target, payload, timeout]``: a call with a request id, ``(caller, id, request)`` | as for a call |
 ``["watch", number, target, key, None]`` | ``[number, 0, (pid, text, reason)]`` when that process ends |
 ``["unwatch", 0, key, payload, None]`` | ``[number of the watch, 0, nothing]`` |
 ``["in", number, status, payload]``: the response to an ``out`` | none |
 ``["save", number, settle]`` | ``["saved", number, payload, handled, next_serial, skipped]``, ``["not_saved", ...]`` |
 ``["stored"]``: the checkpoint for durable responses was stored, or has failed | none |
 ``["copied"]``: the last large checkpoint was stored, or has failed | none |
 ``["ping", end of the extended lease or None]`` | ``["pong", handled, mailbox, processes, delay]`` once it runs |
 ``["stop", reason, timeout]`` | ``["ended", reason]``, then the end of file |

The host also sends, without a request:

- ``["events", events, changes of the process tree]``;
- ``["saved", 0, ...]``, by its checkpoint policy; the payload of a large one is ``[file, size, checksum]``;
- ``["ended", reason]``, when its root supervisor ends by itself;
- ``["durable", number, status, payload]``, a response with ``durability="reply"``; a checkpoint with its effect follows
- ``["out", verb, number, sandbox, target, payload, timeout]``, a message to another sandbox. The verb is ``ask``,
  ``once``, ``cast``, ``send``, ``watch``, ``command``, or ``drop``, which cancels the request with that number.

The host exits at once when its instance is gone.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import functools
import inspect
import os
import signal
import socket
import sys
import time
import traceback
from collections.abc import Callable, Coroutine, Mapping
from types import FrameType
from typing import Any, NoReturn

from superlearner.core.spec import Resources
from superlearner.core.supervision.restart import is_normal
from superlearner.errors import (
    CallTimeout,
    MessageTooLarge,
    NotSerializable,
    ProcessDied,
    StartFailed,
    SuperlearnerError,
    Unsupported,
    in_words,
)
from superlearner.otp import Runtime, as_application
from superlearner.otp._blocking import blocking_at
from superlearner.otp._deadlines import Deadline, Deadlines
from superlearner.otp._kernel import Kernel
from superlearner.otp.messages import add_explainer, explain, normalize_reason, one_line
from superlearner.sandbox.host.batched_calls import BatchedCalls, ResponseBatcher
from superlearner.sandbox.host.checkpointed_responses import (
    CheckpointedResponses,
    ResponseWriter,
    post_deferred,
)
from superlearner.sandbox.host.checkpointer import Checkpointer
from superlearner.sandbox.host.cluster_gateway import ClusterGateway
from superlearner.sandbox.host.deduplication import OnceCalls, Response
from superlearner.sandbox.host.event_sender import EventSender
from superlearner.sandbox.host.held_actors import held_actors
from superlearner.sandbox.host.message_reporter import MessageReporter
from superlearner.sandbox.host.state_losses import check_restore, report_reset
from superlearner.sandbox.host.tree_reports import TreeReports
from superlearner.sandbox.pickling.payload import cut, dumps, dumps_error, loads
from superlearner.sandbox.protocol.frames import FrameError, FrameStream
from superlearner.sandbox.spawn.limits import (
    EXIT_BROKEN,
    EXIT_FENCED,
    EXIT_MEMORY,
    EXIT_ORPHANED,
    SHOW_BLOCKING,
    apply_limits,
    data_size,
    name_in,
)
from superlearner.sandbox.spawn.prctl import PR_SET_NAME, prctl
from superlearner.sandbox.state_files import read_snapshot

#: The commands that clients may send; call, cast and send have frames of their own.
COMMANDS = frozenset(
    {
        *(
            "kill",
            "suspend",
            "resume",
            "get_state",
            "replace_state",
            "tree",
            "processes",
            "process",
            "events",
        ),
        *("reload", "trace", "whereis", "start_child", "terminate_child", "restart_child", "delete_child"),
        *("which_children", "count_children", "change_supervisor", "pause_supervision", "resume_supervision"),
        *("terminate", "crash", "start_trace", "read_trace", "stop_trace"),
    }
)
#: Commands that neither read nor change a state, or that end its process: with ``durability="reply"`` their responses
#: need no checkpoint.
UNSAVED_COMMANDS = frozenset(
    {
        *("kill", "terminate", "crash"),
        *("tree", "processes", "process", "events", "trace", "whereis", "which_children", "count_children"),
        *("start_trace", "read_trace", "stop_trace", "held_actors"),
    }
)
#: Seconds that an ending host waits for its last frames to be read.
_CLOSE_TIMEOUT = 5.0
#: Seconds for which events are batched during the start.
_START_BATCH = 0.01
_LEASE_GRACE = 0.05
#: Maximum number of different timeouts with a shared timer; calls with other timeouts get a timer each.
_MAX_SHARED_TIMERS = 16


def main(sock: socket.socket) -> int:
    """Run a host over its socket until it has ended; return the exit code."""
    # The C stack would push the last words of the application out of the output that is kept.
    faulthandler.enable(**({"c_stack": False} if sys.version_info >= (3, 14) else {}))
    sys.argv = ["sandbox"]
    # The inherited streams still refer to the fork server's files.
    sys.stdout, sys.stderr = (open(fd, "w", buffering=1, errors="replace", closefd=False) for fd in (1, 2))  # noqa: SIM115
    signal.signal(SHOW_BLOCKING, _show_blocking)
    os.register_at_fork(after_in_child=_detach_stream)
    loop = asyncio.new_event_loop()
    # Applications may replace asyncio's clock; leases and timeouts need the real one.
    loop.time = time.monotonic  # type: ignore[method-assign]
    asyncio.set_event_loop(loop)
    loop.set_exception_handler(_on_loop_error)
    task = loop.create_task(_serve(sock))
    while not task.done():
        try:
            loop.run_until_complete(task)
        except (SystemExit, KeyboardInterrupt):
            # Raised by a task of the application: asyncio stops the loop for these two, but only that task should end.
            write_output(traceback.format_exc())
        except MemoryError:
            return EXIT_MEMORY
        except RuntimeError:
            # The application stopped the loop. Continue, unless it is closed.
            if loop.is_closed():
                raise
    return task.result()


async def _serve(sock: socket.socket) -> int:
    return await Host(_configure).run(sock)


def _configure(title: str, limits: Mapping[str, Any]) -> None:
    """Configure this process, so far a spare host, for one sandbox."""
    prctl(PR_SET_NAME, title.encode()[:15])
    resources = Resources(**limits)
    add_explainer(functools.partial(name_in, limits=resources))
    apply_limits(resources)


def _detach_stream() -> None:
    """Replace the frame stream in a forked child, which could otherwise respond in the host's name."""
    nothing = os.open(os.devnull, os.O_RDWR)
    os.dup2(nothing, 3, inheritable=False)
    os.close(nothing)


def write_output(text: str) -> None:
    """Write to this process's output, even if the application has replaced ``sys.stderr``."""
    # The application may have closed the output, or the disk is full.
    with contextlib.suppress(OSError):
        os.write(2, text.encode(errors="replace"))


def _show_blocking(_number: int, frame: FrameType | None) -> None:
    """Write which call keeps this process from responding."""
    if (blocking := blocking_at(frame)) is not None:
        write_output(f"This sandbox does not respond until {blocking} returns:\n{blocking.stack}")


def _on_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    # If a task of the application runs out of memory, only that task fails; if the host's own code does, the host ends.
    if (
        isinstance(context.get("exception"), MemoryError)
        and "task" not in context
        and "future" not in context
    ):
        os._exit(EXIT_MEMORY)
    loop.default_exception_handler(context)


class Host:
    """One application, its runtime, and the stream to its instance.

    Parameters
    ----------
    configure
        Sets the process's name and limits, before any code of the application is loaded.
    exit
        Ends the process at once.
    log
        Writes to the process's output.
    """

    def __init__(
        self,
        configure: Callable[[str, Mapping[str, Any]], None],
        exit: Callable[[int], NoReturn] = os._exit,
        log: Callable[[str], None] = write_output,
    ) -> None:
        self._configure = configure
        self._exit = exit
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._done: asyncio.Future[int] = self._loop.create_future()
        self._closed: asyncio.Future[None] = self._loop.create_future()
        self._stream: FrameStream
        #: Batches responses; all frames go through it, so that they stay in order.
        self._answers: ResponseBatcher
        #: Where responses are written: this host, or with ``durability="reply"`` a `CheckpointedResponses`.
        self._replies: ResponseWriter
        self._checkpointed: CheckpointedResponses | None = None
        self._post_call: Callable[[Any, Any, Any], asyncio.Future[Any]]
        self._once_calls: OnceCalls
        self._gateway = ClusterGateway(self._loop, self.write)
        self._rt: Runtime
        self._kernel: Kernel
        #: The loaded application, or why it cannot be loaded.
        self._application: asyncio.Future[Any] = self._loop.create_future()
        self._config: dict[str, Any] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        self._event_sender = EventSender(self._send_events)
        #: None until the tree has started.
        self._trees: TreeReports | None = None
        self._checkpointer: Checkpointer
        #: How many messages had been handled at the last ping.
        self._seen = 0
        #: Whether the whole tree has started; a checkpoint before that would lack processes.
        self._started = False
        self._leaving = False
        #: By timeout: the deadlines of calls, with one timer for all calls with that timeout.
        self._deadlines: dict[float, Deadlines] = {}
        #: By timeout: the unanswered batched calls.
        self._batches: dict[float | None, BatchedCalls] = {}
        #: When the node's lease expires, on the event loop's clock; None: never.
        self._lease: float | None = None
        #: Fires when it does.
        self._lease_timer: asyncio.TimerHandle | None = None

    async def run(self, sock: socket.socket) -> int:
        """Serve until the application has ended; return the exit code."""
        self._stream = await FrameStream.open(sock, self._on_frame, self._on_close)
        self._answers = ResponseBatcher(self._stream, self._save_if_due)
        # The application may cancel all tasks of the loop, but it means its own.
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
            # The instance is gone: nobody can send requests, or needs an orderly end.
            self._exit(EXIT_ORPHANED)
        self._closed.set_result(None)

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def write(self, frame: list[Any]) -> None:
        """Send a frame to the instance."""
        self._answers.write_unbatched(frame)

    def _send_events(self, events: list[dict[str, Any]]) -> None:
        """Send events together with the changes of the process tree."""
        tree = None if self._trees is None else self._trees.changes()
        if events or tree is not None:
            self.write(["events", events, tree])

    def report_tree(self) -> None:
        """Send what has changed in the process tree since the last report."""
        self._send_events([])

    def _save_if_due(self) -> None:
        self._checkpointer.save_if_due()

    def _finish(self, code: int) -> None:
        if not self._done.done():
            self._done.set_result(code)

    # -- Frames

    def _on_frame(self, frame: list[Any]) -> None:
        if self._trees is not None and self._trees.state_timer is None and frame[0] != "ping":
            self._trees.schedule_states()
        match frame:
            case ["call", number, target, payload, timeout]:
                self._calls(number, _target(target), [payload], timeout)
            case ["calls", first, target, payloads, timeout]:
                self._calls(first, _target(target), payloads, timeout)
            case ["cast" | "send" as verb, _, target, payload, _]:
                self._post(verb, _target(target), payload)
            case ["ask", number, target, payload, timeout]:
                self._ask(number, _target(target), payload, timeout)
            case ["in", number, status, payload]:
                self._gateway.answered(number, status, payload)
            case ["watch", number, target, key, _]:
                self._gateway.add_monitor(self._kernel, number, _target(target), key)
            case ["unwatch", _, key, _, _]:
                self._gateway.remove_monitor(key)
            case ["command", number, verb, payload, _]:
                self._spawn(self._command(number, verb, payload))
            case ["ping", until]:
                self._lease = until or self._lease
                if self._started:
                    self._watch_lease()
                    self._pong()
                    self._checkpointer.resume()
            case ["stored"]:
                if self._checkpointed is not None:
                    self._checkpointed.stored()
            case ["copied"] if self._started:
                self._checkpointer.copied()
            case ["once", number, target, payload, timeout]:
                self._once(number, _target(target), payload, timeout)
            case ["save", number, _] if not self._started:
                self.write(["not_saved", number, "it has not started yet"])
            case ["save", number, settle]:
                self._checkpointer.save_soon(number, settle)
            case ["stop", reason, timeout]:
                self._spawn(self._stop(reason, timeout))
            case ["load", title, limits, application]:
                self._configure(title, limits)
                self._load(application)
            case ["start", config]:
                self._config = config
                if self._configure is _configure:  # simulated hosts share their OS process
                    held_actors.sandbox = config["sandbox"]
                self._spawn(self._start())

    def _call(self, number: int, target: Any, payload: bytes, timeout: float | None) -> None:
        # A callback on the reply's future is cheaper than a task per call.
        try:
            answer = self._post_call(target, loads(payload, "the request"), self._kernel.outside)
        except BaseException as error:
            self._reply_error(self._replies, number, error)
        else:
            self._await(number, target, answer, timeout, self._on_reply)

    def _calls(self, first: int, target: Any, payloads: list[bytes], timeout: float | None) -> None:
        """Handle calls, also a single one; as `BatchedCalls` if the target is a process with a registered name."""
        together = self._batches.get(timeout)
        if together is None and len(self._batches) < _MAX_SHARED_TIMERS:
            together = BatchedCalls(self._kernel, timeout, self._reply_batched, self._fail_batched)
            self._batches[timeout] = together
        # Partitions, pids, unknown names and durable responses need a separate call each.
        plain = isinstance(target, str) and self._checkpointed is None
        callee = self._kernel.addresses.get(target) if plain else None
        if callee is None or together is None:
            for number, payload in enumerate(payloads, first):
                self._call(number, target, payload, timeout)
        else:
            together.take(first, target, callee, payloads)

    def _reply_batched(self, number: int, value: Any) -> None:
        # Called from within a handler: send its events first. The checkpoint waits until the handler has returned.
        self._event_sender.flush_first()
        try:
            self._reply(self._answers, number, value)
        except MemoryError:
            self._exit(EXIT_MEMORY)

    def _fail_batched(self, number: int, error: BaseException) -> None:
        # Send the events that led to the error first; they may not be recorded yet.
        self._loop.call_soon(self._reply_error, self._answers, number, error)

    def _ask(self, number: int, target: Any, payload: bytes, timeout: float | None) -> None:
        """Handle a call from a process of another sandbox, which the callee sees as the sender."""
        try:
            caller, request = loads(payload, "the request")
            answer = self._post_call(target, request, caller)
        except BaseException as error:
            self._reply_error(self._replies, number, error)
        else:
            self._await(number, target, answer, timeout, self._on_reply)

    def _once(self, number: int, target: Any, payload: bytes, timeout: float | None) -> None:
        """Handle a call with a request id, from a client (without a caller) or from another sandbox."""
        try:
            caller, id, request = loads(payload, "the request")
            caller = self._kernel.outside if caller is None else caller
            answer = self._once_calls.call(self._kernel, id, target, request, caller, payload)
        except BaseException as error:
            self._reply_error(self._replies, number, error)
        else:
            self._await(number, target, answer, timeout, self._on_once_response)

    def _await(
        self,
        number: int,
        target: Any,
        answer: asyncio.Future[Any],
        timeout: float | None,
        then: Callable[[int, asyncio.TimerHandle | Deadline | None, asyncio.Future[Any]], None],
    ) -> None:
        timer: asyncio.TimerHandle | Deadline | None = None
        if timeout is not None:
            limits = self._deadlines.get(timeout)
            if limits is None and len(self._deadlines) < _MAX_SHARED_TIMERS:
                limits = self._deadlines[timeout] = Deadlines(self._loop, timeout)
            if limits is not None:
                timer = limits.add(answer, target)
            else:
                timer = self._loop.call_later(timeout, _expire, answer, target, timeout)
        answer.add_done_callback(functools.partial(then, number, timer))

    def _on_reply(
        self, number: int, timer: asyncio.TimerHandle | Deadline | None, answer: asyncio.Future[Any]
    ) -> None:
        if timer is not None:
            timer.cancel()
        if answer.cancelled():
            self._reply_error(self._replies, number, ProcessDied("the call was cancelled"))
        elif (error := answer.exception()) is not None:
            self._reply_error(self._replies, number, error)
        else:
            self._reply(self._replies, number, answer.result())
            self._save_if_due()

    def _on_once_response(
        self, number: int, timer: asyncio.TimerHandle | Deadline | None, answer: asyncio.Future[Response]
    ) -> None:
        """Send the response to a call with a request id."""
        if timer is not None:
            timer.cancel()
        if (error := answer.exception()) is not None:
            self._reply_error(self._replies, number, error)
        else:
            self._replies.write([number, *answer.result()])

    def _post(self, verb: str, target: Any, payload: bytes) -> None:
        try:
            message = loads(payload, "the message")
        except NotSerializable:
            # There is no caller to tell, so the error goes to the sandbox's output.
            self._log(traceback.format_exc())
            return
        if verb == "cast":
            self._kernel.cast(target, message)
        else:
            self._kernel.send(target, message)

    def _pong(self) -> None:
        """Answer a ping with the counts of messages and processes, and with what delays the next checkpoint."""
        if self._trees is not None and self._rt.handled != self._seen:
            self._trees.schedule_states()  # caused by internal messages or timers
            self._seen = self._rt.handled
        processes = self._kernel.processes.values()
        waiting = sum(len(process.mailbox) for process in processes)
        self.write(["pong", self._rt.handled, waiting, len(processes), self._checkpointer.delay()])

    async def _command(self, number: int, verb: str, payload: bytes) -> None:
        replies = self if verb in UNSAVED_COMMANDS else self._replies
        try:
            method = self._method(verb)
            arguments, keywords = loads(payload, "the request")
            value = method(*arguments, **keywords)
            if inspect.isawaitable(value):
                value = await value
        except BaseException as error:
            self._reply_error(replies, number, error)
        else:
            self._reply(replies, number, value, "the state" if verb == "get_state" else "the reply")

    def _method(self, verb: str) -> Callable[..., Any]:
        if verb == "held_actors":
            return held_actors.among
        if verb not in COMMANDS:
            known = ", ".join(sorted(COMMANDS))
            raise Unsupported(f"A sandbox has no command {verb!r}. There are: {known}.")
        return getattr(self._rt, verb)  # type: ignore[no-any-return]

    def _reply(self, replies: ResponseWriter, number: int, value: Any, what: str = "the reply") -> None:
        try:
            data = dumps(value, what)
            if len(data) <= self._config["limit"]:
                replies.write([number, 0, data])
            else:
                limit = self._config["limit"]
                self._reply_error(replies, number, MessageTooLarge(what, len(data), limit))
        except FrameError as error:
            self._reply_error(replies, number, NotSerializable(what, error))
        except BaseException as error:  # pickling a value may raise SystemExit
            self._reply_error(replies, number, error)

    def _reply_error(self, replies: ResponseWriter, number: int, error: BaseException) -> None:
        explain(error)
        replies.write([number, 1, dumps_error(error)])

    def _encode(self, value: Any, error: BaseException | None) -> Response:
        """Return the status and body of a response, to store it for repeated requests."""
        caught = _ResponseRecorder()
        if error is None:
            self._reply(caught, 0, value)
        else:
            self._reply_error(caught, 0, error)
        return caught.outcome

    # -- Start and end

    def _load(self, application: bytes) -> None:
        """Load the application; for a move, before its callers have to wait."""
        try:
            self._application.set_result(as_application(loads(application, "the application")))
        except BaseException as error:
            self._application.set_exception(error)
        self.write(["loaded"])

    async def _start(self) -> None:
        config = self._config
        self._event_sender.pause = _START_BATCH
        data_before = data_size() if config["forks"] else 0
        limit, age = config["request_ids"]
        self._once_calls = OnceCalls(limit, age, self._encode)
        try:
            restore = _restored(config["restore"])
            if restore is not None and "answers" in restore:
                self._once_calls.restore(restore["answers"])
            self._rt = Runtime(
                self._application.result(),
                asynchronous=True,
                node=config["node"],
                sandbox=config["sandbox"],
                epoch=config["epoch"],
                first_serial=config["first_serial"],
                restore=restore,
                on_event=self._event_sender.add,
                gateway=self._gateway,
                _tracer=MessageReporter if config.get("traced") else None,
            )
            await self._rt.start()
            self._kernel = kernel = self._rt.kernel
            if restore is not None:
                check_restore(kernel, restore, strict=config.get("strict", False))
            self._checkpointer = Checkpointer(kernel, self._once_calls, config, self._stream, self.write)
            trees = TreeReports(
                lambda: self._rt.tree_now,
                lambda: len(kernel.processes),
                self.report_tree,
            )
            self._trees, kernel.on_change = trees, trees.schedule
            self._replies, self._post_call = self, self._kernel.post_call
            if config["durable"]:
                self._replies = self._checkpointed = CheckpointedResponses(
                    self._loop, self.write, self._checkpointer.save_soon
                )
                self._post_call = functools.partial(post_deferred, self._kernel)
                kernel.on_reset = report_reset
        except BaseException as error:
            reason = error.reason if isinstance(error, StartFailed) else error
            if isinstance(reason, BaseException) and not isinstance(reason, SuperlearnerError):
                reason = one_line(reason)
            self._event_sender.flush()
            self.write(["failed", cut(in_words(reason))])
            self._finish(1)
            return
        self._event_sender.flush()
        self._trees.schedule()
        self._event_sender.pause = None
        self.write(["ready"])
        self._started = True
        self._spawn(self._wait())
        self._checkpointer.start(restore, data_before)
        if config["lease"] is not None:
            self._lease = max(config["lease"], self._lease or 0.0)
            self._watch_lease()

    async def _wait(self) -> None:
        while True:
            try:
                reason = await self._rt.wait()
                break
            except asyncio.CancelledError:
                # As in `run`: the application has cancelled all tasks, but the end must still be reported.
                continue
        self._event_sender.flush()
        self.write(["ended", _plain_reason(normalize_reason(reason))])
        self._finish(0)

    async def _stop(self, reason: str, timeout: float) -> None:
        await self._rt.stop(reason, timeout)

    def _watch_lease(self, *, overdue: bool = False) -> None:
        """Exit when the node's lease expires: another node may have taken over."""
        if self._lease_timer is not None:
            self._lease_timer.cancel()
        if self._lease is None:
            return
        left = self._lease - self._loop.time()
        if left > 0:
            self._lease_timer = self._loop.call_later(left, self._watch_lease)
        elif overdue:
            self._exit(EXIT_FENCED)
        else:
            # After a long handler the frame that extends the lease may still be unread: read it, then check again.
            overdue_again = functools.partial(self._watch_lease, overdue=True)
            self._lease_timer = self._loop.call_later(_LEASE_GRACE, overdue_again)


class _ResponseRecorder:
    """Records one response instead of sending it."""

    outcome: Response

    def write(self, frame: list[Any]) -> None:
        self.outcome = (frame[1], frame[2])


def _expire(answer: asyncio.Future[Any], target: Any, timeout: float) -> None:
    if not answer.done():
        answer.set_exception(CallTimeout(target, timeout))


def _restored(checkpoint: bytes | list[Any] | None) -> Any:
    """Return the snapshot in a checkpoint: bytes, or a file with its checksum."""
    if isinstance(checkpoint, list):
        return read_snapshot(*checkpoint)
    return None if checkpoint is None else loads(checkpoint, "the checkpoint")


def _target(target: Any) -> Any:
    """Convert a target from msgpack, which turns tuples into lists."""
    return tuple(map(_target, target)) if type(target) is list else target


def _plain_reason(reason: Any) -> Any:
    if is_normal(reason):
        return reason if isinstance(reason, str) else ["shutdown", cut(str(reason[1]))]
    return cut(str(reason))
