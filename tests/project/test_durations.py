"""A duration is read at its true length, or refused."""

import subprocess
import sys
import threading
from datetime import timedelta
from fractions import Fraction

import numpy as np
import pandas as pd
import pytest
from dask.utils import parse_timedelta, timedelta_sizes

import superlearner as sl
from superlearner._util.durations import in_seconds
from superlearner.testing import VirtualCluster


def read(value):
    return in_seconds(value, "delay", "nothing was done")


@pytest.mark.parametrize("number", ["", "3", "1.5 ", " 2e3", "1_000", "1 000 ", "0"])
def test_strings_mean_what_they_mean_in_dask(number):
    for unit in timedelta_sizes.keys() - {"M"}:
        assert read(number + unit) == parse_timedelta(number + unit)


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        ("5", 5),
        (".5s", 0.5),
        (Fraction(1, 2), 0.5),
        (np.float32(0.5), 0.5),
        (np.int64(5), 5),
        (timedelta(minutes=5), 300),
        (pd.Timedelta("5min"), 300),
        (np.timedelta64(5, "m"), 300),
        (np.timedelta64(300 * 10**9, "ns"), 300),
        (np.timedelta64(2, "150s"), 300),
        (np.timedelta64(1, "W"), 604_800),
    ],
)
def test_units_are_applied(value, seconds):
    assert read(value) == seconds


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    "value",
    [
        *("", " ", "soon", "-5s", "1h30m", "1 30 m", "1,5s", "3 months", "nan"),
        *(None, True, float("nan"), pytest.param(10**400, id="huge")),
        *(pd.NaT, pd.DateOffset(months=3), np.timedelta64("NaT", "s"), np.datetime64("2030-01-01")),
    ],
)
def test_other_values_are_refused(value):
    with pytest.raises(sl.InvalidSpec, match=r"not a valid duration; nothing was done\. Use seconds"):
        read(value)


@pytest.mark.parametrize("value", ["3M", "3 M", np.timedelta64(3, "M"), np.timedelta64(1, "Y")])
def test_months_and_years_are_refused(value):
    with pytest.raises(sl.InvalidSpec, match="give the number of days"):
        read(value)


@pytest.mark.slow
def test_reading_a_string_imports_neither_dask_nor_numpy():
    code = (
        "import sys; from superlearner.sandbox.actors.timers import in_seconds; "
        "print(in_seconds('15 minutes', '', ''), {'dask', 'numpy'} & set(sys.modules))"
    )
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "900.0 set()\n"


def test_timers_and_waits_apply_numpy_units():
    class Subscription:
        renewed = False

        def renew_in(self, delay):
            sl.call_later(delay, self.renew)

        def renew(self):
            self.renewed = True

    two_seconds = np.timedelta64(2 * 10**9, "ns")
    with VirtualCluster(nodes=3) as cluster:
        subscription = cluster.actor(Subscription)
        subscription.renew_in(np.timedelta64(3000, "ms")).result()
        cluster.sleep(two_seconds)
        assert not subscription.renewed
        cluster.wait(threading.Event(), two_seconds)
        assert subscription.renewed

        [(injected_at, _, _)] = cluster.chaos.run([(two_seconds, "kill_node", ["alpha"])])
        assert injected_at == pytest.approx(2, abs=0.5)
