"""Snapshots for checkpoints: the states of all servers between two messages, the children added by start_child, and
the options set by change_supervisor.

A snapshot is a dict with a pickle of each state, by its path in the supervision tree. It is the payload of a
``CheckpointVersion``, which nodes and stores never unpickle. Its format number is 1 in every release, because keys
that were added later are optional. Among them, ``python`` is the version that took it, ``versions`` has each
GenServer's ``StateVersion`` as a pickled tuple, ``shapes`` describes the imported classes in the states, ``answers``
has the stored replies, ``used_ids`` the request ids that outlast those, and ``stamps`` shows whether a retried request
may have been forgotten.
"""

import builtins
import copyreg
import io
import pickle
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, TypeAlias

from superlearner.errors import CheckpointFailed, StartFailed
from superlearner.errors.phrases import OTHER_BYTECODE
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.code_change import converts, refusal
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp._processes.process import Process
from superlearner.otp._processes.server import ServerProcess
from superlearner.otp._processes.supervision import SupervisorProcess
from superlearner.otp._runtime.restored_classes import ApplicationClasses
from superlearner.otp.messages import Exit, one_line
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.code_pickler import CodePickler, ModulesByName
from superlearner.pickling.classes.pickle_cache import dump_reusing
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.variables import unpickling
from superlearner.pickling.conversion.conversion import Conversion, unified
from superlearner.pickling.conversion.missing_classes import remedy_for_missing
from superlearner.pickling.objects.durable_dict import Saving, loading
from superlearner.pickling.objects.layouts import restoring
from superlearner.pickling.objects.loadable import CheckedReducers, Unloadable
from superlearner.pickling.objects.locks import once_unlocked
from superlearner.pickling.objects.model_upgrade import Mismatch
from superlearner.pickling.other_python.origin import THIS_PYTHON, python_of

_VERSION = 1
#: Minimum size of a large array, in bytes.
_LARGE_ARRAY = 2**20
#: The pickle of a state; or a list of it and the large arrays that were left out of it.
PickledState: TypeAlias = bytes | list[Any]


def dumps(value: Any, arrays: list[pickle.PickleBuffer] | None = None, of: type | None = None) -> bytes:
    """Pickle a value; if plain pickle fails, by value, with the classes of a notebook.

    Large arrays are not copied but appended to `arrays`, if that is given. Raises `Unloadable` for a value that could
    not be restored. A value that wraps an actor's object, or stands in for it, is pickled faster if `of` is that class.
    """

    def is_small(array: pickle.PickleBuffer) -> bool:
        content = array.raw()
        if arrays is None or len(content) < _LARGE_ARRAY:
            return True
        arrays.append(pickle.PickleBuffer(content))
        return False

    callback = None if arrays is None else is_small
    of = of or type(value)
    if _has_name(of):  # otherwise plain pickle would search the import path, only to fail
        try:
            with io.BytesIO() as file:
                pickler = pickle.Pickler(file, protocol=5, buffer_callback=callback)
                pickler.dispatch_table = reducers = CheckedReducers(copyreg.dispatch_table, value)
                pickler.dump(value)
                reducers.check_cycles(value)
                return file.getvalue()
        except Exception as error:
            if isinstance(error, Unloadable):
                raise
    try:
        return _by_value(CodePickler, value, of, arrays, callback)
    except Exception:
        return _by_value(ModulesByName, value, of, arrays, callback)


def _has_name(cls: type) -> bool:
    """Return whether a class is built in or may be found in its module, unlike one that arrived by value."""
    module = sys.modules.get(cls.__module__)
    return module is builtins or cls.__qualname__.partition(".")[0] in getattr(module, "__dict__", ())


def _new_pickler(cls: Any, value: Any, file: io.BytesIO, buffer_callback: Any = None) -> Any:
    # cloudpickle's table is a class attribute, which only __init__ reads.
    pickler = cls.__new__(cls)
    pickler.dispatch_table = CheckedReducers(cls.dispatch_table, value)
    pickler.__init__(file, protocol=5, buffer_callback=buffer_callback)
    return pickler


