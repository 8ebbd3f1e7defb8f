"""`check_history`: judges a history of operations by a model, wherever the history comes from."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from heapq import nsmallest
from math import isfinite
from numbers import Real
from typing import Any, cast

from superlearner._util.garbage import gc_paused
from superlearner.core.checking.explanations import judge_order
from superlearner.core.checking.judgements import HistoryModel, Judgement, names
from superlearner.core.checking.linearizability import STEPS, Model, Register
from superlearner.core.checking.operations import Operation, describe_call, describe_client
from superlearner.core.checking.protocol_trace import TracedDependency
from superlearner.core.checking.timelines import Bar, timeline, timeline_lines
from superlearner.core.checking.transaction_lanes import Lanes, lanes_of_operations, lanes_of_transactions
from superlearner.core.checking.transactions import Transactions
from superlearner.errors import InvalidSpec

MODELS = "an object with `initial` and `step`, such as Register(), or a model of transactions"
#: The most operations on the timeline of a history without a violation.
_MAX_DRAWN = 20
_EXAMPLE = "Operation('ann', 'write', 5, invoked=0, completed=1)"


class Unordered(AssertionError):
    """Some operations have no valid order."""

    def __init__(
        self, message: str, operations: Sequence[Operation] = (), report: HistoryReport | None = None
    ) -> None:
        super().__init__(message)
        self.operations = operations
        self.report = report


@dataclass(frozen=True, repr=False)
class HistoryReport(Judgement):
    """What `superlearner.testing.check_history` has found. It is true only if the guarantee holds.

    Its text is the verdict with a timeline. A notebook draws the timeline, or a lane for each transaction.
    """

    #: All the operations that were judged, and by what.
    history: Sequence[Operation] = ()
    model: Any = None

    def __bool__(self) -> bool:
        return self.holds is True

    def assert_ok(self, message: str = "") -> None:
        """Raise `AssertionError` with this report, or with `message`, if the guarantee is violated or unknown."""
        __tracebackhide__ = True
        if not self:
            raise Unordered(message or str(self), self.operations, self)

    def __str__(self) -> str:
        return "\n".join([self.message, *(f"  {line}" for line in timeline_of(self))])

    __repr__ = __str__

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, str]:
        from superlearner.views.debugger.history import report_html

        return {"text/plain": str(self), "text/html": report_html(self)}


def check_history(
    operations: Iterable[Operation | Mapping[str, Any]], model: Model | HistoryModel, *, steps: int = STEPS
) -> HistoryReport:
    """Judge a history by a model, and explain a violation.

    Parameters
    ----------
    operations
        In any order, each an `Operation` or a dict of its fields, such as ``run.history``. All times are from one
        clock. Give an operation that got no reply ``outcome="unknown"``: it may take effect later, or never.
    model
        A sequential model, such as `Register`, requires the history to be linearizable. It has a hashable ``initial``
        state, and ``step(state, operation)``, which returns whether the result is valid, and the next state. A model
        of transactions requires its isolation level.
    steps
        The budget of the search for a linearization. If it runs out, the verdict is unknown.

    Raises
    ------
    InvalidSpec
        If an operation or the model is malformed. An exception from the model's ``step`` is raised as it is.

    Examples
    --------
    >>> from superlearner.testing import Operation, Register
    >>> write = Operation("ann", "write", 5, invoked=0, completed=1)
    >>> read = Operation("bob", "read", value=None, invoked=2, completed=3)
    >>> report = check_history([write, read], Register())
    >>> report.holds, report.culprit.client
    (False, 'bob')
    """
    if not is_model(model):
        given = f"the class {model.__name__}" if isinstance(model, type) else f"{model!r:.60}"
        raise _refused(f"The model must be {MODELS}, not {given}.")
    if type(steps) is not int or steps < 1:
        raise _refused(f"steps={steps!r:.60} must be a positive integer.")
    history = _history(operations)
    if type(model) is Register:
        _require_one_subject(history)

    if is_sequential(model):
        judgement = judge_order(history, cast("Model", model), steps)
    else:
        # A graph's many small objects would trigger collections, which traverse the history.
        with gc_paused():
            judgement = cast("HistoryModel", model).judge(history)
    found = {one.name: getattr(judgement, one.name) for one in fields(Judgement)}
    return HistoryReport(**found, history=history, model=model)


def is_sequential(model: object) -> bool:
    """Return whether a model judges by linearizability."""
    return hasattr(model, "step")


def is_model(model: object) -> bool:
    """Return whether an object is a model of either kind."""
    needed = "initial" if is_sequential(model) else "judge"
    return hasattr(model, needed) and not isinstance(model, type)


def report_of(error: BaseException) -> HistoryReport | None:
    """Return the report that has raised an exception, if one has."""
    return error.report if isinstance(error, Unordered) else None


def bars_of(report: HistoryReport) -> tuple[Bar, ...]:
    """Return the timeline of a violation, or else of the history's first operations."""
    return timeline(_shown(report), lambda one: _describe(report, one), report.culprit)


