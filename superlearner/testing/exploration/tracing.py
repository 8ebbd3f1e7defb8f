"""The cluster of a recorded run: all its sandboxes report their messages."""

from typing import Any

from superlearner.core.message_reports import TRACED
from superlearner.testing.virtual.cluster import VirtualCluster


class TracedCluster(VirtualCluster):
    """Traces every sandbox that it creates."""

    async def _create_sandbox(self, id: str, application: bytes, options: dict[str, Any], **how: Any) -> Any:
        labels = {TRACED: "yes", **options.get("labels", {})}
        return await super()._create_sandbox(id, application, options | {"labels": labels}, **how)
