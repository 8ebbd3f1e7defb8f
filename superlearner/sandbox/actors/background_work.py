"""Finds what an actor has outside its pickled state.

That is running work (threads, tasks and timers) and passive data (log handlers, temporary directories, memory shared by
arrays, and changes to class attributes and globals). A checkpoint lists them, so that the restored actor can report
those that it has not recreated. Work that runs only library code, such as an idle pool, is ignored: libraries start it
on demand.
"""

import asyncio
import functools
import gc
import itertools
import logging
import math
import sys
import threading
import traceback
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, MutableMapping, MutableSequence, MutableSet, Sequence
from contextlib import suppress
from contextvars import Context
from types import (
    BuiltinFunctionType,
    CodeType,
    FrameType,
    FunctionType,
    MethodDescriptorType,
    MethodType,
    MethodWrapperType,
    WrapperDescriptorType,
)
from typing import Any, NamedTuple

from superlearner._util.code_parts import named_globals, unwrap_method
from superlearner._util.cpython_compat.event_loops import callback_of, ready_handles, scheduled_handles
from superlearner._util.cpython_compat.stdlib import owns_files
from superlearner._util.user_code import is_user_file
from superlearner.pickling.classes.class_state import is_received
from superlearner.pickling.conversion.running_work import awaited_frames
from superlearner.pickling.savepoints.outside_data import transient_names
from superlearner.sandbox.actors.held_actors import held_actors

_RECREATE = (
    "A restore does not run __init__: recreate them in __actor_start__, which runs after every restore."
)
_IN_ENTITY = (
    "An entity has no start hook: use sl.call_later for background work, and its methods for the rest."
)
#: The advice for passive data, by the first word of its description.
_PASSIVE = {
    "log": _RECREATE,
    "decimal": _RECREATE,
    "temporary": "A temporary directory is deleted with its OS process: keep the data on self or on shared storage.",
    "shared": "A view stays one only of a contiguous array in the state: keep that too, or store a copy().",
    "changes": "Keep such data on self, where checkpoints and reloads always keep it.",
}
#: Containers whose changes are detected by their length.
_CONTAINERS = (list, dict, set, deque, bytearray)
#: The types of ``setattr``, ``dict.pop``, ``{}.__setitem__`` and ``dict.__setitem__``.
_BUILTINS = (BuiltinFunctionType, MethodDescriptorType, MethodWrapperType, WrapperDescriptorType)
#: Maximum number of arrays on one buffer that are compared, and NumPy's maximum effort for each pair.
_MAX_VIEWS = 16
_MAX_WORK = 100


def passive(found: Iterable[str]) -> list[str]:
    """Return the descriptions of data, without those of running work."""
    return [item for item in found if item.partition(" ")[0] in _PASSIVE]


def advice_for(lost: Iterable[str], *, of_entities: bool) -> str:
    """Return the advice for the described losses."""
    advice = " ".join(dict.fromkeys(_PASSIVE.get(item.partition(" ")[0], _RECREATE) for item in lost))
    return advice.replace(_RECREATE, _IN_ENTITY) if of_entities else advice


def threads(cls: type, among: Sequence[threading.Thread] = ()) -> Iterator[str]:
    """Describe the other threads that run application code or a server, or wait on a timer; by default, of all."""
    return (description for description, _ in _threads(cls, among))


def _threads(cls: type, among: Sequence[threading.Thread] = ()) -> Iterator[tuple[str, list[FrameType]]]:
    frames = sys._current_frames()  # noqa: SLF001 - documented, despite the underscore
    del frames[threading.get_ident()]
    if held_actors.sandbox is not None:  # a host's main thread runs its loop, in a module named ``__main__``
        frames.pop(threading.main_thread().ident or 0, None)
    if not frames:  # the usual case, which each durable call checks
        return
    for thread in among or threading.enumerate():
        if thread.ident not in frames:
            continue
        stack = [frame for frame, _ in traceback.walk_stack(frames[thread.ident])]
        if isinstance(thread, threading.Timer) and not thread.finished.is_set():
            yield f"timer {getattr(thread.function, '__name__', 'thread')}", stack
        elif name := _entry_point(reversed(stack), cls):
            yield f"thread {name}", stack


