"""`DurableDict` in real sandboxes; test_guarantees.py takes one through the table of faults."""

import dataclasses
from contextlib import suppress
from pathlib import Path

import numpy as np
import pytest

import superlearner as sl
from superlearner.errors import NotDurable, NotSerializable, ReloadFailed
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.testing import explore
from superlearner.testing.nemesis.table import DurableTable, Table
from tests.support.cluster.power_cut import wait_until


def shop_class(version=1):
    @dataclasses.dataclass
    class Order:
        items: list

        def describe(self):
            return version, len(self.items)

    class Shop:
        def __init__(self, orders=0):
            self.orders = sl.DurableDict((n, Order([f"{n:2000}"])) for n in range(orders))
            self.current = None

        def add(self, key, item):
            self.orders.setdefault(key, Order([])).items.append(item)

        def select(self, key):
            self.current = self.orders[key].items

        def add_to_current(self, item):
            self.current.append(item)

        def spoil(self, key):
            self.add(key, (n for n in ()))

        def remove(self, keys):
            for key in keys:
                del self.orders[key]

        def describe(self, *keys):
            return len(self.orders), *(self.orders[key].describe() for key in keys)

    return Shop


def test_survives_crash_migration_reload_rollback_and_restore(cluster, fresh):
    shop, sandbox = cluster.actor(shop_class(), 400, name=fresh, durable=True), cluster.sandbox(fresh)
    shop.select(1).result()
    operations = [
        lambda: cluster.chaos.kill_sandbox(fresh),
        sandbox.migrate,
        lambda: sandbox.reload(shop_class(2)),
        lambda: cluster.chaos.kill_sandbox(fresh),
        sandbox.roll_back,
        sandbox.restart,
    ]
    for count, (operation, version) in enumerate(zip(operations, [1, 1, 2, 2, 1, 1], strict=True), 2):
        shop.add(0, "x" * 5000).result()
        shop.add_to_current("tea").result()
        operation()
        assert shop.describe(0, 1, 399).result() == (400, (version, count), (version, count), (version, 1))
    before = sandbox.checkpoint()
    assert before["size"] < 30_000
    shop.remove(range(2, 400)).result()
    sandbox.restore(before["epoch"], before["seq"])
    assert shop.describe(399).result() == (400, (1, 1))


@pytest.mark.slow
def test_a_reload_that_fails_half_way_through_an_upgrade_changes_nothing(cluster, fresh):
    class Prices:
        def __init__(self):
            self.prices = [sl.DurableDict(tea=1), {"tea": 1}, np.ones(1, int), [[1]]]

    class InCents:
        def __setstate__(self, saved):
            durable, plain, array, (nested,) = saved["prices"]
            durable["tea"] = plain["tea"] = array[0] = nested[0] = 100
            raise ValueError("there is no price for cake")

    actor = cluster.actor(Prices, name=fresh, durable=True)
    with pytest.raises(ReloadFailed, match="cake"):
        cluster.sandbox(fresh).reload(InCents)
    assert actor.prices == [{"tea": 1}, {"tea": 1}, 1, [[1]]]


@pytest.mark.slow
def test_an_unpicklable_value_is_reported_by_its_key_and_loses_nothing(cluster, fresh):
    shop = cluster.actor(shop_class(), 1000, name=fresh, durable=True)
    with pytest.raises(NotSerializable, match=r"generator.*orders\[900\]\.items\[1\]"):
        shop.spoil(900).result()
    shop.add(5, "x" * 50_000).result()
    shop.remove([900]).result()
    cluster.chaos.kill_sandbox(fresh)
    assert shop.describe(5).result() == (999, (1, 2))


class TableServer(GenServer):
    def init(self):
        return sl.DurableDict()

    def handle_call(self, request, sender, state):
        state.update({"rows": (n for n in ())} if request == "rows" else request)
        return Reply(state if not request else None, state)


@pytest.mark.slow
def test_unsaved_state_keeps_its_last_segments(cluster, fresh):
    tables = supervisor([child(TableServer, id=name, name=name) for name in "ab"])
    sandbox = cluster.create_sandbox(fresh, tables, checkpoint=sl.Checkpoint(every=None))
    sandbox.call("a", {"large": "x" * 50_000})
    sandbox.checkpoint()
    sandbox.call("a", "rows")
    for number in range(3):
        sandbox.call("a", {"large": str(number) * 50_000})
        sandbox.call("b", {"small": number})
        assert "['rows']" in sandbox.checkpoint()["incomplete"]
    cluster.chaos.kill_sandbox(fresh)
    found = [sandbox.call(name, {}, idempotent=True) for name in "ab"]
    assert found == [{"large": "x" * 50_000}, {"small": 2}]
    assert type(found[0]) is sl.DurableDict


