"""One bad start erases nothing: on a simulated cluster, whose only store is its replicas."""

import re

import pytest

import superlearner as sl
from superlearner.errors import CheckpointFailed, SandboxFailed
from superlearner.otp import GenServer, Ignore, child, supervisor


class Rows(GenServer):
    def init(self):
        return sl.DurableDict()


class Unconvertible(Rows):
    def code_change(self, old_version, rows):
        raise ValueError("not yet")


ROWS = dict.fromkeys(range(500), "row" * 20)


def follow_alert(cluster):
    (alert,) = (alert for alert in cluster.alerts() if alert.rule == "lost_state")
    eval(re.search(r"cluster\.sandbox\(.*?\)\.restore\(.*?\)", alert.summary)[0], {"cluster": cluster})


def overwrite_checkpoints(sandbox):
    for _ in range(5):
        sandbox.checkpoint()


@pytest.fixture(params=[False, True], ids=["static", "dynamic"])
def shop(request, cluster):
    rows = child(Unconvertible, id="rows", name="rows")
    dynamic = request.param
    shop = cluster.create_sandbox("shop", supervisor([], kind="dynamic", name="pool") if dynamic else rows)
    if dynamic:
        shop.start_child("pool", rows)
    shop.replace_state("rows", sl.DurableDict(ROWS))
    return shop


def test_failed_conversion_fails_the_sandbox_until_its_cause_is_gone(shop, monkeypatch):
    with monkeypatch.context() as upgraded:
        upgraded.setattr(GenServer, "version", 2)
        with pytest.raises(SandboxFailed, match="not yet"):
            shop.restart()
    shop.restart()
    assert shop.get_state("rows") == ROWS


@pytest.mark.slow_after(1)
def test_failed_restore_is_repeated_after_migration_and_failover(cluster, monkeypatch, shop):
    def restore(self, saved, state):
        if saved:
            raise ValueError("not yet")
        return saved

    with monkeypatch.context() as upgraded:
        upgraded.setattr(GenServer, "restore", restore)
        shop.restart()
        overwrite_checkpoints(shop)
        shop.migrate()
        cluster.chaos.kill_node(shop.info().node)
        overwrite_checkpoints(shop)
        with pytest.raises(CheckpointFailed, match=r"not yet.*keeps its current state"):
            follow_alert(cluster)
    follow_alert(cluster)
    assert shop.get_state("rows") == ROWS
    assert not any(one.set_aside for one in shop.checkpoints().found)


def test_state_of_a_child_that_is_not_started_is_set_aside(cluster, monkeypatch):
    shop = cluster.create_sandbox(
        "shop", child(GenServer, 0, name="n"), checkpoint=sl.Checkpoint(durability="reply")
    )
    shop.replace_state("n", 42)
    with monkeypatch.context() as upgraded:
        upgraded.setattr(GenServer, "init", lambda *_: Ignore())
        shop.restart()
        overwrite_checkpoints(shop)
    follow_alert(cluster)
    assert shop.get_state("n") == 42


def test_restoring_a_failed_sandbox_sets_its_newest_checkpoint_aside(cluster, monkeypatch):
    def only_old(self, state, *_):
        assert state == "old"
        return state

    durable = sl.Checkpoint(durability="reply", keep=5)
    shop = cluster.create_sandbox("shop", child(GenServer, "old", name="n"), checkpoint=durable)
    shop.replace_state("n", "old")
    shop.checkpoint()
    older = shop.checkpoints().found[0]
    shop.replace_state("n", "new")
    shop.checkpoint()
    with monkeypatch.context() as broken:
        broken.setattr(GenServer, "restore", only_old)
        cluster.chaos.kill_sandbox("shop")
        cluster.sleep(20)
        assert shop.info().status == "failed"
        shop.restore(older.epoch, older.seq)
        overwrite_checkpoints(shop)
        assert shop.get_state("n") == "old"
    (newest,) = (one for one in shop.checkpoints().found if one.set_aside)
    shop.restore(newest.epoch, newest.seq)
    assert shop.get_state("n") == "new"
