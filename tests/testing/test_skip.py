"""`VirtualCluster.skip` runs the timers of days in order, and simulates only the work around them."""

import asyncio
import time

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster, explore

HOUR = 3600
DAY = 24 * HOUR


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


class Diary:
    def __init__(self, key=None):
        self.began = time.time()
        self.entries = []

    def note(self, what):
        self.entries.append((what, round((time.time() - self.began) / HOUR)))

    def repeat(self, diary, what, period):
        sl.call_later(period, self._repeat, diary, what, period)

    def _repeat(self, diary, what, period):
        sl.call_later(0, diary.note, what)
        self.repeat(diary, what, period)

    def note_later(self, what, delay):
        sl.call_later(delay, self.note, what)

    async def ponder(self, seconds, other):
        await asyncio.sleep(seconds)
        sl.call_later(0, other.note_later, "idea", HOUR)

    def ponder_later(self, seconds, other):
        sl.call_later(HOUR, self.ponder, seconds, other)

    def read(self):
        return self.entries

    def clocks(self):
        return time.time(), time.monotonic()


def test_a_month_of_timers_runs_in_order_in_a_few_simulated_seconds(cluster):
    diary = cluster.actor(Diary)
    cluster.actor(Diary, name="daily").repeat(diary, "daily", DAY).result()
    cluster.actors(Diary, name="weekly", shards=2)[1].repeat(diary, "weekly", 7 * DAY + HOUR).result()
    began = cluster.time()
    cluster.skip("30 days")
    expected = [("daily", 24 * day) for day in range(1, 31)] + [("weekly", 169 * n) for n in range(1, 5)]
    assert diary.entries == sorted(expected, key=lambda entry: entry[1])
    assert cluster.time() - began < 10
    assert cluster.alerts() == []


def test_it_advances_the_date_but_not_the_monotonic_clock(cluster):
    diary = cluster.actor(Diary, durable=False)
    diary.note_later("due", 2 * DAY).result()
    date, monotonic = diary.clocks().result()
    cluster.skip("1 day")
    new_date, new_monotonic = diary.clocks().result()
    assert (new_date - date, new_monotonic - monotonic) == pytest.approx((DAY, 0), abs=1)
    assert diary.entries == []
    cluster.skip(DAY)
    assert diary.entries == [("due", 48)]


def test_it_waits_for_the_work_that_sets_the_next_timer(cluster):
    diary = cluster.actor(Diary)
    cluster.actor(Diary, name="thinker").ponder_later(20, diary).result()
    cluster.skip("1 day")
    assert diary.entries == [("idea", 2)]


@pytest.mark.parametrize("fault", ["kill_node", "pause_node", "partition"])
def test_it_waits_for_a_failover(cluster, fault):
    diary = cluster.actor(Diary, name="diary")
    diary.note_later("due", HOUR).result()
    node = cluster.whereis("diary").node
    getattr(cluster.chaos, fault)([node] if fault == "partition" else node)
    cluster.skip("1 day")
    assert diary.entries == [("due", 1)]


def test_a_method_that_does_not_return_holds_it_up_for_a_minute(cluster):
    diary = cluster.actor(Diary)
    diary.note_later("due", 2 * HOUR).result()
    cluster.actor(Diary, name="thinker").ponder_later(10 * DAY, diary).result()
    began = cluster.time()
    cluster.skip("1 day")
    assert diary.entries == [("due", 2)]
    assert cluster.time() - began < 200


def test_it_can_be_awaited():
    async def program():
        async with VirtualCluster(asynchronous=True) as cluster:
            diary = await cluster.actor(Diary)
            await diary.note_later("due", DAY)
            await cluster.skip("2 days")
            return await diary.read()

    assert asyncio.run(program()) == [("due", 24)]


def test_the_clock_of_a_scenario_follows():
    def scenario(cluster):
        began = time.time()
        cluster.skip("1 day")
        assert time.time() - began == pytest.approx(DAY, abs=1)

    assert explore(scenario, runs=1).counterexample is None


@pytest.mark.parametrize("duration", [-1, float("inf"), "soon"])
def test_a_bad_duration_is_refused(cluster, duration):
    with pytest.raises(sl.InvalidSpec, match="no time has passed"):
        cluster.skip(duration)
