"""A solution that breaks a rule of a protocol lesson fails by design, and not by the luck of the search."""

import ast

import pytest

from superlearner.teaching.definition.lesson import find_lessons
from tests.support.teaching.judge_solution import LESSONS
from tests.support.teaching.stated_rules import RULES, checked, examples, rules_of

pytestmark = [pytest.mark.slow, pytest.mark.corpus]

LISTED = {one: list(rules_of(one)) for one in find_lessons(LESSONS) if (RULES / f"{one.name}.toml").exists()}
each_lesson = pytest.mark.parametrize("lesson", LISTED, ids=lambda lesson: lesson.name)


def solutions(*, directed):
    rules = [rule for listed in LISTED.values() for rule in listed if bool(rule.undirected) != directed]
    return [broken for rule in rules for broken in rule.broken]


#: The standard CI run judges the last halfway solution of each lesson.
SAMPLE = {broken.lesson: broken for broken in solutions(directed=True) if broken.halfway}


@pytest.mark.full_after(2)
@each_lesson
def test_each_rule_is_broken_in_three_ways_and_once_halfway(lesson):
    for rule in LISTED[lesson]:
        programs = {ast.dump(ast.parse(broken.program())) for broken in rule.broken}
        assert len(programs) == len(rule.broken) >= 3, rule.text
        assert any(broken.halfway for broken in rule.broken), rule.text


@pytest.mark.full
@each_lesson
def test_the_worked_solutions_pass_the_directed_runs(lesson):
    for id in {rule.exercise for rule in LISTED[lesson]}:
        assert checked(lesson, id, examples(lesson)[id, "solution"]) == ("passed", "")


@pytest.mark.parametrize(
    "broken",
    [
        pytest.param(broken, marks=() if broken in SAMPLE.values() else pytest.mark.full)
        for broken in solutions(directed=True)
    ],
    ids=str,
)
def test_a_broken_rule_fails_without_the_search(broken):
    result = checked(broken.lesson, broken.exercise, broken.program())
    assert broken.is_caught(result), result


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_the_undirected_rules_fail_under_each_seed(seed, monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.seeds.private", seed)
    for broken in solutions(directed=False):
        result = checked(broken.lesson, broken.exercise, broken.program(), search=True)
        assert broken.is_caught(result), (str(broken), result)
