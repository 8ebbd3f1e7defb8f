"""Notices a protocol that has fallen silent because it expected its timers to repeat."""

from superlearner.core.checking.protocol_trace import ProtocolTrace

SPENT_TIMERS = "Each node's timer fired once, and was not set again. To repeat it, call send_after each time."


def timers_fired_once(trace: ProtocolTrace) -> bool:
    """Return whether a run ends in waiting, after each member's timer has fired once and left no other pending."""
    frames = trace.frames
    pending = {member: is_set for frame in frames for member, is_set in frame.timers.items()}
    if frames[-1].kind != "wait" or any(pending.values()):
        return False
    fired = [frame.member for frame in frames if frame.kind == "timer"]
    return sorted(fired) == sorted(trace.members)
