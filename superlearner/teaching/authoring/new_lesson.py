"""Creates a working lesson from a template."""

import re
from pathlib import Path

from superlearner._util.new_files import create
from superlearner.teaching.definition.course import FIRST_OWN_NUMBER, course_folder, number_of
from superlearner.teaching.definition.lesson import LessonNotFound, find_lessons, lessons_folder

_TEMPLATE = Path(__file__).parent / "template"
_PROTOCOL_TEMPLATE = Path(__file__).parent / "protocol_template"


def create_lesson(topic: str, start: Path | None = None, *, protocol: bool = False) -> Path:
    """Write a lesson about `topic` with the next of the numbers that are left to teachers, and return its folder.

    It goes into the folder ``lessons`` above `start` (default: the working directory), else into a new one there. The
    lessons that come with an installed package are left alone. With `protocol`, it is a lesson on a `Network`.
    """
    begin = start or Path.cwd()
    try:
        folder = lessons_folder(begin)
    except LessonNotFound:
        folder = begin / "lessons"
    if folder == course_folder() / "lessons" and not begin.resolve().is_relative_to(folder.parent):
        folder = begin / "lessons"
    highest = max((number_of(lesson.name) or 0 for lesson in find_lessons(folder)), default=0)
    slug = re.sub(r"\W+", "_", topic.lower()).strip("_") or "topic"
    created = folder / f"{max(highest + 1, FIRST_OWN_NUMBER)}_{slug}"
    created.mkdir(parents=True)
    template = _PROTOCOL_TEMPLATE if protocol else _TEMPLATE
    for file in template.glob("*.txt"):
        text = file.read_text(encoding="utf-8")
        text = text.replace("TOPIC", topic.strip()).replace("FOLDER", created.name)
        create(created / file.stem, text.encode())
    return created
