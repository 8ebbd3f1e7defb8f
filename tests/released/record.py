"""Record a release: its public surface, its notebooks, and one sample of each kind of stored data.

``PYTHONPATH=tests python tests/released/record.py 0.4.0`` writes the folder ``tests/released/0.4.0``.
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

from searches import find_failures
from solved_lessons import COURSE, solutions
from stored import URL, dask_cluster, kill_everything, running, s3_bucket
from surface import read_surface

from superlearner.views.text.sentences import SENTENCES

HERE = Path(__file__).parent
PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"


def record(folder: Path) -> None:
    """Write everything that is recorded of a release into a new folder."""
    folder.mkdir()
    surface = read_surface()
    surface["events"] = [text for text in surface["events"] if is_kind(text)]
    (folder / "surface.json").write_text(as_lines(surface), encoding="utf-8")
    record_state(folder)
    record_bucket(folder)
    record_lesson_package(folder)
    (folder / "tokens.json").write_text(json.dumps(find_failures(), indent=1) + "\n")
    shutil.copytree(HERE.parents[1] / "notebooks", folder / "notebooks", ignore=shutil.ignore_patterns(".*"))
    solved = {lesson: solutions(lesson) for lesson in COURSE}
    (folder / "solutions.json").write_text(json.dumps(solved, indent=1) + "\n")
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
            write_state({}, folder / "progress.csv", SUPERLEARNER_PROGRESS=str(folder / "progress.json"))
            kill_everything()
        shutil.copytree(state, folder / "state", ignore=shutil.ignore_patterns("lock", "*.lock"))
    for lock in folder.glob(".*.lock"):
        lock.unlink()


def record_bucket(folder: Path) -> None:
    """Do the same with a Dask cluster that keeps its state in S3. Each object becomes a file."""
    with s3_bucket() as (bucket, options):
        with dask_cluster() as address:
            write_state({"target": address, "state_dir": URL, "storage_options": options})
        for key in bucket.keys(""):
            (path := folder / "bucket" / key).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"".join(bucket.download(key)))


def record_lesson_package(folder: Path) -> None:
    """Pack the lesson that ``lessons new`` writes."""
    lessons = [sys.executable, "-m", "superlearner", "lessons"]
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([*lessons, "new", "A full queue"], cwd=directory, check=True)
        subprocess.run([*lessons, "pack", "25", "--output", folder / "lesson.zip"], cwd=directory, check=True)


def write_state(connect: Mapping[str, Any], *export: Path, **variables: str) -> None:
    subprocess.run(
        [sys.executable, "-", json.dumps(connect), *export],
        input=(HERE / "write_state.py").read_bytes(),
        cwd="/",  # code pickled by value records its working directory
        env=os.environ | variables,
        check=True,
    )


def is_kind(text: str) -> bool:
    """Return whether a string is a kind of event, which is the case if the views have a sentence for it.

    >>> is_kind("node_lost"), is_kind("least_loaded")
    (True, False)
    """
    return text in SENTENCES and "/" not in text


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
        os.environ["SUPERLEARNER_RUNTIME_DIR"] = (
            runtime  # do not connect to a cluster that is already running
        )
        record(HERE / sys.argv[1])
