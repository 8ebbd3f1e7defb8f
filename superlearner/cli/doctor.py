"""``doctor``: check this machine, or a Dask cluster, for missing requirements and suggest fixes."""

import importlib.metadata
import importlib.util
import os
import shutil
import socket
import stat
import sys
from collections.abc import Iterator
from pathlib import Path

import click

from superlearner._util.dependencies import dependencies
from superlearner._util.install_command import install_command
from superlearner._util.os_compat.features import linux_features
from superlearner._util.os_compat.files import is_private
from superlearner._util.paths import runtime_dir, used_dirs
from superlearner.cli import self_test
from superlearner.cli.doctor_check import Check
from superlearner.cli.output import echo, json_option, print_json
from superlearner.cli.remote import remote, remote_options
from superlearner.core.health.thresholds import DISK_FULL_BELOW, DISK_LOW_BELOW
from superlearner.errors import SuperlearnerError
from superlearner.views.text.numbers import size

#: The newest Python among the classifiers of ``pyproject.toml``.
NEWEST_TESTED = (3, 15)
#: The plugin of jupyter-collaboration that runs cells. JupyterLab has room for only one, and prefers it to ours.
_OTHER_EXECUTOR = "@jupyter/docprovider-extension:notebook-cell-executor"


def python() -> Iterator[Check]:
    """Check the version of Python."""
    version = ".".join(map(str, sys.version_info[:3]))
    yield Check("Python", ok=True, found=version)
    if sys.version_info[:2] > NEWEST_TESTED:
        newest = ".".join(map(str, NEWEST_TESTED))
        found = f"{version} is newer than {newest}, the newest that this release was tested on"
        advice = f"if something fails, use Python {newest} or upgrade superlearner"
        yield Check("tested Python", ok=False, found=found, advice=advice, needed=False)


def packages() -> Iterator[Check]:
    """Check the packages that superlearner's metadata requires, including those of the extra ``lab``."""
    try:
        wanted = list(dependencies())
    except importlib.metadata.PackageNotFoundError:
        yield Check(
            "package superlearner",
            ok=False,
            found="not installed",
            advice="run `pip install .` in its directory",
        )
        return
    for one in wanted:
        advice = f"run `{install_command(one.extra)}` (requires {one.required})"
        found = one.installed or "not installed"
        yield Check(f"package {one.name}", one.is_satisfied, found, advice, needed=not one.extra)


def fallbacks() -> Iterator[Check]:
    """Check for an untested Dask, and for the private names of dependencies."""
    try:
        from superlearner.cli.doctor_fallbacks import check_fallbacks

        yield from check_fallbacks()
    except (ImportError, SuperlearnerError) as error:
        advice = "install the required versions of the packages above, or upgrade superlearner"
        yield Check("internals of dependencies", ok=False, found=str(error), advice=advice)


def collaboration() -> Iterator[Check]:
    """Check that jupyter-collaboration, if it is installed, leaves running cells to superlearner's extension."""
    if importlib.util.find_spec("jupyterlab") is None:
        return
    from jupyter_core.paths import jupyter_path

    extension, _, _ = _OTHER_EXECUTOR.partition(":")
    folders = jupyter_path("labextensions")
    if not any(Path(folder, extension).is_dir() for folder in folders):
        return
    from jupyterlab_server.config import get_page_config

    is_off = not {extension, _OTHER_EXECUTOR}.isdisjoint(get_page_config(folders)["disabledExtensions"])
    found = "works beside jupyter-collaboration" if is_off else "turned off by jupyter-collaboration"
    advice = f"run `jupyter labextension disable {_OTHER_EXECUTOR}`, and reload JupyterLab"
    yield Check("the notice about edits that were not run", is_off, found, advice, needed=False)


def chromium() -> Iterator[Check]:
    """Check for the browser that the browser tests use."""
    names = ("chromium", "chromium-browser", "google-chrome")
    path = next((found for name in names if (found := shutil.which(name))), None)
    advice = "for the browser tests: install Chromium, on Debian with apt-get install chromium"
    yield Check("Chromium", path is not None, path or "not found", advice, needed=False)


def machine() -> Iterator[Check]:
    """Check cores and memory; in a container, its limits."""
    import psutil

    from superlearner._util.container import container_memory
    from superlearner.cluster.dask_compat.helpers import CPU_COUNT, MEMORY_LIMIT

    yield Check("cores", CPU_COUNT >= 2, str(CPU_COUNT), "it works on one core, but slowly", needed=False)
    memory = min(psutil.virtual_memory().available, MEMORY_LIMIT - (container_memory() or 0))
    yield Check("free memory", memory >= 2**30, size(memory), "close other programs, or start fewer nodes")


