"""Features of a local cluster beyond the contract that it shares with the other managers."""

import asyncio
import operator
import os
import random
import signal
import threading
from contextlib import suppress
from pathlib import Path

import numpy as np
import psutil
import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.wire.reports import unpack_report
from superlearner.core.node_reports import StartFailedReport
from superlearner.errors import ReloadFailed
from superlearner.sandbox.spawn import template
from tests.support.cluster.apps import Counter, Doubler, shop
from tests.support.cluster.cluster_kit import awaiting


def test_a_cluster_of_three_nodes_is_healthy_and_names_its_nodes(cluster):
    status = cluster.status()
    assert status.nodes == ("alpha", "beta", "gamma")
    assert (status.total_nodes, status.healthy_nodes, status.cluster_health, status.quorum) == (
        3,
        3,
        "healthy",
        True,
    )
    assert cluster.address.startswith("tls://127.0.0.1:")


def test_forked_nodes_share_no_sockets_seeds_or_signals(cluster):
    def state() -> tuple[float, float, set[str], bool]:
        links, shared = [], {str(one) for one in template.descriptors()}
        for one in Path("/proc/self/fd").iterdir():
            if one.name in shared:
                continue
            with suppress(FileNotFoundError):  # the descriptor of the listing itself
                links.append(str(one.readlink()))
        own_signals = signal.getsignal(signal.SIGCHLD) is signal.SIG_DFL
        sockets = {link for link in links if link.startswith("socket:")}
        return random.random(), np.random.random(), sockets, own_signals  # noqa: NPY002 - the state of the process

    with cluster.get_client() as client:
        numbers, numbers_of_numpy, sockets, own_signals = zip(*client.run(state).values(), strict=True)
    assert len(set(numbers)) == len(set(numbers_of_numpy)) == 3
    assert all(sockets)
    assert sum(map(len, sockets)) == len(set.union(*sockets))
    assert all(own_signals)


def test_nodes_share_the_libraries_that_dask_loads_in_each_worker(cluster):
    def loaded(process: psutil.Process) -> set[str]:
        return {one.path for one in process.memory_maps() if "/numpy/random/" in one.path}

    for node in cluster.nodes():
        process = psutil.Process(node.pid)
        assert loaded(process)
        assert loaded(process) == loaded(process.parent())


def test_nodes_report_metrics(cluster):
    nodes = cluster.nodes()
    assert len({node.pid for node in nodes}) == 3
    for node in nodes:
        assert node.status == "up"
        assert psutil.pid_exists(node.pid)
        assert node.memory is None or node.memory > 1_000_000


def test_sandbox_replies_in_order_from_its_own_process(cluster, fresh):
    shop_ = cluster.create_sandbox(fresh, shop())
    assert [shop_.call("counter", "increment") for _ in range(3)] == [1, 2, 3]
    info = shop_.info()
    assert (info.id, info.status, info.epoch, info.restarts) == (fresh, "running", 1, 0)
    assert shop_.call("counter", "os_pid") == info.pid
    assert info.pid not in {os.getpid(), *(node.pid for node in cluster.nodes())}
    assert fresh in {i for node in cluster.nodes() for i in node.sandboxes}


def test_a_single_behaviour_class_is_an_application(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, Counter)
    tree = sandbox.tree()
    assert tree.type == "supervisor"
    assert [child.type for child in tree.children] == ["worker"]


def test_a_cast_is_handled_before_a_later_call_of_the_same_caller(cluster, fresh):
    cluster.create_sandbox(fresh, shop())
    cluster.cast(f"{fresh}/counter", 41)
    assert cluster.call(f"{fresh}/counter", "increment") == 42


def test_requested_node_is_used(cluster, fresh):
    assert cluster.create_sandbox(fresh, Counter, node="beta").info().node == "beta"


def test_placement_can_be_explained(cluster):
    rows = cluster.explain_placement(sl.Resources(memory="64 MiB"))
    assert {row.node for row in rows} == {"alpha", "beta", "gamma"}
    assert rows[0].chosen
    assert all(row.reason for row in rows)


def test_process_location_can_be_queried(cluster, fresh):
    cluster.create_sandbox(fresh, shop(), node="gamma")
    where = cluster.whereis(f"{fresh}/counter")
    assert (where.node, where.epoch) == ("gamma", 1)
    assert where.pid.startswith(f"<gamma.{fresh}.")
    assert cluster.whereis(f"{fresh}/nobody") is None
    assert cluster.whereis("nowhere") is None


