"""The renewer's program: renews a node's lease when the worker is late, as when a task holds its GIL.

It reads its settings from standard input, and exits when the worker closes that or dies. It imports little, since each
node has one. It renews nothing for a worker that was stopped by a signal.
"""

from __future__ import annotations

import math
import os
import sys
import threading
import time
from collections.abc import Mapping
from typing import Any

import msgpack

from superlearner.cluster.dask_compat.plain_comm import PlainComm
from superlearner.core.scheduling.lease import renewed_until, renewer_due, request_number
from superlearner.sandbox.spawn.shared_lease import SharedLease

#: Timeout in seconds for connecting and sending; the scheduler may be blocked too.
_TIMEOUT = 60.0
#: The fraction of a lease for which it leaves the CPU to its node, which is starting.
_START_DELAY = 1 / 8


class _Renewer:
    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self._length = settings["length"]
        self._lease = SharedLease(settings["lease"])
        self._comm: PlainComm | None = None
        self._asked = -math.inf

    def run(self) -> None:
        time.sleep(self._length * _START_DELAY)
        try:
            self._connect()
        except OSError as error:
            sys.stderr.write(
                f"superlearner: the lease renewer cannot reach the scheduler, and will retry: {error}\n"
            )
        while os.getppid() == self._settings["worker"]:
            try:
                self._step()
            except OSError:
                if self._comm is not None:
                    self._comm.close()
                self._comm = None

    def _connect(self) -> PlainComm:
        if self._comm is None:
            settings = self._settings
            self._comm = PlainComm(
                settings["host"], settings["port"], settings["tls"], settings["handshake"], _TIMEOUT
            )
            self._comm.write({"op": settings["op"], "reply": False})
        return self._comm

    def _step(self) -> None:
        """Send a request if one is due; else wait for a grant until then."""
        now = time.monotonic()
        wait = renewer_due(self._lease.until, self._asked, self._length) - now
        if wait <= 0:
            self._asked = now
            if not _is_stopped(self._settings["worker"]):
                self._connect().write([*self._settings["node"], self._lease.incarnation, request_number(now)])
        elif self._comm is None:
            time.sleep(wait)
        elif (number := self._comm.read(wait)) is not None:
            self._lease.renew(renewed_until(number, self._length))


def _is_stopped(pid: int) -> bool:
    with open(f"/proc/{pid}/stat", "rb") as stat:  # noqa: PTH123 - pathlib takes a megabyte
        return stat.read().rpartition(b")")[2].split()[0] == b"T"


def _exit_with_worker() -> None:
    os.read(0, 1)
    os._exit(0)


def main() -> None:
    """Renew the lease of the parent process."""
    settings = next(msgpack.Unpacker(open(0, "rb", buffering=0, closefd=False)), None)  # noqa: SIM115
    if settings is not None:
        threading.Thread(target=_exit_with_worker, daemon=True).start()
        _Renewer(settings).run()


if __name__ == "__main__":
    main()
