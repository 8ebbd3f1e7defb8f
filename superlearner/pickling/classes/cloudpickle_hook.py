"""Annotates the classes in cloudpickle's pickles, which Dask uses for tasks and results, with their definitions' ids.

The annotation is in the argument that cloudpickle reserves for extensions, so the pickles load without superlearner.
cloudpickle's own id stays random, and it picks and fills a program's classes as usual. Only the classes of actors'
replies are treated differently (see `superlearner.pickling.classes.copies`):

- a program's class fills the copy that its replies already have, instead of a new one;
- a reply that Dask passes on gets the receiver's class, which stays unchanged.

Both apply to a whole copy. Once a reply has used a program's copy on a worker, all its objects there take the
settings of a rerun definition, and get the class of a client that fetches them and has the same definition.

Inside an actor, a pickle of a class that the actor already has gets the actor's class, which is not changed.
"""

# ruff: noqa: SLF001 - `cloudpickle_compat` checks these names

import functools
import hashlib
import itertools
import os
import threading
import uuid
from collections import Counter
from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

from superlearner._util.interrupts import locked, suppress_errors
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import assignable
from superlearner.pickling.classes.cloudpickle_compat import internals
from superlearner.pickling.classes.copies import THIS_PROGRAM, Origin
from superlearner.pickling.classes.enum_members import fill_members, with_members
from superlearner.pickling.classes.identity import ClassId, ClassRecord

#: The key of the annotation in cloudpickle's ``extra`` argument.
_KEY = "superlearner"
#: How many classes of one factory are identified for the sake of an annotation alone. That takes longer than pickling
#: them, and some programs create thousands.
_MAX_OF_ONE_FACTORY = 100
#: For how many factories that is done; some programs give each class a name of its own.
_MAX_FACTORIES = 100
#: By module and name.
_identified: Counter[tuple[str, str]] = Counter()
_lock = threading.RLock()
_installed = False
#: The `Origin.serial` of this program's classes.
_serials: WeakKeyDictionary[type, int] = WeakKeyDictionary()
_next_serial = itertools.count(1)


class _Thread(threading.local):
    def __init__(self) -> None:
        #: The ids of the classes that stand in for one that is being unpickled, and keep their own attributes.
        self.standing_in: set[int] = set()


_thread = _Thread()


def install() -> None:
    """Wrap the functions of cloudpickle that reduce, create and fill a class, once for this process."""
    locked(_lock, _install_once)


def _install_once() -> None:
    global _installed  # noqa: PLW0603
    wrappers: dict[str, Callable[..., Any]] = {
        "_make_skeleton_class": _make,
        "_make_skeleton_enum": _make,
        "_class_setstate": _fill,
        "_dynamic_class_reduce": _reduce,
    }
    if not _installed:
        for name, wrapper in wrappers.items():
            setattr(internals, name, _wrapped(getattr(internals, name), wrapper))
        _installed = True


def note_earlier_copies() -> None:
    """In a Dask worker: let replies use the classes that tasks have brought before the hook was installed."""
    for reference in internals._DYNAMIC_CLASS_TRACKER_BY_ID.valuerefs():
        cls = reference()
        if not isinstance(cls, type) or cls in identity.records or cls in identity.foreign:
            continue
        # cloudpickle also tracks this process's own classes; its copies lose their qualified names.
        if not identity.is_named(cls) and "<locals>" not in cls.__qualname__:
            identity.add_foreign(cls)


def _wrapped(original: Callable[..., Any], wrapper: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)  # pickles refer to it by the original's name
    def call(*arguments: Any) -> Any:
        if identity.registry().simulated:
            return original(*arguments)
        return wrapper(original, *arguments)

    return call


def program_of(client: uuid.UUID) -> str:
    """Return a name for the process of a Dask client, whose id contains its machine's address and its pid."""
    return hashlib.sha256(f"{client.node} {client.clock_seq}".encode()).hexdigest()[:16]


def _this_program() -> str:
    return _program_with_pid(os.getpid())


@functools.cache
def _program_with_pid(pid: int) -> str:
    return program_of(uuid.uuid1(clock_seq=pid))


# -- Pickling


def _reduce(original: Callable[[type], Any], cls: type) -> Any:
    reduced = original(cls)
    make, (*arguments, extra), state, *rest = reduced
    with suppress_errors(Exception):  # an unusual class is sent without an annotation
        if extra is None and (annotation := _annotation(cls)) is not None:
            return make, (*arguments, {_KEY: annotation}), with_members(cls, state), *rest
    return reduced


def _annotation(cls: type) -> tuple[Any, ...] | None:
    """Return the id and the origin of a class, as plain tuples."""
    origin = identity.registry().copies.origins.get(cls)
    if cls in identity.foreign and (origin is None or origin.role == "own"):
        return None  # it came without one
    if cls not in identity.records and not _may_identify(cls):
        return None
    if origin is None or origin.program == THIS_PROGRAM:
        origin = Origin(_this_program(), "own", _serials.setdefault(cls, next(_next_serial)))
    return tuple(identity.identify(cls).id), tuple(origin)


