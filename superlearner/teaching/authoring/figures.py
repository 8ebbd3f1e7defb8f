"""Plays a lesson's walkthroughs, and keeps the figures that are drawn from runs up to date."""

from collections.abc import Iterable
from pathlib import Path, PurePosixPath

from superlearner.teaching.definition.figures import figures_of
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.views.debugger.figure import figure
from superlearner.views.debugger.picture import captioned

#: Swaps light and dark, and keeps the hues. A browser applies it if the page around the image has a dark theme.
DARK_THEME = (
    "<style>@media screen and (prefers-color-scheme: dark) "
    "{ svg:root { filter: invert(.93) hue-rotate(180deg) } }</style>"
)


def outdated_figures(lesson: Lesson) -> dict[Path, str]:
    """Return the right content of each figure that is missing or differs. This plays every walkthrough.

    Raises
    ------
    InvalidLesson
        If a walkthrough fails, has no caption, or if a figure cannot be drawn.
    """
    if not lesson.has_solutions:
        return {}
    drawn = {}
    for walkthrough in walkthroughs_of(lesson).values():
        trace = walkthrough.play(lesson).trace
        steps = captioned(trace)
        if not steps:
            raise walkthrough.invalid(lesson, "has no caption: call run.say in its script")
        for step in steps:
            if error := trace.frames[step].picture_error:
                raise walkthrough.invalid(lesson, f"has a picture that fails: {error}")
        for name, number in walkthrough.figures.items():
            if not _is_own_svg(name):
                raise walkthrough.invalid(lesson, f"names {name!r}, which is not an .svg file in its folder")
            if number not in range(1, len(steps) + 1):
                problem = f"has captions 1 to {len(steps)}, so {name} cannot show caption {number!r}"
                raise walkthrough.invalid(lesson, problem)
            drawn[lesson.folder / name] = figure(trace, steps[number - 1], since=steps[0])
    for own in figures_of(lesson):
        if not _is_own_svg(own.path):
            raise own.invalid(lesson, "is not an .svg file in its folder")
        drawn[lesson.folder / own.path] = own.svg(lesson)
    themed = {path: _with_dark_theme(svg) for path, svg in drawn.items()}
    return {path: svg for path, svg in themed.items() if not path.is_file() or path.read_text("utf-8") != svg}


def _with_dark_theme(svg: str) -> str:
    """Return a figure that follows the page's theme, unless it has its own rules for that."""
    drawing, end, rest = svg.rpartition("</svg>")
    return f"{drawing}{DARK_THEME}{end}{rest}" if end and "prefers-color-scheme" not in svg else svg


def _is_own_svg(name: str) -> bool:
    path = PurePosixPath(name)
    return not path.is_absolute() and ".." not in path.parts and path.suffix == ".svg"


def update_figures(lessons: Iterable[Lesson], *, write: bool = True) -> tuple[list[Path], list[str]]:
    """Redraw the outdated figures; return them, and the problems that kept a lesson's figures from being drawn."""
    changed: list[Path] = []
    problems = []
    for lesson in lessons:
        try:
            with lesson.importing():
                outdated = outdated_figures(lesson)
        except InvalidLesson as error:
            problems.append(str(error))
            continue
        changed += outdated
        if write:
            for path, svg in outdated.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(svg, "utf-8")
    return changed, problems


def figure_problems(lessons: Iterable[Lesson]) -> list[str]:
    """Return the failing walkthroughs and the outdated figures, as problems for their author."""
    outdated, problems = update_figures(lessons, write=False)
    return problems + [f"{path.name} is out of date: run `superlearner lessons build`." for path in outdated]