def omission_of(report: HistoryReport) -> str:
    """Say how much of the history the timeline shows, unless it shows all."""
    shown = len(_shown(report))
    total = len(report.history)
    return f"The timeline shows {shown} of {total:,} operations." if shown < total else ""


def timeline_of(report: HistoryReport) -> list[str]:
    """Return the timeline as lines of text."""
    return [*timeline_lines(bars_of(report)), *filter(None, [omission_of(report)])]


def cycle_of(report: HistoryReport) -> tuple[TracedDependency, ...]:
    """Return the cycle of a violation as text, ready to be drawn."""
    return tuple(TracedDependency(*_describe(report, one.earlier), one.kind, one.why) for one in report.cycle)


def lanes_of(report: HistoryReport) -> Lanes | None:
    """Return the lanes of a violation that names transactions or has a cycle."""
    if report.operations and isinstance(report.model, Transactions):
        return lanes_of_transactions(report)
    if not report.cycle:
        return None
    operations = (*report.operations, *(one.earlier for one in report.cycle))
    return lanes_of_operations(report, {one.number: _describe(report, one)[1] for one in operations})


def _shown(report: HistoryReport) -> Sequence[Operation]:
    return report.operations or nsmallest(_MAX_DRAWN, report.history, key=lambda one: one.invoked)


def _describe(report: HistoryReport, operation: Operation) -> tuple[str, str]:
    """Return who made an operation and what it did, in the words of the model's sentences."""
    if is_sequential(report.model):
        return describe_client(operation), describe_call(operation, is_culprit=operation is report.culprit)
    name = names(report.operations).get(operation.number, describe_client(operation))
    return name, getattr(report.model, "describe", describe_call)(operation)


def _history(operations: object) -> list[Operation]:
    """Return valid operations. Unless their numbers are unique, they are numbered by position."""
    if not isinstance(operations, Iterable) or isinstance(operations, str | bytes | Mapping):
        raise _refused(f"The history must be a list such as [{_EXAMPLE}], not {operations!r:.60}.")
    history = [_operation(one, position) for position, one in enumerate(operations)]
    if len({one.number for one in history}) < len(history):
        return [replace(one, number=position) for position, one in enumerate(history)]
    return history


def _require_one_subject(history: Sequence[Operation]) -> None:
    """Refuse the operations of several registers, which would seem to contradict each other."""
    subjects = sorted({f"{one.subject!r:.60}" for one in history if one.subject != ""})
    if len(subjects) > 1:
        raise _refused(
            f"A Register is one value, but the history has the subjects {subjects[0]} and {subjects[1]}. Judge each "
            "subject's operations separately, or leave out subject= if they are replicas of one value."
        )


def _operation(given: object, position: int) -> Operation:
    if not isinstance(given, Operation) and isinstance(given, Mapping):
        known = [one.name for one in fields(Operation)]
        if not {"client", "kind"} <= given.keys() <= set(known):
            raise _refused(
                f"operations[{position}] has the keys {list(given)!r:.200}. It needs client and kind, and may have "
                f"{', '.join(known[2:])}."
            )
        given = Operation(**given)
    if not isinstance(given, Operation):
        raise _refused(f"operations[{position}] is {given!r:.60}. Write it like {_EXAMPLE}.")
    if problem := _problem(given):
        raise _refused(f"operations[{position}], {describe_client(given)}'s {given.call:.60}, {problem}.")
    return given


def _problem(operation: Operation) -> str:
    if operation.outcome not in ("ok", "failed", "unknown"):
        return (
            f"has the outcome {operation.outcome!r:.60}. Use 'ok', 'failed' (it had no effect) or 'unknown'"
        )
    if not _is_time(operation.invoked):
        return f"has invoked={operation.invoked!r:.60}. A time is a finite number of seconds"
    if operation.completed is None:
        advice = "has no end. Set completed=, or outcome='unknown' if it got no reply"
        return advice if operation.outcome == "ok" else ""
    if not _is_time(operation.completed):
        return f"has completed={operation.completed!r:.60}. A time is a finite number of seconds"
    if operation.completed < operation.invoked:
        return f"ends at {operation.completed}, before it starts at {operation.invoked}"
    return ""


def _is_time(value: object) -> bool:
    return isinstance(value, float | int | Real) and isfinite(value)


def _refused(problem: str) -> InvalidSpec:
    return InvalidSpec(f"{problem} Nothing was judged.")
