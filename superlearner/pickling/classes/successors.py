"""Finds what replaces a stored class, function or method in a reload: what its name refers to in the new code."""

import sys
from collections import ChainMap, defaultdict
from collections.abc import Callable, Iterable
from types import FunctionType, MethodType, ModuleType, UnionType
from typing import Any, Union, cast, get_args, get_origin

from superlearner._util.code_parts import unwrap_method
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.fingerprints import (
    CACHED,
    functions_in,
    is_library_code,
    lookup,
    module_of,
    special_method,
)
from superlearner.pickling.classes.identity import Name, identify
from superlearner.pickling.classes.reloads import Reload

Scope = dict[str, Any]


class Successors:
    """Replaces classes as `find_class` says, and keeps functions. Its methods return None if there is no successor."""

    def __init__(self, find_class: Callable[[type], type | None] = lambda cls: cls) -> None:
        self.of_class = find_class

    def of_function(self, function: Any) -> Any:
        """Return the successor of a function; a closure is its own."""
        return function

    def of_method(self, method: MethodType, cls: type) -> Any:
        """Return the class attribute that replaces the function of a method whose owner gets the class `cls`."""
        return None

    def ambiguous(self, functions: Iterable[Any]) -> list[Any]:
        """Return the functions whose name may stand for another one of them."""
        return []

    def scopes(self, function: FunctionType) -> list[Scope]:
        """Return the globals that the new code has for the module of a function, unless the function shares them."""
        return []


class NewCode(Successors):
    """The successors in a reload.

    Code that was imported is looked up in this process. For code that arrived by value, the client has done that; a
    rollback has only the names that the sandbox knew in that version.
    """

    def __init__(self, reload: Reload) -> None:
        super().__init__(self._find_class)
        self._reload = reload
        self._scopes: dict[str, list[Scope]] = defaultdict(list)
        self._modules: dict[str, Scope] = {}
        self._arrived: dict[Name, Any] = {}
        for cls, _, values in reload.updates:
            if not identify(cls).id.number:
                self._arrived.setdefault(name_of(cls), cls)
            for _, value in values.values():
                self._add(value)
        for value in (reload.definitions or reload.earlier).values():
            self._add(value)
        self._arrived = reload.earlier | self._arrived

    def _add(self, value: Any) -> None:
        if type(value) is ModuleType:
            self._modules.setdefault(value.__name__, vars(value))
        for function in filter(has_own_globals, functions_in(value)):
            if "." not in function.__qualname__ and "<" not in function.__qualname__:
                self._arrived.setdefault(name_of(function), value if callable(value) else function)
            scopes = self._scopes[_module_name(function)]
            if not any(scope is function.__globals__ for scope in scopes):
                scopes.append(function.__globals__)

    def named(self, name: Name) -> Any:
        """Return what a name refers to in the code that has arrived, or None."""
        module, qualname = name
        if self._reload.definitions and name in self._reload.definitions:
            return self._reload.definitions[name]
        outer, _, last = qualname.rpartition(".")
        if outer:
            found = getattr(self.named((module, outer)), last, None)
        else:
            found = ChainMap(*self._scopes[module], self._modules.get(module, {})).get(last)
        return self._arrived.get(name) if found is None else found

    def _find_class(self, cls: type) -> type | None:
        found = self._by_name(cls)
        generic = vars(cls).get("__pydantic_generic_metadata__")
        if generic and generic["origin"] and found in (cls, None):  # such as Page[Item]
            return cast("type", self._subscripted(cls, generic["origin"], generic["args"]))
        if found is cls and cls not in self._reload.classes and self._has_old_base(cls):
            return None
        return found

    def _has_old_base(self, cls: type) -> bool:
        """Return whether a class that was created at run time extends one that the reload replaces."""
        is_local = lookup(*name_of(cls)) is not cls
        return is_local and any(self._by_name(base) not in (base, None) for base in cls.__mro__[1:])

    def _subscripted(self, old: Any, origin: Any, arguments: tuple[Any, ...]) -> Any:
        """Return the successor of `old`, which is ``origin[arguments]``."""
        parts = [origin, *arguments]
        new = list(map(self._find_type, parts))
        return old if new == parts else new[0][tuple(new[1:])]

    def _find_type(self, hint: Any) -> Any:
        if (origin := get_origin(hint)) is not None:
            return self._subscripted(hint, Union if origin is UnionType else origin, get_args(hint))
        return (self._find_class(hint) or hint) if isinstance(hint, type) else hint

    def _by_name(self, cls: type) -> type | None:
        name = name_of(cls)
        if not has_arrived(cls):
            return self._before_renaming(name) or _imported_class(cls)
        if identify(cls).id.number:
            return self._from_same_factory(cls)
        found = self.named(name)
        return found if isinstance(found, type) else self._before_renaming(name)

    def _before_renaming(self, name: Name) -> type | None:
        """In a rollback, return the class that has a former name of the class `name`."""
        if self._reload.definitions is not None:
            return None
        found = map(self.named, identity.registry().former_names.get(name, ()))
        return next((cls for cls in found if isinstance(cls, type)), None)

    def _from_same_factory(self, cls: type) -> type | None:
        """Return the successor of a class that no name refers to; several classes of one factory stay distinct."""
        name = name_of(cls)
        found = {new for new in self._reload.classes if name_of(new) == name}
        if not found or cls in found:
            return cls
        is_only = len(found) == 1 and identity.registry().current.get(name) is cls
        return found.pop() if is_only else None

    def of_function(self, function: Any) -> Any:
        if not has_name(function):
            return function
        name = name_of(function)
        if has_arrived(function):
            if self._is_new(_layers(function)[-1]):
                return function
            found = self.named(name)
            if found is None and _in_library_module(function):  # pickle copies the function of a class method
                return function
        elif _is_standard(function) or has_own_globals(_layers(function)[-1]):
            return function
        else:
            found = find_definition(name)
        if not callable(found):
            return None

        found = found.__func__ if type(found) is MethodType and "." in function.__qualname__ else found
        if self._had_name(function):
            return found
        # Decorators give their wrappers the name of the function, so it may be any layer, or one added at run time.
        layers = (layer for layer in _layers(found) if _outline(layer) == _outline(function))
        return next(layers, found if len(_layers(function)) == 1 else function)

    def _had_name(self, function: Any) -> bool:
        """Return whether the old code is known to have had exactly this function under its name."""
        first, *others = function.__qualname__.split(".")
        found = _layers(function)[-1].__globals__.get(first)
        for part in others:
            found = self._reload.old_attributes(found).get(part) if isinstance(found, type) else None
        return unwrap_method(found) is function

    def ambiguous(self, functions: Iterable[Any]) -> list[Any]:
        namesakes = defaultdict(list)
        for function in functions:
            if has_name(function) and len(_layers(function)) == 1 and not self._had_name(function):
                namesakes[name_of(function)].append(function)
        distinct = (group for group in namesakes.values() if len(set(map(content_hash, group))) > 1)
        return [function for group in distinct for function in group]

    def of_method(self, method: MethodType, cls: type) -> Any:
        old = ChainMap(*map(self._reload.old_attributes, class_of(method.__self__).__mro__))
        names = [name for name, value in old.items() if unwrap_method(value) is method.__func__]
        own_name = getattr(method, "__name__", None)
        for name in sorted(names, key=lambda name: name != own_name):
            if (found := special_method(cls, name)) is not None:
                return found
        return None

    def scopes(self, function: FunctionType) -> list[Scope]:
        return [] if self._is_new(function) else self._scopes[_module_name(function)]

    def _is_new(self, function: FunctionType) -> bool:
        return any(scope is function.__globals__ for scope in self._scopes[_module_name(function)])