def _may_identify(cls: type) -> bool:
    """Return whether to identify a class that has not been exchanged with any sandbox."""
    if identity.is_named(cls):
        return True
    factory = cls.__module__, cls.__name__
    if factory not in _identified and len(_identified) >= _MAX_FACTORIES:
        return False
    if _identified[factory] <= _MAX_OF_ONE_FACTORY:
        _identified[factory] += len(identity.unrecorded_namesakes(cls, also=cls))
    return _identified[factory] <= _MAX_OF_ONE_FACTORY


# -- Unpickling


def _make(original: Callable[..., type], *arguments: Any) -> type:
    """Return the class that cloudpickle fills next, and creates objects of."""
    *parts, random_id, extra = arguments
    if random_id is None:  # superlearner's own pickler
        return original(*arguments)

    empty = original(*parts, None, extra)
    if isinstance(extra, dict) and _KEY in extra:
        class_id, origin = extra[_KEY]
        cls = _pick_annotated(ClassId(*class_id), Origin(*origin), random_id, empty)
    else:
        cls = _pick(random_id, empty)
        if cls is empty:
            identity.add_foreign(cls)

    if cls is not empty:
        identity.discarded.add(empty)
    return cls


def _pick(random_id: str, offered: type) -> type:
    """Let cloudpickle pick the class that it knows by this id, or else the offered one."""
    cls: type = internals._lookup_class_or_track(random_id, offered)
    _thread.standing_in.discard(id(cls))  # left by a load that failed
    return cls


def _pick_annotated(class_id: ClassId, origin: Origin, random_id: str, empty: type) -> type:
    tracked = internals._DYNAMIC_CLASS_TRACKER_BY_ID.get(random_id)
    existing = _stand_in(class_id, origin, tracked, empty)
    if existing is not None:
        _thread.standing_in.add(id(existing))
        return existing

    offered = _waiting_copy(class_id, origin, default=empty)
    cls = _pick(random_id, offered)
    if cls is offered or _is_copy(cls, origin):
        _record(cls, class_id, origin)
    return cls


def _stand_in(class_id: ClassId, origin: Origin, tracked: type | None, empty: type) -> type | None:
    """Return the class that takes the place of the arriving one without being filled, if there is one.

    `tracked` is the class that cloudpickle would pick.
    """
    registry = identity.registry()
    if origin.role == "own":
        cls = registry.classes.get(class_id) if registry.sandbox and tracked is None else None
        return cls if cls is not None and identity.records[cls].from_message else None

    own = identity.own_class(class_id, like=empty)
    if own is not None:
        return None if own is tracked else own

    copies = registry.copies
    if origin.role == "reply":
        return copies.lend(class_id, origin.program) if tracked is None else tracked
    is_outdated = any(copies.origins[cls].is_rerun_of(origin) for cls in copies.of(class_id))
    return copies.lend(class_id, origin.program) if is_outdated else None


def _waiting_copy(class_id: ClassId, origin: Origin, default: type) -> type:
    """Return the copy that this program's replies got before its class arrived, or before it reran the definition."""
    copies = identity.registry().copies
    for cls in copies.of_program(class_id, origin.program):
        known = copies.origins[cls]
        if known.role == "reply" or (known.role == "lent" and origin.is_rerun_of(known)):
            return cls
    return default


def _is_copy(cls: type, origin: Origin) -> bool:
    """Return whether a class that cloudpickle already knew is another program's, rather than one that has come home."""
    if origin.program == _this_program():
        return False
    if cls in identity.registry().copies.origins or cls in identity.foreign:
        return True
    # It may first have arrived before the hook was installed.
    return origin.program is not None and cls not in identity.records


def _record(cls: type, class_id: ClassId, origin: Origin) -> None:
    """Record where a copy comes from; cloudpickle is about to overwrite its variables."""
    registry = identity.registry()
    known = registry.copies.origins.get(cls)
    if origin.role == "own" and known is not None and _has_replies(known, origin):
        origin = origin._replace(role="lent")
    registry.copies.add(class_id, cls, origin)
    identity.foreign.pop(cls, None)

    record = identity.records.setdefault(cls, ClassRecord(class_id, defined_here=False))
    record.id = class_id
    record.defined_here = not registry.sandbox and origin.role != "reply"
    record.versions = {}
    registry.merged.clear()
    if registry.sandbox:
        registry.classes.setdefault(class_id, cls)


def _has_replies(known: Origin, arriving: Origin) -> bool:
    """Return whether a copy still counts as a class of replies once a program's class has filled it."""
    return known.role == "reply" or (known.role == "lent" and not arriving.is_rerun_of(known))


def _fill(original: Callable[[type, Any], Any], cls: type, state: Any) -> Any:
    if id(cls) in _thread.standing_in:
        _thread.standing_in.remove(id(cls))
        return cls
    record = identity.records.get(cls)
    if record is not None and record.from_message:
        state = assignable(cls, state)
    original(cls, state)
    fill_members(cls, state)
    return cls
