"""The cluster of a recorded run: all its sandboxes and actor calls report their messages."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from superlearner.cluster.client import call_reports
from superlearner.core.message_reports import TRACED
from superlearner.sandbox.host.actor import PROCESS
from superlearner.testing.virtual.cluster import VirtualCluster, VirtualSession


class TracedCluster(VirtualCluster):
    """Traces every sandbox that it creates."""

    async def _create_sandbox(self, id: str, app: Any, options: dict[str, Any]) -> Any:
        labels = {TRACED: "yes", **options.get("labels", {})}
        return await super()._create_sandbox(id, app, options | {"labels": labels})


class TracedSession(VirtualSession):
    """Reports calls of actors, as a sandbox handle reports its own."""

    def call_actor(self, sandbox: str, request: Any, request_id: str | None) -> Coroutine[Any, Any, Any]:
        """Send a request to an actor, and report it."""
        work = super().call_actor(sandbox, request, request_id)
        return call_reports.reported(work, self.transport, "call", f"{sandbox}/{PROCESS}", request)
