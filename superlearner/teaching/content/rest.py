"""A small client for the REST API, over HTTP for a real cluster and in-process for a simulated one."""

import json
import urllib.error
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import parse_qs, urlencode

from superlearner.arsenal import Access, Caller, Registry, shared
from superlearner.arsenal.arguments import as_words, from_body, from_texts, refuse_query
from superlearner.arsenal.error_responses import known_error, status_of, to_failure
from superlearner.arsenal.errors import MethodNotAllowed, NoRoute, RemoteFailure
from superlearner.arsenal.http.tokens import read
from superlearner.arsenal.json_output import to_json
from superlearner.arsenal.pipeline import run_operation
from superlearner.arsenal.reference.openapi import API_ROOT, JSON
from superlearner.errors import SuperlearnerError

#: Sends a request: takes the method, the path with its query, the body and the access level; returns the response.
Send = Callable[[str, str, bytes | None, Access], bytes]
#: Seconds; longer than the timeout of any operation that the lesson uses.
_TIMEOUT = 330.0


class Api:
    """Sends requests to paths below ``/api/v1``, and returns their JSON responses.

    Keyword arguments become the query. An error response raises `RemoteFailure`, which has its ``status``.
    """

    def __init__(
        self, send: Send, close: Callable[[], object] = lambda: None, access: Access = "admin"
    ) -> None:
        self.send = send
        self.close = close
        self._access = access

    def __repr__(self) -> str:
        return f"<REST client with {self._access} access>"

    def with_access(self, access: Access) -> Api:
        """Return a client whose token has this access level."""
        return Api(self.send, self.close, access)

    def get(self, path: str, **query: Any) -> Any:
        """Send a GET request."""
        return self._request("GET", path, None, query)

    def post(self, path: str, body: Any = None, **query: Any) -> Any:
        """Send a POST request with `body` as JSON."""
        return self._request("POST", path, json.dumps(body or {}).encode(), query)

    def delete(self, path: str, **query: Any) -> Any:
        """Send a DELETE request."""
        return self._request("DELETE", path, None, query)

    def _request(self, method: str, path: str, body: bytes | None, query: dict[str, Any]) -> Any:
        if query:
            words = {name: as_words(value) for name, value in query.items()}
            path += ("&" if "?" in path else "?") + urlencode(words, doseq=True)
        return json.loads(self.send(method, f"/{path.lstrip('/')}", body, self._access) or b"null")


def open_api(cluster: Any, registry: Registry | None = None) -> Api:
    """Return a client for the operations of `cluster`; by default, all that this process knows.

    For a real cluster, this starts the server of ``superlearner serve`` on the loopback interface, with temporary
    tokens, until the client's ``close()``.
    """
    registry = shared() if registry is None else registry
    if not cluster.real:
        return Api(partial(_send_in_process, cluster, registry))
    from superlearner import connect
    from superlearner.server.standalone import Server

    folder = TemporaryDirectory(prefix="superlearner-api-")
    tokens = Path(folder.name) / "tokens.json"
    address = cluster.scheduler_address
    security = cluster.security

    async def reconnect() -> Any:
        return await connect(address, security=security, asynchronous=True)

    async def start() -> Server:
        return Server(reconnect, tokens, registry=registry)

    server = cluster.run(start())

    def close() -> None:
        cluster.run(server.close())
        folder.cleanup()

    return Api(partial(_send_over_http, f"{server.url}{API_ROOT}", tokens), close)


def _send_over_http(
    url: str, tokens: Path, method: str, path: str, body: bytes | None, access: Access
) -> bytes:
    secret = next(token.secret for token in read(tokens) if token.access == access)
    headers = {"Authorization": f"Bearer {secret}", "Content-Type": JSON}
    request = urllib.request.Request(url + path, body, headers, method=method)  # noqa: S310 - our own server
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(request, timeout=_TIMEOUT) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        with error:
            raise RemoteFailure(json.load(error)["error"], error.code) from None


def _send_in_process(
    cluster: Any, registry: Registry, method: str, path: str, body: bytes | None, access: Access
) -> bytes:
    """Route, validate and run a request as the server does."""
    path, _, text = path.partition("?")
    match = registry.find(method, path)
    query = parse_qs(text, keep_blank_values=True)
    operation = match.target
    if operation is None:
        raise _response(MethodNotAllowed(method, match.allowed) if match.allowed else NoRoute())
    confirm = operation.dangerous and query.pop("confirm", None) == ["true"]
    try:
        refuse_query(operation, query)
        given = from_texts(operation, match.values, query)
        if operation.takes_body:
            given |= from_body(operation, body or b"")
        caller = Caller(access, access, "rest")
        result = cluster.run(run_operation(operation, cluster.awaited(), given, caller, confirm=confirm))
    except SuperlearnerError as error:
        raise _response(known_error(error, operation.name, operation.errors), operation.errors) from None
    return b"" if result is None else to_json(result)


def _response(error: SuperlearnerError, statuses: Any = None) -> RemoteFailure:
    return RemoteFailure(to_failure(error).model_dump(), status_of(error, statuses))
