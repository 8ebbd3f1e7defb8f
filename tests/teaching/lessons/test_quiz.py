"""The quiz before and after the course."""

import ipywidgets
import pytest

import superlearner as sl
from superlearner.teaching import Progress
from superlearner.teaching.definition.quiz_questions import ROUNDS, quiz_questions
from superlearner.teaching.ui.choices import paged
from superlearner.teaching.ui.quiz import UNKNOWN, Quiz


@pytest.mark.parametrize("after", [False, True])
def test_each_part_has_questions_and_each_has_its_answer_among_the_choices(after):
    questions = quiz_questions(after=after)
    assert [len(quiz_questions(after=after, part=part)) for part in (1, 2, 3)] == [10, 4, 7]
    assert all(question.right in question.choices for question in questions)


def test_the_second_time_the_same_ideas_appear_in_new_situations():
    assert not {one.question for one in quiz_questions()} & {
        two.question for two in quiz_questions(after=True)
    }
    assert [one.right for one in quiz_questions()] == [two.right for two in quiz_questions(after=True)]


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("pick", [min, max])
def test_the_length_of_a_choice_does_not_give_the_answer_away(after, pick):
    guessed = [
        pick(one.choices, key=lambda key: len(one.choices[key])) == one.right
        for one in quiz_questions(after=after)
    ]
    assert sum(guessed) <= 8


def test_pretest_reveals_no_answers():
    assert Quiz().answer("killed", "kept", sure="certain") == "Saved. You have answered 1 of 10 questions."
    assert Quiz(after=True).answer("killed", "zero").startswith("Right.")
    gains = [gain[1:] for gain in Quiz().gains()]
    assert gains[0] == ("wrong", "passed")
    assert set(gains[1:]) == {("not tried", "not tried")}


@pytest.mark.slow
def test_each_part_counts_its_own_answers_and_the_map_shows_all():
    Quiz().answer("killed", "kept")
    assert Quiz(part=3).answer("shard", "fifth") == "Saved. You have answered 1 of 7 questions."
    Quiz(part=3, after=True).answer("shard", "most")
    assert "wrong → passed: A cache picks a server" in repr(sl.progress())
    with pytest.raises(sl.InvalidSpec, match="1, 2 or 3"):
        Quiz(part=4)


@pytest.mark.slow
def test_the_map_shows_the_gain_for_each_question_that_was_answered_again():
    Quiz().answer("killed", "kept", sure="certain")
    Quiz().answer("linked", "dies")
    assert "wrong" not in repr(Quiz().result()), "the first attempt reveals no answers"
    assert "The quiz" not in repr(sl.progress())
    Quiz(after=True).answer("killed", "zero")
    for shown in (repr(Quiz(after=True).result()), repr(sl.progress()), sl.progress()._repr_html_()):
        assert "Right: 0 before the course, 1 after it, of 1 answered." in shown
        assert "wrong → passed: A supervised GenServer limits logins" in shown
        assert "linked" not in shown


@pytest.mark.parametrize("given", [("kiled", "zero"), ("killed", "0"), ("killed", "zero", "very")])
def test_invalid_answer_is_not_recorded(given):
    assert "Nothing was saved" in Quiz().answer(*given)
    assert not Progress().entries(ROUNDS[0])


def test_quiz_is_clickable_and_answers_are_exported():
    bundle = Quiz()._repr_mimebundle_()
    assert 'quiz.answer("killed", ...)' in bundle["text/plain"]
    choices, sure = Quiz()._widget(quiz_questions()[0]).children
    assert ("unknown", UNKNOWN["unknown"]) in [(key, text) for text, key in choices.children[1].options]
    sure.children[1].label = "I am guessing"
    assert "Choose an answer first." in sure.children[-1].value
    choices.children[1].label = "None of them."
    assert "quiz before the course,killed,quiz,True,passed,passed,guess,1,0,False" in sl.progress().to_csv()


def test_questions_are_shown_one_at_a_time_from_the_first():
    stack, bar = paged([ipywidgets.Label("first"), ipywidgets.Label("second")]).children
    back, forward, position = bar.children
    assert (stack.selected_index, back.disabled, forward.disabled) == (0, True, False)
    forward.click()
    forward.click()
    assert (stack.selected_index, back.disabled, forward.disabled) == (1, False, True)
    back.click()
    assert "Question 1 of 2" in position.value
