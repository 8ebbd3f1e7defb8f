"""Durable calls take effect once and in order, across crashes and pauses of their client."""

import asyncio
import os
import pickle
import signal
import subprocess
import sys
import time

import dask.config
import pytest

import superlearner as sl
from superlearner import setting
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.control import requests
from superlearner.errors import RequestExpired
from superlearner.testing import VirtualCluster


class Feed:
    def __init__(self):
        self.seen = []

    def put(self, item):
        self.seen.append(item)

    def pid(self):
        return os.getpid()

    async def put_slowly(self, item):
        await asyncio.sleep(1)
        self.seen.append(item)


class Producer:
    async def produce(self, feed, count):
        calls = []
        for number in range(count):
            calls.append(feed.put(number))
            await asyncio.sleep(0.002)
        for call in calls:
            await call

    async def put_slowly(self, feed, item):
        await feed.put_slowly(item)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "fault", [("kill_sandbox", "feed"), ("kill_process", "feed/actor"), ("kill_node", "alpha")]
)
@pytest.mark.parametrize("caller", ["client", "beta"])
def test_calls_keep_their_order_across_a_crash(caller, fault):
    with VirtualCluster() as cluster:
        feed = cluster.actor(Feed, name="feed", durable=True, node="alpha")
        cluster.chaos.delay(caller, "alpha", 0.01)
        if caller == "client":
            assert feed.seen == []
            done = asyncio.run_coroutine_threadsafe(Producer().produce(feed, 80), cluster._session.loop)
        else:
            done = cluster.actor(Producer, node=caller, durable=False).produce(feed, 80)
        cluster.sleep(0.1)
        verb, target = fault
        getattr(cluster.chaos, verb)(target)
        cluster.sleep(5)
        done.result(0)
        assert feed.seen == list(range(80))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("forgotten", [False, True])
@pytest.mark.parametrize("caller", ["client", "beta"])
def test_late_retry_gets_its_reply_or_is_refused(caller, forgotten):
    with setting.overridden({"request-ids.age": 2 if forgotten else 600}), VirtualCluster() as cluster:
        feed = cluster.actor(Feed, name="feed", durable=True, node="alpha")
        if caller == "client":
            call = feed.put_slowly("once")
        else:
            call = cluster.actor(Producer, node=caller, durable=False).put_slowly(feed, "once")
        cluster.sleep(0.5)
        cluster.chaos.drop(caller, "alpha", 1.0)
        cluster.sleep(5)
        cluster.restart_sandbox("feed")
        cluster.chaos.heal()
        if forgotten:
            assert isinstance(call.exception(), RequestExpired)
            assert not call.exception().definite
        else:
            call.result()
        feed.put("next").result()
        assert feed.seen == ["once", "next"]


def test_connected_and_new_clients_learn_the_era(monkeypatch):
    monkeypatch.setattr(requests, "CONNECTIONS_PER_ERA", 2)
    with VirtualCluster(nodes=1) as cluster:
        first = cluster._session.transport

        async def connect():
            transport = ClusterTransport(first.address, first._args)
            await transport.open()
            await transport.close()
            return transport.stamps.era

        assert [cluster._session.runner.run(connect()) for _ in range(4)] == [1, 1, 2, 2]
        assert first.stamps.era == 2

        async def greet_again():
            await first._on_hello(await first.ask("hello"))

        cluster._session.runner.run(greet_again())
        assert first.stamps.era == 2  # also for the calls made during a reconnect


def test_silent_client_keeps_its_unnamed_actor():
    with VirtualCluster(nodes=1) as cluster:
        feed = cluster.actor(Feed, durable=False)
        feed.put("before").result()
        cluster.chaos.delay("client", "scheduler", 1000, one_way=True)
        cluster.sleep(320)
        assert feed.seen == ["before"]


@pytest.fixture(scope="module")
def forgetful():
    with dask.config.set({"superlearner.request-ids.limit": 100}), sl.Cluster(nodes=1) as cluster:
        yield cluster


@pytest.mark.slow
def test_calls_keep_their_order_when_the_process_is_killed(forgetful):
    for _ in range(5):
        feed = forgetful.actor(Feed, durable=True)
        pid = feed.pid().result()
        calls = []
        for number in range(80):
            calls.append(feed.put(number))
            time.sleep(0.002)
            if number == 20:
                send_signal(pid, SIGKILL)
        assert [call.exception() for call in calls] == [None] * 80
        assert feed.seen == list(range(80))


#: Stops itself when the reply arrives, and then loses that reply with its connection to the node.
LAPTOP = """
import os, pickle, signal, sys
import superlearner as sl

address, security = pickle.load(sys.stdin.buffer)
cluster = sl.connect(address, security=security)
feed = cluster.actor("feed")
feed.pid().result()
(channel,) = cluster._session.transport._nodes._open.values()

class Asleep(dict):
    def pop(self, *_):
        os.kill(os.getpid(), signal.SIGSTOP)
        channel.abort()

channel._pending = Asleep()
print(feed.put("charge").exception(60).code)
"""


@pytest.mark.slow
def test_stopped_program_does_not_repeat_a_forgotten_call(forgetful):
    feed = forgetful.actor(Feed, name="feed", durable=True)
    connection = forgetful._session.connection_info
    with subprocess.Popen(
        [sys.executable, "-c", LAPTOP], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as laptop:
        try:
            laptop.stdin.write(pickle.dumps((connection.address, connection.security)))
            laptop.stdin.close()
            os.waitpid(laptop.pid, os.WUNTRACED)
            for _ in range(110):
                forgetful.actor("feed").pid().result()  # a new proxy each time, as in Dask tasks
            laptop.send_signal(signal.SIGCONT)
            assert laptop.stdout.read() == b"request_expired\n"
        finally:
            laptop.kill()
    assert feed.seen == ["charge"]
