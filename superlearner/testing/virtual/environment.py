"""What simulated code sees of its OS process: output, pid, clocks, random numbers and classes.

While a simulation runs, the functions that expose these are replaced by stand-ins. A stand-in consults the
`Environment` of the current thread, and falls back to the original, so other threads and code outside the simulation
are unaffected.
"""

from __future__ import annotations

import asyncio
import copyreg
import os
import pkgutil
import random
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cached_property
from types import BuiltinFunctionType, MethodType
from typing import TYPE_CHECKING, Any, Protocol, TextIO
from weakref import WeakValueDictionary

from cloudpickle import cloudpickle

from superlearner.otp.lowlevel import class_identity

if TYPE_CHECKING:
    from superlearner.testing.virtual.threads import SimulatedThreads


class VirtualClock(Protocol):
    """The clock behind the `time` module."""

    def read(self) -> float:
        """Return the virtual seconds since the simulation began."""

    def block(self, seconds: float) -> None:
        """Block for `seconds` of virtual time."""


class Environment:
    """An environment that only redirects output."""

    def __init__(self, output: TextIO) -> None:
        self.output = output


class SimulatedEnvironment(Environment):
    """The environment of a simulated process.

    `began` is the Unix time at which `clock` showed 0, and `seed` seeds `random` and `uuid.uuid4`. Without a `pid`, it
    represents this interpreter, and shares its pid and its classes.
    """

    def __init__(
        self, output: TextIO, clock: VirtualClock, began: float, seed: str, pid: int | None = None
    ) -> None:
        super().__init__(output)
        self.clock = clock
        self.began = began
        self.pid = pid
        self._seed = seed
        #: The threads of a host; None for other processes.
        self.threads: SimulatedThreads | None = None
        #: Its own copies of the classes that were pickled by value; and of those that cloudpickle itself has sent.
        self.registry = class_identity.Registry(sandbox=True, simulated=True)
        self.classes: WeakValueDictionary[str, type] = WeakValueDictionary()

    @cached_property
    def numbers(self) -> random.Random:
        """The generator behind the functions of `random`."""
        return random.Random(f"{self._seed} numbers")

    @cached_property
    def seeds(self) -> random.Random:
        """Seeds each ``random.Random()``."""
        return random.Random(f"{self._seed} seeds")

    @cached_property
    def ids(self) -> random.Random:
        """The generator behind `uuid.uuid4`; as in reality, ``random.seed`` does not affect it."""
        return random.Random(f"{self._seed} ids")


class _Thread(threading.local):
    environment: Environment | None = None
    #: The nesting depth of `installed` blocks.
    depth = 0


current = _Thread()


def _simulated() -> SimulatedEnvironment | None:
    environment = current.environment
    return environment if isinstance(environment, SimulatedEnvironment) else None


# -- Stand-ins


class _Function:
    """Stands in for a function of a module; in simulated code it calls `simulate` with the environment first."""

    def __init__(self, module: Any, name: str, simulate: Callable[..., Any]) -> None:
        self._simulate = simulate
        self.__name__ = self.__qualname__ = name
        self.module = module
        self.original = getattr(module, name)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        environment = current.environment
        if isinstance(environment, SimulatedEnvironment):
            return self._simulate(environment, *args, **kwargs)
        return self.original(*args, **kwargs)

    def __reduce__(self) -> tuple[Any, ...]:
        return pkgutil.resolve_name, (f"{self.module.__name__}:{self.__name__}",)


class _Method(_Function):
    """Stands in for a method of a class."""

    def __get__(self, instance: Any, owner: type) -> Any:
        return self if instance is None else MethodType(self, instance)


class _Stream:
    """Stands in for a standard stream, and forwards to the current thread's output if it has one."""

    original: TextIO

    def __init__(self, original: TextIO) -> None:
        vars(self)["original"] = original

    def _target(self) -> TextIO:
        return self.original if current.environment is None else current.environment.output

    def __getattr__(self, name: str) -> Any:
        return getattr(self._target(), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._target(), name, value)  # IPython replaces `write` during each cell


class _UuidOs:
    """Stands in for `os` within `uuid` alone: `os.urandom` and `secrets` stay unpredictable."""

    def __getattr__(self, name: str) -> Any:
        return getattr(os, name)

    def urandom(self, size: int) -> bytes:
        environment = _simulated()
        return os.urandom(size) if environment is None else environment.ids.randbytes(size)


def _sleep(environment: SimulatedEnvironment, seconds: float) -> None:
    if not seconds >= 0:
        raise ValueError("sleep length must be non-negative")
    environment.clock.block(seconds)


def _seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
    if a is None and (environment := _simulated()) is not None:
        a = environment.seeds.getrandbits(128)
    _random_seed(generator, a, version)


def _draw(name: str) -> _Function:
    return _Function(random, name, lambda own, *args, **kwargs: getattr(own.numbers, name)(*args, **kwargs))


def _own_class(environment: SimulatedEnvironment, id: str | None, cls: type) -> Any:
    """Give each host its own copy of a class; cloudpickle would return the sender's, which it finds by the id."""
    if environment.pid is None or id is None:
        return _find_class.original(id, cls)
    cls = environment.classes.setdefault(id, cls)
    with cloudpickle._DYNAMIC_CLASS_TRACKER_LOCK:  # noqa: SLF001
        cloudpickle._DYNAMIC_CLASS_TRACKER_BY_CLASS[cls] = id  # noqa: SLF001
    return cls


def _class_id(environment: SimulatedEnvironment, cls: type) -> Any:
    """Return the id of a class. It outlives the simulation, so it must not come from the seeded `uuid`."""
    current.environment = None
    try:
        id = _name_class.original(cls)
    finally:
        current.environment = environment
    environment.classes.setdefault(id, cls)
    return id


