"""Whether enough of the cluster is reachable to decide safely."""

from __future__ import annotations


def needed(known: int) -> int:
    """Return how many of `known` nodes are more than half.

    >>> [needed(known) for known in (1, 3, 4)]
    [1, 2, 3]
    """
    return known // 2 + 1


def has_quorum(alive: int, known: int) -> bool:
    """Tell whether `alive` of `known` nodes are more than half, so that no other part of the cluster has as many.

    Half is not enough: a cluster of four that is cut in two would decide twice.

    >>> [has_quorum(alive, 4) for alive in (2, 3)], has_quorum(0, 0)
    ([False, True], False)
    """
    return alive >= needed(known)


def can_decide(alive: int, known: int) -> bool:
    """Tell whether what needs a quorum is carried out: also while no node is known, as it waits for the first one.

    An adaptive Dask cluster with nothing to do has no worker, and nothing is wrong with it.

    >>> can_decide(0, 0), can_decide(1, 2)
    (True, False)
    """
    return not known or has_quorum(alive, known)
