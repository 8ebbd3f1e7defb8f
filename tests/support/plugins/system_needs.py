"""Skips the default tests whose mechanism this system lacks, as listed in ``system_needs.toml``."""

import os
import sys
import tomllib
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[2]
TABLE = TESTS / "system_needs.toml"
_LACKING = {"linux": [], "win32": ["Linux", "POSIX"]}.get(sys.platform, ["Linux"])


def reasons(systems: list[str]) -> dict[tuple[Path, str], str]:
    """Return why a test needs one of these systems, by its file and name; a whole module has no name."""
    found = {}
    for system in systems:
        for mechanism, entries in tomllib.loads(TABLE.read_text("utf-8"))[system].items():
            for entry in entries:
                file, _, name = entry.partition("::")
                found[Path(os.path.normpath(TESTS / file)), name] = f"needs {system}: {mechanism}"
    return found


REASONS = reasons(_LACKING)
if os.environ.get("DASK_SUPERLEARNER__START_METHOD") == "spawn":
    _OF_FORK = [
        test for test, why in reasons(["Linux"]).items() if why.endswith(("fork", "abstract sockets"))
    ]
    REASONS |= dict.fromkeys(_OF_FORK, "needs the start method fork")


class SkippedModule(pytest.File):
    """A module that is not even imported."""

    def collect(self):
        pytest.skip(REASONS[self.path, ""])


@pytest.hookimpl(wrapper=True)
def pytest_collect_file(file_path: Path, parent: pytest.Collector):
    """Skip a module that needs another system."""
    collectors = yield
    return [SkippedModule.from_parent(parent, path=file_path)] if (file_path, "") in REASONS else collectors


def pytest_itemcollected(item: pytest.Item) -> None:
    """Skip a test that needs another system, or whose fixture does."""
    for name in (item.name, item.name.partition("[")[0], *getattr(item, "fixturenames", ())):
        if reason := REASONS.get((item.path, name)):
            item.add_marker(pytest.mark.skip(reason))
