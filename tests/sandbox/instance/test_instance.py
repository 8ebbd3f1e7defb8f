"""A sandbox's guarantees when processes die, tested with real processes."""

import asyncio
import os
import sys
import tempfile
import threading
import time
from pathlib import Path
from unittest import mock

import psutil
import pytest

from superlearner import call_later
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.instance import stopping
from superlearner.core.spec import Checkpoint
from superlearner.errors import CheckpointFailed, NotSerializable, ProcessDied, StartFailed, Unsupported
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.sandbox.actors.server import PROCESS, Read, actor_application
from superlearner.sandbox.payloads.payload import LONGEST_TEXT, dumps, loads
from superlearner.sandbox.protocol.checkpoints import Saved
from superlearner.sandbox.spawn import forkserver
from tests.support.sandbox.sandbox_kit import (
    Counter,
    Refused,
    counter_app,
    new_server,
    on_a_node,
    open_answer,
)

BY_HAND = Checkpoint(every=None)


@on_a_node
async def test_sandbox_starts_replies_and_stops(node):
    box = await node.start()
    assert await box.call("increment") == 1
    assert await box.call("increment") == 2
    info = await box.instance.info()
    assert info["status"] == "running"
    assert info["pid"] != os.getpid()
    assert info["memory"] > 0
    assert (await box.instance.stop("enough"))["reason"] in ("enough", "shutdown")
    assert box.instance.status == "stopped"
    await box.instance.stop()


@on_a_node
async def test_killed_host_restores_its_checkpoint(node):
    box = await node.start(checkpoint=BY_HAND)
    for _ in range(3):
        await box.call("increment")
    stored = await box.instance.checkpoint()
    assert stored["nodes"] == ["alpha"]
    await box.call("increment")
    send_signal((await box.instance.info())["pid"], SIGKILL)
    told = await node.heard("instance_restarted")
    assert told["reason"] == "killed (SIGKILL)"
    assert told["restored"].version == (1, stored["seq"])
    assert (await box.instance.info())["restarts"] == 1
    assert await box.call("value") == 3


@on_a_node
async def test_attributes_on_self_warn_and_are_lost_with_the_host(node):
    class Total(Counter):
        def init(self):
            self.total, self.rate = 0, 10
            return "the state"

        def handle_call(self, request, sender, state):
            self.total += self.rate
            return Reply(self.total, state)

    box = await node.start(child(Total, name="counter"), checkpoint=BY_HAND)
    assert [await box.call("add") for _ in range(2)] == [10, 20]
    event = await node.heard("state_on_self")
    assert (event["name"], event["detail"]["class"]) == ("counter", "Total")
    assert (event["detail"]["attributes"], event["detail"]["handler"]) == (["total"], "handle_call")
    await box.instance.checkpoint()
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted")
    assert "Total keeps self.total outside of its state" in await box.instance.logs()
    assert await box.call("add") == 10


@pytest.mark.slow
@on_a_node
async def test_stopping_application_is_not_checkpointed_without_states(node):
    class TakesLeave(Counter):
        trap_exit = True

        async def terminate(self, reason, state):
            await asyncio.sleep(0.2)

    app = supervisor([child(TakesLeave, id="slow"), child(Counter, name="counter")], max_restarts=0)
    box = await node.start(app, checkpoint=BY_HAND)
    await box.call("increment")
    await box.instance.checkpoint()
    # The process exits, with its supervisor and the sandbox, as soon as the other process has exited.
    await box.command("kill", "counter")
    with pytest.raises(CheckpointFailed):
        await box.instance.checkpoint()
    assert (await node.heard("instance_restarted"))["reason"] == "shutdown"
    assert await box.call("value") == 1


@on_a_node
async def test_root_failure_names_the_failing_child(node):
    app = supervisor([child(Counter, id="till", name="counter")], max_restarts=0)
    box = await node.start(app, max_restarts=0)
    with pytest.raises(ProcessDied):
        await box.do(lambda: 1 / 0)
    exited = await node.heard("host_exited")
    because = "'root' gave up: its child 'till' exited too often, most recently with "
    because += "'ZeroDivisionError: division by zero'"
    assert (exited["reason"], exited["detail"]["because"]) == ("shutdown", because)
    assert (await node.heard("instance_exited"))["reason"] == f"shutdown: {because}"


