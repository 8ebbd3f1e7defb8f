"""The object `q`, on a lesson made for the test: nothing is run, events are given."""

import textwrap
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from superlearner.core.history import Event
from superlearner.teaching import NoQuestion, Progress, Questions
from superlearner.teaching.content.shop import Payments
from superlearner.teaching.definition.check import Observation
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK, Notebook, undefined
from superlearner.teaching.learner import this_notebook
from superlearner.teaching.questions import predictions
from superlearner.testing import VirtualCluster

TEXT = """\
---
jupytext:
  text_representation:
    extension: .md
    format_name: myst
---

# Nine

```{code-cell} ipython3
from superlearner.otp import link, monitor

restart = "temporary"
```

```{code-cell} ipython3
:tags: [exercise-double]

def double(n):
    ### BEGIN SOLUTION
    return 2 * n
    ### END SOLUTION
    ### BEGIN STARTER
    # return ...
    ### END STARTER
```
"""

CHECK = """\
from superlearner.teaching import Exercise, Mistake, Prediction

def triple(seen):
    return () if seen.answers.get("six") == 9 else None

def right(seen):
    return seen.of("process_exited") if seen.answers.get("six") == 6 else None

QUESTIONS = (
    Exercise("double", "Double it", passed=right, praise="Doubled.", defines="double",
             mistakes=(Mistake("triple", triple, "That is thrice.", "Twice, not thrice.", "x"),),
             hints=("Think of addition.", "n + n")),
    Prediction("next", "What next?", {"back": "It comes back.", "gone": "It is gone."},
               happened=lambda seen: ("back", seen.of("process_restarted")) if seen.of("process_restarted") else None,
               why="Its supervisor saw it."),
)
"""
DIED = Event("process_exited", at=10.0, sandbox="shop", name="counter", reason="<b>boom</b>")
AGAIN = Event("process_restarted", at=10.5, sandbox="shop", name="counter", pid="<alpha.shop.3>")


@pytest.fixture
def q(tmp_path, monkeypatch) -> Questions:
    monkeypatch.setattr(NOTEBOOK, "lessons", {})  # those of other tests know other names
    monkeypatch.setattr(NOTEBOOK, "words", set())
    folder = tmp_path / "lessons" / "09_nine"
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text(TEXT)
    (folder / "check.py").write_text(CHECK)
    return Questions(Lesson(folder), Progress())


def test_a_passed_check_shows_the_evidence_as_text_and_as_html(q):
    shown = q.check("double", events=[DIED], six=6)
    assert shown.outcome == "passed"
    assert repr(shown) == textwrap.dedent("""\
        [passed] Double it
          Doubled.
          What was recorded (real):
            +0.000 s  ✕  shop/counter died (<b>boom</b>).""")
    bundle = shown._repr_mimebundle_()
    assert set(bundle) >= {"text/plain", "text/html"}
    assert "&lt;b&gt;boom&lt;/b&gt;" in bundle["text/html"]
    assert "<b>boom" not in bundle["text/html"]


def test_known_mistake_gets_its_hint_first(q):
    assert "q.hint()" in repr(q.check("double", six=9))
    shown = [repr(q.hint()) for _ in range(4)]
    assert "Twice, not thrice." in shown[0]
    assert "Hint 1 of 2" in shown[1]
    assert "n + n" in shown[2]
    assert shown[3] == shown[2]
    assert Progress().entry("09_nine", "double").hints == 3


def test_the_first_wrong_answer_is_kept_for_the_class(q):
    for six in (9, 5, 6):
        q.check("double", six=six)
    q.predict("next", "gone")
    q.check("next", events=[AGAIN])
    entries = Progress().entries("09_nine")
    assert (entries["double"].outcome, entries["double"].mistake) == ("passed", "triple")
    assert (entries["next"].outcome, entries["next"].mistake) == ("wrong", "gone")


def test_hints_and_the_replay_can_be_clicked(q):
    html, buttons, returned = q.check("double", six=9).widget.children
    assert "That is thrice." in html.value
    hint = next(button for button in buttons.children if button.description == "Hint")
    for expected in ("Twice, not thrice.", "Think of addition."):
        hint.click()
        assert [expected in output["data"]["text/plain"] for output in returned.outputs] == [True]
    _, buttons, _ = q.check("double", six=6).widget.children
    assert [button.description for button in buttons.children] == ["Compare with a worked solution"]


def test_mistake_hint_repeats_after_another_mistake(q):
    for six in (9, 5, 9):
        q.check("double", six=six)
        shown = repr(q.hint())
    assert "Twice, not thrice." in shown


