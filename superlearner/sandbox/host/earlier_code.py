"""Saves the code that a reload replaces, for a rollback.

An application lacks the classes and functions that have only come in arguments. So the reply to a reload has them,
the scheduler keeps it with the version that was replaced, and a rollback brings it back.
"""

from contextlib import suppress
from typing import Any

from superlearner.errors import NotSerializable
from superlearner.otp.lowlevel import ClassHost, Kernel, ServerProcess
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.class_state import versions_kept
from superlearner.pickling.conversion.used_classes import used_by
from superlearner.sandbox.payloads.payload import dumps, loads

Name = tuple[str, str]
#: The scheduler keeps this much for each version, at most.
_MAX_BYTES = 16 * 2**20


def saved(kernel: Kernel, functions: dict[Name, Any], limit: int) -> bytes:
    """Pickle the `functions` and the named classes in use, except those that come with an actor's class.

    What cannot be pickled is left out, and so is everything if it has more than `limit` bytes.
    """
    own = class_identity.registry()
    servers = [process for process in kernel.processes.values() if isinstance(process, ServerProcess)]
    factories = [process.spec.args[0] for process in servers if isinstance(process.server, ClassHost)]
    included = used_by(factory for factory in factories if isinstance(factory, type))
    definitions = functions | {
        name: cls
        for name, cls in list(own.current.items())
        if cls not in included and name not in own.new_names and not class_identity.identify(cls).id.number
    }
    # Otherwise the sandbox's changes would seem newer than an edit that this reload brings.
    with versions_kept(list(own.classes.values())):
        data = _pickled(definitions) or _pickled(
            {name: one for name, one in definitions.items() if _pickled(one)}
        )
    return data if len(data) <= min(limit, _MAX_BYTES) else b""


def restored(reply: bytes) -> dict[Name, Any]:
    """Return the definitions in the reply to an earlier reload; none if they no longer load."""
    with suppress(NotSerializable):
        _, data = loads(reply)
        definitions: dict[Name, Any] = loads(data)
        return definitions
    return {}


def _pickled(value: Any) -> bytes:
    try:
        return dumps(value, cached=False)
    except NotSerializable:
        return b""
