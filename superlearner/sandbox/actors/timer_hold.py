"""Decides when an actor runs its timers, and the stored calls to it.

After a state directory is reopened, the actor has its stored code, and the program is probably about to declare it
with a fix. So that work is *held* until the program has had its turn.
"""

import asyncio

from superlearner.core.durability.stored_calls import MAX_HOLD
from superlearner.sandbox.actors.server import ActorServer


class TimerHold:
    """Pauses and resumes the timers and stored calls of one actor."""

    def __init__(self, actor: ActorServer, loop: asyncio.AbstractEventLoop, *, is_reopened: bool) -> None:
        self._actor = actor
        self._loop = loop
        self._is_serving = False
        self._awaits_reload = False
        #: Ends the hold; None if there is none.
        self._expiry = loop.call_later(MAX_HOLD, self.release) if is_reopened else None
        #: The calls that it has stored go out meanwhile, unless the fix may be in a class among their arguments.
        self._sends_while_held = is_reopened and not actor.outbox.has_pending_code()
        if is_reopened:
            # A declaration that has succeeded calls the actor for its description, as a lookup does.
            actor.on_client_call = self.release
            self._update()

    def set_serving(self, is_serving: bool) -> None:
        """Note whether the instance owns the sandbox, and passes on requests."""
        self._is_serving = is_serving
        self._update()

    def await_reload(self, awaits_reload: bool) -> None:
        """Begin or end the pause in which a client reloads an actor that it has restarted for that."""
        self._awaits_reload = awaits_reload
        self._update()

    def renew(self) -> None:
        """Let the hold begin again, if there is one."""
        if self._expiry is not None:
            self._expiry.cancel()
            self._expiry = self._loop.call_later(MAX_HOLD, self.release)

    def release(self) -> None:
        """End the hold, if there is one."""
        if self._expiry is not None:
            self._expiry.cancel()
            self._expiry = self._actor.on_client_call = None
            self._update()

    def _update(self) -> None:
        is_held = self._expiry is not None
        is_paused = self._awaits_reload or not self._is_serving
        self._actor.inbox.awaits_reload = self._awaits_reload or is_held
        self._actor.timers.pause(is_paused or is_held)
        self._actor.outbox.pause(is_paused or (is_held and not self._sends_while_held))
