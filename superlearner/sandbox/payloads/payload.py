"""Serialises values between clients and the processes of sandboxes.

Only the two ends read a payload; scheduler, worker and instance pass it on as bytes. Plain pickle is tried first, as it
is several times as fast. cloudpickle handles the rest: lambdas, and code defined in a notebook cell or in a module
beside it, which the other side could not import. Both add the names of enum members and fields, as the other side may
have another version of their package.

>>> loads(dumps({"answer": 42}))
{'answer': 42}
>>> loads(dumps(lambda x: x + 1))(41)
42
"""

import contextvars
import functools
import io
import pickle
import sys
import threading
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

from superlearner._util.interrupts import locked, raise_if_interrupt, suppress_errors
from superlearner._util.stored_names import stored_as
from superlearner.errors import MessageTooLarge, NotSerializable, ProcessDied, SuperlearnerError, in_words
from superlearner.errors.phrases import NOT_UNPICKLED
from superlearner.otp.lowlevel import snapshots
from superlearner.otp.messages import explain
from superlearner.pickling.classes import cloudpickle_hook
from superlearner.pickling.classes import copies as class_copies
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.copied_modules import with_copied_modules
from superlearner.pickling.classes.global_generators import holds_global_generator
from superlearner.pickling.objects.layouts import pickler_with_names
from superlearner.pickling.objects.model_upgrade import Mismatch
from superlearner.pickling.other_python.origin import WITH_CODE, is_foreign, python_of
from superlearner.sandbox.payloads import by_value
from superlearner.sandbox.payloads.error_chains import (
    Chain,
    add_frames,
    chain_of,
    drop_tracebacks,
    restore_chain,
    with_chain,
)
from superlearner.sandbox.payloads.local_modules import is_in_environment, local_modules
from superlearner.sandbox.payloads.parcel import LARGE, Deferred, HoldsParcel, Parcel, Payload, size_of
from superlearner.sandbox.payloads.pickled_imports import PickledImports
from superlearner.sandbox.payloads.unpicklable import find_unpicklable

__name__ = stored_as("sandbox.pickling.payload")

#: Maximum length of an exception's message, and of its traceback.
LONGEST_TEXT = 64 * 1024
_PROTOCOL = 5
#: The lowest possible size limit in bytes; it is not looked up for smaller messages.
_ALWAYS_ALLOWED = 64 * 1024
#: Types whose pickle contains no class, and so no module that must be pickled by value.
_PLAIN_TYPES = frozenset({bool, bytes, float, int, str, type(None)})
_SMALL_TYPES = _PLAIN_TYPES - {bytes, str}
#: The opcode of a class or function; an integer is found faster than a string of one byte.
(_STACK_GLOBAL,) = pickle.STACK_GLOBAL


def dumps(value: Any, what: str = "the request", *, cached: bool = True) -> bytes:
    """Serialise a value, or raise `NotSerializable`; `what` names it in the error message.

    Classes and functions of a notebook, or of a module beside it, are pickled by value. With `cached`, the pickle of a
    class may be reused, which is faster, but makes the bytes depend on what was serialised before.
    """
    file = io.BytesIO()
    try:
        pickler_with_names(file).dump(value)
    except Exception as error:
        raise_if_interrupt(error)
        # Plain pickle refuses lambdas and local classes; cloudpickle accepts them, or gives a better reason.
        return pickle.dumps(_by_value(value, what, cached=cached), _PROTOCOL)
    data = file.getvalue()
    if type(value) in _PLAIN_TYPES or _is_portable(data, value):
        return data
    return pickle.dumps(_by_value(value, what, cached=cached), _PROTOCOL)


def dumps_snapshot(snapshot: Mapping[str, Any]) -> bytes:
    """Serialise a snapshot. Its states are pickles already."""
    try:
        return _dumps_tree(snapshot)
    except Exception:  # a child's id is of a class that arrived by value
        return dumps(snapshot, "the checkpoint")


def loads_snapshot(data: bytes | memoryview) -> dict[str, Any] | by_value.ForeignSnapshot:
    """Deserialise a snapshot, but not its states."""
    # Release 0.1.0 has not recorded its Python, but has also pickled only the states by value.
    if WITH_CODE.match(data) and is_foreign(whole := bytes(data)):
        return by_value.ForeignSnapshot(whole)
    snapshot: dict[str, Any] = loads(data, "the checkpoint")
    return snapshot


