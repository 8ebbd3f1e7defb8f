"""Forks the fork server of Dask's workers from this process, which has already imported their modules.

`multiprocessing` starts its fork server as a new interpreter, which repeats all imports: a second of CPU time.
"""

import os
import sys
import tempfile
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from multiprocessing import forkserver, util
from pathlib import Path
from typing import Any, NoReturn

from superlearner._util.cpython_compat.features import SHORT_FOLDER, WARM_FORK
from superlearner._util.cpython_compat.stdlib import (
    forget_unreachable_fork_server,
    reset_fork_server,
)
from superlearner._util.paths import recreate_private
from superlearner.sandbox.spawn import template

#: Maximum bytes in a temporary directory's path that leave room for socket names.
_LONGEST = 70


def start(directory: str) -> None:
    """Start the fork server; call this while the process has one thread and no event loop.

    Its socket is in `directory` unless that path is too long, so that it is removed even if this process is killed.
    If the server exits, `multiprocessing` starts another in the usual way.
    """
    recreate_private(Path(directory))
    if SHORT_FOLDER.available:
        _make_short_folder(directory)
    if not WARM_FORK.available:
        return
    start_program = util.spawnv_passfds
    util.spawnv_passfds = partial(_fork_program, start_program)
    try:
        forkserver.ensure_running()
    finally:
        util.spawnv_passfds = start_program


def repair() -> None:
    """Have the next worker start a new fork server if the socket was deleted with other temporary files."""
    if SHORT_FOLDER.available and WARM_FORK.available:
        recreate_private(Path(util.get_temp_dir()))
        forget_unreachable_fork_server()


def _make_short_folder(parent: str) -> None:
    """Create `multiprocessing`'s temporary directory where its socket paths fit in 107 bytes."""
    usual = tempfile.gettempdir()
    tempfile.tempdir = parent if len(os.fsencode(parent)) <= _LONGEST else "/tmp"  # noqa: S108 - a private folder
    try:
        util.get_temp_dir()
    finally:
        tempfile.tempdir = usual


def _fork_program(spawn: Callable[..., int], path: bytes, args: Sequence[Any], passfds: Sequence[int]) -> int:
    """Run ``python -c PROGRAM`` in a fork of this process; delegate any other command to `spawn`."""
    if "-c" not in args:
        return spawn(path, args, passfds)
    pid = os.fork()
    if pid == 0:
        option = args.index("-c")
        sys.argv = ["-c", *args[option + 2 :]]
        _run_program(args[option + 1], {0, 1, 2, *map(int, passfds)} | template.descriptors())
    return pid


def _run_program(program: str, kept: set[int]) -> NoReturn:
    """Close all descriptors except `kept`, run `program`, and exit."""
    code = 1
    try:
        for descriptor in [int(name) for name in os.listdir("/dev/fd")]:  # noqa: PTH208 - the names are numbers
            if descriptor not in kept:
                with suppress(OSError):  # the listing's own descriptor
                    os.close(descriptor)
        reset_fork_server()  # `start` holds its lock
        exec(program, {})  # noqa: S102 - `multiprocessing`'s own program
        code = 0
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else 0
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stderr.flush()
        os._exit(code)
