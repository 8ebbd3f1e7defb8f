"""Simulated mode, in which `superlearner.connect` returns a simulated cluster."""

import os
import sys

#: If this is ``1``, the process uses simulated clusters only. ``superlearner lab --simulated`` sets it for its kernels.
SIMULATED_VARIABLE = "SUPERLEARNER_SIMULATED"


def simulated_mode() -> bool:
    """Return whether this process uses simulated clusters only: in a browser, or on request."""
    return sys.platform == "emscripten" or os.environ.get(SIMULATED_VARIABLE) == "1"
