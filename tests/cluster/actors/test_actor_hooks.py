"""``__actor_start__`` and ``__actor_stop__``, and the reports of what an actor loses, on a simulated cluster."""

# ruff: noqa: T201 - the output of a sandbox outlives its objects

import asyncio
import subprocess
import sys
import time
import weakref
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner import errors
from superlearner.testing import VirtualCluster


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


def alerts(cluster):
    cluster.sleep(2)
    return {alert.rule: alert.summary for alert in cluster.alerts("firing") if alert.sandbox}


class Counter:
    n = 0

    def add(self):
        self.n += 1
        return self.n

    def train(self):
        time.sleep(60)

    async def spin(self):
        time.sleep(60)  # noqa: ASYNC251 - it blocks the event loop on purpose


class Journal(Counter):
    """Writes to a file which of its hooks ran."""

    def __init__(self, path, failing=()):
        self.path, self.failing = path, failing

    def write(self, word):
        with Path(self.path).open("a") as file:
            file.write(f"{word} ")
        if (word, self.n) in self.failing:
            raise ValueError(f"cannot {word}")

    def __actor_start__(self):
        self.write("start")

    def __actor_stop__(self):
        self.write("stop")


@pytest.fixture
def log(tmp_path):
    return tmp_path / "log"


# -- Start


def test_the_start_hook_runs_once_for_each_object_before_its_first_call(cluster, log):
    actor, sandbox = cluster.actor(Journal, log, name="it"), cluster.sandbox("it")
    for step, before in (
        (lambda: cluster.chaos.kill_sandbox("it"), ""),
        (lambda: cluster.chaos.kill_node(sandbox.info().node) or cluster.sleep(5), ""),
        (sandbox.migrate, ""),
        (lambda: sandbox.reload(Journal), "stop "),
        (sandbox.roll_back, "stop "),
    ):
        log.write_text("")
        sandbox.checkpoint()
        step()
        actor.write("call").result()
        assert log.read_text("utf-8") == f"{before}start call "


@pytest.mark.slow
def test_the_start_hook_runs_before_the_calls_that_waited_for_a_reload(cluster, log):
    class Napping(Journal):
        async def nap_and_call(self, me):
            await asyncio.sleep(0.5)
            me.write("call")
            await asyncio.sleep(0.1)

    actor = cluster.actor(Napping, log, name="it")
    actor.nap_and_call(actor)
    cluster.sleep(0.1)
    cluster.sandbox("it").reload(Napping)
    actor.add().result()
    assert log.read_text("utf-8") == "start stop start call "


def test_no_hook_runs_on_the_target_of_a_migration_that_rolls_back(cluster, log):
    class Slow(Journal):
        def __setstate__(self, saved):
            vars(self).update(saved)
            self.write("load")

    actor = cluster.actor(Slow, log, name="it", node="alpha")
    cluster.chaos.delay("beta", "scheduler", 0.4)

    async def migrate():
        moving = asyncio.ensure_future(cluster.awaited().migrate_sandbox("it", "beta"))
        while "load" not in log.read_text("utf-8"):  # noqa: ASYNC110 - nothing signals it
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.1)
        await cluster.awaited().chaos.kill_node("beta")
        await moving

    with pytest.raises(sl.MoveFailed):
        cluster.run(migrate())
    assert (actor.add().result(), log.read_text("utf-8")) == (1, "start load ")


def test_a_failing_start_hook_fails_the_creation(cluster, log):
    with pytest.raises(ValueError, match="cannot start"):
        cluster.actor(Journal, log, [("start", 0)])
    assert cluster.sandboxes() == []


def test_a_start_hook_that_never_returns_times_out(cluster):
    class Endless:
        async def __actor_start__(self):
            await asyncio.Event().wait()

    with pytest.raises(sl.StartFailed, match="timed out after 3 s"):
        cluster.actor(Endless, start_timeout=3)


@pytest.mark.parametrize("durable", [False, True])
def test_a_start_hook_that_fails_after_a_restore_keeps_the_state(cluster, log, durable):
    actor = cluster.actor(Journal, log, [("start", 1)], name="it", durable=durable)
    actor.add().result()
    cluster.sandbox("it").checkpoint()
    cluster.chaos.kill_sandbox("it")
    assert "__actor_start__ failed (ValueError: cannot start)" in alerts(cluster)["lost_state"]
    assert actor.add().result() == 2


