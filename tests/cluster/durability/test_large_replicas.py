"""Replication of large states to other nodes and to the state directory."""

import asyncio
import errno
import gc
from functools import partial
from pathlib import Path

import pytest

from superlearner.cluster.control.held_states import hold_copy, hold_here
from superlearner.cluster.node import commands
from superlearner.cluster.node.checkpoint_writer import CheckpointWriter
from superlearner.cluster.node.state_copies import changed_block
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.replies import why_not_durable
from superlearner.core.durability.segments import identify
from superlearner.core.spec import SandboxSpec
from superlearner.sandbox.state_files import BLOCK, LARGE, StateFolder, StateWriter
from tests.support.cluster.cluster_kit import run
from tests.support.cluster.replica_kit import CONTENT, Node, state_of
from tests.support.pace import scaled


def files(folder):
    return list(Path(folder.path).iterdir())


@pytest.fixture
def far_apart(monkeypatch):
    """Have the nodes share no files, as on two machines."""
    monkeypatch.setattr(StateFolder, "link", lambda *_: None)


@pytest.fixture
def no_collections():
    gc.disable()
    yield
    gc.enable()


def test_node_stays_responsive_during_large_copy(tmp_path, far_apart):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            version = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states))
            alpha.checkpoints.put(version)
            order = []

            async def ask(command, *args):
                assert await alpha.client.ask(beta.server.address, command, *args) in (None, {})
                order.append(command)

            await ask("running")  # opens the channel
            # In one message the state would come before all that is sent after it.
            await asyncio.gather(
                ask("copy", version.head(), 3, alpha.server.address), *(ask("running") for _ in range(5))
            )
            assert order == ["running"] * 6 + ["copy"]
            (copy,) = beta.checkpoints.newest("shop")
            assert copy.large
            assert bytes(copy.payload) == CONTENT

    run(work())


def test_only_changed_blocks_are_sent(tmp_path, far_apart, monkeypatch):
    sent = []

    def recorded(*args):
        sent.append(changed_block(*args))
        return sent[-1]

    monkeypatch.setattr(commands, "changed_block", recorded)

    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            content = bytearray(CONTENT)
            for seq in (1, 2):
                content[BLOCK + 1] = seq
                version = CheckpointVersion.of("shop", 1, seq, state_of(alpha.states, bytes(content)))
                alpha.checkpoints.put(version)
                sent.clear()
                await alpha.client.ask(beta.server.address, "copy", version.head(), 3, alpha.server.address)
            assert [len(block) for block in sent if block is not None] == [BLOCK]
            assert bytes(beta.checkpoints.newest("shop")[0].payload) == content

    run(work())


def test_nodes_of_one_machine_share_the_file_and_it_outlives_the_first(tmp_path):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            version = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states))
            assert await alpha.client.ask(beta.server.address, "copy", version.head(), 3, "nowhere") is None
            alpha.states.close()
            (copy,) = beta.checkpoints.newest("shop")
            assert bytes(copy.payload) == CONTENT

    run(work())


def test_remote_control_plane_copies_the_only_nodes_state(tmp_path):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            version = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states))
            alpha.checkpoints.put(version)
            elsewhere = {**version.head(), "payload": "/nowhere/1"}
            assert hold_here(elsewhere) is None

            def read(offset):
                return beta.client.ask(alpha.server.address, "read", "shop", (1, 1), offset, None)

            held = await hold_copy(elsewhere, read)
            assert (bytes(held.payload), held.intact) == (CONTENT, True)

    run(work())


