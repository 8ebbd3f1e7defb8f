"""What simulated code sees of its OS process: output, pid, clocks, random numbers and classes.

While a simulation runs, the functions that expose these are replaced by stand-ins. A stand-in consults the
`Environment` of the current thread, and falls back to the original, so other threads and code outside the simulation
are unaffected. `superlearner.testing.virtual.patches` puts them in place and removes them.
"""

from __future__ import annotations

import asyncio
import bdb
import builtins
import copyreg
import math
import os
import random
import socket
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import Context, copy_context
from functools import cached_property, partial
from operator import methodcaller
from types import BuiltinFunctionType, MethodType
from typing import TYPE_CHECKING, Any, Protocol, TextIO
from weakref import WeakValueDictionary

from cloudpickle import cloudpickle

from superlearner.errors import Unsupported
from superlearner.pickling.classes import identity as class_identity
from superlearner.sandbox.actors.timers import simulated_threads
from superlearner.sandbox.host import prompts
from superlearner.testing.virtual import breakpoints, patches
from superlearner.testing.virtual.patches import Attribute, Entry, FunctionStandIn, Patch, Place, StandIn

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
        #: The standard input of this interpreter, which a host must not read.
        self.terminal = sys.stdin
        #: The threads of a host; None for other processes.
        self.threads: SimulatedThreads | None = None
        #: Whether a breakpoint in a host starts the debugger.
        self.can_debug = False
        #: Called before it opens a socket or looks up a host, and may refuse that by raising.
        self.on_socket: Callable[[], object] | None = None

    @cached_property
    def registry(self) -> class_identity.Registry:
        """Its own copies of the classes that were pickled by value."""
        return class_identity.Registry(sandbox=True, simulated=True)

    @cached_property
    def classes(self) -> WeakValueDictionary[str, type]:
        """Its own copies of the classes that cloudpickle itself has sent."""
        return WeakValueDictionary()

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
    #: Whether it is inside an `installed` block.
    installed = False


current = _Thread()


class ActorTurn:
    """The current turn of a simulated actor, in which its threads may make calls on its behalf, one at a time."""

    def __init__(self) -> None:
        #: The actor's context and environment; None after the turn.
        self._actor: tuple[Context, Environment | None] | None = (copy_context(), current.environment)
        self._lock = threading.RLock()
        #: The actor's date minus the real monotonic clock, until the turn ends. Its threads really sleep, so their
        #: date must keep running.
        self.date_offset: float | None = None

    def __call__(self, work: Callable[[], Any], late: Callable[[], Any] | None = None) -> Any:
        """Call `work` as the actor. After the turn, call `late` instead, or refuse."""
        with self._lock:
            if self._actor is not None:
                before = current.environment
                context, current.environment = self._actor
                try:
                    return context.copy().run(work)
                finally:
                    current.environment = before
        if late is not None:
            return late()
        raise Unsupported(
            "The simulation cannot set or cancel a timer in a thread that outlives its method; the timers are "
            "unchanged. Join the thread in the method, or test this on a real Cluster."
        )

    def end(self) -> None:
        """End the turn: the simulation moves on, and is not thread-safe."""
        with self._lock:
            self._actor = None
            self.date_offset = None


# -- Stand-ins

_Original = Callable[..., Any]


class _Function(FunctionStandIn):
    """Stands in for a function; in simulated code it calls ``replacement(environment, original, ...)``."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        environment = current.environment
        if isinstance(environment, SimulatedEnvironment):
            return self._replacement(environment, self.original, *args, **kwargs)
        return self.original(*args, **kwargs)


class _Method(_Function):
    """Stands in for a method of a class."""

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self, instance)


class _ThreadStarter(_Method):
    """Stands in for a method that hands work to a thread; the threads of an actor's threads are its own too."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        call = partial(super().__call__, *args, **kwargs)
        if current.environment is None and simulated_threads:
            turn = simulated_threads.get(threading.current_thread())
            if isinstance(turn, ActorTurn):
                return turn(call, late=call)
        return call()


class _Stream(StandIn):
    """Stands in for a standard stream, and forwards to the current thread's output if it has one."""

    def _target(self) -> Any:
        return self.original if current.environment is None else current.environment.output

    def __getattr__(self, name: str) -> Any:
        return getattr(self._target(), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._target(), name, value)  # IPython replaces `write` during each cell


class _Breakpoint(StandIn):
    """Stands in for ``breakpoint``, which a host may skip. A method would add a frame, where the debugger stops."""

    @property
    def __call__(self) -> Any:
        is_host = getattr(current.environment, "threads", None) is not None
        return prompts.skip_breakpoint if is_host and not _can_debug(current.environment) else self.original


def _can_debug(environment: Environment | None) -> bool:
    return (
        isinstance(environment, SimulatedEnvironment)
        and environment.can_debug
        and not breakpoints.are_skipped()
    )


