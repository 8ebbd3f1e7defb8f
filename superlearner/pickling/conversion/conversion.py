"""Converts a state to new code: after a reload, or to unify the copies of a class in an old checkpoint.

The rule is that objects get the identity, sharing and classes that pickle would give them, had the old code dumped the
state and the new code loaded it. `survey` finds the stale objects, and `copier` passes them and their holders through
pickle. The rest is shared with the old state, so it need not be picklable; `pinning` covers the holders that are not.

An older checkpoint may have one copy of a class for each client. A restore unifies them. If keys would then collide,
the copies stay distinct and an ``unsaved_state`` alert names them.
"""

import gc
import traceback
import types
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.identity import Name
from superlearner.pickling.classes.models import is_pydantic
from superlearner.pickling.classes.reloads import current_reload
from superlearner.pickling.classes.successors import NewCode, Successors, has_arrived, has_name, name_of
from superlearner.pickling.conversion.class_data import ClassData
from superlearner.pickling.conversion.copier import Copier, KeysCollide
from superlearner.pickling.conversion.doubtful_edits import (
    Doubt,
    DoubtfulEdits,
    Edits,
    refuse_unless_accepted,
)
from superlearner.pickling.conversion.key_code import KeyCode
from superlearner.pickling.conversion.key_collisions import collision
from superlearner.pickling.conversion.lost_equality import split_keys, unfindable_keys
from superlearner.pickling.conversion.pinning import Pins, restorer
from superlearner.pickling.conversion.plain_data import CODE, data_in, is_data
from superlearner.pickling.conversion.proxies import forget_signatures
from superlearner.pickling.conversion.repeated_hooks import repeated_conversions
from superlearner.pickling.conversion.running_work import functions_holding
from superlearner.pickling.conversion.stale_references import update_references
from superlearner.pickling.conversion.survey import FUNCTIONS, Survey
from superlearner.pickling.conversion.used_classes import possibly_renamed, used_by
from superlearner.pickling.objects.closures import Globals
from superlearner.pickling.objects.durable_dict import any_exist
from superlearner.pickling.objects.model_upgrade import Mismatch, has_setstate, is_outdated
from superlearner.pickling.objects.shapes import Shape, has_value

__name__ = stored_as("otp._conversion")

_REMEDY_FOR_UNFIT = (
    "If an attribute was renamed, move its value in the __setstate__ of its class. Keep the __eq__ and __hash__ of a "
    "key. For any other edit, keep the old class, give the new class another name, and convert the objects in the "
    "__setstate__ of their holder, or in a GenServer's code_change."
)


class ConversionError(TypeError):
    """A stored object does not fit the new version of its class."""

    def __init__(self, *args: Any, remedy: str = "") -> None:
        super().__init__(*args)
        #: Sentences that say how a reload can succeed, unless the message does.
        self.remedy = remedy


