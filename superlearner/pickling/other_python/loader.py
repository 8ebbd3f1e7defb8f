"""Loads one pickle of another Python. The calls that would build its classes and functions look them up instead.

What has no successor gets a placeholder. Most of those are parts of stored definitions, and are discarded with them.
"""

# ruff: noqa: SLF001 - pickles refer to these private functions by name

import marshal
import pickle
import re
from collections.abc import Callable
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple, get_origin

from superlearner._util.code_parts import unwrap_method
from superlearner.pickling.classes import identity, variables
from superlearner.pickling.classes.class_state import Update, find_variables
from superlearner.pickling.classes.cloudpickle_compat import internals
from superlearner.pickling.classes.fingerprints import functions_in
from superlearner.pickling.classes.identity import ClassId, Name
from superlearner.pickling.objects import own_functions
from superlearner.pickling.objects.durable_dict import loading_records
from superlearner.pickling.objects.model_upgrade import Mismatch
from superlearner.pickling.other_python.closures import Match, Parents
from superlearner.pickling.other_python.definitions import layers_of
from superlearner.pickling.other_python.origin import WITH_CODE
from superlearner.pickling.other_python.stored_classes import StoredClass, StoredFunction
from superlearner.pickling.other_python.stored_code import Code, from_arguments, from_marshal
from superlearner.pickling.other_python.unpickler import Hooks, Unpickler
from superlearner.pickling.other_python.variables import StoredVariables
from superlearner.pickling.savepoints import loaders, released_variables
from superlearner.pickling.savepoints.variables import Contents, Place, Values, bind, put_back

#: A pickle without any of these names is left to the unpickler in C, which is ten times as fast.
_NEEDS_HOOKS = re.compile(rb"cloudpickle|marshal|by_value|savepoint|own_functions|asyncio")

#: Up to release 0.10.0, a method of a proxy that a state keeps is this closure.
_METHOD_OF_PROXY = "._method.<locals>.method"


