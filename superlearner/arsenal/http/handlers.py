"""The HTTP handlers for operations, used by the server of ``superlearner serve`` and in a Jupyter server."""

import time
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl

from pydantic import BaseModel
from pydantic_core import PydanticSerializationError
from tornado import httputil
from tornado.ioloop import IOLoop
from tornado.web import RequestHandler, stream_request_body

from superlearner.arsenal import errors as r
from superlearner.arsenal.access import Caller, RateLimit
from superlearner.arsenal.arguments import from_body, from_texts, refuse_query
from superlearner.arsenal.error_responses import FailureBody, known_error, retry_after, status_of, to_failure
from superlearner.arsenal.http.context import CLOSED_ERRORS, ServerContext, etag
from superlearner.arsenal.json_output import to_json
from superlearner.arsenal.operation import Operation
from superlearner.arsenal.pipeline import run_operation
from superlearner.arsenal.reference.openapi import API_ROOT, JSON
from superlearner.errors import ClusterSilent, SuperlearnerError

#: Maximum bytes of a refused body that are still read, so that the client can read the response.
MAX_DISCARDED = 16 * 2**20
#: Seconds between checks of the token of an open stream or page.
RECHECK_INTERVAL = 1.0
#: Headers of all responses; they restrict what browsers may do with them.
HEADERS = {
    "Cache-Control": "no-cache",
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}


class BaseHandler(RequestHandler):
    """The base of all handlers: authentication, rate limits, and a common body for failures.

    Subclasses authenticate the caller (`caller`) and refuse requests from other sites (`guard`).
    """

    context: ServerContext
    #: The authentication schemes offered to clients.
    challenges: tuple[str, ...] = ('Bearer realm="superlearner"',)
    #: The authenticated caller; set by `authorize`.
    current_caller: Caller

    def initialize(self, context: ServerContext) -> None:
        """Store the objects shared by the server's handlers."""
        self.context = context

    def set_default_headers(self) -> None:
        """Set the default headers."""
        super().set_default_headers()
        for name, value in HEADERS.items():
            self.set_header(name, value)
        self.clear_header("Server")

    def guard(self) -> None:
        """Refuse a request from a page of another site, or to another name of this server."""

    def caller(self) -> Caller:
        """Return the caller; raise `Unauthenticated`."""
        raise NotImplementedError

    def authorize_or_fail(self) -> bool:
        """Authorize the request; if it is refused, send the failure and return False."""
        try:
            self.authorize()
        except SuperlearnerError as error:
            self.fail(error)
            return False
        return True

    def authorize(self) -> None:
        """Authenticate the caller and count the request; raise the reason if it is refused."""
        try:
            self.guard()
            self.current_caller = self.caller()
        except r.Unauthenticated:
            self._count(self.context.unauthenticated_rate, str(self.request.remote_ip))
            raise
        self._count(self.context.rate, f"{self.current_caller.face}:{self.current_caller.name}")

    def revocation(self) -> SuperlearnerError | None:
        """Return why an open stream must end, if its caller no longer has the access that opened it."""
        try:
            if self.caller().access == self.current_caller.access:
                return None
            why = "The access level of your token has changed"
        except r.Unauthenticated:
            why = "Your token has expired or was removed"
        except SuperlearnerError:
            why = "The server cannot read its token file"
        return r.Unauthenticated(f"{why}, so updates have stopped.")

    def _count(self, rate: RateLimit, who: str) -> None:
        if wait := rate.take(who, time.monotonic()):
            raise r.TooManyRequests(wait)

    def refuse(self) -> Any:
        """Refuse all methods except GET."""
        if self.authorize_or_fail():
            self.fail(r.MethodNotAllowed(str(self.request.method), ("GET",)))

    head = post = put = patch = delete = options = refuse

    # -- Responses ---------------------------------------------------------------------------------

    def fail(self, error: BaseException, own: Mapping[type[SuperlearnerError], int] | None = None) -> None:
        """Send a failure."""
        known = known_error(error, f"{self.request.method} {self.request.path}", own)
        status = status_of(known, own)
        self.set_status(status)
        if isinstance(known, r.MethodNotAllowed):
            self.set_header("Allow", ", ".join(known.allowed))
        if isinstance(known, r.TooManyRequests):
            self.set_header("Retry-After", str(max(1, round(known.wait + 0.5))))
        elif (wait := retry_after(known)) is not None:
            self.set_header("Retry-After", str(wait))
        if isinstance(known, r.Unauthenticated):
            # One header per challenge: browsers misread several in one header.
            for challenge in self.challenges:
                self.add_header("WWW-Authenticate", challenge)
        self._finish_json(FailureBody(error=to_failure(known)).model_dump_json().encode())

    def _finish_json(self, body: bytes) -> None:
        self.set_header("Content-Type", JSON)
        self.finish(body)

    def finish_with_etag(self, body: bytes, mark: str) -> None:
        """Send a response with an ETag; only status 304 if the client has it already."""
        self.set_header("ETag", mark)
        if self.check_etag_header():
            self.set_status(304)
            self.finish()
        else:
            self._finish_json(body)

    def compute_etag(self) -> str | None:
        """Disable tornado's ETag; `finish_with_etag` sets it."""
        return None

    def write_error(self, status_code: int, **kwargs: Any) -> None:
        """Send the failure body for errors detected by tornado, or raised outside of operations."""
        self.set_header("Connection", "close")  # as tornado does when it has not read the body
        error = kwargs.get("exc_info", (None, None, None))[1]
        if status_code == 405 and not self.authorize_or_fail():
            return  # tornado raised it before the caller was authenticated
        self.fail(_of_tornado(status_code, error, str(self.request.method)))


