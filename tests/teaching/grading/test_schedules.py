"""A check injects faults at every step, and explains a failure by the simplest one, in a few true steps."""

import signal
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from superlearner.core.history import Event
from superlearner.teaching import Explore, InvalidLesson, Progress, Questions
from superlearner.teaching.definition.check import Observation
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.failure_explanation import STEPS, story
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.schedules import Fault, describe_steps, play, run_solution
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster
from superlearner.views.replay.storyboard import opened_state
from superlearner.views.stage.layout import text
from tests.support.manual_kit import ROOT, blocks

pytestmark = [pytest.mark.slow, pytest.mark.full]

LESSONS = Path(__file__).parents[3] / "lessons"
LESSON = find_lesson("12", LESSONS)
SHOP = LESSON.questions()["shop"]


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def q(tmp_path, monkeypatch, cluster):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    return Questions(LESSON, Progress(tmp_path / "progress.json"), cluster)


def shop(*replaced: tuple[str, str]):
    source = standalone(LESSON, "shop")
    for right, wrong in replaced:
        assert right in source
        source = source.replace(right, wrong)
    return run_source(source, f"<{replaced}>")["open_shop"]


BROKEN = [
    pytest.param(*case, id=case[1])
    for case in (
        (('"hall", checkpoint=stored', '"hall"'), "first promise", "process hall/Hall crashes"),
        (
            ('Checkpoint(durability="reply")', "Checkpoint(every=0.1)"),
            "two customers have the same seat",
            "hall",
        ),
        (('"payments", checkpoint=stored', '"payments"'), "second promise", "payments/Payments crashes"),
        (
            ('"Hall", recover=True', '"Hall"'),
            "forgot sales",
            "just before order 2, process hall/Hall crashes",
        ),
    )
]


@pytest.mark.parametrize(("replaced", "message", "fault"), BROKEN)
def test_violation_shows_simplest_fault_and_replay(q, replaced, message, fault):
    shown = q.check("shop", shop(replaced))
    assert message in shown.text
    assert "What was recorded (simulated)" in shown.text
    assert "q.replay() shows it." in shown.text
    cause = next(line for line in shown.text.splitlines() if "This is enough to break it: " in line)
    assert "; then, " not in cause
    assert fault in cause
    steps = shown.verdict.evidence
    assert 2 <= len(steps) <= STEPS
    recorded = {event.seq for event in q._context.memory.failures["shop"][0].run.recording.events}
    assert {step.seq for step in steps if isinstance(step, Event)} <= recorded
    assert '<img alt="' in shown.html


BOTH = """\
        await call(shop["payments"], "pay", timeout=20, request_id=order)
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=order)
"""
RESCUED = """\
        try:
            await call(shop["payments"], "pay", timeout=1, request_id=order)
            ticket = await call(shop["hall"], "buy", timeout=1, request_id=order)
        except Exception:
            """


REMEMBERED = """\
        if order not in shop:
            await call(shop["payments"], "pay", timeout=20, request_id=str(uuid.uuid4()))
            shop = shop | {order: await call(shop["hall"], "buy", timeout=20, request_id=str(uuid.uuid4()))}
        ticket = shop[order]
"""
UUID = ("class Kiosk", "import uuid\nclass Kiosk")
DURABLE_KIOSK = ('name="kiosk"), "kiosk"', 'name="kiosk", recover=True), "kiosk", checkpoint=stored')
SHOPS = {
    "new id for each attempt": (
        [UUID, ("request_id=order", "request_id=str(uuid.uuid4())")],
        "wrong",
        "charged-twice",
    ),
    "only the kiosk deduplicates": ([UUID, DURABLE_KIOSK, (BOTH, REMEMBERED)], "wrong", "charged-twice"),
    "payments do not recover": ([('"Payments", recover=True', '"Payments"')], "wrong", "reset"),
    "invented seats": ([("Reply(ticket,", 'Reply(order.replace("order", "seat"),')], "wrong", "wrong-seat"),
}


@pytest.mark.parametrize(("replaced", "outcome", "mistake"), SHOPS.values(), ids=SHOPS)
def test_shop_is_judged_by_guarantees_and_not_implementation(replaced, outcome, mistake):
    with VirtualCluster() as cluster:
        verdict = judge(SHOP, run_solution(SHOP, shop(*replaced), cluster))
    assert (verdict.outcome, verdict.mistake) == (outcome, mistake), verdict


