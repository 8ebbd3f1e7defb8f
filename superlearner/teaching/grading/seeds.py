"""Draws a check's random scenarios, from seeds that ``lessons grade --seed`` replaces by a teacher's own."""

import random
from collections.abc import Sequence
from itertools import combinations, product
from typing import Any

#: Set before a lesson's checks are loaded; 0 gives the runs of the notebooks.
private = 0


def seeded(number: int = 0) -> int:
    """Return the seed of a check's scenario `number`, from 0 to 999."""
    return 1000 * private + number


def combined(number: int, **conditions: Sequence[Any]) -> list[dict[str, Any]]:
    """Return a few seeded combinations of conditions, in which every two values of different conditions meet.

    >>> cases = combined(0, outage=(False, True), declines=(0, 0.4), rate=(1, 12), errors=(0, 0.05))
    >>> len(cases) < 8, any(case["outage"] and case["declines"] for case in cases)
    (True, True)
    """
    cases = [dict(zip(conditions, values, strict=True)) for values in product(*conditions.values())]
    random.Random(seeded(number)).shuffle(cases)
    chosen = list[dict[str, Any]]()
    met = set[Any]()
    while True:
        best = max(cases, key=lambda case: len(set(combinations(case.items(), 2)) - met))
        if met.issuperset(combinations(best.items(), 2)):
            return chosen
        chosen.append(best)
        met.update(combinations(best.items(), 2))
