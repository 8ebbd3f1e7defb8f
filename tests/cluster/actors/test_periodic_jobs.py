"""A periodic job has one chain of timers, in an actor and in an entity."""

import asyncio

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster

pytestmark = pytest.mark.slow_after(1)

PERIOD = 10


class Saver:
    def __init__(self, key=None):
        self.accounts = {"current": 1000, "savings": 0}
        self.is_down = True
        self.notes = []
        self.job = None

    def begin(self, method, *args):
        self.job = sl.call_later(PERIOD, getattr(self, method), *args)

    def set_down(self, is_down):
        self.is_down = is_down

    def stop(self):
        return self.job.cancel()

    def transfer(self):
        self.accounts["current"] -= 10
        if self.is_down:
            raise ConnectionError("the bank is down")
        self.accounts["savings"] += 10

    def note(self, note):
        self.notes.append(note)

    def save(self, period=PERIOD):
        self.job = sl.call_later(period, self.save, period)
        self.transfer()

    async def save_slowly(self):
        self.job = sl.call_later(PERIOD, self.save_slowly)
        await asyncio.sleep(1)
        self.transfer()

    def save_and_note(self):
        sl.call_later(2, self.note, "saved")
        self.job = sl.call_later(PERIOD, self.save_and_note)
        self.transfer()

    def save_then_plan(self):
        self.transfer()
        self.job = sl.call_later(PERIOD, self.save_then_plan)

    def reschedule(self):
        self.job.cancel()
        self.job = sl.call_later(PERIOD, self.reschedule)
        self.transfer()

    def spoil(self):
        self.job = sl.call_later(PERIOD, self.spoil)
        if self.is_down:
            self.rows = (row for row in ())
        else:
            self.transfer()

    def crawl(self, page):
        if page == "home":
            sl.call_later(0, self.crawl, "home")
            sl.call_later(PERIOD, self.crawl, "other")
            sl.call_later(PERIOD, self.crawl, "home")
        raise ConnectionError(page)

    def send(self, attempt):
        if attempt < 3:
            sl.call_later(PERIOD, self.send, attempt + 1)
        self.transfer()


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


@pytest.fixture(params=["actor", "entity"])
def saver(request, simulated):
    if request.param == "actor":
        return simulated.actor(Saver, name="saver")
    return simulated.actors(Saver, name="savers", shards=1)["ann"]


def kill(cluster):
    (sandbox,) = cluster.sandboxes()
    cluster.chaos.kill_sandbox(sandbox.id)


def saved(saver):
    """Return how many transfers have happened, none of them in part."""
    accounts = saver.accounts
    assert sum(accounts.values()) == 1000
    return accounts["savings"] // 10


def retry(cluster):
    (call,) = cluster.failed_calls().retry().retried
    cluster.wait_for_deliveries(timeout=60)
    return call


def runs_in(cluster, saver, periods):
    before = saved(saver)
    cluster.sleep(periods * PERIOD)
    return saved(saver) - before


@pytest.mark.parametrize("method", ["save", "save_slowly", "reschedule", "spoil"])
def test_a_failing_job_is_undone_and_keeps_one_chain_and_one_failed_call(simulated, saver, method):
    saver.begin(method).result()
    simulated.sleep(2.3 * PERIOD)
    kill(simulated)
    simulated.sleep(PERIOD)
    (call,) = simulated.failed_calls()
    assert (call.attempts, call.is_undone, call.has_set_timer, saved(saver)) == (3, True, True, 0)

    retry(simulated)  # it fails again
    saver.set_down(False).result()
    assert retry(simulated).attempts == 4
    assert (saved(saver), simulated.failed_calls()) == (1, [])
    assert runs_in(simulated, saver, 3.2) == 3


def test_other_timers_are_undone_and_the_retry_sets_them(simulated, saver):
    saver.begin("save_and_note").result()
    simulated.sleep(1.3 * PERIOD)
    assert saver.notes == []
    saver.set_down(False).result()
    retry(simulated)
    simulated.sleep(3)
    assert saver.notes == ["saved"]


@pytest.mark.parametrize("job", [("save", 0.9), ("save_then_plan",)], ids=["too soon", "too late"])
def test_a_job_that_a_failure_has_stopped_resumes_with_the_retry(simulated, saver, job):
    saver.begin(*job).result()
    simulated.sleep(3 * PERIOD)
    saver.set_down(False).result()
    assert runs_in(simulated, saver, 2) == 0
    (event,) = simulated.events(kind="failed_call_kept")
    assert ("periodic job has stopped" in event.detail["advice"]) == (job[0] == "save")
    call = retry(simulated)
    assert (call.attempts, call.has_set_timer) == (1, False)
    assert runs_in(simulated, saver, 1.05) == (11 if job[0] == "save" else 1)


