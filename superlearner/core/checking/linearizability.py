"""Linearizability: can all operations be ordered so that each takes effect between its start and its end?

The search is Wing and Gong's (*Testing and Verifying Concurrent Objects*, 1993), with Lowe's memoisation of
configurations (*Testing for Linearizability*, 2017), as in Porcupine and in Knossos' ``wgl``: linearize one
operation at a time, never one that starts after an unplaced one has finished; backtrack at a dead end, and never
visit a configuration twice.

Operations of unknown outcome make such searches long, since each may be placed anywhere later, or not at
all. Two prunings keep it short. A configuration is skipped if it was reached before with a subset of them placed.
And of two identical ones, the earlier can go wherever the later can, so it is placed first. Whether one has an effect
is for the model to say, by the state that it returns.
"""

from collections.abc import Hashable, Iterable, Iterator
from math import inf
from typing import Any, Protocol

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import Verdict

LINEARIZABLE = "operations take effect one at a time, each between its start and its end"
#: How many placements a search tries by default.
STEPS = 1_000_000
#: The most states that the reason for a false verdict lists.
_SHOWN_STATES = 5


class Model(Protocol):
    """The sequential specification of an object. States are hashable."""

    @property
    def initial(self) -> Any:
        """The state before the first operation."""

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """Return whether the operation's result is valid in this state, and the state after it.

        An operation whose outcome is ``unknown`` has no result to compare, but has its usual effect.
        """


@immutable
class Register:
    """The model of a value that can be read, written, and set if it is what the caller expects.

    Pass it as ``Network(..., model=Register())``. `initial` is the value before the first write.

    ``read()`` gives the value; ``write(value)``; ``cas(expected, new)`` gives whether it was set.

    The checker calls `step` for each operation:

    >>> from superlearner.core.checking.operations import Operation
    >>> Register().step(3, Operation("ann", "cas", (3, 4), value=True))
    (True, 4)
    """

    initial: Any = None

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """See `Model`."""
        known = operation.outcome == "ok"
        match operation.kind:
            case "read":
                # A state is hashable, so a list can only stand for a tuple, as in a history that was stored as JSON.
                value = tuple(operation.value) if isinstance(operation.value, list) else operation.value
                return not known or value == state, state
            case "write":
                return True, operation.argument
            case "cas":
                expected, new = operation.argument
                hit = state == expected
                is_valid = not known or operation.value == hit
                return is_valid, (new if hit else state)
        raise ValueError(f"A register has no operation {operation.kind!r}.")


@immutable
class Counter:
    """A number that can be read and increased by one; ``increment()`` gives what it is then.

    >>> Counter().step(3, Operation("ann", "increment", value=4))
    (True, 4)
    """

    initial: int = 0

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """See `Model`."""
        known = operation.outcome == "ok"
        match operation.kind:
            case "read":
                return not known or operation.value == state, state
            case "increment":
                return not known or operation.value == state + 1, state + 1
        raise ValueError(f"A counter has no operation {operation.kind!r}.")


def linearizable(history: Iterable[Operation], model: Model, steps: int = STEPS) -> Verdict:
    """Judge whether a history of one object is linearizable.

    The operations may be in any order; one that starts exactly when another finishes is concurrent with it. After
    `steps` placements the verdict is unknown. A false one names the first operation to finish that no valid order
    includes.

    >>> ann = Operation("ann", "write", 1, invoked=0.0, completed=1.0)
    >>> late = Operation("bob", "read", value=None, invoked=2.0, completed=3.0)
    >>> linearizable([ann, late], Register()).holds
    False
    >>> early = Operation("bob", "read", value=None, invoked=0.5, completed=3.0)
    >>> linearizable([ann, early], Register()).holds
    True
    """
    return Search(history, model, model.initial).run(steps)


@immutable
class _Configuration:
    """A point of the search: the placed operations, and the state after them."""

    #: The index of the first completed operation that is not placed.
    low: int
    #: Which of those from `low` on are placed, one bit for each.
    mask: int
    #: Which operations of unknown outcome are placed.
    used: int
    state: Any
    #: The operation that was placed last, and the configuration before it.
    origin: tuple[Operation, _Configuration] | None = None


