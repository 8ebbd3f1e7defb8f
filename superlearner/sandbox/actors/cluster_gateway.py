"""Messages between the processes of this host and those of other sandboxes.

Each outgoing request that expects a response has a number. When the caller stops waiting (a timeout, its death, a
`demonitor`), the number is dropped on both sides, so that no response is kept for it.
"""

import asyncio
import functools
import itertools
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any, Literal

from superlearner.errors import CallTimeout, NoProcess, NotSerializable, SandboxFailed, SuperlearnerError
from superlearner.otp.lowlevel import (
    AsyncRun,
    ClassHost,
    Kernel,
    OnDown,
    Pid,
    Process,
    SandboxAddress,
    ServerProcess,
    async_run,
    current,
)
from superlearner.otp.messages import one_line
from superlearner.sandbox.actors.open_calls import OpenCalls
from superlearner.sandbox.calls.actor_messages import Invoke, Read
from superlearner.sandbox.calls.deduplication import OnceSender
from superlearner.sandbox.calls.hook_context import in_stop_hook
from superlearner.sandbox.calls.ticketed import Ticketed, with_ticket
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import cut, dumps, dumps_message, loads
from superlearner.sandbox.protocol.calls import CallFrame, outgoing_frame, response_frame
from superlearner.sandbox.protocol.frames import FrameError
from superlearner.sandbox.protocol.link import ToNode
from superlearner.sandbox.protocol.outgoing import CallDeferred, DeferredStatus, FromInit, RetryCall
from superlearner.sandbox.protocol.responses import unpack, unpack_reply
from superlearner.sandbox.protocol.retries import Retry
from superlearner.sandbox.protocol.statuses import OK
from superlearner.sandbox.protocol.stopping import Awaited, Unfinished

#: Receives the status and the body of a response.
OnResponse = Callable[[int, Any], None]
#: Maximum bytes of a pickled exit reason; a larger one is sent as a string.
_MAX_REASON_SIZE = 2**20


