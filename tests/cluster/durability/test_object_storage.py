"""Real Dask clusters that keep their state in a real S3 server."""

import os
import re
import subprocess
import sys
import threading
import time
import uuid
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psutil
import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.storage.bucket import Bucket
from superlearner.errors import CheckpointFailed, NotDurable, StartFailed, SuperlearnerError
from tests.support.cluster.cluster_kit import start_worker, wait_for_nodes
from tests.support.cluster.dask_processes import Dask
from tests.support.cluster.power_cut import wait_for_reason, wait_until
from tests.support.cluster.s3_kit import BUCKET, KEY, SECRET, Proxy, options
from tests.support.manual_kit import ROOT, blocks
from tests.support.pace import scaled

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300), pytest.mark.usefixtures("no_unix_socket")]


def ledger():
    class Ledger:
        def __init__(self, ballast=0):
            self.entries, self.ballast = [], os.urandom(ballast)

        def add(self, entry):
            self.entries.append(entry)

        def read(self):
            return self.entries, zlib.crc32(self.ballast)

    return Ledger


def dict_ledger():
    class DictLedger:
        def __init__(self, ballast):
            self.entries, self.ballast = sl.DurableDict(), sl.DurableDict(all=os.urandom(ballast))

        def add(self, entry):
            self.entries[entry] = [os.urandom(1000)]

        def read(self):
            return list(self.entries), zlib.crc32(self.ballast["all"])

    return DictLedger


@pytest.fixture
def dask(tmp_path):
    with ExitStack() as stack:

        def start(**how):
            started = Dask(tmp_path / uuid.uuid4().hex[:6], **how)
            stack.callback(started.kill)
            return started

        yield start


@pytest.fixture
def url():
    return f"s3://{BUCKET}/{uuid.uuid4().hex}"


@pytest.mark.full
def test_the_examples_of_the_manual_find_the_counter_on_each_new_cluster(dask, url, s3_endpoint, monkeypatch):
    class Counter:
        count = 0

        def increment(self):
            self.count += 1
            return self.count

    def count_after(example):
        """Run an example on a new Dask cluster, increment the counter, and lose that cluster."""
        source = example.replace("s3://my-bucket/superlearner", url)
        source = re.sub(r'https?://[^"]+', s3_endpoint, source)
        running = dask()
        with Client(running.address, set_as_default=False) as client:
            names = {"sl": sl, "Counter": Counter, "key": KEY, "secret": SECRET}
            names |= {"client": client, "new_client": client}
            exec(source, names)
            with names["cluster"] as cluster:
                count = cluster.actor("counter").increment().result(scaled(60))
        running.kill()
        return count

    opening, with_options = blocks(ROOT / "docs/object-storage.md", "python")
    first, later = opening.split("\n\n")
    for inherited in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(inherited)
    monkeypatch.setenv("AWS_ENDPOINT_URL", s3_endpoint)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", KEY)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET)
    assert count_after(first) == 2
    assert count_after(later) == 3

    # From here on, only the options can succeed.
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"{s3_endpoint}/wrong")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    assert count_after(with_options) == 4


