"""Explains a reload in which distinct keys would become equal: where they are, their class, and the repair."""

from typing import Any

from superlearner.pickling.classes.successors import class_of
from superlearner.pickling.conversion.pinning import Contents
from superlearner.pickling.conversion.survey import Survey, reachable
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.model_upgrade import Mismatch


def collision(survey: Survey, container: Any, remaining: int) -> Mismatch:
    """Return the error for a dict or set of the old state, whose copy has only `remaining` keys."""
    in_keys = reachable(survey.objects.keys() & map(id, container), lambda key: survey.parts[key])
    classes = {class_of(survey.objects[key]) for key in in_keys}
    successors = [survey.classes.get(cls, cls) for cls in classes]
    merged = {cls.__name__ for cls in successors if successors.count(cls) > 1}
    changed = {survey.classes[cls].__name__ for cls in classes if cls in survey.classes}
    names = ", ".join(sorted(merged or changed)) or "code"
    cause = (
        f"they hold several versions of {names}" if merged else f"the new {names} makes some of them equal"
    )
    return Mismatch(
        f"{len(container)} keys of a {type(container).__name__} would become {remaining} in "
        f"{_location(survey, container)}, as {cause}. Stop the callers, read the state with get_state(), merge those "
        "keys, write it back with replace_state(), and reload"
    )


def _location(survey: Survey, obj: Any) -> str:
    """Return the nearest attribute that leads to an object; if there is none, the outermost key of a dict."""
    location = "the state"
    path = {id(obj)}
    while obj is not survey.state and survey.holders[id(obj)]:
        obj = survey.objects[survey.holders[id(obj)][0]]  # the holder in which it was first found
        for name, value in _attributes(obj).items():
            if id(value) in path:
                return f"{type(obj).__name__}.{name}"
        if isinstance(obj, dict):
            keys = (key for key, value in obj.items() if id(value) in path and isinstance(key, str))
            location = next((f"the state's item {key!r}" for key in keys), location)
        path.add(id(obj))
    return location


def _attributes(obj: Any) -> dict[str, Any]:
    if isinstance(obj, tuple) and hasattr(obj, "_asdict"):
        return dict(obj._asdict())
    if type(obj) is DurableDict:
        return {}
    contents = Contents.of(obj)
    return contents.attributes | contents.slots
