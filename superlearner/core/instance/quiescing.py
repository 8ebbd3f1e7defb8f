"""Quiesce an instance for a migration, after which it may resume, or before its node shuts down."""

from contextlib import suppress
from typing import Any

from superlearner.core.instance.decisions import (
    ForwardRequests,
    RefuseRequests,
    ResumeHost,
    SaveState,
    Spawn,
    Steps,
    TakeUnsent,
)
from superlearner.core.instance.state import InstanceState
from superlearner.core.instance.stopping import MIGRATION, SHUTDOWN, Deadlines, Outcome, report
from superlearner.errors import CheckpointFailed, StaleEpoch


def quiesce(
    state: InstanceState, target: str | None = None, deadlines: Deadlines = MIGRATION
) -> Steps[dict[str, Any]]:
    """Stop the host's work and take its final checkpoint, which `target` gets first.

    On `CheckpointFailed`, the instance continues to serve.
    """
    if state.status != "running":
        raise CheckpointFailed(state.spec.id, f"the sandbox is {state.status}")
    state.status = "migrating"
    state.migrating = True
    yield RefuseRequests("moving")
    stop = state.plan_stop()
    try:
        outcome = yield from stop.run(deadlines, lambda: state.save(first=target))
        return _complete_checkpoint(state.spec.id, outcome)
    except GeneratorExit:
        raise  # no more decisions can be executed
    except BaseException:
        if not stop.abandoned:  # otherwise the next migration may have begun
            yield from resume(state)
        raise


def _complete_checkpoint(sandbox: str, outcome: Outcome) -> dict[str, Any]:
    if outcome.stored is None:
        raise CheckpointFailed(sandbox, outcome.failure)
    if "incomplete" in outcome.stored:  # a migration must not lose a state
        raise CheckpointFailed(sandbox, outcome.stored["incomplete"])
    return dict(outcome.stored)


def wind_down(state: InstanceState, deadlines: Deadlines, *, tentative: bool = False) -> Steps[None]:
    """Prepare for a stop together with sandboxes of other nodes, which this one serves until then.

    If the stop is `tentative`, `cancel_wind_down` may follow instead. A migration or restart is then left to continue.
    """
    steps = _wind_down(state, deadlines, tentative=tentative)
    # An interrupted restart would leave no host for the others to call. Only a closing node has no time to wait.
    yield from state.after_restarts(steps) if deadlines.handover is None else steps


def _wind_down(state: InstanceState, deadlines: Deadlines, *, tentative: bool) -> Steps[None]:
    if state.can_save and (state.status == "running" or not tentative):
        yield from state.refuse_all("moving")
        state.may_resume = tentative
        with suppress(CheckpointFailed):  # the stop itself reports that
            yield from state.plan_stop().wind_down(deadlines, together=True)


def cancel_wind_down(state: InstanceState) -> Steps[bool]:
    """Serve again after a tentative `wind_down`; return False if there was none, or if a stop has followed."""
    if not state.may_resume:
        return False
    state.may_resume = False
    state.stopping = False
    yield from _abandon_stop(state)
    state.status = "running"
    yield ForwardRequests()
    return True


def _abandon_stop(state: InstanceState) -> Steps[None]:
    state.abandon_stop()
    yield ResumeHost()
    yield from report(Outcome({}, unsent=(yield TakeUnsent(withdraw=False))))  # for which there was no room


def leave(state: InstanceState, unreplicated: int, deadlines: Deadlines = SHUTDOWN) -> Steps[None]:
    """Take a final checkpoint, which covers every reply that is ever sent; `InstanceState.stop` reports the outcome.

    Up to `unreplicated` bytes it is not replicated, since the other nodes may be shutting down too.
    """

    def save() -> Steps[Outcome]:
        try:
            saved, version = yield SaveState()
        except StaleEpoch as error:
            raise CheckpointFailed(state.spec.id, str(error)) from error
        if version.total_size > unreplicated:
            yield from state.checkpoints.replicate_newest()
        return Outcome(
            {"epoch": version.epoch, "seq": version.seq, "size": version.size}, unhandled=saved.unhandled
        )

    can_save = state.can_save
    yield from state.refuse_all("moving")
    if can_save:
        yield from state.plan_stop().run(deadlines, save, together=True)


def resume(state: InstanceState) -> Steps[None]:
    """Serve again after a rolled-back migration."""
    was_migrating = state.migrating
    state.migrating = False
    if state.stopping or not was_migrating:
        return  # its replies may not have been saved
    yield from _abandon_stop(state)
    # Without a host it serves again when the next one has been started.
    if state.status == "migrating" and state.host_up:
        state.status = "running"
        yield ForwardRequests()
        yield Spawn(state.checkpoints.complete())