def test_hint_about_replaced_code_is_marked(q):
    q.check("double", six=9)
    q.hint()
    assert "Earlier hint: Twice, not thrice." in repr(q.hint())
    shown = repr(q.check("double", six=5))
    assert "Hint for an earlier attempt: Twice, not thrice." in shown
    assert "Earlier hint: Think of addition." in shown


def test_a_hint_folds_the_earlier_ones(q):
    q.check("double", six=9)
    q.hint()
    shown, _, folded = q.hint().html.partition("<details>")
    assert ("Think of addition." in shown, "Twice, not thrice." in shown) == (True, False)
    assert "Twice, not thrice." in folded
    assert "Think of addition." not in q.check("double", six=5).html.partition("<details>")[0]


def test_only_the_hint_for_a_recognised_mistake_says_that_it_is_about_it(q):
    q.check("double", six=9)
    assert q.hint().text.startswith("A hint about this mistake")
    q.check("double", six=5)
    assert "this mistake" not in q.hint().text


def test_the_card_of_a_finished_experiment_does_not_ask_to_run_it(q):
    q.predict("next", "gone")
    q.check("next", events=[AGAIN])
    assert "run the experiment" not in repr(q.predict("next", "gone"))


def test_hints_can_be_asked_for_before_anything_was_checked(q):
    assert "Hint 1 of 2" in repr(q.hint("double"))


def test_hint_without_any_question_asks_which_one(q):
    with pytest.raises(NoQuestion, match="double, next"):
        q.hint()


def test_solution_needs_confirmation(q):
    first = q.solution("double")
    assert "return 2 * n" not in repr(first)
    assert 'q.solution("double", reveal=True)' in repr(first)
    assert "return 2 * n" in repr(q.solution("double", reveal=True))
    assert Progress().entry("09_nine", "double").revealed


def test_a_prediction_is_asked_answered_and_compared(q):
    assert '"back": It comes back.' in repr(q.predict("next", ...))
    assert q.check("next", events=[AGAIN]).outcome == "not tried"
    assert "not one of the choices" in repr(q.predict("next", "maybe"))
    q.predict("next", "gone")
    assert q.check("next").outcome == "not tried"
    wrong = q.check("next", events=[DIED, AGAIN])
    assert wrong.outcome == "wrong"
    assert "restarted" in repr(wrong)
    q.predict("next", "back")
    assert q.check("next", events=[AGAIN]).outcome == "passed"


def test_only_results_of_lesson_code_count_as_progress(q):
    own = TEXT + '\n```{code-cell} ipython3\nq.predict("next", "gone")\n```\n'
    (q.lesson.folder / "lesson.md").write_text(own)
    q.predict("next", "back")
    shown = q.check("next", events=[AGAIN])  # of a cell that was changed
    assert shown.outcome == "passed"
    assert "Your progress is unchanged" in repr(shown)
    assert Progress().entry("09_nine", "next").outcome == "not tried"


def test_prediction_has_no_stored_solution(q):
    assert "cluster itself" in repr(q.solution("next", reveal=True))


class FakeCluster:
    """Records another event on each query, and notifies its subscribers."""

    def __init__(self, events):
        self.left = list(events)
        self.recorded = []
        self.handlers = []

    def subscribe(self, handler):
        self.handlers.append(handler)
        return lambda: self.handlers.remove(handler)

    clock = staticmethod(time.monotonic)

    def wait(self, happened, timeout):
        return happened.wait(timeout)

    def events(self, sandbox=None):
        answer = list(self.recorded)
        if self.left:
            self.recorded.append(self.left.pop(0))
            for handler in self.handlers:
                handler(self.recorded[-1])
        return answer


def test_check_waits_for_event_in_flight(q):
    q.predict("next", "back")
    cluster = FakeCluster([replace(event, at=time.time()) for event in (DIED, AGAIN)])
    assert q.check("next", cluster=cluster, sandbox="shop").outcome == "passed"
    assert cluster.handlers == []


def test_a_choice_that_was_made_after_the_result_does_not_count(q):
    cluster = FakeCluster([])
    q.predict("next", "gone")
    cluster.recorded = [replace(AGAIN, at=time.time())]
    assert q.check("next", cluster=cluster).outcome == "wrong"
    other = Questions(q.lesson, Progress())  # the first cell was run again
    other.predict("next", "gone")  # and this one
    assert other.check("next", cluster=cluster).outcome == "wrong"
    other.predict("next", "back")
    assert other.check("next", cluster=cluster).outcome == "not tried"
    assert Progress().entry("09_nine", "next").outcome == "wrong"


