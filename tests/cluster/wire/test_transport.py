"""A client's transport when its control plane or a node becomes unreachable."""

import asyncio
from types import SimpleNamespace

import dask.config
import pytest
from distributed.core import Server

from superlearner import __protocol_version__
from superlearner.cluster.client.connection.transport import ClusterTransport, InstanceAddress
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.wire.channel import CONTROL_OP, ChannelClosed, ServedChannel
from superlearner.core.history import Event
from superlearner.errors import ClusterClosed, NoConnection, NoQuorum, SandboxDown
from superlearner.sandbox.payloads import payload
from tests.support.cluster.cluster_kit import run

HELLO = {"address": "tcp://127.0.0.1:1", "protocol": __protocol_version__}


def test_reconnect_during_catch_up_misses_no_event():
    async def work():
        comms = []
        breaks = 2
        happened = [Event("happened", seq=n, at=float(n)) for n in (1, 2, 3)]

        async def accept(comm):
            nonlocal breaks
            channel = ServedChannel(comm)
            comms.append(comm)

            def handle(message):
                nonlocal breaks
                verb, id, *_ = message
                if verb == "events" and breaks:
                    breaks -= 1
                    comm.abort()
                    return
                answers = {"hello": HELLO, "events": happened, "status": "well"}
                channel.answer(id, 0, payload.dumps(answers.get(verb)))

            await channel.serve(handle)

        server = Server({CONTROL_OP: accept, "events": lambda topic: [(0, "installed")]})  # noqa: ARG005 - passed by name
        await server.listen("tcp://127.0.0.1:0")
        transport = ClusterTransport(server.address, {})
        told = asyncio.Queue()
        async with server:
            await transport.open()
            transport.subscribe(told.put_nowait, None)
            comms[0].abort()
            async with asyncio.timeout(20):
                assert [(await told.get()).seq for _ in range(3)] == [1, 2, 3]
                assert await transport.ask("status") == "well"
            assert (len(comms), breaks) == (4, 0)
            await transport.close()

    run(work())


@pytest.mark.slow
@pytest.mark.parametrize("connects", [True, False])
def test_scheduler_without_control_plane_gets_no_requests_until_connect(connects, caplog):
    async def work():
        comms, asked = [], []

        async def accept(comm):
            comms.append(comm)
            channel = ServedChannel(comm)
            answers = {"hello": HELLO, "events": [], "status": "well"}
            await channel.serve(lambda m: channel.answer(m[1], 0, payload.dumps(answers.get(m[0]))))

        def events(topic):  # the response of a plain Dask scheduler
            asked.append(topic)
            if connects and len(asked) == 3:
                server.handlers[CONTROL_OP] = accept
            return ((1.0, "installed"),) if CONTROL_OP in server.handlers else ()

        server = Server({CONTROL_OP: accept, "events": events})
        await server.listen("tcp://127.0.0.1:0")
        transport = ClusterTransport(server.address, {})
        async with server:
            await transport.open()
            del server.handlers[CONTROL_OP]  # a new scheduler at the same address
            servers.forget_cached_handlers(server)
            comms[0].abort()
            if connects:
                assert await transport.ask("status") == "well"
                assert len(asked) == 3
            else:
                with pytest.raises(ClusterClosed, match="was restarted, and runs no sandboxes until"):
                    await transport.ask("status")
                assert len(asked) < 6  # the backoff grows
            await transport.close()

    with dask.config.set({"superlearner.connect-timeout": 10 if connects else 0.5}):
        run(work())
    assert caplog.records == []


@pytest.mark.parametrize("at_last", ["refused", "asked"])
def test_possibly_executed_request_is_never_reported_as_not_executed(at_last):
    """The connection breaks on the first attempt; the retry is refused, or finds no quorum to locate its sandbox."""

    class Breaks:
        async def request(self, *_, **__):
            raise ChannelClosed

    class Refuses:
        async def request(self, *_, **__):
            return 2, ["overloaded", True, "Too many requests wait for this sandbox: nothing was done."]

    class Client(ClusterTransport):
        times = 0

        async def connect_to_sandbox(self, *_):
            self.times += 1
            if self.times == 1:
                return InstanceAddress("there", 1), Breaks()
            if at_last == "refused":
                return InstanceAddress("elsewhere", 2), Refuses()
            raise NoQuorum(1, 3)

    async def work():
        client = Client("tcp://127.0.0.1:1", {})
        with pytest.raises(NoConnection, match="it was retried, and then: ") as told:
            await client.request("once", "shop", "it", b"", timeout=5.0, idempotent=True)
        assert not told.value.definite
        assert client.times == 2
        assert told.value.__cause__.definite

    run(work())


@pytest.mark.parametrize(
    ("event", "says"),
    [
        (None, "the network or its node failed"),
        (Event("node_lost", detail={"address": "there"}), "its node is gone"),
        (Event("cluster_stopped"), "the connection to the cluster was closed"),
    ],
    ids=["nothing", "node", "cluster"],
)
def test_broken_connection_reports_what_is_known(event, says):
    class Breaks:
        async def request(self, *_, **__):
            raise ChannelClosed

    class Client(ClusterTransport):
        async def connect_to_sandbox(self, *_):
            if event is not None:
                self._deliver(event)
            return InstanceAddress("there", 1), Breaks()

    async def work():
        with pytest.raises(NoConnection) as told:
            await Client("tcp://127.0.0.1:1", {}).request("call", "shop", "it", b"", timeout=5.0)
        assert told.value.reason == says

    run(work())


@pytest.mark.parametrize(
    ("status", "error", "says"),
    [
        ("starting", SandboxDown, "'shop' currently has no OS process: it is starting"),
        (
            "running",
            NoConnection,
            r"'shop/it' was lost .*: its node cannot be reached within 0.01 s\. Nothing was sent",
        ),
    ],
)
def test_send_timeout_reports_cause_and_not_sent(status, error, says):
    class Stuck(ClusterTransport):
        async def connect_to_sandbox(self, *_):
            await asyncio.Event().wait()

        async def ask(self, verb, **_):
            return SimpleNamespace(status=status)

    async def work():
        await Stuck("tcp://127.0.0.1:1", {}).post("cast", "shop", "it", b"")

    with dask.config.set({"superlearner.call-timeout": 0.01}), pytest.raises(error, match=says) as refused:
        run(work())
    assert refused.value.definite
