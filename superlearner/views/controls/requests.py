"""Answers the details panel, in the widget and on the served page.

The page sends ``{"ask": kind, "id": ..., ...}`` and gets ``{"answer": id, "body": JSON}``. Only an open panel asks,
so a closed one costs the cluster nothing.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any

from superlearner.cluster.client.literal_calls import send
from superlearner.errors import InvalidSpec
from superlearner.examples import catalog
from superlearner.views.controls.access import Access
from superlearner.views.controls.details import SandboxDetails, node_details
from superlearner.views.controls.failed_calls import retries_text
from superlearner.views.controls.subjects import ControlledCluster, ControlledSandbox
from superlearner.views.text.error_text import explain
from superlearner.views.threads import in_background

#: The most requests of one view that may wait for the cluster.
MAX_PENDING = 8


class PanelRequests:
    """The requests of one view. `reply` sends a message to its page, from any thread."""

    def __init__(self, reply: Callable[[dict[str, str]], object], access: Access) -> None:
        self._reply = reply
        self._access = access
        self._slots = threading.Semaphore(MAX_PENDING)
        self._details: SandboxDetails | None = None

    def receive(self, cluster: ControlledCluster, request: Mapping[str, Any]) -> None:
        """Start to answer a request. Each has a thread, so that a frozen sandbox does not delay the next selection."""

        def reply(body: Mapping[str, Any]) -> None:
            # As text: Pyodide's comms drop the keys whose value is None.
            self._reply({"answer": request["id"], "body": json.dumps(body, default=asdict)})

        def work() -> None:
            try:
                body = self._answer(cluster, request)
            except Exception as error:
                body = {"error": explain(error)}
            finally:
                self._slots.release()
            reply(body)

        if self._slots.acquire(blocking=False):
            in_background(work)
        else:
            reply(
                {"error": "Earlier requests are still waiting for the cluster; nothing was done. Try again."}
            )

    def _answer(self, cluster: ControlledCluster, request: Mapping[str, Any]) -> Mapping[str, Any]:
        match request:
            case {"ask": "details", "key": str(key)} if key.startswith("@"):
                return node_details(cluster.live_snapshot.snapshot, key[1:], real=cluster.real)
            case {"ask": "details", "key": str(key), "tab": str(tab), "expand": list(expand)}:
                details = self._details
                if details is None or not details.is_open_for(cluster, key):
                    details = self._details = SandboxDetails(cluster, key, self._access)
                return details.read(tab, expand, choosing=bool(request.get("choosing")))
            case {"ask": "send", "sandbox": str(id), "method": str(method), "text": str(text)}:
                return self._send("call_actor", cluster.sandbox(id), text, method=method)
            case {"ask": "send", "sandbox": str(id), "process": str(process), "text": str(text)}:
                return self._send("send_message", cluster.sandbox(id), text, process=process)
            case {"ask": "settle", "sandbox": str(id), "call": str(call), "retry": bool(retry)}:
                operation = "retry_failed_call" if retry else "discard_failed_call"
                with self._access.calling(operation, target=id, call=call):
                    return {"was_kept": cluster.sandbox(id)._settle_call(call, retry=retry)}  # noqa: SLF001
            case {"ask": "retry", "sandbox": str(id), "end": str(end)} if end.isdecimal():
                # Only the calls that the page has listed, so that a double click retries nothing twice.
                with self._access.calling("retry_failed_calls", target=id):
                    return {"text": retries_text(*cluster._retry_failed_calls(id, int(end)))}  # noqa: SLF001
            case {"ask": "examples"}:
                return {"examples": catalog.EXAMPLES, "refusal": self._access.refusal("create_sandbox")}
            case {
                "ask": "create",
                "what": str(what),
                "name": str(name),
                "node": str(node),
                "durable": bool(durable),
            }:
                with self._access.calling(
                    "create_sandbox", application=what, id=name, node=node, durable=durable
                ):
                    return {"created": catalog.create(cluster, what, name, node=node, durable=durable)}
            case _:
                raise InvalidSpec("The dashboard sent an unknown request; nothing was done. Reload the page.")

    def _send(self, operation: str, sandbox: ControlledSandbox, text: str, **receiver: str) -> dict[str, Any]:
        with self._access.calling(operation, target=sandbox.id, **receiver) as call:
            sent = send(sandbox, text, **receiver)
            call.outcome = sent.outcome
        return asdict(sent)
