"""Errors of calls to processes, and of starting, naming and tracing them."""

from collections.abc import Iterable
from typing import Any

from superlearner.errors.base import (
    SuperlearnerError,
    did_you_mean,
    in_words,
    with_fields,
)


class NoProcess(SuperlearnerError):
    """No process has that name or pid.

    Parameters
    ----------
    target
        The requested name or pid.
    known
        The existing names, used to suggest a close match.
    """

    code = "no_process"
    template = "There is no process {target!q}."
    advice = "Check the names in tree() or processes()."
    plain_advice = "List the processes of its sandbox."

    def __init__(self, target: Any = "it", known: Iterable[str] = ()) -> None:
        super().__init__(target)
        self.target = target
        #: ``"Did you mean ...?"``, or nothing.
        self.hint = did_you_mean(target, known)

    def __str__(self) -> str:
        return f"{self.what()} {self.hint or self.advice}"


class ProcessNotFound(NoProcess):
    """The node has no process with that pid.

    Parameters
    ----------
    pid
        The requested pid.
    node
        The node.
    known
        The existing pids, used to suggest a close match.
    """

    code = "process_not_found"
    template = "There is no process {pid!q} on node {node!r}; nothing was done."
    advice = "It may have exited, and a restarted process gets a new pid: list the processes again."

    def __init__(self, pid: Any = "it", node: Any = None, known: Iterable[str] = ()) -> None:
        super().__init__(pid, known)
        self.args = (pid, node)
        self.pid = pid
        self.node = node


@with_fields
class CallTimeout(SuperlearnerError, TimeoutError):
    """No reply arrived within the timeout. The request may still be handled; a late reply is dropped."""

    code = "call_timeout"
    template = "{target!q} did not reply within {timeout} s."
    definite = False
    advice = (
        "It may still take effect. If it is only slow, pass a longer timeout=; processes() shows its mailbox."
    )
    plain_advice = (
        "It may still take effect: check the state. Use a longer `timeout` to wait out a migration."
    )

    #: The sandbox or process that was called.
    target: Any = "it"
    #: The timeout, in seconds.
    timeout: float | None = None


@with_fields
class MethodRaised(SuperlearnerError):
    """An actor's method that was called by its name raised an exception; a proxy raises that exception itself."""

    code = "method_raised"
    template = "{method}() raised {reason}."
    definite = False
    advice = (
        "The actor keeps running, with any changes that the method made. Check the arguments and its state."
    )

    #: The name of the method.
    method: str = "A method"
    #: The exception's class and message.
    reason: Any = None


@with_fields
class Overloaded(SuperlearnerError):
    """A request was refused because a queue on its way is full."""

    code = "overloaded"
    template = "{target!q} is overloaded: {reason!s}."
    definite = True
    advice = "The request was not executed. Wait for earlier calls to finish, then retry."

    #: The sandbox or process that was called.
    target: Any = "it"
    #: Which limit was reached.
    reason: Any = "its queue is full"


@with_fields
class NoTrace(SuperlearnerError):
    """No trace has that id."""

    code = "no_trace"
    advice = "It was stopped, evicted by newer traces, or lost when its sandbox's OS process exited."

    #: The requested id.
    id: Any = None
    #: The existing ids.
    known: tuple[str, ...] = ()

    def what(self) -> str:
        there = ", ".join(self.known) or "none"
        return f"There is no trace {self.id!r} (available: {there})."


@with_fields
class TooManyTraces(SuperlearnerError):
    """The limit of concurrent traces has been reached; no trace was started."""

    code = "too_many_traces"
    template = "{limit} traces are already running here; no new trace was started."
    advice = "Stop one, or wait for one to finish."

    #: The maximum number of concurrent traces.
    limit: int | None = None


@with_fields
class NotEnded(CallTimeout):
    """A process received an exit signal and is still alive."""

    code = "not_ended"
    template = "{target!q} is still alive {timeout} s after receiving an exit signal ({reason!w})."
    advice = (
        "It may still exit. A process that traps exits can ignore the signal, and 'normal' does not terminate "
        "other processes: use the reason 'kill' to force it."
    )

    #: The exit reason that was sent to it.
    reason: Any = None


@with_fields
class ProcessDied(SuperlearnerError):
    """The callee exited before it replied; its own exception is the ``__cause__`` if it could be pickled."""

    code = "process_died"
    definite = False
    advice = "The request may have partly taken effect; the supervisor decides what is restarted."

    #: The exit reason of the callee.
    reason: Any = None
    #: The sandbox or process that was called.
    target: Any = None

    def what(self) -> str:
        who = "The process" if self.target is None else f"{str(self.target)!r}"
        return f"{who} died before replying: {in_words(self.reason)}."


class CallsItself(ProcessDied):
    """A process called itself, which would deadlock."""

    code = "calls_itself"
    definite = True
    advice = "Call the function directly, or use cast() instead."

    def what(self) -> str:
        return f"{str(self.target)!r} called itself and would deadlock."


class NotInProcess(SuperlearnerError):
    """A process operation was used outside a process, or awaited in a handler that is not async."""

    code = "not_in_process"
    advice = (
        "Inside a process, use an `async def` handler to wait; outside, use the methods of your sandbox or "
        "runtime, e.g. box.call(name, request)."
    )


@with_fields
class BadReturn(SuperlearnerError, TypeError):
    """A handler returned an invalid value; its process has exited."""

    code = "bad_return_value"
    template = "{handler} returned {value}: return {allowed}."

    #: The handler, such as ``"Counter.handle_cast"``.
    handler: str = "a handler"
    #: The repr of the returned value.
    value: str = "None"
    #: What it may return instead.
    allowed: str = "the new state"


@with_fields
class NameTaken(SuperlearnerError):
    """The name is registered to another process."""

    code = "name_taken"
    template = "The name {name!r} is already registered to {pid}."
    advice = "Choose another name, or stop its owner first."

    #: The pid of the owner.
    pid: Any = None
    #: The name.
    name: Any = None


@with_fields
class StartFailed(SuperlearnerError):
    """A process or a sandbox could not start."""

    code = "start_failed"
    advice = "Fix the cause, then start it again."
    _quoted_in_full = True

    #: The exit reason of the failed start.
    reason: Any = None
    #: The child or sandbox.
    what_failed: Any = None

    def what(self) -> str:
        who = "The start" if self.what_failed is None else f"The start of {str(self.what_failed)!r}"
        return f"{who} failed: {in_words(self.reason)}."
