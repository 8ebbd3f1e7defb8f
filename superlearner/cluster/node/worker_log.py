"""Copies the output of a sandbox to the log of its Dask worker."""

import logging

from superlearner._util.clocks import monotonic

#: A child of Dask's logger, so that ``client.get_worker_logs()`` has its records.
logger = logging.getLogger("distributed.worker.superlearner")
#: Limits for one sandbox, which must neither block its worker nor flood the log.
MAX_LINES_PER_SECOND = 100
MAX_LINE_BYTES = 2000


class WorkerLog:
    """Logs each line of one OS process of `sandbox` at level INFO."""

    def __init__(self, sandbox: str) -> None:
        self._sandbox = sandbox
        self._unfinished = b""
        #: The end of the current second, and how many lines it may still have; negative once lines were dropped.
        self._until = 0.0
        self._allowed = 0

    def write(self, data: bytes) -> None:
        """Log the lines that `data` completes; empty data marks the end of the output."""
        if not data and self._unfinished:
            data = b"\n"
        if (now := monotonic()) >= self._until:
            self._until = now + 1
            self._allowed = MAX_LINES_PER_SECOND
        *lines, rest = (self._unfinished + data).split(b"\n", max(self._allowed, 0))
        self._unfinished = rest[rest.rfind(b"\n") + 1 :][:MAX_LINE_BYTES]
        self._allowed -= len(lines)
        for line in lines:
            logger.info("[%s] %s", self._sandbox, line[:MAX_LINE_BYTES].decode(errors="replace"))
        if self._allowed == 0 and b"\n" in rest:
            self._allowed = -1
            logger.info("[%s] (lines omitted: more than %d per second)", self._sandbox, MAX_LINES_PER_SECOND)
