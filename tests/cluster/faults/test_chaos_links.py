"""Link faults on a real cluster: only the affected nodes are unreachable, and healing restores them."""

import threading
import time

import dask
import psutil
import pytest
from distributed import Client

import superlearner as sl
from tests.support.cluster.apps import shop
from tests.support.cluster.cluster_kit import awaiting, run

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    """It has long leases, so that nodes can be silent for a while without being declared lost."""
    with dask.config.set({"superlearner.lease": 60.0}), sl.Cluster(nodes=3) as running:
        yield running


@pytest.fixture(autouse=True)
def healed(cluster):
    yield
    cluster.chaos.heal()
    assert cluster.chaos.faults() == []


@pytest.fixture(scope="module")
def counters(cluster):
    """A counter on each node, by the node's name."""
    return {
        name: cluster.create_sandbox(f"on-{name}", shop(), node=name, checkpoint=sl.Checkpoint(every=None))
        for name in ("alpha", "beta", "gamma")
    }


def took(work) -> float:
    start = time.monotonic()
    work()
    return time.monotonic() - start


def value(sandbox, timeout=10.0):
    return sandbox.call("counter", "value", timeout=timeout)


def increment(sandbox, timeout=10.0):
    return sandbox.call("counter", "increment", timeout=timeout)


def test_partitioned_node_is_unreachable_until_healed(cluster, counters):
    before = increment(counters["alpha"])
    with cluster.chaos.partition([["alpha"], ["beta", "gamma"]]) as partition:
        with pytest.raises(sl.CallTimeout):
            increment(counters["alpha"], timeout=0.3)
        assert increment(counters["beta"]) == increment(counters["beta"]) - 1
        assert [fault.id for fault in cluster.chaos.faults()] == [partition.id]
        assert {node.status for node in cluster.nodes()} == {"up"}  # no connection has closed
    # The call that timed out was in flight: a timeout does not mean that it had no effect.
    assert increment(counters["alpha"]) == before + 2


def test_scheduler_cut_does_not_affect_calls(cluster, counters):
    cluster.chaos.cut("scheduler", "alpha")
    assert increment(counters["alpha"]) > 0  # a client talks to a node directly
    cluster.chaos.cut("client", "alpha")
    with pytest.raises(sl.CallTimeout):
        value(counters["alpha"], timeout=0.2)
    assert len(cluster.chaos.heal()) == 2
    assert value(counters["alpha"]) > 0


def test_partitioned_client_can_heal(cluster, counters):
    value(counters["alpha"])  # the first call asks the scheduler where the sandbox is
    asked = []
    with cluster.chaos.cut("client", "scheduler") as cut:
        asking = threading.Thread(target=lambda: asked.append(cluster.status().total_nodes))
        asking.start()
        assert [fault.id for fault in cluster.chaos.faults()] == [cut.id]
        assert increment(counters["alpha"]) > 0
        assert asked == []
    asking.join()
    assert asked == [3]


def test_delay_has_requested_length(cluster, counters):
    value(counters["alpha"])
    with cluster.chaos.delay("client", "alpha", 0.15):
        assert took(lambda: value(counters["alpha"])) >= 0.3  # a round trip
        assert took(lambda: value(counters["beta"])) < 0.15
    assert took(lambda: value(counters["alpha"])) < 0.15


def test_flapping_link_passes_some_calls(cluster, counters):
    with cluster.chaos.flap("client", "alpha", cut_for=0.2, open_for=0.2):
        assert max(took(lambda: value(counters["alpha"])) for _ in range(200)) > 0.05
    assert took(lambda: value(counters["alpha"])) < 0.15


def test_call_reconnects_after_a_lost_message(cluster, counters):
    before = value(counters["alpha"])
    with (
        cluster.chaos.drop("client", "alpha", 1.0, one_way=True),
        pytest.raises((sl.NoConnection, sl.CallTimeout)),
    ):
        increment(counters["alpha"], timeout=0.5)
    assert value(counters["alpha"]) == before


def test_paused_node_is_silent_and_resumes(cluster, counters):
    before = value(counters["beta"])
    (pid,) = [node.pid for node in cluster.nodes() if node.name == "beta"]
    with cluster.chaos.pause_node("beta") as pause:
        assert pause.detail["pid"] == pid
        assert psutil.Process(pid).status() == psutil.STATUS_STOPPED
        with pytest.raises(sl.CallTimeout):
            increment(counters["beta"], timeout=0.2)
        with pytest.raises(sl.InvalidSpec, match="already paused"):
            cluster.chaos.pause_node("beta")
        assert value(counters["gamma"]) >= 0
    assert value(counters["beta"]) == before + 1
    assert pause.revert() is False