def on_loop(cls: type) -> dict[Any, str]:
    """Return the tasks and timers of this event loop that run application code, each with its description."""
    found: dict[Any, str] = {}
    for task in asyncio.all_tasks():
        if name := _entry_point(awaited_frames(task.get_coro()), cls):
            found[task] = f"task {name}"
    for timer in pending_timers():
        called = function_of(timer)
        if isinstance(called, FunctionType) and _is_application(called.__code__, called.__globals__, cls):
            found[timer] = f"timer {called.__name__}"
    return found


def data_timers() -> Iterator[str]:
    """Describe the timers that can change data without application code."""
    for timer in filter(_changes_data, pending_timers()):
        yield f"timer {getattr(_callback(timer), '__name__', 'callback')}"


def _changes_data(handle: Any) -> bool:
    """Return whether a handle calls a builtin, or a container's method."""
    called = _callback(handle)
    if isinstance(called, MethodType):
        return isinstance(called.__self__, MutableMapping | MutableSequence | MutableSet)
    # Libraries implement timeouts with the methods of futures.
    return isinstance(called, _BUILTINS) and not asyncio.isfuture(getattr(called, "__self__", None))


def has_foreign_work() -> bool:
    """Return whether this event loop has any task or callback, even a library's, that is not the host's own."""
    loop: Any = asyncio.get_running_loop()
    if any(not module_of(task).startswith("superlearner.") for task in asyncio.all_tasks()):
        return True
    ready = loop.ready() if hasattr(loop, "ready") else ready_handles(loop)
    return any(_is_foreign(one) for one in (*pending_timers(), *ready) if not one.cancelled())


def _is_foreign(handle: Any) -> bool:
    if asyncio.isfuture(getattr(_callback(handle), "__self__", None)):  # the step of a task
        return False
    module = module_of(handle)
    return module in ("asyncio.locks", "asyncio.queues") or not module.startswith(
        ("superlearner.", "asyncio.")
    )


def module_of(work: Any) -> str:
    """Return the name of the module whose code a task or a handle runs."""
    if isinstance(work, asyncio.Task):
        frame = getattr(work.get_coro(), "cr_frame", None)
        return "" if frame is None else str(frame.f_globals.get("__name__"))
    return str(getattr(function_of(work), "__module__", ""))


def held_objects(cls: type) -> list[Any]:
    """Return the objects that the threads, tasks and timers of the application refer to directly."""
    frames = [frame for _, stack in _threads(cls) for frame in stack]
    held: list[Any] = [vars(one) for one in threading.enumerate() if isinstance(one, threading.Timer)]
    for work in (*on_loop(cls), *filter(_changes_data, pending_timers())):
        if isinstance(work, asyncio.Task):
            frames += awaited_frames(work.get_coro())
        else:
            held += gc.get_referents(work)
    for frame in frames:
        held += frame.f_locals.values()
        if _is_application(frame.f_code, frame.f_globals, cls):
            held += map(frame.f_globals.get, frame.f_code.co_names)
    return held


def pending_timers() -> list[Any]:
    """Return the ``call_later`` and ``call_at`` timers of this event loop."""
    loop: Any = asyncio.get_running_loop()
    timers = loop.timers() if hasattr(loop, "timers") else scheduled_handles(loop)
    return [timer for timer in timers if hasattr(timer, "when") and not timer.cancelled()]


def function_of(timer: Any) -> Any:
    """Return the function that a timer calls."""
    called = _callback(timer)
    return called.__func__ if isinstance(called, MethodType) else called


def _callback(timer: Any) -> Any:
    called = callback_of(timer) or timer.callback  # the latter on a simulated loop
    while isinstance(called, functools.partial):
        called = called.func
    return called


def attributes(actor: Any) -> Iterator[str]:
    """Describe the attributes that pickle without an error, but lose data."""
    try:
        found = object.__getattribute__(actor, "__dict__").copy()
    except AttributeError:  # it has only slots
        return
    for name, value in found.items():
        if issubclass(type(value), logging.Logger) and value.handlers:  # pickled as its name alone
            yield f"log handlers of self.{name}"
        elif issubclass(type(value), _loaded_class("tempfile", "TemporaryDirectory")) and owns_files(value):
            yield f"temporary directory self.{name}"
    ndarray = _loaded_class("numpy", "ndarray")
    yield from _shared_memory(
        {name: value for name, value in found.items() if issubclass(type(value), ndarray)}
    )


