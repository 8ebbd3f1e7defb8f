"""The interface between the runtime and the server that runs an actor."""

from collections.abc import Callable, Collection
from typing import Any

from superlearner.otp.genserver import GenServer


class ClassHost(GenServer):
    """A GenServer that runs the class which is its first argument; a reload replaces that class, not the server.

    It always behaves as a child with ``recover=True``.
    """

    async def load(self, unpickle: Callable[[], Any], state: Any) -> Any:
        """Unpickle the saved state, and return what `restore` would."""
        raise NotImplementedError

    def activate(self, expected: Collection[str], on_stop_hook: Callable[[bool], None]) -> None:
        """Start the object, as this instance owns the sandbox; report which `expected` background work it then lacks.

        `on_stop_hook` is called with whether a stop hook has yet to run.
        """
        raise NotImplementedError

    def skip_queued_calls(self) -> None:
        """Handle a pending stop before the queued calls."""
        raise NotImplementedError

    def saved(self, state: Any) -> Any:
        """Return the form of the state that a checkpoint stores and `load` unpickles."""
        raise NotImplementedError

    def dump(self, pickle: Callable[[], Any]) -> Any:
        """Pickle the state, between two messages."""
        raise NotImplementedError

    async def convert(self, cls: type, state: Any, conversion: Any) -> Any:
        """Return the state for another class; the reload's `Conversion` can undo any change to this one."""
        raise NotImplementedError

    def refuses_creation(self, *, is_complete: bool) -> bool:
        """Note a checkpoint; return whether it fails the actor's creation."""
        raise NotImplementedError

    def blocking_calls(self) -> str:
        """Describe the running calls if others are queued behind them; else return an empty string."""
        raise NotImplementedError

    def cancel_call(self, ticket: int) -> bool:
        """Withdraw a queued call; return False if it has started, or is unknown."""
        raise NotImplementedError

    def running_work(self) -> list[str]:
        """Describe the part of `background_work` that can change the object: threads, tasks and timers."""
        raise NotImplementedError

    def background_work(self) -> list[str]:
        """Describe what the object has set up outside its state, which no checkpoint restores."""
        raise NotImplementedError

    def public_summary(self, state: Any) -> str | None:
        """Return a summary of the state that anyone may see; None if it is summarised by its attributes."""
        return None

    def unsaved_since(self) -> str:
        """Return a clause on what has made its state unpicklable, with a leading space; empty if that is unknown."""
        return ""

    def method_of(self, request: Any) -> str:
        """Return the name of the method or attribute that a request asks for."""
        raise NotImplementedError
