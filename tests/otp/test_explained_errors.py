"""The errors of common mistakes name their cause, and give no advice that does not apply."""

import asyncio

import pytest

import superlearner as sl
from superlearner import Checkpoint
from superlearner.errors import InvalidSpec, NoProcess, ProcessDied, did_you_mean
from superlearner.otp import (
    GenServer,
    Reply,
    Runtime,
    as_application,
    call,
    cancel_timer,
    child,
    reply,
    self_,
    send_after,
    spawn,
    supervisor,
)
from superlearner.testing import VirtualCluster, explore


class Cart(GenServer):
    def init(self, start=()):
        return list(start)

    def handle_call(self, request, sender, state):
        return request(state) if callable(request) else None


@pytest.fixture
def rt():
    with Runtime(child(Cart, name="cart")) as runtime:
        yield runtime


def crash(rt, request):
    with pytest.raises(ProcessDied) as raised:
        rt.call("cart", request)
    return str(raised.value)


def add(state):
    return Reply("ok", state.append(1))


@pytest.mark.parametrize(
    ("mistake", "found"), [(add, "None"), (lambda state: Reply(state, "moonlight"), "a value of type str")]
)
def test_a_crash_names_the_state_that_an_earlier_handler_returned(rt, mistake, found):
    rt.call("cart", mistake)
    message = crash(rt, add)
    assert f"an earlier handler returned {found} as the new state" in message
    assert "moonlight" not in message


def test_no_handler_is_blamed_for_a_replaced_state_or_an_unrelated_error(rt):
    rt.replace_state("cart", "text")
    assert "earlier handler" not in crash(rt, add)
    rt.call("cart", add)
    assert "earlier handler" not in crash(rt, lambda _: len(5))


def test_no_handler_is_blamed_for_another_copy_of_the_same_class(rt):
    rt.replace_state("cart", type("Basket", (), {})())
    rt.call("cart", lambda _: Reply("ok", type("Basket", (), {})()))
    assert "earlier handler" not in crash(rt, add)


def test_only_a_missing_return_value_mentions_cases(rt):
    assert "no case matches" in crash(rt, "pay")
    assert "no case" not in crash(rt, lambda state: (1, state))


def test_reply_needs_a_sender(rt):
    assert "return Reply(value, state)" in crash(rt, lambda state: reply(1, state))


def test_every_call_explains_its_third_argument(rt):
    async def forward(_state):
        await call("other", "add", "milk")

    with pytest.raises(InvalidSpec, match="in a tuple"):
        rt.call("cart", "add", "milk")
    assert "in a tuple" in crash(rt, forward)


def test_an_unknown_name_lists_the_registered_ones(rt):
    with pytest.raises(NoProcess, match=r"registered names are: .*'cart'"):
        rt.call("size", "cart")


def test_the_name_of_a_stopped_process_is_no_typo(rt):
    rt.start_child("root", child(Cart, id="second", name="carts"))
    rt.terminate_child("root", "second")
    with pytest.raises(NoProcess, match="had that name has exited"):
        rt.call("carts", "size")


def test_cancel_timer_warns_only_of_what_was_never_a_timer(rt, caplog):
    timer = rt.call("cart", lambda state: Reply(send_after(self_(), "tick", 60), state))
    rt.call("cart", lambda state: Reply([cancel_timer(one) for one in (timer, timer, None)], state))
    assert not caplog.messages
    rt.call("cart", lambda state: Reply(cancel_timer("tick"), state))
    assert "cancelled nothing" in caplog.text


def test_spawn_needs_a_function(rt, caplog):
    rt.call("cart", lambda state: Reply(spawn(asyncio.sleep(0)), state))
    rt.get_state("cart")
    assert "spawn(function, *args)" in caplog.text


def test_the_third_argument_of_reply_is_named(rt, caplog):
    rt.call("cart", lambda state: Reply(1, 2, state))
    rt.tree()
    assert "third argument of Reply" in caplog.text


@pytest.mark.parametrize(
    ("mistake", "advice"),
    [
        (lambda: child(Cart, start=[1]), "arguments of init by position"),
        (lambda: child(Cart, max_restarts=1), "Pass it to supervisor"),
        (lambda: supervisor([None]), "None is not a child spec: each child"),
        (lambda: as_application(add), "if it returns the application"),
        (lambda: as_application(dict), "cluster.actor"),
        (lambda: explore(Cart), "or a Network"),
    ],
)
def test_a_refusal_says_what_to_write(mistake, advice):
    with pytest.raises(InvalidSpec, match=advice):
        mistake()


def test_a_name_from_otp_says_where_it_is():
    with pytest.raises(AttributeError, match="otp import NoReply"):
        sl.NoReply(1)


def test_a_common_prefix_does_not_make_a_typo():
    assert not did_you_mean("ticket-shop-vouchers", ["ticket-shop-cards"])
    assert did_you_mean("ticket-shop-crads", ["ticket-shop-cards"])


def test_a_durability_in_place_of_the_interval_is_recognised():
    with pytest.raises(InvalidSpec, match=r"Write Checkpoint\(durability='reply'\)"):
        Checkpoint("reply")


def test_the_id_of_a_sandbox_is_not_taken_for_a_misspelt_name():
    with VirtualCluster() as cluster:
        room = cluster.create_sandbox("room", child(GenServer, 0, name="lamp"))
        with pytest.raises(NoProcess, match=r"'room'\. That is the id of the sandbox\..*'lamp'"):
            room.call("room", "switch")
