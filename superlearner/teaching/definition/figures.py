"""A figure that a lesson draws with its own code, from a run that is not a walkthrough."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from functools import partial

from superlearner.teaching.definition.exercise_script import solutions_for
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson


@dataclass(frozen=True)
class Figure:
    """An SVG file that ``lessons build`` draws. List it in ``FIGURES`` of ``check.py``."""

    #: Its path in the lesson's folder.
    path: str
    #: Plays a run, asserts what the lesson says about it, and returns the SVG. It gets the worked solution of the
    #: exercise `of`, or else no argument.
    draw: Callable[..., str]
    _: KW_ONLY
    of: str | None = None

    def svg(self, lesson: Lesson) -> str:
        """Return the content of the file.

        Raises
        ------
        InvalidLesson
            If it cannot be drawn; the message names the line.
        """
        solutions = solutions_for(lesson, self.of, partial(self.invalid, lesson))
        try:
            svg = self.draw(*solutions)
        except Exception as error:
            reason = f"{type(error).__name__}: {error}".removesuffix(": ")
            raise self.invalid(lesson, f"fails with {reason}", lesson.locate(error)) from error
        if not isinstance(svg, str):
            raise self.invalid(
                lesson, f"has a function that returns {type(svg).__name__}, not the text of an SVG file"
            )
        return svg

    def invalid(self, lesson: Lesson, problem: str, place: str | None = None) -> InvalidLesson:
        """Return an error about this figure, by default at the line that has its path."""
        place = place or lesson.place("check.py", self.path)
        return InvalidLesson(f"{place}: the figure {self.path} {problem.rstrip('.')}.")


def figures_of(lesson: Lesson) -> tuple[Figure, ...]:
    """Return the figures that a lesson draws with its own code.

    Raises
    ------
    InvalidLesson
        If ``check.py`` cannot be run, or ``FIGURES`` is something else.
    """
    declared = lesson.declared("FIGURES")
    if not isinstance(declared, tuple) or not all(isinstance(one, Figure) for one in declared):
        raise InvalidLesson(f"{lesson.place('check.py', 'FIGURES')}: FIGURES must be a tuple of Figure.")
    return declared
