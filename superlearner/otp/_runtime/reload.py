"""Hot reload: replaces the code of a running application, atomically.

First, every server with new code is suspended between two messages, and its `code_change` is called. Then the code is
replaced, and new children start. Children that were dropped are stopped only after all this has worked. After any
failure the old code, states and specs are restored. The states of stopped children are kept for a rollback.
"""

import asyncio
import warnings
from collections.abc import Callable, Collection, Container, Hashable, Iterator, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from superlearner.core.childspec import AnySpec, BareChild, ChildSpec, SupervisorSpec
from superlearner.core.supervision.strategy import initial_children
from superlearner.errors import CallTimeout, InvalidSpec, NoProcess, ProcessDied, ReloadFailed
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.code_change import converts, why_unfit
from superlearner.otp._processes.kernel import label
from superlearner.otp._processes.process import Process, is_async
from superlearner.otp._processes.server import ServerProcess
from superlearner.otp._processes.supervision import SupervisorProcess, SupervisorRequest
from superlearner.otp._runtime import snapshot as snapshots
from superlearner.otp._runtime.server_upgrade import (
    await_safely,
    cause_of,
    check_messages,
    convert_messages,
    convert_state,
    failure,
    replace_code,
)
from superlearner.otp._runtime.suspension import resume_all, suspend, suspended
from superlearner.otp.application import APPLICATION_ERRORS, as_application, bare_child
from superlearner.otp.genserver import GenServer
from superlearner.otp.messages import Ignore, exit_reason, find_error, one_line
from superlearner.otp.supervisor import Supervisor, is_subclass
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.reloads import TrialPassed, current_reload
from superlearner.pickling.classes.successors import name_of
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.conversion.doubtful_edits import Doubt, DoubtfulEdits

#: Seconds that a server from `start_child` has to finish its message, which may wait for one that is suspended.
_ADDED_TIMEOUT = 1.0
#: Servers, each with its new spec.
_Servers = list[tuple[ServerProcess, Any]]


@dataclass
class _ReloadPlan:
    """The changes of a reload: new code for servers, new specs for supervisors."""

    servers: _Servers = field(default_factory=list)
    supervisors: list[tuple[SupervisorProcess, SupervisorSpec]] = field(default_factory=list)
    #: Children missing from the new specs, with their descendants.
    ending: list[Process] = field(default_factory=list)
    #: The ids of the children that only the new specs have.
    starting: list[Hashable] = field(default_factory=list)

    @property
    def is_for_actor(self) -> bool:
        return any(isinstance(process.server, ClassHost) for process, _ in self.servers)


async def reload(
    root: SupervisorProcess,
    app: SupervisorSpec,
    timeout: float | None,
    *,
    crossed: Sequence[Any] = (),
    accepted: Collection[str] = (),
) -> None:
    """Replace the code of the tree below `root` with `app`; raise `ReloadFailed` if nothing was changed.

    `crossed` are the versions between the current application and `app`, which may be earlier or later. `accepted`
    are the names of the classes whose doubtful edits are meant.
    """
    plan = _ReloadPlan()
    await _plan_changes(plan, root, app)
    if not crossed:
        _check_options(plan, app)
    upgraded = await _find_converted(root, crossed)
    _check_returns(plan.servers, upgraded)
    reason = _describe_ending(plan)
    changed = [str(process.id) for process, _ in plan.servers]
    is_rollback = bool(crossed) and current_reload().definitions is None
    conversion = Conversion(accepted=accepted, servers=_server_classes(plan), is_rollback=is_rollback)
    if not crossed and root.kernel.on_dropped is not None:  # outside a sandbox, OTP's rule applies
        _check_renamed_children(root, plan, conversion)

    async with suspended(
        [process for process, _ in plan.servers], timeout, current_reload().deadline
    ) as held:
        added = await _suspend_added(root, plan, held)
        try:
            others = await _apply_code(root, plan, added, held, conversion)
            if crossed:  # the versions do not list these servers
                upgraded |= {
                    p: type(p.server)
                    for p, spec in others
                    if spec.start is not type(p.server) and converts(type(p.server))
                }
            _check_returns(others, upgraded)
            await _replace_servers([*plan.servers, *others], upgraded if crossed else None, conversion)
            _check_rest(root, plan, conversion)
            check_messages(root.kernel, [*dict(plan.servers), *added], conversion)
            if current_reload().is_trial:
                raise TrialPassed  # noqa: TRY301 - it is undone like a failure
            with snapshots.ended_restored(root.kernel, conversion) if crossed else nullcontext():
                await _apply(root, plan, conversion.undo)
        except BaseException:
            conversion.undo()
            raise
        convert_messages(root.kernel, [*dict(plan.servers), *added], conversion)
        conversion.commit()
        with snapshots.ended_kept(root.kernel, plan.ending):
            for supervisor, _ in plan.supervisors:
                with suppress(NoProcess, ProcessDied):
                    await _ask(supervisor, SupervisorRequest("prune"))

    found = conversion.warnings()
    reason = "; ".join(filter(None, [reason, *found])) or None
    root.kernel.record("application_reloaded", root, reason=reason, detail={"changed": changed})
    dropped: list[Process] = [p for p in plan.ending if isinstance(p, ServerProcess) and p.state is not None]
    if dropped and root.kernel.on_dropped is not None:
        root.kernel.on_dropped(dropped)
    if identity.registry().reload is None:
        warn_after_reload(found)
    else:
        current_reload().warnings += found


