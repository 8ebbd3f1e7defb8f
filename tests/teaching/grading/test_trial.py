"""What a check script can do with a learner's code, and what it records."""

import linecache

import pytest

from superlearner import LocalSandboxManager
from superlearner.errors import CallTimeout, InvalidSpec
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.teaching import Progress, Questions
from superlearner.teaching.content.shop import Customers, Hall
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.grading.kernel_history import CheckInterrupted
from superlearner.teaching.grading.trial import observe
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster
from superlearner.views.widgets.stage import sandbox_panel


@pytest.fixture(scope="module")
def manager():
    with LocalSandboxManager() as manager:
        yield manager


HALL = """\
from superlearner.otp import GenServer, Reply

class Hall(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, seats):
        if request == "missing":
            return Reply(seats["A7"], seats)
        return Reply(request, seats)
"""
EXERCISE = Exercise("hall", "A hall", passed=lambda _seen: None, praise="")


def test_several_sandboxes_are_recorded_under_their_own_names(manager):
    class Teller(GenServer):
        def init(self):
            return 0

        def handle_call(self, request, sender, state):
            return Reply(state + 1, state + 1)

    def script(trial):
        trial.start(supervisor([child(Teller, name="till")]))
        trial.start(supervisor([child(Teller, name="teller")]), "bank")
        trial.call("till", "pay")
        trial.call("bank/teller", "pay", "paid")
        trial.kill("bank/teller")
        trial.wait("process_restarted", "teller")
        trial.cluster.chaos.kill_sandbox(trial.sandbox("bank").id)
        trial.wait("sandbox_restarted", "bank")

    seen = observe(script, manager=manager)
    assert seen.answers == {"paid": 1}
    assert [(call.subject, call.value) for call in seen.calls] == [("till", 1), ("bank/teller", 1)]
    assert [event.sandbox for event in seen.of("process_restarted", "teller")] == ["bank"]
    assert seen.of("host_exited")[0].sandbox == "bank"
    assert manager.sandboxes() == []


def test_error_shows_learners_line_and_hint(manager):
    hall = run_source(HALL, "<the learner's cell>")["Hall"]

    def script(trial):
        trial.start(supervisor([child(trial.given, name="hall")]))
        trial.call("hall", "missing", "first")

    verdict = judge(EXERCISE, observe(script, hall, manager))
    assert verdict.outcome == "crashed"
    assert verdict.message == "It crashed during the check. hall died: KeyError: 'A7'"
    assert verdict.line == 'return Reply(seats["A7"], seats)'
    assert "dictionary" in verdict.hint
    linecache.clearcache()


def test_error_in_learners_function_shows_its_line(manager):
    source = "def shop():\n    seats = []\n    return seats[0]\n"
    shop = run_source(source, "<the learner's function>")["shop"]
    verdict = judge(EXERCISE, observe(lambda trial: trial.start(trial.run(trial.given)), shop, manager))
    assert (verdict.outcome, verdict.line) == ("crashed", "return seats[0]")


@pytest.mark.parametrize("label", [None, "tickets"])
def test_missing_return_is_reported(manager, label):
    given = run_source("def evening():\n    1 + 1\n", "<the learner's evening>")["evening"]
    verdict = judge(EXERCISE, observe(lambda trial: trial.run(trial.given, label=label), given, manager))
    assert verdict.outcome == "wrong"
    assert verdict.message.startswith("Your function returned nothing.")


def test_timed_out_wait_names_its_condition(manager):
    seen = observe(lambda trial: trial.wait("node_lost", timeout=0.01), manager=manager)
    assert seen.aborted == "The check waited 0.01 s for the event 'node_lost', which did not happen."


def test_learners_crash_is_reported_among_two(manager):
    hall = run_source(HALL, "<the learner's hall>")["Hall"]

    class Planned(GenServer):
        def init(self):
            return 0

        def handle_call(self, request, sender, state):
            raise ConnectionError("the phone has no signal")

    def script(trial):
        trial.start(supervisor([child(trial.given, name="hall"), child(Planned, name="bob")]))
        trial.call("bob", "crash", ends=True)
        trial.call("hall", "missing")

    assert "hall died: KeyError" in judge(EXERCISE, observe(script, hall, manager)).message


