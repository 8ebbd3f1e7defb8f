"""Record a release: its public surface, its notebooks, a state directory, a progress file and its export.

``python tests/released/record.py 0.2.0`` writes the folder ``tests/released/0.2.0``.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from stored import kill_everything, running
from surface import read_surface

from superlearner.core.history import Event
from superlearner.views.text.sentences import told

HERE = Path(__file__).parent
PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"


def record(folder: Path) -> None:
    """Write everything that is recorded of a release into a new folder."""
    folder.mkdir()
    surface = read_surface()
    surface["events"] = [text for text in surface["events"] if is_kind(text)]
    (folder / "surface.json").write_text(as_lines(surface), encoding="utf-8")
    record_state(folder)
    shutil.copytree(HERE.parents[1] / "notebooks", folder / "notebooks", ignore=shutil.ignore_patterns(".*"))
    commit = subprocess.run(
        ["git", "rev-parse", "--short", "HEAD"], cwd=HERE, capture_output=True, text=True, check=False
    )
    recorded = {"commit": commit.stdout.strip(), "python": PYTHON}
    (folder / "recorded.json").write_text(json.dumps(recorded) + "\n")


def record_state(folder: Path) -> None:
    """Run `write_state.py` beside a cluster, and keep what is there when every process has been killed."""
    with tempfile.TemporaryDirectory() as directory:
        state = Path(directory)
        with running(state):
            subprocess.run(
                [sys.executable, "-", folder / "progress.csv"],
                input=(HERE / "write_state.py").read_bytes(),
                cwd="/",  # code pickled by value records its working directory
                env=os.environ | {"SUPERLEARNER_PROGRESS": str(folder / "progress.json")},
                check=True,
            )
            kill_everything()
        shutil.copytree(state, folder / "state", ignore=shutil.ignore_patterns("lock", "*.lock"))
    for lock in folder.glob(".*.lock"):
        lock.unlink()


def is_kind(text: str) -> bool:
    """Tell whether a text is a kind of event: one that the views have a sentence of its own for.

    >>> is_kind("node_lost"), is_kind("least_loaded")
    (True, False)
    """
    places = {"node": "alpha"}, {"sandbox": "shop"}, {"sandbox": "shop", "name": "counter"}, {}
    unknown = f": {text.replace('_', ' ')}."
    return any(not told(Event(text, **place)).text.endswith(unknown) for place in places)


def as_lines(surface: Mapping[str, Any]) -> str:
    """Return the surface as JSON with a line for each name, so that two releases can be compared by eye."""
    kinds = []
    for kind, found in surface.items():
        if isinstance(found, dict):
            lines = ",\n".join(f"  {json.dumps(name)}: {json.dumps(value)}" for name, value in found.items())
            kinds.append(f" {json.dumps(kind)}: {{\n{lines}\n }}")
        else:
            lines = ",\n".join(f"  {json.dumps(value)}" for value in found)
            kinds.append(f" {json.dumps(kind)}: [\n{lines}\n ]")
    return "{\n" + ",\n".join(kinds) + "\n}\n"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as runtime:
        os.environ["SUPERLEARNER_RUNTIME_DIR"] = runtime  # a cluster that runs already is left alone
        record(HERE / sys.argv[1])
