"""The process of an actor: runs the methods of an ordinary class, one at a time; the object is its state.

``__init__``, ``__setstate__`` and plain methods share one thread, so they may block. Whatever a method raises is raised
in the caller, and the actor continues. The proxy is in `superlearner.cluster.client.actor`.
"""

from __future__ import annotations

import asyncio
import contextvars
import copy
import copyreg
import functools
import inspect
import threading
import uuid
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import field, replace
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.errors import StartFailed
from superlearner.otp import NoReply, Reply, child, supervisor
from superlearner.otp._async_runtime import timed_out
from superlearner.otp._class_host import ClassHost
from superlearner.otp._process import this_process
from superlearner.otp._server import ServerProcess
from superlearner.otp.messages import exit_reason
from superlearner.sandbox.host import background_work
from superlearner.sandbox.pickling.payload import dumps, dumps_error, loads

#: The registered name of every actor's process; the sandbox has the actor's name.
PROCESS = "actor"
#: The label of the sandboxes of actors that end with their proxy.
UNNAMED_ACTOR = "superlearner-unnamed-actor"
_PLAIN = (bool, bytes, float, int, str, type(None))


@immutable
class ActorClass:
    """The description of an actor's class, for proxies that cannot import the class."""

    name: str
    doc: str | None = None
    #: Public method -> its docstring and signature.
    methods: Mapping[str, tuple[str | None, inspect.Signature | None]] = field(default_factory=dict)
    #: Public attributes and properties of the class.
    attributes: tuple[str, ...] = ()
    #: Whether replies wait until their effect is stored, so that a call may be repeated.
    durable: bool = False
    #: Differs for each actor that was made, also under the same name; empty for those of earlier releases.
    made: str = ""

    @classmethod
    def of(cls, described: type, *, durable: bool = False, made: str = "") -> ActorClass:
        """Describe a class.

        >>> class Counter:
        ...     n = 0
        ...     def add(self, amount=1): ...
        >>> found = ActorClass.of(Counter)
        >>> found.attributes, str(found.methods["add"][1])
        (('n',), '(amount=1)')
        """
        methods, attributes = {}, []
        for name in dir(described):
            if name.startswith("_"):
                continue
            member = getattr(described, name, None)
            if callable(member):
                bound = not inspect.isfunction(inspect.getattr_static(described, name))
                methods[name] = (inspect.getdoc(member), _signature(member, bound=bound))
            else:
                attributes.append(name)
        return cls(described.__name__, inspect.getdoc(described), methods, tuple(attributes), durable, made)


def _signature(member: Callable[..., Any], *, bound: bool) -> inspect.Signature | None:
    """Return a method's signature without ``self``, and without objects that a client may not be able to import."""
    try:
        found = inspect.signature(member)
    except (TypeError, ValueError):  # written in C, or a decorator hides it
        return None
    parameters = list(found.parameters.values())[0 if bound else 1 :]
    return inspect.Signature([p.replace(default=_shown(p.default), annotation=p.empty) for p in parameters])


def _shown(default: Any) -> Any:
    return default if default is inspect.Parameter.empty or isinstance(default, _PLAIN) else ...


@immutable
class Invoke:
    """Run a public method."""

    method: str
    #: ``(args, kwargs)``, serialised: large arguments must not block the sandbox's event loop.
    arguments: bytes = field(repr=False)


@immutable
class Read:
    """Return a public attribute."""

    attribute: str


@immutable
class Describe:
    """Return the `ActorClass`."""


#: The reply to a request: a serialised ``value`` or ``error``, or ``method`` if the attribute is a method.
MethodResult = tuple[Literal["value", "error", "method"], bytes]


@immutable
class _Unmade:
    """The state before ``__init__`` has returned, or after it has raised `error`."""

    error: bytes | None = None


