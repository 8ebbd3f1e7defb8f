"""The Unix socket of a node: only clients and nodes on the same machine use it, and link faults apply to it."""

import asyncio
import socket
from contextlib import asynccontextmanager

import pytest
from distributed.core import Server

from superlearner.cluster.wire import faulty, unix_socket
from superlearner.cluster.wire.channel import CHANNEL_OP, NODE_OP, Channel, ChannelClosed, ServedChannel
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT, Endpoint
from superlearner.cluster.wire.unix_socket import NearbyComm, NearbyListener, socket_path
from superlearner.sandbox.protocol.frames import pack
from tests.support.cluster.cluster_kit import run

faulty.register()


class Node(Server):
    """An echo server that listens on a port and on a Unix socket."""

    def __init__(self):
        self.endpoint = Endpoint("alpha")
        self.nearby = NearbyListener(self.accept, self.accept_node, self.endpoint)
        super().__init__({CHANNEL_OP: self.accept, NODE_OP: self.accept_node})

    async def accept(self, comm):
        channel = ServedChannel(comm)
        await channel.serve(lambda message: channel.answer(message[1], 0, message[5]))

    async def accept_node(self, comm):
        channel = ServedChannel(comm)
        await channel.serve(lambda message: channel.answer(message[1], 0, b"node " + message[5]))

    def break_links(self, *rule):
        links = [["alpha", "client", *rule], ["client", "alpha", *rule]] if rule else []
        self.endpoint.adopt(self.endpoint.version + 1, links)


@asynccontextmanager
async def node():
    async with Node() as server:
        await server.listen("faulty://127.0.0.1:0")
        await server.nearby.start()
        try:
            yield server
        finally:
            await server.nearby.close()


async def ask(channel, body):
    return (await channel.request("call", "shop", 1, "counter", body, 5.0))[1]


async def connected(server):
    return await Channel.open(server.address, CHANNEL_OP, {}, timeout=5)


def test_local_client_uses_unix_socket_in_order():
    async def work():
        async with node() as server:
            channel = await connected(server)
            assert isinstance(channel.comm, NearbyComm)
            assert await ask(channel, b"first") == b"first"
            bodies = [b"%d" % n for n in range(1000)]
            assert await asyncio.gather(*(ask(channel, body) for body in bodies)) == bodies
            large = bytes(2**20)
            assert await ask(channel, large) == large
            await channel.close()

    run(work())


@pytest.mark.parametrize("why", ["another node", "another machine"])
def test_remote_clients_use_the_port(why, monkeypatch):
    async def work():
        async with node() as server:
            if why == "another node":  # faults on the link between the two must still apply
                monkeypatch.setattr(LOCAL_ENDPOINT, "name", "beta")
            else:
                server.endpoint.nearby = ("superlearner-elsewhere", b"")
            channel = await connected(server)
            assert not isinstance(channel.comm, NearbyComm)
            assert await ask(channel, b"by TCP") == b"by TCP"
            await channel.close()

    run(work())


@pytest.mark.parametrize(("name", "is_nearby"), [("beta", True), ("alpha", False), ("scheduler", False)])
def test_only_another_node_sends_its_commands_over_the_socket(name, is_nearby, monkeypatch):
    async def work():
        async with node() as server:
            monkeypatch.setattr(LOCAL_ENDPOINT, "name", name)
            channel = await Channel.open(server.address, NODE_OP, {}, timeout=5)
            assert isinstance(channel.comm, NearbyComm) == is_nearby
            assert await ask(channel, b"replica") == b"node replica"
            await channel.close()

    run(work())


@pytest.mark.parametrize("link", [("beta", "alpha"), ("alpha", "beta")])
@pytest.mark.parametrize(("rule", "end"), [([True], 0), ([True], 1), ([False, 60.0], 0)])
def test_faults_between_two_nodes_apply_to_the_socket(link, rule, end, monkeypatch):
    """Either end applies a cut, and the sender a delay."""
    beta = Endpoint("beta")
    monkeypatch.setattr(unix_socket, "LOCAL_ENDPOINT", beta)

    async def work():
        async with node() as server:
            channel = await Channel.open(server.address, NODE_OP, {}, timeout=5)
            assert isinstance(channel.comm, NearbyComm)
            assert await ask(channel, b"before") == b"node before"
            endpoint = {"alpha": server.endpoint, "beta": beta}[link[end]]
            endpoint.adopt(1, [[*link, *rule]])
            held = asyncio.create_task(ask(channel, b"held"))
            assert not (await asyncio.wait([held], timeout=0.1))[0]
            endpoint.adopt(2, [])
            assert await held == b"node held"
            await channel.close()

    run(work())


@pytest.mark.parametrize(
    "message",
    [bytes(16), "no key", bytes(2**20), {"blob": 0, "chunk": b""}],
    ids=["wrong", "other", "long", "chunk"],
)
def test_client_without_key_is_rejected(message):
    async def work():
        async with node() as server:
            name, _ = server.endpoint.nearby
            loop = asyncio.get_running_loop()
            with socket.socket(socket.AF_UNIX) as stranger:
                stranger.setblocking(False)
                await loop.sock_connect(stranger, socket_path(name))
                await loop.sock_sendall(stranger, pack(message)[:100])
                assert await loop.sock_recv(stranger, 1) == b""

    run(work())


def test_cut_link_holds_messages_until_healed():
    async def work():
        async with node() as server:
            channel = await connected(server)
            assert await ask(channel, b"before") == b"before"
            server.break_links(True)
            held = [asyncio.create_task(ask(channel, body)) for body in (b"1", b"2")]
            done, _ = await asyncio.wait(held, timeout=0.1)
            assert not done
            server.break_links()
            assert await asyncio.gather(*held) == [b"1", b"2"]
            await channel.close()

    run(work())


def test_connection_over_cut_link_works_after_healing():
    async def work():
        async with node() as server:
            name, key = server.endpoint.nearby
            server.break_links(True)
            comm = NearbyComm("alpha")
            sock = socket.socket(socket.AF_UNIX)
            sock.connect(socket_path(name))
            await comm.stream.attach(sock)
            answers = asyncio.Queue()
            comm.receive_with(answers.put_nowait)
            for message in (key, "client", [["call", 1, "shop", 1, "counter", bytes(1000), 5.0]]):
                comm.write_plain(message)
                await asyncio.sleep(0.05)
            assert answers.empty()
            assert not comm.stream.closed
            server.break_links()
            assert await answers.get() == ((1, 0, bytes(1000)),)
            comm.abort()

    run(work())


def test_requests_in_flight_fail_when_node_closes():
    async def work():
        async with node() as server:
            channel = await connected(server)
            server.break_links(True)
            lost = asyncio.create_task(ask(channel, b"held"))
            await asyncio.sleep(0)
            await server.nearby.close()
            with pytest.raises(ChannelClosed):
                await lost
            await channel.close()

    run(work())
