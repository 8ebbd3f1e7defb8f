"""Deals the lessons across Pythons and start methods, so that one run does not try every combination.

Every commit gets the same deal, so a failure does not depend on the date. The scheduled run chooses another with
``SUPERLEARNER_TEST_TURN=N``. ``python -m tests.support.rotation PYTHON ALL_PYTHONS...`` prints how one Python runs its
notebooks.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: ``spawn`` is slower, so it gets a third of the lessons.
START_METHODS = ("fork", "fork", "spawn")
#: The tour, the playground, and the lessons that need Dask's tasks or the REST API.
ON_A_REAL_CLUSTER = ("00_", "17_", "18_", "playground")
#: Each turn solves these lessons, and a third of the others, whose checks are long searches on a simulated network.
ALWAYS_SOLVED = ("0", "10_", "11_", "12_", "17_", "18_")


def current_turn() -> int:
    return int(os.environ.get("SUPERLEARNER_TEST_TURN") or 0)


def deal(pythons: Sequence[str], turn: int) -> Iterator[tuple[str, str, str]]:
    """Yield the Python, the way and the name of each run: every notebook once untouched, and many once solved."""
    for place, path in enumerate(sorted(ROOT.glob("notebooks/*.ipynb")), turn):
        cluster = "real" if path.name.startswith(ON_A_REAL_CLUSTER) else "simulated"
        yield pythons[place % len(pythons)], cluster, path.stem
    for place, path in enumerate(sorted(ROOT.glob("tests/teaching/outputs/*.txt")), turn + 2):
        lap, seat = divmod(place, len(pythons))
        if path.name.startswith(ALWAYS_SOLVED) or place % 3 == 0:
            yield pythons[seat], START_METHODS[lap % len(START_METHODS)], path.stem


if __name__ == "__main__":
    own, *pythons = sys.argv[1:]
    print("turn", current_turn())  # noqa: T201
    for python, way, name in deal(pythons, current_turn()):
        if python == own:
            print(way, name)  # noqa: T201
