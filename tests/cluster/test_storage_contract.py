"""A state directory and a bucket keep sandboxes and checkpoints in the same way; and what only a bucket must do."""

import os
import threading
import time
import uuid
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta

import pytest
from pace import scaled
from power_cut import wait_until
from s3_kit import BUCKET, KEY, SECRET, Proxy, options

from superlearner.cluster.storage.bucket import Bucket, state_location
from superlearner.cluster.storage.bucket_checkpoints import BucketCheckpoints
from superlearner.cluster.storage.bucket_registry import BucketRegistry
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import KeptGroup, KeptSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.errors import InvalidSpec, StaleEpoch
from superlearner.sandbox.state_files import StateFolder

SHOP = SandboxSpec("shop", application=b"version 1")
slow = pytest.mark.slow


class Place:
    """Opens the registry and the checkpoints of one directory or bucket, as a scheduler and a node do."""

    def __init__(self, location, folder, stack):
        self.location, self.stack, self.states = location, stack, StateFolder(str(folder))
        stack.callback(self.states.close)

    def registry(self, term=2.0):
        remote = isinstance(self.location, Bucket)
        registry = BucketRegistry(self.location, term) if remote else StateDirectory(self.location)
        registry.lock()
        self.stack.callback(registry.close)
        return registry

    def start(self, registry, epoch, spec=SHOP):
        registry.save_sandbox(KeptSandbox(spec, epoch))
        if not isinstance(self.location, Bucket):
            return CheckpointFiles(self.location, self.states)
        registry.saved().result()
        files = BucketCheckpoints(self.location, self.states)
        files.assign(spec.id, *registry.fence(spec.id, epoch).result(), running=())
        return files

    def version(self, epoch, seq, size=10):
        state = os.urandom(size)
        if size > 2**20:
            with self.states.new() as writer:
                writer.write(state)
                state = writer.finish(size, writer.checksum)
        return CheckpointVersion.of("shop", epoch, seq, state, at=1.0)

    def names(self):
        return sorted(
            key.rpartition("/")[2].partition("spec-")[0] or "spec" for key in self.location.keys("sandboxes")
        )


@pytest.fixture
def proxy(s3_endpoint):
    with Proxy(s3_endpoint) as running:
        yield running


@pytest.fixture
def store(proxy, tmp_path):
    with ExitStack() as stack:
        yield Place(Bucket(f"s3://{BUCKET}/{uuid.uuid4().hex}", options(proxy.endpoint)), tmp_path, stack)
        proxy.fail()


@pytest.fixture(params=["directory", pytest.param("bucket", marks=slow)])
def place(request, tmp_path):
    with ExitStack() as stack:
        yield (
            request.getfixturevalue("store")
            if request.param == "bucket"
            else Place(tmp_path / "s", tmp_path, stack)
        )


def contents(versions):
    return [(version.version, bytes(version.payload), version.good) for version in versions]


# -- Both


def test_the_next_run_finds_sandboxes_groups_and_the_cluster_id(place):
    first, group = place.registry(), KeptGroup(GroupSpec("tills"), ("shop",))
    place.start(first, 1).put(place.version(1, 1), 3)
    first.save_sandbox(
        reloaded := KeptSandbox(replace(SHOP, application=b"version 2"), 4, "failed", ("why", 1))
    )
    first.save_sandbox(idle := KeptSandbox(SandboxSpec("idle"), 1))
    first.save_group(group)
    first.save_group(KeptGroup(GroupSpec("gone")))
    first.forget_group("gone")
    cluster_id = first.cluster_id()
    first.close()
    second = place.registry()
    assert (second.load_sandboxes(), second.load_groups()) == ([idle, reloaded], [group])
    assert (second.ids(), second.cluster_id()) == (["idle", "shop"], cluster_id)
    assert (second.stored_at("idle"), second.stored_at("shop") > 0) == (None, True)
    assert (second.unreadable, second.without_state) == ([], [])


def test_it_has_one_user_at_a_time(place):
    place.registry()
    with pytest.raises(InvalidSpec, match="is in use by another"):
        place.registry()


@pytest.mark.parametrize("size", [10, 100_000, 9 * 2**20])
def test_a_successor_reads_the_newest_checkpoints(place, size):
    registry = place.registry()
    files, versions = place.start(registry, 1), [place.version(1, seq, size) for seq in range(1, 5)]
    for version in versions:
        files.put(version, 3)
    files.put(versions[-1], 3)  # a retry
    files.sync("shop")
    files.trim("shop", 3)
    successor = place.start(registry, 2)
    assert successor.newest("shop") == (1, 4)
    listed = registry.checkpoints("shop")
    assert [(one.epoch, one.seq) for one in listed] == [(1, 4), (1, 3), (1, 2)]
    assert (size <= listed[0].size < size + 200, registry.checkpoints("unknown")) == (True, [])
    assert contents(successor.others("shop", ())) == contents(versions[:0:-1])
    assert contents(successor.others("shop", {(1, 4), (1, 2)})) == contents(versions[2:3])


