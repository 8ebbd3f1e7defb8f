"""A lesson is a folder ``lessons/NN_topic``: ``lesson.md`` (the notebook as text) and ``check.py`` (its checks).

The text holds the worked solution and the learner's starter side by side:

>>> cell = '''
... def double(n):
...     ### BEGIN SOLUTION
...     return 2 * n
...     ### END SOLUTION
...     ### BEGIN STARTER
...     # return ...
...     ### END STARTER
... '''
>>> print(starter(cell).strip())
def double(n):
    return ...
>>> print(solved(cell).strip())
def double(n):
    return 2 * n

The markers are nbgrader's. nbgrader itself needs a server and a database, and has no starters.
"""

import importlib.util
import os
import re
import sys
import traceback
from collections import Counter
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from types import ModuleType
from typing import Any

from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Exercise, Prediction, Question
from superlearner.teaching.definition.course import (
    FIRST_OWN_NUMBER,
    LATER_PARTS,
    added_folder,
    course_folder,
    is_called,
    number_of,
    reading_order,
)
from superlearner.teaching.definition.lesson_files import LESSONS_VARIABLE, RECORDINGS, notebook_files
from superlearner.teaching.definition.lesson_modules import NOT_IN_CODE_VIEW, importing_from
from superlearner.teaching.definition.lesson_text import Cell, UnreadableOptions, prose, read_cells

#: A line with a marker, in any comment style. One in quotes is a string or a mention.
MARKER = re.compile(r"""(?:[^\w"'`]|_)*(BEGIN|END)\s+(SOLUTION|STARTER)(?:[^\w"'`]|_)*$""", re.IGNORECASE)
#: Markers of other tools, which would not be cut: nbgrader's tests, and those of otter-grader.
_FOREIGN = re.compile(r"\s*#+\s*((BEGIN|END)\s+[A-Z]{4}|SOLUTION\b)")


class LessonNotFound(SuperlearnerError):
    """No lesson with that name was found."""

    code = "lesson_not_found"
    advice = (
        "Install a teacher's lesson with `superlearner lessons add FILE`. "
        "For lessons of your own, work below the folder that holds `lessons`, "
        f"or set {LESSONS_VARIABLE} to the lessons folder."
    )


class InvalidLesson(SuperlearnerError, ValueError):
    """A lesson's text or checks are inconsistent. The message is meant for the lesson's author."""

    code = "invalid_lesson"
    #: The offending line of the cell, counted from 0.
    line: int = 0


class NoWorkedSolution(SuperlearnerError):
    """The lesson was shared without its worked solutions."""

    code = "no_worked_solution"


def _invalid(message: str, line: int) -> InvalidLesson:
    """Return an error about one line of a cell."""
    error = InvalidLesson(message)
    error.line = line
    return error


