"""State survives a process crash and a restore, or the loss is reported. These run the real host in virtual time."""

import asyncio
import errno
import os
import tempfile
import threading
from contextlib import suppress

import pytest

import superlearner as sl
from superlearner.core.health.state_loss import risk_of
from superlearner.errors import InvalidSpec, MoveFailed, NotDurable, ProcessDied, ReloadFailed, SandboxFailed
from superlearner.otp import Exit, GenServer, Reply, Runtime, Stop, child, monitor, supervisor
from superlearner.sandbox.actors import background_work
from superlearner.testing import VirtualCluster

REPLY = sl.Checkpoint(durability="reply")


class Hall(GenServer):
    def init(self):
        return []

    def handle_call(self, request, sender, state):
        if request == "finish":
            return Stop("normal", reply="bye")
        if request == "count":
            return Reply(len(state), state)
        state.append(request() if callable(request) else request)
        if request == "crash":
            raise ValueError("half done")
        return Reply(len(state), state)

    async def handle_cast(self, seconds, state):
        await asyncio.sleep(seconds)
        return [*state, "late"]

    async def terminate(self, reason, state):
        await asyncio.sleep(2)  # long enough for a periodic checkpoint


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=2) as running:
        yield running


def app(*, recover=True, restart="permanent", **options):
    hall = child(Hall, id="hall", name="hall", recover=recover, restart=restart)
    inner = supervisor([child(Hall, id="other", name="other"), hall], id="inner", name="inner", **options)
    return supervisor([inner])


def alerts(cluster):
    return " ".join(alert.summary for alert in cluster.alerts() if alert.state == "firing")


def crash_while_paused(shop):
    shop.pause_supervision("inner")
    shop.kill("hall")


