"""Batches: operate on many sandboxes in one request; failures are listed alongside the results."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Annotated, Any

from superlearner.arsenal.audit import Hidden
from superlearner.arsenal.error_responses import Failure, known_error, to_failure
from superlearner.arsenal.json_output import as_json
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.sandboxes import NewSandbox, create
from superlearner.arsenal.results.rows import SandboxRow

#: Maximum size of a batch.
MAX_ITEMS = 200


class ItemFailure(Result):
    """A failed item of a batch; the other items may have succeeded."""

    id: str
    error: Failure


async def each[T](
    items: Sequence[T],
    id_of: Callable[[T], str],
    work: Callable[[T], Awaitable[Any]],
    name: str,
    concurrency: int = 32,
) -> tuple[list[Any], list[ItemFailure]]:
    """Run `work` for all items, `concurrency` at a time; return the results and the failures, each in order."""
    gate = asyncio.Semaphore(concurrency)

    async def one(item: T) -> Any:
        async with gate:
            try:
                return await work(item)
            except Exception as error:
                return ItemFailure(id=id_of(item), error=to_failure(known_error(error, name)))

    done = await asyncio.gather(*map(one, items))
    failed = [result for result in done if isinstance(result, ItemFailure)]
    return [result for result in done if not isinstance(result, ItemFailure)], failed


class NewSandboxes(Params):
    """Sandboxes to create."""

    sandboxes: list[NewSandbox] = Field(min_length=1, max_length=MAX_ITEMS)


class CreatedSandboxes(Result):
    """The created sandboxes, and the failures."""

    created: list[SandboxRow]
    failed: list[ItemFailure]


@operation("POST", "/distributed/batches/sandboxes", access="operate", timeout=300.0)
async def create_sandboxes(cluster: AwaitedCluster, params: NewSandboxes) -> CreatedSandboxes:
    """Create several sandboxes; returns once each is running or has failed."""
    created, failed = await each(
        params.sandboxes, attrgetter("id"), partial(create, cluster), "create_sandboxes"
    )
    return CreatedSandboxes(created=created, failed=failed)


Ids = Annotated[
    list[Annotated[str, Field(min_length=1, max_length=63)]], Field(min_length=1, max_length=MAX_ITEMS)
]


class SomeSandboxes(Params):
    """Sandboxes by id."""

    ids: Ids


class DestroyedSandboxes(Result):
    """The destroyed sandboxes, and the failures."""

    destroyed: list[str]
    failed: list[ItemFailure]


@operation(
    "POST",
    "/distributed/batches/destructions",
    access="operate",
    timeout=300.0,
    dangerous=True,
)
async def destroy_sandboxes(cluster: AwaitedCluster, params: SomeSandboxes) -> DestroyedSandboxes:
    """Stop several sandboxes permanently and delete their checkpoints."""

    async def destroy(id: str) -> str:
        await cluster.destroy_sandbox(id)
        return id

    destroyed, failed = await each(list(dict.fromkeys(params.ids)), str, destroy, "destroy_sandboxes")
    return DestroyedSandboxes(destroyed=destroyed, failed=failed)


class OneCall(Params):
    """One request to a process."""

    target: str = Field(
        min_length=3,
        max_length=200,
        pattern=r"^[^/]+/.+$",
        description='"sandbox/process": by registered name, or by pid.',
    )
    request: Annotated[Any, Hidden()] = Field(description="The request for its handle_call.")
    request_id: str | None = Field(
        None,
        min_length=1,
        max_length=200,
        description="A unique id that you choose. The request then takes effect once, however often it is sent, and is "
        "retried if its node is lost.",
    )


class Calls(Params):
    """Requests to processes."""

    calls: Annotated[list[OneCall], Field(min_length=1, max_length=MAX_ITEMS)]
    timeout: Annotated[float, DURATION] = Field(
        5.0, ge=0.01, le=60, description="Timeout of each call in seconds."
    )


class CallAnswer(Result):
    """The reply of one process."""

    target: str
    reply: Any = Field(description="The reply, as JSON.")


class CallAnswers(Result):
    """The replies in the order of the calls, and the failures."""

    answered: list[CallAnswer]
    failed: list[ItemFailure]


@operation("POST", "/distributed/batches/calls", access="operate", timeout=300.0)
async def call_sandboxes(cluster: AwaitedCluster, params: Calls) -> CallAnswers:
    """Call processes in several sandboxes concurrently and return their replies."""

    async def call(wanted: OneCall) -> CallAnswer:
        reply = await cluster.call(
            wanted.target, wanted.request, timeout=params.timeout, request_id=wanted.request_id
        )
        return CallAnswer(target=wanted.target, reply=as_json(reply))

    answered, failed = await each(params.calls, lambda wanted: wanted.target, call, "call_sandboxes")
    return CallAnswers(answered=answered, failed=failed)
