"""What `Manager.actor` and `Manager.create_sandbox` do if the name is taken: compare, reload or replace.

Pickling and unpickling must happen in the caller's thread, so most methods here are steps for `Session.run_steps`.
"""

from collections.abc import Callable, Collection, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Literal, cast

from superlearner import setting
from superlearner._util.interrupts import raise_if_interrupt, suppress_errors
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.sandboxes.differences import Argument, Differences
from superlearner.cluster.client.sandboxes.first_shard import FirstShard
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.hanging_calls import Hanging, HangingCalls
from superlearner.cluster.client.sandboxes.new_options import NewOptions, needs_upgrade
from superlearner.cluster.client.sandboxes.options import IfExists
from superlearner.cluster.client.sandboxes.other_python import (
    Resumption,
    StoredApplication,
    loaded_by_name,
    waits_for_code,
)
from superlearner.cluster.client.sandboxes.reload_request import next_version
from superlearner.core.control.version_history import VersionChanged, digest
from superlearner.core.durability.shards import COLLECTION, ShardId
from superlearner.core.spec import Resources, SandboxSpec
from superlearner.errors import (
    InvalidSpec,
    NoPlacement,
    NoSandbox,
    ReloadFailed,
    SandboxExists,
    SandboxFailed,
    SuperlearnerError,
    no_such_node,
)
from superlearner.errors.sandboxes import DECLARE_AGAIN, is_from_other_python, needs_reload
from superlearner.pickling.classes.program_edits import CodeComparison, StoredCode, edited_names
from superlearner.pickling.conversion.doubtful_edits import about_unmatched
from superlearner.sandbox.actors.server import ActorClass, setup_of, with_setup
from superlearner.sandbox.payloads import imported_code, payload
from superlearner.sandbox.payloads.by_value import objects_in

#: Seconds that a sandbox has to describe its code: for a warning, and for the decision to reload.
_WARNING_TIMEOUT = 2.0
_RELOAD_TIMEOUT = 60.0
_REPLACE = 'if_exists="replace" starts afresh as declared, but deletes the state.'
_UPGRADE = 'Declare it once with if_exists="reload" to make it durable with its state, or pass durable=False.'


