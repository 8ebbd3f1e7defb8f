"""Runs one method of an actor's object, and turns its result or exception into a `MethodResult`."""

import asyncio
import contextvars
import functools
import inspect
import sys
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterator
from typing import Any

from superlearner.core.durability.failed_calls import Past
from superlearner.core.durability.shards import FROM
from superlearner.errors import ClassMismatch, NotSerializable
from superlearner.errors.base import note_passage
from superlearner.otp.lowlevel import explain_missing_attribute, explain_refusal
from superlearner.otp.messages import explain
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.actors.actor_class import is_private
from superlearner.sandbox.actors.child_processes import explain_child_process
from superlearner.sandbox.actors.class_mismatches import converted_arguments
from superlearner.sandbox.actors.dask_client import PICKLED_FUTURE, dask_clients
from superlearner.sandbox.actors.shard import class_of, method_of
from superlearner.sandbox.actors.timers import TimerCall, retry_timer
from superlearner.sandbox.calls.actor_messages import Delivery, MethodResult
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import dumps_error, dumps_message, loads_comparing

_GENERATORS = (types.GeneratorType, types.AsyncGeneratorType)
#: Serialises a result, given what to call it in an error.
_Encode = Callable[[Any, str], Payload]


@types.coroutine
def stepped(coroutine: Coroutine[Any, Any, Any], context: contextvars.Context) -> Generator[Any, Any, Any]:
    """Await a coroutine in another context, which is cheaper than a task for it.

    The search for background tasks stops at this generator, so it does not take a running method for one.
    """
    step: Callable[[Any], Any] = coroutine.send
    value = None
    while True:
        try:
            awaited = context.run(step, value)
        except StopIteration as stop:
            return stop.value
        try:
            value = yield awaited
            step = coroutine.send
        except BaseException as error:
            step = coroutine.throw
            value = error


def method_frames(coroutine: Any) -> Iterator[types.FrameType]:
    """Yield the frames of a suspended coroutine and of those that it awaits, also through `stepped`."""
    while True:
        if getattr(coroutine, "gi_code", None) is stepped.__code__:
            coroutine = coroutine.gi_frame.f_locals["coroutine"]
        if (frame := getattr(coroutine, "cr_frame", None)) is None:
            return
        yield frame
        coroutine = coroutine.cr_await


def is_async(state: Any, method: str) -> bool:
    """Return whether a method of the object is defined with ``async def``."""
    return inspect.iscoroutinefunction(getattr(class_of(state), method, None))


class Raised(Exception):
    """Wraps an exception raised by the actor's code.

    Futures cannot carry every exception type, and the process's own cancellation must stay distinguishable.
    """

    def __init__(self, error: BaseException) -> None:
        super().__init__(error)
        self.error = error


#: Exceptions that would terminate the caller instead of failing its call.
_ENDING = (SystemExit, KeyboardInterrupt, GeneratorExit, asyncio.CancelledError)


def for_caller(error: BaseException, cls: type) -> BaseException:
    """Return the exception to raise in the caller, given one from the code of the actor class `cls`."""
    raised = error.error if isinstance(error, Raised) else error
    if isinstance(raised, _ENDING):
        return RuntimeError(f"{cls.__name__} raised {type(raised).__name__}: {raised}".removesuffix(": "))
    explain_refusal(cls, raised, is_server=False)
    explain_missing_attribute(cls, raised)
    explain_child_process(raised)
    explain(raised)
    return raised


def failure(error: BaseException, state: Any) -> MethodResult:
    """Return the reply to a call that has raised `error`."""
    return "error", dumps_error(for_caller(error, class_of(state)))


def guarded(work: Callable[..., Any], *args: Any) -> Any:
    """Call `work`, and wrap any exception in `Raised`."""
    try:
        return work(*args)
    except BaseException as error:
        raise Raised(error) from None


def _check_public(state: Any, name: str) -> None:
    if is_private(name):
        raise AttributeError(f"{name!r} is private to {class_of(state).__name__}")


def read(state: Any, name: str) -> MethodResult:
    """Return the reply to a request for an attribute."""
    _check_public(state, name)
    try:
        value = getattr(state, name)
    except BaseException as error:
        note_passage(error, f"the property {name}")
        raise
    if is_method(state, name, value):
        return "method", b""
    return "value", dumps_message(value, "the attribute")


