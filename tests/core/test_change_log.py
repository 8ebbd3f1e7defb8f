"""The log behind a `DurableDict`, and the rules for the segments that it makes."""

import pickle
import random
from dataclasses import replace
from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability import change_log
from superlearner.core.durability.change_log import ChangeLog
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.segments import SegmentLedger, identify, segment_name, size_of, verified
from superlearner.errors import CheckpointFailed

CHANGES = st.lists(st.tuples(st.integers(0, 60), st.none() | st.integers(0, 60)), max_size=6)
STEPS = st.lists(st.tuples(CHANGES, st.sampled_from(["go on"] * 6 + ["restore", "lose"])), max_size=60)


@pytest.mark.slow
@given(STEPS)
def test_every_checkpoint_restores_its_own_records(steps):
    expected = {number: (number, bytes(40)) for number in range(60)}
    log, store = ChangeLog(), {}
    for number, record in expected.items():
        log.put(number, record)
    with mock.patch.multiple(change_log, TAIL=64, PIECE=256):
        for step, (changes, then) in enumerate(steps):
            for number, size in changes:
                if size is not None:
                    expected[number] = bytes([step]) * size
                    log.put(number, expected[number])
                elif expected.pop(number, None) is not None:
                    log.put(number, None)
            saved = pickle.dumps(log.save(store))
            store = {id: store[id] for id in log.segments}
            restored = ChangeLog.load(pickle.loads(saved), store)
            assert restored.records == expected
            log, store = restored if then == "restore" else log, {} if then == "lose" else store


def run(keys, changes):
    """Fill a log, and save it after each change; yield the bytes of its new and of all segments, and what was saved."""
    log, store = ChangeLog(), {}
    for number in range(keys):
        log.put(number, bytes(100))
    for number, record in [(0, bytes(100)), *changes]:
        log.put(number, record)
        saved = log.save(store)
        new = sum(len(content) for content in store.values() if content)
        store = dict.fromkeys(log.segments)
        yield new, sum(map(size_of, store)), saved


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("keys", [2_000, 20_000])
def test_the_bytes_of_a_write_do_not_grow_with_the_table(keys):
    chance = random.Random(1)
    changes = [(number, chance.randbytes(100)) for number in chance.sample(range(keys), keys // 4)]
    (first, _, _), *later = run(keys, changes)
    assert len({tuple(saved.base) for _, _, saved in later}) > 3
    assert sum(new for new, _, _ in later) / len(later) < 25 * 110
    assert max(new for new, _, _ in later) < first / 2, "no checkpoint writes a whole base"
    assert max(stored for _, stored, _ in later) < 2.2 * first


def test_segments_shrink_with_the_records():
    sizes = [stored for _, stored, _ in run(2_000, [(number, None) for number in range(2_000)])]
    assert all(stored < 5 * 110 * (2_000 - gone) + 4 * change_log.TAIL for gone, stored in enumerate(sizes))
    assert sizes[-1] < 2 * change_log.TAIL


def test_a_version_is_good_only_with_all_its_segments():
    one, two = identify(b"one"), identify(b"second")
    version = CheckpointVersion.of("shop", 1, 1, b"state", manifest=one + two, segments=(b"one", b"second"))
    assert (version.intact, version.total_size) == (True, 14)
    assert CheckpointVersion(**version.plain()).intact
    assert not CheckpointVersion(**version.head()).intact
    store = CheckpointStore()
    store.put(version)
    store.put(replace(version, seq=2))
    for segments in ((), (b"one",), (b"one", b"")):
        with pytest.raises(CheckpointFailed):
            store.put(replace(version, seq=3, segments=segments))
    assert verified(one, b"one") == b"one"
    with pytest.raises(OSError, match="checksum"):
        verified(one, b"eno")


@given(st.lists(st.tuples(st.sets(st.integers(0, 5)), st.integers(1, 3), st.booleans()), max_size=20))
def test_a_segment_stays_exactly_as_long_as_a_kept_version_needs_it(steps):
    old = segment_name(1, identify(b"0"))
    ledger, needs, names = SegmentLedger(2), {(1, 9): {old}}, {old, "spec"}
    for seq, (numbers, keep, collects) in enumerate([*steps, (set(), 1, True)], 1):
        ids = [identify(b"%d" % number) for number in sorted(numbers)]
        ledger.use(b"".join(ids), (2, seq))
        needs[2, seq] = {segment_name(2, id) for id in ids}
        names |= needs[2, seq]
        needs = dict(sorted(needs.items(), reverse=True)[:keep])
        if collects:
            names -= set(ledger.release(names, list(needs)))
        assert names >= set().union(*needs.values())
    assert names == {"spec"}


def test_a_deposed_owner_deletes_nothing():
    ledger, names = SegmentLedger(1), [segment_name(epoch, identify(b"old")) for epoch in (1, 2)]
    ledger.use(identify(b"old"), (1, 1))
    ledger.use(b"", (1, 2))
    assert ledger.release(names, [(2, 1), (1, 2)]) == ledger.release(names, []) == []
    assert ledger.release(names, [(1, 2)]) == names[:1], "its successor may be writing its first checkpoint"


def test_a_table_that_has_become_small_needs_no_segment():
    _, (_, large, _), (_, small, saved) = run(3, [(1, bytes(50_000)), (1, None)])
    assert (large > 50_000, small, list(saved.tail)) == (True, 0, [0, 2])