@on_a_node
async def test_request_after_application_exit_waits_for_next_host(node):
    box = await node.start(supervisor([child(Counter, id="till", name="counter")], max_restarts=0))
    on_ending, late = box.instance.on_ending, []

    def ask_then():
        on_ending()
        late.append(box.ask("call", "counter", "value"))

    box.instance.on_ending = ask_then
    with pytest.raises(ProcessDied):
        await box.do(lambda: 1 / 0)
    await node.heard("instance_restarted")
    assert [open_answer(await answer) for answer in late] == [0]


@pytest.mark.slow
@on_a_node
async def test_starting_application_is_not_partially_checkpointed(node):
    class Slow(Counter):
        async def init(self, start=0):
            await asyncio.sleep(0.2)
            return start

    app = supervisor([child(Slow, id="slow"), child(Counter, name="counter")])
    box = await node.start(app, checkpoint=BY_HAND)
    await box.call("increment")
    await box.instance.checkpoint()
    send_signal((await box.instance.info())["pid"], SIGKILL)
    refusals = set()
    back = asyncio.ensure_future(node.heard("instance_restarted"))
    while not back.done():
        try:
            await box.instance.checkpoint()
        except CheckpointFailed as error:
            refusals.add(error.reason)
        await asyncio.sleep(0)
    assert "it has not started yet" in refusals
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted", 2)
    assert await box.call("value") == 1
    assert not node.told("checkpoint_refused")


@on_a_node
async def test_request_in_flight_fails_when_host_dies(node):
    box = await node.start()
    with pytest.raises(Refused) as refused:
        await box.do(lambda: os._exit(3))
    code, definite, reason, target = refused.value.why
    assert (code, definite, reason, target) == ("process_died", False, "exit code 3", "counter")


@on_a_node
async def test_requests_wait_for_the_new_host_and_keep_their_order(node):
    box = await node.start(checkpoint=BY_HAND)
    dying = box.ask("call", "counter", ("do", lambda: os._exit(1)))
    await dying
    assert box.instance.status == "restarting"
    waiting = [box.ask("call", "counter", "increment") for _ in range(50)]
    assert [loads((await answer)[2]) for answer in waiting] == list(range(1, 51))


@on_a_node
async def test_request_that_times_out_in_queue_is_not_executed(node):
    box = node.box()
    answer = await box.ask("call", "counter", "increment", timeout=0.01)
    assert answer[1] == 2
    assert answer[2][:2] == ["call_timeout", True]


@on_a_node
async def test_another_epoch_is_refused(node):
    box = await node.start(epoch=4)
    for stale in (3, 5):
        with pytest.raises(Refused) as refused:
            await box.call("increment", epoch=stale)
        assert refused.value.why[:2] == ["stale_epoch", True]
    assert await box.call("value") == 0
    await box.instance.stop()
    with pytest.raises(Refused) as refused:
        await box.call("increment")
    assert refused.value.why[:3] == ["stale_epoch", True, "stopped"]