class TestErrors:
    def test_unknown_node_lists_known_ones(self, cluster, fresh):
        with pytest.raises(sl.UnknownNode, match="alpha, beta, gamma"):
            cluster.create_sandbox(fresh, Counter, node="delta")

    def test_a_target_without_process_name(self, cluster):
        with pytest.raises(sl.InvalidSpec, match="sandbox/process"):
            cluster.call("shop", "value")


class TestFailures:
    def test_killed_node_loses_no_state_and_restarts(self, cluster, fresh):
        sandbox = cluster.create_sandbox(fresh, shop(), node="alpha")
        for _ in range(7):
            sandbox.call("counter", "increment")
        stored = sandbox.checkpoint()
        assert len(stored["nodes"]) == 3
        before = sandbox.info()
        with awaiting(cluster, "node_joined", node="alpha") as joined:
            cluster.chaos.kill_node("alpha")
            assert sandbox.call("counter", "value", timeout=10) == 7
            after = sandbox.info()
            assert after.node != "alpha"
            assert after.epoch > before.epoch
            joined()
        assert "alpha" in {node.name for node in cluster.nodes() if node.status == "up"}
        kinds = [event.kind for event in cluster.story(fresh)]
        assert (
            kinds.index("sandbox_created")
            < kinds.index("sandbox_restarting")
            < kinds.index("sandbox_restarted")
        )

    def test_no_call_hangs_when_its_node_dies(self, cluster, fresh):
        sandbox = cluster.create_sandbox(fresh, shop(), node="beta")
        sandbox.checkpoint()
        errors = []

        def call():
            try:
                sandbox.call("counter", "never", timeout=20)
            except sl.SuperlearnerError as error:
                errors.append(error)

        caller = threading.Thread(target=call)
        caller.start()
        while not sandbox.process("counter").handled:
            pass
        with awaiting(cluster, "node_joined", node="beta") as joined:
            cluster.chaos.kill_node("beta")
            caller.join(timeout=10)
            assert not caller.is_alive()
            joined()
        assert [type(error) for error in errors] == [sl.NoConnection]
        assert errors[0].definite is False


def test_migration_keeps_state_and_increments_epoch(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="alpha")
    for _ in range(3):
        sandbox.call("counter", "increment")
    with awaiting(cluster, "move_completed", sandbox=fresh) as completed:
        moved = sandbox.migrate("gamma")
        completed()
    assert (moved.source, moved.target, moved.epoch) == ("alpha", "gamma", 2)
    assert moved.bytes > 0
    at_last = sandbox.info().moved
    assert list(at_last.phases) == ["quiesce", "start", "resume"]
    assert at_last.buffered == 0
    kinds = [event.kind for event in cluster.events(sandbox=fresh)]
    steps = ["sandbox_moving", "sandbox_copying", "sandbox_moved", "move_completed"]
    assert [kind for kind in kinds if kind in steps] == steps
    assert sandbox.call("counter", "value") == 3
    assert sandbox.info().node == "gamma"


def test_reload_keeps_state_and_survives_node_loss(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="gamma")
    for _ in range(3):
        sandbox.call("counter", "increment")
    sandbox.reload(shop(Doubler))
    assert sandbox.call("counter", "increment") == 8
    sandbox.checkpoint()
    with awaiting(cluster, "node_joined", node="gamma") as joined:
        cluster.chaos.kill_node("gamma")
        assert sandbox.call("counter", "increment", timeout=10) == 10
        joined()


@pytest.mark.slow
def test_converted_state_is_not_given_to_previous_version(cluster, fresh):
    class First(Counter):
        """A class that no other test has sent, so that its pickle is not cached."""

    sandbox = cluster.create_sandbox(fresh, shop(First))
    sandbox.call("counter", "increment")
    sandbox.reload(shop(Doubler))
    for back in (sandbox.roll_back, lambda: sandbox.reload(shop(First))):
        with pytest.raises(ReloadFailed, match=r"Doubler\.code_change has converted its state"):
            back()
    assert sandbox.call("counter", "increment") == 4


@pytest.mark.slow
def test_reloading_unchanged_code_adds_no_version(cluster, fresh):
    class First(Counter):
        """A class that no other test has sent, so that its pickle is not cached."""

    sandbox = cluster.create_sandbox(fresh, shop(First))
    for _ in range(3):
        sandbox.reload(shop(First))
    assert [version.number for version in sandbox.versions()] == [1]


@pytest.mark.slow
def test_the_registry_knows_a_checkpoint_as_soon_as_it_is_taken(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop())
    for _ in range(20):
        sandbox.call("counter", "increment")
        stored = sandbox.checkpoint()
        newest = sandbox.info().checkpoint
        assert (newest.epoch, newest.seq) >= (stored["epoch"], stored["seq"])


