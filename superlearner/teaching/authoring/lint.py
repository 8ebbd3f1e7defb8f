"""Static checks of a lesson, reported to its author with file and line."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from importlib.util import decode_source
from itertools import takewhile

from superlearner.teaching.authoring.cell_lint import cell_problems
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.challenge_system import system_source
from superlearner.teaching.definition.check import ChartQuestion, Exercise, Question, Recall
from superlearner.teaching.definition.figures import figures_of
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, solved, starter
from superlearner.teaching.definition.lesson_files import files_in, notebooks_of
from superlearner.teaching.definition.lesson_metadata import topics_and_minutes
from superlearner.teaching.definition.lesson_text import Cell, prose, unclosed
from superlearner.teaching.definition.page_markup import unpaired
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.drill.declaration import DRILL_FILE, Drill, drill_of

_IMAGE = re.compile(r"!\[[^]]*\]\((?!\w+:)([^)\s]+)")


def problems(lesson: Lesson) -> list[str]:
    """Return the problems in a lesson's encoding, front matter, markers, tags, checks, hints and examples."""
    if not lesson.has_solutions:
        return [f"{lesson.folder} is a copy without solutions: use the lesson from which it was made."]
    found: list[str] = []
    try:
        found += _text_problems(lesson)
        found += _encoding_problems(lesson)
        cells = lesson.cells()
        topics_and_minutes(lesson)
    except InvalidLesson as error:
        return [str(error)]
    for cell in cells:
        for solution in (True, False):
            try:
                lesson.cut(cell, solution=solution)
            except InvalidLesson as error:
                found.append(str(error))
                break
    try:
        questions = lesson.questions()
        drill = drill_of(lesson)
        found += _image_problems(lesson)
    except InvalidLesson as error:
        return [*found, str(error)]
    exercises = {id: question for id, question in questions.items() if isinstance(question, Exercise)}
    return found or [
        *_markup_problems(lesson, cells),
        *_tag_problems(lesson, cells, exercises),
        *_question_problems(lesson, exercises),
        *_challenge_problems(questions.values()),
        *_choice_problems(lesson, questions.values()),
        *_drill_problems(lesson, drill, exercises),
        *cell_problems(lesson, cells, questions),
    ]


def _drill_problems(lesson: Lesson, drill: Drill | None, exercises: Mapping[str, Exercise]) -> Iterator[str]:
    is_shown = "q.drill(" in lesson.text()
    if drill is None:
        if is_shown:
            yield f"{lesson.place('lesson.md', 'q.drill(')}: q.drill() needs a {DRILL_FILE} that defines DRILL."
        return
    if not is_shown:
        yield f"{lesson.place(DRILL_FILE, 'DRILL')}: no cell shows the drill: add one with q.drill(...)."
    if drill.of is not None and not (drill.of in exercises and exercises[drill.of].defines):
        yield f"{lesson.place(DRILL_FILE, 'of=')}: of={drill.of!r} is not an exercise that defines a name."


def _text_problems(lesson: Lesson) -> Iterator[str]:
    if (lesson.folder / "lesson.md").read_bytes().startswith(b"\xef\xbb\xbf"):
        yield f"{lesson.name}/lesson.md:1: it begins with a byte order mark: save it as UTF-8 without one."
    if (open_since := unclosed(lesson.text())) is not None:
        yield f"{lesson.name}/lesson.md:{open_since}: this fence is never closed, so it swallows the rest of the file."
    for number, line in prose(lesson.text()):
        if re.match(r"#+[^\S \t]", line):
            yield (
                f"{lesson.name}/lesson.md:{number}: the # is followed by a non-breaking space, "
                "so this is not a heading: type a plain one."
            )


def _markup_problems(lesson: Lesson, cells: list[Cell]) -> Iterator[str]:
    text = lesson.text()
    for cell in cells:
        if cell.kind == "markdown" and (offset := unpaired(cell.source)) is not None:
            line = text.count("\n", 0, text.find(cell.source) + offset) + 1
            yield (
                f"{lesson.name}/lesson.md:{line}: this tag is unmatched: write <notebook-only> ... </notebook-only> "
                "within one Markdown cell, not nested."
            )


