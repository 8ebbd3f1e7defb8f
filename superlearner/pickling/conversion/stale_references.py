"""Keeps one class per name in the new code itself.

After a notebook has redefined ``Line``, a class whose cell was not run again still has ``accepts = Line`` of before.
"""

from collections.abc import Callable, Iterator
from typing import Any

from superlearner.pickling.classes import models
from superlearner.pickling.classes.class_state import find_variables, is_code, record_versions
from superlearner.pickling.classes.fingerprints import attributes
from superlearner.pickling.classes.successors import Successors
from superlearner.pickling.conversion.survey import Survey


def update_references(
    classes: list[type], successors: Successors, convert: Callable[[Any], Any]
) -> Iterator[str]:
    """Convert the variables of the classes in a reload; yield a warning for each that refers to a superseded one."""
    superseded = {cls for cls in classes if successors.of_class(cls) not in (cls, None)}
    if not superseded:
        return
    current = [cls for cls in dict.fromkeys(classes) if cls not in superseded]
    versions = {cls: _versions(cls) for cls in current}
    for cls in current:
        own = {name: value for name, value in attributes(cls).items() if is_code(value) or name[:2] != "__"}
        used = Survey([own, cls.__bases__, models.declarations(vars(cls))], successors).classes.keys()
        # A class may extend its own earlier definition.
        if names := sorted(old.__name__ for old in used & superseded if successors.of_class(old) is not cls):
            for name, value in convert(own).items():
                if value is not own[name]:
                    setattr(cls, name, value)
            yield (
                f"{cls.__name__} was defined with an earlier {', '.join(names)}, and may create or expect objects of "
                f"that. Define {cls.__name__} again, with its imports, and reload."
            )
    for cls, values in versions.items():  # these are not changes by the application
        record_versions(cls, values)


def _versions(cls: type) -> dict[str, Any]:
    variables = find_variables(cls).items()
    return {path: (one.version.packed(), None) for path, one in variables if one.key in one.versions}