def test_only_one_of_several_timers_for_the_method_stays(simulated, saver):
    saver.begin("crawl", "home").result()
    simulated.sleep(3.5 * PERIOD)
    assert [(call.args, call.attempts) for call in simulated.failed_calls()] == [(("home",), 3)]


def test_the_old_handle_cancels_the_successor_and_the_failed_call(simulated, saver):
    saver.begin("save").result()
    simulated.sleep(2.5 * PERIOD)
    kill(simulated)
    saver.set_down(False).result()
    assert [saver.stop().result(), saver.stop().result()] == [True, False]
    assert (runs_in(simulated, saver, 2), simulated.failed_calls()) == (0, [])


@pytest.mark.parametrize("periods", [0, 2])
def test_the_handle_from_a_retry_cancels_the_chain(simulated, saver, periods):
    saver.begin("save").result()
    simulated.sleep(1.5 * PERIOD)
    saver.set_down(False).result()
    assert runs_in(simulated, saver, periods) == periods
    retry(simulated)
    assert saver.stop().result()
    assert runs_in(simulated, saver, 2) == 0


def test_a_retry_does_not_revive_a_job_that_was_cancelled_since(simulated, saver):
    saver.begin("save").result()
    simulated.sleep(1.5 * PERIOD)
    saver.set_down(False).result()
    simulated.sleep(PERIOD)
    assert saver.stop().result()
    retry(simulated)
    assert (saved(saver), runs_in(simulated, saver, 2)) == (2, 0)


def test_a_job_keeps_one_failed_call_across_its_successes(simulated, saver):
    saver.begin("save").result()
    simulated.sleep(PERIOD / 2)
    for is_down in (True, False, True):
        saver.set_down(is_down).result()
        simulated.sleep(PERIOD)
    assert ([call.attempts for call in simulated.failed_calls()], saved(saver)) == ([2], 1)


def test_attempts_are_counted_in_an_argument(simulated, saver):
    saver.begin("send", 1).result()
    saver.begin("send", 2).result()  # another job with the same method
    simulated.sleep(5 * PERIOD)
    calls = [(call.args, call.attempts, call.has_set_timer) for call in simulated.failed_calls()]
    assert calls == [((3,), 2, False), ((3,), 3, False)]


def test_a_job_that_cannot_be_undone_still_has_one_chain(simulated):
    class Busy(Saver):
        async def __actor_start__(self):
            asyncio.create_task(self.idle())  # noqa: RUF006

        async def idle(self):
            await asyncio.sleep(86_400)

    saver = simulated.actor(Busy, name="saver")
    saver.begin("save").result()
    simulated.sleep(2.5 * PERIOD)
    (call,) = simulated.failed_calls()
    assert (call.is_undone, call.attempts) == (False, 2)
    saver.set_down(False).result()
    call.retry()
    simulated.sleep(2 * PERIOD)
    assert saver.accounts["savings"] == 30


# -- The start hook


class Subscriptions:
    def __init__(self, first=PERIOD, period=PERIOD):
        self.first = first
        self.period = period
        self.customers = ["ann"]
        self.charges = []
        self.failure = None

    def __actor_start__(self):
        self.jobs = {name: sl.call_later(self.first, self.charge, name) for name in self.customers}

    def charge(self, name):
        self.charges.append(name)
        if self.failure == "early":
            raise ConnectionError
        self.jobs[name] = sl.call_later(self.period, self.charge, name)
        if self.failure == "late":
            raise ConnectionError

    def set(self, name, value):
        setattr(self, name, value)

    def plan(self, delay, method, *args):
        sl.call_later(delay, getattr(self, method), *args)

    def stop(self, name):
        return self.jobs[name].cancel()

    def fail_often(self):
        sl.call_later(3, self.fail_often)
        self.charges.append("undone")
        raise ConnectionError

    async def wait(self):
        pass


def charges_in(cluster, actor, seconds):
    before = len(actor.charges)
    cluster.sleep(seconds)
    return sorted(actor.charges[before:])


