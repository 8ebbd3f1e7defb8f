"""Describes a process or an entity, or lists failed calls or keys, without sending a message or waiting for a call.

This may run in a signal handler, in the middle of any other code. So it only reads, and takes no lock.
"""

import asyncio
import pickle
import traceback
from collections.abc import Container, Iterable, Iterator
from dataclasses import replace
from itertools import dropwhile, islice
from types import FrameType
from typing import Any

from superlearner._util.garbage import gc_paused
from superlearner._util.user_code import is_runtime_file, without_solution_source
from superlearner._util.value_parts import shortened
from superlearner.core.durability.entity_keys import EntityRequest, KeysRequest, MethodsRequest
from superlearner.core.durability.failed_calls import Page, PageRequest
from superlearner.core.durability.shards import entity_text
from superlearner.core.inspection import (
    Inspection,
    LastException,
    Method,
    PendingTimer,
    ProcessKind,
    RunningCall,
)
from superlearner.errors import NoProcess
from superlearner.otp.lowlevel import (
    CALL,
    CAST,
    INFO,
    Entry,
    Kernel,
    Process,
    ServerProcess,
    blocking_at,
    head,
    label,
    without_stamp,
)
from superlearner.otp.messages import safe_repr
from superlearner.sandbox.actors.actor_class import public_methods
from superlearner.sandbox.actors.entities.entity_queries import entity_of, keys_of
from superlearner.sandbox.actors.method_calls import method_frames
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.shard import Shard, class_of
from superlearner.sandbox.actors.state_losses import actor_of
from superlearner.sandbox.calls.actor_messages import PROCESS, Invoke, Read
from superlearner.sandbox.host.reports.state_tree import state_rows
from superlearner.sandbox.payloads.error_chains import MAX_CHAINED, earlier_error
from superlearner.sandbox.payloads.payload import dumps_error, loads
from superlearner.sandbox.protocol.statuses import ERROR, OK

#: Maximum number of messages, links, monitors, timers and running calls, and of the frames of a stack.
MAX_LISTED = 20
#: Maximum characters of an exception's message, and bytes of an exception that is unpickled.
_MAX_MESSAGE = 500
_MAX_ERROR = 2**18


