"""`explore`: finds what a fault breaks, shrinks it, reproduces it, and reports what it has covered."""

import asyncio
import gc
import itertools
import os
import random
import signal
import subprocess
import sys
import time
import uuid
import weakref

import pytest

import superlearner as sl
from superlearner.core.checking import fault_plans
from superlearner.core.checking.fault_plans import DEFAULT_FAULTS, Boundary, Injection, Moment, PlannedFault
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, call, cast, child, supervisor
from superlearner.testing import VirtualCluster, explore
from superlearner.views.replay.counterexample import replay, transcript

DURABLE = sl.Checkpoint(durability="reply")


class Counter:
    n = 0

    def increment(self):
        self.n += 1
        return self.n


def counting(*, durable):
    def scenario(cluster):
        counter = cluster.actor(Counter, name="counter", durable=durable)
        with cluster.chaos.explored():
            replies = [counter.increment().result() for _ in range(3)]
        assert replies == [1, 2, 3]

    return scenario


class Kiosk(GenServer):
    def init(self, *, fresh_ids=False):
        return fresh_ids

    async def handle_call(self, order, sender, fresh_ids):
        key = str(uuid.uuid4()) if fresh_ids else order
        return Reply(await call("hall/Hall", "buy", timeout=20, request_id=key), fresh_ids)


class CarelessKiosk(Kiosk):
    def init(self):
        return True


def shop(*, recover=True, checkpoint=DURABLE, kiosk=Kiosk):
    async def scenario(cluster):
        hall = child(Hall, name="Hall", recover=recover)
        await cluster.create_sandbox("hall", hall, node="alpha", checkpoint=checkpoint)
        front = await cluster.create_sandbox("kiosk", child(kiosk, name="kiosk"), node="beta")

        async def order(number):
            while True:
                try:
                    return await front.call("kiosk", f"order {number}", timeout=30)
                except sl.SuperlearnerError:
                    await asyncio.sleep(0.5)

        seats = [await order(1)]
        with cluster.chaos.explored():
            seats.append(await order(2))
        seats.append(await order(3))
        assert seats == ["seat 1", "seat 2", "seat 3"]

    return scenario


# -- Verdicts


@pytest.mark.slow
def test_a_pass_reports_its_coverage_and_claims_no_more():
    report = explore(counting(durable=True), runs=10)
    report.assert_ok()
    assert (report.outcome, report.runs, report.counterexample) == ("passed", 10, None)
    assert {kind: tried for kind, (tried, _) in report.coverage.faults.items()} == dict.fromkeys(
        DEFAULT_FAULTS, 1
    )
    assert f"Covered 8 of {report.coverage.possible} single faults" in str(report)
    assert "correct" not in str(report)


def test_a_counterexample_is_reproduced_by_its_token_and_passes_once_fixed():
    report = explore(counting(durable=False), runs=20, seed=3, faults=["kill_node"])
    found = report.counterexample
    with pytest.raises(AssertionError, match=f'replay="{found.token}"'):
        report.assert_ok()
    again = explore(counting(durable=False), replay=found.token)
    assert (again.outcome, again.runs, str(again.counterexample)) == ("failed", 1, str(found))
    assert explore(counting(durable=True), replay=found.token).ok


@pytest.mark.slow
def test_a_counterexample_is_shrunk_to_the_earliest_boundary():
    tokens = {
        explore(counting(durable=False), runs=20, seed=seed, faults=["lose_reply"]).counterexample.token
        for seed in range(3)
    }
    assert {token.rpartition(".")[2] for token in tokens} == {"1"}


def test_unreached_token_does_not_pass():
    report = explore(counting(durable=True), replay="0,kill_node:alpha@00000000.1")
    assert (report.ok, report.outcome) == (False, "nothing_explored")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "fault"),
    [
        ({"recover": False}, "kill_process"),
        ({"kiosk": CarelessKiosk}, "lose_reply"),
        pytest.param(
            {"checkpoint": sl.Checkpoint(messages=1)},
            "kill_node:alpha",
            marks=[pytest.mark.slow, pytest.mark.full],
        ),
    ],
)
def test_one_invariant_exposes_each_wrong_shop(mistake, fault):
    found = explore(shop(**mistake), runs=60, faults=[fault]).counterexample
    assert [one.kind for one in found.faults] == [fault.partition(":")[0]]
    assert isinstance(found.error, AssertionError)
    assert "where seats = ['seat 1', " in str(found)


