"""Credits an exercise when a later one that includes it has passed."""

from collections.abc import Iterable, Iterator, Mapping

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.submissions.grader import Grade


def with_credit(exercises: Mapping[str, Exercise], grades: Iterable[Grade]) -> Iterator[Grade]:
    """Yield the final grades in order. A failure is held back while a later exercise may still earn its pass."""
    ungraded = dict(exercises)
    held: dict[str, Grade] = {}
    for grade in grades:
        included = ungraded.pop(grade.id).includes
        if grade.outcome == "passed" and included in held and held[included].outcome != "passed":
            message = f"Your solution to “{grade.title}” has passed, and meets these requirements too."
            held[included] = Grade.unchecked(exercises[included], "passed", message)
        held[grade.id] = grade

        failed = {one.id for one in held.values() if one.outcome != "passed"}
        if not any(later.includes in failed for later in ungraded.values()):
            yield from held.values()
            held.clear()
    yield from held.values()
