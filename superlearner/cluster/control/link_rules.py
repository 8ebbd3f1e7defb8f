"""Distributes link rules to the scheduler and the nodes, and hides node exits that a cut link would hide."""

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Coroutine, Mapping
from typing import Any

from superlearner.cluster.control.protocols import ClusterView
from superlearner.cluster.node.commands import NodeClient
from superlearner.cluster.wire.addresses import can_break
from superlearner.cluster.wire.link_faults import plain_rules
from superlearner.core.link_faults import SCHEDULER, Link, LinkRule
from superlearner.errors import Unsupported

logger = logging.getLogger(__name__)
#: Timeout in seconds for a node to confirm new rules.
ACK_TIMEOUT = 3.0


class LinkRulePublisher:
    """Publishes the link rules of the active faults; the connections of `nodes` are exempt from them."""

    def __init__(self, plane: ClusterView, nodes: NodeClient) -> None:
        self._plane = plane
        self._nodes = nodes
        self._tasks: set[asyncio.Task[Any]] = set()
        self._changed = asyncio.Event()
        #: Addresses of nodes whose process has exited.
        self._ended: set[str] = set()
        #: Addresses of nodes that have been sent rules, confirmed or not: a blocked node applies them later.
        self._informed: set[str] = set()

    # -- Publishing ----------------------------------------------------------------------------------

    def check_breakable(self) -> None:
        """Raise `Unsupported` unless the scheduler and all nodes use a comm backend with fault injection."""
        up = [known.address for known in self._plane.known_nodes.values() if known.is_up]
        for address in [self._plane.address, *up]:
            if not can_break(address):
                raise Unsupported(
                    f"Network faults require the scheduler and workers to use the faulty+tls:// transport (or "
                    f"faulty:// without TLS), and {address} does not; no fault was injected. A cluster started by "
                    "superlearner.Cluster() uses it. For other clusters, start the scheduler and workers with "
                    "--protocol faulty+tls --preload superlearner.cluster.preload."
                )

    async def publish(
        self, rules: Mapping[Link, LinkRule], *, frozen: Collection[str], waking: str | None = None
    ) -> dict[str, str]:
        """Replace the rules on all endpoints; return each node's own endpoint name.

        Does not wait for `frozen` nodes, which read the rules when they resume. Lost nodes get the rules too, since
        they may be alive and applying old ones.
        """
        # Endpoints ignore older versions, and this machine's clock may have been set back since the last one.
        version = max(time.time_ns(), self._plane.endpoint.version + 1)
        plain = plain_rules(rules)
        self._plane.endpoint.adopt(version, plain)
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()
        named: dict[str, str] = {}

        async def send(node: str, address: str) -> None:
            self._informed.add(address)
            while True:
                try:
                    named[node] = await self._nodes.ask(address, "follow", version, plain)
                except TimeoutError:  # it may only be blocked
                    if self._plane.endpoint.version == version and self._may_be_alive(node, address):
                        continue
                except OSError:  # lost; a new process there gets the rules from the scheduler
                    self._informed.discard(address)
                return

        sending = {
            self.spawn(send(node, known.address)): node
            for node, known in self._plane.known_nodes.items()
            if can_break(known.address)
            and known.address not in self._ended
            and (known.is_up or node == waking or known.address in self._informed)
        }
        waited = [task for task, node in sending.items() if node not in frozen]
        if waited:
            await asyncio.wait(waited, timeout=ACK_TIMEOUT)
        return named

    def _may_be_alive(self, node: str, address: str) -> bool:
        """Return whether the process at `address` is still that node, and is not known to have exited."""
        known = self._plane.known_nodes.get(node)
        return known is not None and known.address == address and address not in self._ended

    # -- Hidden node exits ---------------------------------------------------------------------------

    def hides(self, node: str) -> bool:
        """Return whether a cut link hides the exit of a node from the scheduler."""
        return self._plane.endpoint.rule(node, SCHEDULER).cut

    async def wait_visible(self, node: str) -> None:
        """Wait until no cut link hides the exit of a node from the scheduler."""
        while self.hides(node):
            await self._changed.wait()

    def ended(self, node: str, address: str, notify: Callable[[], None]) -> None:
        """Handle the exit of a node's process; call `notify` once the scheduler may know of it."""
        self._ended.add(address)
        self._nodes.abandon(address)
        if not self.hides(node):
            notify()
            return

        async def notify_later() -> None:
            await self.wait_visible(node)
            notify()

        self.spawn(notify_later())

    # -- Tasks ---------------------------------------------------------------------------------------

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Run `work` until `close`, even if its caller is cancelled."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            logger.error("superlearner: a fault injection task failed", exc_info=error)

    async def close(self) -> None:
        """Cancel all tasks and close the connections."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._nodes.close()
