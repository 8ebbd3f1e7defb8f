"""The server of ``superlearner serve``, with tokens of its own."""

from __future__ import annotations

import base64
import binascii
import ipaddress
import json
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from tornado.httpserver import HTTPServer
from tornado.netutil import bind_sockets
from tornado.web import Application

from superlearner._util.call_mode import Async
from superlearner._util.paths import runtime_dir, write_private
from superlearner.arsenal import errors as r
from superlearner.arsenal.access import Caller
from superlearner.arsenal.http.context import ClusterConnection, Limits, ServerContext
from superlearner.arsenal.http.handlers import MAX_DISCARDED, BaseHandler
from superlearner.arsenal.http.tokens import TokenFile
from superlearner.arsenal.registry import Registry, shared
from superlearner.server.routes import routes

if TYPE_CHECKING:
    from superlearner.cluster.client.manager import Manager

#: Maximum seconds of silence between requests, and for receiving the head of one.
IDLE_TIMEOUT = 60.0
#: Maximum bytes of a request's head.
MAX_HEAD = 32 * 1024


class WithToken(BaseHandler):
    """Authenticates callers by a token of the server's file, and refuses pages of other sites."""

    #: Browsers prompt for a name and a password: any name, and a token.
    challenges = ('Basic realm="superlearner"', *BaseHandler.challenges)

    def guard(self) -> None:
        """Refuse requests that a malicious page may have caused: by DNS rebinding, or from another site."""
        served: Server = self.settings["served"]
        host = self.request.host
        if not served.accepts_host(host):
            raise r.WrongOrigin("The request's Host header does not name this server; nothing was done.")
        origin = self.request.headers.get("Origin")
        site = self.request.headers.get("Sec-Fetch-Site", "none")
        if (origin is not None and urlsplit(origin).netloc != host) or site not in {"none", "same-origin"}:
            raise r.WrongOrigin("The request comes from another site's page; nothing was done.")

    def caller(self) -> Caller:
        """Return the caller that the token belongs to."""
        served: Server = self.settings["served"]
        token = served.tokens.find_token(_token_in(self.request.headers.get_list("Authorization")))
        if token is None:
            raise r.Unauthenticated("No valid token was provided; nothing was done.")
        return Caller(token.name, token.access, self.context.face)


def _token_in(headers: list[str]) -> str:
    """Return the token in the only Authorization header: Bearer, or the password of Basic, which browsers use.

    >>> _token_in(["Bearer abc"]), _token_in(["Basic YW5uOmFiYw=="]), _token_in([]), _token_in(["Basic ?"])
    ('abc', 'abc', '', '')
    """
    if len(headers) != 1:
        return ""
    scheme, _, value = headers[0].strip().partition(" ")
    if scheme.lower() == "bearer":
        return value.strip()
    if scheme.lower() == "basic":
        try:
            return base64.b64decode(value.strip(), validate=True).decode().partition(":")[2]
        except binascii.Error, UnicodeDecodeError:
            return ""
    return ""


class Server:
    """A running server.

    Parameters
    ----------
    connect
        Returns a connected, asynchronous manager.
    tokens
        The path of the token file.
    host, port
        The address to listen on; port 0: chosen by the system.
    registry
        The operations; by default, those of this process.
    limits
        The server's limits.
    names
        Additional host names for requests, if it does not listen on loopback.
    """

    def __init__(
        self,
        connect: Callable[[], Awaitable[Manager[Async]]],
        tokens: Path,
        *,
        host: str = "127.0.0.1",
        port: int = 0,
        registry: Registry | None = None,
        limits: Limits | None = None,
        names: tuple[str, ...] = (),
    ) -> None:
        self.tokens = TokenFile(tokens)
        self.context = ServerContext(registry or shared(), ClusterConnection(connect), limits or Limits())
        self._names = frozenset(name.lower() for name in names)
        self._application = Application(
            routes(WithToken, self.context),
            served=self,
            log_function=lambda _: None,  # every call is recorded as an event, so no access log is needed
        )
        self._server = HTTPServer(
            self._application,
            idle_connection_timeout=IDLE_TIMEOUT,
            max_header_size=MAX_HEAD,
            max_body_size=MAX_DISCARDED,
        )
        self._sockets = bind_sockets(port, address=host)
        self._server.add_sockets(self._sockets)
        self.host = host
        self.port: int = self._sockets[0].getsockname()[1]
        self._path: Path | None = None

    @property
    def url(self) -> str:
        """The server's URL."""
        host = "127.0.0.1" if self.host in {"", "0.0.0.0", "::"} else self.host  # noqa: S104 - it is compared
        return f"http://{f'[{host}]' if ':' in host else host}:{self.port}"

    def accepts_host(self, host: str) -> bool:
        """Tell whether a Host header names this server: an address of this machine, localhost, or a configured name.

        Addresses are safe, as only names can be used for DNS rebinding.
        """
        try:
            parsed = urlsplit(f"//{host}")
            name = (parsed.hostname or "").lower()
            port = parsed.port
        except ValueError:
            return False
        if name in self._names:
            return True
        if port is not None and port != self.port:  # clients leave out port 80
            return False
        if name == "localhost":
            return True
        try:
            address = ipaddress.ip_address(name)
        except ValueError:
            return False
        return address.is_loopback or not self._on_loopback

    @property
    def _on_loopback(self) -> bool:
        return ipaddress.ip_address(str(self._sockets[0].getsockname()[0])).is_loopback

    def announce(self) -> Path:
        """Write the server's URL to the runtime directory, for commands; `close` removes the file."""
        path = serve_path()
        info = {"url": self.url, "pid": os.getpid(), "token_file": str(self.tokens.path)}
        write_private(path, json.dumps(info))
        self._path = path
        return path

    async def close(self) -> None:
        """Stop listening, and end all requests and connections."""
        if self._path is not None:
            self._path.unlink(missing_ok=True)
        self._server.stop()
        await self.context.close()
        await self._server.close_all_connections()


def serve_path() -> Path:
    """Return the path of the file with a running server's URL."""
    return runtime_dir() / "serve.json"
