"""Examples of the operations on stored calls."""

import os

import superlearner as sl
from tests.support.arsenal.arsenal_kit import Example, World


class Gateway:
    """Each invoice fails once."""

    def __init__(self):
        self.charged = []

    def bill(self, other, invoices):
        for invoice in invoices:
            sl.call_later(0, other.charge, invoice)

    def charge(self, invoice):
        tried = f"TRIED_{invoice}"
        if tried not in os.environ:  # the undo of a call that raises leaves its process's environment alone
            os.environ[tried] = "1"
            raise ConnectionError("the processor is unreachable")
        self.charged.append(invoice)


def failed_calls(world: World, *invoices):
    """Return the failed calls of a new actor."""
    shop, gateway = (world.cluster.actor(Gateway, name=world.fresh(), durable=True) for _ in range(2))
    shop.bill(gateway, invoices).result()
    while len(calls := world.cluster.failed_calls(gateway)) < len(invoices):
        world.cluster.sleep(0.02)
    return calls


def a_holder(world: World):
    return {"actor": failed_calls(world, "tea", "cake")[0].holder, "limit": 1}


def lists_them_in_pages(world: World, result, given) -> None:
    assert [call["method"] for call in result["calls"]] == ["charge"]
    rest = world.cluster.ops.list_failed_calls(**given, cursor=result["next"])
    assert [call.call for call in rest.calls] == ["charge('cake')"]
    assert rest.next is None


def a_call(world: World):
    (call,) = failed_calls(world, "tea")
    return {"id": call.holder, "call": call.id}


def is_gone(world: World, result, given) -> None:
    assert result == {"was_kept": True}
    assert not world.cluster.ops.retry_failed_call(**given).was_kept
    assert world.cluster.failed_calls(given["id"]) == []


def is_charged(world: World, result, given) -> None:
    is_gone(world, result, given)
    while world.cluster.actor(given["id"]).charged != ["tea"]:
        world.cluster.sleep(0.02)


def two_calls(world: World):
    return {"actor": failed_calls(world, "tea", "cake")[0].holder}


def are_charged(world: World, result, given) -> None:
    assert (result["retried"], result["skipped"]) == (2, [])
    while world.cluster.actor(given["actor"]).charged != ["tea", "cake"]:
        world.cluster.sleep(0.02)


EXAMPLES = {
    "retry_failed_calls": Example(two_calls, are_charged),
    "list_failed_calls": Example(a_holder, lists_them_in_pages),
    "retry_failed_call": Example(a_call, is_charged),
    "discard_failed_call": Example(a_call, is_gone),
}
