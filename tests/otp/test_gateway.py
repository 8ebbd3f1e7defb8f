"""Calls and messages to other sandboxes: which go through the gateway, and which stay in the kernel."""

import asyncio

import pytest

from superlearner.errors import CallTimeout, NoProcess, NotSerializable, ProcessDied, Unsupported
from superlearner.otp import (
    Down,
    Runtime,
    Task,
    call,
    cast,
    child,
    demonitor,
    exit_,
    link,
    monitor,
    receive,
    self_,
    send,
    send_after,
    spawn,
    start_child,
    supervisor,
    unlink,
    whereis,
)
from superlearner.otp._pid import Pid
from superlearner.otp._processes.gateway import SandboxAddress
from tests.support.otp.otp_kit import Stack, as_process, asynchronous, inside


class FakeGateway:
    """Records requests; the test sets the responses."""

    def __init__(self):
        self.calls = []
        self.posts = []
        self.watches = {}
        self.refusal = None
        self.asked = asyncio.Event()

    def call(self, to, request, caller, timeout, request_id=None):
        if self.refusal is not None:
            raise self.refusal
        future = asyncio.get_running_loop().create_future()
        self.calls.append((to, request, caller, timeout, future))
        self.asked.set()
        return future

    def post(self, verb, to, message):
        if self.refusal is not None:
            raise self.refusal
        self.posts.append((verb, to, message))
        self.asked.set()

    def watch(self, to, on_down):
        self.watches[to] = on_down
        self.asked.set()
        return lambda: self.watches.pop(to)

    def whereis(self, to):
        future = asyncio.get_running_loop().create_future()
        future.set_result(Pid.of("beta", to.sandbox, 7))
        return future


COUNTER = SandboxAddress("shop", "counter")
ELSEWHERE = Pid.of("beta", "shop", 3)


def through(test):
    """The test runs as a process of sandbox ``own``, with a fake gateway."""

    @asynchronous
    async def run():
        gateway = FakeGateway()
        await inside(
            lambda: test(gateway), child(Stack, id="stack", name="stack"), gateway=gateway, sandbox="own"
        )

    return run


async def _answered(gateway):
    await gateway.asked.wait()
    to, request, caller, timeout, future = gateway.calls[0]
    assert (to, request, timeout) == (COUNTER, "increment", 2.0)
    assert caller.sandbox == "own"
    future.set_result(42)


@through
async def test_call_carries_caller_and_returns_reply(gateway):
    spawn(_answered, gateway)
    assert await call("shop/counter", "increment", timeout=2.0) == 42


@through
async def test_timed_out_call_is_cancelled(gateway):
    with pytest.raises(CallTimeout, match="shop/counter"):
        await call("shop/counter", "increment", timeout=0.01)
    assert gateway.calls[0][-1].done()


async def _calling():
    await call("shop/counter", "increment", timeout=None)


@through
async def test_caller_exit_cancels_its_call(gateway):
    pid, _ref = spawn(_calling, monitor=True)
    await gateway.asked.wait()
    exit_(pid, "kill")
    await receive(Down)
    await asyncio.sleep(0)
    assert gateway.calls[0][-1].cancelled()


@through
async def test_casts_and_messages_route_by_name_pid_and_partition(gateway):
    cast("shop/counter", 1)
    send("shop/counter", 2)
    send(ELSEWHERE, 3)
    send(str(ELSEWHERE), 4)
    cast(("shop/shards", "ann"), 5)
    assert gateway.posts == [
        ("cast", COUNTER, 1),
        ("send", COUNTER, 2),
        ("send", SandboxAddress("shop", ELSEWHERE), 3),
        ("send", SandboxAddress("shop", ELSEWHERE), 4),
        ("cast", SandboxAddress("shop", ("shards", "ann")), 5),
    ]


@through
async def test_a_timer_sends_into_another_sandbox(gateway):
    send_after("shop/counter", "tick", 0)
    await gateway.asked.wait()
    assert gateway.posts == [("send", COUNTER, "tick")]


