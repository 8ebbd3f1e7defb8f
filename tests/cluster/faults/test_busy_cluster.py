"""Blocked workers and schedulers cause no restarts, and machines can be replaced."""

import ctypes
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager
from itertools import groupby

import dask.config
import psutil
import pytest
from distributed import Client

import superlearner as sl
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, end, start_worker
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled


class Counter:
    def __init__(self):
        self.n = 0

    def increment(self):
        self.n += 1
        return self.n


class Appender:
    """A thread, and a child process in a session of its own, keep appending the host's pid to a file."""

    def start(self, path):
        file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)

        def append():
            while os.write(file, b"%d " % os.getpid()):
                time.sleep(0.001)

        code = f"import os, time\nwhile os.write(1, b'{os.getpid()} '): time.sleep(0.005)"
        subprocess.Popen([sys.executable, "-c", code], stdout=file, start_new_session=True)
        threading.Thread(target=append, daemon=True).start()


LEASE = scaled(2.0)
TROUBLE = {"node_lost", "node_fenced", "sandbox_restarted", "sandbox_unresponsive"}


def hold_gil(leases):
    """Return a function that holds the GIL for so many leases."""
    microseconds = int(leases * LEASE * 1e6)
    return lambda: ctypes.PyDLL(None).usleep(microseconds)


@contextmanager
def cluster_and_client(settings):
    with (
        dask.config.set({f"superlearner.{name}": value for name, value in settings.items()}),
        sl.Cluster(nodes=3) as cluster,
        Client(cluster.address, security=cluster.security, set_as_default=False) as client,
    ):
        yield cluster, client


@pytest.fixture(scope="module")
def local():
    with cluster_and_client({"lease": LEASE}) as started:
        yield started


@pytest.mark.full
def test_a_blocked_worker_or_scheduler_restarts_nothing(tmp_path):
    with (
        dask_by_hand(tmp_path, ["only"], env={"DASK_SUPERLEARNER__LEASE": str(LEASE)}) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client) as cluster,
    ):
        counter = cluster.actor(Counter, name="counter", durable=False)
        assert counter.increment().result() == 1
        worker = psutil.Process(cluster.nodes()[0].pid)
        (renewer,) = (one for one in worker.children() if "renewer" in one.cmdline()[-1])
        renewer.send_signal(signal.SIGKILL)
        renewer.wait(scaled(10))  # the worker reaps it, and starts another
        client.submit(hold_gil(2)).result()
        assert counter.increment().result(timeout=30) == 2
        with awaiting(cluster, "node_resumed") as resumed:
            client.run_on_scheduler(hold_gil(2))
            assert list(resumed().detail["sandboxes"]) == ["counter"]
        assert counter.increment().result(timeout=30) == 3
        assert not TROUBLE & {event.kind for event in cluster.events()}


@pytest.mark.slow
@pytest.mark.full
def test_calls_wait_in_order_during_suspension(local, fresh):
    cluster, client = local
    counter = cluster.actor(Counter, name=fresh, durable=True)
    calls, before = [counter.increment()], cluster.sandbox(fresh).info()
    calls[0].result()
    blocking = threading.Thread(target=client.run_on_scheduler, args=(hold_gil(2),))
    blocking.start()
    states = set()
    while blocking.is_alive():
        calls.append(counter.increment())
        states.add(psutil.Process(before.pid).status())
        blocking.join(0.02)
    assert [call.result(timeout=30) for call in calls] == list(range(1, len(calls) + 1))
    assert psutil.STATUS_STOPPED in states
    assert cluster.sandbox(fresh).info().pid == before.pid


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("fault", ["pause_node", "cut while blocked"])
def test_threads_and_children_never_overlap_with_a_successor(local, fresh, tmp_path, fault):
    cluster, client = local
    path = tmp_path / "appended"
    actor = cluster.actor(Appender, name=fresh, durable=False)
    actor.start(str(path)).result()
    old = cluster.sandbox(fresh).info()
    with awaiting(cluster, "node_joined", node=old.node) as rejoined:
        with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
            if fault == "pause_node":
                cluster.chaos.pause_node(old.node)
            else:
                held = client.submit(hold_gil(4), workers=[old.node], pure=False)
                time.sleep(1.3 * LEASE)
                assert cluster.sandbox(fresh).info().epoch == old.epoch, "its renewer connects with TLS"
                cut_at = time.time()
                cluster.chaos.cut("scheduler", old.node)
            failover = restarted()
        assert fault == "pause_node" or failover.at - cut_at < 2 * LEASE, f"while {held} blocks it"
        actor.start(str(path)).result()
        time.sleep(0.2)
        cluster.chaos.heal()
        rejoined()
    new = cluster.sandbox(fresh).info()
    cluster.destroy_sandbox(fresh)
    assert [int(pid) for pid, _ in groupby(path.read_text("utf-8").split())] == [old.pid, new.pid]
    assert not psutil.pid_exists(old.pid)


