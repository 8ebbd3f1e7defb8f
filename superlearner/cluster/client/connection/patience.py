"""How long a client waits for a Dask scheduler, and what it says meanwhile."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from superlearner import setting
from superlearner._util.running_cell import CellLogger

logger = CellLogger(__name__)
#: Seconds between two messages about a connection in progress.
PROGRESS_INTERVAL = 10.0


def dask_timeout() -> float:
    """Return the seconds for which Dask's own client tries to connect, and to reconnect."""
    import dask.config  # unavailable in a browser
    from dask.utils import parse_timedelta

    return float(parse_timedelta(dask.config.get("distributed.comm.timeouts.connect")))


def scheduler_timeout() -> float:
    """Return the seconds to wait for a scheduler's first response: Dask's, unless ``connect-timeout`` was changed."""
    own: float = setting.get("connect-timeout")
    return dask_timeout() if own == setting.default("connect-timeout") else own


class Progress:
    """What a connection to `address` is waiting for."""

    def __init__(self, address: str) -> None:
        self._address = address
        self.step = "waiting for the scheduler to respond"

    @asynccontextmanager
    async def logged(self) -> AsyncIterator[None]:
        """Log the current step at intervals, for as long as the block runs."""
        task = asyncio.create_task(self._log())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait((task,))

    async def _log(self) -> None:
        waited = 0.0
        while True:
            await asyncio.sleep(PROGRESS_INTERVAL)
            waited += PROGRESS_INTERVAL
            logger.warning(
                "superlearner: still connecting to %s after %g s: %s", self._address, waited, self.step
            )
