"""What a power cut leaves of a state directory, and what `superlearner start` reports afterwards."""

import asyncio
import errno
import json
import os
import pickle
import shutil
import subprocess
import sys
import threading
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from unittest import mock

import psutil
import pytest

import superlearner as sl
from superlearner.cluster.control.registry_files import RegistryFiles
from superlearner.cluster.node import checkpoint_writer
from superlearner.cluster.storage import staged_files, state_dir
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.cluster.storage.file_format import checkpoint_name, stored_versions, write_file
from superlearner.cluster.storage.staged_files import StagedFiles, stages
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.cluster.wire.channel import NODE_PLUGIN
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import (
    CheckpointVersion,
    DamagedCheckpoint,
    TornCheckpoint,
    choose,
)
from superlearner.core.durability.segments import identify
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.errors import NotDurable, Unsupported
from tests.support.cluster import replica_kit
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.cluster.power_cut import cut_power, wait_synced, wait_until
from tests.support.cluster.replica_kit import disk_full

COUNTER = "superlearner.cli.demo_app:Counter"
REPLY, FSYNC = sl.Checkpoint(durability="reply", fsync=False), sl.Checkpoint(durability="reply")


class Disk:
    """Watches `os.fsync` in this process, and can delay it or make it fail."""

    def __init__(self, folder):
        self.state, self._cut = folder / "state", folder / "after the cut"
        self.responsive, self.error, self.syncs = threading.Event(), None, 0
        self.responsive.set()
        self._fsync, self._content, self._names = os.fsync, {}, {}

    def fsync(self, handle):
        assert self.responsive.wait(60)
        if self.error:
            raise self.error
        self.syncs += 1
        path = Path(f"/proc/self/fd/{handle}")
        if path.is_dir():
            self._names[path.stat().st_ino] = {entry.name for entry in path.iterdir()}
        else:
            self._content[path.stat().st_ino] = path.read_bytes()
        self._fsync(handle)

    @contextmanager
    def stalled(self):
        self.responsive.clear()
        try:
            yield
        finally:
            self.responsive.set()

    def synced_names(self, folder):
        return self._names.get(folder.stat().st_ino, set())

    def cut(self, *, lose_names=False):
        """Return a copy in which unsynced content is zeroed, and unsynced names may be missing."""
        shutil.rmtree(self._cut, ignore_errors=True)
        self._cut.mkdir()
        for path in sorted(self.state.rglob("*")):
            if lose_names and path.name not in self.synced_names(path.parent):
                continue
            copy = self._cut / path.relative_to(self.state)
            with suppress(FileNotFoundError):
                if path.is_dir():
                    copy.mkdir()
                else:
                    data = path.read_bytes()
                    copy.write_bytes(
                        data if self._content.get(path.stat().st_ino) == data else bytes(len(data))
                    )
        return self._cut


@pytest.fixture
def disk(tmp_path, monkeypatch):
    disk = Disk(tmp_path)
    monkeypatch.setattr(os, "fsync", disk.fsync)
    return disk


@contextmanager
def locked(path):
    with closing(StateDirectory(path)) as directory:
        directory.lock()
        yield directory


@pytest.fixture
def files(disk):
    with locked(disk.state) as directory:
        directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), 1))
    return CheckpointFiles(disk.state)


def version(seq, epoch=1):
    return CheckpointVersion.of("shop", epoch, seq, b"state %d" % seq)


def restorable(state):
    found = CheckpointFiles(state).others("shop", ())
    best = choose(found)
    assert all(isinstance(one, TornCheckpoint) for one in found if best < one)
    return best


