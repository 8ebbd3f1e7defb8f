"""When the host of an instance is started, restarted, stopped and given up."""

import pytest

from superlearner.core.instance import decisions as to_do
from superlearner.core.instance.decisions import Interrupted
from superlearner.core.node_reports import InstanceExitedReport, InstanceRestartedReport
from superlearner.errors import CheckpointFailed, StaleEpoch, StartFailed, SuperlearnerError
from tests.support.core.instance_kit import DURABLE, Node, damaged, running, version

# -- Starts


def exited(reason, *, gave_up):
    return InstanceExitedReport(sandbox="shop", epoch=2, reason=reason, gave_up=gave_up)


def test_first_host_starts_from_the_newest_checkpoint_anywhere():
    node = Node(sources=(("delta", "tcp://d"),))
    node.store.put(version(1, 4))
    node.everywhere = [version(1, 5)]
    assert node.run(node.state.start()) == {
        "pid": 7,
        "restored": [1, 5],
        "restored_at": node.everywhere[0].at,
    }
    assert node.of(to_do.FetchVersions)[0].sources == (
        ("delta", "tcp://d"),
        ("beta", "tcp://b"),
        ("gamma", "tcp://c"),
    )
    assert node.of(to_do.StartHost)[0].dirty, "it takes its own checkpoint immediately"
    assert node.state.status == "running"
    assert node.done[-2:] == [to_do.ForwardRequests(), to_do.WatchHost()]


def test_a_node_that_has_the_expected_checkpoint_asks_no_other_node():
    node = Node(expects=(1, 4))
    node.store.put(version(1, 4))
    assert node.run(node.state.start())["restored"] == [1, 4]
    assert node.of(to_do.FetchVersions) == []


def test_nothing_starts_from_an_older_checkpoint_than_the_expected_one():
    node = Node(expects=(1, 4))
    node.store.put(version(1, 3))
    with pytest.raises(StartFailed, match="checkpoint 4 of epoch 1 is on nodes that cannot be reached"):
        node.run(node.state.start())
    assert (node.state.status, node.of(to_do.StartHost)) == ("stopped", [])


def test_checkpoint_of_destroyed_namesake_is_ignored():
    node = Node(above=1)
    node.store.put(version(1, 9))
    assert node.run(node.state.start())["restored"] is None


def test_bad_checkpoint_falls_back_to_previous():
    node = Node(expects=(1, 1))
    node.store._versions["shop"] = [damaged(1, 3), version(1, 2)]
    node.everywhere = [version(1, 1)]
    node.outcomes[to_do.StartHost] = [StartFailed("init crashed")]
    assert node.run(node.state.start())["restored"] == [1, 1]
    assert [event.reason for event in node.of(to_do.RecordEvent)] == [
        "its checksum is wrong",
        "init crashed",
        "checkpoint 3 of epoch 1 could not be restored: its checksum is wrong",
    ]


def test_durable_state_never_falls_back():
    node = Node(checkpoint=DURABLE)
    node.everywhere = [version(1, 2), version(1, 1)]
    node.outcomes[to_do.StartHost] = StartFailed("the database is starting up")
    with pytest.raises(StartFailed, match="the database"):
        node.run(node.state.start())
    assert [start.version.seq for start in node.of(to_do.StartHost)] == [2]


def test_without_any_good_checkpoint_the_application_starts_afresh():
    node = Node()
    node.everywhere = [damaged(1, 3)]
    assert node.run(node.state.start())["restored"] is None
    assert node.of(to_do.StartHost)[0].dirty


def test_the_numbering_of_checkpoints_continues():
    node = Node()
    node.everywhere = [version(2, 8)]
    node.run(node.state.start())
    assert node.run(node.state.checkpoint())["seq"] == 9


def test_an_interrupted_start_does_not_try_an_older_checkpoint():
    node = Node()
    node.everywhere = [version(1, 3), version(1, 2)]
    node.outcomes[to_do.StartHost] = Interrupted("killed")
    with pytest.raises(Interrupted):
        node.run(node.state.start())
    assert len(node.of(to_do.StartHost)) == 1


def test_an_instance_that_is_being_stopped_starts_nothing():
    node = Node()
    node.state.stopping = True
    with pytest.raises(Interrupted, match="stopped meanwhile"):
        node.run(node.state.start())


# -- Host exits


