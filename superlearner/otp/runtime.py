"""Runs one application in this OS process, in a dedicated thread or on the running event loop."""

import asyncio
import math
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Self

from superlearner._util.durations import Duration, call_timeout, in_seconds, optional_timeout, wait_seconds
from superlearner._util.interrupts import is_interrupt, wait_for_event
from superlearner.core.childspec import Strategy
from superlearner.core.history import Event, EventLog
from superlearner.core.info import ProcessInfo
from superlearner.errors import AlreadyStarted, CallTimeout, NoProcess, StartFailed
from superlearner.otp._processes.gateway import Gateway
from superlearner.otp._processes.info import process_info
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp._runtime import snapshot as snapshots
from superlearner.otp._runtime.async_runtime import AsyncRuntime, timed_out
from superlearner.otp._runtime.blocking import Blocking
from superlearner.otp._runtime.loop_thread import INTERRUPT_TIME, UNWIND_TIME, LoopBlocked, LoopThread
from superlearner.otp.application import as_application
from superlearner.otp.tracing import take_trace
from superlearner.pickling.conversion.doubtful_edits import accepted_names

#: Seconds that the event loop has to report a timeout itself, before it counts as blocked.
_TIMEOUT_GRACE = 0.1


def _limit(timeout: float | None, grace: float) -> float | None:
    # Thread timeouts are limited to a few centuries; above that, wait forever.
    if timeout is None or timeout > threading.TIMEOUT_MAX - grace:
        return None
    return timeout + grace


async def _as_coroutine(function: Callable[..., Any], *args: Any) -> Any:
    return function(*args)


