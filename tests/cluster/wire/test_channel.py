"""The pipelined channel, over real comms between two ends in one loop."""

import asyncio
import itertools
import socket

import pytest
from distributed import Security
from distributed.comm import CommClosedError
from distributed.core import Server
from tornado.iostream import IOStream

from superlearner.cluster.node.commands import ChannelNodeClient
from superlearner.cluster.wire.channel import Channel, ChannelClosed, NotSent, ServedChannel, ServedChannels
from superlearner.cluster.wire.faulty import FaultyTLSBackend
from superlearner.cluster.wire.pool import MAX_PREOPENED, ChannelPool
from tests.support.cluster.cluster_kit import run


async def serve(handle):
    """Start a Dask server whose channels are served by `handle(channel, message)`."""

    async def accept(comm):
        channel = ServedChannel(comm)
        await channel.serve(lambda message: handle(channel, message))

    server = Server({"echo_channel": accept})
    await server.listen("tcp://127.0.0.1:0")
    return server


def echo(channel, message):
    verb, id, *fields = message
    if verb == "echo":
        channel.answer(id, 0, fields[0])


def test_concurrent_requests_get_their_own_replies():
    async def work():
        async with await serve(echo) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            answers = await asyncio.gather(*(channel.request("echo", n) for n in range(1000)))
            assert answers == [(0, n) for n in range(1000)]
            await channel.close()

    run(work())


def test_requests_arrive_in_order():
    seen = []

    def record(channel, message):
        seen.append(message[2])
        channel.answer(message[1], 0, None)

    async def work():
        async with await serve(record) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            await asyncio.gather(*(channel.request("echo", n) for n in range(500)))
            await channel.close()

    run(work())
    assert seen == list(range(500))


def test_unencodable_message_closes_the_channel(caplog):
    def pushes_a_huge_number(channel, message):
        channel.push(2**70)

    async def work():
        async with await serve(pushes_a_huge_number) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            with pytest.raises(ChannelClosed):
                await channel.request("anything")
            await channel.close()

    run(work())
    assert "could not be written" in caplog.text


def test_requests_in_flight_fail_when_peer_closes():
    def leave(channel, message):
        channel.comm.abort()

    async def work():
        async with await serve(leave) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            with pytest.raises(ChannelClosed):
                await channel.request("silence", 1)
            await channel.wait_closed()
            assert channel.closed
            with pytest.raises(ChannelClosed):
                await channel.request("echo", 1)
            with pytest.raises(ChannelClosed):
                channel.post("echo", 1)
            await channel.close()

    run(work())


def test_aborted_channel_fails_requests_without_peer():
    async def work():
        async with await serve(lambda *_: None) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            request = asyncio.ensure_future(channel.request("silence", 1))
            await asyncio.sleep(0)
            channel.abort()
            with pytest.raises(ChannelClosed):
                await request
            await channel.close()

    run(work())


def test_late_reply_to_cancelled_request_is_dropped():
    held = []

    def hold(channel, message):
        if message[0] == "hold":
            held.append(message[1])
        else:
            channel.answer(held[0], 0, "late")
            channel.answer(message[1], 0, "in time")

    async def work():
        async with await serve(hold) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.01):
                    await channel.request("hold")
            assert await channel.request("go") == (0, "in time")
            await channel.close()

    run(work())


def test_pushed_messages_arrive_between_replies():
    pushed = []

    def push(channel, message):
        channel.push(["event", 1])
        channel.answer(message[1], 0, None)

    async def work():
        async with await serve(push) as server:
            channel = await Channel.open(server.address, "echo_channel", {}, timeout=5, on_push=pushed.append)
            await channel.request("go")
            await channel.close()

    run(work())
    assert pushed == [("event", 1)]


def test_cancellation_is_kept_when_node_is_abandoned(unused_port):
    async def work():
        pool = ChannelPool("echo_channel", {})
        address = f"tcp://127.0.0.1:{unused_port}"
        cancelled, waiting = (asyncio.create_task(pool.get(address)) for _ in range(2))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        pool.abandon(address)
        cancelled.cancel()
        done = await asyncio.gather(cancelled, waiting, return_exceptions=True)
        # If it were treated as a lost node, it would be retried, and the retry would never be cancelled.
        assert [type(outcome) for outcome in done] == [asyncio.CancelledError, ConnectionError]
        await pool.close()

    run(work())


