"""The runs that continue in this kernel after their cell has ended."""

from collections.abc import Callable

#: For each run, the function that stops it, given the reason.
RUNNING: list[Callable[[str], None]] = []
#: Those of them that are drills, which also give way to checks and experiments.
DRILLS: list[Callable[[str], None]] = []
REPLACED = "Another run has started."


def stop_all(reason: str) -> None:
    """End the runs, and wait until their sandboxes are gone."""
    for stop in RUNNING.copy():  # each removes itself
        stop(reason)


def close_drills(reason: str) -> None:
    """Close the drills, and wait until their faults and sandboxes are gone."""
    for stop in DRILLS.copy():  # each removes itself
        stop(reason)
