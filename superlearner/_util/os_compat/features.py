"""Whether this system has what forked sandboxes need."""

import os

#: A prctl(2) operation without side effects.
_PR_GET_CHILD_SUBREAPER = 37


def linux_features() -> dict[str, bool]:
    """Return the features of Linux that the start method ``fork`` needs, and whether each is available."""
    import ctypes
    from pathlib import Path

    try:
        flag = ctypes.c_int()
        prctl = ctypes.CDLL(None).prctl(_PR_GET_CHILD_SUBREAPER, ctypes.byref(flag), 0, 0, 0) == 0
    except OSError, AttributeError, TypeError:  # TypeError: Windows cannot load a library without a name
        prctl = False
    return {"fork": hasattr(os, "fork"), "/proc": Path("/proc/self/stat").exists(), "prctl": prctl}
