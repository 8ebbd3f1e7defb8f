"""A request id that a caller has chosen is remembered long after its reply, also across crashes and migrations."""

import dask
import pytest

import superlearner as sl
from superlearner import setting
from superlearner.core.durability.used_ids import TAIL
from superlearner.errors import Overloaded, ReplyEvicted, RequestIdTaken
from superlearner.otp import GenServer, Reply
from superlearner.testing import VirtualCluster

LIMIT = "superlearner.request-ids.digest-limit"
FEW_REPLIES = {"request-ids.limit": 10}


class Customer:
    def __init__(self, key):
        self.balance = 0

    def credit(self, amount):
        self.balance += amount


class Till(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, total):
        return Reply(total + request, total + request)


def credit(cluster, key, id, amount=20):
    cluster.ops.call_entity("customers", key=key, method="credit", args=[amount], request_id=id, create=True)


@pytest.mark.parametrize("others", [TAIL + 20, pytest.param(1001, marks=pytest.mark.full)])
def test_a_repeat_after_many_other_requests_does_not_credit_twice(others):
    with setting.overridden(FEW_REPLIES if others < 1000 else {}), VirtualCluster(nodes=2) as cluster:
        customers = cluster.actors(Customer, name="customers", shards=1)
        credit(cluster, "ann", "ticket-4711-ann")
        for number in range(others):
            credit(cluster, "bob", f"order-{number}")
        for fault in (len, cluster.chaos.kill_sandbox, cluster.migrate_sandbox):
            fault("customers-0-of-1")
            with pytest.raises(ReplyEvicted):
                credit(cluster, "ann", "ticket-4711-ann")
        with pytest.raises(RequestIdTaken):
            credit(cluster, "ann", "ticket-4711-ann", amount=30)
        assert (customers["ann"].balance, customers["bob"].balance) == (20, 20 * others)


def test_the_defaults_are_a_day_and_a_million():
    assert (setting.get("request-ids.digest-age"), setting.get("request-ids.digest-limit")) == (86_400, 10**6)


def test_a_full_sandbox_names_the_setting_that_makes_room():
    with dask.config.set({LIMIT: 2}), VirtualCluster(nodes=1) as cluster:
        shop = cluster.create_sandbox("shop", Till, durable=True)
        assert [shop.call("Till", 1, request_id=id) for id in "ab"] == [1, 2]
        with pytest.raises(Overloaded, match=LIMIT) as refused:
            shop.call("Till", 1, request_id="c")
        assert refused.value.definite
        assert (shop.call("Till", 1, request_id="a"), shop.call("Till", 0)) == (1, 2)
        with dask.config.set({LIMIT: 3}):
            shop.restart()
            assert shop.call("Till", 1, request_id="c") == 3


def test_the_calls_of_proxies_take_no_room():
    with setting.overridden({"request-ids.digest-limit": 1}), VirtualCluster(nodes=1) as cluster:
        ann = cluster.actor(Customer, "ann", name="ann")
        for _ in range(3):
            ann.credit(1).result()
        cluster.ops.call_actor("ann", method="credit", args=[1], request_id="a")
        assert ann.balance == 4


@pytest.mark.slow
def test_ids_outlast_the_whole_cluster(tmp_path):
    ids = [f"order-{number}" for number in range(2 * TAIL + 20)]
    with dask.config.set({"superlearner.request-ids.limit": 10}):
        with sl.Cluster(nodes=1, state_dir=tmp_path) as cluster:
            shop = cluster.create_sandbox("shop", Till, durable=True)
            for id in ids:
                shop.call("Till", 1, request_id=id)
        with sl.Cluster(nodes=1, state_dir=tmp_path) as cluster:
            for id in (ids[0], ids[-15]):  # in a segment, and in the tail
                with pytest.raises(ReplyEvicted):
                    cluster.call("shop/Till", 1, request_id=id)
            assert cluster.call("shop/Till", 0) == len(ids)
