"""Latency percentiles, and how samples store them."""

import math

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from superlearner.core.health.latency import LatencyHistogram
from superlearner.core.health.samples import compact_sample, expand_sample


@given(st.lists(st.floats(0, 3600), min_size=1))
@example([0.001] * 99 + [5.0])
@example([0.001] * 98 + [5.0, 9.0])
def test_percentiles_are_within_one_percent_of_the_nearest_rank(durations):
    histogram = LatencyHistogram()
    for seconds in durations:
        histogram.add(seconds)
    found = histogram.take()
    for percent in (50, 99):
        exact = sorted(durations)[math.ceil(len(durations) * percent / 100) - 1]
        assert found[f"p{percent}"] == pytest.approx(exact, rel=0.0101, abs=2e-6)
    assert found["p50"] <= found["p99"] <= found["latency"] == max(durations)
    assert histogram.take() == {"latency": None, "p50": None, "p99": None}


@pytest.mark.parametrize(("calls", "seconds", "mailbox"), [(0, None, 0), (0, None, 12), (5, 0.25, 0)])
def test_a_stored_sample_keeps_percentiles_and_mailbox_length(calls, seconds, mailbox):
    shop = {
        "memory": 7,
        "cpu": 0,
        "calls": calls,
        "mailbox": mailbox,
        "error_rate": calls / 2,
        "queue": mailbox,
    }
    shop |= dict.fromkeys(("latency", "p50", "p99"), seconds)
    assert expand_sample(compact_sample("alpha", {"at": 1.0, "sandboxes": {"shop": shop}}))["sandboxes"] == {
        "shop": shop
    }


def test_a_sample_of_an_earlier_release_has_no_percentiles():
    shop = expand_sample([1.0, "alpha", [1, 2, 3, 4], {"shop": [7, 1.5, 20, 0.25]}])["sandboxes"]["shop"]
    assert (shop["latency"], shop["p50"], shop["p99"], shop["mailbox"]) == (0.25, None, None, None)
