"""`sl.submit` on a simulated cluster: a task runs at least once, and its result changes the state exactly once."""

import asyncio
import dataclasses
import sys
import threading
import time
from functools import partial
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.core.durability import steps, stored_calls
from superlearner.errors import MessageTooLarge, NotSerializable, Overloaded
from superlearner.sandbox.actors.steps import copies, task
from superlearner.testing import VirtualCluster, explore
from tests.support.steps import run


def work(log, seconds=0, fails=0):
    """Note a run in a file, and raise in the first `fails` runs."""
    with Path(log).open("a", encoding="utf-8") as file:
        file.write("x")
    time.sleep(seconds)
    if Path(log).stat().st_size <= fails:
        raise ConnectionError("billing is down")
    return "receipt"


async def nap(seconds):
    await asyncio.sleep(seconds)
    return seconds


class Jobs:
    def __init__(self, key=None):
        self.results = []
        self.is_broken = False

    def start(self, fn, *args, then="done", **options):
        self.step = sl.submit(fn, *args, then=partial(getattr(self, then), "job"), **options)

    def done(self, job, result):
        self.results.append((job, result))
        if self.is_broken:
            raise RuntimeError("then is broken")

    def go_on(self, job, result):
        if result:
            sl.submit(max, result - 1, 0, then=partial(self.go_on, job))
        self.done(job, result)

    def weigh(self, job, result):
        time.sleep(1)
        self.done(job, len(result))

    def cancel(self):
        return self.step.cancel()

    def set_broken(self, is_broken):
        self.is_broken = is_broken

    def run(self, function):
        return function(self)

    @sl.read_only
    def read(self):
        self.start(abs, 1)


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


@pytest.fixture
def jobs(cluster):
    return cluster.actor(Jobs, name="jobs")


@pytest.fixture(params=["actor", "entity"])
def owner(request, cluster):
    if request.param == "actor":
        return cluster.actor(Jobs, name="jobs")
    return cluster.actors(Jobs, name="jobs", shards=1)["key"]


@pytest.fixture
def log(tmp_path):
    path = tmp_path / "runs"
    path.touch()
    return str(path)


def runs(log):
    return Path(log).stat().st_size


def failed(cluster):
    cluster.wait_for_deliveries(timeout=200)
    return cluster.failed_calls()


def held(cluster):
    tasks = cluster._session.simulation.plane.held_tasks._sandboxes
    return sum(len(one.held) for one in tasks.values())


# -- Results


def test_the_result_arrives_once_and_the_actor_serves_calls_meanwhile(cluster, owner, log):
    owner.start(work, log, 30).result()
    cluster.sleep(20)
    assert owner.results == []
    assert not failed(cluster)
    assert (owner.results, runs(log)) == ([("job", "receipt")], 1)
    cluster.sleep(1)
    assert held(cluster) == 0


def test_a_task_may_be_async_or_have_keywords(cluster, jobs):
    jobs.start(nap, 5).result()
    jobs.start(partial(int, base=2), "11").result()
    assert not failed(cluster)
    assert jobs.results == [("job", 3), ("job", 5)]


def test_waiting_for_deliveries_includes_the_steps_that_follow(cluster, owner):
    owner.start(abs, 2, then="go_on").result()
    assert not failed(cluster)
    assert [result for _, result in owner.results] == [2, 1, 0]


def test_a_constructor_can_submit(cluster):
    class Eager(Jobs):
        def __init__(self, key=None):
            super().__init__()
            self.start(abs, -1)

    actor = cluster.actor(Eager, name="actor")
    entity = cluster.actors(Eager, name="entities", shards=1)["key"]
    entity.set_broken(False).result()
    assert not failed(cluster)
    assert actor.results == entity.results == [("job", 1)]


def test_a_call_that_raises_keeps_its_step_as_it_keeps_its_changes(cluster, jobs):
    assert jobs.run(lambda self: (self.start(abs, -1), 1 / 0)).exception()
    assert not failed(cluster)
    assert jobs.results == [("job", 1)]


def test_a_call_that_is_undone_runs_no_task(cluster, jobs, log):
    def spoil(self):
        self.start(work, log)
        self.unpicklable = (number for number in [1])

    assert isinstance(jobs.run(spoil).exception(), NotSerializable)
    assert (failed(cluster), jobs.results, runs(log)) == ([], [], 0)


def test_large_results_reach_a_slow_actor_one_window_at_a_time(cluster, jobs, monkeypatch):
    monkeypatch.setattr(steps, "RESULT_WINDOW", 2500)
    for _ in range(6):
        jobs.start(bytes, 1000, then="weigh").result()
    cluster.sleep(0.5)
    assert len(cluster._session.simulation.plane.held_tasks._sandboxes["jobs"].sent) == 2
    assert not failed(cluster)
    assert jobs.results == [("job", 1000)] * 6


