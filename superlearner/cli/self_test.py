"""Whether a real cluster works on this machine. The result is kept for each installation, in the state directory."""

import hashlib
import importlib.metadata
import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from pathlib import Path

from superlearner import __version__, setting
from superlearner._util.os_compat.features import linux_features
from superlearner._util.os_compat.process_trees import ProcessTree
from superlearner._util.paths import state_dir, write_private
from superlearner._util.simulated_mode import SIMULATED_VARIABLE
from superlearner.cli.output import echo
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.spawn.start_method import spawns

PASSED = "passed"
#: Seconds for the faults, in addition to the setting ``start-timeout``.
_FAULTS = 120.0
_POLL = 0.1


def is_needed() -> bool:
    """Return whether a cluster would run in another way than by forking on a complete Linux."""
    return not all(linux_features().values()) or spawns()


def result() -> str:
    """Return the result of this installation's last test, or else `run` it."""
    with suppress(OSError, ValueError, SuperlearnerError):
        if known := _result_file().read_text("utf-8"):
            return known
    return run()


def run() -> str:
    """Test a private cluster, showing each step; store and return `PASSED`, or what has failed."""
    echo("Testing a real cluster on this machine:", err=True)
    try:
        with tempfile.TemporaryDirectory(prefix="sl-", ignore_cleanup_errors=True) as scratch:
            found = _run_in(Path(scratch))
    except OSError as error:
        found = f"starting a process failed: {error}"
    with suppress(OSError, SuperlearnerError):  # the next start tests again
        write_private(_result_file(), found)
    return found


def _run_in(scratch: Path) -> str:
    """Run the steps in another process, so that neither a hang nor a crash can stop the caller."""
    steps = scratch / "steps"
    errors = scratch / "errors"
    environment = os.environ | {"TMPDIR": str(scratch), "PYTHONIOENCODING": "utf-8"}
    if setting.get("lease") is None:  # a frozen node would never be given up
        environment["DASK_SUPERLEARNER__LEASE"] = "10"
    environment.pop(SIMULATED_VARIABLE, None)
    command = ["-P", "-m", "superlearner.cli.self_test_main"]
    seconds = setting.get("start-timeout") + _FAULTS
    deadline = time.monotonic() + seconds
    step = "starting Python"
    with (
        steps.open("wb") as out,
        errors.open("wb") as err,
        steps.open(encoding="utf-8", errors="replace") as progress,
        closing(
            ProcessTree(command, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=err)
        ) as tree,
    ):
        code = None
        while code is None:
            if time.monotonic() > deadline:
                return f"{step} did not finish within {seconds:g} s"
            time.sleep(_POLL)
            code = tree.process.poll()
            for step in progress.read().splitlines():
                echo(f"  {step}", err=True)
    if code == 0:
        return PASSED
    last_line = errors.read_text("utf-8", "replace").strip().rpartition("\n")[2]
    return f"{step} failed: {last_line.rstrip('.') or f'exit code {tree.wait()}'}"


def _result_file() -> Path:
    installation = ascii(
        (
            sys.prefix,
            sys.version,
            __version__,
            importlib.metadata.version("distributed"),
            setting.get("start-method"),
        )
    )
    return state_dir() / f"self-test-{hashlib.sha256(installation.encode()).hexdigest()[:16]}"