def test_host_restart_is_reported_to_registry_before_clients():
    node = running()
    node.run(node.state.host_exited("killed", {"os_pid": 7}))
    assert node.done[:2] == [to_do.HoldRequests(), to_do.FailRequests("killed")]
    assert node.of(to_do.RecordEvent) == [to_do.RecordEvent("host_exited", "killed", {"os_pid": 7})]
    assert node.state.status == "restarting"
    node.run_begun()
    assert node.of(to_do.Sleep) == [to_do.Sleep(0.0)]
    assert [(type(one), one.reason) for one in node.reports()] == [(InstanceRestartedReport, "killed")]
    told, passed = node.of(to_do.SendReport)[0], node.done.index(to_do.ForwardRequests())
    assert node.done.index(told) < passed
    assert (node.state.status, node.state.restarts) == ("running", 1)


def test_exit_that_does_not_count_gets_one_free_start():
    node = running(max_restarts=0)
    node.run(node.state.host_exited("a bad request", counts=False))
    node.run_begun()
    assert (node.state.status, node.of(to_do.Sleep)) == ("running", [])
    node.outcomes[to_do.StartHost] = StartFailed("no port is free")
    node.run(node.state.host_exited("a bad request", counts=False))
    node.run_begun()
    assert node.state.status == "failed"


def test_restarts_back_off_until_intensity_is_exceeded():
    node = running(max_restarts=2)
    node.outcomes[to_do.StartHost] = StartFailed("no port is free")
    node.run(node.state.host_exited("killed"))
    node.run_begun()
    assert [pause.seconds for pause in node.of(to_do.Sleep)] == [0.0, 0.05]
    assert node.reports() == [exited("no port is free", gave_up=True)]
    assert node.state.status == "failed"


@pytest.mark.parametrize(("restart", "reason"), [("temporary", "killed"), ("transient", "normal")])
def test_host_restart_respects_restart_type(restart, reason):
    node = running(restart=restart)
    node.run(node.state.host_exited(reason))
    node.run_begun()
    assert node.reports() == [exited(reason, gave_up=False)]
    assert node.state.status == "stopped"


@pytest.mark.parametrize(("group", "reason"), [(None, "shutdown: the root gave up"), ("shops", "shutdown")])
def test_reason_names_the_supervisor_unless_a_group_decides(group, reason):
    node = running(max_restarts=0, group=group)
    node.state.gave_up = "the root gave up"
    node.run(node.state.host_exited("shutdown"))
    assert node.of(to_do.RecordEvent)[0].detail == {"because": "the root gave up"}
    node.run_begun()
    assert node.reports()[0].reason == reason


def test_an_instance_gives_up_when_processes_of_its_host_survive():
    node = running()
    node.outcomes[to_do.KillHost] = SuperlearnerError("two processes are left")
    node.run(node.state.host_exited("killed"))
    node.run_begun()
    assert node.reports()[0] == exited("two processes are left", gave_up=True)
    assert node.of(to_do.StartHost) == []


def test_deliberate_host_exit_triggers_nothing():
    node = running()
    node.run(node.state.stop("shutdown"))
    node.done.clear()
    node.run(node.state.host_exited("shutdown"))
    assert (node.done, node.begun) == ([], [])


def test_a_stop_ends_the_restarts():
    node = running()
    node.run(node.state.host_exited("killed"))
    node.run(node.state.stop("shutdown"))
    node.done.clear()
    node.run_begun()
    assert node.of(to_do.StartHost) == []


# -- Requests


def test_a_restart_takes_a_checkpoint_and_starts_from_it():
    node = running()
    assert node.run(node.state.restart("restart"))["restored"] == [2, 1]
    names = [type(decision) for decision in node.done]
    order = [to_do.AwaitRecovery, to_do.HoldRequests, to_do.SaveState, to_do.StopHost, to_do.StartHost]
    assert [names.index(name) for name in order] == sorted(names.index(name) for name in order)


@pytest.mark.parametrize(
    "outcomes", [{to_do.AwaitHost: lambda _: False}, {to_do.SaveState: CheckpointFailed("shop", "full")}]
)
def test_host_restarts_even_if_state_cannot_be_saved(outcomes):
    node = running()
    node.outcomes |= outcomes
    assert node.run(node.state.restart("restart")) == {"pid": 7, "restored": None, "restored_at": None}


