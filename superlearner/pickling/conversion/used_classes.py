"""Finds the classes that a reload may have renamed without an alias.

In a notebook, the old name still refers to the old class then. Stored objects would keep that class, and never equal
those that the new code creates.
"""

from collections.abc import Iterable

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import find_variables
from superlearner.pickling.classes.successors import Successors, has_arrived, name_of


def used_by(roots: Iterable[type]) -> set[type]:
    """Return these classes, their bases and those that their code names, as far as they have arrived by value."""
    found: set[type] = set()
    pending = list(roots)
    while pending:
        cls = pending.pop()
        if cls not in found and cls in identity.records and has_arrived(cls):
            found.add(cls)
            values = (variable.value for variable in find_variables(cls).values())
            pending += [*cls.__bases__, *(value for value in values if isinstance(value, type))]
    # A numbered class has no name to lose, and may share another's, as the original of a slotted dataclass does.
    return {cls for cls in found if not identity.records[cls].id.number}


def possibly_renamed(before: set[type], after: set[type], successors: Successors) -> dict[identity.Name, str]:
    """For each class that the code no longer uses: the names of those of its kind that it has begun to use, if any."""
    continued = {cls: name_of(successors.of_class(cls) or cls) for cls in before}
    names = set(map(name_of, after))
    gained = [cls for cls in after if name_of(cls) not in continued.values()]
    found = {
        name_of(old): ", ".join(sorted(name_of(cls)[1] for cls in gained if _is_error(cls) == _is_error(old)))
        for old, new in continued.items()
        if new not in names
    }
    return {old: candidates for old, candidates in found.items() if candidates}


def _is_error(cls: type) -> bool:
    return issubclass(cls, BaseException)