def _by_value(
    cls: Any, value: Any, of: type, arrays: list[pickle.PickleBuffer] | None, callback: Any
) -> bytes:
    """Pickle a value with a pickler of the class `cls`, which is based on cloudpickle's."""
    if arrays:  # left by the previous attempt
        arrays.clear()
    data, pickler = dump_reusing(value, partial(_new_pickler, cls, value), arrays, callback, of)
    pickler.dispatch_table.check_cycles(value)
    return data


def falling(kernel: Kernel) -> bool:
    """Return whether a part of the tree is shutting down, or may be: a supervisor has not handled a child's exit yet.

    A snapshot taken now would lack the processes that have already exited. If the sandbox were restarted from it, their
    states would be lost, although earlier snapshots had them.
    """
    return any(map(_is_falling, kernel.processes.values()))


def _is_falling(process: Process) -> bool:
    if isinstance(process, SupervisorProcess) and process.state is not None:
        return process.state.phase == "ending" or (process.has_dead_child and not process.suspended)
    # A recovering server that is about to exit takes the tree with it; its state may hold half of a crashed handler.
    exiting = process.status == "stopping" or process.parent not in process.kernel.processes
    return exiting and isinstance(process, ServerProcess) and process.recovers


def ended(kernel: Kernel) -> bool:
    """Return whether the whole tree has exited."""
    return kernel.root is None


def take(
    kernel: Kernel, *, in_place: bool = False, saving: Saving | None = None, stand_in: Any = None
) -> dict[str, Any]:
    """Return a snapshot. Each state is pickled separately; one that fails is skipped, with the reason.

    With `in_place`, large arrays are not copied: the snapshot has to be written before the next message is handled.
    With `saving`, it has only the latest changes of each `DurableDict`, and lists the ``segments`` with the rest.
    A `stand_in` is stored in place of an actor's object, and loads as that.

    Raises `CheckpointFailed` if the tree is `falling` or has exited, or a handler without a savepoint is running.
    """
    if kernel.in_place.excludes_checkpoint:
        raise CheckpointFailed(kernel.sandbox, "a method or handler is running")
    if falling(kernel) or ended(kernel):
        raise CheckpointFailed(kernel.sandbox, "its application is shutting down")
    found = _collect(kernel.processes.values(), in_place=in_place, saving=saving, stand_in=stand_in)
    if saving is not None:
        found["segments"] = saving.needed
    snapshot = {"version": _VERSION, "python": THIS_PYTHON, "next_serial": kernel.next_serial, **found}
    if any(kernel.ended.values()):
        snapshot["ended"] = kernel.ended
    if shapes := identity.registry().shapes:
        snapshot["shapes"] = shapes.copy()
    if former_names := identity.registry().former_names:
        snapshot["former_names"] = former_names
        snapshot["new_names"] = identity.registry().new_names
    return snapshot


def _collect(
    processes: Iterable[Process],
    *,
    in_place: bool = False,
    saving: Saving | None = None,
    stand_in: Any = None,
) -> dict[str, dict[tuple[Any, ...], Any]]:
    states: dict[tuple[Any, ...], PickledState] = {}
    versions: dict[tuple[Any, ...], bytes] = {}
    children: dict[tuple[Any, ...], bytes] = {}
    options: dict[tuple[Any, ...], dict[str, Any]] = {}
    skipped: dict[tuple[Any, ...], str] = {}
    for process in processes:
        if process.path is None:
            continue
        if isinstance(process, ServerProcess) and process.status != "starting":
            _put(states, skipped, process.path, _dumper(process, stand_in, in_place=in_place, saving=saving))
            if process.pickled_version is None:
                process.pickled_version = _pickled_version(process)
            if process.pickled_version and process.path in states:
                versions[process.path] = process.pickled_version
            if process.attribute_check is not None:
                process.attribute_check.check()
        elif isinstance(process, SupervisorProcess) and process.state is not None:
            added = [(child.key, child.spec) for child in process.state.children.values() if child.added]
            if added:
                _put(children, skipped, process.path, partial(dumps, added))
            if process.state.adjusted:
                options[process.path] = process.state.options()
    return {
        "states": states,
        "versions": versions,
        "children": children,
        "options": options,
        "skipped": skipped,
    }


