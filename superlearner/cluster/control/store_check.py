"""Checks a bucket from the scheduler and the workers of a Dask cluster."""

import asyncio
import logging

from distributed import Client, Scheduler, Worker

from superlearner.cluster.control.plane import PLUGIN_NAME
from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.bucket_registry import unreleased_term
from superlearner.cluster.wire.channel import NODE_PLUGIN
from superlearner.errors import InvalidSpec

logger = logging.getLogger(__name__)


async def check_bucket(client: Client, workers: list[str], bucket: Bucket) -> None:
    """Refuse a bucket that the scheduler or a worker cannot use, or whose conditional writes are not atomic."""
    found = {"the scheduler": await client.run_on_scheduler(_why_unusable, bucket, race=True)}
    if found["the scheduler"] is None:
        replies = await client.run(_why_unusable, bucket, race=False, workers=workers, on_error="return")
        found |= {f"the worker at {address}": answer for address, answer in replies.items()}
    for who, why in found.items():
        if isinstance(why, str):  # unresponsive workers are checked when they join
            raise InvalidSpec(f"No sandbox was started. On {who}, the store {bucket} {why}.")
    if term := await client.run_on_scheduler(_unreleased_term, bucket):
        logger.warning(
            "superlearner: waiting %g s for another scheduler's ownership of %s to expire", term, bucket
        )


async def find_problem(client: Client, workers: list[str]) -> str | None:
    """Return why a running cluster cannot use its bucket, or None, without transferring its credentials."""
    found = {"the scheduler": await client.run_on_scheduler(_on_scheduler)}
    replies = await client.run(_on_worker, workers=workers, on_error="return")
    found |= {f"the worker at {address}": answer for address, answer in replies.items()}
    return next((f"on {who}, the store {why}" for who, why in found.items() if isinstance(why, str)), None)


async def _on_scheduler(dask_scheduler: Scheduler) -> str | None:
    return await _why_unusable(dask_scheduler.plugins[PLUGIN_NAME].state_path, race=False)


async def _on_worker(dask_worker: Worker) -> str | None:
    return await _why_unusable(dask_worker.plugins[NODE_PLUGIN].state, race=False)


async def _why_unusable(bucket: Bucket, *, race: bool) -> str | None:
    return await asyncio.to_thread(bucket.why_unusable, race=race)


async def _unreleased_term(bucket: Bucket) -> float:
    return await asyncio.to_thread(unreleased_term, bucket)
