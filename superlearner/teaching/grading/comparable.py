"""Makes the values that a learner's code returns safe to compare: an array or a data frame has no plain ``==``."""

from collections.abc import Hashable
from dataclasses import field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation


@immutable
class Opaque:
    """A value whose ``==`` does not return a bool, kept as its type, a short ``repr`` and its content."""

    type: str
    text: str = field(compare=False)
    content: Hashable = None

    def __repr__(self) -> str:
        return self.text


def comparable(value: Any) -> Any:
    """Return `value` if ``==`` on it and on all its items returns a bool, else an `Opaque`.

    >>> comparable((1, ["a", None]))
    (1, ['a', None])
    >>> class Array:
    ...     def __eq__(self, other): return [True, False]
    ...     def __repr__(self): return "Array(1, 2)"
    >>> comparable(Array()), comparable([1, Array()]) == [1, 2]
    (Array(1, 2), False)
    """
    try:
        if type(value) in (list, tuple, set, frozenset):
            return type(value)(map(comparable, value))
        if type(value) is dict:
            return {key: comparable(item) for key, item in value.items()}
        same = value == value  # noqa: PLR0124 - only the type of the result counts
        if isinstance(same, bool) or getattr(same, "ndim", None) == 0:  # a NumPy scalar has no dimensions
            return value
    except Exception:  # noqa: S110 - a learner's own __eq__ may raise anything
        pass
    from superlearner.testing.network.simulation.contents import content_of  # slow to import

    return Opaque(type(value).__name__, short(value), content_of(value))


def short(value: Any) -> str:
    """Return a one-line ``repr`` of any value, even one whose own ``repr`` raises.

    >>> short("x" * 1000)[:12], len(short("x" * 1000))
    ("'xxxxxxxxxxx", 80)
    """
    from superlearner.testing.repr_text import ReprText  # the test kit is slow to import

    return " ".join(ReprText(items=6, rounds=False).of(value, 400).split())


def reply_text(call: Operation) -> str:
    """Return the reply to a call as one line, or why there was none."""
    return short(call.value) if call.outcome == "ok" else f"no reply ({str(call.reason).replace('_', ' ')})"
