"""Implements `Manager.actors`: creates, finds, reloads or replaces the shards of a collection.

The control plane knows only the shards. So that an interrupted creation can be told from a destroyed shard, each shard
is marked as *complete* once all exist, and before the program gets a proxy.
"""

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from superlearner._util.interrupts import suppress_errors
from superlearner._util.signatures import signature_of
from superlearner.cluster.client.actors.collection import Collection, destroy_shards, without_docs
from superlearner.cluster.client.actors.new_actor import NewActor
from superlearner.cluster.client.actors.options import OPTIONS, check_for_collection
from superlearner.cluster.client.actors.proxy import Actor
from superlearner.cluster.client.actors.session_calls import SessionCalls
from superlearner.cluster.client.connection import validation
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.sandboxes.first_shard import FirstShard, Superseded
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.names import find_shards
from superlearner.cluster.client.sandboxes.options import sandbox_spec
from superlearner.core.durability.shards import (
    COLLECTION,
    ShardId,
    number_of_shards,
    shard_ids,
    validate_name,
    validate_shards,
)
from superlearner.errors import (
    InvalidSpec,
    NoSandbox,
    ReloadFailed,
    SandboxExists,
    SuperlearnerError,
    did_you_mean,
)
from superlearner.otp.messages import safe_repr
from superlearner.sandbox.actors.entities.shard_server import ShardServer, refuse_hooks
from superlearner.sandbox.calls.actor_messages import Completion
from superlearner.sandbox.payloads import payload

#: Seconds that a shard has to say whether it is complete. If all exist, one that is busy for longer counts as that.
_BUSY_AFTER = 1.0
#: The same if a shard is missing. Silence then proves nothing: the others may be stuck, or still starting.
_SILENT_AFTER = 30.0


def new_shard(cls: Any, name: Any, shards: Any, options: Mapping[str, Any]) -> NewActor:
    """Check a declaration, and return what all its shards have in common, with the collection's name as the id."""
    if not inspect.isclass(cls):
        raise InvalidSpec(
            f'{safe_repr(cls)} is not a class; nothing was created. Use actors(Cart, name="carts") to create a '
            'collection, or actors("carts") to look one up.'
        )
    name = validate_name(name)
    validate_shards(shards)
    refuse_hooks(cls)
    for option in options.keys() - OPTIONS.keys():
        raise InvalidSpec(
            f"A collection has no option {option!r}; nothing was created. Its class gets only the key. "
            f"{did_you_mean(option, [*OPTIONS, 'shards'])}".rstrip()
        )
    check_for_collection(options)
    create: Callable[..., Any] = cls
    try:
        with suppress(ValueError):  # a class written in C
            signature_of(create).bind("key")
    except TypeError as error:
        raise InvalidSpec(
            f"An entity is created as {cls.__name__}(key), which fails: {error}; nothing was created. Define "
            "__init__(self, key)."
        ) from None

    new = NewActor.of(functools.partial(create, "key"), (), {**options, "name": name, "durable": True})
    labels = {**new.options.get("labels", {}), COLLECTION: name}
    return replace(new, args=(), options={**new.options, "labels": labels}, server=ShardServer)


