"""Linux's ``prctl(2)``, which Python does not offer. On other systems it does nothing."""

import ctypes
import sys
from typing import Any

#: The signal sent to this process when its parent exits.
PR_SET_PDEATHSIG = 1
#: The process's name, at most 15 bytes.
PR_SET_NAME = 15
#: Whether this process adopts orphans among its descendants.
PR_SET_CHILD_SUBREAPER = 36

if sys.platform == "linux":
    _libc = ctypes.CDLL(None)


def prctl(option: int, argument: Any) -> None:
    """Set one option of this process."""
    if sys.platform == "linux":
        _libc.prctl(option, argument, 0, 0, 0)
