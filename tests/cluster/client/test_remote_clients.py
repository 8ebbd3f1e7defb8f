"""Clients that reach only the scheduler, or reach it under another address; proxies across clusters."""

import asyncio
import pickle

import dask
import pytest
from distributed import Client, LocalCluster

import superlearner as sl
from superlearner.cluster.client.actors.proxy import Actor
from superlearner.cluster.client.connection import routes
from superlearner.cluster.wire import relay
from superlearner.cluster.wire.unix_socket import NearbyComm
from tests.support.cluster.host_kit import Tunnel
from tests.support.pace import scaled


class Log:
    def __init__(self, label=""):
        self.label, self.entries = label, []

    def append(self, entry):
        self.entries.append(entry)
        return len(self.entries)

    def echo(self, value):
        return value

    def label_of(self, other):
        return other.echo(other.label).result()


def dask_cluster(workers=1):
    options = {"host": "127.0.0.1", "protocol": "tcp://", "dashboard_address": "127.0.0.1:0"}
    return LocalCluster(
        n_workers=workers, threads_per_worker=1, processes=False, asynchronous=True, **options
    )


def run(work):
    """Run a coroutine with a timeout that lets its clusters close."""
    asyncio.run(asyncio.wait_for(work, scaled(30)))


def relayed(there):
    """Return the number of channels that the scheduler is relaying."""
    return list(there.scheduler._comms.values()).count(relay.RELAY_OP)


@pytest.fixture
def no_route(monkeypatch):
    """Direct connections from the client to workers get no response."""

    async def never(*_, **__):
        await asyncio.Future()

    monkeypatch.setattr(routes, "open_comm", never)


@pytest.mark.slow
@pytest.mark.full
def test_relayed_calls_keep_their_order_and_guarantees(no_route):
    async def work():
        async with (
            dask_cluster(2) as there,
            Tunnel(there.scheduler.port).running() as tunnel,
            Client(tunnel.address, asynchronous=True, set_as_default=False) as client,
            sl.connect(client, asynchronous=True, state_dir=False) as cluster,
        ):
            log = await cluster.actor(Log, name="log", durable=True)
            assert await asyncio.gather(*map(log.append, range(300))) == list(range(1, 301))
            assert relayed(there) > 0
            large = bytes(range(256)) * 2**15
            assert await log.echo(large) == large
            assert await client.submit(lambda proxy: proxy.append("task").result(), log) == 301

            calls = [log.append(n) for n in range(200)]
            await cluster.migrate_sandbox("log")
            assert sorted(await asyncio.gather(*calls)) == list(range(302, 502))

            await client.close()
            calls = [log.append(n) for n in range(200)]
            await calls[0]
            tunnel.break_connections()
            assert sorted(await asyncio.gather(*calls)) == list(range(502, 702))

    run(work())


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("same_machine", [True, False])
def test_a_client_uses_each_workers_own_unix_socket_if_it_can(same_machine, request):
    if not same_machine:
        request.getfixturevalue("no_unix_socket")

    async def work():
        with dask.config.set({"superlearner.relay": "never"}):
            async with dask_cluster(2) as there, sl.connect(there, asynchronous=True) as cluster:
                for node in await cluster.nodes():  # they share this process
                    log = await cluster.actor(Log, node.name, node=node.name)
                    assert await log.label == node.name
                    channel = cluster._session.transport._nodes.ready(node.address)
                    assert isinstance(channel.comm, NearbyComm) == same_machine
                assert len(await cluster.nodes()) == 2

    run(work())


@pytest.mark.slow
@pytest.mark.full
def test_calls_never_reach_an_actor_of_the_same_name_in_another_cluster(monkeypatch):
    async def work():
        async with (
            dask_cluster() as east,
            dask_cluster() as west,
            Tunnel(east.scheduler.port).running() as tunnel,
            sl.connect(west, asynchronous=True, state_dir=False) as other,
        ):
            impostor = await other.actor(Log, "west", name="log")
            assert relayed(west) == 0

            # From the client's machine, the address of east's worker leads to west's.
            connect, wrong = routes.open_comm, west.workers[0].address
            monkeypatch.setattr(routes, "open_comm", lambda _, *args, **kw: connect(wrong, *args, **kw))
            async with sl.connect(tunnel.address, asynchronous=True, state_dir=False) as cluster:
                log = await cluster.actor(Log, "east", name="log")
                assert await log.label == "east"
                assert log != impostor
                assert await pickle.loads(pickle.dumps(log)).label == "east"
                with pytest.raises(sl.NoConnection, match="not connected to it"):
                    await impostor.label_of(log)

                # Earlier releases pickled the address alone.
                old = Actor(*impostor.__reduce__()[1][:4])
                assert old == impostor
                assert await old.label == "west"

                # The forwarded port now leads to the other cluster.
                tunnel.port = west.scheduler.port
                reconnected = asyncio.Event()
                cluster._session.transport.subscribe(lambda _: reconnected.set(), "reconnected")
                tunnel.break_connections()
                in_flight = log.label
                await reconnected.wait()
                with pytest.raises((sl.NoSandbox, sl.NoConnection), match="There is no sandbox 'log'"):
                    await in_flight
                with pytest.raises(sl.NoSandbox, match="Its cluster is gone"):
                    log.append(1)
                assert await (await cluster.actor("log")).entries == []

    run(work())


@pytest.mark.slow
@pytest.mark.full
def test_long_waits_are_explained(no_route, monkeypatch, caplog):
    async def logged(text):
        async with asyncio.timeout(scaled(20)):
            while text not in caplog.text:  # noqa: ASYNC110 - a log has no event
                await asyncio.sleep(0.02)

    async def refuse(*_):
        raise ConnectionRefusedError("firewall")

    async def work():
        async with dask_cluster(0) as there, sl.connect(there, asynchronous=True, state_dir=False) as cluster:
            with monkeypatch.context() as patch, dask.config.set({"superlearner.connect-timeout": 1}):
                patch.setattr(relay.Relay, "_connect", refuse)
                creating = asyncio.ensure_future(cluster.actor(Log, name="log"))
                await logged("still waiting for 'log' after 1 s: no worker is connected")
                cluster.scale(1)
                await logged("is unreachable (")
                await logged("the scheduler cannot connect to it: firewall")
            assert await (await creating).append(1) == 1

    run(work())


def test_the_scheduler_relays_only_to_its_workers(unused_port):
    async def work():
        async with dask_cluster(0) as there, sl.connect(there, asynchronous=True):
            with pytest.raises(ConnectionError, match="not a worker of this cluster"):
                await relay.open_relayed(there.scheduler_address, f"tcp://127.0.0.1:{unused_port}", 10, {})

    run(work())