@dataclass(frozen=True)
class Lesson:
    """One lesson on disk. Its text and checks are loaded on demand."""

    folder: Path

    @property
    def name(self) -> str:
        """The folder's name, such as ``01_a_process_that_dies``."""
        return self.folder.name

    @property
    def part(self) -> int | None:
        """The part of the course, 1 to 4; None for other notebooks, such as the museum or a teacher's lesson."""
        for part, names in LATER_PARTS.items():
            if self.name in names:
                return part
        return 1 if "01" < self.name < "13" and (course_folder() / "lessons" / self.name).is_dir() else None

    @property
    def is_published(self) -> bool:
        """Whether it is a lesson of the course, or a copy with the same text, whose solutions are public anyway."""
        if (number_of(self.name) or 0) >= FIRST_OWN_NUMBER:  # in a source tree, it lies among the course's
            return False
        released = Lesson(course_folder() / "lessons" / self.name)
        return (released.folder / "lesson.md").is_file() and released.text() == self.text()

    @property
    def has_solutions(self) -> bool:
        """False for a copy that was made with ``--without-solutions``. Its exercises' cells hold only the starters."""
        return not (self.folder / RECORDINGS).exists()

    @property
    def title(self) -> str:
        """The first heading of the text."""
        headings = (re.match(r"#\s+(.+)", line) for _, line in prose(self.text()))
        return next((heading[1].strip() for heading in headings if heading), self.name)

    def text(self) -> str:
        """Return ``lesson.md``.

        Raises
        ------
        InvalidLesson
            If the file is not UTF-8.
        """
        try:
            return (self.folder / "lesson.md").read_text(encoding="utf-8-sig")
        except UnicodeDecodeError as error:
            line = error.object.count(b"\n", 0, error.start) + 1
            raise InvalidLesson(
                f"{self.name}/lesson.md:{line}: this is not UTF-8: open the file in your editor and save it as UTF-8."
            ) from None

    def cells(self) -> list[Cell]:
        """Read ``lesson.md``.

        Raises
        ------
        InvalidLesson
            If the options of a cell cannot be read.
        """
        text = self.text()
        cells = list[Cell]()
        try:
            cells.extend(read_cells(text))
        except (UnreadableOptions, AttributeError, TypeError) as error:  # the latter: YAML of the wrong shape
            after = max((cell.line for cell in cells), default=1)
            lines = enumerate(text.splitlines()[after - 1 :], after)
            line = next((number for number, line in lines if re.match(r"[`~]+\{\w+-cell\}", line)), after)
            raise InvalidLesson(
                f"{self.name}/lesson.md:{line}: the options of this cell cannot be read: {error}"
            ) from None
        return cells

    def place(self, file: str, *texts: str, occurrence: int = 0) -> str:
        """Return ``lesson/file:line`` for a line of one of the lesson's files that contains any of `texts`."""
        lines = (self.folder / file).read_text("utf-8", errors="replace").splitlines()
        numbers = [number for number, line in enumerate(lines, 1) if any(text in line for text in texts)]
        numbers = numbers or [1]
        return f"{self.name}/{file}:{numbers[min(occurrence, len(numbers) - 1)]}"

    def locate(self, error: BaseException, *copies: Path) -> str | None:
        """Return ``lesson/file:line`` for the last line of the lesson that led to `error`; None if there is none.

        `copies` are folders with copies of the lesson's files.
        """
        frames = [(frame.filename, frame.lineno) for frame in traceback.extract_tb(error.__traceback__)]
        if isinstance(error, SyntaxError) and error.filename:
            frames.append((error.filename, error.lineno))
        for file, line in reversed(frames):
            for folder in (self.folder.absolute(), *copies):
                if Path(file).absolute().is_relative_to(folder) and not file.startswith("<"):
                    return f"{self.name}/{Path(file).absolute().relative_to(folder).as_posix()}:{line}"
        return None

    def cut(self, cell: Cell, *, solution: bool) -> str:
        """Return the source of a cell as the learner gets it, or with its worked solution.

        Raises
        ------
        InvalidLesson
            If its markers are unbalanced; the message names the line.
        """
        if cell.kind != "code":
            return cell.source
        try:
            return solved(cell.source) if solution else starter(cell.source)
        except InvalidLesson as error:
            raise InvalidLesson(f"{self.name}/lesson.md:{cell.line + error.line}: {error}") from None

    def questions(self) -> dict[str, Question]:
        """Return the questions of ``check.py`` by id, in their order; none without that file.

        Raises
        ------
        InvalidLesson
            If ``check.py`` cannot be run, or does not define valid questions; the message names the line.
        """
        if not (self.folder / "check.py").exists():
            return {}
        declared = getattr(self.module("check.py"), "QUESTIONS", None)
        if not isinstance(declared, tuple) or not all(isinstance(one, Question) for one in declared):
            raise InvalidLesson(
                f"{self.place('check.py', 'QUESTIONS')}: check.py must define QUESTIONS, a tuple of "
                "Exercise, Prediction, Recall, ChartQuestion, Challenge and Puzzle."
            )
        twice = [id for id, times in Counter(question.id for question in declared).items() if times > 1]
        if twice:
            place = self.place("check.py", f'"{twice[0]}"', repr(twice[0]), occurrence=1)
            raise InvalidLesson(f"{place}: there are two questions with the id {twice[0]!r}.")
        return {one.id: replace(one, lesson=self) if isinstance(one, Challenge) else one for one in declared}

    def declared(self, name: str) -> Any:
        """Return an optional tuple of ``check.py``; it is empty if the name or the file is missing."""
        if not (self.folder / "check.py").exists():
            return ()
        return getattr(self.module("check.py"), name, ())

    def solution(self, exercise: str) -> str:
        """Return the worked solution of one exercise as source.

        Raises
        ------
        InvalidLesson
            If no cell is tagged with that exercise.
        """
        for cell in self.cells():
            if cell.exercise == exercise:
                return solved(cell.source)
        raise InvalidLesson(f"No cell of {self.name} is tagged exercise-{exercise}.")

    def usual_choice(self, prediction: str) -> str | None:
        """Return the choice that the solved lesson makes for a prediction; None if it makes none."""
        chosen = re.search(rf"""q\.predict\(["']{re.escape(prediction)}["'], ["'](\w+)["']""", self.text())
        return chosen[1] if chosen else None

    def importing(self) -> AbstractContextManager[None]:
        """Return a block in which the lesson's own modules can be imported; all code in it gets the same copies."""
        return importing_from(self.folder.absolute(), self._is_imported_by_a_cell)

    def _is_imported_by_a_cell(self, module: str) -> bool:
        return any(name.startswith((f"{module}.py", f"{module}/")) for name in notebook_files(self))

    def module(self, file: str) -> ModuleType:
        """Run one of the lesson's Python files, and return it as a module.

        Raises
        ------
        InvalidLesson
            If it cannot be run; the message names the line.
        """
        path = self.folder / file
        module_name = f"superlearner_lesson_{self.name}"
        spec = importlib.util.spec_from_file_location(module_name, path)
        if spec is None or spec.loader is None:
            raise InvalidLesson(f"{path} cannot be imported.")
        module = importlib.util.module_from_spec(spec)
        vars(module)[NOT_IN_CODE_VIEW] = True
        sys.modules[module_name] = module
        try:
            with self.importing():
                spec.loader.exec_module(module)
        except Exception as error:
            place = self.locate(error) or f"{self.name}/{file}:1"
            raise InvalidLesson(f"{place}: {type(error).__name__}: {error}") from error
        finally:
            # Its classes are then sent by value, and a reply keeps its class if this file runs again.
            sys.modules.pop(module_name, None)
        return module


