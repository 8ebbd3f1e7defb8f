"""The process of a supervisor: executes the instructions of `superlearner.core.supervision.strategy`."""

import asyncio
from collections import deque
from collections.abc import Hashable
from contextlib import suppress
from dataclasses import replace
from typing import Any, ClassVar, assert_never

from superlearner._util.immutable import immutable
from superlearner._util.stored_names import stored_as
from superlearner.core.childspec import AnySpec, ChildSpec, SupervisorSpec
from superlearner.core.info import ChildCounts, ChildInfo
from superlearner.core.supervision import events
from superlearner.core.supervision.instructions import (
    Decide,
    ExitSupervisor,
    GiveUp,
    Instruction,
    RecordEvent,
    Refuse,
    Retry,
    StartChild,
    StopChild,
    StopTogether,
)
from superlearner.core.supervision.strategy import SupervisorState
from superlearner.errors import (
    AlreadyStarted,
    ChildNotFound,
    InvalidSpec,
    NameTaken,
    NoProcess,
    StartFailed,
    Unsupported,
)
from superlearner.otp._pid import Pid
from superlearner.otp._processes.excerpts import public_reason, public_repr
from superlearner.otp._processes.kernel import Kernel, label
from superlearner.otp._processes.process import CALL, CAST, INFO, SYSTEM, Process, Sender, is_async
from superlearner.otp._processes.server import ServerProcess
from superlearner.otp.application import ChildByPath
from superlearner.otp.genserver import GenServer
from superlearner.otp.messages import Exit, ExitSignal, Ignore, exit_reason, find_error, normalize_reason
from superlearner.otp.supervisor import Supervisor, child, is_behaviour, is_subclass
from superlearner.otp.task import FunctionProcess, Task

__name__ = stored_as("otp._supervision")


@immutable
class SupervisorRequest:
    """A request to a supervisor, such as ``SupervisorRequest("start_child", (spec,))``."""

    name: str
    args: tuple[Any, ...] = ()


