"""What a pickle says about a class, and how its objects are given to the successor, by the rules of a reload."""

import enum
from collections import ChainMap, namedtuple
from collections.abc import Mapping
from functools import cached_property
from types import FunctionType
from typing import Any, NamedTuple

from superlearner._util.code_parts import unwrap_method
from superlearner._util.cpython_compat.stdlib import DATACLASS_FIELDS
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import is_code
from superlearner.pickling.classes.fingerprints import SCALARS, cells, functions_in, special_method
from superlearner.pickling.classes.identity import ClassId, Name
from superlearner.pickling.classes.models import is_model, is_pydantic
from superlearner.pickling.conversion.copier import enum_member
from superlearner.pickling.objects.model_upgrade import Upgrade, field_names, reduce_named_tuple
from superlearner.pickling.objects.shapes import Shape, constructor_names
from superlearner.pickling.other_python.stored_code import Code

#: The attributes from which `field_names` reads the fields of a class.
_DECLARING = (
    "_fields", DATACLASS_FIELDS, "__attrs_attrs__", "__pydantic_fields__", "__private_attributes__",
    "__pydantic_fields_set__",
)  # fmt: skip


class StoredFunction(NamedTuple):
    """A function as it was stored."""

    name: Name
    code: Code
    #: cloudpickle's state of it, which has its closure and its globals.
    state: dict[str, Any]


