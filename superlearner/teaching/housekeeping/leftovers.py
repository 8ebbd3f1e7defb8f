"""Finds the sandboxes left by a learner's other lessons whose last cell was not run."""

import re
from collections.abc import Iterable

from superlearner.teaching.learner.saved_copies import saved_copies
from superlearner.teaching.learner.this_notebook import (
    last_own_name,
    learner_folder,
    notebook_folder,
    notebook_path,
    own_name,
)

#: The id of a sandbox that `q` has started, with the lesson and the notebook's own name.
_LESSON_SANDBOX = re.compile(r"(?:lesson|check)-([^-]+)-([0-9a-f]{6})(?:-.*)?")


def is_of_a_lesson(sandbox: str) -> bool:
    """Return whether a lesson's notebook or check has created the sandbox with this id.

    >>> is_of_a_lesson("lesson-05-3f2a91-hall"), is_of_a_lesson("lesson-plan")
    (True, False)
    """
    return _LESSON_SANDBOX.fullmatch(sandbox) is not None


def sibling_names() -> set[str]:
    """Return the `own_name` of each of the learner's notebooks, and the one that it had before it was renamed."""
    if notebook_path() is None:
        return {own_name()}
    folder = learner_folder()
    paths = {*notebook_folder().glob("*.ipynb"), *(folder / copy.path for copy in saved_copies(folder))}
    return {own_name(), *(own_name(str(path)) for path in paths), *filter(None, map(last_own_name, paths))}


def left_by_others(sandboxes: Iterable[str], names: set[str], own: str) -> dict[str, str]:
    """Return the sandboxes that `q` has started for other lessons in these notebooks, with their lessons' numbers.

    `own` is the number of the calling notebook's lesson. A copy of that notebook belongs to no other lesson.

    >>> left_by_others(["shop", "lesson-05-3f2a91-hall", "lesson-06-7c01d4", "lesson-05-b50e0e"],
    ...                {"3f2a91", "7c01d4"}, "06")
    {'lesson-05-3f2a91-hall': '05'}
    """
    found = ((id, _LESSON_SANDBOX.fullmatch(id)) for id in sandboxes)
    return {id: match[1] for id, match in found if match and match[2] in names and match[1] != own}
