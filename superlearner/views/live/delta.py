"""Delta encoding of JSON text: a new version as ranges to copy from the old one, and the text between them.

It works on the text between commas, and not on the structure, so one rule covers a line that grows, a window that
slides, and rows that change places. ``frontend/shared/stream.js`` decodes it.
"""

from bisect import bisect_left
from collections import defaultdict

from superlearner.views.live.payloads import Delta

#: The fewest tokens that are worth copying.
_MIN_MATCH = 3
#: The most places that are tried for one match, which keeps the time linear for repetitive data.
_CANDIDATES = 16


def encode(old: str, new: str) -> Delta:
    """Return the delta that turns `old` into `new`.

    >>> encode("[1,2,3,4,5,6]", "[2,3,4,5,6,7]")
    ['[2', (2, 3), '6,7]']
    """
    source = tuple(old.split(","))
    target = tuple(new.split(","))
    places = defaultdict(list)
    for start in range(len(source) - _MIN_MATCH + 1):
        places[source[start : start + _MIN_MATCH]].append(start)

    delta: Delta = []
    position = encoded = last_copied = 0
    while position < len(target):
        starts = places.get(target[position : position + _MIN_MATCH])
        if starts is None:
            position += 1
            continue
        # Most text keeps its order, so the best match is usually near the end of the previous one.
        first = max(0, bisect_left(starts, last_copied) - _CANDIDATES // 2)
        nearby = starts[first : first + _CANDIDATES]
        length, start = max((_match_length(source, start, target, position), start) for start in nearby)
        if encoded < position:
            delta.append(",".join(target[encoded:position]))
        delta.append((start, length))
        last_copied = start + length
        position = encoded = position + length
    if encoded < position:
        delta.append(",".join(target[encoded:]))
    return delta


def _match_length(source: tuple[str, ...], start: int, target: tuple[str, ...], position: int) -> int:
    """Return how many tokens are equal from these indexes on. It gallops, because matches are long."""
    length = 0
    step = 1
    while step:
        ahead = source[start + length : start + length + step]
        if len(ahead) == step and ahead == target[position + length : position + length + step]:
            length += step
            step *= 2
        else:
            step //= 2
    return length