def disks() -> Iterator[Check]:
    """Check the disks that a local cluster writes to."""
    for name, path in used_dirs().items():
        free = shutil.disk_usage(path).free
        # The runtime directory, often in memory, holds one small file.
        enough = free >= (DISK_FULL_BELOW if name == "runtime directory" else DISK_LOW_BELOW)
        if not os.access(path, os.W_OK | os.X_OK):
            yield Check(name, ok=False, found=f"{path} is not writable", advice="give this user write access")
        yield Check(
            f"free disk space for the {name}", enough, f"{size(free)} in {path}", "free up disk space"
        )


def kernel() -> Iterator[Check]:
    """Check the features of Linux that a forked cluster needs, or else test a real cluster."""
    advice = "`superlearner lab` will use a simulated cluster; for a real one, try WSL2 or Binder"
    try:
        found = self_test.run() if self_test.is_needed() else None
    except SuperlearnerError as error:  # an invalid setting
        found = error.what()
    if found is None:
        yield from (Check(name, ok=True, found="available", needed=False) for name in linux_features())
    else:
        yield Check("real cluster", found == self_test.PASSED, found, advice, needed=False)


def runtime() -> Iterator[Check]:
    """Check that the directory for connection files, which hold keys, is private."""
    advice = "set SUPERLEARNER_RUNTIME_DIR to a directory that you own"
    try:
        path = runtime_dir()
        mode = stat.S_IMODE(path.stat().st_mode)
    except (OSError, SuperlearnerError) as error:
        yield Check("runtime directory", ok=False, found=str(error), advice=advice)
        return
    good = os.access(path, os.W_OK | os.X_OK) and is_private(path.stat())
    yield Check("runtime directory", good, f"{path} (mode {mode:o})", advice)


def loopback() -> Iterator[Check]:
    """Send a byte from this process to itself over 127.0.0.1."""
    try:
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(2.0)
            with (
                socket.create_connection(server.getsockname(), timeout=2.0) as client,
                server.accept()[0] as peer,
            ):
                client.sendall(b"!")
                works = peer.recv(1) == b"!"
                found = "works"
    except OSError as error:
        works = False
        found = str(error)
    yield Check("loopback sockets", works, found, "allow connections to 127.0.0.1")


def simulator() -> Iterator[Check]:
    """Run a short simulation, as the checks of the lessons do."""
    from superlearner.testing.guard import SimulatorFailed

    advice = (
        "install any missing package above; otherwise use another version of Python, and report this output"
    )
    try:
        from superlearner.cli.doctor_simulation import simulate_failover

        simulate_failover()
    except (SimulatorFailed, Exception) as error:
        yield Check("simulator", ok=False, found=f"failed with {error.__cause__ or error!r}", advice=advice)
    else:
        yield Check("simulator", ok=True, found="an actor has survived the loss of its node")


PROBES = (
    python,
    packages,
    fallbacks,
    simulator,
    machine,
    disks,
    kernel,
    runtime,
    loopback,
    collaboration,
    chromium,
)


def examine() -> list[Check]:
    """Run the checks in order."""
    return [check for probe in PROBES for check in probe()]


@remote_options
@click.command()
@json_option
def doctor(*, as_json: bool) -> None:
    """Check this machine for missing requirements; exits with code 1 if a required one is missing.

    With --address, check that Dask cluster instead: reachability, versions and the state directory.
    """
    if (scheduler := remote()) is None:
        checks = examine()
    else:
        import asyncio

        from superlearner.cli.remote_doctor import examine_cluster

        checks = asyncio.run(examine_cluster(scheduler))
    healthy = all(check.ok for check in checks if check.needed)
    if as_json:
        print_json({"ok": healthy, "checks": checks})
    else:
        for check in checks:
            echo(check.line())
        echo(f"\n{_conclusion(checks)}")
    raise SystemExit(0 if healthy else 1)


def _conclusion(checks: list[Check]) -> str:
    missing = [check for check in checks if not check.ok]
    if needed := [check.name for check in missing if check.needed]:
        return f"Not ready. Follow the advice above for {', '.join(needed)}, then run this command again."
    if missing:
        return f"Ready. Only optional items are missing: {', '.join(check.name for check in missing)}."
    return "Ready. Nothing is missing."
