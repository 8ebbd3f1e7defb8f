"""The rules that keep a commit or a delete from touching objects that another writer needs."""

import pytest

from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.conditional_writes import Head, Tagged
from superlearner.core.durability.segments import SegmentLedger, identify, segment_name


def listed(seq, *suffixes):
    return rules.as_listed(CheckpointVersion.of("shop", 1, seq, b""), 3, suffixes)


def test_a_superseded_version_is_not_listed_again():
    known = Tagged(Head(1, (listed(2),)), "tag")
    with pytest.raises(StopIteration) as finished:
        next(rules.commit(known, listed(1), keep=3))
    assert finished.value.value == known


def test_a_repeated_commit_replaces_the_suffixes():
    known = Tagged(Head(1, (listed(1, "0a"),)), "tag")
    assert next(rules.commit(known, listed(1, "0b"), keep=3)).value == Head(1, (listed(1, "0b"),))


def test_a_writer_that_is_behind_its_epoch_deletes_nothing():
    ledger = SegmentLedger(1)
    ledger.use(b"", (1, 1))
    assert ledger.release([segment_name(1, identify(b"rows"), "0a")], [(1, 2)]) == []
