"""A state directory and a bucket keep sandboxes and checkpoints in the same way; and what only a bucket must do."""

import os
import pickle
import re
import threading
import time
import uuid
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import dask
import pytest

from superlearner.cluster.storage.bucket import Bucket, state_location
from superlearner.cluster.storage.bucket_checkpoints import BucketCheckpoints
from superlearner.cluster.storage.bucket_registry import BucketRegistry
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.segments import identify, size_of
from superlearner.core.durability.set_aside import SetAside, carried
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.core.supervision.restart import Backoff
from superlearner.errors import InvalidSpec, StaleEpoch
from superlearner.sandbox.state_files import StateFolder
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.s3_kit import BUCKET, FAULTS, KEY, SECRET, Proxy, options
from tests.support.pace import scaled

SHOP = SandboxSpec("shop", application=b"version 1")
slow = pytest.mark.slow


class Place:
    """Opens the registry and the checkpoints of one directory or bucket, as a scheduler and a node do."""

    term = 2.0

    def __init__(self, location, folder, stack):
        self.location, self.stack, self.states = location, stack, StateFolder(str(folder))
        stack.callback(self.states.close)

    def registry(self, term=None):
        remote = isinstance(self.location, Bucket)
        registry = (
            BucketRegistry(self.location, term or self.term) if remote else StateDirectory(self.location)
        )
        registry.lock()
        self.stack.callback(registry.close)
        return registry

    def start(self, registry, epoch, spec=SHOP):
        registry.save_sandbox(SavedSandbox(spec, epoch))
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

    def segmented(self, epoch, seq, *contents):
        """Return a version with these segments; a large one is in a file."""
        manifest, segments = b"".join(map(identify, contents)), list(contents)
        for index, content in enumerate(contents):
            if len(content) > 2**20:
                with self.states.new() as writer:
                    writer.write(content)
                    segments[index] = writer.finish(writer.size, writer.checksum)
        return replace(self.version(epoch, seq), manifest=manifest, segments=tuple(segments))

    def segments(self):
        """Return the keys or paths of the segments, by their epoch and size."""
        remote = isinstance(self.location, Bucket)
        keys = self.location.keys("sandboxes") if remote else map(Path.as_posix, self.location.rglob("*"))
        found = {key: re.search(r"/(\d+)-(\w+)(-\w+)?\.segment$", key) for key in keys}
        return {(int(name[1]), size_of(bytes.fromhex(name[2]))): key for key, name in found.items() if name}

    def remove(self, key):
        self.location.delete([key]) if isinstance(self.location, Bucket) else Path(key).unlink()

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


@pytest.fixture
def short_timeouts(monkeypatch):
    """Silence and backoff cost little time."""
    for name, seconds in {"_SMALL": (0.2, 0.4), "_LARGE": (0.2, 0.8), "_MULTIPART": (0.4, 0.8)}.items():
        monkeypatch.setattr(f"superlearner.cluster.storage.bucket.{name}", tuple(map(scaled, seconds)))
    monkeypatch.setattr("superlearner.cluster.storage.bucket._BACKOFF", Backoff(first=0.005, longest=0.05))
    with dask.config.set({"superlearner.store-lease": scaled(60)}):
        yield


@pytest.fixture(params=["directory", *(pytest.param(one, marks=slow) for one in ("bucket", "faulty bucket"))])
def place(request, tmp_path):
    if request.param == "directory":
        with ExitStack() as stack:
            yield Place(tmp_path / "s", tmp_path, stack)
        return
    store = request.getfixturevalue("store")
    if request.param == "faulty bucket":
        request.getfixturevalue("short_timeouts")
        request.getfixturevalue("proxy").mix(request.node.name + os.environ.get("SUPERLEARNER_TEST_SEED", ""))
        store.term = scaled(4)
    yield store


def contents(versions):
    return [(version.version, bytes(version.payload), version.intact) for version in versions]


# -- Both


def test_the_next_run_finds_sandboxes_groups_and_the_cluster_id(place):
    first, group = place.registry(), SavedGroup(GroupSpec("tills"), ("shop",))
    place.start(first, 1).put(place.version(1, 1), 3)
    first.save_sandbox(
        reloaded := SavedSandbox(replace(SHOP, application=b"version 2"), 4, "failed", ("why", 1))
    )
    first.save_sandbox(idle := SavedSandbox(SandboxSpec("idle"), 1))
    first.save_group(group)
    first.save_group(SavedGroup(GroupSpec("gone")))
    first.forget_group("gone")
    cluster_id = first.cluster_id()
    first.close()
    second = place.registry()
    assert (second.load_sandboxes(), second.load_groups()) == ([idle, reloaded], [group])
    assert (second.ids(), second.cluster_id()) == (["idle", "shop"], cluster_id)
    assert (second.stored_at("idle"), second.stored_at("shop") > 0) == (None, True)
    assert (second.unreadable, second.without_state) == ([], [])


