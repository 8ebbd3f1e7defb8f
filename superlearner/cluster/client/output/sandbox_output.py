"""What a session does with the output of sandboxes; `cell_output.py` and `script_output.py` show it."""

import codecs
import time
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Literal, Protocol

#: The open `hidden` blocks. They apply to all threads, since output arrives on those of the connections.
_hidden: list[str] = []
_hidden_prefixes: list[str] = []
#: Whether an `own_program` block is open.
in_own_program = ContextVar("in_own_program", default=False)


@contextmanager
def hidden(sandboxes: Literal["all", "traced"]) -> Iterator[None]:
    """Show no output of these sandboxes during the block, because the caller presents it in its own way."""
    _hidden.append(sandboxes)
    try:
        yield
    finally:
        _hidden.remove(sandboxes)


@contextmanager
def hidden_by_prefix(prefix: str) -> Iterator[None]:
    """Do as `hidden` does, for the sandboxes whose ids begin with `prefix`."""
    _hidden_prefixes.append(prefix)
    try:
        yield
    finally:
        _hidden_prefixes.remove(prefix)


@contextmanager
def own_program() -> Iterator[None]:
    """Keep the sessions that the block creates from writing to standard error: they serve a command or a server."""
    token = in_own_program.set(True)
    try:
        yield
    finally:
        in_own_program.reset(token)


class Followed:
    """A sandbox whose output is shown."""

    def __init__(self, *, is_traced: bool) -> None:
        self.since = time.monotonic()
        self.is_traced = is_traced
        self.decode = codecs.getincrementaldecoder("utf-8")(errors="replace").decode


class Streams(Protocol):
    """Fetches output from nodes in other processes; see `OutputStreams`."""

    def open_soon(self, sandbox: str) -> None:
        """Begin with a sandbox that is now followed."""

    async def catch_up(self, sandbox: str) -> None:
        """Wait briefly for a new sandbox's first output."""

    async def flush(self) -> None:
        """Wait for all output that the nodes have so far."""


class SandboxOutput:
    """The output of one session's sandboxes, of which this base class shows none.

    A `quiet` session belongs to a sweep or a search.
    """

    #: Whether any output is shown, and whether a notebook's cells show it.
    is_enabled = False
    in_notebook = False

    def __init__(self, *, quiet: bool = False) -> None:
        self._quiet = quiet
        #: None if the nodes are in this process: they call `show` themselves.
        self.streams: Streams | None = None
        self._followed: dict[str, Followed] = {}

    def __contains__(self, sandbox: object) -> bool:
        return sandbox in self._followed

    @property
    def is_quiet(self) -> bool:
        """Whether a check, a sweep or a search is using the session."""
        return self._quiet or "all" in _hidden

    def follow_new(self, sandbox: str, *, is_traced: bool) -> None:
        """Follow a sandbox that is being declared; call `catch_up` afterwards."""
        if self.is_enabled and not self.is_quiet:
            self._followed[sandbox] = Followed(is_traced=is_traced)

    async def catch_up(self, sandbox: str) -> None:
        """Fetch what a declared sandbox has printed while it started, or failed to."""

    def follow(self, sandbox: str) -> None:
        """Note, from any thread, that a sandbox is about to be called."""

    def forget(self, sandbox: str, destroyed_at: float) -> None:
        """Note that the last output of a sandbox has arrived, which was destroyed at a monotonic time."""

    def age(self, sandbox: str) -> float:
        """Return the age in seconds of the oldest output of a followed sandbox that would be shown."""
        return time.monotonic() - self._followed[sandbox].since

    def pause(self, sandbox: str) -> Awaitable[object] | None:
        """Return what to await before fetching more of a followed sandbox's output; None if there is room now."""
        return None

    def is_hidden(self, sandbox: str) -> bool:
        """Return whether a followed sandbox's output is discarded at the moment."""
        if self.is_quiet or sandbox.startswith(tuple(_hidden_prefixes)):
            return True
        return self._followed[sandbox].is_traced and "traced" in _hidden

    def show(self, sandbox: str, data: bytes) -> None:
        """Show a piece of any sandbox's output, if it is followed."""

    async def fetch_last_lines(self) -> None:
        """Wait briefly for what the sandboxes have printed so far."""

    async def close(self) -> None:
        """Show the last lines."""
