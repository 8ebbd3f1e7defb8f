"""The simulated cluster: the invariants hold for many seeds, mistakes are found, and past failures stay fixed."""

from dataclasses import replace

import pytest
from hypothesis import given, settings

from superlearner.core.control.standalone import StandaloneRestarter
from superlearner.testing import Step
from tests.support.model import invariants
from tests.support.model.cluster import SimulatedCluster
from tests.support.model.invariants import Violation
from tests.support.model.schedule import NODES, Schedule
from tests.support.model.simulation import shrink, simulate
from tests.support.model.strategies import schedules
from tests.support.testing import undone

SEEDS = 280
#: How many seeds a mistake may survive.
CAUGHT_WITHIN = 200


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, SEEDS, 40))
@pytest.mark.full_after(1)
def test_guarantees_hold_under_all_faults(first: int):
    for seed in range(first, first + 40):
        report = simulate(seed)
        assert report.ok, f"{report}\nReplay: python -m tests.support.model --seed {seed}"


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.full
def test_guarantees_hold_with_a_thousand_nodes():
    # With 100,000 sandboxes it takes minutes: `python -m tests.support.model --nodes 1000 --sandboxes 100000 --seed 1`.
    report = simulate(Schedule.generate(1, 1_000, 10_000))
    assert report.ok, str(report)
    assert report.outcomes["create ok"] == 10_000
    assert report.events["node_lost"] > 20
    assert report.events["sandbox_restarted"] > 200


@pytest.mark.slow
@pytest.mark.full
def test_faults_reach_their_target_situations():
    kinds, outcomes = set(), set()
    for seed in range(60):
        report = simulate(seed)
        kinds |= set(report.events)
        outcomes |= set(report.outcomes)
    wanted = {
        "node_suspected",
        "node_recovered",
        "node_lost",
        "sandbox_lost",
        "sandbox_moved",
        "sandbox_exited",
    }
    wanted |= {"move_rolled_back", "sandbox_destroyed", "stale_checkpoint", "sandbox_reset", "node_forgotten"}
    assert wanted - kinds == set()
    answers = {"call ok", "call NoConnection", "call TimeoutError", "call ProcessDied", "call StateLost"}
    assert answers - outcomes == set()


#: It takes the most seeds.
LATE = "an answer leaves before it is stored"


@pytest.mark.slow
@pytest.mark.parametrize(
    "mistake", [*sorted(undone.FENCES.keys() - {LATE}), pytest.param(LATE, marks=pytest.mark.slow)]
)
def test_removed_fence_is_detected(mistake: str):
    for seed in range(CAUGHT_WITHIN):
        report = simulate(seed, undone.FENCES[mistake])
        if not report.ok:
            break
    assert not report.ok, f"{CAUGHT_WITHIN} seeds did not notice that {mistake}"
    assert report.broken == BROKEN[mistake]


BROKEN = {
    "the store trusts every epoch": invariants.STALE,
    "a node is replaced when it is suspected": invariants.OUTWAITED,
    "a node is replaced when it is suspected, seen by its sandboxes": invariants.ONE_OWNER,
    "a lease counts from the grant's arrival": invariants.OUTWAITED,
    "the quorum is not asked for": invariants.QUORUM,
    LATE: invariants.FORWARD,
    "request ids are forgotten on a restore": invariants.ONCE,
}


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(
    ("undo", "broken"),
    [
        (undone.migrations_fall_back, {invariants.MIGRATED}),
        (undone.lost_replicas_are_forgotten, {invariants.FORWARD}),
        (undone.durable_sandboxes_fall_back, {invariants.DURABLE, invariants.FORWARD}),
        (undone.crashed_processes_restart_fresh, {invariants.DURABLE, invariants.FORWARD}),
    ],
)
def test_random_schedules_detect_a_missing_restore_rule(undo, broken, monkeypatch):
    undo(monkeypatch)
    reports = map(simulate, range(SEEDS))
    assert next((report.broken for report in reports if not report.ok), None) in broken


# -- Past failures: the mistake, the invariant that it broke, and the shrunk schedule --

