"""Recognises an assignment's column, although a platform adds its points or its id to the heading. Pure."""

import re
from collections.abc import Collection

from superlearner._util.immutable import immutable
from superlearner.teaching.marking.sheets import heading, number

_CANVAS = re.compile(r"(?P<title>.+) \((?P<id>\d+)\)")
#: The words in the brackets are in the site's language.
_BLACKBOARD = re.compile(r"(?P<title>.+?)( ?\[[^\[\]\d]*(?P<points>\d[\d.]*)[^\[\]]*\])? ?\|(?P<id>\d+)")
_BRIGHTSPACE = re.compile(r"(?P<title>.+) points grade( <[^<>\d]*(?P<points>\d[\d.]*).*>)?")


@immutable
class Assignment:
    """What a heading says about its column."""

    title: str
    id: str = ""
    points: float | None = None


def assignment(cell: str, *, is_canvas: bool) -> Assignment:
    """Read a heading. Outside Canvas, a number in parentheses is part of the title.

    >>> assignment("Lab 1 [Total Pts: 2.5 Score] |664617", is_canvas=False)
    Assignment(title='lab 1', id='664617', points=2.5)
    """
    for pattern in [_CANVAS] if is_canvas else [_BLACKBOARD, _BRIGHTSPACE]:
        if match := pattern.fullmatch(heading(cell)):
            parts = match.groupdict("")
            return Assignment(parts["title"], parts.get("id", ""), number(parts.get("points", "")))
    return Assignment(heading(cell))


def same_assignment(name: str, headings: Collection[str], *, is_canvas: bool) -> list[str]:
    """Return the headings that stand for the column `name`: itself, or else those with its id, or else its title.

    >>> same_assignment("lab 1 (7)", ["lab 1 (8)", "counter (7)"], is_canvas=True)
    ['counter (7)']
    """
    if name in headings:
        return [name]
    wanted = assignment(name, is_canvas=is_canvas)
    found = {one: assignment(one, is_canvas=is_canvas) for one in headings}
    with_id = [one for one in found if wanted.id and found[one].id == wanted.id]
    return with_id or [one for one in found if found[one].title in (name, wanted.title)]