@pytest.mark.parametrize(
    ("outcomes", "first"),
    [
        ({}, [to_do.SealHost, to_do.SaveState]),
        ({to_do.AwaitHost: lambda _: False}, [to_do.SealHost]),
    ],
)
def test_no_reply_follows_the_last_checkpoint_of_a_restart(outcomes, first):
    node = running()
    node.outcomes |= {to_do.DrainRequests: lambda _: False} | outcomes
    node.run(node.state.restart("restart"))
    order = [*first, to_do.StopHost, to_do.FailRequests, to_do.ResumeHost, to_do.StartHost]
    assert [type(one) for one in node.done if type(one) in {*order, to_do.SaveState}] == order


def test_failed_restart_gives_up():
    node = running()
    node.outcomes[to_do.StartHost] = StartFailed("init crashed")
    with pytest.raises(StartFailed):
        node.run(node.state.restart("restart"))
    assert node.reports()[-1] == exited("init crashed", gave_up=True)
    node.done.clear()
    with pytest.raises(StartFailed, match="it had ended before: init crashed"):
        node.run(node.state.restart("restart"))
    assert node.of(to_do.StartHost) == [], "another instance may have taken its place"


def test_an_earlier_checkpoint_is_restored_and_becomes_the_newest():
    node = running()
    first = node.run(node.state.checkpoint())
    node.run(node.state.checkpoint())
    stored = node.run(node.state.restore(2, first["seq"]))
    assert node.of(to_do.StartHost)[-1].version.seq == first["seq"]
    assert stored["seq"] == 4, "the state before it was stored, too"


def test_restore_needs_running_instance_and_existing_checkpoint():
    node = running()
    with pytest.raises(CheckpointFailed, match="there is no checkpoint 9 of epoch 2"):
        node.run(node.state.restore(2, 9))
    node.run(node.state.stop("shutdown"))
    with pytest.raises(CheckpointFailed, match="the sandbox is stopped"):
        node.run(node.state.restore(2, 1))


def test_a_restore_that_cannot_read_the_checkpoints_changes_nothing():
    node = running()
    node.outcomes[to_do.FetchVersions] = [to_do.Interrupted("the store is down", "shop")]
    with pytest.raises(CheckpointFailed, match="nothing was restored, as the store is down"):
        node.run(node.state.restore(2, 1))
    assert node.state.status == "running"


def test_failed_restore_keeps_current_state():
    node = running()
    node.run(node.state.checkpoint())
    node.outcomes[to_do.StartHost] = [StartFailed("init crashed")]
    with pytest.raises(CheckpointFailed, match="checkpoint 1 of epoch 2 could not be restored: "):
        node.run(node.state.restore(2, 1))
    assert node.state.status == "running"


@pytest.mark.parametrize(
    ("ended", "reason"), [(None, "shutdown"), ("killed: it had not stopped", "killed: it had not stopped")]
)
def test_a_stop_is_orderly_and_idempotent(ended, reason):
    node = running()
    node.outcomes[to_do.StopHost] = lambda _: ended
    node.run(node.state.stop("shutdown"))
    assert node.of(to_do.KillHost) == []
    assert (node.state.status, node.state.reason) == ("stopped", reason)
    node.done.clear()
    node.run(node.state.stop("shutdown"))
    assert node.done == []


def test_a_stop_kills_a_host_that_is_still_starting():
    node = Node()
    node.run(node.state.stop("shutdown"))
    assert node.of(to_do.KillHost) == [to_do.KillHost("shutdown")]


def test_a_fenced_instance_is_killed_before_anything_else():
    node = running()
    node.run(node.state.fence("the lease has run out"))
    assert node.done[:3] == [
        to_do.CancelSleeps(),
        to_do.RefuseRequests("fenced"),
        to_do.KillHost("the lease has run out"),
    ]
    assert node.state.status == "stopped"


def test_a_checkpoint_that_the_node_refuses_has_failed():
    node = running()
    node.outcomes[to_do.SaveState] = [StaleEpoch("shop", 2, 3), CheckpointFailed(None, "the disk is full")]
    with pytest.raises(CheckpointFailed, match="Epoch 2 of sandbox 'shop' is stale"):
        node.run(node.state.checkpoint())
    with pytest.raises(CheckpointFailed, match="the disk is full") as failed:
        node.run(node.state.checkpoint())
    assert failed.value.id == "shop"


def test_rule_coroutine_awaits_slow_effects():
    def rule():
        at = yield to_do.ReadClock()
        try:
            yield to_do.Sleep(at)
        except OSError as error:
            return str(error)

    async def wait(decision):
        assert decision == to_do.Sleep(3.0)
        raise OSError("broken")

    with pytest.raises(StopIteration) as ended:
        to_do.run(rule(), lambda _: 3.0, wait).send(None)
    assert ended.value.value == "broken"
