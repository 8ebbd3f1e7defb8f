"""What the learner's code has printed, in any process, as one text in the order of time."""

from collections.abc import Iterable
from operator import itemgetter
from typing import Any

from superlearner.views.text.numbers import after

#: Maximum characters that are shown unasked.
SHOWN = 20_000


def in_order(pieces: Iterable[tuple[float, str, str]], began: float) -> str:
    r"""Join pieces of output, each with its time and its source, into lines.

    >>> print(in_order([(1.0, "hall", "sold "), (3.0, "hall", "1\n"), (2.0, "", "waiting\n")], began=1.0))
    +0.000 s  hall: sold 1
    +1.000 s  waiting
    """
    lines: list[str] = []
    unfinished: dict[str, int] = {}
    for at, source, text in sorted(pieces, key=itemgetter(0)):
        for part in text.splitlines(keepends=True):
            place = unfinished.pop(source, len(lines))
            if place == len(lines):
                label = f"{source}: " if source else ""
                lines.append(f"{after(began, at)}  {label}")
            lines[place] += part.rstrip("\r\n")
            if not part.endswith("\n"):
                unfinished[source] = place
    return "\n".join(lines)


def printed_by_members(run: Any) -> str:
    """Return what was printed in a run of a `superlearner.testing.Network`."""
    frames = run.trace.frames if run.has_printed else ()
    effects = ((frame.at, one) for frame in frames for one in frame.effects if one.kind == "print")
    return in_order(((at, one.member, f"{one.text}\n") for at, one in effects), 0.0)


def shortened(output: str, advice: str = "") -> str:
    """Return `output`, with a mark in place of its middle if it is too long."""
    if len(output) <= SHOWN:
        return output
    head = output[: SHOWN // 2]
    tail = output[-SHOWN // 2 :]
    head = head.rpartition("\n")[0] or head
    tail = tail.partition("\n")[2] or tail
    return f"{head}\n[{len(output) - len(head) - len(tail)} characters omitted{advice}]\n{tail}"
