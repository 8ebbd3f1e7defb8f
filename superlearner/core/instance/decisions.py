"""The decisions of an instance's rules, as immutable values, and the functions that run a rule.

A rule is a generator: it yields a decision, receives its outcome, and continues. An error of the outcome is raised at
the ``yield``. So a rule needs neither a clock nor an event loop, and a real node and the simulator run the same one:

>>> def wait_for_work() -> Steps[str]:
...     at = yield ReadClock()
...     return f"ready at {at}"
>>> run_now(wait_for_work(), {ReadClock(): 3.0}.get)
'ready at 3.0'
"""

from collections.abc import Awaitable, Callable, Generator, Mapping
from dataclasses import field
from typing import Any, Literal, TypeAlias, TypeVar

from superlearner._util.immutable import immutable
from superlearner.core.control.instructions import Addresses
from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.instance.admission import Admits
from superlearner.core.instance.stages import Stage
from superlearner.core.node_reports import InstanceReport
from superlearner.core.snapshot.saved_values import HostValues
from superlearner.errors import StartFailed
from superlearner.errors.phrases import CANNOT_BE_SAVED

T = TypeVar("T")
#: Each includes the previous one; `superlearner.core.instance.stopping` has the table of stages and goals.
Goal = Literal["halted", "replied", "delivered", "retriable", "answered"]


class Interrupted(StartFailed):
    """A start was interrupted externally, which says nothing about the checkpoint or the application."""


class StartTimedOut(StartFailed):
    """The host was killed because it was not ready within the ``start_timeout``."""


@immutable
class HostCheckpoint:
    """A checkpoint as the host took it."""

    payload: Content
    next_serial: int = 1
    #: Processes whose state could not be saved, each with the reason.
    skipped: tuple[tuple[str, str], ...] = ()
    #: The mark of `superlearner.core.durability.replies.ReplyGate` that was set when it was taken.
    mark: int = 0
    #: As in `CheckpointVersion`.
    manifest: bytes = b""
    segments: tuple[Content, ...] = ()
    #: A summary of each state by process name; None unless the sandbox is traced or watched.
    values: HostValues | None = None
    #: The Unix time at which the host began it, sent with the values: a replay orders it among the calls.
    taken_at: float | None = None
    #: The number of casts and sends that were queued or being handled; counted only for `SaveState`.
    unhandled: int = 0
    #: Whether the missing state is that of a new actor, whose creator gets the error and destroys the sandbox.
    refuses_creation: bool = False

    @property
    def incomplete(self) -> str | None:
        """Which state is missing, and why; None when it is complete.

        >>> HostCheckpoint(b"", skipped=(("shop", "it holds a lock"),)).incomplete
        "the state of 'shop' cannot be saved: it holds a lock"
        """
        if not self.skipped:
            return None
        process, why = self.skipped[0]
        return f"the state of {process!r} {CANNOT_BE_SAVED}: {why}"


@immutable
class StartedHost:
    """A host whose application runs."""

    pid: int | None
    #: Whether ``code_change`` has converted a state of the checkpoint.
    converted: bool = False
    #: Which states of the checkpoint were not restored, and why; None if all were.
    dropped: str | None = None
    #: The `HostCheckpoint.values` of the checkpoint, and where it was read.
    values: HostValues | None = None
    source: str | None = None


@immutable
class Decision:
    """The base of all decisions."""


#: A rule: decisions, and the value that it returns at the end.
Steps: TypeAlias = Generator[Decision, Any, T]


async def run[T](
    steps: Steps[T], execute: Callable[[Decision], Any], wait: Callable[[Decision], Awaitable[Any]]
) -> T:
    """Run a rule and return its value; `execute` handles `Immediate` decisions, and `wait` the others."""
    try:
        decision = next(steps)
        while True:
            try:
                outcome = execute(decision) if isinstance(decision, Immediate) else await wait(decision)
            except BaseException as error:
                decision = steps.throw(error)
            else:
                decision = steps.send(outcome)
    except StopIteration as end:
        value: T = end.value
        return value


def run_now[T](steps: Steps[T], execute: Callable[[Decision], Any]) -> T:
    """Run a rule whose decisions are all `Immediate`, outside of a coroutine."""
    try:
        decision = next(steps)
        while True:
            try:
                outcome = execute(decision)
            except Exception as error:
                decision = steps.throw(error)
            else:
                decision = steps.send(outcome)
    except StopIteration as end:
        value: T = end.value
        return value


# -- Immediate decisions


@immutable
class Immediate(Decision):
    """The base of the decisions that take no time."""


@immutable
class ReadClock(Immediate):
    """Return the monotonic time in seconds."""


@immutable
class CheckHost(Immediate):
    """Return whether the host is running and responsive."""


@immutable
class HoldRequests(Immediate):
    """Queue new requests until there is a host again."""


@immutable
class ForwardRequests(Immediate):
    """Send the queued requests to the host, in order, and each new one."""


@immutable
class RefuseRequests(Immediate):
    """Refuse the queued requests and each new one: nothing was done."""

    #: ``moving``, ``stopped``, ``failed`` or ``fenced``.
    why: str


