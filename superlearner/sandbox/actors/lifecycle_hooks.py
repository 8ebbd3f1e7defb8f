"""Runs an actor's hooks, and tracks the background work that ``__actor_start__`` starts.

That work is recognised by a context variable, which asyncio passes on to each task and timer.
"""

import asyncio
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable, Collection, Iterable
from concurrent.futures import Executor
from contextlib import suppress
from contextvars import Context, ContextVar, copy_context
from functools import partial
from typing import Any

from superlearner._util.cpython_compat.stdlib import thread_target
from superlearner.errors import InvalidSpec, StartFailed
from superlearner.otp.lowlevel import INFO, Process
from superlearner.otp.messages import exit_reason, one_line
from superlearner.pickling.conversion.conversion import collect_discarded
from superlearner.pickling.conversion.pinning import restorer
from superlearner.pickling.conversion.running_work import Predecessors
from superlearner.sandbox.actors import background_work, state_losses
from superlearner.sandbox.actors.method_calls import Raised, guarded, stepped
from superlearner.sandbox.calls.hook_context import START_HOOK, STOP_HOOK, in_stop_hook

logger = logging.getLogger(__name__)

#: Seconds that cancelled tasks have to finish.
_CANCEL_TIMEOUT = 2.0
#: Modules whose tasks and timers serve the host or another task, even if the hook has triggered them.
_INFRASTRUCTURE = ("superlearner.", "asyncio.futures", "asyncio.tasks", "asyncio.timeouts")
#: With any of these, a class has its own code run after a restore.
_RESTORERS = (START_HOOK, "__setstate__", "__reduce__", "__reduce_ex__")
#: Seconds that a thread of ``__init__`` has to reach its code, or to end.
_THREAD_GRACE = 0.1
_in_hook: ContextVar[bool] = ContextVar("superlearner_start_hook")


class LifecycleHooks:
    """The hooks of the objects that one process runs, in `context`; each reload starts the object again."""

    def __init__(self, process: Process, context: Context, thread: Executor) -> None:
        self._process = process
        self._thread = thread
        self._context = context
        #: Reports to the node whether the stop hook has yet to run; None while this instance does not own the sandbox.
        self.on_stop_hook: Callable[[bool], None] | None = None
        #: The background work in the restored checkpoint.
        self.expected: Collection[str] = ()
        #: Whether ``__init__`` has created the object that starts next.
        self.is_new = False
        #: The most recently started object.
        self.started: Any = None
        self._predecessors = Predecessors()
        #: The object that a reload has replaced, until its stop hook runs; and a function that undoes its conversion.
        self._replaced: tuple[Any, Callable[[], None]] | None = None
        #: The threads that the start hook has started, which may run only a library's code.
        self._threads: list[threading.Thread] = []
        #: The descriptions of the tasks and timers that it has started itself.
        self._own_work: Collection[str] = ()

    def has_threads(self) -> bool:
        """Return whether a thread of the start hook is alive, so that running the hook again would add another."""
        return any(thread.is_alive() for thread in self._threads)

    def passing_work(self, cls: type) -> set[str]:
        """Describe the tasks and timers that the start hook's own work has started, and will start again."""
        if not self._own_work:
            return set()
        running = background_work.on_loop(cls).items()
        others = {name for work, name in running if not work.get_context().get(_in_hook)}
        return {name for _, name in running}.difference(others, self._own_work)

    def schedule(self, state: Any) -> None:
        """Make `START_HOOK` the process's next message, if there is a hook to run or an old object to clean up."""
        if self.on_stop_hook is None:
            return
        if hasattr(type(state), STOP_HOOK):
            self.on_stop_hook(True)
        if self.started is not None or hasattr(type(state), START_HOOK):
            self._process.deliver((INFO, START_HOOK))
            self._process.mailbox.rotate()
        else:
            self.started = state
            self.is_new = False
            state_losses.expect_background(self._process.kernel, self.expected)

    def expect_reload(self, cls: type) -> Callable[[], None]:
        """Have the next start stop the running object first; return a function that withdraws that.

        Without a start hook, nothing would open again what the stop hook closes.
        """
        before = self._replaced
        old = type(self.started)
        if (
            before is None
            and hasattr(old, STOP_HOOK)
            and (hasattr(old, START_HOOK) or hasattr(cls, START_HOOK))
        ):
            self._replaced = self.started, restorer([self.started])
        return partial(setattr, self, "_replaced", before)

    async def _stop_replaced(self, state: Any, run: Callable[[str, Any], Awaitable[Any]]) -> None:
        if self._replaced is None:
            return
        old, undo_conversion = self._replaced
        self._replaced = None
        redo_conversion = restorer([state] if old is state else [])
        if old is state:  # converted in place, so it has lost its class, and perhaps what was not to be saved
            undo_conversion()
        in_thread = partial(self._process.loop.run_in_executor, self._thread)
        try:
            await run(STOP_HOOK, partial(stop_before_start, old, in_thread))
        except StartFailed as timeout:
            log_failed_stop(timeout)
        finally:
            redo_conversion()

    def restart(self, state: Any) -> Callable[[], None]:
        """Schedule the start of a reloaded object, which may be the same one; return a function that withdraws it."""
        before = self.started
        if before is state:
            self.started = object()
        self.schedule(state)
        return partial(setattr, self, "started", before)

    async def start(
        self, state: Any, run: Callable[[str, Any], Awaitable[Any]], threads: Callable[[type], Iterable[str]]
    ) -> None:
        """Call the start hook through `run`; after a reload, first stop the old object, and cancel its work."""
        await self._stop_replaced(state, run)  # first, as the stop hook may wait for that work
        cls = type(state)
        kernel = self._process.kernel
        reloaded = self.started is not None
        if reloaded and not hasattr(cls, START_HOOK):  # otherwise the old work would repeat the hook's
            self._predecessors.replace(self.started, state)
        self.started = state
        self.is_new = False
        expected = self.expected
        self.expected = ()
        if reloaded:
            with kernel.in_place:  # no checkpoint while that work keeps the old object alive
                for _ in range(2):  # a cancelled task may start new work as it unwinds
                    await _cancel(_started_by_hook())
                collect_discarded()
        old = background_work.on_loop(cls) if reloaded else {}
        survivors = set(threads(cls)) if reloaded else set()

        earlier = set(threading.enumerate())
        self._context.run(_in_hook.set, True)
        try:
            if hasattr(cls, START_HOOK):
                await run(START_HOOK, getattr(state, START_HOOK))
        finally:
            self._threads = [one for one in threading.enumerate() if not (one in earlier or _is_shared(one))]
            with suppress(RuntimeError):  # after a timeout, the actor's thread is still inside the context
                self._context.run(_in_hook.set, False)

        # Work that a method had started and the hook has now restarted must not run twice.
        again = {name for work, name in background_work.on_loop(cls).items() if work not in old}
        self._own_work = again
        await _cancel(work for work, name in old.items() if name in again)
        survivors.update(name for work, name in background_work.on_loop(cls).items() if work in old)
        state_losses.report_survivors(kernel, survivors)
        state_losses.expect_background(kernel, expected)


