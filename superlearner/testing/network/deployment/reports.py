"""A deployed member's report: its state and its replies to some calls, taken without any effect on the member."""

import asyncio
import pickle
import random
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from superlearner._util.cpython_compat.event_loops import set_running_loop
from superlearner.core.history import EventLog
from superlearner.otp.lowlevel import Kernel, Process, Sender, ServerProcess
from superlearner.otp.messages import one_line
from superlearner.sandbox.payloads.payload import dumps, loads
from superlearner.testing.network.simulation.isolation import Frozen, ProcessGlobals, SharingPickler
from superlearner.testing.network.simulation.member_kernel import immediate_result, reply_in
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.virtual.patches import exclusive

#: The most bytes of a reported state or reply.
MAX_REPORTED = 1_000_000
#: A pickled value, or the reason why there is none.
Reported = bytes | str


@dataclass(frozen=True)
class Report:
    """What a member has said about itself at one instant."""

    state: Reported
    #: By the ``repr`` of the request.
    replies: Mapping[str, Reported]
    #: The time of the member's latest step.
    step_at: float


class ReadableDisk(ABC):
    """Holds one pickled value."""

    @abstractmethod
    def read(self) -> bytes | None:
        """Return the pickle; None if nothing was saved yet."""

    def load(self) -> Any:
        """Return the stored value; None if nothing was saved yet."""
        data = self.read()
        return None if data is None else loads(data, "the value on the disk")

    def __repr__(self) -> str:
        return f"Disk({text_of(self.load())})"


class DiskCopy(ReadableDisk):
    """What a disk held when its member reported."""

    def __init__(self, data: bytes | None) -> None:
        self._data = data

    def read(self) -> bytes | None:
        """See `ReadableDisk`."""
        return self._data

    def save(self, value: Any) -> None:
        """Discard a write."""


class Omitted:
    """Stands for a part of a state that cannot be copied, such as a task or a lock."""


class _IdleLoop(asyncio.BaseEventLoop):
    """Accepts timers and tasks, and never runs them."""

    def __init__(self, now: float) -> None:
        super().__init__()
        self._now = now

    def time(self) -> float:
        return self._now

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Ignore the tasks that are destroyed while pending."""


class _Copier(SharingPickler):
    """Leaves out whatever leads back to the running member."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, ReadableDisk):
            return DiskCopy, (value.read(),)
        if isinstance(value, asyncio.Future | asyncio.Handle | asyncio.AbstractEventLoop | Kernel | Process):
            return Omitted, ()
        reduced = super().reducer_override(value)
        if reduced is not NotImplemented or callable(value):
            return reduced
        try:
            return value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        except Exception:  # the user's __reduce__ may raise anything
            return Omitted, ()


class Reporter:
    """Calls a member's ``handle_call`` on a copy of its data, as a process that reaches nothing."""

    def __init__(self, process: ServerProcess) -> None:
        self._process = process
        self._globals = ProcessGlobals([type(process.server)])

    def report(self, requests: Mapping[str, Any], step_at: float) -> Report:
        """Return the state after the step at a time, and the reply to each request."""
        replies = {key: _reported(partial(self._ask, request)) for key, request in requests.items()}
        return Report(_reported(lambda: _copy(self._process.state)), replies, step_at)

    def _ask(self, request: Any) -> Any:
        process = self._process
        with exclusive, self._observer() as observer:
            variables = self._globals.current()
            server, state, values = _copy((process.server, process.state, list(variables.values())))
            copies = dict(zip(variables, values, strict=True))
            sender = Sender(observer.kernel.outside, observer.loop.create_future())
            self._globals.refresh()
            self._globals.enter(copies)
            try:
                result = observer.context.run(immediate_result, server, request, sender, state)
            finally:
                self._globals.leave(copies)
            return reply_in(result, process.kernel.sandbox, request, sender)

    @contextmanager
    def _observer(self) -> Iterator[Process]:
        """Yield a process with a kernel and an event loop of its own, and undo its use of `random`."""
        own = self._process.kernel
        chance = random.getstate()
        with closing(_IdleLoop(own.loop.time())) as loop:
            kernel = Kernel(
                loop, node=own.node, sandbox=own.sandbox, epoch=own.epoch, first_serial=1, log=EventLog()
            )
            observer = Process(kernel, id="", parent=kernel.outside, path=None, behaviour="")
            observer.pid = self._process.pid
            set_running_loop(loop)
            try:
                yield observer
            finally:
                set_running_loop(own.loop)
                random.setstate(chance)


def _copy(value: Any) -> Any:
    return Frozen(value, "the state", _Copier).thaw()


def _reported(produce: Callable[[], Any]) -> Reported:
    try:
        data = dumps(produce(), "the report")
    except (Exception, SystemExit) as error:  # the user's code must not stop the member from here
        return one_line(error)
    return data if len(data) <= MAX_REPORTED else f"it has more than {MAX_REPORTED:,} bytes"
