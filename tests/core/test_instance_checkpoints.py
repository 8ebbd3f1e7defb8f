"""An instance's rules for replicating and reporting checkpoints, releasing replies, and migrating."""

import pytest

from superlearner.core.durability.replies import Replication
from superlearner.core.instance import decisions as to_do
from superlearner.core.instance import quiescing
from superlearner.core.instance.decisions import HostCheckpoint
from superlearner.core.node_reports import CheckpointStoredReport
from superlearner.core.spec import Checkpoint
from superlearner.errors import CheckpointFailed, InvalidSpec
from tests.support.core.instance_kit import DURABLE, PEERS, SAVED, Node, running, version

MISSING = HostCheckpoint(b"state", skipped=(("till", "it holds a socket"),), mark=4)
NOBODY = Replication(trouble="")


def save(node, saved=None):
    """Have the host take a checkpoint by its policy."""
    node.run(node.state.host_saved(saved or HostCheckpoint(b"state", mark=1), at=3.0))
    node.run_begun()


# -- By the host's policy


def test_policy_checkpoint_is_replicated_and_reported():
    node = running()
    save(node)
    assert [copy.to for copy in node.of(to_do.ReplicateVersion)] == [PEERS]
    assert node.reports() == [
        CheckpointStoredReport(
            sandbox="shop",
            epoch=2,
            seq=1,
            size=5,
            at=3.0,
            nodes=("alpha", "beta", "gamma"),
            addresses=dict(PEERS),
            is_durable=True,
        )
    ]
    assert node.of(to_do.SettleReplies) == [], "no reply is waiting"


def test_only_the_newest_of_several_checkpoints_is_copied():
    node = running()
    for _ in range(3):
        node.run(node.state.host_saved(HostCheckpoint(b"state"), at=3.0))
    node.run_begun()
    assert [copy.version.seq for copy in node.of(to_do.ReplicateVersion)] == [3]


def test_a_checkpoint_that_misses_a_state_is_kept_and_the_event_names_it():
    node = running()
    save(node, MISSING)
    assert node.of(to_do.RecordEvent) == [
        to_do.RecordEvent("checkpoint_incomplete", detail={"skipped": {"till": "it holds a socket"}})
    ]
    assert len(node.store.newest("shop")) == 1


def test_queued_replication_uses_current_peers():
    node = running()
    copying = node.state.checkpoints.replicate(version(2, 1))
    turn = next(copying)
    node.state.checkpoints.peers = PEERS[1:]
    node.run(turn.steps)
    assert [copy.to for copy in node.of(to_do.ReplicateVersion)] == [PEERS[1:]]
    copying.close()


def test_checkpoint_reply_lists_missing_replicas():
    node = running()
    node.outcomes[to_do.ReplicateVersion] = [
        Replication(("beta",), in_directory=False, trouble="the disk is full")
    ]
    assert node.run(node.state.checkpoint())["trouble"] == "the disk is full"
    assert "trouble" not in node.run(node.state.checkpoint())


def test_incomplete_checkpoint_is_reported_once_and_on_recovery():
    node = running()
    for saved in (MISSING, MISSING, None, None):
        save(node, saved)
    assert [event.kind for event in node.of(to_do.RecordEvent)] == [
        "checkpoint_incomplete",
        "checkpoint_complete",
    ]


def test_a_checkpoint_that_the_node_refuses_is_not_copied():
    node = running()
    node.store.put(version(3, 1))
    save(node)
    assert node.events() == ["checkpoint_failed"]
    assert node.of(to_do.ReplicateVersion) == []


# -- Durable replies


def test_durable_replies_are_sent_once_stored():
    node = running(checkpoint=DURABLE)
    save(node)
    settled = node.done.index(to_do.SettleReplies(1, None))
    assert node.done.index(node.of(to_do.ReplicateVersion)[0]) < settled
    assert node.done.index(node.of(to_do.FlushReports)[-1]) < settled, (
        "the registry has to know the first one"
    )
    assert node.done[settled + 1] == to_do.AllowCheckpoint()


def test_durable_checkpoint_reports_are_throttled():
    node = running(checkpoint=DURABLE)
    save(node)
    node.done.clear()
    for _ in range(3):
        node.run(node.state.host_saved(HostCheckpoint(b"state"), at=3.0))
        node.run(node.begun.pop())
    assert (node.reports(), len(node.begun)) == ([], 1)
    node.now += 1.0
    node.run_begun()
    assert node.of(to_do.Sleep) == [to_do.Sleep(1.0)]
    assert [report.seq for report in node.reports()] == [4]
    save(node)
    node.now += 1.0
    node.run(node.state.host_saved(HostCheckpoint(b"state"), at=3.0))
    node.run(node.begun.pop())
    assert [report.seq for report in node.reports()] == [4, 5, 6]