class SupervisorProcess(Process):
    type: ClassVar[str] = "supervisor"

    def __init__(self, kernel: Kernel, spec: AnySpec, *, parent: Pid, path: tuple[Any, ...]) -> None:
        behaviour = "Supervisor" if isinstance(spec, SupervisorSpec) else spec.start.__name__
        super().__init__(kernel, id=spec.id, parent=parent, path=path, behaviour=behaviour)
        self.spec = spec
        self.trapping = True
        self.state: SupervisorState | None = None
        #: The newest process of each child, running or not.
        self.running: dict[Hashable, Process] = {}
        self._keys: dict[Pid, Hashable] = {}
        #: The event that caused the current action.
        self._cause: str | None = None

    # -- Start ------------------------------------------------------------------------------------

    async def begin(self) -> tuple[str, Any]:
        self.run_async(self._main(), self.die)
        return await self.start_outcome()

    async def _main(self) -> Any:
        spec = await self._read_spec()
        if spec is None:
            self.set_outcome(("ignore", "normal"))
            return "normal"
        self.state = SupervisorState(spec)
        self._restore_options()
        await self._handle(events.Begin())
        await self._restore_children()
        self.status = "running"
        self.set_outcome(("ok", None))
        while True:
            await self._handle_next()

    async def _read_spec(self) -> SupervisorSpec | None:
        if isinstance(self.spec, SupervisorSpec):
            return self.spec
        found = self.spec.start().init(*self.spec.args)
        if is_async(found):
            found = await found
        if isinstance(found, Ignore):
            return None
        if not isinstance(found, SupervisorSpec):
            raise InvalidSpec(
                f"{self.behaviour}.init returned {public_repr(found)}: return supervisor([...])."
            )
        name = found.name if self.spec.name is None else None
        if name is None and found.kind == "partition" and not self.names:
            name = str(self.id)
        if name is not None:
            try:
                self.kernel.register(name, self)
            except NameTaken as taken:
                raise Exit(("already_started", taken.pid)) from None
        return found

    def _restore_options(self) -> None:
        """Restore the options set by `change_supervisor` before the checkpoint."""
        saved = self.kernel.saved_options.pop(self.path or (), None)
        if saved is not None:
            # Refused if the supervisor is now of another kind: then it keeps its own options.
            self._strategy_state.handle(events.OptionsChanged(**saved))

    async def _restore_children(self) -> None:
        """Start the children that start_child had added before the checkpoint."""
        saved = self.kernel.saved_children.pop(self.path or (), None)
        if saved is None:
            return
        for key, spec in saved():
            path = (*(self.path or ()), key)
            has_state = path in self.kernel.saved_states or spec.type == "supervisor"
            try:
                await self._handle(events.StartRequested(spec, key))
            except (StartFailed, AlreadyStarted) as error:
                if self._strategy_state.spec.kind != "dynamic":
                    raise
                if has_state:
                    self.kernel.dropped_children[path] = error

    @property
    def _strategy_state(self) -> SupervisorState:
        if self.state is None:
            raise Unsupported(f"The supervisor {self.id!r} has not started yet.")
        return self.state

    # -- The loop ---------------------------------------------------------------------------------

    async def _handle_next(self) -> None:
        while not self.mailbox or (self.suspended and not self.prioritize_urgent()):
            await self._wait_for_mail(None)
        kind, payload = self.unwrap(self.mailbox.popleft())
        if kind == SYSTEM:
            self.run_system(*payload)
        elif kind == CALL:
            await self._serve(payload)
        elif kind == CAST and isinstance(payload, events.RetryDue | events.DecisionDue):
            self._cause = payload.cause or None
            await self._handle(replace(payload, at=self.loop.time()))
        elif kind == INFO and isinstance(payload, ExitSignal):
            await self._exit_signal(payload)

    async def _exit_signal(self, signal: ExitSignal) -> None:
        if signal.pid == self.parent:
            self.status = "stopping"
            await self._handle(events.StopRequested(signal.reason))
            return
        key = self._keys.get(signal.pid)
        if key is None or not self.running[key].dead:
            return  # not a child, or stopped already, or a live child that sent a signal itself
        del self._keys[signal.pid]
        process = self.running[key]
        self._cause = process.exit_as_cause
        # A list becomes text here, after which its objects could no longer be redacted.
        reason = public_reason(process.reason) if isinstance(process.reason, list) else process.reason
        exited = events.ChildExited(key, normalize_reason(reason), at=self.loop.time())
        await self._handle(exited)
        self._remove_deleted(key)

    @property
    def has_dead_child(self) -> bool:
        """Whether a child's exit has not been handled yet."""
        return any(self.running[key].dead for key in self._keys.values())

    def _remove_deleted(self, key: Hashable) -> None:
        if key not in self._strategy_state.children:
            self.running.pop(key, None)

    async def _handle(self, event: events.SupervisorEvent) -> None:
        await self._execute(self._strategy_state.handle(event))

    async def _execute(self, instructions: list[Instruction]) -> None:
        queue = deque(instructions)
        while queue:
            match queue.popleft():
                case StartChild() as start:
                    failure = await self._start(start)
                    if failure is not None:
                        queue = deque(self._strategy_state.handle(failure))
                case StopChild() as stop:
                    await self._stop(stop, retired=self._retires(queue))
                case StopTogether(children):
                    retired = self._retires(queue)
                    await asyncio.gather(*(self._stop(stop, retired=retired) for stop in children))
                case Retry(key):
                    # Queued one iteration later, so that other messages are handled first, as in OTP.
                    self.loop.call_soon(self.deliver, (CAST, events.RetryDue(key, cause=self._cause or "")))
                case Decide(key):
                    # One message per child, in order, and before later messages.
                    cause = self.running[key].exit_as_cause or ""
                    self.deliver((CAST, events.DecisionDue(key, cause=cause)))
                case Refuse(error):
                    raise error
                case RecordEvent() as record:
                    self._record(record)
                case GiveUp(reason) | ExitSupervisor(reason):
                    raise Exit(reason)
                case never:
                    assert_never(never)

    def _retires(self, remaining: deque[Instruction]) -> bool:
        """Return whether a child that is stopped before the `remaining` instructions is not meant to run again."""
        last = remaining[-1] if remaining else None
        if not isinstance(last, ExitSupervisor | GiveUp):
            return not isinstance(last, StartChild)
        if self.retired is not None:
            return self.retired
        if self.path == () or self.outcome is None:
            return True  # the whole application exits, or this supervisor never started
        auto_shutdown = isinstance(last, ExitSupervisor) and self.status != "stopping"
        return auto_shutdown and self.spec.restart != "permanent"

    def _record(self, record: RecordEvent) -> None:
        process = self.running.get(record.key)
        if record.key is None:
            self.kernel.record(record.kind, self, cause=self._cause, detail=record.detail)
            return
        detail = {"supervisor": label(self), "child": record.key, **record.detail}
        if record.kind == "supervisor_gave_up":
            self.kernel.record(record.kind, self, reason=record.reason, cause=self._cause, detail=detail)
            return
        name = label(process) if process is not None else str(record.key)
        known = self._strategy_state.children.get(record.key)
        if known is not None and known.spec.name is not None:
            name = known.spec.name
        event = self.kernel.record(
            record.kind, process, name=name, reason=record.reason, cause=self._cause, detail=detail
        )
        self._cause = str(event.seq)

    # -- One child --------------------------------------------------------------------------------

    async def _start(self, start: StartChild) -> events.ChildStartFailed | None:
        """Start a child; return the event of its failure, if it fails."""
        key = start.key
        path = (*(self.path or ()), key)
        process = new_process(self.kernel, start.spec, key, self, path)
        process.restarts = start.restart
        try:
            self.kernel.add(process, name_of(start.spec))
        except NameTaken as taken:
            process.dead = True
            return events.ChildStartFailed(key, ("already_started", taken.pid))
        self.link(process)
        self.running[key] = process
        self._keys[process.pid] = key
        outcome, reason = await process.begin()
        if outcome == "ok":
            self._announce(process, start)
            self._strategy_state.handle(events.ChildStarted(key, process.pid))
            return None
        self._keys.pop(process.pid, None)
        if outcome == "ignore":
            self._strategy_state.handle(events.ChildStarted(key, None))
            self._remove_deleted(key)
            return None
        return events.ChildStartFailed(key, reason)

    def _announce(self, process: Process, start: StartChild) -> None:
        process.announced = True
        detail = {
            "supervisor": label(self),
            "restart": start.restart,
            "type": process.type,
            "behaviour": process.behaviour,
            "budget_left": self._strategy_state.intensity.left(self.loop.time()),
        }
        event = self.kernel.record("process_started", process, cause=self._cause, detail=detail)
        if start.restart:
            self.kernel.record(
                "process_restarted", process, cause=self._cause or str(event.seq), detail=detail
            )
        if process.dead:  # it exited before this supervisor resumed
            self.kernel.record_exit(process, start.spec.name or str(process.id))

    async def _stop(self, stop: StopChild, *, retired: bool) -> None:
        process = self.running[stop.key]
        process.retire(retired)
        self._keys.pop(process.pid, None)
        process.exit_cause = self._cause
        exited = process.exited()
        if stop.spec.shutdown == "brutal_kill":
            process.signal(self.pid, "kill")
        else:
            process.signal(self.pid, "shutdown")
            if not process.dead and not isinstance(stop.spec.shutdown, str):
                timer = self.loop.call_later(stop.spec.shutdown, process.signal, self.pid, "kill")
                try:
                    await exited
                finally:
                    timer.cancel()
        await exited
        self._strategy_state.handle(events.ChildStopped(stop.key))
        self._remove_deleted(stop.key)

    # -- Requests ---------------------------------------------------------------------------------

    async def _serve(self, sender: Sender) -> None:
        self.unanswered[sender] = None
        self._cause = None
        request = sender.request
        try:
            answer = await self._handle_request(request)
        except Exit:
            raise
        except Exception as error:  # only the caller gets the error
            self.unanswered.pop(sender, None)
            sender.fail(error)
        else:
            self.kernel.reply(sender, answer)
        self.kernel.on_change()

    async def _handle_request(self, verb: Any) -> Any:
        machine = self._strategy_state
        match verb:
            case SupervisorRequest("start_child", (spec,)):
                return await self._start_child(as_child(spec))
            case SupervisorRequest("terminate_child", (target,)):
                await self._handle(events.TerminateRequested(self.key_of(target)))
            case SupervisorRequest("restart_child", (target,)):
                key = self.key_of(target)
                return await self._execute_start(machine.handle(events.RestartRequested(key)), key)
            case SupervisorRequest("delete_child", (target,)):
                await self._handle(events.DeleteRequested(self.key_of(target)))
                self._remove_deleted(self.key_of(target))
            case SupervisorRequest("change", (spec, adjusted)):
                await self._handle(events.SpecChanged(spec, adjusted))
            case SupervisorRequest("change_supervisor", (strategy, max_restarts, max_seconds)):
                await self._handle(events.OptionsChanged(strategy, max_restarts, max_seconds))
            case SupervisorRequest("pause_supervision", ()):
                await self._handle(events.Paused())
            case SupervisorRequest("resume_supervision", ()):
                instructions = machine.handle(events.Unpaused())
                await self._execute(instructions)
                return [instruction.key for instruction in instructions if isinstance(instruction, Decide)]
            case SupervisorRequest("prune", ()):
                await self._handle(events.Prune())
                for key in [key for key in self.running if key not in machine.children]:
                    del self.running[key]
            case SupervisorRequest("which_children", ()):
                return [self.child_info(key) for key in machine.children]
            case SupervisorRequest("count_children", ()):
                return self._count()
            case _:
                raise Unsupported(f"A supervisor does not support the request {verb!r}.")
        return None

    async def _start_child(self, spec: AnySpec) -> Pid | None:
        instructions = self._strategy_state.handle(events.StartRequested(spec))
        keys = [i.key for i in instructions if isinstance(i, StartChild)]
        return await self._execute_start(instructions, keys[0] if keys else None)

    async def _execute_start(self, instructions: list[Instruction], key: Hashable) -> Pid | None:
        try:
            await self._execute(instructions)
        except StartFailed as failed:
            match failed.reason:
                case ("already_started", pid):
                    raise AlreadyStarted(pid) from None
            raise failed from find_error(failed.reason)
        child = self._strategy_state.children.get(key)
        return None if child is None else child.pid

    def key_of(self, target: Any) -> Hashable:
        try:
            key = self._keys.get(target)
        except TypeError:
            raise ChildNotFound(target) from None
        if key is None and isinstance(target, str) and target not in self._strategy_state.children:
            # A child waiting for its restart has no pid, but can be found by its last one, as in OTP.
            waiting = (
                c for c in self._strategy_state.children.values() if c.status in {"restarting", "ended"}
            )
            key = next((c.key for c in waiting if c.was == target), None)
        return target if key is None else key

    def child_info(self, key: Hashable) -> ChildInfo:
        child = self._strategy_state.children[key]
        if child.status == "running":
            status = self.running[key].status
            return ChildInfo(key, None if status == "exited" else child.pid, child.spec.type, status)
        return ChildInfo(key, None, child.spec.type, "exited" if child.at_rest else child.status)

    def _count(self) -> ChildCounts:
        children = self._strategy_state.children.values()
        supervisors = sum(c.spec.type == "supervisor" for c in children)
        active = sum(c.status == "running" and not self.running[c.key].dead for c in children)
        return ChildCounts(len(children), active, supervisors, len(children) - supervisors)

    def partition_pids(self) -> list[Pid | None] | None:
        """Return the pids of a partition supervisor's children, in order; None for other kinds."""
        if self.state is None or self.state.spec.kind != "partition":
            return None
        return [c.pid if c.status == "running" else None for c in self.state.children.values()]

    def retire(self, retired: bool) -> None:
        # A killed supervisor has no chance to stop its children.
        super().retire(retired)
        for process in self.running.values():
            process.retire(retired)

    def crash(self, error: BaseException) -> None:
        self.die(exit_reason(error))


