"""The description of a run tells the truth about ``await``, and keeps the causes when it is shortened."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest

from superlearner import CallTimeout
from superlearner.otp import GenServer, Reply, call, cast, receive, self_, send, send_after
from superlearner.testing import Network, VirtualCluster, explore
from superlearner.views.debugger.steps import Steps
from superlearner.views.debugger.text import transcript


class Seller(GenServer):
    def init(self, me, peers, disk):
        self.disk = disk
        return {"sold": 0}

    def handle_call(self, request, sender, state):
        return Reply("pong", state)

    def handle_info(self, message, state):
        return state

    async def handle_cast(self, message, state):
        match message:
            case "probe", peer, timeout:
                with suppress(CallTimeout):
                    await call(peer, "ping", timeout)
            case "order", item:
                cast("alpha", item)
            case "buy":
                state["sold"] += 1
            case "save":
                self.disk.save(state)
            case "nap":
                send_after(self_(), "tick", 0.5)
                await asyncio.sleep(1)
                await receive()
            case "listen":
                await receive()
            case "greet":
                send("alpha", "hello")
        return state


SELLERS = Network(Seller, disk=True)


def order(run, item="buy"):
    run.request("beta", ("order", item))
    run.deliver(run.oldest("beta", "alpha"))


def waiting_run(timeout=1):
    run = SELLERS.run()
    run.request("alpha", ("probe", "gamma", timeout))
    order(run)
    return run


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("timeout", [1, 5])
@pytest.mark.parametrize("is_watched", [False, True])
def test_a_message_is_queued_until_the_call_times_out(timeout, is_watched):
    run = waiting_run(timeout)
    if is_watched:
        assert "Still queued at alpha since step 3: 'buy' from beta" in transcript(run.trace)
    run.timeout("alpha")
    text = transcript(run.trace)
    assert (
        "   3  alpha is at an await, and queues 'buy' from beta, sent in step 2.\n"
        f"   4  alpha's call to gamma times out, {timeout}.00 s early.  sold=1\n"
        "        takes 'buy' from beta, queued in step 3\n"
    ) in text
    assert "Still queued" not in text


def test_a_deployment_is_described_in_the_same_words():
    with VirtualCluster() as cluster, SELLERS.deploy(cluster) as live:
        live.cast("gamma", "nap")
        live.cast("alpha", ("probe", "gamma", 0.7))
        cluster.sleep(0.1)
        live.cast("beta", ("order", "buy"))
        cluster.sleep(2)
        text = transcript(live.trace)
    assert "alpha is at an await, and queues 'buy' from beta" in text
    assert "gamma is at an await, and queues 'ping' from alpha" in text
    assert "alpha's call to gamma times out.  sold=1\n        takes 'buy' from beta, queued in step" in text
    assert "alpha ignores the reply 'pong'" in text


def test_the_timer_of_a_finished_call_is_no_timeout():
    run = waiting_run(5)
    run.sleep(6)
    text = transcript(run.trace)
    assert "alpha receives the reply 'pong'" in text
    assert "A timer fires on alpha." in text
    assert "times out" not in text


@pytest.mark.parametrize("end", ["timeout", "restart"])
def test_a_late_reply_is_ignored(end):
    run = waiting_run()
    getattr(run, end)("alpha")
    run.sleep(0.1)
    assert "alpha ignores the reply 'pong' from gamma" in transcript(run.trace)


@pytest.mark.parametrize("fault", ["kill", "restart"])
def test_a_member_that_stops_loses_its_queue(fault):
    run = waiting_run()
    getattr(run, fault)("alpha")
    text = transcript(run.trace)
    assert "loses the queued 'buy' from beta" in text
    assert "Still queued" not in text


def test_requests_and_timers_are_queued_too_and_receive_takes_out_of_order():
    run = SELLERS.run()
    run.request("alpha", "nap")
    run.request("alpha", "buy")
    run.sleep(2)
    text = transcript(run.trace)
    assert "is at an await, and queues 'tick'" in text
    assert "takes 'tick', queued in step 3; takes 'buy', queued in step 2" in text


def test_a_message_that_is_awaited_is_not_queued():
    run = SELLERS.run()
    run.request("alpha", "listen")
    run.request("beta", "greet")
    run.sleep(1)
    assert "alpha receives 'hello'" in transcript(run.trace)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("items", "folds"), [(range(30), []), ([7] * 30, [(32, 59)])])
def test_only_repetitions_are_folded(items, folds):
    run = SELLERS.run()
    for item in items:
        run.request("beta", ("order", item))
    for message in run.in_flight:
        run.deliver(message)
    assert Steps(run.trace).folds() == folds


@pytest.mark.parametrize("novelty", ["timer", "value"])
def test_another_timer_or_a_new_word_is_no_repetition(novelty):
    class Counting(GenServer):
        def init(self):
            send_after(self_(), ("tick", 1), 1)
            return {"status": ("waiting", 0)}

        def handle_info(self, timer, state):
            _, count = timer
            send_after(self_(), ("expire" if (novelty, count) == ("timer", 29) else "tick", count + 1), 1)
            return {"status": ("expired" if (novelty, count) == ("value", 30) else "waiting", count)}

    run = Network(Counting, nodes=1).run()
    run.sleep(60.5)
    assert Steps(run.trace).folds() == [(2, 29), (31, 60)]


@pytest.mark.slow
def test_a_shortened_text_lists_a_late_timer():
    run = waiting_run()
    run.take("timer", "alpha", "next", at=601)
    for item in range(30):
        order(run, item)
    assert "alpha's call to gamma times out, 600 s late." in transcript(run.trace)


@pytest.mark.slow
def test_a_shortened_text_lists_the_faults():
    run = waiting_run()
    run.timeout("alpha")
    run.duplicate(run.in_flight[0])
    run.drop(run.in_flight[0])
    run.partition([["gamma"]])
    run.heal()
    run.kill("gamma")
    run.take("request", "alpha", ("save",), failing_write=1)
    run.restart("alpha")
    for item in range(30):
        order(run, item)

    text = transcript(run.trace)
    before_the_cut, _, _ = text.rpartition("omitted")
    for fault in (
        "early",
        "duplicates",
        "network loses",
        "splits",
        "heals",
        "killed",
        "loses power",
        "restarts",
    ):
        assert fault in before_the_cut


@pytest.mark.slow
def test_very_many_faults_are_counted():
    run = SELLERS.run()
    for _ in range(100):
        run.restart("alpha")
    assert "steps 6 to 55 omitted (restart: 50)" in transcript(run.trace)


@pytest.mark.slow
def test_a_shortened_text_lists_the_steps_before_progress_stopped():
    class Polling(Seller):
        def handle_info(self, number, state):
            send_after(self_(), number + 1, 0.05)
            cast("gamma", number)
            return state

        def handle_cast(self, message, state):
            return self.handle_info(0, state) if message == "poll" else super().handle_cast(message, state)

    run = Network(Polling, disk=True, eventually=[lambda _: False]).run()
    for _ in range(10):
        order(run)
    run.request("beta", "poll")
    run.stabilize()
    text = transcript(run.trace)
    assert "Progress stopped at step 20." in text
    assert "steps 1 to 11 omitted" in text
    assert all(f"\n{step:4}  " in text for step in range(12, 21))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "missing"),
    [([], "'buy' at alpha; 'greet' at beta."), (["greet"], "'buy' at alpha."), (["buy", "greet"], "")],
)
def test_explore_warns_of_requests_that_were_never_made(words, missing):
    workload = (lambda random, _: random.choice(words)) if words else None
    network = replace(SELLERS, requests={"alpha": ["buy"], "beta": ["greet"]}, workload=workload)
    note = explore(network, runs=10).note
    assert f"never made: {missing}" in note if missing else note == ""