class Conversion:
    """Converts the states of one reload. The old states stay valid, after `undo` if any object was pinned.

    It raises `DoubtfulEdits`, except for the `accepted` classes. `servers` has the new class of each server's old one.
    """

    def __init__(
        self,
        successors: Successors | None = None,
        *,
        accepted: Collection[str] = (),
        servers: Mapping[type, type] | None = None,
        is_rollback: bool = False,
    ) -> None:
        self.successors = successors or NewCode(current_reload())
        self._is_reload = successors is None
        self._accepted = accepted
        self._accepted_doubts: list[Doubt] = []
        self._servers = servers or {}
        self._is_rollback = is_rollback
        #: For each class that the new code no longer uses: the new classes that may have replaced it.
        self._unused: dict[Name, str] = {}
        self._class_data: ClassData | None = None
        #: By id: the copy of each object, while there is class data that may share it.
        self._copies: dict[int, tuple[Any, Any]] = {}
        #: The functions that `undo` calls, in reverse order.
        self.on_undo: list[Callable[[], None]] = []
        #: For the classes that may be keys: their code before the reload, which may update them in place.
        self._key_code: dict[type, KeyCode] = {}
        #: The classes and functions that stay in use, because a generator or the like holds them.
        self._held: set[tuple[Name, bool]] = set()
        self._warnings: list[str] = []
        self._renamed: dict[Name, Name] = {}
        #: By id: the objects that copies have replaced.
        self._originals: dict[int, Any] = {}

    def apply_code(self) -> None:
        """Give the classes that the sandbox already has the variables of the reload."""
        reload = current_reload()
        own = identity.registry()
        # Before `apply`, which may replace the variables of these very classes.
        known = [*own.current.values(), *(cls for id, cls in list(own.classes.items()) if id.number)]
        successors = {cls: self.successors.of_class(cls) or cls for cls in known if reload.updates}
        self._class_data = ClassData(reload, successors | dict(self._servers))
        used = used_by(self._servers)
        self._key_code = {
            cls: KeyCode.of(cls) for cls in successors if has_value(cls) and cls.__hash__ is not None
        }

        self.on_undo.append(reload.undo)
        reload.apply()
        self._warnings += update_references(reload.classes, self.successors, self.convert)
        new_servers = self._servers.values()
        self._unused = possibly_renamed(
            used - self._servers.keys(), used_by(new_servers) - {*new_servers}, self.successors
        )
        self.refuse(self._class_data.carry_over())

    def convert_class_data(self) -> None:
        """Convert the class attributes and globals that are kept. They come last, and share the states' copies."""
        if self._class_data:
            copies = {key: new for key, (_, new) in self._copies.items()}
            self._class_data.convert(lambda values: self.convert(values, copies))

    def refuse(self, doubts: Iterable[Doubt]) -> None:
        """Raise `DoubtfulEdits` unless the caller has accepted the edits of these classes."""
        # With the earlier ones, so that a refusal knows which names have matched.
        found = list(dict.fromkeys([*self._accepted_doubts, *doubts]))
        refuse_unless_accepted(found, self._accepted)
        self._accepted_doubts = found

    def affects(self, state: Any) -> bool:
        """Return whether a state needs converting."""
        return bool(Survey(state, self.successors).stale)

    def outdated_in(self, state: Any) -> str:
        """Return the names of the classes in a state that have successors."""
        return ", ".join(sorted({cls.__name__ for cls in Survey(state, self.successors).classes}))

    def convert(
        self, state: Any, replaced: Mapping[int, Any] | None = None, *, has_hook: bool = False
    ) -> Any:
        """Return a state for the new code; raise `ConversionError` if data would be lost.

        `replaced` gives the successors of some classes and objects, by id. With `has_hook`,
        `code_change` gets the result.
        """
        with _releasing_copies():
            return self._convert(Survey(state, self.successors, replaced), has_hook=has_hook)

    def draft(self, state: Any, replaced: Mapping[int, Any], part: Any) -> Any:
        """Return a state whose `part` is a deep copy, for `code_change`; with the old classes if it fits only those."""
        with suppress(ConversionError, DoubtfulEdits), _releasing_copies():
            return self._convert(Survey(state, self.successors, replaced), part, has_hook=True)
        with _releasing_copies():
            return self._convert(Survey(state, Successors(), replaced), part, has_hook=True)

    def _convert(self, survey: Survey, draft: Any = None, *, has_hook: bool) -> Any:
        updated = _updated_in_place(survey) | self._keys_with_other_code(survey)
        survey.add_classes({cls: cls for cls in updated - survey.classes.keys()})
        pins = Pins(survey)
        pins.find_hidden_callbacks()
        edits = Edits(survey, {cls: Shape.of(cls) for cls in survey.classes}, is_rollback=self._is_rollback)
        self.refuse(self._doubts(survey, edits, has_hook=has_hook))
        about_keys = [] if has_hook else list(split_keys(survey, edits.other_constructors(self._key_code)))
        untried = [
            cls for cls in edits.with_new_hooks() if self._is_reload and cls.__name__ not in self._accepted
        ]
        affected = survey.with_holders(survey.stale)
        if any(map(has_setstate, survey.classes.values())):  # it may change what it is given, and then fail
            affected |= data_in(survey.state, is_data, survey, pins, affected)
        if draft is not None and id(draft) in survey.objects:
            affected |= data_in(draft, lambda cls: cls is not object, survey, pins, affected)

        try:
            state = self._copy_or_rewrite(survey, pins, affected) if affected else survey.state
        except Mismatch as error:
            raise ConversionError(str(error)) from None
        except Exception as error:
            if not survey.classes.keys() - {type(survey.state)}:
                raise
            raise ConversionError(
                f"stored objects do not fit the new {_names(survey.classes)}: {error!r}",
                remedy=_REMEDY_FOR_UNFIT,
            ) from error
        self.refuse(about_keys)  # only now: if the keys do not even load, that error says more
        if not has_hook:
            self.refuse(edits.missing_attributes(state))
        self.refuse(repeated_conversions(state, untried))
        self.on_undo += forget_signatures(survey)
        self._renamed |= {name_of(old): name_of(new) for old, new in survey.classes.items()}
        return state

    def _keys_with_other_code(self, survey: Survey) -> set[type]:
        """Return the stored classes of possible keys whose helper functions or constants the reload has replaced."""
        stored = set(map(type, survey.objects.values())) if self._key_code else set()
        return {cls for cls in stored & self._key_code.keys() if KeyCode.of(cls) != self._key_code[cls]}

    def _doubts(self, survey: Survey, edits: Edits, *, has_hook: bool) -> Iterator[Doubt]:
        yield from (doubt for _, doubt in edits.removed_hooks())
        yield from unfindable_keys(survey)
        if has_hook:
            return
        yield from edits.removed_fields()
        yield from map(self._about_orphan, survey.orphans)
        yield from map(_about_namesake, survey.ambiguous)
        stored = set(map(type, survey.objects.values())) if self._unused else set()
        for cls in stored - {*survey.orphans}:
            if (gained := self._unused.get(name_of(cls))) is not None:
                name = cls.__name__
                risk = f"the new code uses {gained} instead of {name}, but stored objects would keep the class {name}"
                yield Doubt(name, risk, f"For a rename, add an alias such as {name} = NewName, and reload.")

    def _about_orphan(self, definition: Any) -> Doubt:
        module, name = name_of(definition)
        if self._is_rollback:
            risk = f"the sandbox knows no earlier version of {name}, so the state would keep its present code"
            remedy = f"Reload the earlier code instead, from a program that defines {name}."
        else:
            risk = f"the new code has no successor for {module}.{name}, so the state would keep its old code"
            remedy = _remedy_for_orphan(name)
        return Doubt(definition.__name__, risk, remedy)

    def _copy_or_rewrite(self, survey: Survey, pins: Pins, affected: set[int]) -> Any:
        """Copy the affected objects; if pickle cannot do that even for the old code, pin them all."""
        try:
            return self.copy(survey, pins, affected, pins.among(affected))
        except Exception:
            if not _defeats_pickle(survey, affected):
                raise
        rewritable = {key for key in affected if pins.can_rewrite(survey.objects[key])}
        return self.copy(survey, pins, affected, rewritable | pins.among(affected), flat=True)

    def copy(
        self, survey: Survey, pins: Pins, affected: set[int], pinned: set[int], *, flat: bool = False
    ) -> Any:
        """Return the state with the `affected` objects converted; change nothing if that fails."""
        objects = survey.objects
        rewritten = {key for key in pinned if pins.can_rewrite(objects[key])}
        restore = restorer([objects[key] for key in rewritten])
        try:
            state, copies = Copier(survey, affected, rewritten, flat=flat).run()
        except KeysCollide as error:
            restore()
            raise collision(survey, objects[error.container_id], error.remaining) from None
        except BaseException:
            restore()
            raise
        self.on_undo += [restore, self._originals.clear, self._copies.clear]
        if self._class_data:
            self._copies |= {id(old): (old, new) for old, new in copies}
        self._originals |= {key: objects[key] for key in affected - pinned - survey.replaced.keys()}

        for key in pinned:
            used = survey.globals.get(key, objects[key])
            if type(used) is Globals:
                self.on_undo.append(used.update())
        for old in pins.out_of_reach(pinned, rewritten):
            if type(old) is types.FunctionType:  # like a closure, it keeps its code and sees the new globals
                self.on_undo.append(Globals(old, survey.successors).update())
            if content_hash(survey.successor(old)) != content_hash(old):
                self._held.add((name_of(old), isinstance(old, type)))
        return state

    def warn(self, warning: str) -> None:
        """Add a warning, which continues "The reload succeeded, but"."""
        self._warnings.append(warning)

    def check_held_classes(self) -> None:
        """Refuse to leave an old class in a generator or the like, whose objects would not equal the new ones."""
        names = sorted(name for (_, name), is_class in self._held if is_class)
        self.refuse(
            Doubt(
                name.rpartition(".")[2],
                f"a stored generator, or another object that cannot be copied, would still use the old {name}",
                "Remove that object from the state first.",
            )
            for name in names
        )

    def check_running_work(self) -> None:
        """Refuse to replace an object with a copy while a thread or task holds it."""
        data = {key for key, obj in self._originals.items() if not issubclass(type(obj), CODE)}
        self.refuse(
            Doubt(
                name.partition(".")[0],
                f"a thread or task runs {name} on a part of the old state, so its changes would be lost",
                "Reload when that work has ended, and have it send messages to its server instead.",
            )
            for name in sorted(functions_holding(data) if data else ())
        )

    def warnings(self) -> list[str]:
        """Return what has kept its old code, each with the remedy."""
        held = [
            f"a stored generator, or another object that cannot be copied, still uses the old {name}. Create that "
            "object again."
            for (_, name), is_class in sorted(self._held)
            if not is_class
        ]
        return [*held, *dict.fromkeys(self._warnings)]

    def undo(self) -> None:
        """Restore all that was changed in place."""
        while self.on_undo:
            self.on_undo.pop()()

    def commit(self) -> None:
        """Release the old states, and remember the former names of the renamed classes."""
        self.on_undo.clear()
        self._originals.clear()
        self._copies.clear()
        own = identity.registry()
        definitions = (current_reload().definitions or {}).items()  # also of classes without objects so far
        aliases = {name: name_of(found) for name, found in definitions if isinstance(found, type)}
        for old, new in (aliases | self._renamed).items():
            if own.sandbox and old != new:
                names = [old, *own.former_names.get(old, ()), *own.former_names.get(new, ())]
                own.former_names[new] = [name for name in dict.fromkeys(names) if name != new]
        if own.sandbox:
            # A rollback, or a new class, takes an old name back into use.
            in_use = {name: name for name in map(name_of, current_reload().classes)}
            successors = own.new_names | self._renamed | in_use | aliases
            own.new_names = {old: new for old, new in successors.items() if old != new}


