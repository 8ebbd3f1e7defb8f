"""Calls, messages and monitors between sandboxes on different nodes of a real cluster."""

import asyncio
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from distributed import Client

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.node.locators import LOCATION_EVENTS
from superlearner.errors import NotSerializable
from superlearner.otp import (
    Down,
    call,
    cast,
    child,
    demonitor,
    link,
    monitor,
    receive,
    self_,
    send,
    start_child,
    supervisor,
    whereis,
    which_children,
)
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.cluster.talkers import Echo, talkers

pytestmark = pytest.mark.slow


@pytest.fixture
def pair(cluster, fresh):
    """Two sandboxes, ``a`` on alpha and ``b`` on beta."""
    nodes = {"a": "alpha", "b": "beta"}
    made = [cluster.create_sandbox(f"{fresh}-{n}", talkers(), node=node) for n, node in nodes.items()]
    yield made
    for sandbox in made:
        cluster.destroy_sandbox(sandbox.id)


def do(sandbox, function, *args, target="talker"):
    """Run an async function as a process of a sandbox."""
    return sandbox.call(target, ("do", function, *args), timeout=30)


@pytest.fixture
def meanwhile():
    """Run an async function in a sandbox, in the background."""
    with ThreadPoolExecutor() as pool:

        def begin(sandbox, function, *args, target="talker") -> Future:
            return pool.submit(do, sandbox, function, *args, target=target)

        yield begin


def leftovers(cluster):
    """Return what the nodes keep: message senders, what these wait for, watches, and calls in flight."""

    def look(dask_worker):
        router = dask_worker.plugins["superlearner-node"].message_router
        senders = router._senders.values()
        return (
            len(router._senders),
            sum(len(s._sent) + len(s._queue) + len(s._posts) for s in senders),
            sum(
                len(i._requests._watches) for i in dask_worker.plugins["superlearner-node"].instances.values()
            ),
            sum(i._requests.in_flight for i in dask_worker.plugins["superlearner-node"].instances.values()),
        )

    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        return [sum(part) for part in zip(*client.run(look).values(), strict=True)]


async def failure(target, request, timeout=5.0):
    """Call, and return the type of error, what it names, its cause, and the seconds that it took."""
    began = time.monotonic()
    try:
        return await call(target, request, timeout)
    except sl.SuperlearnerError as error:
        return type(error), str(getattr(error, "target", "")), type(error.__cause__), time.monotonic() - began


async def end_of(target):
    """Watch a process and return its exit reason."""
    ref = monitor(target)
    down = await receive(Down, timeout=20)
    return down.reason if down.ref == ref else "another monitor's"


def watched(sandbox, target="talker"):
    """Wait until a process is monitored."""
    while sandbox.call(target, "watchers") == 0:
        continue


