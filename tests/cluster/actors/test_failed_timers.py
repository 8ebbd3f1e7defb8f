"""A durable actor's timer fails as a stored call does."""

import asyncio
import time

import pytest

import superlearner as sl
from superlearner.core.durability import stored_calls
from superlearner.testing import VirtualCluster


class Crawler:
    def __init__(self):
        self.is_down = True
        self.pages = []

    def recover(self):
        self.is_down = False

    def plan(self, method, *pages, delay=0):
        for page in pages:
            sl.call_later(delay, getattr(self, method), page)

    def route(self, shards, pages):
        for page in pages:
            sl.call_later(0, shards[page % len(shards)].fetch, page)

    def fetch(self, page):
        if self.is_down:
            raise ConnectionError("the site is down")
        self.pages.append(page)

    def _drain(self, queue):
        while queue:
            self.fetch(queue.pop())

    def poll(self, interval):
        sl.call_later(interval, self.poll, interval)
        self.fetch("poll")

    async def hang(self, page):
        self.pages.append(page)  # first: a skip must undo it
        if self.is_down:
            await asyncio.sleep(86_400)

    def lead_to_hang(self, page):
        sl.call_later(0, self.hang, page)

    async def dawdle(self, page):
        await asyncio.sleep(3)
        self.pages.append(page)

    def block(self, page):
        self.pages.append(page)
        if self.is_down:
            time.sleep(86_400)


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


@pytest.fixture
def crawler(simulated):
    return simulated.actor(Crawler, name="crawler", durable=True, node="beta")


def failed(cluster):
    cluster.sleep(1)
    cluster.wait_for_deliveries(timeout=100)
    return cluster.failed_calls()


def losses(cluster):
    return [event.reason for event in cluster.events(kind="state_lost")]


def test_a_call_to_the_senders_own_shard_is_kept_like_the_others(simulated, crawler):
    shards = [crawler, simulated.actor(Crawler, name="other", durable=True)]
    crawler.route(shards, range(6)).result()
    failed(simulated)
    simulated.chaos.kill_node("beta")
    calls = failed(simulated)
    assert [(call.args[0], call.is_timer) for call in calls] == [(n, False) for n in (0, 2, 4, 1, 3, 5)]
    assert repr(calls[0]) == "<FailedCall crawler.fetch(0) from crawler: ConnectionError: the site is down>"
    for shard in shards:
        shard.recover().result()
    assert all(call.retry() for call in calls)
    simulated.wait_for_deliveries(timeout=100)
    assert [shard.pages for shard in shards] == [[0, 2, 4], [1, 3, 5]]
    assert simulated.failed_calls() == []


def test_a_private_method_is_retried_with_its_original_arguments(simulated, crawler):
    crawler.plan("_drain", [1, 2]).result()
    (call,) = failed(simulated)
    call.retry()
    (again,) = failed(simulated)
    assert (again.args, again.is_timer, again.attempts) == (([1, 2],), True, 2)
    crawler.recover().result()
    again.retry()
    assert failed(simulated) == []
    assert crawler.pages == [2, 1]


def test_many_failing_timers_are_reported_in_a_few_events(simulated, crawler):
    crawler.plan("fetch", *range(30)).result()
    simulated.sleep(11)
    assert len(simulated.failed_calls()) == 30
    assert [event.reason for event in simulated.events(kind="failed_call_kept")] == [
        *["its timer for fetch() raised ConnectionError: the site is down"] * 5,
        "25 timers raised within 10 s, besides those already reported",
    ]