def converted(state: Any, successor: Callable[[type], type] | None = None) -> Any:
    """Return a state for the new code, or with the classes that `successor` returns."""
    return Conversion(None if successor is None else Successors(successor)).convert(state)


def converted_object(state: Any, cls: type, conversion: Conversion | None = None) -> Any:
    """Return an actor's object as one of `cls`, whose ``__setstate__`` gets the converted attributes."""
    conversion = conversion or Conversion()
    conversion.apply_code()
    return conversion.convert(state, {id(type(state)): cls})


def stored_functions(states: list[Any]) -> dict[Name, Any]:
    """Return the functions in these states that have arrived by value, by name."""
    objects = Survey(states, Successors()).objects.values()
    return {
        name_of(obj): obj for obj in objects if type(obj) in FUNCTIONS and has_name(obj) and has_arrived(obj)
    }


def _defeats_pickle(survey: Survey, affected: set[int]) -> bool:
    """Return whether pickle cannot copy these objects even without new code, as in a very long chain."""
    unchanged = Survey(survey.state, Successors())
    affected = unchanged.with_holders(affected & unchanged.objects.keys())
    trial = Copier(unchanged, affected - Pins(unchanged).among(affected), set())
    try:
        if any(has_setstate(type(unchanged.objects[key])) for key in affected):
            trial.dump(survey.state)  # loading it could have side effects
        else:
            trial.run()
    except Exception:
        return True
    return False


