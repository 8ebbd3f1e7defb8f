"""The checks of ``doctor`` on dependencies that are newer than superlearner: an untested Dask, and missing names."""

import signal
import sys
from collections.abc import Iterator
from importlib import import_module, metadata

from packaging.version import Version

from superlearner._util.cpython_compat import features as cpython
from superlearner._util.private_names import PrivateNames
from superlearner.cli.doctor_check import Check
from superlearner.cluster.dask_compat import features as dask

_ADVICE = "upgrade superlearner, or return to an earlier version of that dependency"
#: What `superlearner.views.live.stream` overrides from ipykernel 7.4 on.
_SUBSHELLS = PrivateNames(
    "using views while a cell runs",
    ("ipykernel.comm.comm:BaseComm._reply_subshell_for",),
    "a live view may wait for the running cell before it reacts",
)


def check_fallbacks(*roles: dask.Role) -> list[Check]:
    """Return the findings in this process, for these roles in a Dask cluster; by default, for all."""
    features: list[PrivateNames] = [*dask.used_by(*(roles or dask.FEATURES)), *cpython.FEATURES]
    if not roles and _release("dask-jobqueue"):
        _import_jobqueue()
    if "dask_jobqueue" in sys.modules:
        features.append(dask.JOBQUEUE)
    if not roles and _release("ipykernel") >= (7, 4):
        features.append(_SUBSHELLS)
    return [*_tested_dask(), *(_finding(feature) for feature in features if feature.missing())]


def _import_jobqueue() -> None:
    """Import dask-jobqueue, but undo its change to the handler of SIGINT."""
    handler = signal.getsignal(signal.SIGINT)
    import_module("dask_jobqueue")
    signal.signal(signal.SIGINT, handler)


def _tested_dask() -> Iterator[Check]:
    newest = dask.TESTED[1]
    if _release("distributed") > Version(newest).release:
        installed = metadata.version("distributed")
        found = f"{installed} is newer than {newest}, the newest that this release was tested on"
        advice = f"if something fails, use dask and distributed {newest} or upgrade superlearner"
        yield Check("tested Dask", ok=False, found=found, advice=advice, needed=False)


def _finding(feature: PrivateNames) -> Check:
    is_needed = feature.fallback is None
    found = f"{', '.join(feature.missing())} not found" if is_needed else feature.describe_fallback()
    return Check(f"support for {feature.purpose}", ok=False, found=found, advice=_ADVICE, needed=is_needed)


def _release(package: str) -> tuple[int, ...]:
    """Return the first two numbers of a package's version; none if it is not installed."""
    try:
        return Version(metadata.version(package)).release[:2]
    except metadata.PackageNotFoundError:
        return ()
