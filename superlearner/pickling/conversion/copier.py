"""Copies the stale part of a state through pickle, which keeps its sharing and cycles, and runs the objects' hooks."""

import enum
import functools
import io
import operator
import pickle
from collections.abc import Callable, Iterable
from types import BuiltinMethodType, FunctionType, MethodType
from typing import Any

import cloudpickle

from superlearner.pickling.classes.fingerprints import SCALARS
from superlearner.pickling.classes.models import is_model
from superlearner.pickling.conversion.pinning import Contents, has_dict, set_class
from superlearner.pickling.conversion.survey import FUNCTIONS, Survey, is_outside
from superlearner.pickling.objects import closures
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.layouts import split_flags
from superlearner.pickling.objects.model_upgrade import Mismatch, Upgrade, has_setstate, reduce_named_tuple

_DEFINITIONS = (type, *FUNCTIONS)
_KEYED = (dict, set, frozenset, DurableDict)


class KeysCollide(Exception):
    """The copy of `container` has only `remaining` keys."""

    def __init__(self, container: Any, remaining: int) -> None:
        super().__init__()
        self.container_id = id(container)  # an error must not keep the state alive
        self.remaining = remaining


class _Rewrite:
    """Pickles as a pinned object, which gets its new class and contents when it is loaded."""

    def __init__(self, obj: Any, new: type | None, upgrade: Upgrade | None) -> None:
        self._obj = obj
        self._new = new or type(obj)
        self._upgrade = upgrade
        self._uses_state = upgrade is not None or (new is not None and has_setstate(new))

    def __reduce__(self) -> tuple[Any, ...]:
        contents = Contents.of(self._obj)
        state = None
        if self._uses_state:
            contents = Contents({}, {}, contents.items)
            state = self._obj.__getstate__()
        return self._begin, (), (contents, state), None, None, self._fill

    def _begin(self) -> Any:
        try:
            set_class(self._obj, self._new)
        except TypeError:
            raise Mismatch(
                f"a stored {self._new.__name__} cannot get other slots or built-in bases, as it has a finalizer, or a "
                "generator or a weak reference refers to it; remove that first"
            ) from None
        return self._obj

    def _fill(self, obj: Any, loaded: tuple[Contents, Any]) -> None:
        contents, state = loaded
        contents.put_into(obj)
        if self._upgrade is not None:
            self._upgrade.set_state(obj, [state])
        elif state is not None:
            obj.__setstate__(state)


