"""What a learner gets with a failed check: the values that decide it, a picture, their output, and a rerun."""

import linecache
import re
from contextlib import closing
from functools import partial

import pytest

import superlearner as sl
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.core.history import Event
from superlearner.otp import GenServer, Reply, child
from superlearner.teaching import Progress, Questions
from superlearner.teaching.content.retry_storm import Scenario, shop
from superlearner.teaching.definition.check import Observation, Raised, Verdict
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.printed import SHOWN
from superlearner.teaching.grading.schedules import play
from superlearner.teaching.grading.trial import observe
from superlearner.teaching.grading.verdicts import judge
from superlearner.teaching.questions import results
from superlearner.testing import VirtualCluster
from tests.support.teaching.failure_standard import assert_explains_itself
from tests.support.teaching.judge_solution import LESSONS, cell_in, corpus
from tests.support.teaching.lesson_kit import replay_view

INCREMENT = "Reply(state + 1, state + 1)"


class Notebook:
    """One exercise of a lesson, whose cell can be edited and run again."""

    def __init__(self, cluster, number, id):
        self.lesson, self.id = find_lesson(number, LESSONS), id
        self.q = Questions(self.lesson, Progress(), cluster)
        self.defines, self.names = self.lesson.questions()[id].defines, {"__name__": "__main__"}

    def run(self, replaced=None):
        """Run the worked solution with some replacements."""
        source = standalone(self.lesson, self.id)
        for right, wrong in (replaced or {}).items():
            assert right in source
            source = source.replace(right, wrong)
        file = f"<{self.id}: {replaced}>"
        linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
        exec(compile(source, file, "exec"), self.names)
        return self.names[self.defines]

    def check(self, replaced=None):
        return self.q.check(self.id, self.run(replaced))


@pytest.fixture
def notebook(monkeypatch):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        yield partial(Notebook, cluster)


def test_a_failure_states_the_requirement_and_both_values(notebook):
    shown = notebook("01", "counter").check({INCREMENT: "Reply(state + 1, state)"})
    assert shown.text.splitlines()[2:5] == [
        "  Required: Each reply is the number of increments since the counter started.",
        "  Expected: 2 in reply to request 2, 'increment'",
        "  Observed: 1",
    ]
    assert "2 in reply to request 2, &#x27;increment&#x27;" in shown.html


@pytest.mark.slow
def test_a_rerun_uses_the_current_code_and_is_not_a_pass(notebook):
    cell = notebook("01", "counter")
    assert "no failed case" in cell.q.rerun().text
    assert "q.rerun()" in cell.check({INCREMENT: "Reply(state + 1, state)"}).text
    hint = cell.q.hint().text.splitlines()[1].strip()
    cell.run({INCREMENT: "Reply(state, state + 1)"})
    again = cell.q.rerun()
    assert again.verdict.mistake == "old-answer"
    assert hint in again.text
    assert hint in cell.q.hint().text
    assert hint in str(again.widget.children[2].outputs)
    cell.run()
    fixed = cell.q.rerun("counter")
    assert (fixed.outcome, fixed.text.partition("]")[0]) == ("not tried", "[this case passes")
    assert Progress().entries(cell.lesson.name)["counter"].outcome == "wrong"
    assert cell.check().outcome == "passed"
    assert "no failed case" in cell.q.rerun().text


@pytest.mark.slow
def test_a_rerun_repeats_the_fault_that_the_search_found(notebook):
    cell = notebook("06", "evening")
    first = cell.check({"request_id=order": 'request_id="box office"'})
    assert "with request id 'box office'" in first.text
    assert cell.q.rerun().verdict.mismatch.observed == first.verdict.mismatch.observed
    cell.run({"return tickets": "print(list(tickets)); return tickets"})
    assert cell.q.rerun().verdict.output.endswith(" s  ['order 5', 'order 6']")


@pytest.mark.slow
def test_protocol_rerun_repeats_the_steps_with_output(notebook):
    cell = notebook("16", "majority")
    first = cell.check({"if len(replies) > len(replicas) / 2:": "if print(len(replies)) is None:"})
    assert re.fullmatch(r"\+0\.\d+ s  ann: 1", first.verdict.output)
    assert cell.q.rerun().verdict.mismatch == first.verdict.mismatch
    cell.run()
    assert "This run no longer fails" in cell.q.rerun().text


