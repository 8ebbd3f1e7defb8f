"""Routine records have their own retention, and displace nothing else."""

import shutil
import sqlite3
from collections import Counter
from contextlib import closing
from functools import reduce
from pathlib import Path

import dask
import pytest

import superlearner as sl
from superlearner.cluster.client import live_snapshot
from superlearner.cluster.control import snapshot_publisher
from superlearner.cluster.storage import journal
from superlearner.cluster.storage.journal import Journal
from superlearner.cluster.storage.journal_snapshots import recent_snapshots
from superlearner.core.control.events import CheckpointStored
from superlearner.core.history import Event, is_routine
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import MissedEvents
from superlearner.testing import VirtualCluster
from tests.support.cluster.cluster_kit import run
from tests.support.cluster.plane_kit import Plane

#: The journals of the releases that did not mark routine records.
RELEASED = sorted((Path(__file__).parents[2] / "released").glob("0.[1-5].*/state/journal.sqlite"))
READ = {"access": "read", "outcome": "ok"}


class Tally:
    count = 0

    def add(self):
        self.count += 1


def keep_only(monkeypatch, count):
    monkeypatch.setattr(journal, "ROUTINE_KEPT", count)
    monkeypatch.setattr(journal, "_SWEEP", count)


def write(path, events):
    with closing(Journal(path)) as file:
        for event in events:
            file.append(event)
    return sl.open_history(path)


def test_crash_stays_in_the_story_and_the_views(monkeypatch):
    monkeypatch.setattr(live_snapshot, "EVENTS", 20)
    with dask.config.set({"superlearner.events.limit": 20}), VirtualCluster(nodes=2, seed=1) as cluster:
        neighbour = cluster.actor(Tally, name="neighbour")
        cluster.actor(Tally, name="victim")
        heard = []
        cluster.subscribe(heard.append, "checkpoint_stored")
        cluster.chaos.kill_sandbox("victim")

        def work():
            for _ in range(30):
                neighbour.add().result()
                cluster.sleep(1.5)

        work()
        stop = cluster.live_snapshot.watch(lambda: None)
        work()
        stop()
        resumed = cluster.events(since=heard[0].seq - 10)
        for events in (cluster.story("victim"), cluster.live_snapshot.events, resumed):
            assert "sandbox_restarted" in {event.kind for event in events}
        assert len(heard) >= 60
        listed = cluster.events(kind="checkpoint_stored")
        assert [event.seq for event in listed] == [event.seq for event in heard[-20:]]


@pytest.fixture
def published(monkeypatch):
    """The events of a busy control plane, with routine records wherever rows or a full snapshot are due."""
    monkeypatch.setattr(snapshot_publisher, "EVENTS_PER_SNAPSHOT", 4)

    async def work():
        plane = Plane()
        plane.create("busy", node="alpha")
        for seq in range(1, 40):
            plane.tell(CheckpointStored, "busy", 1, seq, 10, ("alpha", "beta"))
            plane.record(Event("operation_called", at=plane.now(), detail=READ))
            if seq % 2:
                plane.snapshots.measure("alpha", {"at": 0.0, "sandboxes": {}})
            if seq % 3 == 0:
                now = plane.now()
                plane.record(Event("process_exited", at=now, detail={"seq": seq}), Event("slow_call", at=now))
            if seq % 10 == 0:
                plane.live_and_die()
        plane.lose("beta")
        await plane.alert_monitor.close()
        return plane.published

    return run(work())


@pytest.mark.slow
def test_pruning_changes_no_snapshot_of_an_incident(tmp_path, monkeypatch, published):
    whole = write(tmp_path / "whole", published)
    keep_only(monkeypatch, 2)
    pruned = write(tmp_path / "pruned", published)
    incidents = [event for event in whole.events() if not is_routine(event)]
    assert [event for event in pruned.events() if not is_routine(event)] == incidents
    kept = Counter(event.kind for event in pruned.events() if is_routine(event))
    assert kept == {"checkpoint_stored": 2, "operation_called": 2, "slow_call": 2}
    for event in incidents:
        assert pruned.at(event.at) == whole.at(event.at)
    crashes = pruned.events(kind="process_exited")
    assert [pruned.at(crash.at).sandbox("busy").checkpoint.seq for crash in crashes] == list(range(3, 40, 3))


def test_stream_resumes_at_any_event_after_pruning(tmp_path, monkeypatch, published):
    keep_only(monkeypatch, 2)
    kept = [event for event, _ in write(tmp_path / "pruned", published).snapshots()]
    final = reduce(ClusterSnapshot.after, published, ClusterSnapshot())
    snapshot = ClusterSnapshot()
    for event in published:
        snapshot = snapshot.after(event)
        assert reduce(ClusterSnapshot.after, kept, snapshot) == final
    without_crashes = [event for event in kept if event.kind != "process_exited"]
    with pytest.raises(MissedEvents):
        reduce(ClusterSnapshot.after, without_crashes, ClusterSnapshot())


def test_next_scheduler_and_timeline_get_the_incidents(tmp_path, published):
    last = published[-1]
    later = [Event("slow_call", seq=last.seq + n, at=last.at + n) for n in range(1, 50)]
    history = write(tmp_path / "journal", published + later)
    with closing(Journal(history.path)) as file:
        assert [event.kind for event in file.recall(1) if not is_routine(event)] == [last.kind]
    shown = Counter(event.kind for event, _ in recent_snapshots(history.path, 5))
    assert (shown["node_lost"], shown["slow_call"]) == (1, 5)


@pytest.mark.slow
def test_size_levels_off(tmp_path, monkeypatch):
    keep_only(monkeypatch, 200)
    sizes = []
    for first in range(10_000, 14_000, 1000):
        events = (Event("checkpoint_stored", seq=seq) for seq in range(first, first + 1000))
        sizes.append(write(tmp_path / "journal", events).path.stat().st_size)
    assert sizes[-1] <= 1.1 * sizes[0]


@pytest.mark.slow
def test_records_of_earlier_releases_are_never_pruned(tmp_path, monkeypatch):
    keep_only(monkeypatch, 1)
    routine = 0
    for number, released in enumerate(RELEASED):
        history = sl.open_history(shutil.copytree(released.parent, tmp_path / str(number)))
        before = history.events()
        routine += sum(map(is_routine, before))
        new = [Event("checkpoint_stored", seq=before[-1].seq + n) for n in range(1, 5)]
        assert write(history.path, new).events() == [*before, new[-1]]
    assert routine > len(RELEASED)


def test_history_decodes_only_the_matching_events(tmp_path):
    lost = Event("node_lost", seq=1, node="beta", detail={"silent": float("inf")})
    foreign = Event("of_another_version", seq=2, detail={"node": "beta"})
    history = write(tmp_path / "journal", [lost, foreign])
    with closing(sqlite3.connect(history.path)) as database, database:
        database.execute("INSERT INTO events VALUES (3, 0, 'node_joined', NULL, 'not JSON')")
    assert history.events(kind="node_lost") == history.events(node="beta") == [lost]
    assert history.events(kind="of_another_version") == [foreign]
    with pytest.raises(sl.InvalidSpec, match="Did you mean 'node_lost'"):
        history.events(kind="node_lsot")
