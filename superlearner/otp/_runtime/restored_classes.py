"""The classes of a checkpoint may differ from those of the application that restores it.

One from before a reload has the classes of that time. One from before a package's upgrade has their shapes.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from superlearner.otp._processes.code_change import refusal
from superlearner.otp._processes.kernel import RestoredClasses
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.fingerprints import is_library_code, lookup
from superlearner.pickling.classes.identity import Name
from superlearner.pickling.classes.successors import Successors
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.conversion.doubtful_edits import Doubt, DoubtfulEdits, Edits
from superlearner.pickling.conversion.lost_equality import split_keys
from superlearner.pickling.conversion.repeated_hooks import repeated_conversions
from superlearner.pickling.conversion.survey import Survey
from superlearner.pickling.objects.shapes import Shape, note_saved


class ApplicationClasses(RestoredClasses):
    """The classes that a sandbox has before it loads a checkpoint, which has these `shapes`."""

    def __init__(self, shapes: Mapping[Name, tuple[Any, ...]]) -> None:
        self._registry = identity.registry()
        self._names = set(self._registry.current)
        self._shapes: dict[Name, Shape] = {}
        self.add_shapes(shapes)

    def add_shapes(self, shapes: Mapping[Name, tuple[Any, ...]]) -> None:
        self._shapes |= {name: Shape(*shape) for name, shape in shapes.items()}

    def convert(self, state: Any, *, has_hook: bool = False) -> Any:
        if not self._may_differ():
            return state
        return Conversion(Successors(self._current)).convert(state, has_hook=has_hook)

    def mixed_in(self, state: Any) -> list[str]:
        survey = Survey(state, Successors(self._current))
        stored = set(map(type, survey.objects.values()))
        return sorted(
            {new.__name__ for old, new in survey.classes.items() if old is not new and new in stored}
        )

    def check(self, state: Any, owner: type, *, has_hook: bool = False) -> None:
        for cls in self._imported():
            note_saved(cls)  # the items of a `DurableDict` may never be pickled again
        if not (edited := self.edited()):
            return
        survey = Survey(state, Successors())
        survey.add_classes({cls: cls for cls in edited})
        # Nobody can give a library's class a hook, so only a change of its declared fields counts.
        shapes = {
            cls: Shape(shape.fields, Shape.of(cls).hook and shape.hook) if _is_foreign(cls, owner) else shape
            for cls, shape in edited.items()
        }
        edits = Edits(survey, shapes)
        doubts = [doubt for _, doubt in edits.removed_hooks()]
        if not has_hook:
            doubts += edits.removed_fields()
            doubts += split_keys(survey, edits.other_constructors())
            doubts += edits.missing_attributes(state)
        # Not an edited hook: its hash also changes with the version of Python.
        first_hooks = [
            cls for cls in edits.with_new_hooks() if not (shapes[cls].hook or _is_foreign(cls, owner))
        ]
        doubts += repeated_conversions(state, first_hooks)
        self.refuse(doubts)

    def refuse(self, doubts: Iterable[Doubt]) -> None:
        if (refused := DoubtfulEdits(*doubts)).names:
            raise refusal(f"{refused.risks}. {refused.remedies}")

    def stored_names(self) -> list[Name]:
        return list(self._shapes)

    def removed_methods(self, cls: type) -> set[str]:
        shape = self._shapes.get((cls.__module__, cls.__qualname__))
        return set() if shape is None else {name for name in shape.methods if not hasattr(cls, name)}

    def edited(self) -> dict[type, Shape]:
        stored = self._imported().items()
        return {cls: shape for cls, shape in stored if shape.differs_from(cls)}

    def _imported(self) -> dict[type, Shape]:
        found = ((lookup(*name), shape) for name, shape in self._shapes.items())
        return {cls: shape for cls, shape in found if isinstance(cls, type)}

    def _current(self, cls: type) -> type:
        record = identity.records.get(cls)
        if record is None or record.id.number or record.id.name not in self._names:
            return cls
        return self._registry.current.get(record.id.name, cls)

    def _may_differ(self) -> bool:
        if (
            not self._registry.sandbox or self._registry.reload is not None
        ):  # a reload converts what it restores
            return False
        return any(self._current(cls) is not cls for cls in list(self._registry.classes.values()))


def _is_foreign(cls: type, owner: type) -> bool:
    return is_library_code(cls) and _package(cls) != _package(owner)


def _package(cls: type) -> str:
    return cls.__module__.partition(".")[0]