def _dumps_tree(value: Any) -> bytes:
    """Pickle without tracking shared objects, which halves the time for a thousand request ids."""
    file = io.BytesIO()
    pickler = pickler_with_names(file)  # a child's id may be an enum member
    pickler.fast = True
    pickler.dump(value)
    return file.getvalue()


def dumps_message(value: Any, what: str = "the request", limit: Callable[[], int] | None = None) -> Payload:
    """Serialise a value as `dumps` does; a large one becomes a `Parcel`, into which its data is copied once.

    The value may contain one `Parcel`. Raises `MessageTooLarge`, without copying its arrays, if it has more than
    ``limit()`` bytes.
    """
    if type(value) in _SMALL_TYPES and len(data := pickle.dumps(value, _PROTOCOL)) < _ALWAYS_ALLOWED:
        return data
    try:
        pickled = _idle.pop()
    except IndexError:
        pickled = _Pickled()

    try:
        pickled.pickler.dump(value)
        small = pickled.take_if_small()
        if small is not None and (_STACK_GLOBAL not in small or _is_portable(small, value)):
            return small
        is_plain = small is None and (type(value) in _PLAIN_TYPES or pickled.is_portable(value))
    except HoldsParcel:
        return Parcel.around(value)
    except Exception as error:
        raise_if_interrupt(error)
        is_plain = False
    if is_plain:
        return pickled.payload(what, limit)
    del pickled  # frees the first attempt
    return dumps_with_code(value, what, limit)


def dumps_with_code(value: Any, what: str, limit: Callable[[], int] | None) -> Payload:
    """Serialise as `dumps_message` does, without trying plain pickle, which waits for imports in other threads."""
    pickled = _Pickled()
    pickled.pickler.dump(_by_value(value, what, buffers=True))
    return pickled.payload(what, limit)


def _in_band(large: list[memoryview], buffer: pickle.PickleBuffer) -> bool:
    raw = buffer.raw()
    if raw.nbytes < LARGE:
        return True
    large.append(raw)
    return False


class _Pickled:
    """A pickler and its output, which has references to large byte strings and arrays instead of copies."""

    __slots__ = ("_written", "buffers", "pickler")

    def __init__(self) -> None:
        self._written: list[Any] = []
        self.buffers: list[memoryview] = []
        # The pickler must not refer to `self`: a cycle would keep large values alive.
        file = SimpleNamespace(write=self._written.append)
        self.pickler: Any = pickler_with_names(file, functools.partial(_in_band, self.buffers))

    @property
    def pieces(self) -> list[Any]:
        return [piece.raw() if type(piece) is pickle.PickleBuffer else piece for piece in self._written]

    def take_if_small(self) -> bytes | None:
        """Return the pickle if it is small; the caller must not use this object after that."""
        written = self._written
        if len(written) > 1 or self.buffers or len(written[0]) >= _ALWAYS_ALLOWED:
            return None
        data: bytes = written.pop()
        self.pickler.memo = {}
        self.pickler.dispatch_table.clear()
        _idle.append(self)  # last, since another thread may take it immediately
        return data

    def is_portable(self, value: Any) -> bool:
        if len(self.pieces) == 1:
            return _is_portable(self.pieces[0], value)
        # Opcodes are in pieces that begin with PROTO or FRAME; the others are the data of one object each.
        frames = [piece for piece in self.pieces if piece[:1] in (pickle.PROTO, pickle.FRAME)]
        if not any(map(local_modules.pattern_with_generators().search, frames)):
            return True
        return not any(map(local_modules.pattern().search, frames)) and not holds_global_generator(value)

    def payload(self, what: str, limit: Callable[[], int] | None) -> Payload:
        size = size_of(self.pieces + self.buffers)
        if size >= _ALWAYS_ALLOWED and limit is not None:
            allowed = limit()
            if size > allowed:
                raise MessageTooLarge(what, size, allowed)
        return b"".join(self.pieces) if size < LARGE else Parcel.of(self.pieces, self.buffers)


#: Empty picklers that no thread is using. Creating one takes longer than pickling a small message.
_idle: list[_Pickled] = []


