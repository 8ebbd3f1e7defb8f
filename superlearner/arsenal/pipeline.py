"""Runs an operation for any interface, and enforces its declaration.

The steps are: access, parameters, confirmation, timeout, the operation itself, its result, and the event that records
the call.
"""

import asyncio
import logging
import time
from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel, ValidationError

from superlearner._util.requester import requester
from superlearner._util.user_code import is_package_file
from superlearner.arsenal import audit
from superlearner.arsenal.access import Caller, allows, caller_access
from superlearner.arsenal.arguments import validated
from superlearner.arsenal.error_responses import known_error
from superlearner.arsenal.errors import Forbidden, NotConfirmed, OperationTimeout
from superlearner.arsenal.operation import AwaitedCluster, Operation
from superlearner.core.history import Event
from superlearner.errors import ClusterClosed, SuperlearnerError
from superlearner.errors.base import note_passage

logger = logging.getLogger(__name__)
#: Timeout for recording the event of a call in seconds; the result of the call does not depend on it.
NOTE_TIMEOUT = 2.0

_readers = audit.ReadSampler()


async def run_operation(
    operation: Operation,
    cluster: AwaitedCluster,
    given: Mapping[str, Any],
    caller: Caller,
    *,
    confirm: bool = False,
    strict: bool = True,
) -> BaseModel | None:
    """Run an operation for a caller and return its result.

    `cluster` is asynchronous, and the `given` parameters are not validated yet. `strict` means that they were JSON, so
    that strings are not converted to numbers. A dangerous operation needs `confirm`.

    Raises
    ------
    SuperlearnerError
        It was refused, has failed or took too long. Other exceptions are logged and become `Unexpected`.
    """
    began = time.perf_counter()
    parameters: dict[str, Any] = {}
    outcome = "ok"
    outer_access = caller_access.set(caller.access)
    try:
        if not allows(caller.access, operation.access):
            raise Forbidden(  # noqa: TRY301 - a refusal is recorded like any failure
                f"{operation.name} requires {operation.access} access, but {caller.name} has {caller.access}; "
                "nothing was done."
            )
        params = validated(operation, given, strict=strict)
        parameters = audit.redacted(params)
        if operation.dangerous and not confirm:
            raise NotConfirmed(operation.name)  # noqa: TRY301
        with requester.set(caller.name):
            return await execute_validated(operation, cluster, params)
    except asyncio.CancelledError:
        outcome = "cancelled"
        raise
    except Exception as error:
        known = known_error(error, operation.name, operation.errors)
        outcome = known.code
        if known is error:
            raise
        raise known from None
    finally:
        caller_access.reset(outer_access)
        await note_call(operation, cluster, caller, time.perf_counter() - began, outcome, parameters)


async def execute_validated(
    operation: Operation, cluster: AwaitedCluster, params: BaseModel
) -> BaseModel | None:
    """Execute an operation within its timeout and check its result; the caller has checked everything else."""
    limit = asyncio.timeout(operation.timeout)
    try:
        async with limit:
            made = await operation.execute(cluster, params)
    except SuperlearnerError as error:
        if not operation.reads and _is_users(operation):
            note_passage(error, f"{operation.name}()")
        raise
    except TimeoutError:
        if limit.expired():
            raise OperationTimeout(operation.name, operation.timeout, reads=operation.reads) from None
        raise
    if operation.result is None:
        return None
    try:
        return operation.result.model_validate(made)
    except ValidationError as error:  # a bug of the operation
        raise RuntimeError(
            f"{operation.name} returned a value that does not match its result model: {error}"
        ) from None


def _is_users(operation: Operation) -> bool:
    """Return whether the user wrote its function. The built-in ones report whether they have taken effect."""
    code = getattr(operation.execute, "__code__", None)
    return code is None or not is_package_file(code.co_filename)


async def note_call(
    operation: Operation,
    cluster: AwaitedCluster,
    caller: Caller,
    seconds: float,
    outcome: str,
    parameters: Mapping[str, Any],
) -> None:
    """Record the event of a call; a failure is only logged."""
    calls = 1
    if operation.reads and outcome == "ok":
        calls = _readers.due((caller.name, caller.face, operation.name), time.monotonic())
        if not calls:
            return
    detail = {
        "operation": operation.name,
        "access": operation.access,
        "who": caller.name,
        "face": caller.face,
        "seconds": round(seconds, 6),
        "outcome": outcome,
        "calls": calls,
        "parameters": dict(parameters),
    }
    try:
        async with asyncio.timeout(NOTE_TIMEOUT):
            await cluster.note(Event(audit.KIND, name=operation.name, detail=detail))
    except ClusterClosed:
        pass  # the log has ended with the cluster
    except (SuperlearnerError, TimeoutError, OSError) as error:
        why = str(error) or f"the control plane did not accept it within {NOTE_TIMEOUT:g} s"
        logger.warning("superlearner: the event for %s could not be recorded: %s", operation.name, why)