def with_segments(seq, epoch=1):
    segments = b"base %d" % (seq // 6), b"layer %d" % (seq // 2)
    return replace(version(seq, epoch), manifest=b"".join(map(identify, segments)), segments=segments)


def test_a_segment_whose_sync_failed_is_written_again(disk, files):
    files.put(with_segments(2), keep=1)
    disk.error = OSError("the disk has dropped its pages")
    with pytest.raises(OSError, match="dropped"):
        files.sync("shop")
    for path in disk.state.rglob("*.segment"):
        path.write_bytes(b"")
    disk.error = None
    files.put(with_segments(3), keep=1, sync=True)
    assert restorable(disk.cut()) == with_segments(3)


def test_a_second_sync_does_not_vouch_for_a_segment_whose_first_one_failed(disk, files):
    first, second = (replica_kit.version(seq, b"base") for seq in (1, 2))
    files.put(first, keep=1)
    disk.error = OSError("the disk has dropped its pages")
    with pytest.raises(OSError, match="dropped"):
        files.sync("shop")
    next(disk.state.rglob("*.segment")).write_bytes(b"")
    disk.error = None
    files.put(second, keep=1)
    files.sync("shop")
    assert restorable(disk.cut()) == second


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("version", [version, with_segments])
@pytest.mark.parametrize("lose_names", [False, True])
def test_the_last_synced_checkpoint_survives_rewrites_and_new_owners(disk, files, lose_names, version):
    for seq in range(16):
        if seq % 7 == 0:
            files = CheckpointFiles(disk.state)
        newest = version(seq, epoch=1 + seq // 7)
        files.put(newest, keep=1, sync=seq == 10)
        if seq % 5 == 0:
            files.sync("shop")
            files.put(synced := newest, keep=1)  # again, as after a change of peers
        assert restorable(disk.cut(lose_names=lose_names)) == synced
        assert files.last_synced("shop") == synced.version
    files.trim("shop", keep=1)
    assert files.others("shop", ()) == [newest]


@pytest.mark.parametrize("how", ["written again", "in the background"])
def test_a_checkpoint_that_is_synced_later_survives_with_its_segments(disk, files, how):
    files.put(with_segments(1), keep=1)
    files.trim("shop", keep=1)
    files.forget_ended(())
    if how == "written again":
        files.put(with_segments(1), keep=1, sync=True)
    else:
        files.sync("shop")
    assert CheckpointFiles(disk.cut(lose_names=True)).others("shop", ()) == [with_segments(1)]


@pytest.mark.parametrize("spec", ["new", "replaced", "of a namesake"])
def test_a_synced_checkpoint_does_not_rely_on_the_control_plane_to_sync_its_spec(disk, files, spec):
    if spec != "new":
        files.put(version(1), keep=1, sync=True)
    path = disk.state / "sandboxes" / "shop" / "spec"
    if spec == "replaced":
        path = stages(path)[0]
    else:
        with locked(disk.state) as directory:
            directory.forget("shop", None)
        path.parent.mkdir()
    kept = SavedSandbox(SandboxSpec("shop", b"new"), 1)
    write_file(path, pickle.dumps(tuple(kept)))
    files.put(version(2), keep=1, sync=True)
    assert StateDirectory(disk.cut(lose_names=True)).load_sandboxes() == [kept]


def test_a_spec_that_was_recovered_after_a_kill_survives_a_power_cut(disk, files):
    path = disk.state / "sandboxes" / "till" / "spec"
    path.parent.mkdir()
    kept = SavedSandbox(SandboxSpec("till"), 2)
    write_file(stages(path)[0], pickle.dumps(tuple(kept)))
    with locked(disk.state):
        assert disk.synced_names(path.parent) == {"spec"}
    assert kept in StateDirectory(disk.cut()).load_sandboxes()


def test_a_power_cut_undoes_no_creation_or_destruction(disk):
    path = disk.state / "nested"
    with locked(path) as directory:
        directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), 1))
        directory.save_group(SavedGroup(GroupSpec("site")))
    for created in (
        disk.state,
        path,
        path / "sandboxes",
        path / "sandboxes" / "shop",
        path / "groups" / "site",
    ):
        assert created.name in disk.synced_names(created.parent)
    with locked(path) as directory:
        directory.forget("shop", 1)
        directory.forget_group("site")
    assert not disk.synced_names(path / "sandboxes")
    assert not disk.synced_names(path / "groups")


def test_a_replacement_that_waits_for_the_disk_revives_no_group(disk):
    with locked(disk.state) as directory:
        directory.save_group(SavedGroup(GroupSpec("site")))
    with closing(directory), disk.stalled():
        directory.lock()
        directory.save_group(SavedGroup(GroupSpec("site"), ("shop",)))
        directory.forget_group("site")
    assert directory.load_groups() == []


def test_a_spec_that_is_outdated_while_it_waits_for_the_disk_is_kept(disk, files, monkeypatch):
    def fail_to_reload(_folder):
        with monkeypatch.context() as patch:
            patch.setattr(staged_files, "write_file", disk_full)
            with suppress(OSError):
                directory.save_sandbox(SavedSandbox(SandboxSpec("shop", b"new"), 2))

    kept = SavedSandbox(SandboxSpec("shop"), 2)
    monkeypatch.setattr(staged_files, "sync_folder", fail_to_reload)
    with closing(StateDirectory(disk.state)) as directory:
        directory.save_sandbox(kept)
    assert directory.load_sandboxes() == [kept]
    assert "shop" in directory.outdated


