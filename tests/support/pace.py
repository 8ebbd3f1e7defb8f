"""Measures how slow this machine is, and scales the tests' timeouts accordingly.

A timeout in a test distinguishes a hang from a slow reply, and what is slow depends on the machine and its load. Such
timeouts are written for a fast, idle machine and passed through `scaled`. The leases, timeouts and intervals that
superlearner itself promises are never scaled.
"""

import os
import subprocess
import sys
import time
from functools import cache

#: Overrides the measured factor.
VARIABLE = "SUPERLEARNER_TEST_SLOWNESS"
#: Seconds that a fast, idle machine takes to start an interpreter and import asyncio.
_GOOD = 0.1
#: The number of measurements, because load comes in bursts.
_STARTS = 3
#: The maximum measured factor, so that a hanging test fails before the whole run times out.
_MOST = 6.0


@cache
def slowness() -> float:
    """Return how many times slower than a fast machine this one is; measured once, and at least 1."""
    if given := os.environ.get(VARIABLE):
        return float(given)
    began = time.monotonic()
    for _ in range(_STARTS):
        subprocess.run([sys.executable, "-I", "-c", "import asyncio"], check=True)
    return min(max(1.0, (time.monotonic() - began) / _STARTS / _GOOD), _MOST)


def scaled(seconds: float) -> float:
    """Scale a timeout for a fast machine to this one."""
    return seconds * slowness()
