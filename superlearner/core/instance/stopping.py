"""The one way to stop a healthy host and keep its state: for a migration, a restart, or a node that shuts down.

The states of a stop, in order. A stage gives way to the next at its deadline, and the host halts as soon as the work of
any stage is done. An admitted message makes a halted host work again. Each goal includes those before it.

=========  =====================================================  =====================================================
state      meaning                                                reason
=========  =====================================================  =====================================================
stopping   `HoldMessages`: new requests wait or are refused.      The backlog must end, but two sandboxes that stop
           `Admission` lets in what other stops need.             together must not wait for each other.
backlog    A `Stage`: queued messages still begin.                Their senders count them as delivered.
handlers   A `Stage`: only running handlers continue.             The backlog may be endless. The rest is counted.
methods    A `Stage`: async handlers are no longer awaited.       A state can be saved without an async handler's
                                                                  effect, but not with half of a method's.
halted     A `Goal`: the stage's work is done. What threads and   The final checkpoint may not know of it, and the next
           tasks still send is held.                              host would send it again.
replied    A `Goal`: its durable replies are released.            Sealing would withhold them. This suffices if the
                                                                  node stays, and sends the rest in order.
delivered  A `Goal`: its messages have arrived.                   A host on another node could overtake them.
retriable  A `Goal`: as ``answered``, or the next host can retry  A migration need not pause callers for replies that
           the calls of this idle actor.                          no code waits for.
answered   A `Goal`: its calls with request ids have replies.     If their receiver crashes, they must be sent again in
                                                                  order, and this node may be gone by then.
tentative  `InstanceState.may_resume`: it has wound down, and     ``client.restart()`` may yet fail, after which
           waits for its node to close.                           `quiescing.cancel_wind_down` lets it serve again.
sealed     `SealHost`: nothing enters or leaves.                  A reply would confirm a change that the final
                                                                  checkpoint lacks.
saved      `Outcome.stored`: the final checkpoint exists.         Later checkpoints are kept only for a rollback, as
                                                                  the next host may have started from this one.
finished   `PlannedStop.finish`: the host has exited, and the     Until then, a rollback could still deliver what is
           losses are reported.                                   held.
abandoned  `PlannedStop.abandoned`, from any earlier state: no    A rollback releases what was held. After a fence or a
           further step is taken, and nothing is reported.        destroy, the state is no longer wanted.
=========  =====================================================  =====================================================

The operations differ only in their `Deadlines`, and in what they do about an `Outcome` without a checkpoint.

Rare cases, which the manual leaves out:

- In ``restart_group``, and when a cluster closes, all sandboxes first finish their work. The time that one waits for
  the others does not count towards its deadlines.
- During ``restart_group``, a drain waits, and a new member cannot be found until the old ones have stopped.
- On a node that shuts down, a sandbox with a large state stops answering the others early, to have time to save.
- A call that waits for a Dask future is part of the backlog.
- The new instance in a migration holds its outgoing messages until the commit, except for a call that it makes while
  starting, and earlier messages to the same sandbox. If a rollback may repeat those, an alert says so.
- ``restart()`` of an unresponsive sandbox waits only until the deadline for the backlog.
- A concurrent method with ``__checkpoint_at_await__`` may run until the deadline for deferred replies. The state is
  then saved as it is at the method's current ``await``.
- A GenServer with synchronous handlers may continue past the deadline for the backlog. It is interrupted between two
  messages, in time for saving: after 20 s in a migration, 10 s in a restart, and 2 s in a shutdown (6 s if retired).
  On a simulated cluster it cannot be interrupted, so up to 500 queued messages count as one running handler.
- ``__actor_stop__`` and ``terminate`` can still send messages and get replies after the host has halted.
- The undelivered messages of a group member that restarts on another node count as dropped.
- In ``client.restart()`` and ``client.restart_workers()``, the sandboxes of all those workers first finish their work,
  for up to 3 s, or a quarter of Dask's ``timeout`` if that is less. If the restart then fails, the sandboxes on the
  remaining workers resume.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import field, replace
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.instance.decisions import (
    AwaitHost,
    DrainRequests,
    Goal,
    HaltHost,
    HoldMessages,
    InterruptBacklog,
    ReadClock,
    RecordDropped,
    RecordEvent,
    SaveState,
    SealHost,
    Spawn,
    Steps,
    TakeUnsent,
)
from superlearner.errors import CheckpointFailed, StaleEpoch

#: The bytes per second at which a final checkpoint is expected to be taken and stored.
_SAVE_RATE = 50 * 2**20
#: Seconds for which even the largest sandbox serves its neighbours.
_MIN_PATIENCE = 0.5


@immutable
class Deadlines:
    """The limits of one kind of stop, in seconds from its beginning."""

    #: For queued messages and deferred replies.
    backlog: float
    #: Replaces `backlog` for the queued messages if calls remain by then.
    calls: float
    #: For async handlers, counted from the end of the backlog. The state can be saved without their effects.
    handlers: float
    #: For an actor's methods and plain handlers, during which the state cannot be saved.
    methods: float
    #: For a backlog of plain handlers that was blocking the host when the stop began.
    blocking: float
    #: For outgoing messages, and for the sandboxes that stop together. None: the node stays, and sends the messages
    #: before those of the next host.
    handover: float | None = None
    #: When to take a checkpoint as a precaution, if the node may be killed before the final one.
    precaution: float | None = None
    #: Whether the next host starts from the final checkpoint right away, and so can retry the calls of an idle actor.
    passes_on: bool = False

    def patience(self, size: int) -> float:
        """Return how long a sandbox with a state of `size` bytes waits for the others on its leaving node.

        A stuck neighbour must not use up the time that it needs for saving.

        >>> [SHUTDOWN.patience(mebibytes * 2**20) for mebibytes in (0, 50, 500)]
        [2.5, 1.5, 0.5]
        """
        return max(_MIN_PATIENCE, (self.handover or self.methods) - size / _SAVE_RATE)


MIGRATION = Deadlines(
    backlog=5.0, calls=20.0, handlers=5.0, methods=30.0, blocking=20.0, handover=25.0, passes_on=True
)
#: The backlog gets little time, as it may be stuck.
RESTART = Deadlines(backlog=1.0, calls=1.0, handlers=5.0, methods=11.0, blocking=10.0)
#: A nanny kills a worker that takes more than 4 s to close; the rest of that time is for saving.
SHUTDOWN = Deadlines(
    backlog=2.0, calls=2.0, handlers=0.5, methods=11.0, blocking=2.0, handover=2.5, precaution=0.5
)
#: Of a worker that exits on its own.
RETIREMENT = replace(SHUTDOWN, blocking=6.0, handover=6.0)
#: Seconds for the reply and the messages of a method that has outlasted the other deadlines.
_LAST_WORDS = 0.1


@immutable
class Outcome:
    """What a stop has saved and dropped."""

    #: The final checkpoint, as `InstanceState.checkpoint` describes it; None if there is none, because of `failure`.
    stored: Mapping[str, Any] | None = None
    failure: str = ""
    #: The number of messages to the sandbox whose effects that checkpoint lacks.
    unhandled: int = 0
    #: The number of its own messages that were not delivered, by receiver.
    unsent: Mapping[str, int] = field(default_factory=dict)


def report(outcome: Outcome) -> Steps[None]:
    """Record the losses of a stop."""
    if outcome.stored is None:
        reason = (
            f"it could not save before it stopped ({outcome.failure}), so unsaved changes and queued messages "
            "may be lost"
        )
        yield RecordEvent("checkpoint_failed", reason, {"final": True})
    if outcome.unhandled:
        yield RecordEvent("messages_dropped", detail={"dropped": outcome.unhandled})
    for receiver, count in outcome.unsent.items():
        yield RecordDropped(receiver, count)


class PlannedStop:
    """The stop of one host. Operations that overlap share it, so the shorter deadlines apply."""

    def __init__(self) -> None:
        self.outcome = Outcome(failure="its node shut down first")
        #: Set by a rollback.
        self.abandoned = False
        #: Whether a final checkpoint was asked for; `wind_down` alone does not.
        self.saves = False
        self._wound_down = False
        #: Seconds that winding down has taken.
        self._spent = 0.0
        self._sealed = False

    def run(
        self, deadlines: Deadlines, save: Callable[[], Steps[Outcome]], *, together: bool = False
    ) -> Steps[Outcome]:
        """Stop the host's work, and take its final checkpoint with `save`; `together` is as in `Admission`."""
        began = yield ReadClock()
        if not self.saves and deadlines.handover is None:
            began -= self._spent  # a group member's own time counts, but not its wait for the others
        self.saves = True
        try:
            yield from self.wind_down(deadlines, together=together)
            yield from self._hand_over(deadlines, began)
            self._sealed = True
            # A message may have been admitted at the last moment.
            yield HoldMessages(admits="none")
            yield from self._halt(deadlines, began)
            yield SealHost(deadlines.passes_on)
            if self.outcome.stored is None:
                self.outcome = yield from save()
            self._check()
        except CheckpointFailed as error:
            if self.abandoned:
                return Outcome(failure=error.reason)
            yield SealHost()
            self.outcome = replace(self.outcome, failure=error.reason)
        return self.outcome

    def wind_down(self, deadlines: Deadlines, *, together: bool) -> Steps[None]:
        """Work off the backlog, and let the running handlers return; the host still serves what is admitted.

        Sandboxes that stop together on several nodes all do this before the first is sealed.
        """
        if self._wound_down:
            yield InterruptBacklog(deadlines.blocking)
            return
        began = yield ReadClock()
        yield HoldMessages(admits="stopping" if together else "needed")
        yield InterruptBacklog(deadlines.blocking)
        if deadlines.precaution is not None:
            yield Spawn(self._save_early(deadlines.precaution))
        drained = yield DrainRequests(deadlines.backlog)
        self._check()
        backlog_ends = began + (deadlines.backlog if drained else deadlines.calls)
        stays = deadlines.handover is None and not together
        yield HaltHost("backlog")
        # A call with a request id may have to be sent again, in order, until it has its reply.
        settled: Goal = "retriable" if deadlines.passes_on else "answered"
        if not (yield from self._reach("replied" if stays else settled, backlog_ends)):
            yield HaltHost("handlers")
            handlers_end = min(backlog_ends + deadlines.handlers, began + deadlines.methods)
            yield from self._reach("replied" if stays else "delivered", handlers_end)
        self._wound_down = True
        self._spent = (yield ReadClock()) - began

    def _hand_over(self, deadlines: Deadlines, began: float) -> Steps[None]:
        goal: Goal = "replied" if deadlines.handover is None else "delivered"
        if self._sealed or (yield from self._reach(goal, began + min(deadlines.handlers, deadlines.methods))):
            return
        yield from self._halt(deadlines, began)
        limit = deadlines.methods if deadlines.handover is None else deadlines.handover
        yield from self._reach(goal, max(began + limit, (yield ReadClock()) + _LAST_WORDS))

    def _halt(self, deadlines: Deadlines, began: float) -> Steps[None]:
        yield HaltHost("methods")
        if not (yield from self._reach("halted", began + deadlines.methods)):
            raise CheckpointFailed(None, f"the sandbox did not respond within {deadlines.methods:g} s")

    def _reach(self, goal: Goal, deadline: float) -> Steps[bool]:
        reached: bool = yield AwaitHost(goal, max(0.0, deadline - (yield ReadClock())))
        self._check()
        return reached

    def _check(self) -> None:
        # After every wait: nothing would undo a step that follows the rollback.
        if self.abandoned:
            raise CheckpointFailed(None, "the move was given up meanwhile")

    def _save_early(self, seconds: float) -> Steps[None]:
        with suppress(CheckpointFailed, StaleEpoch):
            if not (yield AwaitHost("answered", seconds)) and not self._sealed:
                yield SaveState()

    def finish(self, *, moved: bool) -> Steps[None]:
        """Report the outcome, now that the host has exited and no rollback can follow."""
        self.outcome = replace(self.outcome, unsent=(yield TakeUnsent(withdraw=moved)))
        yield from report(self.outcome)
