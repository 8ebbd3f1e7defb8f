"""Carries what pickle drops from an exception: its frames, its cause or context, and the same for each of those.

Frames travel as a note, since a traceback object refers to the frames of a running process.
"""

import contextlib
import linecache
import pickle
import re
import traceback
from collections.abc import Callable
from operator import itemgetter, setitem
from typing import Any, TypedDict

from superlearner._util.user_code import is_package_file
from superlearner.errors import SuperlearnerError
from superlearner.otp.messages import safe_repr
from superlearner.sandbox.payloads.parcel import Deferred

#: Maximum number of exceptions in one chain, including the members of groups.
MAX_CHAINED = 32
#: Maximum bytes of a chained exception, which may refer to any amount of data. A larger one travels as text.
_MAX_PICKLED = 64 * 1024
_MAX_SUMMARY = 2000
#: The innermost frames that a note lists.
_MAX_FRAMES = 200
#: A chain travels as an attribute of its exception, which earlier releases load and ignore.
_ATTRIBUTE = "_superlearner_chain"
_FRAME_WITHOUT_SOURCE = re.compile(r'^  File "(.+)", line (\d+), in .+$(?!\n    )', re.MULTILINE)


class Chain(TypedDict):
    """The part of one exception that its pickle lacks."""

    frames: str
    earlier: Earlier | None
    #: For an exception group.
    members: list[Chain]


class Earlier(TypedDict):
    """A cause or a context. It is pickled separately, because the receiver may lack its class."""

    is_cause: bool
    pickled: bytes
    summary: str
    chain: Chain


def earlier_error(error: BaseException) -> BaseException | None:
    """Return the exception that a traceback shows above this one, unless superlearner itself was handling it."""
    if error.__cause__ is not None or error.__suppress_context__:
        return error.__cause__
    context = error.__context__
    caught_in = None if context is None else context.__traceback__
    if caught_in is not None and is_package_file(caught_in.tb_frame.f_code.co_filename):
        return None
    return context


def frames_note(error: BaseException) -> str:
    """Return the frames of an exception from the first one outside this package; nothing if it has no traceback."""
    frames = traceback.extract_tb(error.__traceback__)
    users = [number for number, frame in enumerate(frames) if not is_package_file(frame.filename)]
    # For our own errors the message suffices; a traceback of internal code would only distract.
    if not frames or (not users and isinstance(error, SuperlearnerError)):
        return ""
    first = users[0] if users else -1
    end = users[-1] + 1 if isinstance(error, SuperlearnerError) else None
    lines = "".join(traceback.format_list(frames[first:end])[-_MAX_FRAMES:])
    return "In the sandbox (most recent call last):\n" + lines.rstrip()


def add_frames(error: BaseException, note: str) -> None:
    """Add a `frames_note` to a received exception, and quote the lines of notebook cells, which a sandbox lacks."""
    note = _FRAME_WITHOUT_SOURCE.sub(_with_source, note)
    if note and note not in getattr(error, "__notes__", ()):
        error.add_note(note)


def _with_source(frame: re.Match[str]) -> str:
    file = frame[1]
    # "<string>" may be other code here, and the source of "<the worked Raft>" is never shown.
    is_known = file in linecache.cache and not file.startswith("<")
    line = linecache.getline(file, int(frame[2])) if is_known else ""
    return f"{frame[0]}\n    {line.strip()}".rstrip()


def chain_of(error: BaseException, dumps: Callable[[BaseException], bytes]) -> Chain:
    """Return the chain of an exception; `dumps` pickles a single exception, and never raises."""
    seen: set[int] = set()

    def describe(one: BaseException) -> Chain:
        seen.add(id(one))
        chain = Chain(frames=frames_note(one), earlier=None, members=[])
        if isinstance(one, BaseExceptionGroup):
            chain["members"] = [describe(member) for member in one.exceptions if len(seen) < MAX_CHAINED]
        earlier = earlier_error(one)
        if earlier is not None and id(earlier) not in seen and len(seen) < MAX_CHAINED:
            pickled = dumps(earlier)
            chain["earlier"] = Earlier(
                is_cause=earlier is one.__cause__,
                pickled=pickled if len(pickled) <= _MAX_PICKLED else b"",
                summary=f"{type(earlier).__name__}: {safe_repr(earlier, str)}"[:_MAX_SUMMARY],
                chain=describe(earlier),
            )
        return chain

    chain = describe(error)
    reported = chain["earlier"]
    if not chain["frames"] and reported is not None and reported["is_cause"]:
        # An error such as `ProcessDied` only reports its cause, so it shows where that was raised.
        chain["frames"] = reported["chain"]["frames"]
        reported["chain"]["frames"] = ""
    return chain


def with_chain(error: object, chain: Chain) -> Any:
    """Return an object that unpickles as `error` with the attribute for `restore_chain`; `error` is not changed."""
    if chain["earlier"] is None and not chain["members"]:
        return error
    attach = Deferred(setitem, Deferred(vars, error), _ATTRIBUTE, chain)  # a frozen class refuses `setattr`
    return Deferred(itemgetter(0), (error, attach))


def restore_chain(error: BaseException) -> None:
    """Give an unpickled exception the chain that was sent with it."""
    if (chain := vars(error).pop(_ATTRIBUTE, None)) is not None:
        _restore(error, chain)


def drop_tracebacks(error: BaseException) -> None:
    """Remove the tracebacks of a received exception, and of all exceptions within it.

    Once Dask is imported, pickles have tracebacks. They repeat the notes, and keep alive the frames that loaded them.
    """
    seen: set[int] = set()
    pending: list[object] = [error]
    while pending:
        one = pending.pop()
        if isinstance(one, BaseException) and id(one) not in seen:
            seen.add(id(one))
            one.with_traceback(None)
            pending += [one.__cause__, one.__context__, *one.args]
            if isinstance(one, BaseExceptionGroup):
                pending += one.exceptions


def _restore(error: BaseException, chain: Chain) -> None:
    with contextlib.suppress(AttributeError):  # a frozen dataclass
        add_frames(error, chain["frames"])
        if isinstance(error, BaseExceptionGroup):
            for member, its_chain in zip(error.exceptions, chain["members"], strict=False):
                _restore(member, its_chain)
        if (earlier := chain["earlier"]) is not None:
            other = _load(earlier) if error.__cause__ is None else error.__cause__
            _restore(other.with_traceback(None), earlier["chain"])  # see `drop_tracebacks`
            if earlier["is_cause"]:
                error.__cause__ = other
            else:
                error.__context__ = other
                error.__suppress_context__ = False


def _load(earlier: Earlier) -> BaseException:
    try:
        error: BaseException = pickle.loads(earlier["pickled"])
    except Exception:  # it was too large, or its class is installed only in the cluster
        return SuperlearnerError(earlier["summary"])
    return error
