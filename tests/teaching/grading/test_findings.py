"""A failed check leads with a slip and its line, and a forgotten fault is not blamed on the learner."""

import pytest

import superlearner as sl
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.missing_await import missing_awaits
from superlearner.teaching.grading.solution_source import definitions
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS, verdict_on

KNOCK = 'send_after(self_(), "knock", state["wait"] * random.uniform(0.5, 1.5))'


@pytest.fixture(scope="module", params=["simulated", pytest.param("real", marks=pytest.mark.slow)])
def cluster(request):
    with sl.Cluster(nodes=3) if request.param == "real" else VirtualCluster() as cluster:
        yield cluster


def questions(lesson, cluster):
    return Questions(find_lesson(lesson, LESSONS), Progress(), cluster)


def solution(q, id, right="", wrong=""):
    program = standalone(q.lesson, id, cell=q.lesson.solution(id).replace(right, wrong))
    return run_source(program, f"<{id} with {wrong}>")[q.lesson.questions()[id].defines]


@pytest.mark.full_after(2)
@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "cause"),
    [
        ("01", "counter", "def init", "def __init__", "defines __init__, but no init"),
        ("02", "hall", "handle_info", "handle_infos", "has no handle_info"),
        ("05", "cards", KNOCK, KNOCK.replace("self_()", "self"), "write self_()"),
    ],
)
def test_misuse_in_a_sandbox_is_shown_first_and_once(cluster, lesson, id, right, wrong, cause):
    q = questions(lesson, cluster)
    shown = q.check(id, solution(q, id, right, wrong))
    _title, first, _label, line, *_ = shown.text.splitlines()
    assert cause in first
    assert wrong in line
    assert len(shown.verdict.findings) == 1
    assert cause not in shown.verdict.output
    assert shown.verdict.mistake is None


@pytest.mark.full_after(3)
@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "cause"),
    [
        ("01", "counter", "request, sender, state", "state, sender, request", "wrong order"),
        ("01", "counter", "Reply(state + 1, state + 1)", "sl.otp.NoReply(state + 1)", "After NoReply"),
        ("05", "cards", KNOCK, f'import time; time.sleep(state["wait"]); {KNOCK}', "time.sleep blocks"),
        ("05", "cards", 'call(state["bank"]', 'call("bank"', "registered the name 'bank'"),
        ("05", "cards", KNOCK, "int(door)", "ValueError"),
        ("14", "breaker", "reply = await self.bank", "reply = self.bank", "missing an await"),
        ("15", "detector", "handle_info", "handle_inf", "has no handle_info"),
        ("15", "detector", "handle_cast(self, peer", "handle_cast(peer", "missing self"),
        ("16", "atomic", "await self.store", "self.store", "missing an await"),
    ],
)
def test_slip_replaces_the_hint_for_its_symptom(lesson, id, right, wrong, cause):
    lesson = find_lesson(lesson, LESSONS)
    verdict = verdict_on(lesson, id, lesson.solution(id).replace(right, wrong))
    assert cause in verdict.message
    assert wrong in verdict.line
    assert verdict.mistake is None


@pytest.mark.slow
def test_bug_in_a_background_task_explains_a_silent_member():
    lesson = find_lesson("15", LESSONS)
    cell = lesson.solution("detector").replace('cast(peer, state["me"])', "asyncio.create_task(beat(peer))")
    verdict = verdict_on(
        lesson, "detector", f"import asyncio\nasync def beat(peer):\n    cast(peer, mee)\n{cell}"
    )
    assert verdict.message.startswith("A background task died of NameError")
    assert verdict.line == "cast(peer, mee)"


def test_finding_does_not_fail_code_that_works():
    lesson = find_lesson("01", LESSONS)
    cell = lesson.solution("counter").replace("return start", "import time; time.sleep(0.01); return start")
    verdict = verdict_on(lesson, "counter", cell)
    assert verdict.outcome == "passed"
    assert verdict.findings == ()


@pytest.mark.parametrize(
    "body",
    [
        "return [await one for one in asyncio.as_completed([asyncio.sleep(n) for n in range(3)])]",
        "pause = asyncio.sleep(1); await pause",
        "in_background(asyncio.sleep(1))",
        "await retry(lambda: asyncio.sleep(1))",
    ],
)
def test_coroutine_that_is_handed_on_is_not_missing_an_await(body):
    work = run_source(f"import asyncio\nasync def work():\n    {body}", f"<{body}>")["work"]
    assert list(missing_awaits(definitions(work))) == []


def test_check_under_a_forgotten_fault_is_not_judged_until_it_is_healed(cluster):
    q = questions("01", cluster)
    counter = solution(q, "counter")
    with cluster.chaos.drop("client", "alpha", 0.25):
        shown = q.check("counter", counter)
        assert shown.text.startswith("[not judged]")
        assert "25% of messages between client and alpha are dropped" in shown.text
        assert not Progress().entries(q.lesson.name)

        [heal] = shown.widget.children[1].children
        heal.click()
        assert cluster.chaos.faults() == []
    assert q.check("counter", counter).outcome == "passed"


def test_experiment_under_a_forgotten_fault_is_not_judged(cluster, capsys):
    q = questions("01", cluster)
    with cluster.chaos.delay("alpha", "beta", 0.01), q.experiment("process"):
        pass
    assert "are delayed by 0.01 s" in capsys.readouterr().out
    assert q.check("process").text.startswith("[not judged]")
    assert not Progress().entries(q.lesson.name)


def test_opening_a_lesson_names_a_forgotten_fault(cluster, capsys):
    with cluster.chaos.delay("alpha", "beta", 0.01):
        sl.lesson("01", cluster)
    assert "are delayed by 0.01 s" in capsys.readouterr().out
    sl.lesson("01", cluster)
    assert capsys.readouterr().out == ""


def test_experiment_that_cannot_reach_the_scheduler_names_the_fault(capsys):
    with VirtualCluster() as cluster:
        q = questions("01", cluster)
        with (
            cluster.chaos.cut("client", "*"),
            pytest.raises(sl.errors.ClusterSilent),
            q.experiment("process"),
        ):
            pass
    assert "the link between client and all others is cut" in capsys.readouterr().out


def test_fault_that_ends_by_itself_is_waited_for(cluster):
    q = questions("01", cluster)
    counter = solution(q, "counter")
    cluster.chaos.pause_node("beta", seconds=0.3)
    assert q.check("counter", counter).outcome == "passed"


@pytest.mark.slow
def test_check_that_only_simulates_needs_only_the_scheduler(cluster):
    q = questions("15", cluster)
    detector = solution(q, "detector", "handle_info", "handle_inf")
    with cluster.chaos.cut("client", "alpha"):
        assert q.check("detector", detector).outcome == "wrong"
    with cluster.chaos.cut("client", "*"):
        assert q.check("detector", detector).text.startswith("[not judged]")