class _UuidOs(StandIn):
    """Stands in for `os` within `uuid` alone: `os.urandom` and `secrets` stay unpredictable."""

    def __getattr__(self, name: str) -> Any:
        return getattr(self.original, name)

    def urandom(self, size: int) -> Any:
        environment = current.environment
        if isinstance(environment, SimulatedEnvironment):
            return environment.ids.randbytes(size)
        return self.original.urandom(size)


class _BuiltinReducer(StandIn):
    """Pickles a replaced function, as from ``from time import sleep``; pickle would not find it under its name."""

    def __call__(self, function: Any) -> Any:
        replacement = stand_in(function)
        return self.original(function) if replacement is function else replacement.__reduce__()


def _function(owner: Any, name: str, simulate: Callable[..., Any]) -> Patch:
    kind = _Method if isinstance(owner, type) else _Function
    return Patch(Attribute(owner, name), partial(kind, simulate))


def _draw(place: Place, name: str) -> Patch:
    """Return the patch that makes a function of `random` use the environment's generator."""

    def simulate(
        environment: SimulatedEnvironment, _original: _Original, /, *args: Any, **kwargs: Any
    ) -> Any:
        return getattr(environment.numbers, name)(*args, **kwargs)

    return Patch(place, partial(_Function, simulate))


# -- What the stand-ins do in simulated code


def _clock_ids(*kinds: str) -> frozenset[int]:
    """Return this platform's clocks of some kinds, with variants such as ``CLOCK_MONOTONIC_RAW``."""
    prefixes = tuple(f"CLOCK_{kind}" for kind in kinds)
    return frozenset(id for name, id in vars(time).items() if name.startswith(prefixes))


#: The clocks of `time.clock_gettime` that are simulated. The others measure CPU time.
_WALL_CLOCKS = _clock_ids("REALTIME", "TAI")
_MONOTONIC_CLOCKS = _clock_ids("MONOTONIC", "BOOTTIME", "UPTIME", "HIGHRES")


def _sleep(environment: SimulatedEnvironment, _original: _Original, seconds: float) -> None:
    if not seconds >= 0:
        raise ValueError("sleep length must be non-negative")
    if seconds == math.inf:
        raise OverflowError("sleep length is too large")
    environment.clock.block(float(0.0 + seconds))  # the addition refuses a Decimal, as `time.sleep` does


def _clock_time(environment: SimulatedEnvironment, original: _Original, clock: int) -> Any:
    if clock in _WALL_CLOCKS:
        return environment.began + environment.clock.read()
    return environment.clock.read() if clock in _MONOTONIC_CLOCKS else original(clock)


def _clock_time_ns(environment: SimulatedEnvironment, original: _Original, clock: int) -> Any:
    if clock in _WALL_CLOCKS or clock in _MONOTONIC_CLOCKS:
        return int(_clock_time(environment, original, clock) * 1e9)
    return original(clock)


def _use_network(environment: SimulatedEnvironment, original: _Original, /, *args: Any, **kwargs: Any) -> Any:
    if environment.on_socket is not None:
        environment.on_socket()
    return original(*args, **kwargs)


def _seed(
    environment: SimulatedEnvironment, seed: _Original, generator: Any, a: Any = None, version: int = 2
) -> None:
    if a is None:
        a = environment.seeds.getrandbits(128)
    seed(generator, a, version)


def _own_class(environment: SimulatedEnvironment, original: _Original, id: str | None, cls: type) -> Any:
    """Give each host its own copy of a class; cloudpickle would return the sender's, which it finds by the id."""
    if environment.pid is None or id is None:
        return original(id, cls)
    cls = environment.classes.setdefault(id, cls)
    with cloudpickle._DYNAMIC_CLASS_TRACKER_LOCK:  # noqa: SLF001
        cloudpickle._DYNAMIC_CLASS_TRACKER_BY_CLASS[cls] = id  # noqa: SLF001
    return cls


def _class_id(environment: SimulatedEnvironment, original: _Original, cls: type) -> Any:
    """Return the id of a class. It outlives the simulation, so it must not come from the seeded `uuid`."""
    current.environment = None
    try:
        id = original(cls)
    finally:
        current.environment = environment
    environment.classes.setdefault(id, cls)
    return id


def _registry(environment: SimulatedEnvironment, original: _Original) -> Any:
    return original() if environment.pid is None else environment.registry


def _start_thread(environment: SimulatedEnvironment, start: _Original, thread: threading.Thread) -> None:
    if environment.threads is not None:
        environment.threads.start(thread)
    start(thread)


def _submit_job(
    environment: SimulatedEnvironment,
    submit: _Original,
    pool: ThreadPoolExecutor,
    /,
    *args: Any,
    **kwargs: Any,
) -> Any:
    if environment.threads is not None:
        environment.threads.submitting(pool)
    job = submit(pool, *args, **kwargs)
    if environment.threads is not None:
        environment.threads.submitted(job)
    return job