class Search:
    """One search for a valid order, from the state `initial`. If it fails, it knows how far it got."""

    def __init__(self, history: Iterable[Operation], model: Model, initial: Any) -> None:
        self._model = model
        ordered = sorted(history, key=lambda operation: operation.invoked)
        #: The completed operations, by start time.
        self._completed = [o for o in ordered if o.outcome == "ok"]
        #: The operations of unknown outcome, by start time, and the writes among them that need not be placed.
        self._unknown, self._unread = _unanswered(ordered, model)
        #: The index of one of these -> the index of the previous identical one.
        self._twin: dict[int, int] = {}
        latest: dict[Hashable, int] = {}
        for number, operation in enumerate(self._unknown):
            what = _identity(operation, model)
            if what in latest:
                self._twin[number] = latest[what]
            latest[what] = number
        #: Visited configurations -> the minimal sets of `_unknown` that they needed.
        self._seen: dict[tuple[int, int, Any], list[int]] = {}

        self._start = _Configuration(0, 0, 0, initial)
        #: The first configuration that got furthest, and the end and the index of the operation that stopped it.
        self._furthest = self._start
        self._obstacle = (-inf, 0)
        self._blocked_states: set[Any] = set()

    def run(self, steps: int, until: float = inf) -> Verdict:
        """Look for an order that includes every operation that ends by the time `until`."""
        if not self._completed:
            return Verdict(LINEARIZABLE, holds=True, why="no operation got a reply")

        self._is_new(self._start)  # records it
        stack = [self._next(self._start)]
        while stack:
            for following in stack[-1]:
                steps -= 1
                if steps < 0:
                    return Verdict(
                        LINEARIZABLE, holds=None, why="the search was abandoned: it took too many steps"
                    )
                if self._obstacle[0] > until:
                    return Verdict(
                        LINEARIZABLE, holds=True, why=f"the operations until {until} s are linearizable"
                    )
                if following is None:
                    continue
                if following.low == len(self._completed):
                    return Verdict(
                        LINEARIZABLE, holds=True, why=f"{len(self._completed)} operations are linearizable"
                    )
                stack.append(self._next(following))
                break
            else:
                stack.pop()
        states = ", ".join(self.blocked_states)
        why = f"no valid order includes {self.blocked}: at that point the state can be {states}"
        return Verdict(LINEARIZABLE, holds=False, why=why)

    @property
    def blocked(self) -> Operation:
        """The first operation to finish that no order has got past."""
        return self._completed[self._obstacle[1]]

    @property
    def blocked_states(self) -> list[str]:
        """The first few states that `blocked` can meet."""
        end, _ = self._obstacle
        unread = (one.argument for one in self._unread if one.invoked <= end)
        states = sorted({repr(state) for state in (*self._blocked_states, *unread)})
        if len(states) > _SHOWN_STATES:
            states[_SHOWN_STATES:] = ["others"]
        return states

    def longest_order(self) -> tuple[list[Operation], list[Any]]:
        """Return a valid order that gets as far as `blocked`, and the states before and after each operation."""
        order = []
        point = self._furthest
        states = [point.state]
        while point.origin is not None:
            operation, point = point.origin
            order.append(operation)
            states.append(point.state)
        return order[::-1], states[::-1]

    def _is_new(self, point: _Configuration) -> bool:
        """Return whether no visited configuration dominates this one, and record it if so."""
        try:
            minimal = self._seen.setdefault((point.low, point.mask, point.state), [])
        except TypeError:
            raise TypeError(
                f"The model's state {point.state!r:.60} is not hashable. Use a tuple or a frozenset in place of a "
                "list, a dict or a set."
            ) from None
        if any(used & point.used == used for used in minimal):  # a subset was enough
            return False
        minimal[:] = [used for used in minimal if used & point.used != point.used]  # drops the supersets
        minimal.append(point.used)
        return True

    def _next(self, point: _Configuration) -> Iterator[_Configuration | None]:
        """Place one more operation in each possible way; yield None for a way that leads to nothing new."""
        # The candidates are the unplaced operations that start before the first of them ends.
        candidates = []
        first_end = inf
        for index in range(point.low, len(self._completed)):
            operation = self._completed[index]
            if operation.invoked > first_end:
                break
            if not _has_bit(point.mask, index - point.low):
                assert operation.completed is not None, f"{operation} was answered, so it has an end"
                candidates.append((operation.completed, index))
                first_end = min(first_end, operation.completed)
        candidates.sort()
        self._note(candidates[0], point)

        # Try completed operations first, by end time; those of unknown outcome only if these fail.
        for _, index in candidates:
            fits, state = self._step(point.state, self._completed[index])
            yield placed if fits and self._is_new(placed := self._placed(point, index, state)) else None

        # All are recorded before any is followed, so that a longer way to the same state is not taken first.
        yield from list(self._place_unknown(point, first_end))

    def _place_unknown(self, point: _Configuration, first_end: float) -> Iterator[_Configuration | None]:
        for index, operation in enumerate(self._unknown):
            if operation.invoked > first_end:
                break
            twin = self._twin.get(index)
            waits_for_twin = twin is not None and not _has_bit(point.used, twin)
            if not _has_bit(point.used, index) and not waits_for_twin:
                state = self._state_after(point.state, operation)
                used = point.used | (1 << index)
                placed = _Configuration(point.low, point.mask, used, state, (operation, point))
                yield placed if self._is_new(placed) else None

    def _step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        result: Any = self._model.step(state, operation)
        try:
            fits, after = result
        except TypeError, ValueError:
            raise TypeError(
                f"The model's step returned {result!r:.60} for {operation.client}'s {operation.call:.60}. It must "
                "return whether the result is valid, and the next state."
            ) from None
        return fits, after

    def _state_after(self, state: Any, unanswered: Operation) -> Any:
        try:
            fits, after = self._step(state, unanswered)
        except AttributeError, LookupError, TypeError:
            if unanswered.kind != "read":
                raise
            return state  # up to release 0.8, models were not given these, and could rely on a read's value
        return after if fits else state

    def _placed(self, point: _Configuration, index: int, state: Any) -> _Configuration:
        """Return the configuration after a completed operation."""
        low = point.low
        mask = point.mask | (1 << (index - low))
        while mask & 1:
            low += 1
            mask >>= 1
        return _Configuration(low, mask, point.used, state, (self._completed[index], point))

    def _note(self, obstacle: tuple[float, int], point: _Configuration) -> None:
        if obstacle > self._obstacle:
            self._furthest = point
            self._obstacle = obstacle
            self._blocked_states = {point.state}
        elif obstacle == self._obstacle:
            self._blocked_states.add(point.state)


def _unanswered(history: list[Operation], model: Model) -> tuple[list[Operation], list[Operation]]:
    """Return the operations of unknown outcome that matter, and the writes that do not.

    Without ``cas``, a register's matter only if their value was read.
    """
    unknown = [one for one in history if one.outcome == "unknown"]
    if unknown and type(model) is Register and all(one.kind in ("read", "write") for one in history):
        read = [one.value for one in history if one.kind == "read" and one.outcome == "ok"]
        seen: list[Operation] = []
        unread: list[Operation] = []
        for one in unknown:
            if one.kind == "write":
                (seen if one.argument in read else unread).append(one)
        return seen, unread
    return unknown, []


def _identity(operation: Operation, model: Model) -> Hashable:
    """Return what makes unanswered operations interchangeable. Another model may care who asked, as for a lock."""
    call = (operation.kind, repr(operation.argument))
    if type(model) in (Register, Counter):
        return call
    return (*call, operation.client, operation.subject, operation.request_id, repr(operation.value))


def _has_bit(bits: int, position: int) -> bool:
    return (bits >> position) & 1 == 1
