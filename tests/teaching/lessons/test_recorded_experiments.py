"""Verdicts on recorded experiments, whatever the order in which a learner predicts, runs and checks."""

import csv
import itertools
import time
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.grading import kernel_history
from superlearner.teaching.grading.verdicts import compare
from superlearner.teaching.questions import predictions
from superlearner.teaching.ui.course_map import CourseMap
from tests.support.teaching.lesson_kit import refresh_advice
from tests.support.teaching.record_experiments import LESSONS, is_outdated, read

RECORDED = {lesson: seen for lesson in find_lessons(LESSONS) if (seen := read(lesson))}
EXPERIMENTS = [(lesson, about) for lesson, seen in RECORDED.items() for about in seen]
each_experiment = pytest.mark.parametrize(
    ("lesson", "about"), EXPERIMENTS, ids=lambda one: getattr(one, "name", one)
)


def test_every_experiment_of_a_lesson_is_recorded():
    for lesson in RECORDED:
        assert not is_outdated(lesson), refresh_advice(lesson.name)


@pytest.mark.slow_after(3)
@each_experiment
def test_only_the_observed_choice_passes(lesson, about):
    prediction, seen = lesson.questions()[about], RECORDED[lesson][about]
    outcomes = {choice: compare(prediction, choice, seen).outcome for choice in prediction.choices}
    assert outcomes == dict.fromkeys(prediction.choices, "wrong") | {lesson.usual_choice(about): "passed"}


def test_real_process_experiment_is_not_judged_in_simulation():
    museum = next(lesson for lesson in RECORDED if lesson.name == "museum")
    seen = RECORDED[museum]["kept"]
    no_crash = replace(seen, events=tuple(event for event in seen.events if event.kind != "process_exited"))
    judged = partial(compare, museum.questions()["kept"], "kept", no_crash, usual="crash")
    assert "Repaired" in judged(real=True).message
    assert judged(real=False).outcome == "not tried"
    assert "needs real processes" in judged(real=False).message


@pytest.mark.slow_after(4)
@each_experiment
def test_an_experiment_that_recorded_nothing_is_not_judged(lesson, about):
    prediction = lesson.questions()[about]
    seen = replace(RECORDED[lesson][about], events=(), calls=())
    assert compare(prediction, lesson.usual_choice(about), seen).outcome == "not tried"


#: Experiments that ask about the exits or locations of processes, not about a reply.
WITHOUT_ANSWERS = {"linked", "beside", "patience", "alarm", "empty", "copies", "rule"}


@pytest.mark.slow_after(4)
@each_experiment
def test_unreachable_cluster_gives_no_outcome(lesson, about):
    seen = RECORDED[lesson][about]
    cut_off = replace(
        seen,
        events=tuple(event for event in seen.events if event.kind != "node_recovered"),
        calls=tuple(
            replace(call, outcome="failed", reason="no_connection", value=None) for call in seen.calls
        ),
    )
    verdict = compare(lesson.questions()[about], lesson.usual_choice(about), cut_off)
    judged = about in WITHOUT_ANSWERS and lesson.name != "museum"
    assert (verdict.outcome, bool(verdict.evidence)) == (("passed", True) if judged else ("not tried", False))


def test_hall_reopened_in_place_says_nothing_about_majority():
    lesson = next(lesson for lesson in RECORDED if "cable" in RECORDED[lesson])
    prediction, seen = lesson.questions()["cable"], RECORDED[lesson]["cable"]
    at_home = tuple(replace(e, node="alpha") if e.kind == "sandbox_restarted" else e for e in seen.events)
    assert compare(prediction, "two", replace(seen, events=at_home)).outcome == "not tried"


def test_a_node_that_was_lost_but_not_replaced_is_not_called_replaced():
    lesson = next(lesson for lesson in RECORDED if "short" in RECORDED[lesson])
    prediction, seen = lesson.questions()["short"], RECORDED[lesson]["long"]
    assert compare(prediction, "replaced", seen).outcome == "passed"
    closed = tuple(event for event in seen.events if event.kind != "sandbox_restarted")
    assert compare(prediction, "replaced", replace(seen, events=closed)).outcome == "not tried"


