"""Finds, reads, assigns and unbinds the class attributes and globals that a checkpoint saves with classes."""

import copy
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from operator import call
from types import CellType, FunctionType
from typing import Any, NamedTuple

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import Variable, find_variables, is_code
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import SCALARS, functions_in

#: The containers that an undo refills instead of replacing them, since other code may hold them.
CONTAINERS = frozenset({list, dict, set, deque, bytearray, defaultdict, OrderedDict, Counter})
#: The value of a variable that does not exist.
UNBOUND: Any = object()
#: The values of some variables, by their positions in `Found.variables`.
Values = dict[int, Any]
#: Containers or plain objects, each with a shallow copy of its contents.
Contents = list[tuple[Any, Any]]
#: A class that has a variable, and its path there, by which any process finds it.
Place = tuple[type, str]


class Found(NamedTuple):
    """The result of one search."""

    #: Without their values, which would outlive an assignment.
    variables: list[Variable]
    places: list[Place]
    #: The names in each namespace, by the id of its class or dictionary.
    names: dict[int, set[str]]
    #: The variables that name a function, a class or a module, and for each a fast way to read it.
    definitions: Sequence[Variable] = ()
    readers: Sequence[Callable[[], Any]] = ()

    def read_definitions(self) -> list[Any]:
        """Return what those name now."""
        return list(map(call, self.readers))

    def lacks(self, variable: Variable) -> bool:
        """Return whether a variable was created after this search."""
        return variable.name not in self.names.get(id(variable.owner), {variable.name})

    def read(self) -> Values:
        """Return the values of those that exist."""
        values = enumerate(map(value_of, self.variables))
        return {index: value for index, value in values if value is not UNBOUND}

    def with_additions(self, later: Found) -> Found:
        """Return these variables, followed by those that were created between the two searches."""
        added = [index for index, variable in enumerate(later.variables) if self.lacks(variable)]
        return self._replace(
            variables=self.variables + [later.variables[index] for index in added],
            places=self.places + [later.places[index] for index in added],
        )


class Variables:
    """The variables of a class, of its bases and of the classes that they name.

    If it `includes_state`, each savepoint adds those of the classes in its value.
    """

    def __init__(self, cls: type, *, includes_state: bool = False) -> None:
        self.cls = cls
        self.includes_state = includes_state
        self._others: set[type] = set()
        self._found = Found([], [], {})
        #: The namespaces in which a variable may appear, and their sizes when they were searched.
        self._scopes: list[Any] = []
        self._sizes: list[int] | None = None

    def find(self) -> Found:
        """Return the variables; the result is the same object until one appears or disappears."""
        if self._sizes != list(map(len, self._scopes)):
            self._search()
        return self._found

    def use_classes_in(self, references: Iterable[Any]) -> bool:
        """Note the classes among a state's references; return whether that changes the variables."""
        classes = {obj for obj in references if issubclass(type(obj), type) and obj in identity.records}
        if classes == self._others:
            return False
        self._others = classes
        before = set(map(_key, self._found.variables))
        self._search()
        return set(map(_key, self._found.variables)) != before

    def _search(self) -> None:
        variables: dict[tuple[int, str], tuple[Variable, Place]] = {}
        scopes: dict[int, Any] = {}
        names: dict[int, set[str]] = {}
        defaults: list[tuple[Variable, Place]] = []
        definitions: dict[tuple[int, str], Variable] = {}
        copied: set[int] = set()

        def add_scope(owner: Any, scope: Any) -> None:
            # With its names as they are now, so that the next `find` notices what another thread adds meanwhile.
            if id(owner) not in scopes:
                scopes[id(owner)] = scope
                names[id(owner)] = set(scope)

        others = sorted(self._others, key=lambda cls: cls.__qualname__)
        pending = [base for cls in (*others, self.cls) for base in cls.__mro__]
        while pending:
            cls = pending.pop()
            if id(cls) in scopes or cls not in identity.records or is_by_name(cls):
                continue
            add_scope(cls, vars(cls))
            for path, variable in variables_of(cls).items():
                if is_code(variable.value) and not variable.name.startswith("__"):
                    definitions[_key(variable)] = variable._replace(value=None)
                if type(variable.owner) is FunctionType:
                    defaults.append((variable, (cls, path)))
                elif isinstance(variable.value, type):
                    pending += variable.value.__mro__
                elif not (variable.is_definition() or variable.name.startswith("__")):
                    variables[_key(variable)] = variable._replace(value=None), (cls, path)
                    pending += type(variable.value).__mro__
                    if type(variable.value) not in (*SCALARS, *CONTAINERS):
                        copied.add(id(variable.value))
                for function in functions_in(variable.value):
                    add_scope(function.__globals__, function.__globals__)
        # As in ``def get(default=MISSING)``: where a copy may replace a variable, it must replace the default too.
        for variable, place in defaults:
            values = variable.value.values() if type(variable.value) is dict else variable.value
            if not copied.isdisjoint(map(id, values)):
                variables[_key(variable)] = variable._replace(value=None), place
        self._found = Found(
            [variable for variable, _ in variables.values()],
            [place for _, place in variables.values()],
            names,
            list(definitions.values()),
            list(map(_reader_of, definitions.values())),
        )
        self._scopes = list(scopes.values())
        self._sizes = list(map(len, names.values()))


