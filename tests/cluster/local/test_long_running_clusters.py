"""Long-running clusters: key expiry, cleanup of old temporary files, and clock adjustments."""

import asyncio
import fcntl
import os
import shutil
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from cryptography import x509
from distributed import batched

import superlearner as sl
from superlearner.cluster.dask_compat.streams import send_on
from superlearner.cluster.wire.keys import new_keys
from superlearner.testing.nemesis.stressors import SteppedClock
from superlearner.views.controls.sample_app import Counter
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.pace import scaled

pytestmark = pytest.mark.slow


def test_keys_never_expire():
    certificate = x509.load_pem_x509_certificate(new_keys()["tls_client_cert"].encode())
    assert certificate.not_valid_before_utc == datetime(1970, 1, 1, tzinfo=UTC)
    assert certificate.not_valid_after_utc.year == 9999


def test_temp_file_cleanup_spares_running_cluster(cluster):
    """systemd-tmpfiles locks each folder before it looks for old files there."""
    folders = [path for path in Path(tempfile.gettempdir()).glob("superlearner-*") if path.is_dir()]
    assert folders
    for folder in folders:
        descriptor = os.open(folder, os.O_RDONLY)
        with pytest.raises(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.close(descriptor)


@pytest.mark.full
def test_large_state_survives_faults_after_temporary_files_were_deleted():
    class Model:
        def grow(self):
            self.weights = bytes(20 * 2**20)

        def export(self):
            with tempfile.TemporaryFile(dir=os.environ["TMPDIR"]) as file:
                return file.write(self.weights)

    with sl.Cluster(nodes=1) as cluster:
        model = cluster.actor(Model, name="model", durable=True)
        folder = Path(cluster._session.connection_info.directory)
        (scratch,) = folder.glob("dask-scratch-space*")
        (folder / "nodes.json").unlink()
        for one in (scratch, *folder.glob("pymp-*"), *folder.glob("sl-*")):
            shutil.rmtree(one, ignore_errors=True)  # it may be recreated meanwhile
        model.grow().result()
        assert scratch.stat().st_mode & 0o777 == 0o700
        cluster.chaos.kill_sandbox("model")
        assert model.export().result() == 20 * 2**20
        cluster.chaos.kill_node("alpha")
        assert model.export().result(scaled(30)) == 20 * 2**20
        cluster.chaos.kill_scheduler()
        assert model.export().result(scaled(30)) == 20 * 2**20


def test_backward_clock_step_does_not_stall_dask_streams(monkeypatch):
    now, behind = time.time, [0.0]
    for module in (time, batched):
        monkeypatch.setattr(module, "time", lambda: now() - sum(behind))

    async def work():
        sent = asyncio.Queue()

        async def write(messages, **_):
            sent.put_nowait(messages)
            behind.append(7_200.0)
            return 1

        stream = batched.BatchedSend("2ms")
        stream.start(SimpleNamespace(write=write, closed=lambda: False, close=AsyncMock()))
        for message in ("before", "after"):
            stream.send(message)
            send_on(stream)
            assert await asyncio.wait_for(sent.get(), scaled(20)) == [message]
        await stream.close()

    run(work())


def test_dask_stream_batches_unless_callers_wait():
    stream = SimpleNamespace(next_deadline=time.time() + 0.002, waker=asyncio.Event())
    send_on(stream)
    assert not stream.waker.is_set()
    send_on(stream, now=True)
    assert stream.waker.is_set()
    assert stream.next_deadline is None


def test_clock_step_loses_no_lease_or_state():
    clock = SteppedClock()
    with clock.in_use(), sl.Cluster(nodes=3) as cluster:
        cluster.create_sandbox("shop", Counter, checkpoint=sl.Checkpoint(durability="reply"))
        for expected, seconds in enumerate((7_200, -100_000, 40_000_000, -40_000_000), 1):
            asyncio.run(clock.step_clock(seconds))
            node = cluster.sandbox("shop").info().node
            with awaiting(cluster, "sandbox_restarted", sandbox="shop") as restarted:
                cluster.chaos.kill_node(node)
                restarted()
            assert cluster.sandbox("shop").call("Counter", "increment", timeout=30) == expected
        fault = cluster.chaos.cut("client", cluster.sandbox("shop").info().node)
        asyncio.run(clock.step_clock(-7_200))
        fault.revert()
        assert cluster.sandbox("shop").call("Counter", "increment", timeout=30) == 5
        assert not [event for event in cluster.events() if event.kind in {"node_fenced", "node_resumed"}]