@pytest.mark.slow
@pytest.mark.full
def test_the_right_shop_survives_every_single_fault_and_some_pairs():
    report = explore(shop(), runs=400)
    report.assert_ok()
    assert report.coverage.tried == report.coverage.possible
    assert report.coverage.pairs > 0


@pytest.mark.slow
def test_a_failure_that_needs_two_faults_is_found():
    def retries_once(cluster):
        hall = cluster.create_sandbox("hall", Hall)
        with cluster.chaos.explored():
            try:
                hall.call("Hall", "programme")
            except sl.NoConnection:
                hall.call("Hall", "programme")

    report = explore(retries_once, runs=20, faults=["lose_reply"])
    assert [(one.kind, one.occurrence) for one in report.counterexample.faults] == [
        ("lose_reply", 1),
        ("lose_reply", 2),
    ]


def test_a_finite_search_ends_before_its_budget():
    def tolerant(cluster):
        hall = cluster.create_sandbox("hall", Hall)
        with cluster.chaos.explored():
            hall.call("Hall", "programme", idempotent=True)

    report = explore(tolerant, seconds=600, faults=["lose_reply"])
    assert (report.ok, report.runs, report.coverage.pairs) == (True, 4, 1)


@pytest.mark.slow
def test_time_budget_is_respected():
    report = explore(counting(durable=True), seconds=0.001)
    assert (report.ok, report.runs) == (True, 3)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("fault", "evidence"),
    [
        ("kill_process", "process_exited"),
        ("kill_sandbox", "host_exited"),
        ("kill_node:alpha", "node_lost"),
        ("pause_node:alpha", "node_lost"),
        ("partition:alpha", "node_lost"),
        ("migrate", "sandbox_moved"),
    ],
)
def test_each_fault_takes_effect_and_is_healed_when_the_block_ends(fault, evidence):
    seen = []

    def scenario(cluster):
        hall = cluster.create_sandbox("hall", Hall, node="alpha")
        with cluster.chaos.explored():
            cluster.sleep(6)
        seen.append(len(cluster.events(kind=evidence)))
        assert (cluster.status().healthy_nodes, cluster.chaos.faults()) == (3, [])
        assert hall.call("Hall", "buy") == "seat 1"

    explore(scenario, runs=4, faults=[fault]).assert_ok()
    assert seen[:2] == [0, 0]
    assert max(seen) > 0


@pytest.mark.slow
def test_slow_replication_delays_durable_replies():
    def scenario(cluster):
        counter = cluster.actor(Counter, durable=True)
        with cluster.chaos.explored():
            counter.increment().result(timeout=0.3)

    found = explore(scenario, runs=20, faults=["slow_replication"]).counterexample
    assert isinstance(found.error, TimeoutError)


class Forwarder(GenServer):
    def init(self, target):
        return target

    def handle_call(self, request, sender, target):
        cast(target, request)
        return Reply(None, target)


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "seat"), [("lose_message", "seat 1"), ("duplicate_message", "seat 3")])
def test_messages_between_sandboxes_are_lost_or_duplicated_on_request(fault, seat):
    def scenario(cluster):
        hall = cluster.create_sandbox("hall", Hall)
        front = cluster.create_sandbox("front", child(Forwarder, "hall/Hall", name="front"))
        with cluster.chaos.explored():
            front.call("front", "buy")
        cluster.sleep(0.5)
        sold = hall.call("Hall", "buy")
        assert sold == "seat 2"

    assert f"where sold = {seat!r}" in str(explore(scenario, runs=5, faults=[fault]))


@pytest.mark.slow
def test_a_process_crashes_between_two_messages_within_one_sandbox():
    def scenario(cluster):
        app = supervisor([child(Hall, name="hall"), child(Forwarder, "hall", name="front")])
        box = cluster.create_sandbox("box", app)
        with cluster.chaos.explored():
            box.call("front", "buy")
        cluster.sleep(0.1)
        assert box.get_state("hall") == 1

    (fault,) = explore(scenario, runs=20, faults=["kill_process:box/hall"]).counterexample.faults
    assert fault.target == "box/hall"


# -- Scenarios that cannot be explored


def test_a_scenario_that_fails_without_faults_is_reported_as_such(capsys):
    def broken(cluster):
        sys.stdout.write("about to fail")
        pytest.fail("always")

    report = explore(broken)
    assert (report.outcome, report.runs, report.counterexample.faults) == ("fails_without_faults", 2, ())
    assert "without any fault" in str(report)
    assert (report.counterexample.output, capsys.readouterr().out) == ("about to fail", "")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("varies", ["verdict", "messages", "content", "failure"])
