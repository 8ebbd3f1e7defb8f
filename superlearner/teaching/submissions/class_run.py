"""Grades many submissions in parallel, and keeps the finished ones until the whole class is done."""

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

import superlearner
from superlearner._util.paths import state_dir, write_private
from superlearner.teaching.definition.lesson_files import files_in
from superlearner.teaching.grading.parallel_jobs import jobs_that_fit
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.credit import with_credit
from superlearner.teaching.submissions.grader import Grade, Grader

#: The cores that one check on a real cluster keeps busy.
_CORES_OF_A_REAL_CHECK = 2

#: The longest wait in seconds before Ctrl-C takes effect.
_WAIT = 0.2


def default_jobs(grader: Grader) -> int:
    """Return how many submissions this machine can grade at once, if each uses all the memory that it may."""
    return jobs_that_fit(memory=grader.memory << 20, cores=_CORES_OF_A_REAL_CHECK if grader.real else 1)


class ClassRun:
    """One run over a class. It passes each submission's final grades to `finished`, and announces retries."""

    def __init__(
        self,
        grader: Grader,
        finished: Callable[[Submission, Sequence[Grade]], None],
        announce: Callable[[str], None],
    ) -> None:
        self._grader = grader
        self._finished = finished
        self._announce = announce
        self._folder = state_dir() / "grading"
        self._folder.mkdir(exist_ok=True)
        lesson = _digest([], files_in(grader.lesson.folder))
        self._settings = [
            superlearner.__version__,
            lesson,
            grader.seed,
            grader.timeout,
            grader.thorough,
            list(grader.exercises),
        ]
        #: Computed before a submission runs, because its code may write into its folder.
        self._names: dict[Submission, str] = {}

    def grade(self, submissions: Sequence[Submission], jobs: int) -> None:
        """Grade all that an interrupted run with the same files and settings has not."""
        waiting = [one for one in submissions if not self._finish_without_grading(one)]
        retries = {}
        with ThreadPoolExecutor(jobs) as pool:
            try:
                futures = {pool.submit(self._until_setback, one): one for one in waiting}
                for future in _as_completed(futures):
                    one = futures.pop(future)  # frees its feedback
                    result = future.result()
                    if isinstance(result, str):
                        retries[one] = result
                    else:
                        self._finish(one, result)
            except BaseException:
                self._grader.stop()
                pool.shutdown(cancel_futures=True)
                raise
        for one, setback in retries.items():
            self._announce(f"{one.student.name} {setback}, and is graded again alone.")
            self._finish(one, self._alone(one))

    def forget(self) -> None:
        """Delete the kept grades, once the marks are safe elsewhere."""
        for one in self._names:
            self._kept(one).unlink(missing_ok=True)

    def _finish(self, submission: Submission, grades: Sequence[Grade]) -> None:
        # Credit comes last, because a run may be interrupted or retried between any two exercises.
        self._finished(submission, list(with_credit(self._grader.exercises, grades)))

    def _finish_without_grading(self, submission: Submission) -> bool:
        if submission.refusal:
            self._finish(submission, self._grader.not_tried(submission.refusal))
            return True
        grades = self._load(submission)
        if not all(one.judged for one in grades):  # the cause may have been fixed
            self._kept(submission).unlink(missing_ok=True)
            return False
        is_finished = submission.file is None or len(grades) == len(self._grader.exercises)
        if is_finished:
            self._finish(submission, grades)
        return is_finished

    def _until_setback(self, submission: Submission) -> list[Grade] | str:
        """Return all grades, or how an exercise has failed if a busy machine can cause that."""
        assert submission.file is not None
        grades = self._load(submission)
        for one in self._grader.grade(submission.file, tuple(grades)):
            if one.timed_out:
                return "reached a time limit"
            if one.died:
                return "had a check killed"
            grades.append(one)
            self._save(submission, grades)
        return grades

    def _alone(self, submission: Submission) -> list[Grade]:
        assert submission.file is not None
        grades = self._load(submission)
        for one in self._grader.grade(submission.file, tuple(grades)):
            grades.append(one)
            self._save(submission, grades)
        return grades

    def _kept(self, submission: Submission) -> Path:
        """Return the file with a submission's grades so far. Any change to what decides them changes its name."""
        if submission not in self._names:
            files = {
                path.relative_to(submission.folder).as_posix(): path
                for path in sorted(submission.folder.rglob("*"))
                if path.is_file()
            }
            self._names[submission] = _digest(
                [*self._settings, asdict(submission.student), submission.origin], files
            )
        return self._folder / f"{self._names[submission]}.json"

    def _save(self, submission: Submission, grades: Iterable[Grade]) -> None:
        write_private(self._kept(submission), json.dumps([asdict(one) for one in grades]))

    def _load(self, submission: Submission) -> list[Grade]:
        with suppress(OSError, ValueError, TypeError):  # there is none, or it is damaged
            return [Grade(**one) for one in json.loads(self._kept(submission).read_bytes())]
        return []


def _as_completed[T](futures: Iterable[Future[T]]) -> Iterator[Future[T]]:
    """Like `concurrent.futures.as_completed`, whose wait Ctrl-C cannot interrupt on Windows."""
    pending = list(futures)
    while pending:
        done = wait(pending, _WAIT, FIRST_COMPLETED).done
        yield from (future for future in pending if future in done)
        pending = [future for future in pending if future not in done]


def _digest(values: Sequence[object], files: Mapping[str, Path]) -> str:
    contents = {name: hashlib.sha256(path.read_bytes()).hexdigest() for name, path in files.items()}
    return hashlib.sha256(json.dumps([values, contents]).encode()).hexdigest()
