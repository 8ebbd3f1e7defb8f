"""The checkpoint store keeps the newest versions and rejects stale or corrupt ones."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion, choose
from superlearner.errors import CheckpointFailed, InvalidSpec, StaleEpoch


def version(epoch, seq, payload=b"state", sandbox="shop"):
    return CheckpointVersion.of(sandbox, epoch, seq, payload)


def test_the_newest_versions_are_kept_newest_first():
    store = CheckpointStore()
    for epoch, seq in ((1, 2), (1, 1), (2, 1), (2, 2)):
        store.put(version(epoch, seq), keep=3)
    assert [v.version for v in store.newest("shop")] == [(2, 2), (2, 1), (1, 2)]
    assert (len(store.newest("shop")), store.sandboxes(), store.epoch("shop")) == (3, ["shop"], 2)


def test_stale_epoch_is_rejected():
    store = CheckpointStore()
    store.put(version(3, 1))
    with pytest.raises(StaleEpoch) as caught:
        store.put(version(2, 9))
    assert (caught.value.epoch, caught.value.current) == (2, 3)


def test_late_version_is_sorted_behind_newer_ones():
    store = CheckpointStore()
    store.put(version(1, 5))
    store.put(version(1, 4))
    assert [v.seq for v in store.newest("shop")] == [5, 4]


def test_storing_a_version_twice_changes_nothing():
    store = CheckpointStore()
    store.put(version(1, 1))
    store.put(version(1, 1))
    assert len(store.newest("shop")) == 1


@pytest.mark.parametrize("spoil", [{"payload": b"other"}, {"size": 4}, {"checksum": 0}])
def test_corrupt_version_is_rejected(spoil):
    with pytest.raises(CheckpointFailed, match="does not match its checksum"):
        CheckpointStore().put(replace(version(1, 1), **spoil))


def test_zero_retention_is_rejected():
    with pytest.raises(InvalidSpec, match="keep=0"):
        CheckpointStore().put(version(1, 1), keep=0)


def test_late_write_does_not_revive_dropped_sandbox():
    store = CheckpointStore()
    store.put(version(2, 1))
    assert store.drop("shop") == 1
    with pytest.raises(StaleEpoch):
        store.put(version(2, 2))
    assert store.newest("shop") == []
    store.put(version(3, 1))
    assert store.epoch("shop") == 3


def test_a_drop_up_to_an_epoch_keeps_what_is_newer():
    store = CheckpointStore()
    store.put(version(1, 1))
    store.put(version(2, 1))
    assert store.drop("shop", epoch=1) == 1
    assert [v.version for v in store.newest("shop")] == [(2, 1)]


def test_a_drop_fences_epochs_that_this_store_has_not_seen():
    store = CheckpointStore()
    assert store.drop("shop", epoch=4) == 0
    assert store.drop("shop", epoch=2) == 0
    with pytest.raises(StaleEpoch):
        store.put(version(4, 1))


def test_dropping_unknown_sandbox_leaves_no_trace():
    store = CheckpointStore()
    assert store.drop("shop") == 0
    store.put(version(1, 1))


def test_tombstones_are_bounded():
    store = CheckpointStore(fences=1)
    for sandbox in ("a", "b"):
        store.put(version(5, 1, sandbox=sandbox))
        store.drop(sandbox)
    assert (store.epoch("a"), store.epoch("b")) == (0, 6)


def test_forget_removes_epochs():
    store = CheckpointStore()
    store.put(version(5, 1))
    store.forget("shop")
    store.put(version(1, 1))
    assert store.epoch("shop") == 1


def test_a_bad_checkpoint_falls_back_to_the_one_before():
    bad = replace(version(2, 1), payload=b"spoilt")
    assert choose([version(1, 1), bad, version(1, 2)]) == version(1, 2)
    assert choose([bad]) is None


def test_the_payload_is_not_shown():
    assert "state" not in repr(version(1, 1))


@given(
    puts=st.lists(st.tuples(st.integers(1, 4), st.integers(1, 5)), max_size=25),
    keep=st.integers(1, 3),
)
def test_store_keeps_newest_accepted_versions(puts, keep):
    store, accepted = CheckpointStore(), set()
    for epoch, seq in puts:
        try:
            store.put(version(epoch, seq), keep)
        except StaleEpoch:
            assert epoch < max(accepted)[0]
        else:
            accepted.add((epoch, seq))
    held = [v.version for v in store.newest("shop")]
    assert len(held) <= keep
    assert held == sorted(held, reverse=True)
    assert held[:1] == sorted(accepted, reverse=True)[:1]
