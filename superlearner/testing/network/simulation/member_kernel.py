"""How a member's `otp` kernel is set up and exchanges messages, in the simulator and in a deployment alike."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import Any, Literal, Protocol

from superlearner.core.history import Event
from superlearner.core.supervision.restart import is_normal
from superlearner.errors import NoProcess, SuperlearnerError, Unsupported, did_you_mean
from superlearner.otp.lowlevel import Kernel, Pid, SandboxAddress, Sender, ServerProcess, is_async
from superlearner.otp.messages import NoReply, Reply, find_error, normalize_reason, one_line
from superlearner.testing.network.simulation.awaits import AwaitObserver
from superlearner.testing.network.simulation.variables import text_of


class _Header(Protocol):
    @property
    def source(self) -> str: ...

    @property
    def kind(self) -> str: ...


#: The type that describes a message in transit.


class Addresses(dict[str, SandboxAddress]):
    """The members' addresses; looking up any other plain name calls `on_unknown`."""

    def __init__(self, names: Iterable[str], on_unknown: Callable[[str], None]) -> None:
        super().__init__((name, SandboxAddress(name, name)) for name in names)
        self._on_unknown = on_unknown

    def get(self, name: str, default: Any = None) -> Any:
        """Return a member's address."""
        if name not in self and "/" not in name:
            self._on_unknown(name)
        return super().get(name, default)


class MemberGateway[Header: _Header](ABC):
    """One start of a member, as its kernel's `Gateway`. A subclass carries the messages between members."""

    kernel: Kernel
    server: ServerProcess
    #: None if the run is not recorded.
    awaits: AwaitObserver | None = None

    def add_server(
        self,
        name: str,
        spec: Any,
        on_error: Callable[[str], object],
        create: Callable[..., ServerProcess] = ServerProcess,
    ) -> None:
        """Register the member's server, without starting it. `on_error` gets its other processes' tracebacks."""
        kernel = self.kernel
        server = self.server = create(kernel, spec, parent=kernel.outside, path=None)

        def on_event(event: Event) -> None:
            if event.kind == "process_exited" and event.pid != server.pid and "traceback" in event.detail:
                on_error(event.detail["traceback"])

        kernel.add(server, name)
        kernel.on_event = on_event
        kernel.warned_classes.add(server.behaviour)  # nothing restores a state here, so `self` may hold data

    def find(self, target: Any) -> Pid | None:
        """Return the pid of a process of this member, for a peer's `whereis`."""
        process = self.kernel.addresses.get(target)
        return process.pid if process else None

    # -- Outgoing messages

    @abstractmethod
    def send_request(
        self, to: SandboxAddress, kind: Literal["cast", "send", "call"], value: Any, caller: Sender | None
    ) -> None:
        """Send a message to a peer; a call has a `caller`."""

    @abstractmethod
    def send_reply(self, to: SandboxAddress, value: Any, call: Header) -> None:
        """Send the reply to a peer's call. The target of `to` is the call's exception, or None."""

    def post(self, verb: Literal["cast", "send"], to: SandboxAddress, message: Any) -> None:
        """See `Gateway`."""
        self.send_request(to, verb, message, None)

    def call(
        self, to: SandboxAddress, request: Any, caller: Pid, timeout: float | None, request_id: str | None
    ) -> asyncio.Future[Any]:
        """See `Gateway`."""
        if request_id is not None:
            raise Unsupported(
                "A Network does not deduplicate calls; nothing was sent. Put the id into the request, and remember it "
                "in the server's state."
            )
        reply: asyncio.Future[Any] = self.kernel.loop.create_future()
        self.send_request(to, "call", request, Sender(caller, reply))
        return reply

    # -- Incoming messages

    def deliver(self, message: Header, target: Any, value: Any, caller: Sender | None) -> None:
        """Pass a peer's message to the process `target`. For a reply, `target` is its exception or None."""
        if caller is None:
            getattr(self.kernel, message.kind)(target, value)
        elif message.kind != "reply":
            self._serve(message, target, value, caller)
        elif target is None:
            caller.answer(value)
        else:
            caller.fail(target)
        if self.awaits is not None and message.kind != "reply":
            self.awaits.arrived(target)

    def _serve(self, call: Header, target: Any, request: Any, caller: Sender) -> None:
        try:
            reply = self.kernel.post_call(target, request, caller.pid)
        except NoProcess as error:
            reply = self.kernel.loop.create_future()
            reply.set_exception(error)
        reply.add_done_callback(partial(self._reply, call))

    def _reply(self, call: Header, reply: asyncio.Future[Any]) -> None:
        error = reply.exception()
        if error is None:
            self.send_reply(SandboxAddress(call.source, None), reply.result(), call)
        elif not self.server.dead:  # a member that is down is silent
            self.send_reply(SandboxAddress(call.source, error), one_line(error), call)


def immediate_result(server: Any, request: Any, sender: Sender, state: Any) -> Any:
    """Return the result of a server's ``handle_call``; a `NoReply` if it waits for something."""
    result = server.handle_call(request, sender, state)
    if result.__class__ is Reply or not is_async(result):
        return result
    steps = result.__await__()
    try:
        while next(steps) is None:  # `asyncio.sleep(0)`
            pass
    except StopIteration as done:
        return done.value
    steps.close()
    return NoReply(state)


def reply_in(result: Any, member: str, request: Any, sender: Sender) -> Any:
    """Return the reply that an `immediate_result` stands for; raise `AssertionError` if there is none."""
    if isinstance(result, Reply):
        return result.value
    assert sender.future is not None
    assert sender.answered or isinstance(result, NoReply), (
        f"{member}'s handle_call returned {text_of(result)} for {request!r}, and not a Reply"
    )
    assert sender.answered, f"{member} did not reply to {request!r} without waiting"
    return sender.future.result()


def unknown_member(name: str, members: Collection[str], message: str = "this message") -> str:
    """Describe a message to a name that no member has, and suggest those that exist.

    >>> unknown_member("Beta", ["alpha", "beta"])
    "There is no member 'Beta' for this message. Did you mean 'beta'?"
    >>> unknown_member("leader", ["alpha", "beta"])
    "There is no member 'leader' for this message. The members are alpha, beta."
    """
    hint = did_you_mean(name, members) or f"The members are {', '.join(members)}."
    return f"There is no member {name!r} for {message}. {hint}"


def exit_error(reason: Any) -> BaseException | None:
    """Return the exception behind a server's exit; None if the exit was normal."""
    if is_normal(normalize_reason(reason)):
        return None
    return find_error(reason) or RuntimeError(f"it exited with {one_line(reason)}")


def task_error(task: asyncio.Task[Any]) -> BaseException | None:
    """Return the exception of a finished task, unless it is one that faults cause."""
    error = None if task.cancelled() else task.exception()
    return None if isinstance(error, SuperlearnerError | TimeoutError) else error