def warn_after_reload(found: Sequence[str]) -> None:
    """Issue the warnings of a reload; this may run on another thread, where the caller's stack is unavailable."""
    for warning in found:
        warnings.warn_explicit(f"The reload succeeded, but {warning}", UserWarning, "<superlearner>", 0)


def _server_classes(plan: _ReloadPlan) -> dict[type, type]:
    """Return the new class of each old one that a server or an actor has."""
    found = {}
    for process, spec in plan.servers:
        if not isinstance(process.server, ClassHost):
            found[type(process.server)] = spec.start
        elif isinstance(old := process.spec.args[0], type) and isinstance(spec.args[0], type):
            # An actor that was restored has the class of its checkpoint.
            found[identity.registry().current.get(name_of(old), old)] = spec.args[0]
    return found


def _check_renamed_children(root: SupervisorProcess, plan: _ReloadPlan, conversion: Conversion) -> None:
    """Refuse to stop a child that has a state while a new one starts, which may be the same under another id."""
    started = ", ".join(map(repr, plan.starting))
    doubts = (
        Doubt(
            type(process.server).__name__,
            f"the child {process.id!r} would stop, and {started} would start without its state",
            f"For a rename, keep its id with child(..., id={process.id!r}), and the ids of its supervisors.",
        )
        for process in plan.ending
        if started and isinstance(process, ServerProcess) and process.state is not None
    )
    try:
        conversion.refuse(doubts)
    except DoubtfulEdits as error:
        raise failure(root.id, error) from None


def _check_rest(root: SupervisorProcess, plan: _ReloadPlan, conversion: Conversion) -> None:
    """Deal with what shares objects with the converted states."""
    try:
        conversion.convert_class_data()
        conversion.check_held_classes()
        if not plan.is_for_actor:  # an actor's old object shares the attributes of the new one
            conversion.check_running_work()
    except APPLICATION_ERRORS as error:
        raise failure(root.id, error) from cause_of(error)


def _describe_ending(plan: _ReloadPlan) -> str | None:
    names = ", ".join(label(process) for process in plan.ending if isinstance(process, ServerProcess))
    if not names:
        return None
    return f"stopped {names}, which it does not contain; a rollback restarts them with their states"


async def _apply_code(
    root: SupervisorProcess,
    plan: _ReloadPlan,
    added: list[ServerProcess],
    held: list[ServerProcess],
    conversion: Conversion,
) -> _Servers:
    """Put the new classes in place. Return the `added` servers that this affects, and resume the others."""
    try:
        if not plan.is_for_actor:  # an actor does this once its concurrent calls have finished
            # Added first, so that it runs last, when the classes have their old methods again.
            conversion.on_undo.append(partial(_bind_handlers, root))
            conversion.apply_code()
            _bind_handlers(root)
        _convert_added_specs(root, plan, conversion)
        conversion.refuse(_about_busy_servers(root, plan, conversion))
        affected = {
            p: conversion.convert(p.spec) for p in added if conversion.affects((p.spec, p.server, p.state))
        }
    except APPLICATION_ERRORS as error:
        raise failure(root.id, error) from cause_of(error)
    unaffected = set(added) - affected.keys()
    await resume_all([process for process in held if process in unaffected])
    return list(affected.items())


def _bind_handlers(root: SupervisorProcess) -> None:
    """Have the servers look up their handlers again, after the methods of their classes were replaced in place."""
    for process in _below(root):
        if isinstance(process, ServerProcess):
            process.adopt(process.server)


