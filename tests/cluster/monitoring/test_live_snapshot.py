"""A snapshot built from a cluster's events matches the control plane's own."""

import asyncio
import json
import threading
import time
from collections.abc import Callable
from dataclasses import replace

import pytest

import superlearner as sl
from superlearner.core.history import Event
from superlearner.core.info import ProcessInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.plain_data import to_plain
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import Rows, with_rows
from superlearner.otp import Task, child, register, start_child, supervisor, unregister
from tests.support.cluster.apps import Counter, shop
from tests.support.cluster.cluster_kit import awaiting
from tests.support.cluster.plane_kit import Plane
from tests.support.pace import scaled

pytestmark = pytest.mark.slow


class Follower:
    """Folds every event of a cluster, as any subscriber can."""

    def __init__(self, cluster: sl.Cluster) -> None:
        self._came, self._new = [], threading.Condition()
        self._unsubscribe = [cluster.subscribe(self._take), cluster.subscribe(self._take, kind="measured")]
        self._cluster = cluster
        self.picture = cluster.snapshot()

    def _take(self, event: Event) -> None:
        with self._new:
            self._came.append(event)
            self._new.notify()

    def wait(self, wanted: Callable[[ClusterSnapshot], bool]) -> ClusterSnapshot:
        """Fold incoming events until the snapshot satisfies a condition."""
        with self._new:
            while not wanted(self.picture):
                assert self._new.wait_for(lambda: self._came, timeout=scaled(20)), self.picture
                self.picture = self.picture.after(self._came.pop(0))
        return self.picture

    def catch_up(self) -> tuple[ClusterSnapshot, ClusterSnapshot]:
        """Return the folded snapshot and the control plane's own, taken at the same moment."""
        own = self._cluster.snapshot()
        return self.wait(lambda picture: picture.seq >= own.seq), own

    def close(self) -> None:
        for end in self._unsubscribe:
            end()


@pytest.fixture
def follower(cluster):
    follower = Follower(cluster)
    yield follower
    follower.close()


def told(picture: ClusterSnapshot) -> str:
    """Return a snapshot without the data that changes between events: metrics, scores and the newest checkpoints."""
    rows = to_plain(replace(picture.rows(), at=0.0, trees={}, health=None))
    for sandbox in rows.get("sandboxes", {}).values():
        sandbox.pop("checkpoint", None)
    return json.dumps(rows, sort_keys=True)


def agree(follower: Follower) -> None:
    for _ in range(5):  # something may happen between the last event and the response
        folded, own = follower.catch_up()
        if folded.seq == own.seq:
            assert told(folded) == told(own)
            return
    raise AssertionError("the cluster never came to rest")


def test_a_subscriber_sees_what_the_control_plane_sees(cluster, follower, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="alpha")
    agree(follower)
    sandbox.kill("counter")
    cluster.create_group(f"{fresh}-team", "one_for_all")
    cluster.create_sandbox(f"{fresh}-member", Counter, group=f"{fresh}-team")
    agree(follower)
    sandbox.migrate("beta")
    cluster.chaos.kill_sandbox(fresh)
    agree(follower)
    with cluster.chaos.cut("alpha", "gamma"):
        agree(follower)
    agree(follower)
    cluster.destroy_group(f"{fresh}-team")
    cluster.destroy_sandbox(fresh)
    agree(follower)
    assert fresh not in follower.picture.sandbox_rows
    assert fresh not in follower.picture.tree_rows


def test_events_alone_show_killed_process(cluster, follower, fresh):
    sandbox = cluster.create_sandbox(fresh, shop())
    before = follower.wait(lambda picture: picture.tree(fresh) is not None).tree(fresh).children[0]
    sandbox.kill("counter")
    after = follower.wait(lambda picture: picture.tree(fresh).children[0].pid not in {None, before.pid}).tree(
        fresh
    )
    assert after.children[0].restarts == 1
    own = sandbox.tree()
    assert [(child.id, child.pid, child.status) for child in after.walk()] == [
        (child.id, child.pid, child.status) for child in own.walk()
    ]


def test_a_suspended_process_is_seen_without_an_event(cluster, follower, fresh):
    sandbox = cluster.create_sandbox(fresh, shop())
    sandbox.suspend("counter")
    shown = follower.wait(
        lambda picture: (tree := picture.tree(fresh)) is not None and tree.children[0].status == "suspended"
    )
    assert shown.sandbox(fresh).status == "running"


def test_node_death_and_its_sandboxes_update_atomically(follower, cluster, fresh):
    """No snapshot shows a sandbox on a node that is down."""
    cluster.create_sandbox(fresh, shop(), node="gamma")
    follower.catch_up()
    cluster.chaos.kill_node("gamma")

    def moved(picture: ClusterSnapshot) -> bool:
        down = {node.name for node in picture.nodes() if node.status == "down"}
        assert not [info for info in picture.sandboxes() if info.node in down]
        return picture.sandbox(fresh).status == "running" and picture.sandbox(fresh).node != "gamma"

    follower.wait(moved)


