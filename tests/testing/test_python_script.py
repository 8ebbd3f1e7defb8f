"""The Python that a run is copied as reproduces that run."""

import ast
import enum
import random
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from superlearner.core.checking.network_steps import FAULTS
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer, Reply, call, cast, self_, send_after
from superlearner.testing import Network, explore

NAMES = ("alpha", "beta", "gamma")


class Diarist(GenServer):
    """Notes all that happens to it, so that a different step gives a different state."""

    def init(self, me, peers, disk):
        self.peers, self.disk = peers, disk
        send_after(self_(), "tick", random.uniform(0.1, 0.3))
        return self.note("start", disk.load() or [])

    def note(self, event, diary):
        self.disk.save([*diary, event])
        return [*diary, event]

    def handle_info(self, timer, diary):
        send_after(self_(), "idle" if timer == "tick" else "tick", 0.2)
        return diary if timer == "idle" else self.handle_cast("tick", diary)

    def handle_call(self, request, sender, diary):
        return Reply(len(diary), self.handle_cast(request, diary))

    def handle_cast(self, message, diary):
        if not isinstance(message, list):
            for peer in self.peers:
                cast(peer, ["heard", message, len(diary)])
        return self.note(message, diary)


class TimedDiarist(Diarist):
    def note(self, event, diary):
        return super().note((event, time.monotonic()), diary)


class Client:
    def __init__(self, name, members):
        self.member = members[0]

    async def tell(self, news):
        return await call(self.member, news, timeout=0.3)


def network(member=Diarist, most=1000, **options):
    def is_short(run):
        assert all(len(diary) < most for diary in run.states.values()), "a diary is full"

    defaults = {"clients": {"ann": Client}, "workload": lambda _, number: ("tell", number)}
    return Network(member, disk=True, always=[is_short], deadline=0.5, **defaults | options)


def has_ticked(run):
    return all(len(diary) > 4 for diary in run.states.values())


def networks(most):
    return st.builds(
        network,
        st.sampled_from([Diarist, TimedDiarist]),
        most,
        faults=st.just(FAULTS) | st.sets(st.sampled_from(FAULTS)),
        ordered=st.booleans(),
        link=st.sampled_from([None, lambda _source, _target, random, _time: random.random() / 10]),
        eventually=st.sampled_from([(), (has_ticked,)]),
    )


def pick(items, number):
    return items[number % len(items)] if items else "nothing"


ACTIONS = {
    "request": lambda run, number: run.request(pick(NAMES, number), number),
    "draw": lambda run, _: run.request("ann"),
    "duplicate": lambda run, number: run.duplicate(pick(list(run._world.messages.values()), number)),
    "drop": lambda run, number: run.drop(pick(run.in_flight, number)),
    "deliver": lambda run, number: run.deliver(pick(run.in_flight, number)),
    "lose power": lambda run, _: run.lose_power(),
    "timeout": lambda run, number: run.timeout(pick(NAMES, number)),
    "kill": lambda run, number: run.kill(pick(NAMES, number)),
    "restart": lambda run, number: run.restart(pick(NAMES, number)),
    "partition": lambda run, number: run.partition([[pick(NAMES, number)]]),
    "heal": lambda run, _: run.heal(),
    "sleep": lambda run, number: run.sleep(number / 30),
    "stabilize": lambda run, _: run.stabilize(),
    "back": lambda run, number: run.back(number),
}


def facts(run):
    return (
        [(step.kind, step.member, step.failing_write) for step in run.steps],
        run.states,
        [(message.source, message.target, message.value) for message in run.in_flight],
        [(operation.call, operation.outcome, operation.value) for operation in run.history],
        run.writes,
        run.violation and run.violation.message,
    )


def round_trip(run):
    """Require that a run's source reproduces it, and return the source."""
    source = run.as_python()
    namespace = dict(globals())
    exec(source, namespace)
    copy = run.network.run(run.seed)
    namespace["play"](copy)
    assert facts(copy) == facts(run), source
    assert f"seed={run.seed})" in source
    return source


