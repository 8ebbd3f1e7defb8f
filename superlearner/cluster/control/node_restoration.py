"""Brings a cluster back to a given set of nodes, whatever was added, removed or broken since."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Protocol

from superlearner import setting
from superlearner._util.signal_numbers import SIGCONT
from superlearner.cluster.control.faults import FaultControl, FaultTarget
from superlearner.cluster.node.commands import NodeClient
from superlearner.errors import SuperlearnerError

#: The labels of each node, by name.
Nodes = Mapping[str, Mapping[str, str]]
#: Seconds between two looks at nodes that are recovering.
_POLL = 0.1
#: Seconds for a node to prove that it is alive.
_PROBE_TIMEOUT = 2.0


class NodeRequests(Protocol):
    """The client requests that change the nodes."""

    async def add_node(self, node: str, labels: Mapping[str, str] | None = None) -> Any:
        """Start a node."""

    async def drain(self, node: str) -> Any:
        """Migrate all sandboxes off a node, and stop it."""

    async def remove_node(self, node: str) -> None:
        """Stop a node."""


class RestoredPlane(FaultTarget, Protocol):
    """What the restoration of nodes needs of the control plane."""

    faults: FaultControl
    nodes: NodeClient

    @property
    def requests(self) -> NodeRequests:
        """The request handlers."""


class NodeRestoration:
    """Restores the nodes of a cluster that superlearner has started."""

    def __init__(self, plane: RestoredPlane) -> None:
        self._plane = plane
        self._changes = 0

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Mark a client's request that adds or removes a node; `restore` waits for its outcome."""
        self._changes += 1
        try:
            yield
        finally:
            self._changes -= 1

    async def restore(self, wanted: Nodes) -> None:
        """Revert all faults, and return once exactly the `wanted` nodes exist and are up."""
        limit = setting.get("start-timeout") + setting.get("move-timeout")
        try:
            async with asyncio.timeout(limit):
                while not await self._step(wanted):  # noqa: ASYNC110 - no event says that a node responds
                    await asyncio.sleep(_POLL)
        except TimeoutError:
            found = ", ".join(f"{name} ({status})" for name, status in self._statuses().items())
            raise SuperlearnerError(
                f"The faults were reverted, but the nodes {', '.join(wanted)} were not restored within {limit:g} s. "
                f"The cluster has: {found or 'no node'}. Call end() again to retry."
            ) from None

    async def _step(self, wanted: Nodes) -> bool:
        """Make the next change, if one is possible now; return whether nothing is left to do."""
        plane = self._plane
        if plane.faults.active():
            await plane.faults.heal()
        if self._changes:
            return False
        self._resume_all()
        statuses = self._statuses()
        # Missing nodes start first, so that the sandboxes of the others have somewhere to go.
        for name in sorted(wanted.keys() - statuses.keys()):
            await plane.requests.add_node(name, wanted[name])
            return False
        unwanted = [
            name
            for name, status in statuses.items()
            if status == "draining" or wanted.get(name) != plane.known_nodes[name].ready.labels
        ]
        if not all([await self._is_up(name) for name in statuses if name not in unwanted]):
            return False
        for name in unwanted:
            await self._stop(name)
            return False
        return self._statuses() == dict.fromkeys(wanted, "up") and not self._changes

    def _statuses(self) -> dict[str, str]:
        return {node.name: node.status for node in self._plane.snapshots.now().nodes()}

    def _resume_all(self) -> None:
        """Resume the nodes that were frozen from outside, as with ``kill -STOP``."""
        assert self._plane.launcher is not None
        for name in self._plane.known_nodes:
            self._plane.launcher.signal(name, SIGCONT)

    async def _is_up(self, name: str) -> bool:
        """Return whether a node counts as up, and responds: its loss may not have been detected yet."""
        if self._statuses().get(name) != "up":
            return False
        try:
            async with asyncio.timeout(_PROBE_TIMEOUT):
                await self._plane.nodes.ask(self._plane.known_nodes[name].address, "running")
        except OSError:
            return False
        return True

    async def _stop(self, name: str) -> None:
        try:
            await self._plane.requests.drain(name)
        except SuperlearnerError:  # it is down, or one of its sandboxes cannot migrate
            with suppress(SuperlearnerError):  # it is gone already
                await self._plane.requests.remove_node(name)