def test_a_former_owner_and_a_destroyed_sandbox_cannot_write(place):
    registry = place.registry()
    old, new = place.start(registry, 1), place.start(registry, 2)
    new.put(place.version(2, 1), 3)
    with pytest.raises(StaleEpoch):
        old.put(place.version(1, 1), 3)
    registry.forget("shop", 1)  # of an earlier sandbox with this id
    assert registry.ids() == ["shop"]
    registry.forget("shop", 2)
    registry.close()
    with pytest.raises(StaleEpoch):
        new.put(place.version(2, 2), 3)
    registry = place.registry()
    assert (registry.ids(), place.start(registry, 1).others("shop", ())) == ([], [])


# -- Only a bucket


@pytest.mark.parametrize(
    ("location", "given", "message"),
    [
        (f"s3://{KEY}:{SECRET}@bucket/state", None, "not of the form s3://bucket/prefix"),
        ("s3://bucket/../state", None, "not of the form"),
        ("s3://bucket", {"endpoint_url": f"http://{KEY}:{SECRET}@127.0.0.1"}, "endpoint"),
        ("s3://bucket", {"client_kwargs": {"endpoint_url": "127.0.0.1:9000"}}, "endpoint"),
        ("s3://bucket", {"config": {"AWS_ENDPOINT": f"http://{KEY}:{SECRET}@127.0.0.1"}}, "endpoint"),
        ("s3://bucket", SECRET, "must be a dictionary"),
        ("s3://bucket", {"client_options": SECRET}, "must be a dictionary"),
        ("folder", {"key": KEY}, "storage_options needs"),
    ],
)
def test_a_malformed_location_is_refused_without_being_quoted(location, given, message):
    with pytest.raises(InvalidSpec, match=message) as caught:
        state_location(location, given)
    assert SECRET not in str(caught.value)


@slow
@pytest.mark.parametrize("allow_http", [True, False])
def test_http_options_apply_without_a_panic_in_obstore(s3_endpoint, allow_http):
    bucket = Bucket(f"s3://{BUCKET}", options(s3_endpoint, allow_http=allow_http))
    assert (bucket.why_unusable() is None) == allow_http


@slow
def test_the_environment_does_not_alter_an_explicit_endpoint_or_keys(store, s3_endpoint, proxy, monkeypatch):
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", proxy.endpoint)
    monkeypatch.setenv("AWS_SESSION_TOKEN", "token-of-other-keys")
    assert (Bucket(store.location.url, options(s3_endpoint)).why_unusable(), proxy.requests) == (None, [])


@slow
@pytest.mark.parametrize(("status", "cause"), [(301, "another region"), (200, "not that of an S3 server")])
def test_a_wrong_region_or_server_is_not_reported_as_unreachable(store, proxy, status, cause):
    proxy.fault = lambda *_: status
    assert cause in store.location.why_unusable()


@slow
@pytest.mark.parametrize("upload", ["slow", "rejected"])
def test_one_upload_neither_stops_renewals_nor_outlives_its_sandbox(store, proxy, upload):
    registry, released = store.registry(), threading.Event()

    def fault(method, path):
        if method == "PUT" and "/spec-" in path:
            released.wait(scaled(30) if upload == "slow" else 0)
            return 413
        return None

    proxy.fault = fault
    registry.save_sandbox(KeptSandbox(replace(SHOP, application=bytes(2**20)), 1))
    saved = registry.saved()
    wait_until(lambda: any("/spec-" in request for request in proxy.requests))
    before = registry.owned_until
    wait_until(lambda: registry.owned_until > before, timeout=10)
    assert b"shop" not in store.location.read("root").value
    released.set()
    with pytest.raises(OSError, match="413"):
        saved.result()
    registry.forget("shop", 1)
    registry.saved().result()
    wait_until(lambda: store.names() == [])


@slow
def test_a_failed_deletion_is_retried(store, proxy):
    registry = store.registry()
    store.start(registry, 1)
    left = proxy.fail(403, when="?delete")
    registry.forget("shop", 1)
    wait_until(lambda: not left and store.names() == [], timeout=10)


@slow
def test_the_fence_stops_the_former_owner_before_its_successor_has_written(store):
    registry = store.registry()
    old = store.start(registry, 1)
    old.put(store.version(1, 1), 3)
    store.start(registry, 2)
    with pytest.raises(StaleEpoch):
        old.put(store.version(1, 2), 3)


@slow
@pytest.mark.parametrize("faults", [[409, 409], [503, 429, 500], ["lose the response"], [412]], ids=str)
def test_a_commit_survives_conflicts_throttling_and_a_lost_response(store, proxy, faults):
    files = store.start(store.registry(), 1)
    files.put(store.version(1, 1), 3)
    left = proxy.fail(*faults, when="/head")
    files.put(store.version(1, 2), 3)
    assert (left, [version.seq for version in files.others("shop", ())]) == ([], [2, 1])


