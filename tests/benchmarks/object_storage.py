"""A small durable call whose state is in a real S3 server on loopback, and a bare PUT to the same server."""

from __future__ import annotations

import os
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from distributed import Client, LocalCluster

import superlearner as sl

sys.path.append(str(Path(__file__).parents[1] / "cluster"))
from s3_kit import BUCKET, KEY, SECRET, options, s3_server


class Counter:
    count = 0

    def add(self):
        self.count += 1


def milliseconds(work, times):
    for _ in range(times):
        began = time.perf_counter()
        work()
        yield 1e3 * (time.perf_counter() - began)


def durable_calls() -> Iterator[dict[str, float]]:
    """Yield the ms of a call, of each of 500 calls in flight, and of a PUT of 1 kB through obstore."""
    from obstore.store import S3Store

    program = os.environ.get("SUPERLEARNER_TEST_WEED") or shutil.which("weed") or "weed"
    with (
        tempfile.TemporaryDirectory() as folder,
        s3_server(program, Path(folder)) as endpoint,
        LocalCluster(n_workers=3, host="127.0.0.1", dashboard_address="127.0.0.1:0") as dask,
        Client(dask) as client,
        sl.connect(
            client, state_dir=f"s3://{BUCKET}/benchmark", storage_options=options(endpoint)
        ) as cluster,
    ):
        keys = {"access_key_id": KEY, "secret_access_key": SECRET}
        store = S3Store(BUCKET, endpoint=endpoint, client_options={"allow_http": True}, **keys)
        counter = cluster.actor(Counter, name="counter", durable=True)
        for _ in range(5):
            calls, puts = [], []
            # Alternating blocks: both see the same machine load, and the PUTs still run back to back with warm caches.
            for _ in range(10):
                calls += milliseconds(lambda: counter.add().result(), 40)
                puts += milliseconds(lambda: store.put("bare", bytes(1000)), 40)
            bursts = milliseconds(lambda: [f.result() for f in [counter.add() for _ in range(500)]], 5)
            yield {
                "call": statistics.median(calls),
                "in flight": statistics.median(bursts) / 500,
                "put": statistics.median(puts),
            }
