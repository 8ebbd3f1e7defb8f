"""Describes a pickled value without rebuilding the objects in it.

A second copy of an object would run its ``__setstate__`` and its ``__del__``, which may close or delete what the real
one uses. So every class and function in the pickle becomes an inert stand-in, except for a few types of plain data.
"""

import io
import pickle
import sys
from collections.abc import Callable, Mapping
from dataclasses import Field
from functools import partial
from typing import Any, ClassVar, Self

from superlearner._util.cpython_compat.stdlib import DATACLASS_FIELDS
from superlearner._util.value_parts import class_attribute, library_name
from superlearner._util.value_text import ValueText
from superlearner.core.message_reports import MAX_TEXT

#: By package: what is really rebuilt, if this process has imported it.
_PLAIN = {
    "builtins": {"bytearray", "complex", "frozenset", "range", "set", "slice"},
    "collections": {"Counter", "OrderedDict", "defaultdict", "deque"},
    "datetime": {"date", "datetime", "time", "timedelta", "timezone"},
    "decimal": {"Decimal"},
    "fractions": {"Fraction"},
    "numpy": {"_frombuffer", "dtype", "scalar"},
    "operator": {"itemgetter"},
    "pathlib": {"PosixPath", "PurePosixPath", "PureWindowsPath", "WindowsPath"},
    "uuid": {"UUID"},
}


def preview(data: bytes) -> Any:
    """Return a pickle's plain data, with stand-ins for its objects; may raise any exception."""
    return _Loader(io.BytesIO(data)).load()


def preview_text(value: Any, depth: int = 3) -> str:
    """Return a part of a `preview` as one line.

    >>> from argparse import Namespace
    >>> preview_text(preview(pickle.dumps([5, KeyError("tea"), Namespace(password="secret")])))
    "[5, KeyError('tea'), Namespace(…)]"
    """
    return ValueText(MAX_TEXT, depth, items=6, special=partial(_stand_in_text, depth=depth)).of(value)


class _StandIn:
    """Accepts whatever pickle does to an object. Each class or function in the pickle has a subclass."""

    #: The fields of a dataclass or a named tuple, and whether its ``repr`` shows each.
    fields: ClassVar[Mapping[str, bool]] = {}
    #: The values of an enum, by name.
    members: ClassVar[Mapping[str, Any]] = {}
    is_exception: ClassVar[bool] = False
    #: The top-level package of an imported class or function.
    package: ClassVar[str] = ""
    arguments: tuple[Any, ...] = ()
    state: Any = None

    def __new__(cls, /, *arguments: Any, **_: Any) -> Self:
        new = super().__new__(cls)
        new.arguments = arguments
        return new

    def __setstate__(self, state: Any) -> None:
        self.state = state

    def _ignore(self, *_: Any) -> None:
        pass

    append = extend = add = __setitem__ = _ignore

    def __call__(self, *_: Any) -> Self:
        return self

    def values(self) -> Mapping[str, Any]:
        """Return the object's attributes, from any of the standard forms of its state."""
        match self.state:
            case dict(attributes):
                return attributes
            case tuple((_, dict(slots))):
                return slots
            case list(values) if len(values) == len(self.fields):
                return dict(zip(self.fields, values, strict=True))
        return dict(zip(self.fields, self.arguments, strict=False))


class _Label(_StandIn):
    """An object whose text is its only argument."""


class _Task(_StandIn):
    """The task of a step, whose first fields are the name and the arguments of its function."""


def _is_class(value: Any) -> bool:
    return isinstance(value, type) and issubclass(value, _StandIn)


def _stand_in_text(value: Any, depth: int) -> str | None:
    if _is_class(value):
        return str(value.__name__)
    if not isinstance(value, _StandIn):
        return None
    if isinstance(value, _Label):
        return str(value.arguments[0])
    if isinstance(value, _Task):
        function, args, *_ = value.arguments
        return f"<result of {function}({', '.join(preview_text(one, depth - 1) for one in args[:MAX_TEXT])})>"
    name = type(value).__name__
    if shape := _shape(value):
        return f"{'ndarray' if value.package == 'numpy' else name} {shape}"
    if name.islower() and value.arguments and _is_class(value.arguments[0]):
        return f"{value.arguments[0].__name__}(…)"  # a library's function rebuilds an object of that class
    for member, its_value in value.members.items():
        if value.arguments == (its_value,):
            return f"{name}.{member}"
    if depth > 0 and value.is_exception:
        return f"{name}({', '.join(preview_text(one, depth - 1) for one in value.arguments)})"
    values = value.values() if depth > 0 else {}
    shown = [key for key in values if value.fields.get(key) and not key.startswith("_")]
    parts = [f"{key}={preview_text(values[key], depth - 1)}" for key in shown]
    return f"{name}({', '.join(parts) or '…'})"


