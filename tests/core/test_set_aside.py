"""A checkpoint that does not load is kept until it is restored."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.listings import merge_listings
from superlearner.core.durability.segments import identify
from superlearner.core.durability.set_aside import MAX_SET_ASIDE, SetAside, carried, list_carried, own_part
from superlearner.core.info import CheckpointInfo
from superlearner.core.instance.decisions import RecordEvent, StartedHost, StartHost
from superlearner.errors import StartFailed
from tests.support.core.instance_kit import Node, damaged, running, version


def carrying(newest, *earlier):
    aside = SetAside()
    for one in earlier:
        aside.add(one)
    return aside.attach(newest)


def next_carries(node):
    node.run(node.state.checkpoint())
    return [(one.epoch, one.seq) for one in list_carried(node.store.newest("shop")[0])]


def load_nothing(start):
    if start.version is not None:
        raise StartFailed("no module named 'rows'")
    return StartedHost(7)


@given(
    st.lists(st.tuples(st.binary(), st.lists(st.sampled_from([b"a", b"b", b"c"]), unique=True)), min_size=2)
)
def test_versions_are_carried_whole_even_if_they_share_segments(states):
    newest, *earlier = (
        replace(
            version(1, len(states) - n, payload),
            manifest=b"".join(map(identify, parts)),
            segments=tuple(parts),
        )
        for n, (payload, parts) in enumerate(states)
    )
    stored = CheckpointVersion(**carrying(newest, *earlier).plain())
    assert stored.intact
    assert own_part(stored).plain() == newest.plain()
    assert [one.plain() for one in carried(stored)] == [one.plain() for one in earlier]


def test_newest_intact_checkpoint_is_set_aside_until_it_is_restored():
    node = Node()
    node.everywhere = [damaged(1, 3), version(1, 2), version(1, 1)]
    node.outcomes[StartHost] = load_nothing
    node.run(node.state.start())
    assert "cluster.sandbox('shop').restore(1, 2)" in node.of(RecordEvent)[-1].detail["advice"]
    assert next_carries(node) == [(1, 2)]

    node.everywhere.clear()
    node.outcomes.clear()
    node.run(node.state.restore(1, 2))
    assert node.of(StartHost)[-1].version == version(1, 2)
    assert next_carries(node) == []


def test_failed_sandbox_starts_from_one_and_keeps_the_others():
    node = Node(exact=(1, 2))
    node.everywhere = [carrying(version(1, 9), version(1, 2), version(1, 5))]
    assert node.run(node.state.start())["restored"] == [1, 2]
    assert next_carries(node) == [(1, 9), (1, 5)]


def test_partly_restored_checkpoint_is_set_aside():
    node = Node()
    node.everywhere = [version(1, 1)]
    node.outcomes[StartHost] = StartedHost(7, dropped="a child could not be restored")
    node.run(node.state.start())
    assert node.events() == ["state_lost"]
    assert next_carries(node) == [(1, 1)]


def test_repeated_bad_starts_keep_the_first_ones_and_the_latest():
    node = running()
    node.outcomes[StartHost] = load_nothing
    for _ in range(MAX_SET_ASIDE + 2):
        node.run(node.state.restart("restart"))
    assert sorted(seq for _, seq in next_carries(node)) == [*range(1, MAX_SET_ASIDE), MAX_SET_ASIDE + 2]
    assert "no longer set aside" in node.of(RecordEvent)[-1].reason


def test_lost_contents_are_reported_and_do_not_block_checkpoints():
    node = Node()
    node.everywhere = [replace(carrying(version(1, 9), version(1, 2)), manifest=b"", segments=())]
    assert node.run(node.state.start())["restored"] == [1, 9]
    assert next_carries(node) == []
    assert "missing or damaged" in node.of(RecordEvent)[-1].reason


def test_damaged_replica_does_not_replace_an_intact_one():
    assert carried(carrying(version(1, 9), version(1, 2), damaged(1, 2))) == [version(1, 2)]


def test_listing_has_each_checkpoint_once_with_its_latest_status():
    def info(seq, *nodes, aside=False):
        return CheckpointInfo(1, seq, 10, 0.0, nodes, aside)

    held = {"stale": [info(2), info(1), info(1, aside=True)]}
    stored = [info(5), info(4), info(2, aside=True)]
    assert merge_listings(held, stored, keep=1) == [info(5), info(2, "stale", aside=True), info(1, "stale")]