@through
async def test_address_of_own_sandbox_is_delivered_locally(gateway):
    cast("own/stack", ("push", 1))
    assert await call("own/stack", "state") == [1]
    assert whereis("own/stack") == whereis("stack")
    assert await call(whereis("stack"), "state") == [1]
    with pytest.raises(NoProcess):
        await call("own/nobody", "state")
    with pytest.raises(NoProcess):
        await call(Pid.of("alpha", "own", 999), "state")
    ref = monitor("own/nobody")
    assert await receive() == Down(ref, "own/nobody", "noproc")
    assert not gateway.asked.is_set()


@through
async def test_unpicklable_message_raises_in_the_sender(gateway):
    gateway.refusal = NotSerializable("the message", "it is a lock")
    for verb in (cast, send):
        with pytest.raises(NotSerializable):
            verb("shop/counter", "a lock")
    with pytest.raises(NotSerializable):
        await call("shop/counter", "a lock")


@through
async def test_remote_monitor_fires_once(gateway):
    ref = monitor("shop/counter")
    gateway.watches[COUNTER](ELSEWHERE, "tired")
    assert await receive() == Down(ref, ELSEWHERE, "tired")
    ref = monitor(ELSEWHERE)
    gateway.watches[SandboxAddress("shop", ELSEWHERE)](None, "noconnection")
    assert await receive() == Down(ref, ELSEWHERE, "noconnection")


@through
async def test_down_without_pid_names_the_monitored_address(gateway):
    ref = monitor("shop/counter")
    gateway.watches[COUNTER](None, "noconnection")
    assert await receive() == Down(ref, "shop/counter", "noconnection")


@through
async def test_demonitor_cancels_the_remote_monitor(gateway):
    demonitor(monitor("shop/counter"))
    assert not gateway.watches


async def _watching():
    monitor("shop/counter")
    await receive()


@through
async def test_watcher_exit_cancels_its_monitors(gateway):
    pid, _ref = spawn(_watching, monitor=True)
    await gateway.asked.wait()
    exit_(pid, "kill")
    await receive(Down)
    assert not gateway.watches


@through
async def test_remote_links_and_exit_signals_are_rejected_with_advice(gateway):
    for verb, refused in (("link", link), ("exit_", exit_)):
        with pytest.raises(Unsupported, match=rf"{verb}\(\) cannot reach .* nothing was done\. Use monitor"):
            refused("shop/counter")
    unlink("shop/counter")


@through
async def test_remote_name_lookup_is_awaited(gateway):
    assert await whereis("shop/counter") == Pid.of("beta", "shop", 7)


@through
async def test_remote_supervisors_accept_requests(gateway):
    asked = start_child("shop/pool", child(Stack, id="one"))
    to, verb, caller, _, future = gateway.calls[0]
    assert (to, verb.name, caller) == (SandboxAddress("shop", "pool"), "start_child", self_())
    future.set_result(ELSEWHERE)
    assert await asked == ELSEWHERE


@as_process
async def test_remote_addresses_fail_without_a_gateway():
    with pytest.raises(NoProcess):
        await call("shop/counter", "increment")
    cast("shop/counter", 1)
    send(ELSEWHERE, 1)
    assert whereis("shop/counter") is None
    ref = monitor("shop/counter")
    assert await receive() == Down(ref, "shop/counter", "noproc")


@asynchronous
async def test_trace_shows_outgoing_messages_with_address():
    gateway = FakeGateway()
    begin = asyncio.Event()

    async def script():
        await begin.wait()
        cast("shop/counter", "hello")
        gateway.asked.clear()
        call_ = asyncio.ensure_future(call("shop/counter", "increment"))
        await gateway.asked.wait()
        gateway.calls[0][-1].set_exception(ProcessDied("tired"))
        with pytest.raises(ProcessDied):
            await call_

    app = supervisor([child(Task, script, id="script", restart="temporary")])
    async with Runtime(app, asynchronous=True, gateway=gateway, sandbox="own") as runtime:
        tracing = asyncio.ensure_future(runtime.trace(5.0, limit=2))
        await asyncio.sleep(0)
        begin.set()
        events = await tracing
    assert [(e.kind, e.form, e.peer, e.message) for e in events] == [
        ("send", "cast", "shop/counter", "'hello'"),
        ("send", "call", "shop/counter", "'increment'"),
    ]