FAULTS = {
    "exception": ({}, lambda shop: shop.call("hall", "crash")),
    "kill": ({}, lambda shop: shop.kill("hall")),
    "normal exit": ({}, lambda shop: shop.call("hall", "finish")),
    "one_for_all": ({"strategy": "one_for_all"}, lambda shop: shop.kill("other")),
    "supervisor gives up": ({"max_restarts": 0}, lambda shop: shop.kill("other")),
    "supervisor killed": ({}, lambda shop: shop.kill("inner")),
    "supervision paused": ({}, crash_while_paused),
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("recover", [True, False])
def test_a_crash_keeps_state_and_request_ids_or_raises_an_alert(cluster, fault, recover):
    options, inject = FAULTS[fault]
    shop = cluster.create_sandbox("shop", app(recover=recover, **options), checkpoint=REPLY)
    assert [shop.call("hall", "sell", request_id=id) for id in "ab"] == [1, 2]
    with suppress(ProcessDied):
        inject(shop)
    cluster.sleep(3)
    if recover:
        assert [shop.call("hall", "sell", request_id=id) for id in "bc"] == [2, 3]
        assert not cluster.events(kind="state_lost")
    else:
        assert any("'hall'" in event.reason for event in cluster.events(kind="state_lost"))
        assert "acknowledged state" in alerts(cluster)


def test_the_call_that_crashes_has_an_unknown_outcome(cluster):
    shop = cluster.create_sandbox("shop", app(), checkpoint=REPLY)
    with pytest.raises(ProcessDied, match="half done") as raised:
        shop.call("hall", "crash")
    assert not raised.value.definite


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("request_id", [None, "a"])
def test_the_call_that_crashes_gets_the_exception_as_its_cause(cluster, request_id):
    shop = cluster.create_sandbox("shop", app(), checkpoint=REPLY)
    with pytest.raises(ProcessDied) as raised:
        shop.call("hall", "crash", 60, request_id=request_id)
    assert repr(raised.value.__cause__) == "ValueError('half done')"


class Till(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        if request == "close":
            return Stop("normal", reply="bye", state=state + 10)
        if request == "crash later":
            return Reply("ok", state + 100, continue_="crash")
        return Reply(state + 1, state + 1)

    def handle_continue(self, value, state):
        raise ValueError("too late")


class AsyncTill(Till):
    async def handle_call(self, request, sender, state):
        await asyncio.sleep(0.01)
        return super().handle_call(request, sender, state)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("request_id", [None, "a"])
@pytest.mark.parametrize(("cls", "durability"), [(Till, "reply"), (AsyncTill, "reply"), (Till, "interval")])
def test_a_stop_with_a_reply_delivers_it_and_keeps_the_state(cluster, cls, durability, request_id):
    till = child(cls, name="till", recover=True)
    shop = cluster.create_sandbox("shop", till, checkpoint=sl.Checkpoint(durability=durability))
    assert shop.call("till", "sell") == 1
    assert shop.call("till", "close", request_id=request_id) == "bye"
    cluster.sleep(3)
    if request_id:
        assert shop.call("till", "close", request_id=request_id) == "bye"
    assert shop.call("till", "sell") == 12
    assert len(cluster.events(kind="host_exited")) == 1


class SlowTill(Till):
    async def handle_call(self, request, sender, state):
        await asyncio.sleep(2.5)
        return super().handle_call(request, sender, state)


def test_a_stop_waits_for_its_own_checkpoint_after_a_periodic_one(cluster):
    till = child(SlowTill, name="till", recover=True)
    shop = cluster.create_sandbox("shop", till, checkpoint=REPLY, node="alpha")
    cluster.chaos.delay("alpha", "beta", 0.02)
    assert shop.call("till", "close") == "bye"


def test_a_request_that_crashes_after_its_reply_is_tried_three_times(cluster):
    shop = cluster.create_sandbox("shop", child(Till, name="till", recover=True), checkpoint=REPLY)
    with pytest.raises(ProcessDied, match="too late"):
        shop.call("till", "crash later", 60, request_id="a")
    assert shop.call("till", "sell", 60) == 1
    assert len(cluster.events(kind="host_exited")) == 3


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "options",
    [{"name": "till"}, {"name": "Till", "recover": True}, {"id": "t", "name": "t", "recover": True}],
)
def test_reloading_a_bare_class_does_not_drop_the_options_of_its_child(cluster, options):
    shop = cluster.create_sandbox("shop", supervisor([child(Till, **options)]), checkpoint=REPLY)
    shop.call(options["name"], "sell")
    with pytest.raises(ReloadFailed) as raised:
        shop.reload(Till)
    assert all(f"{name}={value!r}" in raised.value.advice for name, value in options.items())
    shop.reload(child(AsyncTill, **{"id": "Till", **options}))
    cluster.migrate_sandbox("shop")
    assert shop.call(options["name"], "sell") == 2
    assert not alerts(cluster)


def test_a_reload_that_stops_a_process_with_a_state_raises_an_alert(cluster):
    shop = cluster.create_sandbox("shop", child(Till, id="till", name="till"))
    shop.call("till", "sell")
    shop.reload(Till, accept_edits=[Till])
    cluster.sleep(3)
    assert "a reload stopped 'till'" in alerts(cluster)
    shop.roll_back()
    assert shop.call("till", "sell") == 2


def test_a_reload_that_changes_only_the_id_of_a_child_names_the_old_id(cluster):
    shop = cluster.create_sandbox("shop", child(Till, id="old", name="till"))
    with pytest.raises(ReloadFailed, match=r"has the name 'till', .* keep id='old'"):
        shop.reload(child(Till, id="new", name="till"), accept_edits=[Till])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "stop",
    [
        lambda shop: shop.terminate_child("inner", "hall"),
        lambda shop: shop.terminate_child("root", "inner"),
        lambda shop: shop.call("hall", "finish"),
    ],
)
def test_a_deliberate_stop_is_not_a_crash(cluster, stop):
    shop = cluster.create_sandbox("shop", app(restart="transient"), checkpoint=REPLY)
    stop(shop)
    cluster.sleep(3)
    assert "hall" not in [process.name for process in shop.processes()]
    cluster.migrate_sandbox("shop")
    assert not cluster.events(kind="host_exited") + cluster.events(kind="state_lost")


def test_without_a_sandbox_the_runtime_stops():
    with Runtime(app()) as rt:
        rt.kill("hall")
        assert rt.wait(20) == "process 'hall' exited: killed"


@pytest.mark.parametrize("target", [print, supervisor([])])
def test_only_a_genserver_can_recover(target):
    with pytest.raises(InvalidSpec, match="only to a GenServer"):
        child(target, recover=True)


