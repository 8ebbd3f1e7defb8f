"""Live events from the cluster's event log as Server-Sent Events; clients can continue after a disconnect."""

import asyncio
import json
import time

from tornado.iostream import StreamClosedError

from superlearner.arsenal import errors as r
from superlearner.arsenal.access import visible_to
from superlearner.arsenal.error_responses import FailureBody, to_failure
from superlearner.arsenal.http.context import CLOSED_ERRORS, ServerContext
from superlearner.arsenal.http.handlers import RECHECK_INTERVAL, BaseHandler
from superlearner.arsenal.json_output import event_json
from superlearner.core.history import Event
from superlearner.errors import ClusterSilent

#: Seconds without an event after which a comment is sent, to detect clients that have disconnected.
KEEP_ALIVE = 15.0
#: Maximum number of events queued for one client. A slower one is disconnected, and continues with Last-Event-ID.
MAX_QUEUED = 2000
#: A sequence number of this many digits fits in a signed 64-bit integer.
_MAX_SEQ_DIGITS = 18


class Events(BaseHandler):
    """``events/stream``: new events, or those after ``Last-Event-ID`` or ``since``, optionally filtered."""

    _KNOWN = frozenset({"since", "kind", "sandbox"})

    async def get(self) -> None:
        """Send events until the client or the server closes the stream."""
        if not self.authorize_or_fail():
            return
        if self.context.streams >= self.context.limits.streams:
            self.fail(r.TooManyRequests(KEEP_ALIVE))
            return
        self.context.streams += 1
        try:
            await self._stream()
        except StreamClosedError, asyncio.CancelledError:
            pass  # the client has disconnected, or the server is stopping
        except Exception as error:
            if not self._headers_written:
                self.fail(error)
        finally:
            self.context.streams -= 1

    async def _stream(self) -> None:
        since, kind, sandbox = self._filters()
        cluster = await self.context.connection.cluster()
        queue: asyncio.Queue[Event] = asyncio.Queue(MAX_QUEUED)
        full = asyncio.Event()

        def take(event: Event) -> None:
            try:
                queue.put_nowait(event)
            except asyncio.QueueFull:
                full.set()

        stop = cluster.subscribe(take, kind)
        try:
            earlier: list[Event] = []
            if since is not None:
                try:
                    earlier = await cluster.events(since, kind, sandbox)
                except ClusterSilent:
                    raise  # the connection stays: open pages and streams share it
                except CLOSED_ERRORS:
                    await self.context.connection.lost(cluster)
                    raise
            self.set_header("Content-Type", "text/event-stream")
            self.set_header("Cache-Control", "no-store")
            self.set_header("X-Accel-Buffering", "no")  # so that proxies do not buffer the stream
            self.write("retry: 1000\n\n")
            newest = since or 0
            for event in earlier:
                newest = self._write_event(event, newest)
            await self.flush()
            await self._follow(queue, full, sandbox, newest)
        finally:
            stop()

    async def _follow(
        self, queue: asyncio.Queue[Event], full: asyncio.Event, sandbox: str | None, newest: int
    ) -> None:
        ends = [asyncio.ensure_future(one.wait()) for one in (full, self.context.stopping, self._gone)]
        written_at = time.monotonic()
        try:
            while True:
                waiting = asyncio.ensure_future(queue.get())
                done, _ = await asyncio.wait(
                    (waiting, *ends), timeout=RECHECK_INTERVAL, return_when=asyncio.FIRST_COMPLETED
                )
                waiting.cancel()  # unless it has an event
                # After the wait, so that nothing that happened since a token's removal is sent.
                if error := self.revocation():
                    body = FailureBody(error=to_failure(error)).model_dump_json()
                    self.write(f"event: error\ndata: {body}\n\n")
                    return
                if waiting not in done:
                    if done:
                        return
                    if time.monotonic() - written_at < KEEP_ALIVE:
                        continue
                    self.write(": still here\n\n")
                else:
                    events = [waiting.result()]
                    while not queue.empty():
                        events.append(queue.get_nowait())
                    for event in events:
                        if sandbox is None or event.sandbox == sandbox:
                            newest = self._write_event(event, newest)
                    if any(event.kind == "cluster_stopped" for event in events):
                        await self.flush()
                        return
                await self.flush()
                written_at = time.monotonic()
        finally:
            for end in ends:
                end.cancel()

    def _write_event(self, event: Event, newest: int) -> int:
        if event.seq > newest:
            body = json.dumps(event_json(visible_to(self.current_caller.access, event)))
            self.write(f"id: {event.seq}\nevent: {event.kind}\ndata: {body}\n\n")
        return max(event.seq, newest)

    def _filters(self) -> tuple[int | None, str | None, str | None]:
        for name, values in self.request.query_arguments.items():
            if name not in self._KNOWN or len(values) != 1:
                raise r.InvalidParameters(
                    "events/stream", ((name, "this query parameter is unknown or repeated"),)
                )
        last = self.request.headers.get("Last-Event-ID") or self.get_query_argument("since", None)
        if last is not None and not (last.isascii() and last.isdecimal() and len(last) <= _MAX_SEQ_DIGITS):
            raise r.InvalidParameters("events/stream", (("since", "it must be an event's sequence number"),))
        kind = self.get_query_argument("kind", None)
        sandbox = self.get_query_argument("sandbox", None)
        return None if last is None else int(last), kind, sandbox

    def initialize(self, context: ServerContext) -> None:
        """Store the objects shared by the server's handlers."""
        super().initialize(context)
        self._gone = asyncio.Event()

    def on_connection_close(self) -> None:
        """End the stream of a client that has disconnected."""
        super().on_connection_close()
        self._gone.set()
