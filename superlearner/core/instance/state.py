"""The state of one instance: how its host is started, restarted and stopped, and when the instance gives up."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Literal

from superlearner.core.control.instructions import DESTROYED, StartInstance
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.set_aside import own_part
from superlearner.core.instance.checkpoints import InstanceCheckpoints
from superlearner.core.instance.decisions import (
    AllowCheckpoint,
    AwaitRecovery,
    CancelSleeps,
    CheckHost,
    EndCheckpoint,
    FailRequests,
    FlushReports,
    ForwardRequests,
    HaltHost,
    HoldMessages,
    HoldRequests,
    HostCheckpoint,
    Interrupted,
    KillHost,
    ReadClock,
    RecordEvent,
    RefuseRequests,
    ResumeHost,
    RunExclusively,
    SaveState,
    SealHost,
    SendReport,
    SettleReplies,
    Sleep,
    Spawn,
    StartedHost,
    StartHost,
    Steps,
    StopHost,
    WatchHost,
)
from superlearner.core.instance.restore_candidates import (
    RestoreCandidates,
    damage,
    does_not_load,
    fetch,
    find,
)
from superlearner.core.instance.stopping import RESTART, Deadlines, Outcome, PlannedStop
from superlearner.core.node_reports import InstanceExitedReport, InstanceRestartedReport, Restoration
from superlearner.core.supervision.restart import RESTORED, Backoff, Intensity, should_restart
from superlearner.errors import CheckpointFailed, StaleEpoch, StartFailed, SuperlearnerError, in_words
from superlearner.errors.phrases import UNFIT
from superlearner.errors.sandboxes import is_from_other_python

Status = Literal["starting", "running", "restarting", "migrating", "stopping", "stopped", "failed"]
#: Seconds that the control plane has to handle the report of a restart before requests are passed to the new host.
REPORT_TIMEOUT = 0.25
_LAUNCHES = "launches"
_RESTARTS = "restarts"
_INTERRUPTED = "it was stopped meanwhile"


class InstanceState:
    """The state of an instance, and the rules that change it; `superlearner.core.instance.quiescing` has the others."""

    def __init__(self, order: StartInstance) -> None:
        self._order = order
        self.spec = order.spec
        self.status: Status = "starting"
        #: Its exit reason.
        self.reason: Any = None
        #: The number of host restarts.
        self.restarts = 0
        #: True from a migration's checkpoint until its end: the effect of a reply sent now would be lost.
        self.migrating = False
        #: The stop that keeps the host's state, until its outcome is reported or it is rolled back.
        self._planned: PlannedStop | None = None
        #: Whether it is being stopped, so that nothing more may start.
        self.stopping = False
        #: Whether it has only wound down, for a stop that may yet be called off.
        self.may_resume = False
        #: Which supervisor of the current host gave up, and why: the root then exits with ``shutdown``.
        self.gave_up: str | None = None
        #: Whether a host has started, and has not been seen to exit.
        self.host_up = False
        #: The states that the last checkpoint lacks, as in `HostCheckpoint`.
        self.skipped: tuple[tuple[str, str], ...] = ()
        self.budget = Intensity(order.spec.max_restarts, order.spec.max_seconds)
        self.checkpoints = InstanceCheckpoints(order)

    @property
    def exited(self) -> bool:
        """Whether it has exited permanently."""
        return self.status in ("stopped", "failed")

    @property
    def can_save(self) -> bool:
        """Whether it has a host whose state a stop could keep."""
        return self._planned is not None or (self.host_up and self.status in ("running", "migrating"))

    # -- Starts

    def start(self) -> Steps[dict[str, Any]]:
        """Start the first host; return its ``pid``, ``restored`` (``[epoch, seq]`` or None) and ``restored_at``.

        Raises `StartFailed` if the application starts from no checkpoint that `RestoreCandidates` allows.
        """
        try:
            return (yield from self._launch(first=True))
        except StartFailed as error:
            yield from self._close(error.reason, "stopped")
            raise

    def _launch(
        self, reason: Any = None, wanted: CheckpointVersion | None = None, *, first: bool = False
    ) -> Steps[dict[str, Any]]:
        """Start a host from the version that is `wanted`, else from the first candidate that works.

        `reason` says why it restarts; None for the first host. If `wanted` does not load, ``refused`` says why.
        """
        candidates = RestoreCandidates(self._order, self.checkpoints, first=first)
        # Outside the lock: this may wait for other nodes, and `stop` must not.
        version = wanted or (yield from candidates.next())
        launch = self._launch_from(version, candidates, reason, asked=wanted is not None)
        started: dict[str, Any] = yield RunExclusively(_LAUNCHES, launch)
        return started

    def _launch_from(
        self, version: CheckpointVersion | None, candidates: RestoreCandidates, reason: Any, *, asked: bool
    ) -> Steps[dict[str, Any]]:
        # A host that was restored, or skipped a bad checkpoint, takes its own checkpoint immediately.
        dirty = version is not None or candidates.loss(None) is not None
        refused: dict[str, str] = {}
        while True:
            try:
                host = yield from self._start_host(version, dirty=dirty, strict=asked or candidates.strict)
                break
            except StartFailed as error:
                why = in_words(error.reason)
                needs_program = is_from_other_python(why) and not asked
                if version is None or isinstance(error, Interrupted) or self.stopping or needs_program:
                    raise  # an older version would lose what this one has, though nothing is wrong with it
                if (candidates.strict or UNFIT in why) and not asked:
                    raise type(error)(does_not_load(version.version, error.reason), self.spec.id) from error
                yield from candidates.refuse(version, error.reason)
                if asked:
                    refused = {"refused": does_not_load(version.version, error.reason)}
                else:
                    candidates.set_aside(version)
            asked = False
            version = yield from candidates.next()
        restored = yield from self._finish_restore(version, candidates, host)
        started = {"pid": host.pid, **restored}
        if reason is not None:
            self.restarts += 1
            # Report first, so that a client that gets a reply finds the new host in the registry.
            yield SendReport(
                InstanceRestartedReport(
                    sandbox=self.spec.id,
                    epoch=self._order.epoch,
                    reason=reason,
                    pid=host.pid,
                    restored=Restoration.of(started),
                )
            )
            yield FlushReports(REPORT_TIMEOUT)
        if self.migrating:
            # Its successor may be starting from the same checkpoint.
            yield HoldMessages(admits="none")
            yield HaltHost("methods")
            yield SealHost()
        elif not self.stopping:
            self.status = "running"
            self.checkpoints.awaits_other_host = True
            yield ForwardRequests()
        yield WatchHost()
        return started | refused

    def _finish_restore(
        self, version: CheckpointVersion | None, candidates: RestoreCandidates, host: StartedHost
    ) -> Steps[dict[str, Any]]:
        """Report what a new host has lost, and save what it has converted; return what it was restored from."""
        restored: dict[str, Any] = {"restored": None, "restored_at": None}
        if version is not None:
            restored = {"restored": list(version.version), "restored_at": version.at}
            restored |= {"restored_from": host.source} if host.source else {}
            if host.dropped is None:
                self.checkpoints.aside.release(version)
            else:
                candidates.set_aside(version)
                yield RecordEvent("state_lost", host.dropped, candidates.advice())
        if (loss := candidates.loss(version)) is not None:
            yield RecordEvent("state_lost", loss, restored | candidates.advice())
        if host.converted:
            try:
                yield from self.checkpoint()
            except CheckpointFailed as error:
                reason = (
                    f"its converted state could not be saved, so the checkpoint is unchanged: {error.reason}"
                )
                self.host_up = False
                yield KillHost(reason)
                raise StartFailed(reason, self.spec.id) from error
        return restored

    def _start_host(
        self, version: CheckpointVersion | None, *, dirty: bool, strict: bool
    ) -> Steps[StartedHost]:
        if version is not None and not version.intact:
            raise StartFailed(damage(version), self.spec.id)
        if self.stopping:
            raise Interrupted(_INTERRUPTED, self.spec.id)
        self.gave_up = None
        self.host_up = False
        host: StartedHost = yield StartHost(None if version is None else own_part(version), dirty, strict)
        self.host_up = True
        return host

    # -- Host exits

    def host_exited(
        self, reason: Any, detail: Mapping[str, Any] | None = None, *, counts: bool = True
    ) -> Steps[None]:
        """Restart the host after an unexpected exit; after a deliberate one, the rule that caused it continues.

        Unless the exit `counts`, the first attempt is made whatever the restart type and the intensity.
        """
        if self.status not in ("running", "migrating"):
            return
        self.host_up = False
        if not self.migrating:
            self.status = "restarting"
            yield HoldRequests()
        yield FailRequests(reason)
        because = {"because": self.gave_up} if reason == "shutdown" and self.gave_up is not None else {}
        yield RecordEvent("host_exited", reason, {**(detail or {}), **because})
        yield Spawn(self._recover(reason, counts=counts), recovers=True)

    def _recover(self, reason: Any, *, counts: bool) -> Steps[None]:
        """Restart the host while the intensity allows; otherwise report that the instance has exited."""
        try:
            yield KillHost()
        except SuperlearnerError as error:
            # Surviving processes may still act, so another node is safer for the next start.
            yield from self._exited(str(error), gave_up=True)
            return
        while not self.stopping:
            if counts:
                if not should_restart(self.spec.restart, reason):
                    yield from self._exited(reason, gave_up=False)
                    return
                self.budget, allowed = self.budget.spend((yield ReadClock()))
                if not allowed:
                    yield from self._exited(reason, gave_up=True)
                    return
                yield Sleep(Backoff().wait(len(self.budget.restarts)))
            counts = True
            try:
                yield from self._launch(reason)
            except StartFailed as error:
                reason = error.reason
            else:
                return

    def _exited(self, reason: Any, *, gave_up: bool) -> Steps[None]:
        # A group decides by the reason, as a supervisor does, so a member's reason stays unchanged.
        if gave_up and reason == "shutdown" and self.gave_up is not None and self.spec.group is None:
            reason = f"shutdown: {self.gave_up}"
        yield from self._close(reason, "failed" if gave_up else "stopped")
        yield SendReport(
            InstanceExitedReport(
                sandbox=self.spec.id, epoch=self._order.epoch, reason=reason, gave_up=gave_up
            )
        )

    def _close(self, reason: Any, status: Literal["stopped", "failed"]) -> Steps[None]:
        self.status = status
        self.reason = reason
        yield RefuseRequests(status)
        yield FailRequests(reason)

    # -- Requests

    def restart(self, reason: str) -> Steps[dict[str, Any]]:
        """Restart the host from its newest checkpoint, taken first if it still responds.

        Raises `StartFailed`, and closes the instance, if it does not start or had exited permanently.
        """
        # Exclusively, since a client without a reply may have retried.
        started: dict[str, Any] = yield RunExclusively(_RESTARTS, self._restart(reason))
        return started

    def after_restarts(self, steps: Steps[None]) -> Steps[None]:
        """Take these steps once no `restart` or `restore` is in progress."""
        yield RunExclusively(_RESTARTS, steps)

    def restore(
        self, epoch: int, seq: int, pinned: Sequence[CheckpointVersion] = ()
    ) -> Steps[dict[str, Any]]:
        """Start the host again from a stored or `pinned` checkpoint, and store its state as the newest.

        Raises
        ------
        CheckpointFailed
            There is no such checkpoint, or the application does not start from it.
        StartFailed
            The host did not start again; the instance has been closed.
        """
        stored: dict[str, Any] = yield RunExclusively(_RESTARTS, self._restore(epoch, seq, pinned))
        return stored

    def _restore(self, epoch: int, seq: int, pinned: Sequence[CheckpointVersion]) -> Steps[dict[str, Any]]:
        if self.status != "running":
            raise CheckpointFailed(self.spec.id, f"the sandbox is {self.status}")
        try:
            versions = yield from fetch(self._order, self.checkpoints)
        except Interrupted as error:
            raise CheckpointFailed(self.spec.id, f"nothing was restored, as {error.reason}") from None
        if (version := find([*versions, *pinned], (epoch, seq))) is None:
            raise CheckpointFailed(self.spec.id, f"there is no checkpoint {seq} of epoch {epoch}")
        started = yield from self._restart(f"{RESTORED} {seq} of epoch {epoch}", version)
        stored = yield from self.checkpoint()
        if "refused" in started:
            reason = f"{started['refused']}; the sandbox keeps its current state"
            raise CheckpointFailed(self.spec.id, reason)
        return stored

    def _restart(self, reason: str, version: CheckpointVersion | None = None) -> Steps[dict[str, Any]]:
        yield AwaitRecovery()
        if self.exited:
            # This has been reported: another instance may have been started in its place by now.
            raise StartFailed(f"it had ended before: {in_words(self.reason)}", self.spec.id)
        if self.stopping:
            raise Interrupted(_INTERRUPTED, self.spec.id)
        # From here on, the host's exit is expected, and the next checkpoint covers all replies.
        self.status = "restarting"
        yield HoldRequests()
        # Whatever the outcome: a host that cannot save needs the restart most.
        deadlines = RESTART if (yield CheckHost()) else replace(RESTART, methods=RESTART.backlog)
        # A restore does not start from the final checkpoint, so that can pass on no calls.
        deadlines = replace(deadlines, passes_on=version is None)
        yield from self.plan_stop().run(deadlines, self.save)
        yield StopHost(reason)
        self.host_up = False
        yield FailRequests(reason)
        yield from self._finish_stop()
        yield ResumeHost()  # only now, so that the held replies are discarded
        try:
            return (yield from self._launch(reason, version))
        except StartFailed as error:
            yield from self._exited(error.reason, gave_up=True)
            raise

    def stop(self, reason: str, keep: Deadlines | None = None) -> Steps[None]:
        """Stop gracefully, or by force after the spec's ``shutdown`` seconds; idempotent.

        With `keep`, take a final checkpoint first, as one of several sandboxes that stop together.
        """
        if self.exited:
            return
        deadlines = keep if self.can_save else None
        is_graceful = self.status == "running" or deadlines is not None
        stop = self._planned
        is_wanted = deadlines is not None or (self.stopping and stop is not None and stop.saves)
        if stop is not None and stop.outcome.stored is None and (reason == DESTROYED or not is_wanted):
            self.abandon_stop()  # its state is no longer wanted
        yield from self.refuse_all("stopped")
        if deadlines is not None:
            yield from self.plan_stop().run(deadlines, self._save_for_successor, together=True)
        if not is_graceful:
            yield KillHost(reason)
            yield from self._finish_stop()  # before anything slow, as the node may be about to leave
        if self.migrating:
            # The next owner has stored nothing yet, and this node may be about to leave, too.
            yield from self.checkpoints.complete(reports=False)
        # Under the lock, no start is in progress.
        ended = yield RunExclusively(_LAUNCHES, _stop_host(reason))
        yield AwaitRecovery()
        yield from self._finish_stop()
        yield from self._close(reason if ended is None else ended, "stopped")

    def _save_for_successor(self) -> Steps[Outcome]:
        outcome = yield from self.save()
        if outcome.stored and "trouble" in outcome.stored:  # it may not outlive this node
            raise CheckpointFailed(self.spec.id, outcome.stored["trouble"])
        # After the stop, the next epoch begins, and the control plane would reject the report of this checkpoint.
        yield FlushReports(REPORT_TIMEOUT)
        return outcome

    def fence(self, reason: str) -> Steps[None]:
        """Stop immediately, not gracefully: another instance may have taken over."""
        if self._planned is not None and self._planned.outcome.stored is None:
            self.abandon_stop()  # the guarantees for crashes apply
        yield from self.refuse_all("fenced")
        yield KillHost(reason)
        yield from self.stop(reason)

    def plan_stop(self) -> PlannedStop:
        """Return the host's stop, which another operation may have begun."""
        self._planned = self._planned or PlannedStop()
        return self._planned

    def abandon_stop(self) -> None:
        """End the host's stop without a report."""
        self.plan_stop().abandoned = True
        self._planned = None

    def _finish_stop(self) -> Steps[None]:
        if (stop := self._planned) is not None:
            self._planned = None
            yield from stop.finish(moved=self.migrating)

    def refuse_all(self, why: str) -> Steps[None]:
        """Reject all requests, and start nothing more."""
        self.status = "stopping"
        self.stopping = True
        self.may_resume = False
        yield CancelSleeps()
        yield RefuseRequests(why)

    # -- Checkpoints

    def checkpoint(self) -> Steps[dict[str, Any]]:
        """Take a checkpoint now, and replicate it.

        Returns
        -------
        dict
            ``epoch``, ``seq``, ``size`` in bytes and the ``nodes`` that have it; ``incomplete`` when a state could
            not be saved: which one, and why; ``trouble`` when it is not stored where it should be: why.

        Raises
        ------
        CheckpointFailed
            The host cannot take one, or the node refuses it.
        """
        outcome = yield from self.save()
        return dict(outcome.stored or {})

    def save(self, first: str | None = None) -> Steps[Outcome]:
        """Take a checkpoint as `checkpoint` does, and count the messages whose effects it lacks.

        Without durable replies, only the peer `first` gets its replica now; see `InstanceCheckpoints.replicate`.
        """
        try:
            saved, version = yield SaveState()
        except CheckpointFailed as error:
            raise CheckpointFailed(self.spec.id, error.reason) from None
        except StaleEpoch as error:
            raise CheckpointFailed(self.spec.id, str(error)) from error
        stored = yield from self.checkpoints.replicate(version, None if self.checkpoints.durable else first)
        if self.checkpoints.durable:
            trouble = yield from self.checkpoints.make_durable(version)
            yield SettleReplies(saved.mark, trouble)
            if trouble is None:  # it may have waited for another host
                stored.pop("trouble", None)
        if saved.incomplete is not None:
            stored |= {"incomplete": saved.incomplete}
        return Outcome(stored, unhandled=saved.unhandled)

    def store(self, saved: HostCheckpoint, at: float) -> Steps[CheckpointVersion]:
        """Number a checkpoint that the host made at Unix time `at`, and store it on this node.

        Raises
        ------
        StaleEpoch, CheckpointFailed
            The node refuses it; or it lacks a state, and would replace the checkpoint that durable replies rely on.
        """
        if saved.skipped != self.skipped and not saved.refuses_creation:
            self.skipped = saved.skipped
            kind = "checkpoint_incomplete" if saved.skipped else "checkpoint_complete"
            yield RecordEvent(kind, detail={"skipped": dict(saved.skipped)})
        if saved.skipped and self.checkpoints.durable:
            yield SettleReplies(saved.mark, saved.incomplete)
            yield EndCheckpoint()
            raise CheckpointFailed(self.spec.id, saved.incomplete)
        try:
            return (yield from self.checkpoints.store(saved, at))
        except (StaleEpoch, CheckpointFailed) as error:
            if self.checkpoints.durable:
                yield SettleReplies(saved.mark, str(error))
            raise

    def host_saved(self, saved: HostCheckpoint, at: float) -> Steps[None]:
        """Store and replicate a checkpoint that the host took by its policy, or for durable replies."""
        try:
            version = yield from self.store(saved, at)
        except (StaleEpoch, CheckpointFailed) as error:
            if saved.skipped and self.checkpoints.durable:
                yield AllowCheckpoint()  # `store` records this failure once, not for each reply
            else:
                yield from self.save_failed(str(error), saved.mark)
        else:
            yield Spawn(self._replicate(version, saved))

    def save_failed(self, reason: str, mark: int) -> Steps[None]:
        """Record that such a checkpoint failed; the one before it still counts."""
        yield RecordEvent("checkpoint_failed", reason)
        yield from self._settle(mark, reason)

    def _replicate(self, version: CheckpointVersion, saved: HostCheckpoint) -> Steps[None]:
        if not self.checkpoints.durable:
            yield from self.checkpoints.replicate_newest()
            return
        try:
            trouble = yield from self.checkpoints.make_durable(version)
        except Exception as error:  # without an outcome, the host would take no more checkpoints
            trouble = f"{type(error).__name__}: {error}"
        yield from self._settle(saved.mark, trouble)

    def _settle(self, mark: int, trouble: str | None) -> Steps[None]:
        if self.checkpoints.durable:
            yield SettleReplies(mark, trouble)
            yield AllowCheckpoint()


def _stop_host(reason: str) -> Steps[Any]:
    return (yield StopHost(reason))
