"""The nemesis on a virtual cluster: reproducible runs, shrinking, and bugs planted in the real code."""

from __future__ import annotations

import asyncio
import shlex
from dataclasses import replace

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.node.agent import NodeAgent
from superlearner.cluster.node.replicator import Replicator
from superlearner.core.checking.verdicts import NOTHING_LOST
from superlearner.core.durability.replies import Replication
from superlearner.errors import InvalidSpec
from superlearner.otp._state.references import SharingCheck
from superlearner.testing.nemesis import runner
from superlearner.testing.nemesis.fault_schedule import FaultSchedule, supported
from superlearner.testing.nemesis.ledger import LedgerClient
from superlearner.testing.nemesis.runner import FINISHES, LEFT, LIVENESS, READABLE, simulate_nemesis
from superlearner.testing.nemesis.table import SAME_AS_DICT, TableClient


def nemesis(*words: str):
    return CliRunner().invoke(main, ["nemesis", *words])


def test_a_seed_gives_the_same_history_every_time():
    schedule = FaultSchedule.generate(1, 3.0, simulated=True)
    first, second = simulate_nemesis(schedule), simulate_nemesis(schedule)
    assert first.verdict is True, str(first)
    assert first.count("ok") > 10
    assert any(done.refused is None for done in first.done)
    assert list(first.lines()) == list(second.lines())


def test_each_supported_fault_is_drawn_and_only_one_node_is_ever_killed():
    schedule = FaultSchedule.generate(4, 300.0, simulated=True)
    assert {step.verb for step in schedule.steps} == set(supported(simulated=True))
    assert {step.args for step in schedule.steps if step.verb == "kill_node"} == {("beta",)}
    with pytest.raises(InvalidSpec, match="no fault 'fill_disk'"):
        FaultSchedule.generate(4, faults=["fill_disk"], simulated=True)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--faults kill_scheduler", "'kill_scheduler' is not one of"),
        ("--state 8", "need a real cluster"),
        ("--seed 1 --steps 999", "The last step is"),
    ],
)
def test_the_command_refuses_what_a_simulation_cannot_run(words: str, said: str):
    done = nemesis("--simulated", *words.split())
    assert (done.exit_code, said in done.stderr) == (2, True), done.output


def test_an_error_of_a_workload_is_a_verdict(monkeypatch):
    class Broken(LedgerClient):
        async def create(self):
            raise KeyError("oops")

    monkeypatch.setattr(runner, "WORKLOADS", (Broken,))
    (verdict,) = simulate_nemesis(FaultSchedule(0, seconds=1.0, simulated=True)).verdicts
    assert (verdict.promise, verdict.holds, "KeyError: 'oops'" in verdict.why) == (FINISHES, False, True)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.full_after(2)
def test_a_long_schedule_violates_no_guarantee(seed: int):
    report = simulate_nemesis(FaultSchedule.generate(seed, 30.0, simulated=True))
    assert report.verdict is True, f"{report}\nReproduce: superlearner nemesis --simulated --seed {seed}"


# -- Planted bugs


@pytest.fixture
def fixed_workloads(monkeypatch):
    """Keep the timing of the chosen seeds when a workload is added, and give up early on a cluster that is stuck."""
    monkeypatch.setattr(runner, "WORKLOADS", (LedgerClient,))
    monkeypatch.setattr(runner, "SETTLE", 10.0)


async def acknowledge_before_replicating(self, version, peers, *, real=Replicator.replicate, **options):
    """The replicator reports its replicas as stored, and sends them half a second later."""
    loop, peers = asyncio.get_running_loop(), tuple(peers)
    loop.call_later(0.5, lambda: loop.create_task(real(self, version, peers, **options)))
    return Replication(nodes=tuple(node for node, _ in peers))


async def replicate_the_previous_state(self, version, peers, *, real=Replicator.replicate, **options):
    """The replicator is off by one: each replica has the state of the checkpoint before it."""
    sent = vars(self).setdefault("sent", {})
    previous, sent[version.sandbox] = sent.get(version.sandbox, version), version
    return await real(self, replace(previous, epoch=version.epoch, seq=version.seq), peers, **options)


def ignore_the_order_to_rejoin(self, verb, number, *, real=NodeAgent.on_lease):
    """The agent of a node that was declared lost does not fence itself."""
    if verb == "granted":
        real(self, verb, number)


async def forget_to_resume(self, instruction, method, *args, real=ControlDriver._send_order):
    """The driver does not resume a sandbox whose migration was rolled back."""
    if method != "resume":
        await real(self, instruction, method, *args)


async def forget_to_stop(self, instruction, method, *args, real=ControlDriver._retry_until_done):
    """The driver does not stop the old instance after a migration."""
    if method == "stop" and instruction.reason != "destroyed":
        return {"turned_away": 0}
    return await real(self, instruction, method, *args)


#: Each bug with the method that it replaces, the seed whose schedule finds it, and the guarantee that it violates.
PLANTED = [
    (acknowledge_before_replicating, Replicator, "replicate", 2, NOTHING_LOST),
    (replicate_the_previous_state, Replicator, "replicate", 3, NOTHING_LOST),
    (ignore_the_order_to_rejoin, NodeAgent, "on_lease", 8, LIVENESS),
    (forget_to_resume, ControlDriver, "_send_order", 3, READABLE),
    (forget_to_stop, ControlDriver, "_retry_until_done", 0, LEFT),
]
SECONDS = 5.0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "part", "method", "seed", "guarantee"), PLANTED, ids=[row[0].__name__ for row in PLANTED]
)
@pytest.mark.usefixtures("fixed_workloads")
def test_a_planted_bug_is_caught(bug, part, method, seed, guarantee, monkeypatch):
    schedule = FaultSchedule.generate(seed, SECONDS, simulated=True)
    assert simulate_nemesis(schedule).verdict is True
    monkeypatch.setattr(part, method, bug)
    report = simulate_nemesis(schedule)
    assert guarantee in [verdict.promise for verdict in report.verdicts if verdict.holds is False], str(
        report
    )


@pytest.mark.slow
def test_a_durable_dict_that_overlooks_a_shared_value_is_caught(monkeypatch):
    monkeypatch.setattr(runner, "WORKLOADS", (TableClient,))
    monkeypatch.setattr(SharingCheck, "is_shared", lambda *_: False)
    report = simulate_nemesis(FaultSchedule(0, seconds=5.0, simulated=True))
    assert [verdict.promise for verdict in report.verdicts if not verdict.holds] == [SAME_AS_DICT]


@pytest.mark.slow
@pytest.mark.usefixtures("fixed_workloads")
def test_the_command_shrinks_a_failure_and_its_printed_command_reproduces_it(monkeypatch):
    bug, part, method, seed, _ = PLANTED[-1]
    monkeypatch.setattr(part, method, bug)
    done = nemesis("--simulated", "--seed", str(seed), "--seconds", str(SECONDS))
    assert done.exit_code == 1
    (command,) = [line for line in done.stdout.splitlines() if line.startswith("Reproduce: ")]
    words = shlex.split(command.removeprefix("Reproduce: superlearner nemesis "))
    assert words[-2] == "--steps"
    assert (
        FaultSchedule.generate(seed, SECONDS, simulated=True).steps[int(words[-1])].verb == "migrate_sandbox"
    )
    assert "(simulated): a guarantee was violated" in done.stdout
    assert nemesis(*words).stdout == done.stdout