def decimal_context(context: Context) -> Iterator[str]:
    """Describe a changed precision or rounding mode of `decimal` in `context`."""
    for value in context.values():
        if issubclass(type(value), _loaded_class("decimal", "Context")):
            default = sys.modules["decimal"].DefaultContext
            if (value.prec, value.rounding) != (default.prec, default.rounding):
                yield "decimal context"


def _loaded_class(module: str, name: str) -> Any:
    """Return a class for `issubclass` without importing its module; no class matches if it is not imported."""
    return getattr(sys.modules.get(module), name, ())


def _shared_memory(arrays: dict[str, Any]) -> Iterator[str]:
    """Describe the pairs of NumPy arrays in which a write to one changes the other."""
    by_buffer: defaultdict[int, list[str]] = defaultdict(list)
    for name, array in sorted(arrays.items()):
        by_buffer[id(array if array.base is None else array.base)].append(name)
        if array.base is not None:
            by_buffer[id(array)].append(name)  # a restored array has a base, but its views refer to the array
    for names in by_buffer.values():
        for one, other in itertools.combinations(names[:_MAX_VIEWS], 2):
            a = arrays[one]
            b = arrays[other]
            with suppress(RuntimeError):  # exceeded _MAX_WORK
                writable = a.flags.writeable or b.flags.writeable
                if a is not b and writable and sys.modules["numpy"].shares_memory(a, b, _MAX_WORK):
                    yield f"shared memory between self.{one} and self.{other}"


class ClassData:
    """Detects changes to the attributes of an actor's class, and to the globals that its methods use.

    Only numbers and the lengths of built-in containers are compared. A value that a reload or a client has sent is not
    a change.
    """

    def __init__(self) -> None:
        self._initial: dict[type, dict[str, Any]] = {}

    def watch(self, cls: type) -> None:
        """Record the initial values of a class, before a checkpoint or a method changes them."""
        self._initial.setdefault(cls, {name: found.summary for name, found in _summarise(cls).items()})

    def changes(self, cls: type) -> Iterator[str]:
        """Describe the values that differ from the initial ones."""
        initial = self._initial.get(cls)
        if initial is None:
            return
        for description, found in _summarise(cls).items():
            if initial.get(description, found.summary) == found.summary:
                continue
            if is_received(found.cls, found.owner, found.name):
                initial[description] = found.summary
            else:
                yield f"changes to {description}"


class _Summary(NamedTuple):
    """A variable that the class `cls` has or uses."""

    cls: type
    #: The class, or the globals of a method.
    owner: Any
    name: str
    #: A number, or a container's length.
    summary: float | None


def _summarise(cls: type) -> dict[str, _Summary]:
    """Return the variables of a class that can be compared, by their descriptions."""
    found = {}
    for base in reversed(cls.__mro__[:-1]):
        for name, member in vars(base).copy().items():
            function = unwrap_method(member)
            if type(function) is not FunctionType:
                if not name.startswith("__"):
                    found[f"the class attribute {name}"] = _Summary(base, base, name, _summary(member))
            elif _is_application(function.__code__, function.__globals__, cls):
                for used, value in named_globals(function).items():
                    found[f"the global {used}"] = _Summary(base, function.__globals__, used, _summary(value))
    transient = transient_names(cls)
    return {
        description: one
        for description, one in found.items()
        if one.summary is not None and one.name not in transient
    }


def _summary(value: Any) -> float | None:
    if issubclass(type(value), _CONTAINERS):
        return len(value)
    return value if _is_number(value) else None


def _is_number(value: Any) -> bool:
    return type(value) is int or (type(value) is float and not math.isnan(value))


def _entry_point(frames: Iterable[FrameType], cls: type) -> str | None:
    """Return the name of the first function that belongs to the application, which may be an installed package."""
    for frame in frames:
        code = frame.f_code
        if _is_application(code, frame.f_globals, cls) or code.co_name == "serve_forever":
            return code.co_name
    return None


def _is_application(code: CodeType, scope: dict[str, Any], cls: type) -> bool:
    return scope.get("__name__") == cls.__module__ or is_user_file(code.co_filename)
