"""Without a state directory, replicas outlive a worker that its nanny restarts."""

import errno
import os
import random
import subprocess
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest
from distributed import Client
from distributed.diskutils import WorkSpace

import superlearner as sl
from superlearner._util.os_compat.id_names import local_name
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL, SIGSTOP
from superlearner.cluster.storage.local_replicas import LocalReplicas
from superlearner.cluster.storage.nanny_folder import replica_folder
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.segments import identify
from superlearner.core.durability.set_aside import SetAside, carried
from superlearner.sandbox.state_files import StateFolder
from tests.support.cluster import replica_kit
from tests.support.cluster.cluster_kit import dask_by_hand, wait_for_nodes
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.replica_kit import state_of


@pytest.fixture
def states(tmp_path):
    states = StateFolder(str(tmp_path))
    yield states
    states.close()


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "replicas").mkdir()
    return tmp_path / "replicas"


@pytest.fixture
def restart(folder, states):
    return lambda: LocalReplicas(str(folder), states)


def version(seq):
    return CheckpointVersion.of("shop", 1, seq, b"x" * (100 - seq))


def failing(error):
    def fail(*_):
        raise error

    return fail


def test_the_two_newest_versions_outlive_the_process(restart):
    for seq in (1, 2, 4, 5, 3):
        restart().put(version(seq))
    assert restart().newest("shop") == [version(5), version(4)]


def test_a_checkpoint_that_is_set_aside_outlives_the_process(restart, folder):
    aside = SetAside()
    aside.add(version(1))
    for seq in range(2, 6):
        restart().put(aside.attach(version(seq)))
    assert carried(restart().newest("shop")[0]) == [version(1)]
    restart().drop("shop")
    assert not any(folder.iterdir())


def test_a_large_state_outlives_the_folder_of_its_worker(restart, folder, tmp_path):
    states, store = StateFolder(str(tmp_path)), restart()
    for seq in range(3):
        with states.new() as writer:
            writer.write(b"large %d" % seq)
            store.put(CheckpointVersion.of("shop", 1, seq, writer.finish(writer.size, writer.checksum)))
    states.close()
    store = restart()
    assert [bytes(one.payload) for one in store.newest("shop")] == [b"large 2", b"large 1"]
    store.drop("shop")
    assert not list(folder.iterdir())


def test_the_segments_of_both_versions_outlive_the_process(restart, folder):
    store = restart()
    for seq in range(4):
        segments = b"base", b"layer %d" % seq
        store.put(replace(version(seq), manifest=b"".join(map(identify, segments)), segments=segments))
    del store  # its files close, as at the exit of a worker
    assert [one.segments for one in restart().newest("shop")] == [
        (b"base", b"layer 3"),
        (b"base", b"layer 2"),
    ]
    assert len(list(folder.glob("*.segments/*"))) == 3
    (folder / f"{local_name('shop')}.segments" / identify(b"layer 3").hex()).write_bytes(b"damaged")
    assert (restart().newest("shop"), list(folder.iterdir())) == ([], [])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", range(3))
def test_any_sequence_of_states_drops_and_restarts_leaves_the_two_newest(restart, folder, states, seed):
    chance = random.Random(seed)
    payloads = [b"small", b"more than a page" * 300, state_of(states, b"large"), state_of(states, b"larger")]
    base = state_of(states, b"base")
    manifests = [(), (base,), (base, b"layer"), (b"another base",)]
    store = restart()
    epoch = 1
    expected = []
    for seq in range(50):
        match chance.randrange(8):
            case 0:
                store.drop("shop")
                epoch += 1
                expected = []
            case 1 | 2:
                store = restart()
        saved = replica_kit.version(
            seq, *chance.choice(manifests), epoch=epoch, state=chance.choice(payloads)
        )
        store.put(saved)
        expected = [saved, *expected[:1]]
        assert [one.plain() for one in restart().newest("shop")] == [one.plain() for one in expected]
        assert len(list(folder.glob("*.state"))) == sum(one.large for one in expected)


def test_a_running_worker_keeps_as_many_versions_as_the_policy_allows(restart):
    store = restart()
    for seq in range(1, 6):
        store.put(version(seq), keep=4)
    assert [one.seq for one in store.newest("shop")] == [5, 4, 3, 2]


def test_more_sandboxes_than_open_files_keep_their_own_states(restart, monkeypatch):
    monkeypatch.setattr("superlearner.cluster.storage.local_replicas._MAX_OPEN", 3)
    ids = ["shop", "hall", "till"]
    store = restart()
    for seq in range(3):
        for id in ids:
            store.put(CheckpointVersion.of(id, 1, seq, id.encode()))
    for id in ids:
        assert restart().newest(id) == store.newest(id)[:2]