class TestMessages:
    def test_two_processes_on_two_nodes_play_ping_pong(self, pair):
        a, b = pair

        async def serve(ball):
            me = self_()
            for hit in range(100):
                send(ball, ("hit", hit, me))
                _, _, ball = await receive(lambda m: m[0] == "hit", timeout=5)
            return hit

        async def rally():
            for _ in range(100):
                _, hit, player = await receive(lambda m: m[0] == "hit", timeout=5)
                send(player, ("hit", hit, self_()))

        # A process of its own: its mailbox keeps the first ball until it is ready.
        assert do(a, serve, b.call("talker", ("spawn", rally))) == 99

    def test_a_callee_sees_who_calls_and_can_send_there(self, pair):
        a, b = pair

        async def ask(target):
            caller = await call(target, "who")
            return caller == self_(), await whereis(target)

        known, pid = do(a, ask, f"{b.id}/talker")
        assert known
        assert (pid.node, pid.sandbox) == ("beta", b.id)
        assert pid == b.process("talker").pid

    @pytest.mark.parametrize("other", ["beta", "alpha"], ids=["another node", "the same node"])
    def test_a_thousand_casts_messages_and_calls_arrive_in_order(self, cluster, fresh, other):
        a = cluster.create_sandbox(f"{fresh}-a", talkers(), node="alpha")
        b = cluster.create_sandbox(f"{fresh}-b", talkers(), node=other)

        async def talk(target):
            asked = []
            for n in range(1000):
                match n % 3:
                    case 0:
                        cast(target, n)
                    case 1:
                        send(target, n)
                    case 2:
                        asked.append(asyncio.ensure_future(call(target, ("note", n))))
                        await asyncio.sleep(0)
            return await asyncio.gather(*asked)

        assert do(a, talk, f"{b.id}/talker") == list(range(2, 1000, 3))
        assert b.call("talker", "seen") == list(range(1000))

    def test_migration_loses_and_reorders_nothing(self, cluster, pair, meanwhile):
        a, b = pair

        async def talk(target):
            for n in range(3000):
                cast(target, n)
                if n % 10 == 9:
                    await call(target, ("note", "called"))

        talking = meanwhile(a, talk, f"{b.id}/talker")
        b.call("talker", ("seen", 500))
        b.migrate("gamma")
        talking.result()
        seen = b.call("talker", "seen")
        assert [item for item in seen if item != "called"] == list(range(3000))

    def test_a_message_is_a_copy(self, cluster, fresh):
        a, b = (cluster.create_sandbox(f"{fresh}-{n}", talkers(), node="alpha") for n in "ab")

        async def change(target):
            message = [1]
            cast(target, message)
            message.append(2)
            return await call(target, "seen")

        assert do(a, change, f"{b.id}/talker") == [[1]]

    def test_two_sandboxes_call_each_other_at_the_same_time(self, pair, meanwhile):
        a, b = pair

        async def ask(target):
            return [await call(target, n) for n in range(200)]

        there, here = meanwhile(a, ask, f"{b.id}/echo"), meanwhile(b, ask, f"{a.id}/echo")
        assert there.result() == here.result() == list(range(200))

    def test_concurrent_calls_get_their_own_replies(self, pair):
        a, b = pair

        async def ask(target):
            return await asyncio.gather(*(call(target, n) for n in range(1000)))

        assert do(a, ask, f"{b.id}/echo") == list(range(1000))

    def test_remote_supervisor_starts_child_addressable_by_pid(self, cluster, fresh, pair):
        pool = supervisor([], id="pool", name="pool", kind="dynamic")
        cluster.create_sandbox(fresh, supervisor([pool]), node="gamma")

        async def start(target):
            pid = await start_child(target, child(Echo, id="echo"))
            return pid, await call(pid, "hello"), [info.pid for info in await which_children(target)]

        pid, answer, children = do(pair[0], start, f"{fresh}/pool")
        assert (pid.node, pid.sandbox, answer, children) == ("gamma", fresh, "hello", [pid])


