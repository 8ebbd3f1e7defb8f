"""The checks judge behaviour: differently built correct solutions pass, and subtly wrong ones fail."""

from pathlib import Path

import pytest

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster

LESSONS = Path(__file__).parents[3] / "lessons"
EXERCISES = {
    "counter": "01",
    "hall": "02",
    "jobs": "03",
    "shop": "04",
    "cards": "05",
    "evening": "06",
    "crash": "06",
}
IMPORTS = "import asyncio, random\nfrom superlearner.otp import *\n"

INCREMENT = "Reply(state + 1, state + 1)"
RELEASE = "return {seat: holder for seat, holder in held.items() if holder != gone}"
SEATS_AND_TILL = 'part("seats"), part("till")'
RETRY = 'send_after(self_(), "knock", state["wait"] * random.uniform(0.5, 1.5))'
DOUBLE = 'state["wait"] * 2'
CAPPED = f"min({DOUBLE}, 10)"
NO_JITTER = {RETRY: 'send_after(self_(), "knock", state["wait"])'}
FULL_JITTER = {RETRY: 'send_after(self_(), "knock", random.uniform(0, state["wait"]))'}
DURABLE = 'durability="reply"'

#: Replacements in the worked solution.
CORRECT = {
    "counter: the state is a list": {
        "return start": "return []",
        "Reply(state, state)": "Reply(len(state), state)",
        INCREMENT: "Reply(len(state) + 1, [*state, request])",
    },
    "hall: links and traps exits": {
        "monitor(sender.pid)": "trap_exit(True); link(sender.pid)",
        "Down(pid=gone)": "ExitSignal(gone)",
    },
    "hall: one monitor per customer": {
        "monitor(sender.pid)": "sender.pid in held.values() or monitor(sender.pid)"
    },
    "jobs: shutdown": {'Stop("normal"': 'Stop("shutdown"'},
    "jobs: shutdown with a detail": {'Stop("normal"': 'Stop(("shutdown", "done")'},
    "shop: a deeper tree": {
        SEATS_AND_TILL: f'supervisor([{SEATS_AND_TILL}], id="front", strategy="rest_for_one")'
    },
    "shop: sales after the visitors": {'[sales, part("visitors"), ': '[part("visitors"), sales, '},
    "cards: full jitter": FULL_JITTER | {CAPPED: f"min(30, {DOUBLE})"},
    "cards: the cap of the chart": {CAPPED: f"min(4, {DOUBLE})"},
    "cards: neither a cap nor jitter": NO_JITTER | {CAPPED: DOUBLE},
    "cards: doubles before it waits": {RETRY: f'send_after(self_(), "knock", {DOUBLE})'},
    "cards: a gentler factor": {DOUBLE: 'state["wait"] * 1.5'},
}
#: Replacements, and the mistake whose hint fits.
WRONG = {
    "counter: stops at three": ({INCREMENT: "Reply(min(state + 1, 3), min(state + 1, 3))"}, "wrong-number"),
    "counter: reading resets it": ({"Reply(state, state)": "Reply(state, 0)"}, "wrong-number"),
    "hall: one monitor per seat number": (
        {"monitor(sender.pid)": "seat in vars(self) or vars(self).update({seat: monitor(sender.pid)})"},
        None,
    ),
    "jobs: finishing does not exit": (
        {'Stop("normal", reply="finished", state=state)': 'Reply("finished", state)'},
        None,
    ),
    "jobs: rest_for_one": ({"        ]\n": '        ], strategy="rest_for_one"\n'}, "disturbed"),
    "shop: the inner group restarts together": (
        {SEATS_AND_TILL: f'supervisor([{SEATS_AND_TILL}], id="front", strategy="one_for_all")'},
        "order",
    ),
    "cards: a constant short wait": ({DOUBLE: 'state["wait"]', '"wait": 0.1': '"wait": 0.5'}, "no-growth"),
    "cards: a constant long wait": (
        NO_JITTER | {DOUBLE: 'state["wait"]', '"wait": 0.1': '"wait": 3'},
        "never-again",
    ),
    "cards: jitter without growth": (FULL_JITTER | {DOUBLE: "1"}, "no-growth"),
    "cards: too low a cap": ({CAPPED: f"min(1, {DOUBLE})"}, "no-growth"),
    "cards: no wait": ({RETRY: 'send_after(self_(), "knock", 0)'}, "no-growth"),
    "cards: gives up": ({RETRY: f'state["wait"] < 5 and {RETRY}'}, "too-late"),
    "cards: sleeps in its handler": (
        {RETRY: 'await asyncio.sleep(state["wait"]); send_after(self_(), "knock", 0)'},
        None,
    ),
    "evening: a checkpoint after each message": ({DURABLE: "messages=1"}, "not-stored"),
    "evening: frequent checkpoints": ({DURABLE: "every=0.01"}, "not-stored"),
    "evening: invents its tickets": ({"return tickets": "return {order: order for order in orders}"}, None),
    "crash: escalates at the second crash": (
        {", recover=True": "", "[hall]": "[hall], max_restarts=1"},
        "fresh",
    ),
    "crash: a checkpoint after each message": ({DURABLE: "messages=1"}, "not-stored"),
    "crash: a temporary sandbox": ({"checkpoint=": 'restart="temporary", checkpoint='}, "stays-down"),
}


def edited(id: str, replacements: dict[str, str]):
    lesson = find_lesson(EXERCISES[id], LESSONS)
    exercise, source = lesson.questions()[id], standalone(lesson, id)
    for old, new in replacements.items():
        assert old in source
        source = source.replace(old, new)
    return exercise, run_source(IMPORTS + source, f"<{replacements}>")[exercise.defines]


def verdict_on(name: str, replacements: dict[str, str], seed: int = 0):
    exercise, given = edited(name.partition(":")[0], replacements)
    with VirtualCluster(seed=seed) as cluster:
        return judge(exercise, run_solution(exercise, given, cluster))


@pytest.mark.slow
@pytest.mark.parametrize("name", CORRECT)
@pytest.mark.full
def test_a_correct_solution_passes_however_it_is_built(name):
    verdict = verdict_on(name, CORRECT[name])
    assert verdict.outcome == "passed", verdict.message


@pytest.mark.slow
@pytest.mark.parametrize("name", WRONG)
@pytest.mark.full
def test_a_solution_that_breaks_an_invariant_fails(name):
    replacements, mistake = WRONG[name]
    verdict = verdict_on(name, replacements)
    assert (verdict.outcome, verdict.mistake) == ("wrong", mistake), verdict.message


@pytest.mark.slow
@pytest.mark.full
def test_jitter_gets_the_same_verdict_every_time():
    assert {verdict_on("cards", FULL_JITTER, seed).outcome for seed in range(4)} == {"passed"}


@pytest.fixture
def q(monkeypatch):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        yield Questions(find_lesson("01", LESSONS), Progress(), cluster)


def test_the_first_wrong_reply_is_the_marked_step(q):
    _, forgetful = edited("counter", {INCREMENT: "Reply(state + 1, state)"})
    steps = q.check("counter", forgetful).verdict.evidence
    assert [(step.argument, step.value) for step in steps] == [("increment", 1), ("increment", 1)]


def test_fallback_counter_does_not_pass_as_learners(q):
    _, forgetful = edited("counter", {INCREMENT: "Reply(state + 1, state)"})
    assert q.check("counter", q.use("counter", forgetful)).outcome == "not tried"
