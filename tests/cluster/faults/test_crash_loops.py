"""Crash loops of OS processes and aborted migrations, on a real cluster."""

import asyncio
import os
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import dask
import pytest
from distributed import Client

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.node.agent import PEER_TIMEOUT
from superlearner.cluster.wire.reports import unpack_report
from superlearner.core.node_reports import InstanceStartedReport
from superlearner.errors import SandboxDown
from superlearner.otp import Task, child, supervisor
from tests.support.cluster.apps import Counter, shop
from tests.support.cluster.cluster_kit import awaiting, wait_for_nodes

NODES = ["alpha", "beta", "gamma"]


@pytest.fixture(scope="module")
def cluster():
    # A busy machine must not be taken for a frozen node: each restart is counted here.
    with dask.config.set({"superlearner.lease": 30.0}), sl.Cluster(nodes=NODES) as running:
        yield running


@pytest.fixture(autouse=True)
def every_node_is_there(cluster):
    """Wait for the nodes that the previous test has killed."""
    wait_for_nodes(cluster, len(NODES))


async def die_soon():
    """Exit the OS process after its start has been reported."""
    await asyncio.sleep(0.05)
    send_signal(os.getpid(), SIGKILL)


def doomed():
    return supervisor([child(Counter, 0, id="counter", name="counter"), child(Task, die_soon, id="bomb")])


@pytest.mark.slow
def test_crash_loop_tries_each_node_and_fails_until_restarted(cluster, fresh):
    with awaiting(cluster, "sandbox_failed", sandbox=fresh) as failed:
        sandbox = cluster.create_sandbox(fresh, doomed(), max_restarts=1, max_seconds=60.0)
        failed()
    assert cluster.sandbox(fresh).info().status == "failed"
    with pytest.raises(sl.SandboxFailed, match="will not be restarted: killed"):
        sandbox.call("counter", "value")
    with pytest.raises(SandboxDown, match="no OS process: it is failed"):
        cluster.chaos.kill_sandbox(fresh)
    told = cluster.story(fresh)
    ended = [event for event in told if event.kind == "sandbox_exited"]
    assert all(event.detail["gave_up"] for event in ended), "each time the node's own budget was spent first"
    assert {event.node for event in ended[:3]} == set(NODES), "each node is tried before one is tried again"
    assert [event.epoch for event in ended] == list(range(1, 7)), "five more starts than the first"
    in_place = [
        event.epoch for event in told if event.kind == "sandbox_restarted" and event.reason is not None
    ]
    assert set(in_place) == set(range(1, 7)), "on each node it was started again once"
    waits = [event.detail["delay"] for event in told if event.kind == "restart_scheduled" and not event.name]
    assert waits == [0.05, 0.1, 0.2, 0.4]
    with awaiting(cluster, "sandbox_failed", sandbox=fresh) as failed:
        assert sandbox.restart().status == "running", "a new chance"
        failed()
    cluster.destroy_sandbox(fresh)


def on_the_scheduler(sandbox):
    """Return two functions: one hides the start of a migration's new instance from the machine, one checkpoints it.

    They are closures so that they travel by value: the scheduler does not know this module.
    """

    def hold_back(dask_scheduler):
        plane = dask_scheduler.plugins["superlearner"]
        plane.held = asyncio.get_running_loop().create_future()
        handle = dask_scheduler.stream_handlers["superlearner_report"]

        def hold(report, worker):
            unpacked = unpack_report(report)
            if isinstance(unpacked, InstanceStartedReport) and unpacked.sandbox == sandbox:
                dask_scheduler.stream_handlers["superlearner_report"] = handle
                plane.held.set_result(worker)
            else:
                handle(report, worker)

        dask_scheduler.stream_handlers["superlearner_report"] = hold

    async def checkpoint(dask_scheduler):
        plane = dask_scheduler.plugins["superlearner"]
        async with asyncio.timeout(30):
            return await plane.on_instance(await plane.held, sandbox, 2, "checkpoint")

    return hold_back, checkpoint


@pytest.mark.slow
def test_owner_checkpoints_count_after_aborted_migration(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="alpha", checkpoint=sl.Checkpoint(every=None))
    sandbox.call("counter", "increment")
    hold_back, checkpoint = on_the_scheduler(fresh)
    with (
        Client(cluster.address, security=cluster.security, set_as_default=False) as client,
        ThreadPoolExecutor() as threads,
        awaiting(cluster, "move_rolled_back", sandbox=fresh) as back,
    ):
        client.run_on_scheduler(hold_back)
        moving = threads.submit(cluster.migrate_sandbox, fresh, "beta")
        assert client.run_on_scheduler(checkpoint)["nodes"] == [], "it is on trial: it stores nothing"
        cluster.chaos.kill_node("beta")
        back()
        with pytest.raises(sl.MoveFailed, match="node 'beta' was lost"):
            moving.result()
    assert sandbox.call("counter", "increment") == 2
    assert sandbox.checkpoint()["epoch"] == 1
    with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
        cluster.chaos.kill_node("alpha")
        restarted()
    assert sandbox.call("counter", "value") == 2, "the increments after the aborted migration are kept"
    cluster.destroy_sandbox(fresh)


@pytest.mark.slow
@pytest.mark.full
def test_late_report_from_killed_worker_is_ignored(cluster, fresh):
    def facts(dask_scheduler):
        return dask_scheduler.plugins["superlearner"].known_nodes["beta"]

    def say_late(dask_scheduler):
        plane = dask_scheduler.plugins["superlearner"]
        plane.on_report(replace(former.ready, incarnation=2), former.address)
        return plane.known_nodes["beta"]

    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        former = client.run_on_scheduler(facts)
        with awaiting(cluster, "node_joined", node="beta") as joined:
            cluster.chaos.kill_node("beta")
            joined()
        sandbox = cluster.create_sandbox(fresh, shop(), node="beta")
        living = client.run_on_scheduler(facts)
        assert living.address != former.address
        assert client.run_on_scheduler(say_late) == living
    assert sandbox.call("counter", "increment") == 1
    assert sandbox.info().epoch == 1, "it was not started elsewhere"
    cluster.destroy_sandbox(fresh)


@pytest.mark.slow
@pytest.mark.full
def test_instance_creation_failure_is_reported_and_node_survives(cluster, fresh):
    def take_away(dask_worker):
        dask_worker.plugins["superlearner-node"].begin = None

    def give_back(dask_worker):
        del dask_worker.plugins["superlearner-node"].begin

    address = next(node.address for node in cluster.nodes() if node.name == "gamma")
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        client.run(take_away, workers=[address])
        with pytest.raises(sl.StartFailed, match="TypeError: 'NoneType' object is not callable"):
            cluster.create_sandbox(fresh, shop(), node="gamma")
        client.run(give_back, workers=[address])
    assert cluster.create_sandbox(fresh, shop(), node="gamma").call("counter", "increment") == 1
    cluster.destroy_sandbox(fresh)


@pytest.mark.slow
@pytest.mark.full
def test_lost_node_gets_no_requests(cluster):
    async def fetching(address, dask_worker):
        agent = dask_worker.plugins["superlearner-node"]
        begun = time.monotonic()
        assert await agent.fetch("nobody", [("beta", address)]) == []
        return time.monotonic() - begun

    there = {node.name: node.address for node in cluster.nodes()}
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        cluster.chaos.kill_node("beta")
        # Such an order may have been given before its loss, and arrive after it.
        took = client.run(fetching, there["beta"], workers=[there["alpha"]])
    assert took[there["alpha"]] < PEER_TIMEOUT / 2, "it does not retry the lost node until its timeout"
