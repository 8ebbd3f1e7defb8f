"""The frames about an actor's methods, timers, stored calls and steps."""

from typing import NamedTuple, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.durability.steps import TaskOrder, TaskOutcome
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.instance.waiting_calls import Attempt
from superlearner.sandbox.protocol.codec import Frame


class StoredCallId(NamedTuple):
    """Identifies a stored call at its receiver."""

    sender: str
    #: In decimal, as it is too large for a frame's integers.
    number: str


# -- To the host


@immutable_kw_only
class PauseTimers(Frame):
    """The instance has stopped passing on requests, or has resumed."""

    paused: bool


@immutable_kw_only
class PauseStoredCalls(Frame):
    """Refuse stored calls and run no timers, so that a reload precedes them; or resume."""

    paused: bool


@immutable_kw_only
class EndHold(Frame):
    """A client waits for deliveries, so the actor must no longer wait for its declaration."""


@immutable_kw_only
class RenewHold(Frame):
    """Other sandboxes are still being restored, so the program cannot have declared the actor yet."""


@immutable_kw_only
class SaveAnswers(Frame):
    """Take a checkpoint without the stored calls that were answered."""


@immutable_kw_only
class TaskEnded(Frame):
    """The response to `RunTask`."""

    id: str
    outcome: TaskOutcome


# -- To the node


@immutable_kw_only
class Raised(Frame):
    """A method has raised. The node cannot see that in the response, whose status is ``OK``."""


@immutable_kw_only
class TimerRunning(Frame):
    """A timer, or a failed call that the actor retries on itself, begins or has finished."""

    id: str
    running: bool


@immutable_kw_only
class StoredCallRunning(Frame):
    """The actor begins a stored call; with None, it has finished."""

    call: StoredCallId | None


@immutable_kw_only
class BatchRunning(Frame):
    """The actor begins these durable calls, and may run all of them before it responds to the first."""

    numbers: list[int]


@immutable_kw_only
class BatchProgress(Frame):
    """Which call is running in the batch of stored calls that has begun with `first`; see `inspection_files`."""

    first: StoredCallId
    running: StoredCallId


@immutable_kw_only
class CallProgress(Frame):
    """While a shard's calls overtake each other: this one begins, or is queued behind another."""

    number: int
    has_begun: bool


@immutable_kw_only
class MethodWaiting(Frame):
    """An entity's timer or stored call releases its shard to other calls, or has finished since."""

    timer: str | None
    call: StoredCallId | None
    waits: bool


@immutable_kw_only
class LastAttemptWaiting(Frame):
    """An entity's method that one more crash would end releases its shard to other calls, or has finished since."""

    attempt: Attempt
    waits: bool


@immutable_kw_only
class CodeRunning(Frame):
    """While a last attempt waits: a method begins or resumes; with None, it has returned or is at an ``await``."""

    attempt: Attempt | None


@immutable_kw_only
class OutboxChanged(Frame):
    """The status of the actor's stored calls has changed."""

    status: OutboxStatus


@immutable_kw_only
class RunTask(Frame):
    """A stored checkpoint has a step, so its task may run."""

    order: TaskOrder


@immutable_kw_only
class ReleaseTasks(Frame):
    """A stored checkpoint no longer has the steps of these tasks."""

    ids: list[str]


ToHost: TypeAlias = PauseTimers | PauseStoredCalls | EndHold | RenewHold | SaveAnswers | TaskEnded
ToNode: TypeAlias = (
    Raised
    | TimerRunning
    | StoredCallRunning
    | BatchRunning
    | BatchProgress
    | CallProgress
    | MethodWaiting
    | LastAttemptWaiting
    | CodeRunning
    | OutboxChanged
    | RunTask
    | ReleaseTasks
)