class TestLiveSnapshot:
    """The snapshot that all views of one connection share."""

    @pytest.fixture
    def seen(self, cluster):
        changed = threading.Event()
        stop = cluster.live_snapshot.watch(changed.set)

        def wait(wanted: Callable[[ClusterSnapshot], bool]) -> ClusterSnapshot:
            deadline = time.monotonic() + scaled(30)
            while not wanted(cluster.live_snapshot.snapshot):
                assert changed.wait(deadline - time.monotonic()), cluster.live_snapshot.snapshot
                changed.clear()
            return cluster.live_snapshot.snapshot

        yield wait
        stop()

    def test_resyncs_after_missed_events(self, cluster, seen):
        before = cluster.live_snapshot.snapshot
        missed = with_rows(Event("node_lost", seq=before.seq + 10_001), Rows(at=before.at))
        cluster._session.run(_on_its_loop(lambda: cluster.live_snapshot._take(missed)))
        seen(lambda picture: picture is not before and picture.seq >= before.seq and picture.nodes())
        assert cluster.live_snapshot.snapshot.seq < before.seq + 10_000

    def test_recovers_after_truncated_event_flood(self, cluster, seen, fresh):
        sandbox = cluster.create_sandbox(fresh, supervisor([child(Counter, 0, id="first")]))
        with awaiting(cluster, "events_dropped", sandbox=fresh) as dropped:
            sandbox.start_child("root", child(Task, make_a_storm, id="storm"))
            dropped()

        def shape(tree: ProcessInfo | None) -> list[tuple[str, str | None]]:
            return [] if tree is None else [(process.id, process.pid) for process in tree.walk()]

        picture = seen(lambda picture: shape(picture.tree(fresh)) == shape(sandbox.tree()))
        assert [child.id for child in picture.tree(fresh).children] == ["first", "late"]
        cluster.destroy_sandbox(fresh)

    def test_survives_scheduler_restart(self, cluster, seen, fresh):
        cluster.create_sandbox(fresh, shop())
        run = cluster.live_snapshot.snapshot.run
        cluster.chaos.kill_scheduler()
        picture = seen(lambda now: now.run > run and now.cluster.control_plane == "running")
        seen(lambda now: fresh in now.sandbox_rows and now.sandbox(fresh).status == "running")
        assert [node.status for node in picture.nodes()] or picture.seq
        assert cluster.snapshot().run == cluster.live_snapshot.snapshot.run

    def test_stopped_cluster_shows_nothing_running(self):
        with sl.Cluster(nodes=1) as brief:
            brief.create_sandbox("shop", shop())
            with sl.connect(brief.address, security=brief.security) as looker:
                over = threading.Event()
                stop = looker.live_snapshot.watch(lambda: looker.live_snapshot.snapshot.ended and over.set())
                brief.close()
                assert over.wait(scaled(20))
                picture = looker.live_snapshot.snapshot
                stop()
        assert [node.status for node in picture.nodes()] == ["down"]
        assert [info.status for info in picture.sandboxes()] == ["stopped"]
        assert {process.status for process in picture.tree("shop").walk()} == {"exited"}


async def _on_its_loop(work: Callable[[], None]) -> None:
    work()


async def make_a_storm() -> None:
    """Cause more events in one loop iteration than are delivered, including the start of a process."""
    for _ in range(3000):
        register("storm")
        unregister("storm")
    await start_child("root", child(Counter, id="late"))


def test_frozen_node_lease_only_counts_down(cluster, follower):
    with cluster.chaos.pause_node("beta"):
        frozen = follower.wait(lambda picture: bool(picture.faults)).node_rows["beta"]
        assert frozen.lease is not None
        assert frozen.lease.ends_at > follower.picture.faults[0].at
    assert follower.wait(lambda picture: not picture.faults).node_rows["beta"].lease is None


def test_sampled_data_persists_across_events():
    """Otherwise a recorded run would show a fault forever if its node exits without an event."""

    async def told() -> list[object]:
        picture = Plane().snapshots
        picture.faults = (FaultRecord("pause_node-1", "pause_node", {"node": "beta"}, at=1.0),)
        injected = picture.attach_rows([Event("fault_injected", 100)])[-1].rows
        picture.faults = ()
        measured = picture.measure("alpha", {"at": 2.0, "sandboxes": {}})
        joined = picture.attach_rows([Event("node_joined", 101, node="beta")])[-1].rows
        return [len(injected.faults), measured.faults, joined.faults]

    assert asyncio.run(told()) == [1, (), ()]


def test_event_overrides_sampled_data():
    async def statuses() -> list[str]:
        plane = Plane()
        plane.create("shop")
        publisher = plane.snapshots
        publisher.set_store_expired(expired=True)
        measured = publisher.measure("alpha", {"at": 2.0, "sandboxes": {}})
        publisher.set_store_expired(expired=False)
        recorded = publisher.attach_rows([Event("alert_resolved", 100)])[-1].rows
        return [rows.sandboxes["shop"].status for rows in (measured, recorded)]

    assert asyncio.run(statuses()) == ["suspended", "running"]
