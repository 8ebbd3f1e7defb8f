"""What is missing, damaged or unwritable in a state directory is reported, and never passes for an empty state."""

import os
from contextlib import closing, contextmanager
from dataclasses import replace
from unittest import mock

import pytest

from superlearner.cluster.control.registry_files import RegistryFiles
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.file_format import read_file, sealed, unsealed, write_file
from superlearner.cluster.storage.staged_files import read_newest, recover, stages
from superlearner.cluster.storage.state_dir import StateDirectory, UnfinishedMove
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import DamagedCheckpoint, UnreadableCheckpoint
from superlearner.core.durability.set_aside import SetAside
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.errors import CheckpointFailed
from superlearner.sandbox.state_files import StateFolder, host_file, read_snapshot, write_snapshot
from tests.support.cluster.replica_kit import CONTENT, disk_full, state_of, version

SHOP = SavedSandbox(SandboxSpec("shop", b"old"), epoch=1)
GROUP = SavedGroup(GroupSpec("site"))


@pytest.fixture
def next_run(tmp_path):
    """Opens a directory that has the sandbox "shop"."""

    @contextmanager
    def locked():
        with closing(StateDirectory(tmp_path / "state")) as directory:
            directory.lock()
            yield directory

    with locked() as directory:
        directory.save_sandbox(SHOP)
    return locked


@pytest.fixture
def states(tmp_path):
    with closing(StateFolder(str(tmp_path))) as states:
        yield states


@pytest.fixture
def files(tmp_path, next_run, states):
    return CheckpointFiles(tmp_path / "state", states)


def flip_last_bit(path):
    content = bytearray(path.read_bytes())
    content[-1] ^= 1
    path.write_bytes(content)


def test_deleted_checkpoints_are_told_from_none(tmp_path, next_run, files):
    def without_state():
        with next_run() as directory:
            assert directory.load_sandboxes() == [SHOP]
            return directory.without_state

    assert without_state() == []
    files.put(version(1), keep=3)
    assert without_state() == []
    next(tmp_path.rglob("*.checkpoint")).unlink()
    assert without_state() == ["shop"]


def test_versions_are_ordered_as_numbers(files):
    for epoch, seq in [(9, 100), (10, 9), (10, 10)]:
        files.put(version(seq, epoch=epoch), keep=3)
    assert files.newest("shop") == (10, 10)


def test_the_age_of_a_state_is_that_of_its_newest_checkpoint(tmp_path, next_run, files):
    for seq in (1, 2):
        files.put(version(seq), keep=3)
        os.utime(next(tmp_path.rglob(f"1-{seq}.checkpoint")), (1000 * seq, 1000 * seq))
    with next_run() as directory:
        assert directory.stored_at("shop") == 2000


@pytest.mark.parametrize("large", [False, True])
def test_a_reused_file_keeps_nothing_of_a_longer_state(files, states, large):
    for seq in range(1, 5):
        content = CONTENT[: -100 * seq]
        files.put(version(seq, state=state_of(states, content) if large else content), keep=1)
        assert bytes(files.others("shop", ())[0].payload) == content


def test_short_writes_are_continued_and_a_failed_one_leaves_no_file(tmp_path, files):
    write = os.write
    with mock.patch.object(os, "write", lambda handle, data: write(handle, data[:7])):
        files.put(version(1), keep=1)
    with mock.patch.object(os, "write", disk_full), pytest.raises(OSError, match="No space"):
        files.put(version(2), keep=1)
    assert files.others("shop", ()) == [version(1)]
    assert not list((tmp_path / "state").rglob(".*"))


@pytest.mark.parametrize("size", [10, len(CONTENT)])
def test_a_segment_with_a_wrong_bit_damages_its_checkpoint(tmp_path, files, size):
    files.put(version(1, CONTENT[:size]), keep=3, sync=True)
    flip_last_bit(next(tmp_path.rglob("*.segment")))
    (found,) = files.others("shop", ())
    assert type(found) is DamagedCheckpoint
    assert not found.intact


