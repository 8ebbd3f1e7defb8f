"""Cluster snapshots: building them from rows, and serializing the rows."""

import json
import pickle

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.history import Event
from superlearner.core.info import (
    CheckpointInfo,
    GroupInfo,
    LeaseInfo,
    NodeInfo,
    ProcessInfo,
    SandboxInfo,
)
from superlearner.core.plain_data import to_plain
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, EventWithRows, Rows, without_rows
from superlearner.core.snapshot.saved_values import Saved, SavedValues
from superlearner.core.snapshot.serialization import event_from_plain, event_to_plain
from superlearner.core.snapshot.table import Table
from superlearner.core.snapshot.trees import TreeRows, after, changes, nested, rows_of
from superlearner.errors import MissedEvents, NoGroup, NoSandbox

KEYS = st.text("abc", max_size=3)
#: Nested dictionaries are trees: child id -> what is below it.
SHAPES = st.recursive(st.just({}), lambda below: st.dictionaries(KEYS, below, max_size=4), max_leaves=12)


def tree(shape: dict, path: tuple[str, ...] = (), status: str = "running") -> ProcessInfo:
    children = tuple(tree(below, (*path, id), status) for id, below in shape.items())
    kind = "supervisor" if children else "worker"
    return ProcessInfo(
        path[-1] if path else "root", "<a.b.1>", None, kind, status, children=children, path=path
    )


class TestTables:
    @given(st.dictionaries(KEYS, st.integers()), st.dictionaries(KEYS, st.integers() | st.none()))
    def test_updated_copy_leaves_original_unchanged(self, rows, changed):
        table = Table(rows)
        later = table.after(changed)
        wanted = {key: row for key, row in {**rows, **changed}.items() if row is not None}
        assert (dict(later), len(later)) == (wanted, len(wanted))
        assert (dict(table), len(table)) == (rows, len(rows))
        assert pickle.loads(pickle.dumps(later)) == later

    def test_prints_its_rows_in_order(self):
        assert repr(Table({"b": 2, "a": 1})) == "Table({'a': 1, 'b': 2})"


class TestTrees:
    @given(SHAPES)
    def test_rows_are_the_whole_tree(self, shape):
        assert nested(rows_of(tree(shape))) == tree(shape)

    @given(SHAPES, SHAPES, st.sampled_from(["running", "suspended"]))
    def test_changes_turn_one_tree_into_the_other(self, one, other, status):
        before, now = rows_of(tree(one)), rows_of(tree(other, status=status))
        found = changes(before, now)
        assert nested(before if found is None else after(before, found)) == nested(now)

    def test_an_empty_tree_has_no_root(self):
        assert nested({}) is None


SHOP = SandboxInfo("shop", "running", "alpha", 7, epoch=1)
ALPHA = NodeInfo("alpha", "tls://a", 1, "up", "healthy", joined_at=10.0)
BEGAN = EventWithRows(
    "cluster_started",
    seq=1,
    rows=Rows(at=10.0, complete=True, cluster=ClusterRow(run=10.0, lease=3.0, reachable=1, known=1)),
)
JOINED = EventWithRows("node_joined", seq=2, rows=Rows(at=11.0, nodes={"alpha": ALPHA}))
CREATED = EventWithRows(
    "sandbox_started",
    seq=3,
    rows=Rows(
        at=12.0, sandboxes={"shop": SHOP}, trees={"shop": TreeRows(tuple(rows_of(tree({"a": {}})).values()))}
    ),
)


def folded(*events: Event) -> ClusterSnapshot:
    picture = ClusterSnapshot()
    for event in events:
        picture = picture.after(event)
    return picture