class ActorServer(ClassHost):
    """Runs the methods of one object, which is the process's state."""

    def __init__(self) -> None:
        #: Never set in a simulated cluster, which runs everything in one thread.
        self._has_thread = threading.Event()
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="actor", initializer=self._has_thread.set)
        self._class_data = background_work.ClassData()

    def init(self, cls: type, *_: Any) -> Any:
        """Leave ``__init__`` to `handle_continue`, so that it may take any time before the first call."""
        this_process("init").behaviour = cls.__name__
        self._class_data.watch(cls)
        return NoReply(_Unmade(), continue_="__init__")

    async def handle_continue(self, value: Any, state: Any) -> Any:
        """Run ``__init__``; if it raises or takes too long, every call gets that error."""
        cls, args, kwargs, *facts = _started_with()
        limit = _start_timeout(*facts)
        try:
            async with asyncio.timeout(limit) as waiting:
                return NoReply(await self._run("__init__", functools.partial(cls, *args, **kwargs)))
        except Exception as raised:
            error = _for_caller(raised, cls)
            reason = exit_reason(error)
            if limit is not None and waiting.expired():
                reason = timed_out(limit)
                error = StartFailed(reason, cls.__name__)
                error.advice = "If it needs more time, increase the actor's start_timeout."
            process = this_process("__init__")
            process.kernel.record("start_failed", process, reason=reason)
            return NoReply(_Unmade(dumps_error(error)))

    def format_status(self, state: Any) -> Any:
        """Show the object, once there is one."""
        return None if isinstance(state, _Unmade) else state

    async def load(self, unpickle: Callable[[], Any], state: Any) -> Any:
        """Continue with the object from a checkpoint, without calling ``__init__``."""
        saved = await self._rebuild(unpickle)
        return NoReply(state, continue_="__init__") if isinstance(saved, _Unmade) else NoReply(saved)

    def dump(self, pickle: Callable[[], Any]) -> Any:
        """Pickle the object; in the actor's idle thread only if necessary, as switching threads slows durable calls."""
        try:
            return pickle()
        except Exception as error:
            if "same thread" not in str(error):  # as sqlite3 says, if __getstate__ reads from a connection
                raise
        return self._thread.submit(pickle).result()

    async def convert(self, cls: type, state: Any) -> Any:
        """Return a copy of the object as one of the new class, as if that was restored from a checkpoint."""
        if isinstance(state, _Unmade):
            return state
        self._class_data.watch(cls)
        converted = await self._rebuild(copy.copy, _AsOther(state, cls))
        if type(converted) is not cls:  # its own __reduce__ has named a class
            converted.__class__ = cls
        return converted

    async def _rebuild(self, work: Callable[..., Any], *args: Any) -> Any:
        """Run `work`, which calls ``__setstate__``, in the actor's thread."""
        try:
            return await self._run("__setstate__", work, *args)
        except _Raised as raised:
            raise raised.error from None
        finally:
            this_process("__setstate__").current = None

    def background_work(self, state: Any) -> list[str]:
        """Describe what the object has outside its state."""
        if isinstance(state, _Unmade):
            return []
        cls = type(state)
        return sorted(
            {
                *(background_work.threads(cls) if self._has_thread.is_set() else ()),
                *background_work.tasks(cls),
                *background_work.timers(cls),
                *background_work.attributes(state),
                *self._class_data.changes(cls),
            }
        )

    async def handle_call(self, request: Any, sender: Any, state: Any) -> Any:
        """Reply with a `MethodResult`."""
        if isinstance(state, _Unmade):
            assert state.error is not None
            return Reply(("error", state.error), state)
        try:
            return Reply(await self._answer(request, state), state)
        except Exception as error:
            return Reply(("error", dumps_error(_for_caller(error, type(state)))), state)

    async def _answer(self, request: Any, state: Any) -> MethodResult:
        outcome: MethodResult
        match request:
            case Invoke(name, arguments) if inspect.iscoroutinefunction(getattr(type(state), name, None)):
                this_process(name).current = name
                with this_process(name).kernel.in_place.running():
                    outcome = await _guarded(_invoke, state, name, arguments)
            case Invoke(name, arguments):
                outcome = await self._run(name, _invoke, state, name, arguments)
            case Read(name):
                outcome = await self._run(name, _read, state, name)
            case Describe():
                described = ActorClass.of(type(state), **_facts(*_started_with()[3:]))
                outcome = "value", dumps(described, "the description")
            case _:
                raise TypeError(
                    f"An actor accepts only method calls, not {request!r}. Call it through cluster.actor(name)."
                )
        return outcome

    async def _run(self, name: str, work: Callable[..., Any], *args: Any) -> Any:
        """Run `work` in the actor's thread and return its result; a returned coroutine runs on the event loop."""
        process = this_process(name)
        process.current = name
        here = functools.partial(contextvars.copy_context().run, _guarded, work, *args)
        with process.kernel.in_place.running():
            value = await asyncio.get_running_loop().run_in_executor(self._thread, here)
            return await value if inspect.iscoroutine(value) else value