def test_checkpoint_newer_than_control_planes_is_reported_first():
    node = running(checkpoint=DURABLE)
    node.outcomes[to_do.ReplicateVersion] = [
        Replication(on_control_plane=True),
        Replication(on_control_plane=False, trouble="no answer"),
        *[Replication(("beta", "gamma"))] * 2,
    ]
    for number, reports in enumerate((1, 1, 2, 2), 1):
        save(node, HostCheckpoint(b"state", mark=number))
        assert len(node.of(to_do.FlushReports)) == reports


def test_pending_report_is_dropped_if_superseded_or_stopping():
    node = running(checkpoint=DURABLE)
    save(node)
    node.run(node.state.host_saved(HostCheckpoint(b"state"), at=3.0))
    node.run(node.begun.pop())
    node.run(node.state.checkpoint())
    node.done.clear()
    node.run_begun()
    assert node.reports() == []
    node.run(node.state.host_saved(HostCheckpoint(b"state"), at=3.0))
    node.run(node.begun.pop())
    node.outcomes[to_do.Sleep] = lambda _: False
    node.run_begun()
    assert node.reports() == []


@pytest.mark.parametrize(
    ("outcomes", "trouble"),
    [
        (
            {to_do.ReplicateVersion: Replication()},
            "none of the nodes for its copies could take it (beta, gamma)",
        ),
        ({to_do.FlushReports: lambda _: False}, "the control plane does not answer"),
        ({to_do.ReplicateVersion: OSError("broken")}, "OSError: broken"),
    ],
)
def test_durable_replies_fail_if_checkpoint_is_not_stored(outcomes, trouble):
    node = running(checkpoint=DURABLE)
    node.outcomes |= outcomes
    save(node)
    assert node.of(to_do.SettleReplies) == [to_do.SettleReplies(1, trouble)]
    assert node.of(to_do.AllowCheckpoint) == [to_do.AllowCheckpoint()]


@pytest.mark.parametrize(
    ("stopping", "waits", "trouble"), [(False, 7, None), (True, 1, "the control plane does not answer")]
)
def test_durable_replies_wait_for_blocked_scheduler_unless_stopping(stopping, waits, trouble):
    node = running(checkpoint=DURABLE)
    before, taken = len(node.of(to_do.FlushReports)), iter([False] * 6 + [True])
    node.outcomes |= {to_do.FlushReports: lambda _: next(taken), to_do.Sleep: lambda _: not stopping}
    save(node)
    assert len(node.of(to_do.FlushReports)) - before == waits
    assert node.of(to_do.SettleReplies) == [to_do.SettleReplies(1, trouble)]


def test_durable_replies_fail_if_node_refuses_checkpoint():
    node = running(checkpoint=DURABLE)
    node.store.put(version(3, 1))
    save(node)
    assert all("is stale" in settled.trouble for settled in node.of(to_do.SettleReplies))
    assert node.of(to_do.AllowCheckpoint) == [to_do.AllowCheckpoint()]


def test_newer_stored_checkpoint_covers_older_one():
    node = running(checkpoint=DURABLE)
    for _ in range(2):
        node.run(node.state.host_saved(HostCheckpoint(b"state", mark=1), at=3.0))
    node.run_begun()
    assert len(node.of(to_do.ReplicateVersion)) == 1
    assert node.of(to_do.SettleReplies) == [to_do.SettleReplies(1, None)] * 2


def test_requested_checkpoint_releases_durable_replies():
    node = running(checkpoint=DURABLE)
    stored = node.run(node.state.save(first="beta")).stored
    assert stored["nodes"] == ["alpha", "beta", "gamma"], "replies wait for all replicas"
    assert node.of(to_do.SettleReplies) == [to_do.SettleReplies(1, None)]


def test_a_late_replica_of_an_older_checkpoint_changes_nothing():
    node = running()
    first = node.run(node.state.store(HostCheckpoint(b"one"), at=3.0))
    node.run(node.state.checkpoint())
    node.run(node.state.checkpoints.replicate(first))
    assert node.state.checkpoints.stored["seq"] == 2
    assert len(node.reports()) == 1


# -- On trial


