"""Pickles a class by value with its variables, and unpickles it into the class that the receiver already has.

`superlearner.pickling.classes.class_state` finds the variables. Each travels with a version, from which
`superlearner.pickling.classes.merging` decides whether the receiver takes it. A restore and a reload take all of them.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FunctionType
from typing import Any, Literal

from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes import identity, virtual_subclasses
from superlearner.pickling.classes.class_state import (
    Update,
    content_hash,
    is_in_program,
    record_versions,
    replace_attributes,
    versioned_variables,
)
from superlearner.pickling.classes.enum_members import with_members
from superlearner.pickling.classes.fingerprints import is_library_code, special_method
from superlearner.pickling.classes.identity import ClassId, ClassRecord, identify, thread
from superlearner.pickling.classes.lazy_annotations import with_annotations
from superlearner.pickling.classes.merging import as_received, merge
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.versions import CHANGED, COMPUTED, INITIAL, RELOADED, same_origin

__name__ = stored_as("otp._class_data")

#: The key of `ClassRecord.legacy_id` in the ``extra`` argument of cloudpickle's constructors, which ignore it.
_LEGACY_ID = "released_id"  # stored in pickles
#: For how many senders a class remembers that it has merged their variables.
_MAX_MERGED = 8


def reduce_class(
    cls: type, reduced: tuple[Any, ...], updates: list[Update], by_name: Callable[[Any], bool]
) -> tuple[Any, ...]:
    """Add the id to cloudpickle's reduction of a class; append what `apply_updates` needs to `updates`."""
    make, (*arguments, _random_id, _annotation), state, *_ = reduced
    namespace, slot_state = state
    # Python caches this when an object is first pickled or copied, which must not change the pickle of its class.
    namespace.pop("__slotnames__", None)
    state = with_annotations(cls, namespace), slot_state
    record = identify(cls)

    values = {}
    for path, variable in versioned_variables(cls, by_name).items():
        if variable.owner is cls and path not in namespace:
            continue  # inherited
        version = variable.version
        if variable.is_edited():
            source = CHANGED if is_in_program(record) else COMPUTED
            if source == CHANGED:
                version = version._replace(assigned=content_hash(variable.value))
            version = variable.record(version.changed(source, time.time_ns()))
        values[path] = version.packed(), variable.value
    state = virtual_subclasses.with_registrations(cls, with_members(cls, state), by_name)
    updates.append((cls, state, values))

    extra = None if record.legacy_id is None else {_LEGACY_ID: tuple(record.legacy_id)}
    load_arguments = (tuple(record.id), make, *arguments, None, extra)
    return _load_class, load_arguments, state, None, None, _fill_class


def constants(update: Update) -> Iterator[tuple[int, tuple[Any, ...]]]:
    """Yield the id and the reduction of each unchanged variable that is compared by identity."""
    cls, _, values = update
    for path, ((origin, source, *_), value) in values.items():
        if source in (INITIAL, RELOADED) and is_constant(value):
            arguments = tuple(identity.records[cls].id), path, origin, type(value)
            state = getattr(value, "__dict__", {})
            yield id(value), (_load_constant, arguments, state, None, None, _fill_constant)


def is_constant(value: Any) -> bool:
    """Return whether the value of a variable is a plain object that is compared by identity."""
    kind: Any = type(value)
    return kind is not FunctionType and special_method(kind, "__eq__") is object.__eq__ and is_plain(kind)


def is_plain(kind: type) -> bool:
    """Return whether an object of this class is no more than its ``__dict__``."""
    special = {"__new__", "__slots__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__"}
    return (
        type(kind) is type
        and kind is not type
        and not any(is_library_code(base) or special & vars(base).keys() for base in kind.__mro__[:-1])
    )


@contextmanager
def unpickling(purpose: Reload | Literal["restore"]) -> Iterator[None]:
    """Unpickle a checkpoint or a new application within the block, instead of a message."""
    before = thread.purpose
    thread.purpose = purpose
    try:
        yield
    finally:
        thread.purpose = before


# -- Unpickling. Checkpoints refer to these functions by name.


def _load_class(id: tuple[Any, ...], make: Callable[..., type], *arguments: Any) -> type:
    extra = arguments[-1]
    legacy_id = ClassId(*extra[_LEGACY_ID]) if extra else None
    return identity.resolve(ClassId(*id), lambda: make(*arguments), legacy_id)


def is_replaced(record: ClassRecord) -> bool:
    """Return whether a class takes all the variables that are being unpickled: it is new, or is being restored."""
    return not record.complete or (thread.purpose == "restore" and not is_in_program(record))


def _fill_class(cls: type, state: Any) -> None:
    if is_replaced(identity.records[cls]):
        replace_attributes(cls, state)


def _load_constant(id: tuple[Any, ...], path: str, origin: bytes, kind: type) -> Any:
    """Return the receiver's own object for a constant such as ``MISSING = object()``, or a new, empty one."""
    cls = identity.find(ClassId(*id))
    if cls is not None and identity.records[cls].complete:
        own = versioned_variables(cls, only=[path]).get(path)
        if own is not None and type(own.value) is kind and same_origin(own.version.origin, origin):
            return own.value
    return object.__new__(kind)


def _fill_constant(obj: Any, state: dict[str, Any]) -> None:
    if state and not vars(obj):
        vars(obj).update(state)


def apply_updates(value: Any, updates: list[Update]) -> Any:
    """Merge the variables of the classes in `value`, now that all its objects are complete; return it."""
    for cls, state, values in updates:
        virtual_subclasses.register(cls, state)
        record = identity.records[cls]
        if is_replaced(record):
            identity.upgrade(cls)
            record_versions(cls, values if thread.purpose == "restore" else as_received(values))
            record.complete = True
        elif not isinstance(thread.purpose, Reload):
            merged = identity.registry().merged
            versions = [version for version, _ in values.values()]
            if versions not in merged.get(id(cls), ()):
                merge(cls, state, as_received(values))
                merged[id(cls)] = [versions, *merged.get(id(cls), ())][:_MAX_MERGED]
    if isinstance(thread.purpose, Reload):
        thread.purpose.updates += updates
    return value
