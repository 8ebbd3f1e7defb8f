"""The course as plain data for the Course panel, on the site and in the lab. It holds no learner's progress."""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from superlearner.teaching.definition.check import Exercise, Prediction, Puzzle, Question
from superlearner.teaching.definition.course import DASHBOARD, PART_TITLES, REAL_ONLY, TOUR, course_folder
from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_metadata import topics_and_minutes
from superlearner.teaching.definition.lesson_text import prose
from superlearner.teaching.definition.notebook import notebook
from superlearner.teaching.definition.quiz_questions import ROUNDS, quiz_questions
from superlearner.teaching.drill.declaration import drill_of, progress_key
from superlearner.teaching.learner.progress import done_outcomes, is_required
from superlearner.teaching.loader.asking import asked, skippable
from superlearner.teaching.loader.source import Statement, statements
from superlearner.teaching.site.payloads import Notebook, Outline, Role, Step
from superlearner.teaching.site.syllabus import by_part, duration, number

#: What a step asks of the learner, by its first required question.
_ACTIVITIES = {Exercise: "code", Prediction: "predict", Puzzle: "puzzle"}


def outline(lessons: list[Lesson], *, simulated: bool, dashboard: bool = False) -> Outline:
    """Return the parts of the course, each with its notebooks.

    If the cluster is `simulated`, a lesson that needs a real one has no steps.
    """
    parts = {}
    for title, members in by_part(lessons).items():
        parts[title] = [_lesson(lesson, simulated=simulated) for lesson in members]
        part = members[-1].part
        if part is not None and quiz_questions(part=part):
            parts[title].insert(1 if members[0].name == TOUR else 0, _quiz(part, after=False))
            parts[title].append(_quiz(part, after=True))
    if dashboard:
        parts.setdefault(PART_TITLES[None], []).append(plain_entry(DASHBOARD, "The dashboard", "extra"))
    return {
        "parts": [{"title": _heading(title), "notebooks": notebooks} for title, notebooks in parts.items()],
        "glossary": _glossary(),
    }


def _heading(title: str) -> str:
    """Capitalise the name of a part, which the panel puts on a line of its own.

    >>> _heading("Part three: protocols")
    'Part three: Protocols'
    """
    return re.sub(r": \w", lambda start: start[0].upper(), title)


def glossary_file() -> Path:
    """Return the manual's page of terms, which the outline includes."""
    return course_folder() / "docs" / "glossary.md"


def _glossary() -> str:
    """Return the manual's glossary without its links, because the other pages are not installed."""
    if not glossary_file().exists():  # no reason to lose the lessons too
        return "The glossary is missing from this installation."
    text = glossary_file().read_text("utf-8")
    return re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", text)


def plain_entry(name: str, title: str, role: Role) -> Notebook:
    """Return the entry of a notebook without steps."""
    return {
        "name": name,
        "title": title,
        "role": role,
        "progressKey": name,
        "number": None,
        "note": "",
        "steps": [],
        "skippable": [],
    }


def _lesson(lesson: Lesson, *, simulated: bool) -> Notebook:
    entry = plain_entry(lesson.name, lesson.name, _role(lesson)) | {"number": number(lesson)}
    try:
        entry["title"] = lesson.title
        if simulated and lesson.name in REAL_ONLY:
            return entry | {"note": "needs a real cluster"}
        _, minutes = topics_and_minutes(lesson)
        questions = lesson.questions()
        drill = drill_of(lesson)
        cells = notebook(lesson)["cells"]
    except InvalidLesson:  # `superlearner lessons check` says why
        return entry | {"note": "cannot be read"}
    code = {
        place: "".join(cell["source"]) for place, cell in enumerate(cells, 1) if cell["cell_type"] == "code"
    }
    program = statements(code)
    ids: list[str] = [cell["id"] for cell in cells]
    return entry | {
        "note": duration(minutes) if minutes else "",
        "steps": list(_steps(cells, program, questions, drill.goals if drill else ())),
        "skippable": [ids[place - 1] for place in skippable(program, questions)],
    }


def _role(lesson: Lesson) -> Role:
    if lesson.name == TOUR:
        return "tour"
    is_packaged = (course_folder() / "lessons" / lesson.name).is_dir()
    return "extra" if is_packaged and lesson.part is None else "lesson"


def _steps(
    cells: list[dict[str, Any]],
    program: list[Statement],
    questions: Mapping[str, Question],
    goals: Sequence[Goal],
) -> Iterator[Step]:
    """Yield a step for each section, with the questions that its cells are the first to ask."""
    unplaced = dict(questions)
    sections: list[tuple[str, list[Question]]] = [("", [])]
    with_drill = None
    for place, cell in enumerate(cells, 1):
        if cell["cell_type"] == "markdown":
            lines = (line for _, line in prose("".join(cell["source"])))
            sections += [(line[3:].strip(), []) for line in lines if line.startswith("## ")]
        elif goals and "q.drill(" in "".join(cell["source"]):
            with_drill = len(sections) - 1
        ids = (id for statement in program if statement.cell == place for id in asked(statement))
        sections[-1][1].extend(unplaced.pop(id) for id in ids if id in unplaced)
    # No cell names the questions of `q.recall()`, with which a lesson opens.
    sections[0][1].extend(unplaced.values())
    for index, (heading, members) in enumerate(sections):
        if index == with_drill:
            step = _step(heading, members)
            step["goals"] = {progress_key(goal): ["passed"] for goal in goals}
            yield step
        elif members or heading not in ("", "Further reading"):
            yield _step(heading, members)


def _step(heading: str, questions: Sequence[Question]) -> Step:
    required = [question for question in questions if is_required(question)]
    activities = (word for one in required for kind, word in _ACTIVITIES.items() if isinstance(one, kind))
    return {
        "heading": heading,
        "title": re.sub(r"^\d+\. |`", "", heading) or "Warm-up",
        "activity": next(activities, "optional" if questions and not required else ""),
        "required": {question.id: done_outcomes(question) for question in required},
        "optional": {one.id: done_outcomes(one) for one in questions if not is_required(one)},
    }


def _quiz(part: int, *, after: bool) -> Notebook:
    """Return a quiz. It has no notebook until the panel writes one, with the cell `source`."""
    when = "after" if after else "before"
    source = f"from superlearner.teaching.ui.quiz import Quiz\n\nQuiz(part={part}, after={after})"
    return plain_entry(f"quiz_{when}_part_{part}", f"Quiz {when} this part", "quiz") | {
        "progressKey": ROUNDS[after],
        "note": "optional",
        "steps": [_step("", quiz_questions(after=after, part=part))],
        "quiz": {"heading": f"# Quiz {when} part {part}", "source": source},
    }
