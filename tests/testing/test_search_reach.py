"""A search reaches each of the situations that frequent small faults would miss, if the network's faults allow it."""

import time
from dataclasses import replace
from math import inf

import pytest

from superlearner.core.checking.network_steps import NetworkStep
from superlearner.errors import CallTimeout
from superlearner.otp import GenServer, Reply, call, cast, self_, send_after
from superlearner.testing import Network, explore
from superlearner.testing.exploration.network_search import NetworkSearch
from superlearner.testing.network.run import NetworkRun

pytestmark = pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(1, 5))]
)


def failing_run(network, seed):
    return explore(network, runs=200, seed=seed).counterexample.run


class SavesThrice(GenServer):
    def init(self, me, peers, disk):
        self.disk = disk
        return disk.load() or 0

    def handle_cast(self, number, state):
        for part in (1, 2, 3):
            self.disk.save(part)
        return state


@pytest.mark.parametrize("write", [2, 3])
def test_the_power_fails_during_a_later_write(write, seed):
    def is_not_half_saved(run):
        return write - 1 not in run.states.values()

    network = Network(SavesThrice, 1, disk=True, always=[is_not_half_saved], workload=lambda *_: "save")
    assert [step.failing_write for step in failing_run(network, seed).steps] == [write, 0]


class Streamer(GenServer):
    """Alpha numbers its requests, and tells its peers the latest number. Each notes how far behind it has been."""

    def init(self, me, peers):
        send_after(self_(), "tick", 0.1)
        return {"me": me, "peers": peers, "number": 0, "behind": 0}

    def handle_info(self, tick, state):
        send_after(self_(), "tick", 0.1)
        for peer in state["peers"] if state["me"] == "alpha" else ():
            cast(peer, state["number"])
        return state

    def handle_cast(self, message, state):
        if message != "request":
            state.update(behind=message - state["number"], number=max(message, state["number"]))
        elif state["me"] == "alpha":
            state["number"] += 1
        return state


@pytest.mark.full
def test_a_backlog_exceeds_a_batch(seed):
    def fits_a_batch(run):
        return all(state["behind"] <= 32 for state in run.states.values())

    network = Network(Streamer, always=[fits_a_batch], workload=lambda *_: "request")
    assert failing_run(network, seed).violation.property == "fits_a_batch"


class Till(GenServer):
    """Forgets an order after ten minutes, and then sells it again."""

    def init(self):
        return {"seen": {}, "sold": []}

    def handle_call(self, order, sender, state):
        if time.monotonic() > state["seen"].get(order, -1e9) + 600:
            state["seen"][order] = time.monotonic()
            state["sold"].append(order)
        return Reply("sold", state)


class Customer:
    def __init__(self, name, members):
        pass

    async def buy(self, order):
        while True:
            try:
                return await call("alpha", order, timeout=0.3)
            except CallTimeout:
                continue


def sells_once(run):
    return all(len(state["sold"]) == len(set(state["sold"])) for state in run.states.values())


TILL = Network(
    Till, 1, clients={"ann": Customer}, workload=lambda _, number: ("buy", number), always=[sells_once]
)


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults",
    [("partition", "clock_jump"), ("duplicate_message", "delay_message")],
    ids=["a retry", "an old message"],
)
def test_a_long_quiet_period_passes_before(faults, seed):
    assert failing_run(replace(TILL, faults=faults), seed).time > 600


def test_a_quiet_period_that_does_not_matter_is_shrunk_away(seed):
    class Forgetful(Till):
        def handle_call(self, order, sender, state):
            return super().handle_call(order, sender, {**state, "seen": {}})

    network = replace(TILL, members=Forgetful, faults=None)
    run = network.run(seed)
    run.request("ann", "buy", 1)
    [order] = run.in_flight
    run.deliver(order)
    run.sleep(1000)
    run.duplicate(order)
    run.sleep(1)
    assert NetworkSearch(network, seed, inf, 1, None).shrink(run).counterexample.run.time < 1


class Idle(GenServer):
    def init(self):
        return []

    def handle_cast(self, number, numbers):
        return [*numbers, number]


@pytest.mark.slow
@pytest.mark.parametrize("faults", [["kill"], ["kill", "restart"]], ids=" and ".join)
def test_any_minority_is_dead_while_liveness_is_judged(faults, seed):
    running = set()

    def note_running(run):
        running.add(frozenset(run.states))

    explore(Network(Idle, 5, eventually=[note_running], faults=faults), runs=300, seed=seed)
    assert min(map(len, running)) == 3
    assert sum(len(names) == 3 for names in running) == 10


def test_requests_are_made_after_the_faults_have_ended(seed):
    def was_stable_once(run):
        return sum(step.kind == "stabilize" for step in run.steps) == 1

    network = Network(Idle, eventually=[was_stable_once], workload=lambda _, number: number)
    assert failing_run(network, seed).violation.property == "was_stable_once"


class FixedRate(GenServer):
    """Sends a heartbeat for each second that has passed, by one timer for each or in a loop."""

    def init(self, me, peers):
        send_after(self_(), "tick", 1)
        return {"peer": peers[0], "due": time.monotonic() + 1}

    def handle_info(self, tick, state):
        for _ in range(self.beats(state)):
            cast(state["peer"], "heartbeat")
            state["due"] += 1
        send_after(self_(), "tick", max(0, state["due"] - time.monotonic()))
        return state

    def handle_cast(self, heartbeat, state):
        return state

    def beats(self, state):
        return 1


class FixedRateInALoop(FixedRate):
    def beats(self, state):
        return 1 + int(time.monotonic() - state["due"])


class Ring(GenServer):
    def init(self, me, peers):
        cast(peers[0], "token")
        return peers[0]

    def handle_cast(self, token, successor):
        cast(successor, token)
        return successor


@pytest.mark.slow
@pytest.mark.parametrize("member", [FixedRate, FixedRateInALoop, Ring])
def test_a_protocol_that_is_never_quiet_passes_in_bounded_runs(member, seed):
    def is_bounded(run):
        return len(run.steps) < 5000

    network = Network(member, 2, always=[is_bounded], faults=["clock_jump"], max_rate=500)
    explore(network, runs=12, seed=seed).assert_ok()


@pytest.mark.slow
def test_a_late_timer_may_catch_up_but_not_spin_for_ever(seed):
    class Stuck(FixedRate):
        def beats(self, state):
            return 0

    def violation(member):
        pause = NetworkStep((1, 0), 300, "wait", detail="due")
        run = NetworkRun(Network(member, 2, max_rate=100), seed, [pause])
        run.sleep(1)
        return run.violation

    assert violation(FixedRate) is None
    assert violation(Stuck).property == "flood"