@pytest.mark.full
def test_healing_reaches_a_lost_node_that_has_not_confirmed_the_cut():
    def record_rules(dask_worker):
        from superlearner.cluster.node.commands import Commands

        dask_worker.sent_rules = []
        follow = Commands.follow

        async def recording(self, version, rules):
            dask_worker.sent_rules.append(rules)
            return await follow(self, version, rules)

        Commands.follow = recording

    def was_sent_empty_rules(dask_worker):
        return [] in dask_worker.sent_rules

    with cluster_and_client({"lease": LEASE, "connect-timeout": 5 * LEASE}) as (cluster, client):
        (address,) = [node.address for node in cluster.nodes() if node.name == "alpha"]
        client.run(record_rules, workers=[address])
        time.sleep(LEASE)  # until its connections are open, since a new one would bring it the current rules
        resumes_at = time.monotonic() + 4 * LEASE
        held = client.submit(hold_gil(4), workers=["alpha"])
        time.sleep(0.2 * LEASE)
        with awaiting(cluster, "node_lost", node="alpha") as lost:
            cluster.chaos.cut("scheduler", "alpha")
            lost()
        with awaiting(cluster, "node_joined", node="alpha") as rejoined:
            assert time.monotonic() < resumes_at
            cluster.chaos.heal()
            rejoined()
        held.cancel()
        # Rejoining alone proves little, since any new connection also brings the current rules.
        wait_until(lambda: client.run(was_sent_empty_rules, workers=[address])[address])


@pytest.mark.slow
@pytest.mark.full
def test_healing_reaches_a_node_blocked_past_the_connect_timeout():
    def rules():
        from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT

        return LOCAL_ENDPOINT.plain()

    with cluster_and_client({"lease": 60.0, "connect-timeout": 2 * LEASE}) as (cluster, client):
        cluster.chaos.cut("alpha", "beta")
        # Its successor gets the rules in a handshake, so healing needs a new connection.
        with awaiting(cluster, "node_joined", node="alpha") as rejoined:
            cluster.chaos.kill_node("alpha")
            address = rejoined().detail["address"]
        time.sleep(LEASE)
        assert client.run(rules, workers=[address])[address]
        held = client.submit(hold_gil(3), workers=[address])
        time.sleep(0.2 * LEASE)
        cluster.chaos.heal()
        held.result()
        wait_until(lambda: not client.run(rules, workers=[address])[address])


#: A preload after which the scheduler cannot observe the exit of a worker, as if it ran on another host.
REMOTE_WORKERS = """
from superlearner.cluster.wire.process_exits import ProcessWatcher
ProcessWatcher.watch = lambda *_: False
"""


@pytest.mark.slow
@pytest.mark.full
def test_quorum_returns_after_all_hosts_are_replaced_under_new_names(tmp_path):
    env = {"DASK_SUPERLEARNER__LEASE": str(scaled(1.5))}
    with ExitStack() as stack:
        address = stack.enter_context(
            dask_by_hand(tmp_path, [], scheduler=["--preload", REMOTE_WORKERS], env=env)
        )
        cluster = stack.enter_context(sl.connect(address, state_dir=False))
        workers = []
        stack.callback(end, workers)

        def start(name):
            with awaiting(cluster, "node_joined", timeout=60, node=name) as joined:
                workers.append(start_worker(tmp_path, address, name, ["--no-nanny"]))
                joined()

        start("old")
        counter = cluster.actor(Counter, name="counter", durable=True)
        assert counter.increment().result() == 1
        with awaiting(cluster, "node_forgotten", node="old") as forgotten:
            workers[0].kill()
            start("new")
            forgotten()
        assert "lease" in cluster.events(kind="node_lost")[0].reason
        status = cluster.status()
        assert (status.reachable_nodes, status.total_nodes, status.quorum) == (1, 1, True)
        assert counter.increment().result(timeout=30) == 2
