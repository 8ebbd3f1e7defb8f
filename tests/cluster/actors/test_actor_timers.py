"""`call_later`: timers that are part of an actor's state."""

# ruff: noqa: T201 - the output of a sandbox shows effects outside its state

import asyncio
import enum
import os
import pickle
import threading
import time
from functools import partial

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.core.fault_kinds import Step
from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.sandbox.actors.timers import Timers
from superlearner.testing import VirtualCluster, explore
from superlearner.testing.nemesis import reminders, runner
from superlearner.testing.nemesis.fault_schedule import FaultSchedule
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.host_loop import HostLoop


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


def alerts(cluster):
    return " ".join(alert.summary for alert in cluster.alerts("firing") if alert.sandbox)


class Clock:
    def __init__(self, delay=None):
        self.rung, self.handles = [], {}
        if delay is not None:
            self.set(delay, "init")

    def set(self, delay, label, method="_ring"):
        self.handles[label] = sl.call_later(delay, getattr(self, method), label=label)
        return self.handles[label]

    def cancel(self, label):
        return self.handles[label].cancel()

    def run(self, function, *args):
        return function(self, *args)

    def _ring(self, label):
        assert time.time() >= self.handles[label].when()
        print("ring", label)
        self.rung.append(label)

    async def ring_async(self, label):
        await asyncio.sleep(1)
        self._ring(label)

    def fail(self, label):
        self.rung.append(label)
        raise ValueError("no bell")

    def crash(self, label):
        print("crash")
        os._exit(1)

    @sl.read_only
    def get(self):
        return self.rung


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("options", [{"durable": False}, {}, {"max_concurrency": 5, "durable": False}])
def test_timers_run_once_in_order_whatever_happens_to_the_actor(simulated, options):
    clock, sandbox = simulated.actor(Clock, 40, name="it", **options), simulated.sandbox("it")
    for delay, label in [("42 s", "last"), (41, "cancelled"), (41, "plain"), (-1, "overdue")]:
        clock.set(delay, label).result()
    clock.set(45, "async", "ring_async").result()
    for step in (
        lambda: simulated.chaos.kill_sandbox("it"),
        lambda: simulated.chaos.kill_node(sandbox.info().node),
        sandbox.migrate,
        lambda: sandbox.reload(type("New", (Clock,), {})),
        sandbox.roll_back,
        sandbox.restart,
    ):
        sandbox.checkpoint()
        step()
        simulated.sleep(5)
    assert [clock.cancel(label).result() for label in ("cancelled", "cancelled", "overdue")] == [1, 0, 0]
    simulated.sleep(20)
    assert clock.get().result() == ["overdue", "init", "plain", "last", "async"]
    assert not simulated.events(kind="state_lost") + simulated.events(kind="state_on_self")


def test_the_effect_of_a_durable_timer_is_stored_without_a_call(simulated):
    clock = simulated.actor(Clock, 1, name="it", durable=True, checkpoint=sl.Checkpoint(every=600))
    simulated.sleep(2)
    simulated.chaos.kill_sandbox("it")
    simulated.sleep(2)
    assert (clock.rung, simulated.sandbox("it").logs().count("ring")) == (["init"], 1)


def test_a_migration_repeats_no_timer_and_a_rolled_back_one_resumes_them(simulated):
    class Ticker(Clock):
        def tick(self, label):
            print("tick", label)
            self.rung.append(label)
            self.set(0.002, label + 1, "tick")

    ticker, sandbox = simulated.actor(Ticker, name="it", durable=False), simulated.sandbox("it")
    ticker.set(0, 0, "tick").result()
    sandbox.migrate()
    ticks = [line for line in sandbox.logs().splitlines() if line.startswith("tick")]
    assert len(ticks) == len(set(ticks)) > 1
    ticker.run(lambda self: setattr(self, "rows", (n for n in ()))).result()
    with pytest.raises(sl.MoveFailed):
        sandbox.migrate()
    before = len(ticker.rung)
    simulated.sleep(0.1)
    assert len(ticker.rung) > before + 10


def test_an_interrupted_timer_runs_again_without_an_alert(simulated):
    clock = simulated.actor(Clock, name="it", durable=True)
    clock.set(0.1, "async", "ring_async").result()
    simulated.sleep(0.5)
    simulated.sandbox("it").kill("actor")
    simulated.sleep(3)
    assert (clock.rung, simulated.events(kind="state_lost")) == (["async"], [])


