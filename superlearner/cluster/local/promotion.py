"""Migrates a local sandbox and its state into a cluster.

The steps: quiesce, checkpoint, create in the cluster from the checkpoint, stop the local one. Until the cluster
confirms that it runs there, the local sandbox stays the owner and continues after any failure.
"""

import asyncio
import uuid
from contextlib import suppress
from dataclasses import replace
from typing import Any

from superlearner import setting
from superlearner._util.requester import requester
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.local.transport import LocalTransport
from superlearner.cluster.node.commands import InstanceGone
from superlearner.cluster.storage.state_dir import UnfinishedMove
from superlearner.core.control.records import SandboxRecord
from superlearner.core.history import Event
from superlearner.core.info import Migration, SandboxInfo
from superlearner.core.spec import PROMOTION, SandboxSpec
from superlearner.errors import CheckpointFailed, MoveFailed, NoSandbox, SuperlearnerError, in_words

logger = CellLogger(__name__)
#: Timeout in seconds for undoing a failed creation in the cluster.
UNDO_TIMEOUT = 10.0


async def has_copy(remote: ClusterTransport, sandbox: str, token: str) -> bool:
    """Return whether the cluster has the sandbox that a promotion created, and not just one with the same id."""
    try:
        spec: SandboxSpec = await remote.ask("spec", sandbox=sandbox)
    except NoSandbox:
        return False
    return not token or spec.labels.get(PROMOTION) == token


async def destroy_copy(remote: ClusterTransport, sandbox: str, token: str) -> None:
    """Destroy the sandbox that a failed promotion has left in the cluster, if there is one."""
    if await has_copy(remote, sandbox, token):
        with suppress(NoSandbox):
            await remote.ask("destroy", sandbox=sandbox)


