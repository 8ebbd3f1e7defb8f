"""Grades a submission: each exercise in a child process, with limits that contain accidents but not attackers."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from html import escape
from pathlib import Path
from textwrap import indent

import psutil

from superlearner._util.simulated_mode import linux_features, simulated_mode
from superlearner.errors import Unsupported
from superlearner.teaching.authoring.lesson_files import prepare_scratch
from superlearner.teaching.check import Exercise, Outcome, Verdict
from superlearner.teaching.course import REAL_ONLY, needs_real_cluster
from superlearner.teaching.grading.printed import shortened
from superlearner.teaching.lesson import Lesson
from superlearner.teaching.submissions.starter import exercises
from superlearner.teaching.ui.feedback import Shown, show_verdict

#: MiB of memory that each process may use, and of output that an exercise may print.
MEMORY_LIMIT = 1024
OUTPUT_LIMIT = 8


@dataclass(frozen=True)
class Grade:
    """The result of one exercise."""

    id: str
    title: str
    outcome: Outcome
    message: str
    mistake: str | None
    #: The full feedback, as text and as HTML.
    feedback: str
    html: str

    @classmethod
    def of(cls, exercise: Exercise, shown: Shown) -> Grade:
        """Convert a displayed verdict."""
        verdict = shown.verdict
        assert verdict is not None
        result = verdict.outcome, verdict.message, verdict.mistake
        return cls(exercise.id, exercise.title, *result, shown.text, shown.html)


def grade(lesson: Lesson, file: Path, *, seed: int, timeout: float) -> Iterator[Grade]:
    """Yield the grade of each exercise; `timeout` is the seconds that one may take."""
    real = lesson.name in REAL_ONLY
    if real and (simulated_mode() or not all(linux_features().values())):
        raise Unsupported(needs_real_cluster(lesson.name))
    failed: list[str] = []
    for exercise in exercises(lesson).values():
        with tempfile.TemporaryDirectory(prefix="grade-", ignore_cleanup_errors=True) as name:
            scratch = Path(name)
            work = scratch / "work"
            output = scratch / "output"
            result = scratch / "result"
            job = [lesson.folder.absolute(), exercise.id, file.absolute(), result, seed, timeout, *failed]
            # A cluster that is killed leaves its temporary files.
            environment = prepare_scratch(lesson, work, real=real) | {"TMPDIR": name, "PYTHONUNBUFFERED": "1"}
            with output.open("wb") as sink:
                child = psutil.Popen(
                    [sys.executable, "-m", "superlearner.teaching.submissions.grader_main", *map(str, job)],
                    cwd=work,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=sink,
                    stderr=sink,
                    start_new_session=True,
                )
            stopped = _supervise(child, output, timeout)
            if result.exists():
                one = Grade(**json.loads(result.read_bytes()))
            else:
                one = Grade.of(exercise, show_verdict(Verdict(exercise.id, "crashed", stopped), exercise))
            with output.open(encoding="utf-8", errors="replace") as printed:
                one = _with_output(one, shortened(printed.read(OUTPUT_LIMIT << 20).rstrip()))
        if one.outcome != "passed":
            failed.append(one.id)
        yield one


def _with_output(one: Grade, printed: str) -> Grade:
    if not printed:
        return one
    text = f"\n  Other output:\n{indent(printed, '    ')}"
    html = f"Other output:<pre>{escape(printed)}</pre>"
    return replace(one, feedback=one.feedback + text, html=one.html + html)


def _supervise(child: psutil.Popen, output: Path, timeout: float) -> str:
    """Wait until `child` exits or exceeds a limit, and return which. Kill all processes that it has started."""
    deadline = time.monotonic() + timeout
    started = {psutil.Process(child.pid)}
    try:
        while True:
            with suppress(psutil.TimeoutExpired):
                return f"Python exited with code {child.wait(0.1)} before the check had finished."
            with suppress(psutil.Error):  # one has just exited
                alive = [child, *child.children(recursive=True)]
                started.update(alive)
                if any(process.memory_info().rss > MEMORY_LIMIT << 20 for process in alive):
                    return f"Your code used more than {MEMORY_LIMIT} MiB of memory, and was stopped."
            if output.stat().st_size > OUTPUT_LIMIT << 20:
                return f"Your code printed more than {OUTPUT_LIMIT} MiB, and was stopped."
            if time.monotonic() > deadline:
                return f"The check did not finish within {timeout:g} s. Does a loop in your code never end?"
    finally:
        with suppress(OSError, AttributeError):  # Windows has no process groups
            os.killpg(child.pid, signal.SIGKILL)
        for process in started:
            with suppress(psutil.Error):
                process.kill()
        child.wait()
