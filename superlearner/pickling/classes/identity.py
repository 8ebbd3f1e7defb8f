"""Gives a class that is pickled by value an id from its definition, so that it is one class in every process.

A class that its module holds by name is *named*: running the same definition again, in another program or in a notebook
cell, gives the same id. Other classes, such as those of a factory, are numbered in the order of their creation.

A definition consists of the module, qualified name, code, bases, closure values, defaults and enum members, and a
GenServer's ``version``. For a factory's class, it also includes the attributes.

Line breaks do not change a definition. After a cell is rerun, a class that a call creates, such as a ``namedtuple``,
is still one class only if the notebook had a cluster before the rerun.

If only a model's default factories, validators or settings have changed, or a pydantic model's defaults, it stays the
same class. Each side keeps its own version, and the caller gets one warning; ``reload`` updates the actor's.
"""

import functools
import gc
import itertools
import re
import threading
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakSet, WeakValueDictionary

from superlearner._util.interrupts import locked
from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes.copies import ClassIndex, Copies, Origin, current_program, current_task
from superlearner.pickling.classes.fingerprints import (
    attributes,
    definition,
    functions_in,
    is_library_code,
    lookup,
    module_of,
)

__name__ = stored_as("otp._class_identity")

#: The module and the qualified name of a class or function.
Name = tuple[str, str]


class ClassId(NamedTuple):
    """The identity of a class; checkpoints contain it as a plain tuple."""

    module: str
    qualname: str
    definition: str
    #: 0 for a named class.
    number: int = 0

    @property
    def name(self) -> Name:
        """What the versions of a class have in common."""
        return self.module, self.qualname


class PackageConflict(NamedTuple):
    """A member or field that the receiver's version of a package lacks; stored replies refer to this class."""

    class_name: str
    #: What became of it, as a clause.
    change: str


class VariableConflict(NamedTuple):
    """A variable that a sandbox has kept, although a sender has changed it too; stored replies refer to this class."""

    title: str


#: Two conflicting definitions of one name, a difference between two versions of a package, or conflicting changes.
Conflict = tuple[ClassId, ClassId] | PackageConflict | VariableConflict


@dataclass
class ClassRecord:
    id: ClassId
    #: Whether it is a program's class: defined here, or brought by cloudpickle to a process that is not a sandbox.
    defined_here: bool
    #: Whether it has its attributes; a copy is created empty.
    complete: bool = True
    #: The versions of its attributes, for `superlearner.pickling.classes.class_state`; None before the first use.
    versions: dict[Any, Any] | None = None
    #: Whether superlearner's unpickler has created it.
    from_message: bool = False
    #: The id that release 0.3.0 gives it, if that is known and differs.
    legacy_id: ClassId | None = None


@dataclass
class Registry:
    """The classes of one process, by id."""

    #: A sandbox keeps the classes that it has; any other process prefers the class that a name refers to now.
    sandbox: bool = False
    #: Whether it shares the interpreter, whose classes are then not its own.
    simulated: bool = False
    classes: WeakValueDictionary[ClassId, type] = field(default_factory=WeakValueDictionary)
    by_legacy_id: WeakValueDictionary[ClassId, type] = field(default_factory=WeakValueDictionary)
    #: The classes that cloudpickle has brought and, outside a sandbox, the copies that replies have created.
    copies: Copies = field(default_factory=Copies)
    #: By name: the `foreign` classes that are not among the `copies` yet.
    unidentified: ClassIndex = field(default_factory=ClassIndex)
    #: By name: the class that a sandbox's application uses, or else the first to arrive.
    current: WeakValueDictionary[Name, type] = field(default_factory=WeakValueDictionary)
    #: By name: the names that a class had before reloads renamed or moved it, latest first. Rollbacks need them.
    former_names: dict[Name, list[Name]] = field(default_factory=dict)
    #: By a name that the application no longer uses: the name that a reload has given its class.
    new_names: dict[Name, Name] = field(default_factory=dict)
    #: By name: the `superlearner.pickling.objects.shapes.Shape` of the imported classes in its checkpoints.
    shapes: dict[Name, tuple[Any, ...]] = field(default_factory=dict)
    #: The changed classes whose older version was found to be in use.
    confirmed: set[ClassId] = field(default_factory=set)
    #: The conflicts that have been logged.
    reported: set[VariableConflict] = field(default_factory=set)
    #: The versions of the variables in each class's latest messages, until any variable gets a new version.
    merged: dict[int, list[Any]] = field(default_factory=dict)
    #: The cache of `superlearner.pickling.classes.pickle_cache`.
    pickles: dict[Any, Any] = field(default_factory=dict)
    #: The cache of `superlearner.pickling.classes.virtual_subclasses`, with the token of `abc` that it is valid for.
    registrations: tuple[object, WeakKeyDictionary[type, WeakSet[type]]] | None = None
    #: By name: the hash and the copy of each of the `superlearner.pickling.classes.named_objects` that have arrived.
    named_objects: dict[Name, tuple[bytes, Any]] = field(default_factory=dict)
    #: The `superlearner.pickling.classes.reloads.Reload` in progress.
    reload: Any = None


