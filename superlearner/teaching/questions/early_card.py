"""Shows the headline of a failure while the check is still working on its card, which then takes its place."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from superlearner.teaching.definition.check import Exercise, Headline, Preview
from superlearner.teaching.grading.interim import Interim
from superlearner.teaching.grading.kernel_history import CheckInterrupted
from superlearner.teaching.grading.schedules import likely_runs
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.feedback import show_headline
from superlearner.testing.exploration.progress import ProgressLine, in_notebook, on_terminal
from superlearner.views.display import is_batch_run

_WORKING = "The check is now looking for the simplest case that shows this…"


def is_watched() -> bool:
    """Return whether a person is waiting for the check. Marking and nbval only need its verdict."""
    return not is_batch_run() if in_notebook() else on_terminal()


@contextmanager
def early_card(context: LessonContext, exercise: Exercise) -> Iterator[Interim]:
    """Yield what follows a check. Its headline is removed at the end of the block, unless that is interrupted."""
    line = ProgressLine()
    shown: Headline | None = None

    def on_failure(headline: Headline, again: Preview | None) -> None:
        nonlocal shown
        context.failed_runs[exercise.id] = (again,) if again else ()
        if shown is not None:
            return
        shown = headline
        card = show_headline(headline, exercise, _WORKING)
        if in_notebook():
            line.show(card.text, card.html)
        else:
            line.close()
            print(card.text, file=sys.stderr, flush=True)  # noqa: T201

    previews = context.failed_runs.get(exercise.id, ()) + likely_runs(exercise, context.sandbox_for(exercise))
    try:
        yield Interim(line, previews, on_failure)
    except KeyboardInterrupt:
        if shown is None:
            raise
        if in_notebook():
            card = show_headline(shown, exercise)
            line.leave(card.text, card.html)
        raise CheckInterrupted("Interrupted before the check could show the failing case.") from None
    finally:
        line.close()
    if shown is None:
        context.failed_runs.pop(exercise.id, None)