@immutable
class FailRequests(Immediate):
    """Fail the requests in flight: their host has exited."""

    reason: Any


@immutable
class HoldMessages(Immediate):
    """Hold the messages from other sandboxes until `SealHost`, except those that `Admission` allows."""

    admits: Admits


@immutable
class HaltHost(Immediate):
    """Have the host halt when it has finished this stage; from then on, hold the messages that it sends."""

    stage: Stage


@immutable
class InterruptBacklog(Immediate):
    """After `seconds`, have the host begin no further message, even if a backlog keeps it from reading its orders."""

    seconds: float


@immutable
class SealHost(Immediate):
    """Hold back all replies and messages of the host: another may start from a checkpoint without their effects."""

    #: Whether an idle actor leaves its unanswered calls with request ids to that host, in its final checkpoint.
    passes_on: bool = False


@immutable
class ResumeHost(Immediate):
    """Undo `HoldMessages`, `HaltHost` and `SealHost`, releasing what they have held."""


@immutable
class TakeUnsent(Immediate):
    """Drop the held messages of a host that has exited; return how many each receiver has lost."""

    #: Whether to drop its earlier messages that still wait for their receivers too, as they would arrive out of order.
    withdraw: bool


@immutable
class RecordDropped(Immediate):
    """Record that messages from this sandbox to another were dropped."""

    receiver: str
    count: int


@immutable
class SettleReplies(Immediate):
    """Release the durable replies that a checkpoint covers, or fail them."""

    mark: int
    #: Why the checkpoint is not durable; None if it is.
    trouble: str | None


@immutable
class AllowCheckpoint(Immediate):
    """Let the host take its next checkpoint for durable replies."""


@immutable
class EndCheckpoint(Immediate):
    """Notify the host that its last large checkpoint is stored, or has failed."""


@immutable
class ReadVersions(Immediate):
    """Return the checkpoints in the node's own store, newest first."""


@immutable
class StoreVersion(Immediate):
    """Put a checkpoint into the node's own store; it may refuse with `StaleEpoch` or `CheckpointFailed`."""

    version: CheckpointVersion


@immutable
class SendReport(Immediate):
    """Send a report to the control plane; reports arrive in order."""

    report: InstanceReport


@immutable
class RecordEvent(Immediate):
    """Record an event about the sandbox."""

    kind: str
    reason: Any = None
    detail: Mapping[str, Any] = field(default_factory=dict)


@immutable
class CancelSleeps(Immediate):
    """End every `Sleep`, including later ones."""


@immutable
class WatchHost(Immediate):
    """Call `InstanceState.host_exited` when the current host exits, or now if it has exited."""


@immutable
class Spawn(Immediate):
    """Run a rule in the background."""

    steps: Steps[None]
    #: Whether it restarts an exited host; see `AwaitRecovery`.
    recovers: bool = False


# -- Awaited decisions


@immutable
class Sleep(Decision):
    """Wait for `seconds`; return False if `CancelSleeps` ends the wait."""

    seconds: float


@immutable
class RunExclusively(Decision):
    """Run a rule while holding the lock of this name, and return its value."""

    name: str
    steps: Steps[Any]


@immutable
class AwaitRecovery(Decision):
    """Wait until no background rule restarts a host."""


@immutable
class StartHost(Decision):
    """Start a host and return a `StartedHost`; on `StartFailed`, the host has been cleaned up."""

    #: The checkpoint to restore; None starts from scratch.
    version: CheckpointVersion | None
    #: Whether the host must take a checkpoint immediately.
    dirty: bool
    #: Whether the start must fail if any state in the checkpoint cannot be restored.
    strict: bool = False


@immutable
class StopHost(Decision):
    """Stop the host, by force after the spec's ``shutdown`` seconds; return its exit reason, None without a host."""

    reason: str


@immutable
class KillHost(Decision):
    """Kill the host with all its processes; fails with a `SuperlearnerError` when some survive."""

    reason: str | None = None


@immutable
class SaveState(Decision):
    """Have the host take a checkpoint and pass it to `InstanceState.store`; return it and its version.

    It fails with `CheckpointFailed` or `StaleEpoch`.
    """


@immutable
class AwaitHost(Decision):
    """Wait until a stopping host reaches a goal; return False after `seconds`, raise `CheckpointFailed` if it exits.

    For any goal but ``halted``, also wait for the sandboxes of its node that stop together with it.
    """

    goal: Goal
    seconds: float


@immutable
class DrainRequests(Decision):
    """Wait until no request is in flight; return False after `seconds`."""

    seconds: float


@immutable
class FetchVersions(Decision):
    """Return the checkpoints that the node and these other nodes hold, newest first."""

    sources: Addresses


@immutable
class ReplicateVersion(Decision):
    """Store a checkpoint on other nodes, and in the state directory; return the `Replication`."""

    version: CheckpointVersion
    to: Addresses
    #: Whether durable replies wait for it.
    replies_wait: bool = False
    #: Whether the state directory gets it, too, even if another node takes it.
    written: bool = True


@immutable
class FlushReports(Decision):
    """Wait until the control plane has handled all reports so far; return False after `seconds`."""

    seconds: float
