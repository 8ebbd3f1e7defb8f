"""Hashes of definitions and values that do not depend on the process, the file or the line numbers."""

import abc
import builtins
import dataclasses
import dis
import enum
import functools
import hashlib
import inspect
import pickle
import sys
from annotationlib import ForwardRef
from collections.abc import Callable, Iterator
from contextlib import suppress
from types import CodeType, FunctionType, MemberDescriptorType, ModuleType, SimpleNamespace
from typing import Any, NewType, ParamSpec, TypeAliasType, TypeVarTuple

import cloudpickle

from superlearner._util.code_parts import closure_cells
from superlearner._util.cpython_compat.stdlib import ABC_STATE, DATACLASS_OPTIONS
from superlearner._util.interrupts import raise_if_interrupt
from superlearner._util.user_code import is_user_file
from superlearner.pickling.classes.bytecode import outline
from superlearner.pickling.classes.global_generators import reduce_global_generator
from superlearner.pickling.classes.lazy_annotations import evaluated
from superlearner.pickling.classes.models import schema_references
from superlearner.pickling.classes.read_only import has_read_only_mark

#: Class attributes that Python maintains, or that `definition` covers in another way.
_MAINTAINED = frozenset({
    "__module__", "__dict__", "__weakref__", "__slots__", "__slotnames__", ABC_STATE, "__firstlineno__",
    "__static_attributes__", "__annotations__", "__annotate_func__", "__annotations_cache__",
})  # fmt: skip
_CACHED_CODES = 4096
HASH_BYTES = 12
#: Distinguish a tuple from a set where a hash represents both as lists.
_TUPLE, _SET = range(2)
CACHED = type(functools.cache(len))
SCALARS = frozenset({bool, bytes, complex, float, int, str, type(None)})
#: None in Python 3.14.
SENTINEL: Any = getattr(builtins, "sentinel", None)
#: Besides classes and functions, what pickle stores by name; see `superlearner.pickling.classes.named_objects`.
NAMED_OBJECTS: tuple[type, ...] = tuple(filter(None, [NewType, TypeAliasType, SENTINEL]))
_HASHED_BY_VALUE = frozenset({*NAMED_OBJECTS, ParamSpec, TypeVarTuple})


def module_of(obj: Any) -> str:
    """Return the name of a definition's module; `multiprocessing` has a second name for the script."""
    return "__main__" if obj.__module__ == "__mp_main__" else str(obj.__module__)


def lookup(module: str, qualname: str) -> Any:
    """Return what a name refers to in this process, without importing anything; None if it is not defined."""
    found = sys.modules.get(module)
    for name in qualname.split("."):
        found = getattr(found, "__dict__", {}).get(name)
    return found


def is_library_code(obj: Any) -> bool:
    """Return whether a module, class or function belongs to Python, to a package in ``site-packages`` or to this one.

    This extends `is_user_file` to objects. A closure never counts, because it cannot be found by its name.

    It says who wrote the code; `is_by_name` says whether the receiver of a pickle imports it. An editable package, or
    one on ``PYTHONPATH``, is pickled by name but is not library code.
    """
    if isinstance(obj, FunctionType) and lookup(obj.__module__, obj.__qualname__) is not obj:
        return False  # a closure, such as a decorator's wrapper
    name = obj.__name__ if isinstance(obj, ModuleType) else module_of(obj)
    if name == "__main__" or (module := sys.modules.get(name)) is None:
        return False
    if (file := getattr(module, "__file__", None)) is None:
        return name.partition(".")[0] in sys.stdlib_module_names
    return name.startswith("superlearner.") or not is_user_file(file)


def special_method(cls: type, name: str) -> Any:
    """Return a method of a class without running its descriptor, which in a MagicMock creates another mock."""
    for base in cls.__mro__:
        if name in vars(base):
            return vars(base)[name]
    return None


def attributes(cls: type) -> dict[str, Any]:
    """Return the attributes that a class's own body, a decorator or later code has set."""
    found = {name: value for name, value in vars(cls).copy().items() if name not in _MAINTAINED}
    if issubclass(cls, enum.Enum):
        for name in [*_members(cls), *filter(_is_sunder, found)]:
            found.pop(name, None)
    return {name: found[name] for name in sorted(found) if type(found[name]) is not MemberDescriptorType}


def _is_sunder(name: str) -> bool:
    """Return whether `enum` maintains an attribute: those have single underscores around their names."""
    return name[0] == name[-1] == "_" and name[1:2] != "_" and name != "_missing_"


