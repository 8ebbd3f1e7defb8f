"""Whether enough of the cluster is reachable for the scheduler to start and move sandboxes."""


def needed(known: int) -> int:
    """Return how many of `known` nodes are more than half.

    >>> [needed(known) for known in (1, 3, 4)]
    [1, 2, 3]
    """
    return known // 2 + 1


def has_quorum(alive: int, known: int) -> bool:
    """Return whether `alive` of `known` nodes are a strict majority; exactly half is not.

    >>> [has_quorum(alive, 4) for alive in (2, 3)], has_quorum(0, 0)
    ([False, True], False)
    """
    return alive >= needed(known)


def can_decide(alive: int, known: int) -> bool:
    """Return whether there is a quorum, or no known node at all, as in an idle adaptive cluster.

    >>> can_decide(0, 0), can_decide(1, 2)
    (True, False)
    """
    return not known or has_quorum(alive, known)