def _is_portable(data: bytes, value: Any) -> bool:
    """Return whether the plain pickle of a value can be sent: it has no local code, and copies no global generator."""
    # A false match, for example "__main__" in a string, only costs time.
    if _STACK_GLOBAL not in data or local_modules.pattern_with_generators().search(data) is None:
        return True
    return not has_local_code(data) and not holds_global_generator(value)


def has_local_code(data: bytes) -> bool:
    """Return whether a pickle refers to a module that the other side cannot import, or contains its code."""
    # Most messages have no class or function, and finding the modules takes ten milliseconds.
    return _STACK_GLOBAL in data and local_modules.pattern().search(data) is not None


def loads(data: Payload | memoryview, what: str = "the message") -> Any:
    """Deserialise a value from any ``dumps`` function here; raise `NotSerializable` if that fails."""
    try:
        if what == "the application":  # release 0.1.0 has not recorded its Python
            by_value.check_python(python_of(bytes(data)))
        return data.load() if type(data) is Parcel else pickle.loads(data)  # type: ignore[arg-type]
    except by_value.PythonVersionMismatch as error:
        refused = NotSerializable(what, str(error))
        refused.advice = "Run clients and workers with the same version of Python."
        raise refused from None
    except Mismatch as error:
        refused = NotSerializable(what, f"it comes from another version of a package: {error}")
        refused.advice = "Install the same version on clients and nodes, and restart the side that is behind."
        raise refused from None
    except Exception as error:
        raise_if_interrupt(error)
        raise NotSerializable(what, f"{NOT_UNPICKLED}: {_one_line(error)}") from error


def loads_comparing(
    data: Payload, what: str, task: class_copies.Task | None = None
) -> tuple[Any, list[class_identity.Conflict]]:
    """Deserialise as `loads` does; also return the classes in it that this process has a different version of.

    `task` is the Dask task whose classes the value gets.
    """
    if task is not None:
        context = contextvars.copy_context()
        context.run(class_copies.task_in_context.set, task)
        return context.run(loads_comparing, data, what)
    thread = class_identity.thread
    conflicts: list[class_identity.Conflict] = []
    thread.conflicts = conflicts
    try:
        return loads(data, what), conflicts
    finally:
        thread.conflicts = None


def dumps_error(error: BaseException, what: str = "the error") -> bytes:
    """Serialise an exception with its chain, in which each one has its frames as a note; `loads` restores it.

    An exception that cannot be pickled becomes a `SuperlearnerError` with its message. Strings are truncated at 64 KiB.
    This never raises.
    """
    no_chain = Chain(frames="", earlier=None, members=[])
    chain = chain_of(error, lambda earlier: _dumps_error(earlier, None, no_chain, what))
    return _dumps_error(error, error.__cause__, chain, what)


def loaded_error(pickled: Payload) -> BaseException:
    """Return a method's exception, or why it does not load, without its frames."""
    try:
        error: BaseException = loads(pickled, "the error")
    except SuperlearnerError as unloadable:
        return unloadable
    drop_tracebacks(error)
    return error


def _dumps_error(error: BaseException, cause: BaseException | None, chain: Chain, what: str) -> bytes:
    plain = _WithoutInit(error)
    attempts: list[tuple[BaseException | _WithoutInit, BaseException | None]] = [
        (error, cause),
        (plain, cause),
        (error, None),
        (plain, None),
        (_as_text(error), None),
    ]
    for candidate, its_cause in attempts:
        data = _try_error(candidate, its_cause, chain, what)
        if data is not None:
            return data
    unreadable = SuperlearnerError(f"{type(error).__name__} (its message could not be read).")
    return pickle.dumps(_standing_for(error, unreadable), _PROTOCOL)


def _try_error(
    error: BaseException | _WithoutInit, cause: BaseException | None, chain: Chain, what: str
) -> bytes | None:
    try:
        if len(str(error)) > LONGEST_TEXT:
            if isinstance(error, _WithoutInit):
                return None
            error = _shortened(error)
        if cause is not None and len(str(cause)) > LONGEST_TEXT:
            cause = _shortened(cause)
        data = dumps(Deferred(_rebuild, with_chain(error, chain), cause, cut(chain["frames"])), what)
        # An exception whose __init__ parameters differ from its args pickles, but does not unpickle.
        return data if isinstance(pickle.loads(data), BaseException) else None
    except Exception:
        # The caller tries a simpler exception next; the last one can always be pickled.
        return None


