"""Runs each call of a durable actor or an entity as a *turn*, which takes effect as a whole when it ends.

A turn begins with a savepoint, and holds back its timers, cancellations and stored calls. So a checkpoint can be taken
while it is open, and the replies of the finished calls do not wait for it. It ends by pickling what it has changed. It
is undone if that fails, if it has changed data that no checkpoint saves, or if it raises and has no caller: it is then
offered for a retry, which must count once.

Those replies do wait while a class attribute or a global holds a `DurableDict`, a value that cannot be pickled, or an
object that another entity holds too.
"""

from collections import Counter, deque
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from contextvars import copy_context
from typing import Any

from superlearner._util.value_text import cut
from superlearner.errors import SuperlearnerError, UnsavedChange
from superlearner.otp.lowlevel import ServerProcess
from superlearner.otp.messages import one_line
from superlearner.pickling.objects.async_locks import one_call
from superlearner.pickling.savepoints.outside_data import OutsideData
from superlearner.sandbox.actors.method_calls import Raised, failure
from superlearner.sandbox.actors.shard import class_of
from superlearner.sandbox.actors.timers import TimerCall, Timers
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.calls.actor_messages import Delivery, MethodResult
from superlearner.sandbox.payloads.payload import dumps_error, loaded_error

#: Maximum characters of a method's exception in the refusal that replaces it.
_MAX_QUOTED = 200