def send_request(
    kernel: Kernel, supervisor: Any, verb: SupervisorRequest, caller: Pid
) -> asyncio.Future[Any]:
    """Send a request to a supervisor; raise `Unsupported` if the target is not a supervisor."""
    with suppress(NoProcess):  # the call below raises it
        process = kernel.find(supervisor)
        if not isinstance(process, SupervisorProcess):
            raise Unsupported(
                f"{str(supervisor)!r} is a {process.behaviour}, not a supervisor: it has no children."
            )
    return kernel.post_call(supervisor, verb, caller)


def name_of(spec: AnySpec) -> str | None:
    if spec.name is None and isinstance(spec, SupervisorSpec) and spec.kind == "partition":
        return str(spec.id)
    return spec.name


def as_child(spec: Any) -> AnySpec:
    if isinstance(spec, ChildByPath):
        return spec.imported()
    if isinstance(spec, ChildSpec | SupervisorSpec):
        return spec
    if is_behaviour(spec):
        return child(spec)
    raise InvalidSpec(f"{spec!r} is not a child spec: write child(...).")


def new_process(kernel: Kernel, spec: AnySpec, id: Any, parent: Process, path: tuple[Any, ...]) -> Process:
    spec = replace(spec, id=id)
    if isinstance(spec, SupervisorSpec) or is_subclass(spec.start, Supervisor):
        return SupervisorProcess(kernel, spec, parent=parent.pid, path=path)
    if spec.start is Task:
        function, *args = spec.args
        return FunctionProcess(
            kernel, function, tuple(args), id=id, parent=parent.pid, path=path, type="task"
        )
    if is_subclass(spec.start, GenServer):
        return ServerProcess(kernel, spec, parent=parent.pid, path=path)
    return FunctionProcess(kernel, spec.start, spec.args, id=id, parent=parent.pid, path=path)
