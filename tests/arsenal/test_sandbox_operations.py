"""Operations on sandboxes in case of errors."""

import asyncio
import time

import pytest

import superlearner as sl
from superlearner.arsenal.errors import InvalidParameters, NotConfirmed
from superlearner.errors import CheckpointFailed, ReloadFailed
from superlearner.otp import GenServer, child
from tests.support.arsenal.arsenal_kit import fetch

COUNTER = "superlearner.cli.demo_app:Counter"


def test_missing_checkpoint_changes_nothing(cluster, world):
    sandbox = world.sandbox()
    sandbox.call("Counter", "increment")
    before = sandbox.info()
    with pytest.raises(CheckpointFailed, match="no checkpoint 99 of epoch 7"):
        cluster.ops.restore_sandbox(sandbox.id, epoch=7, seq=99, confirm=True)
    assert (sandbox.info().pid, sandbox.get_state("Counter")) == (before.pid, 1)


def test_resetting_a_running_sandbox_is_a_conflict(server, world):
    url = f"{server.url}/api/v1/distributed/sandboxes/{world.sandbox().id}/resets?confirm=true"
    answer = fetch(url, token=server.tokens["operate"], method="POST")
    assert (answer.status, answer.json["error"]["code"]) == (409, "invalid_spec")


def test_fsync_without_durable_replies_is_an_invalid_parameter(cluster, world):
    with pytest.raises(InvalidParameters, match='fsync requires durability "reply"'):
        cluster.ops.create_sandbox(id=world.fresh(), application=COUNTER, checkpoint={"fsync": True})


class Till(GenServer):
    def init(self):
        return (number for number in range(3))


def test_a_checkpoint_names_the_state_that_it_misses(cluster, world):
    sandbox = cluster.create_sandbox(world.fresh(), child(Till, name="till"))
    stored = cluster.ops.checkpoint_sandbox(sandbox.id)
    assert "the state of 'Till' cannot be saved" in stored.incomplete
    assert stored.trouble is None


def test_a_restored_state_can_be_undone(cluster, world):
    sandbox = world.sandbox(checkpoint=sl.Checkpoint(every=None))
    sandbox.call("Counter", "increment")
    first = sandbox.checkpoint()
    sandbox.call("Counter", "increment")
    sandbox.restore(first["epoch"], first["seq"])
    assert sandbox.get_state("Counter") == 1
    undo = sandbox.checkpoints().found[1]  # the previous state, which the restore has saved
    sandbox.restore(undo.epoch, undo.seq)
    assert sandbox.get_state("Counter") == 2


def test_rollback_needs_an_earlier_version(cluster, world):
    sandbox = world.sandbox()
    with pytest.raises(
        sl.InvalidSpec, match=r"no earlier version of its .* nothing was changed\. .* scheduler restarts"
    ):
        cluster.ops.roll_back_sandbox(sandbox.id)
    with pytest.raises(sl.InvalidSpec, match=r"no version 5 .* Available versions: 1"):
        cluster.ops.roll_back_sandbox(sandbox.id, version=5)


def test_rollback_restores_states_dropped_by_bad_version(cluster, world):
    sandbox, shop = world.sandbox(), "superlearner.cli.demo_app:shop"
    sandbox.call("Counter", "increment")
    with pytest.raises(ReloadFailed, match=r"accept_edits=\['Counter'\]"):
        cluster.ops.reload_sandbox(sandbox.id, application=shop)
    cluster.ops.reload_sandbox(sandbox.id, application=shop, accept_edits=["Counter"])
    assert sandbox.call("counter", "increment") == 1
    cluster.ops.roll_back_sandbox(sandbox.id)
    assert sandbox.call("Counter", "increment") == 2


@pytest.mark.slow
def test_a_rollback_accepts_edits(cluster):
    class Wallet:
        pass

    cluster.actor(Wallet, name="wallet")
    cluster.sandbox("wallet").reload(type("Wallet", (), {"__setstate__": lambda *_: None}))
    with pytest.raises(ReloadFailed, match="Wallet no longer has a __setstate__"):
        cluster.ops.roll_back_sandbox("wallet")
    assert cluster.ops.roll_back_sandbox("wallet", accept_edits=["Wallet"]).current == 1
    cluster.destroy_sandbox("wallet")


def test_another_sandbox_of_the_same_id_has_versions_of_its_own(cluster, world):
    sandbox = world.sandbox()
    cluster.ops.reload_sandbox(sandbox.id, application=COUNTER, arguments=[1])
    assert len(sandbox.versions()) == 2
    cluster.destroy_sandbox(sandbox.id)
    cluster.create_sandbox(sandbox.id, COUNTER)
    assert [version.number for version in sandbox.versions()] == [1]


def test_python_interface_validates_and_needs_confirmation(cluster, world):
    sandbox = world.sandbox()
    with pytest.raises(NotConfirmed, match="nothing was done"):
        cluster.ops.destroy_sandbox(sandbox.id)
    with pytest.raises(InvalidParameters, match="limit: "):
        cluster.ops.list_sandboxes(limit=0)
    with pytest.raises(InvalidParameters, match="got an unexpected keyword argument 'nod'"):
        cluster.ops.list_sandboxes(nod="alpha")
    with pytest.raises(AttributeError, match="Did you mean 'list_sandboxes'"):
        cluster.ops.list_sandboxs  # noqa: B018 - it is looked up
    assert "list_sandboxes" in dir(cluster.ops)
    assert "Parameters" in cluster.ops.list_sandboxes.__doc__


async def look(address, security):
    async with await sl.connect(address, security=security, asynchronous=True) as cluster:
        return (await cluster.ops.cluster_status()).cluster.total_nodes


def test_the_methods_of_an_asynchronous_cluster_are_awaited(cluster):
    assert asyncio.run(look(cluster.address, cluster.security)) == 3


@pytest.mark.slow
@pytest.mark.full
def test_unresponsive_node_is_reported_beside_other_results(cluster, world, server):
    there = world.sandbox(node="gamma")
    cluster.chaos.pause_node("gamma")
    try:
        began = time.monotonic()
        answer = fetch(f"{server.url}/api/v1/distributed/sandboxes?limit=1000", token=server.tokens["read"])
        assert time.monotonic() - began < 5
        assert answer.status == 200
        told = answer.json
        assert told["nodes_failed"] == ["gamma"]
        assert (told["failures"][0]["node"], told["failures"][0]["code"]) == ("gamma", "node_not_available")
        assert set(told["nodes_successful"]) == {"alpha", "beta"}
        (row,) = [row for row in told["sandboxes"] if row["id"] == there.id]
        assert row["confirmed"] is None or row["node"] != "gamma"  # by then it may have been replaced
    finally:
        cluster.chaos.heal()
