"""Stored calls that fail are kept, and can be retried or discarded."""

import asyncio
import logging
import os
import re
import sys
import time
from dataclasses import dataclass

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import Past
from superlearner.sandbox.actors.stored_calls import stored_arguments
from superlearner.sandbox.actors.stored_calls.failed_calls import FailingCall
from superlearner.sandbox.actors.timers import timers_here
from superlearner.sandbox.actors.turns.actor_turns import ActorTurn
from superlearner.testing import VirtualCluster

slow = pytest.mark.slow


@dataclass
class Invoice:
    number: str


class Unloadable:
    def __reduce__(self):
        return int, ("not a number",)


class Gateway:
    def __init__(self):
        self.outage = "raise"
        self.attempts = 0
        self.charged = []

    def set_outage(self, outage):
        self.outage = outage

    def bill(self, other, invoices, method="charge"):
        for invoice in invoices:
            sl.call_later(0, getattr(other, method), invoice)

    def run(self, function, *args):
        return function(self, *args)

    def charge(self, invoice):
        self.attempts += 1
        if self.outage == "raise":
            raise ConnectionError("the <card> processor is unreachable")
        if self.outage == "exit":
            os._exit(1)
        self.charged.append(invoice)

    async def wait(self, seconds):
        self.charged.append(seconds)
        await asyncio.sleep(seconds)

    async def block(self, seconds):
        self.charged.append(seconds)
        time.sleep(seconds)  # noqa: ASYNC251


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


@pytest.fixture
def shop(simulated):
    return simulated.actor(Gateway, name="shop", durable=True, node="alpha")


@pytest.fixture
def gateway(simulated):
    return simulated.actor(Gateway, name="gateway", durable=True, node="beta")


def failed(cluster):
    cluster.wait_for_deliveries(timeout=100)
    return cluster.failed_calls()


def without_savepoints(monkeypatch, actor):
    """Have the actor's running method hold back its checkpoints, as if its savepoint had failed."""
    name = actor.run(lambda _: timers_here().actor).result()
    begin = ActorTurn.begin

    def begin_uncovered(turn):
        begin(turn)
        turn.has_savepoint = timers_here().actor != name

    monkeypatch.setattr(ActorTurn, "begin", begin_uncovered)


def alerts(cluster, rule):
    cluster.sleep(3)
    return " ".join(alert.summary for alert in cluster.alerts("firing") if alert.rule == rule)


def reports(cluster, kind="failed_call_kept"):
    cluster.sleep(0.1)
    return " ".join(f"{event.reason}. {event.detail['advice']}" for event in cluster.events(kind=kind))


def losses(cluster):
    return reports(cluster, "state_lost")


# -- Keeping, retrying and discarding


def test_every_failed_call_is_found_after_a_failover(simulated, shop, gateway):
    invoices = [*range(299), Invoice("in an object")]
    shop.bill(gateway, invoices)
    simulated.wait_for_deliveries(timeout=60)
    simulated.chaos.kill_node("beta")
    calls = failed(simulated)
    assert [call.args for call in calls] == [(invoice,) for invoice in invoices]
    assert repr(calls[-1]) == (
        "<FailedCall gateway.charge(Invoice(number='in an object')) from shop: "
        "ConnectionError: the <card> processor is unreachable>"
    )
    assert gateway.attempts == 0  # each was undone
    table = calls._repr_html_()
    assert "the &lt;card&gt; processor" in table
    assert "the first 50 of 300" in table


def test_a_burst_of_failures_is_reported_in_a_few_events(simulated, shop, gateway):
    for bursts in (1, 2):
        shop.bill(gateway, range(30))
        failed(simulated)
        simulated.sleep(11)
        assert reports(simulated).count("raised ConnectionError") == 5 * bursts
        assert reports(simulated).count("25 stored calls raised within 10 s") == bursts
        assert simulated.sandbox("gateway").logs().count("from shop raised:") == 5 * bursts
    assert all("raise ConnectionError" in call.traceback for call in failed(simulated))


def test_the_alert_resolves_once_the_list_is_retried(simulated, shop, gateway):
    shop.bill(gateway, ["kept"])
    calls = failed(simulated)
    assert alerts(simulated, "failed_calls")
    gateway.set_outage(None).result()
    calls.retry()
    assert failed(simulated) == []
    assert not alerts(simulated, "failed_calls")


