"""Checks the properties of a run, and describes why it has failed."""

from __future__ import annotations

import re
import traceback
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf
from time import monotonic as wall_clock
from types import GeneratorType
from typing import TYPE_CHECKING, Any

from superlearner._util.user_code import is_user_file, without_solution_source
from superlearner.core.checking import linearizability
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.pictures import plain_positions
from superlearner.core.checking.protocol_trace import TracedViolation
from superlearner.core.checking.shrinking import shrink
from superlearner.core.checking.stalls import stall_sentence
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.testing.failure import Failure
from superlearner.testing.network.simulation import member
from superlearner.testing.network.simulation.member_kernel import reply_in
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.virtual.runaway_handlers import NeverEnds, TookTooLong

if TYPE_CHECKING:
    from superlearner.testing.network.simulation.spec import Network, Property
    from superlearner.testing.network.simulation.world import World

#: The budget of one check of linearizability, which is exponential in the number of unfinished operations.
_PLACEMENTS = 20_000
#: The budget of each check while a history is shrunk.
_SHRINK_PLACEMENTS = _PLACEMENTS // 10
_UNDECIDED = "A history had too many unfinished operations to be checked for linearizability to its end."


class Unordered(AssertionError):
    """Some operations have no valid order."""

    def __init__(self, message: str, operations: Sequence[Operation]) -> None:
        super().__init__(message)
        self.operations = operations


class Contradiction(AssertionError):
    """An `AssertionError` with which a property of a `Network` tells the debugger where to look.

    Parameters
    ----------
    message
        What is wrong.
    step
        The number of an earlier step that this one contradicts.
    look
        The cells of the network's picture to mark, each as ``(row label, column)``.

    Examples
    --------
    >>> Contradiction("Entry 1 differs.", look=[("alpha", 1), ("beta", 1)]).look
    (('alpha', 1), ('beta', 1))
    """

    def __init__(self, message: str, step: int | None = None, look: Iterable[tuple[str, Any]] = ()) -> None:
        super().__init__(message)
        self.step = step
        self.look = plain_positions(look)


def name_of(one: Any) -> str:
    """Return the name of a property."""
    function = getattr(one, "func", one)  # of a `partial`
    return str(getattr(function, "__name__", type(one).__name__))


def situations(network: Network) -> dict[str, Property]:
    """Return the functions of ``sometimes`` by name. Those that share a name, as lambdas do, are numbered."""
    names = [name_of(one) for one in network.sometimes]
    seen: Counter[str] = Counter()
    by_name = {}
    for name, function in zip(names, network.sometimes, strict=True):
        seen[name] += 1
        is_unique = names.count(name) == 1
        by_name[name if is_unique else f"{name} #{seen[name]}"] = function
    return by_name


def check(world: World, began: list[float]) -> None:
    """Check the properties after a step. The time limit counts from the last entry of `began`."""
    network = world.network
    checking: Any = None  # the property that is to blame for an exception
    is_stalled = False
    try:
        for checking in network.always:
            _require(checking, world)

        if world.returned is not None and network.model is not None and _UNDECIDED not in world.warnings:
            checking = linearizable
            began[-1] = inf  # it has a budget instead of a time limit
            if not linearizable(world.history, network.model):
                world.warnings.add(_UNDECIDED)
            began[-1] = wall_clock()

        for checking in network.sometimes:
            if checking not in world.reached and checking(world):
                world.reached.add(checking)

        if world.stable_since is not None and not world.live:
            try:
                for checking in network.eventually:
                    _require(checking, world)
                world.live = True
            except AssertionError:
                is_overdue = world.time >= world.stable_since + network.deadline
                if is_overdue and world.steps[-1].kind == "wait":
                    is_stalled = world.violation is None
                    raise
    except (Exception, NeverEnds, member.Halt) as error:
        world.fail(name_of(checking), error)
        if is_stalled:
            _note_stall(world)


def _note_stall(world: World) -> None:
    """Say where a run that is not live came to rest. If it has not, only its trace can tell where progress ended."""
    assert world.violation is not None
    timer_due, _ = world.next_timer()
    acted = (number for number, step in enumerate(world.steps, 1) if not STEP_KINDS[step.kind].waits)
    last = max(acted, default=0)
    is_idle = timer_due == inf and not world.flying
    stall = stall_sentence(last, idle=True) if is_idle else ""
    world.violation = replace(world.violation, stalled=last, stall=stall)