def _members(cls: type) -> dict[str, Any]:
    """Return the values of an enum by name; in a copy made by cloudpickle, an alias is an ordinary attribute."""
    if not issubclass(cls, enum.Enum):
        return {}
    members = {name: getattr(cls, name, None) for name in (*cls.__members__, *vars(cls))}
    return {name: member.value for name, member in sorted(members.items()) if isinstance(member, cls)}


def functions_in(value: Any) -> tuple[FunctionType, ...]:
    """Return a function, or the functions in a property or another standard decorator."""
    kind = type(value)
    if kind is FunctionType:
        return (value,)
    if kind in (classmethod, staticmethod, CACHED):
        return functions_in(value.__wrapped__)
    if kind is property:
        return (*functions_in(value.fget), *functions_in(value.fset), *functions_in(value.fdel))
    return functions_in(value.func) if kind in (functools.cached_property, functools.partialmethod) else ()


def is_single_dispatch(function: Any) -> bool:
    return "dispatch" in vars(function) and "registry" in vars(function)


def cells(function: FunctionType) -> Iterator[tuple[str, Any]]:
    """Yield the name and the cell of each closure variable that has a value."""
    for name, cell in closure_cells(function):
        with suppress(ValueError):
            _ = cell.cell_contents
            yield name, cell


def is_salted(code: CodeType) -> bool:
    """Return whether this is a ``__hash__`` made by attrs, which contains a number that differs between processes."""
    return code.co_name == "__hash__" and code.co_filename.startswith("<attrs generated")


@functools.lru_cache(maxsize=_CACHED_CODES)
def code_hash(code: CodeType, *, legacy: bool = False) -> bytes:
    """Return a hash that is the same whether the code was compiled in a script, a module or a notebook."""
    if is_salted(code):
        return repr(code.co_names).encode()
    return fingerprint(outline(code, legacy=legacy), _name, portable=True, legacy=legacy)


def definition(cls: type, bases: list[str], *, with_data: bool, legacy: bool = False) -> str:
    """Return a hash of a class's code, closure values, defaults and enum members; `bases` identify its bases.

    `with_data` adds the values that a program may change later: class attributes, and mutable closure values.
    `legacy` gives the hash of release 0.3.0, which depends on line breaks.
    """
    #: The order in which classes and functions were first met, which stands for them afterwards.
    seen: dict[int, int] = {id(cls): 0}

    def refer(obj: Any) -> Any:
        if id(obj) in seen:
            return seen[id(obj)]
        if is_library_code(obj):
            return _name(obj)
        seen[id(obj)] = len(seen)
        if isinstance(obj, type):
            return _name(obj), list(obj.__bases__), _class_body(obj)
        if is_single_dispatch(obj):
            return vars(obj)["__wrapped__"]
        return _function_parts(obj, with_data=with_data)

    data = []
    if with_data:
        data = [(name, value) for name, value in attributes(cls).items() if not name.startswith("__")]
    return fingerprint((bases, _class_body(cls), data), refer, portable=True, legacy=legacy).hex()


def _class_body(cls: type) -> tuple[Any, ...]:
    methods = []
    for name, value in attributes(cls).items():
        functions = [function for function in functions_in(value) if not is_library_code(function)]
        if functions:
            methods.append((name, type(value), functions))
    slots = list(vars(cls).get("__slots__", ()))
    version = vars(cls).get("version") if hasattr(cls, "code_change") else None  # of a GenServer
    return type(cls), methods, _members(cls), slots, _fields(cls), version


def _function_parts(function: FunctionType, *, with_data: bool) -> tuple[Any, ...]:
    closure = [(name, cell.cell_contents) for name, cell in cells(function)]
    if not with_data:
        assigned = _assigned_cells(function.__code__)
        closure = [(name, value) for name, value in closure if name not in assigned and _is_constant(value)]
    parts = function.__code__, function.__defaults__, function.__kwdefaults__, closure
    return (*parts, "read_only") if has_read_only_mark(function) else parts


@functools.lru_cache(maxsize=_CACHED_CODES)
def _assigned_cells(code: CodeType) -> frozenset[str]:
    return frozenset(step.argval for step in dis.get_instructions(code) if step.opname == "STORE_DEREF")


def _fields(cls: type) -> list[str]:
    """Return the annotated names if a metaclass may have made fields of them, without generating code."""
    if type(cls) in (type, abc.ABCMeta, enum.EnumType):
        return []
    try:
        return list(inspect.get_annotations(cls))
    except Exception as error:  # they are evaluated only now
        raise_if_interrupt(error)
        return []


