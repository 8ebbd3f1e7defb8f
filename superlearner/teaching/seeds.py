"""The seeds of a check's random scenarios, which ``lessons grade --seed`` replaces by a teacher's own."""

#: Set before a lesson's checks are loaded; 0 gives the runs of the notebooks.
private = 0


def seeded(number: int = 0) -> int:
    """Return the seed of a check's scenario `number`, from 0 to 999."""
    return 1000 * private + number
