"""One call of a durable actor or an entity; `superlearner.sandbox.actors.turns.runner` runs it."""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

from superlearner.core.durability.stored_calls import TimerKey
from superlearner.core.durability.timer_chains import Tick
from superlearner.errors import NotSerializable, unsaved_advice
from superlearner.otp.lowlevel import snapshots
from superlearner.pickling.savepoints.outside_data import Snapshot
from superlearner.pickling.savepoints.unpicklable import first_unpicklable
from superlearner.pickling.savepoints.variables import Variables
from superlearner.sandbox.actors.held_actors import Reference
from superlearner.sandbox.calls.actor_messages import MethodResult
from superlearner.sandbox.payloads.unpicklable import find_unpicklable

#: Calls a function in the actor's thread.
InThread = Callable[[Callable[[], Any]], Awaitable[Any]]


class Turn(ABC):
    """A call, with its savepoint and the effects that wait for its end."""

    def __init__(self) -> None:
        #: The method that it calls, or the attribute that it reads.
        self.name = ""
        #: False for a read-only method.
        self.writes = True
        #: False for a stored call or a timer.
        self.has_caller = True
        #: Its place in a chain if it is a timer, or the retry of one; and the timer that its end removes.
        self.tick: Tick | None = None
        self.consumed: TimerKey | None = None
        self.had_running_work = False
        #: The threads and tasks from before it, if it has no caller.
        self.earlier_work: list[str] = []
        #: The objects that this work refers to, until its entity is known.
        self.earlier_held: list[Any] = []
        #: Whether its object could be pickled when it began.
        self.has_savepoint = True
        #: The variables that no savepoint has, as they were then; None if it cannot change any.
        self.outside: Snapshot | None = None
        #: The method and the arguments of each timer that it sets, and the timers that it cancels.
        self.new_timers: dict[TimerKey, tuple[str, Any, Any]] = {}
        self.cancelled: set[TimerKey] = set()
        #: The receiver, method and arguments of each call that it stores. References keep unnamed receivers alive.
        self.stored: list[tuple[str, str, bytes]] = []
        self.receivers: list[Reference] = []
        #: The receiver of each ordinary call that it has made, while that has no reply.
        self.open_calls: dict[Future[Any], str] = {}
        #: Whether it has ended with the state, timers and stored calls that the previous turn has left.
        self.changes_nothing = False
        #: Whether it counts as a change whatever it does, so that it need not watch the code.
        self.repeats_change = False
        #: Whether it runs directly after another call of its batch.
        self.is_following = False
        #: Whether the batch's previous call has changed nothing, so that its check of the code still holds.
        self.follows_unchanged = False
        #: Whether the actor was seen without threads and tasks after its method had returned.
        self.left_nothing_running = False
        #: Returns whether the variables of the state's classes are as they were when it began.
        self.has_same_code: Callable[[], bool] = lambda: False
        #: `ClusterGateway.sent` when it began.
        self.sent_before = 0
        #: Whether an undo has put back the object, and dropped the timers and stored calls.
        self.is_restored = False
        #: What that undo has left, which a retry would repeat.
        self.remains: list[str] = []

    @property
    def is_undone(self) -> bool:
        """Whether a retry would take effect once."""
        return self.is_restored and not self.remains

    def release(self) -> None:
        """Drop the arguments and receivers of its effects, once those are applied or undone."""
        self.new_timers = dict.fromkeys(self.new_timers, ("", (), {}))
        self.stored.clear()
        if self.tick is not None:
            self.tick.release()
        self.receivers.clear()
        self.earlier_held = []
        self.outside = None
        self.has_same_code = lambda: False  # it refers to classes that a reload may replace

    @abstractmethod
    def begin(self) -> None:
        """Prepare for the method, in its thread and context."""

    def resume(self) -> None:  # noqa: B027 - optional
        """Prepare for the rest of an async method, which runs in another context."""

    def note_error(self) -> None:  # noqa: B027 - optional
        """Learn that the call has raised, before it is saved or undone."""

    @abstractmethod
    def save(self) -> NotSerializable | None:
        """Take the next savepoint; return the error to refuse the call with if that fails."""

    def commit(self, outcome: MethodResult) -> MethodResult:
        """Finish a turn that is kept, and return its reply."""
        return outcome

    @abstractmethod
    def allows_checkpoint(self) -> bool:
        """Return whether a checkpoint during its method can leave out all that this changes; from any thread."""

    @abstractmethod
    def has_unsavable_variable(self) -> bool:
        """Return whether a checkpoint would fail now. A running method may yet remove what it has put there."""

    def is_reachable(self, held: list[Any]) -> bool:
        """Return whether running work, which refers to `held`, may have changed what an undo would put back."""
        return True

    @abstractmethod
    async def undo(self, in_thread: InThread, *, has_running_work: bool) -> bool:
        """Put the savepoint back; return False if that is not possible."""

    def note_changed_variables(self, names: list[str]) -> None:
        """Record the variables that an undo has left as they are."""
        self.remains += [f"any change to {name} stays" for name in names]

    def discard_unpicklable(self) -> None:  # noqa: B027 - optional
        """Make the state savable again, after `undo` has failed."""


def refusal_for_variable(variables: Variables) -> NotSerializable | None:
    """Return the error for a call that has left one of these variables unpicklable; None if all can be pickled."""
    if (spoiled := first_unpicklable(variables)) is None:
        return None
    title, raised = spoiled
    error = NotSerializable(title, snapshots.describe_failure(raised))
    error.definite = False  # its calls to others, and its outside effects, are not undone
    error.advice = unsaved_advice(title)
    return error


def why_unpicklable(value: Any, raised: Exception) -> str:
    """Describe the exception that pickling an actor's object or an entity has raised."""
    reason = snapshots.describe_failure(raised)

    def dump(part: Any) -> None:
        try:
            snapshots.dumps(part)
        except Exception as error:
            # A part that fails differently is not the cause: __getstate__ may leave it out.
            if snapshots.describe_failure(error) == reason:
                raise

    where, _ = find_unpicklable(value, dump)
    return f"{reason} (it is at {where})" if where else reason