def _wait_on(
    environment: SimulatedEnvironment, wait: _Original, condition: Any, timeout: float | None = None
) -> Any:
    if environment.threads is not None and timeout != 0:
        environment.threads.wait()
    return wait(condition, timeout)


def _new_loop(environment: SimulatedEnvironment, original: _Original) -> Any:
    return original() if environment.threads is None else environment.threads.new_event_loop()


def _input(environment: SimulatedEnvironment, original: _Original, prompt: object = "") -> Any:
    if environment.threads is None:  # not a host
        return original(prompt)
    environment.output.write(str(prompt))
    if sys.stdin is not environment.terminal and (line := sys.stdin.readline()):  # the application's own
        return line.removesuffix("\n")
    return prompts.refuse_input(prompt)


def _debug(environment: SimulatedEnvironment, dispatch: _Original, /, *args: Any) -> Any:
    """Give a debugger the real terminal. The code that it steps through runs between these calls, in simulation."""
    if not _can_debug(environment):
        return dispatch(*args)
    current.environment = None
    try:
        return dispatch(*args)
    finally:
        current.environment = environment


# -- The patches

#: The other functions of `random` are methods of its hidden generator, and draw through these.
_DRAWS = ("random", "getrandbits", "gauss", "seed", "getstate", "setstate")
_generator: random.Random = random.randint.__self__  # type: ignore[attr-defined]
_FUNCTIONS = [
    Patch(Attribute(threading.Thread, "start"), partial(_ThreadStarter, _start_thread)),
    Patch(Attribute(ThreadPoolExecutor, "submit"), partial(_ThreadStarter, _submit_job)),
    _function(threading.Condition, "wait", _wait_on),
    _function(asyncio, "new_event_loop", _new_loop),
    _function(asyncio.events, "new_event_loop", _new_loop),
    _function(os, "getpid", lambda environment, original: environment.pid or original()),
    _function(cloudpickle, "_lookup_class_or_track", _own_class),
    _function(cloudpickle, "_get_or_create_tracker_id", _class_id),
    _function(class_identity, "registry", _registry),
    _function(time, "sleep", _sleep),
    _function(time, "time", lambda environment, _: environment.began + environment.clock.read()),
    _function(
        time, "time_ns", lambda environment, _: int((environment.began + environment.clock.read()) * 1e9)
    ),
    _function(time, "monotonic", lambda environment, _: environment.clock.read()),
    _function(time, "monotonic_ns", lambda environment, _: int(environment.clock.read() * 1e9)),
    _function(time, "perf_counter", lambda environment, _: environment.clock.read()),
    _function(time, "perf_counter_ns", lambda environment, _: int(environment.clock.read() * 1e9)),
    _function(time, "clock_gettime", _clock_time),
    _function(time, "clock_gettime_ns", _clock_time_ns),
    _function(socket.socket, "__init__", _use_network),
    *(_function(socket, name, _use_network) for name in ("getaddrinfo", "gethostbyname", "gethostbyname_ex")),
    _function(random.Random, "seed", _seed),
    *(_draw(Attribute(random, name), name) for name in _DRAWS),
]
_PATCHES = [
    *_FUNCTIONS,
    *(_draw(Entry(vars(_generator), name, getattr(_generator, name)), name) for name in _DRAWS),
    Patch(Attribute(sys, "stdout"), _Stream),
    Patch(Attribute(sys, "stderr"), _Stream),
    _function(builtins, "input", _input),
    Patch(Attribute(builtins, "breakpoint"), _Breakpoint),
    _function(bdb.Bdb, "trace_dispatch", _debug),
    Patch(Attribute(uuid, "os"), _UuidOs),
    Patch(Entry(copyreg.dispatch_table, BuiltinFunctionType, methodcaller("__reduce__")), _BuiltinReducer),
]
#: The stand-ins of the functions as they were at import, before any later wrapper.
_FIRST_STAND_INS = [patch.stand_in for patch in _FUNCTIONS]
#: The outermost `installed` block of each thread that has one.
_blocks: set[object] = set()
patches_lock = threading.RLock()


@contextmanager
def installed() -> Iterator[None]:
    """Keep the stand-ins in place during the block; they act while ``current.environment`` is set."""
    if current.installed:
        yield
        return
    block = object()
    try:
        with patches_lock:
            _blocks.add(block)
            patches.apply(_PATCHES)
        current.installed = True
        yield
    finally:
        current.installed = False
        with patches_lock:
            _blocks.discard(block)
            if not _blocks:
                patches.restore(_PATCHES)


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


def stand_in(value: Any) -> Any:
    """Return the stand-in of a function that was imported by name, such as ``monotonic``; other values unchanged."""
    if callable(value):
        for one in (*_FIRST_STAND_INS, *(patch.stand_in for patch in _FUNCTIONS)):
            if one.original is value:
                return one
    return value
