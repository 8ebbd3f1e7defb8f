"""Converts objects in place if a copy cannot replace them.

An object is *pinned* if something that cannot be copied refers to it, such as a generator or a weak reference, or if it
cannot be copied itself. A copy would split the state in two.
"""

import copyreg
import enum
import functools
import gc
import operator
import threading
import types
import weakref
from collections import defaultdict, deque
from collections.abc import Callable, Container, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from superlearner.pickling.classes.fingerprints import is_library_code, special_method
from superlearner.pickling.classes.successors import class_of
from superlearner.pickling.conversion.survey import FUNCTIONS, Survey, is_outside, reachable
from superlearner.pickling.objects.closures import REDUCERS, Globals
from superlearner.pickling.objects.durable_dict import DurableDict

#: The modules whose objects show the garbage collector all that they hold.
_TRANSPARENT = ("builtins", "weakref", "_thread", "_io")
_MAPPINGS = (dict, DurableDict)
_COLLECTIONS = (list, deque, set)
_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Condition)
_ALWAYS_COPIED = (type, enum.Enum, types.FunctionType, types.MethodType, types.BuiltinMethodType, *REDUCERS)


class Pins:
    """Decides which objects of a survey are pinned."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        self._copyable: dict[type, bool] = dict.fromkeys((Globals, *weakref.ProxyTypes), False)
        self._is_plain: Callable[[type], bool] = functools.cache(_is_plain)

    def can_copy(self, obj: Any) -> bool:
        """Return whether a copy can replace an object; the first object of a class decides for all."""
        kind = type(obj)
        if kind not in self._copyable:
            self._copyable[kind] = _can_copy(obj)
        return self._copyable[kind]

    def can_rewrite(self, obj: Any) -> bool:
        """Return whether an object can be converted in place."""
        kind = type(obj)
        if kind is types.CellType:  # the methods of the old class share its ``__class__`` cell
            return not isinstance(obj.cell_contents, type)
        if issubclass(kind, (tuple, frozenset, *_ALWAYS_COPIED)) or id(obj) in self._survey.replaced:
            return False
        if issubclass(kind, _MAPPINGS + _COLLECTIONS) or not self.can_copy(obj):
            return True
        return not is_library_code(kind) or (self._is_plain(kind) and not has_hooks(kind))

    def find_hidden_callbacks(self) -> None:
        """Survey the callbacks that a C extension hides from the garbage collector, as an SQLite connection does."""
        objects = self._survey.objects
        samples = {type(obj): obj for obj in objects.values()}
        data = {kind for kind in samples if not (issubclass(kind, _ALWAYS_COPIED) or is_outside(kind))}
        for kind, obj in samples.items():
            is_extension = kind in data and kind.__module__ not in _TRANSPARENT and not self._is_plain(kind)
            if is_extension and not self.can_copy(obj):
                targets = {key for key, one in objects.items() if type(one) in data}
                self._survey.add_parts(obj, _hidden_callbacks(objects, targets))
                return

    def among(self, affected: set[int]) -> set[int]:
        """Return the pinned objects among those that have to change."""
        objects = self._survey.objects

        def is_anchor(key: int) -> bool:
            obj = objects[key]
            own_references = int(type(obj) is DurableDict)
            is_watched = weakref.getweakrefcount(obj) > own_references and self.can_rewrite(obj)
            return key not in self._survey.replaced and (is_watched or not self.can_copy(obj))

        def held(key: int) -> set[int]:
            obj = objects[key]
            if self._is_plain(type(obj)) and self.can_rewrite(obj):
                return set()  # its attributes can be replaced
            return affected.intersection(self._survey.parts[key])

        return reachable(filter(is_anchor, affected), held)

    def out_of_reach(self, pinned: set[int], rewritten: set[int]) -> Iterator[Any]:
        """Yield the old classes and functions that stay in use, as an enum member does in a generator's variable."""
        survey = self._survey

        def fixed_parts(key: int) -> set[int]:
            return pinned.intersection(survey.parts[key]) - rewritten

        def is_sealed(key: int) -> bool:
            kind = type(survey.objects[key])
            return not (self._is_plain(kind) or issubclass(kind, (*_MAPPINGS, *_COLLECTIONS, types.CellType)))

        for key in (reachable(filter(is_sealed, rewritten), fixed_parts) & survey.stale) - rewritten:
            obj = survey.objects[key]
            obj = obj.__func__ if type(obj) is types.MethodType else obj
            yield obj if type(obj) in FUNCTIONS else class_of(obj)


def _hidden_callbacks(known: Container[int], targets: Container[int]) -> list[Any]:
    """Return the unknown methods and closures that refer to one of `targets`, and that no Python object holds."""

    def is_candidate(obj: Any) -> bool:
        if type(obj) is types.MethodType:
            held = [obj.__self__]
        elif type(obj) is types.FunctionType and obj.__closure__:
            held = gc.get_referents(*obj.__closure__)
        else:
            return False
        return id(obj) not in known and any(id(one) in targets for one in held)

    candidates = tuple(filter(is_candidate, gc.get_objects()))
    holders = [holder for holder in gc.get_referrers(*candidates) if holder is not candidates]
    visible = set(map(id, gc.get_referents(*holders)))
    return [callback for callback in candidates if id(callback) not in visible]


