"""Linearizability: can all operations be ordered so that each takes effect between its start and its end?

The search is Wing and Gong's (*Testing and Verifying Concurrent Objects*, 1993), with Lowe's memoisation of
configurations (*Testing for Linearizability*, 2017), as in Porcupine and in Knossos' ``wgl``: linearize one
operation at a time, never one that starts after an unplaced one has finished; backtrack at a dead end, and never
visit a configuration twice.

Operations of unknown outcome make such searches long, since each may be placed anywhere later, or not at
all. Two prunings keep it short. A configuration is skipped if it was reached before with a subset of them placed.
And of two identical ones, the earlier can go wherever the later can, so it is placed first.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any, Protocol

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import Verdict

LINEARIZABLE = "operations take effect one at a time, each between its start and its end"
#: The most states that the reason for a false verdict lists.
_SHOWN_STATES = 5


class Model(Protocol):
    """The sequential specification of an object. States are hashable."""

    @property
    def initial(self) -> Any:
        """The state before the first operation."""

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """Return whether the operation's result is valid in this state, and the state after it."""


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
                return not known or operation.value == state, state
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


def linearizable(history: Iterable[Operation], model: Model, steps: int = 1_000_000) -> Verdict:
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
    return _Search(history, model).run(steps)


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


class _Search:
    def __init__(self, history: Iterable[Operation], model: Model) -> None:
        self.model = model
        ordered = sorted(history, key=lambda operation: operation.invoked)
        #: The completed operations, by start time.
        self._completed = [o for o in ordered if o.outcome == "ok"]
        #: The operations of unknown outcome, by start time, except reads, which have no effect.
        self._unknown = [o for o in ordered if o.outcome == "unknown" and o.kind != "read"]
        #: The index of one of these -> the index of the previous identical one.
        self._twin: dict[int, int] = {}
        latest: dict[tuple[str, str], int] = {}
        for number, operation in enumerate(self._unknown):
            what = (operation.kind, repr(operation.argument))
            if what in latest:
                self._twin[number] = latest[what]
            latest[what] = number
        #: Visited configurations -> the minimal sets of `_unknown` that they needed.
        self._seen: dict[tuple[int, int, Any], list[int]] = {}
        #: The operation that no configuration has got past yet, its end, and the states before it.
        self._blocking: Operation | None = None
        self._blocking_end = -inf
        self._blocked_states: set[Any] = set()

    def run(self, steps: int) -> Verdict:
        start = _Configuration(0, 0, 0, self.model.initial)
        if not self._completed:
            return Verdict(LINEARIZABLE, holds=True, why="no operation got a reply")

        self._is_new(start)  # records it
        stack = [self._next(start)]
        while stack:
            for following in stack[-1]:
                steps -= 1
                if steps < 0:
                    return Verdict(
                        LINEARIZABLE, holds=None, why="the search was abandoned: it took too many steps"
                    )
                if following is None:
                    continue
                if following.low == len(self._completed):
                    return Verdict(
                        LINEARIZABLE, holds=True, why=f"{len(self._completed)} operations are linearizable"
                    )
                if self._is_new(following):
                    stack.append(self._next(following))
                    break
            else:
                stack.pop()
        return Verdict(LINEARIZABLE, holds=False, why=self._unplaced())

    def _is_new(self, point: _Configuration) -> bool:
        """Return whether no visited configuration dominates this one, and record it if so."""
        minimal = self._seen.setdefault((point.low, point.mask, point.state), [])
        if any(used & point.used == used for used in minimal):  # a subset was enough
            return False
        minimal[:] = [used for used in minimal if used & point.used != point.used]  # drops the supersets
        minimal.append(point.used)
        return True

    def _next(self, point: _Configuration) -> Iterator[_Configuration | None]:
        """Place one more operation in each possible way; yield None for one whose result does not fit."""
        # The candidates are the unplaced operations that start before the first of them ends.
        candidates = []
        first_end = inf
        blocking: Operation | None = None
        for index in range(point.low, len(self._completed)):
            operation = self._completed[index]
            if operation.invoked > first_end:
                break
            if not _has_bit(point.mask, index - point.low):
                assert operation.completed is not None, f"{operation} was answered, so it has an end"
                candidates.append((operation.completed or inf, index))
                if operation.completed < first_end:
                    first_end = operation.completed
                    blocking = operation
        self._note(first_end, blocking, point.state)

        # Try completed operations first, by end time; those of unknown outcome only if these fail.
        for _, index in sorted(candidates):
            fits, state = self.model.step(point.state, self._completed[index])
            yield self._placed(point, index, state) if fits else None

        for index, operation in enumerate(self._unknown):
            if operation.invoked > first_end:
                break
            twin = self._twin.get(index)
            waits_for_twin = twin is not None and not _has_bit(point.used, twin)
            if not _has_bit(point.used, index) and not waits_for_twin:
                fits, state = self.model.step(point.state, operation)
                if fits and state != point.state:
                    yield _Configuration(point.low, point.mask, point.used | (1 << index), state)
                else:
                    yield None

    def _placed(self, point: _Configuration, index: int, state: Any) -> _Configuration:
        """Return the configuration after a completed operation."""
        low = point.low
        mask = point.mask | (1 << (index - low))
        while mask & 1:
            low += 1
            mask >>= 1
        return _Configuration(low, mask, point.used, state)

    def _note(self, end: float, blocking: Operation | None, state: Any) -> None:
        if end > self._blocking_end:
            self._blocking = blocking
            self._blocking_end = end
            self._blocked_states = {state}
        elif end == self._blocking_end:
            self._blocked_states.add(state)

    def _unplaced(self) -> str:
        states = sorted(map(repr, self._blocked_states))
        if len(states) > _SHOWN_STATES:
            states[_SHOWN_STATES:] = ["..."]
        return f"no valid order includes {self._blocking}: at that point the state can be {', '.join(states)}"


def _has_bit(bits: int, position: int) -> bool:
    return (bits >> position) & 1 == 1