def test_error_in_stored_answer_function_has_its_line(manager):
    source = "def evening(orders):\n    return orders[8]\n"
    evening = run_source(source, "<the learner's evening>")["evening"]
    seen = observe(lambda trial: trial.run(trial.given, [], label="tickets"), evening, manager)
    verdict = judge(EXERCISE, seen)
    assert (verdict.outcome, verdict.line) == ("crashed", "return orders[8]")
    assert "tickets: IndexError" in verdict.message


def test_short_call_timeout_is_not_an_endless_loop(manager):
    def ask(_hall):
        raise CallTimeout("hall", 0.1)

    seen = observe(lambda trial: trial.run(trial.given, None, label="tickets"), ask, manager)
    verdict = judge(EXERCISE, seen)
    assert "tickets: CallTimeout" in verdict.message
    assert "timeout" in verdict.hint


@pytest.mark.slow
@pytest.mark.full
def test_a_loop_that_begins_when_another_process_dies_is_found(manager, monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.trial.STEP_TIMEOUT", 0.3)
    source = (
        "import time\nfrom superlearner.otp import GenServer, Reply, monitor, whereis\n"
        "class Hall(GenServer):\n"
        "    def init(self):\n        monitor(whereis('ann'))\n        return 0\n"
        "    def handle_info(self, message, state):\n        while True:\n            time.sleep(0.01)\n"
    )
    hall = run_source(source, "<the learner's loop>")["Hall"]

    def script(trial):
        trial.start(supervisor([child(GenServer, name="ann"), child(trial.given, name="hall")]))
        trial.kill("ann")

    verdict = judge(EXERCISE, observe(script, hall, manager))
    assert verdict.message.startswith("'hall', your Hall, hangs: ")
    assert "`while`" in verdict.hint


def questions(checks, manager, tmp_path):
    """Return the questions of a lesson with these checks."""
    folder = tmp_path / "lessons" / "09_nine"
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text("# Nine\n")
    (folder / "check.py").write_text(checks)
    return Questions(Lesson(folder), Progress(), manager)


def test_replay_opens_at_deciding_moment(manager, tmp_path):
    q = questions(KILLED, manager, tmp_path)
    assert "nothing to show yet" in repr(q.replay())
    shown = q.check("hall", run_source(HALL, "<the learner's hall>")["Hall"])
    assert shown.outcome == "passed"
    assert "q.replay() shows it." in repr(shown)
    replay = q.replay()
    decisive, *later = replay.view["steps"][replay.view["opened"] :]
    assert decisive["text"].startswith("Hall is killed")
    assert "'still there?'" in later[-1]["text"], "it can be played to its end, without the clean-up"


def test_broken_check_is_not_shown_as_healthy(manager, tmp_path):
    q = questions(KILLED.replace('seen.of("process_exited")', "None"), manager, tmp_path)
    broken = HALL.replace("return Reply", "return Reply(1 / 0, state) or Reply")
    shown = q.check("hall", run_source(broken, "<a broken hall>")["Hall"])
    assert shown.outcome == "crashed"
    assert "All is well" not in shown.html
    view = shown.widget.children[-1].view
    assert view["violation"].startswith("Hall died: ZeroDivisionError")
    assert view["steps"][view["opened"]]["marks"][-1]["bad"]


KILLED = """\
from superlearner.teaching import Exercise

def script(trial):
    trial.start(trial.given)
    trial.kill("Hall")
    trial.call("Hall", "still there?", "again")

QUESTIONS = (
    Exercise("hall", "A hall", passed=lambda seen: seen.of("process_exited"), praise="", script=script, defines="Hall"),
)
"""


@pytest.mark.slow
def test_prediction_outcome_is_shown_beside_its_process(manager):
    lesson = find_lesson("01_a_process_that_dies")
    q = Questions(lesson, Progress(), manager)
    counter = run_source(standalone(lesson, "counter"), "<a counter>")
    app = supervisor([child(counter["Counter"], 0, id="counter", name="counter")])
    q.predict("process", "kept")
    with sandbox_panel(q.start(app)) as panel:
        assert f"You have made a prediction about counter in {q.sandbox}." in panel.text()
    with q.experiment("process"):
        box = q.start(app)
        box.call("counter", "increment")
        box.kill("counter")
        box.call("counter", "value")
    with sandbox_panel(box) as panel:
        assert f"For counter in {q.sandbox}, the outcome was not as predicted." in panel.text()
    assert "not as predicted" in q.replay().text()
    q.clean_up()


@pytest.mark.slow
@pytest.mark.full
def test_experiment_waits_for_event_and_describes_it(manager):
    q = Questions(find_lesson("01_a_process_that_dies"), Progress(), manager)
    with q.experiment("process") as seen:
        q.start(child(GenServer, id="counter", name="counter")).kill("counter")
        assert "counter died (killed" in seen.wait("process_exited", "counter")
        assert seen.wait("node_lost", within=0.01) == "No node_lost within 0.01 s."
        with pytest.raises(InvalidSpec, match="Did you mean 'node_lost'"):
            seen.wait("node_lsot", within=0.01)
    q.clean_up()


@pytest.mark.slow
@pytest.mark.full
def test_experiment_ignores_leftovers_of_earlier_step(manager):
    q = Questions(find_lesson("01_a_process_that_dies"), Progress(), manager)
    old, used = q.start(Hall, "old"), q.start(Hall, "used")
    with q.experiment("process") as seen:
        q.start(child(GenServer, id="counter", name="counter"))
        used.call("Hall", "buy")
        old.kill("Hall")
        used.kill("Hall")
        assert seen.wait("process_exited").startswith("used/Hall died")
    q.clean_up()


def test_an_interrupted_experiment_says_so_in_one_line(manager):
    q = Questions(find_lesson("01_a_process_that_dies"), Progress(), manager)
    with pytest.raises(CheckInterrupted) as caught, q.experiment("process"):
        raise KeyboardInterrupt
    assert caught.value._render_traceback_() == ["Interrupted: nothing was judged."]


def test_notebook_story_covers_current_run(manager):
    q = Questions(find_lesson("01_a_process_that_dies"), Progress(), manager)
    for name in ("ann", "bob"):
        q.start(child(GenServer, id=name, name=name), "shop")
    assert "shop/bob started" in q.story()
    assert "ann" not in q.story()
    q.clean_up()
    assert "nothing has happened yet" in q.story()


def test_customers_buy_during_block_and_count_failures(manager):
    hall = manager.create_sandbox("hall", Hall)
    with Customers(hall) as customers:
        customers.wait_for(5)
        hall.stop()
    assert customers.tickets >= 5
    assert customers.errors >= 1
    assert f"errors: {customers.errors}" in str(customers)


def test_name_from_skipped_cell_is_explained(manager):
    q = Questions(find_lesson("04_who_else_must_fall"), Progress(), manager)
    source = "def shop():\n    return Receipt\n"
    shown = q.check("shop", run_source(source, "<the learner's shop>")["shop"])
    assert "Run the one that begins with “class Receipt(GenServer):”" in repr(shown)


def test_the_output_of_a_migrated_sandbox_has_only_what_its_code_printed():
    class Greeter(GenServer):
        def init(self):
            print("hello")  # noqa: T201
            return 0

    logs = []

    def script(trial):
        box = trial.start(child(Greeter, name="greeter"), node="alpha")
        box.migrate("beta")
        logs.append(box.logs())

    with VirtualCluster() as cluster:
        seen = observe(script, None, cluster, "check")
    assert seen.crash is None
    assert "--- migrated from alpha ---" in logs[0]
    assert [line.partition(" s  ")[2] for line in seen.output.splitlines()] == ["hello", "hello"]


@pytest.mark.slow
def test_silence_after_a_failed_action_is_not_the_learners_fault():
    def script(trial):
        trial.start(Hall).suspend("Hall")
        trial.later(0.5, lambda cluster: cluster.chaos.kill_sandbox("missing"))
        trial.call("Hall", "buy")

    with VirtualCluster(1) as cluster:
        verdict = judge(EXERCISE, observe(script, None, cluster))
    assert verdict.outcome == "not tried"
    assert "Run it again. NoSandbox: " in verdict.message
