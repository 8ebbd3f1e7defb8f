"""The cluster of a recorded run: all its sandboxes and actor calls report their messages."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.cluster.client import call_reports
from superlearner.cluster.client.session_calls import SessionCalls
from superlearner.core.message_reports import TRACED, message_text
from superlearner.sandbox.host.actor import PROCESS, Invoke
from superlearner.sandbox.pickling import payload
from superlearner.testing.virtual.cluster import VirtualCluster


@immutable
class _ReadableInvoke(Invoke):
    """A method call that both sides report with its arguments."""

    text: str = ""

    def __repr__(self) -> str:
        return self.text


def _readable(request: Invoke) -> Invoke:
    args, kwargs = payload.loads(request.arguments)
    shown = [message_text(value) for value in args]
    shown += [f"{name}={message_text(value)}" for name, value in kwargs.items()]
    return _ReadableInvoke(request.method, request.arguments, text=f"{request.method}({', '.join(shown)})")


class TracedCluster(VirtualCluster):
    """Traces every sandbox that it creates."""

    async def _create_sandbox(self, id: str, application: bytes, options: dict[str, Any]) -> Any:
        labels = {TRACED: "yes", **options.get("labels", {})}
        return await super()._create_sandbox(id, application, options | {"labels": labels})

    def _actor_calls(self) -> SessionCalls:
        return _TracedCalls.of(self._session)


class _TracedCalls(SessionCalls):
    """Reports calls of actors, as a sandbox handle reports its own."""

    def call_actor(self, sandbox: str, request: Any, request_id: str | None) -> Coroutine[Any, Any, Any]:
        """Send a request to an actor, and report it."""
        if isinstance(request, Invoke):
            request = _readable(request)
        work = super().call_actor(sandbox, request, request_id)
        return call_reports.reported(work, self._transport, "call", f"{sandbox}/{PROCESS}", request)