class Talker(GenServer):
    def handle_call(self, request, sender, state):
        print(request)  # noqa: T201
        return Reply("ok", state)


@pytest.mark.parametrize("kind", [VirtualCluster, pytest.param(sl.Cluster, marks=pytest.mark.slow)])
def test_output_is_in_the_order_of_time_across_processes_and_crashes(kind):
    def script(trial):
        trial.start(child(Talker, name="talker"))
        other = trial.start(child(Talker, name="talker"), "other")
        for target, text in (
            ("other/talker", "one"),
            ("talker", "two"),
            (None, "three"),
            ("other/talker", "four"),
        ):
            trial.call(target, text) if target else trial.run(print, text, returns=False)
            trial.cluster.sleep(0.2)  # a real node stamps a line when it reads it
        trial.cluster.chaos.kill_sandbox(other.id)
        trial.wait("sandbox_restarted", "other")
        trial.call("other/talker", "five", timeout=30)

    with kind(nodes=1) as cluster:
        lines = observe(script, None, cluster).output.splitlines()
    assert [line.partition(" s  ")[2] for line in lines] == [
        "other: one",
        "two",
        "three",
        "other: four",
        "other: five",
    ]


@pytest.mark.slow
def test_a_long_output_is_cut_with_a_mark_and_remains_available(notebook):
    cell = notebook("01", "counter")
    loop = "[print('line', n) for n in range(500)] and Reply(state + 1, state)"
    shown = cell.check({INCREMENT: loop})
    assert "characters omitted; q.printed() shows all]" in shown.text
    assert len(shown.text) < 1.5 * SHOWN
    assert cell.q.printed().text.count("line 250") == 6


def test_no_session_shows_output_during_a_trial():
    """A verdict shows it instead, and `q.use` shows none."""
    output = SandboxOutput()
    quiet = []
    with VirtualCluster(1) as cluster:
        observe(lambda _trial: quiet.append(output.is_quiet), None, cluster)
    assert quiet == [True]
    assert not output.is_quiet


def test_a_flood_of_output_is_cut_with_a_mark():
    def script(trial):
        trial.start(child(Talker, name="talker"))
        trial.call("talker", "x" * 2**20)

    with VirtualCluster(1) as cluster:
        output = observe(script, None, cluster).output
    assert output.endswith("[further output of this second is omitted]")
    assert len(output) < 2**19


def test_an_experiment_shows_what_its_sandboxes_printed(notebook, capsys):
    q = notebook("01", "counter").q
    with q.experiment("process"):
        q.start(child(Talker, name="counter")).call("counter", "hello")
    assert re.search(r"Printed in this run \(1 line\):\n +\+0\.\d+ s  hello", capsys.readouterr().out)


def test_the_bank_of_lesson_14_has_nothing_but_its_method():
    class Client:
        def __init__(self, bank):
            assert [name for name in dir(bank) if not name.startswith("__")] == ["charge"]
            self.pay = bank.charge

    with VirtualCluster(1) as cluster:
        assert cluster.create_sandbox("shop", shop(Scenario(seconds=1), Client)).call("shop", "run").payments


@pytest.mark.slow
@pytest.mark.full
def test_wrong_restart_window_is_shown_with_crash_times(notebook):
    cell = notebook("13", "intensity")
    shown = cell.check({" if now - at <= max_seconds": ""})
    assert re.findall(r"([\d.]+) s  .  seats crashes", shown.text) == ["0.50", "2.50", "4.50"]
    assert "max_restarts=2, max_seconds=3.5" in shown.verdict.mismatch.expected
    assert [set(plot.series[0].y) for plot in shown.widget.children[-1].plots] == [
        {"seats", "supervisor"}
    ] * 2
    cell.run()
    assert cell.q.rerun().verdict.label == "this case passes"


@pytest.mark.slow
@pytest.mark.full
def test_retry_storm_is_shown_with_numbers_chart_and_output(notebook):
    cell = notebook("14", "budget")
    shown = cell.check(
        {
            "min(self.tokens + self.TOKENS_PER_PAYMENT, self.MAX_TOKENS)": "self.tokens + 0.1",
            "self.tokens -= 1": "self.tokens -= 1; print('retry')",
        }
    )
    most, sent = (
        int(re.search(r"\d+", text)[0])
        for text in (shown.verdict.mismatch.expected, shown.verdict.mismatch.observed)
    )
    assert most < sent <= shown.text.count(" s  retry")
    [plot] = shown.widget.children[-1].plots
    assert [(band.label, band.start) for band in plot.bands] == [("outage", 90), ("rule broken", 90)]