def test_a_spec_is_synced_when_no_thread_can_start(disk, files):
    kept = SavedSandbox(SandboxSpec("shop"), 2)
    with (
        mock.patch.object(threading.Thread, "start", side_effect=RuntimeError),
        locked(disk.state) as directory,
    ):
        directory.save_sandbox(kept)
    assert StateDirectory(disk.cut()).load_sandboxes() == [kept]


def test_only_the_owner_of_a_directory_records_an_orderly_stop(disk, monkeypatch):
    with locked(disk.state) as directory:
        with pytest.raises(sl.InvalidSpec, match="in use"), locked(disk.state):
            pass
        running = shutil.copytree(disk.state, disk.state.with_name("running"))
    monkeypatch.setattr(state_dir, "machine_id", lambda: "another boot")
    for path, rebooted in {running: True, disk.state: False}.items():
        with locked(path) as directory:
            assert directory.rebooted == rebooted


def test_only_damage_to_an_unsynced_file_counts_as_a_power_cut(disk, files):
    files.put(version(1), keep=3, sync=True)
    files.put(version(2), keep=3)
    first, second = sorted(disk.state.rglob("*.checkpoint"))
    second.write_bytes(first.read_bytes())  # a reused file with its old content
    first.write_bytes(b"")
    found = [(type(one), one.intact) for one in files.others("shop", ())]
    assert found == [(TornCheckpoint, False), (DamagedCheckpoint, False)]


def test_a_directory_that_has_disappeared_is_an_error(disk, files):
    shutil.rmtree(disk.state)
    with pytest.raises(FileNotFoundError):
        files.put(version(1), keep=3)


def test_specs_and_groups_are_replaced_only_by_synced_files(disk, tmp_path):
    def save(directory, number):
        directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), number))
        directory.save_group(SavedGroup(GroupSpec("site"), reason=number))

    def loaded(path):
        with locked(path) as directory:
            (sandbox,), (group,) = directory.load_sandboxes(), directory.load_groups()
        assert not list(path.rglob(".*"))
        return sandbox.epoch, group.reason

    with locked(disk.state) as directory:
        save(directory, 1)
    with closing(directory), disk.stalled():
        directory.lock()
        save(directory, 2)
        save(directory, 3)
        cut, killed = disk.cut(), shutil.copytree(disk.state, tmp_path / "killed")
    assert loaded(cut) == (1, 1)
    assert loaded(killed) == (3, 3)
    assert loaded(disk.cut(lose_names=True)) == (3, 3)


def test_a_spec_whose_sync_failed_is_reported_and_written_again(disk):
    kept = SavedSandbox(SandboxSpec("shop"), 1)
    with locked(disk.state) as directory:
        registry, disk.error = RegistryFiles(directory), OSError(errno.EIO, "Input/output error")
        registry.save(kept)
        wait_until(lambda: registry.unwritten(SavedSandbox))
        disk.error = None
        registry.save_unwritten()
    assert not registry.unwritten(SavedSandbox)
    assert StateDirectory(disk.cut()).load_sandboxes() == [kept]


@pytest.mark.slow
def test_replies_share_a_sync_that_does_not_block_the_event_loop(disk):
    async def work():
        async with sl.LocalSandboxManager(disk.state, asynchronous=True) as manager:
            with disk.stalled():
                shop = await manager.create_sandbox("shop", COUNTER, checkpoint=FSYNC)
                calls = [asyncio.ensure_future(shop.call("Counter", "increment", 60)) for _ in range(200)]
                other = await manager.create_sandbox("other", COUNTER, checkpoint=REPLY)
                assert await other.call("Counter", "increment", 60) == 1
                assert not any(call.done() for call in calls)
            assert max(await asyncio.gather(*calls)) == 200
            assert disk.syncs < 100
            return disk.cut()

    with sl.LocalSandboxManager(run(work())) as manager:
        assert manager.call("shop/Counter", "increment", timeout=60) == 201


@pytest.mark.slow
def test_a_stalled_or_failed_sync_is_reported(disk, monkeypatch):
    monkeypatch.setattr(checkpoint_writer, "SYNC_OVERDUE", 0.05)
    with sl.LocalSandboxManager(disk.state) as manager:
        with awaiting(manager, "checkpoint_failed") as failed:
            with disk.stalled(), awaiting(manager, "alert_firing", rule="unsaved_state") as firing:
                shop = manager.create_sandbox("shop", COUNTER, checkpoint=REPLY)
                shop.call("Counter", "increment", 60)
                firing()
                disk.error = OSError(errno.EIO, "Input/output error")
            failed()
        with pytest.raises(NotDurable, match="Input/output error"):
            shop.call("Counter", "increment", 60)
        with awaiting(manager, "checkpoint_written") as written:
            disk.error = None
            written()
        assert restorable(disk.cut()).version == CheckpointFiles(disk.state).newest("shop")


