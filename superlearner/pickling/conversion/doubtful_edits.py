"""Finds the edits of stored classes after which the new code may misread their objects, or lose some of their data.

Reloads and restores refuse these, unless a hook or ``accept_edits`` says that they are meant.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from types import FunctionType, MappingProxyType
from typing import Any, NamedTuple

from superlearner.errors import InvalidSpec
from superlearner.pickling.classes.successors import Successors
from superlearner.pickling.conversion.key_code import KeyCode
from superlearner.pickling.conversion.plain_attributes import replaced_attributes
from superlearner.pickling.conversion.survey import Survey, reachable
from superlearner.pickling.objects.shapes import Shape


class Doubt(NamedTuple):
    """An edit that is refused unless it is meant."""

    #: The name of the class, as ``accept_edits`` takes it.
    name: str
    #: A clause that says what would go wrong.
    risk: str
    #: Sentences that say how to avoid it.
    remedy: str


class DoubtfulEdits(TypeError):
    """The new code has edits that nothing shows to be meant. `unmatched` are the accepted names without an edit."""

    def __init__(self, *doubts: Doubt, unmatched: Collection[str] = ()) -> None:
        super().__init__(*doubts)
        self.risks = "; ".join(dict.fromkeys(doubt.risk for doubt in doubts))
        self.remedies = " ".join(dict.fromkeys(doubt.remedy for doubt in doubts))
        self.names = sorted({doubt.name for doubt in doubts})
        #: The remedies, and how to accept the edits.
        self.advice = (
            f"{self.remedies} If this is meant as it is, pass accept_edits={self.names!r}."
            f"{about_unmatched(unmatched)}"
        )

    def __str__(self) -> str:
        return self.risks


def about_unmatched(names: Collection[str]) -> str:
    """Return a sentence for a refusal, with a leading space, on the accepted names that may be misspelt; or nothing."""
    if not names:
        return ""
    listed = ", ".join(map(repr, sorted(names)))
    return f" Your accept_edits has {listed}, which {'match' if len(names) > 1 else 'matches'} none of these edits."


def refuse_unless_accepted(doubts: Collection[Doubt], accepted: Collection[str] = ()) -> None:
    """Raise `DoubtfulEdits` for the doubts about other classes than the `accepted` ones."""
    if refused := [doubt for doubt in doubts if doubt.name not in accepted]:
        raise DoubtfulEdits(*refused, unmatched={*accepted} - {doubt.name for doubt in doubts})


def accepted_names(accept_edits: Any) -> list[str]:
    """Return the names of the classes in the argument ``accept_edits``.

    >>> accepted_names([dict, "Bank.Account"]), accepted_names("Bank")
    (['dict', 'Account'], ['Bank'])
    """
    items = accept_edits if isinstance(accept_edits, list | tuple | set | frozenset) else [accept_edits]
    if not all(isinstance(item, str | type) for item in items):
        raise InvalidSpec(
            f"accept_edits={accept_edits!r} must list classes or their names; nothing was changed. Pass those that "
            'the refused reload names, as in accept_edits=["Account"].'
        )
    return [item.__name__ if isinstance(item, type) else item.rpartition(".")[2] for item in items]


class Edits:
    """The changed classes of a survey. `shapes` has the shape with which the objects of each one were stored."""

    def __init__(self, survey: Survey, shapes: Mapping[type, Shape], *, is_rollback: bool = False) -> None:
        self._survey = survey
        self._is_rollback = is_rollback
        self._edits = [
            (cls, shapes[cls], new, Shape.of(new))
            for cls, new in sorted(survey.classes.items(), key=lambda pair: pair[0].__qualname__)
        ]

    def removed_hooks(self) -> Iterator[tuple[type, Doubt]]:
        """Yield each stored class that loses its ``__setstate__``, or returns to an earlier one."""
        for cls, before, new, after in self._edits:
            is_lost = not after.hook or (self._is_rollback and after.hook != before.hook)
            if before.hook and is_lost and self._objects_of(cls):
                name = new.__name__
                edit = "has an earlier __setstate__" if after.hook else "no longer has a __setstate__"
                risk = f"{name} {edit}, and may misread what the current one has converted"
                remedy = (
                    f"Give {name} a __setstate__; if this code expects the earlier form, convert back in it."
                )
                yield new, Doubt(name, risk, remedy)

    def removed_fields(self) -> Iterator[Doubt]:
        """Yield a doubt for each stored class that renames or drops a field, unless a hook converts its objects."""
        for cls, before, new, after in self._edits:
            if before.fields or after.fields:
                doubt = _about_fields(new, before.fields, after.fields)
            else:
                doubt = _about_fields(new, *replaced_attributes(cls, before, new, self._stored(cls)))
            if doubt is not None and not self._has_hook(cls, before, after):
                yield doubt

    def missing_attributes(self, state: Any) -> Iterator[Doubt]:
        """Yield a doubt for each class whose objects in the converted `state` lack an attribute that new ones get."""
        added = {
            new: names
            for _, before, new, after in self._edits
            if before.initialised is not None
            and (names := {*after.fields, *(after.initialised or ())} - {*before.fields, *before.initialised})
        }
        missing: dict[type, set[str]] = defaultdict(set)
        for obj in Survey(state, Successors()).objects.values() if added else ():
            missing[type(obj)].update(name for name in added.get(type(obj), ()) if _lacks(obj, name))
        for cls in added:
            if missing[cls]:
                yield _about_missing(cls.__name__, ", ".join(sorted(missing[cls])))

    def with_new_hooks(self) -> list[type]:
        """Return the new versions of the stored classes whose ``__setstate__`` is new or edited."""
        return [
            new
            for cls, before, new, after in self._edits
            if _is_new_hook(before, after) and self._objects_of(cls)
        ]

    def other_constructors(self, earlier: Mapping[type, KeyCode] = MappingProxyType({})) -> set[type]:
        """Return the stored classes that may be keys, and are now constructed by other code, without a hook.

        `earlier` has the code of those that may have been updated in place.
        """

        def is_edited(old: type, new: type) -> bool:
            return (earlier.get(old) or KeyCode.of(old)).builder != KeyCode.of(new).builder

        return {
            cls
            for cls, before, new, after in self._edits
            if None not in (before.constructor, after.constructor)
            and (before.constructor != after.constructor or is_edited(cls, new))
            and not self._has_hook(cls, before, after)
        }

    def _has_hook(self, cls: type, before: Shape, after: Shape) -> bool:
        if _is_new_hook(before, after) or _has_reduce(cls):
            return True
        return self._objects_of(cls) <= self._passed_to_new_hooks()

    def _stored(self, cls: type) -> Iterator[Any]:
        for key in self._objects_of(cls):
            yield self._survey.objects[key]

    def _objects_of(self, cls: type) -> set[int]:
        survey = self._survey
        return {key for key in survey.stale - survey.replaced.keys() if type(survey.objects[key]) is cls}

    def _passed_to_new_hooks(self) -> set[int]:
        """Return the objects whose holder gets a new or edited ``__setstate__``; an older one predates the edit."""
        classes = [cls for cls, before, _, after in self._edits if _is_new_hook(before, after)]
        holders = [key for cls in classes for key in self._objects_of(cls)]
        return reachable(holders, lambda key: self._survey.parts[key])


def _about_fields(new: type, before: Sequence[str], after: Sequence[str]) -> Doubt | None:
    name = new.__name__
    removed = ", ".join(field for field in before if field not in after)
    added = ", ".join(field for field in after if field not in before)
    is_tuple = issubclass(new, tuple)
    keeps_removed = not is_tuple and "__slots__" not in vars(new)
    if not removed or (keeps_removed and not added):
        return None
    if not added:
        return Doubt(
            name, f"{name} has lost {removed}, whose stored values would be dropped", "Keep the field."
        )

    edit = f"{name} has lost {removed} and gained {added}"
    if keeps_removed:
        remedy = f"For a rename, move the value in a new or edited {name}.__setstate__."
        return Doubt(name, f"{edit}, and no stored value would be carried over", remedy)
    if is_tuple and is_renamed_in_place(before, after):
        remedy = "Unless that is a rename, add the new field first, and then remove the old one."
        return Doubt(name, f"{edit}, which would get the stored values by position", remedy)
    return None  # the conversion refuses it, even if it is meant


def is_renamed_in_place(before: Sequence[str], after: Sequence[str]) -> bool:
    """Return whether each old field still has its position, or has left it to a new field."""
    kept = (name for name in before if name in after)
    return len(before) <= len(after) and all(before.index(name) == after.index(name) for name in kept)


def _lacks(obj: Any, name: str) -> bool:
    try:
        return not hasattr(obj, name)
    except Exception:  # from a property
        return False


def _about_missing(cls: str, names: str) -> Doubt:
    return Doubt(
        cls,
        f"a new {cls} gets the attribute {names}, which a stored one lacks, as __init__ does not run again",
        f"Set what is missing in {cls}.__setstate__, or give an immutable value as a default in the class. For a "
        "rename, let __setstate__ move the old attribute's value.",
    )


def _has_reduce(cls: type) -> bool:
    """Return whether a class says itself how its objects are rebuilt."""
    return any(isinstance(getattr(cls, name), FunctionType) for name in ("__reduce__", "__reduce_ex__"))


def _is_new_hook(before: Shape, after: Shape) -> bool:
    return after.hook not in (None, before.hook)