class ClusterGateway:
    """Implements `superlearner.otp.lowlevel.Gateway` for a host's kernel; `write` sends a frame to the instance."""

    def __init__(self, loop: asyncio.AbstractEventLoop, write: Callable[[ToNode | CallFrame], None]) -> None:
        self._loop = loop
        self._write = write
        self._numbers = itertools.count(1)
        self._waiting: dict[int, OnResponse] = {}
        #: The number of each unfinished call to an actor's method, by its ticket.
        self._method_calls: dict[int, int] = {}
        #: The receiver of each unfinished call to a server, by its number.
        self._server_calls: dict[int, str] = {}
        self.open_calls = OpenCalls()
        #: By key: the request number and cancel function of each monitor that another sandbox holds here.
        self._watched: dict[int, tuple[int, Callable[[], None]]] = {}
        #: The async callback that has made each unfinished call, by the call's number.
        self._callers: dict[int, AsyncRun] = {}
        #: How many messages it has sent.
        self.sent = 0
        #: The number of calls that wait for their arguments.
        self.deferred = 0
        #: Whether the host is starting as a migration's target.
        self.is_tentative = False

    # -- Outgoing: the gateway

    def call(
        self, to: SandboxAddress, request: Any, caller: Pid, timeout: float | None, request_id: str | None
    ) -> asyncio.Future[Any]:
        """Send a call; if its future completes first, for example by a timeout, the response is dropped."""
        future: asyncio.Future[Any] = self._loop.create_future()
        verb = "ask" if request_id is None else "once"
        ticket = None
        if type(request) is Ticketed:
            ticket, request = request
        what = (caller, request) if request_id is None else (caller, request_id, request)
        body = dumps_message(what, "the request")
        if ticket is not None:
            body = with_ticket(body, ticket)
        number = self._ask(verb, to, body, timeout, functools.partial(_set_result, future, to))
        if (run := async_run.get()) is not None:
            run.sent += 1
            self._callers[number] = run
        if type(request) is Invoke:
            self._method_calls[request.ticket] = number
            future.add_done_callback(functools.partial(self._drop_method_call, request.ticket, number))
        else:
            if type(request) is not Read:
                self._server_calls[number] = to.sandbox
            future.add_done_callback(lambda _: self._drop(number))
        return future

    def retry(self, call: Retry, then: OnResponse) -> None:
        """Send a `Retry` of an earlier host."""
        number = next(self._numbers)
        self._waiting[number] = then
        self._write(RetryCall(number=number, call=call))

    def deliver(
        self, to: SandboxAddress, request: Invoke, caller: Pid, then: OnResponse
    ) -> Callable[[], None]:
        """Send an attempt of a stored call, which no node retries or reports; return a function that cancels it."""
        number = self._ask("deliver", to, dumps_message((caller, request), "the request"), None, then)
        return functools.partial(self._drop, number)

    def post(self, verb: Literal["cast", "send"], to: SandboxAddress, message: Any) -> None:
        """Send a message that gets no response."""
        if type(message) is Ticketed:
            body = with_ticket(dumps_message(message.content, "the message"), message.ticket)
        else:
            body = dumps_message(message, "the message")
        self._out(verb, 0, to, body, None)
        if (run := async_run.get()) is not None:
            run.sent += 1

    @contextmanager
    def deferring(self, sandbox: str) -> Iterator[None]:
        """Announce a call that waits for its arguments, so that a planned stop waits for it or counts it."""
        self.deferred += 1
        self._write(CallDeferred(receiver=sandbox, status="waiting"))
        outcome: DeferredStatus = "failed"
        try:
            yield
            outcome = "sent"
        finally:
            self.deferred -= 1
            self._write(CallDeferred(receiver=sandbox, status=outcome))

    def report_unfinished(self, kernel: Kernel) -> None:
        """Report the messages of running handlers that a retry would run again from the next checkpoint."""
        runs = {
            run
            for process in kernel.processes.values()
            if process.current == "handle_call"
            and not isinstance(getattr(process, "server", None), ClassHost)
            and isinstance(next(reversed(process.unanswered), None), OnceSender)
            and (run := process.context.get(async_run)) is not None
        }
        calls = [number for number, run in self._callers.items() if run in runs]
        # Messages inside the sandbox are not traced to their senders, as that would slow down every one of them.
        siblings_ran = any(run.handled != kernel.handled for run in runs)
        self._write(Unfinished(sent=sum(run.sent for run in runs), calls=calls, siblings_ran=siblings_ran))
        if awaited := self.awaited_replies(kernel):
            self._write(Awaited(receivers=awaited))

    def awaited_replies(self, kernel: Kernel) -> dict[int, str]:
        """Return the receiver of each call whose reply is awaited, by number.

        A server's running handler does not count: if a stop ends it, its own message fails, or counts as dropped.
        """
        receivers = dict(self._server_calls)
        for call in self.open_calls.awaited():
            if (number := self._method_calls.get(call.ticket)) is not None:
                receivers[number] = call.receiver
        handlers = running_callbacks(
            one for one in kernel.processes.values() if isinstance(one, ServerProcess)
        )
        return {number: one for number, one in receivers.items() if self._callers.get(number) not in handlers}

    def watch(self, to: SandboxAddress, on_down: OnDown) -> Callable[[], None]:
        """Monitor a process; return a function that removes the monitor."""
        number = self._ask("watch", to, b"", None, functools.partial(_report_down, on_down))
        return functools.partial(self._drop, number)

    def whereis(self, to: SandboxAddress) -> asyncio.Future[Pid | None]:
        """Look up the pid of a registered name."""
        return self._command(to, "whereis", _set_pid)

    def command(self, sandbox: str, verb: str, target: Any) -> asyncio.Future[Any]:
        """Run a command on a process of any sandbox."""
        if verb == "cancel_call":  # it also concerns this sandbox's node, which would retry the call
            _, ticket = target
            if (number := self._method_calls.get(ticket)) is not None:
                self._write(outgoing_frame("stop_sending", number))
        return self._command(SandboxAddress(sandbox, target), verb, _set_result)

    def _command(self, to: SandboxAddress, verb: str, then: Callable[..., None]) -> asyncio.Future[Any]:
        future: asyncio.Future[Any] = self._loop.create_future()
        body = dumps(((to.target,), {}))
        command = SandboxAddress(to.sandbox, verb)
        number = self._ask("command", command, body, None, functools.partial(then, future, to))
        future.add_done_callback(lambda _: self._drop(number))
        return future

    def _ask(
        self, verb: str, to: SandboxAddress, body: Payload, timeout: float | None, then: OnResponse
    ) -> int:
        number = next(self._numbers)
        self._out(verb, number, to, body, timeout)
        self._waiting[number] = then
        return number

    def _out(self, verb: str, number: int, to: SandboxAddress, body: Payload, timeout: float | None) -> None:
        self.sent += 1
        if self.is_tentative and (process := current.get(None)) is not None and process.status == "starting":
            self._write(FromInit())
        frame = outgoing_frame(
            verb, number, to.sandbox, to.target, body, timeout, from_stop_hook=in_stop_hook.get()
        )
        try:
            self._write(frame)
        except FrameError as error:
            raise NotSerializable("the message", error) from None
        except (TypeError, ValueError, OverflowError) as error:
            raise NotSerializable(f"the address {str(to)!r}", error) from None

    def _drop(self, number: int) -> None:
        self._callers.pop(number, None)
        self._server_calls.pop(number, None)
        if self._waiting.pop(number, None) is not None:
            self._write(outgoing_frame("drop", number))

    def _drop_method_call(self, ticket: int, number: int, _: object) -> None:
        self._method_calls.pop(ticket, None)
        self._drop(number)

    def answered(self, number: int, status: int, body: Any) -> None:
        """Handle a response from another sandbox."""
        then = self._waiting.pop(number, None)
        if then is not None:
            then(status, body)

    # -- Incoming: monitors on processes here

    def add_monitor(self, kernel: Kernel, number: int, target: Any, key: int) -> None:
        """Monitor `target` for a process of another sandbox; the response to `number` is sent when `target` exits."""

        def tell(pid: Pid | None, reason: Any) -> None:
            self._watched.pop(key, None)
            self._write(response_frame(number, OK, _dump_exit(pid, reason)))

        try:
            self._watched[key] = (number, kernel.watch(target, tell))
        except NoProcess:
            tell(None, "noproc")

    def remove_monitor(self, key: int) -> None:
        """Remove a monitor; like every numbered request it gets a response, which is ignored."""
        number, end = self._watched.pop(key, (0, None))
        if end is not None:
            end()
            self._write(response_frame(number, OK, b""))


