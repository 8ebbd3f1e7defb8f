"""Names the differences between a declaration and an existing sandbox. Values may be secrets, and are never shown."""

import argparse
import datetime as dt
import decimal
import enum
import fractions
import inspect
import sys
import uuid
from collections.abc import Collection, Iterator, Mapping
from dataclasses import MISSING, dataclass, field, fields, is_dataclass, replace
from pathlib import PurePath
from types import FunctionType, NoneType, SimpleNamespace
from typing import Any, NamedTuple

from superlearner._util.signatures import signature_of
from superlearner.cluster.client.sandboxes.new_options import OWN_LABELS
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.core.spec import SandboxSpec
from superlearner.otp import GenServer
from superlearner.otp.application import ByPath
from superlearner.otp.supervisor import is_subclass
from superlearner.pickling.classes.fingerprints import is_library_code
from superlearner.pickling.classes.program_edits import CodeComparison
from superlearner.pickling.conversion.pinning import Contents, has_hooks
from superlearner.pickling.objects.model_upgrade import field_names
from superlearner.pickling.objects.references import is_value_class
from superlearner.sandbox.actors.server import setup_of

_SCALARS = frozenset({bool, bytes, complex, float, int, str, NoneType})
#: Objects that are written like literals, and are compared by value.
_VALUES = (PurePath, dt.date, dt.time, dt.timedelta, decimal.Decimal, fractions.Fraction, range, uuid.UUID)
_NAMESPACES = (argparse.Namespace, SimpleNamespace)
_ABSENT = inspect.Parameter.empty


class _Call(NamedTuple):
    """How a process or an actor's object is made."""

    code: Any
    args: tuple[Any, ...]
    kwargs: Mapping[str, Any]


class Argument(NamedTuple):
    """An argument that differs."""

    #: The name of its parameter, or else its position.
    name: str
    #: The name of the class or function that gets it.
    receiver: str

    def __str__(self) -> str:
        """Return it in words."""
        return f"argument {self.name} of {self.receiver}"


@dataclass
class Differences:
    """Collects what differs; each method takes the stored value first."""

    #: The names of the options that the caller has passed. Others are not compared.
    passed: Collection[str]
    code: CodeComparison = field(default_factory=CodeComparison)
    options: set[str] = field(default_factory=set)
    arguments: list[Argument] = field(default_factory=list)
    #: The edited code that builds the first state, and so does not run again.
    constructors: set[str] = field(default_factory=set)

    def compare_specs(self, old: SandboxSpec, new: SandboxSpec) -> None:
        """Compare the options of the sandbox."""
        if "durable" in self.passed and old.checkpoint.durability != new.checkpoint.durability:
            self.options.add("durable")
            policy = replace(old.checkpoint, durability=new.checkpoint.durability, fsync=new.checkpoint.fsync)
            old = replace(old, checkpoint=policy)
        names = [each.name for each in fields(SandboxSpec) if each.name in self.passed]
        self.options.update(name for name in names if _option(old, name) != _option(new, name))

    def compare_applications(self, old: Any, new: Any) -> None:
        """Compare the code and the arguments of two applications, or of two of their children."""
        if (before := setup_of(old)) and (after := setup_of(new)):
            # The spec has the others, also if an earlier release has stored it.
            names = {*self.passed} & {*after._fields} - {each.name for each in fields(SandboxSpec)}
            self.options.update(name for name in names if getattr(before, name) != getattr(after, name))
            self._compare_constructors(before.factory, after.factory)
            self.code.compare(before.factory, after.factory)
            self._compare_arguments(
                _Call(before.factory, before.args, before.kwargs),
                _Call(after.factory, after.args, after.kwargs),
                after.factory.__name__,
            )
        elif isinstance(old, SupervisorSpec) and isinstance(new, SupervisorSpec):
            if _outline(old) != _outline(new):
                self.code.edited.add("the supervision tree")
            stored = {child.id: child for child in old.children}
            for child in new.children:
                if child.id in stored:
                    self.compare_applications(stored[child.id], child)
        elif isinstance(old, ChildSpec) and isinstance(new, ChildSpec):
            if replace(old, start=new.start, args=()) != replace(new, args=()):
                self.code.edited.add("the supervision tree")
            self.code.compare(old.start, new.start)
            if _has_other_init(old.start, new.start):
                self.constructors.add(f"init() of {new.id!r}")
            receiver = getattr(new.start, "__name__", str(new.id))
            self._compare_arguments(_Call(None, old.args, {}), _Call(None, new.args, {}), receiver)
        elif isinstance(old, ByPath) and isinstance(new, ByPath) and old.path == new.path:
            receiver = new.path.rpartition(":")[2].rpartition(".")[2]
            self._compare_arguments(_Call(None, old.args, {}), _Call(None, new.args, {}), receiver)
        elif old != new:
            self.code.edited.add("the application")

    def _compare_constructors(self, old: Any, new: Any) -> None:
        before, after = (
            inspect.getattr_static(made, "__init__") if inspect.isclass(made) else made for made in (old, new)
        )
        if not CodeComparison.has_same_body(before, after):
            self.constructors.add(
                f"the constructor of {new.__qualname__}" if inspect.isclass(new) else new.__name__
            )

    def _compare_arguments(self, old: _Call, new: _Call, receiver: str) -> None:
        parameters = _parameters(new.code)
        earlier = _parameters(old.code)
        if len(earlier) == len(parameters):  # renaming a parameter does not change its argument
            earlier = parameters
        after = dict(_named_arguments(new, parameters))
        removed = earlier.keys() - parameters.keys() - after.keys()
        before = {name: value for name, value in _named_arguments(old, earlier) if name not in removed}
        for name in before | after:
            default = parameters[name].default if name in parameters else _ABSENT
            one = before.get(name, default)
            other = after.get(name, default)
            is_code = _both((type, FunctionType), one, other) and _ABSENT not in (one, other)
            is_child_code = is_code and new.code is None  # such as the function of a Task
            if is_child_code or _is_same_function(one, other):
                self.code.compare(one, other)
            elif _is_other_literal(one, other):
                self.arguments.append(Argument(name, receiver))