def _is_constant(value: Any) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_constant, value))
    if getattr(getattr(type(value), DATACLASS_OPTIONS, None), "frozen", False):
        return all(_is_constant(getattr(value, field.name, None)) for field in dataclasses.fields(value))
    return type(value) in SCALARS or isinstance(value, type | enum.Enum) or bool(functions_in(value))


def _name(obj: Any) -> str:
    return f"{module_of(obj).partition('.')[0]}.{obj.__name__}"


def fingerprint(
    value: Any,
    refer: Callable[[Any], Any],
    *,
    portable: bool = False,
    legacy: bool = False,
    sets: list[Any] | None = None,
) -> bytes:
    """Return a hash of a value; ``refer(obj)`` returns what stands for a class or function in it.

    A `portable` hash is slower, but equal values have the same one in every process. Of a set, it covers only the
    size and the constants, and stored class ids depend on that. The sets with more than scalars are added to `sets`.
    """
    digest = hashlib.sha256()
    if type(value) in SCALARS and type(value) is not int:
        digest.update(repr(value).encode())
    else:
        hasher_class = _PortableHasher if portable else Hasher
        hasher = hasher_class(SimpleNamespace(write=digest.update), protocol=5)
        hasher.refer = refer
        hasher.legacy = legacy
        hasher.sets = [] if sets is None else sets
        try:
            hasher.dump(value)
        except Exception as error:  # it cannot be sent either, or only by name
            raise_if_interrupt(error)
            hasher.sets.clear()
            return type(value).__name__.encode()
    return digest.digest()[:HASH_BYTES]


def legacy_hash(content_hash: bytes) -> bytes:
    """Return what releases up to 0.5.0 have for a content hash: they ignored most objects in sets."""
    return content_hash[:HASH_BYTES]


class Hasher(pickle.Pickler):
    """Writes a pickle that is only hashed, never loaded."""

    dispatch_table = cloudpickle.Pickler.dispatch_table
    refer: Callable[[Any], Any]
    legacy: bool
    sets: list[Any]

    def reducer_override(self, obj: Any) -> Any:
        kind = type(obj)  # the pickle is never loaded, so any built-in function can stand for a constructor
        if kind is FunctionType or issubclass(kind, type):
            return id, (self.refer(obj),)
        if issubclass(kind, ModuleType) or kind.__name__ == "TypeVar":
            return id, (obj.__name__,)
        if kind is CodeType:
            return id, (code_hash(obj, legacy=self.legacy),)
        if kind is ForwardRef:
            return id, (obj.__forward_arg__,)
        if kind in _HASHED_BY_VALUE and not (
            lookup(obj.__module__, obj.__name__) is obj and is_library_code(obj)
        ):
            # As its state, since an alias may contain itself.
            value = (
                evaluated(obj.evaluate_value)
                if kind is TypeAliasType
                else getattr(obj, "__supertype__", None)
            )
            return id, (obj.__name__,), value
        return (id, functions_in(obj)) if functions_in(obj) else reduce_global_generator(obj)


def _pickles_like_a_set(cls: type) -> bool:
    return issubclass(cls, set | frozenset) and cls.__reduce__ in (set.__reduce__, frozenset.__reduce__)


class _PortableHasher(Hasher):
    def __init__(self, file: Any, protocol: int) -> None:
        super().__init__(file, protocol)
        #: What stands for each generated name that differs between processes.
        self._aliases: dict[str, str] = {}

    def reducer_override(self, obj: Any) -> Any:
        for reference in schema_references(obj):
            self._aliases.setdefault(reference, f"<schema {len(self._aliases)}>")
        # The order of integers is the same in every process, and stored hashes depend on it.
        if _pickles_like_a_set(type(obj)) and not all(type(item) is int for item in obj):
            return type(obj), (set(obj),), obj.__getstate__()
        return super().reducer_override(obj)

    def persistent_id(self, obj: Any) -> Any:
        """Hide the order of sets, and which equal strings and tuples are the same object."""
        kind = type(obj)
        if kind is str:
            return int.from_bytes(b"s" + self._aliases.get(obj, obj).encode(errors="surrogatepass"))
        if kind is tuple:
            return [_TUPLE, *obj]
        if kind in (set, frozenset):
            if not SCALARS.issuperset(map(type, obj)):
                self.sets.append(obj)
            # Other items may be the nodes of a graph, which would be hashed once for each path through it.
            items = filter(_is_constant, obj)
            return [_SET, len(obj), *sorted(fingerprint(item, _name, portable=True) for item in items)]
        return None
