"""What decides how the stored objects of a class are read: its attributes, ``__setstate__`` and constructor.

A class that is pickled by name is not in a checkpoint. So the checkpoint has its shape, with which a restore compares
the class that is installed by then.
"""

import inspect
import sys
from enum import Enum
from types import CodeType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.fingerprints import functions_in, lookup, special_method
from superlearner.pickling.classes.mentions import assigned_names, default_names, with_nested
from superlearner.pickling.objects.array_views import note_own_package
from superlearner.pickling.objects.initialisers import POST_INITS, initialised_names
from superlearner.pickling.objects.model_upgrade import field_names, has_setstate


class Shape(NamedTuple):
    """One version of a class. Checkpoints have it as a plain tuple."""

    fields: tuple[str, ...]
    #: The hash of its own ``__setstate__``, if it has one.
    hook: bytes | None
    #: Of an actor's class in a checkpoint: the methods that timers may name.
    methods: tuple[str, ...] = ()
    #: If its objects can be keys by value: the names that its constructors use, which outlast an upgrade of Python.
    constructor: tuple[str, ...] | None = None
    #: Of a class without fields in a checkpoint: its defaults, and the attributes that its methods assign.
    attributes: tuple[tuple[str, ...], tuple[str, ...]] | None = None
    #: The attributes that each new object gets; None in the checkpoints of releases before 0.12.
    initialised: tuple[str, ...] | None = None

    @classmethod
    def of(cls, kind: Any) -> Shape:
        """Describe a class."""
        hook = None
        if has_setstate(kind):
            # Not the function itself: one from ``site-packages`` is hashed by its name.
            function = inspect.unwrap(kind.__setstate__)
            hook = content_hash([getattr(function, name, None) for name in ("__code__", "__defaults__")])
        constructor = None
        if has_value(kind) and kind.__hash__ is not None and not issubclass(kind, Enum):
            codes = with_nested(constructors(kind))  # only some versions of Python inline a comprehension
            constructor = tuple(sorted({name for code in codes for name in code.co_names}))
        initialised = tuple(sorted(initialised_names(kind)))
        return cls(tuple(field_names(kind)), hook, constructor=constructor, initialised=initialised)

    def differs_from(self, kind: type) -> bool:
        """Return whether a class may misread the objects that were stored with this shape."""
        now = Shape.of(kind)
        return (
            (self.fields, self.hook) != (now.fields, now.hook)
            or self.constructor not in (None, now.constructor)
            or self.initialised not in (None, now.initialised)
            or (self.attributes is not None and not default_names(kind) <= {*self.attributes[0]})
        )


def has_value(cls: type) -> bool:
    """Return whether two objects of a class can stand for each other. An unhashable key fails when it is loaded."""
    return cls.__eq__ is not object.__eq__ and cls.__hash__ is not object.__hash__  # type: ignore[comparison-overlap]


def constructor_names(cls: type) -> tuple[str, ...]:
    """Return the methods in which a class may normalise a new object. A model's ``__init__`` is generated."""
    return POST_INITS if field_names(cls) else ("__new__", "__init__")


def constructors(cls: type) -> list[CodeType]:
    """Return the code of those methods."""
    names = constructor_names(cls)
    functions = (function for name in names for function in functions_in(special_method(cls, name)))
    return [getattr(inspect.unwrap(function), "__code__", function.__code__) for function in functions]


def _stored_shape(cls: type) -> Shape:
    shape = Shape.of(cls)
    if shape.fields or not cls.__dictoffset__ or issubclass(cls, Enum):
        return shape
    return shape._replace(attributes=(tuple(sorted(default_names(cls))), tuple(sorted(assigned_names(cls)))))


#: For each class that was saved: its shape as a plain tuple; None if checkpoints need none.
_saved: WeakKeyDictionary[type, tuple[Any, ...] | None] = WeakKeyDictionary()


def note_saved(cls: type) -> None:
    """Have this sandbox's checkpoints include the shape of a class whose objects they contain, if that is needed."""
    if cls not in _saved:
        # A named tuple's objects bring their fields; see `superlearner.pickling.objects.layouts`.
        shape = _stored_shape(cls) if _is_imported(cls) and not issubclass(cls, tuple) else ()
        _saved[cls] = tuple(shape) if any(shape) else None
    if (saved := _saved[cls]) is not None:
        identity.registry().shapes[cls.__module__, cls.__qualname__] = saved


def note_actor_class(cls: type) -> None:
    """Have this sandbox's checkpoints include the shape of its actor's class, with the methods."""
    note_own_package(cls)
    if _is_imported(cls):
        members = inspect.getmembers_static(cls, inspect.isfunction)
        methods = tuple(name for name, _ in members if not name.startswith("__"))
        _saved[cls] = tuple(_stored_shape(cls)._replace(methods=methods))
        note_saved(cls)


def _is_imported(cls: type) -> bool:
    """Return whether a restore finds a class by its name, in code that an upgrade of the application can change."""
    package = str(cls.__module__).partition(".")[0]
    is_fixed = package == "superlearner" or package in sys.stdlib_module_names
    return not is_fixed and lookup(str(cls.__module__), cls.__qualname__) is cls
