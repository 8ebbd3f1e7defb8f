"""Delta debugging: shrink a list while it still reproduces a failure."""

from collections.abc import Callable


def shrink[T](items: tuple[T, ...], same: Callable[[tuple[T, ...]], bool]) -> tuple[T, ...]:
    """Remove items while `same` holds of the rest: large parts first, then single items, until none can be removed.

    >>> shrink(("kill", 1, 2, "cut", 3, "freeze", 4), lambda rest: "cut" in rest and 3 in rest)
    ('cut', 3)
    """
    size = len(items) // 2
    while size >= 1:
        kept = items
        start = 0
        while start < len(kept):
            rest = kept[:start] + kept[start + size :]
            if same(rest):
                kept = rest
            else:
                start += size

        # After single items were removed, others may have become removable, so that pass is repeated.
        if size > 1 or len(kept) == len(items):
            size //= 2
        items = kept
    return items
