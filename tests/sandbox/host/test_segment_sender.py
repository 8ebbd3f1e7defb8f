"""A host sends each segment to its node once, unless the node has lost one."""

from superlearner import DurableDict
from superlearner.core.durability.used_ids import UsedIds
from superlearner.sandbox.host.segment_sender import SegmentSender
from superlearner.sandbox.protocol.checkpoints import Manifest, NewSegment


def test_lost_segments_are_sent_again_although_the_state_is_unchanged():
    frames = []
    sender = SegmentSender(b"", None, frames.append, UsedIds())
    table = DurableDict({number: str(number) * 50 for number in range(2000)})

    def checkpoint():
        frames.clear()
        saving = sender.begin()
        saving.reduce(table)
        sender.send(saving)
        return [type(frame) for frame in frames]

    first = checkpoint()
    assert first[-2:] == [NewSegment, Manifest]
    assert checkpoint() == []
    sender.forget()
    assert checkpoint() == first


def test_the_node_has_the_segments_of_each_manifest_even_if_an_earlier_content_returns():
    frames = []
    sender = SegmentSender(b"", None, frames.append, UsedIds())
    for letter in "aba":
        frames.clear()
        table = DurableDict(row=letter * 10_000)
        saving = sender.begin()
        saving.reduce(table)
        sender.send(saving)
        *segments, manifest = frames
        assert manifest == Manifest(ids=b"".join(segment.id for segment in segments))
