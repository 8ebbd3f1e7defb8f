"""The sandboxes that belong to one notebook: their ids, creation and cleanup."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.health.state_loss import BROKEN
from superlearner.core.history import Event
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.errors.sandboxes import is_from_other_python
from superlearner.teaching.grading.kernel_history import own_labels
from superlearner.teaching.grading.recorder import MAIN, traced
from superlearner.teaching.housekeeping.fault_alerts import acknowledge_own
from superlearner.teaching.housekeeping.leftovers import left_by_others, sibling_names
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.choices import with_actions
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.teaching.ui.stage_layers import layers_of
from superlearner.views.stage.lesson_look import LESSON_LAYERS
from superlearner.views.stage.option_notes import option_notes
from superlearner.views.stage.predictions import MARKS
from superlearner.views.text.story import story as story_text


def start(context: LessonContext, app: Any, name: str = "", **options: Any) -> Any:
    """See `Questions.start`."""
    cluster = context.connect()
    id = f"{context.sandbox}-{name}" if name else context.sandbox
    _destroy(cluster, [id])
    if (layers := layers_of(context.lesson.name, context.memory.last or "")) is not None:
        LESSON_LAYERS[context.sandbox] = layers
    labelled = traced(own_labels(options, context.sandbox))
    if context.experiment is not None:
        context.experiment.begin_again(id, option_notes(id, app, options))
        if context.experiment._is_broken:  # noqa: SLF001
            labelled["labels"] = {**labelled["labels"], BROKEN: "yes"}
    return cluster.create_sandbox(id, app, **labelled)


def clean_up(context: LessonContext, cluster: Any = None) -> None:
    """See `Questions.clean_up`."""
    MARKS.pop(context.sandbox, None)
    LESSON_LAYERS.pop(context.sandbox, None)
    cluster = cluster or context.connect()
    _destroy(cluster, _own(context, cluster))
    acknowledge_own(cluster)


def clean_up_others(context: LessonContext) -> Shown:
    """See `Questions.clean_up_others`."""
    left = _left_by_others(context)
    _destroy(context.connect(), left)
    return show_note("Other lessons", f"Removed: {', '.join(left) or 'nothing, since none were left'}.")


def _left_by_others(context: LessonContext) -> dict[str, str]:
    """Return the sandboxes of this learner's other lessons, each with its lesson's number."""
    if context.cluster is None:
        return {}
    own = context.stem.removeprefix("lesson-")
    try:
        _remove_outdated(context.cluster)
        return left_by_others([info.id for info in context.cluster.sandboxes()], sibling_names(), own)
    except SuperlearnerError:  # the cells that need the cluster report the error
        return {}


def _remove_outdated(cluster: Any) -> None:
    """Destroy what this learner's lessons have left under another Python. No cell can start those again."""
    waiting = [info.id for info in cluster.sandboxes() if is_from_other_python(info.reason)]
    _destroy(cluster, left_by_others(waiting, sibling_names(), own="") if waiting else ())


def leftovers_notice(context: LessonContext) -> Shown | None:
    """Offer to remove the sandboxes of other lessons; return None if there are none."""
    left = _left_by_others(context)
    if not left:
        return None
    lessons = ", ".join(sorted(set(left.values())))
    text = f"Sandboxes left by other lessons ({lessons}): {len(left)}. If you have finished those lessons,"
    stays = "Anything you created without `q` is kept."
    typed = show_note("Other lessons", f"{text} `q.clean_up_others()` removes them. {stays}")
    clicked = show_note("Other lessons", f"{text} remove them. {stays}")
    button = with_actions(clicked.html, {"Remove them": partial(clean_up_others, context)})
    return replace(typed, widget=button)


def story(context: LessonContext) -> str:
    """See `Questions.story`."""
    cluster = context.connect()
    events = {one.seq: one for id in _own(context, cluster) for one in _since_created(cluster.story(id))}
    main = context.sandbox
    oldest_first = sorted(events.values(), key=lambda one: one.at)
    text = story_text(oldest_first, title="this notebook", real=context.real)
    return text.replace(f"{main}-", "").replace(f"{main}/", "").replace(main, MAIN)


def _own(context: LessonContext, cluster: Any) -> list[str]:
    return [info.id for info in cluster.sandboxes() if f"{info.id}-".startswith(f"{context.sandbox}-")]


def last_called(context: LessonContext, calls: Sequence[Operation]) -> str:
    """Return the last sandbox of this lesson that the notebook called; the lesson's text may set its own ids."""
    subjects = (call.subject.partition("/")[0] for call in reversed(calls))
    return next((id for id in subjects if id.startswith(context.stem)), context.sandbox)


def _destroy(cluster: Any, sandboxes: Iterable[str]) -> None:
    for id in sandboxes:
        with suppress(NoSandbox):
            cluster.destroy_sandbox(id)


def _since_created(events: Sequence[Event]) -> Sequence[Event]:
    """Return the events of the newest sandbox with this id."""
    created = [place for place, event in enumerate(events) if event.kind == "sandbox_created"]
    return events[created[-1] :] if created else events