def _start_thread(own: SimulatedEnvironment, thread: threading.Thread) -> None:
    if own.threads is not None:
        own.threads.start(thread)
    _start.original(thread)


def _submit_job(own: SimulatedEnvironment, /, *args: Any, **kwargs: Any) -> Any:
    job = _submit.original(*args, **kwargs)
    if own.threads is not None:
        own.threads.submitted(job)
    return job


def _wait_on(own: SimulatedEnvironment, condition: Any, timeout: float | None = None) -> Any:
    if own.threads is not None and timeout != 0:
        own.threads.wait()
    return _wait.original(condition, timeout)


def _new_loop(own: SimulatedEnvironment) -> Any:
    return _new_loops[0].original() if own.threads is None else own.threads.new_event_loop()


def _reduce_builtin(function: Any) -> Any:
    """Pickle a replaced function, as from ``from time import sleep``; pickle would not find it under its name."""
    return next((one for one in _FUNCTIONS if one.original is function), function).__reduce__()


_random_seed = random.Random.seed
_find_class = _Function(cloudpickle, "_lookup_class_or_track", _own_class)
_name_class = _Function(cloudpickle, "_get_or_create_tracker_id", _class_id)
_registry: _Function = _Function(
    class_identity, "registry", lambda own: _registry.original() if own.pid is None else own.registry
)
_getpid: _Function = _Function(os, "getpid", lambda own: own.pid or _getpid.original())
_DRAWS = [_draw(name) for name in ("random", "getrandbits", "gauss", "seed", "getstate", "setstate")]
_start: _Function = _Method(threading.Thread, "start", _start_thread)
_submit: _Function = _Method(ThreadPoolExecutor, "submit", _submit_job)
_wait: _Function = _Method(threading.Condition, "wait", _wait_on)
_new_loops: list[_Function] = [
    _Function(module, "new_event_loop", _new_loop) for module in (asyncio, asyncio.events)
]
_FUNCTIONS = [
    *(_start, _submit, _wait, *_new_loops),
    _getpid,
    _find_class,
    _name_class,
    _registry,
    _Function(time, "sleep", _sleep),
    _Function(time, "time", lambda own: own.began + own.clock.read()),
    _Function(time, "time_ns", lambda own: int((own.began + own.clock.read()) * 1e9)),
    *(_Function(time, name, lambda own: own.clock.read()) for name in ("monotonic", "perf_counter")),
    *(
        _Function(time, name, lambda own: int(own.clock.read() * 1e9))
        for name in ("monotonic_ns", "perf_counter_ns")
    ),
    *_DRAWS,
]
#: The other functions of `random` are methods of this generator, and draw through the replaced ones.
_shared_generator: dict[str, Any] = random.randint.__self__.__dict__  # type: ignore[attr-defined]
#: Kept after use, because `print` holds no reference to the stream that it writes to.
_streams: dict[str, _Stream] = {}
_lock = threading.RLock()
#: One item for each thread with an open `installed` block.
_users: list[None] = []


@contextmanager
def installed() -> Iterator[None]:
    """Keep the stand-ins in place during the block; they act while ``current.environment`` is set."""
    if not current.depth:
        _install()
    current.depth += 1
    try:
        yield
    finally:
        current.depth -= 1
        if not current.depth:
            _uninstall()


@contextmanager
def entered(environment: Environment) -> Iterator[None]:
    """Run the block in an environment."""
    before = current.environment
    with installed():
        current.environment = environment
        try:
            yield
        finally:
            current.environment = before


@contextmanager
def redirected(output: TextIO) -> Iterator[None]:
    """Send what this thread prints in the block to `output`; simulated code keeps its clock."""
    environment = current.environment or Environment(output)
    before = environment.output
    environment.output = output
    try:
        with entered(environment):
            yield
    finally:
        environment.output = before


def _install() -> None:
    with _lock:
        _users.append(None)
        for name in ("stdout", "stderr"):
            stream = getattr(sys, name)
            if stream is not None and not isinstance(stream, _Stream):
                if name not in _streams or _streams[name].original is not stream:
                    _streams[name] = _Stream(stream)
                setattr(sys, name, _streams[name])
        if len(_users) > 1:
            return
        for function in _FUNCTIONS:
            # Another library may have replaced it since the last time.
            if (found := getattr(function.module, function.__name__)) is not function:
                function.original = found
            setattr(function.module, function.__name__, function)
        _shared_generator.update({draw.__name__: draw for draw in _DRAWS})
        random.Random.seed = _seed  # type: ignore[method-assign, assignment]
        vars(uuid)["os"] = _UuidOs()
        copyreg.dispatch_table[BuiltinFunctionType] = _reduce_builtin


def _uninstall() -> None:
    with _lock:
        _users.pop()
        if _users:
            return
        for name in ("stdout", "stderr"):
            if isinstance(stream := getattr(sys, name), _Stream):
                setattr(sys, name, stream.original)
        for function in _FUNCTIONS:
            if getattr(function.module, function.__name__) is function:
                setattr(function.module, function.__name__, function.original)
        for draw in _DRAWS:
            del _shared_generator[draw.__name__]
        random.Random.seed = _random_seed  # type: ignore[method-assign]
        vars(uuid)["os"] = os
        del copyreg.dispatch_table[BuiltinFunctionType]


def stand_in(value: Any) -> Any:
    """Return the stand-in of a function that was imported by name, such as ``monotonic``; other values unchanged."""
    return next((one for one in _FUNCTIONS if one.original is value), value)
