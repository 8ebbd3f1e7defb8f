"""An undelayed call through an actor's own proxy is a stored call like any other, while ``self.method`` is a timer."""

import asyncio

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster

PAGES = 12


class Crawler:
    def __init__(self, key=None):
        self.pages = []

    async def fetch(self, page, crawlers):
        await asyncio.sleep(0.3)
        self.pages.append(page)
        if (link := page + 1) < PAGES:
            sl.call_later(0, crawlers[link // 4 % 2].fetch, link, crawlers)

    async def tick(self):
        await asyncio.sleep(0.3)
        sl.call_later(0, self.tick)

    def remind(self, me, delay):
        return sl.call_later(delay, me.note, "reminded").cancel()

    def note(self, page):
        self.pages.append(page)


@pytest.fixture
def simulated():
    with VirtualCluster(2) as cluster:
        yield cluster


@pytest.fixture(params=["actors", "entities"])
def crawlers(request, simulated):
    if request.param == "actors":
        return [simulated.actor(Crawler, name=name) for name in "ab"]
    collection = simulated.actors(Crawler, name="crawlers", shards=2)
    return [collection[name] for name in "ab"]


@pytest.mark.parametrize("kills", [False, True])
def test_the_wait_for_deliveries_ends_with_the_whole_crawl(simulated, crawlers, kills):
    crawlers[0].fetch(0, crawlers).result()
    if kills:
        simulated.sleep(0.5)
        for info in simulated.sandboxes():
            simulated.chaos.kill_sandbox(info.id)
    simulated.wait_for_deliveries(timeout=120)
    assert sorted(crawlers[0].pages + crawlers[1].pages) == list(range(PAGES))


def test_the_wait_for_deliveries_ignores_a_loop_of_timers(simulated, crawlers):
    crawlers[0].tick().result()
    simulated.wait_for_deliveries(timeout=10)


def test_only_a_delayed_call_can_be_cancelled(simulated, crawlers):
    me = crawlers[0]
    assert [me.remind(me, delay).result() for delay in (5, 0)] == [True, False]
    simulated.sleep(10)
    assert me.pages == ["reminded"]


def test_an_actor_that_is_not_durable_sets_a_timer(simulated):
    me = simulated.actor(Crawler, name="me", durable=False)
    assert me.remind(me, 0).result()