class _Thread(threading.local):
    #: Collects the conflicts of the message that is being unpickled, if its receiver reports them.
    conflicts: list[Conflict] | None = None
    #: What is being unpickled: a message, a checkpoint (``"restore"``), or the application of a `Reload`.
    purpose: Any = "message"


thread = _Thread()
records: WeakKeyDictionary[type, ClassRecord] = WeakKeyDictionary()
#: Copies that came with only a random id, in order: from an earlier release, or from a program that uses no cluster.
foreign: WeakKeyDictionary[type, None] = WeakKeyDictionary()
#: Empty classes that were created for unpickling, but not needed.
discarded: WeakSet[type] = WeakSet()
_numbers: defaultdict[ClassId, Iterator[int]] = defaultdict(functools.partial(itertools.count, 1))
#: By `id`, as a metaclass may forbid hashing: the classes that `note_names` has found.
_once_named: WeakValueDictionary[int, type] = WeakValueDictionary()
_registry = Registry()
_creating = threading.RLock()


def registry() -> Registry:
    """Return the registry of this process; a simulation replaces this function."""
    return _registry


def identify(cls: type) -> ClassRecord:
    """Return the record of a class. Its id is computed once, so later changes to the class do not affect it."""
    if cls not in records:
        if is_named(cls):
            _record(cls)
        else:
            _record_namesakes(cls, also=cls)
    record = records[cls]
    own = registry()
    if own.sandbox or cls not in own.copies.origins:
        own.classes.setdefault(record.id, cls)
    return record


def _qualname(cls: type) -> str:
    """Return the qualified name, which cloudpickle's copies keep only in their methods."""
    if cls not in foreign:
        return cls.__qualname__

    for name, value in attributes(cls).items():
        for function in functions_in(value):
            if function.__qualname__.endswith(f".{cls.__name__}.{name}"):
                return function.__qualname__.removesuffix(f".{name}")
    others = (reference() for reference in foreign.keyrefs())  # another thread may add some
    for outer in others:
        if outer is None or outer is cls:
            continue
        if vars(outer).get(cls.__name__) is cls and "." not in cls.__qualname__:
            return f"{outer.__name__}.{cls.__name__}"
    return cls.__qualname__


def is_named(cls: type) -> bool:
    """Return whether a class's module holds it by name, or did so after a cell or in the class's own process."""
    if cls in foreign:
        return "<locals>" not in _qualname(cls)
    return lookup(cls.__module__, cls.__qualname__) is cls or _once_named.get(id(cls)) is cls


def note_names(namespace: Mapping[str, Any], prefix: str = "") -> None:
    """Let a notebook's classes count as named even after their cell has run again, since their objects may remain."""
    for name, value in list(namespace.items()):
        if issubclass(type(value), type) and value.__qualname__ == f"{prefix}{name}" and is_named(value):
            _once_named[id(value)] = value
            note_names(vars(value), f"{value.__qualname__}.")


def note_earlier_cells(sources: Iterable[str]) -> None:
    """Do what `note_names` has missed: find the classes that these cells have defined at their top level."""
    names = {name for source in sources for name in re.findall(r"^class (\w+)", source, re.MULTILINE)}
    seen: dict[int, type] = {}
    pending: list[type] = [object] if names else []
    while pending:
        cls = pending.pop()
        if id(cls) not in seen:
            seen[id(cls)] = cls
            pending += type.__subclasses__(cls)
    for key, cls in seen.items():
        path = cls.__qualname__.split(".")
        if path[0] in names and "<locals>" not in path and cls.__module__ == "__main__":
            _once_named[key] = cls