def test_sandboxes_freeze_and_resume_with_their_node(cluster, counters):
    before, host = value(counters["beta"]), psutil.Process(counters["beta"].info().pid)
    with cluster.chaos.pause_node("beta", sandboxes=True):
        assert value(counters["gamma"]) >= 0
        assert host.status() == psutil.STATUS_STOPPED
    assert value(counters["beta"]) == before
    assert counters["beta"].info().pid == host.pid


def test_pause_expires_automatically(cluster, counters):
    with awaiting(cluster, "fault_reverted") as reverted:
        pause = cluster.chaos.pause_node("beta", seconds=0.2)
        assert value(counters["beta"]) >= 0
        assert reverted().detail["id"] == pause.id
    assert cluster.chaos.faults() == []


def test_paused_sandbox_does_not_affect_its_neighbour(cluster, counters, fresh):
    neighbour = cluster.create_sandbox(fresh, shop(), node="gamma")
    with cluster.chaos.pause_sandbox("on-gamma"):
        with pytest.raises(sl.CallTimeout):
            value(counters["gamma"], timeout=0.2)
        assert value(neighbour) == 0
    assert value(counters["gamma"]) >= 0
    neighbour.stop()


def test_rules_set_during_freeze_apply_on_resume(cluster, counters):
    value(counters["beta"])
    pause = cluster.chaos.pause_node("beta")
    cluster.chaos.cut("client", "beta")
    pause.revert()
    with pytest.raises(sl.CallTimeout):
        value(counters["beta"], timeout=0.2)


def test_fault_start_and_end_are_recorded_first(cluster, counters):
    since = cluster.events()[-1].seq
    cut = cluster.chaos.cut("alpha", "beta", one_way=True)
    assert cut.revert() is True
    assert cut.revert() is False
    cluster.chaos.heal()
    told = [(event.kind, event.cause, event.detail.get("fault")) for event in cluster.events(since)]
    told = [line for line in told if line[0] in {"fault_injected", "fault_reverted", "healed"}]
    assert told[:2] == [("fault_injected", cut.id, "cut"), ("fault_reverted", cut.id, "cut")]
    assert told[2][0] == "healed"
    assert cut.detail["links"] == [["alpha", "beta"]]


@pytest.mark.parametrize(
    ("make", "error", "word"),
    [
        (lambda chaos: chaos.cut("alpha", "delta"), sl.UnknownNode, "There are: alpha, beta, gamma, client"),
        (lambda chaos: chaos.pause_node("delta"), sl.UnknownNode, "alpha, beta, gamma"),
        (lambda chaos: chaos.pause_node("alpha", sandboxes="hall"), sl.InvalidSpec, "True or False"),
        (lambda chaos: chaos.pause_node("alpha", seconds=-1), sl.InvalidSpec, "seconds=-1"),
        (lambda chaos: chaos.pause_sandbox("nobody"), sl.NoSandbox, "nobody"),
        (lambda chaos: chaos.partition("alpha"), sl.InvalidSpec, "must be groups of names"),
        (lambda chaos: chaos.partition([["alpha", "beta", "gamma"]]), sl.InvalidSpec, "one side"),
        (lambda chaos: chaos.delay("alpha", "beta", -1), sl.InvalidSpec, "seconds=-1"),
        (lambda chaos: chaos.run([(0, "melt", [])]), sl.InvalidSpec, "no fault 'melt'"),
        (lambda chaos: chaos.run([(0, "cut", ["alpha"])]), sl.InvalidSpec, "missing a required argument"),
        (lambda chaos: chaos.run(["cut"]), sl.InvalidSpec, "not a valid step"),
    ],
)
def test_invalid_fault_target_is_rejected(cluster, make, error, word):
    with pytest.raises(error, match=word):
        make(cluster.chaos)
    assert cluster.chaos.faults() == []


def test_a_schedule_runs_in_time_and_heals_at_its_end(cluster, counters):
    done = cluster.chaos.run(
        [(0.2, "delay", {"a": "any", "b": "client", "seconds": 0.01}), (0.0, "cut", ["alpha", "any"])], seed=3
    )
    assert [fault for _, fault, _ in done] == ["cut", "delay"]
    assert done[1][0] >= 0.2
    assert done[0][2]["b"] in {"beta", "gamma"}
    assert cluster.chaos.faults() == []
    again = cluster.chaos.run([(0.0, "cut", ["alpha", "any"])], seed=3)
    assert again[0][2] == done[0][2]


