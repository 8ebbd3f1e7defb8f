"""What runs in each sandbox of a deployment: one member, with its disk and the log of its steps.

As in the simulator, the member has a kernel of its own, which is never checkpointed. Its messages travel as casts
between the sandboxes' `MemberHost` processes, so a peer that is down or cut off is silent.
"""

import asyncio
import itertools
import math
import os
import shutil
import sys
import time
import traceback
import uuid
from collections import deque
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from contextvars import Context
from dataclasses import astuple, dataclass
from functools import partial
from pathlib import Path
from typing import Any, Literal

from superlearner._util.os_compat.file_io import sync_file, sync_folder, when_free
from superlearner._util.paths import state_dir
from superlearner._util.user_code import is_user_file
from superlearner.core.checking.protocol_trace import TracedMessage
from superlearner.core.checking.step_kinds import StepKind
from superlearner.core.history import EventLog
from superlearner.errors import NoProcess, NoSandbox, StartFailed, SuperlearnerError
from superlearner.otp import GenServer, NoReply, Reply, child
from superlearner.otp.lowlevel import Kernel, OnDown, Pid, SandboxAddress, Sender, current
from superlearner.otp.messages import find_error, one_line
from superlearner.sandbox.payloads.payload import dumps
from superlearner.testing.network.deployment.reports import ReadableDisk, Report, Reporter
from superlearner.testing.network.deployment.step_log import TICK, LogWriter, Position, read_log
from superlearner.testing.network.deployment.timed_server import TimedServer
from superlearner.testing.network.simulation.awaits import AwaitObserver
from superlearner.testing.network.simulation.clients import operation, result_text
from superlearner.testing.network.simulation.member_kernel import (
    Addresses,
    MemberGateway,
    exit_error,
    task_error,
    unknown_member,
)
from superlearner.testing.network.simulation.recorder import MAX_TEXT, NEVER_CUT, within_limit
from superlearner.testing.network.simulation.variables import shown_variables, text_of, timer_effects
from superlearner.testing.network.tracing.field_names import field_texts

#: A step lasts for this many iterations of the event loop: enough for a reply to pass through nested tasks.
_TURNS = 12
#: The next message waits at most this many iterations for a step to end.
_MAX_SETTLE_TURNS = 3 * _TURNS
#: The most messages that are kept for a member that has not started yet.
_MAX_EARLY_MESSAGES = 10_000
#: Each start has this many serial numbers for its pids.
_SERIALS_PER_START = 10**6
#: The innermost frames of the user's code that are logged with an exception.
_LOGGED_FRAMES = 5
#: Seconds without a poll after which a deployment's files may be deleted.
_ABANDONED_AFTER = 7 * 24 * 3600


@dataclass(frozen=True)
class Command:
    """A call of a method of `DeployedMember`, as opposed to a request for the member."""

    #: The name of the deployment's folder; a later deployment may use the same sandbox ids.
    deployment: str
    method: str
    arguments: tuple[Any, ...]


@dataclass(frozen=True)
class _Envelope:
    message: TracedMessage
    sent_at: float
    value: Any
    #: The process that it is for, or the exception of a reply; and the caller of a call.
    process: Any
    caller: Pid | None


class FileDisk(ReadableDisk):
    """Holds one value across restarts. A write is atomic: if the power fails, the previous value remains."""

    def __init__(self, path: Path, *, sync: bool) -> None:
        self._path = path
        self._sync = sync

    def save(self, value: Any) -> None:
        """Replace the stored value."""
        data = dumps(value, "the value for the disk")
        member = _running_member()
        if member is not None and member.status != "running":
            return
        temporary = self._path.with_suffix(".new")
        with open(temporary, "wb", opener=partial(os.open, mode=0o600)) as file:
            file.write(data)
        if self._sync:
            sync_file(temporary)
        when_free(temporary.replace, self._path)
        if self._sync:
            sync_folder(self._path.parent)
        if member is not None:
            member.log("write", text_of(value))

    def read(self) -> bytes | None:
        """See `ReadableDisk`."""
        return self._path.read_bytes() if self._path.exists() else None


