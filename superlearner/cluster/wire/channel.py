"""One pipelined Dask comm for many requests in flight.

A client keeps one channel to the control plane and one to each node that it calls. A request is a tuple ``(verb,
id, *fields)``, its response ``(id, status, payload)``. The status is ``OK`` (payload: the serialised value),
``ERROR`` (a serialised exception) or ``REFUSED`` (``[code, definite, message]``). Pushed messages, such as events, have
id 0. Small calls are batched into one message (`superlearner.cluster.wire.batching`), and so are responses of
status ``OK``: then id and payload are sequences.

The first message in an event loop iteration is written immediately, and the rest as one batch. This gives the latency
of a direct write and the throughput of batching, without a timer.

A server announces its shutdown (`ServedChannels.leave`), like HTTP/2's GOAWAY. The client acknowledges that after its
last request, so each of its requests has either been read or never sent. The server then repeats the notice, and the
second acknowledgement shows that its refusals have arrived.

A server echoes a probe as soon as it reads it, like HTTP/2's PING; see `superlearner.cluster.wire.link_meter`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from superlearner._util.running_cell import CellLogger
from superlearner.cluster.dask_compat.servers import events_request
from superlearner.cluster.dask_compat.streams import disable_offload, plain_writer, sole_reader
from superlearner.cluster.wire.batching import batch_calls
from superlearner.cluster.wire.cancellation import cancel_only_while_waiting
from superlearner.cluster.wire.chunks import ChunkReceiver, ChunkSender, find_parcel
from superlearner.cluster.wire.unix_socket import NearbyComm, connect_nearby
from superlearner.otp.lowlevel import Deadline, Deadlines
from superlearner.sandbox.protocol.batch_policy import Turn
from superlearner.sandbox.protocol.statuses import OK

if TYPE_CHECKING:
    from distributed.comm import Comm

logger = CellLogger(__name__)
Response = tuple[int, Any]  # (status, payload)
Pack = Callable[[list[Any]], list[Any]]
#: Requests with equal timeouts share a timer, up to this many distinct timeouts.
_MAX_SHARED_LIMITS = 16

#: RPC handlers that open channels: at the control plane, and at a node for clients, sandboxes and commands.
CONTROL_OP = "superlearner_control"
CHANNEL_OP = "superlearner_channel"
PEER_OP = "superlearner_between"
NODE_OP = "superlearner_node"
#: The verb with which a client asks a node for a sandbox's output.
FOLLOW = "follow"
#: The Dask event topic whose last event says whether the control plane is ``installed`` or ``uninstalled``.
INSTALLED_TOPIC = "superlearner"
#: The name of the worker plugin that makes a worker a node.
NODE_PLUGIN = "superlearner-node"
#: The server's shutdown notice, and the client's acknowledgement, which is shaped like a sandbox request.
_LEAVING = "leaving"
_GOODBYE = ("goodbye", 0, None, 0, None, b"", None)
_CONFIRMED = {"confirmed": 1}
#: A probe and its echo. Each travels in a batch of its own.
PROBE = ("probe", 0)
ECHO = (0, "echo")
#: The verbs that a channel handles itself.
_OWN_VERBS = frozenset({_GOODBYE[0], PROBE[0]})
#: Maximum seconds that a server waits for clients to confirm: they may be frozen.
_LEAVE_TIMEOUT = 1.0


class ChannelClosed(ConnectionError):
    """The comm closed before the response arrived; the request may have been handled.

    If a local message handler's error closed it, that error is the ``__cause__``.
    """


class NotSent(ChannelClosed):
    """The channel was closed before the request, which was not sent."""


class Connector(Protocol):
    """Opens comms in place of Dask; passed as the connection argument ``network``."""

    async def open(self, address: str, timeout: float, **connection_args: Any) -> Comm:
        """Connect to the server at `address`; raise OSError if it does not accept within `timeout` seconds."""


class Waiter(Protocol):
    """The part of `asyncio.Future` that a channel uses to deliver a response."""

    def done(self) -> bool:
        """Return whether the response is no longer wanted."""

    def set_result(self, response: Response, /) -> None:
        """Deliver the response."""

    def set_exception(self, error: BaseException, /) -> None:
        """Deliver the `ChannelClosed` error."""

    def exception(self) -> object:
        """Mark that error as retrieved."""


class Writer:
    """Sends messages over `comm` in order, in batches that grow under load.

    `pack` converts each batch before it is written. A message with a parcel is chunked unless the comm can pass shared
    memory; messages for other sandboxes may overtake it.
    """

    def __init__(self, comm: Comm, pack: Pack = list) -> None:
        self.comm = comm
        disable_offload(comm)  # the messages are already bytes
        self._pack = pack
        self._queue: list[Any] = []
        #: Decides which messages are written immediately.
        self._turn = Turn(self._flush)
        #: Writes synchronously, where the comm can; otherwise a task writes.
        self._write = plain_writer(comm)
        self._writing: asyncio.Task[None] | None = None
        self._chunks = ChunkSender()
        #: Written by the task ahead of the queue.
        self._ready: deque[Any] = deque()

    def send(self, message: Any) -> None:
        """Send one message after all earlier ones. After the comm has closed it is dropped; the reader reports that."""
        self._queue.append(message)
        if self._turn.take():
            self._flush()

    def send_ahead(self, message: Any) -> None:
        """Send a small message in a batch of its own, which may overtake queued messages."""
        if self._write is None:
            self._ready.append([message])
            self._start_writing()
            return
        try:
            self._write([message])
        except OSError as error:
            self._fail(error)

    def _flush(self) -> None:
        if not self._queue:
            return
        if self._write is None or self._chunks.lanes or self._ready:
            self._start_writing()
            return
        batch = self._queue
        self._queue = []
        try:
            self._write(self._pack(batch))
        except Exception as error:
            if isinstance(error, TypeError) and any(map(find_parcel, batch)):
                self._queue = batch  # keeps failing, in order, until the task takes over
                self._start_writing()
            else:
                self._fail(error)

    def on_transfer(self, message: dict[str, Any], receiver: ChunkReceiver) -> None:
        """Handle a chunk from the other side, or its confirmation of one."""
        if "chunk" in message:
            receiver.add(message)
            if self._write is not None:
                self._write(_CONFIRMED)  # may overtake queued messages
                return
            self._ready.append(_CONFIRMED)
        else:
            self._chunks.confirmed()
        self._start_writing()

    def _start_writing(self) -> None:
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._run(), name="superlearner-channel-writer")

    def _take_queue(self) -> None:
        """Move what may be written now to `_ready`."""
        batch = self._queue
        self._queue = []
        if free := self._chunks.hold(batch):
            self._ready.append(self._pack(free))
        self._ready += self._chunks.take()

    async def _run(self) -> None:
        try:
            self._take_queue()
            while self._ready:
                await self.comm.write(self._ready[0], on_error="raise")
                self._ready.popleft()
                self._take_queue()
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        if not isinstance(error, OSError):
            # The message cannot be encoded. Close the comm, or both sides would wait forever.
            logger.error(
                "superlearner: a message could not be written to %s", self.comm.peer_address, exc_info=error
            )
        self.comm.abort()

    def cancel(self) -> None:
        """Stop sending and drop queued messages."""
        self._queue.clear()
        self._ready.clear()
        self._chunks = ChunkSender()
        if self._writing is not None:
            self._writing.cancel()

    async def close(self) -> None:
        """Stop sending and wait for the writer task."""
        self.cancel()
        if self._writing is not None:
            await asyncio.gather(self._writing, return_exceptions=True)


async def open_comm(
    address: str, timeout: float, *, network: Connector | None = None, **connection_args: Any
) -> Comm:
    """Open a comm through `network` if given, otherwise through Dask."""
    if network is not None:
        return await network.open(address, timeout, **connection_args)
    from distributed.comm import connect

    from superlearner.cluster.wire import faulty

    faulty.register()
    connecting = connect(address, timeout=timeout, **connection_args)
    return await cancel_only_while_waiting(connecting, lambda comm: comm.abort())


async def has_control_plane(address: str, connection_args: dict[str, Any], *, timeout: float) -> bool:
    """Return whether the scheduler has a control plane; raise OSError or TimeoutError if it does not respond.

    Uses a built-in Dask handler, because a scheduler logs an error for each request to an unknown one.
    """
    async with asyncio.timeout(timeout):
        comm = await open_comm(address, timeout, **connection_args)
        try:
            await comm.write(events_request(INSTALLED_TOPIC))
            events = await comm.read()
            return bool(events) and events[-1][1] == "installed"
        finally:
            comm.abort()


async def _read_all(
    comm: Comm | NearbyComm, writer: Writer, receive: Callable[[Sequence[Any]], None]
) -> bool:
    """Call `receive` with each batch of messages until the comm has closed; return whether it has timed out."""
    if isinstance(comm, NearbyComm):
        comm.receive_with(receive)
        await asyncio.wait((comm.ended,))
        return False
    receiver = ChunkReceiver(receive)
    read = sole_reader(comm)
    try:
        while True:
            batch = await read()
            if batch.__class__ is dict:
                writer.on_transfer(batch, receiver)
                await asyncio.sleep(0)  # `read` does not yield while chunks keep arriving
            else:
                receive(batch)
            del batch
    except OSError as error:  # a normal disconnect
        return isinstance(error.__cause__, TimeoutError)


class Channel:
    """The client side of a channel."""

    def __init__(self, comm: Comm, on_push: Callable[[Any], None] | None = None, pack: Pack = list) -> None:
        self.comm = comm
        self._on_push = on_push
        self._ids = 0
        self._pending: dict[int, Waiter] = {}
        self._writer = Writer(comm, pack)
        self._reader = asyncio.create_task(self._read(), name="superlearner-channel-reader")
        # A task that is cancelled before its first step runs no `finally`.
        self._reader.add_done_callback(lambda _: self._release())
        self._loop = asyncio.get_running_loop()
        #: True once no request can be sent.
        self.closed = False
        #: Whether the server is shutting down; requests in flight may still get responses.
        self.leaving = False
        #: Shared timers, by timeout in seconds.
        self._limits: dict[float, _Timeouts] = {}
        #: Called before each message until it is set to None, which it should do to keep calls cheap.
        self.on_use: Callable[[], None] | None = None
        self._on_echo: Callable[[], None] | None = None

    @classmethod
    async def open(
        cls,
        address: str,
        op: str,
        connection_args: dict[str, Any],
        *,
        timeout: float,
        on_push: Callable[[Any], None] | None = None,
    ) -> Channel:
        """Connect to the Dask server at `address` and turn the comm into a channel served by its handler `op`.

        Raises OSError if the server does not accept within `timeout` seconds.
        """
        try:
            # Dask has no handshake timeout, so a frozen server would hang this.
            async with asyncio.timeout(timeout):
                comm = await open_comm(address, timeout, **connection_args)
        except ValueError as error:
            # Tornado raises this when the peer closes between the TCP and the TLS handshake.
            raise ConnectionError(f"{address} has closed the connection: {error}") from error
        try:
            nearby = (
                await connect_nearby(comm, as_node=op == NODE_OP) if op in (CHANNEL_OP, NODE_OP) else None
            )
            if nearby is None:
                await comm.write({"op": op, "reply": False})
            else:
                comm.abort()
                comm = nearby
        except BaseException:
            comm.abort()
            raise
        return cls(comm, on_push, batch_calls if op == CHANNEL_OP else list)

    def post(self, verb: str, *fields: Any) -> None:
        """Send a message without a response."""
        if self.closed:
            raise NotSent
        if self.on_use is not None:
            self.on_use()
        self._writer.send((verb, 0, *fields))

    def probe(self, on_echo: Callable[[], None]) -> None:
        """Send a probe, unless the channel is closed; only one may be in flight."""
        if not self.closed:
            self._on_echo = on_echo
            self._writer.send_ahead(PROBE)

    async def request(
        self, verb: str, *fields: Any, deadline: float | None = None, limit: float | None = None
    ) -> Response:
        """Send a request and return its ``(status, payload)``; raise `ChannelClosed` if the comm closes first.

        The request is queued before the first suspension, so requests keep the order in which they are made. It
        raises `TimeoutError` once the loop's clock passes `deadline`, or after `limit` seconds. After a timeout or
        a cancellation a late response is dropped. Requests with the same limit share a timer.
        """
        id, future = self._send_request(verb, fields)
        timer: asyncio.TimerHandle | Deadline | None = None
        if limit is not None:
            timer = self._limit(future, limit)
        elif deadline is not None:
            # asyncio.timeout() would cost as much as the rest of this method.
            timer = self._loop.call_at(deadline, _expire, future)
        try:
            return await future
        except BaseException:  # after a normal response the reader has already removed it
            self._pending.pop(id, None)
            del future  # break the reference cycle through its traceback
            raise
        finally:
            if timer is not None:
                timer.cancel()

    def start_request(self, verb: str, *fields: Any, limit: float) -> asyncio.Future[Response]:
        """Send a request without a task; the returned future gets the response, or fails as `request` does."""
        id, future = self._send_request(verb, fields)
        timer = self._limit(future, limit)

        def release(_: asyncio.Future[Response]) -> None:
            self._pending.pop(id, None)
            timer.cancel()

        future.add_done_callback(release)
        return future

    def submit(self, waiter: Waiter, verb: str, *fields: Any) -> None:
        """Send a request without a timeout on an open channel; `waiter` gets the response as soon as it is read."""
        if self.on_use is not None:
            self.on_use()
        self._ids += 1
        self._pending[self._ids] = waiter
        self._writer.send((verb, self._ids, *fields))

    def _send_request(self, verb: str, fields: tuple[Any, ...]) -> tuple[int, asyncio.Future[Response]]:
        if self.closed:
            raise NotSent
        if self.on_use is not None:
            self.on_use()
        self._ids += 1
        future: asyncio.Future[Response] = self._loop.create_future()
        self._pending[self._ids] = future
        self._writer.send((verb, self._ids, *fields))
        return self._ids, future

    def _limit(self, future: asyncio.Future[Response], seconds: float) -> Deadline | asyncio.TimerHandle:
        limits = self._limits.get(seconds)
        if limits is None:
            if len(self._limits) == _MAX_SHARED_LIMITS:
                return self._loop.call_later(seconds, _expire, future)
            limits = self._limits[seconds] = _Timeouts(self._loop, seconds)
        return limits.add(future, None)

    def _receive(self, messages: Sequence[Any]) -> None:
        pending = self._pending
        for message in messages:
            id = message[0]
            if id.__class__ is tuple:
                for one, payload in zip(id, message[2], strict=True):
                    future = pending.pop(one, None)
                    if future is not None and not future.done():
                        future.set_result((OK, payload))
            elif id != 0:
                future = pending.pop(id, None)
                if future is not None and not future.done():
                    future.set_result(message[1:])
            elif message[1] == _LEAVING:
                self.closed = self.leaving = True
                self._writer.send(_GOODBYE)
            elif self._on_echo is not None and message[1] == ECHO[1]:
                on_echo = self._on_echo
                self._on_echo = None  # first, since it may send the next probe
                on_echo()
            elif self._on_push is not None:
                self._on_push(message[1])

    async def _read(self) -> None:
        try:
            await _read_all(self.comm, self._writer, self._receive)
            if isinstance(self.comm, NearbyComm):
                self._release(self.comm.ended.result())
        except Exception as error:
            logger.exception("superlearner: a message from %s could not be handled", self.comm.peer_address)
            self._release(error)
        finally:
            self._release()

    def _release(self, cause: Exception | None = None) -> None:
        """Close the comm and fail the requests in flight; idempotent."""
        self.closed = True
        self.leaving = False
        self.on_use = self._on_echo = None
        self.comm.abort()
        self._writer.cancel()
        pending = self._pending
        self._pending = {}
        for future in pending.values():
            if not future.done():
                closed = ChannelClosed()
                closed.__cause__ = cause
                future.set_exception(closed)
                future.exception()  # avoid a warning if the waiter was just cancelled
        for limits in self._limits.values():
            limits.close()

    async def wait_closed(self) -> None:
        """Wait until the channel is closed, by either side."""
        await asyncio.wait([self._reader])

    def abort(self) -> None:
        """Close the channel immediately; requests in flight fail with `ChannelClosed`."""
        self.closed = True
        self._reader.cancel()
        self.comm.abort()

    async def close(self) -> None:
        """Close the channel; requests in flight fail with `ChannelClosed`."""
        self.closed = True
        self._reader.cancel()
        await asyncio.gather(self._reader, return_exceptions=True)
        await self._writer.close()


class _Timeouts(Deadlines):
    def error(self, target: Any) -> Exception:
        return TimeoutError()


def _expire(future: asyncio.Future[Response]) -> None:
    if not future.done():
        future.set_exception(TimeoutError())


class ServedChannel:
    """The server side of a channel: passes requests to a handler, sends responses and pushed messages."""

    def __init__(self, comm: Comm) -> None:
        self.comm = comm
        self._writer = Writer(comm)
        self._tasks: set[asyncio.Task[None]] = set()
        self._ended = asyncio.Event()
        self._has_goodbye = False
        #: Whether it closed on a timeout; the client may still be running.
        self.timed_out = False

    def answer(self, id: int | list[int], status: int, payload: Any) -> None:
        """Send the response to request `id`, or to several, given as a list of ids and one of payloads."""
        self._writer.send((id, status, payload))

    def push(self, message: Any) -> None:
        """Send a message that belongs to no request."""
        self._writer.send((0, message))

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` as a task that is cancelled when the channel closes."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def leave(self) -> None:
        """Announce this server's shutdown; return once the client has stopped sending requests."""
        self.push(_LEAVING)
        await self._ended.wait()

    async def serve(self, handle: Callable[[tuple[Any, ...]], None]) -> None:
        """Call `handle` with each request, in order, until the client disconnects."""

        def receive(messages: Sequence[Any]) -> None:
            for message in messages:
                if message[0] not in _OWN_VERBS:
                    handle(message)
                elif message[0] == PROBE[0]:
                    self._writer.send_ahead(ECHO)
                elif self._has_goodbye:
                    self._ended.set()
                else:
                    # An exit now could lose the refusal of a request that has crossed the first notice.
                    self._has_goodbye = True
                    self.push(_LEAVING)

        try:
            self.timed_out = await _read_all(self.comm, self._writer, receive)
        finally:
            self._ended.set()
            for task in list(self._tasks):
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
            await self._writer.close()
            self.comm.abort()


class ServedChannels:
    """A server's open channels."""

    def __init__(self) -> None:
        self._open: set[ServedChannel] = set()
        self._leaving = False

    async def serve(self, channel: ServedChannel, handle: Callable[[tuple[Any, ...]], None]) -> None:
        """Serve a channel, as `ServedChannel.serve` does."""
        self._open.add(channel)
        if self._leaving:
            channel.spawn(channel.leave())
        try:
            await channel.serve(handle)
        finally:
            self._open.discard(channel)

    async def leave(self) -> None:
        """Announce this server's shutdown; return once all clients have stopped sending requests."""
        self._leaving = True
        if self._open:
            leaving = [asyncio.create_task(channel.leave()) for channel in self._open]
            _, silent = await asyncio.wait(leaving, timeout=_LEAVE_TIMEOUT)
            for task in silent:
                task.cancel()
