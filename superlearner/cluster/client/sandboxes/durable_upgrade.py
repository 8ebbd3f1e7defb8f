"""Makes an existing actor durable, and keeps its state."""

from dataclasses import replace
from typing import Any

from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.core.control.version_history import digest
from superlearner.core.spec import SandboxSpec
from superlearner.errors import CheckpointFailed, InvalidSpec, unsaved_advice
from superlearner.errors.phrases import CANNOT_BE_SAVED
from superlearner.sandbox.actors.server import setup_of


def needs_upgrade(stored: SandboxSpec, old: Any, new: Any) -> bool:
    """Return whether the application `new` is a durable actor and `old` is not; `old` is None if it does not load."""
    before = setup_of(old)
    after = setup_of(new)
    was_durable = stored.checkpoint.durability == "reply" and (before is None or before.durable)
    return after is not None and after.durable and not was_durable


def make_durable(session: Session, declared: SandboxSpec, application: Any) -> Steps[None]:
    """Restart the actor as a durable one; `application` has the code that it runs, and its stored arguments.

    Raises `InvalidSpec` if its state cannot be saved, and `VersionChanged` if another program was faster.
    """
    stored: SandboxSpec = yield session.transport.ask("spec", sandbox=declared.id)
    yield _check_state(session, declared.id)
    yield session.transport.ask(
        "respecify",
        sandbox=declared.id,
        checkpoint=replace(stored.checkpoint, durability="reply", fsync=declared.checkpoint.fsync),
        application=serialized_application(_as_durable(application)),
        replaces=digest(stored.application),
    )


async def _check_state(session: Session, id: str) -> None:
    """Take a checkpoint, since the restart would lose a state that cannot be saved."""
    try:
        why = (await session.transport.ask("checkpoint", sandbox=id)).get("incomplete")
    except CheckpointFailed as error:
        if CANNOT_BE_SAVED not in str(error.reason):
            error.advice = "The actor was not made durable, and keeps running. Declare it again."
            raise
        why = error.reason
    if why is not None:
        raise InvalidSpec(
            f"{id!r} cannot become durable, which is the default: {why}. It keeps running with its state. "
            f"{unsaved_advice(why)} Or pass durable=False."
        )


def _as_durable(application: Any) -> Any:
    setup = setup_of(application)
    assert setup is not None
    (actor,) = application.children
    args = tuple(setup._replace(durable=True, max_concurrency=1))
    return replace(application, children=(replace(actor, args=args),))
