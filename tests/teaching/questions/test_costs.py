"""After a pass, the learner's costs are shown beside those of the worked solution."""

import pytest

from superlearner.teaching import Lesson, Progress, Questions
from superlearner.testing import VirtualCluster

TEXT = """\
```{code-cell} ipython3
:tags: [exercise-pay]

def pay(amount):
    return [2] * (amount // 2)
```
"""
CHECK = """\
from superlearner.teaching import Exercise

def script(trial, steps=(4,)):
    trial.answers["amount"] = sum(steps)
    trial.run(trial.given, sum(steps), label="coins")

QUESTIONS = (
    Exercise("pay", "Pay", praise="Paid.", defines="pay", script=script, schedules={schedules},
             passed=lambda seen: () if sum(seen.answers["coins"]) == seen.answers["amount"] else None,
             costs=lambda seen: {{"Coins": len(seen.answers["coins"])}}),
)
"""


def check(folder, given, schedules):
    (folder / "lesson.md").write_text(TEXT)
    (folder / "check.py").write_text(CHECK.format(schedules=schedules))
    with VirtualCluster(1) as cluster:
        return Questions(Lesson(folder), Progress(), cluster).check("pay", given)


@pytest.mark.parametrize(("schedules", "yours", "worked"), [({}, 4, 2), ({1: (2, 8)}, 10, 5)])
def test_both_solutions_are_measured_on_the_same_workload(tmp_path, schedules, yours, worked):
    shown = check(tmp_path, lambda amount: [1] * amount, schedules)
    assert shown.verdict.costs == (("Coins", yours, worked),)
    assert f"Coins: yours {yours}, worked solution {worked}" in shown.text
    assert f">{worked}</td>" in shown.html


def test_a_wrong_solution_gets_no_costs(tmp_path):
    shown = check(tmp_path, lambda amount: [amount + 1], {})
    assert (shown.outcome, shown.verdict.costs) == ("wrong", ())


def test_a_failed_schedule_is_named_by_its_position(tmp_path):
    shown = check(tmp_path, lambda amount: [2] * (amount // 2), {7: (2,), 0: (1, 2), 5: (6,)})
    assert "Your code failed simulated test 2 of 3, with these steps: 1; 2." in shown.text
