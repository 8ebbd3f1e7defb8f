"""Finds what a program defines differently from a sandbox that runs the code of one of its earlier runs."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator
from types import FunctionType, ModuleType
from typing import Any

from superlearner.pickling.classes import identity, models
from superlearner.pickling.classes.class_state import (
    Update,
    Values,
    Variable,
    content_hash,
    find_variables,
    is_code,
)
from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import (
    SCALARS,
    cells,
    fingerprint,
    functions_in,
    is_library_code,
    module_of,
)
from superlearner.pickling.classes.identity import ClassId, identify
from superlearner.pickling.classes.lazy_imports import import_for
from superlearner.pickling.classes.versions import COMPUTED, INITIAL, RELOADED, same_origin

#: By the path of a variable: the content hashes that its value may have in the program that sent it. There are
#: none if it cannot be compared.
VariableHashes = dict[str, list[bytes]]
StoredCode = dict[ClassId, VariableHashes]
#: In place of a path: the defaults and validators of a model class.
_DECLARATIONS = ""
#: In place of a path: the methods that initialise an object of the class.
_CONSTRUCTOR = "()"


def stored_code(pickled: Iterable[Update] = ()) -> StoredCode:
    """Describe the classes of this sandbox, without those that a reload has replaced.

    `pickled` are the classes in the pickles that it keeps. If one differs from the version that is described, its name
    is listed again without a definition. No program has that, so a reload follows and converts the pickle.
    """
    own = identity.registry()
    described = {
        id: _received_variables(cls)
        for id, cls in list(own.classes.items())
        if id.number or own.current.get(id.name, cls) is cls
    }
    for cls, _, values in pickled:
        id = identify(cls).id
        if not id.number and (id not in described or _has_other_values(values, described[id])):
            described[ClassId(*id.name, definition="")] = {}
    return described


def _has_other_values(values: Values, hashes: VariableHashes) -> bool:
    """Return whether a pickled class has got a variable from another program than the class with these hashes."""
    for path, ((origin, source, *_), value) in values.items():
        if source in (INITIAL, RELOADED) and hashes.get(path):
            own = origin, content_hash(value)
            if not any(same_origin(one, other) for one in own for other in hashes[path]):
                return True
    return False


def edited_names(stored: StoredCode) -> list[str]:
    """Return the classes, attributes, globals and helper functions that differ in this program, if it defines them."""
    comparison = CodeComparison()
    comparison.compare_running(stored)
    return sorted(comparison.edited)


class CodeComparison:
    """Compares this program's code with a stored application, and then with the sandbox that runs it.

    Both are needed. Loading an application yields this program's own class if the definition is the same, so only the
    sandbox knows the constants that the class uses there, and the classes that have arrived in calls.
    """

    def __init__(self) -> None:
        #: The names of what differs.
        self.edited: set[str] = set()
        #: This program's classes, by the id of the same definition in the sandbox.
        self._classes: dict[ClassId, type] = {}
        self._entered: set[FunctionType] = set()
        self._edited_constructors: set[type] = set()

    @staticmethod
    def has_same_body(old: Any, new: Any) -> bool:
        """Return whether two functions have the same code and defaults, whatever the globals that they use."""
        return content_hash(old) == content_hash(new)

    def compare(self, old: Any, new: Any, name: str | None = None) -> None:
        """Compare a class, a function or a value that it uses with its counterpart in this program."""
        name = name or getattr(new, "__name__", type(new).__name__)
        if (
            isinstance(old, type)
            and isinstance(new, type)
            and not (is_library_code(old) or is_library_code(new))
        ):
            stored = identify(old).id
            if stored._replace(number=0) == identify(new).id._replace(number=0):
                self._classes[stored] = new
            else:
                self.edited.add(name)
        elif old is not new:
            if content_hash(old) != content_hash(new) and not _holds_proxy(new):
                self.edited.add(name)
            for before, after in zip(functions_in(old), functions_in(new), strict=False):
                self._compare_variables(before, after)

    def _compare_variables(self, old: FunctionType, new: FunctionType) -> None:
        if new not in self._entered:
            self._entered.add(new)
            before = _used_by(old)
            for name, value in _used_by(new).items():
                if name in before:
                    self.compare(before[name], value, name)

    def compare_running(self, stored: StoredCode) -> None:
        """Compare the classes that a sandbox has described, as far as this program defines them."""
        for name in {id.name for id in stored if not id.number}:
            if (cls := identity.defined(*name)) is None:
                continue
            if identify(cls).id in stored and ClassId(*name, definition="") not in stored:
                self._classes.setdefault(identify(cls).id, cls)
            else:
                self.edited.add(cls.__qualname__)
                own = [content_hash(_constructors(cls))]
                versions = [stored[id] for id in stored if id.name == name and id.definition]
                if all(version.get(_CONSTRUCTOR, own) != own for version in versions):
                    self._edited_constructors.add(cls)
        for id, cls in self._classes.items():
            if id in stored:
                self.edited.update(_edited_variables(cls, stored[id]))

    def compare_pickles(self, old: Iterable[Any], new: Iterable[Any]) -> None:
        """After `compare_running`, compare the globals that two pickled applications reach only through an object.

        A sandbox keeps no versions for those of a function in a dict, a partial or a cache. The arguments yield the
        objects of each pickle: both are loaded, since that may change a value's hash.
        """
        versioned = {path for cls in self._classes.values() for path in find_variables(cls, is_by_name)}
        if before := _pickled_globals(old, versioned):
            for path, hashes in _pickled_globals(new, versioned).items():
                if not hashes <= before.get(path, hashes):
                    self.edited.add(_global_name(path))

    def edits_behind(self, factory: Any) -> set[str]:
        """Return the edited constructors, functions and globals with which a class or a function builds its object."""
        names = set()
        pending = [factory]
        seen = set()
        while pending:
            code = pending.pop()
            if id(code) in seen:
                continue
            seen.add(id(code))
            if isinstance(code, type) and not is_library_code(code):
                pending += [*code.__bases__, *_constructors(code)]
                if code in self._edited_constructors:
                    names.add(f"the constructor of {code.__qualname__}")
            for function in functions_in(code):
                for name, value in _named_by(function):
                    pending.append(value)
                    if name in self.edited and not isinstance(value, type):
                        names.add(name)
        return names


def _pickled_globals(objects: Iterable[Any], ignored: Container[str]) -> dict[str, set[bytes]]:
    """Return the content hashes of the globals that the functions in a pickle use, by path."""
    found = defaultdict(set)
    for function in objects:
        if type(function) is not FunctionType or is_by_name(function):
            continue
        scope = function.__globals__
        for name in scope.keys() & extract_code_globals(function.__code__):
            path = f"{scope.get('__name__')}:{name}"
            value = scope[name]
            if not (path in ignored or isinstance(value, type | ModuleType) or _holds_proxy(value)):
                found[path].add(content_hash(value))
    return found


def _constructors(cls: type) -> list[FunctionType]:
    methods = (vars(cls).get(name) for name in ("__init__", "__post_init__"))
    return [function for method in methods for function in functions_in(method)]


def _named_by(function: FunctionType) -> Iterator[tuple[str, Any]]:
    """Yield what a function of the user's refers to, under each name by which an edit may be reported."""
    if is_library_code(function):
        return
    for name, value in _used_by(function).items():
        yield name, value
        yield f"{function.__module__}.{name}", value
        if isinstance(value, ModuleType) and not is_library_code(value):
            for attribute in vars(value).keys() & function.__code__.co_names:
                yield f"{value.__name__}.{attribute}", vars(value)[attribute]