@contextmanager
def _releasing_copies() -> Iterator[None]:
    """Keep the traceback of a failed conversion from referring to the state; see `collect_discarded`."""
    try:
        yield
    except Exception as error:
        for raised in (error, error.__context__):
            if raised is not None:
                traceback.clear_frames(raised.__traceback__)
        raise


def collect_discarded() -> None:
    """Free the state that a reload has discarded, which may be in a reference cycle.

    It shares objects with the state in use, and every checkpoint pickles the shared values of a `DurableDict`.
    """
    if any_exist():
        gc.collect()


def unified(state: Any, on_failure: Callable[[str], None]) -> Any:
    """Return a restored state with one class for each definition; earlier releases stored one for each client."""
    ids = {cls: identity.identify(cls).id for cls in list(identity.foreign)}
    first = {cls: identity.registry().classes[id] for cls, id in ids.items()}
    copies = {cls: kept for cls, kept in first.items() if kept is not cls}
    if not copies:
        return state

    survey = Survey(state, Successors(lambda cls: copies.get(cls, cls)))
    pins = Pins(survey)
    affected = survey.with_holders(survey.stale)
    pinned = pins.among(affected)
    if type(state) not in copies and type(state) in identity.records:
        pinned.add(id(state))  # its __setstate__ has just run
    try:
        return Conversion(survey.successors).copy(survey, pins, affected, pinned)
    except Exception as error:
        for cls in copies:
            identity.records[cls].id = identity.unused(ids[cls])
        on_failure(f"it holds several copies of {_names(copies)}, which were kept apart: {error}")
        return state


def _updated_in_place(survey: Survey) -> set[type]:
    """Return the classes that the current reload keeps, but that some stored objects no longer fit."""
    models = set(filter(is_pydantic, current_reload().classes))
    if not models:
        return set()
    return {type(obj) for obj in survey.objects.values() if type(obj) in models and is_outdated(obj)}


def _remedy_for_orphan(name: str) -> str:
    if "<locals>" in name:
        return "Define it outside any function, reload, and create its objects again."
    return f"Define or import it under that name, or add an alias such as {name} = NewName, and reload."


def _about_namesake(function: Any) -> Doubt:
    name = function.__qualname__
    risk = f"the state holds different functions with the name {name}, so each would keep its old code"
    return Doubt(
        function.__name__, risk, "Remove all but one from the state, or store them again with distinct names."
    )


def _names(classes: Iterable[type]) -> str:
    return ", ".join(sorted({cls.__name__ for cls in classes}))