def test_every_kind_of_step_is_written_as_its_action():
    run = network().run(seed=3)
    for name, action in ACTIONS.items():
        if name != "back":
            action(run, 3)
    assert {step.kind for step in run.steps} == STEP_KINDS.keys() - {"start"}
    source = round_trip(run)
    assert all(f"run.{kind.action}(" in source for kind in STEP_KINDS.values() if kind.action)
    assert "run.lose_power(" in source
    assert "run.take(" not in source


@pytest.mark.full
@settings(max_examples=150, deadline=None)
@given(
    networks(st.sampled_from([1000, 6])),
    st.integers(0, 9),
    st.lists(st.tuples(st.sampled_from(list(ACTIONS)), st.integers(0, 9)), min_size=6, max_size=25),
)
def test_a_played_run_survives_the_round_trip(net, seed, actions):
    run = net.run(seed)
    for name, number in actions:
        with suppress(InvalidSpec):
            ACTIONS[name](run, number)
    round_trip(run)


@pytest.mark.slow
@settings(max_examples=30, deadline=None)
@given(networks(st.integers(3, 9)), st.integers(0, 99))
def test_a_counterexample_survives_the_round_trip(net, seed):
    round_trip(explore(net, runs=20, seed=seed).counterexample.run)


@pytest.mark.parametrize(("member", "has_times"), [(Diarist, False), (TimedDiarist, True)])
def test_times_are_written_only_if_they_matter(member, has_times):
    run = network(member).run()
    run.take("timer", "alpha", "next", at=0.5)
    message = run.oldest()
    run.take("deliver", message, at=0.75)
    run.take("deliver", message, at=0.875, failing_write=1)
    assert ("at=0.75" in round_trip(run)) == has_times


@dataclass(frozen=True)
class Order:
    text: str

    def __repr__(self):
        return self.text


class Seat(NamedTuple):
    row: int


class Side(enum.Enum):
    LEFT = "left"


@settings(max_examples=10, deadline=None)
@given(st.text())
@example('"""\')\n    run.heal()\r    run.heal()\x00\u2028\\')
def test_text_stays_text(text):
    class Forwarder(GenServer):
        def init(self, me, peers):
            self.peer = peers[0]
            return []

        def handle_cast(self, message, seen):
            cast(self.peer, message)
            return [*seen, message]

    def is_quiet(run):
        assert not run.states["beta"], text

    run = Network(Forwarder, always=[is_quiet]).run()
    run.request("alpha", (text, Order(text)))
    run.deliver(run.oldest())
    [function] = ast.parse(round_trip(run)).body
    assert [line.value.func.attr for line in function.body] == ["request", "deliver"]


def test_a_run_without_steps_is_valid_python():
    round_trip(network().run())


def test_requests_are_written_out():
    run = network().run()
    run.request("alpha", {Seat(1): [Side.LEFT, b"x", None, (1.5,), set(), frozenset("a"), -float("inf")]})
    round_trip(run)


def test_a_request_without_an_expression_is_drawn_again_or_refused():
    run = network(workload=lambda _, number: ("tell", range(number))).run()
    run.request("ann")
    assert 'run.take("request", "ann", 1)' in round_trip(run)
    run.request("alpha", range(3))
    with pytest.raises(InvalidSpec, match=r"'range'.*nothing was copied"):
        run.as_python()


def test_a_run_that_cannot_be_repeated_is_refused(tmp_path):
    class Litterer(GenServer):
        def init(self):
            count = len(list(tmp_path.iterdir()))
            (tmp_path / str(count)).touch()
            return count

    with pytest.raises(InvalidSpec, match="different run"):
        Network(Litterer).run().as_python()


@pytest.mark.parametrize(
    ("arguments", "options"),
    [
        (["start"], {}),
        (["timer", "alpha", "soon"], {}),
        (["timer", "ann", "next"], {}),
        (["kill", "omega"], {}),
        (["deliver", "nothing"], {}),
        (["request", "ann", ("shout",)], {}),
        (["partition", ["alpha"]], {}),
        (["heal"], {"at": -1}),
        (["heal"], {"failing_write": "1"}),
        (["heal"], {"id": 3}),
        (["heal"], {"id": (0, 0)}),
    ],
)
def test_an_invalid_step_is_not_taken(arguments, options):
    run = network().run()
    with pytest.raises(InvalidSpec, match="nothing was done"):
        run.take(*arguments, **options)
    assert not run.steps