class Clock:
    """Ticks once a second in a task, and once in a chain of timers."""

    def __init__(self):
        self.ticks = []

    async def __actor_start__(self):
        asyncio.ensure_future(self._run())  # noqa: RUF006 - its timer refers to it
        asyncio.get_running_loop().call_later(1, self._tick)

    async def _run(self):
        while True:
            await asyncio.sleep(1)
            print("task")

    def _tick(self):
        print("timer")
        asyncio.get_running_loop().call_later(1, self._tick)

    async def upload(self):
        asyncio.ensure_future(self._upload())  # noqa: RUF006

    async def _upload(self):
        await asyncio.sleep(5)
        print("uploaded")


def printed_in(cluster, seconds):
    before = cluster.sandbox("it").logs()
    cluster.sleep(seconds)
    words = cluster.sandbox("it").logs().removeprefix(before).split()
    return {word: words.count(word) for word in words}


@pytest.mark.slow
@pytest.mark.parametrize("had_hook", [False, True])
def test_a_start_hook_that_fails_after_a_reload_keeps_the_state(cluster, had_hook):
    class Starting(Counter):
        def __actor_start__(self): ...

    class Failing(Counter):
        def __actor_start__(self):
            raise ValueError("cannot start")

    actor = cluster.actor(Starting if had_hook else Counter, name="it")
    actor.add().result()
    cluster.sandbox("it").reload(Failing)
    assert actor.add().result() == 2


@pytest.mark.slow
def test_a_reload_cancels_what_the_start_hook_has_started(cluster):
    cluster.actor(Clock, name="it")
    for _ in range(3):
        cluster.sleep(1.5)
        cluster.sandbox("it").reload(Clock)
    assert printed_in(cluster, 10.5) == {"task": 10, "timer": 10}
    cluster.sandbox("it").migrate()
    assert alerts(cluster) == {}
    cluster.sandbox("it").reload(Counter, accept_edits=["Counter"])
    assert printed_in(cluster, 3) == {}


def test_work_that_a_method_began_and_the_start_hook_resumes_runs_once_after_a_reload(cluster):
    class Switched(Clock):
        is_on = False

        async def switch_on(self):
            self.is_on = True
            await super().__actor_start__()

        async def __actor_start__(self):
            if self.is_on:
                await super().__actor_start__()

    cluster.actor(Switched, name="it").switch_on().result()
    cluster.sandbox("it").reload(Switched)
    assert printed_in(cluster, 3.5) == {"task": 3, "timer": 3}
    assert alerts(cluster) == {}


def test_a_failed_reload_leaves_the_background_work_alone(cluster):
    class Broken(Clock):
        def __setstate__(self, _):
            raise ValueError

    cluster.actor(Clock, name="it")
    with pytest.raises(errors.ReloadFailed):
        cluster.sandbox("it").reload(Broken)
    assert printed_in(cluster, 3.5) == {"task": 3, "timer": 3}