def test_an_unsaved_process_keeps_its_last_state_while_others_are_saved(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.call("hall", "sell")
    cluster.sleep(3)
    shop.call("hall", threading.local)
    for _ in range(5):
        shop.call("other", "sell")
        cluster.sleep(3)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert (shop.call("hall", "count"), shop.call("other", "count")) == (1, 5)
    assert "older state" in alerts(cluster)


@pytest.mark.slow
def test_a_large_state_that_cannot_be_saved_keeps_its_checkpoint(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.call("hall", lambda: bytes(2**21))
    cluster.sleep(3)
    shop.call("hall", threading.local)
    cluster.sleep(15)
    assert "[1] is of type _local" in alerts(cluster)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert shop.call("hall", "count") == 1


def test_the_result_of_a_long_async_handler_is_saved(cluster):
    shop = cluster.create_sandbox("shop", app())
    shop.cast("hall", 4)
    cluster.sleep(20)
    assert not alerts(cluster)
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(1)
    assert shop.call("hall", "count") == 1


class Unrestorable(Hall):
    def restore(self, saved, state):
        raise OSError("locked")


def test_unloadable_dynamic_child_is_reported(cluster):
    shop = cluster.create_sandbox("shop", supervisor([], kind="dynamic"))
    shop.start_child("root", child(Unrestorable, name="hall"))
    shop.call("hall", "sell")
    with pytest.raises(MoveFailed, match="locked"):
        cluster.migrate_sandbox("shop")
    assert shop.call("hall", "count") == 1
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(3)
    assert "could not be restored" in alerts(cluster)


class Trainer:
    steps = 0

    async def train(self, seconds=0):
        await asyncio.sleep(seconds)
        self.steps += 1
        return self.steps

    async def train_in_background(self):
        asyncio.create_task(self.train(1000))  # noqa: RUF006 - its timer keeps it alive


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("acknowledged", [True, False])
def test_changes_held_up_by_a_long_method_raise_an_alert(cluster, acknowledged):
    trainer = cluster.actor(Trainer, name="trainer", durable=False)
    cluster.sleep(3)
    if acknowledged:
        trainer.train().result()
    running = trainer.train(20)
    cluster.sleep(15)
    assert ("method or handler is still running" in alerts(cluster)) is acknowledged
    running.result()
    cluster.sleep(15)
    assert not alerts(cluster)


def test_durable_actor_survives_a_crash_under_any_supervisor(cluster):
    trainer = cluster.actor(Trainer, name="trainer", durable=True)
    trainer.train().result()
    cluster.sandbox("trainer").change_supervisor("root", max_restarts=5)
    cluster.sandbox("trainer").kill("actor")
    assert trainer.train().result() == 2


def test_a_task_that_a_migration_stops_is_reported(cluster):
    cluster.actor(Trainer, name="trainer", durable=False).train_in_background().result()
    cluster.migrate_sandbox("trainer")
    cluster.sleep(3)
    assert "without its task train" in alerts(cluster)


class Holder:
    async def set_up(self, change):
        change(self)

    def ring(self):
        pass


def with_timer(holder):
    asyncio.get_running_loop().call_later(600, holder.ring)


def with_directory(holder):
    holder.files = tempfile.TemporaryDirectory()


def with_view(holder):
    import numpy as np

    holder.all = np.zeros(20)[::2]  # not contiguous, so its view is restored as a copy
    holder.head = holder.all[:5]


def with_harmless_things(holder):
    import numpy as np

    table = np.zeros((4, 2))
    holder.x, holder.y = table[:, 0], table[:, 1]
    holder.alias = holder.x
    with_directory(holder)
    holder.files.cleanup()
    loop = asyncio.get_running_loop()
    loop.call_later(600, holder.ring).cancel()
    loop.call_later(600, threading.Event.is_set, threading.Event())


@pytest.fixture
def clean_directories(monkeypatch):
    """Clean up the temporary directories of simulated sandboxes, which have no OS process to exit with."""
    create, created = tempfile.TemporaryDirectory.__init__, []

    def record(self, *args, **kwargs):
        create(self, *args, **kwargs)
        created.append(self)

    monkeypatch.setattr(tempfile.TemporaryDirectory, "__init__", record)
    yield
    for directory in created:
        directory.cleanup()


@pytest.mark.slow_after(1)
@pytest.mark.usefixtures("clean_directories")
@pytest.mark.parametrize("fault", ["migration", "kill"])
@pytest.mark.parametrize(
    ("change", "lost"),
    [
        (with_timer, "timer ring"),
        (with_directory, "temporary directory self.files"),
        (with_view, "shared memory between self.all and self.head"),
        (with_harmless_things, None),
    ],
)
def test_what_an_actor_is_restored_without_is_named(cluster, fault, change, lost):
    cluster.actor(Holder, name="holder", durable=True).set_up(change).result()
    cluster.sleep(3)
    assert not alerts(cluster)
    if fault == "kill":
        cluster.chaos.kill_sandbox("holder")
    else:
        cluster.migrate_sandbox("holder")
    cluster.sleep(3)
    assert f"restored without its {lost}." in alerts(cluster) if lost else not alerts(cluster)


def notebook_class(statement, step=1, rows=(), n=0):
    """Define a class as a notebook's cell does, so that it is pickled by value with its globals."""
    source = (
        f"ROWS = {[*rows]}\nclass Log:\n rows, n, step = {[*rows]}, {n}, {step}\n def add(self): {statement}"
    )
    exec(source, scope := {"__name__": "__main__"})
    return scope["Log"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("statement", "lost"),
    [
        ("self.rows.append(1)", "the class attribute rows"),
        ("type(self).n += 1", "the class attribute n"),
        ("ROWS.append(1)", "the global ROWS"),
        ("self.n += self.step + len(ROWS)", None),
    ],
)
def test_class_attributes_and_globals_that_an_accepted_edit_resets_are_named(cluster, statement, lost):
    cluster.actor(notebook_class(statement), name="log", durable=False).add().result()
    edited = notebook_class(statement, step=2, rows=[7, 7], n=7)
    cluster.sandbox("log").reload(edited, accept_edits=["Log"])
    cluster.sleep(3)
    assert f"reloaded without its changes to {lost}." in alerts(cluster) if lost else not alerts(cluster)


def test_timers_are_found_on_a_real_event_loop():
    async def find():
        with_timer(Holder())
        return list(background_work.on_loop(Holder).values())

    assert asyncio.run(find()) == ["task find", "timer ring"]


@pytest.mark.slow
def test_unloadable_checkpoint_lists_remedies(cluster):
    shop = cluster.create_sandbox("shop", child(Unrestorable, name="hall"), checkpoint=REPLY)
    shop.call("hall", "sell")
    cluster.chaos.kill_sandbox("shop")
    cluster.sleep(120)
    with pytest.raises(SandboxFailed, match=r"restore\(epoch, seq\).*reset\(\)"):
        shop.call("hall", "count")
    shop.reset()
    assert shop.call("hall", "count") == 0


def test_a_value_that_would_not_load_gets_advice_that_works(cluster):
    class Refused(Exception):
        def __init__(self, text, *, status):
            super().__init__(text)

    shop = cluster.create_sandbox("shop", app(), checkpoint=REPLY)
    shop.call("hall", "sell")
    for request in (lambda: Refused("busy", status=503), "count"):
        with pytest.raises(NotDurable, match=r"including reads.*restart the sandbox.*plain data") as raised:
            shop.call("hall", request)
    assert "Locks" not in str(raised.value)
    assert "plain data" in risk_of(cluster.events(kind="checkpoint_incomplete")[-1]).advice
    shop.restart()
    assert shop.call("hall", "count") == 1


@pytest.mark.parametrize(("code", "advice"), [(errno.ENOSPC, "space"), (errno.ENOENT, "directory exists")])
def test_the_advice_for_a_failed_write_depends_on_its_cause(code, advice):
    error = NotDurable("shop", f"it could not be written to /state: {OSError(code, os.strerror(code))}")
    assert advice in error.advice


def test_advice_for_object_storage_names_no_directory():
    error = NotDurable("shop", "it could not be written to s3://state/shop: the store did not answer in time")
    assert "object store" in error.advice
    assert "directory" not in error.advice


class Watcher(GenServer):
    def init(self, target):
        monitor(target)
        return []

    def handle_info(self, down, state):
        return [*state, str(down.reason)]


def test_exit_reasons_whose_eq_raises_can_be_compared_and_printed():
    awkward = type("Awkward", (Exception,), {"__eq__": lambda *_: 1 / 0})
    assert Exit(awkward()) != Exit(awkward())
    assert "Awkward" in str(ProcessDied((awkward(), 1)))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("method", ["__eq__", "__bool__", "__hash__"])
def test_an_exception_whose_special_method_raises_reaches_all_monitors(cluster, method):
    def crash():
        raise type("Awkward", (Exception,), {method: lambda *_: 1 / 0})("boom")

    shop = cluster.create_sandbox(
        "shop", supervisor([child(Hall, name="hall"), child(Watcher, "hall", name="w")])
    )
    remote = cluster.create_sandbox("remote", child(Watcher, "shop/hall", name="w"))
    cluster.sleep(1)
    with pytest.raises(ProcessDied):
        shop.call("hall", crash)
    cluster.sleep(1)
    for sandbox in (shop, remote):
        (reason,) = sandbox.get_state("w")
        assert "Awkward" in reason


def test_a_stop_with_a_reply_waits_for_its_own_checkpoint_behind_another(cluster):
    cluster.create_sandbox("shop", child(Till, name="till", recover=True), checkpoint=REPLY)
    cluster.chaos.delay("alpha", "beta", 0.05)

    async def sell_and_close():
        shop = cluster.awaited().sandbox("shop")
        sold = asyncio.ensure_future(shop.call("till", "sell"))
        await asyncio.sleep(0.02)
        return await shop.call("till", "close"), await sold

    assert cluster.run(sell_and_close()) == ("bye", 1)
    cluster.sleep(0.5)
    assert cluster.sandbox("shop").call("till", "sell") == 12
