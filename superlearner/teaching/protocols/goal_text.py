"""Goals as text and as HTML: one for the live panel, and all of them for wherever it has no widgets."""

import re
from collections.abc import Sequence
from html import escape

from superlearner.teaching.protocols.goals import Goal, GoalList
from superlearner.teaching.ui.feedback import Shown, folded_html

_HEADING = "Things to try in the live panel"
_WHY = "What happens, and why"
_MARKUP = re.compile(r"`(?P<code>[^`]+)`|\*\*(?P<b>[^*]+)\*\*|\*(?P<i>[^*\s][^*]*)\*")


def _html(text: str) -> str:
    """Escape a goal's text, and format its markup.

    >>> _html("**Kill** <alpha>, *now*: `a * b * c`")
    '<b>Kill</b> &lt;alpha&gt;, <i>now</i>: <code>a * b * c</code>'
    """

    def element(found: re.Match[str]) -> str:
        tag = str(found.lastgroup)
        return f"<{tag}>{found[tag]}</{tag}>"

    return _MARKUP.sub(element, escape(text))


def _plain(text: str) -> str:
    return _MARKUP.sub(lambda found: found[str(found.lastgroup)], text)


def all_goals(goals: Sequence[Goal]) -> Shown:
    """Render a list of goals, with their explanations folded."""
    if not goals:
        return Shown("", "")
    lines = [f"{_HEADING}:"]
    items = ""
    for number, goal in enumerate(goals, 1):
        lines += [f"{number}. {goal.title}. {goal.task}", f"   {_WHY}: {goal.explanation}"]
        why = folded_html(_WHY, _html(goal.explanation))
        items += f"<li style='margin:.5em 0'><b>{_html(goal.title)}.</b> {_html(goal.task)}{why}</li>"
    return Shown("\n".join(map(_plain, lines)), f"<div><b>{_HEADING}</b><ol>{items}</ol></div>")


def current_goal(goals: GoalList, *, needs_another_run: bool) -> str:
    """Return the HTML of the goal that a panel shows: its task or, once it is reached, its explanation."""
    goal = goals.current
    place = f"Goal {goals.number + 1} of {len(goals.goals)}"
    title = _html(goal.title)
    if goals.number in goals.reached:
        end = " <b>You have reached every goal.</b>" if len(goals.reached) == len(goals.goals) else ""
        return f"<b class='sl-reached'>✓ {place} reached: {title}.</b> {_html(goal.explanation)}{end}"

    head = f"<b>{place}: {title}.</b>"
    if needs_another_run:
        return f"{head} This goal runs other code. Press <b>Finish and judge</b>, and then <b>Start</b>."
    problem = goals.problem and f" <i>This goal cannot be checked: {escape(goals.problem)}</i>"
    return f"{head} {_html(goal.task)}{problem} {folded_html(_WHY, _html(goal.explanation))}"