@dataclass(frozen=True)
class CollectionDeclaration:
    """A collection as a program asks for it."""

    session: Session
    name: str
    #: None unless the caller has passed it.
    shards: int | None
    #: The manager's ways to declare and to look up one actor.
    declare_actor: Callable[[NewActor, FirstShard], Steps[Actor]]
    find_actor: Callable[[str], Awaitable[Actor]]

    async def find(self) -> Collection:
        """Return the existing collection."""
        found = await find_shards(self.session, self.name)
        if not found:
            raise self._absent(f"Declare it with cluster.actors(cls, name={self.name!r}).")
        shards = shard_ids(self.name, number_of_shards(found, self.shards))
        if not await self._is_complete(shards, found):
            if not set(shards) <= set(found):
                raise self._absent("Its declaration is still running, or was interrupted: declare it again.")
            await self._complete(shards)

        self.session.state_warnings.name_shards(self.name, shards)
        proxies = await asyncio.gather(*(self.find_actor(str(one)) for one in shards), return_exceptions=True)
        for proxy in proxies:
            if isinstance(proxy, Actor):  # a failed shard must not make the others unreachable
                return self._proxy(shards, proxy)
        assert isinstance(proxies[0], BaseException)
        raise proxies[0]

    def apply(self, new: NewActor) -> Steps[Collection]:
        """Create the collection, or treat an existing one as ``if_exists`` says."""
        found = yield find_shards(self.session, self.name)
        if found and new.if_exists == "replace":
            sandbox_spec(new.id, validation.serialized_application(new.application()), new.options)
            shards = shard_ids(self.name, self.shards or number_of_shards(found, None))
            yield self._check_ids(shards, found)
            yield destroy_shards(self.session, found)
            try:
                return (yield from self._create(new, shards))
            except Exception as error:
                _explain(error, f'if_exists="replace" had already destroyed the old {self.name!r}.')
                raise

        shards = shard_ids(self.name, number_of_shards(found, self.shards))
        if not (found and (yield self._is_complete(shards, found))):
            yield self._check_ids(shards, found)
            return (yield from self._create(new, shards))
        return (yield from self._redeclare(new, shards))

    def _create(self, new: NewActor, shards: list[ShardId]) -> Steps[Collection]:
        """Create the shards. Some may exist, from an interrupted declaration or from another program's.

        The program that creates the first shard has won, as it would with an actor.
        """
        self.session.state_warnings.name_shards(self.name, shards)
        unfinished: set[str] = self.session.attached.setdefault(CollectionDeclaration, set())
        is_retry = new.if_exists is None and self.name in unfinished
        overrides = is_retry or new.if_exists in ("reload", "replace")
        first = FirstShard(self.session, str(shards[0]))
        try:
            proxy = yield from self.declare_actor(
                replace(new, id=first.id, if_exists="reload" if overrides else None), first
            )
        except SandboxExists:
            return (yield from self._join(new, shards))

        unfinished.discard(self.name)
        try:
            try:
                for shard in shards[1:]:
                    yield from self.declare_actor(replace(new, id=str(shard), if_exists="reload"), first)
            except Superseded:
                yield self._copy_first(shards)
            yield self._complete(shards)
        except BaseException:
            unfinished.add(self.name)  # so that this program can simply try again
            raise
        return self._proxy(shards, proxy)

    def _join(self, new: NewActor, shards: list[ShardId]) -> Steps[Collection]:
        """Finish another program's creation with its code, since that program may have been interrupted."""
        yield self._copy_first(shards)
        yield self._complete(shards)
        return (yield from self._redeclare(new, shards))

    async def _copy_first(self, shards: list[ShardId]) -> None:
        """Create the missing shards like the first one."""
        ask = self.session.transport.ask
        first = await ask("spec", sandbox=str(shards[0]))
        for shard in shards[1:]:
            with suppress(SandboxExists):
                await ask("create", spec=replace(first, id=str(shard)))

    def _redeclare(self, new: NewActor, shards: list[ShardId]) -> Steps[Collection]:
        """Compare or reload one shard after the other. A rollback would give the old code converted entities."""
        if new.if_exists is None:
            taken = SandboxExists(self.name)
            taken.advice = f"It is a collection, which cluster.actors({self.name!r}) returns. {taken.advice}"
            raise taken
        self.session.state_warnings.name_shards(self.name, shards)
        first = FirstShard(self.session, str(shards[0]))
        proxies: list[Actor] = []
        try:
            with suppress(Superseded):
                for shard in shards:
                    existing = replace(new, id=str(shard), must_exist=True)
                    proxies.append((yield from self.declare_actor(existing, first)))
        except Exception as error:
            if new.if_exists == "reload" and (proxies or not isinstance(error, ReloadFailed)):
                _explain(error, (yield self._versions(shards, len(proxies))), has_changed=bool(proxies))
            raise
        if not (yield self._is_complete(shards, shards)):  # the first shard was starting, not busy
            yield self._complete(shards)
        return self._proxy(shards, proxies[0])

    async def _versions(self, shards: list[ShardId], done: int) -> str:
        """Describe a reload that has stopped after `done` shards."""
        lines = []
        for shard in shards:
            version = "an unknown version"
            with suppress_errors(Exception):
                versions = await SandboxHandle(self.session.awaited(), str(shard)).versions()  # type: ignore[misc]
                version = f"version {next(one.number for one in versions if one.current)}"
            outcome = (
                "as declared" if shard.number < done else "failed" if shard.number == done else "not tried"
            )
            lines.append(f"\n  {shard}: {version}, {outcome}")
        return (
            f"The reload of {self.name!r} has stopped at {shards[done]}, and the shards before it keep the new code. "
            f"Fix the cause, and declare it again to finish. The shards now run:{''.join(lines)}"
        )

    async def _check_ids(self, shards: list[ShardId], found: list[ShardId]) -> None:
        """Refuse to create a collection whose name, or one of whose ids, belongs to another sandbox."""
        ids = {info.id for info in await self.session.transport.ask("sandboxes")}
        taken = ids & {*map(str, shards), *([] if found else [self.name])}
        # Listed again, as another program may be creating the same collection.
        if taken and (others := taken - set(map(str, await find_shards(self.session, self.name)))):
            error = SandboxExists(min(others))
            error.advice = (
                "It is not part of a collection. Choose another name, or destroy that sandbox first."
            )
            raise error

    async def _is_complete(self, shards: list[ShardId], found: list[ShardId]) -> bool:
        """Return whether the creation has finished; raise if a shard was destroyed since."""
        if set(shards) <= set(found):
            with suppress(TimeoutError, SuperlearnerError):  # its own calls report why it does not respond
                async with asyncio.timeout(_BUSY_AFTER):
                    return await self._ask(shards[0], marks=False)
            return True

        try:
            if not await self._is_any_marked([shard for shard in shards if shard in found]):
                return False
        except TimeoutError:
            missing = [str(shard) for shard in shards if shard not in found]
            error = NoSandbox(missing[0])
            error.advice = (
                f"The collection {self.name!r} lacks {', '.join(missing)}; nothing was changed. Only its other shards "
                f"know whether entities were lost, and they have not responded within {_SILENT_AFTER:g} s. Try again "
                "when they do."
            )
            raise error from None
        # Listed again, as another program may have just completed it.
        if lost := sorted(set(shards) - set(await find_shards(self.session, self.name))):
            error = NoSandbox(str(lost[0]))
            error.advice = (
                f"The collection {self.name!r} has lost {', '.join(map(str, lost))}, and the entities there; nothing "
                "was changed. Restore the state directory from a backup, or delete the remaining entities too, with "
                'if_exists="replace".'
            )
            raise error
        return True

    async def _is_any_marked(self, shards: list[ShardId]) -> bool:
        """Ask the shards concurrently, so that a stuck one delays nothing if another says yes."""
        answers = [asyncio.create_task(self._ask(shard, marks=False)) for shard in shards]
        try:
            for answer in asyncio.as_completed(answers, timeout=_SILENT_AFTER):
                if await answer:
                    return True
            return False
        finally:
            for task in answers:
                task.cancel()
            await asyncio.gather(*answers, return_exceptions=True)

    async def _complete(self, shards: list[ShardId]) -> None:
        """Mark the shards, the first one last: it answers for all."""
        # Of two programs that create different numbers of shards, at least the later one sees the other's here.
        others = set(await find_shards(self.session, self.name)) - set(shards)
        if others and not await self._ask(shards[-1], marks=False):
            await destroy_shards(self.session, shards)
            raise InvalidSpec(
                f"Another program has declared {self.name!r} with shards={min(others).shards} at the same time; "
                "nothing was created here. Use the same number in both."
            )
        for shard in reversed(shards):
            await self._ask(shard, marks=True)

    async def _ask(self, shard: ShardId, *, marks: bool) -> bool:
        kind, body, *_ = await SessionCalls.of(self.session).call_actor(str(shard), Completion(marks), None)
        answer = payload.loads(body, "the reply")
        if kind == "error":
            raise answer
        return bool(answer)

    def _absent(self, advice: str) -> NoSandbox:
        error = NoSandbox(self.name)
        error.template = "There is no collection {target!q}."
        error.advice = advice
        return error

    def _proxy(self, shards: list[ShardId], shard: Actor) -> Collection:
        described = without_docs(shard._described)  # noqa: SLF001
        calls = SessionCalls.of(self.session)
        return Collection(self.name, len(shards), described, shard._address, calls.cluster_id, calls)  # noqa: SLF001


def _explain(error: Exception, text: str, *, has_changed: bool = True) -> None:
    """Add what a declaration has done before one shard's error."""
    if isinstance(error, SuperlearnerError):
        error.definite = error.definite and not has_changed
        own = error.advice.removeprefix(ReloadFailed.advice)  # which is not true of the collection
        error.advice = f"{own} {text}".lstrip()
    if not isinstance(error, SuperlearnerError) or text not in str(error):
        error.add_note(text)