async def _replace_servers(
    servers: _Servers, upgraded: Container[ServerProcess] | None, conversion: Conversion
) -> None:
    """Give the servers their new code once all states are converted; `conversion` can undo this.

    In a rollback, a state that no version in between has `upgraded` still fits the earlier class.
    """

    def needs_change(process: ServerProcess, spec: Any) -> bool:
        return upgraded is None or process in upgraded or not process.version.fits(spec.start.version)

    # Not a loop: if a conversion fails, its traceback must not keep the earlier converted states alive.
    changes = [
        (process, *await convert_state(process, spec, conversion, convert=needs_change(process, spec)))
        for process, spec in servers
    ]
    conversion.on_undo += [replace_code(*change) for change in changes]


def _remaining(root: SupervisorProcess, plan: _ReloadPlan) -> list[Process]:
    ending = set(plan.ending)
    return [process for process in _below(root) if process not in ending]


async def _suspend_added(
    root: SupervisorProcess, plan: _ReloadPlan, held: list[ServerProcess]
) -> list[ServerProcess]:
    """Suspend and return the servers that the application does not list, such as those from `start_child`."""

    async def try_suspend(process: ServerProcess) -> None:
        held.append(process)
        with suppress(CallTimeout, NoProcess, ProcessDied):
            await suspend(process, _ADDED_TIMEOUT)

    added = _added_servers(root, plan)
    await asyncio.gather(*(try_suspend(process) for process in added if not process.suspended))
    return [process for process in added if process.suspended and not process.dead]


def _added_servers(root: SupervisorProcess, plan: _ReloadPlan) -> list[ServerProcess]:
    planned = dict(plan.servers)
    return [p for p in _remaining(root, plan) if isinstance(p, ServerProcess) and p not in planned]


def _about_busy_servers(
    root: SupervisorProcess, plan: _ReloadPlan, conversion: Conversion
) -> Iterator[Doubt]:
    for process in _added_servers(root, plan):
        if not (process.suspended or process.dead) and conversion.affects((process.spec, process.state)):
            risk = f"{label(process)} was busy, and would keep its old classes"
            yield Doubt(type(process.server).__name__, risk, "Reload again when it is idle.")


def _convert_added_specs(root: SupervisorProcess, plan: _ReloadPlan, conversion: Conversion) -> None:
    """Have the children that the application does not list restart with the new classes."""
    planned = dict(plan.supervisors)
    for process in dict.fromkeys([root, *_remaining(root, plan)]):
        if isinstance(process, SupervisorProcess) and (state := process.state) is not None:
            specs = {
                key: one.spec for key, one in state.children.items() if one.added or process not in planned
            }
            state.replace_specs(dict(zip(specs, conversion.convert(list(specs.values())), strict=True)))
            conversion.on_undo.append(partial(state.replace_specs, specs))


async def _plan_changes(
    plan: _ReloadPlan, supervisor: SupervisorProcess, spec: SupervisorSpec | None
) -> None:
    if spec is None:
        return  # its `init` returned Ignore: leave it unchanged, as in OTP
    plan.supervisors.append((supervisor, spec))
    children = dict(initial_children(spec))
    for key, running in supervisor.running.items():
        if isinstance(running, ServerProcess) and isinstance(running.server, ClassHost):
            _check_host(running, children.get(key))
        if key not in children and not _is_added(supervisor, key):
            plan.ending += _below(running)
    for key, new in children.items():
        if supervisor.state is not None and key not in supervisor.state.children:
            plan.starting.append(key)
        process = supervisor.running.get(key)
        if process is None or process.dead:
            continue
        if isinstance(process, SupervisorProcess):
            await _plan_changes(plan, process, await _supervisor_spec(new))
        elif isinstance(process, ServerProcess):
            if isinstance(new, SupervisorSpec) or not is_subclass(new.start, GenServer):
                raise InvalidSpec(
                    f"The child {key!r} is a GenServer and cannot become something else: give it a different id."
                )
            plan.servers.append((process, new))


def _check_options(plan: _ReloadPlan, app: SupervisorSpec) -> None:
    """Refuse a bare class if its default options would replace a server's ``recover=True`` or registered name."""
    if (bare := bare_child(app)) is None:
        return
    cls = bare.start
    kept = [process for process, _ in plan.servers]
    for process in (*kept, *plan.ending):
        if not isinstance(process, ServerProcess):
            continue
        spec = process.spec
        is_chosen = spec.recover and not isinstance(spec, BareChild)
        if is_chosen or (process in kept and spec.name not in (None, cls.__name__)):
            options = f"id={spec.id!r}"
            if spec.name:
                options += f", name={spec.name!r}"
            if is_chosen:
                options += f", recover={spec.recover!r}"
            refused = ReloadFailed(
                process.id, f"the class {cls.__name__} alone would drop its options {options}"
            )
            refused.advice += f" Reload the whole application, with child({cls.__name__}, ..., {options})."
            raise refused