@slow
@pytest.mark.parametrize(
    ("size", "request_part"), [(200_000, ".checkpoint"), (9 * 2**20, "partNumber=2"), (9 * 2**20, "POST")]
)
def test_an_upload_survives_conflicts(store, proxy, size, request_part):
    files, version = store.start(store.registry(), 1), store.version(1, 1, size)
    left = proxy.fail(409, 409, when=request_part)
    files.put(version, 2)
    assert (left, contents(files.others("shop", ()))) == ([], contents([version]))


@slow
def test_a_failed_upload_commits_nothing_and_old_objects_are_deleted(store, proxy):
    registry = store.registry()
    files = store.start(registry, 1)
    proxy.fail(403, when="partNumber=2")
    with pytest.raises(OSError, match=r"^the store returned 403 Injected$") as caught:
        files.put(store.version(1, 1, 9 * 2**20), 2)
    assert (caught.value.__cause__, files.others("shop", ())) == (None, [])
    for seq in range(2, 6):
        files.put(store.version(1, seq, 200_000), 2)
    files.sync("shop")
    registry.save_sandbox(KeptSandbox(replace(SHOP, application=b"version 2"), 1))
    registry.saved().result()
    wait_until(lambda: store.names() == ["1-4.checkpoint", "1-5.checkpoint", "head", "spec"])
    registry.forget("shop", 1)
    wait_until(lambda: store.names() == [])


@slow
def test_a_takeover_deletes_more_than_a_page_of_orphans_and_nothing_else(store, s3_endpoint):
    first, direct = store.registry(), Bucket(store.location.url, options(s3_endpoint))
    store.start(first, 1)
    first.close()
    for seq in range(1010):
        direct.upload(f"sandboxes/gone/{'0' * 32}/1-{seq}.checkpoint", b"orphan")
    direct.upload("sandboxes/notes.txt", b"not ours")
    store.registry()
    wait_until(lambda: store.names() == ["head", "notes.txt", "spec"])


@slow
def test_missing_objects_are_reported_and_never_pass_for_an_empty_state(store):
    first, bucket = store.registry(), store.location
    files = store.start(first, 1)
    store.start(first, 1, SandboxSpec("till"))
    files.put(store.version(1, 1, 200_000), 3)
    bucket.delete(key for key in bucket.keys("sandboxes") if key.endswith(".checkpoint") or "till/" in key)
    assert [version.good for version in files.others("shop", ())] == [False]
    bucket.delete(key for key in bucket.keys("sandboxes") if key.endswith("/head"))
    with pytest.raises(OSError, match="head is missing"):
        files.put(store.version(1, 2), 3)
    first.close()
    second = store.registry()
    assert (second.without_state, [id for id, _ in second.unreadable]) == (["shop"], ["till"])
    assert second.set_aside("till").startswith(f"{bucket}/sandboxes/till/")
    second.close()
    bucket.delete(["root"])
    with pytest.raises(InvalidSpec, match="'root' is missing"):
        store.registry()


@slow
def test_a_scheduler_that_was_cut_off_is_waited_out_and_can_commit_nothing(store, proxy, s3_endpoint):
    old = store.registry()
    store.start(old, 1)
    reported = []
    old.on_failure = lambda: reported.append(old.expired)
    proxy.fault = lambda *_: 403
    wait_until(lambda: old.failure and True in reported)
    store.location = Bucket(store.location.url, options(s3_endpoint))
    new = store.registry(term=scaled(10))
    assert old.owned_until < time.monotonic() < new.owned_until
    proxy.fail()
    old.forget("shop", 1)
    wait_until(lambda: "another scheduler" in old.failure)
    with pytest.raises(OSError, match="another scheduler has taken over"):
        old.saved().result()
    old.close()
    new.close()
    assert (store.registry().ids(), store.names()) == (["shop"], ["head", "spec"])


@slow
def test_the_probe_refuses_a_store_that_ignores_conditions_and_leaves_nothing(store, proxy):
    proxy.fault = lambda *_: "ignore conditions"
    assert "does not enforce conditional writes" in store.location.why_unusable(race=True)
    assert store.location.keys("probes") == []


@slow
def test_a_probe_deletes_only_the_objects_of_abandoned_probes(store, monkeypatch):
    other, foreign = f"probes/{'0' * 32}/access", "probes/readings.csv"
    for key in (foreign, other):
        store.location.upload(key, b"content")
    assert store.location.why_unusable() is None
    assert store.location.keys("probes") == [other, foreign]
    monkeypatch.setattr("superlearner.cluster.storage.bucket._ABANDONED", timedelta(0))
    wait_until(lambda: store.location.why_unusable() is None and other not in store.location.keys("probes"))
    assert store.location.keys("probes") == [foreign]
