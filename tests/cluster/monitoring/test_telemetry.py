"""What a node measures of its memory, its event loop, and the calls of its sandboxes."""

import asyncio
import os
import time

import dask
import pytest
from distributed.system import MEMORY_LIMIT

import superlearner as sl
from superlearner._util.container import container_memory
from superlearner.cluster.node.loop_delay import PROBE_INTERVAL, LoopDelay
from superlearner.cluster.node.telemetry import NodeMeter


def test_container_memory_excludes_reclaimable_pages(tmp_path):
    (tmp_path / "memory.current").write_text("5000\n")
    (tmp_path / "memory.stat").write_text("anon 3000\ninactive_file 1500\n")
    assert container_memory(tmp_path) == 3500
    assert container_memory(tmp_path / "none") is None


def test_node_with_memory_limit_is_measured_against_it():
    sample = NodeMeter(1_000_000).sample([os.getpid()], {})
    assert (sample["memory_used"], sample["memory_total"]) == (sample["memory"], 1_000_000)
    assert sample["own_limit"] == 1_000_000 < sample["memory"]
    assert 0 < sample["machine"] < 1


def test_node_without_limit_is_measured_against_machine():
    sample = NodeMeter(MEMORY_LIMIT).sample([], {})
    assert (sample["memory_total"], sample["own_limit"]) == (MEMORY_LIMIT, None)
    assert sample["machine"] == sample["memory_used"] / MEMORY_LIMIT


@pytest.mark.slow
def test_event_loop_lag_matches_blocking_time():
    async def block() -> tuple[float, float]:
        delay = LoopDelay()
        time.sleep(0.3)  # noqa: ASYNC251 - this is what is to be noticed
        await asyncio.sleep(PROBE_INTERVAL)  # until its next timer has run, too
        found = delay.read(), delay.read()
        delay.close()
        return found

    longest, afterwards = asyncio.run(block())
    assert 0.29 - PROBE_INTERVAL < longest < 2, "it may have been blocked between two samples"
    assert afterwards == 0.0


def test_calls_are_counted_with_latency():
    with dask.config.set({"superlearner.telemetry.interval": 0.1}), sl.LocalSandboxManager() as manager:
        shop = manager.create_sandbox("shop", "superlearner.views.controls.sample_app:Counter")
        busy: list[dict] = []
        while not busy:
            shop.call("Counter", "increment")
            samples = manager.metrics()["local"]
            busy = [figures for one in samples if (figures := one["sandboxes"].get("shop", {})).get("calls")]
        assert 0 < busy[0]["p50"] <= busy[0]["p99"] <= busy[0]["latency"] < 5
        assert busy[0]["calls"] > 0
        assert all(one["delay"] >= 0 for one in samples)