# -- Faults


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("fault", ["kill_sandbox", "migrate", "restart"])
def test_a_task_outlives_the_process_of_its_actor(cluster, jobs, log, fault):
    jobs.start(work, log, 3 * steps.SWEEP_INTERVAL).result()
    cluster.sleep(1)
    {
        "kill_sandbox": partial(cluster.chaos.kill_sandbox, "jobs"),
        "migrate": partial(cluster.migrate_sandbox, "jobs"),
        "restart": cluster.sandbox("jobs").restart,
    }[fault]()
    assert not failed(cluster)
    assert (jobs.results, runs(log)) == ([("job", "receipt")], 1)


def test_a_crash_in_then_does_not_repeat_the_task(cluster, jobs, log):
    jobs.start(work, log, then="weigh").result()
    cluster.sleep(0.5)
    cluster.chaos.kill_sandbox("jobs")
    assert not failed(cluster)
    assert (jobs.results, runs(log)) == ([("job", 7)], 1)


def test_a_task_that_keeps_losing_its_worker_fails(cluster, jobs, log):
    jobs.start(work, log, 1000).result()
    for _ in range(4):
        for node in ("alpha", "beta", "gamma"):
            cluster.sleep(3)
            cluster.chaos.kill_node(node)
    [call] = failed(cluster)
    assert "4 workers died" in call.error
    assert runs(log) == 4


@pytest.mark.parametrize("runs", [4, pytest.param(300, marks=pytest.mark.full)])
def test_explore_injects_faults_around_a_step(runs):
    def scenario(cluster):
        jobs = cluster.actor(Jobs, name="jobs")
        with cluster.chaos.explored():
            jobs.start(abs, 1, then="go_on").result()
            cluster.wait_for_deliveries()
        assert jobs.results == [("job", 1), ("job", 0)]

    explore(scenario, runs=runs).assert_ok()


@pytest.mark.slow
def test_explore_finds_that_a_task_can_run_twice(log):
    def scenario(cluster):
        Path(log).write_text("", encoding="utf-8")
        jobs = cluster.actor(Jobs, name="jobs")
        with cluster.chaos.explored():
            jobs.start(work, log).result()
            cluster.wait_for_deliveries()
        assert runs(log) == 1

    assert explore(scenario, runs=100, faults=["kill_node"]).outcome == "failed"


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("seed", range(1, 11))
def test_a_thousand_steps_take_effect_once_through_kills(seed):
    assert run.simulated(seed).broken == []


# -- Failures


def test_a_task_that_raises_is_a_failed_call_that_names_it(cluster, owner, log):
    owner.start(work, log, 0, 2).result()
    [call] = failed(cluster)
    assert (call.is_step, call.is_timer, call.is_undone, call.method) == (True, False, True, "done")
    assert ".done('job', <result of work(" in repr(call)
    assert repr(call).endswith("from a step: ConnectionError: billing is down>")
    assert "in work" in call.traceback
    assert call.args[-1].args == (log, 0, 2)
    assert "<result of work()>) raised" in cluster.sandbox(call.holder).logs()
    assert any("its step from work() to" in str(event.reason) for event in cluster.events())

    call.retry()
    [call] = failed(cluster)
    assert call.attempts == 2
    cluster.failed_calls().retry()
    assert (failed(cluster), owner.results, runs(log)) == ([], [("job", "receipt")], 3)


def test_dask_retries_a_task_as_often_as_asked(cluster, jobs, log):
    jobs.start(work, log, 0, 2, retries=2).result()
    assert (failed(cluster), runs(log)) == ([], 3)


def test_a_then_that_raises_is_undone_with_its_steps(cluster, owner):
    owner.set_broken(True).result()
    owner.start(abs, 1, then="go_on").result()
    [call] = failed(cluster)
    assert (owner.results, call.is_undone, call.has_set_timer) == ([], True, False)
    owner.set_broken(False).result()
    call.retry()
    assert (failed(cluster), owner.results) == ([], [("job", 1), ("job", 0)])