class TestFailures:
    def test_missing_target(self, pair):
        a, b = pair
        assert do(a, failure, f"{b.id}/nobody", 1)[:2] == (sl.NoProcess, f"{b.id}/nobody")
        assert do(a, failure, "nowhere/talker", 1)[:2] == (sl.NoSandbox, "nowhere")
        assert do(a, whereis, f"{b.id}/nobody") is None
        assert do(a, whereis, "nowhere/talker") is None

    def test_timeout_or_callee_exit(self, pair):
        a, b = pair
        assert do(a, failure, f"{b.id}/talker", "never", 0.1)[:2] == (sl.CallTimeout, f"{b.id}/talker")
        assert do(a, failure, f"{b.id}/talker", ("raise", KeyError("boom")))[::2][:2] == (
            sl.ProcessDied,
            KeyError,
        )

    def test_the_callees_os_process_dies(self, cluster, pair, meanwhile):
        a, b = pair
        calling = meanwhile(a, failure, f"{b.id}/talker", "hold", 30.0)
        end = meanwhile(a, end_of, f"{b.id}/other", target="other")
        watched(b, "other")
        cluster.chaos.kill_sandbox(b.id)
        assert calling.result()[0] is sl.ProcessDied
        assert end.result() == "noconnection"

    def test_unpicklable_message_is_not_sent(self, pair):
        a, b = pair

        async def try_to_send(target):
            refused = await failure(target, threading.Lock())
            try:
                cast(target, threading.Lock())
            except NotSerializable as error:
                return refused[0], error.definite

        assert do(a, try_to_send, f"{b.id}/talker") == (NotSerializable, True)
        assert b.call("talker", "seen") == []

    def test_remote_links_are_rejected(self, pair):
        a, b = pair

        async def tie(target):
            try:
                link(target)
            except sl.SuperlearnerError as error:
                return error.code, str(error)

        code, words = do(a, tie, f"{b.id}/talker")
        assert code == "unsupported"
        assert "monitor()" in words

    def test_call_waits_for_restarting_sandbox(self, cluster, pair):
        a, b = pair
        cluster.chaos.kill_sandbox(b.id)
        assert do(a, failure, f"{b.id}/echo", "hello", 10.0) == "hello"

    def test_failed_sandbox_is_reported(self, cluster, fresh, pair):
        failed = cluster.create_sandbox(fresh, talkers(), restart="temporary")
        with awaiting(cluster, "sandbox_failed", sandbox=fresh) as told:
            cluster.chaos.kill_sandbox(fresh)
            told()
        assert do(pair[0], failure, f"{fresh}/echo", "hello")[0] is sl.SandboxFailed
        assert do(pair[0], end_of, f"{failed.id}/echo") == "noproc"


class TestMonitors:
    @pytest.mark.parametrize("reason", ["normal", ("shutdown", 1), {"plain": [1.5]}], ids=str)
    def test_monitors_report_the_real_reason(self, pair, meanwhile, reason):
        a, b = pair
        end = meanwhile(a, end_of, f"{b.id}/talker")
        watched(b)
        b.call("talker", ("stop", reason))
        assert end.result() == reason

    def test_crash_is_reported_with_exception_and_traceback(self, pair, meanwhile):
        a, b = pair
        end = meanwhile(a, end_of, f"{b.id}/talker")
        watched(b)
        with pytest.raises(sl.ProcessDied):
            b.call("talker", ("raise", KeyError("boom")))
        assert type(end.result().reason) is KeyError
        assert "handle_call" in end.result().traceback

    def test_down_follows_earlier_messages(self, pair):
        a, b = pair

        async def last_words(listener):
            for n in range(20):
                send(listener, n)

        async def listen(target):
            heard = []
            for _ in range(20):
                pid = await call(target, ("spawn", last_words, self_()))
                monitor(pid)
                heard.append([await receive(timeout=5) for _ in range(21)])
            return [[getattr(item, "reason", item) for item in told] for told in heard]

        for told in do(a, listen, f"{b.id}/talker"):
            assert told[:20] == list(range(20))
            assert told[20] in ("normal", "noproc")

    def test_reply_follows_earlier_messages(self, pair):
        a, b = pair

        async def greet(listener):
            send(listener, "first")

        async def listen(target):
            order = []
            for _ in range(20):
                await call(target, ("do", greet, self_()))
                order.append(await receive(timeout=0))
            return order

        assert do(a, listen, f"{b.id}/talker") == ["first"] * 20

    def test_missing_target_is_reported_immediately(self, pair):
        a, b = pair
        assert do(a, end_of, f"{b.id}/nobody") == "noproc"
        assert do(a, end_of, "nowhere/talker") == "noproc"
        assert do(a, end_of, b.process("talker").pid.replace(".2>", ".999999>")) == "noproc"

    def test_a_killed_sandbox_is_a_lost_connection(self, cluster, pair, meanwhile):
        a, b = pair
        end = meanwhile(a, end_of, f"{b.id}/talker")
        watched(b)
        cluster.chaos.kill_sandbox(b.id)
        assert end.result() == "noconnection"

    def test_a_destroyed_sandbox_shuts_its_processes_down(self, cluster, fresh, pair, meanwhile):
        doomed = cluster.create_sandbox(fresh, talkers(), node="beta")
        end = meanwhile(pair[0], end_of, f"{fresh}/talker")
        watched(doomed)
        cluster.destroy_sandbox(fresh)
        assert end.result() == "shutdown"

    def test_cancelled_monitor_is_silent_and_leaks_nothing(self, cluster, pair):
        a, b = pair

        async def watch_and_end(target):
            refs = [monitor(target) for _ in range(10)]
            while await call(target, "watchers") < 10:
                continue
            for ref in refs:
                demonitor(ref)
            while await call(target, "watchers"):
                continue

        do(a, watch_and_end, f"{b.id}/talker")
        b.kill("talker")
        assert a.call("talker", "seen") == []
        assert leftovers(cluster)[1:3] == [0, 0]

    def test_watcher_is_removed_with_its_sandbox(self, cluster, fresh, pair, meanwhile):
        _, b = pair
        watcher = cluster.create_sandbox(fresh, talkers(), node="gamma")
        end = meanwhile(watcher, end_of, f"{b.id}/talker")
        watched(b)
        cluster.destroy_sandbox(fresh)
        with pytest.raises(sl.SuperlearnerError):
            end.result()
        while b.call("talker", "watchers"):
            continue
        assert leftovers(cluster)[1:3] == [0, 0]