def test_a_timer_follows_a_wall_clock_that_is_adjusted(simulated, monkeypatch):
    offset = [0.0]
    monkeypatch.setattr(HostLoop, "unix_time", lambda loop: VirtualLoop.unix_time(loop) + offset[0])
    clock = simulated.actor(Clock)
    clock.run(lambda self: sl.call_later(10, self.run, lambda me: me.rung.append("due"))).result()
    offset[0] = -3600
    simulated.sleep(15)
    assert clock.rung == []
    offset[0] = 0
    simulated.sleep(6)
    assert clock.rung == ["due"]


def test_restore_revives_a_timer(simulated):
    clock, sandbox = simulated.actor(Clock, 5, name="it"), simulated.sandbox("it")
    saved = sandbox.checkpoint()
    assert clock.cancel("init").result()
    sandbox.restore(saved["epoch"], saved["seq"])
    simulated.sleep(6)
    assert clock.rung == ["init"]


@pytest.mark.slow
@pytest.mark.parametrize(("change", "rung"), [("set", ["init", "added"]), ("cancel", [])])
def test_a_timer_that_is_changed_outside_a_method_is_saved_once(simulated, change, rung):
    class Deferring(Clock):
        async def change_later(self):
            # Neither callback is code of the application, so neither counts as background work.
            add = partial(sl.call_later, 5, self.note, "added")
            asyncio.get_running_loop().call_later(
                2.5, add if change == "set" else self.handles["init"].cancel
            )

        def note(self, label):
            self.rung.append(label)

    clock = simulated.actor(Deferring, 7, name="it", checkpoint=sl.Checkpoint(every=0.5))
    sandbox = simulated.sandbox("it")
    clock.change_later().result()
    simulated.sleep(4)
    saved = sandbox.checkpoints().found
    simulated.sleep(1)
    assert sandbox.checkpoints().found == saved
    simulated.chaos.kill_sandbox("it")
    simulated.sleep(3)
    assert clock.rung == rung


def test_a_timer_of_setstate_joins_the_restored_ones(simulated):
    class Waking(Clock):
        def __setstate__(self, saved):
            vars(self).update(saved)
            self.set(1, "restored")

    clock = simulated.actor(Waking, 2, name="it")
    simulated.sandbox("it").restart()
    simulated.sleep(3)
    assert clock.rung == ["restored", "init"]


def test_timers_with_the_same_deadline_stay_apart_across_a_restart(simulated, monkeypatch):
    now = [0.0]
    monkeypatch.setattr(HostLoop, "unix_time", lambda _: now[0])
    clock = simulated.actor(Clock, 1, name="it")
    simulated.sandbox("it").restart()
    clock.set(1, "second").result()
    now[0] = 1.0
    simulated.sleep(2)
    assert clock.rung == ["init", "second"]


@pytest.mark.parametrize("limit", [1, 2])
def test_cancelling_a_timer_that_is_due_runs_neither_it_nor_the_next(simulated, limit):
    class Hesitant(Clock):
        async def cancel_late(self):
            await asyncio.sleep(2)
            return self.cancel("init")

    clock = simulated.actor(Hesitant, 1, max_concurrency=limit, durable=False)
    clock.set(60, "later").result()
    in_every_slot = [clock.cancel_late() for _ in range(limit)]
    assert sum(call.result() for call in in_every_slot) == 1
    simulated.sleep(1)
    assert clock.rung == []
    assert clock.cancel("later").result()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("deaths", "rung"), [(2, ["suspect"]), (3, [])])
def test_a_timer_is_dropped_for_good_at_the_third_death_while_it_runs(simulated, deaths, rung):
    class Blocking(Clock):
        async def block(self, label):
            time.sleep(3)  # noqa: ASYNC251 - the node must learn of the timer before it runs
            self.rung.append(label)

    clock = simulated.actor(Blocking, name="it", checkpoint=sl.Checkpoint(every=None))
    clock.set(0.5, "suspect", "block").result()
    simulated.sandbox("it").checkpoint()
    for _ in range(deaths):
        simulated.sleep(2)
        simulated.chaos.kill_sandbox("it")
    simulated.sleep(4)
    assert ("died 3 times" in alerts(simulated)) is (not rung)
    simulated.chaos.kill_sandbox("it")
    simulated.sleep(4)
    assert clock.rung == rung


