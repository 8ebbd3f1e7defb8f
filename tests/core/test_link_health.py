"""When the round trips of a link count as slow or unreachable, and how that is scored."""

import pytest

from superlearner.core.health.alert_rules import NodeFacts
from superlearner.core.health.links import MAX_LINKS, LinkHealth, LinkInfo, Reading, RoundTrips, slowest
from superlearner.core.health.scores import cluster_score, node_score
from superlearner.core.health.thresholds import Thresholds
from superlearner.core.info import NodeInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import Rows

SILENT = Reading(6.0, 2.0, is_silent=True)
DELAY = FaultRecord("delay-1", "delay", {"links": [["beta", "alpha"]]}, at=0.0)


def measured(reading, source="alpha", lag=0.0, faults=()):
    health = LinkHealth(interval=2.0)
    health.note_sample("alpha", 0.0, now=0.0)
    health.note_sample("beta", lag, now=0.0)
    health.note_readings(source, {"beta": reading}, faults, now=0.0)
    return health


def statuses(health, now=0.0):
    return [link.status for node in ("alpha", "beta") for link in health.judge(node, now)]


def test_one_fast_round_trip_among_three_is_the_least():
    trips = RoundTrips()
    readings = []
    for tick, seconds in enumerate((1.0, 0.5, 1.0, 0.125)):
        trips.note_probe(2.0 * tick)
        trips.note_echo(2.0 * tick + seconds)
        readings.append(trips.read(2.0 * tick + 2))

    assert not trips.is_waiting
    assert readings == [Reading(1.0), Reading(0.5), Reading(1.0, 0.5), Reading(0.125, 0.125)]


@pytest.mark.parametrize(
    ("source", "reading", "lag", "expected"),
    [
        ("alpha", Reading(0.01), 0.0, ["healthy"]),
        ("alpha", Reading(1.0, 1.0), 0.1, ["slow"]),
        ("alpha", Reading(1.0, 0.01), 0.0, []),
        ("alpha", Reading(1.0, 1.0), 0.5, []),
        ("alpha", SILENT, 0.0, ["unreachable"]),
        ("client", SILENT, 0.0, ["unreachable"]),
        ("client", SILENT, 6.0, []),
        ("client", Reading(1.0, 1.0), 0.0, []),
    ],
)
def test_a_link_is_bad_only_if_nothing_else_explains_its_delay(source, reading, lag, expected):
    assert statuses(measured(reading, source, lag)) == expected


def test_a_target_whose_samples_are_overdue_says_nothing_about_the_link():
    assert statuses(measured(SILENT), now=5.0) == []


def test_readings_expire():
    health = measured(SILENT, "client")
    health.note_sample("beta", 0.0, now=11.0)

    assert statuses(health, now=11.0) == []


def test_a_rejoined_node_does_not_inherit_the_silence_of_its_predecessor():
    health = measured(SILENT)
    health.forget("beta")
    health.note_sample("beta", 0.0, now=1.0)

    assert statuses(health, now=1.0) == []


def test_a_sample_reports_only_the_slowest_links():
    readings = [(f"tls://{number}", Reading(float(number))) for number in range(MAX_LINKS + 1)]

    assert slowest(readings) == dict(readings[1:])


def test_a_bad_link_lowers_the_scores_of_both_ends_and_is_advised_once():
    links = measured(Reading(1.0, 1.0), faults=[DELAY]).judge("alpha", 0.0)
    scores = [node_score(NodeFacts(name, processes=1), [], Thresholds(), links) for name in ("alpha", "beta")]

    scored = cluster_score(scores, [], quorum=True)

    assert scored.score == 46
    assert scored.advice == (
        "The link between alpha and beta is slow: call heal() to remove the injected fault delay-1.",
    )


def test_an_unreachable_node_is_to_be_drained():
    scored = node_score(NodeFacts("beta"), [], Thresholds(), measured(SILENT, "client").judge("beta", 0.0))

    assert scored.score == 21
    assert scored.advice[0].endswith("or drain the node.")


@pytest.mark.parametrize(
    ("status", "faults", "is_listed"), [("up", (DELAY,), True), ("up", (), False), ("down", (DELAY,), False)]
)
def test_a_snapshot_omits_a_link_whose_fault_or_target_is_gone(status, faults, is_listed):
    link = {"source": "alpha", "target": "beta", "status": "slow", "seconds": 1.0, "fault": "delay-1"}
    nodes = {
        "alpha": NodeInfo("alpha", "", 1, "up", "healthy"),
        "beta": NodeInfo("beta", "", 2, status, "healthy"),
    }
    snapshot = ClusterSnapshot().changed(
        Rows(nodes=nodes, faults=faults, measured={"alpha": {"links": [link]}}), 1
    )

    assert [node.links for node in snapshot.nodes()] == [(LinkInfo(**link),) if is_listed else ()] * 2
