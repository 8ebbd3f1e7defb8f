"""Lays out operations on a timeline, which shows the order of their starts and ends, and writes it as text."""

from collections.abc import Callable, Iterable, Sequence

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation

#: The characters between two columns of the text.
_COLUMN = 2
_OUTCOMES = {"unknown": "no reply", "failed": "failed"}


@immutable
class Bar:
    """An operation on a timeline."""

    client: str
    #: What it did.
    label: str
    #: Such as ``1 s to 2.5 s``.
    times: str
    #: The columns of its start and its end. One of unknown outcome has no end.
    first: int
    last: int | None
    is_culprit: bool = False


def timeline(
    operations: Iterable[Operation],
    describe: Callable[[Operation], tuple[str, str]],
    culprit: Operation | None = None,
) -> tuple[Bar, ...]:
    """Return a bar for each operation, by start time. Each distinct time gets a column.

    `describe` returns who made an operation, and what it did.
    """
    ordered = sorted(operations, key=lambda one: one.invoked)
    ends = [_end(one) for one in ordered]
    times = sorted({one.invoked for one in ordered} | {end for end in ends if end is not None})
    column = {time: number for number, time in enumerate(times)}
    return tuple(
        Bar(
            *describe(one),
            times=_times(one),
            first=column[one.invoked],
            last=None if end is None else column[end],
            is_culprit=culprit is not None and one.number == culprit.number,
        )
        for one, end in zip(ordered, ends, strict=True)
    )


def columns(bars: Iterable[Bar]) -> int:
    """Return the last column of a timeline, where the bars without an end stop."""
    return max(bar.first + 1 if bar.last is None else bar.last for bar in bars)


def timeline_lines(bars: Sequence[Bar]) -> list[str]:
    r"""Return a timeline as text.

    >>> ann = Operation("ann", "write", 1, invoked=0, outcome="unknown")
    >>> bob = Operation("bob", "read", invoked=1, completed=2.5, number=1)
    >>> print(*timeline_lines(timeline([ann, bob], lambda one: (one.client, one.call), bob)), sep="\n")
    ann  |....  write(1), from 0 s, no reply
    bob    |-|  read(), 1 s to 2.5 s  <- impossible
    """
    lines = []
    for bar in bars:
        width = _COLUMN * columns(bars) + 1
        if bar.last is None:
            drawn = f"{' ' * _COLUMN * bar.first}|".ljust(width, ".")
        else:
            drawn = f"{' ' * _COLUMN * bar.first}|".ljust(_COLUMN * bar.last, "-")
            drawn += "|" if bar.last > bar.first else ""
        client = bar.client.ljust(max(len(one.client) for one in bars))
        mark = "  <- impossible" if bar.is_culprit else ""
        lines.append(f"{client}  {drawn.ljust(width)}  {bar.label}, {bar.times}{mark}")
    return lines


def _end(operation: Operation) -> float | None:
    if operation.outcome == "unknown":
        return None
    return operation.invoked if operation.completed is None else operation.completed


def _times(operation: Operation) -> str:
    if operation.outcome == "ok" and operation.completed is not None:
        return f"{_seconds(operation.invoked)} to {_seconds(operation.completed)}"
    return f"from {_seconds(operation.invoked)}, {_OUTCOMES[operation.outcome]}"


def _seconds(time: float) -> str:
    if isinstance(time, int):  # a float would round a count of nanoseconds
        return f"{time} s"
    return f"{float(time):.6f}".rstrip("0").rstrip(".") + " s"
