"""Shows a walkthrough in a notebook."""

import json
from contextlib import suppress
from html import escape

from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import RECORDINGS
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.questions.context import NoQuestion
from superlearner.teaching.ui.choices import folded
from superlearner.teaching.ui.feedback import Shown
from superlearner.teaching.ui.replay import replace_widget
from superlearner.views.debugger.saved import saved
from superlearner.views.debugger.text import walkthrough_text
from superlearner.views.display import kernel_shell


def show_walkthrough(lesson: Lesson, about: str) -> Shown:
    """See `Questions.walkthrough`."""
    known = walkthroughs_of(lesson)
    if about not in known:
        others = f"; there are: {', '.join(known)}" if known else ""
        raise NoQuestion(f"{lesson.name} has no walkthrough {about!r}{others}.")
    if known[about].of and not lesson.has_solutions:
        recording = json.loads((lesson.folder / RECORDINGS).read_bytes())["walkthroughs"][about]
        return Shown(recording["text"], recording["html"])
    title = known[about].title
    run = known[about].play(lesson)
    trace = run.trace

    html = saved(trace, walkthrough=title)
    if known[about].folded:
        html = f"<details><summary>{escape(title)}</summary>{html}</details>"

    widget = None
    if kernel_shell() is not None:
        with suppress(ModuleNotFoundError):  # without widgets, the HTML steps through the same run
            from superlearner.views.debugger.widget import DebuggerWidget

            widget = DebuggerWidget(run, walkthrough=title)
            if known[about].folded:
                widget = folded(title, widget)
            replace_widget(f"walkthrough {about}", widget)
    return Shown(walkthrough_text(trace, title), html, widget=widget)