def test_only_missing_segments_are_copied(tmp_path, far_apart):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            base, held = state_of(alpha.states), None
            segment = partial(beta.client.ask, alpha.server.address, "segment", "shop")

            async def copy(seq, layer, *segments):
                manifest = identify(CONTENT) + identify(layer)
                version = CheckpointVersion.of("shop", 1, seq, b"", manifest=manifest, segments=segments)
                copies = await alpha.replicate(version, [("beta", beta.server.address)])
                return copies.nodes, version

            # The second time, the owner's own base could not be read.
            for seq, layer, own in ((1, b"one", base), (2, b"two", b"")):
                nodes, version = await copy(seq, layer, own, layer)
                alpha.copying["shop", 1, 0] = version
                held = await hold_copy(version.head(), None, segment, held)
                for one in (beta.checkpoints.newest("shop")[0], held):
                    assert (nodes, one.seq, [*map(bytes, one.segments)]) == (("beta",), seq, [CONTENT, layer])
            nodes, _ = await copy(3, b"three", base, b"wrong")
            assert (nodes, beta.checkpoints.newest("shop")[0].seq) == ((), 2)

    run(work())


def test_a_control_plane_keeps_a_state_whose_node_and_files_are_gone(tmp_path):
    async def work():
        async with Node(tmp_path) as alpha:
            version = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states))
            held = hold_here(version.head())
            alpha.states.close()
            assert (bytes(held.payload), held.intact) == (CONTENT, True)

    run(work())


def test_a_replica_whose_source_has_gone_is_not_stored(tmp_path, far_apart):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            head = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states)).head()
            with pytest.raises(FileNotFoundError):
                await alpha.client.ask(beta.server.address, "copy", head, 3, alpha.server.address)
            assert not beta.checkpoints.newest("shop")

    run(work())


@pytest.mark.full_after(1)
@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["lost", "full", "source"])
def test_the_file_of_a_dropped_state_is_deleted_immediately_after_an_error(
    tmp_path, far_apart, no_collections, monkeypatch, trouble
):
    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            peers = [("beta", beta.server.address)]
            if trouble == "lost":
                await beta.server.close()
            elif trouble == "full":
                monkeypatch.setattr(beta.states, "new", full)
            else:
                beta.checkpoints.put(CheckpointVersion.of("shop", 1, 0, state_of(beta.states)))
                monkeypatch.setattr(commands, "changed_block", full)
            alpha.checkpoints.put(CheckpointVersion.of("shop", 1, 1, state_of(alpha.states)))
            copies = await alpha.replicate(alpha.checkpoints.newest("shop")[0], peers)
            assert not copies.nodes
            for node in (alpha, beta):
                node.checkpoints.drop("shop")
                assert not files(node.states)

    run(work())