def variables_of(cls: type) -> dict[str, Variable]:
    """Return the variables of a class by path, and the default arguments of its functions."""
    variables = find_variables(cls, is_by_name)
    for path, variable in variables.copy().items():
        for number, function in enumerate(functions_in(variable.value)):
            for name in ("__defaults__", "__kwdefaults__"):
                if defaults := getattr(function, name):
                    variables[f"{path}/{number}/{name}"] = Variable(function, name, defaults, {}, name)
    return variables


def _key(variable: Variable) -> tuple[int, str]:
    return id(variable.owner), variable.name


def value_of(variable: Variable) -> Any:
    """Return the present value of a variable, or `UNBOUND`."""
    owner = variable.owner
    if type(owner) is FunctionType:
        return getattr(owner, variable.name)
    if type(owner) is not CellType:
        return (owner if type(owner) is dict else vars(owner)).get(variable.name, UNBOUND)
    with suppress(ValueError):  # it is empty
        return owner.cell_contents
    return UNBOUND


def _reader_of(variable: Variable) -> Callable[[], Any]:
    """Return `value_of` for one variable; mostly without Python code, as each call reads all methods of its class."""
    owner = variable.owner
    if type(owner) is CellType:
        return partial(value_of, variable)
    return partial((owner if type(owner) is dict else vars(owner)).get, variable.name, UNBOUND)


def bind(variable: Variable, value: Any) -> None:
    """Give a variable a value; `UNBOUND` deletes it."""
    if value_of(variable) is value:
        return
    if value is not UNBOUND:
        variable.assign(value)
    elif type(variable.owner) is dict:
        del variable.owner[variable.name]
    else:
        delattr(variable.owner, "cell_contents" if type(variable.owner) is CellType else variable.name)


def describe(variable: Variable) -> str:
    """Return a variable's name as an error states it."""
    if type(variable.owner) is FunctionType:
        return f"a default argument of {variable.owner.__name__}()"
    if isinstance(variable.owner, type):
        return f"the class attribute {variable.owner.__name__}.{variable.name}"
    return f"the {'global' if type(variable.owner) is dict else 'variable'} {variable.name}"


def contents_of(obj: Any) -> Any:
    """Return a shallow copy of one of the `CONTAINERS`, or of an object's attributes."""
    return copy.copy(obj) if type(obj) in CONTAINERS else vars(obj).copy()


def refill(obj: Any, contents: Any) -> None:
    """Give a container or an object what `contents_of` has returned."""
    container: Any = obj if isinstance(obj, tuple(CONTAINERS)) else vars(obj)
    container.clear()
    (container.update if isinstance(container, dict | set) else container.extend)(contents)


def put_back(variables: Sequence[Variable | None], values: Mapping[int, Any], contents: Contents) -> None:
    """Refill the containers, and give each variable its value; delete those that have none."""
    for obj, before in contents:
        refill(obj, before)
    for index, variable in enumerate(variables):
        if variable is not None:
            bind(variable, values.get(index, UNBOUND))
