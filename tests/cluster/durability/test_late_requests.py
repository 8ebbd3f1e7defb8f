"""An object store may apply a request long after reporting that it failed; no acknowledged checkpoint may be lost."""

import hashlib
from contextlib import suppress
from functools import partial

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.bucket_checkpoints import ROOT, BucketCheckpoints, on_head
from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.conditional_writes import Tagged
from superlearner.core.durability.segments import identify
from superlearner.errors import StaleEpoch

FOLDER = "sandboxes/shop/folder"


class LateBucket(Bucket):
    """An in-memory store. Requests of the kinds in `failing` raise an error, and are applied by `catch_up`."""

    def __init__(self):
        super().__init__("s3://state", {})
        self.objects = {ROOT: FOLDER.encode()}
        self.failing = ()
        self.delayed = []

    def _apply(self, kind, change):
        if kind in self.failing:
            self.delayed.append(change)
            raise OSError("the store returned 504")
        return change()

    def catch_up(self):
        while self.delayed:
            self.delayed.pop()()

    def read(self, key, **_):
        body = self.objects.get(key)
        return Tagged(body, body and hashlib.sha256(body).hexdigest())

    def swap(self, key, body, tag, **_):
        def change():
            if self.read(key).tag != tag:
                return None
            self.objects[key] = body
            return self.read(key).tag

        return self._apply("swap", change)

    def upload(self, key, content):
        self._apply("upload", partial(self.objects.update, {key: content}))

    def download(self, key):
        if key not in self.objects:
            raise FileNotFoundError(key)
        yield self.objects[key]

    def keys(self, folder):
        return [key for key in self.objects if key.startswith(folder)]

    def delete(self, keys):
        if chosen := list(keys):
            kind = "delete segments" if chosen[0].endswith(".segment") else "delete"
            self._apply(kind, lambda: [self.objects.pop(key, None) for key in chosen])


def start(bucket, epoch):
    on_head(bucket, FOLDER, rules.fence("shop", epoch))
    files = BucketCheckpoints(bucket)
    files.assign("shop", FOLDER, None, running=())
    return files


def version(epoch, seq, *segments):
    """Return a version whose state is too large for the head object."""
    state = bytes([epoch, seq]) * rules.INLINE
    manifest = b"".join(map(identify, segments))
    return CheckpointVersion.of("shop", epoch, seq, state, manifest=manifest, segments=segments)


FAILING = st.sampled_from([(), (), ("upload",), ("swap",)])
STEPS = st.one_of(
    st.tuples(st.just("put"), st.lists(st.sampled_from([b"a", b"b", b"c"]), unique=True), FAILING),
    st.tuples(st.just("retry"), st.integers(1, 4), FAILING),
    st.tuples(st.just("sync"), st.none(), st.sampled_from([(), ("delete",), ("delete segments",)])),
    st.tuples(st.sampled_from(["catch up", "fail over"]), st.none(), st.just(())),
)


@pytest.mark.slow
@given(st.lists(st.tuples(STEPS, st.integers(1, 3)), max_size=25))
@example(
    [
        (("put", [b"a"], ()), 1),
        (("put", [b"b"], ()), 1),
        (("sync", None, ("delete",)), 1),
        (("retry", 2, ()), 3),  # uploads the state of the first version again
        (("catch up", None, ()), 1),
    ]
)
@example(
    [
        (("put", [b"a"], ()), 1),
        (("put", [b"b"], ()), 1),
        (("sync", None, ("delete segments",)), 1),
        (("put", [b"a"], ()), 1),  # needs the segment again
        (("catch up", None, ()), 1),
    ]
)
def test_late_requests_damage_no_listed_checkpoint(steps):
    bucket = LateBucket()
    epoch = 1
    files = start(bucket, epoch)
    taken = []
    acknowledged = []
    for (action, argument, bucket.failing), keep in steps:
        if action == "put":
            taken.append(version(epoch, len(taken) + 1, *argument))
        if action in ("put", "retry") and taken:
            written = taken[-1] if action == "put" else taken[-argument:][0]
            with suppress(OSError, StaleEpoch):
                files.put(written, keep)
                acknowledged.append(written)
        elif action == "sync":
            files.sync("shop")
        elif action == "catch up":
            bucket.catch_up()
        elif action == "fail over":
            epoch += 1
            files = start(bucket, epoch)

        listed = files.others("shop", ())
        assert all(one.intact for one in listed)
        assert not acknowledged or listed[0].version >= max(acknowledged).version

    bucket.failing = ()
    bucket.catch_up()
    for seq in (100, 101):
        files.put(version(epoch, seq), keep=1)
        files.sync("shop")
    assert set(bucket.keys(FOLDER)) == {f"{FOLDER}/head", f"{FOLDER}/{epoch}-101.checkpoint"}


def test_a_write_that_will_be_retried_deletes_nothing():
    bucket = LateBucket()
    files = start(bucket, 1)
    head = bucket.objects.pop(f"{FOLDER}/head")
    bucket.failing = ("delete",)
    with pytest.raises(OSError, match="head is missing"):
        files.put(version(1, 1), keep=1)

    bucket.objects[f"{FOLDER}/head"] = head
    files.put(version(1, 1), keep=1)
    bucket.catch_up()
    assert [one.intact for one in files.others("shop", ())] == [True]