def test_a_retry_runs_once_and_a_second_failure_has_a_new_id(simulated, shop, gateway):
    shop.bill(gateway, ["kept", "discarded"])
    first, unwanted = failed(simulated)
    assert "gateway holds 2 failed calls" in alerts(simulated, "failed_calls")
    assert [unwanted.discard(), unwanted.discard(), unwanted.retry()] == [True, False, False]
    assert first.retry()
    (second,) = failed(simulated)
    assert (second.holder, second.sender, second.may_have_run) == ("gateway", "shop", False)
    assert second.id != first.id
    assert not first.retry()

    gateway.set_outage(None).result()
    assert [second.retry(), second.retry()] == [True, False]
    simulated.chaos.kill_sandbox("gateway")
    assert failed(simulated) == []
    assert (gateway.charged, gateway.attempts) == (["kept"], 1)
    assert not alerts(simulated, "failed_calls")
    assert not alerts(simulated, "lost_state")


def test_a_lost_error_reply_neither_hides_nor_repeats_the_failure(simulated, shop, gateway):
    with simulated.chaos.lose_messages("gateway", "shop"):
        shop.bill(gateway, [1]).result()
        simulated.sleep(0.1)
    assert [call.attempts for call in failed(simulated)] == [1]


def test_a_call_that_does_not_load_is_kept_through_a_reload(simulated, shop, gateway):
    class Reloaded(Gateway):
        pass

    class Local(Unloadable):
        pass

    shop.run(lambda self, other: self.bill(other, [(Local(), Invoice("1"))]), gateway)
    (before,) = failed(simulated)
    assert "cannot be unpickled" in before.error
    simulated.sandbox("gateway").reload(Reloaded)
    assert [call.id for call in failed(simulated)] == [before.id]
    with pytest.raises(errors.NotSerializable):
        _ = before.args


def test_a_dropped_call_is_kept_by_its_sender(simulated, shop, gateway):
    simulated.destroy_sandbox("gateway")
    shop.bill(gateway, [1])
    (call,) = failed(simulated)
    assert (call.holder, call.receiver, call.may_have_run) == ("shop", "gateway", True)
    assert "It may have run" in simulated.failed_calls(shop)._repr_html_()
    assert "may have run: check the receiver before you retry" in reports(simulated)
    gateway = simulated.actor(Gateway, name="gateway", durable=True)
    gateway.set_outage(None).result()
    call.retry()
    assert failed(simulated) == []
    assert gateway.charged == [1]


def test_a_sender_that_crashes_before_it_has_saved_a_drop_loses_no_call(
    simulated, shop, gateway, monkeypatch
):
    monkeypatch.setattr(stored_calls, "MAX_DEATHS", 1)
    shop.bill(gateway, [5, 0], "wait").result()
    without_savepoints(monkeypatch, shop)
    shop.wait(30)  # prevents a checkpoint
    simulated.sleep(1)
    simulated.chaos.kill_sandbox("gateway")
    simulated.sleep(10)
    assert len(simulated.failed_calls("shop")) == 1
    simulated.chaos.kill_sandbox("shop")
    assert failed(simulated) == []
    assert gateway.charged == [5, 0]


def test_an_actor_that_cannot_be_read_is_named(simulated, shop):
    gateway = simulated.actor(Gateway, name="gateway", durable=True, restart="temporary")
    shop.bill(gateway, [1])
    failed(simulated)
    simulated.chaos.kill_sandbox("gateway")
    simulated.sleep(1)
    for actor in (None, "gateway"):
        with pytest.raises(errors.SandboxDown, match=r"could not be read: gateway \(.*skip_unreadable=True"):
            simulated.failed_calls(actor)
        calls = simulated.failed_calls(actor, skip_unreadable=True)
        assert list(calls.unreadable) == ["gateway"]
        assert "gateway could not be read" in calls._repr_html_()
    with pytest.raises(errors.NoSandbox):
        simulated.failed_calls("nobody")
    simulated.sandbox("gateway").restart(skip_call=True)
    assert len(failed(simulated)) == 1


def test_a_listing_waits_for_a_holder_that_restarts(simulated, shop, gateway):
    shop.bill(gateway, [1])
    failed(simulated)
    simulated.chaos.kill_node(simulated.sandbox("gateway").info().node)
    assert len(simulated.failed_calls()) == 1


