"""Answers the details panel, in the widget and on the served page.

The page sends a `Question` and gets a `Reply`. Only an open panel asks, so a closed one costs the cluster nothing.
"""

import json
import threading
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from superlearner.cluster.client.sandboxes.literal_calls import Sent, send
from superlearner.errors import InvalidSpec
from superlearner.examples import catalog
from superlearner.views.controls.access import Access
from superlearner.views.controls.details import SandboxDetails, node_details
from superlearner.views.controls.entities import entities_with_key, entity_at
from superlearner.views.controls.failed_calls import retries_text
from superlearner.views.controls.payloads import (
    Asked,
    CallEntity,
    CallMethod,
    CallProcess,
    Create,
    Created,
    Deleted,
    DeleteEntity,
    Details,
    Examples,
    Failure,
    FindKey,
    Found,
    ListExamples,
    NodeQuestion,
    Reply,
    Retried,
    RetryAll,
    SandboxQuestion,
    Settle,
    Settled,
)
from superlearner.views.controls.subjects import ControlledCluster, ControlledSandbox
from superlearner.views.messages import is_message
from superlearner.views.text.error_text import explain
from superlearner.views.threads import in_background

#: The most calls of *Send*, and the most other requests, that one view may have waiting for the cluster.
MAX_PENDING = 8


class PanelRequests:
    """The requests of one view. `reply` sends a message to its page, from any thread."""

    def __init__(self, reply: Callable[[Reply], object], access: Access) -> None:
        self._reply = reply
        self._access = access
        self._slots = threading.Semaphore(MAX_PENDING)
        #: Apart, since calls that hang must leave room for the details that show why.
        self._send_slots = threading.Semaphore(MAX_PENDING)
        self._details: SandboxDetails | None = None

    def receive(self, cluster: ControlledCluster, request: Asked) -> None:
        """Start to answer a request. Each has a thread, so that a frozen sandbox does not delay the next selection."""
        slots = self._send_slots if request["ask"] == "send" else self._slots

        def reply(body: object) -> None:
            self._reply({"answer": request["id"], "body": json.dumps(body, default=asdict)})

        def work() -> None:
            try:
                body = self._answer(cluster, request)
            except Exception as error:
                body = Failure(error=explain(error))
            finally:
                slots.release()
            reply(body)

        if slots.acquire(blocking=False):
            in_background(work)
        else:
            reply(
                Failure(
                    error="Earlier requests are still waiting for the cluster; nothing was done. Try again."
                )
            )

    def _answer(self, cluster: ControlledCluster, request: object) -> object:
        """Return one of the `Answers`."""
        if is_message(request, NodeQuestion) and request["key"].startswith("@"):
            return node_details(cluster.live_snapshot.snapshot, request["key"][1:], real=cluster.real)
        if is_message(request, SandboxQuestion):
            return self._read(cluster, request)
        if is_message(request, FindKey):
            with self._access.calling("get_entity"):
                return Found(entities=entities_with_key(cluster, request["text"]))
        if is_message(request, CallMethod):
            sandbox = cluster.sandbox(request["sandbox"])
            return self._send("call_actor", sandbox, request["text"], method=request["method"])
        if is_message(request, CallEntity):
            return self._call_entity(cluster, request)
        if is_message(request, DeleteEntity):
            return self._delete_entity(cluster, request["collection"], request["entity"])
        if is_message(request, CallProcess):
            sandbox = cluster.sandbox(request["sandbox"])
            return self._send("send_message", sandbox, request["text"], process=request["process"])
        if is_message(request, Settle):
            return self._settle(cluster, request["sandbox"], request["call"], retry=request["retry"])
        if is_message(request, RetryAll) and request["end"].isdecimal():
            return self._retry_all(cluster, request["sandbox"], int(request["end"]))
        if is_message(request, ListExamples):
            return Examples(examples=catalog.EXAMPLES, refusal=self._access.refusal("create_sandbox"))
        if is_message(request, Create):
            return self._create(
                cluster, request["what"], request["name"], node=request["node"], durable=request["durable"]
            )
        raise InvalidSpec("The dashboard sent an unknown request; nothing was done. Reload the page.")

    def _read(self, cluster: ControlledCluster, question: SandboxQuestion) -> Details:
        details = self._details
        if details is None or not details.is_open_for(cluster, question["key"]):
            details = self._details = SandboxDetails(cluster, question["key"], self._access)
        return details.read(
            question["tab"],
            question["expand"],
            choosing=question.get("choosing", False),
            typed=question.get("typed", ""),
            entity=question.get("entity", ""),
        )

    def _send(self, operation: str, sandbox: ControlledSandbox, text: str, **receiver: Any) -> Sent:
        with self._access.calling(operation, target=sandbox.id, **receiver) as call:
            sent = send(sandbox, text, **receiver)
            call.outcome = sent.outcome
        return sent

    def _call_entity(self, cluster: ControlledCluster, request: CallEntity) -> Sent:
        collection = request["collection"]
        with self._access.calling("call_entity", target=collection, method=request["method"]) as call:
            entity = entity_at(cluster, collection, request["entity"])
            shard = cluster.sandbox(str(entity.shard))
            sent = send(
                shard,
                request["text"],
                method=request["method"],
                entity=entity,
                create=request.get("create", False),
            )
            call.outcome = sent.outcome
        return sent

    def _delete_entity(self, cluster: ControlledCluster, collection: str, key: str) -> Deleted:
        with self._access.calling("delete_entity", target=collection):
            entity = entity_at(cluster, collection, key)
            entity.delete()
        return {"deleted": str(entity)}

    def _settle(self, cluster: ControlledCluster, id: str, call: str, *, retry: bool) -> Settled:
        operation = "retry_failed_call" if retry else "discard_failed_call"
        with self._access.calling(operation, target=id, call=call):
            return {"was_kept": cluster.sandbox(id)._settle_call(call, retry=retry)}  # noqa: SLF001

    def _retry_all(self, cluster: ControlledCluster, id: str, end: int) -> Retried:
        with self._access.calling("retry_failed_calls", target=id):
            return {"text": retries_text(*cluster._retry_failed_calls(id, end))}  # noqa: SLF001

    def _create(
        self, cluster: ControlledCluster, what: str, name: str, *, node: str, durable: bool
    ) -> Created:
        with self._access.calling("create_sandbox", application=what, id=name, node=node, durable=durable):
            return {"created": catalog.create(cluster, what, name, node=node, durable=durable)}
