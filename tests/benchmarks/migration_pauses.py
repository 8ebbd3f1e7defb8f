"""Runs lesson 9's sweep on real clusters, and prints the line ``PAUSES`` that the lesson shows in simulation.

Run this file on an idle machine. Copy the line into ``lesson.md``, and name the machine there.
"""

from types import SimpleNamespace

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson


def pauses() -> dict[int, int]:
    """Return the milliseconds of a migration's pause, by the megabytes of its state."""
    lesson = find_lesson("09")
    names = run_source(standalone(lesson, "travel"), f"<{lesson.name}>")
    names["cluster"] = SimpleNamespace(real=True)  # each point starts its own
    (source,) = (cell.source for cell in lesson.cells() if "sweep(" in cell.source)
    exec(source, names)
    with names["panel"] as panel:
        return {point.parameters["megabytes"]: round(*point.metrics.values()) for point in panel.run_all()}


if __name__ == "__main__":
    print("PAUSES =", pauses())
