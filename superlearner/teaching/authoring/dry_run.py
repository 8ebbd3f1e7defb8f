"""``lessons check --run``: run each lesson in a child process, on a simulated cluster and in a scratch folder."""

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import prepare_scratch

#: Seconds that one cell, or one case of an exercise, may take.
STEP_LIMIT = 120.0


def simulated_complaints(
    lessons: Iterable[Lesson], warn: Callable[[str], object] = lambda _warning: None
) -> list[str]:
    """Run the cells, predictions and exercises of `lessons`; return the problems, each with file and line.

    `warn` gets each warning with which a worked solution has passed.
    """
    return [problem for lesson in lessons if lesson.name not in REAL_ONLY for problem in _run(lesson, warn)]


def _run(lesson: Lesson, warn: Callable[[str], object]) -> list[str]:
    with tempfile.TemporaryDirectory(prefix="superlearner-check-") as scratch:
        report, errors, notebooks = (Path(scratch) / name for name in ("report", "errors", "notebooks"))
        report.touch()
        folder = lesson.folder.absolute()
        environment = prepare_scratch(lesson, notebooks)
        with (
            errors.open("wb") as stderr,
            subprocess.Popen(
                [sys.executable, "-m", "superlearner.teaching.authoring.dry_run_main", folder, report],
                cwd=notebooks,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=stderr,
            ) as child,
        ):
            code = _wait(child, report)
        entries = [json.loads(line) for line in report.read_text("utf-8").splitlines()]
        for kind, text in entries:
            if kind == "warning":
                warn(text)
        problems = [text for kind, text in entries if kind == "problem"]
        if ["done", ""] not in entries:
            place = [f"{lesson.name}/lesson.md:1", *(text for kind, text in entries if kind == "step")][-1]
            last_error = "".join(errors.read_text("utf-8", errors="replace").splitlines()[-1:])
            problems.append(
                f"{place}: this did not finish within {STEP_LIMIT:g} s, so the rest was not checked."
                if code is None
                else f"{place}: Python exited with code {code}, so the rest was not checked. {last_error}".strip()
            )
        return list(dict.fromkeys(problems))


def _wait(child: subprocess.Popen[bytes], report: Path) -> int | None:
    """Return the exit code of `child`; kill it and return None once `report` has not grown for `STEP_LIMIT`."""
    size = 0
    since = time.monotonic()
    try:
        while time.monotonic() - since < STEP_LIMIT:
            try:
                return child.wait(0.25)
            except subprocess.TimeoutExpired:
                if (now := report.stat().st_size) != size:
                    size = now
                    since = time.monotonic()
        return None
    finally:
        child.kill()