class TestNodeLoss:
    def test_node_loss_is_reported_immediately_and_next_call_fails_over(self, cluster, pair, meanwhile):
        a, b = pair
        b.call("talker", ("note", "kept"))
        b.checkpoint()
        calling = meanwhile(a, failure, f"{b.id}/talker", "hold", 30.0)
        end = meanwhile(a, end_of, f"{b.id}/other", target="other")
        watched(b, "other")

        async def seen(target):
            began = time.monotonic()
            return await call(target, "seen", timeout=10), time.monotonic() - began

        with awaiting(cluster, "node_joined", node="beta") as joined:
            began = time.monotonic()
            cluster.chaos.kill_node("beta")
            error, target, _, _ = calling.result()
            assert end.result() == "noconnection"
            assert time.monotonic() - began < 1
            assert (error, target) == (sl.NoConnection, f"{b.id}/talker")
            kept, took = do(a, seen, f"{b.id}/talker")
            assert kept == ["kept"]
            assert took < 5
            joined()

    @pytest.mark.full
    def test_frozen_node_is_lost_when_lease_expires(self, cluster, fresh, pair, meanwhile):
        a, _ = pair
        frozen = cluster.create_sandbox(fresh, talkers(), node="gamma")
        frozen.checkpoint()
        calling = meanwhile(a, failure, f"{fresh}/talker", "hold", 30.0)
        end = meanwhile(a, end_of, f"{fresh}/other", target="other")
        watched(frozen, "other")
        (pid,) = (node.pid for node in cluster.nodes() if node.name == "gamma")
        with awaiting(cluster, "node_joined", node="gamma") as joined:
            send_signal(pid, SIGSTOP)
            try:
                assert calling.result()[0] is sl.NoConnection
                assert end.result() == "noconnection"
                assert do(a, failure, f"{fresh}/echo", "hello") == "hello"
            finally:
                send_signal(pid, SIGCONT)
            joined()

    def test_the_watchers_of_a_lost_node_are_forgotten(self, cluster, fresh, pair, meanwhile):
        _, b = pair
        watcher = cluster.create_sandbox(fresh, talkers(), node="gamma")
        end = meanwhile(watcher, end_of, f"{b.id}/talker")
        watched(b)
        with awaiting(cluster, "node_joined", node="gamma") as joined:
            cluster.chaos.kill_node("gamma")
            with pytest.raises(sl.NoConnection):
                end.result()
            while b.call("talker", "watchers"):
                continue
            joined()