def _record(cls: type) -> None:
    named = is_named(cls)
    own = registry()
    id = ClassId(module_of(cls), _qualname(cls), _definition(cls, named=named))
    if not named:
        id = unused(id)
    record = records.setdefault(cls, ClassRecord(id, defined_here=not (own.sandbox and cls in foreign)))
    own.classes.setdefault(record.id, cls)
    own.current.setdefault(id.name, cls)
    legacy = _definition(cls, named=named, legacy=True)
    _set_ids(cls, record.id, record.id._replace(definition=legacy))


def _definition(cls: type, *, named: bool, legacy: bool = False) -> str:
    def describe(base: type) -> str:
        if is_library_code(base):
            return base.__name__
        record = identify(base)
        return str(record.legacy_id if legacy and record.legacy_id else record.id)

    bases = [describe(base) for base in cls.__bases__]
    return definition(cls, bases, with_data=not named, legacy=legacy)


def _set_ids(cls: type, id: ClassId, legacy_id: ClassId) -> None:
    """Make a class known by its id, and by the id that release 0.3.0 gives it."""
    if id != legacy_id:
        own = registry()
        records[cls].id = id
        records[cls].legacy_id = legacy_id
        own.by_legacy_id.setdefault(legacy_id, cls)
        own.classes.setdefault(id, cls)
        if own.classes.get(legacy_id) is cls:
            del own.classes[legacy_id]
        if cls in own.copies.origins:
            own.copies.add(id, cls, own.copies.origins[cls])


def upgrade(cls: type) -> None:
    """Give a complete copy that came with an id of release 0.3.0 its present id, unless it has changed since."""
    record = records.get(cls)
    if record is not None and record.from_message and record.legacy_id is None:
        for base in cls.__bases__:
            upgrade(base)
        named = not record.id.number
        if _definition(cls, named=named, legacy=True) == record.id.definition:
            _set_ids(cls, record.id._replace(definition=_definition(cls, named=named)), record.id)


def _present_id(id: ClassId) -> ClassId:
    """Translate an id of release 0.3.0, if its class is known."""
    cls = registry().by_legacy_id.get(id)
    return id if cls is None else records[cls].id


def unused(id: ClassId) -> ClassId:
    """Return an id of the same definition with a number that no class of this process has had."""
    numbered = (id._replace(number=number) for number in _numbers[id])
    return next(new for new in numbered if new not in registry().classes)


def _record_namesakes(like: type, also: type | None = None) -> None:
    """Identify the classes with the name and the first base of `like`, in the order of their creation."""
    for cls in unrecorded_namesakes(like, also):
        if cls not in records:  # it may be the base of an earlier one
            _record(cls)


def unrecorded_namesakes(like: type, also: type | None = None) -> list[type]:
    """Return the classes that are identified together with `like`; `also` counts even if it was discarded."""
    siblings: list[type] = type.__subclasses__(like.__bases__[0])
    name = like.__name__
    namesakes = [cls for cls in siblings if cls.__name__ == name and module_of(cls) == module_of(like)]
    recordable = [cls for cls in namesakes if isinstance(cls, Hashable)]  # a metaclass may forbid hashing
    return [cls for cls in recordable if cls not in records and (cls is also or cls not in discarded)]


def defined(module: str, qualname: str) -> type | None:
    """Return the class that a name refers to in this process, unless it is library code."""
    cls = None if registry().simulated else lookup(module, qualname)
    return (
        cls if isinstance(cls, type) and cls.__qualname__ == qualname and not is_library_code(cls) else None
    )


def add_foreign(cls: type) -> None:
    """Note a copy that cloudpickle has created from a pickle without an annotation; it is identified on demand."""
    foreign[cls] = None
    own = registry()
    if not own.sandbox:
        own.unidentified.add(cls.__name__, cls)


