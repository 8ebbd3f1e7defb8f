"""A handed-in file, and what can be learnt about it without running it."""

import re
from contextlib import suppress
from pathlib import Path

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.lesson import Lesson, LessonNotFound, all_lessons, find_lessons
from superlearner.teaching.export.homes import course_notebooks
from superlearner.teaching.grading.kernel_history import undefined
from superlearner.teaching.learner.current_copy import lesson_of, named_lesson
from superlearner.teaching.loader.source import read_cells, saved_passes
from superlearner.teaching.submissions.platforms import Student
from superlearner.teaching.submissions.starter import challenges, exercises, starter_file

#: The names of code files, also as a browser or an editor on Windows saves them.
CODE = re.compile(r"\.(py|ipynb)(\.txt|\.json)?$", re.IGNORECASE)
_IMPORTED = re.compile(r"^[ \t]*(?:from|import)\s+(\w+)", re.MULTILINE)
_BLANK = re.compile(r"""(?<![\w"'])\.\.\.(?![\w"'])""")


@immutable
class Handout:
    """What the students were given."""

    lesson: str
    #: The names that the exercises define.
    wanted: frozenset[str]
    #: The cells of the notebook, the starter as a Python file, and the modules of all lessons.
    sources: frozenset[str]
    #: The starters of the challenges. Leaving one as it is does not make a file less complete.
    optional: frozenset[str] = frozenset()
    #: The lessons and other notebooks that a student may have. Of two that share a number, the one meant is first.
    known: tuple[str, ...] = ()

    @classmethod
    def of(cls, lesson: Lesson) -> Handout:
        """Read a lesson."""
        lessons = _known_lessons(lesson)
        sources = [starter_file(lesson), *(lesson.cut(cell, solution=False) for cell in lesson.cells())]
        # A later lesson may come with a module that solves this one.
        modules = (path for one in lessons for path in one.folder.glob("*.py"))
        sources += [path.read_text("utf-8", errors="replace") for path in modules]
        wanted = frozenset(one.defines for one in exercises(lesson).values())
        ids = challenges(lesson)
        optional = [
            lesson.cut(cell, solution=False).strip() for cell in lesson.cells() if cell.exercise in ids
        ]
        known = (*(one.name for one in lessons), *sorted(map(stem, course_notebooks())))
        return cls(lesson.name, wanted, frozenset(map(str.strip, sources)), frozenset(optional), known)

    def lesson_of(self, code: str, name: str) -> str:
        """Return the lesson that a file belongs to, even an unknown one; empty if it belongs to none."""
        return lesson_of(code, name, [*self.known, self.lesson]) or named_lesson(code)


def _known_lessons(lesson: Lesson) -> list[Lesson]:
    """Return the lessons of this machine, with those of a teacher before those of the course."""
    lessons = [lesson, *find_lessons(lesson.folder.parent)]
    with suppress(LessonNotFound):  # an autograder has no course
        lessons += all_lessons()
    return sorted(dict.fromkeys(lessons), key=lambda one: one.part is not None)


@immutable
class Outline:
    """The facts about a code file that are kept in memory in place of its text."""

    #: The exercises' names that it defines, as opposed to imports.
    defines: frozenset[str] = frozenset()
    #: Whether it defines one, or checks a solution under another name.
    is_solution: bool = False
    imports: frozenset[str] = frozenset()
    #: How often a starter's ``...`` occurs.
    blanks: int = 0
    #: Whether it has no code but the handout's.
    is_untouched: bool = False
    #: Whether it belongs to the handout's lesson.
    is_copy: bool = False
    #: The lesson that it belongs to, unless that is the handout's.
    other_lesson: str = ""
    #: The titles of the exercises whose saved check has passed.
    passed: frozenset[str] = frozenset()
    #: Equal for files with the same code.
    fingerprint: int = 0

    @property
    def is_worked(self) -> bool:
        """Whether it has the student's own work on the handout's lesson."""
        return self.is_solution and not (self.is_untouched or self.other_lesson)


def outline(path: Path, handout: Handout, name: str = "") -> Outline:
    """Read a code file, whose original has the file name `name`.

    Raises
    ------
    Unreadable
        If it is neither Python source nor a notebook.
    """
    cells = read_cells(path).values()
    code = "\n".join(cells)
    defines = handout.wanted & undefined(code)
    lesson = handout.lesson_of(code, name if path.suffix == ".ipynb" else "")
    return Outline(
        defines=defines,
        is_solution=bool(defines) or "q.check(" in code,
        imports=frozenset(_IMPORTED.findall(code)),
        blanks=sum(len(_BLANK.findall(cell)) for cell in cells if cell.strip() not in handout.optional),
        is_untouched=handout.sources.issuperset(filter(None, map(str.strip, cells))),
        is_copy=lesson == handout.lesson,
        other_lesson="" if lesson == handout.lesson else lesson,
        passed=saved_passes(path),
        fingerprint=hash(code),
    )


@immutable
class File:
    """One file of a download."""

    #: The name by which the teacher finds it.
    origin: str
    #: Its path below the given folder or archive, or below the student's own.
    parts: tuple[str, ...]
    copy: Path
    #: Why it cannot be read, as the rest of a sentence that starts with its name.
    problem: str
    outline: Outline
    modified: tuple[int, ...]
    #: The student and the attempt, if a platform has named them.
    owner: Student | None = None

    @property
    def is_code(self) -> bool:
        """Whether it is meant to be a Python file or a notebook."""
        return CODE.search(self.copy.name) is not None

    @property
    def name(self) -> str:
        """Its path, for a note."""
        return "/".join(self.parts)

    @property
    def stem(self) -> str:
        """Its own name without the extension."""
        return stem(self.parts[-1])

    @property
    def attempt(self) -> int:
        """Higher for a later upload; 0 if unknown."""
        return self.owner.attempt if self.owner else 0

    @property
    def entry(self) -> str:
        """The first part of its path, with a slash if that is a folder."""
        is_folder = len(self.parts) > 1 and not self.parts[0].lower().endswith(".zip")
        return self.parts[0] + ("/" if is_folder else "")


def stem(name: str) -> str:
    """Return a name without the extension of a code file or an archive."""
    return CODE.sub("", re.sub(r"(?i)\.zip$", "", name)) or name