@pytest.mark.slow
@pytest.mark.full
def test_wrong_totals_are_shrunk_to_two_calls_which_the_replay_shows(notebook):
    cell = notebook("17", "job")
    shown = cell.check({"key = (batch.kiosk, batch.number)": "key = batch.number"})
    first, second = re.findall(r"calls add\((\d+), ", shown.text)
    assert first == second
    with closing(cell.q.replay()) as replay:
        assert replay.text().count(f"calls takings with add({first}, ") == 2


@pytest.mark.slow
@pytest.mark.full
def test_the_replay_of_a_runbook_opens_at_its_request_and_has_no_purchases(notebook):
    cell = notebook("18", "runbook")
    view = replay_view(cell.check({"hosted <= failing": "hosted & failing"}))
    assert "your runbook" in view["steps"][view["opened"]]["text"].lower()
    assert "drains" in str(view["steps"][: view["opened"] + 1])
    assert "'buy'" not in str(view["steps"])


@pytest.mark.parametrize("about", ["counter", "process"])
def test_the_evidence_of_a_verdict_has_no_generated_id(notebook, about):
    context = notebook("01", "counter").q._context
    question = context.question(about)
    pid = f"<alpha.{context.sandbox_for(question)}-hall.2>"
    started = Event("process_started", at=1.0, sandbox="hall", name="Hall", pid=pid)
    shown = results.show(context, Verdict(about, "wrong", "No.", (started,)), question, [], real=False)
    assert "hall/Hall started as <alpha.hall.2>." in shown.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "crossed"),
    [
        ("wrong_no_acknowledgement", []),
        pytest.param("wrong_two_alerts_mean_a_node", ["drains"], marks=pytest.mark.full),
        pytest.param("wrong_locates_halls_after_drain", [], marks=pytest.mark.full),
    ],
)
def test_only_a_wrong_request_of_a_runbook_gets_a_cross(notebook, name, crossed):
    cell = notebook("18", "runbook")
    [path] = [path for path in corpus("18") if path.stem == name]
    runbook = run_source(standalone(cell.lesson, cell.id, cell=cell_in(path)), name)[cell.defines]
    shown = cell.q.check(cell.id, runbook)
    assert shown.verdict.outcome == "wrong"
    assert re.findall(r"✕.*(?:GET|POST) \S*/(\w+)", shown.text) == crossed


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("name", ["wrong_declined_probe_reopens", "wrong_no_limit_on_attempts"])
def test_a_mistake_that_needs_two_conditions_at_once_is_found(name):
    [path] = [path for path in corpus("14") if path.stem == name]
    lesson, id = find_lesson("14", LESSONS), path.parent.name
    exercise = lesson.questions()[id]
    given = run_source(standalone(lesson, id, cell=cell_in(path)), name)[exercise.defines]
    generated = (
        steps for steps in exercise.schedules.values() if steps[0].rate < 1 or steps[0].declines > 0.5
    )
    records = (play(exercise, steps, given, None, "check") for steps in generated)
    assert_explains_itself(
        exercise, next(seen for seen in records if judge(exercise, seen).outcome == "wrong")
    )


@pytest.mark.slow
@pytest.mark.full
def test_a_task_may_wait_with_as_completed(notebook):
    call = "takings.add(key, batch.sales)"
    waits = f"from concurrent.futures import as_completed; list(as_completed([{call}]))"
    assert notebook("17", "job").check({f"{call}.result()": waits}).outcome == "passed"


@pytest.mark.slow
def test_an_actor_with_the_wrong_name_does_not_outlive_its_check(notebook):
    cell = notebook("17", "job")
    for _ in range(2):
        assert "under the name that it is given" in cell.check({"name=name": "name='mine'"}).text


def test_a_verdict_says_by_a_code_why_nothing_was_tried():
    exercise = find_lesson("01", LESSONS).questions()["counter"]
    assert judge(exercise, Observation(blank="return ...")).reason_code == "untouched"
    assert judge(exercise, Observation(check_error=Raised("KeyError"))).reason_code == "check_failed"
