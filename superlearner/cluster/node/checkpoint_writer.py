"""Writes a node's checkpoints to the state directory, and syncs them without blocking the event loop."""

import asyncio
from collections.abc import Callable, Container, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Protocol

from superlearner._util.clocks import unix_time
from superlearner.cluster.storage.bucket_checkpoints import BucketCheckpoints
from superlearner.cluster.storage.interfaces import Checkpoints
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.durability.retention import SYNC_INTERVAL, Version
from superlearner.core.history import Event
from superlearner.core.node_reports import EventsReport
from superlearner.core.spec import Checkpoint
from superlearner.errors import StaleEpoch, SuperlearnerError
from superlearner.errors.phrases import NOT_WRITTEN
from superlearner.sandbox.instance.lifecycle import Instance
from superlearner.sandbox.instance.services import NodeServices

#: Up to this size in bytes a checkpoint is written on the event loop, which is faster than using a thread.
INLINE_WRITE_LIMIT = 256 * 1024
#: Seconds after which a sync that has not finished raises an alert.
SYNC_OVERDUE = 10.0
#: Seconds between reports on a download from an object store.
PROGRESS_INTERVAL = 5.0
#: Concurrent syncs, which a file system commits together; and concurrent requests to an object store.
_THREADS = 8
_REMOTE_THREADS = 64
_IN_DIRECTORY = {"in": "state directory"}


class CheckpointSource(NodeServices, Protocol):
    """The part of a node that `CheckpointWriter` uses."""

    @property
    def instances(self) -> Mapping[tuple[str, int], Instance]:
        """The node's instances, by sandbox and epoch."""


