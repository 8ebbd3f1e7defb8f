"""Messages between processes of two sandboxes, through their hosts and instances on one event loop."""

import asyncio
import contextlib
import threading

import pytest

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.errors import (
    CallTimeout,
    NoConnection,
    NoProcess,
    NoSandbox,
    NotSerializable,
    ProcessDied,
    SandboxFailed,
)
from superlearner.otp import (
    Down,
    GenServer,
    NoReply,
    Reply,
    Stop,
    call,
    cast,
    child,
    demonitor,
    exit_,
    monitor,
    receive,
    reply,
    self_,
    send,
    spawn,
    supervisor,
    whereis,
)
from superlearner.otp.lowlevel import SandboxAddress, current
from superlearner.sandbox.actors.cluster_gateway import _dump_exit, _report_down, _set_pid
from superlearner.sandbox.payloads.payload import dumps, dumps_error, loads
from tests.support.sandbox.sandbox_kit import on_a_node

pytestmark = pytest.mark.slow


class Talker(GenServer):
    """Executes the functions it receives, and stores its messages."""

    def init(self):
        return []

    async def handle_call(self, request, sender, state):
        match request:
            case "seen":
                return Reply(state, state)
            case "who":
                return Reply(sender.pid, state)
            case "never":
                return NoReply(state)
            case "later":
                return NoReply([*state, sender])
            case "watchers":
                return Reply(len(current.get().watchers), state)
            case ("stop", reason):
                return Stop(reason, reply="stopping")
            case ("raise", error):
                raise error
            case ("do", function):
                return Reply(await function(), state)

    def handle_cast(self, message, state):
        if message == "answer":
            reply(state[-1], "at last")
            return state[:-1]
        return [*state, message]

    def handle_info(self, message, state):
        return [*state, message]


async def a_pair(node):
    app = supervisor([child(Talker, id="talker", name="talker")], max_restarts=100)
    shop, bank = node.box(app), node.box(app, id="bank")
    await asyncio.gather(shop.instance.start(), bank.instance.start())
    return shop, bank


def do(box, function):
    return box.call(("do", function), "talker", timeout=10)


@on_a_node
async def test_remote_call_carries_the_callers_pid(node):
    shop, _ = await a_pair(node)
    assert await do(shop, lambda: call("bank/talker", "who")) == await shop.command("whereis", "talker")


@on_a_node
async def test_callers_pid_is_a_valid_address(node):
    shop, bank = await a_pair(node)

    async def greet():
        send(await call("shop/talker", "who"), "to myself")
        cast("shop/talker", ("hello from", self_()))
        return await whereis("shop/talker")

    there = await do(bank, greet)
    assert there == await shop.command("whereis", "talker")
    me = await bank.command("whereis", "talker")
    assert await shop.call("seen", "talker") == [("hello from", me)]
    assert await bank.call("seen", "talker") == ["to myself"]


@on_a_node
async def test_deferred_reply_crosses_sandboxes(node):
    shop, bank = await a_pair(node)
    asked = do(shop, lambda: call("bank/talker", "later"))
    task = asyncio.ensure_future(asked)
    while not await bank.call("seen", "talker"):
        continue
    bank.ask("cast", "talker", "answer")
    assert await task == "at last"


async def failure_of(target, request, timeout=5.0):
    try:
        await call(target, request, timeout)
    except Exception as error:
        return type(error), str(getattr(error, "target", "")), type(error.__cause__)


@on_a_node
async def test_remote_call_fails_like_a_local_one(node):
    shop, bank = await a_pair(node)

    def fail(*what):
        return do(shop, lambda: failure_of(*what))

    assert (await fail("bank/nobody", "who"))[:2] == (NoProcess, "bank/nobody")
    assert (await fail("pub/talker", "who"))[:2] == (NoSandbox, "pub")
    assert (await fail("bank/talker", "never", 0.05))[:2] == (CallTimeout, "bank/talker")
    assert await fail("bank/talker", ("raise", KeyError("boom"))) == (ProcessDied, "talker", KeyError)
    assert (await fail("bank/talker", threading.Lock))[0] is ProcessDied
    assert (await bank.call("seen", "talker")) == []


@on_a_node
async def test_unpicklable_message_raises_in_the_sender(node):
    shop, bank = await a_pair(node)

    async def refused():
        failures = []
        for verb in (cast, send):
            try:
                verb("bank/talker", threading.Lock())
            except NotSerializable as error:
                failures.append(error.what_is)
        failures.append((await failure_of("bank/talker", threading.Lock()))[0])
        failures.append((await failure_of(("bank/talker", frozenset()), "who"))[0])
        return failures

    assert await do(shop, refused) == ["the message", "the message", NotSerializable, NotSerializable]
    assert await bank.call("seen", "talker") == []
    assert node.ways == [], "nothing was sent"


