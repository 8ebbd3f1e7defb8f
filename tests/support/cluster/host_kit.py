"""Dask clusters in the test's process, whose workers have options of their own, and a tunnel to one."""

import asyncio
from contextlib import asynccontextmanager, suppress

from distributed import Scheduler, SpecCluster, Worker

from tests.support.pace import scaled

LOOPBACK = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "dashboard": False}


class Counter:
    count = 0

    def add(self):
        self.count += 1
        return self.count


def spec_cluster(folder, *workers):
    """Return an asynchronous cluster with one worker for each dict of options."""
    common = {"nthreads": 1, "local_directory": str(folder), **LOOPBACK}
    specs = {number: {"cls": Worker, "options": common | own} for number, own in enumerate(workers)}
    scheduler = {"cls": Scheduler, "options": LOOPBACK}
    return SpecCluster(specs, scheduler, {"cls": Worker, "options": common}, asynchronous=True)


async def wait_for(listing, count):
    """Return the result of a method such as ``cluster.nodes`` once it has `count` items."""
    async with asyncio.timeout(scaled(90)):
        while len(found := await listing()) != count:  # noqa: ASYNC110 - it asks another process
            await asyncio.sleep(0.05)
    return found


class Tunnel:
    """A forwarded port, as with ``ssh -L``."""

    def __init__(self, port):
        self.port = port
        self.address = ""
        self.is_down = False
        self._writers = []

    def break_connections(self):
        for writer in self._writers:
            writer.transport.abort()

    @asynccontextmanager
    async def running(self):
        server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.address = f"tcp://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        try:
            yield self
        finally:
            server.close()
            self.break_connections()

    async def _serve(self, reader, writer):
        if self.is_down:
            writer.transport.abort()
            return
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.port)
        self._writers += (writer, far_writer)
        await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))

    async def _copy(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(2**16):
                writer.write(data)
        writer.close()
