"""The asyncio part of `Runtime`: starts and stops the root supervisor, and executes requests from outside."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any

from superlearner.core.childspec import SupervisorSpec
from superlearner.core.history import EventLog
from superlearner.core.info import ProcessInfo
from superlearner.errors import NoProcess, NotEnded, StartFailed, Unsupported
from superlearner.otp._processes.info import process_info
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp._processes.process import SYSTEM, Process
from superlearner.otp._processes.server import ServerProcess
from superlearner.otp._processes.supervision import SupervisorProcess, SupervisorRequest, send_request
from superlearner.otp._runtime import snapshot as snapshots
from superlearner.otp._runtime.blocking import Blocking, Interrupted
from superlearner.otp._runtime.reload import reload
from superlearner.otp._runtime.traces import Traces
from superlearner.otp.application import as_application
from superlearner.otp.messages import Exit, find_error
from superlearner.otp.task import FunctionProcess


class AsyncRuntime:
    """One application on one event loop. All methods must be called on that loop."""

    def __init__(
        self,
        app: SupervisorSpec,
        log: EventLog,
        options: dict[str, Any],
        restore: Any,
        start_timeout: float | None,
    ) -> None:
        self.kernel = Kernel(asyncio.get_running_loop(), log=log, **options)
        self.app = app
        self.start_timeout = start_timeout
        snapshots.prepare(self.kernel, restore)
        self.root = SupervisorProcess(self.kernel, app, parent=self.kernel.outside, path=())
        self.ended: asyncio.Event = asyncio.Event()
        self.reason: Any = None
        self._end: asyncio.Task[None] | None = None
        #: Only one reload at a time: another could resume the servers that this one has suspended.
        self._reloading = asyncio.Lock()
        self.traces = Traces(self.kernel)

    async def start(self) -> None:
        kernel = self.kernel
        root = self.root
        kernel.add(root, self.app.name or "root")
        exited = root.exited()
        exited.add_done_callback(self._root_ended)
        timer = None
        if self.start_timeout is not None:
            timer = kernel.loop.call_later(self.start_timeout, root.die, timed_out(self.start_timeout))
        outcome, reason = await root.begin()
        if timer is not None:
            timer.cancel()
        if outcome != "ok":
            await self.ended.wait()
            raise StartFailed(reason) from find_error(reason)
        root.announced = True
        kernel.record(
            "process_started", root, detail={"type": "supervisor", "behaviour": root.behaviour, "restart": 0}
        )

    def _root_ended(self, exited: asyncio.Future[Any]) -> None:
        self.reason = exited.result()
        self._end = self.kernel.loop.create_task(self._finish())

    async def _finish(self) -> None:
        self.traces.close()
        await self.kernel.finish()
        self.ended.set()

    async def stop(self, reason: Any = "shutdown", timeout: float | None = None) -> Any:
        """Stop all processes in reverse start order; kill the rest after `timeout` seconds."""
        root = self.root
        root.signal(self.kernel.outside, reason, by_link=True)
        # Not `asyncio.timeout`: before Python 3.11.3 it raises `CancelledError` in a task that was cancelled earlier.
        timer = None if timeout is None else self.kernel.loop.call_later(timeout, root.die, "killed")
        try:
            await self.ended.wait()
        finally:
            if timer is not None:
                timer.cancel()
        return self.reason

    def mark_all_dead(self, blocking: Blocking) -> None:
        """Mark all processes as dead, from another thread, because `blocking` blocks the event loop."""
        blocked = Exit(Interrupted(), blocking.stack)
        for process in list(self.kernel.processes.values()):
            process.dead = True
            process.status = "exited"
            process.reason = blocked if process is blocking.process else "killed"
            process.links = {}
            self.kernel.remove(process)
        self.reason = "killed"

    async def wait(self) -> Any:
        await self.ended.wait()
        return self.reason

    # -- Requests from outside ----------------------------------------------------------------------

    async def call(self, target: Any, request: Any, timeout: float | None) -> Any:
        return await self.kernel.call(target, request, timeout, self.kernel.outside)

    def kill(self, target: Any, reason: Any = "kill") -> None:
        self.kernel.find(target).signal(self.kernel.outside, reason)

    async def terminate(self, target: Any, reason: Any, timeout: float | None) -> Any:
        process = self.kernel.find(target)
        exited = process.exited()
        process.signal(self.kernel.outside, reason)
        return await _ended(exited, target, reason, timeout)

    async def crash(self, target: Any, reason: Any, timeout: float | None) -> Any:
        process = self.kernel.find(target)
        exited = process.exited()
        if isinstance(process, FunctionProcess):
            process.crash(Exit(reason))
        else:
            process.deliver((SYSTEM, (partial(_abandon, reason), self.kernel.loop.create_future())))
        return await _ended(exited, target, reason, timeout)

    def whereis(self, name: Any) -> Any:
        try:
            return self.kernel.find(name).pid
        except NoProcess:
            return None

    async def suspend(self, target: Any, timeout: float | None = 5.0) -> None:
        await self.kernel.system(target, _suspend, timeout)

    async def resume(self, target: Any, timeout: float | None = 5.0) -> None:
        await self.kernel.system(target, _resume, timeout)

    async def get_state(self, target: Any, timeout: float | None = 5.0) -> Any:
        return await self.kernel.system(target, lambda process: process.state, timeout)

    async def replace_state(self, target: Any, value: Any, timeout: float | None = 5.0) -> Any:
        def replace(process: Process) -> Any:
            if not isinstance(process, ServerProcess):
                raise Unsupported(
                    f"The state of {process.behaviour} cannot be replaced; nothing was changed."
                )
            process.state = value
            process.initial_type = type(value)
            return value

        return await self.kernel.system(target, replace, timeout)

    async def processes(self) -> list[ProcessInfo]:
        return [process_info(process) for process in self.kernel.processes.values()]

    async def process(self, target: Any) -> ProcessInfo:
        return process_info(self.kernel.find(target))

    async def reload(
        self, app: Any, timeout: float | None, *, crossed: Sequence[Any] = (), accepted: Sequence[str] = ()
    ) -> None:
        async with self._reloading:
            await reload(self.root, as_application(app), timeout, crossed=crossed, accepted=accepted)

    async def ask_supervisor(self, verb: str, supervisor: Any, *args: Any) -> Any:
        return await send_request(self.kernel, supervisor, SupervisorRequest(verb, args), self.kernel.outside)


def timed_out(seconds: float | None) -> str:
    return f"start timed out after {seconds:g} s"


def _abandon(reason: Any, process: Process) -> None:
    raise Exit(reason)


async def _ended(exited: asyncio.Future[Any], target: Any, reason: Any, timeout: float | None) -> Any:
    try:
        async with asyncio.timeout(timeout):
            return await exited
    except TimeoutError:
        raise NotEnded(target, timeout, reason) from None


def _suspend(process: Process) -> None:
    process.suspended = True
    process.kernel.on_change()


def _resume(process: Process) -> None:
    process.suspended = False
    process.kernel.on_change()
