"""Stored and failed calls whose sender or holder is restarted, restored, reloaded or killed."""

import asyncio
import time
from dataclasses import dataclass

import pytest

import superlearner as sl
from superlearner.core.durability import stored_calls
from superlearner.sandbox.actors.stored_calls import failed_calls
from superlearner.testing import VirtualCluster


class Clerk:
    def __init__(self):
        self.notes = []

    def send(self, other, *notes, method="note", delay=0):
        self.handles = [sl.call_later(delay, getattr(other, method), note) for note in notes]

    def note(self, note):
        self.notes.append(note)

    def reject(self, note):
        raise ValueError("rejected")

    async def note_slowly(self, seconds):
        await asyncio.sleep(seconds)
        self.notes.append(seconds)


class SlowToLoad(Clerk):
    def __setstate__(self, state):
        vars(self).update(state)
        time.sleep(1)


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


def clerk(cluster, name, **options):
    node = "alpha" if name == "ann" else "beta"
    return cluster.actor(
        Clerk, name=name, durable=True, node=node, checkpoint=sl.Checkpoint(keep=20), **options
    )


@pytest.mark.parametrize(("how", "is_blamed"), [("restart", False), ("restore", False), ("crash", True)])
def test_a_call_is_blamed_only_for_a_crash_of_its_receiver(simulated, monkeypatch, how, is_blamed):
    monkeypatch.setattr(stored_calls, "MAX_DEATHS", 1)
    ann = clerk(simulated, "ann")
    bob = clerk(simulated, "bob", shutdown=0.1)
    sandbox = simulated.sandbox("bob")
    saved = sandbox.checkpoint()
    ann.send(bob, 13, method="note_slowly").result()
    simulated.sleep(0.1)
    if how == "restart":
        sandbox.restart()
    elif how == "restore":
        sandbox.restore(saved["epoch"], saved["seq"])
    else:
        simulated.chaos.kill_sandbox("bob")
    simulated.wait_for_deliveries(timeout=30)
    assert len(simulated.failed_calls()) == is_blamed
    assert bob.notes == ([] if is_blamed else [13])


def test_the_wait_includes_a_sender_that_is_restarting(simulated):
    ann = simulated.actor(SlowToLoad, name="ann", durable=True)
    bob = clerk(simulated, "bob")
    with simulated.chaos.lose_messages("ann", "bob"):
        ann.send(bob, 1).result()
        simulated.chaos.kill_sandbox("ann")
    simulated.sleep(0.3)
    simulated.wait_for_deliveries(timeout=10)
    assert bob.notes == [1]


def test_the_wait_does_not_include_a_delayed_call_that_a_task_has_cancelled(simulated):
    class Hesitant(Clerk):
        async def cancel_soon(self):
            asyncio.get_running_loop().call_later(0.1, self.handles[0].cancel)

    ann = simulated.actor(Hesitant, name="ann", durable=True, checkpoint=sl.Checkpoint(every=3600))
    bob = clerk(simulated, "bob")
    ann.send(bob, 1, delay=0.5)
    ann.cancel_soon().result()
    simulated.sleep(0.6)
    simulated.wait_for_deliveries(timeout=0.2)
    assert bob.notes == []


def test_a_sender_can_be_restored_to_its_oldest_checkpoint(simulated):
    ann = simulated.actor(Clerk, name="ann", durable=True, checkpoint=sl.Checkpoint(every=3600, keep=2))
    bob = clerk(simulated, "bob")
    sandbox = simulated.sandbox("ann")
    oldest = sandbox.checkpoint()
    ann.send(bob, 1).result()
    simulated.sleep(0.1)
    sandbox.restore(oldest["epoch"], oldest["seq"])
    with pytest.raises(AttributeError):
        _ = ann.handles


def test_a_skip_is_not_forgotten_when_the_next_call_hangs_too(simulated):
    bob = simulated.actor(SlowToLoad, name="bob", durable=True)
    for name in ("ann", "cy"):
        clerk(simulated, name).send(bob, 86_400, method="note_slowly").result()
        simulated.sleep(0.1)
    with simulated.chaos.lose_messages("ann", "bob"):
        for _ in range(2):
            simulated.sandbox("bob").restart(skip_call=True)
            simulated.sleep(0.5)
    simulated.wait_for_deliveries(timeout=20)
    assert sorted(call.sender for call in simulated.failed_calls()) == ["ann", "cy"]


# -- Limits and listings


def failed_notes(cluster):
    cluster.wait_for_deliveries(timeout=10)
    return [call.args[0] for call in cluster.failed_calls()]


def test_only_pending_calls_count_towards_the_limit_of_bytes(simulated, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_BYTES", 2500)
    ann = clerk(simulated, "ann")
    bob = clerk(simulated, "bob")
    for _ in range(4):
        ann.send(bob, bytes(1000)).result()
        simulated.sleep(0.05)
    with simulated.chaos.lose_messages("ann", "bob"):
        ann.send(bob, *[bytes(1000)] * 3).result()
        simulated.chaos.kill_sandbox("ann")
        with pytest.raises(sl.errors.Overloaded, match="3 stored calls pending"):
            ann.send(bob, "refused").result()


def test_the_limit_of_failed_calls_holds_after_a_crash_and_a_discard(simulated, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_BYTES", 2500)
    ann = clerk(simulated, "ann")
    bob = clerk(simulated, "bob")

    def fail(letter):
        ann.send(bob, letter * 1000, method="reject")
        return [note[0] for note in failed_notes(simulated)]

    fail("a")
    fail("b")
    simulated.chaos.kill_sandbox("bob")
    assert fail("c") == ["b", "c"]
    simulated.failed_calls()[1].discard()
    assert fail("d") == ["b", "d"]


def test_a_listing_in_pages_has_each_call_once_after_discards(simulated, monkeypatch):
    monkeypatch.setattr(failed_calls, "PAGE_BYTES", 1)
    ann = clerk(simulated, "ann")
    bob = clerk(simulated, "bob")
    ann.send(bob, 1, 2, 3, method="reject")
    assert failed_notes(simulated) == [1, 2, 3]
    simulated.failed_calls()[0].discard()
    ann.send(bob, 4, 5, method="reject")
    assert failed_notes(simulated) == [2, 3, 4, 5]


# -- Reloads


def shop_class(release):
    @dataclass
    class Order:
        item: str

        def __getstate__(self):
            assert release == 1 or self.item != "unfit"
            return vars(self)

        def describe(self):
            return f"{self.item} {release}"

    class Shop:
        is_open = False
        served = ()

        def order(self, other, item):
            sl.call_later(0, other.serve, Order(item))

        def open(self):
            self.is_open = True

        def serve(self, order):
            assert self.is_open
            self.served += (order.describe(),)

    return Shop


def test_a_reload_converts_a_failed_call_although_another_does_not_fit(simulated):
    old = shop_class(1)
    ann, bob = (simulated.actor(old, name=name, durable=True) for name in ("ann", "bob"))
    for item in ("tea", "unfit"):
        ann.order(bob, item)
    simulated.wait_for_deliveries(timeout=10)
    tea, _ = simulated.failed_calls()
    simulated.sandbox("bob").reload(shop_class(2))
    bob.open().result()
    tea.retry()
    simulated.wait_for_deliveries(timeout=10)
    assert bob.served == ("tea 2",)
