"""Stored calls: ``call_later`` with the method of another durable actor."""

import asyncio
import functools
import logging
import os
import re
import threading
import time
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.cluster.control import prometheus
from superlearner.cluster.control.deliveries import Deliveries
from superlearner.core.durability import stored_calls
from superlearner.sandbox.actors.stored_calls import outbox, stored_arguments
from superlearner.testing import VirtualCluster, explore
from superlearner.views.stage.layout import stage
from tests.support.cluster.plane_kit import Plane
from tests.support.cluster.replica_kit import in_a_loop

slow = pytest.mark.slow


def undescribed(method):
    return lambda *args, **kwargs: method(*args, **kwargs)  # noqa: PLW0108


class Clerk:
    def __init__(self):
        self.notes = []

    def run(self, function, *args):
        return function(self, *args)

    def send(self, other, *notes, method="note", delay=0):
        self.handles = [sl.call_later(delay, getattr(other, method), note) for note in notes]

    def note(self, note):
        if note == "crash":
            os._exit(1)
        if isinstance(note, SimpleNamespace):
            raise ValueError("no cards")  # noqa: TRY004
        self.notes.append(note)
        return threading.Lock()  # a result is discarded, so it need not be picklable

    async def note_slowly(self, seconds):
        await asyncio.sleep(seconds)
        self.notes.append(seconds)

    decorated = undescribed(note)

    @sl.read_only
    def peek(self, other=None):
        return self.notes if other is None else self.send(other, 1)


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


@pytest.fixture
def ann(simulated):
    return simulated.actor(Clerk, name="ann", durable=True, node="alpha")


@pytest.fixture
def bob(simulated):
    return simulated.actor(Clerk, name="bob", durable=True, node="beta")


@pytest.fixture
def warned(caplog):
    caplog.set_level(logging.INFO, "superlearner")
    return caplog


def alerts(cluster, *rules):
    cluster.sleep(0.5)
    rules = rules or ("lost_state", "failed_calls")
    return " ".join(alert.summary for alert in cluster.alerts("firing") if alert.rule in rules)


def delivered(cluster, actor):
    cluster.wait_for_deliveries(timeout=100)
    return actor.notes


def stopped(cluster, name):
    """Return an actor that is down until it is restarted."""
    actor = cluster.actor(Clerk, name=name, durable=True, restart="temporary")
    cluster.chaos.kill_sandbox(name)
    return actor


# -- Delivery


def test_calls_run_in_order_and_the_wait_includes_the_callers_own(simulated, ann, bob):
    ann.send(bob, *range(150))
    ann.send(bob, b"large" * 100_000, method="decorated")
    assert delivered(simulated, bob) == [*range(150), b"large" * 100_000]
    assert ann.run(lambda self: self.handles[0].cancel()).result() is False
    assert not alerts(simulated)


def test_a_call_behind_a_lost_one_waits_for_it(simulated, ann, bob):
    with simulated.chaos.lose_messages("ann", "bob"):
        ann.send(bob, "lost").result()
        simulated.sleep(0.1)
    ann.send(bob, "next").result()
    assert delivered(simulated, bob) == ["lost", "next"]