#: Gamma is cut off until it kills its sandbox and rejoins; it dies before that message arrives.
LATE_JOIN = (
    Step(0.6, "create", ("ann", "mail", "gamma", "temporary", 2)),
    Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2)),
    Step(3.0, "cut", ("gamma", "scheduler", 312.0)),
    Step(313.5, "crash", ("gamma", 0.3)),
    Step(315.1, "move", ("ann", "shop", "gamma")),
)
FOUND = [
    pytest.param(
        undone.hosts_are_not_suspended,
        invariants.ONE_OWNER,
        Schedule(
            1,
            steps=(
                Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2)),
                Step(2.0, "pause", ("alpha", 6.0)),
            ),
        ),
        id="the host of a paused node runs beside its successor",
    ),
    pytest.param(
        undone.starts_of_any_life,
        invariants.ONE_OWNER,
        Schedule(
            97,
            steps=(
                Step(0.6, "create", ("ann", "mail", "gamma", "temporary", 2)),
                Step(2.0, "cut", ("scheduler", "gamma", 300.0)),
                Step(2.1, "create", ("bob", "shop", "gamma", "permanent", 2)),
                Step(313.0, "call", ("bob", "shop", 1, True, False)),
            ),
        ),
        id="an order that lay unread is carried out in the node's next life",
    ),
    pytest.param(
        undone.clocks_of_one_speed,
        invariants.OUTWAITED,
        Schedule(1, steps=(Step(1.514, "cut", ("scheduler", "beta", 6.019)),)),
        id="a slow clock makes a lease last longer than it is waited for",
    ),
    pytest.param(
        undone.moves_without_quorum,
        invariants.QUORUM,
        Schedule(
            9,
            steps=(
                Step(0.6, "create", ("ann", "shop", "gamma", "transient", 2)),
                Step(1.362, "call", ("bob", "shop", 0, True, False)),
                Step(1.442, "move", ("ann", "shop", "beta")),
                Step(1.458, "cut", ("gamma", "scheduler", 2.483)),
                Step(1.937, "pause", ("alpha", 5.466)),
            ),
        ),
        id="the quorum is lost while a sandbox comes to rest for its move",
    ),
    pytest.param(
        undone.state_of_a_namesake,
        invariants.NOTHING_LEFT,
        Schedule(
            209,
            watched=False,
            steps=(
                Step(0.6, "create", ("bob", "shop", "alpha", "temporary", 2)),
                Step(2.627, "cut", ("gamma", "scheduler", 7.159)),
                Step(2.958, "call", ("ann", "shop", 2, True, False)),
                Step(3.384, "destroy", ("bob", "shop")),
                Step(6.842, "create", ("bob", "shop", "beta", "permanent", 2)),
                Step(7.283, "pause", ("beta", 8.347)),
            ),
        ),
        id="a new sandbox begins with the state of a destroyed one of its name",
    ),
    pytest.param(
        undone.older_states_will_do,
        invariants.MIGRATED,
        Schedule(
            1,
            NODES,
            steps=(
                Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2)),
                Step(1.2, "call", ("ann", "shop", 1, True, False)),
                Step(1.5, "part", (("gamma",), 8.0)),
                Step(1.6, "move", ("ann", "shop", "gamma")),
            ),
        ),
        id="a sandbox is moved to a node that cannot reach its state",
    ),
    pytest.param(
        undone.registry_hears_of_it_later,
        invariants.DURABLE,
        Schedule(
            2,
            steps=(
                Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2)),
                Step(1.2, "call", ("ann", "shop", 1, True, False)),
                Step(1.5, "cut", ("alpha", "beta", 9.0)),
                Step(1.656, "call", ("ann", "shop", 2, True, False)),
                Step(2.169, "crash", ("alpha", 9.0)),
            ),
        ),
        id="a call is answered before the registry knows that a peer has missed its checkpoint",
    ),
    pytest.param(
        undone.former_peers_are_forgotten,
        invariants.DURABLE,
        Schedule(
            75,
            ("alpha", "beta", "gamma", "delta", "epsilon"),
            watched=False,
            steps=(
                Step(0.6, "create", ("ann", "shop", "epsilon", "permanent", 2)),
                Step(0.6, "create", ("bob", "bank", "epsilon", "permanent", 2)),
                Step(0.6, "create", ("bob", "mail", "beta", "permanent", 2)),
                Step(1.2, "call", ("ann", "mail", 9, True, True)),
                Step(1.511, "pause", ("epsilon", 3.1)),
                Step(5.3, "call", ("ann", "mail", 3, True, False)),
                Step(5.5, "isolate", ("beta", 8.901)),
            ),
        ),
        id="a node that gets no copies any more has the one that the registry knows of",
    ),
    pytest.param(
        undone.what_has_ended_is_restarted,
        invariants.ONE_OWNER,
        Schedule(
            0,
            steps=(
                Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2)),
                Step(1.2, "call", ("ann", "shop", 1, True, False)),
                Step(1.5, "restart", ("ann", "shop")),
                Step(2.0, "kill", ("shop",)),
                Step(2.8, "kill", ("shop",)),
                Step(3.6, "kill", ("shop",)),
                Step(4.2, "lag", ("alpha", 0.5, 3.0)),
                Step(4.5, "kill", ("shop",)),
                Step(4.55, "restart", ("ann", "shop")),
            ),
        ),
        id="a restart is asked for while the word of a sandbox's own end is on its way",
    ),
    pytest.param(
        undone.broken_means_gone,
        invariants.NOTHING_LEFT,
        Schedule(
            142,
            NODES,
            watched=False,
            steps=(
                Step(0.6, "create", ("bob", "shop", "beta", "transient", 2)),
                Step(4.149, "destroy", ("ann", "shop")),
                Step(4.162, "break_", ("scheduler", "beta", "commands")),
            ),
        ),
        id="a connection that breaks is taken for the end of an instance",
    ),
    pytest.param(
        undone.the_dead_are_believed,
        invariants.ONE_OWNER,
        Schedule(17, steps=LATE_JOIN),
        id="a late word of a process that was seen to end is taken for its node's return",
    ),
    pytest.param(
        undone.the_dead_are_believed,
        invariants.ONE_OWNER,
        Schedule(17, watched=False, steps=LATE_JOIN),
        id="a late word of a process that was replaced is taken for its node's restart",
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("mistake", "broken", "schedule"), FOUND)
def test_regression_schedules_pass(mistake, broken, schedule, monkeypatch):
    report = simulate(schedule)
    assert report.ok, str(report)
    mistake(monkeypatch)
    assert simulate(schedule).broken == broken, (
        "the schedule does not show the mistake any more: find another"
    )