class Loader(Hooks):
    """Loads a pickle, and those nested in it. `find` searches a name, and `renew` pickles a stored message again."""

    def __init__(
        self, find: Callable[[Name], list[Any]], parents: Parents, renew: Callable[[bytes], bytes]
    ) -> None:
        super().__init__()
        self._find = find
        self._parents = parents
        self._renew = renew
        #: The stored form of each successor, and of each placeholder.
        self.classes: dict[type, StoredClass] = {}
        self.missing_classes: dict[type, StoredClass] = {}
        self.functions: dict[Any, StoredFunction] = {}
        self.missing_functions: set[FunctionType] = set()
        self.matches: dict[FunctionType, Match] = {}
        #: Those classes whose objects pickle alone would not load correctly.
        self.converted: dict[type, StoredClass] = {}
        self.variables = StoredVariables(self.classes, self.functions)
        #: A stored class with the same successor, such as a copy that another client has sent.
        self._other_versions: dict[type, StoredClass] = {}
        self._unpickler: Unpickler | None = None
        replacements: dict[Any, Callable[..., Any]] = {
            marshal.loads: from_marshal,
            CodeType: from_arguments,
            MethodType: self._method,
            internals._make_function: self._function,
            internals._function_setstate: self._fill_function,
            internals._make_skeleton_class: self._early_class,
            internals._make_skeleton_enum: self._early_enum,
            internals._class_setstate: self._fill_class,
            internals.dynamic_subimport: self._module,
            variables._load_class: self._class,
            variables._fill_class: self._fill_class,
            variables._load_constant: self._constant,
            variables.apply_updates: self._note_variables,
            own_functions._function: self._own_function,
            own_functions._fill: self._fill_own_function,
            loaders._load: self._savepoint,
            loaders._load_with_variables: self._savepoint,
            released_variables._put_back: self._put_back,
        }
        self._replacements = {id(original): new for original, new in replacements.items()}

    def loads(self, data: bytes, buffers: Any = ()) -> Any:
        """Load a pickle."""
        with loading_records(self._loader_for):
            return self._loader_for(data)(data, buffers=buffers)

    def _loader_for(self, data: bytes) -> Callable[..., Any]:
        if self.converted or self.open_definitions or _NEEDS_HOOKS.search(data):
            return self._with_hooks
        return pickle.loads

    def _with_hooks(self, data: bytes, buffers: Any = ()) -> Any:
        return Unpickler(data, self, buffers).load()

    # -- Hooks

    def call(self, unpickler: Unpickler, function: Any, arguments: tuple[Any, ...]) -> Any:
        """Replace a call that builds code, or an object of a converted class."""
        self._unpickler = unpickler
        if id(function) in self._replacements:
            return self._replacements[id(function)](*arguments)
        if _loads_message(function):
            _python, _folders, data, *buffers = arguments
            return self._with_hooks(data, buffers)
        if isinstance(function, type) and function in self.converted:
            return self.attempt(lambda: self.converted[function].called(function, arguments))
        return self.attempt(lambda: function(*arguments), arguments[0] if _may_set_state(arguments) else None)

    def create(self, cls: Any, arguments: tuple[Any, ...]) -> Any:
        """Return a new object."""
        stored = self.converted.get(cls)
        return super().create(cls, arguments) if stored is None else stored.created(cls, arguments)

    def set_state(self, obj: Any, state: Any) -> bool:
        """Give an object of a converted class its state."""
        return type(obj) in self.converted and self.converted[type(obj)].set_state(obj, state)

    def renewed(self, data: bytes) -> bytes:
        """Pickle a stored message again, such as the arguments of a stored call."""
        return self._renew(data) if WITH_CODE.match(data) else data

    # -- Functions

    def _function(self, code: Code, scope: dict[str, Any], name: str, _defaults: Any, closure: Any) -> Any:
        self.open_definitions += 1
        self._parents.add(code)
        stored = StoredFunction((_module_name(scope.get("__name__")), code.qualname), code, {})
        found = self._find(stored.name)
        function: Any = None
        if "<" not in code.qualname:
            function = _named_function(code, found)
        elif match := self._parents.match(code, [one for one in found if type(one) is FunctionType]):
            _, blank, _ = match
            function = FunctionType(blank.__code__, blank.__globals__, name, None, closure)
            self.matches[function] = match
        if function is None:
            function = _lost_function(code.qualname)
            self.missing_functions.add(function)
        self.functions[function] = stored
        return function

    def _fill_function(self, function: Any, state: tuple[dict[str, Any], dict[str, Any]]) -> None:
        self.open_definitions -= 1
        attributes, slots = state
        self.functions[function].state.update(slots)
        module, qualname = self.functions[function].name
        if module.startswith("superlearner.") and qualname.endswith(_METHOD_OF_PROXY):
            self._replace_proxy_method(function, slots)
        elif function in self.matches:  # as in a reload, it keeps its data and sees the new globals
            internals._function_setstate(
                function, (attributes, slots | {"__globals__": {}, "__annotations__": {}})
            )

    def _replace_proxy_method(self, function: FunctionType, slots: dict[str, Any]) -> None:
        closure = dict(zip(self.functions[function].code.free, slots["__closure__"], strict=True))
        arguments = [closure[name].cell_contents for name in ("name", "label") if name in closure]
        assert self._unpickler is not None
        self._unpickler.replace(function, closure["self"].cell_contents._method(*arguments))

    def _own_function(self, template: FunctionType, _scope: Any, cells: Any) -> FunctionType:
        if template not in self.matches:
            return template
        function = own_functions._function(template, None, cells)
        self.matches[function] = self.matches[template]
        self.functions[function] = self.functions[template]
        return function

    def _fill_own_function(self, function: FunctionType, state: tuple[Any, Any, Any]) -> None:
        if function in self.matches:
            attributes, contents, _globals = state
            own_functions._fill(function, (attributes | {"__annotations__": {}}, contents, {}))

    def _method(self, function: Any, owner: Any) -> Any:
        """Bind the method of the same name, which may be another wrapper of a decorator."""
        cls = owner if isinstance(owner, type) else type(owner)
        for base in filter(self.classes.__contains__, cls.__mro__):
            for name, value in (self.classes[base].attributes or {}).items():
                if unwrap_method(value) is function and (new := functions_in(vars(base).get(name))):
                    return MethodType(new[0], owner)
        return MethodType(function, owner)

    def _module(self, name: str, _variables: Any) -> Any:
        def refuse() -> None:
            raise pickle.UnpicklingError(f"it refers to the module {name} itself")

        return self.attempt(refuse)

    # -- Classes

    def _early_class(
        self, metaclass: type, name: str, bases: Any, attributes: dict[str, Any], *_: Any
    ) -> type:
        return self._class((attributes.get("__module__"), name, ""), None, metaclass, name, bases)

    def _early_enum(self, bases: Any, name: str, qualname: str, members: Any, module: str, *_: Any) -> type:
        return self._class(
            (module, qualname, ""), internals._make_skeleton_enum, bases, name, qualname, members
        )

    def _class(self, id: tuple[Any, ...], make: Any, *arguments: Any) -> type:
        self.open_definitions += 1
        is_enum = make is internals._make_skeleton_enum
        known = self.classes | self.missing_classes
        bases = [known.get(base, base) for base in _classes_of(arguments[0 if is_enum else 2])]
        module, *rest = id
        stored = StoredClass(
            ClassId(_module_name(module), *rest), bases, arguments[3] if is_enum else None, self.functions
        )
        match self._candidates(stored):
            case [cls] if not stored.id.number or all(
                one.id.name != stored.id.name for one in known.values()
            ):
                self._adopt(cls, stored)
            case _:
                cls = stored.placeholder()
                self.missing_classes[cls] = self.converted[cls] = stored
        return cls

    def _candidates(self, stored: StoredClass) -> list[type]:
        return [one for one in self._find(stored.id.name) if isinstance(one, type)]

    def _adopt(self, cls: type, stored: StoredClass) -> None:
        if (other := self.classes.get(cls)) is not None and other.attributes is not None:
            self._other_versions[cls] = other
        self.classes[cls] = stored
        own = identity.registry()
        if own.sandbox and cls in identity.records:
            own.current.setdefault(identity.records[cls].id.name, cls)

    def _fill_class(self, cls: type, state: tuple[dict[str, Any], Any]) -> type:
        """Leave the successor as it is, and note what the stored class had."""
        self.open_definitions -= 1
        stored = self.classes.get(cls) or self.missing_classes[cls]
        stored.fill(state[0])
        if cls in self.missing_classes:
            if (found := self._from_same_factory(stored)) is None:
                return cls
            assert self._unpickler is not None
            self._unpickler.replace(cls, found)
            cls = found
            self._adopt(cls, stored)
        if self._other_versions.get(cls, stored).fields != stored.fields:
            raise Mismatch(
                f"it has several versions of {stored.name}; reload it under the Python that stored it"
            )
        if not stored.is_laid_out_like(cls):
            self.converted[cls] = stored
        return cls

    def _from_same_factory(self, stored: StoredClass) -> type | None:
        """Pick among the classes of one factory, which only their contents tell apart."""
        fitting = list(filter(stored.has_parameters_of, self._candidates(stored)))
        if len(fitting) > 1 and len({identity.identify(cls).id.definition for cls in fitting}) == 1:
            # They are alike, as after a cell has run twice. Stored classes stay distinct.
            return next(
                (cls for cls in reversed(fitting) if self.classes.get(cls, stored).id == stored.id), None
            )
        return fitting[0] if len(fitting) == 1 else None

    # -- Class attributes and globals

    def _constant(self, id: tuple[Any, ...], path: str, _origin: bytes, kind: type) -> Any:
        """Return the successor's own object for a constant such as ``MISSING = object()``."""
        for cls, stored in self.classes.items():
            if stored.id == id and cls in identity.records:
                variable = find_variables(cls).get(path)
                if variable is not None and type(variable.value) is kind:
                    return variable.value
        return object.__new__(kind)

    def _note_variables(self, value: Any, updates: list[Update]) -> Any:
        self.variables.at_checkpoint |= {cls: values for cls, _, values in updates}
        return value

    def _savepoint(
        self,
        pickled: Any,
        kept: list[Any],
        has_data: bool = False,
        scalars: Values | None = None,
        places: list[Place] | None = None,
    ) -> Any:
        def assign(data: Values, contents: Contents) -> None:
            if places is not None:
                put_back(
                    [self.variables.earlier(*place) for place in places], (scalars or {}) | data, contents
                )

        return loaders.load_with(Unpickler(bytes(pickled), self), kept, assign, has_data=has_data)

    def _put_back(self, value: Any, earlier: list[released_variables.EarlierValue]) -> Any:
        for one in earlier:
            bind(self.variables.earlier(one.cls, one.path), one.restored())
        return value