def _pickled_version(process: ServerProcess) -> bytes:
    """Pickle the version of a state. The result is empty for an actor, or if a restore could not compare it."""
    if isinstance(process.server, ClassHost):
        return b""
    version = process.version._replace(saved_without_code_change=not converts(type(process.server)))
    try:
        pickled = dumps(tuple(version))
        return pickled if pickle.loads(pickled)[0] == version.current else b""
    except Exception:  # `version` may be any attribute
        return b""


def _dumper(
    process: ServerProcess, stand_in: Any, *, in_place: bool, saving: Saving | None
) -> Callable[[], Any]:
    """Return a function that pickles the state of a server."""
    host = process.server if isinstance(process.server, ClassHost) else None
    actor = host.saved(stand_in or process.state) if host else None

    def pickled() -> PickledState:
        state = actor if host else process.savepoints.saved(process.state)
        return _pickled(state, type(process.state), in_place=in_place)

    dump: Callable[[], Any] = pickled
    if saving is not None:
        dump = partial(saving.dump, process.path, dump)
    if host:
        dump = partial(host.dump, dump)
    return partial(once_unlocked, dump)


def live_data(kernel: Kernel) -> list[Any]:
    """Return the objects that a reload converts: the states and attributes of servers, and the specs of children."""
    found: list[Any] = []
    for process in kernel.processes.values():
        if isinstance(process, ServerProcess) and process.status != "starting":
            server = process.server
            besides = server.saved(process.state) if isinstance(server, ClassHost) else server
            found.append((besides, process.state))
        elif isinstance(process, SupervisorProcess) and process.state is not None:
            found += [child.spec for child in process.state.children.values() if child.added]
    return found


def check_attributes(kernel: Kernel) -> None:
    """Warn about data outside of the states, as `take` does; for a snapshot that another process takes."""
    for process in kernel.processes.values():
        if isinstance(process, ServerProcess) and process.attribute_check is not None:
            process.attribute_check.check()


def _pickled(state: Any, of: type, *, in_place: bool) -> PickledState:
    """Pickle a state; with `in_place`, its large arrays follow the pickle instead of being copied into it."""
    arrays: list[pickle.PickleBuffer] | None = [] if in_place else None
    pickled = dumps(state, arrays, of)
    return [pickled, *arrays] if arrays else pickled


def _put(into: dict[Any, Any], skipped: dict[Any, str], path: Any, dump: Callable[[], Any]) -> None:
    """Store the result of `dump` in `into`, or why it failed in `skipped`."""
    try:
        into[path] = dump()
    except Exception as error:  # recorded in the snapshot; the other states are kept
        skipped[path] = describe_failure(error)


def describe_failure(error: Exception) -> str:
    """Return why a state could not be pickled."""
    return str(error) if isinstance(error, Unloadable) else f"{type(error).__name__}: {error}"


def prepare(kernel: Kernel, snapshot: dict[str, Any] | None) -> None:
    """Have each process restore its state from `snapshot` at its first start; a host adds the ``contents``.

    For a snapshot of another Python, it also adds the ``classes`` that load it.
    """
    if snapshot is None:
        return
    if snapshot.get("version") != _VERSION:
        raise StartFailed(
            f"the snapshot has version {snapshot.get('version')!r}, but only {_VERSION} can be read"
        )
    contents = snapshot.pop("contents", {})  # not kept for longer than the states that need them
    kernel.restored_classes = snapshot.pop("classes", None) or _own_classes(snapshot)
    kernel.saved_states = {
        path: partial(_load, kernel, state, contents) for path, state in snapshot["states"].items()
    }
    kernel.saved_children = {
        path: partial(pickle.loads, added) for path, added in snapshot["children"].items()
    }
    kernel.saved_options = dict(snapshot.get("options", {}))  # missing in snapshots of older versions
    kernel.saved_versions = dict(snapshot.get("versions", {}))
    kernel.ended |= snapshot.get("ended", {})
    identity.registry().former_names |= snapshot.get("former_names", {})
    identity.registry().new_names |= snapshot.get("new_names", {})
    kernel.next_serial = max(kernel.next_serial, snapshot["next_serial"])


