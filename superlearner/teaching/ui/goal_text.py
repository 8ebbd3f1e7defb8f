"""Goals as text and as HTML."""

import re
from collections.abc import Sequence
from html import escape

from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.ui.feedback import Shown, folded_html

WHY = "What happens, and why"
_MARKUP = re.compile(r"`(?P<code>[^`]+)`|\*\*(?P<b>[^*]+)\*\*|\*(?P<i>[^*\s][^*]*)\*")


def as_html(text: str) -> str:
    """Escape a goal's text, and format its markup.

    >>> as_html("**Kill** <alpha>, *now*: `a * b * c`")
    '<b>Kill</b> &lt;alpha&gt;, <i>now</i>: <code>a * b * c</code>'
    """

    def element(found: re.Match[str]) -> str:
        tag = str(found.lastgroup)
        return f"<{tag}>{found[tag]}</{tag}>"

    return _MARKUP.sub(element, escape(text))


def as_text(text: str) -> str:
    """Remove the markup from a goal's text."""
    return _MARKUP.sub(lambda found: found[str(found.lastgroup)], text)


def hint_html(goal: Goal) -> str:
    """Return a goal's hint, folded; empty if it has none."""
    return goal.hint and folded_html("Hint", as_html(goal.hint))


def all_goals(goals: Sequence[Goal], heading: str = "Things to try in the live panel") -> Shown:
    """Render a list of goals for wherever there is no panel, with their explanations folded."""
    if not goals:
        return Shown("", "")
    lines = [f"{heading}:"]
    items = ""
    for number, goal in enumerate(goals, 1):
        lines += [f"{number}. {goal.title}. {goal.task}", f"   {WHY}: {goal.explanation}"]
        folded = hint_html(goal) + folded_html(WHY, as_html(goal.explanation))
        items += f"<li style='margin:.5em 0'><b>{as_html(goal.title)}.</b> {as_html(goal.task)}{folded}</li>"
    return Shown("\n".join(map(as_text, lines)), f"<div><b>{heading}</b><ol>{items}</ol></div>")
