"""A beginner's slip is named where it was made, and no advice leads away from it."""

import pytest

import superlearner as sl
from superlearner.errors import NotSerializable
from superlearner.otp import GenServer, Reply, call, child, supervisor
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.lost_results import discarded_results, kept_nones
from superlearner.teaching.grading.missing_await import missing_awaits
from superlearner.teaching.grading.solution_source import definitions
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS, verdict_on


def verdict_with(lesson, id, right, wrong):
    lesson = find_lesson(lesson, LESSONS)
    assert right in lesson.solution(id)
    return verdict_on(lesson, id, lesson.solution(id).replace(right, wrong))


def found_in(body):
    program = f"""
import asyncio, operator
from superlearner.otp import NoReply, Reply
class Tags:
    def add(self, tag): return self
async def handle_cast(news, state):
    {body}
"""
    source = definitions(run_source(program, f"<{body}>")["handle_cast"])
    return [*discarded_results(source), *kept_nones(source), *missing_awaits(source)]


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        ("state.term + 1", "discards it"),
        ("state.union(news)", "discards it"),
        ("max(state, news)", "discards it"),
        ("state.leader == news", "only compares"),
        ("NoReply(state)", "Add return"),
        ("state != news and all(news)", "discards it"),
        ("state < news", "discards it"),
        ("asyncio.sleep", "is not called"),
        ("ValueError(news)", "Add raise"),
        ("state['log'] = state['log'].append(news)", "returns None"),
        ("return state.add(news)", "returns None"),
        ("return NoReply(state.sort())", "returns None"),
        ("return Reply('ok', state=state.update(news))", "returns None"),
    ],
)
def test_lost_result_is_found(body, cause):
    [finding] = found_in(body)
    assert cause in finding.text
    assert finding.line == body


@pytest.mark.parametrize(
    "body",
    [
        "state.update(news)",
        "return state.union(news)",
        "return Reply(state.append(news), state)",
        "return operator.add(state, news)",
        "return Tags().add(news)",
        "with suppress(TypeError): news + 0",
        "for one in asyncio.as_completed(news): state.append(await one)",
        "async for one in asyncio.as_completed(news): state.append(one.result())",
    ],
)
def test_sound_code_has_no_finding(body):
    assert found_in(body) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "cause"),
    [
        ("01", "counter", "return Reply(state + 1", "Reply(state + 1", "Add return"),
        ("02", "hall", 'held | {seat: "sold"}', 'held.update({seat: "sold"})', "returns None"),
        ("16", "majority", "append(await next_reply)", "append(next_reply)", "missing an await"),
    ],
)
def test_check_leads_with_the_line_of_the_slip(lesson, id, right, wrong, cause):
    verdict = verdict_with(lesson, id, right, wrong)
    assert cause in verdict.message
    assert wrong in verdict.line


@pytest.mark.slow
def test_known_mistake_names_the_uncaught_exception():
    verdict = verdict_with("11", "kiosk", "sl.SuperlearnerError", "sl.CallTimeout")
    assert "Your line raised NoQuorum" in verdict.message


@pytest.mark.slow
@pytest.mark.parametrize(("timer", "is_spent"), [("pass", True), ('send_after(self_(), "beat", 60)', False)])
def test_timer_that_is_never_set_again_is_named(timer, is_spent):
    verdict = verdict_with("15", "detector", 'send_after(self_(), "beat", self.INTERVAL)', timer)
    assert verdict.outcome == "wrong"
    assert ("was not set again" in verdict.message) == is_spent


class Kiosk(GenServer):
    async def handle_call(self, hall, sender, state):
        return Reply(await call(hall, "buy", request_id="order 1"), state)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.mark.parametrize(("name", "advice"), [(None, "Pass name='till'"), ("desk", "Its name is 'desk'")])
def test_call_to_a_child_id_explains_names(cluster, name, advice):
    box = cluster.create_sandbox("shop", supervisor([child(Kiosk, id="till", name=name)]))
    with pytest.raises(sl.NoProcess, match=advice):
        box.call("till", "hall")


@pytest.mark.parametrize(("hall", "advice"), [("Hall", "sandbox/name"), ("kiosk", "Omit it")])
def test_request_id_is_blamed_only_if_the_address_is_right(cluster, hall, advice):
    box = cluster.create_sandbox("shop", child(Kiosk, name="kiosk"))
    with pytest.raises(sl.ProcessDied, match=advice):
        box.call("kiosk", hall)


def test_durability_in_place_of_a_checkpoint_is_spelt_out(cluster):
    with pytest.raises(sl.InvalidSpec, match=r"Checkpoint\(durability='reply'\)"):
        cluster.create_sandbox("shop", Kiosk, checkpoint="reply")


def test_coroutine_in_a_message_suggests_await(cluster):
    box = cluster.create_sandbox("shop", child(Kiosk, name="kiosk"))
    coroutine = Kiosk().handle_call("hall", None, None)
    coroutine.close()
    with pytest.raises(NotSerializable, match="Is an await missing"):
        box.call("kiosk", coroutine)


def test_call_to_a_class_explains_names(cluster):
    box = cluster.create_sandbox("shop", supervisor([child(Kiosk, id="till", name="desk")]))
    with pytest.raises(sl.NoProcess, match=r"a class is not an address\. Its name is 'desk'"):
        box.call("Kiosk", "hall")


@pytest.mark.parametrize("message", ["secret", ("secret", 5)])
def test_unmatched_string_suggests_a_tuple_and_is_not_quoted(cluster, message):
    class Bank(GenServer):
        def handle_call(self, request, sender, state):
            return None

    box = cluster.create_sandbox("shop", child(Bank, name="bank"))
    with pytest.raises(sl.ProcessDied) as raised:
        box.call("bank", message, 5)
    assert ("send a tuple" in str(raised.value)) == isinstance(message, str)
    assert "secret" not in str(raised.value)


def test_misspelt_constructor_is_blamed_only_for_its_own_attributes(cluster):
    class Cart:
        def _init_(self):
            self.items = []

        def get(self, name):
            return getattr(self, name)

    cart = cluster.actor(Cart)
    assert "two underscores" in str(cart.get("items").exception())
    assert "two underscores" not in str(cart.get("owner").exception())


@pytest.mark.full_after(1)
@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "id", "right", "wrong", "hint"),
    [
        ("02", "hall", "holder != gone", "seat != gone", "compare that pid"),
        ("15", "detector", "now - heard", "heard - now", "does that number grow"),
        ("19", "lamport", "self.tick()", "self.tick", "parentheses"),
        ("20", "gossip", "or set()", "or {}", "is a dictionary"),
    ],
)
def test_hint_covers_the_slip(lesson, id, right, wrong, hint):
    assert hint in verdict_with(lesson, id, right, wrong).hint