class Promotion:
    """One migration into a cluster, to `node` or ``"auto"``; the caller must hold back requests meanwhile."""

    def __init__(self, local: LocalTransport, remote: ClusterTransport, sandbox: str, node: str) -> None:
        self._local = local
        self._remote = remote
        self._sandbox = sandbox
        self._node = node
        self._token = uuid.uuid4().hex

    async def run(self) -> Migration:
        """Migrate the sandbox; the cluster then serves it, and `leave` must remove the local one.

        Raises `NoSandbox`, or `MoveFailed` if the local sandbox continues; its ``definite`` is False if the cluster may
        have created a copy that could not be destroyed.
        """
        plane = self._local.plane
        record = plane.state.sandboxes.get(self._sandbox)
        if record is None:
            raise NoSandbox(self._sandbox)
        if record.status != "running":
            raise MoveFailed(self._sandbox, f"it is {record.status}")
        if await self._is_there():
            raise MoveFailed(self._sandbox, "the cluster already has a sandbox with that id")
        began = plane.now()
        self._note("sandbox_moving", record, by=requester.get())
        try:
            size: int = (await self._instance(record, "quiesce"))["size"]
        except (CheckpointFailed, InstanceGone) as error:
            raise self._failed(record, error) from error
        rested = plane.now()
        try:
            # From here until `leave`, a crash of this process leaves ownership undecided.
            plane.mark_move(self._sandbox, UnfinishedMove("open", self._token))
            made = await self._create(record)
        except BaseException as error:
            certain = await asyncio.shield(self._undo(record, error))
            if isinstance(error, asyncio.CancelledError):
                raise
            failed = self._failed(record, error, certain=certain)
            raise failed from error
        phases = {"quiesce": rested - began, "start": plane.now() - rested}
        pause = plane.now() - began
        moved = Migration(
            self._sandbox, record.node or "", made.node or "", made.epoch, phases, bytes=size, pause=pause
        )
        self._note("sandbox_moved", record, epoch=made.epoch, by=requester.get(), **moved.as_detail())
        return moved

    async def leave(self) -> None:
        """Stop the local sandbox and delete its checkpoints."""
        self._local.plane.deliveries.promoted.add(self._sandbox)
        try:
            await self._local.ask("destroy", sandbox=self._sandbox)
            self._local.plane.mark_move(self._sandbox, None)
        except SuperlearnerError:
            logger.exception(
                "superlearner: the local instance of %s could not be stopped after its promotion",
                self._sandbox,
            )

    # -- Steps -----------------------------------------------------------------------------------------

    async def _is_there(self) -> bool:
        try:
            await self._remote.ask("sandbox", sandbox=self._sandbox)
        except NoSandbox:
            return False
        return True

    async def _create(self, record: SandboxRecord) -> SandboxInfo:
        plane = self._local.plane
        newest = plane.node.checkpoints.newest(self._sandbox)[0]
        labels = {**record.spec.labels, PROMOTION: self._token}
        # Its group is local, so it joins the cluster without one.
        spec = replace(record.spec, node=self._node, group=None, labels=labels)
        async with asyncio.timeout(setting.get("move-timeout") + spec.start_timeout):
            made: SandboxInfo = await self._remote.ask("create", spec=spec, checkpoint=newest)
            await self._store_there()
        now = plane.state.sandboxes.get(self._sandbox)
        if now is None or now.epoch != record.epoch:
            # The local sandbox exited while quiesced and was restarted; the new one may have served requests.
            raise MoveFailed(self._sandbox, "it was restarted locally during the migration")
        return made

    async def _store_there(self) -> None:
        """Persist the state in the cluster, which has it only in memory, before the local files are deleted."""
        try:
            stored = await self._remote.ask("checkpoint", sandbox=self._sandbox)
        except SuperlearnerError as error:
            raise MoveFailed(self._sandbox, in_words(error)) from error
        if "trouble" in stored:
            raise MoveFailed(self._sandbox, f"its checkpoint was not stored: {stored['trouble']}")

    async def _undo(self, record: SandboxRecord, error: BaseException) -> bool:
        """Destroy the copy in the cluster, then resume the local sandbox; return whether no copy can be left."""
        refused = (
            isinstance(error, SuperlearnerError) and error.definite and not isinstance(error, MoveFailed)
        )
        certain = refused or await self._destroy_there()
        try:
            await self._instance(record, "resume")
        except InstanceGone:  # it has exited; its successor serves requests
            logger.info("superlearner: %s exited while it was quiesced", self._sandbox)
        self._local.plane.mark_move(self._sandbox, None if certain else UnfinishedMove("here", self._token))
        return certain

    async def _destroy_there(self) -> bool:
        try:
            async with asyncio.timeout(UNDO_TIMEOUT):
                await destroy_copy(self._remote, self._sandbox, self._token)
        except SuperlearnerError, TimeoutError:
            return False
        return True

    async def _instance(self, record: SandboxRecord, method: str) -> Any:
        plane = self._local.plane
        return await plane.on_instance(str(record.address), self._sandbox, record.epoch, method)

    # -- Reporting -------------------------------------------------------------------------------------

    def _failed(self, record: SandboxRecord, error: BaseException, *, certain: bool = True) -> MoveFailed:
        match error:
            case MoveFailed() | CheckpointFailed():
                reason = str(error.reason)
            case SuperlearnerError():
                reason = error.what().rstrip(".")
            case TimeoutError():
                reason = "the cluster did not respond in time"
            case _:
                reason = f"{type(error).__name__}: {error}"
        if not certain:
            reason += (
                "; if the cluster created a copy, it will be destroyed as soon as the cluster responds again"
            )
        self._note("move_rolled_back", record, reason=reason, target=self._node)
        failed = MoveFailed(self._sandbox, reason)
        failed.definite = certain
        return failed

    def _note(
        self,
        kind: str,
        record: SandboxRecord,
        *,
        epoch: int | None = None,
        reason: str | None = None,
        **detail: Any,
    ) -> None:
        self._local.plane.record(
            Event(
                kind,
                at=self._local.plane.now(),
                sandbox=self._sandbox,
                node=record.node,
                epoch=record.epoch if epoch is None else epoch,
                reason=reason,
                detail={"target": self._node, **detail},
            )
        )
