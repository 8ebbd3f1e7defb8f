"""Running an answered question again shows its answer and its feedback."""

import ipywidgets
import pytest

import superlearner as sl
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.ui import quiz


@pytest.fixture(autouse=True)
def restart(monkeypatch):
    """Return a function that forgets what a kernel restart forgets."""
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    return NOTEBOOK._memories.clear


@pytest.fixture
def progress(tmp_path):
    return sl.teaching.Progress(tmp_path / "progress.json")


def groups(widget) -> list[tuple[ipywidgets.RadioButtons, ipywidgets.HTML]]:
    """Return the options and the feedback of each question in a card."""
    if "sl-choices" in widget._dom_classes:
        return [widget.children[1:]]
    return [group for child in getattr(widget, "children", ()) for group in groups(child)]


def state(widget) -> list[tuple[str | None, str]]:
    return [(options.value, said.value) for options, said in groups(widget)]


@pytest.mark.parametrize(
    "ask", [lambda q: q.recall(), lambda q: q.ask("radius"), lambda q: q.predict("process")]
)
def test_a_card_is_the_same_when_it_is_run_again(ask, progress, restart, monkeypatch):
    def card():
        return ask(sl.lesson("01", progress=progress)).widget

    first = card()
    blank = state(first)
    for options, _ in groups(first):
        options.index = 1
    answered = state(first)
    assert all(choice and said for choice, said in answered)
    entries = progress.recorded()

    assert state(card()) == answered
    restart()
    assert state(card()) == answered
    assert progress.recorded() == entries  # no further try

    restart()
    monkeypatch.setenv("JPY_SESSION_NAME", "a_fresh_copy.ipynb")
    assert state(card()) == blank


def test_right_and_wrong_answers_have_different_marks(progress):
    q = sl.lesson("01", progress=progress)
    [(options, said)] = groups(q.ask("radius").widget)
    right = q.lesson.questions()["radius"].right
    for _, key in options.options:
        options.value = key
        assert ("✓" in said.value, "✗" in said.value) == (key == right, key != right)


@pytest.mark.parametrize("after", [False, True])
def test_a_quiz_reopens_at_its_last_answer(after, progress, monkeypatch):
    cards = []
    paged = quiz.paged
    monkeypatch.setattr(quiz, "paged", lambda *arguments: cards.append(paged(*arguments)))

    def pages():
        quiz.Quiz(after=after, progress=progress)._repr_mimebundle_()
        return cards[-1].children[0]

    first = pages()
    (options, said), (certainty, _) = groups(first.children[2])
    options.value = "unknown"
    certainty.value = "guess"
    assert ("✗" in said.value) == after  # the quiz before a part gives nothing away

    again = pages()
    assert again.selected_index == 2
    assert state(again.children[2]) == [("unknown", said.value), ("guess", "")]