def delete_state_files(node):
    (folder,) = {
        path
        for fd in Path(f"/proc/{node.pid}/fd").iterdir()
        if (path := fd.resolve()).name.startswith("states-")
    }
    for path in folder.iterdir():
        path.unlink(missing_ok=True)


@pytest.mark.slow
def test_a_reply_is_durable_after_every_node_has_lost_its_files(cluster, fresh):
    shop = cluster.actor(shop_class(), 5000, name=fresh, durable=True)
    shop.add(0, "tea").result()
    for node in cluster.nodes():
        delete_state_files(node)
    with suppress(NotDurable):
        shop.add(0, "tea").result()
    shop.add(0, "tea").result()
    cluster.chaos.kill_sandbox(fresh)
    assert shop.describe(0, 4999).result() == (5000, (1, 4), (1, 1))


@pytest.mark.slow
def test_a_node_that_loses_its_files_gets_the_segments_again(cluster, fresh):
    shop = cluster.actor(shop_class(), 5000, name=fresh, durable=True)
    shop.add(0, "tea").result()
    delete_state_files(next(one for one in cluster.nodes() if one.name == cluster.whereis(fresh).node))
    with pytest.raises(NotDurable, match="is missing or truncated"):
        shop.add(1, "x" * 10_000).result()
    shop.add(2, "tea").result()
    cluster.chaos.kill_sandbox(fresh)
    assert shop.describe(0, 1, 2, 4999).result() == (5000, (1, 2), (1, 2), (1, 2), (1, 1))


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.full_after(1)
def test_no_crash_while_a_base_is_written_loses_a_change(nodes):
    """With one node, only the control plane has a replica."""

    def scenario(cluster):
        actor, plain = cluster.actor(DurableTable, name="table", durable=True), Table({})
        while not actor.step().result()[2]:
            plain.change()
        with cluster.chaos.explored():
            actor.step().result()
        cluster.chaos.kill_sandbox("table")
        for _ in range(3):
            plain.change()
        assert actor.step().result()[:2] == (plain.changes, plain.digest())

    report = explore(
        scenario, nodes=nodes, faults=["kill_sandbox", "kill_node"], runs=4 + 13 * nodes, progress=False
    )
    report.assert_ok()
    assert report.coverage.tried == report.coverage.possible > 5, str(report)


@pytest.mark.slow
def test_promotion_from_local_manager_to_cluster(cluster, fresh):
    with sl.DualSandboxManager(cluster) as manager:
        shop = manager.actor(shop_class(), 200, name=fresh, durable=True, node="local")
        shop.add(0, "tea").result()
        manager.promote(fresh)
        cluster.chaos.kill_sandbox(fresh)
        assert cluster.actor(fresh).describe(0, 199).result() == (200, (1, 2), (1, 1))


def segment_bytes(state_dir):
    total = 0
    for path in state_dir.rglob("*.segment"):
        with suppress(FileNotFoundError):  # deleted since it was listed
            total += path.stat().st_size
    return total


@pytest.mark.slow
def test_the_state_directory_follows_the_live_data_across_runs(tmp_path):
    with sl.LocalSandboxManager(state_dir=tmp_path) as manager:
        shop = manager.actor(shop_class(), 1000, name="shop", durable=True)
        shop.add(0, "tea").result()
        assert 2_000_000 < segment_bytes(tmp_path) < 2_300_000
    with sl.LocalSandboxManager(state_dir=tmp_path) as manager:
        shop = manager.actor("shop")
        assert shop.describe(0).result() == (1000, (1, 2))
        shop.remove(range(100, 1000)).result()
        for _ in range(4):
            shop.add(0, "tea").result()
        wait_until(lambda: segment_bytes(tmp_path) < 230_000)
    with sl.LocalSandboxManager(state_dir=tmp_path) as manager:
        assert manager.actor("shop").describe(0, 99).result() == (100, (1, 6), (1, 1))
