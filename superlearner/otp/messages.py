"""What handlers return and receive, and exit reasons.

The results of handlers are not frozen: one is created per message, and creating a frozen dataclass takes three times as
long.
"""

import os
import pickle
import traceback as tracebacks
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Final

from superlearner._util.durations import Duration
from superlearner._util.immutable import immutable
from superlearner.otp._pid import Pid, Ref

_OTP_FOLDER = f"{Path(__file__).parent}{os.sep}"
_explainers: list[Callable[[BaseException], None]] = []


class _Absent:
    """The default of an option for which None is a valid value."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<not given>"

    def __reduce__(self) -> str:
        return "ABSENT"


ABSENT: Final = _Absent()


@dataclass(slots=True)
class Reply:
    """Reply to a call with `value`, and continue with `state`.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Runtime, child
    >>> class Tickets(GenServer):
    ...     def handle_call(self, request, sender, next_number):
    ...         return Reply(next_number, next_number + 1)
    >>> with Runtime(child(Tickets, 1, name="tickets")) as rt:
    ...     rt.call("tickets", "take"), rt.call("tickets", "take")
    (1, 2)
    """

    value: Any
    state: Any
    #: Call `handle_continue` with this value before any other message.
    continue_: Any = ABSENT
    #: Seconds without a message after which `handle_info` gets a `Timeout`.
    timeout: Duration | None = None


@dataclass(slots=True)
class NoReply:
    """Continue with `state`, without replying.

    To reply to the call later, keep its ``sender`` and use ``reply(sender, value)``; `send_after` has an example.
    """

    state: Any
    #: Call `handle_continue` with this value before any other message.
    continue_: Any = ABSENT
    #: Seconds without a message after which `handle_info` gets a `Timeout`.
    timeout: Duration | None = None


@dataclass(slots=True)
class Stop:
    """Exit with `reason`, after calling `terminate`. Returned from `init`, it fails the start with `reason`.

    Examples
    --------
    >>> from superlearner.otp import GenServer, Runtime
    >>> class Till(GenServer):
    ...     def handle_call(self, request, sender, state):
    ...         return Stop("normal", reply="closed")
    >>> with Runtime(Till) as rt:
    ...     rt.call("Till", "close")
    'closed'
    """

    reason: Any = "normal"
    #: The reply to the current call.
    reply: Any = ABSENT
    #: The state passed to `terminate`; by default, the previous one.
    state: Any = ABSENT


@immutable
class Ignore:
    """From `init`: do not run; the supervisor continues without this child."""


@immutable
class Timeout:
    """No message arrived within the ``timeout=`` of the last handler's result."""


@immutable
class Down:
    """A monitored process has exited."""

    #: What `monitor` returned.
    ref: Ref
    #: The pid of the process that exited; if it was never known, the monitored address.
    pid: Pid | str
    reason: Any


@immutable
class ExitSignal:
    """A linked process has exited, or a process has sent an exit signal; for processes that trap exits."""

    pid: Pid
    reason: Any


class Exit(Exception):
    """Exits the process with a reason: ``raise Exit("tired")``. Also the exit reason of a process that crashed.

    >>> reason = Exit(ValueError("boom"), "Traceback ...")
    >>> print(reason)
    ValueError: boom
    """

    __match_args__ = ("reason", "traceback")

    #: The exit reason; after a crash the exception, or its text if it could not be pickled.
    reason: Any
    #: The traceback as text; None if the process exited deliberately.
    traceback: str | None

    def __init__(self, reason: Any = "normal", traceback: str | None = None) -> None:
        super().__init__(reason, traceback)
        self.reason = reason
        self.traceback = traceback

    def __str__(self) -> str:
        return one_line(self.reason)

    def __repr__(self) -> str:
        return f"Exit({one_line(self.reason)})"

    def __eq__(self, other: object) -> bool:
        try:
            return isinstance(other, Exit) and self.args == other.args
        except Exception:  # the reason's own __eq__ may raise
            return False

    def __hash__(self) -> int:
        return hash((Exit, self.traceback))

    def __reduce__(self) -> tuple[Any, ...]:
        return Exit, (_picklable(self.reason), self.traceback)


def _picklable(reason: Any) -> Any:
    """Return `reason`, or the text of an exception that cannot be pickled and unpickled."""
    if not isinstance(reason, BaseException):
        return reason
    try:
        pickle.loads(pickle.dumps(reason))
    except Exception:
        return one_line(reason)
    return reason