def _option(spec: SandboxSpec, name: str) -> Any:
    """Return an option in a form in which equivalent values are equal."""
    value = getattr(spec, name)
    if name == "labels":
        return {key: label for key, label in value.items() if key not in OWN_LABELS}
    if name == "checkpoint":  # it exists, so it has the state directory that fsync=True asks for
        return replace(value, fsync=None) if value.fsync else value
    if name == "workers":
        return set(value or ())
    return value or None


def _outline(spec: SupervisorSpec) -> list[Any]:
    options = [getattr(spec, each.name) for each in fields(spec) if each.name != "children"]
    return [options, [child.id for child in spec.children]]


def _parameters(code: Any) -> Mapping[str, inspect.Parameter]:
    try:
        return signature_of(code).parameters
    except TypeError, ValueError:
        return {}


def _named_arguments(call: _Call, parameters: Mapping[str, inspect.Parameter]) -> Iterator[tuple[str, Any]]:
    """Yield each argument with the name of its parameter, or else its position."""
    names = [name for name, each in parameters.items() if each.kind <= each.POSITIONAL_OR_KEYWORD]
    for index, value in enumerate(call.args):
        yield names[index] if index < len(names) else str(index + 1), value
    yield from call.kwargs.items()


def _has_other_init(old: Any, new: Any) -> bool:
    """Return whether a server's ``init`` was edited, without a new version whose ``code_change`` converts its state."""
    if not (is_subclass(old, GenServer) and is_subclass(new, GenServer)):
        return False
    return old.version == new.version and not CodeComparison.has_same_body(old.init, new.init)


def _is_same_function(old: Any, new: Any) -> bool:
    """Return whether these are versions of one named function, which a reload updates wherever it is stored."""
    if not (isinstance(old, FunctionType) and isinstance(new, FunctionType)):
        return False
    return (old.__module__, old.__qualname__) == (
        new.__module__,
        new.__qualname__,
    ) and "<" not in new.__qualname__


def _is_other_literal(old: Any, new: Any) -> bool:
    """Return whether two arguments certainly differ."""
    try:
        return _differ(old, new, set())
    except RecursionError:  # a container contains itself
        return False