def test_own_dask_client_works_over_faulty_address(cluster):
    assert cluster.address.startswith("tls://")
    assert cluster.status().address == cluster.address
    for address in (cluster.address, f"faulty+{cluster.address}"):
        with Client(address, security=cluster.security, set_as_default=False) as client:
            assert client.submit(lambda x: x + 1, 41).result() == 42


def test_client_on_plain_address_can_heal(cluster):
    with (
        sl.connect(cluster.address, security=cluster.security) as other,
        cluster.chaos.cut("client", "scheduler"),
    ):
        assert len(other.chaos.heal()) == 1


def test_everything_can_be_awaited(cluster, counters):
    async def work():
        address, security = cluster.address, cluster.security
        async with sl.connect(address, security=security, asynchronous=True) as other:
            async with other.chaos.cut("client", "alpha") as cut:
                assert [fault.id for fault in await other.chaos.faults()] == [cut.id]
                with pytest.raises(sl.CallTimeout):
                    await other.call("on-alpha/counter", "value", timeout=0.2)
            fault = await other.chaos.delay("alpha", "beta", 0.1)
            assert await fault.revert() is True
            assert await other.chaos.run([(0, "pause_node", ["beta", 0.1])]) != []
            assert await other.chaos.heal() == []
            assert await other.call("on-alpha/counter", "value", timeout=5.0) >= 0

    run(work())


@pytest.mark.full
def test_node_death_behind_cut_is_noticed_after_healing(cluster, counters):
    cluster.chaos.cut("scheduler", "gamma")
    with (
        awaiting(cluster, "node_lost", node="gamma") as lost,
        awaiting(cluster, "node_joined", node="gamma") as back,
    ):
        cluster.chaos.kill_node("gamma")
        assert {node.status for node in cluster.nodes()} == {"up"}
        cluster.chaos.heal()
        lost()
        back()
    assert value(counters["gamma"]) >= 0


@pytest.mark.full
def test_a_frozen_node_can_be_killed(cluster, counters):
    cluster.chaos.pause_node("gamma")
    with awaiting(cluster, "node_joined", node="gamma") as back:
        cluster.chaos.kill_node("gamma")
        back()
    assert cluster.chaos.faults() == []


def test_partitioned_node_is_replaced_fenced_and_rejoins():
    with dask.config.set({"superlearner.lease": 1.0}), sl.Cluster(nodes=3) as parted:
        sandbox = parted.create_sandbox("shop", shop(), node="alpha")
        assert increment(sandbox) == 1
        sandbox.checkpoint()
        with awaiting(parted, "node_joined", node="alpha") as joined:
            with parted.chaos.partition([["alpha"], ["beta", "gamma"]]):
                assert sandbox.call("counter", "value", timeout=20, idempotent=True) == 1
                assert sandbox.info().node in {"beta", "gamma"}
            joined()
        kinds = [
            event.kind
            for event in parted.events()
            if event.node == "alpha" and event.kind.startswith("node_")
        ]
        assert kinds[-4:] == ["node_suspected", "node_lost", "node_fenced", "node_joined"]
        [fenced], [restarted] = parted.events(kind="node_fenced"), parted.events(kind="sandbox_restarted")
        assert parted.events(kind="fault_injected")[0].at < fenced.detail["suspended_at"] < restarted.at
        assert increment(sandbox) == 2


@pytest.mark.full
def test_node_that_lost_its_scheduler_is_restarted(cluster, counters):
    (before,) = [node.pid for node in cluster.nodes() if node.name == "gamma"]
    with awaiting(cluster, "node_joined", timeout=60.0, node="gamma") as joined:
        with (
            awaiting(cluster, "node_lost", node="gamma") as lost,
            cluster.chaos.drop("scheduler", "gamma", 1.0),
        ):
            lost()
        joined()
    (after,) = [node.pid for node in cluster.nodes() if node.name == "gamma"]
    assert after != before
    assert value(counters["gamma"]) >= 0


@pytest.mark.full
def test_a_cluster_can_be_closed_while_everything_is_broken():
    with sl.Cluster(nodes=["one", "two"]) as broken:
        pids = [node.pid for node in broken.nodes()]
        broken.chaos.cut("*", "*")
        broken.chaos.pause_node("one")
    assert not any(psutil.pid_exists(pid) for pid in pids)


def test_reserved_link_names_are_invalid_node_names(cluster):
    with pytest.raises(sl.InvalidSpec, match="another part of the cluster"):
        sl.Cluster(nodes=["client"])
    with pytest.raises(sl.InvalidSpec, match="another part of the cluster"):
        cluster.add_node("scheduler")