@on_a_node
async def test_monitors_report_remote_exit_reason(node):
    shop, _ = await a_pair(node)

    async def ends():
        told = []
        for request in (("stop", "tired"), ("raise", KeyError("boom"))):
            # Two of them: by name and by pid.
            refs = [monitor("bank/talker"), monitor(await whereis("bank/talker"))]
            with contextlib.suppress(ProcessDied):
                await call("bank/talker", request)
            downs = [await receive(Down) for _ in refs]
            told.append([down.ref in refs and down.pid.sandbox for down in downs])
            told.append([str(down.reason) for down in downs])
            while await whereis("bank/talker") is None:
                continue
        monitor("bank/nobody")
        monitor("pub/talker")
        told.append(sorted((down.pid, down.reason) for down in (await receive(Down), await receive(Down))))
        return told

    assert await do(shop, ends) == [
        ["bank", "bank"],
        ["tired", "tired"],
        ["bank", "bank"],
        ["KeyError: 'boom'", "KeyError: 'boom'"],
        [("bank/nobody", "noproc"), ("pub/talker", "noproc")],
    ]


async def end_of_the_bank():
    monitor("bank/talker")
    return (await receive(Down, timeout=10)).reason


async def watched(bank):
    while await bank.call("watchers", "talker") == 0:
        continue


@on_a_node
async def test_monitors_distinguish_killed_from_stopped_host(node):
    shop, bank = await a_pair(node)
    end = asyncio.ensure_future(do(shop, end_of_the_bank))
    await watched(bank)
    send_signal(bank.instance._host.pid, SIGKILL)
    assert await end == "noconnection"
    await node.heard("instance_restarted")
    end = asyncio.ensure_future(do(shop, end_of_the_bank))
    await watched(bank)
    await bank.instance.stop()
    assert await end == "shutdown"


@on_a_node
async def test_monitor_is_removed_on_demonitor_or_watcher_exit(node):
    shop, bank = await a_pair(node)

    async def watch_and_end():
        refs = [monitor("bank/talker") for _ in range(5)]
        pid = spawn(_watch_for_ever)
        while await call("bank/talker", "watchers") < 6:
            continue
        for ref in refs:
            demonitor(ref)
        exit_(pid, "kill")
        while await call("bank/talker", "watchers"):
            continue

    await do(shop, watch_and_end)
    assert bank.instance._requests._watches == {}
    assert bank.instance._requests.in_flight == 0


async def _watch_for_ever():
    monitor("bank/talker")
    await receive()


@on_a_node
async def test_monitors_do_not_block_migration(node):
    shop, bank = await a_pair(node)
    end = asyncio.ensure_future(do(shop, end_of_the_bank))
    await watched(bank)
    async with asyncio.timeout(2):
        await bank.instance.quiesce()
    await bank.instance.stop()
    assert await end == "noconnection", "it fails over and gets another pid"


@on_a_node
async def test_restarted_host_opens_new_connections(node):
    shop, _ = await a_pair(node)
    await do(shop, lambda: call("bank/talker", "who"))
    send_signal(shop.instance._host.pid, SIGKILL)
    await node.heard("instance_restarted")
    assert [ways.closed for ways in node.ways] == [True]
    await do(shop, lambda: call("bank/talker", "who"))
    assert [ways.closed for ways in node.ways] == [True, False]


@on_a_node
async def test_a_lookup_whose_connection_is_lost_names_the_process(node):
    lost = asyncio.get_running_loop().create_future()
    _set_pid(lost, SandboxAddress("bank", "talker"), 2, ["no_connection", False, "its node is gone"])
    with pytest.raises(NoConnection, match="The connection to 'bank/talker' was lost"):
        await lost


class TestExitReasons:
    def told(self, status, body):
        heard = []
        _report_down(lambda pid, reason: heard.append((pid, reason)), status, body)
        return heard[0]

    @pytest.mark.parametrize("reason", ["normal", ("shutdown", {"why": 1}), None, 7])
    def test_plain_reason_is_sent_unchanged(self, reason):
        assert self.told(0, _dump_exit(None, reason)) == (None, reason)

    def test_unpicklable_reason_is_sent_as_string(self):
        assert self.told(0, _dump_exit(None, threading.Lock()))[1].startswith("<unlocked")
        assert "x" in self.told(0, _dump_exit(None, "x" * 5_000_000))[1]

    def test_unprintable_reason_is_sent_as_class_name(self):
        class Mute:
            def __str__(self):
                raise RuntimeError("broken")

            def __reduce__(self):
                raise RuntimeError("broken")

        assert self.told(0, _dump_exit(None, Mute())) == (None, "<Mute, whose str failed>")

    def test_unloadable_reason_is_sent_as_string(self):
        pid, text, _ = loads(_dump_exit(None, "tired"))
        assert self.told(0, dumps((pid, text, b"no pickle"))) == (None, "tired")

    @pytest.mark.parametrize(
        ("error", "reason"),
        [
            (NoSandbox("bank"), "noproc"),
            (SandboxFailed("bank", "too often"), "noproc"),
            (CallTimeout("the control plane"), "noconnection"),
        ],
    )
    def test_refusal_maps_to_otp_reason(self, error, reason):
        assert self.told(1, dumps_error(error)) == (None, reason)