def _require(one: Property, world: World) -> None:
    """Raise `AssertionError` unless a property holds."""
    if world.recorder is not None:
        world.recorder.earlier = None
    require(one, one(world))


def require(one: Property, result: object) -> None:
    """Raise `AssertionError` unless the result of a property is true or None."""
    if isinstance(result, GeneratorType):
        raise TypeError(f"{name_of(one)} returned a generator, which is always true. Is all() missing?")
    if result is not None and not result:
        raise AssertionError(f"{name_of(one)} returned {result!r}")


def linearizable(history: Sequence[Operation], model: linearizability.Model, message: str = "") -> bool:
    """Raise `Unordered`, with few operations, unless a history is linearizable; return False if that is undecided."""
    is_register = isinstance(model, linearizability.Register)

    def holds(operations: Sequence[Operation], steps: int) -> bool | None:
        return linearizability.linearizable(operations, model, steps).holds

    def still_fails(kept: tuple[Operation, ...]) -> bool:
        if not is_register:  # any other operation may have had an effect
            unknown = [replace(one, outcome="unknown", completed=None) for one in history if one not in kept]
            return holds([*kept, *unknown], _SHRINK_PLACEMENTS) is False
        # Without the operation that supplied a result, any history would fail.
        results = [one.value for one in kept if one.value is not None]
        keeps_suppliers = all(one in kept or one.argument not in results for one in history)
        return keeps_suppliers and holds(kept, _SHRINK_PLACEMENTS) is False

    if is_register and all(one.kind != "cas" for one in history):
        # An unfinished operation matters only if it has written a value that was read.
        read = [one.value for one in history if one.kind == "read" and one.outcome == "ok"]
        history = [
            one for one in history if one.outcome == "ok" or (one.kind == "write" and one.argument in read)
        ]

    verdict = holds(history, _PLACEMENTS)
    if verdict is False:
        culprits = shrink(tuple(history), still_fails)
        calls = "; ".join(map(describe_operation, culprits))
        if is_register:
            problem = "No order of these operations explains their results"
        else:
            problem = "No order of the operations explains these results"
        raise Unordered(message or f"{problem}: {calls}", culprits)
    return bool(verdict)


def describe_operation(operation: Operation) -> str:
    """Return an operation with its client and its result."""
    call = f"{operation.client}'s {operation.call}"
    if operation.outcome != "ok":
        return f"{call}, unfinished"
    if operation.value is None and operation.argument is not None:  # such as a write
        return call
    return f"{call} → {text_of(operation.value)}"


def is_endless(error: BaseException) -> bool:
    """Return whether a guard raised this exception to stop a loop."""
    return isinstance(error, NeverEnds | TookTooLong)


def is_refusal(error: BaseException) -> bool:
    """Return whether an exception only says that a member did not reply to `World.ask`."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return frames[-1].f_code in (member.Instance.ask.__code__, reply_in.__code__)


def describe(error: BaseException) -> str:
    """Return an exception with its last line in the user's code."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if is_user_file(frame.filename)]
    lines = [*traceback.format_list(frames[-1:]), *traceback.format_exception_only(error)]
    return without_solution_source("".join(lines).rstrip())


def violation_of(
    world: World, name: str, error: BaseException, crashed: str, note: str
) -> tuple[TracedViolation, Failure]:
    """Describe the exception of a property, or of the member `crashed`."""
    failure = Failure.of(error)
    if crashed and name == "endless_loop":
        message = f"{crashed} was stopped: a handler keeps running, and never waits or returns"
    elif crashed:
        message = f"{crashed} crashed: {failure.summary}"
    elif isinstance(error, AssertionError):
        _, _, text = failure.summary.partition(": ")
        message = text or failure.summary
    else:
        message = failure.summary

    earlier = None
    if isinstance(error, Contradiction) and error.step is not None:
        earlier = error.step
    elif world.recorder is not None and not crashed:
        earlier = world.recorder.earlier

    # The last line of the details repeats the message.
    details = failure.details.removesuffix(failure.summary).rstrip()
    words = set(re.findall(r"[\w-]+", message))
    operations = error.operations if isinstance(error, Unordered) else ()
    violation = TracedViolation(
        property=name,
        message=message,
        details="\n".join(part for part in (details, note) if part),
        members=tuple(one for one in world.members if one in words),
        earlier=earlier if earlier and earlier < len(world.steps) else None,
        operations=tuple(operation.number for operation in operations),
        look=error.look if isinstance(error, Contradiction) else (),
        is_error=not isinstance(error, AssertionError),
    )
    return violation, failure
