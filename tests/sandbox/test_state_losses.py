"""State survives a process crash and a restore, or the loss is reported. These run the real host in virtual time."""

from __future__ import annotations

import asyncio
import threading
from contextlib import suppress

import pytest

import superlearner as sl
from superlearner.errors import InvalidSpec, MoveFailed, ProcessDied
from superlearner.otp import Exit, GenServer, Reply, Runtime, Stop, child, monitor, supervisor
from superlearner.testing import VirtualCluster

REPLY = sl.Checkpoint(durability="reply")


class Hall(GenServer):
    def init(self):
        return []

    def handle_call(self, request, sender, state):
        if request == "finish":
            return Stop("normal", reply="bye")
        if request == "count":
            return Reply(len(state), state)
        state.append(request() if callable(request) else request)
        if request == "crash":
            raise ValueError("half done")
        return Reply(len(state), state)

    async def handle_cast(self, seconds, state):
        await asyncio.sleep(seconds)
        return [*state, "late"]

    async def terminate(self, reason, state):
        await asyncio.sleep(2)  # long enough for a periodic checkpoint


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=2) as running:
        yield running


def app(*, recover=True, restart="permanent", **options):
    hall = child(Hall, id="hall", name="hall", recover=recover, restart=restart)
    inner = supervisor([child(Hall, id="other", name="other"), hall], id="inner", name="inner", **options)
    return supervisor([inner])


def alerts(cluster):
    return " ".join(alert.summary for alert in cluster.alerts() if alert.state == "firing")


def crash_while_paused(shop):
    shop.pause_supervision("inner")
    shop.kill("hall")


FAULTS = {
    "exception": ({}, lambda shop: shop.call("hall", "crash")),
    "kill": ({}, lambda shop: shop.kill("hall")),
    "normal exit": ({}, lambda shop: shop.call("hall", "finish")),
    "one_for_all": ({"strategy": "one_for_all"}, lambda shop: shop.kill("other")),
    "supervisor gives up": ({"max_restarts": 0}, lambda shop: shop.kill("other")),
    "supervisor killed": ({}, lambda shop: shop.kill("inner")),
    "supervision paused": ({}, crash_while_paused),
}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("recover", [True, False])
def test_a_crash_keeps_state_and_request_ids_or_raises_an_alert(cluster, fault, recover):
    options, inject = FAULTS[fault]
    shop = cluster.create_sandbox("shop", app(recover=recover, **options), checkpoint=REPLY)
    assert [shop.call("hall", "sell", request_id=id) for id in "ab"] == [1, 2]
    with suppress(ProcessDied):
        inject(shop)
    cluster.sleep(3)
    if recover:
        assert [shop.call("hall", "sell", request_id=id) for id in "bc"] == [2, 3]
        assert not cluster.events(kind="state_lost")
    else:
        assert any("'hall'" in event.reason for event in cluster.events(kind="state_lost"))
        assert "acknowledged state" in alerts(cluster)


def test_the_call_that_crashes_has_an_unknown_outcome(cluster):
    shop = cluster.create_sandbox("shop", app(), checkpoint=REPLY)
    with pytest.raises(ProcessDied, match="half done") as raised:
        shop.call("hall", "crash")
    assert not raised.value.definite


@pytest.mark.parametrize(
    "stop",
    [
        lambda shop: shop.terminate_child("inner", "hall"),
        lambda shop: shop.terminate_child("root", "inner"),
        lambda shop: shop.call("hall", "finish"),
    ],
)
def test_a_deliberate_stop_is_not_a_crash(cluster, stop):
    shop = cluster.create_sandbox("shop", app(restart="transient"), checkpoint=REPLY)
    stop(shop)
    cluster.sleep(3)
    assert "hall" not in [process.name for process in shop.processes()]
    cluster.migrate_sandbox("shop")
    assert not cluster.events(kind="host_exited") + cluster.events(kind="state_lost")


def test_without_a_sandbox_the_runtime_stops():
    with Runtime(app()) as rt:
        rt.kill("hall")
        assert rt.wait(20) == "process 'hall' exited: killed"


@pytest.mark.parametrize("target", [print, supervisor([])])
def test_only_a_genserver_can_recover(target):
    with pytest.raises(InvalidSpec, match="only to a GenServer"):
        child(target, recover=True)