def test_a_large_result_deletes_no_failed_call(cluster, jobs, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_BYTES", 100_000)
    jobs.set_broken(True).result()
    jobs.start(abs, 1).result()
    jobs.start(bytes, 200_000).result()
    assert len(failed(cluster)) == 2


def test_a_timer_that_is_too_large_to_keep_deletes_no_other_failed_call(cluster, jobs, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_BYTES", 100_000)
    jobs.set_broken(True).result()
    jobs.start(abs, 1).result()
    [first] = failed(cluster)
    jobs.run(lambda self: sl.call_later(0, self.done, "timer", bytes(200_000))).result()
    cluster.sleep(1)
    assert [call.id for call in failed(cluster)] == [first.id]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("fn", "error"),
    [
        (partial(bytes, 2000), "MessageTooLarge"),
        (lambda: (number for number in [1]), "NotSerializable"),
        (sys.exit, "SystemExit"),
    ],
)
def test_a_task_without_a_usable_result_fails(cluster, jobs, monkeypatch, fn, error):
    monkeypatch.setattr(task, "MAX_RESULT", 1000)
    jobs.start(fn).result()
    [call] = failed(cluster)
    assert error in call.error


# -- Cancelling


def test_a_cancelled_step_does_not_reach_then(cluster, owner, log):
    owner.start(work, log, 30).result()
    cluster.sleep(1)
    assert [owner.cancel().result() for _ in range(2)] == [True, False]
    cluster.wait_for_deliveries(timeout=5)
    cluster.sleep(1)
    assert held(cluster) == 0
    cluster.sleep(30)
    assert owner.results == []


def test_the_handle_cancels_a_failed_step_and_its_retry(cluster, owner, log):
    owner.start(work, log, 5, 2).result()
    assert len(failed(cluster)) == 1
    assert (owner.cancel().result(), failed(cluster)) == (False, [])

    owner.start(work, log, 5, 2).result()
    failed(cluster).retry()
    assert owner.cancel().result()
    cluster.sleep(10)
    assert (failed(cluster), owner.results) == ([], [])


def test_deleting_an_entity_cancels_its_steps(cluster, log):
    entities = cluster.actors(Jobs, name="jobs", shards=1)
    entities["key"].start(work, log, 30).result()
    entities.delete("key")
    cluster.sleep(40)
    assert (list(entities.keys()), held(cluster)) == ([], 0)


def test_destroying_an_actor_releases_its_tasks_and_warns_only_of_those(cluster, jobs, log):
    idle = cluster.actor(Jobs, name="idle")
    idle.start(abs, 1).result()
    cluster.wait_for_deliveries()
    jobs.start(work, log, 1000).result()
    cluster.sleep(1)
    assert held(cluster) == 1
    for name in ("idle", "jobs"):
        cluster.destroy_sandbox(name)
    cluster.sleep(1)
    assert held(cluster) == 0
    [warning] = [event for event in cluster.events() if event.kind in ("state_lost", "stored_calls_diverged")]
    assert (warning.sandbox, warning.reason) == (
        "jobs",
        "it was destroyed with 1 step unfinished, as last reported",
    )


def test_the_task_of_a_step_that_a_restore_has_lost_is_released(cluster, jobs, log):
    before = cluster.sandbox("jobs").checkpoint()
    jobs.start(work, log, 1000).result()
    cluster.sleep(1)
    cluster.sandbox("jobs").restore(before["epoch"], before["seq"])
    assert held(cluster) == 1
    cluster.sleep(2 * steps.SWEEP_INTERVAL + 1)
    assert held(cluster) == 0


# -- Reloads

CODE = """
import dataclasses, time
import superlearner as sl

@dataclasses.dataclass
class Answer:
    def version(self):
        return {version!r}

def compute(seconds):
    time.sleep(seconds)
    return {result}

class Desk:
    seen = ()

    def start(self, seconds):
        sl.submit(compute, seconds, then=self.done)

    def done(self, answer):
        self.seen += ((type(answer) is Answer, answer.version()),)
"""


@pytest.fixture
def declare(cluster, monkeypatch):
    def declare(version, result="Answer()", code=CODE):
        scope = {"__name__": "__main__"}
        exec(code.format(version=version, result=result), scope)
        for name in ("Answer", "compute", "Desk"):
            monkeypatch.setattr(sys.modules["__main__"], name, scope[name], raising=False)
        return cluster.actor(scope["Desk"], name="desk", if_exists="reload")

    return declare


@pytest.mark.parametrize("migrates", [False, True])
def test_the_result_of_a_task_from_before_a_reload_has_the_new_class(cluster, declare, migrates):
    declare("old").start(10).result()
    cluster.sleep(1)
    desk = declare("new")
    if migrates:
        cluster.migrate_sandbox("desk")
    assert (failed(cluster), desk.seen) == ([], ((True, "new"),))


def test_a_retry_runs_the_reloaded_function(cluster, declare):
    declare("old", "1 / 0").start(0).result()
    assert len(failed(cluster)) == 1
    desk = declare("old")
    cluster.failed_calls().retry()
    assert (failed(cluster), desk.seen) == ([], ((True, "old"),))


def test_a_reload_that_removes_then_is_refused(declare):
    declare("old").start(1000).result()
    with pytest.raises(sl.SuperlearnerError, match=r"no method done\(\)"):
        declare("old", code=CODE.replace("done", "finish"))


# -- What is pending


def test_a_pending_step_is_shown_by_its_function(cluster, jobs):
    jobs.start(nap, 1000).result()
    with pytest.raises(sl.CallTimeout, match=r"jobs has 1 step pending, starting with nap\(\)"):
        cluster.wait_for_deliveries(timeout=70)
    assert [timer.what for timer in cluster.sandbox("jobs").inspect().timers] == [
        "nap(1000), then done('job')"
    ]
    metrics = cluster.metrics()[cluster.whereis("jobs").node][-1]["sandboxes"]["jobs"]
    assert (metrics["outbox"], metrics["outbox_steps"], metrics["outbox_call"]) == (1, 1, "nap")
    assert cluster.alerts() == []


def test_too_many_steps_make_the_actor_refuse_calls_until_they_have_run(cluster, jobs, monkeypatch):
    monkeypatch.setattr(stored_calls, "MAX_CALLS", 2)
    for _ in range(3):
        jobs.start(nap, 10).result()
    with pytest.raises(Overloaded, match="3 steps pending"):
        jobs.start(nap, 10).result()
    cluster.wait_for_deliveries()
    jobs.start(nap, 10).result()


@pytest.mark.slow
def test_an_alert_names_the_resources_that_no_worker_has(cluster, jobs, monkeypatch):
    monkeypatch.setattr(cluster._session.simulation.plane.held_tasks.workers, "can_run", lambda _: False)
    jobs.start(nap, 1000, resources={"GPU": 1}).result()
    cluster.sleep(80)
    [alert] = cluster.alerts()
    assert "{'GPU': 1.0}, which no worker has" in alert.summary
    jobs.cancel().result()
    cluster.sleep(40)
    assert all(alert.state == "resolved" for alert in cluster.alerts())


# -- Refusals


@pytest.mark.slow_after(3)
@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (lambda self: self.start(self.cancel), "is a method of the actor"),
        (lambda self: self.start(partial(self.done, 1)), "is a method of the actor"),
        (lambda self: self.start(abs(1)), "instead of a function"),
        (lambda self: self.start(abs, 1, workers=["alpha"]), "would wait forever"),
        (lambda self: self.start(int, "1", base=2), r"partial\(fn, base=...\)"),
        (lambda self: self.start(abs, 1, retries=-1), "retries=-1"),
        (lambda self: self.start(abs, 1, priority="high"), "priority='high'"),
        (lambda self: self.start(abs, 1, resources={"GPU": 0}), "positive numbers"),
        (lambda _: sl.submit(abs, 1, then=print), "is not a method of this"),
        (lambda self: sl.submit(abs, 1, then=self.done), r"do not fit done\(\)"),
    ],
)
def test_a_mistake_is_refused_at_once(jobs, mistake, message):
    with pytest.raises(sl.InvalidSpec, match=message) as raised:
        jobs.run(mistake).result()
    assert "no step was submitted" in str(raised.value)