def refuse_lost_threads(cls: type, earlier: Collection[threading.Thread]) -> None:
    """Raise if ``__init__`` has left a thread of the application running, which no restore would start again."""
    started = [thread for thread in threading.enumerate() if thread not in earlier]
    if not started or any(name in vars(base) for base in cls.__mro__[:-1] for name in _RESTORERS):
        return
    for thread in started:
        with suppress(RuntimeError):  # it is still starting, or is not Python's
            thread.join(_THREAD_GRACE / len(started))
    if lost := sorted(set(background_work.threads(cls, among=started))):
        raise InvalidSpec(
            f"{cls.__name__}.__init__ leaves its {', '.join(lost)} running, which would be gone after a crash or a "
            f"migration, as a restore does not run __init__; the actor was not created. Start it in a method "
            f"{START_HOOK}(self), which runs after __init__ and after every restore."
        )


def has_both_hooks(state: Any) -> bool:
    """Return whether an object has a stop hook, and a start hook that opens again what that closes."""
    return hasattr(type(state), START_HOOK) and hasattr(type(state), STOP_HOOK)


async def stop_before_start(state: Any, in_thread: Callable[[Callable[[], Any]], Awaitable[Any]]) -> None:
    """Call the stop hook of an object that an undo or a reload replaces; its exception does not prevent that."""
    context = copy_context()  # a copy, since the actor's later code is not in that hook
    try:
        outcome = await in_thread(partial(context.run, guarded, call_stop_hook, state))
        if inspect.iscoroutine(outcome):
            await stepped(outcome, context)
    except Exception as raised:
        log_failed_stop(raised.error if isinstance(raised, Raised) else raised)


def log_failed_stop(error: BaseException) -> None:
    """Log an exception of a stop hook. It has no caller, and the events of a closing cluster can no longer be read."""
    logger.warning("%s raised %s", STOP_HOOK, one_line(exit_reason(error)))


def call_stop_hook(state: Any) -> Any:
    """Call an object's stop hook, in its context. Its earlier tasks and threads have their own."""
    in_stop_hook.set(True)
    return getattr(state, STOP_HOOK)()


def _is_shared(thread: threading.Thread) -> bool:
    """Return whether a thread serves the host, or a pool, which ends it once the pool is dropped."""
    module = str(getattr(thread_target(thread), "__module__", ""))
    return module.startswith(("superlearner.", "concurrent.futures"))


def _started_by_hook() -> list[Any]:
    return [
        work
        for work in (*background_work.pending_timers(), *asyncio.all_tasks())
        if work.get_context().get(_in_hook)
        and not background_work.module_of(work).startswith(_INFRASTRUCTURE)
    ]


async def _cancel(work: Iterable[Any]) -> None:
    """Cancel tasks and timers, and wait for the tasks."""
    tasks = []
    for one in work:
        is_running_task = one.cancel()  # a timer returns None
        if is_running_task:
            tasks.append(one)
    if tasks:
        await asyncio.wait(tasks, timeout=_CANCEL_TIMEOUT)