def test_storage_has_one_owner_at_a_time(place):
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


def test_segments_stay_as_long_as_a_kept_checkpoint_needs_them(place):
    def tidied(files):
        files.sync("shop")
        files.trim("shop", 2)
        return set(place.segments())

    registry, base = place.registry(), os.urandom(size := 2**20 + 1)
    old = place.start(registry, 1)
    for seq in range(1, 5):
        old.put(place.segmented(1, seq, base, bytes(seq)), 2)
    assert tidied(old) == {(1, size), (1, 3), (1, 4)}
    new = place.start(registry, 2)
    found = [(one.intact, [*map(bytes, one.segments)]) for one in new.others("shop", ())]
    assert found == [(True, [base, bytes(4)]), (True, [base, bytes(3)])]
    new.put(place.segmented(2, 1, base), 2)
    with pytest.raises(StaleEpoch):
        old.put(place.version(1, 5), 2)
    assert tidied(old) == {(1, size), (1, 3), (1, 4), (2, size)}, "a deposed owner deletes nothing"
    new.put(place.segmented(2, 2, base), 2)
    assert tidied(new) == {(2, size)}
    last = place.start(registry, 3)
    for seq in (1, 2):
        last.put(place.version(3, seq), 2)
    assert tidied(last) == set()


def test_missing_segment_damages_a_checkpoint_until_rewritten(place):
    files = place.start(place.registry(), 1)
    files.put(place.segmented(1, 1, b"base", b"layer"), 2)
    place.remove(place.segments()[1, 4])
    (found,) = files.others("shop", ())
    assert not found.intact
    assert re.search(rf"1-{identify(b'base').hex()}(-\w+)?\.segment is missing or damaged", found.why)
    files.sync("shop")
    files.put(place.segmented(1, 2, b"base", b"layer"), 2)
    assert [one.intact for one in files.others("shop", ())] == [True, True]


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
        new.put(place.segmented(2, 2, b"base"), 3)
    assert not place.segments()
    registry = place.registry()
    assert (registry.ids(), place.start(registry, 1).others("shop", ())) == ([], [])


def test_an_unreadable_sandbox_that_was_set_aside_outlives_later_runs(place):
    first = place.registry()
    place.start(first, 1).put(place.segmented(1, 1, b"base"), 3)
    first.close()
    remote = isinstance(place.location, Bucket)
    keys = place.location.keys("sandboxes") if remote else map(Path.as_posix, place.location.rglob("spec"))
    place.remove(next(key for key in keys if "/spec" in key))

    second = place.registry()
    assert second.load_sandboxes() == []
    assert second.set_aside("shop")
    assert place.start(second, 1).others("shop", ()) == []
    second.close()
    place.registry().close()
    assert set(place.segments()) == {(1, 4)}


def test_unreadable_sandboxes_affect_neither_each_other_nor_an_intact_one(place):
    first = place.registry()
    for spec in (SandboxSpec("bank"), SandboxSpec("hall"), SHOP):
        first.save_sandbox(SavedSandbox(spec, 1))
    first.close()
    remote = isinstance(place.location, Bucket)
    keys = place.location.keys("sandboxes") if remote else map(Path.as_posix, place.location.rglob("spec"))
    for key in [key for key in keys if "/spec" in key and "/shop/" not in key]:
        place.remove(key)

    second = place.registry()
    assert second.load_sandboxes() == [SavedSandbox(SHOP, 1)]
    assert [id for id in ("shop", "bank", "bank", "hall") if second.set_aside(id)] == ["bank", "hall"]


def test_the_newest_checkpoint_counts_even_if_an_older_one_is_written_last(place):
    registry = place.registry()
    files = place.start(registry, 1)
    aside = SetAside()
    aside.add(place.version(1, 1))
    older = place.version(1, 2)
    for version in (older, replace(aside.attach(place.version(1, 3)), at=2.0), older):
        files.put(version, 3)
    assert files.newest("shop") == (1, 3)
    listed = registry.checkpoints("shop")
    assert [(one.seq, one.set_aside) for one in listed] == [(3, False), (2, False), (1, True)]
    registry.close()
    assert place.registry().stored_at("shop") == listed[0].at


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


