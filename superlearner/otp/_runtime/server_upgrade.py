"""Gives one suspended server the code of a reload: converts its state, calls `code_change`, and swaps them in."""

import asyncio
from collections.abc import Callable, Iterator
from contextvars import Context
from functools import partial
from typing import Any

from superlearner.core.durability.state_versions import StateVersion
from superlearner.core.health.class_mismatch import Outcome, describe
from superlearner.errors import ClassMismatch, ReloadFailed
from superlearner.otp._processes.attribute_check import AttributeCheck
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.code_change import after_code_change, converts
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp._processes.process import (
    CALL,
    CAST,
    INFO,
    TRACED,
    Entry,
    Sender,
    discard,
    is_async,
    without_stamp,
)
from superlearner.otp._processes.server import ServerProcess, changed_state
from superlearner.otp.application import APPLICATION_ERRORS
from superlearner.otp.genserver import GenServer
from superlearner.otp.messages import Exit, Stop, exit_reason, find_error
from superlearner.pickling.conversion.conversion import Conversion, ConversionError
from superlearner.pickling.conversion.doubtful_edits import Doubt, DoubtfulEdits
from superlearner.pickling.objects.initialisers import initialised_names

#: Stands for a message that does not fit the new classes.
_UNFIT = object()


async def convert_state(
    process: ServerProcess, spec: Any, conversion: Conversion, *, convert: bool
) -> tuple[Any, GenServer, Any, StateVersion]:
    """Return the new spec, instance, state and version of a server; with `convert`, call its `code_change`."""
    old = process.server
    try:
        if isinstance(old, ClassHost):
            converting = old.convert(spec.args[0], process.state, conversion)
            return spec, old, await await_safely(converting, process.context), process.version
        server: GenServer = spec.start()
        cls = type(server)
        if not convert or (cls is type(old) and process.version.is_current(cls.version)) or not converts(cls):
            state = _hand_over(old, server, process.state, conversion.convert)
            if process.version.ambiguous and process.version.is_current(cls.version) and not converts(cls):
                conversion.refuse([_about_ambiguous_version(cls.__name__)])
            conversion.refuse(_about_new_attributes(old, server))
            return spec, server, state, _noting_ambiguity(process.version.kept_by(cls.version), process, cls)

        state = _hand_over(old, server, process.state, partial(conversion.draft, part=process.state))
        result = process.context.run(server.code_change, process.version.current, state)
        if is_async(result):
            result = await await_safely(result, process.context)
        if not isinstance(result, Stop):
            attributes, result = conversion.convert((vars(server).copy(), result), _replacing(old, server))
            vars(server).update(attributes)
            conversion.refuse(_about_new_attributes(old, server))
    except APPLICATION_ERRORS as error:
        raise failure(process.id, error) from cause_of(error)
    try:
        state = changed_state(cls, result)
    except Exit as refusal:
        raise ReloadFailed(process.id, refusal.reason) from find_error(refusal.reason)
    return spec, server, state, _noting_ambiguity(after_code_change(process.version, cls), process, cls)


def failure(id: Any, error: BaseException) -> ReloadFailed:
    """Return the error of a reload whose conversion has raised `error`."""
    if isinstance(error, ConversionError):
        refused = ReloadFailed(id, str(error))
        refused.advice = f"{refused.advice} {error.remedy}".rstrip()
        return refused
    if not isinstance(error, DoubtfulEdits):
        return ReloadFailed(id, exit_reason(error))
    refused = ReloadFailed(id, error.risks)
    refused.advice += f" {error.advice}"
    return refused


def cause_of(error: BaseException | None) -> BaseException | None:
    """Return the application's exception behind a failed conversion, whose own errors `failure` quotes."""
    while isinstance(error, ConversionError | DoubtfulEdits):
        error = error.__cause__
    return error


def _about_ambiguous_version(name: str) -> Doubt:
    return Doubt(
        name,
        f"{name} may misread a state that code_change converted without a new version",
        "If it expects the earlier form, give it a code_change that converts the state back. Give each form its own "
        "version, so that reloads can check this.",
    )


def _about_new_attributes(old: GenServer, new: GenServer) -> Iterator[Doubt]:
    added = initialised_names(type(new), ["init"]) - initialised_names(type(old), ["init"])
    if missing := sorted(name for name in added if not hasattr(new, name)):
        name = type(new).__name__
        yield Doubt(
            name,
            f"{name}.init sets the attribute {', '.join(missing)}, which the running server lacks",
            "Give it a default in the class, or set it in code_change.",
        )


def _noting_ambiguity(new: StateVersion, process: ServerProcess, cls: type[GenServer]) -> StateVersion:
    """Return the history of a state that `cls` takes over, marked if its version may now stand for two forms."""
    old = process.version
    had_other_form = old.ambiguous or not converts(type(process.server))
    return new._replace(ambiguous=had_other_form and converts(cls) and old.is_current(cls.version))