@pytest.mark.slow
def test_a_reboot_during_a_run_is_reported_even_if_no_file_is_damaged(tmp_path, monkeypatch):
    def warned():
        with sl.LocalSandboxManager(tmp_path) as manager:
            return [event.sandbox for event in manager.events(kind="state_lost")]

    with sl.LocalSandboxManager(tmp_path) as manager:
        manager.create_sandbox("reply", COUNTER, checkpoint=REPLY)
        manager.create_sandbox("fsync", COUNTER, checkpoint=FSYNC)
        running = (tmp_path / "running").read_bytes()
    (tmp_path / "running").write_bytes(running)
    assert warned() == []  # killed, on the same boot
    monkeypatch.setattr(state_dir, "machine_id", lambda: "another boot")
    assert warned() == []  # stopped before the reboot
    (tmp_path / "running").write_bytes(running)
    assert warned() == ["reply"]


@pytest.mark.slow
@pytest.mark.parametrize("durability", ["interval", "reply"])
def test_an_unreadable_checkpoint_is_not_overwritten(tmp_path, monkeypatch, durability):
    def unreadable(*_):
        raise OSError(errno.EIO, "Input/output error")

    with sl.LocalSandboxManager(tmp_path) as manager:
        shop = manager.create_sandbox("shop", COUNTER, checkpoint=sl.Checkpoint(durability=durability))
        shop.call("Counter", "increment")
        shop.checkpoint()
    with monkeypatch.context() as broken:
        broken.setattr("superlearner.cluster.storage.checkpoint_files.read_checkpoint", unreadable)
        with sl.LocalSandboxManager(tmp_path) as manager:
            shop = manager.sandbox("shop")
            with pytest.raises(sl.errors.SandboxFailed, match=r"Input/output error.*temporary, call restart"):
                shop.call("Counter", "increment", timeout=60)
            broken.undo()
            shop.restart()
            assert shop.call("Counter", "increment") == 2


def test_fsync_needs_a_state_directory():
    with sl.LocalSandboxManager() as manager, pytest.raises(Unsupported, match="state_dir"):
        manager.create_sandbox("shop", COUNTER, checkpoint=sl.Checkpoint(fsync=True))


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["state_dir", "shared", "scratch"])
def test_durable_replies_wait_for_the_disk_unless_the_state_is_deleted_with_the_cluster(
    tmp_path, kind, request
):
    scratch = kind == "scratch"
    if kind == "shared":
        request.getfixturevalue("own_cluster")
        started = sl.connect(nodes=1)
    else:
        started = sl.Cluster(nodes=1, state_dir=None if scratch else tmp_path)
    with started as cluster:
        shop = cluster.create_sandbox("shop", COUNTER, durable=True)
        with cluster.get_client() as client:
            [path] = client.run(lambda dask_worker: dask_worker.plugins[NODE_PLUGIN].state).values()
        files, unsynced = CheckpointFiles(path), 0
        for _ in range(20):
            shop.call("Counter", "increment", 60)
            unsynced += files.last_synced("shop") < files.newest("shop")
    assert bool(unsynced) == scratch


def cli(*arguments):
    command = [sys.executable, "-m", "superlearner", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.fixture
def own_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "run"))
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path / "mount" / "state"))
    yield tmp_path / "mount" / "state" / "cluster"
    cli("stop", "--delete")


@pytest.mark.full
def test_start_reports_what_it_really_restored(own_cluster):
    with sl.connect(nodes=1) as cluster:
        for id in ("intact", "older", "empty"):
            cluster.create_sandbox(id, COUNTER).checkpoint()
        cluster.create_sandbox("durable", COUNTER, checkpoint=REPLY).checkpoint()
    cli("stop", "--keep")
    for id, damaged in {"older": 1, "empty": None, "durable": 1}.items():
        for path in sorted(own_cluster.glob(f"sandboxes/{id}/*.checkpoint"), reverse=True)[:damaged]:
            path.write_bytes(b"damaged")
    started = cli("start", "--nodes", "1")
    assert "Restored 2 sandboxes" in started.stdout
    lines = {line.partition(" (")[0]: line for line in started.stderr.splitlines() if " (" in line}
    assert lines.keys() == {"Lost state: older", "Lost state: empty", "Not restored: durable"}
    assert "initial state" in lines["Lost state: empty"]