class Copier(pickle.Pickler):
    """Copies the objects whose ids are in `affected`, rewrites those in `rewritten`, and shares the others.

    With `flat`, each rewrite is pickled separately instead of where the object is used, which takes no recursion.
    """

    def __init__(
        self, survey: Survey, affected: set[int], rewritten: set[int], *, flat: bool = False
    ) -> None:
        self.dispatch_table = {**cloudpickle.Pickler.dispatch_table, **closures.REDUCERS}
        self._file = io.BytesIO()
        super().__init__(self._file, protocol=5)
        self._survey = survey
        self._classes = survey.classes
        # A rewrite empties the ``__dict__`` of its object, which ``__getstate__`` may have returned.
        own_dicts = {id(vars(obj)) for key in rewritten if has_dict(type(obj := survey.objects[key]))}
        self._affected = affected | own_dicts
        self._flat = flat
        self._copied: dict[int, Any] = {}
        self._shared: list[Any] = []
        self._successor: Callable[[Any], Any] = functools.cache(survey.successor)
        self._is_outside: Callable[[type], bool] = functools.cache(is_outside)
        self._upgrades = {
            old: Upgrade(old, new) for old, new in self._classes.items() if is_model(old) or is_model(new)
        }
        self._rewrites = {
            key: _Rewrite(obj, self._classes.get(type(obj)), self._upgrades.get(type(obj)))
            for key, obj in reversed(survey.objects.items())
            if key in rewritten and key not in own_dicts
        }

    def run(self) -> tuple[Any, Iterable[tuple[Any, Any]]]:
        """Return the converted state, and each original with its copy.

        Raises `Mismatch` or `KeysCollide` if data would be lost.
        """
        self.dump((self._survey.state, list(self._rewrites.values())))
        originals = [*self._copied.values(), *(self._survey.objects[key] for key in self._rewrites)]
        self.dump(originals)  # only references to the first pickle, which pair each original with its copy
        sizes = [len(obj) if issubclass(type(obj), _KEYED) else None for obj in originals]

        self._file.seek(0)
        loader = _Loader(self._file, self._shared)
        state, _ = loader.load()
        copies = loader.load()
        for old, new in zip(originals, copies, strict=True):
            self._finish(old, new)
        for old, new, size in zip(originals, copies, sizes, strict=True):
            if size is not None:
                _check_keys(old, new, size)
        return state, zip(originals, copies, strict=True)

    def persistent_id(self, obj: Any) -> int | _Rewrite | None:
        kind = type(obj)
        if kind in SCALARS:
            return None
        key = id(obj)
        if key in self._rewrites:
            return self._share(obj) if self._flat else self._rewrites[key]
        if issubclass(kind, _DEFINITIONS):
            new = self._successor(obj)
            is_stale_closure = new is obj and kind in FUNCTIONS and key in self._affected
            return None if is_stale_closure else self._share(new)
        if issubclass(kind, enum.Enum):
            cls = self._successor(kind)
            return self._share(obj if cls is kind else enum_member(obj, cls))
        if key in self._survey.replaced:
            return self._share(self._survey.replaced[key])
        if key in self._affected:
            self._copied[key] = obj
            if has_dict(kind):
                self._affected.add(id(vars(obj)))  # __setstate__ may change it
            return None
        return self._share(obj) if key in self._survey.objects or self._can_share(obj) else None

    def _share(self, obj: Any) -> int:
        self._shared.append(obj)
        return len(self._shared) - 1

    def _can_share(self, obj: Any) -> bool:
        """Return whether an object that ``__reduce__`` or ``__getstate__`` has made needs no converting."""
        if type(obj) not in (MethodType, BuiltinMethodType):
            return self._is_outside(type(obj))
        owner = obj.__self__
        return self._successor(owner) is owner if isinstance(owner, type) else id(owner) not in self._affected

    def reducer_override(self, obj: Any) -> Any:
        old = type(obj)
        if old is FunctionType:
            return closures.reduce_function(obj, self._survey.globals[id(obj)].successor or obj.__globals__)
        if old is MethodType:
            return closures.reduce_method(obj, self._survey.method_successor(obj))
        if old not in self._classes or old in self.dispatch_table:
            return NotImplemented
        if old in self._upgrades:
            return self._upgrades[old].reduce(obj)
        return reduce_named_tuple(obj, self._classes[old])

    def _finish(self, old: Any, new: Any) -> None:
        """Complete a copy that its own ``__reduce__`` has made, possibly with the old class."""
        if new is not old and type(new) is type(old) and type(old) in self._classes:
            set_class(new, self._classes[type(old)])
        if type(old) in self._upgrades and type(new) is self._classes[type(old)]:
            self._upgrades[type(old)].add_defaults(new)


class _Loader(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, shared: list[Any]) -> None:
        super().__init__(file)
        self._shared = shared

    def persistent_load(self, pid: Any) -> Any:
        return self._shared[pid] if type(pid) is int else pid


def enum_member(old: enum.Enum, cls: Any) -> Any:
    """Return the member of `cls` that replaces a member of an earlier version; raise `Mismatch` if there is none."""
    if old._name_ in type(old).__members__:
        member = getattr(cls, old._name_, None)
        if not isinstance(member, cls):
            raise Mismatch(
                f"the state holds {cls.__name__}.{old._name_}, which the new {cls.__name__} lacks; "
                f"keep it, or add an alias such as {old._name_} = NEW_NAME"
            )
        return member
    if isinstance(old, enum.Flag):
        flags, unnamed = split_flags(old)
        return functools.reduce(operator.or_, [enum_member(flag, cls) for flag in flags], cls(unnamed))
    return cls(old._value_)  # made by `_missing_`


def _check_keys(original: Any, container: Any, size: int) -> None:
    kind = type(container).__name__
    if len(container) < size:
        raise KeysCollide(original, len(container))
    if type(container) in _KEYED and not all(map(container.__contains__, container)):
        raise Mismatch(
            f"a {kind} would not find its keys, which a reference cycle hashes before they are loaded; "
            "use keys that do not refer back to it, such as ids"
        )
