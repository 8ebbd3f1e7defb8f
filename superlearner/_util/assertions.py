"""Guards the code whose verdicts come from ``assert`` statements."""

import sys

from superlearner.errors import Unsupported


def require_assertions() -> None:
    """Raise `Unsupported` if this interpreter skips ``assert`` statements, so that wrong code would pass."""
    if sys.flags.optimize:
        raise Unsupported(
            "Python is running with -O or PYTHONOPTIMIZE, which removes assert statements, so wrong code would pass. "
            "Nothing was run. Start Python without that option."
        )