@pytest.mark.slow
def test_one_sandbox_that_blocks_does_not_delay_another(cluster):
    busy = cluster.create_sandbox("busy", shop(), node="alpha")
    calm = cluster.create_sandbox("calm", shop(), node="alpha")
    caller = threading.Thread(target=lambda: busy.call("counter", ("block", 1.0)))
    caller.start()
    assert calm.call("counter", "increment", timeout=0.9) == 1
    caller.join()


def test_a_handler_given_to_subscribe_must_not_block(cluster, fresh):
    errors = []

    def handler(event):
        try:
            cluster.status()
        except sl.SuperlearnerError as error:
            errors.append(str(error))

    with awaiting(cluster, "sandbox_created", sandbox=fresh) as created:
        stop = cluster.subscribe(handler, "sandbox_created")
        cluster.create_sandbox(fresh, Counter)
        created()
        stop()
    assert "queue" in errors[0]


def test_cluster_reports_sandbox_resources_and_their_release(cluster, fresh):
    def held():
        told = cluster._session.ask("inventory")
        assert set(told) == {"scheduler", "alpha", "beta", "gamma"}
        return {
            (where, what)
            for where, all_ in told.items()
            for what, these in all_.items()
            if any(fresh in it for it in these)
        }

    sandbox = cluster.create_sandbox(fresh, shop(), node="beta")
    sandbox.checkpoint()
    copies = {(node, "checkpoints") for node in ("alpha", "beta", "gamma")}
    here = {
        ("beta", "instances"),
        ("scheduler", "sandboxes"),
        ("scheduler", "files"),
        ("scheduler", "actors"),
    }
    assert held() >= copies | here
    pid = sandbox.info().pid
    assert str(pid) in cluster._session.ask("inventory")["beta"]["hosts"]
    cluster.destroy_sandbox(fresh)
    assert held() == set()
    assert str(pid) not in cluster._session.ask("inventory")["beta"]["hosts"]


def test_dask_actors_are_registered_when_starts_are_idle(cluster, fresh):
    key = (fresh, 1)

    async def held(dask_scheduler):
        plane = dask_scheduler.plugins["superlearner"]
        plane._create_actors(until=0.0)  # what a timer does half a second after the start
        future, address = plane._futures[key]
        assert await future.exception() is None
        task = dask_scheduler.tasks[future.key]
        return task.actor, [worker.address for worker in task.who_has] == [address]

    async def left(dask_scheduler):
        return [key for key in dask_scheduler.plugins["superlearner"].inventory()["actors"] if fresh in key]

    cluster.create_sandbox(fresh, Counter)
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        assert client.run_on_scheduler(held) == (True, True)
        assert client.run_on_scheduler(left) == [f"{fresh} (epoch 1)"]
        cluster.destroy_sandbox(fresh)
        assert client.run_on_scheduler(left) == []


@pytest.mark.slow
def test_unreadable_order_is_a_failed_start(cluster, fresh):
    async def order(dask_scheduler):
        plane = dask_scheduler.plugins["superlearner"]
        address = plane.known_nodes["beta"].address
        told = asyncio.get_running_loop().create_future()
        handle = dask_scheduler.stream_handlers["superlearner_report"]

        def hear(report, worker):
            unpacked = unpack_report(report)
            if isinstance(unpacked, StartFailedReport) and unpacked.sandbox == fresh:
                dask_scheduler.stream_handlers["superlearner_report"] = handle
                told.set_result((unpacked.epoch, unpacked.reason))
            handle(report, worker)

        dask_scheduler.stream_handlers["superlearner_report"] = hear
        plane.send_to_node(address, "superlearner_start", orders=[(fresh, 7, "test", b"nonsense")])
        async with asyncio.timeout(30):
            return await told

    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        epoch, reason = client.run_on_scheduler(order)
    assert epoch == 7
    assert reason.startswith("UnpicklingError")


@pytest.mark.slow
def test_unchanged_rows_are_parsed_once_and_lists_are_not_shared(cluster, fresh):
    cluster.create_sandbox(fresh, shop())

    def read_once() -> bool:
        first, second = cluster.sandboxes(), cluster.sandboxes()
        same = all(map(operator.is_, first, second, strict=False))
        first.clear()
        return same and bool(second)

    assert any(read_once() for _ in range(100)), "heartbeats only occasionally arrive between two reads"
    restarted = cluster.restart_sandbox(fresh)
    assert restarted.pid in {info.pid for info in cluster.sandboxes()}, "a change is visible immediately"
