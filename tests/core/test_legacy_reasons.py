"""The codes that are derived for the events of earlier releases. The texts here are those that they wrote."""

import pytest

from superlearner.core.snapshot.legacy_reasons import with_codes

SILENT = "it was silent for 6.2 s, longer than its lease"
NO_QUORUM = "Only 1 of 3 nodes can be reached: no quorum."


@pytest.mark.parametrize(
    ("kind", "reason", "code"),
    [
        ("node_lost", SILENT, "lease_expired"),
        ("node_lost", "it had stopped everything, past its lease", "lease_expired"),
        ("node_lost", "it has left", "left"),
        ("node_lost", "it was retired", "retired"),
        ("node_lost", "its process has ended", None),
        ("node_lost", "its lock could not be released", None),
        ("sandbox_lost", NO_QUORUM, "no_quorum"),
        ("sandbox_lost", "no node can take it", None),
        ("sandbox_restarting", NO_QUORUM, "no_quorum"),
        ("sandbox_restarting", f"node 'beta' was lost: {SILENT}", "node_lost"),
        ("start_failed", "start timed out after 30 s", "start_timed_out"),
        ("process_exited", "it has left", None),
        ("start_failed", ["shutdown", "start timed out after 1 s"], None),
        ("sandbox_started", None, None),
    ],
)
def test_reason_gets_its_code(kind, reason, code):
    assert with_codes({"kind": kind, "reason": reason}).get("reason_code") == code


def test_placement_rows_get_their_codes():
    codes = {
        "the freest": "freest",
        "the freest; not measured, so counted as free: cpu": "freest",
        "it was asked for": "requested",
        "highest hash": "highest_hash",
        "ranks 2; not measured, so counted as free: cpu": "outranked",
        "node 'beta' was asked for": None,
        "it is being drained": None,
    }
    event = {"kind": "sandbox_created", "detail": {"placement": [{"reason": text} for text in codes]}}
    rows = with_codes(event)["detail"]["placement"]
    assert {row["reason"]: row.get("reason_code") for row in rows} == codes


def test_node_rows_get_their_codes():
    nodes = {"alpha": {"status": "up"}, "beta": {"reason": SILENT}, "gamma": None}
    rows = with_codes({"kind": "snapshot", "rows": {"at": 1.0, "nodes": nodes}})["rows"]
    assert rows == {"at": 1.0, "nodes": nodes | {"beta": {"reason": SILENT, "reason_code": "lease_expired"}}}


def test_text_of_a_later_release_is_never_read():
    event = {"kind": "node_lost", "reason": SILENT, "reason_code": None}
    assert with_codes(event) == event
