"""Snapshots built from older journals, whose events carry no rows."""

import itertools

from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.legacy_journal import rows_for


def picture_of(*events: Event) -> ClusterSnapshot:
    picture, numbers = ClusterSnapshot(), itertools.count(1)
    for event in events:
        picture = picture.changed(rows_for(picture, event), next(numbers))
    return picture


STARTED = [
    Event("cluster_started", at=1.0, detail={"address": "tls://s"}),
    Event("node_joined", at=2.0, node="alpha", detail={"address": "tls://a"}),
    Event("node_joined", at=2.0, node="beta", detail={"address": "tls://b"}),
    Event("sandbox_created", at=3.0, sandbox="shop", node="alpha", epoch=1),
    Event(
        "process_started", at=4.0, sandbox="shop", pid="<a.s.1>", detail={"path": [], "type": "supervisor"}
    ),
    Event("process_started", at=4.0, sandbox="shop", pid="<a.s.2>", name="till", detail={"path": ["till"]}),
    Event("sandbox_started", at=5.0, sandbox="shop", node="alpha", epoch=1),
]


def test_shows_nodes_sandboxes_and_processes():
    picture = picture_of(*STARTED)
    assert (picture.run, picture.cluster.address, picture.status().reachable_nodes) == (1.0, "tls://s", 2)
    assert [(node.name, node.address, node.status) for node in picture.nodes()] == [
        ("alpha", "tls://a", "up"),
        ("beta", "tls://b", "up"),
    ]
    shop = picture.sandbox("shop")
    assert (shop.status, shop.node, shop.epoch, shop.created_at) == ("running", "alpha", 1, 3.0)
    (till,) = picture.tree("shop").children
    assert (till.id, till.pid, till.name, till.status) == ("till", "<a.s.2>", "till", "waiting")


def test_follows_a_sandbox_from_a_lost_node_to_another():
    lost = [
        Event("process_exited", sandbox="shop", pid="<a.s.2>", detail={"path": ["till"]}),
        Event("node_lost", node="alpha", reason="killed"),
        Event("sandbox_restarting", sandbox="shop", reason="its node was lost"),
    ]
    picture = picture_of(*STARTED, *lost)
    assert (picture.nodes()[0].status, picture.nodes()[0].reason) == ("down", "killed")
    assert picture.status().reachable_nodes == 1
    shop = picture.sandbox("shop")
    assert (shop.status, shop.node, shop.reason) == ("restarting", None, "its node was lost")
    picture = picture_of(*STARTED, *lost, Event("sandbox_restarted", sandbox="shop", node="beta", epoch=2))
    shop = picture.sandbox("shop")
    assert (shop.status, shop.node, shop.epoch, shop.restarts, shop.reason) == ("running", "beta", 2, 1, None)


def test_drops_destroyed_sandboxes_and_shows_cluster_stop():
    gone = [Event("sandbox_destroyed", sandbox="shop"), Event("node_drained", node="alpha")]
    picture = picture_of(*STARTED, *gone, Event("alert_fired"), Event("call_failed", sandbox="shop"))
    assert (picture.sandboxes(), picture.tree("shop")) == ([], None)
    assert [node.name for node in picture.nodes()] == ["beta"]
    assert not picture.ended
    assert picture_of(*STARTED, Event("cluster_stopped", at=9.0)).ended