def starter(source: str) -> str:
    """Return `source` as the learner gets it: solutions cut out, starters uncommented.

    Raises
    ------
    InvalidLesson
        If the markers are not paired, or a starter line is not a comment.
    """
    return _strip(source, keep="STARTER")


def solved(source: str) -> str:
    """Return `source` with the worked solution, and without the starters."""
    return _strip(source, keep="SOLUTION")


def _strip(source: str, *, keep: str) -> str:
    kept: list[str] = []
    inside: str | None = None
    for number, line in enumerate(source.splitlines()):
        marker = MARKER.match(line.upper())
        if marker is not None:
            inside = _step_over(marker.group(1), marker.group(2), inside, line, number)
        elif _FOREIGN.match(line):
            raise _invalid(
                f"{line.strip()!r} is a marker of another tool: what it hides would reach the learner. Write "
                "### BEGIN SOLUTION ... ### END SOLUTION, and put what tests it into check.py.",
                number,
            )
        elif inside is None or (inside == keep == "SOLUTION"):
            kept.append(line)
        elif inside == keep:
            kept.append(_uncomment(line, number))
    if inside is not None:
        raise InvalidLesson(f"A cell ends inside its {inside.lower()}: ### END {inside} is missing.")
    return "\n".join(kept)


def _step_over(edge: str, part: str, inside: str | None, line: str, number: int) -> str | None:
    if (edge == "BEGIN") == (inside is None) and (edge == "BEGIN" or part == inside):
        return part if edge == "BEGIN" else None
    raise _invalid(
        f"{line.strip()!r} is unmatched: write ### BEGIN {part} ... ### END {part}, not nested.", number
    )


