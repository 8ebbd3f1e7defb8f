"""Backs up the state directory while the cluster runs.

The nodes hold their writes while the files are pinned. That only ensures progress: `Backup.settle` itself verifies
that nothing was written, so a node that misses the request, or whose hold expires, cannot spoil the copy.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from superlearner import setting
from superlearner.cluster.control.alert_monitor import AlertMonitor
from superlearner.cluster.control.protocols import ClusterView
from superlearner.cluster.node.commands import NodeClient
from superlearner.cluster.storage.backup import Backup
from superlearner.cluster.storage.interfaces import Registry
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.errors import NoSandbox, SuperlearnerError, Unsupported

#: Maximum seconds for which a node holds its writes, even if the scheduler dies meanwhile.
MAX_HOLD = 2.0
#: How many holds are tried. The pause between two is as long as one.
_ATTEMPTS = 5
#: Seconds that a node has to respond; a frozen one writes nothing anyway.
_NODE_TIMEOUT = 0.5


class BackupHost(ClusterView, Protocol):
    """What `Backups` needs of the control plane."""

    nodes: NodeClient
    alert_monitor: AlertMonitor

    @property
    def registry(self) -> Registry | None:
        """The state directory or the object store."""


class Backups:
    """Takes one backup at a time. `checkpoint` saves a sandbox, and returns its description."""

    def __init__(self, plane: BackupHost, checkpoint: Callable[[str], Awaitable[dict[str, Any]]]) -> None:
        self._plane = plane
        self._checkpoint = checkpoint
        self._running = asyncio.Lock()

    async def take(self, path: str) -> dict[str, str]:
        """Copy the state directory to `path`; return why the copy lacks the newest state of any sandbox, by id."""
        backup = Backup(self._directory().path, Path(path))
        async with self._running:
            try:
                await asyncio.to_thread(backup.begin)
                unsaved = await self._save_sandboxes()
                await self._settle(backup)
                await asyncio.to_thread(backup.finish)
            except OSError as error:
                raise _failed(
                    f"{error}.", "Choose a path at which the scheduler can write and has enough space."
                ) from None
            finally:
                await asyncio.to_thread(backup.close)
        return unsaved

    def _directory(self) -> StateDirectory:
        registry = self._plane.registry
        if registry is None:
            raise Unsupported(
                "This cluster has no state directory to copy; no backup was made. Connect with state_dir= before you "
                "create its sandboxes."
            )
        if not isinstance(registry, StateDirectory):
            raise Unsupported(
                "The objects in a bucket cannot be copied consistently while the cluster runs; no backup was made. "
                "Call cluster.uninstall(), copy all objects under the prefix, and connect again."
            )
        return registry

    async def _save_sandboxes(self) -> dict[str, str]:
        """Save the sandboxes whose replies do not wait for that; return why a state is not stored, by sandbox."""
        ids = [
            record.id
            for record in self._plane.state.sandboxes.values()
            if record.spec.checkpoint.durability != "reply"
            and record.status not in {"failed", "stopped", "lost"}
        ]
        reasons = await asyncio.gather(*map(self._why_not_saved, ids))
        alerts = self._plane.alert_monitor.manager.active
        known = {one.sandbox: one.summary for one in alerts if one.rule == "unsaved_state" and one.sandbox}
        return known | {id: why for id, why in zip(ids, reasons, strict=True) if why}

    async def _why_not_saved(self, sandbox: str) -> str | None:
        patience = setting.get("start-timeout")  # as long as loading a large state may take
        try:
            async with asyncio.timeout(patience):
                stored = await self._checkpoint(sandbox)
        except NoSandbox:
            return None
        except TimeoutError:
            return f"It took no checkpoint within {patience:g} s."
        except SuperlearnerError as error:
            return error.what()
        why: str | None = stored.get("incomplete") or stored.get("trouble")
        return why

    async def _settle(self, backup: Backup) -> None:
        for attempt in range(_ATTEMPTS):
            if attempt:
                await asyncio.sleep(MAX_HOLD)  # for the clients
            try:
                await self._hold_writes(MAX_HOLD)
                if await asyncio.to_thread(backup.settle, MAX_HOLD):
                    return
            finally:
                await self._hold_writes(0)
        raise _failed(
            f"the state directory kept changing in {_ATTEMPTS} attempts.",
            "Try again when the cluster is less busy, and the scheduler can reach all nodes.",
        )

    async def _hold_writes(self, seconds: float) -> None:
        async def hold(address: str) -> None:
            with suppress(OSError):  # includes the timeout
                async with asyncio.timeout(_NODE_TIMEOUT):
                    await self._plane.nodes.ask(address, "hold_writes", seconds)

        await asyncio.gather(*(hold(node.address) for node in self._plane.state.nodes.values()))


def _failed(reason: str, advice: str) -> SuperlearnerError:
    error = SuperlearnerError(f"No backup was made: {reason}")
    error.definite = True
    error.advice = advice
    return error
