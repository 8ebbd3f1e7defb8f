"""The grades of a submission as JSON, as Gradescope's ``results.json``, and as a web page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from html import escape
from typing import Any

from superlearner.teaching.lesson import Lesson
from superlearner.teaching.submissions.grader import Grade


def score(grades: Sequence[Grade]) -> int:
    """Return how many exercises have passed."""
    return sum(one.outcome == "passed" for one in grades)


def summary(grades: Sequence[Grade]) -> str:
    """Return the score as a sentence."""
    return f"{score(grades)} of {len(grades)} passed."


def document(lesson: Lesson, grades: Sequence[Grade]) -> dict[str, Any]:
    """Return what ``--json`` prints."""
    rows = [{key: value for key, value in asdict(one).items() if key != "html"} for one in grades]
    return {"lesson": lesson.name, "passed": score(grades), "total": len(grades), "exercises": rows}


def gradescope(grades: Sequence[Grade]) -> dict[str, Any]:
    """Return Gradescope's results, with one point per exercise."""
    tests = [
        {
            "name": one.title,
            "score": score([one]),
            "max_score": 1,
            "status": "passed" if one.outcome == "passed" else "failed",
            "output": one.feedback,
        }
        for one in grades
    ]
    return {"score": score(grades), "output": summary(grades), "tests": tests}


def page(lesson: Lesson, grades: Sequence[Grade]) -> str:
    """Return a page with the feedback and the replays, which loads nothing from elsewhere."""
    title = escape(lesson.title)
    return (
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{title}</title>'
        "<style>body { font-family: system-ui, sans-serif; max-width: 70em; margin: 2em auto; }</style>"
        f"<h1>{title}</h1><p>{summary(grades)}</p>{''.join(one.html for one in grades)}</html>"
    )
