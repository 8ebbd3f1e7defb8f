"""Which environment variables a student's code gets. It may print them, and its output goes into the feedback."""

import os
from collections.abc import Mapping

_NEEDED = frozenset(
    {
        # The system, and the language.
        *("PATH", "HOME", "LANG", "LANGUAGE", "LC_ALL", "LC_CTYPE", "TZ"),
        *("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "DYLD_FALLBACK_LIBRARY_PATH"),
        # Windows, where Python cannot start without some of them.
        *("SYSTEMROOT", "SYSTEMDRIVE", "WINDIR", "COMSPEC", "PATHEXT", "TEMP", "TMP"),
        *("USERPROFILE", "HOMEDRIVE", "HOMEPATH", "APPDATA", "LOCALAPPDATA"),
        *("NUMBER_OF_PROCESSORS", "PROCESSOR_ARCHITECTURE"),
        # Where Python finds its packages and caches.
        *("PYTHONHOME", "PYTHONPATH", "PYTHONUSERBASE", "PYTHONNOUSERSITE", "VIRTUAL_ENV", "CONDA_PREFIX"),
        *("PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX"),
        # How many threads a library starts, and how this machine can start processes.
        *("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "DASK_SUPERLEARNER__START_METHOD"),
        # For `getpass.getuser`, which Dask calls.
        *("USER", "LOGNAME", "USERNAME"),
    }
)


def needed_variables(environment: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return the variables that running Python needs; any other may be a secret of the teacher's.

    >>> needed_variables({"PATH": "/usr/bin", "CANVAS_API_TOKEN": "moonlight"})
    {'PATH': '/usr/bin'}
    """
    return {name: value for name, value in environment.items() if name in _NEEDED}
