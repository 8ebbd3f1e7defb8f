"""A recorded run can be inspected at any point in time, even after the cluster has stopped."""

import shutil
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.storage.connection_file import journal_path
from superlearner.cluster.storage.journal import Journal
from superlearner.core.history import Event
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from tests.support.cluster.apps import shop

RELEASED = Path(__file__).parents[2] / "released"


@pytest.fixture(scope="module")
def ended(tmp_path_factory):
    """The history of a cluster whose sandbox migrated, lost its node and was destroyed; and its last snapshot."""
    with pytest.MonkeyPatch.context() as patch:  # the journal contains only this run
        patch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path_factory.mktemp("state")))
        yield _run()


def _run():
    connection = start_daemon(["alpha", "beta"], detached=True)
    try:
        with sl.connect() as cluster:
            sandbox = cluster.create_sandbox("shop", shop(), node="alpha")
            sandbox.kill("counter")
            sandbox.migrate("beta")
            cluster.chaos.kill_node("beta")
            sandbox.call("counter", "value", timeout=30.0)
            own = cluster.snapshot()
            cluster.destroy_sandbox("shop")
    finally:
        stop_daemon(connection)
    return sl.open_history(), own


def test_shows_the_cluster_at_each_moment(ended):
    history, _ = ended
    (killed,) = history.events(kind="process_exited", sandbox="shop")[:1]
    shown = history.at(killed.at + 0.0005)
    assert (shown.sandbox("shop").node, shown.sandbox("shop").status) == ("alpha", "running")
    (lost,) = history.events(kind="node_lost")
    assert history.at(lost.at - 0.001).sandbox("shop").node == "beta"
    assert [node.status for node in history.at(lost.at).nodes()][1] == "down"
    assert history.at(lost.at).real


def test_matches_live_snapshot(ended):
    history, own = ended
    shown = next(picture for event, picture in history.snapshots() if event.seq == own.seq)
    assert [(node.name, node.status) for node in shown.nodes()] == [(n.name, n.status) for n in own.nodes()]
    assert shown.sandbox("shop").epoch == own.sandbox("shop").epoch
    assert [process.pid for process in shown.tree("shop").walk()] == [p.pid for p in own.tree("shop").walk()]


def test_shows_stopped_cluster(ended):
    history, _ = ended
    last = history.at(history.events()[-1].at + 1.0)
    assert last.ended
    assert not last.status().quorum
    assert {node.status for node in last.nodes()} <= {"down"}


def test_includes_node_samples(ended):
    history, _ = ended
    metrics = history.metrics()
    assert set(metrics) == {"alpha", "beta"}
    assert all(sample["memory"] > 0 and sample["delay"] >= 0 for sample in metrics["alpha"])


def test_is_empty_before_first_event(ended):
    with pytest.raises(sl.SuperlearnerError, match="no events before that time"):
        ended[0].at(1.0)


def test_journal_is_required(tmp_path):
    with pytest.raises(sl.SuperlearnerError, match=r"There is no journal at .*journal\.sqlite"):
        sl.open_history(tmp_path)


def test_first_release_journal_is_readable(tmp_path):
    history = sl.open_history(shutil.copytree(RELEASED / "0.1.0" / "state", tmp_path / "state"))
    last = history.events()[-1]
    shown = history.at(last.at + 1.0)
    assert [node.name for node in shown.nodes()] == ["alpha", "beta", "gamma"]
    assert {info.id for info in shown.sandboxes()} >= {"shop", "safe"}
    assert journal_path() != history.path


def test_killed_run_is_not_shown_as_running(tmp_path):
    journal = Journal(tmp_path / "journal.sqlite")
    for seq, (at, run) in enumerate([(10.0, 10.0), (50.0, 50.0)], start=1):
        rows = Rows(at=at, complete=True, cluster=ClusterRow(run=run))
        journal.append(with_rows(Event("cluster_started", seq=seq, at=at), rows))
    journal.close()
    planes = [sl.open_history(tmp_path).at(time).cluster.control_plane for time in (10.0, 30.0, 60.0)]
    assert planes == ["running", "lost", "running"]


def test_time_must_be_a_number(ended):
    with pytest.raises(sl.InvalidSpec, match="pass Unix time in seconds"):
        ended[0].at("18:06")