@pytest.mark.parametrize(
    "options",
    [{}, {"durable": False}, {"durable": False, "max_concurrency": 5}],
    ids=["durable", "plain", "concurrent"],
)
def test_a_start_replaces_the_chain_of_the_previous_one(simulated, options):
    actor = simulated.actor(Subscriptions, name="shop", **options)
    sandbox = simulated.sandbox("shop")
    starts = [
        lambda: simulated.migrate_sandbox("shop"),
        sandbox.restart,
        lambda: sandbox.reload(Subscriptions),
        lambda: kill(simulated),
    ]
    for start in starts:
        start()
        assert charges_in(simulated, actor, 2.5 * PERIOD) == ["ann"] * 2


def test_a_start_replaces_all_its_chains_for_a_method_and_no_other_timer(simulated):
    actor = simulated.actor(Subscriptions, 0, 0.75, name="shop")
    actor.set("period", PERIOD).result()
    actor.set("customers", ["bob", "cy", "cy"]).result()
    actor.plan(5, "charge", "dan").result()
    simulated.sleep(1)
    actor.set("first", PERIOD).result()
    for _ in range(2):
        simulated.sandbox("shop").restart()
    assert charges_in(simulated, actor, 1.2 * PERIOD) == ["bob", "cy", "cy", "dan"]


def test_a_start_keeps_a_timer_that_a_crash_has_interrupted(simulated):
    class Slow(Subscriptions):
        async def charge(self, name):
            await asyncio.sleep(3)
            super().charge(name)

    actor = simulated.actor(Slow, 30, 30, name="shop")
    simulated.sleep(31)
    kill(simulated)
    simulated.sleep(10)
    assert actor.charges == ["ann"]
    assert charges_in(simulated, actor, 35) == ["ann"]


def test_undoing_other_calls_neither_delays_nor_repeats_the_job(simulated):
    actor = simulated.actor(Subscriptions, name="shop")
    actor.plan(0, "fail_often").result()
    assert charges_in(simulated, actor, 3.5 * PERIOD) == ["ann"] * 3
    assert actor.stop("ann").result()


@pytest.mark.parametrize(("failure", "attempts"), [("late", 2), ("early", 15)])
def test_a_failing_job_of_the_hook_keeps_one_chain_and_does_not_spin(simulated, failure, attempts):
    actor = simulated.actor(Subscriptions, 0, name="shop")
    simulated.sleep(1)
    actor.set("failure", failure).result()
    simulated.sleep(2.35 * PERIOD)
    (call,) = simulated.failed_calls()
    assert call.attempts == attempts
    actor.set("failure", None).result()
    retry(simulated)
    simulated.sleep(1)
    assert charges_in(simulated, actor, 3 * PERIOD) == ["ann"] * 3


def test_a_concurrent_actor_reports_a_timer_that_raises(simulated):
    actor = simulated.actor(Subscriptions, name="shop", durable=False, max_concurrency=5)
    actor.set("failure", "early").result()
    simulated.sleep(1.5 * PERIOD)
    (event,) = simulated.events(kind="state_lost")
    assert event.reason.startswith("its timer for charge() was dropped, as it raised ConnectionError")


def test_the_stop_hook_of_an_undo_cannot_cancel_the_successor(simulated):
    class Tidy(Subscriptions):
        def __actor_stop__(self):
            self.jobs["ann"].cancel()

    actor = simulated.actor(Tidy, 0, name="shop")
    simulated.sleep(1)
    actor.set("failure", "late").result()
    simulated.sleep(2.5 * PERIOD)
    assert [(call.attempts, call.has_set_timer) for call in simulated.failed_calls()] == [(2, True)]


class Feed:
    def __init__(self):
        self.cursor = 0
        self.is_down = False

    def __actor_start__(self):
        sl.call_later(PERIOD, self.poll, self.cursor)

    def set_down(self, is_down):
        self.is_down = is_down

    def poll(self, cursor):
        if self.is_down:
            raise ConnectionError
        self.cursor += 1
        sl.call_later(PERIOD, self.poll, self.cursor)


@pytest.mark.parametrize("start", [None, "reload", "crash"])
def test_a_retry_does_not_revive_a_chain_that_a_start_with_other_arguments_has_replaced(simulated, start):
    feed = simulated.actor(Feed, name="feed")
    simulated.sleep(2.5 * PERIOD)
    feed.set_down(True).result()
    simulated.sleep(PERIOD)
    feed.set_down(False).result()
    if start == "reload":
        simulated.sandbox("feed").reload(Feed)
    elif start == "crash":
        kill(simulated)
    simulated.sleep(2)
    retry(simulated)
    simulated.sleep(2)
    before = feed.cursor
    simulated.sleep(3 * PERIOD)
    assert feed.cursor - before == 3