def _shape(value: _StandIn) -> tuple[int, ...] | None:
    """Return the shape of a NumPy array or a pandas table; None for other values, and for unknown layouts."""
    match value.package, value.state:
        case "numpy", (int(), tuple(shape), *_):
            return shape
        case "pandas", {"_mgr": _StandIn(arguments=(_, list(axes))) | _StandIn(state=(list(axes), *_))}:
            lengths = tuple(length for axis in reversed(axes) if (length := _length(axis)) is not None)
            return lengths if len(lengths) == len(axes) else None
    return None


def _length(value: Any) -> int | None:
    """Return the length of a pandas index, or of the array behind it."""
    match value:
        case _StandIn(arguments=(_, {"start": start, "stop": stop, "step": step})):
            return len(range(start, stop, step))
        case _StandIn(arguments=(_, {"data": array} | {"codes": [array, *_]})):
            return _length(array)
        case _StandIn(package="pandas", state=(_, array, *_) | {"_pa_array": array}):
            return _length(array)
        case _StandIn(package="numpy", state=(_, (int(length),), *_)):
            return length
        case _StandIn(package="pyarrow", arguments=((_, int(length), *_),)):
            return length
    return len(value) if library_name(type(value)) == "numpy.ndarray" else None


def _fields(attribute: Callable[[str], Any]) -> dict[str, bool]:
    """Return `_StandIn.fields`, given the attributes of a class, which may be stand-ins themselves."""
    if type(names := attribute("_fields")) is tuple:
        return dict.fromkeys(names, True)
    fields = {}
    for name, field in (attribute(DATACLASS_FIELDS) or {}).items():
        fields[name] = field.repr if isinstance(field, Field) else field.values().get("repr", False)
    return fields


class _Loader(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if (replacement := _REPLACEMENTS.get(f"{module.removeprefix('superlearner.')}.{name}")) is not None:
            return replacement
        found: Any = getattr(sys.modules.get(module), "__dict__", {}).get(name)
        if found is not None and name in _PLAIN.get(module.partition(".")[0], ()):
            return found
        known: dict[str, Any] = {"package": module.partition(".")[0]}
        if issubclass(type(found), type):
            known["fields"] = _fields(partial(class_attribute, found))
            known["is_exception"] = issubclass(found, BaseException)
        return type(name.rpartition(".")[2], (_StandIn,), known)


# -- What replaces the functions through which this package pickles code, names and exceptions


def _class_by_value(id: tuple[str, ...], _make: Any, *arguments: Any) -> type:
    known: dict[str, Any] = {}
    match arguments:
        case (tuple(), _, _, dict(members), *_):
            known["members"] = members
        case (_, _, tuple(bases), *_):
            known["is_exception"] = any(_is_class(base) and base.is_exception for base in bases)
    return type(id[1].rpartition(".")[2], (_StandIn,), known)


def _with_class_attributes(value: Any, updates: list[Any]) -> Any:
    for cls, (attributes, _), _ in updates:
        cls.fields = _fields(attributes.get)
    return value


def _layout(kind: str, cls: type[_StandIn], _names: Any) -> Any:
    if kind == "enum":
        return lambda _value, name, *_: _attribute(cls, name)
    return cls if kind == "tuple" else _StandIn.__setstate__


def _attribute(owner: Any, name: str) -> _Label:
    return _Label(f"{preview_text(owner, 0)}.{name}")


def _tblib_exception(cls: type[_StandIn], attributes: dict[str, Any], *others: Any) -> _StandIn:
    # Where the arguments are depends on the version of tblib.
    arguments = next((one for one in others if type(one) is tuple), ())
    return cls(*attributes.get("args", arguments))


_REPLACEMENTS: dict[str, Callable[..., Any]] = {
    "builtins.getattr": _attribute,
    "cloudpickle.cloudpickle._make_function": lambda *_: _Label("<function>"),
    "cluster.client.actor.Actor": lambda name, *_: _Label(f"<Actor {name}>"),
    "cluster.client.collection.Collection": lambda name, *_: _Label(name),
    "cluster.client.collection.Entity": lambda of, key: _Label(f"{of.arguments[0]}[{key!r}]"),
    "otp._class_data._load_class": _class_by_value,
    "otp._class_data.apply_updates": _with_class_attributes,
    "otp._state.layouts._layout": _layout,
    "sandbox.actors.steps.task.Task": _Task,
    "sandbox.pickling.by_value._rebuild": lambda _version, _folders, data: preview(data),
    "sandbox.pickling.payload._new_error": lambda cls, arguments, _attributes: cls(*arguments),
    "sandbox.pickling.payload._rebuild": lambda error, *_: error,
    # Importing Dask makes tblib pickle exceptions.
    "tblib.pickling_support.unpickle_exception": lambda cls, arguments, *_: cls(*arguments),
    "tblib.pickling_support.unpickle_exception_with_attrs": _tblib_exception,
}