def test_dropped_state_is_deleted_after_a_failed_write(tmp_path, no_collections, monkeypatch):
    def full(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    async def work():
        async with Node(tmp_path) as alpha:
            alpha.writer = CheckpointWriter(alpha, CheckpointFiles(tmp_path), retry=60)
            monkeypatch.setattr(alpha.writer.files, "put", full)
            alpha.checkpoints.put(CheckpointVersion.of("shop", 1, 1, state_of(alpha.states)))
            copies = await alpha.replicate(alpha.checkpoints.newest("shop")[0], [])
            assert "No space left" in copies.trouble
            await alpha.writer.close()
            alpha.checkpoints.drop("shop")
            async with asyncio.timeout(scaled(5)):
                while files(alpha.states):  # noqa: ASYNC110 - the writing thread may still refer to it
                    await asyncio.sleep(0.01)

    run(work())


@pytest.mark.slow
@pytest.mark.parametrize("reachable", [True, False])
def test_state_directory_stores_unreplicated_state(tmp_path, reachable):
    async def work():
        async with Node(tmp_path) as alpha, Node(tmp_path) as beta:
            directory = StateDirectory(tmp_path)
            directory.folder("shop").parent.mkdir()
            directory.save_sandbox(SavedSandbox(SandboxSpec("shop"), epoch=1))
            alpha.writer = CheckpointWriter(alpha, CheckpointFiles(tmp_path), retry=1)
            peers = [("beta", beta.server.address)]
            if not reachable:
                await beta.server.close()
            version = CheckpointVersion.of("shop", 1, 1, state_of(alpha.states))
            copies = await alpha.replicate(version, peers, written=False)
            assert (copies.nodes, copies.in_directory) == ((("beta",), False) if reachable else ((), True))
            assert alpha.writer.files.newest("shop") == (None if reachable else (1, 1))

    run(work())


def test_a_checkpoint_counts_as_stored_only_with_the_newest_application(tmp_path, monkeypatch):
    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    async def work():
        async with Node(tmp_path) as alpha:
            directory, before = StateDirectory(tmp_path), SavedSandbox(SandboxSpec("shop", b"old"), epoch=1)
            directory.folder("shop").parent.mkdir()
            alpha.writer = CheckpointWriter(alpha, CheckpointFiles(tmp_path), retry=1)
            directory.save_sandbox(before)
            version = CheckpointVersion.of("shop", 1, 1, b"state")
            assert (await alpha.replicate(version, [])).in_directory
            after = before._replace(spec=SandboxSpec("shop", b"new"))
            with monkeypatch.context() as disk:
                disk.setattr("os.write", full)
                with pytest.raises(OSError, match="No space"):
                    directory.save_sandbox(after)
            assert directory.load_sandboxes() == [before]
            assert "could not be written" in why_not_durable([], await alpha.replicate(version, []))
            directory.save_sandbox(after)
            assert directory.load_sandboxes() == [after]
            assert (await alpha.replicate(version, [])).in_directory

    run(work())


def test_epoch_is_not_reused_after_full_disk(tmp_path):
    directory = StateDirectory(tmp_path)
    directory.lock()
    directory.save_sandbox(SavedSandbox(SandboxSpec("shop", b""), epoch=3))
    CheckpointFiles(tmp_path).put(CheckpointVersion.of("shop", 4, 1, b"state"), keep=3)
    (kept,) = directory.load_sandboxes()
    assert kept.epoch == 4
    directory.close()


def test_a_large_state_has_the_same_file_as_its_bytes(tmp_path):
    with_files, directory = StateFolder(str(tmp_path)), StateDirectory(tmp_path)
    durable, reader = CheckpointFiles(tmp_path), CheckpointFiles(tmp_path, with_files)
    directory.lock()
    directory.folder("shop").mkdir()
    as_bytes = CheckpointVersion.of("shop", 1, 1, CONTENT, at=1.5, next_serial=7)
    durable.put(as_bytes, keep=3)
    (file,) = directory.folder("shop").glob("*.checkpoint")
    written = file.read_bytes()
    file.unlink()
    durable.put(CheckpointVersion.of("shop", 1, 1, state_of(with_files), at=1.5, next_serial=7), keep=3)
    assert file.read_bytes() == written
    (found,) = reader.others("shop", ())
    assert found.large
    assert found.plain() == as_bytes.plain()
    assert durable.others("shop", ()) == [as_bytes]
    directory.close()


@pytest.mark.parametrize("place", [0, 20, 60, LARGE, -1, -12])
def test_a_damaged_file_is_refused(tmp_path, place):
    with_files, directory = StateFolder(str(tmp_path)), StateDirectory(tmp_path)
    directory.lock()
    directory.folder("shop").mkdir()
    durable = CheckpointFiles(tmp_path, with_files)
    durable.put(CheckpointVersion.of("shop", 1, 1, state_of(with_files)), keep=3)
    (file,) = directory.folder("shop").glob("*.checkpoint")
    written = bytearray(file.read_bytes())
    written[place] ^= 1
    file.write_bytes(written)
    (found,) = durable.others("shop", ())
    assert not found.intact
    directory.close()


def test_state_survives_lack_of_disk_space(tmp_path, monkeypatch):
    with_files, directory = StateFolder(str(tmp_path)), StateDirectory(tmp_path)
    directory.lock()
    directory.folder("shop").mkdir()
    durable = CheckpointFiles(tmp_path, with_files)
    durable.put(CheckpointVersion.of("shop", 1, 1, state_of(with_files)), keep=3)

    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(StateWriter, "write", full)
    (found,) = durable.others("shop", ())
    assert found.intact
    assert found.payload == CONTENT
    directory.close()