def _uncomment(line: str, number: int) -> str:
    match = re.fullmatch(r"(\s*)#(?: (.*))?", line)
    if match is None:
        raise _invalid(
            f"The starter's line {line!r} must be a comment, so that the solved lesson does not run it.",
            number,
        )
    return f"{match.group(1)}{match.group(2) or ''}".rstrip()


def lessons_folder(start: Path | None = None) -> Path:
    """Return the folder that holds the lessons.

    The search order is: the environment variable ``SUPERLEARNER_LESSONS``; a folder ``lessons`` in
    `start` (default: the working directory) or any folder above it; the lessons that come with the package.

    Raises
    ------
    LessonNotFound
        If there is none; the message lists the places that were searched.
    """
    named = os.environ.get(LESSONS_VARIABLE)
    if named:
        folder = Path(named).expanduser()
        if not find_lessons(folder):
            raise LessonNotFound(f"{LESSONS_VARIABLE}={named!r} contains no lessons.")
        return folder
    begin = (start or Path.cwd()).resolve()
    for above in (begin, *begin.parents):
        if any(map(_is_ours, find_lessons(above / "lessons"))):
            return above / "lessons"
    packaged = course_folder() / "lessons"
    if find_lessons(packaged):
        return packaged
    raise LessonNotFound(f"No lessons were found above {begin} or in the package ({packaged}).")


def find_lesson(name: str, start: Path | None = None) -> Lesson:
    """Return the lesson called `name`, which may be its number alone, such as ``"01"`` or ``"1"``.

    The lessons of `lessons_folder` are searched first, then those of the course, then the added ones. A number that
    a teacher's lesson shares with one of a later part means the teacher's.

    Raises
    ------
    LessonNotFound
        If there is no such lesson; the message lists those there are.
    """
    for lesson in in_search_order(start):
        if is_called(lesson.name, str(name)):
            return lesson
    known = ", ".join(lesson.name for lesson in all_lessons(start))
    raise LessonNotFound(
        f"There is no lesson {name!r} in {lessons_folder(start)} or the course; there are: {known}."
    )


def find_lessons(folder: Path) -> list[Lesson]:
    """Return all lessons in `folder`, in reading order."""
    names = (path.parent.name for path in folder.glob("*/lesson.md"))
    return [Lesson(folder / name) for name in sorted(names, key=reading_order)]


def all_lessons(start: Path | None = None) -> list[Lesson]:
    """Return every lesson that `find_lesson` finds, in reading order."""
    found = {lesson.name: lesson for lesson in reversed(_by_precedence(start))}
    return [found[name] for name in sorted(found, key=reading_order)]


def in_search_order(start: Path | None = None) -> list[Lesson]:
    """Return the lessons in the order in which `find_lesson` tries them."""
    return sorted(_by_precedence(start), key=lambda lesson: lesson.part in (2, 3))


def _by_precedence(start: Path | None) -> list[Lesson]:
    folders = (lessons_folder(start), course_folder() / "lessons", added_folder())
    return [lesson for folder in folders for lesson in find_lessons(folder)]


def _is_ours(lesson: Lesson) -> bool:
    """Return whether a ``lesson.md`` is for this tool: its lesson has a number, checks or code cells."""
    if re.match(r"\d+_", lesson.name) or (lesson.folder / "check.py").exists():
        return True
    try:
        return b"{code-cell}" in (lesson.folder / "lesson.md").read_bytes()
    except OSError:  # another user's
        return False


def describe(lesson: Lesson) -> dict[str, Any]:
    """Return a lesson's row for ``superlearner lessons list``; a broken lesson's title is its error."""
    try:
        title = lesson.title
        questions = lesson.questions().values()
    except InvalidLesson as error:
        return {"name": lesson.name, "title": f"cannot be read: {error}", "exercises": 0, "predictions": 0}
    return {
        "name": lesson.name,
        "title": title,
        "exercises": sum(isinstance(one, Exercise) and not isinstance(one, Challenge) for one in questions),
        "predictions": sum(isinstance(question, Prediction) for question in questions),
    }