def test_a_scenario_that_is_not_deterministic_is_reported_as_such(varies):
    numbers = itertools.count()

    def scenario(cluster):
        run, hall = next(numbers), cluster.create_sandbox("hall", Hall)
        with cluster.chaos.explored():
            for _ in range(1 + run if varies == "messages" else 1):
                hall.call("Hall", run if varies == "content" else 0, idempotent=True)
        assert run != {"verdict": 1, "failure": 2}.get(varies)

    report = explore(scenario, runs=5, faults=["lose_reply"])
    assert (report.ok, report.outcome, report.counterexample) == (False, "nondeterministic", None)


def test_time_and_randomness_of_the_scenario_are_simulated():
    seen = []

    def scenario(cluster):
        began = time.monotonic()
        with cluster.chaos.explored():
            time.sleep(20)
        seen.append((time.time(), random.randint(0, 10**9), uuid.uuid4()))
        assert time.monotonic() - began >= 20

    state = random.getstate()
    explore(scenario, nodes=1, runs=3, faults=["kill_node"]).assert_ok()
    assert seen[0] == seen[1]
    assert random.getstate() == state


def test_scenario_without_explored_block_does_not_pass():
    report = explore(lambda cluster: cluster.status())
    assert (report.ok, report.outcome) == (False, "nothing_explored")
    assert "cluster.chaos.explored()" in str(report)


def waits_forever(cluster):
    while True:
        try:
            cluster.sleep(1)
        except Exception:
            time.sleep(1)


async def awaits_forever(cluster):
    await asyncio.Event().wait()


async def spins(cluster):
    while True:  # noqa: ASYNC110 - the livelock under test
        await asyncio.sleep(0)


@pytest.mark.parametrize(
    "scenario", [waits_forever, awaits_forever, pytest.param(spins, marks=pytest.mark.slow)]
)
def test_a_scenario_that_never_finishes_fails_where_it_waits(scenario):
    found = explore(scenario, nodes=1, timeout=5).counterexample
    assert found.summary.startswith("NeverFinishes")
    assert f"in {scenario.__name__}" in str(found)


@pytest.mark.parametrize(
    "options",
    [
        *({"runs": 0}, {"runs": 2.5}, {"seconds": 0}, {"seconds": "soon"}, {"seed": "1"}, {"timeout": -1}),
        *({"faults": "kill_node"}, {"faults": ["flood"]}, {"replay": "0,flood:a@00000000.1"}, {"replay": 1}),
    ],
)
def test_invalid_arguments_are_refused(options):
    with pytest.raises(sl.InvalidSpec, match="nothing was run"):
        explore(counting(durable=True), **options)


# -- Around the runs


@pytest.mark.parametrize("manager", [VirtualCluster, pytest.param(sl.Cluster, marks=pytest.mark.slow)])
def test_the_block_does_nothing_outside_of_explore(manager):
    with manager(nodes=1) as cluster:
        counting(durable=False)(cluster)


@pytest.mark.slow
def test_sandbox_killed_mid_call_does_not_keep_its_run_alive():
    class Front:
        async def forward(self, counter):
            return await counter.increment()

    def scenario(cluster):
        counter, front = (
            cluster.actor(Counter, name="counter"),
            cluster.actor(Front, name="front", durable=True),
        )
        worlds.add(cluster._session.world)
        with cluster.chaos.explored():
            front.forward(counter).result()

    worlds = weakref.WeakSet()
    explore(scenario, nodes=1, runs=8, faults=["kill_sandbox:front"]).assert_ok()
    gc.collect()
    assert not worlds


@pytest.mark.slow
def test_runs_inside_a_running_event_loop():
    async def with_actor(cluster):
        counter = await cluster.actor(Counter, durable=True)
        async with cluster.chaos.explored():
            await asyncio.gather(counter.increment(), counter.increment())
        assert await counter.n == 2

    async def cell():
        return explore(with_actor, runs=6), explore(counting(durable=True), runs=3)

    for report in asyncio.run(cell()):
        report.assert_ok()


@pytest.mark.slow
def test_progress_is_reported_and_an_interrupt_keeps_the_result_so_far():
    calls, reported = itertools.count(1), []

    def interrupted(cluster):
        if next(calls) == 5:
            signal.raise_signal(signal.SIGINT)
        counting(durable=True)(cluster)

    clock = time.monotonic
    with pytest.raises(KeyboardInterrupt) as raised:
        explore(interrupted, progress=lambda report: reported.append(report.runs))
    assert reported == [1, 2, 3, 4]
    assert "Covered 2 of" in raised.value.__notes__[0]
    assert time.monotonic is clock