def test_a_checkpoint_is_not_written_without_one_of_its_segments(files):
    with pytest.raises(OSError, match="segment"):
        files.put(replace(version(1, b"base"), segments=(b"",)), keep=3)
    assert files.newest("shop") is None


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (PermissionError, UnreadableCheckpoint),
        (MemoryError, UnreadableCheckpoint),
        (FileNotFoundError, DamagedCheckpoint),
    ],
)
def test_a_failed_read_is_not_taken_for_a_power_cut(files, error, kind):
    files.put(version(1), keep=3)
    with mock.patch("superlearner.cluster.storage.file_format.open_stored", side_effect=error):
        assert [*map(type, files.others("shop", ()))] == [kind]


def test_a_late_sync_does_not_lower_the_last_synced_version(files):
    files.put(version(1), keep=3)
    CheckpointFiles(files.path).put(version(1, epoch=2), keep=3, sync=True)
    files.sync("shop")
    assert files.last_synced("shop") == (2, 1)


def test_a_new_sandbox_relies_on_no_file_of_a_destroyed_namesake(tmp_path, next_run, files):
    files.put(version(5, b"base"), keep=3, sync=True)
    with next_run() as directory:
        directory.forget("shop", None)
        directory.save_sandbox(SHOP)
    files.put(version(1, b"base"), keep=3, sync=True)
    assert files.others("shop", ()) == [version(1, b"base")]
    assert files.last_synced("shop") == (1, 1)


def test_a_late_deletion_spares_a_sandbox_of_a_later_epoch_after_a_restart(next_run, files):
    files.put(version(1, epoch=2), keep=3)
    with next_run() as directory:
        directory.load_sandboxes()
        directory.forget("shop", 1)
        assert directory.ids() == ["shop"]


def test_each_unreadable_sandbox_is_set_aside_in_a_folder_of_its_own(next_run, files):
    places = []
    for seq in (1, 2):
        files.put(version(seq), keep=3)
        with next_run() as directory:
            assert directory.set_aside("shop") is None
            flip_last_bit(directory.folder("shop") / "spec")
            assert directory.load_sandboxes() == []
            places.append(directory.set_aside("shop"))
            directory.save_sandbox(SHOP)
            assert directory.set_aside("shop") is None
    assert [path.stem for place in places for path in place.glob("*.checkpoint")] == ["1-1", "1-2"]


@pytest.mark.parametrize(("application", "outdated"), [(b"old", {}), (b"new", {"shop": b"old"})])
def test_a_failed_write_outdates_a_spec_only_if_its_application_has_changed(
    next_run, files, application, outdated
):
    with next_run() as directory, mock.patch.object(os, "write", disk_full):
        assert "No space" in RegistryFiles(directory).save(
            SavedSandbox(SandboxSpec("shop", application), epoch=2)
        )
    assert files.has_spec("shop") == (not outdated)
    with next_run() as directory:
        assert directory.load_sandboxes() == [SHOP]
        assert directory.outdated == outdated


@pytest.mark.parametrize("synced", [False, True])
def test_an_outdated_spec_stands_in_for_a_damaged_one_only_until_that_is_synced(next_run, synced):
    reloaded = SavedSandbox(SandboxSpec("shop", b"new"), epoch=1)
    with next_run() as directory, mock.patch.object(os, "write", disk_full):
        RegistryFiles(directory).save(reloaded)
    if synced:
        with next_run() as directory:
            directory.save_sandbox(reloaded)
    (directory.folder("shop") / "spec").write_bytes(b"torn")
    assert directory.load_sandboxes() == ([] if synced else [SHOP])


def test_a_damaged_checkpoint_hides_none_that_was_set_aside(tmp_path, next_run, files):
    aside = SetAside()
    aside.add(version(1))
    for seq in (2, 3):
        files.put(aside.attach(version(seq)), keep=3)
    flip_last_bit(next(tmp_path.rglob("1-3.checkpoint")))
    with next_run() as directory:
        assert [one.seq for one in directory.checkpoints("shop") if one.set_aside] == [1]


