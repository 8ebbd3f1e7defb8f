"""The event log: retention and queries."""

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


def test_routine_records_displace_only_their_own_kind():
    log = EventLog(limit=2, first_seq=2, earlier=[Event("node_lost", seq=1)])
    for kind in ("slow_call", *["checkpoint_stored"] * 5, "node_joined"):
        log.append(Event(kind))
    assert [event.seq for event in log] == [1, 2, 6, 7, 8]
    assert [event.seq for event in log.since(newest=1)] == [2, 7, 8]
