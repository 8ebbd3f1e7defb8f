"""Loads a checkpoint of another Python as pickle would: each class and function is the one that has its name now.

Bytecode runs only in the minor version of Python that compiled it, and none is translated. `loader` reads a pickle
without running any, `definitions` looks up its names, and `closures` matches the functions that have none. The objects
and variables are converted by the rules of a reload.
"""

import functools
import re
from collections.abc import Callable, Collection, Iterable
from typing import Any, NamedTuple

from superlearner._util.interrupts import raise_if_interrupt
from superlearner.pickling.classes.identity import Name
from superlearner.pickling.classes.models import is_model
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.successors import Successors, class_of
from superlearner.pickling.conversion.doubtful_edits import Doubt, Edits
from superlearner.pickling.conversion.lost_equality import split_keys, unfindable_keys
from superlearner.pickling.conversion.repeated_hooks import repeated_conversions
from superlearner.pickling.conversion.survey import Survey
from superlearner.pickling.objects.model_upgrade import Mismatch, Upgrade
from superlearner.pickling.other_python import closures
from superlearner.pickling.other_python.loader import Loader
from superlearner.pickling.other_python.stored_classes import StoredClass

_WANTED = "only its program has the code of"


class Unresolved(Exception):
    """The stored data does not fit the code that its names refer to."""


def wanted_names(reason: str) -> set[Name]:
    """Return the names that a program has to look up, after an `Unresolved` with this text.

    >>> sorted(wanted_names(f"{_WANTED} `shop:Order`, `shop:<lambda>`"))
    [('shop', '<lambda>'), ('shop', 'Order')]
    """
    return set(re.findall(r"`([^`:]+):([^`]+)`", reason.partition(_WANTED)[2]))


class Loaded(NamedTuple):
    """A value whose classes have not yet been compared with the stored ones."""

    value: Any
    survey: Survey
    classes: dict[type, StoredClass]

    def doubts(self, *, has_hook: bool = False) -> list[Doubt]:
        """Return the doubts of a reload about the edits of its classes. With `has_hook`, ``code_change`` gets it."""
        survey = self.survey
        survey.add_classes({cls: cls for cls in self.classes})
        edits = Edits(survey, {cls: stored.shape(cls) for cls, stored in self.classes.items()})
        doubts = [doubt for _, doubt in edits.removed_hooks()]
        doubts += unfindable_keys(survey, lambda cls: self.classes[cls].has_value())
        if not has_hook:
            doubts += edits.removed_fields()
            doubts += split_keys(survey, edits.other_constructors())
            doubts += edits.missing_attributes(self.value)
        doubts += repeated_conversions(self.value, edits.with_new_hooks())
        return doubts


