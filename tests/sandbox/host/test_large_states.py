"""Large states go from a host to its node, and back, as files."""

import gc
import itertools
import math
import os
import pickle
import shutil
import time
from dataclasses import replace
from pathlib import Path

import pytest

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.core.durability import checkpoint_pace
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.spec import Checkpoint, Resources
from superlearner.errors import CheckpointFailed
from superlearner.sandbox.host import checkpointer
from superlearner.sandbox.state_files import LARGE, MIN_STATE_FILE_SIZE, StateFile, StateFolder, read_snapshot
from tests.support.sandbox.sandbox_kit import on_a_node

pytestmark = pytest.mark.slow

BY_HAND = Checkpoint(every=None)


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def with_files(test):
    """Run a test on a node that keeps large states in files; at the end none is left."""

    async def run(node):
        node.states = StateFolder(str(Path.cwd()))
        await test(node)
        for box in node._boxes:
            await box.instance.stop()
        node.copies.clear()
        node.checkpoints.drop("shop")
        gc.collect()  # errors may still refer to a version
        assert left_in(node.states) == []

    return on_a_node(run)


def left_in(states):
    return [file.name for file in Path(states.path).iterdir()]


def damage(path):
    with Path(path).open("r+b") as file:
        file.seek(LARGE // 2)
        file.write(b"!")


async def kill(node, box):
    """Kill the host, and wait for the next one."""
    send_signal(box.instance._host.pid, SIGKILL)
    await node.heard("instance_restarted")


@with_files
async def test_a_large_state_is_a_file_and_survives_its_host(node):
    box = await node.start(checkpoint=BY_HAND, peers=[("beta", "")])
    frames = []
    link = box.instance._host
    link.stream._on_frame = lambda frame: (frames.append(frame), link._receive(frame))
    await box.call(("set", {"seats": b"x" * 2 * LARGE}))
    assert (await box.instance.checkpoint())["size"] > 2 * LARGE
    (saved,) = (frame for frame in frames if frame[0] == "Saved")
    assert len(str(saved)) < 1000  # not in the frames, which the node's event loop reads in one piece
    (version,) = node.checkpoints.newest("shop")
    assert version.intact
    assert [(name, copy) for name, copy in node.copies] == [("beta", version)]
    await kill(node, box)
    assert await box.call("value") == {"seats": b"x" * 2 * LARGE}


@with_files
async def test_small_state_in_a_file_keeps_all_versions(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.call(("set", b"x" * MIN_STATE_FILE_SIZE))
    for _ in range(3):
        await box.instance.checkpoint()
    assert [version.large for version in node.checkpoints.newest("shop")] == [True] * 3


@with_files
async def test_a_damaged_file_falls_back_to_the_version_before(node):
    box = await node.start(checkpoint=BY_HAND)
    for letter in (b"a", b"b"):
        await box.call(("set", letter * LARGE))
        await box.instance.checkpoint()
    damage(node.checkpoints.newest("shop")[0].payload.path)
    await kill(node, box)
    assert await box.call("value") == b"a" * LARGE
    assert "checksum" in node.told("checkpoint_refused")[0]["reason"]


@with_files
async def test_host_sends_state_if_it_cannot_write_the_file(node):
    box = await node.start(checkpoint=BY_HAND, resources=Resources(disk=LARGE // 2))
    await box.call(("set", b"x" * LARGE))
    await box.instance.checkpoint()
    assert isinstance(node.checkpoints.newest("shop")[0].payload, bytes)


@with_files
async def test_missing_file_is_fetched_from_replica(node):
    box = await node.start(checkpoint=BY_HAND)
    await box.call(("set", b"x" * LARGE))
    await box.instance.checkpoint()
    (version,) = node.checkpoints.newest("shop")
    node.elsewhere.append(replace(version, payload=bytes(version.payload)))
    shutil.rmtree(node.states.path)  # as by a job that deletes old temporary files
    assert not version.intact
    await kill(node, box)
    assert await box.call("value") == b"x" * LARGE
    await box.instance.checkpoint()
    assert node.checkpoints.newest("shop")[0].intact
    node.elsewhere.clear()


@with_files
async def test_very_large_state_is_not_stored_without_disk_space(node):
    box = await node.start(checkpoint=BY_HAND, resources=Resources(disk=LARGE))
    await box.call("increment")
    await box.instance.checkpoint()
    await box.call(("set", bytes(checkpointer.MAX_INLINE_STATE_SIZE + 1)))
    with pytest.raises(CheckpointFailed, match="File too large"):
        await box.instance.checkpoint()
    await kill(node, box)
    assert await box.call("value") == 1


@with_files
async def test_partial_file_is_deleted_when_host_exits(node):
    box = await node.start(checkpoint=BY_HAND)
    pid = box.instance._host.pid
    (Path(node.states.path) / f"host-{pid}-1").write_bytes(b"half a sta")
    await kill(node, box)
    assert await box.call("value") == 0


def test_file_version_equals_in_memory_version(tmp_path):
    folder = StateFolder(str(tmp_path))
    with folder.new() as writer:
        writer.write(b"state")
        state = writer.finish(writer.size, writer.checksum)
    assert isinstance(state, StateFile)
    as_file, as_bytes = (CheckpointVersion.of("shop", 1, 1, payload) for payload in (state, b"state"))
    assert as_file.plain() == as_bytes.plain()
    assert as_file.large
    assert not as_bytes.large


def test_corrupt_replica_is_deleted(tmp_path):
    folder = StateFolder(str(tmp_path))
    with folder.new() as writer:
        writer.write(b"stale")
        with pytest.raises(OSError, match="checksum"):
            writer.finish(5, 0)
    assert left_in(folder) == []


class Large:
    """A state that records which process pickled it. With `hangs`, pickling never finishes in a forked child."""

    def __init__(self, hangs=False):
        self.hangs, self.pid = hangs, os.getpid()
        self.content = b"x" * LARGE

    def __reduce__(self):
        if self.hangs and os.getpid() != self.pid:
            time.sleep(1000)
        return Large, (self.hangs,), {"content": self.content, "pickled_by": os.getpid()}


def forking(timeout=60.0):
    """Return a function that has its host fork for each large checkpoint, without a pause."""

    def change():
        checkpoint_pace.DELAY_FACTOR = 0
        checkpointer._FORK_FROM, checkpointer._FORK_TIMEOUT = 0, timeout

    return change


def pickled_by(version):
    (state,) = read_snapshot(version.payload.path, version.checksum)["states"].values()
    return pickle.loads(state).pickled_by


async def saved_after_a_call(node, box, seq):
    await box.call("value")
    # There are fewer reports than versions: of several concurrent ones, only the newest is replicated.
    reports = itertools.count(1)
    while (await node.heard("checkpoint_stored", next(reports)))["seq"] < seq:
        pass
    return node.checkpoints.newest("shop")[0]


@with_files
async def test_slow_checkpoints_run_in_forked_child(node):
    box = await node.start(checkpoint=Checkpoint(every=0.02))
    await box.call(("do", forking()))
    await box.call(("set", Large()))
    pid = box.instance._host.pid
    seq = (await box.instance.checkpoint())["seq"]
    version = await saved_after_a_call(node, box, seq + 1)
    assert pickled_by(version) != pid


@with_files
async def test_forked_checkpoint_has_values_while_watched(node):
    box = await node.start(checkpoint=Checkpoint(every=0.02))
    await box.call(("do", forking()))
    await box.call(("set", Large()))
    seq = (await box.instance.checkpoint())["seq"]
    await box.instance.take_values()
    version = await saved_after_a_call(node, box, seq + 1)
    assert pickled_by(version) != box.instance._host.pid
    reported = (await node.heard("values_stored"))["saved"].values
    assert "hangs=False" in reported["counter"]
    assert (
        read_snapshot(version.payload.path, version.checksum)["values"]["counter"][0] == reported["counter"]
    )


class Slow:
    """A small state that is slow to pickle."""

    def __getstate__(self):
        time.sleep(2 * checkpointer._FORK_FROM)
        return {"content": b"x"}


def resting():
    """Make this host wait forever wherever it would pause between checkpoints."""
    checkpoint_pace.DELAY_FACTOR = checkpoint_pace.MAX_DELAY = math.inf


@with_files
async def test_slow_small_state_follows_its_checkpoint_policy(node):
    box = await node.start(checkpoint=Checkpoint(every=0.02))
    await box.call(("do", resting))
    await box.call(("set", Slow()))
    seq = (await box.instance.checkpoint())["seq"]
    for later in (1, 2):
        assert not (await saved_after_a_call(node, box, seq + later)).large


@with_files
async def test_a_child_that_hangs_is_killed_and_the_host_takes_the_checkpoint(node):
    box = await node.start(checkpoint=Checkpoint(every=0.02))
    await box.call(("do", forking(timeout=0.1)))
    await box.call(("set", Large(hangs=True)))
    pid = box.instance._host.pid
    seq = (await box.instance.checkpoint())["seq"]
    version = await saved_after_a_call(node, box, seq + 1)
    assert pickled_by(version) == pid


@with_files
async def test_requested_checkpoint_supersedes_forked_one(node):
    box = await node.start(checkpoint=Checkpoint(every=None, messages=1))
    await box.call(("do", forking()))
    await box.call(("set", Large(hangs=True)))
    await box.instance.checkpoint()
    await box.call("value")  # a child begins, and hangs
    assert pickled_by(node.checkpoints.newest("shop")[0]) == box.instance._host.pid
    before = node.checkpoints.newest("shop")[0].seq
    assert (await box.instance.checkpoint())["seq"] == before + 1


@with_files
async def test_stalled_child_is_noticed_early_and_remembered(node):
    box = await node.start(checkpoint=Checkpoint(every=0.02))
    for restarted in (False, True):
        if restarted:
            await kill(node, box)
        await box.call(("do", forking(timeout=math.inf)))
        await box.call(("set", Large(hangs=True)))
        seq = (await box.instance.checkpoint())["seq"]
        assert pickled_by(await saved_after_a_call(node, box, seq + 1)) == box.instance._host.pid
        (stall,) = node.told("checkpoint_failed")
        assert "stalled" in stall["reason"]
