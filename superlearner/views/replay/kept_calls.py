"""Finds the stored calls and timers that have raised and were kept, so that each failure is one step."""

from collections.abc import Iterable, Sequence

from superlearner.core.history import Event
from superlearner.views.replay.calls import Call, sandbox_of

#: An actor reports a failure, and that it has kept the call, within this many seconds.
_SAME_TURN = 0.1


def note_kept(calls: Iterable[Call], events: Sequence[Event]) -> set[int]:
    """Mark the calls that were kept; return the ``seq`` of the events that say no more than that."""
    kept = [event for event in events if event.kind == "failed_call_kept" and " raised " in str(event.reason)]
    covered = set()
    for call in calls:
        reply = call.attempts[-1].reply
        if call.has_caller or reply is None or reply.report.result != "error":
            continue
        own = {
            event.seq
            for event in kept
            if event.sandbox == sandbox_of(call.target) and abs(event.at - reply.report.at) < _SAME_TURN
        }
        # Equal failures in a row share one event. Only a timer can belong to an actor that keeps nothing.
        call.is_kept = call.request.stored or bool(own)
        covered |= own
    return covered