def test_late_first_choice_shows_result_without_verdict(q):
    cluster = FakeCluster([])
    cluster.recorded = [replace(AGAIN, at=time.time())]
    q.predict("next", "back")
    shown = q.check("next", cluster=cluster)
    assert shown.outcome == "not tried"
    assert "It comes back." in repr(shown)
    assert "does not count" in repr(shown)


def test_a_choice_can_be_clicked(q):
    choices, certainty = q.predict("next").widget.children
    _, radios, status = choices.children
    assert [text for text, _ in radios.options] == ["It comes back.", "It is gone."]
    assert radios.index is None
    radios.index = 1
    assert "You predict: It is gone." in status.value
    certainty.children[1].label = "certain"
    assert "You are certain." in certainty.children[-1].value
    assert [group.children[1].value for group in q.predict("next").widget.children] == ["gone", "certain"]
    shown = q.check("next", events=[AGAIN])
    assert shown.outcome == "wrong"
    assert Progress().entry("09_nine", "next").sure == "certain"
    bundle = q.predict("next")._repr_mimebundle_()
    assert '"back": It comes back.' in bundle["text/plain"]
    assert "application/vnd.jupyter.widget-view+json" in bundle


@pytest.mark.parametrize(
    ("said", "refused"), [({"choice": "banana"}, "banana"), ({"sure": "very"}, "very"), ({"choice": 7}, "7")]
)
def test_invalid_choice_is_rejected_above_the_buttons(said, refused, q):
    shown = q.predict("next", **said)
    for text in (repr(shown), shown.widget.children[0].children[-1].value):
        assert refused in text
        assert "is not one of" in text


def test_confidence_can_be_set_first_and_survives_new_choice(q):
    choices, certainty = q.predict("next").widget.children
    certainty.children[1].label = "certain"
    for index in range(2):
        choices.children[1].index = index
    q.check("next", events=[AGAIN])
    assert Progress().entry("09_nine", "next").sure == "certain"


def test_confidence_does_not_carry_over(q):
    def run() -> str:
        seen = Observation((replace(AGAIN, at=time.time()),))
        return repr(predictions.show_comparison(q._context, q.lesson.questions()["next"], seen))

    q.predict("next", "gone", sure="certain")
    assert "You were certain." in run()
    q.predict("next", "back")
    run()
    q.predict("next", "gone")
    assert "You were certain." not in run()
    assert Progress().predictions("09_nine", this_notebook.own_name())["next"]["sure"] is None


def test_prediction_survives_kernel_restart_but_is_per_copy(q, monkeypatch):
    q.predict("next", "back", sure="fairly")

    def in_a_new_kernel() -> Questions:
        monkeypatch.setattr(NOTEBOOK, "_memories", {})
        return Questions(q.lesson, Progress())

    again = [replace(AGAIN, at=time.time())]
    assert in_a_new_kernel().check("next", events=again).outcome == "passed"
    assert Progress().entry("09_nine", "next").sure == "fairly"
    monkeypatch.setenv("JPY_SESSION_NAME", "a fresh copy.ipynb")
    assert in_a_new_kernel().check("next", events=again).outcome == "not tried"


def test_obsolete_stored_prediction_is_ignored(q, monkeypatch):
    Progress().predicted("09_nine", this_notebook.own_name(), "next", key="maybe", at=1.0, sure="perhaps")
    assert Questions(q.lesson, Progress()).check("next", events=[AGAIN]).outcome == "not tried"


def test_late_choice_is_not_prompted_to_run_experiment(q):
    assert "The experiment below tests your prediction." in repr(q.predict("next", "gone"))
    q.check("next", events=[AGAIN])
    assert "The experiment has already run" in repr(q.predict("next", "back"))


class Array:
    """Compared element by element, like a NumPy array."""

    def __eq__(self, other):
        return [False, True]

    __hash__ = None


@pytest.mark.parametrize("odd", [Array(), [Array()], ["back"], {"back"}, 7])
def test_any_submission_gets_a_verdict_or_note(q, odd):
    assert "not one of the choices" in repr(q.predict("next", odd))
    assert q.check("double", six=odd).outcome == "wrong"


@pytest.mark.parametrize(
    ("cell", "missing"),
    [
        ("class Counter: pass\nx = 1 / 0\nshop = 2", {"x", "shop"}),
        ("class Counter: pass\nprint(1 / 0)", set()),
        ("class Counter:\n    x = 1 / 0", {"Counter"}),
        ("shop = dict(\n    a=1 / 0,\n)\nx = 1", {"shop", "x"}),
    ],
)
def test_names_defined_before_cell_error_are_not_missing(cell, missing):
    with pytest.raises(ZeroDivisionError) as caught:
        exec(compile(cell, "<cell>", "exec"), {})
    caught.value.__traceback__ = caught.value.__traceback__.tb_next  # the frames begin with the cell's
    assert undefined(cell, caught.value) == missing


