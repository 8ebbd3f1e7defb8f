"""Quiesce an instance for a migration, after which it may resume, or before its node shuts down."""

from __future__ import annotations

from typing import Any

from superlearner.core.instance.decisions import (
    DrainRequests,
    ForwardRequests,
    FreezeReplies,
    RefuseRequests,
    SaveState,
    Spawn,
    Steps,
    ThawReplies,
)
from superlearner.core.instance.state import InstanceState
from superlearner.errors import CheckpointFailed

#: Seconds for requests in flight to finish, and for queued messages to be handled.
QUIESCE_TIMEOUT = 5.0
#: Additional seconds for handlers that are still working on such a request.
LONG_REQUESTS = 15.0
#: The same limits when the node is shutting down.
LAST_REQUESTS = 2.0
LAST_MESSAGES = 0.5


def quiesce(state: InstanceState, target: str | None = None) -> Steps[dict[str, Any]]:
    """Reject new requests, let those in flight finish, and take a checkpoint, which `target` gets first.

    On `CheckpointFailed`, the instance continues to serve.
    """
    if state.status != "running":
        raise CheckpointFailed(state.spec.id, f"the sandbox is {state.status}")
    state.status = "migrating"
    state.migrating = True
    yield RefuseRequests("moving")
    try:
        if not (yield DrainRequests(QUIESCE_TIMEOUT)):
            # A checkpoint waits for a running handler. A deferred reply may depend on a request that is rejected here:
            # its call fails when the old host stops.
            yield SaveState(LONG_REQUESTS)
        if not state.migrating:
            # After a `resume`, nothing would thaw the replies.
            raise CheckpointFailed(state.spec.id, "the move was given up meanwhile")  # noqa: TRY301
        yield FreezeReplies()
        # Casts and messages that are still in a mailbox would be left behind.
        stored = yield from state.checkpoint(settle=QUIESCE_TIMEOUT, first=target)
        if "incomplete" in stored:  # a migration must not lose a state
            raise CheckpointFailed(state.spec.id, stored["incomplete"])  # noqa: TRY301
    except GeneratorExit:
        raise  # no more decisions can be executed
    except BaseException:
        yield from resume(state)
        raise
    return stored


def leave(state: InstanceState, unreplicated: int) -> Steps[None]:
    """Take a final checkpoint, which covers every reply that is ever sent.

    Up to `unreplicated` bytes it is not replicated, since the other nodes may be shutting down too. On
    `CheckpointFailed` or `StaleEpoch`, the previous checkpoint remains the last.
    """
    serving = state.status in ("running", "migrating")
    yield from state.refuse_all("moving")
    if serving:
        yield DrainRequests(LAST_REQUESTS)
        yield FreezeReplies()
        saved, version = yield SaveState(LAST_MESSAGES)
        state.unhandled = saved.unhandled
        yield from state.report_unhandled()
        if version.total_size > unreplicated:
            yield from state.checkpoints.replicate_newest()


def resume(state: InstanceState) -> Steps[None]:
    """Serve again after a rolled-back migration."""
    state.migrating = False
    state.unhandled = 0
    if state.stopping:
        return  # its replies may not have been saved
    yield ThawReplies()
    # Without a host it serves again when the next one has been started.
    if state.status == "migrating" and state.host_up:
        state.status = "running"
        yield ForwardRequests()
        yield Spawn(state.checkpoints.complete())
