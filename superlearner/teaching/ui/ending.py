"""The card at the end of a lesson: what is done, and the way to the next lesson."""

import sys
from collections.abc import Iterable, Mapping
from html import escape
from pathlib import Path

from superlearner._util.container import on_binder
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import ChartQuestion, Puzzle, Question, title_of
from superlearner.teaching.definition.course import DASHBOARD
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, all_lessons, find_lessons
from superlearner.teaching.definition.syllabus import NOT_ADDED, QUIZZES, Listed
from superlearner.teaching.definition.syllabus_file import installed
from superlearner.teaching.learner.checked_code import CheckedCode
from superlearner.teaching.learner.progress import DELETED_BY_BINDER, Entry, Progress, completion, is_done
from superlearner.teaching.learner.saved_copies import current_path, link_to
from superlearner.teaching.learner.this_notebook import learner_folder, notebook_folder
from superlearner.teaching.ui.feedback import Shown, folded_html, inline_html, outcome_word, show_note
from superlearner.views.text.numbers import count

_NOT_SAVED = (
    "This browser cannot save your progress. "
    "Before you leave or reload, run `sl.progress()` and press Download progress."
)


def show_ending(
    lesson: Lesson, questions: Mapping[str, Question], entries: Mapping[str, Entry], progress: Progress
) -> Shown:
    """Render a lesson's steps as a checklist, with a link to the next lesson."""
    steps = [
        (title_of(one), _state(one, entries.get(id)), is_done(one, entries.get(id)))
        for id, one in questions.items()
    ]
    done, required = completion(questions, entries)
    score = f"{done} of {required} done"
    warning = _warning(progress)
    kept = (
        f"Your progress is saved in {progress.path}, and the code that you have checked in the folder "
        f"{CheckedCode(progress).folder.name} beside it. You can delete both at any time."
    )
    awaited, following = _way_on(lesson)
    if done < required:
        closing = f"You have {count(required - done, 'step')} left."
        advice = "To retry a step, run it again from its first cell."
    else:
        closing = "You have finished this lesson."
        advice = "" if following or awaited else "It is the last one."
    if awaited:
        advice = f"{advice} Next in your syllabus: {awaited.title} ({NOT_ADDED}).".lstrip()

    items = [f"{state}: {title}" for title, state, _ in steps]
    text = show_note(lesson.title, f"{score}. {warning or kept} {advice}".rstrip(), items=items).text
    link = ""
    if following:
        copy = _copy_of(following)
        text += f"\n  Next lesson: {following.title} ({copy.name})"
        # The Course panel looks the lesson up again at the click: its notebook may have been renamed since.
        link = (
            f'<a href="{link_to(copy, notebook_folder())}" data-lesson="{escape(following.name)}">'
            f"<b>Next lesson:</b> {escape(following.title)} "
            "<span aria-hidden='true'>→</span></a>"
        )

    rows = "".join(
        f"<li class='{'sl-done' if is_ticked else 'sl-open'}'><span>{escape(title)}</span> <i>{state}</i></li>"
        for title, state, is_ticked in steps
    )
    # A warning that progress will be lost must not be folded.
    about = f"<p>{inline_html(warning)}</p>" if warning else folded_html("About your progress", escape(kept))
    html = (
        f"<div class='sl-note sl-ending'><b>{escape(lesson.title)}</b> <span>{score}</span><ul>{rows}</ul>{about}"
        f"<div class='sl-onward'><p><b>{closing}</b> {escape(advice)}</p>{link}</div></div>"
    )
    return Shown(text, html)


def _way_on(lesson: Lesson) -> tuple[Listed | None, Lesson | None]:
    """Return what the syllabus lists next if that has not been added yet, and the next lesson that can be opened."""
    syllabus, _ = installed()
    if syllabus is None:
        return None, next_lesson(lesson)
    lessons = {one.name: one for one in (*all_lessons(), lesson)}
    order = syllabus.among(lessons).order()
    if lesson.name not in order:
        return None, next_lesson(lesson)
    names = [name for name in order if name not in (*QUIZZES, DASHBOARD)]
    later = names[names.index(lesson.name) + 1 :]
    awaited = order[later[0]] if later and later[0] not in lessons else None
    return awaited, _first_readable(lessons[name] for name in later if name in lessons)


def next_lesson(lesson: Lesson) -> Lesson | None:
    """Return the lesson that follows this one in its folder; None after the last.

    The parts of the course follow each other, and so do a teacher's numbered lessons. The extras come last.
    """
    lessons = sorted(find_lessons(lesson.folder.parent), key=_section)
    return _first_readable(lessons[lessons.index(lesson) + 1 :] if lesson in lessons else ())


def _first_readable(lessons: Iterable[Lesson]) -> Lesson | None:
    for later in lessons:
        try:
            later.text()
        except InvalidLesson, OSError:  # a teacher may still be writing it
            continue
        return later
    return None


def _copy_of(lesson: Lesson) -> Path:
    """Return the current copy of a lesson, or else where a copy would be."""
    folder = learner_folder()
    # In a browser, the search would download every published notebook.
    found = None if sys.platform == "emscripten" else current_path(folder, lesson.name)
    return found or folder / f"{lesson.name}.ipynb"


def _section(lesson: Lesson) -> int:
    if lesson.name.startswith("00_"):
        return 0
    return lesson.part or (5 if lesson.name[0].isdecimal() else 6)


def _state(question: Question, entry: Entry | None) -> str:
    if isinstance(question, Puzzle):
        best = f"done in {entry.best_steps} steps" if entry and entry.best_steps else "to do"
        return f"{best} (par {question.par})"
    if isinstance(question, Challenge):
        return "optional challenge, solved" if is_done(question, entry) else "optional challenge"
    is_optional = isinstance(question, ChartQuestion)
    if entry and is_done(question, entry):
        return f"{'optional, ' if is_optional else ''}done ({outcome_word(question, entry.outcome)})"
    return "optional" if is_optional else f"to do ({entry.outcome if entry else 'not tried'})"


def _warning(progress: Progress) -> str:
    """Return how the progress can be lost; empty if it is safe."""
    if not progress.persistent:
        return _NOT_SAVED
    return DELETED_BY_BINDER if on_binder() else ""