class TestSnapshot:
    def test_is_folded_from_events(self):
        picture = folded(BEGAN, JOINED, CREATED)
        assert (picture.run, picture.seq, picture.at) == (10.0, 3, 12.0)
        (node,) = picture.nodes(now=20.0)
        assert (node.uptime, node.sandboxes, node.lease) == (10.0, ("shop",), LeaseInfo(10.0, 13.125))
        assert picture.sandbox("shop").lease == node.lease
        assert picture.status().quorum
        assert [info.id for info in picture.sandboxes(node="alpha", status="running")] == ["shop"]
        assert picture.sandboxes(node="beta") == []

    def test_deduplicates_repeated_event(self):
        picture = folded(BEGAN, JOINED, CREATED)
        assert picture.after(JOINED) is picture

    def test_is_not_continued_over_a_gap(self):
        with pytest.raises(MissedEvents, match="Event 3 cannot be applied to the snapshot at event 1"):
            folded(BEGAN, CREATED)

    def test_is_not_continued_by_an_event_without_rows(self):
        with pytest.raises(MissedEvents):
            folded(BEGAN, Event("node_joined", seq=2))

    def test_resets_with_each_control_plane_run(self):
        again = EventWithRows(
            "cluster_started", seq=1, rows=Rows(at=30.0, complete=True, cluster=ClusterRow(run=30.0))
        )
        picture = folded(BEGAN, JOINED, CREATED, again)
        assert (picture.run, picture.seq, picture.nodes()) == (30.0, 1, [])

    def test_is_rebuilt_from_its_own_rows(self):
        picture = folded(BEGAN, JOINED, CREATED)
        assert ClusterSnapshot().changed(picture.rows(), picture.seq) == picture

    def test_stopped_sandbox_has_no_running_processes(self):
        lost = EventWithRows(
            "sandbox_lost", seq=4, rows=Rows(sandboxes={"shop": SandboxInfo("shop", "lost")})
        )
        picture = folded(BEGAN, JOINED, CREATED)
        assert {process.status for process in picture.tree("shop").walk()} == {"running"}
        assert {process.status for process in picture.after(lost).tree("shop").walk()} == {"exited"}

    def test_ignores_late_unnumbered_rows(self):
        picture = folded(BEGAN, JOINED, CREATED)
        assert picture.after(EventWithRows("measured", rows=Rows(at=11.5, nodes={"alpha": None}))) is picture

    def test_stopped_cluster_has_nothing_running(self):
        stopped = Rows(at=13.0, cluster=ClusterRow(run=10.0, control_plane="ended", known=1))
        picture = folded(BEGAN, JOINED, CREATED, EventWithRows("cluster_stopped", seq=4, rows=stopped))
        (node,) = picture.nodes()
        shop = picture.sandbox("shop")
        assert (node.status, node.lease, shop.status, shop.lease) == ("down", None, "stopped", None)
        assert node.reason == shop.reason == "the cluster has ended"
        assert not picture.status().quorum

    def test_beside_combines_two_snapshots(self):
        beta = NodeInfo("beta", "tls://b", 2, "up", "healthy", joined_at=10.0)
        other = folded(BEGAN, EventWithRows("node_joined", seq=2, rows=Rows(at=11.0, nodes={"beta": beta})))
        both = folded(BEGAN, JOINED, CREATED).beside(other)
        assert [node.name for node in both.nodes()] == ["alpha", "beta"]
        assert (both.seq, both.status().reachable_nodes) == (3, 1), "cluster-wide fields come from the first"

    def test_unknown_name_is_reported(self):
        with pytest.raises(NoSandbox, match="shpo"):
            folded(BEGAN).sandbox("shpo")
        with pytest.raises(NoGroup):
            folded(BEGAN).group("team")
        assert folded(BEGAN).tree("shop") is None

    def test_lists_groups(self):
        team = GroupInfo("team", "one_for_all", 3, 60.0, "running")
        picture = folded(BEGAN, EventWithRows("group_created", seq=2, rows=Rows(groups={"team": team})))
        assert picture.groups() == [picture.group("team")] == [team]


def test_events_are_shown_without_their_rows():
    plain = Event("node_joined", seq=2)
    assert without_rows(JOINED) == without_rows(plain) == plain


class TestPlainRows:
    def test_survive_json(self):
        checkpoint = CheckpointInfo(1, 2, 300, 4.0, ("alpha", "beta"))
        rows = Rows(
            at=5.0,
            sandboxes={"shop": SandboxInfo("shop", "running", checkpoint=checkpoint), "gone": None},
            trees={"shop": TreeRows(tuple(rows_of(tree({"a": {"b": {}}})).values()), gone=(("x", "y"),))},
            measured={"alpha": {"cpu": 3.5}},
        )
        sent = json.loads(json.dumps(event_to_plain(EventWithRows("x", seq=1, rows=rows))))
        assert event_from_plain(sent).rows == rows

    def test_ignore_fields_of_later_versions(self):
        sent = event_to_plain(JOINED)
        sent["rows"]["planets"] = {}
        sent["rows"]["nodes"]["alpha"]["colour"] = "red"
        assert event_from_plain(sent).rows == JOINED.rows

    def test_render_non_plain_values_as_strings(self):
        assert to_plain({"why": ValueError, "who": {1}}) == {"why": "<class 'ValueError'>", "who": [1]}
        assert to_plain(CheckpointVersion) == str(CheckpointVersion)


def test_saved_values_are_sent_whole_and_last_as_long_as_their_sandbox():
    known = SavedValues().stored(Saved(1, 2, 3.0, {"hall": "16"}), ["alpha"])
    sent = event_to_plain(EventWithRows("measured", rows=Rows(saved={"shop": known})))
    snapshot = ClusterSnapshot().after(event_from_plain(json.loads(json.dumps(sent))))
    assert snapshot.changed(Rows(), 1).saved == {"shop": known}
    assert snapshot.changed(Rows(sandboxes={"shop": None}), 1).saved == {}