class Runtime:
    """Runs an application: ``with Runtime(app) as rt: rt.call("counter", "increment")``.

    Entering the block raises `StartFailed` if the root supervisor cannot start. After it has exited, methods raise
    `NoProcess`; `events` and `tree` still work.

    Parameters
    ----------
    app
        A `supervisor` or `child` spec, or a `GenServer` or `Supervisor` class, which is registered under its own name.
        ``"package.module:name"`` is imported.
    asynchronous
        False: the application runs in its own thread, and any thread may call the methods. True: it runs on the running
        event loop, and the methods are awaited.
    node, sandbox, epoch, first_serial
        Used in its pids and events.
    restore
        A `snapshot` of an earlier run; each process restores its state from it at its first start.
    on_event
        Called with each `Event`, on the runtime's event loop.
    start_timeout
        Maximum seconds for the start; None: no limit.
    copy_messages
        Copy each message instead of passing it by reference.
    gateway
        Reaches the processes of other sandboxes; None: there are none.

    Notes
    -----
    A plain handler that does not return blocks all processes. On leaving the ``with`` block, such a handler gets its
    child spec's `shutdown` seconds and is then interrupted; if a waiting method is interrupted, it gets one second.
    Code that blocks in a native call cannot be interrupted: a warning in the log names it, and its thread is abandoned
    until it returns. With ``asynchronous=True`` the caller owns the event loop, and nothing is interrupted.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Reply, child
    >>> class Counter(GenServer):
    ...     def handle_call(self, amount, sender, total):
    ...         return Reply(total + amount, total + amount)
    >>> with Runtime(child(Counter, 10, name="counter")) as rt:
    ...     rt.call("counter", 5)
    15
    """

    def __init__(
        self,
        app: Any,
        *,
        asynchronous: bool = False,
        node: str = "local",
        sandbox: str = "main",
        epoch: int = 1,
        first_serial: int = 1,
        restore: Any = None,
        on_event: Callable[[Event], None] | None = None,
        start_timeout: Duration | None = None,
        copy_messages: bool = False,
        gateway: Gateway | None = None,
        _tracer: Callable[[Kernel], Any] | None = None,
        _durable: bool = False,
    ) -> None:
        self.asynchronous = asynchronous
        self._app = as_application(app)
        self._log = EventLog()
        self._options = {
            "node": node,
            "sandbox": sandbox,
            "epoch": epoch,
            "first_serial": first_serial,
            "on_event": on_event,
            "copy_messages": copy_messages,
            "gateway": gateway,
            "tracer": _tracer,
            "is_durable": _durable,
        }
        self._restore = restore
        self._start_timeout = optional_timeout(start_timeout, "start_timeout")
        self._engine: AsyncRuntime | None = None
        self._thread: LoopThread | None = None

    # -- Start and stop ---------------------------------------------------------------------------

    def start(self) -> Any:
        """Start the application; raise `StartFailed` if that fails, `AlreadyStarted` if it is running."""
        if self._engine is not None:
            thread_has_exited = self._thread is not None and self._thread.over.is_set()
            if not self._engine.ended.is_set() and not thread_has_exited:
                raise AlreadyStarted(self._engine.root.pid)
            self._options["first_serial"] = self._engine.kernel.next_serial  # pids are never reused
        return self._start_here() if self.asynchronous else self._start_thread()

    def stop(self, reason: Any = "shutdown", timeout: Duration | None = None) -> Any:
        """Stop all processes in reverse start order; kill the rest after `timeout` seconds. Idempotent."""
        timeout = optional_timeout(timeout)
        if self.asynchronous:
            return self._stop_here(reason, timeout)
        self._stop_thread(reason, timeout)
        return None

    def wait(self, timeout: Duration | None = None) -> Any:
        """Wait for the root supervisor to exit and return its reason; raises `TimeoutError` after `timeout` seconds."""
        if timeout is not None:
            timeout = in_seconds(timeout, "timeout")
        if self.asynchronous:
            return asyncio.wait_for(self._started.wait(), timeout)
        if self._thread is not None and not self._thread.wait(timeout):
            raise TimeoutError(f"The runtime is still running after {timeout:g} s.")
        return self._started.reason

    @property
    def _started(self) -> AsyncRuntime:
        if self._engine is None:
            raise NoProcess("root")
        return self._engine

    @property
    def kernel(self) -> Kernel:
        """The kernel, for callers on its event loop that must avoid a task per message, such as a sandbox's process."""
        return self._started.kernel

    def _new_engine(self) -> AsyncRuntime:
        return AsyncRuntime(self._app, self._log, self._options, self._restore, self._start_timeout)

    async def _start_here(self) -> Self:
        self._engine = self._new_engine()
        try:
            await self._engine.start()
        except BaseException:
            await self._engine.stop("kill", timeout=0)
            raise
        return self

    async def _stop_here(self, reason: Any, timeout: float | None) -> None:
        if self._engine is not None:
            await self._engine.stop(reason, timeout)

    def _start_thread(self) -> Self:
        ready = threading.Event()
        failure: list[BaseException] = []

        async def main() -> None:
            try:
                self._engine = engine = self._new_engine()
                await engine.start()
            except BaseException as error:
                failure.append(error)
                ready.set()
            else:
                ready.set()
                await engine.ended.wait()

        limit = _limit(self._start_timeout, 0)
        with self._killing_when_interrupted():
            self._thread = thread = LoopThread(main)
            thread.start()
            # `init` may take any time. But if another child fails to start, `terminate` must return in time.
            stuck = thread.unblock(ready, patience=math.inf, limit=math.inf if limit is None else limit)
            if stuck or thread.blocked(ready, UNWIND_TIME):
                self._kill()
                reason = f"{stuck} does not return" if stuck else timed_out(self._start_timeout)
                raise StartFailed(reason) from next(iter(failure), None)
            if failure:
                self._join(thread)
                raise failure[0]
        return self

    def _stop_thread(self, reason: Any, timeout: float | None, patience: float | None = None) -> None:
        limit = _limit(timeout, 0)
        thread = self._thread
        if thread is None:
            return
        with self._killing_when_interrupted():
            with suppress(NoProcess):  # already stopped
                thread.submit(lambda: self._stop_here(reason, timeout), "stop")
            if limit is not None:
                wait_for_event(thread.over, limit)
                patience = UNWIND_TIME
            self._join(thread, patience)

    def _join(self, thread: LoopThread, patience: float | None = None) -> None:
        if thread.blocked(thread.over, patience):
            self._kill()
        thread.wait()

    @contextmanager
    def _killing_when_interrupted(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            if is_interrupt(error):
                self._kill()
            raise

    def _kill(self) -> None:
        if self._thread is not None:
            self._thread.end(self._die, self._mark_all_dead)

    def _die(self) -> None:
        if self._engine is not None:
            self._engine.root.die("killed")

    def _mark_all_dead(self, blocking: Blocking) -> None:
        if self._engine is not None:
            self._engine.mark_all_dead(blocking)

    def __enter__(self) -> Self:
        if self.asynchronous:
            raise TypeError("An asynchronous runtime must be entered with `async with`.")
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *exc: object) -> None:
        error = exc[0] if exc else None
        patience = INTERRUPT_TIME if isinstance(error, BaseException) and is_interrupt(error) else None
        self._stop_thread("shutdown", timeout=None, patience=patience)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.stop()

    # -- Calls to the event loop --------------------------------------------------------------------

    def _do(
        self,
        work: Callable[[AsyncRuntime], Coroutine[Any, Any, Any]],
        what: str,
        target: Any = None,
        timeout: float | None = None,
    ) -> Any:
        limit = _limit(timeout, _TIMEOUT_GRACE)
        if self.asynchronous:
            return self._work(work)
        try:
            return self._submit(lambda: self._work(work), what, limit)
        except LoopBlocked:
            raise CallTimeout(target, timeout) from None

    def _call_now(self, work: Callable[[AsyncRuntime], Any], what: str, patience: float | None = None) -> Any:
        # Needs no task, and returns immediately: a handler that blocks right afterwards does not delay the caller.
        if self.asynchronous:
            return _as_coroutine(self._call_if_running, work)
        thread = self._running
        try:
            return thread.result(thread.call(lambda: self._call_if_running(work), what), patience)
        except LoopBlocked:
            return None  # the message arrives when the event loop continues

    def _call_if_running(self, work: Callable[[AsyncRuntime], Any]) -> Any:
        engine = self._started
        if engine.root.dead:
            raise NoProcess("root")
        return work(engine)

    async def _work(self, work: Callable[[AsyncRuntime], Awaitable[Any]]) -> Any:
        return await self._call_if_running(work)

    def _submit(
        self, work: Callable[[], Coroutine[Any, Any, Any]], what: str, limit: float | None = None
    ) -> Any:
        thread = self._running
        return thread.result(thread.submit(work, what), limit)

    @property
    def _running(self) -> LoopThread:
        if self._thread is None:
            raise NoProcess("root")
        return self._thread

    # -- Messages -----------------------------------------------------------------------------------

    def call(self, target: Any, request: Any, timeout: Duration | None = 5.0) -> Any:
        """Call a server and return its reply.

        Parameters
        ----------
        target
            A name, a pid, or ``("partition supervisor", key)``.
        request
            Any value; it is passed to `handle_call`.
        timeout
            Seconds; None: no limit. The server still handles a request whose caller has timed out.

        Raises
        ------
        NoProcess, CallTimeout, ProcessDied
            There is no such process; there was no reply in time; the server exited before it replied.

        Examples
        --------
        >>> from superlearner.otp import GenServer, Reply
        >>> class Doubler(GenServer):
        ...     def handle_call(self, number, sender, state):
        ...         return Reply(2 * number, state)
        >>> with Runtime(Doubler) as rt:
        ...     rt.call("Doubler", 21)
        42
        """
        timeout = call_timeout(timeout)
        return self._do(lambda engine: engine.call(target, request, timeout), "call", target, timeout)

    def cast(self, target: Any, message: Any) -> Any:
        """Send a message to `handle_cast`, without a reply; if there is no such process, do nothing.

        Parameters
        ----------
        target
            A name or a pid.
        message
            Any value.

        Examples
        --------
        >>> from superlearner.otp import GenServer, child
        >>> class Log(GenServer):
        ...     def handle_cast(self, line, lines):
        ...         return [*lines, line]
        >>> with Runtime(child(Log, [], name="log")) as rt:
        ...     rt.cast("log", "opened")
        ...     rt.get_state("log")
        ['opened']
        """
        return self._call_now(lambda engine: engine.kernel.cast(target, message), "cast", _TIMEOUT_GRACE)

    def send(self, target: Any, message: Any) -> Any:
        """Send a message to `handle_info`; if there is no such process, do nothing.

        Parameters
        ----------
        target
            A name or a pid.
        message
            Any value.

        Examples
        --------
        >>> from superlearner.otp import GenServer, child
        >>> class Inbox(GenServer):
        ...     def handle_info(self, message, messages):
        ...         return [*messages, message]
        >>> with Runtime(child(Inbox, [], name="inbox")) as rt:
        ...     rt.send("inbox", "hello")
        ...     rt.get_state("inbox")
        ['hello']
        """
        return self._call_now(lambda engine: engine.kernel.send(target, message), "send", _TIMEOUT_GRACE)

    def kill(self, target: Any, reason: Any = "kill") -> Any:
        """Send an exit signal, without waiting for its effect; raises `NoProcess`.

        Parameters
        ----------
        target
            A name or a pid.
        reason
            ``"kill"`` cannot be trapped; a process that traps exits receives any other reason as a message.

        Examples
        --------
        >>> from superlearner.otp import GenServer
        >>> with Runtime(GenServer) as rt:
        ...     rt.kill("GenServer")
        ...     rt.events(kind="process_exited")[0].reason
        'killed'
        """
        return self._call_now(lambda engine: engine.kill(target, reason), "kill")

    def terminate(self, target: Any, reason: Any = "kill", timeout: Duration | None = 5.0) -> Any:
        """Send an exit signal, as `kill` does; wait until the process has exited and return its exit reason.

        Raises `NoProcess`, or `NotEnded` if it is still running after `timeout` seconds, for example because it traps
        exits.
        """
        timeout = optional_timeout(timeout)
        return self._do(
            lambda engine: engine.terminate(target, reason, timeout), "terminate", target, timeout
        )

    def crash(self, target: Any, reason: Any = "crash", timeout: Duration | None = 5.0) -> Any:
        """Crash a process as if its own code had raised ``Exit(reason)``; return its exit reason once it has exited.

        As after any crash, a server's `terminate` is called, even if it traps exits, and its supervisor acts. Raises
        `NoProcess` or `NotEnded`.
        """
        timeout = optional_timeout(timeout)
        return self._do(lambda engine: engine.crash(target, reason, timeout), "crash", target, timeout)

    def whereis(self, name: Any) -> Any:
        """Return the pid of a name, or None."""
        return self._call_now(lambda engine: engine.whereis(name), "whereis")

    # -- Inspection ---------------------------------------------------------------------------------

    def suspend(self, target: Any, timeout: Duration | None = 5.0) -> Any:
        """Suspend a server until `resume`; its messages queue up in its mailbox."""
        timeout = optional_timeout(timeout)
        return self._do(lambda engine: engine.suspend(target, timeout), "suspend", target, timeout)

    def resume(self, target: Any, timeout: Duration | None = 5.0) -> Any:
        """Resume a suspended server."""
        timeout = optional_timeout(timeout)
        return self._do(lambda engine: engine.resume(target, timeout), "resume", target, timeout)

    def get_state(self, target: Any, timeout: Duration | None = 5.0) -> Any:
        """Return a server's state, read between two messages; works while the server is suspended.

        Parameters
        ----------
        target
            A name or a pid.
        timeout
            Seconds to wait for the messages that are ahead in its mailbox; None: no limit.

        Examples
        --------
        >>> from superlearner.otp import GenServer, child
        >>> with Runtime(child(GenServer, {"tea": 3}, name="stock")) as rt:
        ...     rt.get_state("stock")
        {'tea': 3}
        """
        timeout = optional_timeout(timeout)
        return self._do(lambda engine: engine.get_state(target, timeout), "get_state", target, timeout)

    def replace_state(self, target: Any, value: Any, timeout: Duration | None = 5.0) -> Any:
        """Replace a server's state between two messages; return the new state."""
        timeout = optional_timeout(timeout)
        return self._do(
            lambda engine: engine.replace_state(target, value, timeout), "replace_state", target, timeout
        )

    def trace(self, duration: Duration = 1.0, limit: int = 10_000) -> Any:
        """Record all messages for `duration` seconds, or up to `limit` events; return them as `TraceEvent` objects."""
        duration = wait_seconds(duration, "duration")
        return self._do(lambda engine: take_trace(engine.kernel, duration, limit), "trace")

    def start_trace(
        self, duration: Duration = 60.0, limit: int = 1000, only: Iterable[Any] | None = None
    ) -> Any:
        """Start recording messages; return the id of the trace, for `read_trace` and `stop_trace`.

        The trace ends after `duration` seconds (3600 at most), or when it has `limit` events (10,000 at most). `only`:
        names or pids of processes; only messages from and to them are recorded. A runtime keeps 8 traces until it
        exits; a new one evicts the oldest finished trace.
        """
        return self._call_now(lambda engine: engine.traces.start(duration, limit, only), "start_trace")

    def read_trace(self, id: str, since: int = 0) -> Any:
        """Return a `Trace` with the events after the first `since` ones; recording continues. Raises `NoTrace`."""
        return self._call_now(lambda engine: engine.traces.read(id, since), "read_trace")

    def stop_trace(self, id: str) -> Any:
        """Stop a trace and delete it; return it with all its events. Raises `NoTrace`."""
        return self._call_now(lambda engine: engine.traces.stop(id), "stop_trace")

    def reload(
        self,
        app: Any,
        timeout: Duration | None = 5.0,
        *,
        crossed: Sequence[Any] = (),
        accept_edits: Iterable[type | str] = (),
    ) -> Any:
        """Atomically replace the code of the running application with `app`, or raise `ReloadFailed`.

        Servers at the same place in the tree keep their pid and mailbox, and their `code_change` is called. New
        children start; children missing in `app` stop.

        Parameters
        ----------
        app
            The new version, in any form that `Runtime` takes.
        timeout
            Seconds that each server has to finish its current message.
        crossed
            For a rollback, the versions after the target, including the current one. Servers that those versions
            stopped get their states back. `ReloadFailed` is raised if one of them converted a state with `code_change`
            and the earlier class has no `code_change`.
        accept_edits
            The classes, or their names, whose edits are meant although they would misread or drop stored data.

        Examples
        --------
        >>> from superlearner.otp import GenServer, child
        >>> class InCents(GenServer):
        ...     def code_change(self, old_version, euros):
        ...         return 100 * euros
        >>> with Runtime(child(GenServer, 3, id="price", name="price")) as rt:
        ...     rt.reload(child(InCents, 0, id="price", name="price"))
        ...     rt.get_state("price")
        300
        """
        timeout = optional_timeout(timeout)
        accepted = accepted_names(accept_edits)
        return self._do(
            lambda engine: engine.reload(app, timeout, crossed=crossed, accepted=accepted), "reload"
        )

    def processes(self) -> Any:
        """List the live processes, as `ProcessInfo`."""
        return self._do(AsyncRuntime.processes, "processes")

    def process(self, target: Any) -> Any:
        """Return one process, as `ProcessInfo`; raises `NoProcess`."""
        return self._do(lambda engine: engine.process(target), "process")

    def tree(self) -> Any:
        """Return the supervision tree, as the root's `ProcessInfo`; works after it has exited."""
        return self._inspect(lambda: self.tree_now, "tree")

    def events(self, since: int = 0, kind: str | None = None) -> Any:
        """Return the recorded events, oldest first; works after the application has exited.

        Parameters
        ----------
        since
            Only the events after the one with this ``seq``.
        kind
            Only the events of this kind, such as ``"process_restarted"``.
        """
        return self._inspect(lambda: self._log.since(since, kind=kind), "events")

    def _inspect(self, read: Callable[[], Any], what: str) -> Any:
        """Call `read` on the event loop or, if that has stopped, in this thread."""
        if self.asynchronous:
            return _as_coroutine(read)
        try:
            return self._submit(lambda: _as_coroutine(read), what)
        except NoProcess:
            return read()

    @property
    def handled(self) -> int:
        """The number of messages handled by all processes."""
        return 0 if self._engine is None else self._engine.kernel.handled

    def snapshot(self) -> Any:
        """Return a picklable copy of all states; with ``asynchronous=True`` immediately, on the event loop.

        Raises `CheckpointFailed` while a part of the tree is shutting down: the copy would lack the processes that
        exited first. It may also raise that during an async handler of a server with a large state.
        """
        if self.asynchronous:
            return snapshots.take(self._started.kernel)
        return self._submit(lambda: _as_coroutine(lambda: snapshots.take(self.kernel)), "snapshot")

    @property
    def tree_now(self) -> ProcessInfo:
        """The supervision tree, for a caller on the same event loop."""
        return process_info(self._started.root)

    @property
    def falling(self) -> bool:
        """Whether part of the tree is shutting down, or a child's exit is unhandled, so no snapshot can be taken."""
        return self._engine is not None and snapshots.falling(self._engine.kernel)

    # -- Supervisors --------------------------------------------------------------------------------

    def _ask_supervisor(self, verb: str, *args: Any) -> Any:
        return self._do(lambda engine: engine.ask_supervisor(verb, *args), verb)

    def start_child(self, supervisor: Any, spec: Any) -> Any:
        """Add a child and start it; return its pid, or None if its `init` returned `Ignore`.

        Parameters
        ----------
        supervisor
            The name or pid of a supervisor.
        spec
            A `child` or supervisor spec, or a `GenServer` or `Supervisor` class.

        Examples
        --------
        >>> from superlearner.otp import GenServer, child, supervisor
        >>> with Runtime(supervisor([supervisor([], name="rooms", kind="dynamic")])) as rt:
        ...     pid = rt.start_child("rooms", child(GenServer, "empty"))
        ...     rt.get_state(pid)
        'empty'
        """
        return self._ask_supervisor("start_child", supervisor, spec)

    def terminate_child(self, supervisor: Any, id_or_pid: Any) -> Any:
        """Stop a child; raises `ChildNotFound`."""
        return self._ask_supervisor("terminate_child", supervisor, id_or_pid)

    def restart_child(self, supervisor: Any, id: Any) -> Any:
        """Start a terminated child; return its pid. Raises `ChildRunning`, `ChildNotFound`, `StartFailed`."""
        return self._ask_supervisor("restart_child", supervisor, id)

    def delete_child(self, supervisor: Any, id: Any) -> Any:
        """Delete a child that is not running; raises `ChildRunning` or `ChildNotFound`."""
        return self._ask_supervisor("delete_child", supervisor, id)

    def which_children(self, supervisor: Any) -> Any:
        """List the children in start order, as `ChildInfo`."""
        return self._ask_supervisor("which_children", supervisor)

    def count_children(self, supervisor: Any) -> Any:
        """Count the children, as `ChildCounts`."""
        return self._ask_supervisor("count_children", supervisor)

    def change_supervisor(
        self,
        supervisor: Any,
        strategy: Strategy | None = None,
        max_restarts: int | None = None,
        max_seconds: Duration | None = None,
    ) -> Any:
        """Change the strategy or restart intensity of a running supervisor; None leaves an option unchanged.

        The change applies from its next decision on; earlier restarts still count if they fall into the new period.
        Checkpoints contain the change, so it survives a migration and a restart of the OS process. If the supervisor is
        restarted by its parent, it reverts to the options in its spec; after a reload, to the options of the new
        version. Raises `InvalidSpec`, in which case nothing was changed.
        """
        return self._ask_supervisor("change_supervisor", supervisor, strategy, max_restarts, max_seconds)

    def pause_supervision(self, supervisor: Any) -> Any:
        """Make a supervisor ignore child exits until `resume_supervision`; it still serves requests.

        Requests such as `restart_child` are executed, and the supervisor can be stopped. The pause is not persisted:
        when the supervisor is restarted, on any node, all its children start and the pause is over.
        """
        return self._ask_supervisor("pause_supervision", supervisor)

    def resume_supervision(self, supervisor: Any) -> Any:
        """End the pause: handle the children that exited in the meantime, and return their ids in start order.

        Each restart counts towards the restart intensity at the time of the decision.
        """
        return self._ask_supervisor("resume_supervision", supervisor)
