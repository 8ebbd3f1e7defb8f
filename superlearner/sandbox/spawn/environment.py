"""The environment variables of the processes that run sandboxes."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping

#: Environment variables passed to hosts; all others are dropped, as they may contain secrets.
KEPT_VARIABLES = (
    "PATH",
    "HOME",
    "LANG",
    "LANGUAGE",
    "TZ",
    "TMPDIR",
    "PYTHONPATH",
    "PYTHONHOME",
    "USER",
    "LOGNAME",
)


def scrubbed(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment variables that a host may see.

    >>> scrubbed({"PATH": "/bin", "LC_ALL": "C", "AWS_SECRET_ACCESS_KEY": "x"})
    {'PATH': '/bin', 'LC_ALL': 'C'}
    """
    return {
        name: value for name, value in environment.items() if name in KEPT_VARIABLES or name.startswith("LC_")
    }


def search_path() -> list[str]:
    """Return where hosts find modules: where this process does, without its working directory."""
    return list(filter(None, sys.path))


def of_new_interpreter() -> dict[str, str]:
    """Return the variables with which a new interpreter finds the same modules as this one."""
    return scrubbed(os.environ) | {"PYTHONPATH": os.pathsep.join(search_path())}
