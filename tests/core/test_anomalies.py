"""Detection of spikes, drift and bottlenecks, without false positives."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.health.alert_rules import NodeFacts, SandboxFacts
from superlearner.core.health.anomalies import MIN_SAMPLES, RECENT_SAMPLES, anomalies, drift, jump
from superlearner.core.health.bottlenecks import Bottlenecks, Resource, bottlenecks, of_node, of_sandbox
from superlearner.core.health.scores import CPU_SAMPLES
from superlearner.core.health.thresholds import Thresholds

values = st.lists(st.floats(-1e6, 1e6), min_size=MIN_SAMPLES, max_size=100)


def series(values):
    return [(float(at), float(value)) for at, value in enumerate(values)]


def noise(seed: int, count: int = 100, center: float = 50.0):
    chance = random.Random(seed)
    return [chance.gauss(center, 1.0) for _ in range(count)]


@given(st.lists(st.floats(-1e6, 1e6), max_size=MIN_SAMPLES - 1))
def test_too_few_samples_give_no_result(drawn):
    assert anomalies(series(drawn), least=1.0) is None


@given(st.floats(-1e6, 1e6), st.integers(MIN_SAMPLES, 100), st.floats(0.1, 100.0))
def test_constant_series_has_no_anomaly(value, count, least):
    assert anomalies(series([value] * count), least) == []


@given(values, st.floats(0.1, 1e3))
def test_reported_changes_exceed_their_thresholds(drawn, least):
    found = anomalies(series(drawn), least)
    assert found is not None
    for one in found:
        assert abs(one.value - one.expected) > least * 0.999999
        assert one.score > one.limit


@pytest.mark.slow
@given(values, st.floats(-1e5, 1e5))
def test_detection_is_invariant_under_offset(drawn, shift):
    rounded = [float(round(value)) for value in drawn]
    moved = [value + round(shift) for value in rounded]
    kinds = [one.kind for one in anomalies(series(rounded), 1.0)]
    assert [one.kind for one in anomalies(series(moved), 1.0)] == kinds


def test_recent_spike_is_detected():
    steady = noise(1)
    for age in range(RECENT_SAMPLES + 2):
        shown = [*steady, 90.0, *noise(2, age)]
        found = jump(series(shown), least=10.0)
        assert (found is not None) == (age < RECENT_SAMPLES)
        assert found is None or (found.at, found.value) == (100.0, 90.0)


def test_spike_is_detected_among_outliers():
    """They would inflate a standard deviation, so that nothing stood out any more."""
    steady = noise(3)
    steady[10] = steady[40] = 900.0
    assert jump(series([*steady, 90.0]), least=10.0) is not None


def test_small_lasting_change_is_drift():
    shown = series([*noise(4, 50), *noise(5, 50, center=52.0)])
    assert jump(shown, least=1.0) is None
    found = drift(shown, least=1.0)
    assert found is not None
    assert 49.5 < found.expected < 50.5
    assert 51.0 < found.value < 53.0


def test_noise_is_rarely_reported():
    """3 sigma and 3.5 are crossed by chance in a few of a thousand."""
    told = sum(bool(anomalies(series(noise(seed)), least=0.1)) for seed in range(200))
    assert told <= 10


# -- Bottlenecks


def test_undersampled_metric_is_skipped():
    few = [{"cpu": 99.0, "network": 1.0, "machine": 0.9, "mailbox": 5}] * (CPU_SAMPLES - 1)
    resources = of_node(NodeFacts("a"), few, full_network=10.0) + of_sandbox(
        SandboxFacts("s", "running"), few
    )
    assert bottlenecks(resources, Thresholds()) == Bottlenecks((), 0, 6)


def test_bottlenecks_are_sorted_worst_first():
    node = [{"cpu": 71.0, "network": 9.0, "memory": 90, "own_limit": 100, "machine": 0.5}] * CPU_SAMPLES
    box = [{"cpu": 0.99, "mailbox": count} for count in (9, 3, 4, 8, 7)]
    resources = of_node(NodeFacts("a"), node, full_network=10.0)
    resources += of_sandbox(SandboxFacts("s", "running", memory=0.2), box)
    found = bottlenecks(resources, Thresholds())
    assert [(one.name, one.resource, one.queue) for one in found.found] == [
        ("s", "mailboxes", 3),
        ("s", "cpu", None),
        ("a", "memory limit", None),
        ("a", "network of its machine", None),
        ("a", "cpu", None),
    ]
    assert (found.judged, found.unjudged) == (7, 0)


def test_mailbox_that_emptied_once_is_not_a_bottleneck():
    (_, _, mail) = of_sandbox(SandboxFacts("s", "running"), [{"mailbox": n} for n in (9, 9, 0, 9, 9)])
    assert mail == Resource("s", "sandbox", "mailboxes", None, 0)
    assert bottlenecks([mail], Thresholds()).found == ()


def test_missing_subject_has_no_resources():
    assert of_node(NodeFacts("a", reachable=False), [], 1.0) == []
    assert of_sandbox(SandboxFacts("s", "migrating"), []) == []