class CheckpointWriter:
    """Writes checkpoints, retries those that failed, and reports both.

    A durable sandbox's write waits for its sync, and `superlearner.core.durability.replies.GroupCommit` batches the
    replies that accumulate meanwhile. That is pointless in a `scratch` directory, which is deleted with its cluster.
    Where writes do not wait, the newest checkpoint is synced in the background: immediately, then every
    `SYNC_INTERVAL` while there are new ones. Failed writes are retried every `retry` seconds.
    """

    def __init__(
        self, node: CheckpointSource, files: Checkpoints, retry: float, *, scratch: bool = False
    ) -> None:
        self.files = files
        self._scratch = scratch
        self._node = node
        self._retry = retry
        self._threads = ThreadPoolExecutor(_REMOTE_THREADS if files.remote else _THREADS, "superlearner-sync")
        #: The newest checkpoint of each sandbox that could not be written.
        self._unwritten: dict[str, Version] = {}
        #: Sandboxes whose background sync failed; their writes wait for a sync until one succeeds.
        self._unsynced: set[str] = set()
        #: Each sandbox's last write since its last sync began.
        self._due: dict[str, Version] = {}
        self._syncing: dict[str, asyncio.Task[None]] = {}
        self._retrying: asyncio.Task[None] | None = None
        self._closing: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        #: Cleared while writes are held, until the timer sets it.
        self._may_write = asyncio.Event()
        self._may_write.set()
        self._end_of_hold: asyncio.TimerHandle | None = None

    def hold(self, seconds: float) -> None:
        """Let new writes wait for this long from now, so that a backup finds the files unchanged; 0 releases them."""
        if self._end_of_hold is not None:
            self._end_of_hold.cancel()
        self._may_write.clear()
        self._end_of_hold = asyncio.get_running_loop().call_later(seconds, self._may_write.set)

    def syncs(self, policy: Checkpoint) -> bool:
        """Return whether each write under this policy waits for its sync."""
        if policy.fsync is None:
            return policy.durability == "reply" and not self._scratch
        return policy.fsync

    async def write(self, version: CheckpointVersion, policy: Checkpoint) -> Replication:
        """Write a checkpoint; return whether the directory has it, or why not."""
        if not self._may_write.is_set():
            await self._may_write.wait()
        sandbox = version.sandbox
        keep = version.kept(policy.keep)
        sync = self.syncs(policy) or sandbox in self._unsynced
        try:
            if sync or version.size > INLINE_WRITE_LIMIT or not self.files.is_quick(version):
                await self._in_thread(partial(self.files.put, version, keep, sync=sync))
            else:
                self.files.put(version, keep)
        except StaleEpoch:
            # The sandbox was destroyed or replaced; the control plane knows.
            return Replication(in_directory=False, stale=True)
        except OSError as error:
            return Replication(in_directory=False, trouble=self._failed(sandbox, version.version, error))
        finally:  # also on cancellation: the thread keeps running
            self._due[sandbox] = version.version
            if sandbox not in self._syncing and not self._closing.done():
                self._syncing[sandbox] = asyncio.create_task(self._keep_synced(sandbox, keep))
        if sync:
            self._unsynced.discard(sandbox)
        if sandbox not in self._unsynced and self._unwritten.pop(sandbox, None) is not None:
            self._report("checkpoint_written", sandbox, version.version, _IN_DIRECTORY)
        if not self.files.has_spec(sandbox):
            why = f"the sandbox's specification {NOT_WRITTEN} to {self.files.path} yet"
            return Replication(in_directory=False, trouble=why)
        return Replication(in_directory=True)

    async def read(self, sandbox: str, known: Container[Version]) -> list[CheckpointVersion]:
        """Return the stored versions that are not in `known`; report the progress of a long download."""
        if not isinstance(self.files, BucketCheckpoints):
            return await asyncio.to_thread(self.files.others, sandbox, known)
        progress: dict[str, int] = {}

        def note(received: int, total: int) -> None:
            if reading.cancelled():
                raise InterruptedError  # frees the thread, which would block exit
            progress.update(bytes=received, total=total)

        reading = asyncio.create_task(asyncio.to_thread(self.files.others, sandbox, known, note))
        try:
            while True:
                done, _ = await asyncio.wait((reading,), timeout=PROGRESS_INTERVAL)
                if done:
                    return reading.result()
                if progress and (newest := self.files.newest(sandbox)):
                    self._report("checkpoint_downloading", sandbox, newest, dict(progress))
        finally:
            reading.cancel()

    async def close(self) -> None:
        """Sync everything that was written."""
        if not self._closing.done():
            self._closing.set_result(None)
        await asyncio.gather(*self._syncing.values())
        if self._retrying is not None:
            self._retrying.cancel()
            await asyncio.wait((self._retrying,))
        self._threads.shutdown(wait=False)

    async def _in_thread(self, work: Callable[[], None]) -> None:
        try:
            running = asyncio.wrap_future(self._threads.submit(work))
        except RuntimeError:  # the interpreter is exiting, and the last checkpoints must still be written
            work()
        else:
            try:
                await running
            finally:
                # Break the reference cycle through its exception, which would delay deleting the state file.
                del running

    async def _keep_synced(self, sandbox: str, keep: int) -> None:
        try:
            while sandbox in self._due:
                await self._sync(sandbox, self._due.pop(sandbox))
                await asyncio.wait((self._closing,), timeout=SYNC_INTERVAL)
                if sandbox not in self._due:
                    await self._in_thread(partial(self.files.trim, sandbox, keep))
        finally:
            del self._syncing[sandbox]

    async def _sync(self, sandbox: str, version: Version) -> None:
        syncing = asyncio.create_task(self._in_thread(partial(self.files.sync, sandbox)))
        _, pending = await asyncio.wait((syncing,), timeout=SYNC_OVERDUE)
        overdue = bool(pending) and not self.files.remote  # in a bucket, a sync only deletes old objects
        if overdue:
            why = f"its checkpoint was not synced to disk in {self.files.path} within {SYNC_OVERDUE:g} s"
            self._report("state_at_risk", sandbox, version, {"risk": "fsync", "until_restart": True}, why)
        try:
            await syncing
        except OSError as error:
            self._unsynced.add(sandbox)
            self._failed(sandbox, version, error)
        if overdue:
            self._report("state_safe", sandbox, version, {"risk": "fsync"})

    def _failed(self, sandbox: str, version: Version, error: OSError) -> str:
        why = f"it {NOT_WRITTEN} to {self.files.path}: {error}"
        if self._retrying is None or self._retrying.done():
            self._retrying = asyncio.create_task(self._retry_all())
        if self._unwritten.get(sandbox) != version:
            self._unwritten[sandbox] = version
            self._report("checkpoint_failed", sandbox, version, _IN_DIRECTORY, why)
        return why

    async def _retry_all(self) -> None:
        """Retry until all are written, since an idle sandbox takes no newer checkpoint."""
        while self._unwritten:
            await asyncio.sleep(self._retry)  # no event signals free disk space
            here = {instance.spec.id: instance for instance in self._node.instances.values()}
            for sandbox in list(self._unwritten):
                if sandbox not in here:
                    self._unwritten.pop(sandbox, None)
                    self._unsynced.discard(sandbox)
                elif sandbox in self._unsynced:  # its instance believes that it is stored
                    await self.write_newest(sandbox, here[sandbox].spec.checkpoint)
                else:
                    with suppress(SuperlearnerError):  # it is being stopped
                        await here[sandbox].complete_copies()

    async def write_newest(self, sandbox: str, policy: Checkpoint) -> None:
        """Write the newest checkpoint that the node has of a sandbox, if it has any."""
        if versions := self._node.checkpoints.newest(sandbox):
            await self.write(versions[0], policy)

    def _report(
        self,
        kind: str,
        sandbox: str,
        version: Version,
        detail: Mapping[str, object],
        reason: str | None = None,
    ) -> None:
        node = self._node.node
        epoch, _ = version
        event = Event(
            kind, at=unix_time(), node=node, sandbox=sandbox, epoch=epoch, reason=reason, detail=detail
        )
        self._node.report(EventsReport(events=[event.as_dict()]))