@pytest.mark.parametrize(("limit", "value"), [("MAX_CALLS", 2), ("MAX_BYTES", 2500)])
def test_beyond_the_limits_the_oldest_are_deleted(simulated, shop, gateway, monkeypatch, limit, value):
    monkeypatch.setattr(stored_calls, limit, value)
    for letter in "abc":
        shop.bill(gateway, [letter * 1000])
        calls = failed(simulated)
    assert [call.args[0][0] for call in calls] == ["b", "c"]
    unit = "2 calls" if limit == "MAX_CALLS" else "MiB"
    assert re.search(f"deleted the oldest 1 of its failed calls.* limit of .*{unit}", losses(simulated))
    gateway.set_outage(None).result()  # not overloaded


@slow
def test_the_work_of_a_listing_is_proportional_to_its_length(simulated, gateway):
    def keep(_, count):
        table = timers_here().outbox.failed
        for _ in range(count):
            table.add(FailingCall("a", "b", "c", b"", Past()), error="", at=0)

    def steps(added, total):
        gateway.run(keep, added).result()
        count = 0

        def note(*_):
            nonlocal count
            count += 1

        async def listing():
            sys.setprofile(note)
            try:
                return await simulated.awaited().failed_calls("gateway")
            finally:
                sys.setprofile(None)

        assert len({call.id for call in simulated.run(listing())}) == total
        return count

    short = steps(1000, 1000)
    assert 5 < steps(9000, 10_000) / short < 12


# -- Why and how often


def test_a_failed_call_keeps_its_cause_and_counts_its_attempts(simulated, shop):
    class Notifier:
        async def charge(self, invoice):
            async def send_mail():
                raise ConnectionError(f"no mail for {invoice}")

            async with asyncio.TaskGroup() as group:
                group.create_task(send_mail())

    shop.bill(simulated.actor(Notifier, name="notifier", durable=True, node="beta"), ["<tea>"])
    for attempts in (1, 2, 3):
        (call,) = failed(simulated)
        assert call.attempts == attempts
        call.retry()
    failed(simulated)
    simulated.chaos.kill_node("beta")
    calls = failed(simulated)
    assert "4 attempts: ExceptionGroup" in repr(calls[0])
    assert "ConnectionError: no mail for <tea>" in calls[0].traceback
    assert calls[0].traceback.count("in send_mail") == 1
    assert "no mail for &lt;tea&gt;" in calls._repr_html_()


def test_tracebacks_are_bounded_and_displace_no_call(simulated, shop, monkeypatch):
    class Verbose:
        def charge(self, _):
            raise ValueError("\ud800" + "long " * 10_000)

    monkeypatch.setattr("superlearner.sandbox.actors.stored_calls.failed_calls.MAX_TRACEBACKS", 10_000)
    verbose = simulated.actor(Verbose, name="verbose", durable=True)
    shop.bill(verbose, range(3))
    first, _, third = failed(simulated)
    assert len(first.traceback.encode()) <= 8000
    assert "ValueError: ?long" in first.traceback
    assert "in charge" in first.traceback
    assert "was not kept" in third.traceback
    first.discard()
    third.retry()
    assert "in charge" in failed(simulated)[-1].traceback


# -- Retrying a list


def test_a_list_retries_each_call_once_and_names_those_that_it_skips(simulated, shop, gateway, caplog):
    async def tick(self):
        asyncio.get_running_loop().call_later(0.5, [].clear)  # running work, so it is not undone
        raise ConnectionError

    caplog.set_level(logging.INFO, "superlearner")
    gone = simulated.actor(Gateway, name="gone", durable=True)
    simulated.destroy_sandbox("gone")
    shop.bill(gone, ["dropped"])
    shop.bill(gateway, range(3))
    gateway.run(lambda self: (sl.call_later(1, self.run, tick), sl.call_later(2, self.charge, "timed"))[:0])
    calls = failed(simulated)
    calls[0].discard()

    retries = calls.retry()
    assert [call.args for call in retries.retried] == [(1,), (2,), ("timed",)]
    assert [call.method for call in retries.skipped] == ["run", "charge"]
    assert "skipped gateway.run(" in caplog.text
    assert "was not undone; gone.charge('dropped'), as it may have run" in caplog.text
    assert repr(calls.retry()) == "<Retries: 0 retried, 2 skipped>"
    assert sorted(call.attempts for call in failed(simulated)) == [1, 1, 2, 2, 2]

    gateway.set_outage(None).result()
    result = simulated.ops.retry_failed_calls()
    assert (result.retried, [row.holder for row in result.skipped]) == (3, ["gateway", "shop"])
    assert len(failed(simulated)) == 2
    assert gateway.charged == [1, 2, "timed"]