def test_no_timer_starts_during_a_restart(simulated):
    clock = simulated.actor(Clock, 0.2, name="it")
    sandbox = simulated.sandbox("it")
    clock.run(lambda _: time.sleep(0.5))
    simulated.sleep(0.1)
    sandbox.restart()
    simulated.sleep(1)
    assert clock.rung == ["init"]
    assert sandbox.logs().splitlines()[1:] == ["ring init"]  # after the line on the first process's exit


@pytest.mark.slow
def test_a_timer_of_the_start_hook_replaces_that_of_the_previous_start(simulated):
    class Eager(Clock):
        def __actor_start__(self):
            sl.call_later(10, self.__note)

        def __note(self):
            self.rung.append("hook")

    clock = simulated.actor(Eager, name="it", durable=True)
    simulated.sandbox("it").restart()
    simulated.sleep(11)
    assert clock.rung == ["hook"]


@pytest.mark.slow
def test_a_timer_that_raises_or_lost_its_method_is_consumed_with_an_alert(simulated):
    clock = simulated.actor(type("Old", (Clock,), {"old": lambda *_, **__: None}), name="it", durable=True)
    for delay, method in enumerate(("fail", "old", "_ring"), 1):
        clock.set(delay, method, method).result()
    simulated.sandbox("it").reload(Clock, accept_edits=[Clock])
    simulated.sleep(1.5)
    assert "timer for fail() raised ValueError: no bell" in alerts(simulated)
    simulated.sleep(3)
    simulated.chaos.kill_sandbox("it")
    assert clock.rung == ["_ring"]  # the timer that raised was undone
    assert [call.method for call in simulated.failed_calls()] == ["fail", "old"]
    assert ["old()" in event.reason for event in simulated.events(kind="failed_call_kept")] == [False, True]
    assert 'raise ValueError("no bell")' in simulated.sandbox("it").logs()


@pytest.mark.slow
def test_arguments_are_copies_that_a_reload_converts(simulated):
    def define(*colours):
        colour = enum.Enum("Colour", colours)

        class Painter(Clock):
            def plan(self):
                sl.call_later(5, self.paint, items := [colour.red])
                items.clear()

            def paint(self, items):
                self.rung.append(items == [colour.red])

        return Painter

    painter = simulated.actor(define("red"), name="it", durable=True)
    painter.plan().result()
    simulated.sandbox("it").reload(define("blue", "red"))
    simulated.sleep(6)
    assert painter.rung == [True]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        (lambda _: (1, lambda: None), sl.InvalidSpec, "not a method of this actor"),
        (lambda self: (1, partial(self.get)), sl.InvalidSpec, "not a method of this actor"),
        (lambda _: (1, Clock().get), sl.InvalidSpec, "not a method of this actor"),
        (lambda self: (1, self.get, "surplus"), sl.InvalidSpec, "do not fit get"),
        (lambda self: ("soon", self.get), sl.InvalidSpec, "not a valid duration"),
        (lambda self: (float("inf"), self.get), sl.InvalidSpec, "must be finite"),
        (lambda self: (1, self.get, (n for n in ())), errors.NotSerializable, "timer's arguments"),
    ],
)
def test_a_timer_that_could_not_be_stored_is_refused(simulated, arguments, error, text):
    with pytest.raises(error, match=text):
        simulated.actor(Clock).run(lambda self: sl.call_later(*arguments(self))).result()


def test_timers_belong_to_their_actor(simulated):
    class Outer:
        def __init__(self):
            self.inner = Clock(1)

    with pytest.raises(errors.NotInProcess, match="only inside an actor"):
        Clock(1)
    with pytest.raises(sl.InvalidSpec, match="another object's method"):
        simulated.actor(Outer)
    clock, other = simulated.actor(Clock, name="it"), simulated.actor(Clock, 5)
    handle = clock.set(5, "mine").result()
    for cancel in (handle.cancel, other.run(lambda _: handle.cancel()).result):
        with pytest.raises(errors.NotInProcess, match="Only the actor 'it'"):
            cancel()