def _imported_class(cls: type) -> type | None:
    """Return the successor of a class that this process has defined or imported."""
    in_sandbox = identity.registry().sandbox
    if _is_standard(cls) or "<" in cls.__qualname__ or (in_sandbox and module_of(cls) == "__main__"):
        return cls
    found = lookup(*name_of(cls))
    if not isinstance(found, type):
        return cls if in_sandbox or is_library_code(cls) else None
    # A library may generate classes under the name of another, such as their base.
    is_generated = is_library_code(cls) and (name_of(found) != name_of(cls) or found in cls.__mro__)
    return cls if is_generated else found


def _is_standard(definition: Any) -> bool:
    return module_of(definition).partition(".")[0] in sys.stdlib_module_names and _in_library_module(
        definition
    )


def _in_library_module(definition: Any) -> bool:
    return is_library_code(sys.modules.get(definition.__module__, definition))


def class_of(obj: Any) -> type:
    """Return the class of an object, or a class itself."""
    return obj if issubclass(type(obj), type) else type(obj)


def name_of(definition: Any) -> Name:
    """Return the name under which pickle would save a class or function."""
    if isinstance(definition, type) and has_arrived(definition):
        return identify(definition).id.name
    return module_of(definition), definition.__qualname__


def has_name(function: Any) -> bool:
    """Return whether a function was defined at the top of a module or class, or wraps one that was."""
    inner = _layers(function)[-1]
    if type(inner) is not FunctionType:
        return False
    return "<" not in inner.__code__.co_qualname and function.__qualname__ == inner.__code__.co_qualname


def has_arrived(definition: Any) -> bool:
    """Return whether a sandbox has received a class, or a function that `has_name`, by value."""
    if not identity.registry().sandbox:
        return False
    if isinstance(definition, type):
        return definition in identity.records or definition in identity.foreign
    return has_own_globals(_layers(definition)[-1])


def has_own_globals(function: FunctionType) -> bool:
    """Return whether the globals of a function are not those of a module, as after it was pickled by value."""
    module = sys.modules.get(function.__globals__.get("__name__", ""))
    return getattr(module, "__dict__", None) is not function.__globals__


def find_definition(name: Name) -> Any:
    """Return what a name refers to in this process, as pickle would, but without importing a module; or None."""
    module, qualname = name
    found = sys.modules.get(module)
    for part in qualname.split("."):
        found = getattr(found, part, None)
    return found


def _module_name(function: FunctionType) -> str:
    return str(function.__globals__.get("__name__")).replace("__mp_main__", "__main__")


def _layers(function: Any) -> list[Any]:
    """Return a function and those that it wraps, from the outside in."""
    layers = [function]
    while type(function) in (FunctionType, CACHED):
        function = vars(function).get("__wrapped__", function)
        if function in layers:
            break
        layers.append(function)
    return layers


def _outline(function: Any) -> list[str | None]:
    return [
        layer.__code__.co_qualname if type(layer) is FunctionType else None for layer in _layers(function)
    ]
