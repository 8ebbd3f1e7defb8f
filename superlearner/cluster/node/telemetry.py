"""Measures a node's memory, CPU and network use through the operating system."""

import time
from collections.abc import Iterable, Mapping
from typing import Any

import psutil

from superlearner._util.container import container_memory
from superlearner.cluster.dask_compat.helpers import CPU_COUNT, MEMORY_LIMIT
from superlearner.sandbox.limits.usage import PAGE, Counters, own_memory, work

#: Minimum seconds between CPU measurements: twenty clock ticks of 10 ms.
MIN_CPU_INTERVAL = 0.2
#: Bytes by which a process's memory must have changed to be read again.
MIN_MEMORY_CHANGE = 2**20


class ProcessMeter:
    """Measures the memory and CPU use of one OS process; raises `ProcessLookupError` once it has exited."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._since = time.monotonic()
        self._spent = work(pid).cpu_time
        #: Its memory use, and the counters at the time of that reading.
        self._memory: tuple[int, Counters] | None = None

    def read(self) -> tuple[int, float | None]:
        """Return (bytes, share of one core).

        Bytes are proportional: memory shared with other processes, such as the fork server, is divided among them.
        The CPU share is None if the last measurement was too recent.
        """
        now = time.monotonic()
        done = work(self._pid)
        if self._memory is None or may_have_changed(self._memory[1], done):
            self._memory = own_memory(self._pid), done
        if now - self._since < MIN_CPU_INTERVAL:
            return self._memory[0], None
        share = (done.cpu_time - self._spent) / (now - self._since)
        self._since = now
        self._spent = done.cpu_time
        return self._memory[0], share


def may_have_changed(before: Counters, now: Counters) -> bool:
    """Return whether a process's memory may have changed by `MIN_MEMORY_CHANGE`; measuring it takes milliseconds.

    >>> before = Counters(cpu_time=1.0, faults=500, resident=2**26)
    >>> may_have_changed(before, Counters(cpu_time=9.0, faults=520, resident=2**26))
    False
    >>> may_have_changed(before, Counters(cpu_time=1.0, faults=900, resident=2**26))  # wrote to pages that it shared
    True
    """
    return (now.faults - before.faults) * PAGE >= MIN_MEMORY_CHANGE or abs(
        now.resident - before.resident
    ) >= MIN_MEMORY_CHANGE


class NodeMeter:
    """Measures the node's own processes and the hosts of its sandboxes.

    `memory_limit` is less than the machine's memory in a container, or for a Dask worker with a limit.
    """

    def __init__(self, memory_limit: int) -> None:
        self._memory_limit = memory_limit
        self._started = time.monotonic()
        self._meters: dict[int, ProcessMeter] = {}
        self._network: tuple[float, int] | None = None
        self._cores = CPU_COUNT

    def sample(self, own: Iterable[int], hosts: Mapping[str, int]) -> dict[str, Any]:
        """Take a sample. `own`: pids of the node itself; `hosts`: pids by sandbox id.

        Units are bytes, percent of all cores, bytes per second, and seconds; unknown values are None. Used and total
        memory are the node's own if it has an ``own_limit``, otherwise the machine's. ``machine`` is the fraction of
        the machine's memory in use.
        """
        memory = 0
        shares = []
        sandboxes = {}
        ids = {pid: id for id, pid in hosts.items()}
        meters = self._meters
        self._meters = {}
        for pid in dict.fromkeys((*own, *ids)):
            try:
                meter = meters.get(pid) or ProcessMeter(pid)
                size, share = meter.read()
            except OSError:
                continue  # it has exited
            self._meters[pid] = meter
            memory += size
            shares.append(share)
            if pid in ids:
                sandboxes[ids[pid]] = {"memory": size, "cpu": share}

        measured = [share for share in shares if share is not None]
        machine_used, machine_total = _machine_memory()
        own_limit = self._memory_limit if self._memory_limit < machine_total else None
        used = machine_used if own_limit is None else memory
        total = machine_total if own_limit is None else own_limit
        return {
            "at": time.time(),
            "memory": memory,
            "memory_used": used,
            "memory_total": total,
            "own_limit": own_limit,
            "machine": machine_used / machine_total,
            "cpu": 100 * sum(measured) / self._cores if measured else None,
            "network": self._network_rate(),
            "uptime": time.monotonic() - self._started,
            "sandboxes": sandboxes,
        }

    def _network_rate(self) -> float | None:
        """Return the machine's network traffic in bytes per second since the last call."""
        counters = psutil.net_io_counters()
        if counters is None:
            return None
        now = time.monotonic()
        total = counters.bytes_sent + counters.bytes_recv
        before = self._network
        self._network = (now, total)
        if before is None or now <= before[0]:
            return None
        return max(0, total - before[1]) / (now - before[0])


def _machine_memory() -> tuple[int, int]:
    """Return used and total bytes of the container, or else of the machine."""
    machine = psutil.virtual_memory()
    in_container = container_memory() if machine.total > MEMORY_LIMIT else None
    if in_container is not None:
        return in_container, MEMORY_LIMIT
    return machine.total - machine.available, machine.total
