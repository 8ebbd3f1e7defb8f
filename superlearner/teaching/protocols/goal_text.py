"""The goal that the live panel shows, as HTML."""

from html import escape

from superlearner.teaching.protocols.goals import GoalList
from superlearner.teaching.ui.feedback import folded_html
from superlearner.teaching.ui.goal_text import WHY, as_html, hint_html


def current_goal(goals: GoalList, *, needs_another_run: bool) -> str:
    """Return the HTML of the goal that a panel shows: its task or, once it is reached, its explanation."""
    goal = goals.current
    place = f"Goal {goals.number + 1} of {len(goals.goals)}"
    title = as_html(goal.title)
    if goals.number in goals.reached:
        end = " <b>You have reached every goal.</b>" if len(goals.reached) == len(goals.goals) else ""
        return f"<b class='sl-reached'>✓ {place} reached: {title}.</b> {as_html(goal.explanation)}{end}"

    head = f"<b>{place}: {title}.</b>"
    if needs_another_run:
        return f"{head} This goal runs other code. Press <b>Finish and judge</b>, and then <b>Start</b>."
    problem = goals.problem and f" <i>This goal cannot be checked: {escape(goals.problem)}</i>"
    return (
        f"{head} {as_html(goal.task)}{problem} {hint_html(goal)}{folded_html(WHY, as_html(goal.explanation))}"
    )