def own_class(id: ClassId, like: type | None = None) -> type | None:
    """Return the class with an id that this process defines, or that a sandbox has.

    A numbered class is found only if it has been used before, or resembles the empty class `like`.
    """
    own = registry()
    if like is not None:
        discarded.add(like)
        if not own.simulated:
            _record_namesakes(like)
    if not id.number and not (own.sandbox and id in own.classes):
        named = defined(id.module, id.qualname)
        if named is not None:
            record = identify(named)
            if id in (record.id, record.legacy_id):
                own.classes[record.id] = named
                if named.__module__ != "__mp_main__":
                    return named

    cls = own.classes.get(_present_id(id))
    if cls is None or own.sandbox:
        return cls
    # A Dask worker may have imported the client's script, but tasks bring their own copies of its classes.
    is_copy = cls in foreign or cls in own.copies.origins or cls.__module__ == "__mp_main__"
    return None if is_copy else cls


def find(id: ClassId, like: type | None = None) -> type | None:
    """Return the class that a message's id stands for here, if there is one yet; `like` is as for `own_class`."""
    own = registry()
    cls = own_class(id, like)
    if own.sandbox:
        return cls

    name = id.qualname.rpartition(".")[2]
    for copy in reversed(own.unidentified.of(name)):
        if copy in foreign:
            own.copies.add(identify(copy).id, copy, Origin(None, "own"))
        own.unidentified.discard(name, copy)  # only now, or another thread's reply would miss it

    id = _present_id(id)
    candidates = own.copies.of(id)
    if not candidates:
        return cls
    task = current_task()
    given = None if task is None else task.given(candidates)
    if given is not None:
        return given
    return own.copies.lend(id, current_program()) if cls is None else cls


def resolve(id: ClassId, new_class: Callable[[], type], legacy_id: ClassId | None = None) -> type:
    """Return the class that a message's id stands for here; if there is none, an empty one from `new_class`."""
    own = registry()
    if legacy_id is not None and (stored := own.classes.get(legacy_id)) is not None:
        _set_ids(stored, id, legacy_id)
    if (cls := find(id)) is None:
        empty = new_class()
        program = None if own.sandbox else current_program()
        cls = locked(_creating, lambda: _find_or_adopt(id, empty, program, legacy_id or id))
    if not id.number and thread.purpose == "restore":
        own.current.setdefault(id.name, cls)  # see `forget_current`
    if not id.number and thread.conflicts is not None:
        _compare_with_current(own, _present_id(id), cls, thread.conflicts)
    return cls


def _find_or_adopt(id: ClassId, empty: type, program: str | None, legacy_id: ClassId) -> type:
    if (cls := find(id, like=empty)) is not None:
        return cls
    _adopt(empty, _present_id(id), program)
    _set_ids(empty, id, legacy_id)
    return empty


def known_ids() -> list[ClassId]:
    """Return the ids whose names a reload looks up in its client, which may use a renamed class's old name again."""
    own = registry()
    return [*own.classes, *(ClassId(*name, definition="") for name in own.new_names)]


def forget_current() -> dict[Name, type]:
    """Let the next checkpoint decide which version of each named class is current; return the present ones."""
    own = registry()
    named = {name: cls for name, cls in own.current.items() if not records[cls].id.number}
    for name in named:
        del own.current[name]
    return named


def _adopt(copy: type, id: ClassId, program: str | None) -> None:
    """Make an empty class this process's copy of the class with an id; outside a sandbox, for one program."""
    own = registry()
    copy.__qualname__ = id.qualname
    records[copy] = ClassRecord(id, defined_here=False, complete=False, from_message=True)
    own.classes[id] = copy
    own.current.setdefault(id.name, copy)
    if not own.sandbox:
        own.copies.add(id, copy, Origin(program, "reply"))


def _compare_with_current(own: Registry, id: ClassId, cls: type, conflicts: list[Conflict]) -> None:
    """Add a conflict if this process uses another definition under the name of a class that has arrived."""
    if own.new_names and id.name in own.new_names:
        conflicts.append((id, ClassId(*own.new_names[id.name], definition="")))
        return

    def current_id() -> ClassId:
        if own.sandbox:
            return identify(own.current.setdefault(id.name, cls)).id
        return identify(defined(id.module, id.qualname) or cls).id

    is_current = cls is (own.current.get(id.name) if own.sandbox else lookup(id.module, id.qualname))
    if not is_current and current_id().definition != id.definition:
        if own.sandbox and id not in own.confirmed:
            own.confirmed.add(id)
            own.pickles.clear()
            gc.collect()  # a class that only an earlier argument has used is in a reference cycle
        other = current_id()
        if other.definition != id.definition:
            conflicts.append((id, other))
