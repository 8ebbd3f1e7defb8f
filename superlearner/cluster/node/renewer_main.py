"""The renewer's program: renews a node's lease when the worker is late, as when a task holds its GIL.

It reads its settings from standard input, and exits when the worker closes that or dies. It imports little, since each
node has one. It renews nothing for a worker that was stopped by a signal.
"""

import math
import os
import sys
import time
from collections.abc import Mapping
from typing import Any

from superlearner._util.os_compat.signals import is_stopped
from superlearner.cluster.dask_compat.plain_comm import PlainComm
from superlearner.core.scheduling.lease import RenewerHeartbeat, renewed_until, renewer_due, request_number
from superlearner.sandbox.spawn.parent_pipe import read_settings, when_closed
from superlearner.sandbox.spawn.shared_lease import SharedLease

#: Its exit code after an error, which a restart would repeat. Windows reports a kill with codes such as 1.
EXIT_FAILED = 70
#: Timeout in seconds for connecting and sending; the scheduler may be blocked too.
_TIMEOUT = 60.0
#: The fraction of a lease for which it leaves the CPU to its node, which is starting.
_START_DELAY = 1 / 8


class _Renewer:
    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self._length = settings["length"]
        lease = settings["lease"]
        self._lease = SharedLease(lease) if isinstance(lease, int) else SharedLease.open(lease)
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
            if not is_stopped(self._settings["worker"]):
                node, address = self._settings["node"]
                self._connect().write(
                    RenewerHeartbeat(node, address, self._lease.incarnation, request_number(now))
                )
        elif self._comm is None:
            time.sleep(wait)
        elif (number := self._comm.read(wait)) is not None:
            self._lease.renew(renewed_until(number, self._length))


def main() -> None:
    """Renew the lease of the parent process."""
    settings = read_settings()
    when_closed(lambda: os._exit(0))
    try:
        _Renewer(settings).run()
    except Exception as error:
        sys.excepthook(type(error), error, error.__traceback__)
        sys.exit(EXIT_FAILED)


if __name__ == "__main__":
    main()
