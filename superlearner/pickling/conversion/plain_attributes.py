"""Finds a renamed attribute of a class that declares no fields.

Only a default on the class makes that dangerous: without one, the new name raises `AttributeError`.
"""

from collections.abc import Iterable
from typing import Any

from superlearner.pickling.classes.mentions import default_names, mentioned_names
from superlearner.pickling.conversion.pinning import has_dict
from superlearner.pickling.objects.shapes import Shape


def replaced_attributes(
    old: type, shape: Shape, new: type, objects: Iterable[Any]
) -> tuple[list[str], list[str]]:
    """Return the stored attributes that only `old` mentions, and the new defaults that no object overrides.

    Both are empty unless there are both kinds. Of an upgraded package's old class, only the `shape` is left.
    """
    defaults, assigned = shape.attributes or (default_names(old), None)
    if added := default_names(new) - {*defaults}:
        stored = {name for obj in objects if has_dict(type(obj)) for name in vars(obj)}
        mentioned = mentioned_names(old) if assigned is None else {*defaults, *assigned}
        removed = stored & mentioned - mentioned_names(new)
        if removed and added - stored:
            return sorted(removed), sorted(added - stored)
    return [], []