@dataclass(frozen=True)
class Declaration:
    """A sandbox as a program asks for it."""

    session: Session
    spec: SandboxSpec
    #: The application that `spec` has in serialised form.
    application: Any
    #: The names of the options that the caller has passed.
    passed: Collection[str]
    #: ``"get"`` stands for ``get_if_exists=True``.
    if_exists: IfExists | Literal["get"] | None
    #: For a shard: guards against another program that declares its collection concurrently.
    first_shard: FirstShard | None = None
    #: The names of the classes whose doubtful edits are meant, and of the arguments that may differ.
    accepted: Sequence[str] = ()
    #: Whether the caller has asked for a durable actor, rather than left that to the default.
    requires_durable: bool = False

    def apply[T](self, create: Callable[[], Coroutine[Any, Any, T]]) -> Steps[T | None]:
        """Return the result of `create`, or None if the existing sandbox stays."""
        created: T
        try:
            created = yield create()
        except SandboxExists as error:
            if error.id == self.spec.id and (collection := (yield from self._collection_of_namesake())):
                error.advice = (
                    f"It is a shard of the collection {collection!r}, which only cluster.actors() can declare. Choose "
                    "another name."
                )
                raise
            if error.id != self.spec.id:  # ``__init__`` may create other sandboxes
                raise
            if self.if_exists is None:
                with suppress(SuperlearnerError):
                    if is_from_other_python(
                        (yield self.session.transport.ask("sandbox", sandbox=error.id)).reason
                    ):
                        error.advice = f"Another version of Python has stored it. {DECLARE_AGAIN}"
                raise
        else:
            self._note_application(self.spec.application)
            return created

        if self.if_exists != "get" and self.session.real:  # before the existing sandbox is changed
            yield self.session.transport.ask("check_lasting", sandbox=self.spec.id, spec=self.spec)
        self.session.state_warnings.forget_edits(self.spec.id)
        if self.if_exists == "replace":
            created = yield self._replace(create)
            return created
        if self.if_exists == "reload":
            yield from self._reload_with_receivers()
        else:
            yield from self._check_durable()
            # It only warns, so it must not fail: not on an earlier release's cluster, nor in an argument's own code.
            with suppress_errors(Exception):
                yield from self._keep()
        return None

    def _note_application(self, application: bytes) -> None:
        if self.first_shard is not None:
            self.first_shard.note(self.spec.id, application)

    def _collection_of_namesake(self) -> Steps[str | None]:
        """Return the collection of the existing sandbox, if that is a shard and this is not."""
        if COLLECTION not in self.spec.labels and ShardId.parse(self.spec.id):
            with suppress(NoSandbox):
                stored: SandboxSpec = yield self.session.transport.ask("spec", sandbox=self.spec.id)
                return stored.labels.get(COLLECTION)
        return None

    # -- Replacing

    async def _replace[T](self, create: Callable[[], Coroutine[Any, Any, T]]) -> T:
        with suppress(NoSandbox):  # another program was faster
            await self._check_placement(self.spec)
            await self.session.transport.ask("destroy", sandbox=self.spec.id)
        try:
            return await create()
        except Exception as error:
            gone = f'if_exists="replace" had already destroyed the previous {self.spec.id!r}, so the old state is gone.'
            if isinstance(error, SuperlearnerError):
                error.definite = False
                error.advice = f"However, {gone} {error.advice}".rstrip()
            if not isinstance(error, SuperlearnerError) or gone not in str(error):
                error.add_note(gone)
            raise

    async def _check_placement(self, spec: SandboxSpec) -> None:
        """Raise if the cluster would refuse a spec even without the old sandbox."""
        ask = self.session.transport.ask
        if spec.group is not None:
            await ask("group", group=spec.group)
        if spec.node != "auto":
            nodes = await ask("nodes")
            up = [node.name for node in nodes if node.status == "up"]
            if spec.node not in up:
                raise no_such_node(spec.node, up, known=any(node.name == spec.node for node in nodes))
        # The old sandbox releases what it has reserved, so only the excess must be free now.
        old = await ask("spec", sandbox=spec.id)
        reserved = old.worker_resources or {}
        excess = {
            name: amount - reserved.get(name, 0) for name, amount in (spec.worker_resources or {}).items()
        }
        memory = (spec.resources.memory_bytes or 0) - (old.resources.memory_bytes or 0)
        relaxed = replace(
            spec,
            application=b"",
            resources=Resources(memory=memory if memory > 0 else None, cpu=0),
            worker_resources={name: amount for name, amount in excess.items() if amount > 0},
        )
        rows = await ask("explain", spec=relaxed)
        is_explained = spec.node in {"auto", *(row.node for row in rows)}  # not a dual manager's local node
        if is_explained and not any(row.chosen for row in rows):
            raise NoPlacement(spec.id, tuple((row.node, row.reason) for row in rows))

    # -- Keeping the state

    def _check_durable(self) -> Steps[None]:
        if not self.requires_durable:
            return
        stored = yield self.session.transport.ask("spec", sandbox=self.spec.id)
        old = _loaded(stored)
        is_actor = old is None or setup_of(old) is not None
        if is_actor and needs_upgrade(stored, old, self.application):
            raise InvalidSpec(
                f"{self.spec.id!r} already exists, and is not durable; nothing was changed. {_UPGRADE}"
            )

    def _keep(self) -> Steps[None]:
        stored = yield self.session.transport.ask("spec", sandbox=self.spec.id)
        old = _loaded(stored)
        if old is not None and setup_of(old) is None:
            return  # the lookup reports that it is not an actor
        found = self._compare(stored, old)
        with suppress(SuperlearnerError):  # its calls report why it does not respond
            yield from self._compare_running(stored, found, _WARNING_TIMEOUT)
        self.session.state_warnings.warn_of_edits(self.spec.id, found.code.edited)
        if needs_upgrade(stored, old, self.application):
            found.options.discard("durable")
            self._warn(f"already exists, and is not durable. {_UPGRADE}")
        if names := [*(f"option {name}" for name in sorted(found.options)), *map(str, found.arguments)]:
            stays = "The stored value stays" if len(names) == 1 else "The stored values stay"
            self._warn(
                f"already exists, and differs in {', '.join(names)}. {stays}. Only the program that owns it should "
                'change that, with if_exists="reload".'
            )

    def _reload_with_receivers(self) -> Steps[None]:
        """Reload it, and then the actors that were declared before it, if they are in a call with its old code.

        An actor learns the classes of a call's arguments only when the call arrives, perhaps after its declaration.
        """
        id = self.spec.id
        edited = yield from self._reload_even_if_hanging()
        if (actor := setup_of(self.application)) is None or not actor.durable:
            return
        self.session.redeclared.add(id)
        earlier = sorted(self.session.redeclared - {id})
        receivers = []
        if edited and earlier:
            with suppress(
                SuperlearnerError
            ):  # the reload has succeeded; its calls report why it does not respond
                receivers = yield _command(
                    self.session, id, "pending_receivers", earlier, timeout=_RELOAD_TIMEOUT
                )
        for receiver in receivers:
            yield from self._reload_receiver(receiver, edited)

    def _reload_receiver(self, id: str, edited: set[str]) -> Steps[None]:
        if not (yield HangingCalls(self.session, id).is_in_stored_call()):
            return
        outdated = set(edited_names((yield running_code(self.session, id))))
        if not outdated or not outdated <= edited:  # other edits wait for its own declaration
            return
        try:
            stored = yield self.session.transport.ask("spec", sandbox=id)
            if (application := _loaded(stored)) is not None:
                as_stored = Declaration(
                    self.session, stored, application, (), "reload", accepted=self.accepted
                )
                yield from as_stored._reload_even_if_hanging()
        except SuperlearnerError as error:
            error.add_note(f"{self.spec.id!r} was reloaded, but {id!r} is in a call with its earlier code.")
            raise

    def _reload_even_if_hanging(self) -> Steps[set[str]]:
        """Return the names of what was edited."""
        hanging = HangingCalls(self.session, self.spec.id)
        with suppress(Hanging):
            return (yield from hanging.watched(self._reload_current(hanging)))
        self._warn(
            f"was still in a stored call or timer after {setting.get('move-timeout'):g} s, so it is restarted to "
            "reload it. That call then runs again.",
            alone=True,
        )
        return (yield from hanging.after_restart(self._reload_current(hanging)))

    def _reload_current(self, hanging: HangingCalls) -> Steps[set[str]]:
        while (edited := (yield from self._reload(hanging))) is None:
            pass  # another program has reloaded it meanwhile, perhaps with the same code
        return edited

    def _reload(self, hanging: HangingCalls) -> Steps[set[str] | None]:
        """Reload what differs, and return its names; None if the version with which it was compared no longer runs."""
        id = self.spec.id
        stored = yield self.session.transport.ask("spec", sandbox=id)
        old = _loaded(stored)
        self._check_reloadable(stored, old)
        found = self._compare(stored, old)
        self._check_arguments(found.arguments)
        if (yield waits_for_code(self.session, id)):
            if old is None and (declared := setup_of(self.application)):
                _check_successor(id, StoredApplication(stored.application).actor_class(), declared.factory)
            return None if (yield from self._resume()) else set()  # once it runs, it is compared as usual
        options = NewOptions.of(stored, old, self.spec, self.application, found.options - {"node"})
        actor = setup_of(self.application)
        becomes_durable = needs_upgrade(stored, old, self.application)
        if options:
            if old is not None and not becomes_durable and (yield self._needs_start()):
                # First, since its old limits may be why it is down.
                with suppress(VersionChanged):
                    yield from self._restart_with(options, old, stored.application)
                return None
            yield self._check_placement(replace(stored, node="auto", **options.of_spec))

        is_durable = actor is not None and actor.durable and not becomes_durable
        # Before the actor is asked: it does not respond if its call blocks the event loop.
        hanging.blocks_a_fix = is_durable and (bool(found.code.edited) or self._has_edited_globals(stored))
        yield from self._compare_started(stored, found)
        # An actor keeps its options until its restart, and the id of its process even if the class was renamed.
        new = self.application
        if actor is not None and old is not None:
            new = with_setup(old, factory=actor.factory, args=actor.args, kwargs=actor.kwargs)
        running = stored.application
        self._note_application(running)
        try:
            if found.code.edited or found.arguments:
                hanging.blocks_a_fix = is_durable
                running = yield from self._load(new, running)
                self._warn_of_constructors(found)
            if options:  # after the reload, whose code may be what lets the state be saved
                hanging.blocks_a_fix = False
                yield from self._restart_after_reload(
                    options, new, running, is_new=running != stored.application
                )
        except VersionChanged:
            return None
        if "node" in found.options:
            self._warn(
                "already exists, so the option node has no effect. To move it, call migrate_sandbox()."
            )
        return found.code.edited

    def _check_arguments(self, changed: list[Argument]) -> None:
        """Refuse other arguments, which would have no effect on the state, unless the caller has accepted them."""
        refused = [one for one in changed if not {one.name, one.receiver} & {*self.accepted}]
        if not refused:
            return
        # Naming only the parameter leaves the checks of its class in force.
        names = sorted({one.name if one.name.isidentifier() else one.receiver for one in refused})
        unmatched = {*self.accepted} - {name for one in changed for name in (one.name, one.receiver)}
        constructor = "init" if setup_of(self.application) is None else "__init__"
        error = ReloadFailed(
            self.spec.id,
            f"it was created with another {', '.join(map(str, refused))}, and {constructor} does not run again",
        )
        error.advice = (  # without the usual one, as a sandbox that waits for its code is not running
            f"Nothing was changed. To keep the state as it is, declare it once with accept_edits={names!r}; then "
            "change the state in a call, if necessary. If the value differs in every run, as a time does, remove the "
            f"parameter and compute the value in {constructor}.{about_unmatched(unmatched)} {_REPLACE}"
        )
        raise error

    def _load(self, new: Any, running: bytes) -> Steps[bytes]:
        """Replace the `running` application, and return the new one, pickled."""
        id = self.spec.id
        if self.first_shard is not None:
            yield from self.first_shard.try_later_shards(id, new, self.accepted)
            yield self.first_shard.check(id)
        handle: SandboxHandle[Any] = SandboxHandle(self.session, id)
        prepared = yield handle._prepare_reload(new)  # noqa: SLF001
        application = next_version(prepared[0], prepared[1:])(running)
        yield handle._reload(  # noqa: SLF001
            *prepared, replaces=digest(running), accepted=self.accepted, application=application
        )
        self._note_application(application)
        return application

    async def _needs_start(self) -> bool:
        """Return whether the sandbox is down, and its stored code may be able to start."""
        info = await self.session.transport.ask("sandbox", sandbox=self.spec.id)
        return info.status in ("failed", "stopped", "lost") and not needs_reload(info.reason)

    def _restart_with(self, options: NewOptions, application: Any, running: bytes) -> Steps[None]:
        if self.first_shard is not None:
            yield self.first_shard.check(self.spec.id)
        self._note_application((yield from options.apply(self.session, application, running)))

    def _restart_after_reload(
        self, options: NewOptions, application: Any, running: bytes, *, is_new: bool
    ) -> Steps[None]:
        try:
            yield options.check_state(self.session)
            yield from self._restart_with(options, application, running)
        except SuperlearnerError as error:
            if is_new:
                error.definite = False
                error.add_note(f"However, {self.spec.id!r} was reloaded, and runs the new code.")
            raise

    def _compare_started(self, stored: SandboxSpec, found: Differences) -> Steps[None]:
        """Compare the running code, after starting the sandbox if it has failed."""
        try:
            yield from self._compare_running(stored, found, _RELOAD_TIMEOUT)
        except SandboxFailed as error:
            if needs_reload(error.reason):
                found.code.edited.add("the application")
            else:
                yield self._restart_failed()
                self._warn("had failed, and was restarted to reload it.", alone=True)
                yield from self._compare_running(stored, found, _RELOAD_TIMEOUT)

    def _resume(self) -> Steps[bool]:
        """Give the declared code to a sandbox that another Python has stored; return whether it runs."""
        resumption = Resumption(self.session, self.application, self.accepted)
        if self.first_shard is None:
            return resumption.run(self.spec.id)
        return self.first_shard.resume(self.spec.id, resumption)

    def _has_edited_globals(self, stored: SandboxSpec) -> bool:
        """Return whether the constants or helper functions in the two applications differ, without asking the actor."""
        code = CodeComparison()
        code.compare_pickles(objects_in(stored.application), objects_in(self.spec.application))
        return bool(code.edited)

    async def _restart_failed(self) -> None:
        """Start a failed sandbox with its stored code, so that a reload can convert its state."""
        try:
            await self.session.transport.ask("restart", sandbox=self.spec.id, holds=True)
        except SuperlearnerError as error:
            error.add_note(
                f"Nothing was reloaded: {self.spec.id!r} has failed, and its stored code does not start. {_REPLACE}"
            )
            raise

    def _check_reloadable(self, stored: SandboxSpec, old: Any) -> None:
        pairs = [] if old is None else [(_kind(old), _kind(self.application))]
        if _is_durable(stored, old) and not _is_durable(self.spec, self.application):
            pairs.append(("durable", "not durable"))
        if "group" in self.passed:
            pairs.append((_membership(stored), _membership(self.spec)))
        for existing, declared in pairs:
            if existing != declared:
                raise InvalidSpec(
                    f"{stored.id!r} is {existing}, but is now declared as {declared}, which a reload cannot change; "
                    f"nothing was changed. Declare it as before to keep its state. {_REPLACE}"
                )
        if (before := setup_of(old)) and (after := setup_of(self.application)):
            _check_successor(stored.id, before.factory, after.factory)

    def _compare(self, stored: SandboxSpec, old: Any) -> Differences:
        found = Differences(self.passed)
        found.compare_specs(stored, self.spec)
        if old is None:
            found.code.edited.add("the application")
        else:
            found.compare_applications(old, self.application)
        return found

    def _compare_running(self, stored: SandboxSpec, found: Differences, timeout: float) -> Steps[None]:
        """Add what only the sandbox's process knows: the variables of its classes, and what it has imported."""
        id = self.spec.id
        verb = "stored_code"
        if self.if_exists == "reload":
            verb = "settled_code"
            timeout += setting.get("move-timeout")  # for another program's reload
        found.code.compare_running((yield _command(self.session, id, verb, timeout=timeout)))
        if not found.code.edited:
            found.code.compare_pickles(objects_in(stored.application), objects_in(self.spec.application))
        packages = imported_code.packages_of(self.application) - {"__main__", "superlearner"}
        if packages:
            checksums = imported_code.checksums(self.application)
            outdated = yield _command(
                self.session, id, "outdated_modules", packages, checksums, timeout=timeout
            )
            found.code.edited.update(outdated)

    def _warn_of_constructors(self, found: Differences) -> None:
        actor = setup_of(self.application)
        if actor is None:
            if found.constructors:
                self._warn(
                    "was reloaded, but its processes keep their states, so the new "
                    f"{', '.join(sorted(found.constructors))} takes effect only when a process starts afresh. "
                    f"{_REPLACE}"
                )
        elif edited := found.constructors | found.code.edits_behind(actor.factory):
            self._warn(
                "was reloaded, but __init__ did not run, so the object keeps the values that it had before you "
                f"edited {', '.join(sorted(edited))}. Unless its __setstate__ converts them, set them in a method. "
                f"{_REPLACE}"
            )

    def _warn(self, text: str, *, alone: bool = False) -> None:
        self.session.state_warnings.warn_once(self.spec.id, f"sandbox {self.spec.id!r} {text}", alone=alone)


