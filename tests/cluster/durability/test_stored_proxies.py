"""Proxies of actors in a `DurableDict` are values: each is stored once, with its item."""

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster


class Customer:
    def __init__(self):
        self.confirmed = []

    def confirm(self, order):
        self.confirmed.append(order)


class CallableCustomer(Customer):
    def __call__(self):
        pass


class Shop:
    def __init__(self):
        self.orders = sl.DurableDict()

    def order(self, ids, customer):
        for id in ids:
            self.orders[id] = {"item": "tea", "reply_to": customer}

    def confirm(self, id):
        sl.call_later(0, self.orders[id]["reply_to"].confirm, id)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.mark.parametrize("kind", [Customer, CallableCustomer])
def test_checkpoints_do_not_grow_with_the_number_of_proxies(cluster, kind):
    ann = cluster.actor(kind, name="ann", durable=True)
    shop = cluster.actor(Shop, name="shop", durable=True)
    for call in [shop.order(range(first, first + 30), ann) for first in range(0, 900, 30)]:
        call.result()
    shop.order([900], ann).result()
    assert cluster.sandbox("shop").checkpoint()["size"] < 10_000

    cluster.chaos.kill_sandbox("shop")
    shop.confirm(7).result()
    cluster.wait_for_deliveries()
    assert ann.confirmed == [7]
    assert cluster.sandbox("shop").checkpoint()["size"] < 10_000


def test_a_proxy_that_is_a_key_accepts_new_arguments_after_a_reload_and_a_crash(cluster):
    class Newsletter:
        def __init__(self, customer):
            self.issues = sl.DurableDict({customer: 0})

        def send(self, **arguments):
            for customer in self.issues:
                sl.call_later(0, customer.confirm, **arguments)

        def issues_of(self, customer):
            return self.issues[customer]

    class NewCustomer(Customer):
        def confirm(self, order, note=""):
            self.confirmed.append((order, note))

    ann = cluster.actor(Customer, name="ann", durable=True)
    newsletter = cluster.actor(Newsletter, ann, name="newsletter", durable=True)
    cluster.sandbox("ann").reload(NewCustomer)
    cluster.sandbox("newsletter").reload(Newsletter)
    cluster.chaos.kill_sandbox("newsletter")

    newsletter.send(order=1, note="thanks").result()
    cluster.wait_for_deliveries()
    assert ann.confirmed == [(1, "thanks")]
    assert newsletter.issues_of(ann).result() == 0