def _used_by(function: FunctionType) -> dict[str, Any]:
    """Return the globals and closure variables of a function."""
    import_for(function)
    scope = function.__globals__
    used = {name: scope[name] for name in extract_code_globals(function.__code__) if name in scope}
    return used | {name: cell.cell_contents for name, cell in cells(function)}


def _received_variables(cls: type) -> VariableHashes:
    """Hash the variables of a class, except those that the sandbox has changed: they are its state."""
    hashes = {_DECLARATIONS: _declarations(cls), _CONSTRUCTOR: [content_hash(_constructors(cls))]}
    for path, variable in find_variables(cls).items():
        hashes[path] = []
        if variable.key not in variable.versions or _is_generated(variable):
            continue
        if (
            isinstance(variable.value, type)
            and variable.value.__name__ == cls.__name__
            and path.startswith("__")
        ):
            continue  # the generated methods of a dataclass with slots refer to its discarded original
        origin, source, *_ = variable.version
        if origin is None or source == COMPUTED or variable.is_edited():
            continue
        if source == INITIAL:
            hashes[path] = [origin]
        elif type(variable.value) in SCALARS or is_code(variable.value):
            hashes[path] = [content_hash(variable.value)]  # a notebook may have edited it since its origin
        else:
            hashes[path] = [content_hash(variable.value), origin]  # unpickling may change an object's hash
    return hashes


def _declarations(cls: type) -> list[bytes]:
    return [content_hash(models.declarations(vars(cls)))] if models.is_resolved(vars(cls)) else []


def _is_generated(variable: Variable) -> bool:
    return variable.name.startswith("__") or models.is_generated(variable.name, variable.value)


def _edited_variables(cls: type, hashes: VariableHashes) -> Iterator[str]:
    if len({*hashes.get(_DECLARATIONS, ()), *_declarations(cls)}) > 1:
        yield cls.__qualname__
    variables = find_variables(cls)
    for path in hashes.keys() - variables.keys():
        if path.isidentifier() and hashes[path]:  # a removed attribute
            yield _display_name(cls, path)
    for path, variable in variables.items():
        if path not in hashes and _is_sent_attribute(cls, variable):
            yield _display_name(cls, path)
        if not hashes.get(path):
            continue
        own = content_hash(variable.value)
        if not any(same_origin(own, stored) for stored in hashes[path]) and not _holds_proxy(variable.value):
            yield _display_name(cls, path)


def _is_sent_attribute(cls: type, variable: Variable) -> bool:
    """Return whether a variable is an attribute that a copy would have; cloudpickle omits what a base has too."""
    if variable.owner is not cls or _is_generated(variable):
        return False
    return not any(vars(base).get(variable.name, cls) is variable.value for base in cls.__mro__[1:])


def _holds_proxy(value: Any) -> bool:
    """Return whether a value refers to a cluster, whose address differs in every run."""
    definitions: list[Any] = []
    fingerprint(value, definitions.append)
    return any(module_of(obj).startswith("superlearner.cluster.") for obj in definitions)


def _display_name(cls: type, path: str) -> str:
    """Return what the script calls a variable; for a closure variable, the function that has it."""
    name = path.partition("/")[0]
    if name.isidentifier():
        return f"{cls.__qualname__}.{name}"
    return _global_name(name)


def _global_name(path: str) -> str:
    return path.removeprefix("__main__:").replace(":", ".")