def test_trial_instance_stores_nothing_until_confirmed():
    node = running(tentative=True, checkpoint=DURABLE)
    save(node)
    assert node.store.newest("shop") == []
    assert node.of(to_do.SettleReplies)[0].trouble == "this instance is not the owner yet"
    node.run(node.state.checkpoints.set_peers([["beta", "tcp://b"]]))
    assert [held.seq for held in node.store.newest("shop")] == [1]
    assert node.of(to_do.ReplicateVersion)[0].to == (("beta", "tcp://b"),)
    node.done.clear()
    node.run(node.state.checkpoints.confirm_owner())
    assert node.done == []


def test_the_end_of_a_trial_without_any_checkpoint_stores_nothing():
    node = running(tentative=True)
    node.run(node.state.checkpoints.confirm_owner())
    assert node.done == []


def test_a_new_peer_gets_the_newest_checkpoint():
    node = running()
    node.run(node.state.checkpoints.set_peers([("delta", "tcp://d")]))
    assert node.of(to_do.ReplicateVersion) == [], "there is none yet"
    node.run(node.state.checkpoint())
    node.done.clear()
    node.run(node.state.checkpoints.set_peers([("delta", "tcp://d")]))
    assert node.of(to_do.ReplicateVersion) == []
    node.run(node.state.checkpoints.set_peers(PEERS))
    assert [copy.to for copy in node.of(to_do.ReplicateVersion)] == [PEERS]


# -- Migrations


def test_final_checkpoint_goes_to_migration_target_first():
    node = running()
    stored = node.run(quiescing.quiesce(node.state, "gamma"))
    assert stored["nodes"] == ["alpha", "gamma"]
    names = [type(decision) for decision in node.done]
    order = [to_do.RefuseRequests, to_do.DrainRequests, to_do.SealHost, to_do.SaveState]
    assert [names.index(name) for name in order] == sorted(names.index(name) for name in order)
    assert node.state.status == "migrating"


def test_the_other_peers_get_their_replicas_when_the_old_instance_stops():
    node = running()
    node.run(quiescing.quiesce(node.state, "gamma"))
    node.done.clear()
    node.run(node.state.stop("it has moved"))
    assert [copy.to for copy in node.of(to_do.ReplicateVersion)] == [(("beta", "tcp://b"),)]
    assert node.reports() == [], "the next instance is the owner"


def in_the_directory(copy):
    """Return the result of storing a replica on a node with a state directory."""
    return Replication(tuple(node for node, _ in copy.to), in_directory=copy.written)


@pytest.mark.parametrize("then", ["it has moved", "it is rolled back"])
def test_state_directory_write_is_deferred_during_migration(then):
    node = running(peers=PEERS[1:])
    node.outcomes[to_do.ReplicateVersion] = in_the_directory
    node.run(quiescing.quiesce(node.state, "gamma"))
    assert [copy.written for copy in node.of(to_do.ReplicateVersion)] == [False]
    node.run(node.state.stop(then) if then == "it has moved" else quiescing.resume(node.state))
    node.run_begun()
    assert [(copy.to, copy.written) for copy in node.of(to_do.ReplicateVersion)[1:]] == [((), True)]


@pytest.mark.parametrize("options", [{"checkpoint": DURABLE}, {"peers": PEERS[:1]}])
def test_state_directory_write_is_immediate_when_relied_on(options):
    node = running(**options)
    node.outcomes[to_do.ReplicateVersion] = in_the_directory
    node.run(quiescing.quiesce(node.state, "gamma"))
    assert all(copy.written for copy in node.of(to_do.ReplicateVersion))


def test_rollback_resumes_instance_and_completes_replication():
    node = running()
    node.run(quiescing.quiesce(node.state, "gamma"))
    node.done.clear()
    node.run(quiescing.resume(node.state))
    assert node.done[:3] == [to_do.ResumeHost(), to_do.TakeUnsent(withdraw=False), to_do.ForwardRequests()]
    node.run_begun()
    assert node.state.checkpoints.stored["nodes"] == ["alpha", "gamma", "beta"]
    node.run(node.state.checkpoints.complete())
    assert len(node.of(to_do.ReplicateVersion)) == 1, "all have it"


def test_rollback_before_checkpoint_replicates_nothing():
    node = running()
    node.run(node.state.checkpoints.complete())
    assert node.of(to_do.ReplicateVersion) == []


