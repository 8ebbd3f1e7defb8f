"""What a process can do: call, send, link, monitor, spawn and more.

`call`, `receive` and the supervisor functions must be awaited. The others are plain functions that take effect
immediately; awaiting them is harmless.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from superlearner._util.durations import Duration
from superlearner.core.childspec import refuse_unknown
from superlearner.core.durability.request_ids import validate_request_id
from superlearner.core.info import ChildCounts, ChildInfo
from superlearner.errors import InvalidSpec, NoProcess, NotInProcess, Unsupported
from superlearner.otp._pid import DONE, Done, Pid, Ref, SecondsLeft, Timer
from superlearner.otp._processes.gateway import parse_address
from superlearner.otp._processes.process import Process, Sender, this_process
from superlearner.otp._processes.supervision import SupervisorRequest, send_request
from superlearner.otp.messages import Exit
from superlearner.otp.task import FunctionProcess

# -- Messages ---------------------------------------------------------------------------------------


def call(
    target: Any, request: Any, timeout: Duration | None = 5.0, *, request_id: str | None = None
) -> Coroutine[Any, Any, Any]:
    """Call a server and wait for its reply: ``await call("counter", "increment")``.

    Parameters
    ----------
    target
        A name, a pid, or ``("partition supervisor", key)``. For a process of another sandbox: ``"shop/counter"``,
        ``("shop/shards", key)``, or its pid.
    request
        Any value; it is passed to `handle_call`.
    timeout
        Seconds; None: no limit.
    request_id
        Only for other sandboxes: a unique string. The request takes effect once, however often it is sent, as with
        `superlearner.Sandbox.call`. It is retried automatically if a node or an OS process there is lost.

    Raises
    ------
    NoProcess, CallTimeout, ProcessDied
        There is no such process; there was no reply in time; the callee exited before it replied.
    NoConnection, SandboxFailed, NotSerializable
        Only for other sandboxes: the node was lost before the reply; the sandbox has failed permanently; the request
        cannot be serialised (nothing was sent). While the sandbox restarts or migrates, the call waits.
    NotDurable, RequestIdTaken
        Only for other sandboxes: the effect could not be stored; the id belongs to another request.
    NotInProcess
        The caller is a plain handler, which cannot wait: use ``async def``.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, Runtime, child, supervisor
    >>> class Prices(GenServer):
    ...     def handle_call(self, article, sender, prices):
    ...         return Reply(prices[article], prices)
    >>> class Till(GenServer):
    ...     async def handle_call(self, article, sender, total):
    ...         total += await call("prices", article, timeout=30)
    ...         return Reply(total, total)
    >>> app = supervisor([child(Prices, {"tea": 3}, name="prices"), child(Till, 0, name="till")])
    >>> with Runtime(app) as rt:
    ...     rt.call("till", "tea")
    3
    """
    process = this_process("call")
    in_plain_handler = process.task is None and (
        asyncio.current_task() is None or process.current in {"init", "terminate"}
    )
    if in_plain_handler:
        raise NotInProcess(
            f"{process.behaviour}.{process.current} is a plain function and cannot wait for a call."
        )
    process.kernel.misuse.check_name(target, logs=False)
    if request_id is not None:
        return process.kernel.call_once(
            target, request, timeout, process.pid, validate_request_id(request_id)
        )
    return process.kernel.call(target, request, timeout, process.pid)


def cast(target: Any, message: Any) -> Done:
    """Send a message to `handle_cast`, without a reply; if there is no such process, do nothing.

    Parameters
    ----------
    target
        A name or a pid, as for `call`.
    message
        Any value.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, Runtime, child, supervisor
    >>> class Log(GenServer):
    ...     def handle_cast(self, line, lines):
    ...         return [*lines, line]
    >>> class Door(GenServer):
    ...     def handle_call(self, visitor, sender, state):
    ...         cast("log", f"{visitor} came in")
    ...         return Reply("welcome", state)
    >>> with Runtime(supervisor([child(Log, [], name="log"), child(Door, name="door")])) as rt:
    ...     rt.call("door", "Ann"), rt.get_state("log")
    ('welcome', ['Ann came in'])
    """
    this_process("cast").kernel.cast(target, message)
    return DONE


def send(target: Any, message: Any) -> Done:
    """Send a message to `handle_info` or `receive`; if there is no such process, do nothing.

    Parameters
    ----------
    target
        A name or a pid, as for `call`.
    message
        Any value.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, Runtime
    >>> class Echo(GenServer):
    ...     async def handle_call(self, request, sender, state):
    ...         send(self_(), request)
    ...         return Reply(await receive(), state)
    >>> with Runtime(Echo) as rt:
    ...     rt.call("Echo", "hello")
    'hello'
    """
    this_process("send").kernel.send(target, message)
    return DONE


def reply(sender: Sender, value: Any) -> Done:
    """Reply to a call for which `handle_call` returned `NoReply`; a late reply is dropped.

    Parameters
    ----------
    sender
        The argument of that name that `handle_call` received. See `send_after` for an example.
    value
        What the caller's `call` returns.
    """
    kernel = this_process("reply").kernel
    if not isinstance(sender, Sender):
        raise InvalidSpec(
            f"reply(sender, value) needs the sender that handle_call received, not a value of type "
            f"{type(sender).__name__}; nothing was sent. To reply from handle_call itself, return Reply(value, state)."
        )
    kernel.reply(sender, value)
    return DONE


def send_after(target: Any, message: Any, seconds: Duration) -> Timer:
    """Send a message after a delay; return a timer for `cancel_timer`.

    The timer is not part of a checkpoint: set it again in `init` or `restore`.

    Parameters
    ----------
    target
        A name, which is looked up when the timer fires; or a pid, whose exit cancels the timer.
    message
        Any value; it is passed to `handle_info` or `receive`.
    seconds
        The delay.

    Examples
    --------
    >>> from superlearner.otp import GenServer, NoReply, Runtime
    >>> class Kettle(GenServer):
    ...     def handle_call(self, request, sender, state):
    ...         send_after(self_(), "boiled", 0.01)
    ...         return NoReply(sender)
    ...
    ...     def handle_info(self, message, waiting):
    ...         reply(waiting, message)
    ...         return NoReply(None)
    >>> with Runtime(Kettle) as rt:
    ...     rt.call("Kettle", "boil")
    'boiled'
    """
    return this_process("send_after").kernel.send_after(target, message, seconds)


def cancel_timer(timer: Timer) -> SecondsLeft | None:
    """Cancel a `send_after`; return the seconds left, or None if it has fired."""
    return this_process("cancel_timer").kernel.cancel_timer(timer)


async def receive(match: Any = None, timeout: Duration | None = None) -> Any:
    """Return the next message, or the next that matches; the others stay in the mailbox.

    Parameters
    ----------
    match
        A function of the message, a class or a tuple of classes, or a value to compare with.
    timeout
        Seconds after which a `Timeout` is returned; None: no limit.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, Runtime
    >>> class Picky(GenServer):
    ...     async def handle_call(self, request, sender, state):
    ...         send(self_(), "first")
    ...         send(self_(), 2)
    ...         return Reply([await receive(int), await receive()], state)
    >>> with Runtime(Picky) as rt:
    ...     rt.call("Picky", "go")
    [2, 'first']
    """
    return await this_process("receive").receive(_matcher(match), timeout)


def _matcher(match: Any) -> Callable[[Any], bool] | None:
    if match is None:
        return None
    classes = match if isinstance(match, tuple) else (match,)
    if classes and all(isinstance(one, type) for one in classes):
        return lambda message: isinstance(message, match)
    if callable(match):
        return lambda message: bool(match(message))
    return lambda message: bool(message == match)


# -- Processes --------------------------------------------------------------------------------------


def self_() -> Pid:
    """Return the pid of the calling process."""
    return this_process("self_").pid


def spawn(
    fn: Callable[..., Any],
    *args: Any,
    link: bool = False,
    monitor: bool = False,
    name: str | None = None,
    **unknown: Any,
) -> Any:
    """Run an async function as a new process; return its pid, or (pid, ref) with ``monitor=True``.

    Parameters
    ----------
    fn, args
        The function and its arguments.
    link
        Link it to the caller.
    monitor
        Send the caller a `Down` when it exits.
    name
        Register it under this name; raises `NameTaken` if the name is in use.

    Examples
    --------
    >>> from superlearner.otp import GenServer, NoReply, Runtime
    >>> async def square(sender, number):
    ...     reply(sender, number**2)
    >>> class Calculator(GenServer):
    ...     def handle_call(self, number, sender, state):
    ...         spawn(square, sender, number)  # the server is free for the next call
    ...         return NoReply(state)
    >>> with Runtime(Calculator) as rt:
    ...     rt.call("Calculator", 7)
    49
    """
    refuse_unknown("spawn", unknown, ("link", "monitor", "name"))
    parent = this_process("spawn")
    kernel = parent.kernel
    process = FunctionProcess(
        kernel, fn, args, id=getattr(fn, "__name__", "process"), parent=parent.pid, path=None
    )
    kernel.add(process, name)
    process.announced = True
    kernel.record(
        "process_started", process, detail={"spawned_by": parent.pid, "behaviour": process.behaviour}
    )
    if link:
        parent.link(process)
    ref = kernel.monitor(parent, process.pid) if monitor else None
    process.launch()
    return process.pid if ref is None else (process.pid, ref)


def link(target: Any) -> Done:
    """Link both processes: when one exits, the other gets its exit signal; ``noproc`` if there is no such process.

    Parameters
    ----------
    target
        The name or pid of a process in this sandbox.

    Examples
    --------
    >>> from superlearner.otp import ExitSignal, GenServer, Reply, Runtime
    >>> class Parent(GenServer):
    ...     trap_exit = True  # otherwise the signal would end this process too
    ...
    ...     async def handle_call(self, request, sender, state):
    ...         worker = spawn(receive)
    ...         link(worker)
    ...         exit_(worker, "out of paper")
    ...         signal = await receive(ExitSignal)
    ...         return Reply(signal.reason, state)
    >>> with Runtime(Parent) as rt:
    ...     rt.call("Parent", "go")
    'out of paper'
    """
    process = this_process("link")
    _refuse_remote(process, "link", target)
    try:
        process.link(process.kernel.find(target))
    except NoProcess:
        process.kernel.misuse.check_name(target, logs=False)
        address = parse_address(target)  # a pid may be given as a string
        if address is not None and isinstance(address.target, Pid):
            dead = address.target
        else:
            dead = Pid.of(process.pid.node, process.pid.sandbox, 0)
        _signal_self(process, dead, "noproc", by_link=True)
    return DONE


def _refuse_remote(process: Process, verb: str, target: Any) -> None:
    if process.kernel.remote_address(target) is not None:
        raise Unsupported(
            f"{verb}() cannot reach {str(target)!r} in another sandbox; nothing was done. Use monitor() to detect "
            "its exit, and send() to ask it to exit."
        )


def _signal_self(process: Process, source: Pid, reason: Any, *, by_link: bool = False) -> None:
    """Send an exit signal to the caller; if that kills its process, leave the handler immediately."""
    process.signal(source, reason, by_link=by_link)
    if process.dead:
        raise Exit(process.reason)


def unlink(target: Any) -> Done:
    """Remove the link to a process; its exit signal will no longer arrive."""
    process = this_process("unlink")
    with suppress(NoProcess):  # a dead process has no links
        process.unlink(process.kernel.find(target))
    return DONE


def monitor(target: Any) -> Ref:
    """Get a ``Down(ref, pid, reason)`` when `target` exits; immediately, with ``noproc``, if it does not exist.

    For a process of another sandbox, the reason is ``noconnection`` if its node or OS process was lost, or the sandbox
    was migrated: the process continues on another node with a new pid. If the sandbox is stopped, restarted or
    destroyed on request, the reason is ``shutdown``.

    Parameters
    ----------
    target
        A name or a pid, as for `call`. Unlike a link, a monitor never makes the caller exit.

    Returns
    -------
    Ref
        Identifies this monitor, in its `Down` and for `demonitor`.

    Examples
    --------
    >>> from superlearner.otp import Down, GenServer, Reply, Runtime
    >>> class Watcher(GenServer):
    ...     async def handle_call(self, request, sender, state):
    ...         worker = spawn(receive)
    ...         monitor(worker)
    ...         exit_(worker, "kill")
    ...         down = await receive(Down)
    ...         return Reply(down.reason, state)
    >>> with Runtime(Watcher) as rt:
    ...     rt.call("Watcher", "go")
    'killed'
    """
    process = this_process("monitor")
    process.kernel.misuse.check_name(target, logs=False)
    return process.kernel.monitor(process, target)


def demonitor(ref: Ref, *, flush: bool = False) -> Done:
    """Remove a monitor; ``flush=True`` also removes its `Down` from the mailbox."""
    process = this_process("demonitor")
    watched = process.monitors.pop(ref, None)
    if watched is not None:
        watched.unwatch(ref)
    if flush:
        process.drop_down(ref)
    return DONE


def exit_(target: Any, reason: Any = "normal") -> Done:
    """Send an exit signal: ``"kill"`` cannot be trapped, ``"normal"`` from another process is ignored."""
    process = this_process("exit_")
    _refuse_remote(process, "exit_", target)
    try:
        other = process.kernel.find(target)
    except NoProcess:
        process.kernel.misuse.check_name(target)
        return DONE
    if other is process:
        _signal_self(process, process.pid, reason)
    else:
        other.signal(process.pid, reason)
    return DONE


def trap_exit(flag: bool = True) -> Done:
    """Receive exit signals as `ExitSignal` messages from now on, instead of exiting; ``"kill"`` cannot be trapped.

    Parameters
    ----------
    flag
        False turns trapping off again.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Runtime, child
    >>> class Guard(GenServer):
    ...     def init(self):
    ...         trap_exit()
    ...         return []
    ...
    ...     def handle_info(self, signal, reasons):
    ...         return [*reasons, signal.reason]
    >>> with Runtime(child(Guard, name="guard")) as rt:
    ...     rt.kill("guard", "go home")
    ...     rt.get_state("guard")
    ['go home']
    """
    this_process("trap_exit").trapping = bool(flag)
    return DONE


# -- Names ------------------------------------------------------------------------------------------


def register(name: str, pid: Any = None) -> Done:
    """Register a name for the caller, or for the process `pid`; raises `NameTaken` if it is in use."""
    process = this_process("register")
    process.kernel.register(name, process if pid is None else process.kernel.find(pid))
    return DONE


def unregister(name: str) -> Done:
    """Unregister a name; raises `NoProcess` if it is not registered."""
    this_process("unregister").kernel.unregister(name)
    return DONE


def whereis(name: Any) -> Any:
    """Return the pid that is registered under a name, or None.

    Parameters
    ----------
    name
        A registered name. For a process in another sandbox, await the result: ``await whereis("shop/counter")``.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, Runtime, child
    >>> class Desk(GenServer):
    ...     def handle_call(self, name, sender, state):
    ...         return Reply(whereis(name) == self_(), state)
    >>> with Runtime(child(Desk, name="desk")) as rt:
    ...     rt.call("desk", "desk"), rt.call("desk", "unknown")
    (True, False)
    """
    kernel = this_process("whereis").kernel
    try:
        return kernel.find(name).pid
    except NoProcess:
        address = kernel.remote_address(name)
        if address is None or kernel.gateway is None:
            return None
        return kernel.gateway.whereis(address)


# -- Supervisors ------------------------------------------------------------------------------------


def _ask(verb: str, supervisor: Any, *args: Any) -> asyncio.Future[Any]:
    process = this_process(verb)
    return send_request(process.kernel, supervisor, SupervisorRequest(verb, args), process.pid)


def start_child(supervisor: Any, spec: Any) -> asyncio.Future[Pid | None]:
    """Add a child and start it; return its pid, or None if its `init` returned `Ignore`.

    Raises `AlreadyStarted`, `AlreadyPresent`, `MaxChildren` or `StartFailed`.
    """
    return _ask("start_child", supervisor, spec)


def terminate_child(supervisor: Any, id_or_pid: Any) -> asyncio.Future[None]:
    """Stop a child according to its ``shutdown``; raises `ChildNotFound`. A static supervisor keeps its spec."""
    return _ask("terminate_child", supervisor, id_or_pid)


def restart_child(supervisor: Any, id: Any) -> asyncio.Future[Pid | None]:
    """Start a terminated child; raises `ChildNotFound`, `ChildRunning` or `StartFailed`."""
    return _ask("restart_child", supervisor, id)


def delete_child(supervisor: Any, id: Any) -> asyncio.Future[None]:
    """Delete a child that is not running; raises `ChildNotFound` or `ChildRunning`."""
    return _ask("delete_child", supervisor, id)


def which_children(supervisor: Any) -> asyncio.Future[list[ChildInfo]]:
    """List the children, in start order."""
    return _ask("which_children", supervisor)


def count_children(supervisor: Any) -> asyncio.Future[ChildCounts]:
    """Count the children."""
    return _ask("count_children", supervisor)