def searching(*searches):
    return replace(SHOP, schedule=("order 1",), explore=searches)


def test_a_solution_with_real_randomness_is_still_explored(cluster):
    pause = "await asyncio.sleep(secrets.randbelow(10**6) / 10**7)\n        return Reply(ticket"
    given = shop(("class Kiosk", "import asyncio, secrets\nclass Kiosk"), ("return Reply(ticket", pause))
    exercise = searching(replace(SHOP.explore[0], runs=3, faults=("kill_process:kiosk/kiosk",)))
    seen = run_solution(exercise, given, cluster)
    assert (judge(exercise, seen).outcome, seen.explored) == ("passed", 2)


def test_the_script_in_the_guide_for_authors_is_explored(cluster):
    _, example = blocks(ROOT / "docs/authoring.md", "python")
    names = {"Explore": Explore}
    exec(example, names)
    exercise = replace(
        searching(*names["searches"]),
        script=names["script"],
        schedules={},
        passed=lambda seen: () if "sold" in seen.answers else None,
        mistakes=(),
    )
    seen = run_solution(exercise, shop(), cluster)
    assert judge(exercise, seen).outcome == "passed"
    assert seen.explored > 1


def test_search_that_explores_nothing_is_a_lesson_error(cluster):
    with pytest.raises(InvalidLesson, match="explores no faults"):
        run_solution(searching(Explore(("order 1",))), shop(), cluster)


def test_a_loop_that_begins_after_an_explored_fault_is_stopped_and_named(monkeypatch, cluster):
    monkeypatch.setattr("superlearner.teaching.grading.fault_search.STEP_TIMEOUT", 0.5)
    given = shop((BOTH, f"{RESCUED}while True: pass\n"))
    exercise = searching(replace(SHOP.explore[0], faults=("pause_node",)))
    seen = run_solution(replace(exercise, schedules={}), given, cluster)  # a scripted freeze would come first
    assert "Kiosk.handle_call did not return" in seen.aborted
    assert "freezes" in seen.faults[0]


def test_a_story_shows_both_buyers_of_a_seat_and_the_fault_between_them(cluster):
    exercise = searching(replace(SHOP.explore[0], faults=("kill_node",)))
    seen = run_solution(exercise, shop(('"hall", checkpoint=stored', '"hall"')), cluster)
    first, fault, _again, second = story(seen, judge(exercise, seen).evidence)
    assert first.value == second.value == "seat 1"
    assert fault.detail["carries"] == {fault.node: ["hall"]}


def test_failure_snapshot_matches_its_headline(q):
    told = q.check("shop", shop(('"pay", timeout=20, request_id=order', '"pay", timeout=20'))).text
    assert "more payments than orders" in told
    assert "Seats sold: 3. Payments: 4." in told
    shown = text(opened_state(q._context.memory.replays["shop"].view()))
    assert "Hall: 3," in shown
    assert "Payments: 4," in shown


def test_node_fault_names_all_affected_sandboxes():
    events = (
        Event("sandbox_started", at=1.0, sandbox="hall", node="alpha", epoch=1),
        Event("sandbox_started", at=1.0, sandbox="payments", node="alpha", epoch=1),
        Event("fault_injected", at=2.0, node="alpha"),
    )
    said = describe_steps(Observation(events, steps=("order 1", Fault("freeze", "payments"), "order 2")))
    assert said == "order 1; the node of the payments and the hall freezes for 6 s; order 2"


def test_a_fault_of_a_node_names_an_unnamed_sandbox_once():
    events = (
        Event("sandbox_started", at=1.0, sandbox="sandbox", node="alpha", epoch=1),
        Event("sandbox_started", at=1.0, sandbox="hall", node="alpha", epoch=1),
        Event("fault_injected", at=2.0, node="alpha"),
    )
    said = describe_steps(Observation(events, steps=(Fault("kill_node"),)))
    assert said == "the node of the sandbox and the hall is killed"