def one_line(reason: Any) -> str:
    """Return an exit reason as one line of text."""
    if isinstance(reason, Exit):
        return str(reason)
    return safe_repr(reason, _summary if isinstance(reason, BaseException) else str)


def _summary(error: BaseException) -> str:
    return "".join(tracebacks.format_exception_only(error)).strip()


def safe_repr(value: Any, how: Callable[[Any], str] = repr) -> str:
    """Return a value's repr, or a placeholder if that raises.

    >>> class Shy:
    ...     def __repr__(self):
    ...         raise ValueError
    >>> safe_repr(Shy()), safe_repr([1])
    ('<Shy, whose repr failed>', '[1]')
    """
    try:
        return how(value)
    except Exception:
        return f"<{type(value).__name__}, whose {how.__name__} failed>"


def add_explainer(add: Callable[[BaseException], None]) -> None:
    """Register a function that adds details to each exception that crashes a process, before it is reported."""
    _explainers.append(add)


def explain(error: BaseException) -> None:
    """Call the registered functions, which add details to an exception."""
    for add in _explainers:
        with suppress(Exception):  # raised by the error's own class
            add(error)


def exit_reason(error: BaseException) -> Any:
    """Return the exit reason of a process that raised `error`.

    >>> exit_reason(Exit("tired"))
    'tired'
    >>> exit_reason(ValueError("boom"))
    Exit(ValueError: boom)
    """
    if isinstance(error, Exit) and error.traceback is None:
        return error.reason
    explain(error)
    return Exit(error, _traceback(error))


def _traceback(error: BaseException) -> str:
    where = without_otp_frames(error)
    try:
        return "".join(tracebacks.format_exception(type(error), error, where))
    except Exception:  # the error may contain objects that cannot be formatted, such as notes
        frames = []
        # With warnings as errors, this can fail too: Python 3.15 warns about a module without a `__spec__`.
        with suppress(Exception):
            frames = tracebacks.format_tb(where)
        return "".join([*frames, one_line(error)])


def without_otp_frames(error: BaseException) -> TracebackType | None:
    """Return the traceback without the runtime's frames at its beginning."""
    step = error.__traceback__
    while (
        step is not None
        and step.tb_next is not None
        and step.tb_frame.f_code.co_filename.startswith(_OTP_FOLDER)
    ):
        step = step.tb_next
    return step


def find_error(reason: Any) -> BaseException | None:
    """Return the exception inside an exit reason, at any depth."""
    if isinstance(reason, Exit):
        inner = find_error(reason.reason)
        return reason if inner is None else inner  # not `or`: an exception may define __bool__ or __len__
    if isinstance(reason, BaseException):
        return reason
    if isinstance(reason, tuple):
        return next((found for found in map(find_error, reason) if found is not None), None)
    return None


def find_traceback(reason: Any) -> str | None:
    """Return the traceback inside an exit reason, at any depth."""
    if isinstance(reason, Exit):
        return reason.traceback
    if isinstance(reason, tuple):
        return next((found for found in map(find_traceback, reason) if found is not None), None)
    return None


def normalize_reason(reason: Any) -> Any:
    """Return an exit reason for supervisors and the event log; a list is converted to text.

    Serialisation turns tuples into lists, so the list ``["shutdown", 1]`` would later be taken for a normal exit.

    >>> normalize_reason(("shutdown", 1)), normalize_reason(["shutdown", 1])
    (('shutdown', 1), "['shutdown', 1]")
    """
    return safe_repr(reason) if isinstance(reason, list) else reason


_INT_LIMIT = 2**63


def plain(value: Any) -> Any:
    r"""Convert a value to text, numbers, lists and dicts, for the event log and any serialisation format.

    >>> plain((1, 2**64, "half a surrogate: \ud800", ValueError("boom")))
    [1, '18446744073709551616', 'half a surrogate: \\ud800', 'ValueError: boom']
    """
    match value:
        case None | bool() | float():
            return value
        case int():
            return value if -_INT_LIMIT <= value < _INT_LIMIT else safe_repr(value)
        case str():
            text = str(value)
            return text if text.isascii() else text.encode(errors="backslashreplace").decode()
        case tuple() | list():
            return [plain(item) for item in value]
        case dict():
            return {plain(str(key)): plain(item) for key, item in value.items()}
        case BaseException():
            return plain(one_line(value))
        case _:
            return plain(safe_repr(value))
