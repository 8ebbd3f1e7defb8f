"""The grades of a submission as JSON, as Gradescope's ``results.json``, and as a web page."""

from collections.abc import Mapping, Sequence
from html import escape
from typing import Any

from superlearner._util.assets import asset
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.submissions.grader import Grade


def score(grades: Sequence[Grade]) -> int:
    """Return how many exercises have passed."""
    return sum(one.outcome == "passed" for one in grades)


def summary(grades: Sequence[Grade]) -> str:
    """Return the score as a sentence."""
    return f"{score(grades)} of {len(grades)} passed."


def document(lesson: Lesson, grades: Sequence[Grade], challenges: Sequence[Grade] = ()) -> dict[str, Any]:
    """Return what ``--json`` prints. The `challenges` do not count."""
    counted = {
        "lesson": lesson.name,
        "passed": score(grades),
        "total": len(grades),
        "exercises": _rows(grades),
    }
    return {**counted, "challenges": _rows(challenges)} if challenges else counted


def _rows(grades: Sequence[Grade]) -> list[dict[str, Any]]:
    fields = ("id", "title", "outcome", "message", "mistake", "feedback")
    return [{name: getattr(one, name) for name in fields} for one in grades]


def earned(one: Grade, points: Mapping[str, float]) -> float:
    """Return an exercise's points if it has passed, and otherwise 0."""
    return points[one.id] if one.outcome == "passed" else 0


def total(grades: Sequence[Grade], points: Mapping[str, float]) -> float:
    """Return the points earned, without the rounding errors of a sum such as 0.1 + 0.2."""
    return round(sum(earned(one, points) for one in grades), 6)


def gradescope(
    grades: Sequence[Grade], points: Mapping[str, float], notes: Sequence[str] = ()
) -> dict[str, Any]:
    """Return Gradescope's results. It requires a total, which therefore says if an exercise was not judged."""
    if doubts := dict.fromkeys(one.doubt for one in grades if not one.judged):
        notes = [*doubts, "This score is not final. Fix that and upload again, or tell your teacher.", *notes]
    return {
        "score": total(grades, points),
        "output": "\n".join([summary(grades), *notes]),
        "output_format": "text",  # by default, the names of files would be read as HTML
        "tests": [_gradescope_test(one, points) for one in grades],
    }


def _gradescope_test(one: Grade, points: Mapping[str, float]) -> dict[str, Any]:
    if not one.judged:
        return {"name": f"{one.title} (not judged)", "output": one.feedback}
    return {
        "name": one.title,
        "score": earned(one, points),
        "max_score": points[one.id],
        "status": "passed" if one.outcome == "passed" else "failed",
        "output": one.feedback,
    }


def page(
    lesson_title: str,
    grades: Sequence[Grade],
    about: Sequence[str] = (),
    challenges: Sequence[Grade] = (),
    *,
    points: Mapping[str, float] | None = None,
) -> str:
    """Return a page with the feedback and the replays, which loads nothing from elsewhere.

    `about` are paragraphs of plain text that come first, such as the student's name. The `challenges` do not count.
    With `points`, a table shows what each exercise has earned.
    """
    title = escape(lesson_title)
    texts = [*about, summary(grades)] if grades else about
    paragraphs = "".join(f"<p>{escape(text)}</p>" for text in texts)
    table = _points_table(grades, points) if points else ""
    feedback = "".join(one.html + _listing(one) for one in (*grades, *challenges))
    return (
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{title}</title>'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        "<style>body { font-family: system-ui, sans-serif; max-width: 70em; margin: 0 auto; padding: 1em; }"
        ".points { margin-bottom: 1em; } .points :is(th, td) { text-align: left; padding: 0.1em 2em 0.1em 0; }"
        ".judged { margin: 0.5em 0 2em; } .judged pre { white-space: pre-wrap; overflow-wrap: anywhere; }"
        f"{feedback and asset('feedback.css')}</style>"
        f"<h1>{title}</h1>{paragraphs}{table}{feedback}</html>"
    )


def _listing(one: Grade) -> str:
    if not one.code:
        return ""
    summary = f"<summary>The code that was judged: {escape(one.title)}</summary>"
    return f'<details class="judged" open>{summary}<pre>{escape(one.code)}</pre></details>'


def _points_table(grades: Sequence[Grade], points: Mapping[str, float]) -> str:
    rows = "".join(
        f"<tr><td>{escape(one.title)}</td><td>{earned(one, points):g} of {points[one.id]:g}</td></tr>"
        for one in grades
    )
    return f'<table class="points"><tr><th>Exercise</th><th>Points from its check</th></tr>{rows}</table>'
