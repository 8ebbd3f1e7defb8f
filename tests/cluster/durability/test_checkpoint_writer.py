"""A node syncs what it writes to the state directory, retries what has failed, and saves all before it leaves."""

import asyncio
import os
from unittest import mock

import pytest

from superlearner.cluster.node import checkpoint_writer, departure
from superlearner.cluster.node.departure import Departure
from superlearner.core.durability.replies import Replication
from superlearner.core.spec import Checkpoint
from tests.support.cluster.replica_kit import Node, disk_full, in_a_loop, until, version

POLICY = Checkpoint(keep=2)


@in_a_loop
async def test_the_first_write_is_synced_at_once_and_the_last_on_closing(tmp_path, monkeypatch):
    monkeypatch.setattr(checkpoint_writer, "SYNC_INTERVAL", 3600)
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        await alpha.writer.write(version(1), POLICY)
        await until(lambda: files.last_synced("shop") == (1, 1))
        await alpha.writer.write(version(2), Checkpoint(fsync=True))
        for seq in (3, 4, 5):
            await alpha.writer.write(version(seq), POLICY)
        assert files.last_synced("shop") == (1, 2)
    assert files.last_synced("shop") == (1, 5)
    assert files.others("shop", ()) == [version(5), version(4)]
    assert not alpha.reports


@in_a_loop
async def test_syncing_resumes_after_an_idle_period(tmp_path, monkeypatch):
    monkeypatch.setattr(checkpoint_writer, "SYNC_INTERVAL", 0.001)
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        for seq in (1, 2):
            await alpha.writer.write(version(seq), POLICY)
            await until(lambda: not alpha.writer._syncing)
            assert files.last_synced("shop") == (1, seq)


@in_a_loop
async def test_a_former_owner_learns_from_the_directory_that_it_is_stale(tmp_path):
    async with Node(tmp_path) as alpha:
        alpha.use_state_directory().put(version(1, epoch=2), keep=3)
        assert await alpha.writer.write(version(9), POLICY) == Replication(in_directory=False, stale=True)


@in_a_loop
async def test_each_failed_write_is_reported_once_and_retried_until_it_succeeds(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        alpha.own(POLICY, complete_copies=lambda: alpha.writer.write_newest("shop", POLICY))
        for seq in (1, 2):
            alpha.reports.clear()
            alpha.checkpoints.put(version(seq))
            with mock.patch.object(files, "put", side_effect=disk_full):
                assert (await alpha.writer.write(version(seq), POLICY)).in_directory is False
                await until(lambda: files.put.call_count > 2)
            await until(lambda: "checkpoint_written" in alpha.event_kinds())
            assert alpha.event_kinds() == ["checkpoint_failed", "checkpoint_written"]
            assert files.newest("shop") == (1, seq)


@in_a_loop
async def test_after_a_failed_sync_nothing_counts_as_written_until_it_is_synced(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        alpha.own(POLICY)
        with mock.patch.object(os, "fsync", disk_full):
            alpha.checkpoints.put(version(1))
            await alpha.writer.write(version(1), POLICY)
            await until(alpha.event_kinds)
            alpha.checkpoints.put(version(2))
            assert (await alpha.writer.write(version(2), POLICY)).in_directory is False
        await until(lambda: "checkpoint_written" in alpha.event_kinds())
        assert files.last_synced("shop") == (1, 2)


@in_a_loop
async def test_retries_end_when_the_sandbox_has_left_the_node(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        alpha.checkpoints.put(version(1))
        with mock.patch.object(files, "put", disk_full):
            await alpha.writer.write(version(1), POLICY)
        await until(alpha.writer._retrying.done)
        alpha.writer._retrying.result()
        assert files.newest("shop") is None


@in_a_loop
async def test_a_checkpoint_is_written_when_no_thread_can_start(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        alpha.writer._threads.shutdown()  # as when the interpreter exits
        assert (await alpha.writer.write(version(1), Checkpoint(fsync=True))).in_directory
        assert files.last_synced("shop") == (1, 1)


# -- Leaving


async def leave(node, *, saving=0.0, retired=False):
    """Shut down a node with checkpoint 1, whose instance needs `saving` seconds for checkpoint 2."""

    async def save(_limit):
        await asyncio.sleep(saving)
        node.checkpoints.put(version(2))

    async def fence():
        node.instances.clear()

    node.checkpoints.put(version(1))
    node.own(POLICY, leave=save, fence=fence, stop=mock.AsyncMock())
    node.message_router = mock.AsyncMock()
    return await Departure(node, node.lease, mock.AsyncMock()).leave(retired=retired)


@in_a_loop
async def test_the_last_checkpoint_is_synced_before_the_node_has_left(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        await alpha.writer.write(version(1), POLICY)
        await until(lambda: files.last_synced("shop") == (1, 1))
        assert await leave(alpha) == []
        assert files.last_synced("shop") == (1, 2)


@pytest.mark.parametrize("directory", ["none", "full"])
@in_a_loop
async def test_the_control_plane_gets_a_last_checkpoint_that_no_directory_has(tmp_path, directory):
    async with Node(tmp_path) as alpha:
        if directory == "full":
            alpha.use_state_directory().put = disk_full
        assert await leave(alpha) == [version(2).plain()]
        assert ("checkpoint_left", {"version": version(2).plain()}) in alpha.reports


@pytest.mark.parametrize(("retired", "saving", "left"), [(False, 3600, 1), (True, 0.05, 2)])
@in_a_loop
async def test_only_a_retired_worker_waits_for_a_slow_last_checkpoint(
    tmp_path, monkeypatch, retired, saving, left
):
    monkeypatch.setattr(departure, "_LAST_SAVE", 0.001)
    monkeypatch.setattr(departure, "_LAST_SAVE_OF_RETIRED", 3600)
    async with Node(tmp_path) as alpha:
        assert await leave(alpha, saving=saving, retired=retired) == [version(left).plain()]


@in_a_loop
async def test_a_node_without_a_lease_leaves_no_checkpoint(tmp_path):
    async with Node(tmp_path) as alpha:
        files = alpha.use_state_directory()
        alpha.lease.end(now=True)
        assert await leave(alpha) == []
        assert files.newest("shop") is None
