"""What a failed check says holds for the code at hand, and its hint follows from the error."""

import gc
from weakref import WeakSet

import pytest

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.error_hints import READ_THE_ERROR, hint_for
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.testing import VirtualCluster
from superlearner.testing.network.simulation.world import World
from tests.support.teaching.judge_solution import LESSONS

COUNT = "Reply(state + 1, state + 1)"


@pytest.fixture
def check(monkeypatch):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    monkeypatch.setattr(NOTEBOOK, "lessons", {})

    def check(number, id, changes):
        q = Questions(find_lesson(number, LESSONS), Progress(), cluster)
        cell = q.lesson.solution(id)
        for right, wrong in changes.items():
            assert right in cell
            cell = cell.replace(right, wrong)
        namespace = run_source(standalone(q.lesson, id, cell=cell), f"<{id} with {abs(hash(cell))}>")
        return q, q.check(id, namespace[q.lesson.questions()[id].defines])

    with VirtualCluster() as cluster:
        yield check


@pytest.mark.parametrize(
    ("code", "hint"),
    [
        ("(lambda one: 0)(1, 2)", "do not match the function's parameters"),
        ("{}.items(1)", "do not match the function's parameters"),
        ("list({}.items)", "missing its parentheses"),
        ("dict()('epoch')", "square brackets"),
        ("{} + {}", "merged with `|`"),
        ("{}['method']", "does not have this key"),
        ("[a for a, b in {'one': 1}]", ".items()"),
        ("None + 1", "is None"),
        ("import pickle, threading; pickle.dumps(threading.Lock())", "copied between OS processes"),
    ],
)
def test_hint_follows_from_the_error(code, hint):
    with pytest.raises((TypeError, KeyError, ValueError)) as raised:
        run_source(code, f"<{code}>")
    assert hint in hint_for(raised.exconly())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "said", "line"),
    [
        ("01", "counter", "Reply(state, state)", "state", "not a Reply", "return state"),
        ("01", "counter", "return start", "self.n = start", "init returned None", "def init"),
        ("01", "counter", f"return {COUNT}", "pass", "returned nothing", ""),
        (
            "02",
            "hall",
            "return {seat: h",
            "return [s for s in held if held[s]] or {seat: h",
            "list indices",
            "return [s",
        ),
        ("03", "jobs", 'name="gong"', 'name="till"', "did not start", ""),
        ("06", "evening", '"reply"', "reply", "NameError", "box = start"),
        ("06", "evening", '"Hall", "buy"', '"hall", "buy"', "no process 'hall'", "tickets[order] ="),
        ("17", "job", "counted = set()", "counted = {}", "AttributeError", "self.counted.add(key)"),
    ],
)
def test_first_error_is_shown_with_its_line_if_that_is_certain(check, lesson, id, right, wrong, said, line):
    _, shown = check(lesson, id, {right: wrong})
    assert said in shown.verdict.message
    assert shown.verdict.line.startswith(line) if line else not shown.verdict.line
    assert shown.verdict.mistake is None


def test_exact_error_is_not_followed_by_a_general_hint(check):
    _, shown = check("03", "jobs", {'"transient"': '"Transient"'})
    assert shown.verdict.hint == READ_THE_ERROR


@pytest.mark.slow
def test_member_that_forgets_reply_is_not_said_to_wait(check):
    _, shown = check("15", "detector", {"Reply(suspects, state)": "suspects"})
    assert "and not a Reply" in shown.verdict.mismatch.observed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "advice"),
    [
        ("05", "cards", '"knock", state["wait"]', '"knock", wait', "Did you mean state['wait']?"),
        (
            "07",
            "kiosk",
            "call(state",
            "call(hall",
            "hall is a variable of init, so handle_call cannot see it.",
        ),
        ("03", "jobs", '"normal"', "normal", 'it needs quotes: "normal"'),
        ("01", "counter", COUNT, COUNT.lower(), "Did you mean 'Reply'?"),
        ("01", "counter", COUNT, "Reply(value + 1, 0)", "q.hint()"),
    ],
)
def test_unknown_name_is_explained_by_its_use(check, lesson, id, right, wrong, advice):
    _, shown = check(lesson, id, {right: wrong})
    assert advice in shown.text


@pytest.mark.slow
def test_harmless_finding_only_postpones_the_hint_of_the_lesson(check):
    q, _ = check(
        "01", "counter", {"return start": "start + 1; return start", COUNT: "Reply(state + 1, state)"}
    )
    assert "first problem" in q.hint().text
    assert "Which is unchanged?" in q.hint().text


@pytest.mark.slow
@pytest.mark.parametrize(("caught", "is_reported"), [("Exception", True), ("AttributeError", False)])
def test_error_that_a_catch_all_hides_is_reported(check, caught, is_reported):
    lines = [
        "try:",
        "    state = state.plus(1)",
        f"except {caught}:",
        "    pass",
        "return Reply(state, state)",
    ]
    q, _ = check("01", "counter", {f"return {COUNT}": ("\n" + " " * 16).join(lines)})
    assert ("in handle_call, raised AttributeError" in q.hint().text) == is_reported
    assert "earlier attempt" not in q.hint().text


@pytest.mark.slow
def test_hidden_error_is_reported_in_a_protocol_too(check):
    guarded = "try: self.time = max(self.time, stmp)\n        except: pass"
    q, _ = check("19", "lamport", {"self.time = max(self.time, stamp)": guarded})
    assert "in receive, raised NameError" in q.hint().text


@pytest.mark.slow
def test_entry_that_a_clock_lacks_is_not_drawn_as_zero(check):
    _, shown = check("19", "vector", {"[me, *peers]": "peers"})
    assert "KeyError: 'alpha'" in shown.text
    assert "alpha: -" in shown.text


@pytest.fixture
def closed_worlds(monkeypatch, recwarn):
    """End a test's simulations. Its debugger outlives it, and an unawaited coroutine there could fail a later test."""
    worlds = WeakSet()
    create = World.__init__

    def create_and_note(world, *args, **kwargs):
        create(world, *args, **kwargs)
        worlds.add(world)

    monkeypatch.setattr(World, "__init__", create_and_note)
    yield
    for world in list(worlds):
        world.close()
    gc.collect()


@pytest.mark.slow
@pytest.mark.usefixtures("closed_worlds")
def test_missing_await_is_not_also_a_warning(check, recwarn):
    _, shown = check("16", "majority", {"await next_reply": "next_reply"})
    assert "missing an await" in shown.verdict.message
    assert not recwarn.list
