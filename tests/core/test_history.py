"""The event log: retention and queries."""

from __future__ import annotations

from superlearner.core.history import Event, EventLog


def test_events_are_filtered_and_limited():
    log = EventLog()
    for kind, node, sandbox in (("a", "x", None), ("b", "x", "s"), ("a", "y", "s"), ("a", "x", "t")):
        log.append(Event(kind, node=node, sandbox=sandbox))
    assert [event.seq for event in log.since(1)] == [2, 3, 4]
    assert [event.seq for event in log.since(kind="a", node="x")] == [1, 4]
    assert [event.seq for event in log.since(sandbox="s")] == [2, 3]
    assert [event.seq for event in log.since(limit=2)] == [1, 2]
    assert (log.last_seq, EventLog(first_seq=7).last_seq) == (4, 6)