async def running_code(session: Session, sandbox: str) -> StoredCode:
    """Describe the classes in a sandbox; none if it does not respond, which its calls will report."""
    try:
        return cast("StoredCode", await _command(session, sandbox, "stored_code", timeout=_WARNING_TIMEOUT))
    except SuperlearnerError:
        return {}


def _command(
    session: Session, sandbox: str, verb: str, *args: Any, timeout: float
) -> Coroutine[Any, Any, Any]:
    return session.transport.request("command", sandbox, verb, payload.dumps((args, {})), timeout=timeout)


def _loaded(spec: SandboxSpec) -> Any:
    """Return a stored application; None if this program cannot load it, as when it lacks a package."""
    try:
        return payload.loads(spec.application, "the application")
    except Exception as error:
        raise_if_interrupt(error)
        return loaded_by_name(spec.application)


def _check_successor(id: str, old: Any, new: Any) -> None:
    """Refuse a class that has neither the name nor the methods of the stored one: it may be another actor."""
    if not (isinstance(old, type) and isinstance(new, type)) or old.__name__ == new.__name__:
        return
    if missing := set(ActorClass.of(old).methods) - set(ActorClass.of(new).methods):
        raise InvalidSpec(
            f"{id!r} is an actor of class {old.__name__}, but is now declared as {new.__name__}, which has no method "
            f"{min(missing)}(); nothing was changed. For a separate actor, choose another name. To give the state to "
            f"the new class, call cluster.sandbox({id!r}).reload({new.__name__}) once. {_REPLACE}"
        )


def _is_durable(spec: SandboxSpec, application: Any) -> bool:
    actor = setup_of(application)
    return spec.checkpoint.durability == "reply" and (actor is None or actor.durable)


def _membership(spec: SandboxSpec) -> str:
    return "a sandbox without a group" if spec.group is None else f"a member of the group {spec.group!r}"


def _kind(application: Any) -> str:
    return "an application" if setup_of(application) is None else "an actor"