def test_a_retried_timer_that_is_not_undone_is_skipped_from_then_on(simulated, gateway):
    async def tick(self):
        if self.outage is None:
            asyncio.get_running_loop().call_later(0.5, [].clear)
        raise ConnectionError

    gateway.run(lambda self: sl.call_later(0, self.run, tick)).result()
    simulated.sleep(1)
    gateway.set_outage(None).result()
    assert failed(simulated).retry().retried
    for _ in range(2):
        (call,) = failed(simulated).retry().skipped
        simulated.sleep(1)
        gateway.set_outage("raise").result()
        call.retry()


def test_a_holder_that_hangs_does_not_keep_a_list_from_retrying_the_others(
    simulated, shop, gateway, monkeypatch
):
    without_savepoints(monkeypatch, gateway)
    shop.bill(gateway, [1])
    gateway.bill(shop, [2])
    calls = failed(simulated)
    shop.set_outage(None).result()
    gateway.wait(86_400)
    simulated.sleep(1)
    with pytest.raises(errors.CallTimeout, match="1 of the listed calls"):
        calls.retry()
    assert shop.charged == [2]


def test_even_an_empty_list_is_retried_asynchronously(simulated):
    async def retry():
        return await (await simulated.awaited().failed_calls()).retry()

    assert simulated.run(retry()).retried == []


@pytest.mark.parametrize("skew", [0, 3600])
def test_pages_end_with_the_calls_that_existed_at_first(simulated, shop, gateway, skew):
    def set_clock(_):
        failures = timers_here().outbox.failures
        failures._now = lambda now=failures._now: now() + skew

    shop.run(set_clock).result()
    shop.bill(gateway, range(5))
    gateway.bill(shop, range(5, 9))
    failed(simulated)
    visited = []
    cursor = None
    while len(visited) < 30:
        page = simulated.ops.list_failed_calls(limit=2, cursor=cursor)
        for row in page.calls:
            visited.append(row.call)
            simulated.ops.retry_failed_call(row.holder, call=row.id)
        gateway.bill(shop, ["later"])
        failed(simulated)
        if (cursor := page.next) is None:
            break
    assert visited == [f"charge({number})" for number in range(9)]


def test_a_later_holder_is_listed_from_its_first_call(simulated, shop, gateway):
    gateway.bill(shop, ["older"])
    failed(simulated)
    shop.bill(gateway, ["newer"])
    failed(simulated)
    rest = simulated.ops.list_failed_calls(cursor=simulated.ops.list_failed_calls(limit=1).next)
    assert [row.call for row in rest.calls] == ["charge('older')"]


# -- Calls that hang


def mailer_class(*, is_fixed):
    @dataclass
    class Address:
        host: str

    class Mailer:
        sent = ()

        def confirm(self, mailer, host):
            sl.call_later(0, mailer.send, Address(host))

        async def send(self, address):
            self.sent += ((address.host, isinstance(address, Address)),)
            if address.host == "silent" and not is_fixed:
                await asyncio.sleep(86_400)

    return Mailer


def test_a_call_can_be_discarded_while_its_holder_hangs(simulated, shop, gateway):
    shop.bill(gateway, [1])
    (call,) = failed(simulated)
    gateway.wait(86_400)
    simulated.sleep(1)
    assert call.discard()
    simulated.chaos.kill_sandbox("gateway")
    simulated.sleep(5)
    assert simulated.failed_calls() == []


def test_a_skip_frees_an_actor_for_the_reload_that_fixes_it(simulated):
    broken = mailer_class(is_fixed=False)
    shop, mailer = (simulated.actor(broken, name=name, durable=True) for name in ("shop", "mailer"))
    for host in ("before", "silent", "after"):
        shop.confirm(mailer, host).result()
    sandbox = simulated.sandbox("mailer")
    sandbox.restart()
    with pytest.raises(errors.CallTimeout, match=r"restart\(skip_call=True\)"):
        simulated.wait_for_deliveries(timeout=10)
    with pytest.raises(errors.ReloadFailed, match=r"restart\(skip_call=True\)"):
        sandbox.reload(mailer_class(is_fixed=True))

    sandbox.restart(skip_call=True)
    (call,) = failed(simulated)
    assert "skipped" in call.error
    assert "Later calls continue, and it has changed no state." in reports(simulated)
    assert [host for host, _ in mailer.sent] == ["before", "after"]
    sandbox.reload(mailer_class(is_fixed=True))
    call.retry()
    assert failed(simulated) == []
    assert mailer.sent[2:] == (("silent", True),)


