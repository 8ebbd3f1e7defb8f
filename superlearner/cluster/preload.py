"""A Dask preload for clusters that superlearner did not start: ``--preload superlearner.cluster.preload``.

It enables two independent features:

- With ``--protocol faulty+tls``, for ``dask scheduler`` and each ``dask worker``, you can inject network faults.
- With the setting ``superlearner.state-dir``, for ``dask scheduler``, the control plane starts with the scheduler and
  restores the sandboxes stored in that directory. If another scheduler has it, as in a rolling update, this one waits.
"""

import asyncio
import logging

from distributed import Scheduler, Status, Worker

from superlearner import setting
from superlearner.cluster.control.plane import ControlPlane, starting, waiting
from superlearner.cluster.dask_compat import features
from superlearner.cluster.dask_compat.servers import register_plugin
from superlearner.cluster.node.agent import node_name
from superlearner.cluster.storage.bucket import Bucket, state_location
from superlearner.cluster.storage.interfaces import InUse
from superlearner.cluster.wire import faulty
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT
from superlearner.core.link_faults import SCHEDULER
from superlearner.errors import InvalidSpec

logger = logging.getLogger(__name__)
#: Seconds between two attempts to take a state directory that is in use.
_LOCK_RETRY = 1.0


def dask_setup(server: Scheduler | Worker) -> None:
    """Set the endpoint name of this process, and start the control plane once its scheduler runs."""
    faulty.register()
    LOCAL_ENDPOINT.name = SCHEDULER if isinstance(server, Scheduler) else node_name(server.name)
    if isinstance(server, Scheduler) and (state_dir := setting.get("state-dir")) is not None:
        task = asyncio.get_running_loop().create_task(_start(server, state_dir))
        starting.add(task)
        task.add_done_callback(starting.discard)


async def _start(scheduler: Scheduler, state_dir: str) -> None:
    try:
        await scheduler  # it serves clients only after its preloads have run
        features.require("scheduler")  # before the lock is taken
        state = state_location(state_dir)
        if isinstance(state, Bucket) and (why := await asyncio.to_thread(state.why_unusable, race=True)):
            raise InvalidSpec(f"No sandbox was started. The store {state} {why}.")  # noqa: TRY301
        plane = ControlPlane(state=state)
        if await _lock(scheduler, plane):
            await register_plugin(scheduler, plane)
    except Exception:
        logger.exception("superlearner: the control plane could not start with superlearner.state-dir")
    finally:
        waiting.pop(scheduler, None)


async def _lock(scheduler: Scheduler, plane: ControlPlane) -> bool:
    """Wait until the control plane has its state; return False if the scheduler closes first.

    Dask serves meanwhile: a rolling update stops the old scheduler only once the new one is healthy.
    """
    while scheduler.status == Status.running:
        try:
            await plane.lock_state()
        except InUse:
            if scheduler not in waiting:
                waiting[scheduler] = f"waiting for another scheduler to stop using {plane.state_path}"
                logger.warning("superlearner: the control plane is %s", waiting[scheduler])
            await asyncio.sleep(_LOCK_RETRY)
        else:
            return True
    return False
