"""A bare GenServer class in a durable sandbox keeps its state, however many bad requests it gets."""

import asyncio
from contextlib import suppress

import pytest

from superlearner.cli.demo_app import Counter
from superlearner.errors import ProcessDied, SandboxFailed
from superlearner.otp import GenServer, NoReply, Reply, child, supervisor
from superlearner.otp.application import ByPath
from superlearner.testing import VirtualCluster


class Bank(GenServer):
    def init(self):
        return []

    def handle_call(self, amount, sender, amounts):
        amounts.append(amount)  # a bad request leaves the state half changed
        return Reply(sum(amounts), amounts)

    async def handle_cast(self, amount, amounts):
        await asyncio.sleep(0)
        return self.handle_call(amount, None, amounts).state

    def handle_info(self, amount, amounts):
        return None


class Restless(GenServer):
    def init(self):
        return NoReply(0, continue_="fail")

    def handle_continue(self, _, state):
        raise ValueError("at every start")


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=2) as running:
        yield running


def send_bad_request(cluster, bank, verb="call", **options):
    if verb == "call":
        with pytest.raises(ProcessDied):
            bank.call("Bank", "five", **options)
    else:
        getattr(bank, verb)("Bank", "five")
        cluster.sleep(0.05)


@pytest.mark.parametrize(
    ("verb", "count"),
    [("call", 5), ("cast", 5), ("send", 5), pytest.param("call", 100, marks=pytest.mark.slow)],
)
def test_bad_requests_neither_change_the_state_nor_count_as_restarts(cluster, verb, count):
    bank = cluster.create_sandbox("bank", Bank, durable=True)
    assert bank.call("Bank", 100) == 100
    for _ in range(count):
        send_bad_request(cluster, bank, verb)
    assert bank.call("Bank", 1) == 101
    assert bank.info().epoch == 1
    assert not cluster.events(kind="state_lost")


def test_a_bad_request_with_an_id_fails_alone(cluster):
    bank = cluster.create_sandbox("bank", Bank, durable=True)
    assert bank.call("Bank", 100, request_id="first") == 100
    send_bad_request(cluster, bank, request_id="bad")
    assert [bank.call("Bank", 100, request_id="first"), bank.call("Bank", 1)] == [100, 101]


@pytest.mark.parametrize("options", [{"group": "shop"}, {"restart": "temporary"}], ids=["group", "temporary"])
def test_a_bad_request_is_no_exit_of_the_sandbox(cluster, options):
    cluster.create_group("shop", max_restarts=0)
    bank = cluster.create_sandbox("bank", Bank, durable=True, **options)
    bank.call("Bank", 100)
    send_bad_request(cluster, bank)
    assert bank.call("Bank", 1) == 101


def test_it_recovers_after_a_reload_a_rollback_and_a_migration(cluster):
    bank = cluster.create_sandbox("bank", Bank, durable=True)

    def roll_back():
        bank.reload(child(Bank, name="Bank"))
        bank.roll_back()

    changes = (lambda: bank.reload(Bank), roll_back, lambda: cluster.migrate_sandbox("bank"))
    for total, change in enumerate(changes, 1):
        assert bank.call("Bank", 1) == total
        change()
        send_bad_request(cluster, bank)
    assert bank.call("Bank", 0) == 3


@pytest.mark.parametrize(
    "app", [Counter, "superlearner.cli.demo_app:Counter", ByPath("superlearner.cli.demo_app:Counter", (0,))]
)
def test_a_class_recovers_from_a_kill_however_it_is_named(cluster, app):
    shop = cluster.create_sandbox("shop", app, durable=True)
    shop.call("Counter", "increment")
    shop.kill("Counter")
    assert shop.call("Counter", "increment", request_id="second") == 2


@pytest.mark.parametrize(
    ("app", "durable"),
    [(Bank, False), (child(Bank, name="Bank"), True), (supervisor([child(Bank, name="Bank")]), True)],
    ids=["not durable", "child", "supervisor"],
)
def test_other_applications_restart_from_init(cluster, app, durable):
    bank = cluster.create_sandbox("bank", app, durable=durable)
    bank.call("Bank", 100)
    send_bad_request(cluster, bank)
    assert bank.call("Bank", 1) == 1


def test_the_crashes_of_an_explicit_child_count(cluster):
    bank = cluster.create_sandbox("bank", child(Bank, name="Bank", recover=True), durable=True)
    for _ in range(5):
        with suppress(ProcessDied):
            bank.call("Bank", "five")
    assert bank.info().epoch > 1


@pytest.mark.slow
def test_a_server_that_crashes_without_any_request_fails(cluster):
    with suppress(SandboxFailed):
        cluster.create_sandbox("restless", Restless, durable=True)
    cluster.sleep(120)
    assert cluster.sandbox("restless").info().status == "failed"
