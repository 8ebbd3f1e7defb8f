"""`immutable`: frozen dataclasses with slots that are cheap to define.

``@dataclass(frozen=True, slots=True)`` compiles six methods for each class, which took a third of the time to import
this package. Here all classes share five of them, and `__init__` is compiled when it is first used.

That relies on two private names, behind `DATACLASS_OPTIONS` and `factory_placeholder`. Both are tried once at import;
if either has changed, `immutable` uses the standard decorator, which is slower to import and otherwise the same.
"""

from collections.abc import Callable
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from operator import attrgetter
from reprlib import recursive_repr
from typing import Any, dataclass_transform

from superlearner._util.cpython_compat.stdlib import DATACLASS_FIELDS, DATACLASS_OPTIONS, factory_placeholder
from superlearner._util.fast_dataclass import fill, values_of


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def immutable[T](cls: type[T]) -> type[T]:
    """Equivalent to ``dataclass(frozen=True, slots=True)``.

    >>> @immutable
    ... class Seat:
    ...     row: int
    ...     number: int = 1
    >>> seat = Seat(7)
    >>> seat
    Seat(row=7, number=1)
    >>> seat.row = 8
    Traceback (most recent call last):
        ...
    dataclasses.FrozenInstanceError: cannot assign to field 'row'
    """
    return _shared_methods(cls) if OPTIMISED else _standard(cls)


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(field,))
def immutable_kw_only[T](cls: type[T]) -> type[T]:
    """Equivalent to ``dataclass(frozen=True, slots=True, kw_only=True)``."""
    return _shared_methods(cls, kw_only=True) if OPTIMISED else _standard(cls, kw_only=True)


def _standard[T](cls: type[T], *, kw_only: bool = False) -> type[T]:
    """Use the standard decorator, but keep our pickled form and let subclasses add attributes."""
    ours = {name: method for name, method in _SHARED.items() if name not in vars(cls)}
    made = dataclass(frozen=True, slots=True, kw_only=kw_only)(cls)
    for name, method in ours.items():
        setattr(made, name, method)
    return made


def _shared_methods[T](cls: type[T], *, kw_only: bool = False) -> type[T]:
    """Let `dataclass` collect the fields and create the slots, then add the methods without compiling them."""
    # `dataclass` rejects a non-frozen subclass of a frozen base, and this class is only frozen afterwards.
    known = (vars(base).get(DATACLASS_OPTIONS) for base in cls.__mro__[1:])
    above = [parameters for parameters in known if parameters is not None and parameters.frozen]
    for parameters in above:
        parameters.frozen = False
    try:
        made: Any = dataclass(init=False, repr=False, eq=False, slots=True, kw_only=kw_only)(cls)
    finally:
        for parameters in above:
            parameters.frozen = True
    getattr(made, DATACLASS_OPTIONS).frozen = True
    compared = tuple(each.name for each in fields(made) if each.compare)
    for name, method in {**_SHARED, **_comparing(compared), "__init__": _Init(made)}.items():
        if vars(made).get(name) is None:  # defining `__eq__` sets `__hash__` to None
            setattr(made, name, method)
    return made  # type: ignore[no-any-return]


def _comparing(names: tuple[str, ...]) -> dict[str, Callable[..., Any]]:
    if len(names) > 1:
        values: Callable[[Any], tuple[Any, ...]] = attrgetter(*names)
    else:

        def values(self: Any) -> tuple[Any, ...]:
            return tuple([getattr(self, name) for name in names])

    def eq(self: Any, other: object) -> bool:
        return values(self) == values(other) if other.__class__ is self.__class__ else NotImplemented

    def hashed(self: Any) -> int:
        return hash(values(self))

    return {"__eq__": eq, "__hash__": hashed}


def _repr(self: Any) -> str:
    shown = ", ".join(f"{each.name}={getattr(self, each.name)!r}" for each in fields(self) if each.repr)
    return f"{type(self).__qualname__}({shown})"


def _setattr(self: Any, name: str, value: object) -> None:
    if name in getattr(self, DATACLASS_FIELDS):
        raise FrozenInstanceError(f"cannot assign to field {name!r}")
    object.__setattr__(self, name, value)  # a subclass may have more attributes


def _delattr(self: Any, name: str) -> None:
    if name in getattr(self, DATACLASS_FIELDS):
        raise FrozenInstanceError(f"cannot delete field {name!r}")
    object.__delattr__(self, name)


def _getstate(self: Any) -> list[object]:
    return list(values_of(self))


_SHARED = {
    "__repr__": recursive_repr()(_repr),
    "__setattr__": _setattr,
    "__delattr__": _delattr,
    "__getstate__": _getstate,
    "__setstate__": fill,
}


class _Init:
    """Compiles a class's `__init__` on first access."""

    def __init__(self, cls: Any) -> None:
        self._cls = cls

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        init = self._cls.__init__ = _compiled_init(self._cls)
        return init if instance is None else init.__get__(instance)


def _compiled_init(cls: Any) -> Any:
    scope: dict[str, Any] = {"_factory": factory_placeholder()}
    positional: list[str] = []
    keyword_only: list[str] = []
    lines = []
    for each in fields(cls):
        name = value = each.name
        default = ""
        if each.default is not MISSING:
            scope[f"_default_{name}"] = each.default
            default = f"=_default_{name}"
        elif each.default_factory is not MISSING:
            scope[f"_make_{name}"] = each.default_factory
            default = "=_factory"
            value = f"_make_{name}() if {name} is _factory else {name}"
        if each.init:
            parameters = keyword_only if each.kw_only else positional
            parameters.append(name + default)
        elif default:
            value = f"_default_{name}" if each.default is not MISSING else f"_make_{name}()"
        else:
            continue
        scope[f"_set_{name}"] = getattr(cls, name).__set__
        lines.append(f"_set_{name}(self, {value})")
    if hasattr(cls, "__post_init__"):
        lines.append("self.__post_init__()")
    keywords = ["*", *keyword_only] if keyword_only else []
    head = ", ".join(["self", *positional, *keywords])
    exec(f"def __init__({head}):\n " + "\n ".join(lines or ["pass"]), scope)  # noqa: S102 - only field names
    init = scope["__init__"]
    init.__qualname__ = f"{cls.__qualname__}.__init__"
    init.__annotations__ = {each.name: each.type for each in fields(cls) if each.init} | {"return": None}
    return init


def _optimisation_works() -> bool:
    """Return whether `_shared_methods` builds a correct frozen subclass with this version of `dataclasses`."""
    try:
        base: Any = _shared_methods(type("Base", (), {"__doc__": "Probe.", "__annotations__": {"a": int}}))
        made: Any = _shared_methods(
            type("Sub", (base,), {"__doc__": "Probe.", "__annotations__": {"b": int}})
        )
        return bool(getattr(made, DATACLASS_OPTIONS).frozen) and _getstate(made(1, 2)) == [1, 2]
    except AttributeError, TypeError:
        return False


#: False if this version of Python needs the standard decorator.
OPTIMISED = _optimisation_works()
