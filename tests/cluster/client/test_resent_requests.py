"""Which requests a client sends again, where to, and in which order; the tests play the nodes and the control plane."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from superlearner import __protocol_version__
from superlearner.cluster.client.actors import call_slots, session_calls
from superlearner.cluster.client.actors import proxy as actor
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.wire.channel import Channel, ChannelClosed
from superlearner.core.history import Event
from superlearner.errors import CallTimeout, NoConnection, NoSandbox, ProcessDied
from superlearner.sandbox.payloads.payload import dumps, loads
from superlearner.sandbox.protocol import statuses
from superlearner.sandbox.protocol.frames import Envelope
from tests.support.cluster.effect_kit import pending, settle
from tests.support.cluster.replica_kit import in_a_loop

RESPONSES = {
    "ok": (statuses.OK, dumps(("value", dumps("done")))),
    "moved": (statuses.REFUSED, statuses.stale_epoch("moving")),
    "died": (statuses.REFUSED, statuses.process_died("killed", "actor", bystander=True)),
}


class Attempt(SimpleNamespace):
    async def end(self, outcome="ok"):
        if outcome == "disconnected":
            self.waiter.set_exception(ChannelClosed())
        else:
            self.waiter.set_result(RESPONSES[outcome])
        await settle()


class NodeChannel(Channel):
    def __init__(self, node, sent):
        self.node = node
        self.sent = sent

    def submit(self, waiter, verb, _sandbox, _epoch, target, body, _timeout):
        _, id, message = loads(body) if verb == "once" else (None, None, loads(body))
        self.sent.append(Attempt(node=self.node, waiter=waiter, target=target, id=id, message=message))

    def post(self, *fields):
        self.submit(None, *fields)

    async def request(self, *fields, **_):
        future = asyncio.get_running_loop().create_future()
        self.submit(future, *fields)
        return await future


class Client(Session):
    """A session with a cluster whose sandbox "shop" starts on alpha."""

    def __init__(self):
        super().__init__(asynchronous=True, quiet=True)
        self.sent = []
        self.place = ("alpha", 1)
        self.channels = {node: NodeChannel(node, self.sent) for node in ("alpha", "beta")}
        self.pool = mock.Mock(ready=self.channels.get, close=mock.AsyncMock())
        self.pool.get = mock.AsyncMock(side_effect=self.channels.get)
        self.loop = asyncio.get_running_loop()
        self._transport = ClusterTransport("tcp://127.0.0.1:1", {}, self.pool)
        self._transport.cluster_id = "first"
        self._transport.ask = self.look_up
        self.shop = SandboxHandle(self, "shop")

    async def look_up(self, *_, **__):
        await asyncio.sleep(0)
        return "node", *self.place, ()

    async def proxy(self, *, durable):
        await self.transport.connect_to_sandbox("shop", None)
        methods = dict.fromkeys("abcd", (None, None))
        described = SimpleNamespace(name="Shop", methods=methods, attributes=(), durable=durable)
        return actor.Actor("shop", described, "", session_calls.SessionCalls.of(self), "first")

    async def attempts(self):
        """Return the attempts that are new."""
        await settle()
        attempts = self.sent.copy()
        self.sent.clear()
        return attempts

    async def reconnect(self, cluster):
        hello = {"protocol": __protocol_version__, "cluster": cluster, "address": self.transport.address}
        await self.transport._on_hello(hello)


def methods(attempts):
    return "".join(one.message.method for one in attempts)


#: Each request, and whether it is safe to repeat.
REQUESTS = {
    "call": (lambda shop, _: shop.call("till", "add", 600), False),
    "idempotent call": (lambda shop, _: shop.call("till", "add", 600, idempotent=True), True),
    "call with an id": (lambda shop, _: shop.call("till", "add", 600, request_id="7"), True),
    "call_method": (lambda shop, _: shop.call_method("a", timeout=600), False),
    "call_method with an id": (lambda shop, _: shop.call_method("a", timeout=600, request_id="7"), True),
    "start_child": (lambda shop, _: shop.start_child("root", "spec"), False),
    "method": (lambda _, proxy: proxy.a(), False),
    "attribute": (lambda _, proxy: proxy.total, True),
}


@pytest.mark.parametrize("failure", ["disconnected", "died"])
@pytest.mark.parametrize("name", REQUESTS)
@in_a_loop
async def test_a_request_that_may_have_run_is_resent_only_if_that_is_safe(name, failure):
    client = Client()
    send, is_safe = REQUESTS[name]
    request = asyncio.ensure_future(send(client.shop, await client.proxy(durable=False)))
    (first,) = await client.attempts()
    await first.end(failure)
    retries = await client.attempts()
    assert [one.id for one in retries] == ["7" if "an id" in name else None] * is_safe
    if is_safe:
        await retries[0].end()
        assert request.exception() is None
    else:
        assert isinstance(request.exception(), NoConnection | ProcessDied)


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0), (1, 2, 0)])
@pytest.mark.parametrize(
    ("failure", "durable"), [("moved", False), ("moved", True), ("died", True), ("disconnected", True)]
)
@in_a_loop
async def test_calls_are_resent_in_order_once_all_have_failed(failure, durable, order):
    client = Client()
    proxy = await client.proxy(durable=durable)
    calls = [proxy.a(), proxy.b(), proxy.c()]
    attempts = await client.attempts()
    assert methods(attempts) == "abc"
    if failure == "moved":
        client.place = ("beta", 2)
    await attempts[order[0]].end(failure)
    calls.append(proxy.d())
    for index in order[1:]:
        assert await client.attempts() == []
        await attempts[index].end(failure)

    retries = await client.attempts()
    assert methods(retries) == "abcd"
    assert {one.node for one in retries} == {client.place[0]}
    assert [one.id for one in retries[:3]] == [one.id for one in attempts]
    if durable:
        envelopes = [Envelope(*one.target) for one in retries]
        assert [one.retry for one in envelopes] == [failure != "moved"] * 3 + [False]
        assert len({one.series for one in envelopes}) == 1
    for one in retries:
        await one.end()
    assert [call.result() for call in calls] == ["done"] * 4


@in_a_loop
async def test_a_waiting_call_follows_a_sandbox_that_moves_again():
    client = Client()
    proxy = await client.proxy(durable=False)
    proxy.a()
    proxy.b()
    first, second = await client.attempts()
    client.place = ("beta", 2)
    await second.end("moved")
    client.place = ("alpha", 3)
    client.transport.on_event(Event("sandbox_moved", sandbox="shop", epoch=3))
    await first.end()
    assert [one.node for one in await client.attempts()] == ["alpha"]


@in_a_loop
async def test_a_call_that_has_timed_out_unsent_holds_back_no_other():
    client = Client()
    client.transport.on_event(Event("node_lost", detail={"address": "alpha"}))
    with pytest.raises(CallTimeout):
        await client.shop.call("till", "late", 0.001)
    client.place = ("beta", 2)
    call = await pending(client.shop.call("till", "next", 600))
    (attempt,) = await client.attempts()
    assert attempt.message == "next"
    await attempt.end()
    await call


@pytest.mark.parametrize("ending", ["ok", "cancelled", "cancelled in the queue"])
@in_a_loop
async def test_a_call_that_has_ended_is_not_resent_and_holds_back_no_other(ending):
    client = Client()
    proxy = await client.proxy(durable=False)
    calls = [proxy.a(), proxy.b(), proxy.c()]
    first, second, third = await client.attempts()
    client.place = ("beta", 2)
    if ending == "cancelled":
        calls[0].cancel()
        (confirmation,) = await client.attempts()
        await confirmation.end()
    await first.end("ok" if ending == "ok" else "moved")
    if ending == "cancelled in the queue":
        calls[0].cancel()
        await settle()
    await second.end("moved")
    await third.end("moved")
    assert methods(await client.attempts()) == "bc"
    assert calls[0].cancelled() == (ending != "ok")


@in_a_loop
async def test_a_call_that_is_cancelled_without_a_confirmation_is_not_resent():
    client = Client()
    call = (await client.proxy(durable=True)).a()
    call.cancel()
    attempt, _cancellation = await client.attempts()
    await attempt.end("disconnected")
    assert await client.attempts() == []
    assert not call.exception().definite


@in_a_loop
async def test_a_proxy_acknowledges_only_the_replies_before_its_oldest_open_call():
    client = Client()
    proxy = await client.proxy(durable=True)
    proxy.a()
    proxy.b()
    first, second = await client.attempts()
    await second.end()
    proxy.c()
    await first.end()
    proxy.d()
    assert [one.message.acknowledged for one in (first, second, *await client.attempts())] == [0, 0, 0, 2]


@in_a_loop
async def test_a_forked_child_reuses_no_request_id_of_its_parent(monkeypatch):
    client = Client()
    proxy = await client.proxy(durable=True)
    proxy.a()
    monkeypatch.setattr(actor, "_forks", actor._forks + 1)
    monkeypatch.setattr(
        "superlearner.cluster.client.connection.current_session.session_to", lambda *_: client
    )
    proxy.a()
    assert len({one.id.partition(".")[0] for one in await client.attempts()}) == 2


@in_a_loop
async def test_no_more_durable_calls_are_in_flight_than_an_actor_remembers(monkeypatch):
    monkeypatch.setattr(call_slots, "MAX_DURABLE_CALLS", 2)
    client = Client()
    proxy = await client.proxy(durable=True)
    for name in "abcda":
        getattr(proxy, name)()
    for expected in ("ab", "cd", "a"):
        attempts = await client.attempts()
        assert methods(attempts) == expected
        for one in attempts:
            await one.end()


@pytest.mark.parametrize("waiting_for", ["its lookup", "its turn", "a slot"])
@in_a_loop
async def test_no_call_reaches_a_namesake_in_another_cluster_at_the_same_address(monkeypatch, waiting_for):
    monkeypatch.setattr(call_slots, "MAX_DURABLE_CALLS", 2)
    client = Client()
    proxy = await client.proxy(durable=True)
    await client.reconnect("first")
    client.pool.close.assert_not_awaited()
    calls = [proxy.a(), proxy.b(), proxy.c()]
    first, second = await client.attempts()
    if waiting_for == "its lookup":
        client.transport.on_event(Event("node_lost", detail={"address": "alpha"}))
    if waiting_for != "a slot":
        await first.end("disconnected")

    await client.reconnect("second")
    client.pool.close.assert_awaited_once()
    client.place = ("beta", 1)
    if waiting_for == "a slot":
        await first.end()
    await second.end()
    assert await client.attempts() == []
    assert isinstance(calls[0].exception(), NoConnection) == (waiting_for != "a slot")
    assert isinstance(calls[2].exception(), NoSandbox)
    with pytest.raises(NoSandbox, match="Its cluster is gone"):
        proxy.d()


@pytest.mark.parametrize(
    "event",
    [Event("sandbox_moved", sandbox="shop", epoch=2), Event("node_lost", detail={"address": "alpha"}), None],
    ids=["moved", "node lost", "channel closed"],
)
@in_a_loop
async def test_a_cast_does_not_go_to_an_address_that_is_known_to_be_stale(event):
    client = Client()
    await client.shop.cast("till", "before")
    client.place = ("beta", 2)
    if event is None:
        client.channels["alpha"].post = mock.Mock(side_effect=[ChannelClosed, None])
    else:
        client.transport.on_event(event)
    await client.shop.cast("till", "after")
    assert [(one.message, one.node) for one in client.sent] == [("before", "alpha"), ("after", "beta")]


@in_a_loop
async def test_a_lost_node_gets_no_request_until_it_has_rejoined():
    client = Client()
    client.transport.on_event(Event("node_lost", detail={"address": "alpha"}))
    call = await pending(client.shop.call("till", "add", 600))
    assert await client.attempts() == []
    client.transport.on_event(Event("node_joined", detail={"address": "alpha"}))
    (attempt,) = await client.attempts()
    await attempt.end()
    await call


@pytest.mark.parametrize(
    "verb", ["roll_back", "reload", "restore", "reset", "create", "destroy", "move", "lookup", "status"]
)
@in_a_loop
async def test_a_restarted_control_plane_is_asked_again_only_for_reads(verb):
    transport = ClusterTransport("tcp://127.0.0.1:1", {}, mock.Mock())
    request = mock.AsyncMock(side_effect=[ChannelClosed, (statuses.OK, dumps("again"))])
    transport._control = SimpleNamespace(closed=False, request=request)
    if verb in ("lookup", "status"):
        assert await transport.ask(verb) == "again"
    else:
        with pytest.raises(NoConnection) as caught:
            await transport.ask(verb, spec=SimpleNamespace(id="shop"))
        assert not caught.value.definite


@in_a_loop
async def test_the_answer_of_another_cluster_to_a_lookup_is_not_used():
    client = Client()
    client.transport.on_event(Event("node_lost", detail={"address": "alpha"}))
    call = await pending(client.shop.call("till", "add", 600))
    await client.reconnect("second")
    client.place = ("beta", 1)
    assert await client.attempts() == []
    assert isinstance(call.exception(), NoSandbox)
