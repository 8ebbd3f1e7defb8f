"""Gives a stored object to the new version of its model class: it keeps its fields by name, and gets new defaults.

Pickle alone would match some fields by position, and leave new ones unset. As with pickle, neither ``__init__`` nor the
validators run on stored values.
"""

import copy
import copyreg
import dataclasses
import inspect
import sys
from collections.abc import Callable, Iterator
from functools import cached_property, partial
from types import FunctionType, MemberDescriptorType
from typing import Any, NamedTuple

from superlearner.pickling.classes.models import is_attrs, is_model, is_pydantic
from superlearner.pickling.objects.reduction import Reduction

#: The packages that write the ``__getstate__`` and ``__setstate__`` of a model.
_LIBRARIES = ("dataclasses", "attr", "pydantic")
#: Where ``cache_hash=True`` keeps the hash of an attrs object.
_CACHED_HASH = "_attrs_cached_hash"
#: Compared by type, because a dataclass that was pickled by value has its own copy of ``MISSING``.
_MISSING = type(dataclasses.MISSING)
_NEW_WITH_KEYWORDS = copyreg.__newobj_ex__  # type: ignore[attr-defined]
_CONSTRUCTORS = (copyreg.__newobj__, _NEW_WITH_KEYWORDS)  # type: ignore[attr-defined]


class Mismatch(Exception):
    """A stored object does not fit its new class."""


class _Field(NamedTuple):
    name: str
    #: Whether ``__init__`` takes it.
    init: bool
    #: Returns its default for an object; None if it has none.
    default: Callable[[Any], Any] | None


def has_own_setstate(cls: type) -> bool:
    """Return whether a class has a ``__setstate__`` other than that of a model library."""
    if not hasattr(cls, "__setstate__"):
        return False
    module = str(getattr(cls.__setstate__, "__module__", ""))
    return module.partition(".")[0] not in _LIBRARIES


def has_setstate(cls: type) -> bool:
    """Return whether application code runs when an object of this class is loaded."""
    return isinstance(getattr(cls, "__setstate__", None), FunctionType) and has_own_setstate(cls)