def running_callbacks(processes: Iterable[Process]) -> set[AsyncRun]:
    """Return the async callbacks whose effects a checkpoint would lack; an actor changes its state in place."""
    return {
        run
        for process in processes
        if process.task is not None
        and process.type == "worker"  # children inherit their supervisor's run
        and not isinstance(getattr(process, "server", None), ClassHost)
        and (run := process.context.get(async_run)) is not None
    }


def _set_result(future: asyncio.Future[Any], to: SandboxAddress, status: int, body: Any) -> None:
    if future.done():
        return
    try:
        future.set_result(unpack_reply(status, body, to.sandbox, str(to)))
    except (NoProcess, CallTimeout) as error:
        # The callee's sandbox reports the target without the sandbox's name.
        own = type(error) in (NoProcess, CallTimeout) and error.target == to.target
        future.set_exception(type(error)(str(to), *error.args[1:]) if own else error)
    except Exception as error:
        future.set_exception(error)


def _set_pid(future: asyncio.Future[Pid | None], to: SandboxAddress, status: int, body: Any) -> None:
    if future.done():
        return
    try:
        future.set_result(unpack(status, body, str(to)))
    except NoProcess, SandboxFailed:
        future.set_result(None)
    except SuperlearnerError as error:
        future.set_exception(error)


def _report_down(on_down: OnDown, status: int, body: Any) -> None:
    """Report the exit of a monitored process as OTP does: any other failure means ``noconnection``."""
    try:
        pid, text, reason = unpack(status, body)
    except NoProcess, SandboxFailed:
        on_down(None, "noproc")
    except SuperlearnerError:
        on_down(None, "noconnection")
    else:
        try:
            on_down(pid, loads(reason, "the exit reason"))
        except NotSerializable:
            on_down(pid, text)


def _dump_exit(pid: Pid | None, reason: Any) -> bytes:
    """Serialise an exit; if the reason cannot be pickled here or unpickled there, it is sent as a string."""
    text = cut(one_line(reason))
    try:
        data = dumps(reason, "the exit reason")
    except NotSerializable:
        data = dumps(text)
    return dumps((pid, text, data if len(data) <= _MAX_REASON_SIZE else dumps(text)))
