"""The goals and the steps of a drill's panel, as HTML and as text."""

from collections.abc import Sequence
from html import escape

from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.ui.feedback import folded_html
from superlearner.teaching.ui.goal_text import WHY, as_html, as_text, hint_html


def goal_html(goal: Goal, measured: str | None, *, was_reached: bool, problem: str = "") -> str:
    """Return a goal's card. `measured` is the sentence with which it was reached in this panel, if it was."""
    title = as_html(goal.title)
    if measured is not None:
        return _card("sl-reached", f"✓ {title}", f"{escape(measured)} {as_html(goal.explanation)}")
    if was_reached:
        why = folded_html(WHY, as_html(goal.explanation))
        return _card("sl-reached", f"✓ {title} (reached earlier)", f"{as_html(goal.task)}{why}")
    problem = problem and f" <i>It cannot be checked: {escape(problem)}</i>"
    return _card("sl-to-do", f"○ {title}", f"{as_html(goal.task)}{problem}{hint_html(goal)}")


def _card(kind: str, title: str, body: str) -> str:
    return f'<div class="sl-goal-card {kind}"><b>{title}</b>{body}</div>'


def goal_line(goal: Goal, measured: str | None) -> str:
    """Return a goal as text."""
    if measured is None:
        return as_text(f"To do: {goal.title}. {goal.task}")
    return f"Reached: {as_text(goal.title)}. {measured} {as_text(goal.explanation)}"


def steps_html(names: Sequence[str], following: int) -> str:
    """Return a row of steps, of which those before the index `following` are done.

    >>> steps_html(["Close", "Copy"], 1)
    '<ol><li class="sl-done">✓ 1. Close</li><li aria-current="step">Next: 2. Copy</li></ol>'
    """
    items = ""
    for index, name in enumerate(names):
        text = escape(f"{index + 1}. {name}")
        if index < following:
            items += f'<li class="sl-done">✓ {text}</li>'
        elif index == following:
            items += f'<li aria-current="step">Next: {text}</li>'
        else:
            items += f"<li>{text}</li>"
    return f"<ol>{items}</ol>"