def test_the_replay_shows_the_messages_the_fault_and_the_violation():
    report = explore(shop(kiosk=CarelessKiosk), runs=20, faults=["lose_reply"])
    steps = report._repr_mimebundle_()["text/plain"]
    assert steps.startswith(str(report))
    for expected in ("The client calls kiosk with 'order 2'", "'seat 3'", "✕ AssertionError"):
        assert expected in steps
    widget = replay(report.counterexample)
    assert widget.text() == transcript(report.counterexample)
    widget.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "sentence"),
    [
        ("lose_reply", "is lost with its connection."),
        ("slow_replication", "now take 0.5 s to arrive."),
        ("lose_message", "is lost."),
        ("duplicate_message", "is duplicated."),
    ],
)
def test_the_replay_describes_each_fault_that_only_explore_injects(fault, sentence):
    async def scenario(cluster):
        await shop()(cluster)
        assert not await cluster.events(kind="fault_injected")

    assert sentence in transcript(explore(scenario, runs=3, faults=[fault]).counterexample)


def test_the_replay_shows_the_calls_of_an_actor_as_methods():
    def scenario(cluster):
        assert cluster.actor(Counter, name="counter").increment().result() == 2

    assert "calls counter with increment() and gets 1." in transcript(explore(scenario).counterexample)


@pytest.mark.slow
def test_the_replay_names_each_actor_and_shows_the_arguments():
    class Till:
        def pay(self, amount, currency):
            return amount

    def scenario(cluster):
        tills = [cluster.actor(Till, name=name, durable=name == "north") for name in ("north", "south")]
        assert [till.pay(5, currency="EUR").result() for till in tills] == []

    steps = transcript(explore(scenario).counterexample)
    for name in ("north", "south"):
        assert f"The client calls {name} with pay(5, currency='EUR') and gets 5." in steps


@pytest.mark.slow
@pytest.mark.full
def test_results_are_reproducible_without_threads_sockets_or_dask():
    code = """
import asyncio, socket, sys, threading
sys.modules.update(dask=None, distributed=None)
threading.Thread.start = socket.socket.__init__ = None
from tests.testing.test_explore import CarelessKiosk, explore, shop
report = explore(shop(kiosk=CarelessKiosk), runs=100, seed=5)
print(report.runs, report.coverage, report.counterexample.token)
"""
    outputs = {
        subprocess.run(
            [sys.executable, "-c", code],
            env=os.environ | {"PYTHONHASHSEED": seed},
            capture_output=True,
            check=True,
        ).stdout
        for seed in "12"
    }
    assert len(outputs) == 1


# -- Plans


def test_a_token_round_trips_any_target():
    plan = (Injection(PlannedFault("kill_process", "a/('b', 1),@: é"), Moment.of("x", 12)),)
    assert fault_plans.from_token(fault_plans.to_token(-4, plan)) == (-4, plan)


def test_pairs_are_enumerated_once_each():
    faults = (PlannedFault("kill_node", "a"), PlannedFault("migrate", "b"))
    boundaries = [Boundary(Moment(0, n), faults) for n in range(1, 4)]
    singles = fault_plans.injections_at(boundaries, random.Random(0).random)
    firsts = [(strike, boundaries[strike.moment.occurrence :]) for strike in singles]
    expected = [(a, b) for a in singles for b in singles if a.moment < b.moment]
    assert sorted(fault_plans.pairs(firsts, random.Random(0).random)) == sorted(expected)


def test_a_plan_is_simplified_to_one_early_simple_fault():
    node, process = PlannedFault("kill_node", "a"), PlannedFault("kill_process", "b/c")
    boundaries = [Boundary(Moment(0, n), (node, process)) for n in range(1, 6)]
    plan = (Injection(node, Moment(0, 1)), Injection(node, Moment(0, 5)))
    simplest = fault_plans.simplify(
        plan, boundaries, lambda rest: any(s.moment.occurrence >= 3 for s in rest)
    )
    assert simplest == (Injection(process, Moment(0, 3)),)


@pytest.mark.slow
def test_misspelled_target_lists_valid_ones():
    report = explore(counting(durable=True), faults=["kill_sandbox:conter"])
    assert report.outcome == "nothing_explored"
    assert "counter" in str(report).partition("Its targets:")[2]