def _is_added(supervisor: SupervisorProcess, key: Hashable) -> bool:
    """Return whether a child was added by start_child; a reload keeps those."""
    known = None if supervisor.state is None else supervisor.state.children.get(key)
    return known is not None and known.added


def _below(top: Process) -> list[Process]:
    path = top.path or ()
    return [p for p in top.kernel.processes.values() if p.path and p.path[: len(path)] == path]


async def _find_converted(root: SupervisorProcess, crossed: Sequence[Any]) -> dict[ServerProcess, type]:
    """Return the servers whose states these versions have converted, each with the class that did it."""
    found: dict[ServerProcess, type] = {}
    for version in crossed:
        plan = _ReloadPlan()
        await _plan_changes(plan, root, as_application(version))
        found |= {process: spec.start for process, spec in plan.servers if converts(spec.start)}
    return found


def _check_returns(servers: _Servers, upgraded: dict[ServerProcess, type]) -> None:
    """Reject classes that would receive a converted state without converting it back."""
    for process, spec in servers:
        if process in upgraded and not converts(spec.start):
            new = upgraded[process].__name__
            old = spec.start.__name__
            refused = ReloadFailed(
                process.id,
                f"{new}.code_change has converted its state, and {old} has no code_change to convert it back",
            )
            refused.advice += (
                f" Give {old} a code_change(old_version, state) that converts it, and reload that."
            )
            raise refused
        if (unfit := why_unfit(process.version, spec.start)) is not None:
            refused = ReloadFailed(process.id, unfit)
            refused.advice += (
                f" Give {spec.start.__name__} a code_change(old_version, state) that converts it, or, if it expects "
                f"the state as it is now, version = {process.version.current!r}."
            )
            raise refused


def _check_host(process: ServerProcess, new: AnySpec | None) -> None:
    if not isinstance(new, ChildSpec) or new.start is not type(process.server):
        raise InvalidSpec(
            f"{process.behaviour} is an actor, made from a plain class, and cannot become a GenServer or another "
            "application; nothing was changed. Pass the new plain class to reload()."
        )


async def _supervisor_spec(spec: AnySpec) -> SupervisorSpec | None:
    if isinstance(spec, SupervisorSpec):
        return spec
    if is_subclass(spec.start, Supervisor):
        try:
            current_reload().apply()  # `init` may name changed classes, although its own code is the same
            found = spec.start().init(*spec.args)
            if is_async(found):
                found = await await_safely(found)
        except APPLICATION_ERRORS as error:
            raise ReloadFailed(spec.id, exit_reason(error)) from error
        finally:
            current_reload().undo()
        if isinstance(found, Ignore):
            return None
        if isinstance(found, SupervisorSpec):
            return found
    raise InvalidSpec(
        f"The child {spec.id!r} is a supervisor and cannot become something else: give it a different id."
    )


async def _apply(root: SupervisorProcess, plan: _ReloadPlan, undo: Callable[[], None]) -> None:
    done: list[tuple[SupervisorProcess, SupervisorSpec, bool]] = []
    try:
        for supervisor, spec in plan.supervisors:
            assert supervisor.state is not None
            done.append((supervisor, supervisor.state.spec, supervisor.state.adjusted))
            await _ask(supervisor, SupervisorRequest("change", (spec, False)))
        _check_alive(plan.servers)
    except BaseException as error:  # also if the caller is cancelled
        undo()
        for supervisor, *old in reversed(done):
            with suppress(NoProcess, ProcessDied):  # its own supervisor restarts it, with the old code
                await _ask(supervisor, SupervisorRequest("change", tuple(old)))
                await _ask(supervisor, SupervisorRequest("prune"))
        if isinstance(error, ReloadFailed) or not isinstance(error, Exception):
            raise
        raise _explain(root, getattr(error, "reason", error)) from find_error(error)


def _explain(root: SupervisorProcess, reason: Any) -> ReloadFailed:
    match reason:
        case (str("already_started"), pid) if (holder := root.kernel.processes.get(pid)) is not None:
            failed = ReloadFailed(
                root.id,
                f"a new child has the name {label(holder)!r}, which the child {holder.id!r} already has",
            )
            failed.advice += (
                f" To keep that child's state, keep id={holder.id!r}; otherwise use another name."
            )
            return failed
    return ReloadFailed(root.id, reason)


def _check_alive(servers: _Servers) -> None:
    for process, _ in servers:
        if process.dead:
            raise ReloadFailed(process.id, f"it exited in the meantime: {one_line(process.reason)}")


async def _ask(supervisor: SupervisorProcess, verb: SupervisorRequest) -> Any:
    return await supervisor.kernel.call(supervisor.pid, verb, None, supervisor.kernel.outside)