def test_loop_after_fault_is_stopped_and_named(monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.schedules.STEP_TIMEOUT", 0.5)
    given = shop((BOTH, f"{RESCUED}while True: pass\n"))
    seen = play(SHOP, ("order 1", Fault("freeze", "payments"), "order 2"), given, None, "check")
    assert "Kiosk.handle_call did not return" in seen.aborted
    assert "never end?" in seen.aborted


def test_one_interrupt_stops_simulated_loop(monkeypatch):
    given = shop((BOTH, f"{RESCUED}while True: pass\n"))
    press = threading.Timer(3, signal.raise_signal, [signal.SIGINT])
    monkeypatch.setattr("superlearner.teaching.grading.schedules.STEP_TIMEOUT", 60)
    press.start()
    with pytest.raises(KeyboardInterrupt):
        play(SHOP, ("order 1", Fault("freeze", "payments"), "order 2"), given, None, "check")


def test_unrestarted_process_is_not_blamed_for_lost_state(q):
    pay = '"pay", timeout=20, request_id='
    shown = q.check("shop", shop((f"{pay}order", f'{pay}"pay"')))
    assert "fewer payments than orders" in shown.text
    assert "forgotten nothing" in q.hint().text


def test_failed_payment_is_not_reported_as_paid(q):
    shown = q.check("shop", shop((BOTH, f'{RESCUED}ticket = "Please try again."\n')))
    assert "neither a seat nor an error" in shown.text
    assert "customer has paid" not in shown.text


def test_fault_free_failure_shows_both_orders(q):
    shown = q.check("shop", shop(("return Reply(ticket, shop)", 'return Reply("seat 1", shop)')))
    assert "two customers have the same seat" in shown.text
    assert [call.argument for call in shown.verdict.evidence] == ["order 1", "order 2"]


@pytest.mark.parametrize(
    ("number", "id", "returned"), [("08", "services", 'return "open"'), ("12", "shop", "return start(")]
)
def test_unused_return_value_is_optional(number, id, returned):
    lesson = find_lesson(number, LESSONS)
    exercise, source = lesson.questions()[id], standalone(lesson, id)
    assert returned in source
    given = run_source(source.replace(returned, returned.removeprefix("return ")), "<no return>")
    seen = play(exercise, exercise.schedule, given[exercise.defines], None, "check")
    assert judge(exercise, seen).outcome == "passed"


EVENING = find_lesson("06", LESSONS)


@pytest.mark.parametrize(
    ("replaced", "mistake"),
    [
        ({"in orders": "in reversed(orders)"}, None),
        (
            {
                'durability="reply"': "every=None",
                "request_id=order)": "request_id=order)\n        box.checkpoint()",
            },
            "not-stored",
        ),
    ],
    ids=["any order", "stored after the answer"],
)
def test_only_store_before_reply_passes(replaced, mistake):
    source, exercise = standalone(EVENING, "evening"), EVENING.questions()["evening"]
    for right, wrong in replaced.items():
        assert right in source
        source = source.replace(right, wrong)
    given = run_source(source, f"<{replaced}>")["evening"]
    verdict = judge(exercise, play(exercise, exercise.schedule, given, None, "check"))
    assert (verdict.outcome, verdict.mistake) == ("wrong" if mistake else "passed", mistake), verdict


def test_board_comparing_clocks_within_epoch_gets_accurate_praise():
    lesson = find_lesson("10", LESSONS)
    source, exercise = standalone(lesson, "board"), lesson.questions()["board"]
    by_both = source.replace(
        'note["epoch"] < shown["epoch"]',
        '(note["epoch"], note["clock"]) < (shown["epoch"], shown["clock"])',
    )
    assert by_both != source
    with VirtualCluster() as cluster:
        verdict = judge(exercise, run_solution(exercise, run_source(by_both, "<both>")["Board"], cluster))
    assert verdict.outcome == "passed"
    assert "Between two halls the epoch decides" in verdict.message


def test_exit_and_its_restart_are_one_step():
    kinds = ("process_exited", "restart_scheduled")
    events = [Event(kind, at=float(at), name=f"part {at}") for at in range(7) for kind in kinds]
    assert list(story(Observation(), events[:12])) == events[:12]
    assert [step.name for step in story(Observation(), events)][:2] == ["part 1", "part 1"]


def test_restart_is_reported_with_its_exit():
    again, other, final = (Event("process_exited", at=at, name=name) for at, name in enumerate("aba"))
    restart = Event("restart_scheduled", at=0.5, name="a")
    seen = Observation((again, restart, other, final))
    assert list(story(seen, [again, other])) == [again, restart, other]
    assert list(story(seen, [other, final])) == [other, final]