class MemberHost(GenServer):
    """The process of a member's sandbox. It starts the member on command, once in each OS process."""

    trap_exit = True

    def init(self, *arguments: Any) -> Any:
        """Wait for the command to start."""
        self._member = DeployedMember(*arguments)
        return NoReply(None)

    async def handle_call(self, request: Any, sender: Sender, state: None) -> Any:
        """Run a command, or pass a call on to the member."""
        if not isinstance(request, Command):
            await self._member.request("call", request, sender)
            return NoReply(None)
        if request.deployment != self._member.folder.parent.name:
            sender.fail(NoSandbox(sender.pid.sandbox))
            return NoReply(None)
        result = getattr(self._member, request.method)(*request.arguments)
        if asyncio.isfuture(result):
            result.add_done_callback(partial(_pass_on, sender))
            return NoReply(None)
        if asyncio.iscoroutine(result):
            result = await result
        return Reply(result, None)

    async def handle_cast(self, message: Any, state: None) -> Any:
        """Pass a message of a peer, or a cast from outside, on to the member."""
        if isinstance(message, _Envelope):
            await self._member.receive(message)
        else:
            await self._member.request("cast", message)
        return NoReply(None)

    async def handle_info(self, message: Any, state: None) -> Any:
        """Pass a message from outside on to the member."""
        await self._member.request("send", message)
        return NoReply(None)

    def terminate(self, reason: Any, state: None) -> None:
        """Stop the member, and delete its files if the sandbox is destroyed."""
        self._member.stop()
        if reason == "destroyed" or (reason == "shutdown" and self._member.is_disposable):
            shutil.rmtree(self._member.folder, ignore_errors=True)
            with suppress(OSError):  # other members still have theirs
                self._member.folder.parent.rmdir()


