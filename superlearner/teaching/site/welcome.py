"""The site's landing page: the tour, a walkthrough, the syllabus, a route to Raft, and the puzzles."""

import json
from collections.abc import Iterator
from html import escape
from importlib.resources import files
from string import Template

from superlearner.teaching.definition.check import Outcome, Puzzle
from superlearner.teaching.definition.course import RAFT_ROUTE, REAL_ONLY, TOUR, number_of
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.syllabus import NOT_ADDED, OTHER_LESSONS, QUIZZES, Listed, Syllabus
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.learner.progress import done_outcomes, is_required
from superlearner.teaching.questions.walkthroughs import show_walkthrough
from superlearner.teaching.site.content_names import asset_url
from superlearner.teaching.site.links import notebook_url, page_url, puzzle_url
from superlearner.teaching.site.outline import outline
from superlearner.teaching.site.syllabus import by_part, facts_html, number, numbered_title
from superlearner.teaching.site.tour_recording import tour_image
from superlearner.teaching.site.weekly_outline import only_sections

#: The first of these walkthroughs that the site has plays below the tour. Each has its lesson, its id, and
#: the words that lead to the lesson's title.
_SHOWCASES = (
    ("21_replicate_a_log", "repair", "A simulated run of Raft, which you write in"),
    (
        "classics",
        "two_ballots",
        "A simulated run of Paxos: alpha wants the last seat for Ann, and gamma for Bob. From",
    ),
)


def welcome_page(lessons: list[Lesson], *, manual: bool = False, syllabus: Syllabus | None = None) -> str:
    """Return the page, with a link to the manual if the site has one."""
    by_name = {lesson.name: lesson for lesson in lessons}
    puzzles = {lesson: found for lesson in lessons if (found := _puzzles_of(lesson))}
    has_route = syllabus is None and by_name.keys() >= RAFT_ROUTE.keys()
    navigation = {
        '<a href="#raft">Only Raft</a>': has_route,
        '<a href="#puzzles">Puzzles</a>': bool(puzzles),
        '<a href="read/search.html">Search</a>': True,
        '<a href="manual/index.html">Library manual</a>': manual,
    }
    template = (files(__package__) / "welcome.html").read_text("utf-8")
    return Template(template).substitute(
        theme=asset_url("site_theme.css"),
        style=asset_url("site_welcome.css"),
        script=asset_url("site_welcome.js"),
        navigation=" ".join(link for link, wanted in navigation.items() if wanted),
        buttons=" ".join(_buttons(lessons, puzzles)),
        tour=_tour(by_name),
        walkthrough=_walkthrough(by_name),
        syllabus="\n".join(_weeks(syllabus, lessons) if syllabus else _parts(lessons)),
        route=_route(by_name) if has_route else "",
        puzzles="\n".join(_puzzles(puzzles)) if puzzles else "",
    )


def _puzzles_of(lesson: Lesson) -> list[Puzzle]:
    return [question for question in lesson.questions().values() if isinstance(question, Puzzle)]


def _buttons(lessons: list[Lesson], puzzles: dict[Lesson, list[Puzzle]]) -> Iterator[str]:
    if tour := next((lesson for lesson in lessons if lesson.name == TOUR), None):
        yield f'<a class="button" href="{escape(notebook_url(tour))}">Break the hall yourself</a>'
    if first := next((lesson for lesson in lessons if lesson.part == 1), None):
        yield f'<a class="button quiet" href="{page_url(first)}">Read lesson {number(first)}</a>'
    if first := next((lesson for lesson in puzzles if lesson.name == "break_it"), None):
        yield f'<a class="button quiet" href="{puzzle_url(first, puzzles[first][0])}">Play a puzzle</a>'


def _tour(by_name: dict[str, Lesson]) -> str:
    """Return the recording. Readers will click the buttons in it, so it leads to the real ones."""
    if TOUR not in by_name:
        return tour_image()
    return f'<a href="{escape(notebook_url(by_name[TOUR]))}">{tour_image()}</a>'


def _walkthrough(by_name: dict[str, Lesson]) -> str:
    """Return the section with the first of `_SHOWCASES`; empty if the site has none of them."""
    for name, id, introduction in _SHOWCASES:
        lesson = by_name.get(name)
        if lesson is not None and id in walkthroughs_of(lesson):
            link = f'<a href="{page_url(lesson)}">{escape(lesson.title)}</a>'
            return (
                "<h2>Then build the mechanisms</h2><p>Watch a protocol work, message by message. Then write it "
                "yourself, while our checks crash your nodes and lose your messages.</p>"
                f'<figure><div id="walkthrough">{show_walkthrough(lesson, id).html}</div>'
                f"<figcaption>{introduction} {link}.</figcaption></figure>"
            )
    return ""