def test_storm_is_judged_by_final_count():
    lesson = next(lesson for lesson in RECORDED if "patience" in RECORDED[lesson])
    prediction, seen = lesson.questions()["patience"], RECORDED[lesson]["patience"]
    early = replace(seen, calls=tuple(replace(c, value=c.value[:40]) for c in seen.calls))
    assert compare(prediction, "hundred", early).outcome == "passed"
    going_on = replace(early, events=tuple(e for e in seen.events if e.kind != "supervisor_gave_up"))
    assert compare(prediction, "hundred", going_on).outcome == "not tried"


def at(seen, begin):
    """Return a record as if the experiment had begun at that time."""
    shift = begin - min([event.at for event in seen.events] + [call.invoked for call in seen.calls])
    return replace(
        seen,
        events=tuple(replace(event, at=event.at + shift) for event in seen.events),
        calls=tuple(
            replace(call, invoked=call.invoked + shift, completed=call.completed and call.completed + shift)
            for call in seen.calls
        ),
    )


class NoCluster:
    """A cluster that is never queried."""


@pytest.mark.parametrize(("answer_shown", "first"), [(True, "not tried"), (False, "passed")])
def test_a_prediction_after_its_answer_is_no_first_try(answer_shown, first, tmp_path):
    lesson = next(lesson for lesson in RECORDED if "cable" in RECORDED[lesson])
    prediction = lesson.questions()["cable"]
    seen = RECORDED[lesson]["cable"]
    progress = Progress(tmp_path / "progress.json")
    q = Questions(lesson, progress, NoCluster())
    q._context.memory = kernel_history.Memory()
    predictions.conclude(q._context, prediction, seen if answer_shown else replace(seen, events=(), calls=()))

    q._context.memory = kernel_history.Memory()  # as after a restart of the kernel
    q.predict("cable", "two")
    shown = predictions.conclude(q._context, prediction, at(seen, time.time() + 1))
    assert ("does not count as a first try" in shown.text) is answer_shown
    course = CourseMap([lesson], progress)
    assert ("1 of 1 predicted correctly" in repr(course)) is not answer_shown
    [row] = [row for row in csv.DictReader(course.to_csv().splitlines()) if row["question"] == "cable"]
    assert (row["outcome"], row["first"]) == ("passed", first)


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("lesson", RECORDED, ids=lambda lesson: lesson.name)
def test_verdict_is_correct_in_any_order_of_steps(lesson, tmp_path, monkeypatch):
    questions, seen = lesson.questions(), RECORDED[lesson]
    right = {about: lesson.usual_choice(about) for about in seen}
    predict = st.sampled_from([(about, choice) for about in seen for choice in questions[about].choices])
    cells = st.one_of(predict, st.tuples(st.just("run"), st.sampled_from(sorted(seen))))
    q = Questions(lesson, Progress(tmp_path / "progress.json"), NoCluster())
    monkeypatch.setattr(q._context.progress, "checked", lambda *_, **__: None)  # it waits for the disk
    clock = itertools.count(0, 1000)  # no experiment takes so long
    monkeypatch.setattr(predictions, "time", SimpleNamespace(time=lambda: next(clock)))

    @given(st.lists(cells, max_size=12))
    def play(order):
        q._context.memory = kernel_history.Memory()
        chosen, ran = {}, {}  # the last choice, and when it became another; the last run
        for step, (what, which) in enumerate(order):
            if what == "run":
                predictions.conclude(q._context, questions[which], at(seen[which], next(clock)))
                ran[which] = step
            else:
                q.predict(what, which)
                if what not in chosen or chosen[what][0] != which:
                    chosen[what] = which, step
        for about, step in ran.items():
            choice, since = chosen.get(about, (None, step))
            deserved = "passed" if choice == right[about] else "wrong"
            assert q.check(about).outcome == (deserved if since < step else "not tried")

    play()