@on_a_node
async def test_a_poisoned_checkpoint_falls_back_to_the_one_before(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.call("increment")
    await box.instance.checkpoint()
    await box.instance.stop()
    node.checkpoints.put(CheckpointVersion.of("shop", 1, 9, dumps("no snapshot at all")))
    box = await node.start(epoch=2, checkpoint=BY_HAND)
    assert await box.call("value") == 1
    refused = await node.heard("checkpoint_refused")
    assert refused["detail"]["seq"] == 9


@on_a_node
async def test_node_with_newest_checkpoint_fetches_nothing(node):
    stored = await (await node.start(checkpoint=BY_HAND)).instance.checkpoint()
    asked = node.fetched
    box = await node.start(epoch=2, checkpoint=BY_HAND, expects=(stored["epoch"], stored["seq"]))
    assert (await box.call("value"), node.fetched) == (0, asked)


@on_a_node
async def test_poisoned_local_checkpoints_fall_back_to_replicas(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.call("increment")
    await box.instance.checkpoint()
    await box.instance.stop()
    node.elsewhere = node.checkpoints.newest("shop")
    node.checkpoints.forget("shop")
    node.checkpoints.put(CheckpointVersion.of("shop", 1, 9, b"rubbish"))
    box = await node.start(epoch=2, checkpoint=BY_HAND, expects=(1, 9))
    assert await box.call("value") == 1
    assert [told["detail"]["seq"] for told in node.told("checkpoint_refused")] == [9]


@pytest.mark.slow
@on_a_node
async def test_kill_during_start_does_not_poison_checkpoint(node):
    class Slow(Counter):
        async def init(self, start=0):
            await asyncio.sleep(0.3)
            return start

    app = supervisor([child(Counter, name="counter"), child(Slow, id="slow")])
    box = await node.start(app, checkpoint=BY_HAND)
    for _ in range(3):
        await box.call("increment")
        await box.instance.checkpoint()
    before = (await box.instance.info())["pid"]
    send_signal(before, SIGKILL)
    # There is no event when a host is forked, only when it has started.
    while (starting := (await box.instance.info())["pid"]) in (None, before):  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    send_signal(starting, SIGKILL)
    assert (await node.heard("instance_restarted"))["restored"].version == (1, 3)
    assert await box.call("value") == 3
    assert not node.told("checkpoint_refused")


@pytest.mark.slow
@on_a_node
async def test_when_every_checkpoint_is_poisoned_it_starts_fresh(node):
    node.checkpoints.put(CheckpointVersion.of("shop", 1, 1, b"rubbish"))
    node.checkpoints.put(CheckpointVersion.of("shop", 1, 2, b"more rubbish"))
    box = node.box(epoch=2)
    assert (await box.instance.start())["restored"] is None
    assert await box.call("increment") == 1
    assert len(node.told("checkpoint_refused")) == 2
    # It is stored immediately, so that the next start does not load the bad checkpoint first.
    assert (await node.heard("checkpoint_stored"))["epoch"] == 2


class Database:
    """Refuses as many connections as its file says."""

    def __init__(self, folder):
        self._file = Path(folder, "refusals")
        self.refuse(0)

    def refuse(self, times):
        self._file.write_text(str(times))

    def connect(self):
        if left := int(self._file.read_text("utf-8")):
            self.refuse(left - 1)
            raise ConnectionError("the database is starting up")


class Connected:
    """A state that connects again when it is loaded."""

    def __init__(self, database):
        self.database, self.value = database, 0

    def __setstate__(self, saved):
        self.__dict__ = saved
        self.database.connect()


class Connects(GenServer):
    def init(self, database):
        return Connected(database)

    def handle_call(self, request, sender, state):
        state.value += 1
        return Reply(state.value, state)


@pytest.mark.slow
@on_a_node
async def test_durable_state_is_kept_until_a_start_accepts_it(node):
    with tempfile.TemporaryDirectory() as folder:
        database = Database(folder)
        app = supervisor([child(Connects, database, name="counter")])
        box = await node.start(app, checkpoint=Checkpoint(durability="reply"))
        assert [await box.call("more") for _ in range(3)] == [1, 2, 3]
        database.refuse(2)
        send_signal((await box.instance.info())["pid"], SIGKILL)
        await node.heard("instance_restarted")
        assert await box.call("more") == 4
        database.connect()
        assert not node.told("checkpoint_refused")


class Broken(Counter):
    def init(self, start=0):
        raise ValueError("no shelf")


@on_a_node
async def test_start_failure_reports_the_reason(node):
    with pytest.raises(StartFailed, match="no shelf"):
        await node.start(supervisor([child(Broken, id="broken")]))


@on_a_node
async def test_host_death_during_start_reports_the_cause(node):
    class Mortal(Counter):
        def init(self, start=0):
            print("farewell")  # noqa: T201
            os._exit(5)

    with pytest.raises(StartFailed, match=r"exit code 5 \(farewell\)"):
        await node.start(supervisor([child(Mortal, id="mortal")]))


@on_a_node
async def test_past_its_intensity_the_instance_gives_up(node):
    box = await node.start(max_restarts=1, max_seconds=60)
    for _ in range(2):
        with pytest.raises(Refused):
            await box.do(lambda: os._exit(1))
    told = await node.heard("instance_exited")
    assert told["gave_up"] is True
    assert told["reason"] == "exit code 1"
    assert box.instance.status == "failed"
    assert len(node.told("instance_restarted")) == 1


@on_a_node
async def test_transient_sandbox_stays_down_after_normal_exit(node):
    app = supervisor(
        [child(Counter, id="counter", name="counter", restart="transient", significant=True)],
        auto_shutdown="any_significant",
    )
    box = await node.start(app, restart="transient")
    assert await box.call("finish") == "bye"
    told = await node.heard("instance_exited")
    assert told["gave_up"] is False
    assert told["reason"] == "shutdown"
    # Another instance may have taken its place by now.
    with pytest.raises(StartFailed, match="had ended before: shutdown"):
        await box.instance.restart()
    assert box.instance.status == "stopped"
    assert node.told("instance_restarted") == []


@on_a_node
async def test_pids_never_repeat_over_restarts(node):
    box = await node.start(checkpoint=BY_HAND)
    seen = set()
    for _ in range(3):
        pids = {info.pid for info in await box.command("processes")}
        assert not pids & seen
        seen |= pids
        with pytest.raises(Refused):
            await box.do(lambda: os._exit(1))
        await node.heard("instance_restarted", len(node.told("instance_restarted")) + 1)


@on_a_node
async def test_trial_instance_stores_nothing_until_confirmed(node):
    owner = await node.start(peers=[("beta", "b")])
    await owner.instance.checkpoint()
    trial = await node.start(epoch=2, peers=[("beta", "b")], tentative=True)
    stored = await trial.instance.checkpoint()
    assert (stored["epoch"], stored["nodes"]) == (2, [])
    assert node.checkpoints.epoch("shop") == 1, "the owner is not fenced off"
    await owner.instance.checkpoint()
    await trial.instance.set_peers([("gamma", "c")])
    assert node.checkpoints.epoch("shop") == 2
    assert node.copies[-1][0] == "gamma"
    assert node.copies[-1][1].epoch == 2
    with pytest.raises(CheckpointFailed, match="is stale"):
        await owner.instance.checkpoint()


@on_a_node
async def test_request_with_its_epoch_confirms_trial_instance(node):
    trial = await node.start(epoch=2, tentative=True)
    stale = await trial.ask("call", "counter", "value", epoch=1)
    assert stale[1] == 2
    await trial.instance.checkpoint()
    assert node.checkpoints.epoch("shop") == 0
    await trial.call("value")
    await node.heard("checkpoint_stored")
    assert node.checkpoints.epoch("shop") == 2


@on_a_node
async def test_trial_instance_runs_no_timer_until_a_request_confirms_it(node):
    class Alarm:
        def __init__(self):
            self.log = []
            call_later(-1, self.ring)

        def __actor_start__(self):
            self.log.append("start")

        def ring(self):
            self.log.append("ring")

    trial = await node.start(actor_application(Alarm, (), {}), epoch=2, tentative=True)
    await trial.instance.quiesce()  # waits until it has no work
    await trial.instance.resume()
    _, log = await trial.call(Read("log"), PROCESS)
    assert loads(log) == ["start", "ring"]


@on_a_node
async def test_trial_instance_restarts_from_its_initial_checkpoint(node):
    owner = await node.start(checkpoint=BY_HAND)
    await owner.call("increment")
    await owner.instance.checkpoint()
    trial = await node.start(epoch=2, tentative=True)
    send_signal(trial.instance._host.pid, SIGKILL)
    restarted = await node.heard("instance_restarted")
    assert restarted["restored"].version == (1, 1)


@on_a_node
async def test_a_quiesced_instance_refuses_until_it_resumes(node):
    box = await node.start(checkpoint=BY_HAND, peers=(("beta", "tcp://b"),))
    await box.call("increment")
    saved = await box.instance.quiesce()
    assert saved["nodes"] == ["alpha", "beta"]
    with pytest.raises(Refused) as refused:
        await box.call("increment")
    assert refused.value.why[:3] == ["stale_epoch", True, "moving"]
    with pytest.raises(CheckpointFailed):
        await box.instance.quiesce()
    await box.instance.resume()
    assert await box.call("increment") == 2


@pytest.mark.parametrize("ends", ["resume", "stop"])
def test_migration_target_gets_final_checkpoint_before_other_replicas(ends):
    @on_a_node
    async def check(node):
        box = await node.start(checkpoint=BY_HAND, peers=(("beta", "tcp://b"), ("gamma", "tcp://g")))
        await box.call("increment")
        saved = await box.instance.quiesce("gamma")
        assert saved["nodes"] == ["alpha", "gamma"]
        assert [to for to, _ in node.copies] == ["gamma"]
        await getattr(box.instance, ends)()
        if ends == "resume":
            assert (await node.heard("checkpoint_stored", 2))["nodes"] == ("alpha", "gamma", "beta")
        else:  # there is another owner, and only its checkpoints are reported
            assert len(node.told("checkpoint_stored")) == 1
        assert [(to, version.seq) for to, version in node.copies] == [("gamma", 1), ("beta", 1)]

    check()


@on_a_node
async def test_pending_replies_are_replicated_before_migration(node):
    durable = Checkpoint(every=None, durability="reply")
    box = await node.start(checkpoint=durable, peers=(("beta", "tcp://b"), ("gamma", "tcp://g")))
    assert (await box.instance.quiesce("gamma"))["nodes"] == ["alpha", "beta", "gamma"]


@on_a_node
async def test_migration_target_does_not_refetch_local_checkpoint(node):
    asked = []
    fetch = node.fetch

    async def counted(*args):
        asked.append(args)
        return await fetch(*args)

    node.fetch = counted
    owner = await node.start(checkpoint=BY_HAND)
    await owner.call("increment")
    saved = await owner.instance.quiesce()
    asked.clear()
    trial = await node.start(epoch=2, tentative=True, expects=(saved["epoch"], saved["seq"]))
    assert await trial.call("value") == 1
    assert asked == []


@on_a_node
async def test_casts_before_migration_are_in_the_checkpoint(node):
    box = await node.start(checkpoint=BY_HAND)
    for _ in range(100):
        box.instance.request(["cast", None, 1, "counter", dumps(1), None], pytest.fail)
    await box.instance.quiesce()
    await box.instance.stop()
    box = await node.start(epoch=2)
    assert await box.call("value") == 100


@pytest.mark.slow
@on_a_node
async def test_replies_resume_when_migration_aborts_before_quiescence(node):
    box = await node.start(checkpoint=Checkpoint(every=None, durability="reply"))
    under_way = box.ask("call", "counter", ("do", lambda: time.sleep(0.3)))
    quiescing = asyncio.ensure_future(box.instance.quiesce())
    await asyncio.sleep(0)
    await box.instance.resume()
    await under_way
    with pytest.raises(CheckpointFailed, match="given up meanwhile"):
        await quiescing
    assert await box.call("increment") == 1


class Late(GenServer):
    """Counts when a pipe has been written to."""

    def init(self, pipe):
        return pipe, 0

    async def handle_call(self, request, sender, state):
        pipe, count = state
        await asyncio.to_thread(pipe.read_text)
        return Reply(count + 1, (pipe, count + 1))


@pytest.mark.slow
@pytest.mark.parametrize("moves_away", [False, True])
def test_no_reply_is_newer_than_final_checkpoint(moves_away, tmp_path, monkeypatch):
    monkeypatch.setattr(
        stopping, "MIGRATION", stopping.Deadlines(0.01, 0.01, 0.01, methods=60, blocking=60, handover=0.01)
    )
    monkeypatch.setattr(
        stopping, "SHUTDOWN", stopping.Deadlines(0.01, 0.01, 0.01, methods=60, blocking=60, handover=0.01)
    )
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)

    @on_a_node
    async def check(node):
        box = await node.start(supervisor([child(Late, pipe, name="late")]), checkpoint=BY_HAND)
        answered, pass_on = asyncio.Event(), box.instance._requests.reply

        def on_response(*response):
            pass_on(*response)
            answered.set()

        box.instance._requests.reply = on_response
        late = box.ask("call", "late", "increment")
        await (box.instance.quiesce() if moves_away else box.instance.leave(2**20))
        pipe.write_text("")
        await answered.wait()
        assert not late.done()
        if moves_away:
            await box.instance.resume()
            assert open_answer(await late) == 1
        else:
            await box.instance.stop()
            with pytest.raises(Refused, match="process_died"):
                open_answer(await late)

    check()


@on_a_node
async def test_a_quiesced_instance_whose_host_dies_still_refuses(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.instance.quiesce()
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted")
    with pytest.raises(Refused):
        await box.call("increment")
    await box.instance.resume()
    assert await box.call("increment") == 1


@on_a_node
async def test_a_restart_keeps_the_state(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.call("increment")
    before = (await box.instance.info())["pid"]
    started = await box.instance.restart("asked for")
    assert started["pid"] != before
    assert await box.call("value") == 1


@on_a_node
async def test_checkpoints_are_numbered_in_order(node):
    box = await node.start(checkpoint=BY_HAND)
    link = box.instance._host
    asked = asyncio.ensure_future(box.instance.checkpoint())
    await asyncio.sleep(0)
    # Both arrived in one read: the requested checkpoint, and a later one.
    for number, state in ((link._next_save, b"older"), (0, b"newer")):
        link._on_frame(
            Saved(number=number, payload=state, next_serial=1, skipped=(), values=None, taken_at=None)
        )
    assert (await asked)["seq"] == 1
    kept = {version.seq: version.payload for version in node.checkpoints.newest("shop")}
    assert (kept[1], kept[2]) == (b"older", b"newer")


@pytest.mark.slow
@on_a_node
async def test_interval_checkpoints_skip_idle_periods(node):
    box = await node.start(checkpoint=Checkpoint(every=0.05))
    await box.call("increment")
    assert (await node.heard("checkpoint_stored"))["seq"] == 1
    await asyncio.sleep(0.3)  # there is no event for something that does not happen
    assert len(node.told("checkpoint_stored")) == 1


@on_a_node
async def test_checkpoints_are_taken_by_count(node):
    box = await node.start(checkpoint=Checkpoint(every=None, messages=10))
    for _ in range(25):
        await box.call("increment")
    await node.heard("checkpoint_stored", 2)


@on_a_node
async def test_new_peers_get_the_newest_checkpoint(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.instance.checkpoint()
    await box.instance.set_peers((("beta", "tcp://b"),))
    assert [name for name, _ in node.copies] == ["beta"]


@on_a_node
async def test_unpicklable_reply_fails_only_its_call(node):
    box = await node.start()
    with pytest.raises(NotSerializable, match="the reply"):
        await box.do(threading.Lock)
    assert await box.call("increment") == 1


@on_a_node
async def test_the_callees_exception_arrives_with_its_traceback(node):
    box = await node.start()
    with pytest.raises(ProcessDied, match="no such shelf") as died:
        await box.do(_missing_shelf)
    assert isinstance(died.value.__cause__, KeyError)
    assert "_missing_shelf" in str(died.value.reason) + str(getattr(died.value, "__notes__", ""))


def _missing_shelf():
    raise KeyError("no such shelf")


@pytest.mark.slow
@on_a_node
async def test_huge_exception_is_truncated(node):
    def shout():
        raise ValueError("x" * 10_000_000)

    box = await node.start()
    answer = await box.ask("call", "counter", ("do", shout))
    assert len(answer[2]) < 8 * LONGEST_TEXT
    assert isinstance(loads(answer[2]), ProcessDied)


@on_a_node
async def test_sys_exit_in_task_does_not_stop_host(node):
    async def leave():
        raise SystemExit(1)

    box = await node.start()
    pid = (await box.instance.info())["pid"]
    await box.do(lambda: asyncio.ensure_future(leave()) and None)
    assert await box.call("increment") == 1
    assert (await box.instance.info())["pid"] == pid


@on_a_node
async def test_an_unknown_command_is_refused(node):
    box = await node.start()
    with pytest.raises(Unsupported, match="explode"):
        await box.command("explode")


@on_a_node
async def test_commands_reach_the_runtime(node):
    box = await node.start()
    assert await box.command("get_state", "counter") == 0
    tree = await box.command("tree")
    assert [process.name for process in tree.children] == ["counter"]


@on_a_node
async def test_output_is_captured_and_bounded(node):
    box = await node.start()
    await box.do(lambda: sys.stdout.write("x" * 200_000 + "\nthe last line\n"))
    await box.instance.checkpoint()
    async with asyncio.timeout(5):
        while not (await box.instance.logs()).endswith("the last line\n"):  # noqa: ASYNC110 - a pipe has no event
            await asyncio.sleep(0.01)
    assert len(await box.instance.logs()) <= 64 * 1024


@on_a_node
async def test_hosts_inherit_no_jupyter_tokens_or_cluster_keys(node):
    secrets = (
        *("JUPYTER_TOKEN", "JUPYTERHUB_API_TOKEN", "JPY_API_TOKEN", "DASK_GATEWAY_API_TOKEN"),
        *("DASK_DISTRIBUTED__COMM__TLS__WORKER__KEY", "DASK_INTERNAL_INHERIT_CONFIG"),
    )
    with mock.patch.dict(os.environ, dict.fromkeys(secrets, "hunter2"), AWS_SECRET_ACCESS_KEY="dummy"):
        node.fork_server = new_server()  # with that environment
        box = await node.start()
    seen, own, parents = await box.do(_look_around)
    assert {"PATH", "AWS_SECRET_ACCESS_KEY"} <= set(seen)
    assert set(seen).isdisjoint(secrets)
    assert b"hunter2" not in own + parents


def _look_around():
    return (
        dict(os.environ),
        Path("/proc/self/environ").read_bytes(),
        Path(f"/proc/{os.getppid()}/environ").read_bytes(),
    )


@on_a_node
async def test_fenced_instance_stops_immediately_and_refuses_requests(node):
    box = await node.start(shutdown=60.0)
    pid = await box.do(os.getpid)
    await box.instance.fence()
    with pytest.raises(Refused):
        await box.call("increment")
    assert not psutil.pid_exists(pid)


@on_a_node
async def test_a_host_that_will_not_stop_is_killed(node):
    box = await node.start(shutdown=0.2)
    busy = box.ask("call", "counter", ("do", lambda: time.sleep(60)))
    ended = await box.instance.stop()
    assert "did not stop" in ended["reason"]
    assert (await busy)[1] == 2


def test_wait_for_unkillable_group_is_bounded(monkeypatch):
    @on_a_node
    async def check(node):
        box = await node.start()
        # So short that nothing can exit in time.
        with monkeypatch.context() as patched:
            patched.setattr(forkserver, "_KILL_TIMEOUT", 0.0)
            send_signal((await box.instance.info())["pid"], SIGKILL)
            told = await node.heard("instance_exited")
        assert told["gave_up"] is True
        assert "are still running" in told["reason"]

    check()


@on_a_node
async def test_application_from_kit_module_is_shipped(node):
    box = await node.start(counter_app(strategy="rest_for_one"))
    assert await box.call("increment") == 1


@on_a_node
async def test_host_killed_during_restart_starts_once(node):
    box = await node.start(checkpoint=BY_HAND, peers=(("beta", "tcp://b"),))
    await box.call("increment")
    copying, go_on = asyncio.Event(), asyncio.Event()

    async def replicate(version, peers, **_):
        copying.set()
        await go_on.wait()
        return Replication()

    node.replicate = replicate
    restarting = asyncio.create_task(box.instance.restart("asked for"))
    await copying.wait()
    link = box.instance._host
    send_signal(link.pid, SIGKILL)
    await asyncio.wait([link.ended])
    waiting = box.ask("call", "counter", "increment")
    go_on.set()
    await restarting
    assert open_answer(await waiting) == 2, "it waited, and got no reply from the replaced host"
    assert len(node.told("instance_restarted")) == 1


@on_a_node
async def test_checkpoints_of_destroyed_namesake_are_ignored(node):
    before = await node.start(checkpoint=BY_HAND)
    await before.call("increment")
    await before.instance.checkpoint()
    await before.instance.stop()
    box = await node.start(checkpoint=BY_HAND, epoch=2, above=1)
    assert await box.call("value") == 0
    send_signal(box.instance._host.pid, SIGKILL)
    restarted = await node.heard("instance_restarted")
    assert restarted["restored"].version is None


@on_a_node
async def test_start_requires_the_last_stored_checkpoint(node):
    node.checkpoints.put(CheckpointVersion.of("shop", 1, 4, b"older"))
    box = node.box(epoch=2, expects=(1, 5))
    with pytest.raises(StartFailed, match="checkpoint 5 of epoch 1 is on nodes that cannot be reached"):
        await box.instance.start()
    assert box.instance.status == "stopped"
    assert box.instance._host is None, "nothing was started"


@on_a_node
async def test_early_host_death_does_not_restore_older_checkpoint(node):
    first = await node.start(checkpoint=BY_HAND)
    await first.call("increment")
    await first.instance.checkpoint()
    stale = node.checkpoints.newest("shop")
    await first.call("increment")
    await first.instance.checkpoint()
    newest = node.checkpoints.newest("shop")[:1]
    node.checkpoints.forget("shop")
    node.checkpoints.put(stale[0])

    async def fetch(sandbox, sources):
        return newest

    node.fetch = fetch
    box = await node.start(epoch=2, tentative=True, expects=newest[0].version, checkpoint=BY_HAND)
    send_signal(box.instance._host.pid, SIGKILL)
    restarted = await node.heard("instance_restarted")
    assert restarted["restored"].version == newest[0].version