def test_a_failed_write_of_new_segments_costs_none_that_are_needed_again(files):
    files.put(version(1, b"base"), keep=1)
    with mock.patch.object(os, "write", disk_full), pytest.raises(OSError, match="No space"):
        files.put(version(2, b"another base"), keep=1)
    files.put(version(3, b"base"), keep=1)
    files.sync("shop")
    files.trim("shop", keep=1)
    assert files.others("shop", ()) == [version(3, b"base")]


def test_an_unfinished_promotion_is_found_among_other_sandboxes(next_run):
    with next_run() as directory:
        directory.save_sandbox(SavedSandbox(SandboxSpec("hall"), epoch=1))
        directory.mark_move("shop", UnfinishedMove("open"))
    assert directory.unfinished_moves() == {"shop": UnfinishedMove("open")}


def test_a_cleared_directory_restores_nothing(next_run):
    with next_run() as directory:
        directory.save_group(GROUP)
    directory.clear()
    with next_run() as directory:
        assert directory.load_sandboxes() + directory.load_groups() == []


@pytest.mark.parametrize("destroyed", [False, True])
@pytest.mark.parametrize("failing", ["write", "fsync"])
def test_a_retry_writes_the_newest_spec_and_revives_nothing(next_run, failing, destroyed):
    with next_run() as directory:
        registry = RegistryFiles(directory)
        with mock.patch.object(os, failing, disk_full):
            for saved in (SHOP._replace(epoch=2), SHOP._replace(epoch=3), GROUP):
                registry.save(saved)
            directory._files.flush()
        assert [*registry.unwritten(SavedSandbox), *registry.unwritten(SavedGroup)] == ["shop", "site"]
        registry.forget_sandbox("shop", 3 if destroyed else 2)
        if destroyed:
            registry.forget_group("site")
        registry.save_unwritten()
    assert not registry.unwritten(SavedSandbox)
    with next_run() as directory:
        found = directory.load_sandboxes() + directory.load_groups()
    assert found == ([] if destroyed else [SHOP._replace(epoch=3), GROUP])


def test_a_damaged_record_of_a_promotion_leaves_the_decision_to_the_cluster(next_run):
    for state in (UnfinishedMove("open", "a1"), None, UnfinishedMove("here", "b2")):
        with next_run() as directory:
            directory.mark_move("shop", state)
        assert directory.unfinished_moves().get("shop") == state
    flip_last_bit(directory.folder("shop") / "moving")
    assert directory.unfinished_moves() == {"shop": UnfinishedMove("open")}


@pytest.mark.parametrize(("torn", "expected"), [(0, b"newest"), (1, b"newer"), (2, b"synced")])
def test_the_newest_intact_replacement_of_a_file_is_recovered(tmp_path, torn, expected):
    spec = tmp_path / "spec"
    for path, content in zip([*stages(spec), spec], [b"newest", b"newer", b"synced"], strict=True):
        write_file(path, content)
    for path in stages(spec)[:torn]:
        flip_last_bit(path)
    assert read_newest(spec) == expected
    recover(tmp_path)
    assert read_file(spec) == expected
    assert list(tmp_path.iterdir()) == [spec]


def test_an_object_with_a_wrong_checksum_has_no_body():
    assert unsealed(sealed(b"body")) == b"body"
    assert unsealed(sealed(b"body").replace(b"body", b"copy")) is None


def test_a_hosts_file_is_checked_when_it_is_adopted_shared_and_restored(states):
    snapshot = {"states": {}, "next_serial": 1}
    name, size, checksum = write_snapshot(host_file(states.path, 7, 1), snapshot)
    with pytest.raises(CheckpointFailed, match="bytes instead of"):
        states.adopt(name, size + 1, checksum)
    with pytest.raises(CheckpointFailed, match="cannot be read"):
        states.adopt(name, size, checksum)

    written = write_snapshot(host_file(states.path, 77, 1), snapshot)
    states.forget_host(7)
    state = states.adopt(*written)
    assert states.link(state.path, size + 1, checksum) is None
    assert read_snapshot(state.path, checksum) == snapshot
    with pytest.raises(CheckpointFailed, match="checksum"):
        read_snapshot(state.path, checksum ^ 1)