def test_that_test_fails_without_the_check_for_gaps(simulated, ann, bob, monkeypatch):
    classify = stored_calls.classify
    monkeypatch.setattr(stored_calls, "classify", lambda number, _after, last: classify(number, 0, last))
    with pytest.raises(AssertionError):
        test_a_call_behind_a_lost_one_waits_for_it(simulated, ann, bob)
    assert bob.notes == ["next"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("link", [("ann", "bob"), ("bob", "ann")])
def test_a_call_or_reply_that_is_lost_silently_is_retried(simulated, ann, bob, link):
    with simulated.chaos.lose_messages(*link):
        ann.send(bob, 1).result()
        simulated.sleep(0.1)
    assert delivered(simulated, bob) == [1]


def test_a_slow_receiver_gets_no_repeats(simulated, ann, bob):
    ann.send(bob, 13, method="note_slowly").result()
    simulated.sleep(12)
    assert simulated.sandbox("bob").inspect().queued == 0
    assert delivered(simulated, bob) == [13]


def test_a_call_does_not_leave_while_its_checkpoint_fails(simulated, ann, bob):
    async def spoil_later(self):
        asyncio.get_running_loop().call_later(1, setattr, self, "generator", (n for n in ()))

    ann.run(spoil_later).result()
    simulated.sleep(2)
    with pytest.raises(errors.NotDurable):
        ann.send(bob, 1).result()
    with pytest.raises(TimeoutError, match="checkpoint cannot be stored"):
        simulated.wait_for_deliveries(timeout=3)
    assert bob.notes == []
    ann.run(delattr, "generator").result()
    assert delivered(simulated, bob) == [1]


def test_a_call_leaves_although_its_method_then_raises(simulated, ann, bob):
    with pytest.raises(ZeroDivisionError):
        ann.run(lambda self, other: (self.send(other, 1), 1 / 0), bob).result()
    assert delivered(simulated, bob) == [1]


def test_a_delayed_call_survives_a_crash_and_can_be_cancelled(simulated, ann, bob):
    ann.send(bob, "cancelled", "late", delay=3).result()
    simulated.chaos.kill_node("alpha")
    assert ann.run(lambda self: self.handles[0].cancel()).result()
    assert delivered(simulated, bob) == []
    simulated.sleep(4)
    assert delivered(simulated, bob) == ["late"]


def test_the_wait_includes_a_call_whose_delay_has_ended_while_its_sender_is_busy(simulated, ann, bob):
    ann.send(bob, *range(5), delay=0.5)
    ann.run(lambda self: [handle.cancel() for handle in self.handles[1:]])
    ann.run(lambda self: sl.call_later(0.2, self.note_slowly, 3)).result()
    simulated.sleep(1)
    with pytest.raises(TimeoutError, match="ann has yet to store a call whose delay has ended"):
        simulated.wait_for_deliveries(timeout=0)
    assert delivered(simulated, bob) == [0]


def test_actors_without_stored_calls_keep_their_format(simulated, monkeypatch):
    monkeypatch.delattr(outbox, "WithOutbox")
    actor = simulated.actor(Clerk, durable=True)
    actor.send(actor, "own timer", delay=1).result()
    simulated.sleep(2)
    assert actor.notes == ["own timer"]
    assert "outbox" not in str(simulated.metrics())


def test_a_stored_call_shares_the_checkpoint_of_its_method(simulated, ann, bob):
    before = simulated.sandbox("ann").checkpoint()["seq"]
    for number in range(10):
        ann.send(bob, number).result()
    assert simulated.sandbox("ann").checkpoint()["seq"] - before <= 12


@pytest.mark.parametrize("name", ["ann", "bob"])
@slow
def test_a_migration_with_a_backlog_loses_and_reports_nothing(simulated, ann, bob, name):
    ann.send(bob, *[0.5] * 20, method="note_slowly").result()
    simulated.sleep(0.1)
    pause = simulated.sandbox(name).migrate().pause
    assert name == "bob" or pause < 0.5
    assert len(delivered(simulated, bob)) == 20
    assert not simulated.events(kind="messages_dropped") + simulated.events(kind="state_lost")
    assert not simulated.events(kind="failed_call_kept")


@slow
def test_an_exchange_of_calls_continues_after_its_node_is_removed(simulated):
    class Player:
        turns = 0

        def play(self, me, other, left):
            time.sleep(0.02)
            self.turns += 1
            if left > 1:
                sl.call_later(0, other.play, other, me, left - 1)

    one, two = (simulated.actor(Player, name=name, durable=True, node="alpha") for name in ("one", "two"))
    one.play(one, two, 40).result()
    simulated.remove_node("alpha")
    assert one.turns + two.turns < 40
    simulated.wait_for_deliveries(timeout=10)
    assert one.turns + two.turns == 40


@pytest.mark.slow
def test_callers_that_retry_in_another_order_create_no_money(simulated):
    class Account:
        def __init__(self, balance):
            self.balance = balance

        async def pay(self, other, amount):
            if amount > self.balance:
                return "refused"
            self.balance -= amount
            sl.call_later(0, other.deposit, amount)
            await asyncio.sleep(2)
            return "paid"

        def deposit(self, amount):
            self.balance += amount

        async def collect(self, source, target):
            await asyncio.sleep(1)
            return await source.pay(target, 70)

    ann = simulated.actor(Account, 100, name="ann", durable=True, node="alpha")
    bob = simulated.actor(Account, 0, name="bob", durable=True, node="beta")
    billing = simulated.actor(Account, 0, name="billing", durable=True, node="alpha")
    rent = billing.collect(ann, bob)
    simulated.sleep(2)
    gift = ann.pay(bob, 60)
    simulated.chaos.kill_node("alpha")
    assert (rent.result(), gift.result()) == ("refused", "paid")
    simulated.wait_for_deliveries(timeout=10)
    assert (ann.balance, bob.balance) == (40, 60)


# -- Receivers that fail


def test_a_call_that_raises_is_reported_without_the_attributes_of_its_arguments(simulated, ann, bob):
    ann.send(bob, 1, SimpleNamespace(pin="moonlight"), 2)
    assert delivered(simulated, bob) == [1, 2]
    simulated.sleep(2)  # for its node's next sample
    assert "a stored call of note() from 'ann' raised ValueError: no cards" in alerts(
        simulated, "failed_calls"
    )
    log = simulated.sandbox("bob").logs()
    assert "note(SimpleNamespace) from ann" in log
    assert "moonlight" not in f"{log} {[event.as_dict() for event in simulated.events()]}"


@pytest.mark.parametrize("has_run_here", [False, True])
@in_a_loop
async def test_a_stopped_actor_may_have_calls_unless_this_control_plane_has_seen_it_run(has_run_here):
    plane = Plane()
    plane.create("ann", checkpoint=sl.Checkpoint(durability="reply"), restart="temporary")
    plane.lose(plane.state.sandboxes["ann"].node)
    deliveries = Deliveries(plane)  # as after a restart of the cluster
    if has_run_here:
        for event in plane.published:
            deliveries.note(event)
    assert list(await deliveries.sweep()) == ([] if has_run_here else ["ann"])


def test_calls_wait_for_a_receiver_that_is_down_and_an_alert_says_so(simulated, ann):
    bob = stopped(simulated, "bob")
    ann.send(bob, 1, 2).result()
    with pytest.raises(
        errors.CallTimeout, match=r"ann has 2 stored calls pending, starting with bob.note\(\)"
    ):
        simulated.wait_for_deliveries(timeout=0)
    simulated.sleep(55)
    assert not alerts(simulated, "undelivered_calls")
    simulated.sleep(15)
    assert "2 stored calls pending" in alerts(simulated, "undelivered_calls")
    metrics = simulated.metrics()["alpha"][-1]["sandboxes"]["ann"]
    assert metrics["outbox"] == 2
    assert metrics["outbox_age"] > 60
    assert "bob" in metrics["outbox_error"]

    simulated.restart_sandbox("bob")
    assert delivered(simulated, bob) == [1, 2]
    simulated.sleep(3)
    assert not alerts(simulated, "undelivered_calls")


@slow
def test_calls_to_a_destroyed_receiver_are_dropped_and_listed(simulated, ann, bob):
    simulated.destroy_sandbox("bob")
    ann.send(bob, 1, 2).result()
    simulated.sleep(55)
    assert not alerts(simulated)
    simulated.wait_for_deliveries(timeout=15)
    simulated.sleep(2)  # for its node's next sample
    assert "dropped 2 stored calls to 'bob', as that actor no longer exists" in alerts(
        simulated, "failed_calls"
    )
    assert "Dropped the stored call bob.note(2)" in simulated.sandbox("ann").logs()


@pytest.mark.slow
def test_calls_follow_the_name_but_only_to_a_durable_actor(simulated, ann, bob):
    simulated.actor(Clerk, name="bob", if_exists="replace", durable=False)
    ann.send(bob, 1).result()
    with pytest.raises(TimeoutError, match="not durable"):
        simulated.wait_for_deliveries(timeout=1)
    new = simulated.actor(Clerk, name="bob", durable=True, if_exists="replace")
    assert delivered(simulated, new) == [1]


def test_a_full_outbox_refuses_only_ordinary_writes(simulated, ann, bob, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_CALLS", 2)
    cy = stopped(simulated, "cy")
    ann.send(cy, 1, 2, 3, 4).result()
    with pytest.raises(errors.Overloaded, match="4 stored calls pending"):
        ann.send(cy, "refused").result()
    bob.send(ann, "stored").result()
    simulated.sleep(0.5)
    assert ann.peek().result() == ann.notes == ["stored"]
    simulated.restart_sandbox("cy")
    simulated.wait_for_deliveries(timeout=10)
    ann.send(cy, 5)
    assert delivered(simulated, cy) == [1, 2, 3, 4, 5]


def test_a_full_outbox_serves_the_receiver_that_it_waits_for(simulated, ann, bob, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_CALLS", 0)

    async def call_back(self, other):
        self.notes.append(await other.run(lambda _: "served"))

    ann.run(lambda _, me, other: sl.call_later(0, other.run, call_back, me), ann, bob)
    assert delivered(simulated, bob) == ["served"]


@slow
def test_a_call_that_leaves_its_receiver_unpicklable_fails_and_is_retried_after_a_reload(simulated, ann, bob):
    class Fixed(Clerk):
        def __getstate__(self):
            return {"notes": self.notes}

    def spoil(self):
        self.generator = (n for n in ())
        self.notes.append(1)

    ann.send(bob, spoil, method="run")
    assert delivered(simulated, bob) == []
    (call,) = simulated.failed_calls()
    assert "generator" in call.error
    simulated.sandbox("bob").reload(Fixed)
    assert call.retry()
    assert delivered(simulated, bob) == [1]


def test_the_dashboard_and_prometheus_show_what_is_pending(simulated, ann):
    ann.send(stopped(simulated, "bob"), 1, 2).result()
    simulated.sleep(5)
    snapshot = simulated.snapshot()
    card = stage(snapshot)["sandboxes"]["ann"]["outbox"]
    assert re.match(r"2 stored calls pending; bob.note\(\) has waited .* s: .*'bob' has failed", card["text"])
    rows = {name: rows for name, _, _, rows in prometheus._metrics(snapshot)}
    assert rows["sandbox_outbox_length"] == [(("ann", "alpha"), 2)]
    assert 2 < rows["sandbox_outbox_age_seconds"][0][1] < 6


# -- Interventions


@pytest.mark.parametrize("how", ["destroyed", "replaced", "destroyed while down", "reset", "restored"])
def test_an_intervention_reports_the_senders_pending_calls(simulated, warned, how):
    ann = simulated.actor(
        Clerk, name="ann", durable=True, restart="temporary", checkpoint=sl.Checkpoint(keep=9)
    )
    bob = stopped(simulated, "bob")
    sandbox = simulated.sandbox("ann")
    saved = sandbox.checkpoint()
    ann.send(bob, 1).result()
    ann.send(bob, 2).result()
    ann.send(bob, 3, delay="1 hour").result()
    if how in ("destroyed while down", "reset"):
        simulated.chaos.kill_sandbox("ann")
        with pytest.raises(TimeoutError, match="ann may have some"):
            simulated.wait_for_deliveries(timeout=1)
    if how == "replaced":
        simulated.actor(Clerk, name="ann", durable=True, if_exists="replace")
    elif how == "restored":
        sandbox.restore(saved["epoch"], saved["seq"])
    elif how == "reset":
        sandbox.reset()
    else:
        simulated.destroy_sandbox("ann")
    assert "with 3 stored calls unanswered" in alerts(simulated)
    assert "with 3 stored calls unanswered" in warned.text
    simulated.wait_for_deliveries(timeout=1)


@pytest.mark.parametrize("name", ["ann", "bob"])
@pytest.mark.parametrize("how", ["restored", "destroyed"])
@slow
def test_an_intervention_warns_and_later_calls_arrive(simulated, warned, name, how):
    create = functools.partial(simulated.actor, Clerk, durable=True, checkpoint=sl.Checkpoint(keep=9))
    ann = create(name="ann")
    bob = create(name="bob")
    ann.send(bob, 1)
    simulated.wait_for_deliveries()
    saved = simulated.sandbox(name).checkpoint()
    ann.send(bob, 2)
    simulated.wait_for_deliveries()
    if how == "restored":
        simulated.sandbox(name).restore(saved["epoch"], saved["seq"])
    else:
        create(name=name, if_exists="replace")
    ann.send(bob, 3)
    kept = [1, 2] if name == "ann" else {"restored": [1], "destroyed": []}[how]
    assert delivered(simulated, bob) == [*kept, 3]
    assert f"Actor {name}: it was {how}" in warned.text
    assert not alerts(simulated)


@pytest.mark.parametrize("sender", ["runs", "has failed", "crashes afterwards"])
def test_a_restore_repeats_no_delayed_call_and_keeps_the_undelivered_ones(simulated, bob, sender):
    ann = simulated.actor(
        Clerk, name="ann", durable=True, restart="temporary", checkpoint=sl.Checkpoint(keep=20)
    )
    for note, delay in [("later", 4), ("due", 1.5), ("delivered", 0.5)]:
        ann.send(bob, note, delay=delay).result()
    saved = simulated.sandbox("ann").checkpoint()
    simulated.sleep(1)
    assert bob.notes == ["delivered"]
    with simulated.chaos.lose_messages("ann", "bob"):
        simulated.sleep(1)
        if sender == "has failed":
            simulated.chaos.kill_sandbox("ann")
            simulated.sleep(0.1)
        simulated.sandbox("ann").restore(saved["epoch"], saved["seq"])
        if sender == "crashes afterwards":
            simulated.chaos.kill_sandbox("ann")
            simulated.restart_sandbox("ann")
    ann.send(bob, "new", delay=0.1).result()
    simulated.sleep(3)
    assert delivered(simulated, bob) == ["delivered", "due", "new", "later"]
    assert "Skipped the stored call note('delivered') from ann" in simulated.sandbox("bob").logs()


def test_a_revived_call_that_may_never_have_run_is_not_skipped_silently(simulated, bob, warned):
    ann = simulated.actor(Clerk, name="ann", durable=True, checkpoint=sl.Checkpoint(keep=20))
    sandbox = simulated.sandbox("ann")
    ann.send(bob, "second", delay=2).result()
    before = sandbox.checkpoint()
    ann.send(bob, "first", delay=1.5).result()
    after = sandbox.checkpoint()
    for saved in (before, after):
        sandbox.restore(saved["epoch"], saved["seq"])
        simulated.sleep(2.5)
    assert delivered(simulated, bob) == ["second"]
    assert warned.text.count("Actor bob: it skipped a delayed call of note()") == 1


@slow
def test_a_delayed_call_runs_again_if_both_actors_are_restored(simulated):
    create = functools.partial(simulated.actor, Clerk, durable=True, checkpoint=sl.Checkpoint(keep=20))
    bob = create(name="bob")
    create(name="ann").send(bob, 1, delay=0.5).result()
    backup = {name: simulated.sandbox(name).checkpoint() for name in ("bob", "ann")}
    simulated.sleep(1)
    for name, saved in backup.items():
        simulated.sandbox(name).restore(saved["epoch"], saved["seq"])
    assert delivered(simulated, bob) == [1]


def test_after_the_wait_no_crash_sends_a_call_to_a_replaced_receiver(simulated, ann, bob):
    ann.send(bob, 1)
    simulated.sleep(0.1)
    simulated.wait_for_deliveries(timeout=0)
    simulated.actor(Clerk, name="bob", durable=True, if_exists="replace")
    simulated.chaos.kill_sandbox("ann")
    assert delivered(simulated, bob) == []


def test_an_unnamed_sender_delivers_before_it_is_released(simulated, bob, warned):
    sender = simulated.actor(Clerk, durable=True)
    sender.send(bob, *[0.02] * 100, method="note_slowly").result()
    del sender
    simulated.sleep(4)
    assert [info.id for info in simulated.sandboxes()] == ["bob"]
    assert len(bob.notes) == 100
    assert "stored call" not in warned.text


def shop_class(release):
    @dataclass
    class Order:
        item: str

        def describe(self):
            return f"{self.item} {release}"

    class Shop:
        notes = ()

        def order(self, other):
            sl.call_later(0, other.record, Order("tea"))
            sl.call_later(5, other.record, Order("cake"))

        async def record(self, order):
            self.notes += ((order.describe(), isinstance(order, Order)),)

    return Shop


def test_a_reload_converts_the_arguments_of_pending_calls(simulated):
    old = shop_class(1)
    ann, bob = (simulated.actor(old, name=name, durable=True) for name in ("ann", "bob"))
    with simulated.chaos.lose_messages("ann", "bob"):
        ann.order(bob).result()
        simulated.restart_sandbox("ann")
        new = shop_class(2)
        for name in ("ann", "bob"):
            simulated.sandbox(name).reload(new)
    simulated.sleep(6)
    assert delivered(simulated, bob) == (("tea 2", True), ("cake 2", True))
    assert not alerts(simulated, "class_mismatch")


# -- Where a call can be stored


class Greeter(Clerk):
    def __init__(self, other, fails_in=None):
        self.other = other
        self.fails_in = fails_in
        self.greet("init")

    def __actor_start__(self):
        self.greet("start")

    def greet(self, where):
        self.send(self.other, where)
        time.sleep(0.5)
        if self.fails_in == where:
            raise ValueError(where)


@pytest.mark.parametrize("where", ["init", "start"])
def test_a_creation_that_fails_sends_nothing(simulated, bob, where):
    with pytest.raises(ValueError, match=where):
        simulated.actor(Greeter, bob, where, name="greeter", durable=True)
    assert delivered(simulated, bob) == []
    assert not alerts(simulated)


def test_init_sends_once_and_a_start_hook_at_every_start(simulated, bob):
    greeter = simulated.actor(Greeter, bob, name="greeter", durable=True)
    simulated.restart_sandbox("greeter")
    greeter.send(bob, "method")
    assert delivered(simulated, bob) == ["init", "start", "start", "method"]


def test_code_outside_the_checkpoints_cannot_store_a_call(simulated, bob):
    class Eager(Clerk):
        def __setstate__(self, state):
            vars(self).update(state)
            try:
                self.send(self.other, 1)
            except errors.InvalidSpec as error:
                self.notes.append(str(error))

        def __actor_stop__(self):
            try:
                self.send(self.other, 1)
            except errors.InvalidSpec as error:
                print(error)  # noqa: T201

    eager = simulated.actor(Eager, name="eager", durable=True)
    eager.run(setattr, "other", bob).result()
    with pytest.raises(errors.InvalidSpec, match="read-only method"):
        eager.peek(bob).result()
    simulated.restart_sandbox("eager")
    assert "__setstate__ runs again" in eager.notes[0]
    assert "__actor_stop__ runs after the last checkpoint" in simulated.sandbox("eager").logs()
    assert delivered(simulated, bob) == []


def test_a_call_that_could_never_be_delivered_is_refused_when_it_is_made(simulated, ann, bob, monkeypatch):
    monkeypatch.setattr(stored_arguments, "MAX_BYTES", 1000)
    plain = simulated.actor(Clerk, name="plain", durable=False)
    calls = [
        (plain.send(bob, 1), "'plain' is not"),
        (ann.run(lambda _, other: sl.call_later(0, other.peek()), bob), "which has been made"),
        (ann.send(plain, 1), "'plain' is not"),
        (ann.send(bob, "x" * 2000), "the stored call"),
        (ann.run(lambda _, other: sl.call_later(0, other.note), bob), r"do not fit bob.note\(note\)"),
        (ann.run(lambda self, other: self.send(other, (n for n in ())), bob), "generator"),
    ]
    for call, message in calls:
        with pytest.raises((errors.InvalidSpec, errors.NotSerializable), match=f"(?i){message}"):
            call.result()
    ann.send(bob, "distributed.client")
    assert delivered(simulated, bob) == ["distributed.client"]


@slow
def test_explore_strikes_at_stored_calls(monkeypatch):
    def scenario(cluster):
        ann, bob = (cluster.actor(Clerk, name=name, durable=True) for name in ("ann", "bob"))
        with cluster.chaos.explored():
            ann.send(bob, 1, 2)
            cluster.wait_for_deliveries()
        assert bob.notes == [1, 2]

    search = functools.partial(
        explore, scenario, runs=20, faults=["lose_message", "duplicate_message", "lose_reply"]
    )
    search().assert_ok()
    monkeypatch.setattr(stored_calls, "classify", lambda *_: "new")
    assert search().outcome == "failed"


# -- Real processes


@pytest.fixture
def pair(cluster):
    return [cluster.actor(Clerk, name=name, durable=True, if_exists="replace") for name in ("ann", "bob")]


@slow
def test_threads_store_calls_and_large_ones_arrive(cluster, pair):
    def send_from_threads(self, other):
        threads = [threading.Thread(target=self.send, args=(other, *range(n, n + 50))) for n in (0, 50)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.send(other, bytes(2**20))

    ann, bob = pair
    ann.run(send_from_threads, bob).result()
    cluster.chaos.kill_sandbox("ann")
    *numbers, large = delivered(cluster, bob)
    assert sorted(numbers) == list(range(100))
    assert large == bytes(2**20)


@slow
def test_only_the_call_that_kills_its_receiver_is_dropped(cluster, pair):
    ann, bob = pair
    ann.send(bob, 1, 2, 3, "crash", 4, 5)
    assert delivered(cluster, bob) == [1, 2, 3, 4, 5]
    assert "Dropped the stored call bob.note('crash')" in cluster.sandbox("ann").logs()


@slow
def test_pending_calls_follow_promoted_actors_without_an_alarm(cluster, tmp_path):
    with sl.DualSandboxManager(cluster, state_dir=tmp_path) as manager:
        cy, di = (manager.actor(Clerk, name=name, durable=True, node="local") for name in ("cy", "di"))
        cy.send(di, *[0.01] * 100, method="note_slowly").result()
        for name in ("cy", "di"):
            manager.promote(name)
        cy.send(di, "promoted")
        assert delivered(manager, di) == [*[0.01] * 100, "promoted"]
        kinds = {event.kind for event in manager.events() if event.sandbox in ("cy", "di")}
        assert not kinds & {"state_lost", "stored_calls_diverged"}


@slow
def test_dask_futures_and_actors_of_other_clusters_are_refused(cluster, pair):
    def send_future(self, other):
        from distributed import get_client

        self.send(other, SimpleNamespace(future=get_client().submit(abs, -1)))

    ann, bob = pair
    with pytest.raises(errors.InvalidSpec, match="Dask future"):
        ann.run(send_future, bob).result()
    vars(foreign := cluster.actor("bob"))["_cluster_id"] = "another"
    with pytest.raises(errors.InvalidSpec, match="another cluster"):
        ann.send(foreign, 1).result()
