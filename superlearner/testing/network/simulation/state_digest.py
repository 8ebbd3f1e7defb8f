"""Tells whether a member's data has changed, without keeping a copy of it."""

from __future__ import annotations

import io
import pickle
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from superlearner.testing.network.simulation.variables import variable_contents

if TYPE_CHECKING:
    from superlearner.testing.network.simulation.member import Instance

#: Objects of these packages, such as timers and tasks, lead to the whole simulation.
_OPAQUE_PACKAGES = frozenset({"superlearner", "asyncio", "_asyncio"})


class _Pickler(pickle.Pickler):
    """Writes only the identity of code, of opaque objects, and of what cannot be pickled, such as a lock.

    Unlike ``persistent_id``, this hook is not called for numbers, strings and built-in containers, which stay fast.
    """

    def reducer_override(self, value: Any) -> Any:
        if value is int:  # it stands for every identity
            return NotImplemented
        if _is_opaque(type(value)):
            return int, (id(value),)
        try:
            return value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        except Exception:  # the user's __reduce__ may raise anything
            return int, (id(value),)


def _is_opaque(kind: type) -> bool:
    is_code = issubclass(kind, type | FunctionType | ModuleType)
    return is_code or kind.__module__.partition(".")[0] in _OPAQUE_PACKAGES


def state_digest(instance: Instance) -> object:
    """Return a value that changes with a member's state, its server's attributes or its globals."""
    process = instance.server
    data = process.state, getattr(process.server, "__dict__", None), list(instance.globals.values())
    file = io.BytesIO()
    try:
        _Pickler(file, pickle.HIGHEST_PROTOCOL).dump(data)
    except Exception:  # it is nested too deeply, say
        return variable_contents(process)
    return file.getvalue()