class ByName:
    """Loads the pickles of one checkpoint, or one application.

    `find` returns what a name may stand for, and its answer is final for the names that were `searched`. `dumps`
    pickles a stored message again.
    """

    def __init__(
        self,
        find: Callable[[Name], list[Any]],
        dumps: Callable[[Any], bytes],
        searched: Collection[Name] | None = None,
    ) -> None:
        self._find = functools.cache(find)
        self._dumps = dumps
        self._searched = searched
        self._parents = closures.Parents()
        self._matches: list[closures.Match] = []
        self._uncompared: list[Loaded] = []
        self._classes: dict[type, StoredClass] = {}
        self._doubts: list[Doubt] = []

    def new_loader(self) -> Loader:
        """Return a loader for one pickle."""
        return Loader(self._find, self._parents, self.renewed)

    def loads(self, data: bytes, buffers: Any = (), new: Reload | None = None) -> Any:
        """Load a pickle, or raise `Unresolved`. For a state, the `new` classes get its changed variables."""
        loader = self.new_loader()
        try:
            value = loader.loads(data, buffers)
        except Unresolved:
            raise
        except Exception as error:
            raise_if_interrupt(error)
            self._request(stored.id.name for stored in loader.missing_classes.values())
            why = str(error) if isinstance(error, Mismatch) else f"{type(error).__name__}: {error}"
            raise Unresolved(f"it does not load: {why}") from error

        changed, doubts = ([], []) if new is None else loader.variables.carry_over(new)
        self._doubts += doubts
        self.check(value, loader, changed)
        return value

    def renewed(self, message: bytes) -> bytes:
        """Return a stored message with the code of this Python."""
        return self._dumps(self.loads(message))

    def check(self, value: Any, loader: Loader, changed: Any = ()) -> None:
        """Raise `Unresolved` if a value or some `changed` variables have a placeholder; note the doubts about them."""
        survey = Survey([value, changed], Successors())
        objects = survey.objects
        classes = {class_of(obj) for obj in objects.values()}
        missing = [stored for cls, stored in loader.missing_classes.items() if cls in classes]
        matches = {function: match for function, match in loader.matches.items() if id(function) in objects}
        self._matches += matches.values()
        lost = [loader.functions[one] for one in loader.missing_functions if id(one) in objects]
        self._request([*(stored.id.name for stored in missing), *(stored.name for stored in lost)])

        if missing:
            raise Unresolved(_about_missing(missing))
        if errors := [error for key, (_, error) in loader.failures.items() if key in objects]:
            raise Unresolved(f"it does not load: {errors[0]}")
        if rivals := closures.rivals(self._matches):
            names = " and ".join(dict.fromkeys(closures.describe(match.stored) for match in rivals))
            raise Unresolved(f"{names} would get the same code. Define each of them again where it was")
        self._doubts += [
            Doubt(
                closures.owner_of(stored.code),
                f"{closures.describe(stored.code)} has no unique successor, so calling it would raise",
                "Define it again where it was.",
            )
            for stored in lost
        ]
        self._add_defaults(survey, loader)
        self._uncompared.append(Loaded(value, survey, loader.classes))
        self._classes |= loader.classes

    def _request(self, names: Iterable[Name]) -> None:
        if self._searched is not None and (wanted := sorted(set(names).difference(self._searched))):
            raise Unresolved(f"{_WANTED} " + ", ".join(f"`{module}:{name}`" for module, name in wanted))

    def _add_defaults(self, survey: Survey, loader: Loader) -> None:
        """Complete the objects that were stored without a state, or within the definition of their own class."""
        upgrades = {
            cls: Upgrade(object, cls, stored.fields)
            for cls, stored in loader.converted.items()
            if is_model(cls)
        }
        try:
            for obj in survey.objects.values() if upgrades else ():
                if type(obj) in upgrades:
                    upgrades[type(obj)].add_defaults(obj)
        except Mismatch as error:
            raise Unresolved(str(error)) from None

    def compare(self, state: Any, *, has_hook: bool) -> None:
        """Note the doubts about the classes in a state, before its server uses it."""
        for one in self._uncompared:
            self._doubts += one.doubts(has_hook=has_hook and one.value is state)
        self._uncompared.clear()

    def removed_methods(self, cls: type) -> set[str]:
        """Return the methods that a class had when it was stored, and no longer has."""
        methods = self._classes[cls].shape(cls).methods if cls in self._classes else ()
        return {name for name in methods if not hasattr(cls, name)}

    def doubts(self) -> list[Doubt]:
        """Return all that the user has to confirm, for what has been loaded so far."""
        self.compare(None, has_hook=False)
        return [*self._doubts, *closures.unconfirmed(self._matches)]


def _about_missing(missing: list[StoredClass]) -> str:
    names = ", ".join(sorted({".".join(stored.id.name) for stored in missing}))
    empty = ", ".join(sorted({f"`{stored.empty_definition()}`" for stored in missing}))
    return (
        f"this program has no unique successor for {names}. Define or import each class under its stored name, at the "
        f"top level of its module. If its source is lost, an empty class still gets the data out: {empty}"
    )
