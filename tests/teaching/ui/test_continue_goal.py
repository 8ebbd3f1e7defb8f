"""Where Continue leads: the Course panel's own module, under Node.js, with the real outline."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from superlearner.teaching.definition.check import Recall
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.site.outline import outline

pytestmark = pytest.mark.skipif(shutil.which("node") is None, reason="needs Node.js")

MODULE = Path(__file__).parents[3] / "superlearner/frontend/lab/course_panel/standing.js"
SCRIPT = f"""
import {{ readFileSync }} from "node:fs";
import {{ goalOf, withProgress }} from {json.dumps(MODULE.as_uri())};

const {{ course, progress }} = JSON.parse(readFileSync(0, "utf-8"));
const notebooks = withProgress(course, progress).flatMap(part => part.notebooks);
const goal = goalOf(notebooks, notebooks[0], false);
console.log(JSON.stringify([goal.notebook.number, goal.step?.title ?? null]));
"""


def goal(*outcomes: dict[str, str]) -> tuple[int, str | None]:
    """Return the lesson and step of Continue, given the outcomes in lessons 1 and 2, while lesson 1 is open."""
    lessons = [find_lesson("01"), find_lesson("02")]
    entries = {
        lesson.name: {id: {"outcome": outcome} for id, outcome in own.items()}
        for lesson, own in zip(lessons, outcomes, strict=False)
    }
    given = json.dumps({"course": outline(lessons, simulated=False), "progress": {"lessons": entries}})
    command = ["node", "--input-type=module", "--eval", SCRIPT]
    return tuple(json.loads(subprocess.check_output(command, input=given, text=True)))


def passed(lesson: str, *, warm_up: bool) -> dict[str, str]:
    questions = find_lesson(lesson).questions()
    return {id: "passed" for id, one in questions.items() if isinstance(one, Recall) == warm_up}


def test_a_warm_up_is_next_until_the_learner_has_gone_past_it():
    assert goal({}) == (1, None)
    assert goal({next(iter(passed("01", warm_up=True))): "wrong"}) == (1, "Warm-up")
    assert goal({"counter": "wrong"}) == (1, "A process")
    assert goal({"counter": "passed", "process": "wrong"}) == (1, "Kill the sandbox")


def test_skipped_warm_ups_come_after_all_other_steps():
    first = passed("01", warm_up=False)
    assert goal(first) == (2, None)
    assert goal(first, passed("02", warm_up=False)) == (1, None)
