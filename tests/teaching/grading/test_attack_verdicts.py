"""What the run on the repaired system decides about an attack that has broken the flawed one."""

from dataclasses import replace

import pytest

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.attack_verdicts import ATTACK
from superlearner.teaching.grading.attacks import run_attack
from superlearner.teaching.grading.verdicts import judge


@pytest.fixture(scope="module")
def worked():
    """A challenge, and the record of its worked attack."""
    lesson = find_lesson("02")
    challenge = lesson.questions()["challenge"]
    attack = run_source(standalone(lesson, "challenge"), "<attack>")["attack"]
    return challenge, run_attack(challenge, attack, None, "challenge")


def with_attack(seen, **changes):
    return replace(seen, answers={**seen.answers, ATTACK: replace(seen.answers[ATTACK], **changes)})


@pytest.mark.parametrize(
    ("on_repaired", "result"),
    [
        (lambda repaired, _flawed: repaired, "passed"),
        (lambda _repaired, flawed: flawed, "not the flaw"),
        (lambda repaired, _flawed: with_attack(repaired, foul="It has cheated."), "not allowed"),
        (lambda repaired, _flawed: replace(repaired, aborted="It did not start."), "not tried"),
    ],
    ids=["holds", "breaks too", "has a foul", "was aborted"],
)
def test_an_attack_passes_only_if_the_repaired_system_has_withstood_it(worked, on_repaired, result):
    challenge, seen = worked
    repaired = on_repaired(seen.answers[ATTACK].on_repaired, seen)
    verdict = judge(challenge, with_attack(seen, on_repaired=repaired))
    assert (verdict.label or verdict.outcome) == result
