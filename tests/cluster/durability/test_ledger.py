"""Planned operations break no rule of the ledger; see `tests.support.ledger`."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.ledger.deployments import DEPLOYMENTS
from tests.support.ledger.plans import Box, Op, Plan, Stream, generate, shrink
from tests.support.ledger.rules import violations
from tests.support.ledger.run import play

pytestmark = pytest.mark.timeout(600)
REAL = [name for name in DEPLOYMENTS if name != "simulated"]


def run_on(deployment, plan):
    """Check a plan in another process, since Dask's nannies leave a resource tracker; return the output."""
    command = [sys.executable, "-m", "tests.support.ledger", "--on", deployment, "--plan", repr(plan)]
    done = subprocess.run(command, cwd=Path(__file__).parents[3], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("deployment", "seed"),
    [
        *(("simulated", seed) for seed in range(1, 5)),
        ("simulated", 758),  # a method calls a member that is created during its group's restart
        ("simulated", 3081),  # a handler is cut off while its call waits for the receiver, and is retried
        ("simulated", 4040),  # a call crosses the shutdown notice of a drained node
        ("simulated", 9045),  # a reload is still waiting when its sandbox stops
        pytest.param("simulated", 9234, marks=pytest.mark.slow),  # a member restarts just before its group
        pytest.param("simulated", 9326, marks=pytest.mark.full),  # destroyed while its node leaves
        pytest.param("manager", 2, marks=pytest.mark.slow),
        *(pytest.param("simulated", seed, marks=pytest.mark.full) for seed in range(5, 200)),
        *(pytest.param(name, seed, marks=pytest.mark.full) for name in REAL for seed in range(5, 9)),
    ],
)
def test_a_generated_plan_breaks_no_rule(deployment, seed):
    kind = DEPLOYMENTS[deployment]
    plan = generate(seed, kind.verbs, kind.crashes)
    if deployment in REAL:
        run_on(deployment, plan)
    else:
        assert not violations(play(plan)), plan


@pytest.mark.full
def test_a_retired_worker_counts_its_dropped_casts_exactly():
    backlog = Stream(0, "a", "cast", 100, 0)
    plan = Plan(0, (Box("a", "async_server", 0, 0.2),), (backlog,), (Op(0.5, 0, "retire", "a"),))
    assert "with reports of dropped messages" in run_on("dask", plan)


RELAY = Plan(
    seed=0,
    boxes=(Box("a", "sync_server", 0, 0), Box("b", "sync_server", 1, 0)),
    streams=(Stream(0, "a", "call", 3, 0.01, "unawaited", "b/back"),),
    ops=(Op(0.01, 0, "migrate", "a"),),
    calm=True,
)


@pytest.fixture(scope="module")
def relayed():
    return play(RELAY)


@pytest.mark.parametrize(
    ("book", "numbers", "reported", "rules"),
    [
        ("a/front", [0, 1, 2], 0, set()),
        ("a/front", [0, 1], 0, {"lost-call", "lossless", "phantom"}),
        ("a/front", [0, 1, 1, 2], 0, {"twice"}),
        ("b/back", [0, 1, 1, 2], 0, {"resent"}),
        ("b/back", [0, 2, 1], 0, {"order"}),
        ("b/back", [0, 1], 0, {"lost-cast", "lossless"}),
        ("b/back", [0, 1], 1, {"lossless"}),
        ("b/back", [0, 1, 2], 1, {"false-loss"}),
    ],
)
def test_the_rules_detect_a_falsified_book(relayed, monkeypatch, book, numbers, reported, rules):
    monkeypatch.setitem(relayed.books, book, (0, [(0, number, "sent") for number in numbers]))
    monkeypatch.setitem(relayed.reports.dropped, "b", reported)
    assert violations(relayed).keys() == rules


def test_shrinking_keeps_only_what_the_failure_needs():
    smallest = shrink(RELAY, lambda plan: "migrate" in plan.verbs)
    assert smallest == RELAY._replace(boxes=RELAY.boxes[:1], streams=())
