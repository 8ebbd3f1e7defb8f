"""The routes that both servers have; they differ only in how they authenticate."""

from typing import Any

from superlearner.arsenal import errors as r
from superlearner.arsenal.http.context import ServerContext
from superlearner.arsenal.http.handlers import BaseHandler, OpenAPI, Operations
from superlearner.arsenal.http.streams import Events
from superlearner.arsenal.reference.openapi import API_ROOT
from superlearner.arsenal.reference.pages import POLICY
from superlearner.server.dashboard import DashboardPage, DashboardSocket


class Reference(BaseHandler):
    """Serves the reference page."""

    async def get(self) -> None:
        """Send the page."""
        if self.authorize_or_fail():
            await self.context.learn()
            self.set_header("Content-Type", "text/html; charset=utf-8")
            self.set_header("Content-Security-Policy", POLICY)
            self.finish(self.context.page(f"{self.request.protocol}://{self.request.host}"))

    head = get


class NotFound(BaseHandler):
    """Handles all other paths; without a token they reveal nothing."""

    def get(self) -> None:
        """Respond that there is no such route."""
        if self.authorize_or_fail():
            self.fail(r.NoRoute())

    head = post = put = patch = delete = options = get


def routes(authentication: type[BaseHandler], context: ServerContext) -> list[Any]:
    """Return tornado's routing rules, with the class `authentication` mixed into each handler."""
    base = context.base
    root = context.base + API_ROOT
    handlers = {
        rf"{root}/openapi\.json": OpenAPI,
        rf"{root}/events/stream": Events,
        rf"{root}/?": Reference,
        rf"{base}/?": Reference,
        rf"{base}/dashboard/?": DashboardPage,
        rf"{base}/dashboard/live": DashboardSocket,
        rf"{root}/.+": Operations,
        rf"{base}/.*" if base else ".*": NotFound,
    }
    return [
        (pattern, type(handler.__name__, (authentication, handler), {}), {"context": context})
        for pattern, handler in handlers.items()
    ]