@pytest.mark.parametrize(
    ("given", "mapped"),
    [
        ({"use_ssl": True, "default_block_size": 5, "config_kwargs": {"signature_version": "s3v4"}}, {}),
        ({"requester_pays": True}, {"request_payer": "true"}),
        ({"client_kwargs": {"verify": False}}, {"allow_invalid_certificates": "true"}),
        ({"config_kwargs": {"connect_timeout": 7}}, {"connect_timeout": "7s"}),
        (
            {"config_kwargs": {"proxies": {"https": "http://127.0.0.1:2"}}},
            {"proxy_url": "http://127.0.0.1:2"},
        ),
        (
            {"endpoint_url": "https://localhost", "config_kwargs": {"s3": {"addressing_style": "virtual"}}},
            {"endpoint": "https://state.localhost", "virtual_hosted_style_request": "true"},
        ),
        (
            {
                "s3_additional_kwargs": {
                    "ServerSideEncryption": "aws:kms",
                    "SSEKMSKeyId": "id",
                    "BucketKeyEnabled": True,
                }
            },
            {"server_side_encryption": "aws:kms", "sse_kms_key_id": "id", "sse_bucket_key_enabled": "true"},
        ),
        (
            {"s3_additional_kwargs": {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": bytes(32)}},
            {"server_side_encryption": "sse-c", "sse_customer_key_base64": "A" * 43 + "="},
        ),
    ],
)
def test_the_storage_options_of_dask_are_mapped(given, mapped):
    bucket = pickle.loads(pickle.dumps(Bucket("s3://state", options("https://127.0.0.1:1") | given)))
    store = bucket._open((1, 1), timed_out=False)
    assert mapped.items() <= {**store.config, **store.client_options}.items()


@pytest.mark.parametrize(("given", "used"), [(60, ["3s", "1m"]), (2, ["2s", "2s"])])
def test_a_long_read_timeout_applies_only_after_a_request_has_timed_out(given, used):
    bucket = Bucket("s3://state", options("https://127.0.0.1:1") | {"config_kwargs": {"read_timeout": given}})
    stores = [bucket._open((3, 3), timed_out) for timed_out in (False, True)]
    assert [store.client_options["read_timeout"] for store in stores] == used


@pytest.mark.parametrize(
    ("given", "name"),
    [
        ({"use_ssl": True}, "use_ssl"),
        ({"profile": SECRET}, "profile"),
        ({"client_kwargs": {"verify": SECRET}}, "verify"),
        ({"config_kwargs": {"signature_version": "s3"}}, "signature_version"),
        ({"config_kwargs": {"client_cert": (SECRET, SECRET)}}, "client_cert"),
        ({"config_kwargs": {"s3": {"use_accelerate_endpoint": True}}}, "use_accelerate_endpoint"),
        ({"s3_additional_kwargs": {"SSEKMSKeyId": SECRET}}, "SSEKMSKeyId"),
        ({"s3_additional_kwargs": {"ACL": SECRET}}, "ACL"),
    ],
)
def test_an_option_that_cannot_be_honoured_is_refused_by_name(given, name):
    why = Bucket("s3://state", options("http://127.0.0.1:1") | given).why_unusable()
    assert (repr(name) in why, SECRET in why) == (True, False)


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
@pytest.mark.parametrize(
    ("status", "cause"),
    [(301, "another region"), (200, "not that of an S3 server"), (501, "not support conditional writes")],
)
def test_a_wrong_region_or_server_is_not_reported_as_unreachable(store, proxy, short_timeouts, status, cause):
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
    registry.save_sandbox(SavedSandbox(replace(SHOP, application=bytes(2**20)), 1))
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
def test_a_commit_survives_each_fault_and_takes_effect_once(store, proxy, short_timeouts):
    files = store.start(store.registry(), 1)
    runs = [
        [409, 409],
        [503, 429, 500],
        [412],
        ["throttle", "slow down", "reset"] * 7,
        *([one] for one in FAULTS),
    ]
    for seq, faults in enumerate(runs, 1):
        left = proxy.fail(*faults, when="/head")
        files.put(store.version(1, seq), 30)
        assert (left, [version.seq for version in files.others("shop", ())]) == ([], [*range(seq, 0, -1)])


@slow
def test_throttling_is_retried_for_half_of_the_lease(store, proxy):
    proxy.fault = lambda *_: "throttle"
    with (
        dask.config.set({"superlearner.store-lease": 0.5}),
        pytest.raises(OSError, match="429 TooManyRequests"),
    ):
        store.location.read("root")
    assert 1 < len(proxy.requests) < 7


@slow
@pytest.mark.parametrize("page", ["no route", "maintenance page"])
def test_a_page_of_a_proxy_is_neither_a_missing_object_nor_a_takeover(store, proxy, short_timeouts, page):
    registry = store.registry()
    files = store.start(registry, 1)
    files.put(version := store.version(1, 1, 200_000), 3)
    for part in ("/head", ".checkpoint"):
        proxy.fail(*[page] * 99, when=part)
        with pytest.raises(OSError, match=r"returned 404|not that of an S3 server"):
            files.others("shop", ())
    proxy.fault = lambda method, _: page if method == "GET" else "no route"
    for _ in range(2):  # the second attempt reads the root object
        registry.forget_group("none")
        with pytest.raises(OSError, match=r"returned 404|not that of an S3 server"):
            registry.saved().result()
    proxy.fail()
    wait_until(lambda: registry.failure is None)
    assert contents(files.others("shop", ())) == contents([version])


@slow
def test_a_download_resumes_by_range_and_outlasts_an_outage(store, proxy, short_timeouts):
    files, version, progress = store.start(store.registry(), 1), store.version(1, 1, 4 * 2**20), []
    files.put(version, 1)
    left = proxy.fail("cut the body", *["bad gateway"] * 10, "cut the body", "silence", when=".checkpoint")
    found = files.others("shop", (), lambda *both: progress.append(both))
    assert (left, contents(found)) == ([], contents([version]))
    assert (progress == sorted(set(progress)), progress[-1]) == (True, (version.size, version.size))
    assert len(set(proxy.ranges)) >= 2


@slow
def test_a_store_that_takes_one_write_per_key_at_a_time_passes_the_probe(store, proxy):
    written, lock = {}, threading.Lock()

    def fault(method, path):
        with lock:
            if method == "PUT" and time.monotonic() < written.get(path, 0) + 0.1:
                return "throttle"
            written[path] = time.monotonic()
        return None

    proxy.fault = fault
    assert store.location.why_unusable(race=True) is None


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
def test_an_upload_retries_a_silent_part_after_the_short_timeout(store, proxy, monkeypatch):
    monkeypatch.setattr("superlearner.cluster.storage.bucket._MULTIPART", (scaled(3), 3600))
    files, version = store.start(store.registry(), 1), store.version(1, 1, 9 * 2**20)
    left = proxy.fail("silence", when="partNumber=2")
    files.put(version, 2)
    assert (left, contents(files.others("shop", ()))) == ([], contents([version]))


@slow
def test_slow_upload_is_retried_with_the_long_timeout(store, proxy, monkeypatch):
    monkeypatch.setattr("superlearner.cluster.storage.bucket._MULTIPART", (0.2, 3600))
    files, version = store.start(store.registry(), 1), store.version(1, 1, 9 * 2**20)
    proxy.fault = lambda _method, path: time.sleep(0.5) if "partNumber" in path else None
    files.put(version, 2)
    assert contents(files.others("shop", ())) == contents([version])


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
    registry.save_sandbox(SavedSandbox(replace(SHOP, application=b"version 2"), 1))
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
    assert [version.intact for version in files.others("shop", ())] == [False]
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
def test_probe_refuses_a_store_that_ignores_conditions(store, proxy):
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


@pytest.mark.parametrize("size", [10, 2**20 + 1])
def test_set_aside_checkpoint_is_kept_and_its_loss_spares_the_current_state(place, size):
    registry = place.registry()
    files = place.start(registry, 2)
    unloadable = place.version(1, 7, size)
    aside = SetAside()
    aside.add(unloadable)
    for seq in (1, 2, 3):
        files.put(aside.attach(place.version(2, seq, size)), 1, sync=True)
    files.trim("shop", 1)
    assert [(one.seq, one.set_aside) for one in registry.checkpoints("shop")] == [(3, False), (7, True)]
    (newest,) = files.others("shop", ())
    assert [bytes(one.payload) for one in carried(newest)] == [bytes(unloadable.payload)]

    place.remove(place.segments()[2, size])
    (newest,) = files.others("shop", ())
    assert newest.intact
    assert [one.intact for one in carried(newest)] == [False]
