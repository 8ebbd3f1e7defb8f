"""Builds the request for a reload: the application, and what the names in the stored state refer to in this program."""

from collections.abc import Callable, Iterable
from typing import Any

from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.core.control.version_history import digest
from superlearner.errors import MessageTooLarge, NotSerializable
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.successors import find_definition
from superlearner.sandbox.payloads import imported_code
from superlearner.sandbox.payloads.sent_sources import with_sources


def reload_request(application: Any, names: Iterable[tuple[str, str]], **options: Any) -> bytes:
    """Serialise the request. A definition that cannot be sent is left out; the sandbox warns if its state needs it."""
    checksums = imported_code.checksums(application)
    definitions = _definitions(names)
    try:
        return serialized_application(((application, definitions, checksums), options))
    except NotSerializable, MessageTooLarge:
        definitions = {name: found for name, found in definitions.items() if can_send(found)}
    return serialized_application(((application, definitions, checksums), options))


def next_version(application: Any, names: Iterable[tuple[str, str]]) -> Callable[[bytes], bytes]:
    """Return a function that gives the application of a reload, serialised, for the one that is running.

    The scheduler tells versions apart by their bytes. If only the classes or functions of arguments can have changed,
    their digest is appended, which pickle ignores; otherwise a rollback would skip the version before this one.
    """
    plain = serialized_application(application)
    others = [one for one in _definitions(names).values() if not _is_class_in(plain, one) and can_send(one)]
    marked = with_sources(plain + digest(b"".join(map(serialized_application, others))).encode())
    return lambda running: marked if others and running.startswith(plain) else plain


def _definitions(names: Iterable[tuple[str, str]]) -> dict[tuple[str, str], Any]:
    return {name: found for name in sorted(set(names)) if callable(found := find_definition(name))}


def _is_class_in(pickled: bytes, definition: Any) -> bool:
    return (
        isinstance(definition, type) and class_identity.identify(definition).id.definition.encode() in pickled
    )


def can_send(definition: Any) -> bool:
    """Return whether a class or function can be serialised."""
    try:
        serialized_application(definition)
    except NotSerializable, MessageTooLarge:
        return False
    return True