@pytest.mark.parametrize(("senders", "hangs"), [(1, 2), (2, 1)])
def test_each_call_that_hangs_needs_only_one_skip(simulated, gateway, senders, hangs):
    shops = [simulated.actor(Gateway, name=f"shop-{index}", durable=True) for index in range(senders)]
    for shop in shops:
        shop.bill(gateway, [0, 0, 0] + [86_400] * hangs, "wait")
    for _ in range(senders * hangs):
        simulated.sleep(3)
        simulated.sandbox("gateway").restart(skip_call=True)
    simulated.wait_for_deliveries(timeout=10)
    assert len(simulated.failed_calls()) == senders * hangs
    assert gateway.charged == [0, 0, 0] * senders


def test_a_call_that_finishes_during_the_restart_is_not_skipped(simulated, shop, gateway):
    shop.bill(gateway, [3], "wait").result()
    simulated.sleep(1)
    simulated.sandbox("gateway").restart(skip_call=True)
    assert failed(simulated) == []
    assert gateway.charged == [3]


def test_a_skip_lasts_until_the_call_is_sent_again(simulated, shop, gateway):
    shop.bill(gateway, [86_400], "wait").result()
    simulated.sleep(1)
    with simulated.chaos.lose_messages("shop", "gateway"):
        simulated.sandbox("gateway").restart(skip_call=True)
        simulated.sleep(1)
        simulated.chaos.kill_node("beta")
        assert gateway.charged == []
    assert len(failed(simulated)) == 1


def test_a_holder_that_hangs_is_listed_and_says_how_to_free_it(simulated, shop, gateway, monkeypatch):
    without_savepoints(monkeypatch, gateway)
    shop.bill(gateway, [1])
    failed(simulated)
    shop.bill(gateway, [86_400], "wait").result()
    simulated.sleep(1)
    (call,) = simulated.failed_calls()
    with pytest.raises(errors.CallTimeout, match=r"repeating it is harmless.*skip_call=True"):
        call.discard()


def test_a_slow_receiver_does_not_delay_the_alert_for_a_dead_one(simulated, shop, gateway):
    dead = simulated.actor(Gateway, name="dead", durable=True, restart="temporary")
    simulated.chaos.kill_sandbox("dead")
    shop.bill(gateway, [10] * 20, "wait")
    shop.bill(dead, [1]).result()
    simulated.sleep(67)
    assert "1 stored call pending, starting with dead.charge()" in alerts(simulated, "undelivered_calls")


# -- Interventions


@pytest.mark.parametrize("how", ["destroyed", "replaced", "reset", "released"])
def test_an_intervention_reports_the_failed_calls_that_it_loses(simulated, shop, how):
    name = None if how == "released" else "gateway"
    gateway = simulated.actor(Gateway, name=name, durable=True, restart="temporary")
    shop.bill(gateway, [1, 2]).result()
    assert len(failed(simulated)) == 2
    if how == "destroyed":
        simulated.destroy_sandbox(name)
    elif how == "replaced":
        simulated.actor(Gateway, name=name, durable=True, if_exists="replace")
    elif how == "reset":
        simulated.chaos.kill_sandbox(name)
        simulated.sleep(1)
        simulated.sandbox(name).reset()
    else:
        del gateway
    assert not alerts(simulated, "failed_calls")
    assert "with 2 failed calls, as last reported. Its failed calls are lost" in losses(simulated)


def test_a_restore_reports_the_failed_calls_that_it_revives(simulated, shop):
    gateway = simulated.actor(Gateway, name="gateway", durable=True, checkpoint=sl.Checkpoint(keep=9))
    shop.bill(gateway, [1])
    (call,) = failed(simulated)
    sandbox = simulated.sandbox("gateway")
    saved = sandbox.checkpoint()
    call.discard()
    sandbox.restore(saved["epoch"], saved["seq"])
    assert "It now holds the 1 failed call of its checkpoint" in losses(simulated)
    assert [one.id for one in failed(simulated)] == [call.id]