def _own_classes(snapshot: dict[str, Any]) -> ApplicationClasses:
    pickles = (parts(one)[0] for kind in ("states", "children") for one in snapshot[kind].values())
    python = (
        None if snapshot.get("python") == THIS_PYTHON else next(filter(None, map(python_of, pickles)), None)
    )
    if python not in (None, THIS_PYTHON):
        raise StartFailed(f"{OTHER_BYTECODE} {python}, but this process runs Python {THIS_PYTHON}")
    return ApplicationClasses(snapshot.get("shapes", {}))


@contextmanager
def ended_kept(kernel: Kernel, processes: list[Process]) -> Iterator[None]:
    """Save the data of these processes if they exit within the block, for `ended_restored`."""
    # A supervisor drops its children when it exits, whereas a server's state is final only then.
    supervisors = [process for process in processes if isinstance(process, SupervisorProcess)]
    found = _collect(supervisors)
    yield
    servers = _collect([process for process in processes if process.dead])
    found["states"] = servers["states"]
    found["versions"] = servers["versions"]
    for kind, kept in kernel.ended.items():
        # Discard the children and options that were saved for an earlier supervisor at the same path.
        for supervisor in supervisors:
            kept.pop(supervisor.path or (), None)
        kept.update(found[kind])


@contextmanager
def ended_restored(kernel: Kernel, conversion: Conversion) -> Iterator[None]:
    """Restore the states of processes that reloads have stopped, if they start within the block."""
    before = kernel.saved_states, kernel.saved_versions, kernel.saved_children, kernel.saved_options
    states = kernel.ended["states"]
    children = kernel.ended["children"]
    options = kernel.ended["options"]
    kernel.saved_states = {path: partial(_load_ended, state, conversion) for path, state in states.items()}
    kernel.saved_versions = dict(kernel.ended["versions"])
    kernel.saved_children = {
        path: partial(_load_ended, added, conversion) for path, added in children.items()
    }
    kernel.saved_options = dict(options)
    try:
        yield
        kernel.ended = {
            "states": {path: states[path] for path in kernel.saved_states},
            "versions": kernel.saved_versions,
            "children": {path: children[path] for path in kernel.saved_children},
            "options": kernel.saved_options,
        }
    finally:
        kernel.saved_states, kernel.saved_versions, kernel.saved_children, kernel.saved_options = before


def _load_ended(pickled: bytes, conversion: Conversion) -> Any:
    """Unpickle the data of a stopped process for the code of a reload, whose variables stay as they are."""
    with unpickling(Reload()):
        loaded = pickle.loads(pickled)
    return conversion.convert(loaded)


def parts(state: PickledState) -> list[Any]:
    """Return the pickle of a state, followed by its large arrays."""
    return [state] if isinstance(state, bytes) else state


def _load(kernel: Kernel, state: PickledState, contents: dict[Any, bytes]) -> Any:
    """Unpickle a state, with the class attributes and globals that it was saved with."""

    def report(reason: str) -> None:
        advice = "The copies compare as different. Merge the duplicate keys in a method, and then reload."
        detail = {"risk": "classes", "advice": advice}
        kernel.loop.call_soon_threadsafe(
            partial(kernel.record, "state_at_risk", reason=reason, detail=detail)
        )

    pickled, *arrays = parts(state)
    try:
        with unpickling("restore"), loading(contents), restoring():
            loaded = kernel.restored_classes.loads(pickled, arrays)
    except Exit:
        raise
    except Mismatch as error:
        raise refusal(str(error)) from error
    except Exception as error:
        if (remedy := remedy_for_missing(error, kernel.restored_classes.stored_names())) is not None:
            raise refusal(f"{type(error).__name__}: {error}. {remedy}") from error
        # A missing package; or, say, a new __setstate__ that raises.
        if isinstance(error, ImportError | AttributeError) or kernel.restored_classes.edited():
            raise refusal(one_line(error)) from error
        raise
    return unified(loaded, report)