def test_host_lost_during_migration_resumes_with_next_host():
    node = running()
    node.run(quiescing.quiesce(node.state, "gamma"))
    node.run(node.state.host_exited("killed"))
    assert node.state.status == "migrating"
    node.done.clear()
    node.run(quiescing.resume(node.state))
    assert node.of(to_do.ForwardRequests) == [], "there is no host to pass them to"
    node.run_begun()
    assert (node.state.status, len(node.of(to_do.ForwardRequests))) == ("running", 1)


def test_host_restarted_during_migration_gets_no_requests():
    node = running()
    node.run(quiescing.quiesce(node.state, "gamma"))
    node.run(node.state.host_exited("killed"))
    node.run_begun()
    assert node.of(to_do.ForwardRequests) == []
    assert node.state.status == "migrating"


def test_migration_without_complete_checkpoint_is_refused():
    node = running()
    node.outcomes[to_do.SaveState] = lambda _: (MISSING, node.run(node.state.store(MISSING, at=3.0)))
    with pytest.raises(CheckpointFailed, match="the state of 'till' cannot be saved: it holds a socket"):
        node.run(quiescing.quiesce(node.state))
    assert (node.state.status, node.state.migrating) == ("running", False)


def test_migration_aborted_while_draining_freezes_nothing():
    node = running()
    node.outcomes[to_do.DrainRequests] = lambda _: node.run(quiescing.resume(node.state))
    with pytest.raises(CheckpointFailed, match="the move was given up meanwhile"):
        node.run(quiescing.quiesce(node.state))
    assert node.of(to_do.SealHost) == []


def test_only_running_instance_migrates():
    node = Node()
    with pytest.raises(CheckpointFailed, match="the sandbox is starting"):
        node.run(quiescing.quiesce(node.state))


def test_migration_on_stopped_node_does_nothing():
    state = running().state
    steps = quiescing.quiesce(state)
    next(steps)
    next(steps)
    steps.close()
    assert state.status == "migrating"


def test_leaving_node_flushes_replies_and_takes_final_checkpoint():
    node = running()
    node.run(quiescing.leave(node.state, unreplicated=0))
    names = [type(decision) for decision in node.done]
    order = [
        to_do.RefuseRequests,
        to_do.DrainRequests,
        to_do.SealHost,
        to_do.SaveState,
        to_do.ReplicateVersion,
    ]
    assert [names.index(name) for name in order] == sorted(names.index(name) for name in order)
    assert [copy.to for copy in node.of(to_do.ReplicateVersion)] == [PEERS]
    node.done.clear()
    node.run(quiescing.resume(node.state))
    assert node.done == [], "it does not serve again"


@pytest.mark.parametrize("leaves", [False, True])
def test_the_messages_that_a_final_checkpoint_lacks_are_reported_once(leaves):
    node = running()
    saved = HostCheckpoint(b"state", unhandled=3)
    node.outcomes[to_do.SaveState] = lambda _: (saved, node.run(node.state.store(saved, at=3.0)))
    node.run(quiescing.quiesce(node.state))
    assert node.events() == []
    if leaves:
        node.run(quiescing.leave(node.state, unreplicated=0))
    node.run(node.state.stop("shutdown"))
    assert [event.detail for event in node.of(to_do.RecordEvent)] == [{"dropped": 3}]


def test_a_small_last_checkpoint_needs_no_replicas():
    node = running()
    node.run(quiescing.leave(node.state, unreplicated=len(SAVED.payload)))
    assert (len(node.of(to_do.SaveState)), node.of(to_do.ReplicateVersion)) == (1, [])


def test_starting_instance_leaves_without_checkpoint():
    node = Node()
    node.run(quiescing.leave(node.state, unreplicated=0))
    assert (len(node.of(to_do.RefuseRequests)), node.of(to_do.SaveState)) == (1, [])


# -- Large states


class InFile:
    """A state that is kept as a file."""

    path, checksum = "/states/1", 7

    def __len__(self):
        return 2**21


def test_host_is_notified_when_large_state_is_replicated():
    node = running()
    save(node, HostCheckpoint(InFile()))
    assert node.of(to_do.EndCheckpoint) == [to_do.EndCheckpoint()]
    (large,) = node.store.newest("shop")
    assert (large.kept(3), large.kept(1), version(1, 1).kept(3)) == (2, 1, 3)


def test_stopped_instance_holds_no_state():
    node = running()
    save(node, HostCheckpoint(InFile()))
    node.state.checkpoints.release()
    assert node.state.checkpoints._newest is None


def test_a_durability_in_place_of_the_interval_is_explained():
    with pytest.raises(InvalidSpec, match="not a duration, but a durability"):
        Checkpoint("reply")