def _parts(lessons: list[Lesson]) -> Iterator[str]:
    for heading, members in by_part(lessons).items():
        yield f'<h3>{heading}</h3><ul class="lessons">'
        yield from (_item(lesson, lessons) for lesson in members)
        yield "</ul>"


def _weeks(syllabus: Syllabus, lessons: list[Lesson]) -> Iterator[str]:
    by_name = {lesson.name: lesson for members in by_part(lessons).values() for lesson in members}
    syllabus = syllabus.among(by_name)
    for week in syllabus.weeks:
        date = f' <span class="soft">· {week.day}</span>' if week.day else ""
        yield f"<h3>{escape(week.title)}{date}</h3>"
        if week.note:
            yield f"<p>{escape(week.note)}</p>"
        yield '<ul class="lessons">'
        for one in week.lessons:
            yield (
                _item(by_name[one.name], lessons, one.sections) if one.name in by_name else _without_page(one)
            )
        yield "</ul>"
    order = syllabus.order()
    if others := "".join(_item(lesson, lessons) for name, lesson in by_name.items() if name not in order):
        yield f'<details><summary>{OTHER_LESSONS}</summary><ul class="lessons">{others}</ul></details>'


def _without_page(one: Listed) -> str:
    where = "in the Course panel" if one.name in QUIZZES else NOT_ADDED
    return (
        f'<li><span class="number">{number_of(one.name) or ""}</span> '
        f'<span class="title">{escape(QUIZZES.get(one.name, one.title))}</span> <p class="facts"></p> '
        f'<span class="actions">{where}</span></li>'
    )


def _item(lesson: Lesson, course: list[Lesson], sections: range | None = None) -> str:
    title, steps = _part(lesson, sections) if sections else (lesson.title, _steps(lesson))
    facts = facts_html(lesson, course, is_whole=title == lesson.title)
    title = escape(title)
    if lesson.name in REAL_ONLY:
        steps = {}
        action = "needs a real cluster"
    else:
        action = f'<a href="{escape(notebook_url(lesson))}" aria-label="Notebook: {title}">Notebook</a>'
    return (
        f'<li data-lesson="{escape(lesson.name)}" data-steps="{escape(json.dumps(steps))}">'
        f'<span class="number">{"" if number(lesson) is None else number(lesson)}</span> '
        f'<a class="title" href="{page_url(lesson)}">{title}</a> {facts} '
        f'<span class="actions">{action}</span></li>'
    )


def _part(lesson: Lesson, sections: range) -> tuple[str, dict[str, list[Outcome]]]:
    """Return the title and the `_steps` of some sections, as the Course panel has them."""
    (part,) = outline([lesson], simulated=True)["parts"]
    entry = only_sections(next(one for one in part["notebooks"] if one["name"] == lesson.name), sections)
    return entry["title"], {id: done for step in entry["steps"] for id, done in step["required"].items()}


def _steps(lesson: Lesson) -> dict[str, list[Outcome]]:
    """Return, for each required question, the outcomes that count as done."""
    return {
        id: done_outcomes(question) for id, question in lesson.questions().items() if is_required(question)
    }


def _route(by_name: dict[str, Lesson]) -> str:
    tiles = "".join(
        _tile(page_url(by_name[name]), numbered_title(by_name[name]), why) for name, why in RAFT_ROUTE.items()
    )
    return (
        '<h2 id="raft">Only here for Raft?</h2><p>Take these lessons in order. They introduce what they need from '
        f'the others.</p><ol class="tiles">{tiles}</ol>'
    )


def _puzzles(puzzles: dict[Lesson, list[Puzzle]]) -> Iterator[str]:
    yield (
        '<h2 id="puzzles">Puzzles</h2><p>You play the network: you decide which message arrives, and when. '
        "You need no lesson first, and you write no code.</p>"
    )
    for lesson, members in puzzles.items():
        tiles = "".join(_tile(puzzle_url(lesson, one), one.title, f"Goal: {one.goal}") for one in members)
        yield f'<h3>{escape(lesson.title)}</h3><ol class="tiles">{tiles}</ol>'


def _tile(url: str, title: str, text: str) -> str:
    return f'<li><a href="{url}"><b>{escape(title)}</b> <span class="soft">{escape(text)}</span></a></li>'
