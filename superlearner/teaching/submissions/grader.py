"""Grades a submission: each exercise in a child process, with limits that contain accidents but not attackers.

For a single file on Linux, the additional runs of a protocol's thorough search are divided among the cores, on a real
cluster that the grader starts for itself. A class already keeps the cores busy, so each search stays in one process.
"""

import json
import subprocess
import tempfile
import threading
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from html import escape
from pathlib import Path
from textwrap import indent

import psutil

from superlearner._util.assertions import require_assertions
from superlearner._util.os_compat.features import linux_features
from superlearner._util.os_compat.process_trees import ProcessTree
from superlearner._util.simulated_mode import simulated_mode
from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise, Outcome, Verdict
from superlearner.teaching.definition.course import REAL_ONLY, needs_real_cluster
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import prepare_scratch
from superlearner.teaching.grading.printed import shortened
from superlearner.teaching.loader.source import Unreadable, read_cells
from superlearner.teaching.submissions.environment import needed_variables
from superlearner.teaching.submissions.judged_code import CODE_LIMIT, within_limit
from superlearner.teaching.submissions.starter import challenges, exercises
from superlearner.teaching.ui.feedback import Shown, show_verdict

#: MiB of memory that each process may use, and of output that an exercise may print.
MEMORY_LIMIT = 1024
OUTPUT_LIMIT = 8
#: How often a check is run if its process dies, as when the system kills it for lack of memory.
_TRIES = 2
#: How the messages of all time limits end, both here and within a check.
_TIMED_OUT = "never end?"
#: What precedes the part of the feedback that is not about the verdict.
_OTHER_OUTPUT = "\n  Other output:\n"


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
    #: Whether the solution equals the worked one, apart from comments and layout.
    equals_worked: bool = False
    #: Why a failure may not be the student's fault, as a sentence for the teacher.
    doubt: str = ""
    #: Whether the check's process has died, without the grader stopping it.
    died: bool = False
    #: False if the outcome says nothing about the solution: a package is missing, or our own code has failed.
    judged: bool = True
    #: The student's code that was judged.
    code: str = ""

    @classmethod
    def of(cls, exercise: Exercise, shown: Shown) -> Grade:
        """Convert a displayed verdict."""
        verdict = shown.verdict
        assert verdict is not None
        result = verdict.outcome, verdict.message, verdict.mistake
        return cls(exercise.id, exercise.title, *result, shown.text, shown.html)

    @classmethod
    def unchecked(cls, exercise: Exercise, outcome: Outcome, message: str) -> Grade:
        """Return the grade of an exercise whose check has not run to its end."""
        return cls.of(exercise, show_verdict(Verdict(exercise.id, outcome, message), exercise))

    def brief(self) -> Grade:
        """Return this grade without its feedback, which for a whole class would fill the memory."""
        return replace(self, feedback=_TIMED_OUT if self.timed_out else "", html="", code="")

    @property
    def timed_out(self) -> bool:
        """Whether the exercise has failed at a time limit, which a busy machine can cause."""
        return self.outcome != "passed" and _TIMED_OUT in self.feedback.partition(_OTHER_OUTPUT)[0]


class Stopped(Exception):
    """`Grader.stop` was called while an exercise was being graded."""