def test_a_proxys_method_is_neither_a_task_nor_a_then(jobs):
    with pytest.raises(sl.InvalidSpec, match=r"call_later\(0, other.cancel"):
        jobs.run(lambda self: self.start(jobs.cancel)).result()
    with pytest.raises(sl.InvalidSpec, match="is not a method of this actor"):
        jobs.run(lambda _: sl.submit(abs, 1, then=jobs.set_broken)).result()


def test_arguments_that_cannot_be_stored_are_refused(cluster, jobs, monkeypatch):
    monkeypatch.setattr(copies, "MAX_BYTES", 10_000)
    with pytest.raises(MessageTooLarge, match="No step was submitted"):
        jobs.run(lambda self: self.start(len, bytes(20_000))).result()
    with pytest.raises(NotSerializable, match="the step"):
        jobs.run(lambda self: self.start(len, threading.local())).result()
    assert (failed(cluster), jobs.results) == ([], [])


def test_code_that_may_run_again_cannot_submit(cluster, owner):
    @dataclasses.dataclass
    class Starter:
        def __actor_start__(self):
            sl.submit(abs, 1, then=self.done)

        def done(self, result): ...

    with pytest.raises(sl.InvalidSpec, match="cannot submit a step"):
        owner.read().result()
    with pytest.raises(sl.InvalidSpec, match="cannot submit a step"):
        cluster.actor(Starter)


def test_an_actor_must_be_durable_and_the_remedy_works(cluster):
    with pytest.raises(sl.InvalidSpec, match='durable=True and if_exists="reload"'):
        cluster.actor(Jobs, name="jobs", durable=False).start(abs, -1).result()
    jobs = cluster.actor(Jobs, name="jobs", durable=True, if_exists="reload")
    jobs.start(abs, -1).result()
    assert (failed(cluster), jobs.results) == ([], [("job", 1)])
