"""Finds the classes of stored keys that a new key with the same arguments would no longer find."""

import enum
from collections.abc import Callable, Iterator

from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.conversion.survey import Survey, reachable
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.shapes import has_value

_KEYED = (dict, set, frozenset, DurableDict)


def unfindable_keys(survey: Survey, had_value: Callable[[type], bool] = has_value) -> Iterator[Doubt]:
    """Yield a doubt for each class of keys whose new version compares or hashes by identity."""
    lost = {
        old
        for old, new in survey.classes.items()
        if had_value(old) and not has_value(new) and not issubclass(new, enum.Enum)
    }
    for name in _names_in_keys(survey, lost):
        yield Doubt(
            name,
            f"the new {name} compares or hashes by identity, so stored keys could no longer be looked up by value",
            f"Keep the __eq__ and __hash__ of {name}; in a dataclass, do not set eq=False.",
        )


def split_keys(survey: Survey, edited: set[type]) -> Iterator[Doubt]:
    """Yield a doubt for each class of keys among those whose constructor was `edited`."""
    for name in _names_in_keys(survey, edited):
        yield Doubt(
            name,
            f"the constructor of {name} has changed, or code that it uses, and does not run on stored keys, so new "
            "keys may not equal them",
            f"Normalise the stored keys in a new or edited {name}.__setstate__.",
        )


def _names_in_keys(survey: Survey, classes: set[type]) -> list[str]:
    """Return the new names of those classes whose objects are keys, or parts of keys."""
    if not classes:
        return []
    objects = survey.objects

    def compared_parts(key: int) -> list[int]:
        return survey.parts[key] if has_value(type(objects[key])) else []

    containers = (obj for obj in objects.values() if issubclass(type(obj), _KEYED))
    keys = objects.keys() & {id(key) for container in containers for key in container}
    in_keys = {type(objects[key]) for key in reachable(keys, compared_parts)}
    return sorted(survey.classes[cls].__name__ for cls in classes & in_keys)