# -- Upgrades and refusals


def release(number):
    class Ledger:
        total = 0

        def book(self, amount):
            self.total += amount

    class Shop:
        def __init__(self, ledger):
            self.ledger = ledger
            self.branches = sl.DurableDict(web=[ledger])

        def sell(self, amount):
            memo = {"memo": "web"} if number > 1 else {}
            sl.call_later(0, self.ledger.book, amount, **memo)

        def sell_through(self, ledger, **kwargs):
            sl.call_later(0, (ledger or self.branches["web"][0]).book, 10, **kwargs)

    if number > 1:
        Ledger.book = lambda self, amount, memo="": setattr(self, "total", self.total + amount)  # noqa: ARG005
    return Ledger, Shop


def test_a_compatible_upgrade_of_both_actors_loses_nothing(simulated):
    options = {"durable": True, "if_exists": "reload"}
    for number in (1, 2):
        ledger_class, shop_class = release(number)
        ledger = simulated.actor(ledger_class, name="ledger", **options)
        shop = simulated.actor(shop_class, ledger, name="shop", **options)
        shop.sell(10).result()
    simulated.chaos.kill_sandbox("shop")
    shop.sell(10).result()
    shop.sell_through(None, memo="branch").result()
    with pytest.raises(errors.InvalidSpec, match="do not fit"):
        shop.sell_through(ledger, note="a new proxy still checks").result()
    assert failed(simulated) == []
    assert ledger.total == 40


def test_a_proxy_in_a_failed_call_does_not_veto_its_retry_after_an_upgrade(simulated, shop):
    options = {"durable": True, "if_exists": "reload"}

    def refunder(is_fixed):
        class Refunder:
            def charge(self, ledger):
                if not is_fixed:
                    raise ConnectionError
                sl.call_later(0, ledger.book, 10, memo="refund")

        return simulated.actor(Refunder, name="refunder", **options)

    ledger = simulated.actor(release(1)[0], name="ledger", **options)
    shop.bill(refunder(is_fixed=False), [ledger])
    (call,) = failed(simulated)
    simulated.actor(release(2)[0], name="ledger", **options)
    refunder(is_fixed=True)
    call.retry()
    assert failed(simulated) == []
    assert ledger.total == 10


def test_a_refusal_names_the_limit_that_applies(simulated, shop, gateway, monkeypatch):
    monkeypatch.setattr(stored_arguments, "MAX_BYTES", 1000)
    with pytest.raises(errors.MessageTooLarge) as refused:
        shop.bill(gateway, [bytes(2000)]).result()
    assert "message-limit" not in str(refused.value)

    monkeypatch.setattr(stored_calls, "MAX_CALLS", 1)
    shop.bill(gateway, [5, 5], "wait").result()
    with pytest.raises(errors.Overloaded, match="the limit of 1 calls"):
        shop.bill(gateway, [1]).result()


# -- Real processes


@pytest.fixture
def pair(cluster):
    options = {"durable": True, "if_exists": "replace", "shutdown": 0.5}
    yield [cluster.actor(Gateway, name=name, **options) for name in ("shop", "gateway")]
    for name in ("shop", "gateway"):
        cluster.destroy_sandbox(name)


@slow
def test_an_actor_whose_event_loop_is_blocked_is_listed_and_freed(cluster, pair):
    shop, gateway = pair
    large = os.urandom(2**20)
    shop.bill(gateway, [large, 1])
    failed(cluster)
    shop.bill(gateway, [86_400], "block").result()
    while not cluster.sandbox("gateway").inspect(timeout=30).running:
        time.sleep(0.05)
    assert [call.args for call in cluster.failed_calls()] == [(large,), (1,)]

    cluster.sandbox("gateway").restart(skip_call=True)
    first, _, skipped = failed(cluster)
    assert skipped.method == "block"
    gateway.set_outage(None).result()
    first.retry()
    assert len(failed(cluster)) == 2
    assert gateway.charged == [large]


@slow
def test_a_retry_that_keeps_killing_its_holder_fails_again(cluster, pair):
    shop, gateway = pair
    shop.bill(gateway, [1])
    (call,) = failed(cluster)
    gateway.set_outage("exit").result()
    call.retry()
    (again,) = failed(cluster)
    assert "died 3 times" in again.error
    assert gateway.attempts == 0  # the first attempt was undone, and the others were never saved