@pytest.mark.parametrize("newest", [2, 3])
def test_a_kill_during_a_deletion_does_not_leave_the_older_version_alone(restart, monkeypatch, newest):
    store = restart()
    for seq in range(1, newest + 1):
        store.put(version(seq))
    with monkeypatch.context() as patch:
        patch.setattr("superlearner.cluster.storage.local_replicas.delete", failing(SystemExit()))
        with pytest.raises(SystemExit):
            store.drop("shop")
    assert restart().newest("shop") == [version(newest)]


def test_a_kill_during_a_write_leaves_the_last_confirmed_version(restart, monkeypatch):
    store = restart()
    store.put(version(1))
    store.put(version(2))
    monkeypatch.setattr(os, "pwrite", failing(SystemExit()))
    with pytest.raises(SystemExit):
        store.put(CheckpointVersion.of("shop", 1, 3, bytes(10_000)))
    assert restart().newest("shop") == [version(2)]


def test_a_failed_write_leaves_no_older_version(restart, monkeypatch):
    store = restart()
    store.put(version(1))
    with monkeypatch.context() as patch:
        patch.setattr(os, "open", failing(OSError(errno.EMFILE, "Too many open files")))
        store.put(version(2))
    assert store.newest("shop")[0] == version(2)
    assert restart().newest("shop") == []


def test_a_damaged_file_leaves_no_older_version(restart, folder):
    store = restart()
    store.put(version(1))
    store.put(version(2))
    os.truncate(folder / f"{local_name('shop')}.1", 50)
    assert restart().newest("shop") == []


def test_a_late_drop_spares_the_files_of_a_later_epoch(restart):
    later = CheckpointVersion.of("shop", 2, 1, b"state")
    store = restart()
    store.put(version(1))
    store.put(later)
    store.drop("shop", 1)
    assert restart().newest("shop")[0] == later


def test_a_wrong_byte_outside_the_state_is_noticed(restart, folder):
    restart().put(replace(version(1), next_serial=0x4142))
    (path,) = folder.iterdir()
    path.write_bytes(path.read_bytes().replace(b"AB", b"AC"))
    assert restart().newest("shop") == []


def test_a_partial_write_leaves_no_older_version(restart, monkeypatch):
    store = restart()
    store.put(version(1))
    monkeypatch.setattr("superlearner.cluster.storage.local_replicas.write_at_start", lambda *_: 0)
    store.put(version(2))
    assert restart().newest("shop") == []


def test_a_missing_large_state_leaves_no_older_version(restart, folder, states):
    restart().put(version(1))
    restart().put(CheckpointVersion.of("shop", 1, 2, state_of(states)))
    next(folder.glob("*.state")).unlink()
    assert restart().newest("shop") == []


def test_each_nanny_and_each_cluster_has_its_own_folder(tmp_path):
    def folder(worker, nanny, run):
        return replica_folder(SimpleNamespace(local_directory=tmp_path / worker, nanny=nanny), run)

    assert folder("first", "a", "run") == folder("second", "a", "run")
    assert len({folder("first", nanny, run) for nanny in "ab" for run in ("run", "another")}) == 4


@pytest.mark.slow
def test_dask_deletes_the_folder_only_after_its_nanny_is_killed(folder):
    code = (
        "import sys; from superlearner.cluster.storage.nanny_folder import ReplicaFolder; "
        "plugin = ReplicaFolder(sys.argv[1]); input('locked')"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code, folder], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as nanny:
        assert nanny.stdout.read(6) == b"locked"
        WorkSpace(folder.parent).new_work_dir(prefix="worker-").release()
        assert folder.exists()
        nanny.kill()
    WorkSpace(folder.parent).new_work_dir(prefix="worker-").release()
    assert not folder.exists()


@pytest.mark.full
def test_replies_survive_a_restart_of_all_workers(tmp_path):
    def files():
        return list(tmp_path.glob("*/superlearner-replicas-*/*"))

    with (
        dask_by_hand(tmp_path, [None] * 3) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(address, state_dir=False) as cluster,
    ):
        wait_for_nodes(cluster, 3)
        policy = sl.Checkpoint(durability="reply", copies=1)
        shop, hall = (
            cluster.create_sandbox(id, "superlearner.cli.demo_app:Counter", checkpoint=policy)
            for id in ("shop", "hall")
        )
        for _ in range(20):
            shop.call("Counter", "increment", 60)
            hall.call("Counter", "increment", 60)
        assert {(path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) for path in files()} == {
            (0o600, 0o700)
        }
        pids = set(client.run(os.getpid).values())
        for number in (SIGSTOP, SIGKILL):
            for pid in pids:
                send_signal(pid, number)
        cluster.destroy_sandbox("hall")
        wait_until(lambda: len({node.pid for node in cluster.nodes()} - pids) == 3)
        wait_until(lambda: shop.info().status == "running")
        assert shop.call("Counter", "increment", 60) == 21
        wait_until(lambda: {path.stem for path in files()} == {"shop"})
    assert not list(tmp_path.glob("*/superlearner-replicas-*"))
