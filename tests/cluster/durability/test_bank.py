"""Stored calls keep the books of a bank right; see `tests.support.bank`."""

import math

import pytest

from superlearner.core.durability import stored_calls
from superlearner.sandbox.actors.stored_calls.outbox import Outbox
from superlearner.sandbox.actors.timers import TimerCall
from tests.support.bank import run
from tests.support.bank.entities import CarelessBank, EntityBank

pytestmark = pytest.mark.timeout(600)


@pytest.mark.slow
@pytest.mark.full_after(2)
@pytest.mark.parametrize("seed", range(1, 101))
def test_the_books_agree_after_simulated_faults(seed):
    result = run.simulated(seed)
    assert result.payments > 10
    assert not result.broken


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize(("store", "seed"), [("local", 1), ("local", 2), ("s3", 3), ("s3", 4)])
def test_the_books_agree_after_real_faults_and_a_new_cluster(store, seed, tmp_path, request):
    if store == "local":
        result = run.local(seed, tmp_path)
    else:
        result = run.on_s3(seed, tmp_path, request.getfixturevalue("s3_endpoint"))
    assert not result.broken
    assert result.payments > 10


@pytest.mark.slow
@pytest.mark.full_after(2)
@pytest.mark.parametrize("seed", range(1, 31))
def test_the_books_of_entities_agree_after_simulated_faults(seed):
    result = run.simulated(seed, kind=EntityBank)
    assert result.payments > 10
    assert not result.broken


@pytest.mark.full
@pytest.mark.parametrize(("store", "seed"), [("local", 2), ("s3", 3)])
def test_the_books_of_entities_agree_after_real_faults_and_a_new_cluster(store, seed, tmp_path, request):
    if store == "local":
        result = run.local(seed, tmp_path, kind=EntityBank)
    else:
        result = run.on_s3(seed, tmp_path, request.getfixturevalue("s3_endpoint"), kind=EntityBank)
    assert not result.broken
    assert result.payments > 10


@pytest.mark.slow
def test_it_notices_if_entities_pay_with_ordinary_calls():
    assert not run.simulated(1, ["checkpoint"], kind=CarelessBank).broken
    results = (run.simulated(seed, ["kill_sandbox"], kind=CarelessBank) for seed in range(1, 31))
    assert any("total" in result.broken for result in results)


def finds(rule):
    return any(rule in run.simulated(seed, ["kill_sandbox", "kill_node"]).broken for seed in range(1, 31))


@pytest.mark.slow
def test_it_notices_if_duplicates_run(monkeypatch):
    classify = stored_calls.classify
    monkeypatch.setattr(stored_calls, "classify", lambda *call: classify(*call).replace("duplicate", "new"))
    assert finds("repeated")


@pytest.mark.full
def test_it_notices_if_calls_leave_before_they_are_stored(monkeypatch):
    def send_immediately(self):
        self.take_new()
        self._on_stored(math.inf, is_stored=True)

    monkeypatch.setattr(Outbox, "_store", send_immediately)
    assert finds("never debited")


@pytest.mark.slow
def test_it_notices_if_a_failed_timer_is_dropped(monkeypatch):
    monkeypatch.setattr(TimerCall, "_to_keep", lambda _: None)
    assert finds("lost")


@pytest.mark.full
def test_it_notices_if_a_retry_is_not_atomic(monkeypatch):
    def in_two_checkpoints(self, ids, *, retry):
        records = list(filter(None, map(self.failed.take, ids)))
        if retry:
            self.store_then(lambda _: [self.add(one.receiver, one.method, one.arguments) for one in records])
        return [record.id for record in records]

    monkeypatch.setattr(Outbox, "settle_failed", in_two_checkpoints)
    assert finds("lost")
