"""The worked solutions keep their lessons' promises in situations that the checks do not reach."""

import asyncio
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.otp import child
from superlearner.teaching.content.shop import Bank, Hall
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import VirtualCluster

LESSONS = Path(__file__).parents[3] / "lessons"


def worked(number: str, exercise: str):
    lesson = find_lesson(number, LESSONS)
    return worked_solution(lesson, lesson.questions()[exercise])


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def open_adapter(cluster, name):
    """Start lesson 5's adapter with a closed bank of its own."""
    bank = cluster.create_sandbox(f"bank-{name}", Bank)
    adapter = child(worked("05", "cards"), f"{bank.id}/Bank", name="cards")
    return cluster.create_sandbox(name, adapter), bank


def test_the_adapter_reconnects_soon_after_a_long_outage(cluster):
    shop, bank = open_adapter(cluster, "shop")
    cluster.sleep(100)
    # Open just after an attempt, so that a whole wait lies ahead.
    attempts = bank.call("Bank", "knocks")
    while bank.call("Bank", "knocks") == attempts:
        cluster.sleep(1)
    bank.call("Bank", "open")
    cluster.sleep(16)
    assert shop.call("cards", "pay") == "paid by card"


def test_two_adapters_do_not_retry_in_step(cluster):
    banks = [open_adapter(cluster, name)[1] for name in ("north", "south")]
    cluster.sleep(12)
    north, south = (bank.call("Bank", "knocks") for bank in banks)
    assert max(abs(one - other) for one, other in zip(north, south, strict=False)) > 0.1


@pytest.fixture
def shop(cluster):
    """Lesson 11's kiosk on alpha, and its hall on beta, with one seat sold."""
    hall = cluster.create_sandbox("hall", Hall, node="beta", checkpoint=sl.Checkpoint(durability="reply"))
    seller = child(worked("11", "kiosk"), "hall/Hall", name="kiosk")
    kiosk = cluster.create_sandbox("kiosk", seller, node="alpha")
    assert kiosk.call("kiosk", "buy") == "seat 1"
    return kiosk, hall


def test_the_kiosk_does_not_deny_a_sale_whose_reply_was_lost(cluster, shop):
    kiosk, hall = shop
    with cluster.chaos.drop("beta", "alpha", 1.0, one_way=True):
        told = kiosk.call("kiosk", "buy", timeout=60)
    assert hall.get_state("Hall") == 2
    assert "do not know" in told


def test_only_the_first_customer_in_a_queue_is_served_within_five_seconds(cluster, shop):
    async def wait_for_ticket():
        came = cluster.time()
        await cluster.awaited().call("kiosk/kiosk", "buy", timeout=60)
        return cluster.time() - came

    async def queue():
        return await asyncio.gather(*(wait_for_ticket() for _ in range(3)))

    with cluster.chaos.partition([["scheduler", "alpha"], ["beta", "gamma"]]):
        first, _, last = cluster.run(queue())
    assert first < 5 < last