class Inspector:
    """Inspects the processes of one kernel."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        #: The actor's methods, and the child spec that they were found under; a reload replaces that.
        self._methods: tuple[Method, ...] = ()
        self._methods_spec: object = None

    def respond(self, request: bytes, interrupted: FrameType | None = None) -> tuple[int, bytes]:
        """Return the status and the payload of a response; a signal handler passes the frame that it `interrupted`."""
        try:
            question = pickle.loads(request)
            if type(question) is PageRequest:
                return OK, pickle.dumps(self._failed_calls(question))
            if type(question) is KeysRequest:
                return OK, pickle.dumps(keys_of(self._find(PROCESS), question))
            if type(question) is EntityRequest:
                return OK, pickle.dumps(self._inspect_entity(question, interrupted))
            if type(question) is MethodsRequest:
                return OK, pickle.dumps(self._methods_of(self._find(PROCESS)))
            target, expand = question
            with gc_paused():  # the rows would trigger collections, which traverse the whole state
                return OK, pickle.dumps(self._inspect(self._find(target), expand, interrupted))
        except Exception as error:
            return ERROR, dumps_error(error)

    def _failed_calls(self, request: PageRequest) -> Page:
        actor = actor_of(self._kernel)
        return actor.outbox.failed.page(request) if isinstance(actor, ActorServer) else Page([], 0)

    def _find(self, target: Any) -> Process:
        if target is not None:
            return self._kernel.find(target)
        servers = (one for one in self._kernel.processes.values() if isinstance(one, ServerProcess))
        found = next(servers, self._kernel.root)
        if found is None:
            raise NoProcess("root")
        return found

    def _describe(self, process: Process, interrupted: FrameType | None) -> Inspection:
        """Return what every kind of process has."""
        timers = self._kernel.timers_for(process, MAX_LISTED)
        return Inspection(
            pid=str(process.pid),
            name=next(iter(process.names), str(process.pid)),
            behaviour=process.behaviour,
            kind=_kind(process),
            queued=len(process.mailbox),
            queue=tuple(map(_message, islice(process.mailbox, MAX_LISTED))),
            links=_names(process.links),
            monitors=_names(process.monitors.values()),
            monitored_by=_names(process.watchers.values()),
            timers=tuple(PendingTimer(head(message), seconds) for message, seconds in timers),
            running=tuple(islice(_running(process, interrupted), MAX_LISTED)),
        )

    def _inspect(self, process: Process, expand: Container[str], interrupted: FrameType | None) -> Inspection:
        found = self._describe(process, interrupted)
        if not isinstance(process, ServerProcess):
            return found
        actor = _actor_of(process)
        if actor is None:
            return replace(found, state=state_rows(process.state, expand))

        state = actor.format_status(process.state)
        if state is None:  # ``__init__`` has not returned
            return found
        return replace(
            found,
            state=state_rows(state, expand),
            timers=_timers(actor.timers.pending(MAX_LISTED)),
            methods=() if type(process.state) is Shard else self._methods_of(process),
            error=None if actor.last_error is None else _exception(*actor.last_error),
        )

    def _inspect_entity(self, request: EntityRequest, interrupted: FrameType | None) -> Inspection:
        """Describe an entity; the queue and the running calls are those of its shard."""
        process: Any = self._find(PROCESS)
        entity = entity_of(process, request.key)
        timers = process.server.timers
        return replace(
            self._describe(process, interrupted),
            name=entity_text((timers.shard.collection, request.key)),
            state=state_rows(entity, request.expand),
            timers=_timers(timers.pending_of(request.key, MAX_LISTED)),
            methods=self._methods_of(process),
        )

    def _methods_of(self, process: Any) -> tuple[Method, ...]:
        if self._methods_spec is not process.spec:
            self._methods = public_methods(class_of(process.state))
            self._methods_spec = process.spec
        return self._methods


def _timers(pending: Iterable[tuple[str, float]]) -> tuple[PendingTimer, ...]:
    return tuple(PendingTimer(call, due) for call, due in pending)


def _actor_of(process: Process) -> ActorServer | None:
    server = getattr(process, "server", None)
    return server if isinstance(server, ActorServer) else None


def _kind(process: Process) -> ProcessKind:
    if isinstance(process, ServerProcess):
        return "server" if _actor_of(process) is None else "actor"
    return "supervisor" if process.type == "supervisor" else "task"


def _names(others: Iterable[Any]) -> tuple[str, ...]:
    return tuple(
        label(other) if isinstance(other, Process) else str(getattr(other, "pid", "another sandbox"))
        for other in islice(others, MAX_LISTED)
    )


def _message(entry: Entry) -> str:
    kind, payload = without_stamp(entry)
    if kind == CALL:
        request = payload.request
        if type(request) is Invoke:
            return f"{shortened(request.method)}()"
        return f"read {shortened(request.attribute)}" if type(request) is Read else f"call {head(request)}"
    if kind == CAST:
        return f"cast {head(payload)}"
    return f"info {head(payload)}" if kind == INFO else "a system message"


def _exception(at: float, pickled: Any) -> LastException:
    """Describe the exception in a reply, which has its traceback as a note."""
    if len(pickled) > _MAX_ERROR:
        return LastException(at, f"An exception of {len(pickled):,} bytes, which is too large to show")
    chain = [loads(pickled, "the error")]
    while len(chain) < MAX_CHAINED and (earlier := earlier_error(chain[-1])) is not None:
        chain.append(earlier)
    lines: list[str] = []
    for one in reversed(chain):
        lines += map(str, getattr(one, "__notes__", ()))
        lines.append(shortened(f"{type(one).__name__}: {safe_repr(one, str)}".rstrip(": "), _MAX_MESSAGE))
    return LastException.of(at, lines[-1], without_solution_source("\n".join(lines)))


# -- Running calls


def _running(process: Process, interrupted: FrameType | None) -> Iterator[RunningCall]:
    """Yield what a process is running, and any other code that keeps it from running."""
    blocking = blocking_at(interrupted)
    blocking_stack = "" if blocking is None else _stack(_callers(interrupted, until=blocking.callback))
    blocking_task = None if blocking is None else asyncio.current_task(process.loop)
    calls = _calls(process)
    if blocking is not None and blocking_stack and blocking_task not in calls:
        name = process.current if blocking.process is process else None
        yield RunningCall(name or f"blocked by {blocking}", None, blocking_stack)

    actor = _actor_of(process)
    thread_stack = "" if actor is None else _stack(_callers(actor.thread.frame()))
    for task, (name, began) in calls.items():
        stack = blocking_stack if task is blocking_task else _stack(method_frames(task.get_coro()))
        if not stack:  # a plain method: the oldest has the thread, and the others wait for it
            stack = thread_stack
            thread_stack = ""
        yield RunningCall(name, process.loop.time() - began, stack)


def _calls(process: Process) -> dict[asyncio.Task[Any], tuple[str, float]]:
    """Return the name and the start time of each task of a process, oldest first."""
    actor = _actor_of(process)
    if actor is not None and (concurrent := actor.concurrent_calls()):
        return concurrent
    if process.task is None or process.type == "supervisor":
        return {}
    return {process.task: (process.current or process.behaviour, process.task_began)}


def _callers(frame: FrameType | None, until: FrameType | None = None) -> list[FrameType]:
    """Return a frame and its callers, outermost first."""
    frames = []
    while frame is not None and frame is not until:
        frames.append(frame)
        frame = frame.f_back
    return frames[::-1]


def _stack(frames: Iterable[FrameType]) -> str:
    """Format frames from the application's outermost one on; return an empty string if none is the application's."""
    own = list(dropwhile(lambda frame: is_runtime_file(frame.f_code.co_filename), frames))
    summary = traceback.StackSummary.extract((frame, frame.f_lineno) for frame in own[-MAX_LISTED:])
    return without_solution_source("".join(summary.format()))