def test_beyond_the_limits_timers_are_deleted_first(simulated, crawler, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_CALLS", 3)
    simulated.actor(Crawler, name="other", durable=True).route([crawler], [100]).result()
    failed(simulated)
    crawler.plan("fetch", 1, 2).result()
    failed(simulated)
    simulated.chaos.kill_sandbox("crawler")
    crawler.plan("fetch", *range(3, 9)).result()
    simulated.sleep(11)
    assert [call.args[0] for call in failed(simulated)] == [100, 7, 8]
    deletions = [loss.split(" of ")[0] for loss in losses(simulated) if "deleted" in loss]
    assert deletions == ["it deleted the oldest 1", "it deleted the oldest 5"]


def test_a_timer_that_keeps_failing_does_not_delay_wait_for_deliveries(simulated, crawler):
    crawler.plan("poll", 1).result()
    simulated.sleep(2.5)
    simulated.wait_for_deliveries(timeout=0.5)
    assert [call.has_set_timer for call in simulated.failed_calls()] == [True]


@pytest.mark.parametrize("hangs", [1, 2])
def test_each_timer_that_hangs_needs_one_skip(simulated, crawler, hangs):
    crawler.plan("hang", *range(hangs), delay=1).result()
    for _ in range(hangs):
        simulated.sleep(3)
        simulated.sandbox("crawler").restart(skip_call=True)
    calls = failed(simulated)
    assert [(call.args[0], call.is_timer) for call in calls] == [(page, True) for page in range(hangs)]
    assert (calls[0].error, crawler.pages) == ("It was skipped by restart(skip_call=True)", [])
    simulated.chaos.kill_node("beta")
    crawler.recover().result()
    assert all(call.retry() for call in calls)
    assert failed(simulated) == []
    assert crawler.pages == list(range(hangs))


def test_a_timer_that_finishes_during_the_restart_is_not_skipped_now_or_after_a_restore(simulated):
    crawler = simulated.actor(Crawler, name="crawler", durable=True, checkpoint=sl.Checkpoint(keep=9))
    sandbox = simulated.sandbox("crawler")
    crawler.plan("dawdle", 1, delay=1).result()
    saved = sandbox.checkpoint()
    simulated.sleep(2)
    sandbox.restart(skip_call=True)
    assert (crawler.pages, failed(simulated)) == ([1], [])
    sandbox.restore(saved["epoch"], saved["seq"])
    assert (failed(simulated), crawler.pages) == ([], [1])


@pytest.mark.parametrize(
    ("method", "why"), [("fetch", "was dropped, as it raised ConnectionError"), ("hang", "was skipped")]
)
def test_a_plain_actor_drops_its_failed_timer(simulated, method, why):
    crawler = simulated.actor(Crawler, name="crawler", durable=False)
    crawler.plan(method, 1, delay=1).result()
    simulated.sandbox("crawler").checkpoint()
    simulated.sleep(3)
    simulated.sandbox("crawler").restart(skip_call=True)
    assert (failed(simulated), crawler.pages) == ([], [])
    assert any(text.startswith(f"its timer for {method}() {why}") for text in losses(simulated))


@pytest.mark.parametrize("restarts_again", [False, True])
def test_the_skip_of_an_unsaved_timer_spares_the_next_one(simulated, restarts_again):
    crawler = simulated.actor(Crawler, name="crawler", checkpoint=sl.Checkpoint(every=3600))
    sandbox = simulated.sandbox("crawler")
    sandbox.checkpoint()
    crawler.plan("hang", "lost").result()
    simulated.sleep(1)
    sandbox.restart(skip_call=True)
    crawler.recover().result()
    crawler.plan("hang", "next", delay=60).result()
    if restarts_again:
        sandbox.restart()
    simulated.sleep(61)
    assert crawler.pages == ["next"]


def test_a_timer_that_an_earlier_one_sets_again_is_still_skipped(simulated):
    crawler = simulated.actor(Crawler, name="crawler", checkpoint=sl.Checkpoint(every=3600))
    crawler.plan("lead_to_hang", 1, delay=1).result()
    simulated.sandbox("crawler").checkpoint()
    simulated.sleep(3)
    simulated.sandbox("crawler").restart(skip_call=True)
    simulated.sleep(1)
    assert any("hang() was skipped" in text for text in losses(simulated))


@pytest.mark.slow
def test_one_skip_frees_a_real_actor_that_blocks_in_a_timer(cluster, fresh):
    crawler = cluster.actor(Crawler, name=fresh, durable=True, shutdown=0.5)
    sandbox = cluster.sandbox(fresh)
    crawler.plan("block", 1).result()
    while not sandbox.inspect(timeout=30).running:
        time.sleep(0.05)
    sandbox.restart(skip_call=True)
    crawler.recover().result(timeout=60)
    while not (calls := cluster.failed_calls(fresh)):
        time.sleep(0.05)
    assert crawler.pages == []
    calls[0].retry()
    cluster.wait_for_deliveries(timeout=60)
    assert crawler.pages == [1]
