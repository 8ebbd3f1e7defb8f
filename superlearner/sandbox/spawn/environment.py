"""The environment variables of the processes that run sandboxes."""

import os
import re
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

#: The variables of a node that its hosts do not inherit, as patterns for the whole name.
_WITHHELD = (
    # Credentials of Jupyter and JupyterHub.
    r"(JUPYTER|JPY_|CONFIGPROXY_).*(TOKEN|SECRET|PASSWORD|KEY).*",
    # The cluster's keys. A nanny passes its whole configuration, including them, in DASK_INTERNAL_INHERIT_CONFIG.
    r"DASK_(DISTRIBUTED__COMM__TLS|INTERNAL_INHERIT_CONFIG|GATEWAY_API_TOKEN|GATEWAY_TLS|GATEWAY__AUTH).*",
    # Dask's tuning of the worker's allocator, which would make hosts fault in the pages of each large message.
    r"MALLOC_TRIM_THRESHOLD_",
)


def scrubbed(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment variables that a host inherits.

    >>> scrubbed({"CUDA_VISIBLE_DEVICES": "1", "JUPYTERHUB_API_TOKEN": "x", "DASK_GATEWAY_API_TOKEN": "y"})
    {'CUDA_VISIBLE_DEVICES': '1'}
    """
    withheld = re.compile("|".join(_WITHHELD), re.IGNORECASE)
    return {name: value for name, value in environment.items() if not withheld.fullmatch(name)}


def search_path() -> list[str]:
    """Return where hosts find modules: where this process does, without its working directory."""
    return list(filter(None, sys.path))


def python_path() -> str:
    """Return the ``PYTHONPATH`` of a new interpreter.

    The working directory comes after the standard library, or saving a ``random.py`` there would break every restart.
    """
    path = search_path()
    standard = (Path(os.__file__).parent.name, "lib-dynload", "DLLs")
    with suppress(OSError, ValueError):  # the working directory was deleted, or is not on the path
        here = path.index(str(Path.cwd()))
        last = max(index for index, folder in enumerate(path) if Path(folder).name in standard)
        path.insert(max(here, last), path.pop(here))
    return os.pathsep.join(path)


def of_new_interpreter() -> dict[str, str]:
    """Return the variables with which a new interpreter finds the same modules as this one."""
    return scrubbed(os.environ) | {"PYTHONPATH": python_path()}


def restore_python_path(original: str) -> None:
    """In such an interpreter, restore the node's own ``PYTHONPATH``, for the programs that a sandbox starts."""
    if original:
        os.environ["PYTHONPATH"] = original
    else:
        del os.environ["PYTHONPATH"]