@pytest.mark.slow
def test_a_task_that_a_method_started_survives_a_reload_with_an_alert(cluster):
    cluster.actor(Clock, name="it").upload().result()
    cluster.sandbox("it").reload(Clock)
    assert "task _upload survived a reload" in alerts(cluster)["unsaved_state"]
    assert printed_in(cluster, 4)["uploaded"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("hook", ["__getstate__", "__setstate__", "__reduce__"])
def test_an_async_pickling_hook_counts_as_unsaveable(cluster, hook):
    async def ignored(self, *_): ...

    broken = type("Broken", (Counter,), {hook: ignored})
    actor = cluster.actor(broken, name="it", durable=False)
    actor.add().result()
    assert f"pickle does not await Broken.{hook}" in alerts(cluster)["unsaved_state"]
    with pytest.raises(sl.MoveFailed, match="does not await"):
        cluster.migrate_sandbox("it")
    assert actor.add().result() == 2
    with pytest.raises(sl.NotDurable, match="__actor_start__"):
        cluster.actor(broken, durable=True)
    cluster.actor(Counter, name="other", durable=False)
    with pytest.raises(errors.ReloadFailed, match="does not await"):
        cluster.sandbox("other").reload(broken)


# -- Stop


class Renting(Journal):
    """Holds something that is not saved."""

    def __actor_start__(self):
        self.lease = f"lease-{self.n}"
        self.write(self.lease)

    async def __actor_stop__(self):
        self.write(f"end-{self.lease}")

    def __getstate__(self):
        return {name: value for name, value in vars(self).items() if name != "lease"}

    def __setstate__(self, state):
        vars(self).update(state)

    def pin(self):
        self.n += 1
        weakref.finalize(self, int)


@pytest.mark.parametrize("method", ["add", "pin"])
def test_a_reload_stops_the_old_object_with_its_own_code(cluster, log, method):
    class Edited(Renting):
        def __actor_stop__(self):
            self.write("edited")

    actor = cluster.actor(Renting, log, name="it")
    getattr(actor, method)().result()
    cluster.sandbox("it").reload(Edited)
    assert actor.add().result() == 2
    cluster.destroy_sandbox("it")
    assert log.read_text("utf-8") == "lease-0 end-lease-0 lease-1 edited "


def test_a_refused_reload_stops_nothing(cluster, log):
    class Broken(Journal):
        def __setstate__(self, _):
            raise ValueError

    actor = cluster.actor(Journal, log, name="it")
    with pytest.raises(errors.ReloadFailed):
        cluster.sandbox("it").reload(Broken)
    actor.add().result()
    assert log.read_text("utf-8") == "start "


@pytest.mark.slow
def test_a_reload_does_not_stop_what_no_hook_would_start_again(cluster, log):
    class Closing(Counter):
        def __actor_stop__(self):
            Journal(log).write("stop")

    actor = cluster.actor(Closing, name="it")
    cluster.sandbox("it").reload(Closing)
    actor.add().result()
    assert not log.exists()


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["raises", "hangs"])
def test_a_reload_starts_the_new_object_although_the_stop_hook_fails(cluster, log, fault):
    class Failing(Journal):
        async def __actor_stop__(self):
            await asyncio.sleep(600 if fault == "hangs" else 0)
            raise ValueError

    actor = cluster.actor(Failing, log, name="it", start_timeout=3)
    cluster.sandbox("it").reload(Journal)
    assert (actor.add().result(), log.read_text("utf-8")) == (1, "start start ")


@pytest.mark.slow
def test_a_reload_leaves_one_helper_process():
    class Helped:
        def __actor_start__(self):
            self.helper = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)

        def __actor_stop__(self):
            self.helper.communicate(b"\n")

        def __getstate__(self):
            return {}

        def helpers(self):
            return len(psutil.Process().children())

    with sl.Cluster(nodes=1) as real:
        actor = real.actor(Helped, name="it")
        for _ in range(2):
            real.sandbox("it").reload(Helped)
        assert actor.helpers().result() == 1


class Recorder(Journal):
    def record(self):
        time.sleep(0.1)

    async def wait(self):
        await asyncio.Event().wait()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("method", "limit"), [("record", 1), ("record", 2), ("wait", 2)])
def test_the_stop_hook_runs_behind_a_backlog(cluster, log, method, limit):
    actor = cluster.actor(Recorder, log, name="it", max_concurrency=limit, durable=False)
    calls = [getattr(actor, method)() for _ in range(200)]
    cluster.sleep(0.5)
    cluster.destroy_sandbox("it")
    assert log.read_text("utf-8") == "start stop "
    assert isinstance(calls[-1].exception(), sl.SuperlearnerError)
    assert cluster.events(kind="state_lost") == []


@pytest.mark.slow
@pytest.mark.parametrize("origin", ["factory", "reload"])
def test_the_stop_hook_of_a_class_that_was_unknown_at_the_start_runs_each_time(cluster, log, origin):
    class Closing(Counter):
        def __actor_stop__(self):
            Journal(log).write("stop")

    def make():
        return Closing()

    actor = cluster.actor(make if origin == "factory" else Counter, name="it")
    if origin == "reload":
        cluster.sandbox("it").reload(Closing)
    for stops in (1, 2):
        actor.add().result()
        cluster.sandbox("it").restart()
        assert log.read_text("utf-8") == stops * "stop "