class Upgrade:
    """Converts the objects of the class `old` to `new`, of which at least one is a model.

    If the old class no longer exists, `old_names` are its fields.
    """

    def __init__(self, old: type, new: type, old_names: tuple[str, ...] = ()) -> None:
        self._old = old
        self._new = new
        self._old_names = old_names or field_names(old)
        self._fields = list(_fields(new))
        self._names = {field.name for field in self._fields}

    def reduce(self, obj: Any) -> Any:
        """Return a reduction that completes the copy while it is loaded, before a set or dict hashes it."""
        reduced = obj.__reduce_ex__(5)
        if isinstance(reduced, str):
            return reduced
        parts = Reduction(*reduced)
        if parts.state_setter is not None or parts.make not in (self._old, *_CONSTRUCTORS):
            return reduced  # its own functions decide what the copy is
        # In a list, because pickle skips a state of None.
        return tuple(parts._replace(state=[parts.state], state_setter=self.set_state))

    def set_state(self, obj: Any, wrapped: list[Any]) -> None:
        """Fill an empty object of the new class; `wrapped` holds the result of the old ``__getstate__``."""
        (state,) = wrapped
        if state is not None:
            self._set_stored(obj, state)
        self.add_defaults(obj)

    def _set_stored(self, obj: Any, state: Any) -> None:
        if has_own_setstate(self._new):
            obj.__setstate__(state)
        elif is_pydantic(self._new):
            self._set_pydantic_state(obj, state)
        else:
            self._set_attributes(obj, self._by_name(state))

    def _by_name(self, state: Any) -> dict[str, Any]:
        """Return the attributes in the state of an old object, in any of the formats that the libraries use."""
        if is_pydantic(self._old):
            parts = [state.get("__pydantic_extra__"), state.get("__pydantic_private__"), state["__dict__"]]
        elif isinstance(state, list):  # of a frozen dataclass with slots
            parts = [dict(zip(self._old_names, state, strict=True))]
        elif isinstance(state, tuple):  # its __dict__ and its slots
            parts = list(state)
        else:
            parts = [state]
        return {name: value for part in parts if part for name, value in part.items()}

    def _set_attributes(self, obj: Any, values: dict[str, Any]) -> None:
        if is_model(self._new) and "__slots__" in vars(self._new):
            values = self._without_removed_fields(values)
        if is_attrs(self._new) and _caches_hash(self._new):
            values[_CACHED_HASH] = None
        for name, value in values.items():
            if isinstance(getattr(self._new, name, None), MemberDescriptorType):
                object.__setattr__(obj, name, value)
            elif hasattr(obj, "__dict__"):
                vars(obj)[name] = value
            elif name != _CACHED_HASH and not isinstance(getattr(self._old, name, None), cached_property):
                raise Mismatch(
                    f"stored objects would lose {self._new.__name__}.{name}, which has no slot; make it a field, or "
                    "drop it in __setstate__"
                )

    def _without_removed_fields(self, values: dict[str, Any]) -> dict[str, Any]:
        """Drop the fields that have no slot any more; refuse what may be a rename, as no rollback would undo it."""
        removed = [name for name in self._old_names if name not in self._names]
        added = [field.name for field in self._fields if field.name not in self._old_names]
        if removed and added:
            raise Mismatch(
                f"stored objects would lose {self._new.__name__}.{removed[0]} and gain {added[0]}; rename the "
                "field in __setstate__, or add and remove fields in separate reloads"
            )
        return {name: value for name, value in values.items() if name not in removed}

    def _set_pydantic_state(self, obj: Any, state: Any) -> None:
        cls: Any = self._new
        values = self._by_name(state)
        if is_pydantic(self._old):
            explicit = state["__pydantic_fields_set__"]
            old_extra = state.get("__pydantic_extra__")
            if old_extra is None:
                old_extra = list(filter(self._was_set_aside, values))
        else:
            explicit = values.keys()
            old_extra = ()

        fields = {}
        extra = {}
        private = {}
        allows_extra = _allows_extra(cls)
        for name, value in values.items():
            if name in cls.__private_attributes__:
                private[name] = value
            elif allows_extra and name in old_extra and name not in self._names:
                extra[name] = value
            else:
                fields[name] = value  # also one that was removed, which a rollback needs

        obj.__setstate__(
            {
                "__dict__": fields,
                "__pydantic_fields_set__": set(explicit),
                "__pydantic_extra__": extra if allows_extra else None,
                "__pydantic_private__": private if cls.__private_attributes__ else None,
            }
        )

    def _was_set_aside(self, name: str) -> bool:
        """Return whether an earlier reload has kept a value for a rollback; a cached property is not one."""
        return not (name in self._old_names or name.startswith("_") or hasattr(self._old, name))

    def add_defaults(self, obj: Any) -> None:
        """Set the fields that an object lacks; raise `Mismatch` if one that it needs has no default."""
        if _allows_extra(self._new) and getattr(obj, "__pydantic_extra__", None) is None:
            object.__setattr__(obj, "__pydantic_extra__", {})  # its own __setstate__ has loaded it

        added = []
        for field in self._fields:
            if _is_set(obj, field.name):
                continue
            if field.default is not None:
                _set_field(obj, field.name, field.default(obj))
                added.append(field.name)
            elif field.init or field.name not in self._old_names:
                raise Mismatch(
                    f"stored objects lack {self._new.__name__}.{field.name}; give it a default, or set it in "
                    "__setstate__"
                )
        if added and _has_pydantic_fields(self._new):
            _finish_pydantic(obj, added)


def is_outdated(obj: Any) -> bool:
    """Return whether a pydantic object does not fit the private attributes or the ``extra`` setting of its class.

    These can change while the id of a class stays the same, and a reload then updates the class in place.
    """
    cls = type(obj)
    has_extra = getattr(obj, "__pydantic_extra__", None) is not None
    stored = set(getattr(obj, "__pydantic_private__", None) or ())
    declared = cls.__private_attributes__
    lacks_default = any(_has_private_default(declared[name]) for name in declared.keys() - stored)
    return has_extra != _allows_extra(cls) or lacks_default or not stored <= declared.keys()


def reduce_named_tuple(obj: Any, new: Any) -> Any:
    """Reduce a named tuple by the names of its fields, or return `NotImplemented` if their positions still fit `new`.

    As in a class with slots, the value of a removed field is dropped.
    """
    if not (isinstance(obj, tuple) and hasattr(obj, "_asdict") and hasattr(new, "_fields")):
        return NotImplemented
    values = obj._asdict()
    kept = {name: value for name, value in values.items() if name in new._fields}
    moved = any(name in kept and new._fields.index(name) != index for index, name in enumerate(values))
    if not moved and len(values) <= len(new._fields):
        return NotImplemented  # fields were at most renamed or appended

    removed = [name for name in values if name not in kept]
    added = [name for name in new._fields if name not in kept]
    if removed and added:
        raise Mismatch(
            f"stored objects would lose {new.__name__}.{removed[0]} and gain {added[0]}; rename, add and remove "
            "fields in separate reloads"
        )
    return _NEW_WITH_KEYWORDS, (type(obj), (), kept), getattr(obj, "__dict__", None) or None


def _allows_extra(cls: Any) -> bool:
    return is_pydantic(cls) and cls.model_config.get("extra") == "allow"


def _caches_hash(cls: type) -> bool:
    return isinstance(cls.__hash__, FunctionType) and _CACHED_HASH in cls.__hash__.__code__.co_names