def _of_tornado(status: int, error: Any, method: str) -> BaseException:
    match status:
        case 401:
            return r.Unauthenticated("The caller is not authenticated; nothing was done.")
        case 403:
            return r.Forbidden("The server rejected the request; nothing was done.")
        case 404:
            return r.NoRoute()
        case 405:
            return r.MethodNotAllowed(method, ("GET",))
        case _ if 400 <= status < 500:
            return r.BadRequest("The request cannot be read; nothing was done.")
    return error if isinstance(error, BaseException) else RuntimeError(f"status {status}")


@stream_request_body
class Operations(BaseHandler):
    """Serves all operations; the one for a request is looked up when it arrives."""

    def initialize(self, context: ServerContext) -> None:
        """Store the objects shared by the server's handlers."""
        super().initialize(context)
        self._body = bytearray()
        self._has_body = False
        self._length = 0
        #: The reason of a refusal, sent after the whole body was received.
        self._refused: SuperlearnerError | None = None
        self._body_timeout: object | None = None

    async def prepare(self) -> None:
        """Authorize the request and find the operation before the body is read."""
        waiting = super().prepare()
        if waiting is not None:  # a Jupyter server looks up its user asynchronously
            await waiting
        if self._finished:
            return
        try:
            self._check_length()
            self.authorize()
            self._operation = await self._found()
            self._check_body()
        except SuperlearnerError as error:
            if self._length > MAX_DISCARDED:
                self.set_header("Connection", "close")
                self.fail(error)
                return
            # Respond after the whole body was received: if the connection were closed earlier, the client could not
            # read it.
            self._refused = error
        self._body_timeout = IOLoop.current().call_later(self.context.limits.body_time, self._on_body_timeout)

    async def _found(self) -> Operation:
        # Use the raw path: a slash written as %2F belongs to a value.
        raw = self.request.path.partition(API_ROOT)[2]
        method = "GET" if self.request.method == "HEAD" else str(self.request.method)
        match = await self.context.find(method, raw)
        if match.target is not None:
            self._values = match.values
            return match.target
        if match.allowed:
            raise r.MethodNotAllowed(str(self.request.method), match.allowed)
        raise r.NoRoute

    def _check_length(self) -> None:
        headers = self.request.headers
        length = headers.get("Content-Length", "0")
        self._has_body = length != "0" or "Transfer-Encoding" in headers
        if not (length.isascii() and length.isdecimal()):
            raise r.BadRequest("The request has no valid Content-Length; nothing was done.")
        self._length = int(length)

    def _too_large(self) -> r.TooLarge:
        return r.TooLarge(
            f"The body of the request is larger than {self.context.limits.body} bytes; nothing was done."
        )

    def _check_body(self) -> None:
        headers = self.request.headers
        if self._length > self.context.limits.body:
            raise self._too_large()
        if not self._has_body:
            return
        if not self._operation.takes_body:
            raise r.BadRequest(f"{self.request.method} takes no body; nothing was done.")
        kind, options = httputil._parse_header(headers.get("Content-Type", ""))  # noqa: SLF001 - the only parser there is
        if kind.lower() != JSON or options.get("charset", "utf-8").lower() != "utf-8":
            raise r.UnknownContent("The request's Content-Type is not JSON; nothing was done.")

    def data_received(self, chunk: bytes) -> None:
        """Collect the body, up to the limit."""
        if self._finished:
            return
        if self._refused is None and len(self._body) + len(chunk) > self.context.limits.body:
            self._refused = self._too_large()
            self._body.clear()
        if self._refused is None:
            self._body += chunk

    def on_connection_close(self) -> None:
        """Cancel the body's timeout."""
        super().on_connection_close()
        self._cancel_body_timeout()

    def on_finish(self) -> None:
        """Cancel the body's timeout."""
        super().on_finish()
        self._cancel_body_timeout()

    def _cancel_body_timeout(self) -> None:
        if self._body_timeout is not None:
            IOLoop.current().remove_timeout(self._body_timeout)
            self._body_timeout = None

    def _on_body_timeout(self) -> None:
        """Close the connection if the body does not arrive in time."""
        self._body_timeout = None
        stream = getattr(self.request.connection, "stream", None)
        if stream is not None:
            stream.close()

    async def get(self) -> None:
        """Run the operation and send its result."""
        self._cancel_body_timeout()
        if self._finished:
            return
        if self._refused is not None:
            self.fail(self._refused)
            return
        with self.context.in_flight():
            await self._run_operation(self._operation)

    async def _run_operation(self, operation: Operation, *, again: bool = True) -> None:
        cluster = None
        try:
            given, confirm = self._given(operation)
            cluster = await self.context.connection.cluster()
            result = await run_operation(operation, cluster, given, self.current_caller, confirm=confirm)
            self._succeed(operation, result)
        except ClusterSilent as error:  # the connection stays: open pages and streams share it
            self.fail(error, operation.errors)
        except CLOSED_ERRORS as error:
            if cluster is not None:
                await self.context.connection.lost(cluster)
                if again and operation.idempotent:  # another cluster may run by now
                    await self._run_operation(operation, again=False)
                    return
            self.fail(error, operation.errors)
        except Exception as error:
            self.fail(error, operation.errors)

    def _given(self, operation: Operation) -> tuple[dict[str, Any], bool]:
        """Return the parameters of the request, and whether it is confirmed."""
        try:
            pairs = parse_qsl(
                self.request.query,
                keep_blank_values=True,
                strict_parsing=bool(self.request.query),
                errors="strict",
            )
        except ValueError, UnicodeDecodeError:
            raise r.BadRequest("The query of the request cannot be read; nothing was done.") from None
        query: dict[str, list[str]] = {}
        for name, text in pairs:
            query.setdefault(name, []).append(text)
        confirm = False
        if operation.dangerous and "confirm" in query:
            word = query.pop("confirm")
            if word not in (["true"], ["false"]):
                raise r.InvalidParameters(operation.name, (("confirm", "it must be true or false"),))
            confirm = word == ["true"]
        refuse_query(operation, query)
        given = from_texts(operation, self._values, query)
        return (given | from_body(operation, bytes(self._body)) if operation.takes_body else given), confirm

    def _succeed(self, operation: Operation, result: BaseModel | None) -> None:
        self.set_status(operation.status)
        if result is None:
            self.clear_header("Content-Type")
            self.finish()
            return
        try:
            body = to_json(result)
        except PydanticSerializationError as error:
            raise RuntimeError(
                f"{operation.name} returned a value that is not JSON-serialisable: {error}"
            ) from None
        if operation.creates is not None:
            place = operation.creates.fill(
                {name: getattr(result, name) for name in operation.creates.parameters}
            )
            self.set_header("Location", f"{self.context.base}{API_ROOT}{place}")
        if operation.method == "GET":
            self.finish_with_etag(body, etag(body))
        else:
            self._finish_json(body)

    head = post = put = patch = delete = options = get


class OpenAPI(BaseHandler):
    """Serves ``openapi.json``."""

    async def get(self) -> None:
        """Send the document."""
        if self.authorize_or_fail():
            await self.context.learn()
            self.finish_with_etag(*self.context.openapi())

    head = get