@pytest.mark.full_after(1)
@pytest.mark.parametrize("megabytes", [2, 100])
def test_acknowledged_calls_survive_the_loss_of_all_disks(dask, url, s3_endpoint, megabytes):
    first, killed = dask(), threading.Event()
    acknowledged = {"small": [], "large": [], "dict": []}
    with sl.connect(first.address, state_dir=url, storage_options=options(s3_endpoint)) as cluster:
        actors = {
            name: cluster.actor(cls(), ballast, name=name, durable=True)
            for name, cls, ballast in (
                ("small", ledger, 10),
                ("large", ledger, megabytes * 10**6),
                ("dict", dict_ledger, 10**6),
            )
        }
        checksums = {name: actor.read().result(scaled(60))[1] for name, actor in actors.items()}
        cluster.migrate_sandbox("small")
        cluster.migrate_sandbox("dict")

        def load(name):
            with suppress(SuperlearnerError, TimeoutError):
                while not killed.is_set():
                    actors[name].add(entry := uuid.uuid4().hex).result(scaled(30))
                    acknowledged[name].append(entry)

        with ThreadPoolExecutor(6) as threads:
            for name in ("small", "small", "small", "small", "large", "dict"):
                threads.submit(load, name)
            try:
                wait_until(
                    lambda: all(
                        len(acknowledged[name]) > n
                        for name, n in (("small", 200), ("large", 1), ("dict", 30))
                    )
                )
            finally:
                first.kill()
                killed.set()
                cluster.close()

    # The preload restores the sandboxes, with credentials from the environment.
    env = {"AWS_ENDPOINT_URL": s3_endpoint, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
    env["DASK_SUPERLEARNER__STATE_DIR"] = url
    second = dask(env=env, flags=["--preload", "superlearner.cluster.preload"])
    with sl.connect(second.address) as cluster:
        for name, entries in acknowledged.items():
            wait_until(lambda name=name: cluster.sandbox(name).info().status == "running")
            found, checksum = cluster.actor(name).read().result(scaled(60))
            assert (set(entries) <= set(found), len(set(found)), checksum) == (
                True,
                len(found),
                checksums[name],
            )
            cluster.destroy_sandbox(name)
        wait_until(lambda: Bucket(url, options(s3_endpoint)).keys("sandboxes") == [])


def test_outage_gives_not_durable_and_hides_credentials(dask, url, s3_endpoint, tmp_path):
    running = dask(env={"DASK_SUPERLEARNER__STORE_LEASE": "60"})
    for where, given in [(url, {"secret": "wrong"}), ("s3://no-such-bucket/state", {})]:
        with pytest.raises(sl.InvalidSpec, match=r"No sandbox was started.*returned 40[34]"):
            sl.connect(running.address, state_dir=where, storage_options=options(s3_endpoint, **given))
    with (
        Proxy(s3_endpoint) as proxy,
        sl.connect(running.address, state_dir=url, storage_options=options(proxy.endpoint)) as cluster,
    ):
        wait_for_nodes(cluster, 2)
        actor = cluster.actor(ledger(), name="ledger", durable=True)
        with pytest.raises(sl.errors.Unsupported, match="cannot be copied consistently"):
            cluster.backup(tmp_path / "backup")
        before = len(proxy.requests)
        for future in [actor.add(n) for n in range(200)]:
            future.result()
        assert len(proxy.requests) - before < 100  # concurrent calls share commits

        def is_quiet():
            proxy.requests.clear()
            time.sleep(3)
            return all(request.endswith("/root") for request in proxy.requests)

        wait_until(is_quiet, timeout=20)

        doctor = [sys.executable, "-m", "superlearner", "doctor", "--address", running.address]
        assert (
            f"{url}, writable" in subprocess.run(doctor, capture_output=True, text=True, check=False).stdout
        )

        cluster.actor(ledger(), name="old")
        proxy.fault = lambda *_: 503
        with pytest.raises(NotDurable, match=r"The change to 'old'.*503.*It was destroyed"):
            cluster.destroy_sandbox("old")
        with pytest.raises(NotDurable, match="503") as refused:
            actor.add("unconfirmed").result(scaled(30))
        with pytest.raises(CheckpointFailed, match=r"nothing was restored.*503"):
            cluster.sandbox("ledger").restore(1, 1)
        with pytest.raises(StartFailed, match="503"):
            cluster.actor(ledger(), name="new", durable=True)
        wait_until(lambda: {alert.sandbox for alert in cluster.alerts("firing")} >= {None, "ledger"})
        shown = [refused.value, cluster.alerts(), cluster.events()]
        cluster.chaos.kill_node(cluster.sandbox("ledger").info().node)  # the failover waits for the store
        wait_until(lambda: cluster.sandbox("ledger").info().status != "running")
        time.sleep(3)
        proxy.fail()
        assert actor.read().result(scaled(30))[0][:200] == list(range(200))
        wait_until(lambda: not [alert for alert in cluster.alerts("firing") if alert.rule == "unsaved_state"])
        assert [sandbox.id for sandbox in cluster.sandboxes()] == ["ledger"]

    bucket = Bucket(url, options(s3_endpoint))
    shown += [running.log.read_text("utf-8"), *(bucket.read(key).value for key in bucket.keys(""))]
    assert not any(secret in repr(shown) for secret in (KEY, SECRET))


@pytest.mark.full
@pytest.mark.parametrize("place", ["directory", "bucket"])
def test_stored_checkpoints_are_listed_when_no_node_has_them(dask, url, s3_endpoint, tmp_path, place):
    class Fragile:
        value = None

        def set(self, value):
            self.value = value

        def __setstate__(self, state):
            assert state.get("value") != "bad"
            vars(self).update(state)

    store = {"state_dir": url, "storage_options": options(s3_endpoint)}
    store, first = store if place == "bucket" else {"state_dir": tmp_path / "state"}, dask(workers=["alpha"])
    with sl.connect(first.address, **store) as cluster:
        for name in ("restored", "reset"):
            actor = cluster.actor(Fragile, name=name, durable=True)
            for value in ("good", "bad"):
                actor.set(value).result()
    first.kill()
    with sl.connect(dask(workers=["beta"]).address, **store) as cluster:
        wait_until(lambda: {sandbox.status for sandbox in cluster.sandboxes()} == {"failed"})
        listed = cluster.sandbox("restored").checkpoints()
        assert (listed.failed, {one.nodes for one in listed.found}) == ({}, {()})
        for one in listed.found[1:]:
            with suppress(SuperlearnerError):  # a periodic checkpoint may have the bad value too
                cluster.sandbox("restored").restore(one.epoch, one.seq)
                break
        assert cluster.actor("restored").value == "good"
        cluster.sandbox("reset").reset()
        assert cluster.actor("reset").value is None
        assert all(one.epoch > 1 for one in cluster.sandbox("reset").checkpoints().found)


@pytest.mark.full
def test_long_outage_suspends_and_resumes_sandboxes(dask, url, s3_endpoint):
    with (
        Proxy(s3_endpoint) as proxy,
        sl.connect(dask().address, state_dir=url, storage_options=options(proxy.endpoint)) as cluster,
    ):
        actor, sandbox = cluster.actor(ledger(), name="ledger", durable=True), cluster.sandbox("ledger")
        actor.add("before").result()
        before = sandbox.info()
        assert before.checkpoint.nodes == (before.node,)  # the bucket is its replica
        proxy.fault = lambda *_: 503
        wait_until(lambda: sandbox.info().status == "suspended")
        assert all(node.lease.ends_at <= time.time() for node in cluster.nodes())
        assert "object store" in sandbox.info().reason
        assert cluster.health().score == 0
        assert list(sandbox.checkpoints().failed) == [url]
        waiting = actor.add("during")
        wait_for_reason(lambda: waiting.result(1), "cannot write to its object store")
        proxy.fail()
        waiting.result(scaled(30))
        after = sandbox.info()
        assert (after.status, after.reason, after.pid) == ("running", None, before.pid)
        assert all(node.lease.ends_at > node.lease.heard_at for node in cluster.nodes())
        assert actor.read().result()[0] == ["before", "during"]


@pytest.mark.full
def test_a_long_restore_reports_its_progress(dask, url, s3_endpoint):
    with (
        Proxy(s3_endpoint) as proxy,
        sl.connect(dask().address, state_dir=url, storage_options=options(proxy.endpoint)) as cluster,
    ):
        actor = cluster.actor(ledger(), 4 * 10**6, name="ledger", durable=True)
        before, sandbox = actor.read().result(scaled(30)), cluster.sandbox("ledger")
        proxy.slowness = 8
        proxy.fault = lambda method, path: (
            "slow body" if method == "GET" and ".checkpoint" in path and not downloading() else None
        )

        def downloading():
            return cluster.events(kind="checkpoint_downloading")

        cluster.chaos.kill_node(sandbox.info().node)
        wait_until(lambda: "downloading its checkpoints" in str(sandbox.info().reason))
        assert actor.read().result(scaled(60)) == before
        progress = downloading()[0].detail
        assert (0 < progress["bytes"] < progress["total"], sandbox.info().reason) == (True, None)


@pytest.mark.full
def test_the_preload_waits_for_the_owner_of_a_store(dask, url, s3_endpoint):
    env = {"AWS_ENDPOINT_URL": s3_endpoint, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
    env["DASK_SUPERLEARNER__STATE_DIR"] = url
    how = {"env": env, "flags": ["--preload", "superlearner.cluster.preload"], "workers": ["alpha"]}
    old = dask(**how)
    with sl.connect(old.address) as cluster:
        numbers = cluster.actor(list, name="numbers", durable=True)
        new = dask(**how)
        wait_until(lambda: "waiting for another scheduler" in new.log.read_text("utf-8"))
        numbers.append(1).result(scaled(60))
    old.kill()
    with sl.connect(new.address) as cluster:
        assert cluster.actor("numbers").copy().result(scaled(60)) == [1]


@pytest.mark.full
def test_the_preload_refuses_a_store_that_ignores_conditions(dask, url, s3_endpoint):
    with Proxy(s3_endpoint) as proxy:
        proxy.fault = lambda *_: "ignore conditions"
        env = {"AWS_ENDPOINT_URL": proxy.endpoint, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
        env["DASK_SUPERLEARNER__STATE_DIR"] = url
        running = dask(env=env, flags=["--preload", "superlearner.cluster.preload"], workers=["alpha"])
        with pytest.raises(sl.InvalidSpec, match="does not enforce conditional writes"):
            sl.connect(running.address)
    assert "does not enforce conditional writes" in running.log.read_text("utf-8")


@pytest.mark.full
def test_worker_started_during_an_outage_joins_afterwards(dask, url, s3_endpoint):
    running = dask(env={"DASK_SUPERLEARNER__STORE_LEASE": "60"})
    with (
        Proxy(s3_endpoint) as proxy,
        sl.connect(running.address, state_dir=url, storage_options=options(proxy.endpoint)) as cluster,
        Client(running.address, set_as_default=False) as client,
    ):
        proxy.fault = lambda *_: 503
        running.workers.append(start_worker(running.folder, running.address, "gamma"))
        assert client.submit(abs, -1, workers=["gamma"]).result(scaled(60)) == 1
        wait_until(
            lambda: any(alert.node == "gamma" and "503" in alert.summary for alert in cluster.alerts())
        )
        proxy.fail()
        wait_until(lambda: "gamma" in {node.name for node in cluster.nodes() if node.status == "up"})
        cluster.actor(ledger(), name="ledger", durable=True, node="gamma").add(1).result(scaled(30))
        wait_until(lambda: not [alert for alert in cluster.alerts("firing") if alert.node == "gamma"])


@pytest.mark.full
def test_a_frozen_scheduler_that_wakes_up_commits_nothing(dask, url, s3_endpoint):
    old, new, store = dask(), dask(), {"state_dir": url, "storage_options": options(s3_endpoint)}
    with sl.connect(old.address, **store) as former:
        stale = former.actor(ledger(), name="ledger", durable=True)
        stale.add("before").result()
        psutil.Process(old.scheduler.pid).suspend()
        with sl.connect(new.address, **store) as cluster:
            actor = cluster.actor("ledger")
            actor.add("after").result(scaled(30))
            psutil.Process(old.scheduler.pid).resume()
            wait_until(lambda: any("has taken over" in alert.summary for alert in former.alerts("firing")))
            assert any("all sandboxes are suspended" in alert.summary for alert in former.alerts("firing"))
            with pytest.raises((SuperlearnerError, TimeoutError)):
                stale.add("stale").result(5)
            with pytest.raises(SuperlearnerError):
                former.actor(ledger(), name="other", durable=True)
            with pytest.raises(NotDurable, match="on this scheduler only"):
                former.destroy_sandbox("ledger")
            assert actor.read().result()[0] == ["before", "after"]
            bucket = Bucket(url, store["storage_options"])
            stored = b"".join(bucket.read(key).value or b"" for key in bucket.keys(""))
            assert (b"after" in stored, b"stale" in stored, b"other" in bucket.read("root").value) == (
                True,
                False,
                False,
            )
