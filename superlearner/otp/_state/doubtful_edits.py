"""Finds the edits of stored classes that a reload can apply, but after which the new code may misread the objects.

Each warning continues "The reload succeeded, but".
"""

from __future__ import annotations

from collections.abc import Iterator
from types import FunctionType
from typing import Any

from superlearner.otp._classes.class_state import content_hash
from superlearner.otp._state.copier import has_setstate
from superlearner.otp._state.model_upgrade import field_names
from superlearner.otp._state.survey import Survey, reachable


def removed_hooks(survey: Survey) -> Iterator[str]:
    """Yield a warning for each stored class that loses its ``__setstate__``."""
    for old, new in _changed_classes(survey):
        if has_setstate(old) and not has_setstate(new) and _objects_of(survey, old):
            yield (
                f"{new.__name__} no longer has a __setstate__, and its objects keep what that method has converted. "
                "If this code expects the earlier form, reload it with a __setstate__ that converts them back."
            )


def possible_renames(survey: Survey) -> Iterator[str]:
    """Yield a warning for each stored class that both loses and gains fields, unless a hook converts its objects."""
    for old, new in _changed_classes(survey):
        before = field_names(old)
        after = field_names(new)
        removed = ", ".join(name for name in before if name not in after)
        added = ", ".join(name for name in after if name not in before)
        if not (removed and added) or _gets_new_hook(old, new) or _has_reduce(old):
            continue
        if _objects_of(survey, old) <= _passed_to_new_hooks(survey):
            continue

        edit = f"{new.__name__} has lost {removed} and gained {added}"
        if issubclass(new, tuple):
            yield (
                f"{edit}, and its stored values keep their positions. That is right for a rename. Otherwise, "
                "roll_back(), and then remove and add fields in separate reloads."
            )
        elif has_setstate(new):
            yield (
                f"{edit}, and its __setstate__ is unchanged. If that is a rename which the method does not handle, "
                "make it move the value, and reload."
            )
        else:
            yield (
                f"{edit}, and no stored value was carried over. If that is a rename, give {new.__name__} a "
                f"__setstate__ that moves the value, and reload; the objects still hold {removed}."
            )


def _changed_classes(survey: Survey) -> list[tuple[type, type]]:
    return sorted(survey.classes.items(), key=lambda pair: pair[0].__qualname__)


def _objects_of(survey: Survey, cls: type) -> set[int]:
    return {key for key in survey.stale - survey.replaced.keys() if type(survey.objects[key]) is cls}


def _has_reduce(cls: type) -> bool:
    """Return whether a class says itself how its objects are rebuilt."""
    return any(isinstance(getattr(cls, name), FunctionType) for name in ("__reduce__", "__reduce_ex__"))


def _passed_to_new_hooks(survey: Survey) -> set[int]:
    """Return the objects whose holder gets a new or edited ``__setstate__``; an older one cannot know of the edit."""
    classes = [old for old, new in survey.classes.items() if _gets_new_hook(old, new)]
    holders = [key for cls in classes for key in _objects_of(survey, cls)]
    return reachable(holders, lambda key: survey.parts[key])


def _gets_new_hook(old: Any, new: Any) -> bool:
    if has_setstate(old) and has_setstate(new):
        return content_hash(old.__setstate__) != content_hash(new.__setstate__)
    return has_setstate(new)