def _hand_over(old: GenServer, new: GenServer, state: Any, convert: Callable[..., Any]) -> Any:
    """Return the converted state. `init` is not called again, so `new` also gets the attributes that it has set."""
    attributes = {name: value for name, value in vars(old).items() if name not in vars(new)}
    attributes, state = convert((attributes, state), _replacing(old, new))
    vars(new).update(attributes)
    return state


def _replacing(old: GenServer, new: GenServer) -> dict[int, Any]:
    return {id(old): new, id(new): new}


def check_messages(kernel: Kernel, servers: list[ServerProcess], conversion: Conversion) -> None:
    """Raise `ReloadFailed` if a queued or delayed message does not fit the new classes."""
    queued = [without_stamp(entry) for process in _with_plain_messages(servers) for entry in process.mailbox]
    requests = [payload.request for kind, payload in queued if kind == CALL]
    others = [payload for kind, payload in queued if kind in (CAST, INFO)]
    try:
        for message in (*kernel.delayed.values(), *requests, *others):
            conversion.convert(message)
    except APPLICATION_ERRORS as error:
        refused = failure(kernel.root and kernel.root.id, error)
        refused.advice += " A pending message has that object, so you can also reload once it is handled."
        raise refused from cause_of(error)


def convert_messages(kernel: Kernel, servers: list[ServerProcess], conversion: Conversion) -> None:
    """Convert the queued and the delayed messages, which would bring the old classes back into the states.

    One that has arrived since `check_messages` may not fit. Such a call is refused, and any other message is dropped.
    """

    def converted(message: Any, caller: Sender | None = None) -> Any:
        try:
            return conversion.convert(message)
        except APPLICATION_ERRORS as error:
            names = conversion.outdated_in(message)
            outcome: Outcome = "dropped" if caller is None else "refused"
            detail = {"class": names, "outcome": outcome}
            kernel.record("class_mismatch", reason=describe(outcome, names), detail=detail)
            conversion.warn(f"a message that arrived meanwhile was not delivered: {error}.")
            if caller is not None:
                caller.fail(ClassMismatch(kernel.sandbox, names))
            return _UNFIT

    def converted_entry(entry: Entry) -> Entry | None:
        kind, payload = entry
        if kind == TRACED:
            payload.entry = converted_entry(payload.entry)
            return None if payload.entry is None else entry
        if kind == CALL:
            if (request := converted(payload.request, payload)) is _UNFIT:
                return None
            payload.request = request
        elif kind in (CAST, INFO):
            payload = converted(payload)
        return None if payload is _UNFIT else (kind, payload)

    for timer, message in kernel.delayed.copy().items():
        kernel.delayed[timer] = converted(message)
        if kernel.delayed[timer] is _UNFIT:
            kernel.cancel_timer(timer)
    for process in _with_plain_messages(servers):
        entries = list(filter(None, map(converted_entry, process.mailbox)))
        process.mailbox.clear()
        process.mailbox.extend(entries)


def _with_plain_messages(servers: list[ServerProcess]) -> list[ServerProcess]:
    """Return the servers that are not actors, whose arguments are still pickled."""
    return [process for process in servers if not isinstance(process.server, ClassHost)]


def replace_code(
    process: ServerProcess, spec: Any, server: GenServer, state: Any, version: StateVersion
) -> Callable[[], None]:
    """Give a server its new code; return a function that restores the old code."""
    old_server = process.server
    old_version = process.version
    before = (process.spec, process.state, process.trapping, process.behaviour)

    def undo() -> None:
        process.spec, process.state, process.trapping, process.behaviour = before
        process.adopt(old_server)
        process.set_version(old_version)
        process.attribute_check = AttributeCheck(process)

    process.spec = spec
    process.state = state
    process.initial_type = type(state)
    process.adopt(server)
    process.set_version(version)
    process.trapping = process.trapping or bool(server.trap_exit)
    process.behaviour = (spec.args[0] if isinstance(server, ClassHost) else type(server)).__name__
    process.attribute_check = AttributeCheck(process)
    return undo


async def await_safely(awaitable: Any, context: Context | None = None) -> Any:
    """Await application code in the context of its process; its SystemExit must not reach the event loop."""

    async def run() -> tuple[Any, BaseException | None]:
        try:
            return await awaitable, None
        except APPLICATION_ERRORS as error:
            return None, error

    try:
        result, error = await asyncio.get_running_loop().create_task(run(), context=context)
    finally:
        discard(awaitable)  # in case it was cancelled before it started
    if error is not None:
        raise error
    return result