class DeployedMember(MemberGateway[TracedMessage]):
    """One start of a member or client. It is also its kernel's `Gateway`.

    Parameters
    ----------
    name, arguments
        Its name, and the result of `Network.start`, with ``...`` in place of the disk.
    folder
        The deployment's folder: relative to the node's state directory, or absolute in a simulation.
    """

    def __init__(self, name: str, arguments: tuple[Any, ...], folder: str, is_client: bool) -> None:
        self._name = name
        self._arguments = arguments
        self._is_client = is_client
        self._real = not Path(folder).is_absolute()
        self.folder = state_dir() / folder / name if self._real else Path(folder) / name
        self.status: Literal["idle", "running", "ended"] = "idle"

        #: The sandbox's own kernel, which runs `MemberHost`.
        self._outer = current.get().kernel
        self._loop = self._outer.loop
        #: Identifies this OS process, so that a `start` that was meant for an earlier one is ignored.
        self._token = uuid.uuid4().hex
        #: Messages of peers that have started earlier; None after the first start.
        self._early: deque[_Envelope] | None = (
            None if self.folder.exists() else deque(maxlen=_MAX_EARLY_MESSAGES)
        )
        #: The futures of its calls that await a reply, by the id of the message.
        self._calls: dict[str, asyncio.Future[Any]] = {}
        self._message_numbers = itertools.count()
        #: The peers to and from which messages are dropped.
        self._cut: Collection[str] = ()
        #: Whether its files go when its sandbox shuts down, since its owner may be dead by then.
        self.is_disposable = False
        self._reporter: Reporter | None = None
        self._is_reporting = False

        #: The client's time minus the loop's, as of the quickest poll.
        self._offset = -math.inf
        #: When the current step began, in the client's time.
        self._time = 0.0
        #: The same in the loop's time.
        self._began = 0.0
        #: When the current handler began, in the loop's time.
        self._handler_began = 0.0
        #: Iterations of the event loop until the current step ends; 0 between steps.
        self._turns = 0
        #: The id of the message that the current step delivers, if any.
        self._message = ""
        #: How many effects the current step has had.
        self._effects = 0
        #: The start of a line whose end has not been printed yet.
        self._printed = ""

    # -- Commands

    def poll(
        self, now: float, positions: Mapping[str, Position], is_disposable: bool = False
    ) -> tuple[str, str, dict[str, Any]]:
        """Return the status, a token for `start`, and what is new in those logs that are on this machine."""
        self.is_disposable = is_disposable
        self._offset = max(self._offset, now - self._loop.time())
        with suppress(OSError):
            os.utime(self.folder.parent)
        logs = {name: read_log(self.folder.parent / name, after) for name, after in positions.items()}
        return self.status, self._token, logs

    def poll_and_report(
        self,
        now: float,
        positions: Mapping[str, Position],
        cut: Collection[str],
        requests: Mapping[str, Any],
        is_disposable: bool,
    ) -> tuple[Any, Report | None]:
        """Note the peers that are `cut` off; return the result of `poll`, and a report if the member is running."""
        self._cut = cut
        polled = self.poll(now, positions, is_disposable)
        if self.status != "running" or self.server.dead or self.server.status == "starting":
            return polled, None
        self._reporter = self._reporter or Reporter(self.server)
        self._is_reporting = True
        try:
            return polled, self._reporter.report(requests, self._time)
        finally:
            self._is_reporting = False

    async def start(self, token: str, number: int, after: float, ids: Mapping[str, str]) -> Any:
        """Run ``init``; return the exception that has prevented the start, if any.

        `number` counts the earlier starts, `after` is a time that this one must follow, and `ids` has the sandbox of
        each member.
        """
        if token != self._token or self.status != "idle":
            return None
        if number == 0:
            self._create_folder()
        elif not self.folder.exists():
            self.status = "ended"
            return StartFailed(f"its disk is missing from node {self._outer.node}", self._name)

        self._log = LogWriter(self.folder)
        self.status = "running"
        self._number = number
        self._ids = ids
        self._create_server()
        self._observe()

        self._begin_step("restart" if number else "start", after)
        self.server.context.run(self.server._init)  # noqa: SLF001
        await self._settle()
        error = find_error(self.server.reason) if self.server.dead else None

        early = self._early
        self._early = None
        for envelope in early or ():
            await self.receive(envelope)
        return None if error is None else StartFailed(one_line(error), self._name)

    def _create_folder(self) -> None:
        deployment = self.folder.parent
        deployment.mkdir(0o700, parents=True, exist_ok=True)
        self.folder.mkdir(0o700, exist_ok=True)
        if self._real:
            for parent in (deployment, deployment.parent, deployment.parent.parent):
                sync_folder(parent)
            _remove_abandoned(deployment.parent)

    def _create_server(self) -> None:
        self.kernel = Kernel(
            self._loop,
            node=self._outer.node,
            sandbox=self._name,
            epoch=self._number + 1,
            first_serial=self._number * _SERIALS_PER_START + 1,
            log=EventLog(),
            gateway=self,
        )
        self.awaits = AwaitObserver(self.kernel, self.log)
        self.kernel.aliases = Addresses(self._ids, self._unknown_name)
        disk = FileDisk(self.folder / "disk", sync=self._real)
        arguments = [disk if argument is ... else argument for argument in self._arguments]
        create = partial(TimedServer, on_begin=self._begin_handler, on_end=self._end_handler)
        self.add_server(self._name, child(*arguments), partial(self.log, "error"), create)
        self.kernel.watch(self.server.pid, self._on_exit)

    def stop(self) -> None:
        """Stop the member without running any of the user's code that could have an effect."""
        self._end_step()
        was_running = self.status == "running"
        self.status = "ended"
        if was_running:
            for process in list(self.kernel.processes.values()):
                process.die("noconnection")

    def remove(self) -> None:
        """Delete the files of all members on this machine, including those of a node that is down."""
        shutil.rmtree(self.folder.parent, ignore_errors=True)

    def find(self, target: Any) -> Pid | None:
        """Serve a peer's `whereis`."""
        return super().find(target) if self.status == "running" else None

    def await_exit(self, target: Any) -> asyncio.Future[Any]:
        """Serve a peer's `watch`."""
        exited = self._loop.create_future()
        if self.find(target):
            self.kernel.watch(target, lambda *pid_and_reason: exited.set_result(pid_and_reason))
        else:
            exited.set_result((None, "noproc" if self.status == "running" else "noconnection"))
        return exited

    # -- Incoming messages

    async def request(self, verb: str, value: Any, sender: Sender | None = None) -> None:
        """Take a message from outside the protocol."""
        if self.status != "running":
            if sender is not None:
                error = NoProcess(self._name)
                error.advice = (
                    "The member is down; nothing was done. Start it with the deployment's restart()."
                )
                sender.fail(error)
            return
        self._begin_step("request")
        is_operation = self._is_client and sender is not None and isinstance(value, tuple) and value
        self.log("request", operation(self._name, *value).call if is_operation else text_of(value))
        if sender is None:
            getattr(self.kernel, verb)(self._name, value)
        else:
            reply = self.kernel.post_call(self._name, value, sender.pid)
            reply.add_done_callback(partial(self._return, sender))
        await self._settle()

    def _return(self, sender: Sender, reply: asyncio.Future[Any]) -> None:
        if reply.exception() is None:
            value, error = reply.result() if self._is_client else (reply.result(), None)
            self.log("return", result_text(value, error))
        _pass_on(sender, reply)

    async def receive(self, envelope: _Envelope) -> None:
        """Take a peer's message."""
        message = envelope.message
        if message.source in self._cut:
            return
        if self.status != "running":
            if self._early is not None:
                self._early.append(envelope)
            return
        self._begin_step("deliver", envelope.sent_at, message)
        caller = None
        if message.kind == "reply" or envelope.caller is not None:
            caller = Sender(envelope.caller or self.kernel.outside, self._calls.get(message.related))
            if message.kind == "reply" and caller.answered:
                self.log("late_reply", "")
        self.deliver(message, envelope.process, envelope.value, caller)
        await self._settle()

    # -- The gateway

    def send_request(
        self, to: SandboxAddress, kind: Literal["cast", "send", "call"], value: Any, caller: Sender | None
    ) -> None:
        """See `MemberGateway`."""
        id = self._send(kind, to, value, None if caller is None else caller.pid)
        if caller is not None and caller.future is not None:
            self._calls[id] = caller.future
            caller.future.add_done_callback(lambda _: self._calls.pop(id))

    def send_reply(self, to: SandboxAddress, value: Any, call: TracedMessage) -> None:
        """See `MemberGateway`."""
        try:
            self._send("reply", to, value, related=call.id)
        except SuperlearnerError as unsent:
            self.server.die(unsent)

    def watch(self, to: SandboxAddress, on_down: OnDown) -> Callable[[], None]:
        """See `Gateway`."""
        exited = self._ask("await_exit", to, (None, "noconnection"))
        exited.add_done_callback(lambda _: None if exited.cancelled() else on_down(*exited.result()))
        return exited.cancel  # type: ignore[return-value]

    def whereis(self, to: SandboxAddress) -> asyncio.Future[Pid | None]:
        """See `Gateway`."""
        return self._ask("find", to, None)

    def _ask(self, method: str, to: SandboxAddress, otherwise: Any) -> asyncio.Future[Any]:
        """Run a command on a peer; the result is `otherwise` if the peer is unknown or unreachable."""

        async def ask() -> Any:
            if to.sandbox in self._cut:
                return otherwise
            with suppress(SuperlearnerError, KeyError):
                host = f"{self._ids[to.sandbox]}/{to.sandbox}"
                command = Command(self.folder.parent.name, method, (to.target,))
                return await self._outer.call(host, command, None, self._outer.outside)
            return otherwise

        return self._loop.create_task(ask())

    def _send(
        self, kind: Any, to: SandboxAddress, value: Any, caller: Pid | None = None, related: str = ""
    ) -> str:
        id = f"{self._name}.{self._number}.{next(self._message_numbers)}"
        # Only the fields that a member's own server receives can be named later.
        fields = field_texts(value, {}) if to.target == to.sandbox else ()
        message = TracedMessage(id, self._name, to.sandbox, kind, text_of(value), related, fields)
        if to.sandbox not in self._ids:
            self.log("misaddressed", unknown_member(to.sandbox, self._ids, message.text))
        elif to.sandbox in self._cut:
            self.log("send", astuple(message), "lost")
        elif self.status == "running":
            self.log("send", astuple(message))
            envelope = _Envelope(message, self._time, value, to.target, caller)
            self._outer.cast(f"{self._ids[to.sandbox]}/{to.sandbox}", envelope)
        return id

    def _unknown_name(self, name: str) -> None:
        """Log a name that is neither a member's nor that of a process within this member."""
        if name not in self.kernel.addresses:
            self.log("misaddressed", unknown_member(name, self._ids))

    # -- The log

    def log(self, *fields: Any) -> None:
        """Log an effect of the current step."""
        if self.status != "running":
            return
        if not self._turns:
            self._begin_step("wait")
        self._turns = _TURNS
        for line in within_limit(fields, self._effects, always=("error", "misaddressed", *NEVER_CUT)):
            self._log.write(*line)
        self._effects += 1

    def _begin_step(self, kind: StepKind, after: float = 0.0, message: TracedMessage | None = None) -> None:
        self._end_step()
        # A hybrid logical clock: later than this member's previous step, and than the step that caused this one.
        self._time = max(self._loop.time() + self._offset, self._time + TICK, after + TICK)
        self._log.write("step", self._number, kind, self._time, message and astuple(message), after)
        self._began = self._loop.time()
        self._turns = _TURNS
        self._effects = 0
        self._message = message.id if message else ""
        self._step = object()
        self._loop.call_soon(self._count_turn, self._step, context=Context())

    def _count_turn(self, step: object) -> None:
        if step is not self._step:  # another step has begun
            return
        if self._turns > 1:
            self._turns -= 1
            self._loop.call_soon(self._count_turn, step)
        else:
            self._end_step()

    def _end_step(self) -> None:
        if self._turns:
            if self._printed:
                self._print("\n")
            duration = self._loop.time() - self._began
            variables = None if self.server.dead else shown_variables(self.server)
            queued = 0 if self.server.task is None else len(self.server.mailbox)
            defers = self.awaits is not None and self.awaits.end_step(self._message)
            self._log.write("end", duration, variables, queued, defers)
            self._turns = 0

    def _begin_handler(self, message: Any) -> None:
        self._log.write("handler", self._loop.time() + self._offset, text_of(message))
        self._handler_began = self._loop.time()

    def _end_handler(self) -> None:
        self._log.write("handled", self._loop.time() - self._handler_began)

    async def _settle(self) -> None:
        """Let the member finish its step before it gets the next message; a busy one does not hold that up."""
        for _ in range(_MAX_SETTLE_TURNS):
            if self._turns:
                await asyncio.sleep(0)

    def _print(self, text: str) -> None:
        *lines, rest = (self._printed + text).split("\n")
        self._printed = rest[:MAX_TEXT]
        for line in lines:
            self.log("print", line[:MAX_TEXT])

    def _log_error(self, error: BaseException, *, fatal: bool) -> None:
        codes = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
        stack = [(code.co_qualname, line) for code, line in codes if is_user_file(code.co_filename)]
        self.log("error", stack[-_LOGGED_FRAMES:], one_line(error), fatal)

    def _on_exit(self, _pid: Pid | None, reason: Any) -> None:
        error = exit_error(reason)
        # A simulated kill closes the coroutine of a handler that is waiting.
        if error is not None and not isinstance(error, GeneratorExit):
            self._log_error(error, fatal=True)
        self._loop.call_soon(self.stop)  # after the reply of `Stop` has been sent

    def _observe(self) -> None:
        """Log the member's timers, failed tasks and output. The loop and the streams belong to this sandbox alone."""
        loop: Any = self._loop
        call_at = loop.call_at
        create_task = loop.create_task

        def set_timer(when: float, callback: Any, *args: Any, context: Context | None = None) -> Any:
            if _running_member(context) is self:
                return call_at(when, self._fire, callback, args, context=context)
            return call_at(when, callback, *args, context=context)

        def start_task(coro: Any, **options: Any) -> Any:
            task = create_task(coro, **options)
            if _running_member(options.get("context")) is self:
                task.add_done_callback(self._on_task_done)
            return task

        def write(original: Callable[[str], int], text: str) -> int:
            if self._is_reporting:
                return len(text)
            if _running_member() is self:
                self._print(text)
            return original(text)

        loop.call_at = set_timer
        loop.create_task = start_task
        # In a simulated sandbox both streams are the same.
        streams = (sys.stdout, sys.stderr) if self._real else (sys.stdout,)
        for stream in streams:
            stream.write = partial(write, stream.write)  # type: ignore[method-assign]

    def _fire(self, callback: Any, args: tuple[Any, ...]) -> None:
        if self.status == "running":
            self._begin_step("timer")
            for effect in timer_effects(callback, args):
                self.log(*effect)
            callback(*args)

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        if (error := task_error(task)) is not None:
            self._log_error(error, fatal=False)


def _remove_abandoned(deployments: Path) -> None:
    """Delete the files of deployments that were never closed."""
    for folder in deployments.iterdir():
        with suppress(OSError):
            if folder.stat().st_mtime < time.time() - _ABANDONED_AFTER:
                shutil.rmtree(folder)


def _running_member(context: Context | None = None) -> DeployedMember | None:
    process = current.get(None) if context is None else context.get(current)
    gateway = None if process is None else process.kernel.gateway
    return gateway if isinstance(gateway, DeployedMember) else None


def _pass_on(sender: Sender, reply: asyncio.Future[Any]) -> None:
    error = reply.exception()
    if error is None:
        sender.answer(reply.result())
    else:
        sender.fail(error)