class Grader:
    """Grades submissions to one lesson. Several threads may use it at once.

    `timeout` is the seconds that one exercise may take, and `memory` the MiB that each process may use.
    `thorough` is as for ``q.check``; with `all_cores`, such a search uses a real cluster if this machine can run one.
    """

    def __init__(
        self,
        lesson: Lesson,
        *,
        seed: int,
        timeout: float,
        memory: int | None = None,
        thorough: bool = False,
        all_cores: bool = False,
    ) -> None:
        can_be_real = not simulated_mode()
        require_assertions()
        self.real = lesson.name in REAL_ONLY
        if self.real and not can_be_real:
            raise Unsupported(needs_real_cluster(lesson.name))
        self.lesson = lesson
        self.exercises = exercises(lesson)
        self.seed = seed
        self.timeout = timeout
        self.memory = memory or MEMORY_LIMIT
        self.thorough = thorough
        self._all_cores = all_cores and can_be_real and all(linux_features().values())
        self._stopping = threading.Event()

    def include(self, named: Collection[str]) -> None:
        """Grade the challenges among these ids too. Call this before grading begins."""
        self.exercises = exercises(self.lesson, named)

    def grade(self, file: Path, done: Sequence[Grade] = ()) -> Iterator[Grade]:
        """Yield the grade of each exercise after those that are `done`."""
        failed = [one.id for one in done if one.outcome != "passed"]
        for exercise in list(self.exercises.values())[len(done) :]:
            one = self._grade_with_retry(exercise, file, failed)
            if one.outcome != "passed":
                failed.append(one.id)
            yield one

    def not_tried(self, message: str) -> list[Grade]:
        """Return the grades of a student who has handed in nothing to check."""
        return [Grade.unchecked(one, "not tried", message) for one in self.exercises.values()]

    def attempted_challenges(self, file: Path) -> Iterator[Grade]:
        """Yield feedback on the challenges that a file has tried, and that do not count towards its mark."""
        for challenge in challenges(self.lesson).values():
            if challenge.id not in self.exercises and _mentions(file, challenge.defines):
                one = self._grade_with_retry(challenge, file, [])
                if one.outcome != "not tried":
                    yield one

    def stop(self) -> None:
        """Kill the running checks. Their threads raise `Stopped`."""
        self._stopping.set()

    def _grade_with_retry(self, exercise: Exercise, file: Path, failed: list[str]) -> Grade:
        for _ in range(_TRIES):
            with tempfile.TemporaryDirectory(prefix="grade-", ignore_cleanup_errors=True) as scratch:
                one = self._grade_exercise(exercise, file, failed, Path(scratch))
            if not one.died:
                break
        return one

    def _grade_exercise(self, exercise: Exercise, file: Path, failed: list[str], scratch: Path) -> Grade:
        work = scratch / "work"
        output = scratch / "output"
        result = scratch / "result"
        code = scratch / "code"
        job = {
            "folder": str(self.lesson.folder.absolute()),
            "id": exercise.id,
            "file": str(file.absolute()),
            "result": str(result),
            "code": str(code),
            "seed": self.seed,
            "timeout": self.timeout,
            "failed": failed,
            "thorough": self.thorough,
            "all_cores": self._all_cores,
        }
        environment = prepare_scratch(self.lesson, work, real=self.real, inherited=needed_variables()) | {
            # A cluster that is killed leaves its files, and `connect` must not find the teacher's cluster.
            "TMPDIR": str(scratch),
            "SUPERLEARNER_RUNTIME_DIR": str(scratch / "run"),
            "SUPERLEARNER_STATE_DIR": str(scratch / "state"),
            "PYTHONUNBUFFERED": "1",
            "PYTHONIOENCODING": "utf-8:surrogateescape",  # a mark must not depend on the teacher's choice
            # A set of strings has the same order each time, also on Dask's workers, which would replace a 0.
            "PYTHONHASHSEED": "1",
        }
        command = ["-m", "superlearner.teaching.submissions.grader_main", json.dumps(job)]
        with (
            output.open("wb") as sink,
            closing(
                ProcessTree(
                    command, cwd=work, env=environment, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink
                )
            ) as tree,
        ):
            limit = self._supervise(tree.process, output)
        try:
            one = Grade(**json.loads(result.read_bytes()))
        except OSError, ValueError, TypeError:
            one = _unfinished(exercise, limit, tree.wait())
            with suppress(OSError), code.open(encoding="utf-8", errors="replace") as kept:
                one = replace(one, code=within_limit(kept.read(CODE_LIMIT + 1)))
        with output.open(encoding="utf-8", errors="replace") as printed:
            return _with_output(one, shortened(printed.read(OUTPUT_LIMIT << 20).rstrip()))

    def _supervise(self, child: subprocess.Popen[bytes], output: Path) -> str | None:
        """Wait until `child` exits, or return the limit that it has exceeded. Kill the processes seen meanwhile."""
        deadline = time.monotonic() + self.timeout
        started = set[psutil.Process]()
        try:
            while not self._stopping.is_set():
                with suppress(subprocess.TimeoutExpired):
                    child.wait(0.1)
                    return None
                with suppress(psutil.Error):  # one has just exited
                    root = psutil.Process(child.pid)
                    alive = [root, *root.children(recursive=True)]
                    started.update(alive)
                    if any(process.memory_info().rss > self.memory << 20 for process in alive):
                        return f"Your code used more than {self.memory} MiB of memory, and was stopped."
                if output.stat().st_size > OUTPUT_LIMIT << 20:
                    return f"Your code printed more than {OUTPUT_LIMIT} MiB, and was stopped."
                if time.monotonic() > deadline:
                    return f"The check did not finish within {self.timeout:g} s. Does a loop in your code never end?"
            raise Stopped
        finally:
            for process in started:  # a real cluster's are in other process groups
                with suppress(psutil.Error):
                    process.kill()


def _mentions(file: Path, name: str) -> bool:
    try:
        return any(name in cell for cell in read_cells(file).values())
    except Unreadable:  # the grades of its exercises say so
        return False


def _unfinished(exercise: Exercise, limit: str | None, exit_code: int) -> Grade:
    """Return the grade of a check that has written no result."""
    message = limit or f"Python exited with code {exit_code} before the check had finished."
    one = Grade.unchecked(exercise, "crashed", message)
    if limit is None and exit_code:
        return replace(
            one, died=True, doubt=f"The check was killed or crashed on every try (exit code {exit_code})."
        )
    if limit and not one.timed_out:
        return replace(one, doubt="The check reached the limit of memory or output.")
    return one


def _with_output(one: Grade, printed: str) -> Grade:
    if not printed:
        return one
    text = _OTHER_OUTPUT + indent(printed, "    ")
    html = f'<div class="output">Other output:<pre>{escape(printed)}</pre></div>'
    return replace(one, feedback=one.feedback + text, html=one.html + html)