def is_method(state: Any, name: str, value: Any) -> bool:
    """Return whether the value of an attribute must be called in the actor: a copy would act on a copy of `state`."""
    # A partial counts as a routine.
    if inspect.isroutine(value) and not isinstance(value, functools.partial):
        return True
    if not callable(value) or inspect.isclass(value):
        return False
    if isinstance(value, functools.partial):
        bound = (getattr(value.func, "__self__", None), *value.args, *value.keywords.values())
        if any(each is state for each in bound):
            return True

    # Like a function, a method's decorator has ``__get__`` but no ``__set__``. A property has both, and a cached
    # property is hidden by the value that it has just stored in the object.
    member = inspect.getattr_static(state, name, None)
    return member is not value and inspect.ismethoddescriptor(member)


def invoke(
    admit: Callable[[list[Conflict], Any], None],
    state: Any,
    name: str,
    arguments: Payload | TimerCall | Delivery,
) -> Any:
    """Run a method and return its `MethodResult`; for an async method, a coroutine that returns it.

    `admit` gets the conflicting classes in a direct call's arguments, if there are any, and may raise `ClassMismatch`.
    """
    encode: _Encode = dumps_message
    call: Callable[..., Any] = _call
    is_stored = False
    if type(arguments) is not bytes:
        if isinstance(arguments, TimerCall):
            return _timer_result(arguments.run(state))
        if isinstance(arguments, Delivery):
            if (past := Past(*arguments.past)).is_timer:
                call = functools.partial(_call_as_timer, past)
            arguments = arguments.arguments
            encode = _discard
            is_stored = True

    (args, kwargs), conflicts = loads_comparing(arguments, "the arguments")
    if conflicts and is_stored:
        args, kwargs = converted_arguments((args, kwargs), conflicts)
        conflicts = []
    kwargs.pop(FROM, None)  # it only names the sender if the call fails
    if "distributed" in sys.modules and PICKLED_FUTURE in arguments:
        dask_clients.adopt_futures((args, kwargs))
    if not conflicts:
        return call(state, name, args, kwargs, encode)
    try:
        admit(conflicts, state)
    except ClassMismatch as error:
        return "refused", dumps_error(error)
    try:
        outcome = call(state, name, args, kwargs, encode)
    except BaseException as error:
        outcome = failure(error, state)
    if type(outcome) is tuple:
        return *outcome, conflicts
    return _with_conflicts(outcome, state, conflicts)


def _call_as_timer(past: Past, state: Any, name: str, args: Any, kwargs: Any, _encode: _Encode) -> Any:
    return _timer_result(retry_timer(past, state, name, args, kwargs))


def _timer_result(rest: Awaitable[Any] | None) -> Any:
    return ("value", b"") if rest is None else _awaited(rest, _discard, "a timer")


async def _with_conflicts(outcome: Awaitable[Any], state: Any, conflicts: list[Conflict]) -> Any:
    try:
        result = await outcome
    except Raised as error:
        result = failure(error, state)
    return *result, conflicts


def _discard(_result: Any, _what: str) -> bytes:
    return b""


def _call(state: Any, name: str, args: Any, kwargs: Any, encode: _Encode) -> Any:
    _check_public(state, name)
    try:
        value = method_of(state, name)(*args, **kwargs)
    except BaseException as raised:
        note_passage(raised, f"{name}()")
        raise
    if type(value) in _GENERATORS and not inspect.isawaitable(value):
        error = NotSerializable("the result", f"{name}() is a generator, and actors do not stream results")
        error.advice = "Return a list, or one batch per call."
        raise error
    if inspect.isawaitable(value) and not hasattr(type(value), "__dask_graph__"):  # collections are values
        return _awaited(value, encode, f"{name}()")
    return "value", encode(value, "the result")


async def _awaited(value: Awaitable[Any], encode: _Encode, method: str) -> MethodResult:
    try:
        return "value", encode(await value, "the result")
    except BaseException as error:
        note_passage(error, method)
        raise Raised(error) from None