def _is_plain(cls: type) -> bool:
    """Return whether the objects of a class hold nothing but their attributes."""
    for base in cls.__mro__[:-1]:
        if base.__module__ == "builtins" or type(vars(base).get("__new__")) is types.BuiltinFunctionType:
            return False
    return bool(cls.__dictoffset__) or hasattr(cls, "__slots__")


def has_hooks(cls: type) -> bool:
    """Return whether a class customises its pickling."""
    hooks = ("__reduce__", "__reduce_ex__", "__getstate__", "__setstate__")
    return any(getattr(cls, name, None) is not getattr(object, name, None) for name in hooks)


def _can_copy(obj: Any) -> bool:
    kind = type(obj)
    if issubclass(kind, _ALWAYS_COPIED) or kind in copyreg.dispatch_table:
        return True
    if not has_hooks(kind):
        if hasattr(kind, "__del__"):
            return False  # the original would release what it shares with the copy
        if hasattr(kind, "__deepcopy__") and not is_library_code(kind):
            return False  # it may have to stay unique
        if is_library_code(kind) and _synchronises(obj):
            return False
    try:
        return not isinstance(obj.__reduce_ex__(5), str)
    except Exception:
        return False


def _synchronises(obj: Any) -> bool:
    """Return whether a library's object is meant for several threads or tasks, like a queue."""
    has_lock = any(type(value) in _LOCKS for value in _own_dict(obj).values())
    return has_lock or type(obj).__module__.startswith("asyncio.")


def _own_dict(obj: Any) -> dict[str, Any]:
    return vars(obj) if has_dict(type(obj)) else {}


def has_dict(cls: type) -> bool:
    """Return whether `vars` works on the objects of a class; an extension type may have attributes without that."""
    return bool(cls.__dictoffset__) and special_method(cls, "__dict__") is not None


class Contents(NamedTuple):
    """What can be replaced in an object, without running its hooks."""

    attributes: dict[str, Any]
    slots: dict[str, Any]
    items: list[Any]

    @classmethod
    def of(cls, obj: Any) -> Contents:
        kind = type(obj)
        if kind is Globals:
            return cls({name: obj.scope[name] for name in obj.kept}, {}, [])
        slots = {}
        for name in _slot_names(kind):
            with suppress(AttributeError):
                slots[name] = object.__getattribute__(obj, name)
        items = obj.items() if issubclass(kind, _MAPPINGS) else obj if issubclass(kind, _COLLECTIONS) else ()
        return cls(dict(_own_dict(obj)), slots, list(items))

    def put_into(self, obj: Any) -> None:
        """Make these the contents of an object; no attribute that stays is missing meanwhile."""
        if type(obj) is Globals:
            obj.scope.update(self.attributes)
            return
        own = _own_dict(obj)
        own.update(self.attributes)
        for name in own.keys() - self.attributes.keys():
            del own[name]
        for name in _slot_names(type(obj)):
            if name in self.slots:
                object.__setattr__(obj, name, self.slots[name])
            else:
                with suppress(AttributeError):
                    object.__delattr__(obj, name)
        _put_items(obj, self.items)


def _slot_names(cls: type) -> list[str]:
    if cls is DurableDict:
        return []
    if cls is types.CellType:
        return ["cell_contents"]
    bases = [base for base in cls.__mro__ if "__slots__" in vars(base) or base is defaultdict]
    members = (member for base in bases for member in vars(base).values())
    return [member.__name__ for member in members if type(member) is types.MemberDescriptorType]


def _put_items(obj: Any, items: list[Any]) -> None:
    """Replace the items of a container; if possible, so that its iterators can continue."""
    kind = type(obj)
    if issubclass(kind, _MAPPINGS):
        if not _has_keys(obj, [key for key, _ in items]):
            obj.clear()
        for key, value in items:
            obj[key] = value
    elif issubclass(kind, set):
        if not _has_keys(obj, items):
            obj.clear()
            obj.update(items)
    elif issubclass(kind, _COLLECTIONS):
        if len(obj) == len(items):
            for index, item in enumerate(items):
                obj[index] = item
        else:
            obj.clear()
            obj.extend(items)


def _has_keys(container: Any, keys: list[Any]) -> bool:
    are_same = len(container) == len(keys) and all(map(operator.is_, container, keys, strict=False))
    return are_same and all(key in container for key in keys)


def restorer(objects: list[Any]) -> Callable[[], None]:
    """Return a function that gives objects the classes and the contents that they have now."""
    saved = [(obj, type(obj), Contents.of(obj)) for obj in objects]
    saved.sort(key=lambda entry: bool(entry[2].items))  # keys must be complete before they are hashed

    def restore() -> None:
        for obj, cls, contents in saved:
            set_class(obj, cls)
            contents.put_into(obj)

    return restore


def set_class(obj: Any, cls: type) -> None:
    if type(obj) is not cls:
        object.__setattr__(obj, "__class__", cls)
