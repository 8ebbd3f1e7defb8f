"""Pickles code by value: functions and classes of a notebook, and of modules beside it.

Based on `CodePickler`. This module adds a check of the Python version, and the sender's import
folders: a sandbox on the same machine finds later imports of the code there.
"""

import io
import pickle
import sys
from collections import ChainMap
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, Self

from superlearner._util.stored_names import stored_as
from superlearner.errors.phrases import OTHER_BYTECODE
from superlearner.pickling.classes.code_pickler import (  # noqa: F401 - stored applications refer to these here
    CodePickler,
    ModulesByName,
    _fill_cache,
    _fill_dispatcher,
    _new_cache,
    _new_dispatcher,
)
from superlearner.pickling.classes.pickle_cache import dump_reusing
from superlearner.pickling.objects.layouts import reducer_with_names
from superlearner.pickling.other_python.origin import THIS_PYTHON, VERSION, python_of
from superlearner.sandbox.payloads.parcel import LARGE, Deferred

__name__ = stored_as("sandbox.pickling.by_value")

#: In place of a snapshot's ``python``. Releases up to 0.11.0 have recorded it only for a script's code.
LEGACY_PYTHON = "python_of_code"
#: Separates an application from its `Handover`. It is stored, so it must not change.
_HANDOVER = b"\nsuperlearner handover\n"
_imports_from_senders = False


class PythonVersionMismatch(Exception):
    """The code was pickled by another version of Python."""


class ForeignSnapshot(NamedTuple):
    """A checkpoint that another Python has pickled by value as a whole, so that not even its outline loads here."""

    data: bytes


class Handover(NamedTuple):
    """What a program sends to a sandbox that another Python has stored, besides its application.

    It follows the application's pickle, where pickle ignores it. So it is stored with that, and a conversion that a
    crash has interrupted is repeated without the program.
    """

    #: What the program has found for the names that the sandbox has asked for.
    definitions: Mapping[tuple[str, str], list[Any]]
    #: The names in ``accept_edits``.
    accepted: tuple[str, ...] = ()
    #: Whether the sandbox only tries the conversion, and then fails.
    is_trial: bool = False

    def after(self, application: bytes, dumps: Callable[[Any], bytes]) -> bytes:
        """Return a pickled application, followed by this."""
        return application + _HANDOVER + dumps(tuple(self))

    @staticmethod
    def follows(application: bytes) -> bool:
        """Return whether one follows a pickled application."""
        return _HANDOVER in application

    @classmethod
    def of(cls, application: bytes) -> Self | None:
        """Load the one that follows a pickled application, if any."""
        return cls(*pickle.loads(application.rpartition(_HANDOVER)[2])) if cls.follows(application) else None


def with_code(
    value: Any,
    protocol: int,
    folders: Collection[str],
    *,
    modules_by_name: bool = False,
    buffers: bool = False,
    cached: bool = True,
) -> object:
    """Return an object that plain pickle serialises as `value`, with its code.

    `folders` are this process's import folders. With `buffers`, large arrays are not copied yet. With `cached`, the
    pickle of a class may be reused.
    """
    large: list[pickle.PickleBuffer] = []

    def in_band(buffer: pickle.PickleBuffer) -> bool:
        if buffer.raw().nbytes < LARGE:
            return True
        large.append(buffer)
        return False

    kind = _PicklerByName if modules_by_name else _Pickler
    callback = in_band if buffers else None
    if cached:
        data, _ = dump_reusing(value, partial(kind, protocol=protocol), large, callback)
    else:
        file = io.BytesIO()
        kind(file, protocol=protocol, buffer_callback=callback).dump(value)
        data = file.getvalue()
    return Deferred(_rebuild, VERSION, tuple(folders), data, *large)


def import_from_senders() -> None:
    """Import modules from the folders of senders, too, in this process and those forked from it.

    Only sandboxes do this. If a Dask scheduler could import a module that its workers cannot, it would pass on tasks
    that kill them.
    """
    global _imports_from_senders  # noqa: PLW0603 - set once for the whole OS process
    _imports_from_senders = True


def check_python(python: str | None) -> None:
    """Raise `PythonVersionMismatch` if some code comes from another version of Python."""
    if python not in (None, THIS_PYTHON):
        raise PythonVersionMismatch(f"{OTHER_BYTECODE} {python}, but this process runs Python {THIS_PYTHON}")


def _checked(version: tuple[int, int], snapshot: dict[str, Any]) -> dict[str, Any]:
    """Load a checkpoint that has `LEGACY_PYTHON`."""
    return snapshot | {LEGACY_PYTHON: "{}.{}".format(*version)}


def _rebuild(version: tuple[int, int], folders: Collection[str], data: bytes, *buffers: Any) -> Any:
    check_python("{}.{}".format(*version))
    if _imports_from_senders:
        # At the end, so that modules installed here have priority.
        sys.path.extend(folder for folder in folders if folder not in sys.path and Path(folder).is_dir())
    return pickle.loads(data, buffers=buffers)


def objects_in(data: bytes) -> Iterator[Any]:
    """Load a pickle of `with_code`, and yield every object that this creates, even the code of a class known here."""
    check_python(python_of(data))
    found: list[Any] = []

    def rebuild(_version: tuple[int, int], _folders: Collection[str], inner: bytes) -> Any:
        unpickler = pickle.Unpickler(io.BytesIO(inner))
        value = unpickler.load()
        found.extend(unpickler.memo.copy().values())
        return value

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            obj = super().find_class(module, name)
            return rebuild if obj is _rebuild else obj

    Unpickler(io.BytesIO(data)).load()
    yield from found


def _reduce_file(file: io.TextIOWrapper) -> Any:
    if file not in (sys.stdout, sys.stderr) and file.writable():
        # cloudpickle would send a StringIO, and writes to it would never reach the file.
        raise pickle.PicklingError("a file that is open for writing cannot be sent; pass its path")
    return CodePickler.dispatch_table[io.TextIOWrapper](file)


def _reduce_with_slots(obj: Any) -> Any:
    """Send each slot only as a slot.

    A copy of a class keeps its slots in a ``__dict__``, which the objects of the original class do not have.
    """
    reduced = obj.__reduce_ex__(5)
    match reduced:
        case (make, arguments, (dict(attributes), dict(slots)), *rest):
            others = {name: value for name, value in attributes.items() if name not in slots}
            return make, arguments, (others or None, slots), *rest
    return reduced


class _Reducers(ChainMap[type, Callable[..., Any]]):
    def __missing__(self, cls: type) -> Callable[..., Any]:
        if with_names := reducer_with_names(cls):
            return with_names
        has_both = cls.__dictoffset__ and "__slots__" in vars(cls)
        if has_both and not hasattr(cls, "__setstate__") and not issubclass(cls, type):
            return _reduce_with_slots
        raise KeyError(cls)


class _Pickler(CodePickler):
    dispatch_table = _Reducers({io.TextIOWrapper: _reduce_file}, *CodePickler.dispatch_table.maps)


class _PicklerByName(_Pickler, ModulesByName):
    """Also pickles modules by name where it can."""
