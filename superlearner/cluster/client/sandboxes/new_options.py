"""Gives an existing sandbox the options of a declaration, with a restart that keeps its state."""

from collections.abc import Collection
from dataclasses import dataclass, fields, replace
from typing import Any, Self

from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.core.control.version_history import digest
from superlearner.core.message_reports import TRACED
from superlearner.core.spec import PROMOTION, Checkpoint, SandboxSpec
from superlearner.errors import CheckpointFailed, InvalidSpec, unsaved_advice
from superlearner.errors.phrases import CANNOT_BE_SAVED
from superlearner.sandbox.actors.server import setup_of, with_setup

#: The labels that superlearner adds, and a declaration therefore lacks.
OWN_LABELS = (TRACED, PROMOTION)


def needs_upgrade(stored: SandboxSpec, old: Any, new: Any) -> bool:
    """Return whether the application `new` is a durable actor and `old` is not; `old` is None if it does not load."""
    before = setup_of(old)
    after = setup_of(new)
    was_durable = stored.checkpoint.durability == "reply" and (before is None or before.durable)
    return after is not None and after.durable and not was_durable


@dataclass(frozen=True)
class NewOptions:
    """The options that a declaration changes."""

    sandbox: str
    #: The new values of the fields of its spec, and of an actor's setup.
    of_spec: dict[str, Any]
    of_actor: dict[str, Any]

    @classmethod
    def of(
        cls, stored: SandboxSpec, old: Any, declared: SandboxSpec, new: Any, names: Collection[str]
    ) -> Self:
        """Take the options with these `names` from `declared` and its application `new`; the others stay."""
        of_spec = {each.name: getattr(declared, each.name) for each in fields(declared) if each.name in names}
        if "labels" in of_spec:
            own = {key: value for key, value in stored.labels.items() if key in OWN_LABELS}
            of_spec["labels"] = {**declared.labels, **own}
        if "checkpoint" not in of_spec and _promises_less(stored.checkpoint, declared.checkpoint):
            of_spec["checkpoint"] = replace(
                stored.checkpoint, durability="reply", fsync=declared.checkpoint.fsync
            )

        of_actor = {}
        if (after := setup_of(new)) is not None:
            of_actor = {name: getattr(after, name) for name in after._fields if name in names}
            # The calls of an actor with durable replies must not overlap.
            if needs_upgrade(stored, old, new) or (
                "checkpoint" in of_spec and _is_durable(declared.checkpoint)
            ):
                of_actor |= {"durable": after.durable, "max_concurrency": 1}
            if (before := setup_of(old)) is not None:
                of_actor = {name: value for name, value in of_actor.items() if value != getattr(before, name)}
        return cls(stored.id, of_spec, of_actor)

    def __bool__(self) -> bool:
        """Return whether any option changes."""
        return bool(self.of_spec or self.of_actor)

    async def check_state(self, session: Session) -> None:
        """Take a checkpoint; raise `InvalidSpec` if the restart would lose a state that cannot be saved."""
        try:
            why = (await session.transport.ask("checkpoint", sandbox=self.sandbox)).get("incomplete")
        except CheckpointFailed as error:
            if CANNOT_BE_SAVED not in str(error.reason):
                error.advice = "The sandbox keeps running with its earlier options. Declare it again."
                raise
            why = error.reason
        if why is None:
            return
        if self.of_actor.get("durable"):
            refused = "cannot become durable, which is the default"
            otherwise = "pass durable=False"
        else:
            refused = "cannot get other options without a restart"
            otherwise = "declare its options as before"
        raise InvalidSpec(
            f"{self.sandbox!r} {refused}: {why}. It keeps running with its state. {unsaved_advice(why)} Or {otherwise}."
        )

    def apply(self, session: Session, application: Any, pickled: bytes) -> Steps[bytes]:
        """Restart the sandbox, which has this `application`, and return the new one, pickled.

        Raises `VersionChanged` if another program has replaced the application.
        """
        changes = dict(self.of_spec)
        if self.of_actor:
            changes["application"] = serialized_application(with_setup(application, **self.of_actor))
        yield session.transport.ask(
            "respecify", sandbox=self.sandbox, changes=changes, replaces=digest(pickled)
        )
        return bytes(changes.get("application", pickled))


def _is_durable(policy: Checkpoint) -> bool:
    return policy.durability == "reply"


def _promises_less(stored: Checkpoint, declared: Checkpoint) -> bool:
    """Return whether a declaration expects replies to be stored, or synced, and they are not."""
    is_unsynced = stored.fsync is False and declared.fsync is not False
    return _is_durable(declared) and (is_unsynced or not _is_durable(stored))