def _is_private(obj: Any, name: str) -> bool:
    return is_pydantic(type(obj)) and name in obj.__private_attributes__


def _is_set(obj: Any, name: str) -> bool:
    """Return whether an object has its own value for a field, rather than a default in its class."""
    if _is_private(obj, name):
        return name in (obj.__pydantic_private__ or ())
    if name in getattr(obj, "__dict__", ()):
        return True
    return inspect.isdatadescriptor(inspect.getattr_static(type(obj), name, None)) and hasattr(obj, name)


def _set_field(obj: Any, name: str, value: Any) -> None:
    """Set a field without the checks of the class's ``__setattr__``; it may be frozen."""
    if _is_private(obj, name):
        object.__setattr__(obj, "__pydantic_private__", {**(obj.__pydantic_private__ or {}), name: value})
    else:
        object.__setattr__(obj, name, value)


# -- The fields and defaults of each library


def field_names(cls: type) -> list[str]:
    """Return the fields that a model or a named tuple declares; other classes have none."""
    if issubclass(cls, tuple):
        return list(getattr(cls, "_fields", ()))
    return [field.name for field in _fields(cls)]


def _fields(cls: Any) -> Iterator[_Field]:
    if is_attrs(cls):
        for attribute in cls.__attrs_attrs__:
            has_default = attribute.default is not sys.modules["attr"].NOTHING
            default = partial(_attrs_default, attribute) if has_default else None
            yield _Field(attribute.name, attribute.init, default)
    elif _has_pydantic_fields(cls):
        yield from _pydantic_fields(cls)
    elif dataclasses.is_dataclass(cls):
        for field in dataclasses.fields(cls):
            has_default = not (type(field.default) is type(field.default_factory) is _MISSING)
            yield _Field(field.name, field.init, partial(_dataclass_default, field) if has_default else None)


def _dataclass_default(field: Any, _obj: Any) -> Any:
    return field.default_factory() if type(field.default) is _MISSING else field.default


def _attrs_default(attribute: Any, obj: Any) -> Any:
    attr = sys.modules["attr"]
    value = attribute.default
    if isinstance(value, attr.Factory):
        value = value.factory(obj) if value.takes_self else value.factory()

    converter = attribute.converter
    if converter is None:
        return value
    if type(converter) is not getattr(attr, "Converter", None):
        return converter(value)
    arguments = [value]
    if converter.takes_self:
        arguments.append(obj)
    if converter.takes_field:
        arguments.append(attribute)
    return converter.converter(*arguments)


def _has_pydantic_fields(cls: type) -> bool:
    """Return whether pydantic has made this class; a standard dataclass may derive from one of pydantic's."""
    return "__pydantic_fields__" in vars(cls)


def _pydantic_fields(cls: Any) -> Iterator[_Field]:
    """Yield the fields of a pydantic model or dataclass, and then its private attributes."""
    for name, field in cls.__pydantic_fields__.items():
        if not field.init_var:
            default = None if field.is_required() else partial(_pydantic_default, field)
            yield _Field(name, field.init is not False, default)

    for name, attribute in getattr(cls, "__private_attributes__", {}).items():
        default = partial(_private_default, attribute) if _has_private_default(attribute) else None
        yield _Field(name, init=False, default=default)


def _has_private_default(attribute: Any) -> bool:
    undefined = sys.modules["pydantic_core"].PydanticUndefined
    return attribute.default is not undefined or attribute.default_factory is not None


def _pydantic_default(field: Any, obj: Any) -> Any:
    others = {name: getattr(obj, name) for name in type(obj).__pydantic_fields__ if _is_set(obj, name)}
    return field.get_default(call_default_factory=True, validated_data=others)


def _finish_pydantic(obj: Any, added: list[str]) -> None:
    """Validate the new defaults if the class asks for that, and put the fields in the order of their declaration."""
    cls = type(obj)
    config = cls.model_config if is_pydantic(cls) else cls.__pydantic_config__
    for name, field in cls.__pydantic_fields__.items():
        validates = (
            config.get("validate_default") if field.validate_default is None else field.validate_default
        )
        if validates and name in added:
            trial = copy.copy(obj)  # an assignment would count the field as explicitly set
            cls.__pydantic_validator__.validate_assignment(trial, name, getattr(obj, name))
            _set_field(obj, name, getattr(trial, name))

    if is_pydantic(cls):  # it is shown and serialised in the order of __dict__
        values = vars(obj)
        declared = {name: values[name] for name in cls.__pydantic_fields__ if name in values}
        object.__setattr__(obj, "__dict__", declared | values)


def _private_default(attribute: Any, obj: Any) -> Any:
    if attribute.default_factory is None:
        return attribute.get_default()
    if getattr(attribute, "default_factory_takes_validated_data", False):
        return attribute.default_factory({**vars(obj), **(obj.__pydantic_private__ or {})})
    return attribute.default_factory()