def _differ(old: Any, new: Any, seen: set[tuple[int, int]]) -> bool:
    """Compare two values; `seen` has the ids of the pairs of objects that need no second visit."""
    if old is new:
        return False
    if type(old) in _SCALARS:  # first, since a container may have millions
        return bool(_literal(old) != _literal(new))
    if _both(FunctionType, old, new) and "<" in new.__qualname__:  # a reload does not update a lambda
        return not CodeComparison.has_same_body(old, new)
    if _both(_NAMESPACES, old, new):
        return _differ(vars(old), vars(new), seen)
    if _both((list, tuple), old, new):
        return len(old) != len(new) or any(
            _differ(one, other, seen) for one, other in zip(old, new, strict=True)
        )
    if _both(dict, old, new):
        before = {_literal(key): value for key, value in old.items()}
        after = {_literal(key): value for key, value in new.items()}
        return before.keys() != after.keys() or any(_differ(before[key], after[key], seen) for key in after)
    if is_dataclass(type(old)) and is_dataclass(type(new)):
        # A reload gives a stored object the default of a new field.
        stored = {each.name: getattr(old, each.name, each.default) for each in fields(new) if each.init}
        return any(
            value is not MISSING and _differ(value, getattr(new, name, value), seen)
            for name, value in stored.items()
        )
    if _both(_imported("numpy", "ndarray"), old, new):
        return _arrays_differ(old, new, seen)
    if _both(_imported("pandas", "DataFrame", "Series"), old, new):
        if old.equals(new):  # fast, but it compares the objects in a column with ==
            return False
        stored_table, table = ([part.to_numpy() for part in (one, *one.axes)] for one in (old, new))
        return _differ(stored_table, table, seen)
    if _is_record(type(old)) and _is_record(type(new)):
        return _records_differ(old, new, seen)
    return bool(_literal(old) != _literal(new))


def _imported(module: str, *names: str) -> tuple[type, ...]:
    """Return some classes of a library; none if it is not imported, since no argument can then be of them."""
    found = (getattr(sys.modules.get(module), name, None) for name in names)
    return tuple(filter(None, found))


def _arrays_differ(old: Any, new: Any, seen: set[tuple[int, int]]) -> bool:
    if (old.shape, old.dtype) != (new.shape, new.dtype):
        return True
    if old.dtype.kind not in "biufcmMSU":  # the bytes of objects and records have addresses or padding
        return _differ(old.tolist(), new.tolist(), seen)
    return bool(old.tobytes() != new.tobytes())


def _is_record(kind: type) -> bool:
    """Return whether a class is a model, or a class of the user's whose objects are pickled as they are."""
    if issubclass(kind, (type, enum.Enum, tuple, set, frozenset, *_VALUES)):
        return False
    return bool(field_names(kind)) or not (is_library_code(kind) or has_hooks(kind))


def _records_differ(old: Any, new: Any, seen: set[tuple[int, int]]) -> bool:
    """Compare the classes' names, and the attributes that both objects have: others come from an edit of the code."""
    if (id(old), id(new)) in seen:
        return False
    seen.add((id(old), id(new)))
    before, after = (found.attributes | found.slots for found in map(Contents.of, (old, new)))
    names = before.keys() & after.keys() & {*(field_names(type(new)) or after)}
    is_other_class = type(old).__name__ != type(new).__name__
    return is_other_class or any(_differ(before[name], after[name], seen) for name in names)


def _both(kinds: type | tuple[type, ...], old: Any, new: Any) -> bool:
    return issubclass(type(old), kinds) and issubclass(type(new), kinds)


def _literal(value: Any) -> Any:
    """Return a hashable value with ``...`` for each object whose ``==`` may mean identity, or be costly."""
    kind = type(value)
    if value is _ABSENT or kind in _SCALARS or issubclass(kind, _VALUES):
        return value if value == value else "NaN"  # noqa: PLR0124
    if issubclass(kind, _imported("numpy", "number", "bool_", "str_")):
        return _literal(item) if type(item := value.item()) in _SCALARS else ...
    if is_value_class(kind):
        return hash(value)  # unlike a proxy's ==, this ignores the cluster, whose address may change
    if issubclass(kind, enum.Enum):
        return value.name
    if issubclass(kind, type | FunctionType):
        return value.__qualname__
    if kind in (set, frozenset):
        return frozenset(map(_literal, value))
    if kind is list or issubclass(kind, tuple):
        return tuple(map(_literal, value))
    return ...
