"""A small durable call whose state is in a real S3 server on loopback, and a bare PUT to the same server."""

import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from distributed import Client, LocalCluster

import superlearner as sl
from superlearner.cluster.wire import channel
from tests.support.cluster.s3_kit import BUCKET, KEY, SECRET, options, s3_server


class Counter:
    count = 0

    def add(self):
        self.count += 1


def milliseconds(work, times, pause=0.0):
    for _ in range(times):
        if pause:
            time.sleep(pause)
        began = time.perf_counter()
        work()
        yield 1e3 * (time.perf_counter() - began)


def durable_calls() -> Iterator[dict[str, float]]:
    """Yield the ms of calls, of each of 500 calls in flight, and of PUTs of 1 kB through obstore."""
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
        sl.connect(dask.scheduler_address) as remote,
    ):
        keys = {"access_key_id": KEY, "secret_access_key": SECRET}
        store = S3Store(BUCKET, endpoint=endpoint, client_options={"allow_http": True}, **keys)
        counter = cluster.actor(Counter, name="counter", durable=True)
        # A client on another host does not find the node's Unix socket.
        with mock.patch.object(channel, "connect_nearby", mock.AsyncMock(return_value=None)):
            over_tcp = remote.actor("counter")
            over_tcp.add().result()
        head = store.put("head", bytes(1000))

        def conditional_put():
            head.update(store.put("head", os.urandom(1000), mode={"e_tag": head["e_tag"]}))

        for _ in range(5):
            calls, tcp_calls, puts, conditional = [], [], [], []
            # Alternating blocks: both see the same machine load, and the PUTs still run back to back with warm caches.
            for _ in range(10):
                calls += milliseconds(lambda: counter.add().result(), 40)
                tcp_calls += milliseconds(lambda: over_tcp.add().result(), 40)
                conditional += milliseconds(conditional_put, 40, pause=0.002)
                puts += milliseconds(lambda: store.put("bare", bytes(1000)), 40)
            bursts = milliseconds(lambda: [f.result() for f in [counter.add() for _ in range(500)]], 5)
            yield {
                "call": statistics.median(calls),
                "call over TCP": statistics.median(tcp_calls),
                "conditional put": statistics.median(conditional),
                "in flight": statistics.median(bursts) / 500,
                "put": statistics.median(puts),
            }
