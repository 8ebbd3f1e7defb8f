"""Converts what has arrived with other versions of classes to the versions that this process uses.

Unlike in a reload, nothing says which version is the newer one, or that an edit is meant. So a value fits only if it
loses no field, and gives no cause for doubt.
"""

from collections.abc import Iterable
from typing import Any

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.identity import Conflict, Name, PackageConflict, VariableConflict
from superlearner.pickling.classes.successors import Successors
from superlearner.pickling.conversion.conversion import Conversion, ConversionError
from superlearner.pickling.conversion.doubtful_edits import DoubtfulEdits
from superlearner.pickling.objects.model_upgrade import field_names, has_setstate


def other_versions(conflicts: Iterable[Conflict]) -> list[str]:
    """Return the names of the classes whose objects must not mix with this process's own."""
    names = []
    for conflict in conflicts:
        if isinstance(conflict, PackageConflict):
            names.append(conflict.class_name)
        # A model that only has other defaults is still one class.
        elif not isinstance(conflict, VariableConflict) and conflict[0] != conflict[1]:
            names.append(conflict[0].qualname)
    return list(dict.fromkeys(names))


def with_own_classes(value: Any, conflicts: list[Conflict]) -> Any:
    """Return a value that has just been loaded, with this process's classes; raise `ConversionError` unless it fits."""
    own_names = {}
    for conflict in conflicts:
        if isinstance(conflict, PackageConflict):
            raise ConversionError(conflict.change)
        if isinstance(conflict, VariableConflict):
            continue
        sent, own = conflict
        if sent != own:
            own_names[sent] = own.name
    if not own_names:
        return value

    def successor(cls: type) -> type:
        record = identity.records.get(cls)
        if record is None or record.id not in own_names:
            return cls
        own = _class_named(own_names[record.id])
        _check_fields(cls, own)
        return own

    conversion = Conversion(Successors(successor))
    try:
        converted = conversion.convert(value)
        conversion.check_held_classes()
    except DoubtfulEdits as error:
        raise ConversionError(str(error)) from None
    if conversion.warnings():
        raise ConversionError("the other version could misread its objects")
    return converted


def _class_named(name: Name) -> type:
    registry = identity.registry()
    cls = registry.current.get(name) if registry.sandbox else identity.defined(*name)
    if cls is None or name in registry.new_names:
        raise ConversionError(f"there is no class {name[1]} any more")
    return cls


def _check_fields(sent: type, own: type) -> None:
    """Refuse to drop a field, which may be all that tells two keys apart."""
    lost = [name for name in field_names(sent) if name not in field_names(own)]
    if lost and (has_setstate(sent) or not has_setstate(own)):
        raise ConversionError(f"the receiver's {own.__name__} has no field {', '.join(lost)}")
