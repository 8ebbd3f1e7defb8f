"""A connection attempt that is cancelled or times out closes its socket, in whichever loop iteration that happens."""

import asyncio
import itertools
import socket

import pytest
from distributed import Security
from distributed.core import Server

from superlearner.cluster.wire.cancellation import cancel_only_while_waiting
from superlearner.cluster.wire.channel import Channel, ChannelClosed, ServedChannel
from tests.support.cluster.cluster_kit import run


@pytest.fixture(scope="module")
def security():
    return Security.temporary()


@pytest.fixture
def sockets(monkeypatch):
    """Every socket that is created from now on; the references keep the garbage collector from closing them."""
    created, init = [], socket.socket.__init__

    def record(self, *args, **kwargs):
        init(self, *args, **kwargs)
        created.append(self)

    monkeypatch.setattr(socket.socket, "__init__", record)
    yield created
    for each in created:
        each.close()


async def silent_server(scheme, security):
    """Return a Dask server that accepts channels and never responds, and the arguments to connect to it."""

    async def accept(comm):
        await ServedChannel(comm).serve(lambda _: None)

    server, encrypted = Server({"channel": accept}), scheme.endswith("tls")
    listen_args = security.get_listen_args("scheduler") if encrypted else {}
    await server.listen(f"{'tls' if encrypted else 'tcp'}://127.0.0.1:0", **listen_args)
    return server, security.get_connection_args("client") if encrypted else {}


async def still_connected(sockets, port):
    """Return the sockets that stay connected to `port`."""

    def is_connected(each):
        try:
            return each.getpeername() == ("127.0.0.1", port)
        except OSError:
            return False

    for _ in range(10):  # a stream closes within a few iterations
        await asyncio.sleep(0)
    return list(filter(is_connected, sockets))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("scheme", ["tcp", "tls", "faulty", "faulty+tls"])
def test_a_cancelled_attempt_closes_its_socket(scheme, security, sockets):
    async def work():
        server, args = await silent_server(scheme, security)
        async with server:
            address = f"{scheme}://127.0.0.1:{server.port}"
            for iterations in itertools.count(1):
                opening = asyncio.create_task(Channel.open(address, "channel", args, timeout=30))
                for _ in range(iterations):
                    await asyncio.sleep(0)
                if not opening.cancel():
                    await opening.result().close()
                    break
                await asyncio.wait([opening])
                assert opening.cancelled()
                assert await still_connected(sockets, server.port) == [], f"in iteration {iterations}"
        return iterations

    assert run(work()) > 3


@pytest.mark.parametrize("how", ["abort", "close"])
def test_channel_broken_on_opening_fails_its_requests(how, security, sockets):
    async def work():
        server, args = await silent_server("tcp", security)
        async with server:
            channel = await Channel.open(server.address, "channel", args, timeout=30)
            request = channel.start_request("question", limit=5)
            if how == "abort":
                channel.abort()
            else:
                await channel.close()
            with pytest.raises(ChannelClosed):
                await request
            assert await still_connected(sockets, server.port) == []

    run(work())


def cancel_as_it_completes(make_work, discard):
    """Cancel a task in the iteration in which the future that it awaits gets its result."""

    async def main():
        future = asyncio.get_running_loop().create_future()
        task = asyncio.create_task(cancel_only_while_waiting(make_work(future), discard))
        await asyncio.sleep(0)
        future.set_result("stream")
        task.cancel()
        await asyncio.wait([task], timeout=5)
        return task.cancelled()

    return run(main())


def test_a_deferred_cancellation_arrives_at_the_next_wait():
    closed = []

    async def work(future):
        stream = await future
        try:
            await asyncio.Event().wait()
        finally:
            closed.append(stream)

    assert cancel_as_it_completes(work, discard=pytest.fail)
    assert closed == ["stream"]


def test_the_result_is_discarded_if_there_is_no_next_wait():
    discarded = []

    async def work(future):
        return await future

    assert cancel_as_it_completes(work, discarded.append)
    assert discarded == ["stream"]


def test_an_error_does_not_replace_a_deferred_cancellation():
    async def work(future):
        raise ConnectionError(await future)

    assert cancel_as_it_completes(work, discard=pytest.fail)


def test_late_inner_timeout_cancels_nothing_later():
    async def work():
        loop = asyncio.get_running_loop()
        future = loop.create_future()
        loop.call_soon(future.set_result, "stream")
        async with asyncio.timeout(0) as limit:
            stream = await future
        assert limit.expired()
        await asyncio.sleep(0.001)
        return stream

    assert run(cancel_only_while_waiting(work(), discard=pytest.fail)) == "stream"
