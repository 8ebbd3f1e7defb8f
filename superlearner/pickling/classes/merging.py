"""Merges the variables that a message brings into the class that the receiver already has.

A sandbox never takes a variable that it has changed itself: that is part of its state.

A global is shared with the rest of its module, which a message should not disturb. So if a sandbox has changed a
global, or a second program starts with another value, only the class that arrives sees the new value in the receiver.
From then on that class has its own globals, which follow the module's whenever an object of the class is sent.

A class that is registered with an ABC is registered in the actor too; the registration arrives with the next object
of either class. A client does not receive registrations between its own classes.
"""

from collections.abc import Container, Mapping
from typing import Any, NamedTuple, cast

from superlearner.pickling.classes import identity, models
from superlearner.pickling.classes.class_state import (
    GlobalVersions,
    Values,
    Variable,
    content_hash,
    find_variables,
    is_code,
    is_in_program,
    record_versions,
    replace_attributes,
    versioned_variables,
)
from superlearner.pickling.classes.identity import VariableConflict, thread
from superlearner.pickling.classes.versions import CHANGED, COMPUTED, INITIAL, Version, accepts, is_missed


def as_received(values: Values) -> Values:
    """Return the variables of a message with versions that do not count as the receiver's own changes."""
    return {path: (Version(*packed).received().packed(), value) for path, (packed, value) in values.items()}


def merge(cls: type, state: Any, values: Values) -> None:
    """Take the variables of a message's class that are newer than the receiver's."""
    record = identity.records[cls]
    namespace, _ = state
    own = versioned_variables(cls, only=values)
    if _declares_otherwise(cls, namespace, values, own):
        if thread.conflicts is not None:
            thread.conflicts.append((record.id, record.id))
        return

    in_program = is_in_program(record)
    in_sandbox = identity.registry().sandbox
    taken: dict[str, _Change] = {}
    for path, (packed, value) in values.items():
        version = Version(*packed)
        if path in own:
            variable = own[path]
            is_news = _wants(variable, version, in_program=in_program) or (
                in_sandbox and is_missed(version, variable.version)
            )
        else:
            variable = Variable(cls, path, None, cast("Any", record.versions), path)
            is_news = path in namespace and _wants_new(variable, version, in_program=in_program)
        if (
            not is_news
            or models.is_generated(variable.name, value)
            or (record.defined_here and is_code(value))
        ):
            continue
        # An attribute that has only a version was deleted.
        if in_sandbox and (variable.has_own_change() if path in own else path in variable.versions):
            _report(cls, variable, value)
            continue
        if path in own:
            version = version._replace(superseded=variable.version.superseded)
        taken[path] = _Change(variable, version, value)

    if all(change.applies_in_place(cls) for change in taken.values()):
        for variable, version, value in taken.values():
            variable.assign(value)
            variable._replace(value=value).record(version)
    else:
        versions = values | {path: (change.version.packed(), change.value) for path, change in taken.items()}
        _take_code(cls, state, versions, own, taken)


class _Change(NamedTuple):
    """A value that a variable takes from a message."""

    variable: Variable
    version: Version
    value: Any

    def applies_in_place(self, cls: type) -> bool:
        """Return False for new code, and for the globals of another program or sandbox."""
        return not is_code(self.value) and (self.variable.owner is cls or self.version.source == CHANGED)


def _declares_otherwise(cls: type, sent: Mapping[str, Any], values: Values, own: dict[str, Variable]) -> bool:
    """Return whether the attributes that were `sent` are those of a model with other defaults or validators."""
    shared = [name for name in models.DECLARING if name in values and name in own]
    if all(Version(*values[name][0]).origin == own[name].version.origin for name in shared):
        return False
    # The origins also cover details that differ between two runs of one definition.
    current = vars(cls)
    if not (models.is_resolved(current) and models.is_resolved(sent)):
        return False
    declared = models.declarations({**current, **sent})  # cloudpickle leaves out what a base class has too
    return content_hash(declared) != content_hash(models.declarations(current))


def _wants(variable: Variable, version: Version, *, in_program: bool) -> bool:
    known = variable.version
    # Detecting an edit is slow, and can only rule the value out.
    if not accepts(version, known, edited=False, in_program=in_program):
        return False
    if (version.origin, version.source, version.since) == (known.origin, known.source, known.since):
        return False
    return accepts(version, known, edited=variable.is_edited(), in_program=in_program)


def _wants_new(attribute: Variable, version: Version, *, in_program: bool) -> bool:
    """Return whether a class takes an attribute that it does not have."""
    if in_program and version.source != COMPUTED:
        return False
    was_deleted = attribute.key in attribute.versions
    return not was_deleted or version.since > attribute.version.since


def _report(cls: type, variable: Variable, sent: Any) -> None:
    """Note for the sender that a variable keeps its value, unless that equals the one that was `sent`."""
    if thread.conflicts is None or variable.fingerprint() == variable._replace(value=sent).fingerprint():
        return
    is_attribute = variable.owner is cls
    title = f"{cls.__qualname__}.{variable.name}" if is_attribute else f"the variable {variable.name}"
    thread.conflicts.append(VariableConflict(title))


def _take_code(
    cls: type, state: Any, values: Values, own: dict[str, Variable], taken: Container[str]
) -> None:
    """Give a class the functions of a message, whose globals are separate from the rest of the module.

    The variables in `own` that were not `taken` keep their values.
    """
    kept = {
        path
        for path, variable in own.items()
        if not variable.is_definition() or variable.version.source != INITIAL or variable.is_edited()
    }
    replace_attributes(cls, state)
    record_versions(cls, values)
    for path, new in find_variables(cls).items():
        old = own.get(path)
        if old is None:
            continue
        if path in kept and path not in taken:
            new.assign(old.value)
            new.versions[new.key] = old.versions[old.key]
        if type(new.versions) is type(old.versions) is GlobalVersions and new.owner is not old.owner:
            new.versions.sources[new.name] = old.versions.sources.get(old.name, (old.owner, old.value))
