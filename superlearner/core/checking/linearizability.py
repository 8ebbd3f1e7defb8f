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


class Model(Protocol):
    """The sequential specification of an object. States are hashable."""

    @property
    def initial(self) -> Any:
        """The state before the first operation."""

    def step(self, state: Any, operation: Operation) -> tuple[bool, Any]:
        """Return whether the operation's result is valid in this state, and the state after it."""


@immutable
class Register:
    """A value that can be read, written, and set if it is what the caller expects.

    ``read()`` gives the value; ``write(value)``; ``cas(expected, new)`` gives whether it was set.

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
                return not known or operation.value == hit, new if hit else state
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
        #: The end of the operation that no configuration has got past yet, that operation, and the states before it.
        self._furthest: tuple[float, Operation | None, set[Any]] = (-inf, None, set())

    def run(self, steps: int) -> Verdict:
        start = _Configuration(0, 0, 0, self.model.initial)
        if not self._completed:
            return Verdict(LINEARIZABLE, holds=True, why="no operation got a reply")
        self._is_new(start)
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

    def _is_new(self, c: _Configuration) -> bool:
        """Return whether no visited configuration dominates this one, and record it if so."""
        least = self._seen.setdefault((c.low, c.mask, c.state), [])
        if any(used & c.used == used for used in least):
            return False
        least[:] = [used for used in least if used & c.used != c.used]
        least.append(c.used)
        return True

    def _next(self, c: _Configuration) -> Iterator[_Configuration | None]:
        """Place one more operation in each possible way; yield None for one whose result does not fit."""
        open_ = []
        first_end = inf
        blocked: Operation | None = None
        for place in range(c.low, len(self._completed)):
            operation = self._completed[place]
            if operation.invoked > first_end:
                break
            if not c.mask >> (place - c.low) & 1:
                open_.append((place, operation))
                assert operation.completed is not None, f"{operation} was answered, so it has an end"
                if operation.completed < first_end:
                    first_end = operation.completed
                    blocked = operation
        self._note(first_end, blocked, c.state)
        # Try completed operations first, by end time; those of unknown outcome only if these fail.
        for place, operation in sorted(open_, key=lambda both: both[1].completed or inf):
            fits, state = self.model.step(c.state, operation)
            yield self._placed(c, place, state) if fits else None
        for number, operation in enumerate(self._unknown):
            if operation.invoked > first_end:
                break
            twin = self._twin.get(number)
            if not c.used >> number & 1 and (twin is None or c.used >> twin & 1):
                fits, state = self.model.step(c.state, operation)
                used = c.used | 1 << number
                yield _Configuration(c.low, c.mask, used, state) if fits and state != c.state else None

    def _placed(self, c: _Configuration, place: int, state: Any) -> _Configuration:
        low = c.low
        mask = c.mask | 1 << (place - c.low)
        while mask & 1:
            low = low + 1
            mask = mask >> 1
        return _Configuration(low, mask, c.used, state)

    def _note(self, end: float, blocked: Operation | None, state: Any) -> None:
        if end > self._furthest[0]:
            self._furthest = (end, blocked, {state})
        elif end == self._furthest[0]:
            self._furthest[2].add(state)

    def _unplaced(self) -> str:
        _, operation, states = self._furthest
        text = sorted(map(repr, states))
        shown = ", ".join(text[:5]) + (", ..." if len(text) > 5 else "")
        return f"no valid order includes {operation}: at that point the state can be {shown}"