def kill_cluster():
    guardian = psutil.Process(find_connection().pid)
    processes = [guardian, *guardian.children(recursive=True)]
    for stop in (psutil.Process.suspend, psutil.Process.kill):  # none may react to the death of another
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                stop(process)
    psutil.wait_procs(processes, timeout=5)


@pytest.mark.slow
@pytest.mark.parametrize("unsynced", ["torn", "missing"])
@pytest.mark.full_after(1)
def test_start_and_an_alert_report_the_state_lost_in_a_power_cut(own_cluster, unsynced):
    policies, files = {"reply": REPLY, "fsync": FSYNC}, CheckpointFiles(own_cluster)
    with sl.connect(nodes=1) as cluster:
        boxes = [cluster.create_sandbox(id, COUNTER, checkpoint=one) for id, one in policies.items()]
        count = max(box.call("Counter", "increment", 60) for box in boxes)
        for _ in range(2):  # a sync has only just finished, so the next one is seconds away
            wait_synced(own_cluster, "reply")
            count = max(box.call("Counter", "increment", 60) for box in boxes)
        kill_cluster()
    synced = files.last_synced("reply")
    if "reply" not in cut_power(own_cluster):
        pytest.skip("the last checkpoint was synced before the cluster could be killed")
    if unsynced == "missing":
        folder = own_cluster / "sandboxes" / "reply"
        for version in stored_versions(folder):
            if version > synced:
                (folder / checkpoint_name(version)).unlink()
    running = StagedFiles()
    running.write(own_cluster / "running", f"{os.uname().nodename} another-boot".encode())
    running.flush()

    started = cli("start", "--nodes", "1")
    assert [line.split()[2] for line in started.stderr.splitlines() if "Lost state:" in line] == ["reply"]
    with sl.connect() as cluster:
        after = {id: cluster.call(f"{id}/Counter", "increment", timeout=60) - 1 for id in policies}
        assert after == {"reply": count - 1, "fsync": count}
        wait_until(lambda: [a.sandbox for a in cluster.alerts() if a.rule == "lost_state"] == ["reply"])


@pytest.mark.full
def test_a_power_cut_on_ext4(tmp_path, own_cluster):
    image, mount = tmp_path / "disk", tmp_path / "mount"
    mount.mkdir()
    try:
        for command in (
            ["mkfs.ext4", "-q", "-b", "4096", image, "400M"],
            ["unshare", "--mount", "mount", "-o", "loop", image, mount],
        ):
            subprocess.run(command, check=True, capture_output=True)
    except FileNotFoundError as error:
        pytest.skip(f"{error.filename} is not installed")
    except subprocess.CalledProcessError:
        pytest.skip("needs permission to mount a loop device")
    subprocess.run(
        ["unshare", "--mount", sys.executable, __file__, image, mount, own_cluster],
        check=True,
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[3])},
    )


@contextmanager
def mounted(image, mount):
    subprocess.run(["mount", "-o", "loop", image, mount], check=True)
    try:
        yield
    finally:
        cli("stop", "--delete")
        subprocess.run(["umount", "--lazy", mount], check=True)


def cut_power_on_ext4(image, mount, state):
    """Run in a mount namespace. A copy of the image is what the disk holds, without the page cache above it."""
    policies = {"reply": REPLY, "fsync": FSYNC}
    with mounted(image, mount):
        with sl.connect(nodes=2) as cluster:
            boxes = [cluster.create_sandbox(id, COUNTER, checkpoint=one) for id, one in policies.items()]
            for number in range(1, 41):
                assert [box.call("Counter", "increment", 60) for box in boxes] == [number, number]
                if number == 20:
                    wait_synced(state, "reply")
        kill_cluster()
        subprocess.run(["cp", "--sparse=always", image, f"{image}-cut"], check=True)
    with mounted(f"{image}-cut", mount):
        report = json.loads(cli("start", "--nodes", "2", "--json").stdout)
        with sl.connect() as cluster:
            after = {id: cluster.call(f"{id}/Counter", "increment", timeout=60) - 1 for id in policies}
    assert after["fsync"] == 40
    assert after["reply"] >= 20
    assert report["restored"] == 2
    assert "fsync" not in report["state_lost"]


if __name__ == "__main__":
    cut_power_on_ext4(*sys.argv[1:])
