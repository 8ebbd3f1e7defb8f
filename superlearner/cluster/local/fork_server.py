"""Forks the server of Dask's workers from this process, which has imported what they need.

`multiprocessing` starts its fork server as a new interpreter, which repeats all imports: a second of CPU time.
"""

from __future__ import annotations

import os
import sys
import tempfile
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from multiprocessing import forkserver, util
from typing import Any, NoReturn

from superlearner.cluster.dask_compat.features import Feature
from superlearner.sandbox.spawn import template

#: Bytes of a temporary folder's path that leave room for the names of sockets in it.
_LONGEST = 70
WARM_FORK = Feature(
    "forking the workers' fork server",
    (
        "multiprocessing.util:spawnv_passfds",
        "multiprocessing.forkserver:ensure_running",
        "multiprocessing.forkserver:_forkserver",
    ),
    "multiprocessing starts its fork server as a new interpreter",
)
SHORT_FOLDER = Feature(
    "keeping socket paths short",
    ("multiprocessing.util:get_temp_dir",),
    "multiprocessing chooses the folder for its sockets",
)


def start() -> None:
    """Start the fork server, as long as this process has one thread and no event loop.

    If it ends, `multiprocessing` starts another in its own way.
    """
    if SHORT_FOLDER.available:
        _make_short_folder()
    if not WARM_FORK.available:
        return
    start_program = util.spawnv_passfds
    util.spawnv_passfds = partial(_fork_program, start_program)
    try:
        forkserver.ensure_running()
    finally:
        util.spawnv_passfds = start_program


def _make_short_folder() -> None:
    """Make the temporary folder of `multiprocessing`, which holds sockets: their paths have at most 107 bytes.

    Python 3.14 does this by itself.
    """
    usual = tempfile.gettempdir()
    if len(os.fsencode(usual)) > _LONGEST:
        tempfile.tempdir = "/tmp"  # noqa: S108 - a private folder is made in it
        try:
            util.get_temp_dir()
        finally:
            tempfile.tempdir = usual


def _fork_program(spawn: Callable[..., int], path: bytes, args: Sequence[Any], passfds: Sequence[int]) -> int:
    """Do what `spawn` does with ``python -c PROGRAM``, in a fork of this process; pass any other command to it."""
    if "-c" not in args:
        return spawn(path, args, passfds)
    pid = os.fork()
    if pid == 0:
        option = args.index("-c")
        sys.argv = ["-c", *args[option + 2 :]]
        _run_program(args[option + 1], {0, 1, 2, *map(int, passfds)} | template.descriptors())
    return pid


def _run_program(program: str, kept: set[int]) -> NoReturn:
    """Run `program` and end this process. It keeps no other descriptors than `kept`."""
    code = 1
    try:
        for descriptor in [int(name) for name in os.listdir("/dev/fd")]:  # noqa: PTH208 - the names are numbers
            if descriptor not in kept:
                with suppress(OSError):  # that of the listing itself
                    os.close(descriptor)
        # As in a new interpreter: the lock of the present object is held, since `start` is under way.
        forkserver._forkserver.__init__()  # type: ignore[misc]  # noqa: SLF001
        exec(program, {})  # noqa: S102 - it is the program of `multiprocessing`
        code = 0
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else 0
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stderr.flush()
        os._exit(code)
