"""Logs the exceptions of actor calls that no caller has retrieved, as asyncio does for its futures."""

import asyncio
import atexit
import math
from weakref import WeakKeyDictionary, ref

from superlearner._util.running_cell import CellLogger, cells
from superlearner.errors import ClusterClosed, NoConnection, ProcessDied

logger = CellLogger("superlearner.cluster.client.unread_errors")  # the manual names it
#: Within this many seconds, at most this many exceptions are logged, and one of each type for each method.
INTERVAL = 10.0
MAX_LOGGED = 5
#: The errors of a call that got no reply.
NO_REPLY = ClusterClosed, NoConnection, ProcessDied


class _LimitedLog:
    """Logs the unread exceptions of one connection or sandbox. Each notebook cell begins a new interval.

    It has no lock, because the garbage collector may call it within itself. A race can only miscount.
    """

    def __init__(self) -> None:
        self._until = -math.inf
        self._cell = cells.latest
        self._logged: set[tuple[str, str]] = set()
        self._omitted = 0

    def add(self, call: str, error: BaseException, now: float, status: str) -> None:
        if now >= self._until or self._cell is not cells.latest:
            self._until = now + INTERVAL
            self._cell = cells.latest
            self._logged.clear()
            self.log_omitted()

        kind = (call, type(error).__name__)
        if kind not in self._logged and len(self._logged) < MAX_LOGGED:
            self._logged.add(kind)
            logger.error(
                "superlearner: %s failed, and its exception %s. "
                "To handle it, call result() on the future, or await it.",
                call,
                status,
                exc_info=(type(error), error, None),  # its notes have the frames that matter
            )
        else:
            self._omitted += 1
            if self._omitted == 1:
                logger.error("superlearner: more calls have failed unnoticed; not every exception is logged.")

    def log_omitted(self) -> None:
        if self._omitted:
            logger.error(
                "superlearner: earlier exceptions that were neither retrieved nor logged: %d", self._omitted
            )
            self._omitted = 0


_logs: WeakKeyDictionary[asyncio.AbstractEventLoop, _LimitedLog] = WeakKeyDictionary()
#: Unlike a `WeakSet`, this can be copied while a connection's thread adds to it.
_unread: dict[ref[UnreadError], None] = {}


class UnreadError:
    """Logs an exception when it is garbage collected with its future, unless it was dismissed.

    Only a failed future has one, so successful calls do not pay for a finalizer.
    """

    def __init__(self, call: str, error: BaseException, loop: asyncio.AbstractEventLoop) -> None:
        self._call = call
        self._error: BaseException | None = error
        self._loop = loop
        _unread[ref(self, _unread.pop)] = None

    def __del__(self) -> None:
        self.log()

    def dismiss(self) -> None:
        """Note that the exception was retrieved."""
        self._error = None

    def log(self, status: str = "was never retrieved") -> None:
        """Log the exception, at most once."""
        error = self._error
        self._error = None
        if error is not None and getattr(self._loop, "can_log", True):  # see `HostLoop`
            _logs.setdefault(self._loop, _LimitedLog()).add(self._call, error, self._loop.time(), status)

    def lacks_reply(self, loop: asyncio.AbstractEventLoop) -> bool:
        """Return whether it is still unread, and says only that a call on this loop got no reply."""
        return loop is self._loop and isinstance(self._error, NO_REPLY)

    @property
    def is_in_simulated_sandbox(self) -> bool:
        """Whether its future belongs to a sandbox that runs in this process."""
        return hasattr(self._loop, "can_log")


def _held() -> list[UnreadError]:
    return [unread for reference in list(_unread) if (unread := reference()) is not None]


def dismiss_unanswered(loop: asyncio.AbstractEventLoop) -> int:
    """Dismiss the unread errors of a connection's calls that got no reply; return their number, to report instead."""
    unanswered = [unread for unread in _held() if unread.lacks_reply(loop)]
    for unread in unanswered:
        unread.dismiss()
    return len(unanswered)


def _log_held(_error: BaseException | None) -> None:
    """Log what a notebook holds after a cell: its variables live until the kernel exits, when no one reads the log."""
    for unread in _held():
        if not unread.is_in_simulated_sandbox:
            unread.log("has not been retrieved yet")


cells.on_end.append(_log_held)


@atexit.register
def _log_remaining() -> None:
    """Log what the program still holds; a finalizer would run too late to format a traceback."""
    for unread in _held():
        unread.log()
    for log in list(_logs.values()):
        log.log_omitted()