def test_an_unsaved_process_keeps_its_last_state_while_others_are_saved(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.call("hall", "sell")
    cluster.sleep(3)
    shop.call("hall", threading.Lock)
    for _ in range(5):
        shop.call("other", "sell")
        cluster.sleep(3)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert (shop.call("hall", "count"), shop.call("other", "count")) == (1, 5)
    assert "older state" in alerts(cluster)


def test_a_large_state_that_cannot_be_saved_keeps_its_checkpoint(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.call("hall", lambda: bytes(2**21))
    cluster.sleep(3)
    shop.call("hall", threading.Lock)
    cluster.sleep(15)
    assert "[1] is of type lock" in alerts(cluster)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert shop.call("hall", "count") == 1


def test_the_result_of_a_long_async_handler_is_saved(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.cast("hall", 4)
    cluster.sleep(20)
    assert not alerts(cluster)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(1)
    assert shop.call("hall", "count") == 1


class Unrestorable(Hall):
    def restore(self, saved, state):
        raise OSError("locked")


def test_a_dynamic_child_that_does_not_load_fails_a_migration_and_is_reported_after_a_crash(cluster):
    shop = cluster.create_sandbox("shop", supervisor([], kind="dynamic"))
    shop.start_child("root", child(Unrestorable, name="hall"))
    shop.call("hall", "sell")
    with pytest.raises(MoveFailed, match="locked"):
        cluster.migrate_sandbox("shop")
    assert shop.call("hall", "count") == 1
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert "could not be restored" in alerts(cluster)


class Trainer:
    steps = 0

    async def train(self, seconds=0):
        await asyncio.sleep(seconds)
        self.steps += 1
        return self.steps

    async def train_in_background(self):
        asyncio.create_task(self.train(1000))  # noqa: RUF006 - its timer keeps it alive


@pytest.mark.parametrize("acknowledged", [True, False])
def test_changes_held_up_by_a_long_method_raise_an_alert_until_they_are_saved(cluster, acknowledged):
    trainer = cluster.actor(Trainer, name="trainer")
    cluster.sleep(3)
    if acknowledged:
        trainer.train().result()
    running = trainer.train(20)
    cluster.sleep(15)
    assert ("method of the actor is still running" in alerts(cluster)) is acknowledged
    running.result()
    cluster.sleep(15)
    assert not alerts(cluster)


def test_a_durable_actor_survives_a_process_crash_whatever_its_supervisor_does(cluster):
    trainer = cluster.actor(Trainer, name="trainer", durable=True)
    trainer.train().result()
    cluster.sandbox("trainer").change_supervisor("root", max_restarts=5)
    cluster.sandbox("trainer").kill("actor")
    assert trainer.train().result() == 2


def test_a_task_that_a_migration_stops_is_reported(cluster):
    cluster.actor(Trainer, name="trainer").train_in_background().result()
    cluster.migrate_sandbox("trainer")
    cluster.sleep(3)
    assert "without its task train" in alerts(cluster)


class Watcher(GenServer):
    def init(self, target):
        monitor(target)
        return []

    def handle_info(self, down, state):
        return [*state, str(down.reason)]


def test_exit_reasons_whose_eq_raises_can_be_compared_and_printed():
    awkward = type("Awkward", (Exception,), {"__eq__": lambda *_: 1 / 0})
    assert Exit(awkward()) != Exit(awkward())
    assert "Awkward" in str(ProcessDied((awkward(), 1)))


@pytest.mark.parametrize("method", ["__eq__", "__bool__", "__hash__"])
def test_an_exception_whose_special_method_raises_reaches_all_monitors(cluster, method):
    def crash():
        raise type("Awkward", (Exception,), {method: lambda *_: 1 / 0})("boom")

    shop = cluster.create_sandbox(
        "shop", supervisor([child(Hall, name="hall"), child(Watcher, "hall", name="w")])
    )
    remote = cluster.create_sandbox("remote", child(Watcher, "shop/hall", name="w"))
    cluster.sleep(1)
    with pytest.raises(ProcessDied):
        shop.call("hall", crash)
    cluster.sleep(1)
    for sandbox in (shop, remote):
        (reason,) = sandbox.get_state("w")
        assert "Awkward" in reason
