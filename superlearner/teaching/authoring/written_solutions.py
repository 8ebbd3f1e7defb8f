"""Finds the solutions that are marked outside code cells, and the markers that would withhold nothing."""

import re

from superlearner.teaching.definition.lesson import MARKER, InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_files import files_in
from superlearner.teaching.definition.lesson_text import prose

#: What is probably meant as a marker, such as those of nbgrader and otter-grader. In lower case, it must start a
#: comment or fill the line, so that an ordinary sentence does not count.
_WORDS = (
    r"((BEGIN|START|END)[\s_:{-]*(OF )?(SOLUTION|ANSWER|HIDDEN|MARK SCHEME|STARTER)S?"
    r"|SOLUTION[\s_:-]*(BEGIN|START|END)S?)"
)
_LIKE_MARKER = re.compile(
    rf"\b{_WORDS}\b|(?i:<!--\W*{_WORDS}\b|^\W*{_WORDS}\W*$|#\s*(BEGIN|END) SOLUTION\b)"
    r"|^\W*(BEGIN|END) SOL|(#|\*\*|<!--)\s*SOLUTION\b"
)
_CODE_SPAN = re.compile(r"`[^`]+`")


def written_solutions(lesson: Lesson) -> set[int]:
    """Return the numbers of the lines between markers outside code cells, which may enclose whole cells.

    Raises
    ------
    InvalidLesson
        If a marker is unmatched, not understood or outside ``lesson.md``, or if a pair encloses an exercise.
    """
    _refuse_markers_in_other_files(lesson)
    text = lesson.text()
    cells = [cell for cell in lesson.cells() if cell.kind == "code"]
    in_code = {cell.line + offset for cell in cells for offset in range(len(cell.source.splitlines()))}
    unfenced = {number for number, _ in prose(text)}
    found: set[int] = set()
    begin = 0
    for number, line in enumerate(text.splitlines(), 1):
        marker = MARKER.match(line.upper())
        if marker and number in in_code:
            continue
        if not marker or marker[2] != "SOLUTION":
            if not begin and (
                _LIKE_MARKER.search(_CODE_SPAN.sub("code", line)) or MARKER.match(line.replace("`", ""))
            ):
                raise _invalid(lesson, number, f"the marker in {line.strip()!r} is not understood")
        elif marker[1] == "BEGIN" and not begin:
            begin = number
        elif marker[1] == "END" and begin and (begin in unfenced) == (number in unfenced):
            found.update(range(begin, number + 1))
            begin = 0
        else:
            raise _invalid(lesson, number, f"{line.strip()!r} is unmatched")
    if begin:
        raise _invalid(lesson, begin, "this solution has no END SOLUTION that is understood")
    for cell in cells:
        if cell.exercise and cell.line in found:
            raise _invalid(lesson, cell.line, f"the whole exercise {cell.exercise} is inside a solution")
    return found


def _invalid(lesson: Lesson, line: int, problem: str) -> InvalidLesson:
    return InvalidLesson(
        f"{lesson.name}/lesson.md:{line}: {problem}, so nothing was written. Put ### BEGIN SOLUTION before each "
        "solution and ### END SOLUTION after it, on lines of their own and not nested."
    )


def _refuse_markers_in_other_files(lesson: Lesson) -> None:
    for name, path in files_in(lesson.folder).items():
        # A copy may have been given any further suffix, as in "lesson.md.copy".
        if name == "lesson.md" or {".py", ".md", ".txt"}.isdisjoint(
            re.findall(r"\.[a-z]+", path.name.lower())
        ):
            continue
        for number, line in enumerate(path.read_text("utf-8", errors="replace").splitlines(), 1):
            if MARKER.match(line):
                raise InvalidLesson(
                    f"{lesson.name}/{name}:{number}: {line.strip()!r} works only in lesson.md, so nothing was "
                    "written. Move the solution there, or move this file out of the lesson's folder."
                )
