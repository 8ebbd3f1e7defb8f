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
from superlearner.cluster.client.sandboxes.differences import Differences
from superlearner.cluster.client.sandboxes.durable_upgrade import make_durable, needs_upgrade
from superlearner.cluster.client.sandboxes.first_shard import FirstShard
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.hanging_calls import Hanging, HangingCalls
from superlearner.cluster.client.sandboxes.options import IfExists
from superlearner.cluster.client.sandboxes.reload_request import next_version
from superlearner.core.control.version_history import VersionChanged, digest
from superlearner.core.durability.shards import COLLECTION, ShardId
from superlearner.core.spec import Resources, SandboxSpec
from superlearner.errors import (
    InvalidSpec,
    NoPlacement,
    NoSandbox,
    SandboxExists,
    SandboxFailed,
    SuperlearnerError,
    no_such_node,
)
from superlearner.errors.sandboxes import needs_reload
from superlearner.pickling.classes.program_edits import CodeComparison, StoredCode, edited_names
from superlearner.sandbox.actors.server import ActorClass, setup_of, with_class
from superlearner.sandbox.payloads import imported_code, payload
from superlearner.sandbox.payloads.by_value import objects_in

#: Seconds that a sandbox has to describe its code: for a warning, and for the decision to reload.
_WARNING_TIMEOUT = 2.0
_RELOAD_TIMEOUT = 60.0
_REPLACE = 'if_exists="replace" starts afresh as declared, but deletes the state.'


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
    #: The names of the classes whose doubtful edits are meant.
    accepted: Sequence[str] = ()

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
            if self.if_exists is None or error.id != self.spec.id:  # ``__init__`` may create other sandboxes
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
            await self._check_placement()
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

    async def _check_placement(self) -> None:
        """Raise if the cluster would refuse the spec even without the old sandbox."""
        ask = self.session.transport.ask
        spec = self.spec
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
            self._warn(
                'already exists, and is not durable. Declare it once with if_exists="reload" to make it durable with '
                "its state, or pass durable=False."
            )
        self._warn_of_ignored(found)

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
        actor = setup_of(self.application)
        becomes_durable = needs_upgrade(stored, old, self.application)
        is_durable = actor is not None and actor.durable and not becomes_durable
        # Before the actor is asked: it does not respond if its call blocks the event loop.
        hanging.blocks_a_fix = is_durable and (bool(found.code.edited) or self._has_edited_globals(stored))
        try:
            yield from self._compare_running(stored, found, _RELOAD_TIMEOUT)
        except SandboxFailed as error:
            if needs_reload(error.reason):
                found.code.edited.add("the application")
            else:
                yield self._restart_failed()
                self._warn("had failed, and was restarted to reload it.", alone=True)
                yield from self._compare_running(stored, found, _RELOAD_TIMEOUT)
        # An actor keeps its stored arguments, and the id of its process even if the class was renamed.
        new = self.application
        if actor is not None and old is not None:
            new = with_class(old, actor.factory, found.functions)
        self._note_application(stored.application)
        if found.code.edited or old is None:
            if self.first_shard is not None:
                yield from self.first_shard.try_later_shards(id, new, self.accepted)
                yield self.first_shard.check(id)
            hanging.blocks_a_fix = is_durable
            handle: SandboxHandle[Any] = SandboxHandle(self.session, id)
            prepared = yield handle._prepare_reload(new)  # noqa: SLF001
            application = next_version(prepared[0], prepared[1:])(stored.application)
            try:
                yield handle._reload(  # noqa: SLF001
                    *prepared,
                    replaces=digest(stored.application),
                    accepted=self.accepted,
                    application=application,
                )
            except VersionChanged:
                return None
            self._note_application(application)
            if actor is not None:
                self._warn_of_constructor(found.constructors | found.code.edits_behind(actor.factory))
            if actor is None and found.arguments:
                self._warn(
                    f"was reloaded, but its processes keep their states, so the new {', '.join(found.arguments)} "
                    f"takes effect only when a process starts afresh. {_REPLACE}"
                )
                found.arguments.clear()
        if becomes_durable:  # after the reload, whose code may be what lets the state be saved
            try:
                yield from make_durable(self.session, self.spec, new)
            except VersionChanged:
                return None
            found.options -= {"durable", "max_concurrency"}
        self._warn_of_ignored(found)
        return found.code.edited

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
        pairs = []
        if not needs_upgrade(stored, old, self.application):
            pairs.append((_durability(stored), _durability(self.spec)))
        is_unsynced = stored.checkpoint.durability == "reply" and stored.checkpoint.fsync is False
        if is_unsynced and self.spec.checkpoint.fsync is not False:
            pairs.append(("stored with fsync=False", "synced"))
        if old is not None:
            pairs.insert(0, (_kind(old), _kind(self.application)))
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

    def _warn_of_constructor(self, edited: Collection[str]) -> None:
        if edited:
            self._warn(
                "was reloaded, but __init__ did not run, so the object keeps the attributes that it had before you "
                f"edited {', '.join(sorted(edited))}. Unless its __setstate__ converts them, set them in a method, "
                f"or give new ones a default in the class. {_REPLACE}"
            )

    def _warn_of_ignored(self, found: Differences) -> None:
        names = [*(f"option {name}" for name in sorted(found.options)), *found.arguments]
        if names:
            stays = "The stored value stays" if len(names) == 1 else "The stored values stay"
            self._warn(f"already exists, and differs in {', '.join(names)}. {stays}. {_REPLACE}")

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
        return None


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


def _durability(spec: SandboxSpec) -> str:
    return "durable" if spec.checkpoint.durability == "reply" else "not durable"


def _kind(application: Any) -> str:
    return "an application" if setup_of(application) is None else "an actor"