@pytest.mark.slow
def test_a_backlog_of_timers_takes_turns_with_calls(simulated):
    class Slow(Clock):
        def work(self, label):
            time.sleep(0.1)
            self.rung.append(label)

    clock = simulated.actor(Slow)
    clock.run(lambda self: [self.set(0, n, "work") for n in range(300)]).result()
    clock.run(lambda self: [self.cancel(n) for n in range(50, 300)] and self.set(0, 50, "work")).result()
    assert len(clock.rung) < 10
    simulated.sleep(6)
    assert clock.rung == list(range(51))


@pytest.mark.slow
def test_a_checkpoint_does_not_grow_with_the_number_of_timers(simulated):
    clock, sandbox = simulated.actor(Clock, name="it", durable=True), simulated.sandbox("it")
    clock.run(lambda self: all(sl.call_later(600 + n, self.run, list, [n]) for n in range(2000))).result()
    clock.set(1, "soon").result()
    assert sandbox.checkpoint()["size"] < 40_000  # the timers take more than twice that
    simulated.chaos.kill_sandbox("it")
    simulated.sleep(2)
    assert clock.rung == ["soon"]


def test_an_actor_without_timers_stores_its_bare_object(simulated, monkeypatch):
    taken, take = [], _snapshot.take
    monkeypatch.setattr(_snapshot, "take", lambda *a, **k: taken.append(take(*a, **k)) or taken[-1])
    simulated.actor(Clock, name="it", durable=True)
    assert [type(pickle.loads(state)).__name__ for state in taken[-1]["states"].values()] == ["Clock"]


@pytest.mark.slow
def test_the_effect_of_a_durable_timer_happens_once_under_faults():
    def scenario(cluster):
        clock = cluster.actor(Clock, name="it", durable=True)
        with cluster.chaos.explored():
            clock.set(0.1, "plain").result()
            clock.set(0.1, "async", "ring_async").result()
            cluster.sleep(2)
        cluster.sleep(2)
        assert clock.get().result() == ["plain", "async"]

    explore(scenario, runs=40).assert_ok()


@pytest.mark.slow
@pytest.mark.parametrize("bug", [None, "forgets", "repeats"])
@pytest.mark.full_after(1)
def test_the_nemesis_counts_the_effects_of_timers(monkeypatch, bug):
    if bug == "forgets":
        monkeypatch.setattr(Timers, "saved", lambda _, state: state)
    elif bug == "repeats":
        monkeypatch.setattr(Timers, "remove", lambda timers, key: key in timers.table)
    monkeypatch.setattr(runner, "WORKLOADS", (reminders.RemindersClient,))
    steps = tuple(Step(at, "kill_sandbox", ("actor",)) for at in (1.0, 2.0, 3.0))
    report = runner.simulate_nemesis(FaultSchedule(0, steps=steps, seconds=4.0, simulated=True))
    assert {one.promise: one.holds for one in report.verdicts}[reminders.TIMERS] is (bug is None), str(report)


# -- Real processes


def until(condition):
    while not condition():  # limited by the test's timeout
        time.sleep(0.05)


@pytest.mark.slow
@pytest.mark.parametrize("durable", [True, False])
def test_a_timer_that_kills_the_process_three_times_is_consumed(cluster, fresh, durable):
    clock, sandbox = cluster.actor(Clock, name=fresh, durable=durable), cluster.sandbox(fresh)
    clock.run(lambda self: (self.set(1, "poison", "crash"), self.set(1, "next"))).result()
    sandbox.checkpoint()
    until(lambda: "died 3 times" in alerts(cluster) and "ring next" in sandbox.logs())
    assert (clock.get().result(), sandbox.logs().count("crash\n")) == (["next"], 3)


@pytest.mark.slow
def test_a_timer_runs_after_everything_was_down(tmp_path):
    with sl.LocalSandboxManager(tmp_path) as first:
        clock = first.actor(Clock, name="it", durable=True)
        thread = lambda self: threading.Thread(target=self.set, args=(0, "thread")).start()
        clock.run(thread).result()
        until(lambda: clock.get().result() == ["thread"])
        due = clock.set(1.5, "later").result().when()
    time.sleep(max(0, due - time.time()))
    with sl.LocalSandboxManager(tmp_path) as second:
        until(lambda: second.actor("it").get().result() == ["thread", "later"])