def _loads_message(function: Any) -> bool:
    """Return whether this is the function of a higher layer that checks a message's Python, and then loads it."""
    return type(function) is FunctionType and (function.__name__, function.__module__.rpartition(".")[2]) == (
        "_rebuild",
        "by_value",
    )


def _classes_of(bases: tuple[Any, ...]) -> list[type]:
    """Return the classes that the bases in a class statement stand for, such as `list` for ``list[int]``."""
    found = (tuple if base is NamedTuple else get_origin(base) or base for base in bases)
    return [base for base in found if isinstance(base, type)]


def _may_set_state(arguments: tuple[Any, ...]) -> bool:
    """Return whether a call may be the one that gives its first argument a state."""
    return len(arguments) == 2


def _module_name(name: Any) -> str:
    return str(name).replace("__mp_main__", "__main__")


def _named_function(code: Code, found: list[Any]) -> Any:
    """Return the layer of a decorated function that was stored; after an alias, whatever the name refers to."""
    if len(found) != 1:
        return None
    layers = [one for one in layers_of(found[0]) if "<" not in one.__code__.co_qualname]
    namesakes = [one for one in layers if one.__code__.co_qualname == code.qualname]
    return next(iter(namesakes or layers), None)


def _lost_function(name: str) -> Any:
    def lost(*_args: Any, **_kwargs: Any) -> None:
        raise LookupError(f"{name} was stored by another version of Python, and has no successor")

    return lost
