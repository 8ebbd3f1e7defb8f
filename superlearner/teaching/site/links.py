"""The addresses of a lesson on the site, relative to the site's root."""

from urllib.parse import quote

from superlearner.teaching.definition.check import Puzzle
from superlearner.teaching.definition.lesson import Lesson


def page_url(lesson: Lesson) -> str:
    """Return the address of a lesson's readable page."""
    return f"read/{quote(lesson.name)}.html"


def notebook_url(lesson: Lesson) -> str:
    """Return the address of a lesson's notebook.

    In a workspace of its own, a lesson does not reopen earlier ones.
    """
    name = quote(lesson.name)
    return f"lab/index.html?workspace={name}&path={name}.ipynb"


def puzzle_name(lesson: Lesson, puzzle: Puzzle) -> str:
    """Return the name of a puzzle's page."""
    return f"{lesson.name}-{quote(puzzle.id, safe='')}"


def puzzle_url(lesson: Lesson, puzzle: Puzzle) -> str:
    """Return the address at which a puzzle opens, ready to play."""
    return f"read/{quote(puzzle_name(lesson, puzzle))}.html"
