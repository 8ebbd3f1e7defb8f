"""Where a durable reply's checkpoint has to be, and how long the reply waits for another host."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.replies import Replication
from superlearner.core.durability.separation import NO_SEPARATION, OTHER_HOST, OTHER_JOB, Separation
from superlearner.core.instance import decisions as to_do
from superlearner.core.instance.checkpoints import OTHER_HOST_TIMEOUT
from tests.support.core.instance_kit import DURABLE, PEERS, Node, running

DISTANCES = st.sampled_from([0, OTHER_JOB, OTHER_HOST])
NAMES = st.sampled_from(["beta", "gamma", "delta"])
CONFINED = Replication(("beta",), confined=True)
TROUBLE = "no node on another host could take a replica"


@given(st.dictionaries(NAMES, DISTANCES), DISTANCES, st.sets(NAMES))
def test_a_copy_reaches_the_most_distant_place_whichever_peers_are_late(peers, control_plane, late):
    separation = Separation(peers, control_plane)
    copies = Replication(tuple(peers.keys() - late))
    for peer in peers.keys() & late:
        if separation.awaits(peer, copies):
            copies = copies.with_response(peer, stored=True)
    reached = [peers[node] for node in copies.nodes]
    if separation.needs_control_plane(copies):
        reached.append(control_plane)
    assert max(reached) == max([control_plane, *peers.values()])


@pytest.mark.parametrize(
    ("gamma", "control_plane", "accepted", "confined"),
    [
        (OTHER_HOST, OTHER_HOST, True, False),
        (OTHER_HOST, OTHER_HOST, False, True),
        (OTHER_HOST, OTHER_JOB, True, True),
        (OTHER_JOB, OTHER_HOST, False, False),
    ],
)
def test_only_a_copy_elsewhere_replaces_one_on_another_host(gamma, control_plane, accepted, confined):
    separation = Separation({"beta": 0, "gamma": gamma}, control_plane)
    assert separation.is_confined(Replication(("beta",), on_control_plane=accepted)) == confined


def test_on_one_host_without_jobs_one_replica_is_enough():
    assert not NO_SEPARATION.awaits("gamma", Replication(("beta",)))
    assert not NO_SEPARATION.needs_control_plane(Replication(("beta",)))


def troubles(node):
    return [settled.trouble for settled in node.of(to_do.SettleReplies)]


def test_replies_wait_for_the_peer_that_replaces_a_lost_host():
    node = running(checkpoint=DURABLE)

    def replace_peers(_):
        node.state.checkpoints.peers = (PEERS[0], ("delta", "tcp://d"))
        return True

    node.outcomes = {
        to_do.ReplicateVersion: [CONFINED, CONFINED, Replication(confined=True)],
        to_do.Sleep: replace_peers,
    }
    assert "trouble" not in node.run(node.state.checkpoint())
    assert node.state.checkpoints.stored["nodes"] == ["alpha", "beta", "delta"]
    assert node.of(to_do.ReplicateVersion)[-1].to == (("delta", "tcp://d"),)
    assert troubles(node) == [None]


def test_replies_fail_if_no_other_host_responds_in_time():
    node = running(checkpoint=DURABLE)

    def pass_time(_):
        node.now += OTHER_HOST_TIMEOUT / 4
        return True

    node.outcomes = {to_do.ReplicateVersion: CONFINED, to_do.Sleep: pass_time}
    assert node.run(node.state.checkpoint())["trouble"] == TROUBLE
    assert len(node.of(to_do.Sleep)) == 4
    assert troubles(node) == [TROUBLE]


@pytest.mark.parametrize(("status", "sleeps"), [("starting", 0), ("stopping", 1)])
def test_neither_a_start_nor_a_stop_waits_for_another_host(status, sleeps):
    node = Node(checkpoint=DURABLE) if status == "starting" else running(checkpoint=DURABLE)
    node.outcomes = {to_do.ReplicateVersion: CONFINED, to_do.Sleep: False}
    node.run(node.state.checkpoint())
    assert len(node.of(to_do.Sleep)) == sleeps
    assert troubles(node) == [TROUBLE]
