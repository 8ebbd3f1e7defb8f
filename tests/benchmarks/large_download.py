"""Measure what marking a large class costs besides its checks: ``python tests/benchmarks/large_download.py [SIZE]``.

The download has solved notebooks of lesson 21, each padded with 0.85 MB of outputs, which is what running one produces.
The command runs in this process, and every check is replaced by a pass.
"""

import contextlib
import json
import os
import sys
import tempfile
import time
import zipfile
from pathlib import Path
from unittest.mock import patch

import psutil
from click.testing import CliRunner

from superlearner.cli import main as command
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.submissions.grader import Grade, Grader


def write_download(size: int) -> None:
    lesson = find_lesson("21")
    cells = [{"cell_type": cell.kind, "source": lesson.cut(cell, solution=True)} for cell in lesson.cells()]
    cells[-1]["outputs"] = [{"data": {"text/html": ["x" * 846] * 1000}}]
    notebook = json.dumps({"cells": cells})
    with zipfile.ZipFile("class.zip", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for number in range(size):
            archive.writestr(f"student{number}_{1000 + number}_{9000 + number}_work.ipynb", notebook)
    Path("roster.csv").write_text("id,mark\n" + "".join(f"{1000 + number},\n" for number in range(size)))


def measure(size: int, options: str) -> None:
    resident = []

    def passes(_grader, exercise, *_):
        resident.append(psutil.Process().memory_info().rss)
        return Grade.unchecked(exercise, "passed", "")

    before = time.process_time()
    with patch.object(Grader, "_grade_exercise", passes):
        done = CliRunner().invoke(command, f"lessons grade 21 class.zip {options}")
    assert done.exit_code == 0, done.output
    assert f"Files: {size} graded" in done.stderr
    print(f"{options}: {time.process_time() - before:.0f} s of CPU, {max(resident) >> 20} MiB while grading")


def main(size: int = 500) -> None:
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        os.environ["SUPERLEARNER_STATE_DIR"] = str(Path(folder, "state"))
        write_download(size)
        measure(size, "--gradebook marks.csv")
        measure(size, "--roster roster.csv --column mark")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