def _encoding_problems(lesson: Lesson) -> Iterator[str]:
    """Report modules that Python may import, since it skips comments, but that cannot be read as text."""
    for name, path in files_in(lesson.folder).items():
        if path.suffix != ".py":
            continue
        source = path.read_bytes()
        try:
            decode_source(source)
        except SyntaxError, UnicodeDecodeError:  # the former for the first two lines
            before, _, _ = source.decode("utf-8", errors="replace").partition("\N{REPLACEMENT CHARACTER}")
            line = before.count("\n") + 1
            yield f"{lesson.name}/{name}:{line}: this is not UTF-8: open the file in your editor and save it as UTF-8."


def _image_problems(lesson: Lesson) -> Iterator[str]:
    for number, line in prose(lesson.text()):
        for image in _IMAGE.findall(line):
            if any((folder / image).exists() for folder in (lesson.folder, notebooks_of(lesson))):
                continue
            place = f"{lesson.name}/lesson.md:{number}"
            if _is_drawn_by_build(lesson, image):
                yield f"{place}: the figure {image!r} has not been drawn yet: run `superlearner lessons build`."
            else:
                yield (
                    f"{place}: the image {image!r} does not exist: put it into {lesson.folder}, "
                    "and use a path relative to that folder."
                )


def _is_drawn_by_build(lesson: Lesson, image: str) -> bool:
    in_walkthroughs = any(image in one.figures for one in walkthroughs_of(lesson).values())
    return in_walkthroughs or any(image == figure.path for figure in figures_of(lesson))


def _tag_problems(lesson: Lesson, cells: list[Cell], exercises: dict[str, Exercise]) -> Iterator[str]:
    tagged: dict[str, Cell] = {}
    for cell in cells:
        place = f"{lesson.name}/lesson.md:{cell.line}"
        id = cell.exercise
        if id is None:
            continue
        if id in tagged:
            yield f"{place}: the exercise {id} has a cell on line {tagged[id].line} already."
        elif id not in exercises:
            yield f"{place}: the cell tagged exercise-{id} has no check."
        elif starter(cell.source) == solved(cell.source):
            yield f"{place}: the exercise {id} has no worked solution between markers."
        tagged.setdefault(id, cell)
    for id in exercises:
        if id not in tagged:
            yield f"{place_in_checks(lesson, id)}: no cell is tagged exercise-{id}."


def _question_problems(lesson: Lesson, exercises: dict[str, Exercise]) -> Iterator[str]:
    for id, exercise in exercises.items():
        hints = Counter(mistake.hint for mistake in exercise.mistakes)
        for hint, times in hints.items():
            if times > 1:
                yield f"{place_in_checks(lesson, hint)}: two mistakes of {id} share the hint {hint!r}."
        if not exercise.hints:
            yield f"{place_in_checks(lesson, id)}: the exercise {id} has no hints."
        if exercise.starter_mistake not in (None, *(mistake.id for mistake in exercise.mistakes)):
            yield (
                f"{place_in_checks(lesson, id)}: the starter_mistake of {id}, {exercise.starter_mistake!r}, "
                "is not one of its mistakes."
            )
        if exercise.includes and exercise.includes not in takewhile(id.__ne__, exercises):
            yield (
                f"{place_in_checks(lesson, id)}: {id} includes {exercise.includes!r}, "
                "which is not an earlier exercise."
            )
        for mistake in exercise.mistakes:
            if not mistake.example:
                yield f"{place_in_checks(lesson, mistake.id)}: the mistake {mistake.id} of {id} has no example."


def _challenge_problems(questions: Iterable[Question]) -> Iterator[str]:
    for question in questions:
        if isinstance(question, Challenge):
            try:
                system_source(question, repaired=True)
            except InvalidLesson as error:
                yield str(error)
            except SyntaxError:
                continue  # `cell_problems` reports it


def _choice_problems(lesson: Lesson, questions: Iterable[Question]) -> Iterator[str]:
    for question in questions:
        if isinstance(question, Recall | ChartQuestion) and question.right not in question.choices:
            yield (
                f"{place_in_checks(lesson, question.id)}: the right answer to {question.id}, {question.right!r}, "
                f"is not one of its choices: {', '.join(question.choices)}."
            )


def place_in_checks(lesson: Lesson, text: str) -> str:
    """Return the file, and the first line of ``check.py`` that defines the id `text`, or else has it in quotes."""
    quoted = (f'"{text}"', f"'{text}'")
    definitions = [f"id={one}" for one in quoted]
    source = (lesson.folder / "check.py").read_text("utf-8", errors="replace")
    wanted = definitions if any(one in source for one in definitions) else quoted
    return lesson.place("check.py", *wanted)
