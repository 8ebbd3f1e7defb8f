"""A TCP proxy on loopback with the latency and bandwidth of a slow connection, and with outages."""

import asyncio
import threading
from concurrent.futures import Future
from contextlib import closing, contextmanager, suppress
from urllib.parse import urlsplit

#: Seconds in each direction.
LATENCY = 0.075
BYTES_PER_SECOND = 5e6 / 8


class SlowLink:
    """Forwards `url` to a local server. It is fast until `is_slow` is set, so that a page can load first."""

    def __init__(self, target: str) -> None:
        self.is_slow = False
        #: The bytes that the server has sent.
        self.received = 0
        self._port = urlsplit(target).port
        self._writers = set()
        self._flowing = asyncio.Event()
        self._closed = asyncio.Event()
        listening = Future()
        self._thread = threading.Thread(target=asyncio.run, args=[self._serve(listening)])
        self._thread.start()
        self.url = f"http://127.0.0.1:{listening.result()}"

    @contextmanager
    def outage(self, *, disconnect: bool = False):
        """Deliver nothing during the block. With `disconnect`, what was sent is lost with its connection."""
        self._loop.call_soon_threadsafe(self._flowing.clear)
        try:
            yield
        finally:
            if disconnect:
                self._loop.call_soon_threadsafe(self._disconnect)
            self._loop.call_soon_threadsafe(self._flowing.set)

    def close(self) -> None:
        """Stop listening, and close all connections."""
        self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()

    async def _serve(self, listening):
        self._loop = asyncio.get_running_loop()
        self._flowing.set()
        with closing(await asyncio.start_server(self._connect, "127.0.0.1", 0)) as server:
            listening.set_result(server.sockets[0].getsockname()[1])
            await self._closed.wait()
        self._disconnect()

    def _disconnect(self):
        for writer in self._writers:
            writer.transport.abort()

    async def _connect(self, from_client, to_client):
        with suppress(OSError, asyncio.CancelledError), closing(to_client):
            from_server, to_server = await asyncio.open_connection("127.0.0.1", self._port)
            self._writers |= {to_client, to_server}
            await asyncio.gather(
                self._forward(from_client, to_server), self._forward(from_server, to_client, counted=True)
            )
            self._writers -= {to_client, to_server}

    async def _forward(self, reader, writer, *, counted=False):
        def deliver(data):
            if not writer.is_closing():
                writer.write(data)

        with suppress(OSError), closing(writer):
            while data := await reader.read(2**14):
                await self._flowing.wait()
                if counted:
                    self.received += len(data)
                if self.is_slow:
                    await asyncio.sleep(len(data) / BYTES_PER_SECOND)
                    self._loop.call_later(LATENCY, deliver, data)
                else:
                    deliver(data)
            await asyncio.sleep(2 * LATENCY)  # for the data in flight
