"""Builds ``notebooks/NN_topic.ipynb`` from ``lessons/NN_topic/lesson.md``, reproducibly."""

import shutil
from collections.abc import Iterable
from pathlib import Path

from superlearner._util.new_files import create_numbered
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, find_lessons
from superlearner.teaching.definition.lesson_files import clashes, notebook_files
from superlearner.teaching.definition.notebook import edited, render


def target(lesson: Lesson, notebooks: Path | None = None) -> Path:
    """Return where a lesson's notebook belongs: in `notebooks`, by default the folder beside ``lessons``."""
    return (notebooks or lesson.folder.parent.parent / "notebooks") / f"{lesson.name}.ipynb"


def build(lessons: Iterable[Lesson], notebooks: Path | None = None) -> list[Path]:
    """Write the notebooks of `lessons`, and copy the files that they need; return the files that changed.

    A notebook with edited cells is kept under a numbered name. An `unbuildable` lesson is skipped, since its notebook
    might reveal a solution.
    """
    changed = []
    for lesson in lessons:
        path = target(lesson, notebooks)
        text = _rendered(lesson)
        if text is not None and _text(path) != text:
            path.parent.mkdir(parents=True, exist_ok=True)
            if path.exists() and edited(path):
                changed.append(create_numbered(path, path.read_bytes()))
            path.write_text(text, encoding="utf-8")
            changed.append(path)
        for source, copy in _stale_files(lesson, notebooks):
            copy.parent.mkdir(parents=True, exist_ok=True)
            if copy.exists() and copy.stat().st_mtime > source.stat().st_mtime:  # the copy was edited
                changed.append(create_numbered(copy, copy.read_bytes()))
            shutil.copy2(source, copy)
            changed.append(copy)
    return changed


def _stale_files(lesson: Lesson, notebooks: Path | None) -> list[tuple[Path, Path]]:
    """Return each file of a lesson whose copy next to the notebook is missing or differs, and that copy."""
    if _rendered(lesson) is None:
        return []
    folder = target(lesson, notebooks).parent
    pairs = ((source, folder / name) for name, source in notebook_files(lesson).items())
    return [
        (source, copy)
        for source, copy in pairs
        if not copy.is_file() or copy.read_bytes() != source.read_bytes()
    ]


def stale(lessons: Iterable[Lesson], notebooks: Path | None = None) -> list[Path]:
    """Return the notebooks and files that are missing or differ from their lesson; nothing is written."""
    found = []
    for lesson in lessons:
        if _text(target(lesson, notebooks)) != _rendered(lesson):
            found.append(target(lesson, notebooks))
        found += [copy for _, copy in _stale_files(lesson, notebooks)]
    return found


def unbuildable(lessons: Iterable[Lesson]) -> list[str]:
    """Return why some of `lessons` cannot become notebooks, each with file and line."""
    found = []
    for lesson in lessons:
        try:
            render(lesson)
        except InvalidLesson as error:
            found.append(str(error))
    return found


def _rendered(lesson: Lesson) -> str | None:
    try:
        return render(lesson)
    except InvalidLesson:
        return None


def lessons_in(folder: Path) -> list[Lesson]:
    """Return the lessons in a folder, which may itself be a lesson."""
    return [Lesson(folder)] if (folder / "lesson.md").exists() else find_lessons(folder)


def check(folder: Path, notebooks: Path | None = None) -> list[str]:
    """Return the problems that ``superlearner lessons check`` reports for a lesson or a folder of lessons."""
    from superlearner.teaching.authoring.figures import figure_problems  # loads the debugger

    lessons = lessons_in(folder)
    if not lessons:
        return [f"{folder} contains no lesson: a lesson is a folder with a lesson.md file."]
    found = {lesson: problems(lesson) for lesson in lessons}
    sound = [lesson for lesson, wrong in found.items() if not wrong]
    outdated = (
        f"{path.name} is out of date: run `superlearner lessons build`." for path in stale(sound, notebooks)
    )
    twice = [f"{b}: {a} has the same name but other content: rename one." for _, a, b in clashes(sound)]
    in_source = [problem for wrong in found.values() for problem in wrong]
    return in_source + figure_problems(sound) + (twice or list(outdated))


def _text(path: Path) -> str | None:
    return path.read_text(encoding="utf-8") if path.exists() else None