class _AsOther:
    """Copies as `state`, but as an object of another class, whose ``__setstate__`` takes the attributes."""

    def __init__(self, state: Any, cls: type) -> None:
        self._state, self._cls = state, cls

    def __reduce_ex__(self, protocol: Any) -> Any:
        make, args, *rest = self._state.__reduce_ex__(protocol)
        if make in (copyreg.__newobj__, copyreg.__newobj_ex__):  # type: ignore[attr-defined]
            args = (self._cls, *args[1:])
        return make, args, *rest


class _Raised(Exception):
    """Carries what the code of the actor's class has raised.

    A future cannot carry each exception as it is, and the cancellation of the process must not be mistaken for one.
    """

    def __init__(self, error: BaseException) -> None:
        super().__init__(error)
        self.error = error


#: Exceptions that would end the code of the caller, not just its call.
_ENDING = (SystemExit, KeyboardInterrupt, GeneratorExit, asyncio.CancelledError)


def _for_caller(error: Exception, cls: type) -> BaseException:
    """Return the exception for the caller of a method that has raised."""
    raised = error.error if isinstance(error, _Raised) else error
    if isinstance(raised, _ENDING):
        return RuntimeError(f"{cls.__name__} raised {type(raised).__name__}: {raised}".removesuffix(": "))
    return raised


def _guarded(work: Callable[..., Any], *args: Any) -> Any:
    """Run code of the actor's class; raise `_Raised` for whatever it raises."""
    try:
        return work(*args)
    except BaseException as error:
        raise _Raised(error) from None


def _started_with() -> tuple[Any, ...]:
    """Return the arguments of this process: the class, its arguments, and `_facts`."""
    process = this_process("actor")
    assert isinstance(process, ServerProcess)
    return process.spec.args


def _facts(durable: bool, made: str = "", _start_timeout: float | None = None) -> dict[str, Any]:
    """Return what `ActorClass.of` is told of one actor."""
    return {"durable": durable, "made": made}


def _start_timeout(_durable: bool, _made: str = "", start_timeout: float | None = None) -> float | None:
    """Return the seconds that ``__init__`` may take; None, without a limit, for actors of earlier releases."""
    return start_timeout


def _public(state: Any, name: str) -> Any:
    if name.startswith("_"):
        raise AttributeError(f"{name!r} is private to {type(state).__name__}")
    return getattr(state, name)


def _read(state: Any, name: str) -> MethodResult:
    value = _public(state, name)
    return ("method", b"") if inspect.isroutine(value) else ("value", dumps(value, "the attribute"))


def _invoke(state: Any, name: str, arguments: bytes) -> Any:
    """Run a method and return its `MethodResult`; for an async method, a coroutine that returns it."""
    args, kwargs = loads(arguments, "the arguments")
    value = _public(state, name)(*args, **kwargs)
    return _awaited(value) if inspect.isawaitable(value) else ("value", dumps(value, "the result"))


async def _awaited(value: Awaitable[Any]) -> MethodResult:
    try:
        return "value", dumps(await value, "the result")
    except BaseException as error:
        raise _Raised(error) from None


def actor_application(
    cls: type,
    args: tuple[Any, ...],
    kwargs: Mapping[str, Any],
    *,
    durable: bool = False,
    start_timeout: float | None = None,
) -> Any:
    """Return the application of an actor's sandbox."""
    made = uuid.uuid4().hex
    server = child(
        ActorServer, cls, args, kwargs, durable, made, start_timeout, id=cls.__name__, name=PROCESS
    )
    return supervisor([server], id="root", max_restarts=0)


def with_class(application: Any, cls: type) -> Any:
    """Return the application of an actor with a new class; None if the application runs no actor.

    >>> class Counter: ...
    >>> class Renamed: ...
    >>> new = with_class(actor_application(Counter, (41,), {}), Renamed)
    >>> new.children[0].id, new.children[0].args[:4] == (Renamed, (41,), {}, False)
    ('Counter', True)
    """
    if described_by(application) is None:
        return None
    (actor,) = application.children
    return replace(application, children=(replace(actor, args=(cls, *actor.args[1:])),))


def described_by(application: Any) -> ActorClass | None:
    """Return the description of the actor that an application runs; None if it runs none.

    >>> class Counter: ...
    >>> described_by(actor_application(Counter, (), {})).name
    'Counter'
    """
    match application:
        case SupervisorSpec(children=(ChildSpec(start=start, args=(cls, _, _, *facts)),)) if (
            start is ActorServer
        ):
            return ActorClass.of(cls, **_facts(*facts))
    return None