class Turns:
    """The turns of one process. `run` may be called in the actor's thread, the rest only on the event loop.

    `running_work` describes the threads and tasks of the actor's code, and `thread` runs its plain methods.
    """

    def __init__(
        self,
        process: ServerProcess,
        timers: Timers,
        running_work: Callable[[], list[str]],
        thread: Executor,
    ) -> None:
        self._process = process
        self._timers = timers
        self._running_work = running_work
        self._thread = thread
        self._changes = process.kernel.in_place
        self._changes.is_covered = self._is_covered
        self._changes.is_unsavable = lambda: any(turn.has_unsavable_variable() for turn in self.open[:1])
        #: Returns the objects that the running work refers to. Only an entity can be out of its reach.
        self.held_objects: Callable[[], list[Any]] = list
        #: The turns whose methods are running.
        self.open: list[Turn] = []
        #: The turns that are ending, or whose replies are not recorded yet; oldest first.
        self._ended: deque[Turn] = deque()
        #: The turn of the latest reply; None if that call had none.
        self.last: Turn | None = None
        #: Whether anything else was running at `expect_no_caller`.
        self.had_running_work = False
        self._earlier_work: list[str] = []
        self._earlier_held: list[Any] = []
        self._outside: OutsideData | None = None

    @property
    def _outside_data(self) -> OutsideData:
        cls = class_of(self._process.state)
        if self._outside is None or self._outside.cls is not cls:
            self._outside = OutsideData(cls)
        return self._outside

    def forget_classes(self) -> None:
        """Drop all that refers to the classes which a reload replaces."""
        self._outside = None

    @property
    def _gateway(self) -> Any:
        return self._process.kernel.gateway

    def _is_covered(self) -> bool:
        """Return whether the savepoints have the effects of exactly the calls whose replies are recorded."""
        return bool(self.open) and not self._ended and all(turn.allows_checkpoint() for turn in self.open)

    def expect_no_caller(self) -> None:
        """Prepare for a stored call or a timer. Work that ends during its method would be missed afterwards."""
        self._earlier_work = self._running_work()
        self.had_running_work = bool(self._earlier_work) or bool(self._gateway.open_calls.callbacks())
        self._earlier_held = self.held_objects() if self.had_running_work else []

    def run(self, turn: Turn, name: str, arguments: Any, call: Callable[[], Any]) -> Any:
        """Return the `MethodResult` of `call`, or a coroutine that does; `settle` must follow."""
        turn.has_caller = type(arguments) not in (TimerCall, Delivery)
        if not turn.has_caller:
            turn.had_running_work = self.had_running_work
            turn.earlier_work = self._earlier_work
            turn.earlier_held = self._earlier_held
        self._earlier_held = []
        turn.sent_before = self._gateway.sent
        turn.name = name
        self._note_previous(turn)
        turn.begin()
        if turn.writes:  # after its savepoint, for which ``__getstate__`` has run
            turn.outside = self._outside_data.snapshot()
        self._timers.turn = turn
        with self._changes.lock:
            self.open.append(turn)
            self._changes.offer_checkpoint()

        try:
            outcome = call()
        except BaseException as error:
            outcome = failure(error, self._process.state)
        return self._end(turn, outcome) if type(outcome) is tuple else self._finish(turn, outcome)

    def _note_previous(self, turn: Turn) -> None:
        """Tell a turn what the batch's previous call has done.

        If that has changed something with the same method, their shared checkpoint is due in any case. It would then
        gain little to find out that this one changes nothing.
        """
        try:
            previous = self._ended[-1]
        except IndexError:  # not checked first, as the event loop may settle that turn at any time
            return
        turn.is_following = True
        turn.follows_unchanged = previous.changes_nothing
        turn.repeats_change = previous.name == turn.name and not previous.changes_nothing

    async def _finish(self, turn: Turn, rest: Awaitable[MethodResult]) -> Any:
        turn.resume()
        try:
            outcome = await one_call(rest)
        except Raised as error:
            outcome = failure(error, self._process.state)
        if self._process.dead:
            return outcome
        ending = self._end(turn, outcome)
        return ending if type(ending) is tuple else await ending

    def _end(self, turn: Turn, outcome: MethodResult) -> Any:
        with self._changes.lock:  # waits for a checkpoint, and excludes the next one until `settle`
            self.open.remove(turn)
            self._ended.append(turn)
        if outcome[0] == "error":
            turn.note_error()
            if not turn.has_caller:
                return self._end_failed(turn, outcome)
        return self._keep(turn, outcome)

    def _keep(self, turn: Turn, outcome: MethodResult) -> Any:
        if (error := self._refusal_for_outside(turn) or turn.save()) is not None:
            if outcome[0] == "error":
                raised = cut(one_line(loaded_error(outcome[1])).partition("\n")[0], _MAX_QUOTED)
                error.advice = f"The method itself had raised {raised}. {error.advice}".rstrip()
            return self._refuse(turn, error)
        if turn.new_timers or turn.cancelled or turn.stored or not turn.has_caller:
            turn.changes_nothing = False
        self._timers.end_turn(turn)
        return turn.commit(outcome)

    def _refusal_for_outside(self, turn: Turn) -> UnsavedChange | None:
        if turn.outside is not None and (changes := turn.outside.changes()):
            return self._outside_data.refusal(turn.name, changes)
        return None

    async def _end_failed(self, turn: Turn, outcome: MethodResult) -> Any:
        """Undo a stored call or a timer that has raised, unless that would erase other work."""
        has_running_work = turn.had_running_work or bool(self._running_work())
        is_shared = has_running_work and turn.is_reachable(self.held_objects())
        if not is_shared and await self._undo(turn, has_running_work=has_running_work):
            return outcome
        if turn.tick is not None:
            turn.tick.is_linked = True  # its failed call will name the chain
        ending = await self._in_thread(lambda: self._keep(turn, outcome))
        return ending if type(ending) is tuple else await ending

    async def _refuse(self, turn: Turn, error: SuperlearnerError) -> MethodResult:
        work = self._running_work()
        if not await self._undo(turn, has_running_work=turn.had_running_work or bool(work)):
            await self._in_thread(turn.discard_unpicklable)
            self._timers.end_turn(turn, drops=True)
        if not turn.has_caller:
            work = list(Counter(work) - Counter(turn.earlier_work))
            turn.remains += [f"its {one} is still running" for one in work]
        error.advice = f"{self._describe_undo(turn, work)} {error.advice}".rstrip()
        return "error", dumps_error(error)

    def _describe_undo(self, turn: Turn, work: list[str]) -> str:
        """Say what is left of a refused call; it may have started the running `work`."""
        if not turn.is_restored:
            text = "The call was not undone: its timers and stored calls were dropped, but its other changes stay."
        elif turn.remains:
            text = f"The call was undone only in part: {', and '.join(turn.remains)}."
        elif turn.has_caller and work:
            text = "The call's changes to the object were undone, with its timers and stored calls."
        else:
            text = "The call was undone, with its timers and stored calls."
        if work:
            text += (
                f" Still running: {', '.join(sorted(set(work)))}. If this call has started such work, restart the "
                "sandbox to end it before you repeat the call."
            )
        return text

    async def _undo(self, turn: Turn, *, has_running_work: bool) -> bool:
        if turn.outside is not None:  # first, since the hooks of an undo may change that data again
            is_alone = not (has_running_work or self.open)
            left = turn.outside.put_back() if is_alone else turn.outside.changes()
            turn.note_changed_variables(list(map(str, left)))
        turn.is_restored = await turn.undo(self._in_thread, has_running_work=has_running_work)
        if turn.is_restored:
            self._timers.end_turn(turn, drops=True)
        return turn.is_restored

    def _in_thread(self, work: Callable[[], Any]) -> Awaitable[Any]:
        # In a copy of the context, which the event loop has not left yet.
        return self._process.loop.run_in_executor(self._thread, copy_context().run, work)

    def last_needs_checkpoint(self) -> bool:
        """Return False if the turn of the latest reply has changed nothing, sent nothing, and left nothing running.

        Its stored reply keeps a retry from sending messages again, and its checkpoint notices threads and tasks.
        """
        turn = self.last
        if turn is None or not turn.changes_nothing:
            return True
        has_sent = self._gateway.sent != turn.sent_before or bool(self._gateway.open_calls)
        return has_sent or not (turn.left_nothing_running or self._is_nothing_running())

    def _is_nothing_running(self) -> bool:
        """Look for threads and tasks. That takes as long as a small call, so a batch's other turns share the result."""
        ended = self._ended.copy()  # first: a turn that ends during the search may have started work unseen
        if self._running_work():
            return False
        for turn in ended:
            turn.left_nothing_running = True
        return True

    def settle(self) -> None:
        """Note that the oldest call's reply is recorded in this step of the event loop."""
        self.last = self._ended.popleft() if self._ended else None
        if self.open and self._changes.postponed:
            self._changes.offer_checkpoint()
