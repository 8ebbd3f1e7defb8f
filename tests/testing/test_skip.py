"""`VirtualCluster.skip` runs the timers of days in order, and simulates only the work around them."""

import asyncio
import datetime as dt
import threading
import time

import pytest

import superlearner as sl
from superlearner.errors import Unsupported
from superlearner.testing import VirtualCluster, explore
from superlearner.testing.virtual import dates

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


class Nightly:
    """A daily job that takes 90 seconds, and only then sets its next timer."""

    def __init__(self, method):
        self.method = method
        self.runs = 0
        self.plan()

    def plan(self, _result=None):
        self.runs += 1
        sl.call_later(DAY, getattr(self, self.method))

    async def awaiting(self):
        await asyncio.sleep(90)
        self.plan()

    async def timing_out(self):
        await asyncio.wait([asyncio.get_running_loop().create_future()], timeout=90)
        self.plan()

    def sleeping(self):
        time.sleep(90)
        self.plan()

    def submitting(self):
        sl.submit(time.sleep, 90, then=self.plan)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("method", ["awaiting", "timing_out", "sleeping", "submitting"])
def test_it_runs_the_timers_that_follow_a_long_wait(method):
    with VirtualCluster(nodes=1) as cluster:
        nightly = cluster.actor(Nightly, method)
        cluster.skip(3 * DAY + HOUR)
        assert nightly.runs == 1 + 3


def test_it_refuses_to_jump_over_the_end_of_a_very_long_sleep():
    with VirtualCluster(nodes=1) as cluster:
        diary = cluster.actor(Diary)
        cluster.actor(Diary, name="thinker").ponder_later(2 * HOUR, diary).result()
        with pytest.raises(
            Unsupported, match=r"cannot jump over a call in thinker.* stopped 82,7\d\d s early"
        ):
            cluster.skip("1 day")


def test_it_jumps_over_a_method_that_only_another_call_can_wake():
    class Waiter(Diary):
        async def wait(self):
            await asyncio.Event().wait()

    with VirtualCluster(nodes=1) as cluster:
        waiter = cluster.actor(Waiter, max_concurrency=10, durable=False)
        call = waiter.wait()
        waiter.note_later("due", 5 * HOUR).result()
        cluster.skip("1 day")
        assert (waiter.entries, call.done()) == ([("due", 5)], False)


class Quota:
    def __init__(self):
        self.days = []
        self.plan()

    def plan(self):
        now = dt.datetime.now(dt.UTC)
        midnight = (now + dt.timedelta(days=1)).replace(hour=0, minute=0, second=0, microsecond=0)
        if len(self.days) < 100:
            sl.call_later(midnight - now, self.reset)

    def reset(self):
        self.days.append(dt.datetime.now(dt.UTC).date())
        self.plan()

    def clocks(self):
        return time.time(), dt.datetime.now(dt.UTC).timestamp(), dt.date.today(), time.gmtime()  # noqa: DTZ011

    def clock_of_thread(self):
        seen = []
        thread = threading.Thread(target=lambda: seen.append(dt.datetime.now(dt.UTC).timestamp()))
        thread.start()
        thread.join()
        return seen[0]


def test_a_timer_for_each_midnight_runs_once_a_day_as_datetime_follows(cluster):
    quota = cluster.actor(Quota)
    began, *_ = quota.clocks().result()
    cluster.skip("30 days")
    seconds, stamp, today, parts = quota.clocks().result()
    assert len(quota.days) == len(set(quota.days)) == seconds // DAY - began // DAY >= 30
    assert stamp == pytest.approx(seconds, abs=0.001)
    assert (today, parts) == (dt.date.fromtimestamp(seconds), time.gmtime(seconds))  # noqa: DTZ012


def test_an_actors_thread_has_its_date_and_other_threads_keep_the_real_one(cluster):
    quota = cluster.actor(Quota)
    now = time.time()
    cluster.skip("3 days")
    assert quota.clock_of_thread().result() == pytest.approx(now + 3 * DAY, abs=60)
    with dates.simulated_dates():
        assert Quota.clock_of_thread(None) == pytest.approx(now, abs=60)


def test_it_refuses_if_the_library_no_longer_reads_our_clock(cluster, monkeypatch):
    monkeypatch.setattr("time_machine.Traveller.time_ns", property(lambda _: lambda: 10**18))
    assert cluster.actor(Diary).read().result() == []
    with pytest.raises(Unsupported, match="no time has passed"):
        cluster.skip("1 day")


def test_it_refuses_where_datetime_cannot_be_moved(cluster, monkeypatch):
    monkeypatch.setattr(dates, "IS_AVAILABLE", False)
    with pytest.raises(Unsupported, match="no time has passed"):
        cluster.skip("1 day")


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
        assert dt.datetime.now(dt.UTC).date() == dt.date(2026, 1, 2)

    assert explore(scenario, runs=1).counterexample is None


@pytest.mark.parametrize("duration", [-1, float("inf"), "soon"])
def test_a_bad_duration_is_refused(cluster, duration):
    with pytest.raises(sl.InvalidSpec, match="no time has passed"):
        cluster.skip(duration)
