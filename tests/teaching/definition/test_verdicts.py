"""Verdicts from observations written by hand: nothing runs here."""

from dataclasses import replace

import pytest

from superlearner.core.history import Event
from superlearner.teaching.definition.check import Exercise, Mistake, Observation, Prediction, Raised
from superlearner.teaching.grading.verdicts import compare, judge

EXERCISE = Exercise(
    "two",
    "Say two",
    passed=lambda seen: seen.of("process_exited") if seen.answers.get("said") == 2 else None,
    praise="Two it is.",
    mistakes=(
        Mistake(
            "one", lambda seen: () if seen.answers.get("said") == 1 else None, "It said one.", "One more."
        ),
    ),
    hints=("Count.",),
)
EXIT = Event("process_exited", name="counter", reason="killed")


@pytest.mark.parametrize(
    ("seen", "outcome"),
    [
        (Observation((EXIT,), {"said": 2}), "passed"),
        (Observation((), {"said": 3}), "wrong"),
        (Observation((EXIT,), {"said": Raised("ProcessDied", "boom")}), "crashed"),
        (Observation((EXIT,), {}, crash=Raised("InvalidSpec", "strategy='one' is not known")), "crashed"),
        (Observation((), {"said": ...}), "not tried"),
        (Observation(crash=Raised("InvalidSpec", "strategy=Ellipsis is not known")), "not tried"),
    ],
)
def test_every_observation_has_one_of_four_outcomes(seen, outcome):
    assert judge(EXERCISE, seen).outcome == outcome


def test_known_mistake_gets_its_own_hint():
    verdict = judge(EXERCISE, Observation((), {"said": 1}))
    assert (verdict.outcome, verdict.mistake, verdict.hint) == ("wrong", "one", "One more.")


def test_a_crash_names_what_was_raised_and_shows_who_exited():
    verdict = judge(EXERCISE, Observation((EXIT,), {"said": Raised("ProcessDied", "boom")}))
    assert "said: ProcessDied: boom" in verdict.message
    assert verdict.evidence == (EXIT,)


def test_string_instead_of_dict_is_traced_to_state():
    reason = "TypeError: string indices must be integers, not 'str'"
    died = Event(
        "process_exited", name="board", reason=reason, detail={"traceback": "line 6, in handle_call"}
    )
    assert "keeps as the state" in judge(EXERCISE, Observation((died,))).hint


@pytest.mark.parametrize(
    ("reason", "outcome"), [("KeyError: 'total'", "crashed"), ("ValueError: raised on purpose", "passed")]
)
def test_a_programming_error_fails_even_if_a_restart_hides_it(reason, outcome):
    assert judge(EXERCISE, Observation((replace(EXIT, reason=reason),), {"said": 2})).outcome == outcome


def test_fatal_known_mistake_counts_as_crash():
    died = replace(EXIT, reason="TypeError: Reply.__init__() missing 1 required positional argument")
    dies = Mistake("part", lambda seen: seen.of("process_exited") or None, "One part.", "Two parts.")
    assert judge(replace(EXERCISE, mistakes=(dies,)), Observation((died,))).outcome == "crashed"


def test_unknown_wrong_answer_is_shown_as_observed():
    assert "said = 'three'" in judge(EXERCISE, Observation((), {"said": "three"})).message


@pytest.mark.parametrize(
    ("returned", "said"),
    [
        ("None", "Hall.handle_info returned nothing."),
        ("7", "Hall.handle_info returned 7: return the new state."),
        (
            "Reply(value='ok', state=7)",
            "Hall.handle_info returned a Reply, but no caller is waiting for one.",
        ),
    ],
)
def test_bad_return_is_reported_before_its_consequences(returned, said):
    reason = f"superlearner.errors.BadReturn: Hall.handle_info returned {returned}: return the new state."
    died = Event("process_exited", name="hall", reason=reason)
    for answer in (1, 2, 3):  # a known mistake, the right answer, any other
        verdict = judge(EXERCISE, Observation((EXIT, died), {"said": answer}))
        assert (verdict.outcome, verdict.evidence) == ("crashed", (died,))
        assert verdict.message.startswith(f"The process hall died: {said}")


PREDICTION = Prediction(
    "next",
    "What next?",
    {"back": "It comes back.", "gone": "It is gone."},
    happened=lambda seen: ("back", seen.of("process_exited")) if seen.of("process_exited") else None,
    why="Its supervisor saw it.",
)


@pytest.mark.parametrize(
    ("predicted", "events", "outcome"),
    [
        ("back", (EXIT,), "passed"),
        ("gone", (EXIT,), "wrong"),
        (None, (EXIT,), "not tried"),
        (..., (EXIT,), "not tried"),
        ("back", (), "not tried"),
    ],
)
def test_a_prediction_is_compared_with_the_record(predicted, events, outcome):
    assert compare(PREDICTION, predicted, Observation(events)).outcome == outcome


def test_wrong_prediction_shows_expected_and_actual():
    verdict = compare(PREDICTION, "gone", Observation((EXIT,)))
    assert (
        verdict.message
        == "You chose “It is gone.” What happened instead: It comes back. Its supervisor saw it."
    )
    assert verdict.evidence == (EXIT,)


def test_outcome_of_changed_code_gets_no_stock_explanation():
    verdict = compare(PREDICTION, "gone", Observation((EXIT,)), usual="gone")
    assert verdict.message.endswith(
        "It comes back. The lesson's original code gives a different result. Did you change a cell?"
    )


def test_outcome_of_fix_is_reported_as_repaired():
    repaired = replace(PREDICTION, repaired=("back",))
    verdict = compare(repaired, "back", Observation((EXIT,)), usual="gone")
    assert "Repaired" in verdict.message
    assert (verdict.outcome, verdict.changed) == ("passed", True)


def test_missing_await_is_reported_before_its_consequences():
    line = 'call("hall", "buy")'
    verdict = judge(EXERCISE, Observation((EXIT,), {"said": 1}, unawaited=line))
    assert (verdict.outcome, verdict.mistake, verdict.line) == ("wrong", None, line)
    assert judge(EXERCISE, Observation((EXIT,), {"said": 2}, unawaited=line)).outcome == "passed"


def test_outcome_is_shown_without_prediction():
    verdict = compare(PREDICTION, None, Observation((EXIT,)))
    assert "What happened: It comes back. Its supervisor saw it." in verdict.message
    assert "next time, choose an answer above before you run this cell" in verdict.message
    assert verdict.evidence == (EXIT,)


def test_after_excludes_the_event_itself():
    later = Event("process_restarted", seq=2, name="counter")
    assert Observation((EXIT, later)).after(EXIT).events == (later,)
