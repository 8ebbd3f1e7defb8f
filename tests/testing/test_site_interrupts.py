"""The site's signal handler loses no interrupt, at moments that a test in a browser hits only by chance."""

import asyncio
import signal
import sys
import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from superlearner.testing import VirtualCluster
from superlearner.testing.virtual import interrupts


@pytest.fixture(autouse=True)
def site_handler():
    previous = signal.signal(signal.SIGINT, interrupts._interrupted)
    yield
    signal.signal(signal.SIGINT, previous)


def run_code(cell):
    """The handler recognises a running cell by this name of IPython's."""
    cell()


def test_an_interrupt_during_a_simulated_task_stops_the_cell():
    async def task():
        signal.raise_signal(signal.SIGINT)
        await asyncio.sleep(1)

    with VirtualCluster(nodes=1) as cluster:
        cluster.run(task())  # no cell is running
        with pytest.raises(KeyboardInterrupt):
            run_code(lambda: cluster.run(task()))


@pytest.mark.parametrize("is_second", [False, True])
def test_an_interrupt_just_as_a_sleep_ends_stops_only_that_cell(monkeypatch, is_second):
    def run_sync(task):
        if is_second:
            signal.raise_signal(signal.SIGINT)
        try:
            loop.run_until_complete(task)
        finally:
            signal.raise_signal(signal.SIGINT)

    ffi = SimpleNamespace(can_run_sync=lambda: True, run_sync=run_sync)
    for name in ("pyodide_js", "pyodide.ffi"):
        monkeypatch.setitem(sys.modules, name, ffi)
    with closing(asyncio.new_event_loop()) as loop:
        monkeypatch.setattr(asyncio, "ensure_future", loop.create_task)
        with pytest.raises(KeyboardInterrupt):
            run_code(lambda: interrupts._sleep(time.sleep, 0))
    assert not interrupts._swallowed