class StoredClass:
    """A class as it was stored. `functions` has the stored form of what its methods were loaded as."""

    def __init__(
        self,
        id: ClassId,
        bases: list[StoredClass | type],
        members: dict[str, Any] | None,
        functions: Mapping[Any, StoredFunction],
    ) -> None:
        #: Up to release 0.2.0, it has only the module and the plain name.
        self.id = id
        self._bases = bases
        self._members = members
        self._functions = functions
        #: Its own attributes, which arrive after the class itself.
        self.attributes: dict[str, Any] | None = None
        self._stand_ins: dict[str, Any] = {}
        self._upgrades: dict[type, Upgrade] = {}

    @property
    def name(self) -> str:
        """Its plain name."""
        return self.id.qualname.rpartition(".")[2]

    @cached_property
    def _namespace(self) -> ChainMap[str, Any]:
        inherited: list[Any] = []
        for base in self._bases:
            if isinstance(base, StoredClass):
                inherited += base._namespace.maps  # noqa: SLF001
            else:
                inherited += map(vars, base.__mro__[:-1])
        return ChainMap({} if self.attributes is None else self.attributes, *inherited)

    def fill(self, attributes: dict[str, Any]) -> None:
        """Note its attributes."""
        self.attributes = attributes
        vars(self).pop("_namespace", None)

    @cached_property
    def _imported_bases(self) -> list[type]:
        return [
            one
            for base in self._bases
            for one in (base._imported_bases if isinstance(base, StoredClass) else base.__mro__[:-1])  # noqa: SLF001
        ]

    @cached_property
    def _outline(self) -> type:
        """A class with its fields, and no code."""
        declared = {name: self._namespace[name] for name in _DECLARING if name in self._namespace}
        return self._discarded((tuple,) if tuple in self._imported_bases else (), declared)

    @cached_property
    def fields(self) -> tuple[str, ...]:
        """The fields of a model or a named tuple."""
        return tuple(field_names(self._outline))

    def _discarded(self, bases: tuple[type, ...], attributes: dict[str, Any]) -> type:
        cls = type(self.name, bases, attributes | {"__module__": self.id.module})
        identity.discarded.add(cls)
        return cls

    # -- If it has no successor

    @cached_property
    def _built_in_base(self) -> tuple[type, ...]:
        found = [base for base in self._imported_bases if base.__module__ in ("builtins", "collections")]
        return () if self._members is not None or tuple in found else tuple(found[:1])

    def placeholder(self) -> type:
        """Return an empty class that can take its objects."""
        return self._discarded(self._built_in_base, {})

    def stub(self) -> type:
        """Return a class whose methods have only the names of the stored ones."""
        names = (
            name for name, value in self._namespace.items() if isinstance(unwrap_method(value), FunctionType)
        )
        return self._discarded((), {name: lambda _: None for name in names if not name.startswith("__")})

    def empty_definition(self) -> str:
        """Return the source of such a class."""
        bases = [
            f"{base.__module__}.{base.__name__}".removeprefix("builtins.") for base in self._built_in_base
        ]
        return f"class {self.name}({bases[0]}): pass" if bases else f"class {self.name}: pass"

    # -- Comparing it with a class of this Python

    def has_parameters_of(self, cls: type) -> bool:
        """Return whether a class from the same factory has the same numbers and strings."""
        stored = self.attributes or {}
        for name, value in stored.items():
            if type(value) in SCALARS and not name.startswith("__") and getattr(cls, name, None) != value:
                return False
            for old, new in zip(functions_in(value), functions_in(special_method(cls, name)), strict=False):
                if old in self._functions and _scalars(self._closure(old)) != _scalars(cells(new)):
                    return False
        return True

    def _closure(self, function: FunctionType) -> Any:
        stored = self._functions[function]
        return zip(stored.code.free, stored.state.get("__closure__") or (), strict=False)

    def has_value(self) -> bool:
        """Return whether two of its objects could stand for each other as keys."""
        return "__eq__" in self._namespace and self._namespace.get("__hash__") is not None

    def shape(self, successor: type) -> Shape:
        """Return its shape. Bytecode cannot be compared, so a method counts as edited if its vocabulary differs."""
        now = Shape.of(successor)
        methods = {
            name: self._vocabulary(value) for name, value in self._namespace.items() if functions_in(value)
        }

        def is_edited(name: str) -> bool:
            new = [Code.of(one.__code__).vocabulary for one in functions_in(special_method(successor, name))]
            return methods.get(name, frozenset()) != frozenset().union(*new)

        hook = None
        if self._namespace.get("__setstate__") in self._functions:
            hook = b"edited" if is_edited("__setstate__") else now.hook
        elif not is_edited("__setstate__"):  # it is imported
            hook = now.hook
        is_other = now.constructor is not None and any(map(is_edited, constructor_names(successor)))
        defaults = tuple(name for name, value in self._namespace.items() if not is_code(value))
        mentioned = frozenset().union(*methods.values())
        attributes = None if self.fields else (defaults, tuple(mentioned))
        constructor = ("edited",) if is_other else now.constructor
        initialised = tuple(name for name in now.initialised or () if name in mentioned)
        return Shape(self.fields, hook, tuple(methods), constructor, attributes, initialised)

    def _vocabulary(self, method: Any) -> frozenset[str]:
        codes = (
            self._functions[one].code if one in self._functions else Code.of(one.__code__)
            for one in functions_in(method)
        )
        return frozenset().union(*(code.vocabulary for code in codes))

    def is_laid_out_like(self, cls: Any) -> bool:
        """Return whether pickle alone gives its objects to a class correctly."""
        if self._members is not None:
            members = getattr(cls, "__members__", {})
            return all(
                name in members and type(value) in SCALARS and members[name].value == value
                for name, value in self._members.items()
            )
        has_same_hooks = all(
            (name in self._namespace) == (special_method(cls, name) is not None)
            for name in ("__slots__", "__setstate__")
        )
        is_same_kind = is_pydantic(self._outline) == is_pydantic(cls)
        return has_same_hooks and is_same_kind and self.fields == tuple(field_names(cls))

    # -- Making the objects of a successor that is laid out differently

    def called(self, cls: Any, arguments: tuple[Any, ...]) -> Any:
        """Return the object that was pickled as a call of the class, as an enum member is."""
        if self._members is None:
            return _stand_in(cls, args=arguments) if arguments and is_empty(cls) else cls(*arguments)
        try:
            member = self._enum(*arguments)
        except ValueError:  # its ``_missing_`` has made it
            return cls(*arguments)
        if not is_empty(cls):
            return enum_member(member, cls)
        return self._stand_ins.setdefault(member.name, _stand_in(cls, name=member.name, value=member.value))

    @cached_property
    def _enum(self) -> Any:
        make: Any = enum.Flag if enum.Flag in self._imported_bases else enum.Enum
        cls = make(self.name, self._members, boundary=enum.KEEP)
        identity.discarded.add(cls)
        return cls

    def created(self, cls: Any, arguments: tuple[Any, ...]) -> Any:
        """Return a new object; a named tuple keeps its fields by name."""
        if not (self.fields and issubclass(self._outline, tuple)):
            return (
                _stand_in(cls, args=arguments)
                if arguments and is_empty(cls)
                else cls.__new__(cls, *arguments)
            )
        old = self._named_tuple(*arguments)
        if is_empty(cls):
            return _stand_in(cls, **old._asdict())
        if (reduced := reduce_named_tuple(old, cls)) is NotImplemented:
            return cls.__new__(cls, *arguments)
        _, (_, _, fields), _ = reduced
        return cls.__new__(cls, **fields)

    @cached_property
    def _named_tuple(self) -> Any:
        cls = namedtuple(self.name, self.fields, rename=True)  # type: ignore[misc] # noqa: PYI024
        identity.discarded.add(cls)
        return cls

    def set_state(self, obj: Any, state: Any) -> bool:
        """Give an object its state; return False if pickle can do that."""
        cls = type(obj)
        if isinstance(obj, tuple):
            return False
        if is_model(self._outline) or is_model(cls):
            if cls not in self._upgrades:
                self._upgrades[cls] = Upgrade(self._outline, cls)
            self._upgrades[cls].set_state(obj, [state])
        elif is_empty(cls) and "__getstate__" in self._namespace and not hasattr(cls, "__setstate__"):
            vars(obj).update(state if type(state) is dict else {"state": state})
        else:
            return False
        return True


def is_empty(cls: Any) -> bool:
    """Return whether a class takes no arguments, like one that only stands in for a lost definition."""
    return cls.__new__ is object.__new__ and cls.__init__ is object.__init__


def _stand_in(cls: type, /, **attributes: Any) -> Any:
    obj: Any = object.__new__(cls)
    vars(obj).update(attributes)
    return obj


def _scalars(closure: Any) -> dict[str, Any]:
    found = {}
    for name, cell in closure:
        try:
            if type(cell.cell_contents) in SCALARS:
                found[name] = cell.cell_contents
        except ValueError:  # it is empty
            continue
    return found