def test_worked_solution_is_used_until_own_one_passes(q, capsys):
    def mine(n):
        return n

    assert q.use("double", mine)(3) == 6
    assert "has not passed" in capsys.readouterr().out
    q.check("double", six=6)
    assert q.use("double", mine) is mine


def test_borrowed_solution_never_passes(q):
    borrowed = q.use("double")
    shown = q.check("double", borrowed, six=borrowed(3))
    assert (shown.outcome, "worked solution from q.use" in shown.text) == ("not tried", True)
    assert q.check("double", lambda n: 2 * n, six=6).outcome == "passed"


def test_stage_may_extend_only_an_earlier_borrowed_solution(monkeypatch):
    monkeypatch.setattr(NOTEBOOK, "words", set())
    monkeypatch.setattr(NOTEBOOK, "lessons", {})
    with VirtualCluster() as cluster:
        q = Questions(find_lesson("15", Path(__file__).parents[3] / "lessons"), Progress(), cluster)

        class Extended(q.use("votes")):
            pass

        assert "worked solution from q.use" in q.check("votes", Extended).text
        assert "must define init(self, me, peers, disk)" in q.check("restart", Extended).text


def test_assert_passed_shows_the_feedback_before_it_raises(q, capsys):
    with pytest.raises(AssertionError, match=r"^wrong: "):
        q.check("double", six=7).assert_passed()
    assert "[wrong]" in capsys.readouterr().out
    q.check("double", six=6).assert_passed()
    assert "[passed]" in capsys.readouterr().out


def test_without_own_work_the_worked_solution_is_used(q, capsys):
    assert q.use("double")(3) == 6
    assert capsys.readouterr().out == ""


def test_unknown_question_lists_known_ones(q):
    for ask in (q.check, q.predict, q.solution, q.hint):
        with pytest.raises(NoQuestion, match="double, next"):
            ask("treble")
    with pytest.raises(NoQuestion, match=r"q\.check"):
        q.predict("double", "x")


def test_progress_is_kept_across_notebooks(q):
    q.check("double", six=6)
    shown = repr(Questions(q.lesson, Progress()).progress())
    assert "1 of 2 done" in shown
    assert "done (passed): Double it" in shown
    assert "to do (not tried): What next?" in shown


def test_a_progress_file_that_cannot_be_written_does_not_stop_the_check(q, tmp_path):
    (tmp_path / "a_file").write_text("")
    q = Questions(q.lesson, Progress(tmp_path / "a_file" / "progress.json"))
    shown = q.check("double", six=6)
    assert shown.outcome == "passed"
    assert "could not be saved" in repr(shown)


class Cell:
    """IPython's result for a finished cell."""

    def __init__(self, source, error=None, cell_id=None):
        self.info = SimpleNamespace(raw_cell=source, cell_id=cell_id)
        self.error_before_exec, self.error_in_exec = None, error


def test_only_a_cell_that_failed_leaves_its_names_undefined(q):
    cell = "class Double: pass"
    NOTEBOOK._cell_ended(Cell(cell, SyntaxError("invalid syntax")))
    assert "SyntaxError" in NOTEBOOK.failed["Double"]
    NOTEBOOK._cell_ended(Cell(cell))
    assert "Double" not in NOTEBOOK.failed


def test_rerun_cell_is_not_judged_by_stale_definitions():
    notebook = Notebook()
    notebook._cell_ended(Cell("class Counter: pass", cell_id="mine"))
    notebook._cell_ended(Cell('Counter = q.use("counter", Counter)', cell_id="lent"))
    assert notebook.failed == {}
    for typo in ("class Conter: pass", "# nothing"):
        notebook._cell_ended(Cell(typo, cell_id="mine"))
        assert notebook.failed["Counter"] == "Your cell does not define Counter."
    notebook._cell_ended(Cell("class Counter:", SyntaxError("expected an indented block"), "mine"))
    notebook._cell_ended(Cell("class MyCounter: pass", cell_id="mine"))
    assert notebook.failed["Counter"] == "Your cell does not define Counter."
    notebook._cell_ended(Cell("class Counter: pass", cell_id="mine"))
    assert "Counter" not in notebook.failed


