"""Serves the operations in a Jupyter server, under its URL and with its token; also behind Binder's proxy.

Users of the server can run any code in a kernel, so they have full access here.
"""

from typing import Any
from urllib.parse import urlsplit

from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado.web import authenticated

from superlearner.arsenal import errors as r
from superlearner.arsenal.access import Caller
from superlearner.arsenal.http.context import ClusterConnection, ServerContext
from superlearner.arsenal.http.handlers import BaseHandler
from superlearner.arsenal.operation import AwaitedCluster
from superlearner.arsenal.registry import shared
from superlearner.server.dashboard import DashboardPage
from superlearner.server.routes import Reference, routes

#: The path between the server's base URL and ``/api/v1``; Jupyter has an ``/api`` of its own.
PREFIX = "superlearner"


class InJupyter(BaseHandler, APIHandler):
    """Authenticates callers through Jupyter, which also checks the Host, the Origin and the XSRF token."""

    #: Requests of programs are no sign of a user's activity.
    _track_activity = False

    def finish(self, *args: Any, **kwargs: Any) -> Any:
        """Keep the content type that was set; Jupyter would replace it by JSON."""
        kind = self._headers.get("Content-Type", "application/json")
        return super().finish(*args, set_content_type=kind, **kwargs)

    def write_error(self, status_code: int, **kwargs: Any) -> None:
        """Send the failure body also if Jupyter has refused the request."""
        self.set_header("Connection", "close")
        if status_code in {403, 404} and not self._from_here():
            self.fail(r.WrongOrigin("The request comes from another site's page; nothing was done."))
        elif status_code == 403 and not self.current_user:
            self.fail(r.Unauthenticated("You are not logged in; nothing was done."))
        elif status_code == 405:  # no route has this method; Jupyter has not authenticated the caller yet
            self.fail(r.MethodNotAllowed(str(self.request.method), ("GET",)))
        else:
            super().write_error(status_code, **kwargs)

    def guard(self) -> None:
        """Refuse requests from pages of other sites, also if they only read."""
        if not self._from_here():
            raise r.WrongOrigin("The request comes from another site's page; nothing was done.")

    @authenticated
    async def get(self) -> None:
        """Pass the request of a logged-in user to the route's own method."""
        if (response := getattr(super(), self.request.method.lower())()) is not None:
            await response

    head = post = put = patch = delete = options = get

    def get_login_url(self) -> str:
        """Redirect a browser that asks for a page to the login page; other requests get status 401."""
        if isinstance(self, Reference | DashboardPage) and "text/html" in self.request.headers.get(
            "Accept", ""
        ):
            return str(self.settings["login_url"])
        return str(super().get_login_url())

    def _from_here(self) -> bool:
        """Check the origin with Jupyter's rules, and refuse other sites even if the request has a token."""
        origin = self.request.headers.get("Origin")
        allows_others = self.allow_origin or self.allow_origin_pat
        if origin is not None and not allows_others and urlsplit(origin).netloc != self.request.host:
            return False
        return bool(self.check_host() and self.check_origin())

    def caller(self) -> Caller:
        """Return the logged-in user."""
        user = self.current_user
        if not user:
            raise r.Unauthenticated("You are not logged in; nothing was done.")
        name = getattr(user, "display_name", None) or getattr(user, "username", user)
        return Caller(str(name)[:100], "admin", "jupyter")


async def connect() -> AwaitedCluster:
    """Return the local cluster; this imports Dask, so it is called with the first request."""
    from superlearner.cluster.local.running import connect as to_local_cluster

    return await to_local_cluster()


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    return [{"module": "superlearner.server.jupyter"}]


def _load_jupyter_server_extension(server: Any) -> None:
    base = url_path_join(server.web_app.settings["base_url"], PREFIX)
    context = ServerContext(shared(), ClusterConnection(connect), base=base.rstrip("/"), face="jupyter")
    server.web_app.add_handlers(".*$", routes(InJupyter, context))