def test_the_stop_hook_waits_until_cancelled_calls_have_cleaned_up(cluster, log):
    class Tidy(Journal):
        async def work(self):
            try:
                await asyncio.sleep(600)
            finally:
                await asyncio.sleep(0.1)
                self.write("cleanup")

    call = cluster.actor(Tidy, log, name="it", max_concurrency=2, durable=False).work()
    cluster.sleep(0.1)
    cluster.destroy_sandbox("it")
    assert call.exception()
    assert log.read_text("utf-8") == "start cleanup stop "


def test_a_short_backlog_runs_before_the_stop_hook(cluster, log):
    actor = cluster.actor(Recorder, log, name="it")
    calls = [actor.record() for _ in range(10)]
    calls[0].result()
    cluster.destroy_sandbox("it")
    assert [call.exception() for call in calls] == [None] * 10


@pytest.mark.parametrize("method", ["train", "spin", "add"])
def test_a_stop_hook_that_is_skipped_or_fails_is_reported(cluster, log, caplog, method):
    getattr(cluster.actor(Recorder, log, [("stop", 1)], name="it"), method)()
    cluster.sleep(0.5)
    with caplog.at_level("INFO"):
        cluster.destroy_sandbox("it")
    assert "stopped before __actor_stop__ had finished" in caplog.text


# -- Checkpoints behind a long method


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("method", ["train", "spin"])
@pytest.mark.parametrize("fault", ["kill_sandbox", "kill_node"])
def test_a_kill_behind_a_long_method_reports_the_unsaved_calls(cluster, method, fault):
    actor = cluster.actor(Counter, name="it", node="alpha", durable=False)
    cluster.sandbox("it").checkpoint()
    actor.add().result()
    getattr(actor, method)()
    cluster.sleep(3)
    getattr(cluster.chaos, fault)("it" if fault == "kill_sandbox" else "alpha")
    cluster.sleep(5)
    assert actor.n == 0
    assert "a long method held back its checkpoint" in alerts(cluster)["lost_state"]


@pytest.mark.slow_after(4)
@pytest.mark.parametrize("case", ["new", "restored", "saved", "finished", "durable", "no policy"])
def test_a_kill_that_loses_no_more_than_allowed_is_not_reported(cluster, case):
    policy = sl.Checkpoint(every=None) if case == "no policy" else sl.Checkpoint()
    actor = cluster.actor(Counter, name="it", durable=case == "durable", checkpoint=policy)
    if case != "new":
        actor.add().result()
    if case in {"restored", "saved"}:
        cluster.sandbox("it").checkpoint()
    if case == "restored":
        cluster.sandbox("it").migrate()
    assert actor.n == (case != "new")
    actor.train()
    cluster.sleep(62 if case == "finished" else 5)
    cluster.chaos.kill_sandbox("it")
    assert "lost_state" not in alerts(cluster)


# -- Concurrency


@pytest.mark.slow
def test_every_callers_async_call_waits_for_the_plain_calls_before_it(cluster):
    class Busy(Counter):
        async def ping(self):
            return self.n

    class Other:
        async def ask(self, busy):
            return await busy.ping()

    busy, other = cluster.actor(Busy, max_concurrency=10, durable=False), cluster.actor(Other)
    busy.train(), busy.add()
    own = busy.ping()
    cluster.sleep(1)
    asked = other.ask(busy)
    cluster.sleep(1)
    assert (asked.done(), own.done()) == (False, False)
    assert (asked.result(), own.result()) == (1, 1)


def test_cancel_withdraws_calls_that_wait_for_the_actor_to_run_again(cluster):
    actor = cluster.actor(Counter, name="it", workers=["alpha"])
    cluster.sandbox("it").checkpoint()
    cluster.chaos.kill_node("alpha")
    cluster.sleep(0.1)
    calls, began = [actor.add() for _ in range(3)], cluster.time()
    assert (calls[1].cancel(), cluster.time()) == (True, began)
    assert (calls[0].result(), calls[2].result()) == (1, 2)


@pytest.mark.slow
def test_cancel_withdraws_durable_calls_beyond_those_in_flight(cluster):
    actor = cluster.actor(Counter, durable=True)
    actor.train()
    calls = [actor.add() for _ in range(260)]
    assert all(call.cancel() for call in calls[245:])
    assert actor.add().result() == 246