def test_new_request_fails_immediately_when_node_is_abandoned(unused_port):
    async def work():
        nodes = ChannelNodeClient({})
        address = f"tcp://127.0.0.1:{unused_port}"
        answer = nodes.start_request(address, "store", b"", limit=60)
        nodes.abandon(address)  # before the loop has run the new task
        with pytest.raises(ConnectionError, match="is gone"):
            await answer
        await nodes.close()

    run(work())


def test_channels_are_preopened_while_there_are_few(unused_port):
    accepted = []

    def note(channel, message):
        accepted.append(channel.comm.peer_address)
        channel.answer(message[1], 0, len(set(accepted)))

    async def work():
        async with await serve(note) as server:
            pool = ChannelPool("echo_channel", {})
            pool.prepare(server.address)
            pool.prepare(server.address)
            channel = await pool.get(server.address)
            assert [
                await channel.request("note"),
                await (await pool.get(server.address)).request("note"),
            ] == [
                (0, 1),
                (0, 1),
            ]
            for number in range(2 * MAX_PREOPENED):
                pool.prepare(f"tcp://127.0.0.{number + 1}:{unused_port}")
            assert len(pool._opening) == MAX_PREOPENED
            await pool.close()

    run(work())


@pytest.fixture
def reset_between_the_handshakes(monkeypatch):
    """Close each connection between the TCP and TLS handshakes, as the event loop does after a reset."""
    start_tls = IOStream.start_tls

    def reset_before(stream, *args, **options):
        stream.close()
        return start_tls(stream, *args, **options)

    monkeypatch.setattr(IOStream, "start_tls", reset_before)


@pytest.mark.usefixtures("reset_between_the_handshakes")
def test_node_death_between_handshakes_is_a_normal_loss():
    async def work():
        async with await serve(echo) as server:
            args = Security.temporary().get_connection_args("client")
            with pytest.raises(ConnectionError, match="has closed"):
                await Channel.open(f"tls://127.0.0.1:{server.port}", "echo_channel", args, timeout=5)

    run(work())


@pytest.mark.usefixtures("reset_between_the_handshakes")
def test_dask_may_retry_on_custom_transport():
    async def work():
        async with await serve(echo) as server:
            args = Security.temporary().get_connection_args("client")
            with pytest.raises(CommClosedError, match="has closed"):  # an OSError
                await FaultyTLSBackend().get_connector().connect(f"127.0.0.1:{server.port}", **args)

    run(work())


@pytest.mark.parametrize("scheme", ["tcp", "faulty"])
def test_silent_server_times_out(scheme):
    async def connect():
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = f"{scheme}://127.0.0.1:{silent.getsockname()[1]}"
            with pytest.raises(OSError):
                await Channel.open(address, "op", {}, timeout=0.2)

    run(connect())


def test_closing_server_reads_all_sent_data():
    """A client that keeps sending learns for each request whether it got a reply or was never sent."""
    channels, answered, not_sent = ServedChannels(), [], []

    async def accept(comm):
        served = ServedChannel(comm)
        await channels.serve(served, lambda message: served.answer(message[1], 0, message[2]))

    async def ask(channel):
        for n in itertools.count():
            try:
                answered.append(await channel.request("echo", n))
            except NotSent:
                not_sent.append(n)
                return

    async def work():
        async with Server({"echo_channel": accept}) as server:
            await server.listen("tcp://127.0.0.1:0")
            pool = ChannelPool("echo_channel", {})
            channel = await pool.get(server.address)
            asking = asyncio.create_task(ask(channel))
            await channel.request("echo", "first")
            await channels.leave()
            assert await pool.get(server.address) is channel, "nothing new is opened to it"
            assert pool.ready(server.address) is None
            late = await Channel.open(server.address, "echo_channel", {}, timeout=5)
            await asyncio.gather(asking, ask(late))
            await late.close()
            await pool.close()

    run(work())
    assert len(not_sent) == 2
    assert len(answered) == sum(not_sent), "every earlier request got a reply"


def test_closing_server_replies_while_considered_lost():
    channels, held = ServedChannels(), asyncio.Queue()

    async def accept(comm):
        served = ServedChannel(comm)
        await channels.serve(served, lambda message: held.put_nowait((served, message[1])))

    async def work():
        async with Server({"echo_channel": accept}) as server:
            await server.listen("tcp://127.0.0.1:0")
            pool = ChannelPool("echo_channel", {})
            request = asyncio.create_task((await pool.get(server.address)).request("ask"))
            served, id = await held.get()
            await channels.leave()
            pool.abandon(server.address)
            served.answer(id, 0, "answered")
            assert await request == (0, "answered")
            await pool.close()

    run(work())