@pytest.mark.slow
@pytest.mark.full
@settings(max_examples=60, deadline=None, derandomize=True)
@given(schedules())
def test_guarantees_hold_on_hypothesis_schedules(schedule: Schedule):
    report = simulate(schedule)
    assert report.ok, str(report)


@pytest.mark.parametrize(
    "fault", [Step(2.0, "block", ("alpha", 30.0)), Step(2.0, "hold_up", (30.0,))], ids=str
)
def test_a_blocked_worker_or_scheduler_restarts_nothing(fault):
    create = Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2))
    calls = (Step(at, "call", ("ann", "shop", n, True, False)) for n, at in enumerate((1.0, 28.0, 33.0)))
    report = simulate(Schedule(1, steps=(create, fault, *calls)))
    assert report.ok, str(report)
    assert report.outcomes["call ok"] == 3
    assert not {"node_suspected", "node_lost", "sandbox_restarted"} & set(report.events)


@pytest.mark.slow
def test_the_quorum_outlasts_the_replacement_of_every_machine():
    create = Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2))
    replacements = [Step(2.0 + 5 * n, "replace", (NODES[n % 3], 1.0)) for n in range(6)]
    schedule = Schedule(1, watched=False, steps=(create, *replacements), elastic=True)
    assert simulate(schedule).ok
    assert simulate(replace(schedule, elastic=False)).broken == invariants.LIVENESS


# -- The kit itself --


def test_the_same_seed_gives_the_same_trace():
    one, other = simulate(11, trace=True), simulate(11, trace=True)
    assert one.trace
    assert one == other
    assert one.trace != simulate(12, trace=True).trace


def test_printed_schedule_is_replayable():
    schedule = Schedule.generate(3)
    again = eval(repr(schedule), {"Schedule": Schedule, "Step": Step})
    assert simulate(again, trace=True) == simulate(3, trace=True)


def test_failing_schedule_is_shrunk():
    parts = undone.FENCES["a node is replaced when it is suspected"]
    schedule = Schedule.generate(0)
    tries = []
    short = shrink(schedule, parts, tries.append)
    assert len(short.steps) < len(schedule.steps) / 3
    assert simulate(short, parts).broken == simulate(schedule, parts).broken
    for n in range(len(short.steps)):
        rest = short.only([m for m in range(len(short.steps)) if m != n])
        assert simulate(rest, parts).ok, "each step that is left is needed"
    assert tries[-1] == len(short.steps)


@pytest.mark.slow
def test_passing_schedule_is_not_shrunk():
    schedule = Schedule.generate(0)
    assert shrink(schedule) is schedule


def test_unrecovered_sandbox_is_detected(monkeypatch):
    monkeypatch.setattr(StandaloneRestarter, "start_due", lambda _alone, _work, _event: None)
    create = Step(0.6, "create", ("ann", "shop", "alpha", "permanent", 2))
    schedule = Schedule(1, steps=(create, Step(2.0, "crash", ("alpha", 1.0))))
    report = simulate(schedule)
    assert report.broken in {invariants.LIVENESS, invariants.CONSISTENT}


def test_cluster_can_be_driven_manually():
    cluster = SimulatedCluster(
        Schedule(1, steps=(Step(1.0, "create", ("ann", "shop", "beta", "permanent", 1)),))
    )
    cluster.run()
    assert cluster.plane.state.sandboxes["shop"].node == "beta"
    assert [i.key for i in cluster.hosts["shop"]] == [("shop", 1)]
    assert cluster.checks.unsettled() is None
    cluster.nodes["beta"].instances.clear()
    cluster.hosts["shop"].clear()
    assert isinstance(cluster.checks.unsettled(), Violation)
