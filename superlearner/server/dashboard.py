"""Serves the live dashboard: a page, and the WebSocket that it listens to."""

from __future__ import annotations

import asyncio
import json
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING, Any

from tornado.ioloop import PeriodicCallback
from tornado.websocket import WebSocketClosedError, WebSocketHandler

from superlearner.arsenal import errors as r
from superlearner.arsenal.access import sees_attributes
from superlearner.arsenal.http.context import ServerContext
from superlearner.arsenal.http.handlers import RECHECK_INTERVAL, BaseHandler
from superlearner.errors import SuperlearnerError

if TYPE_CHECKING:
    from superlearner.views.controls.payloads import Failure

#: The WebSocket close code after which a page does not reconnect.
_POLICY_VIOLATION = 1008


class DashboardPage(BaseHandler):
    """Serves the page."""

    async def get(self) -> None:
        """Send the page."""
        if self.authorize_or_fail():
            from superlearner.views.web.page import live_page

            page, policy = live_page()
            self.set_header("Content-Type", "text/html; charset=utf-8")
            self.set_header("Content-Security-Policy", policy)
            self.set_header("X-Frame-Options", "SAMEORIGIN")  # a tab of JupyterLab shows it in a frame
            self.finish(page)

    head = get


class DashboardSocket(BaseHandler, WebSocketHandler):
    """Sends updates to one page, and executes the actions of its buttons."""

    def initialize(self, context: ServerContext) -> None:
        """Store the objects shared by the server's handlers."""
        super().initialize(context)
        self._page: Any = None
        self._showing: asyncio.Task[None] | None = None
        self._recheck = PeriodicCallback(self._on_recheck, 1000 * RECHECK_INTERVAL)

    async def get(self, *args: Any, **kwargs: Any) -> None:
        """Open the WebSocket."""
        if not self.authorize_or_fail():
            return
        if self.request.headers.get("Upgrade", "").lower() != "websocket":
            self.fail(r.BadRequest("This endpoint accepts only WebSocket connections; nothing was done."))
        elif self.context.streams >= self.context.limits.streams:
            self.fail(r.TooManyRequests(1.0))
        else:
            await super().get(*args, **kwargs)

    def open(self, *args: str, **kwargs: str) -> None:
        """Start sending updates."""
        self.context.streams += 1
        self._showing = asyncio.create_task(self._show())
        self._recheck.start()

    def on_message(self, message: str | bytes) -> None:
        """Handle a message from the page, if the caller still has access."""
        if self._close_if_revoked():
            return
        try:
            self.authorize()
            if self._page is not None:
                self._page.receive(json.loads(message))
        except SuperlearnerError, ValueError, RecursionError:
            self.close()

    def on_close(self) -> None:
        """Stop sending."""
        if self._showing is not None:
            self.context.streams -= 1
            self._showing.cancel()
            self._recheck.stop()

    def _on_recheck(self) -> None:
        self._close_if_revoked()

    def _close_if_revoked(self) -> bool:
        """If the caller has lost its access, tell the page why, and return True."""
        error = self.revocation()
        if error is not None:
            with suppress(WebSocketClosedError):
                # Not awaited: a page that has stopped reading must be closed too.
                self.write_message(_failure(f"{error.what()} Reload the page to log in again."))
            self.close(_POLICY_VIOLATION)
        return error is not None

    async def _show(self) -> None:
        from superlearner.views.web.broadcast import Broadcast, Page

        reader = not sees_attributes(self.current_caller.access)
        broadcasts = self.context.broadcasts
        try:
            cluster = await self.context.connection.cluster()
            if reader not in broadcasts or broadcasts[reader].awaited is not cluster:
                broadcasts[reader] = Broadcast(cluster, reader=reader)
            self._page = Page(
                broadcasts[reader], self.current_caller, self.get_query_argument("selected", "")
            )
            async with aclosing(self._page.messages()) as messages:
                async for message in messages:
                    await self.write_message(message)
            await self.context.connection.lost(cluster)
        except WebSocketClosedError:
            pass
        except SuperlearnerError as error:
            broadcast = broadcasts.get(reader)
            first_visit = not self.get_query_argument("shown", "")
            if broadcast is not None and first_visit and (last := await asyncio.to_thread(broadcast.last)):
                await self.write_message(last)
            await self.write_message(_failure(f"{error.what()} {error.next_step()}"))
        finally:
            self.close()


def _failure(text: str) -> str:
    message: Failure = {"error": text}
    return json.dumps(message)
