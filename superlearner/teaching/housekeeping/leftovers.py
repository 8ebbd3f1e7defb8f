"""Finds the sandboxes that a learner's other lessons have left: those whose last cell was not run."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from pathlib import Path

from superlearner.teaching.grading.kernel_history import own_name
from superlearner.teaching.notebook_copies import notebook_folder

#: The id of a sandbox that `q` has started, with the lesson and the notebook's own name.
_OF_A_LESSON = re.compile(r"(?:lesson|check)-([^-]+)-([0-9a-f]{6})(?:-.*)?")


def names_beside() -> set[str]:
    """Return what `own_name` is in this notebook and in all others of its folder, so never in another learner's."""
    session = os.environ.get("JPY_SESSION_NAME")
    if not session:
        return {own_name()}
    return {
        own_name(),
        *(own_name(str(Path(session).with_name(f.name))) for f in notebook_folder().glob("*.ipynb")),
    }


def left_by_others(sandboxes: Iterable[str], names: set[str], own: tuple[str, str]) -> dict[str, str]:
    """Return the sandboxes that `q` has started in other notebooks of these names, each with its lesson's number.

    `own` are the lesson's number and the name of the notebook that asks.

    >>> left_by_others(["shop", "lesson-05-3f2a91-hall", "lesson-06-3f2a91", "lesson-05-b50e0e"],
    ...                {"3f2a91"}, ("06", "3f2a91"))
    {'lesson-05-3f2a91-hall': '05'}
    """
    found = ((id, _OF_A_LESSON.fullmatch(id)) for id in sandboxes)
    return {id: made[1] for id, made in found if made and made[2] in names and made.groups() != own}