class _WithoutInit:
    """Pickles as the exception itself, which is rebuilt without its ``__init__``."""

    def __init__(self, error: BaseException) -> None:
        self._error = error

    def __str__(self) -> str:
        return str(self._error)

    def __reduce__(self) -> tuple[Any, ...]:
        return _new_error, (type(self._error), self._error.args, vars(self._error))


def _new_error(cls: type[BaseException], args: tuple[Any, ...], attributes: dict[str, Any]) -> BaseException:
    error = cls.__new__(cls, *args)
    vars(error).update(attributes)
    return error


def _rebuild(error: BaseException, cause: BaseException | None, note: str) -> BaseException:
    """Give an exception its cause, its note and its chain; other releases call this by its name."""
    error.__cause__ = cause
    add_frames(error, note)
    restore_chain(error)
    return error


def _shortened(error: BaseException) -> BaseException:
    """Return an error of the same class with a truncated message, if that is its only argument."""
    if isinstance(error, ProcessDied):
        return ProcessDied(cut(in_words(error.reason)), error.target)
    match error.args:
        case (str(text),):
            return _standing_for(error, type(error)(cut(text)))
    return _as_text(error)


def _as_text(error: BaseException) -> BaseException:
    text = cut(_one_line(error))
    return (
        ProcessDied(text) if isinstance(error, ProcessDied) else _standing_for(error, SuperlearnerError(text))
    )


def _standing_for(original: BaseException, substitute: BaseException) -> BaseException:
    """Return `substitute`, which is ``definite`` only if `original` is."""
    if isinstance(substitute, SuperlearnerError):
        substitute.definite = isinstance(original, SuperlearnerError) and original.definite
    return substitute


def _one_line(error: BaseException) -> str:
    try:
        return f"{type(error).__name__}: {error}".removesuffix(": ")
    except Exception:
        return f"{type(error).__name__} (its message could not be read)"


def cut(text: str, longest: int = LONGEST_TEXT) -> str:
    """Truncate `text`, noting the number of omitted characters.

    >>> cut("abcdef", 3)
    'abc... (3 more characters)'
    """
    return text if len(text) <= longest else f"{text[:longest]}... ({len(text) - longest} more characters)"


# -- By value -----------------------------------------------------------------------------------------

_lock = threading.RLock()


def pickle_modules_by_reference() -> None:
    """Pickle modules by reference in this process and those forked from it: clients can import what hosts can.

    Code that the host received by value is still pickled by value, as plain pickle does not find it.
    """
    local_modules.disable()
    class_identity.registry().sandbox = True
    cloudpickle_hook.install()  # for old checkpoints, and for actors that submit Dask tasks
    picklers = dumps, _dumps_tree, dumps_message, snapshots.dumps
    sys.meta_path.insert(0, PickledImports(picklers, is_in_environment))


def _by_value(value: Any, what: str, *, buffers: bool = False, cached: bool = True) -> object:
    return locked(_lock, lambda: _pickle_by_value(value, what, buffers=buffers, cached=cached))


def _pickle_by_value(value: Any, what: str, *, buffers: bool, cached: bool) -> object:
    modules = local_modules.names()
    folders = local_modules.folders()
    with_code = functools.partial(by_value.with_code, buffers=buffers, cached=cached)
    try:
        pickled = with_copied_modules(modules, lambda: with_code(value, _PROTOCOL, folders))
    except Exception as error:
        raise_if_interrupt(error)
        # A module that contains a lock cannot be copied. The same machine can import it from its folder.
        with suppress_errors(Exception):
            return with_code(value, _PROTOCOL, folders, modules_by_name=True)

        explain(error)
        reason = _one_line(error)
        attempt = functools.partial(by_value.with_code, protocol=_PROTOCOL, folders=())
        where = with_copied_modules(modules, lambda: find_unpicklable(value, attempt)[0])
        if where:
            reason += f" (it is at {where})"
        # Omit the pickler's traceback, which is long and adds nothing.
        raise NotSerializable(what, reason) from None
    if local_modules.names() <= modules:
        return pickled
    return _pickle_by_value(value, what, buffers=buffers, cached=cached)  # a lazy import has added a module