def test_caller_exit_during_call_leaks_nothing(cluster, fresh, pair, meanwhile):
    _, b = pair
    caller = cluster.create_sandbox(fresh, talkers(), node="gamma")

    async def ask(target):
        await asyncio.gather(*(call(target, "never", timeout=None) for _ in range(100)))

    asking = meanwhile(caller, ask, f"{b.id}/talker")
    while leftovers(cluster)[1] < 100:
        continue
    cluster.destroy_sandbox(fresh)
    with pytest.raises(sl.SuperlearnerError):
        asking.result()
    assert leftovers(cluster)[1:] == [0, 0, 0], "also where it was called"


def test_message_senders_stop_with_their_host(cluster, fresh):
    a = cluster.create_sandbox(fresh, talkers())
    before = leftovers(cluster)[0]
    do(a, failure, f"{fresh}-none/echo", 1)

    async def greet(target):
        return await call(target, "hello")

    b = cluster.create_sandbox(f"{fresh}-b", talkers())
    assert do(a, greet, f"{b.id}/echo") == "hello"
    assert leftovers(cluster)[0] > before
    cluster.destroy_sandbox(fresh)
    assert leftovers(cluster)[0] == before


def test_the_sandboxes_of_a_local_manager_talk_to_each_other(meanwhile):
    with sl.LocalSandboxManager() as manager:
        a, b = (manager.create_sandbox(name, talkers()) for name in "ab")
        assert do(a, failure, "b/echo", "hello") == "hello"
        assert do(a, failure, "nowhere/echo", "hello")[0] is sl.NoSandbox
        end = meanwhile(a, end_of, "b/talker")
        watched(b)
        manager.destroy_sandbox("b")
        assert end.result() == "shutdown"


def test_stale_lookup_does_not_route_to_lost_node():
    """The node is lost after the look-up has returned, but before its caller resumes; the caller must not hang."""

    class Answered(ClusterTransport):
        asked = 0

        async def ask(self, verb, **given):
            self.asked += 1
            if self.asked == 1:
                lost = sl.Event("node_lost", detail={"address": "tls://lost"})
                self._on_push(("event", lost.as_dict()))
                return "alpha", "tls://lost", 1, 42, "running", ("tls://heir",)
            assert given["stale"] == ("tls://lost", 1)
            return "beta", "tls://found", 2, 43, "running", ("tls://heir", "tls://lost")

    class Open:
        def prepare(self, address):
            assert address == "tls://heir"

        def abandon(self, address):
            assert address == "tls://lost"

        async def get(self, address):
            return f"the channel to {address}"

    async def reach():
        return await Answered("tls://control", {}, Open()).connect_to_sandbox("shop", None)

    assert run(reach()) == (("tls://found", 2), "the channel to tls://found")


def test_subscription_filters_by_kind(cluster, fresh):
    async def told():
        address = cluster.address
        link_ = ClusterTransport(
            address, cluster.security.get_connection_args("client"), kinds=LOCATION_EVENTS
        )
        heard = []
        await link_.open()
        link_.subscribe(heard.append, None)
        every = ClusterTransport(address, cluster.security.get_connection_args("client"))
        await every.open()
        over = asyncio.Event()
        every.subscribe(lambda event: event.sandbox == fresh and over.set(), "sandbox_destroyed")
        await asyncio.to_thread(cluster.create_sandbox, fresh, talkers())
        await asyncio.to_thread(cluster.destroy_sandbox, fresh)
        await over.wait()
        await link_.ask("hello")  # all earlier pushes have arrived
        await link_.close()
        await every.close()
        return {event.kind for event in heard if event.sandbox == fresh}

    assert run(told()) == {"sandbox_started", "sandbox_destroyed"}