def test_function_instead_of_class_is_reported():
    q = Questions(find_lesson("01", Path(__file__).parents[3] / "lessons"), Progress())
    assert "Counter must be a class." in repr(q.check("counter", lambda state: state))


def test_undefined_name_in_an_exercise_is_not_taken_for_a_choice(q):
    crash = replace(DIED, reason="NameError: name 'gone' is not defined")
    shown = repr(q.check("double", events=[crash]))
    assert "[crashed]" in shown
    assert "name 'gone' is not defined" in shown
    assert "needs quotes" not in shown


def test_last_hint_points_to_solution(q):
    shown = [repr(q.hint("double")) for _ in range(2)]
    assert ['q.solution("double")' in text for text in shown] == [False, True]


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("gone", 'it needs quotes: "gone"'),
        ("double", "double is defined in another cell."),
        ("dubble", "Did you mean 'double'?"),
        ("lnk", "Did you mean 'link'?"),
        ("link", "Run the one that begins with “from superlearner.otp import link, monitor”"),
        ("temporary", 'it needs quotes: "temporary"'),
        ("xyz", ""),
    ],
)
def test_an_unknown_name_is_explained_where_the_lesson_knows_it(name, said, q, capsys):
    NOTEBOOK._cell_ended(Cell(name, NameError(f"name {name!r} is not defined", name=name)))
    out = capsys.readouterr().out
    assert said in out if said else not out


def test_recall_question_is_answered_immediately(q):
    (q.lesson.folder / "check.py").write_text(
        "from superlearner.teaching import Recall\n"
        'QUESTIONS = (Recall("sum", "1 + 1?", {"two": "2", "three": "3"}, right="two", why="Count."),)\n'
    )
    q = Questions(q.lesson, Progress())
    assert 'q.recall("sum", ...)' in repr(q.recall())
    _, radios, status = q.recall().widget.children[0].children[0].children
    radios.label = "3"
    assert "The answer is: 2 Count." in status.value
    assert "Right." in repr(q.recall("sum", "two"))
    assert Progress().entry("09_nine", "sum").first == "wrong"
    with pytest.raises(NoQuestion):
        q.recall("product")


def test_learners_on_one_cluster_are_isolated(tmp_path, monkeypatch):
    lesson = find_lesson("08", Path(__file__).parents[3] / "lessons")
    apart = {"labels": {"job": "pay"}, "anti_affinity": {"job": "pay"}}
    with VirtualCluster() as cluster:
        for learner in ("ann", "bob"):  # in containers of their own, where both notebooks have one path
            monkeypatch.setattr(this_notebook, "_LEARNER", learner)
            q = Questions(lesson, Progress(tmp_path / learner), cluster)
            places = {q.start(Payments, name, **apart).info().node for name in ("first", "second", "third")}
            assert len(places) == 3
        assert len(cluster.sandboxes()) == 6
        q.clean_up()
        assert len(cluster.sandboxes()) == 3


def test_cleanup_removes_only_other_lessons_sandboxes(tmp_path, monkeypatch):
    lessons = Path(__file__).parents[3] / "lessons"
    for name in ("05.ipynb", "06.ipynb"):
        (tmp_path / name).write_text("")

    def opened(number: str, path: Path) -> Questions:
        monkeypatch.setenv("JPY_SESSION_NAME", str(path))
        return Questions(find_lesson(number, lessons), Progress(), cluster)

    with VirtualCluster() as cluster:
        cluster.create_sandbox("shop", Payments)
        opened("05", tmp_path.parent / "somebody else" / "05.ipynb").start(Payments)
        opened("05", tmp_path / "05.ipynb").start(Payments, "till")
        q = opened("06", tmp_path / "06.ipynb")
        q.start(Payments)
        before = {info.id for info in cluster.sandboxes()}
        shown = q.recall()
        assert "Sandboxes left by other lessons (05): 1." in repr(shown)
        assert {info.id for info in cluster.sandboxes()} == before, "only offered"
        offer = next(
            part
            for part in shown.widget.children
            if "Other lessons" in str(getattr(part.children[0], "value", ""))
        )
        offer.children[1].children[0].click()
        (gone,) = before - {info.id for info in cluster.sandboxes()}
        assert gone.startswith("lesson-05-")
        assert gone.endswith("-till")
        assert "other lessons" not in repr(q.recall())


def test_a_lesson_that_was_deleted_does_not_break_advice_in_another(tmp_path):
    history = Notebook()
    history.lessons = {"deleted": Lesson(tmp_path / "31_deleted"), "first": find_lesson("01")}
    assert "defined in another cell" in history.explain_name("GenServer")
