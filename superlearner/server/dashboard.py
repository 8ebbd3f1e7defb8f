"""Serves the live dashboard: a page, and the WebSocket that it listens to."""

from __future__ import annotations

import asyncio
import json
from contextlib import aclosing
from typing import Any

from tornado.websocket import WebSocketClosedError, WebSocketHandler

from superlearner.arsenal import errors as r
from superlearner.arsenal.http.context import ServerContext
from superlearner.arsenal.http.handlers import BaseHandler
from superlearner.errors import SuperlearnerError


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

    def on_message(self, message: str | bytes) -> None:
        """Handle a message from the page, if the caller still has access."""
        try:
            self.authorize()
            if self._page is not None:
                self._page.access.caller = self.current_caller
                self._page.receive(json.loads(message))
        except (SuperlearnerError, ValueError, RecursionError):
            self.close()

    def on_close(self) -> None:
        """Stop sending."""
        if self._showing is not None:
            self.context.streams -= 1
            self._showing.cancel()

    async def _show(self) -> None:
        from superlearner.views.web.broadcast import Broadcast, Page

        try:
            cluster = await self.context.connection.cluster()
            if self.context.broadcast is None or self.context.broadcast.awaited is not cluster:
                self.context.broadcast = Broadcast(cluster)
            self._page = Page(
                self.context.broadcast, self.current_caller, self.get_query_argument("selected", "")
            )
            async with aclosing(self._page.messages()) as messages:
                async for message in messages:
                    await self.write_message(message)
            await self.context.connection.lost(cluster)
        except WebSocketClosedError:
            pass
        except SuperlearnerError as error:
            broadcast = self.context.broadcast
            first_visit = broadcast is not None and not self.get_query_argument("shown", "")
            if first_visit and (last := await asyncio.to_thread(broadcast.last)):
                await self.write_message(last)
            await self.write_message(json.dumps({"error": f"{error.what()} {error.next_step()}"}))
        finally:
            self.close()
