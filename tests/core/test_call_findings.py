"""The rules that judge a sandbox's calls over time, on a model of a queue."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from superlearner.core.health.findings import CallHealth
from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.recent_history import RecentHistory
from superlearner.core.snapshot.rows import ClusterRow, Rows


def judged(metrics_at, seconds=240):
    """Return the broken rules at each sample's time."""
    health = CallHealth()
    samples = ({"at": at, "sandboxes": {"shop": metrics_at(at)}} for at in range(0, seconds, 2))
    return {sample["at"]: health.judge(sample).get("shop", []) for sample in samples}


def server(arrived, finished):
    in_flight = int(arrived) - int(finished)
    done = int(finished)
    return {"in_flight": in_flight, "queue": max(0, in_flight - 1), "answered": done, "progress": done}


CALM = {
    "a waiting consumer": lambda _: server(1, 0),
    "queued steps of 15 s": lambda at: server(100, at / 15),
    "a full pipeline": lambda at: server(200 + 5 * at + at % 7, 5 * at),
    "one late burst": lambda at: server(at + (50 if at < 100 else 900), at),
    "1 % of rejected inputs": lambda at: {"answered": 100 * at, "errors": at},
    "one crash": lambda at: {"errors": 5 * (at > 10)},
    "ignored messages": lambda _: {"queue": 3},
}


@pytest.mark.parametrize("name", CALM)
def test_a_healthy_sandbox_stays_calm(name):
    assert not any(judged(CALM[name]).values())


@pytest.mark.slow
@settings(max_examples=50)
@given(period=st.floats(0.1, 200), phase=st.floats(0, 1))
def test_batches_stay_calm_however_the_samples_fall(period, phase):
    def batches(at):
        done = at / period + phase
        return server(200 * (int(done) + 1), 200 * done)

    assert not any(judged(batches).values())


@pytest.mark.parametrize(
    ("rule", "by", "metrics_at"),
    [
        ("stalled", 30, lambda at: server(2 + at, 0)),
        ("stalled", 30, lambda at: {"queue": 1, "blocking": "handle_cast", "answered": at}),
        ("queue_growing", 40, lambda at: server(2 * at, 1.25 * at)),
        ("queue_growing", 90, lambda at: server(1050 * at, 1000 * at)),
        ("queue_growing", 190, lambda at: server(at / 4, at / 15)),
        ("calls_failing", 2, lambda at: {"answered": 50 * at, "errors": 50 * at}),
        ("calls_failing", 6, lambda at: {"answered": 3 * at, "errors": at}),
        ("calls_failing", 46, lambda at: {"answered": at // 15, "errors": at // 15}),
    ],
)
def test_a_lasting_fault_is_found_and_does_not_flicker(rule, by, metrics_at):
    assert {tuple(rules) for at, rules in judged(metrics_at).items() if at >= by} == {(rule,)}


@pytest.mark.parametrize(
    ("by", "metrics_at"),
    [
        (102, lambda at: server(500, max(0, at - 100))),
        (120, lambda at: server(5 * min(at, 100), at)),
        (110, lambda at: {"answered": 3 * at, "errors": 3 * min(at, 100)}),
        (160, lambda at: {"errors": min(at, 100)}),
        (102, lambda at: {"errors": at if at <= 100 else 0}),
    ],
)
def test_a_finding_ends_with_its_cause(by, metrics_at):
    found = judged(metrics_at)
    assert found[100]
    assert not any(rules for at, rules in found.items() if at >= by)


def test_a_long_backlog_that_drains_is_not_growing():
    found = judged(lambda at: server(5 * min(at, 200), at), seconds=400)
    assert found[200]
    assert not any(rules for at, rules in found.items() if at >= 230)


def test_a_snapshot_has_findings_only_of_instances_that_run():
    shop = SandboxInfo("shop", "running", node="beta")
    measured = {
        "alpha": {"findings": {"shop": ["stalled"], "destroyed": ["stalled"]}},
        "beta": {"findings": {"shop": ["calls_failing"]}},
    }
    snapshot = ClusterSnapshot().changed(Rows(sandboxes={"shop": shop}, measured=measured), 1)
    assert [one.summary for one in snapshot.findings()] == ["Calls to shop are failing."]
    assert snapshot.changed(Rows(cluster=ClusterRow(control_plane="ended")), 2).findings() == []


def test_recent_history_is_bounded_and_follows_its_snapshot():
    history = RecentHistory(limit=3)
    for seq in range(1, 20):
        history.add([Event("slow_call"), Event("node_lost", seq=seq)], ClusterSnapshot(seq=seq))
        start, events = history.span()
        assert [event.seq for event in events] == list(range(start.seq + 1, seq + 1))
        assert min(seq, 3) <= len(events) < 6
