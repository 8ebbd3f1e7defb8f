"""The nemesis: real faults on a local cluster while clients work."""

import asyncio
import hashlib
import inspect
import json
import subprocess
import sys
import time
from dataclasses import replace
from itertools import takewhile
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cli import nemesis as command
from superlearner.cluster.client.chaos import Chaos
from superlearner.cluster.client.chaos_schedule import ExecutedStep
from superlearner.cluster.local.cluster import Cluster
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import FORWARDS, NOTHING_LOST, Verdict
from superlearner.core.fault_kinds import FAULTS, Step
from superlearner.errors import InvalidSpec, MoveFailed, UnknownNode, Unsupported
from superlearner.otp import child
from superlearner.testing import VirtualCluster
from superlearner.testing.nemesis import ledger, workload
from superlearner.testing.nemesis.fault_schedule import FaultSchedule, supported
from superlearner.testing.nemesis.report import NemesisReport
from superlearner.testing.nemesis.runner import LIVENESS, Run, run_nemesis
from superlearner.testing.nemesis.state_faults import StateFaults
from superlearner.testing.nemesis.stressors import ARCHIVE, BLOCK, WHOLE, SmallDisk, SteppedClock
from superlearner.testing.virtual.chaos import VirtualChaos
from tests.support.model.steps import Faults


def play(schedule: FaultSchedule) -> NemesisReport:
    return asyncio.run(run_nemesis(schedule))


def verdict(trial: NemesisReport, promise: str) -> Verdict:
    return next(found for found in trial.verdicts if found.promise == promise)


# -- Schedules


def test_schedule_is_determined_by_seed():
    assert FaultSchedule.generate(3) == FaultSchedule.generate(3)
    assert len({FaultSchedule.generate(seed) for seed in range(20)}) == 20


@pytest.mark.parametrize(("simulated", "digest"), [(False, "4f9c0642aa18"), (True, "26086ced111b")])
def test_seeds_give_their_released_steps_under_the_same_numbers(simulated, digest):
    schedules = [FaultSchedule.generate(seed, simulated=simulated) for seed in range(60)]
    assert {step.verb for one in schedules for step in one.steps} == set(supported(simulated=simulated))
    released = []
    for one in schedules:
        steps = tuple(takewhile(lambda step: step.verb != "pause_client", one.steps))
        assert {step.verb for step in one.steps[len(steps) :]} == {"pause_client"}
        released.append(replace(one, steps=steps))
    assert hashlib.sha256("".join(map(str, released)).encode()).hexdigest()[:12] == digest


@pytest.mark.parametrize("part", [VirtualChaos, Cluster, SteppedClock, StateFaults, SmallDisk])
def test_methods_have_the_arguments_and_defaults_of_their_faults(part):
    def defaults(signature):
        return [(name, one.default) for name, one in signature.parameters.items() if name != "self"]

    names = [name for name in FAULTS if hasattr(part, name)]
    found = {name: defaults(inspect.signature(getattr(part, name))) for name in names}
    assert found == {name: defaults(FAULTS[name].signature) for name in names} != {}


def test_the_table_has_every_method_of_chaos_with_its_clusters():
    real, virtual = ({name for name in vars(one) if name[0] != "_"} for one in (Chaos, VirtualChaos))
    assert (real | virtual) - set(FAULTS) == {
        "conceal",
        "concealment",
        "explored",
        "faults",
        "next_step",
        "run",
    }
    assert all("real" in FAULTS[name].clusters for name in real & set(FAULTS))
    assert all({"real", "virtual"} & {*FAULTS[name].clusters} == {"virtual"} for name in virtual - real)


def test_model_maps_its_verbs_to_listed_faults():
    common = {name for name, kind in FAULTS.items() if "model" in kind.clusters}
    verbs = ["crash", "crash_all", "kill", "raise_", "pause", "block", "hold_up", "poison", "cut"]
    assert {getattr(Faults, verb).__name__ for verb in verbs} == common


@pytest.mark.parametrize(
    ("step", "error", "said"),
    [
        ((1, "drop", ["alpha", "beta", 2]), InvalidSpec, "probability=2"),
        ((1, "kill_scheduler", []), Unsupported, "needs a real cluster"),
    ],
)
def test_a_schedule_with_an_invalid_step_injects_nothing(step, error, said):
    with VirtualCluster() as cluster:
        with pytest.raises(error, match=f"{said}.*no fault was injected"):
            cluster.chaos.run([(0, "kill_node", ["alpha"]), step])
        assert not cluster.events(kind="fault_injected")


def test_a_step_that_is_refused_later_says_which_steps_took_effect():
    with VirtualCluster() as cluster, pytest.raises(UnknownNode, match="take effect: kill_node") as raised:
        cluster.chaos.run([(0, "kill_node", ["alpha"]), (1, "kill_node", ["omega"])])
    assert not raised.value.definite


def test_a_schedule_on_a_virtual_cluster_may_have_its_own_faults():
    with VirtualCluster() as cluster:
        done = cluster.chaos.run([(2, "block_node", ["any", 1]), (1, "lose_messages", ["a", "b"])], seed=1)
        assert [(round(at), fault) for at, fault, _ in done] == [(1, "lose_messages"), (2, "block_node")]
        assert done[1][2]["node"] in {"alpha", "beta", "gamma"}
        assert cluster.chaos.faults() == []


def test_schedule_has_only_chosen_faults_and_one_scheduler_kill():
    schedule = FaultSchedule.generate(5, seconds=60.0, faults=["kill_node", "kill_scheduler"])
    verbs = [step.verb for step in schedule.steps]
    assert set(verbs) == {"kill_node", "kill_scheduler"}
    assert verbs.count("kill_scheduler") == 1
    assert all(0 < step.at < 60.0 for step in schedule.steps)
    assert FaultSchedule.generate(5, seconds=60.0, faults=["kill_scheduler"]).steps[1:] == ()


def test_unknown_fault_is_rejected():
    with pytest.raises(InvalidSpec, match=r"no fault 'burn'; nothing was run\. Valid faults: kill_process"):
        FaultSchedule.generate(1, faults=["burn"])


def test_processes_read_a_stepped_clock():
    clock, read = SteppedClock(), [sys.executable, "-c", "import time; print(time.time())"]
    with clock.in_use():
        for step, ahead in ((40_000_000, 40_000_000), (-80_000_000, -40_000_000)):
            before = time.time()
            asyncio.run(clock.step_clock(step))
            shown = float(subprocess.run(read, capture_output=True, check=True).stdout)
            assert before - 0.001 <= shown - ahead <= time.time() + 0.001


# -- Real runs


@pytest.mark.slow
def test_killed_sandbox_and_node_violate_no_guarantee(tmp_path: Path):
    steps = (Step(0.3, "kill_sandbox", (workload.REGISTER,)), Step(0.6, "kill_node", ("beta",)))
    trial = play(FaultSchedule(1, seconds=1.5, steps=steps))
    assert trial.verdict is True, str(trial)
    assert trial.count("ok") > 20
    assert verdict(trial, ledger.WHOLE_CALLS).holds
    assert {done.refused for done in trial.done} == {None}
    assert all(recovery.seconds is not None for recovery in trial.recoveries), trial.recoveries
    lines = trial.write(tmp_path / "history.jsonl").read_text("utf-8").splitlines()
    head, *rows = map(json.loads, lines)
    assert head["seed"] == 1
    assert [Operation.from_dict(row["operation"]) for row in rows if "operation" in row] == list(
        trial.operations
    )
    assert "SIGKILL of register" in {recovery.fault for recovery in trial.recoveries}


@pytest.mark.slow
@pytest.mark.full
def test_premature_acknowledgement_is_detected_as_lost_write(monkeypatch):
    create = workload.create

    async def careless(cluster, name):
        if name == workload.ACTOR:
            await create(cluster, name)
            return
        await cluster.create_sandbox(
            name, f"{workload.__name__}:{name}", checkpoint=sl.Checkpoint(every=None), max_restarts=100
        )

    monkeypatch.setattr(workload, "create", careless)
    trial = play(FaultSchedule(2, seconds=1.5, steps=(Step(1.2, "kill_sandbox", (workload.COUNTER,)),)))
    assert trial.verdict is False
    assert verdict(trial, NOTHING_LOST).holds is False
    assert verdict(trial, "the counter is linearizable").holds is False
    assert verdict(trial, FORWARDS).holds is False
    assert verdict(trial, LIVENESS).holds is True


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("at_await", [False, True])
def test_half_done_call_is_found_only_if_checkpoints_interrupt(at_await: bool, monkeypatch):
    class Ledger(ledger.Ledger):
        __checkpoint_at_await__ = at_await

    async def trial() -> Verdict:
        async with VirtualCluster(nodes=3, asynchronous=True) as cluster:
            client = ledger.LedgerClient(cluster)
            await client.create()
            transfers = asyncio.gather(client._transfer(1), client._transfer(2))
            await cluster.sleep(0.9 * ledger.TRANSFER_TIME)
            await cluster.chaos.kill_sandbox(ledger.LEDGER)
            await transfers
            return await client.judge()

    monkeypatch.setattr(ledger, "Ledger", Ledger)
    assert asyncio.run(trial()).holds is not at_await


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("recover", [True, False])
def test_state_goes_backwards_only_without_recover(recover: bool, monkeypatch):
    create = workload.create

    async def without_recover(cluster, name):
        if name != workload.COUNTER:
            return await create(cluster, name)
        app = child(workload.Remembering, 0, id=name, name=name)
        return await cluster.create_sandbox(name, app, checkpoint=sl.Checkpoint(durability="reply"))

    async def script(run: Run):
        await run.first(
            lambda: any(o.subject == workload.COUNTER and o.value for o in run.operations) or None
        )
        await run.do("crash_process", workload.COUNTER)
        await run.first(lambda: any(event.kind == "process_exited" for event in run.events) or None)
        if recover:
            with pytest.raises(MoveFailed, match="poisoned"):
                await run.do("poison_checkpoints", workload.REGISTER, "migrate", 0.0)
            await run.do("poison_checkpoints", workload.ACTOR, "kill", 0.5)
            await run.do("kill_all_nodes")

    async def trial() -> NemesisReport:
        async with Cluster(3, asynchronous=True) as cluster:
            return await Run(FaultSchedule(3), cluster, subjects=workload.SUBJECTS).play(script)

    if not recover:
        monkeypatch.setattr(workload, "create", without_recover)
    report = asyncio.run(trial())
    assert (report.verdict, verdict(report, FORWARDS).holds) == (recover, recover), report


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.full
def test_no_fault_violates_a_guarantee(seed: int):
    trial = play(FaultSchedule.generate(seed))
    assert trial.verdict is True, f"{trial}\nReproduce: superlearner nemesis --seed {seed}"


@pytest.mark.slow
@pytest.mark.full
def test_a_large_state_stays_whole_while_the_disk_fills(tmp_path: Path):
    mount = ["mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", str(tmp_path)]
    if subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("mounting a file system takes root")
    try:
        steps = (
            Step(0.5, "fill_disk", (1.5,)),
            Step(1.0, "kill_sandbox", (ARCHIVE,)),
            Step(1.2, "kill_sandbox", (workload.COUNTER,)),
        )
        disk = SmallDisk(tmp_path)
        trial = asyncio.run(
            run_nemesis(FaultSchedule(1, seconds=3.0, steps=steps), state=8 * BLOCK, disk=disk)
        )
        assert trial.verdict is True, str(trial)
        assert verdict(trial, WHOLE).holds
        assert {done.refused for done in trial.done} == {None}
    finally:
        subprocess.run(["umount", "-l", str(tmp_path)], check=True)


# -- The command


def told(*verdicts: Verdict) -> NemesisReport:
    schedule = FaultSchedule.generate(7, faults=["kill_node", "cut"])
    read = Operation("ann", "read", invoked=1.0, completed=1.5, number=1)
    done = tuple(ExecutedStep(step, step.at) for step in schedule.steps)
    return NemesisReport(schedule, verdicts, done, 0.0, (read,), (), (), ())


def test_violation_reports_schedule_history_and_rerun_command(monkeypatch, runner):
    monkeypatch.setattr(
        command.Plan, "play", lambda *_: told(Verdict(NOTHING_LOST, holds=False, why="write(3) is gone"))
    )
    done = runner("nemesis", "--seed", "7", "--faults", "kill_node,cut")
    assert done.exit_code == 1
    assert f"FALSE    {NOTHING_LOST}: write(3) is gone" in done.stdout
    assert "seed 7: nodes alpha, beta, gamma; 5 s (real)" in done.stdout
    assert "Reproduce: superlearner nemesis --seed 7 --seconds 5 --faults kill_node,cut" in done.stdout
    (path,) = [
        line.removeprefix("History: ") for line in done.stdout.splitlines() if line.startswith("History: ")
    ]
    assert json.loads(Path(path).read_text("utf-8").splitlines()[0])["seed"] == 7
    assert "Runs with lost writes: 1, with two owners: 0" in done.stdout


def test_exit_code_reflects_verdict(monkeypatch, runner):
    monkeypatch.setattr(command.Plan, "play", lambda *_: told(Verdict("a", holds=True)))
    assert runner("nemesis", "--seeds", "2").exit_code == 0
    monkeypatch.setattr(command.Plan, "play", lambda *_: told(Verdict("a", holds=None, why="too long")))
    done = runner("nemesis", "--seeds", "1", "--faults", "kill_node,cut", "--json")
    assert done.exit_code == 3
    assert json.loads(done.stdout)["verdict"] is None


def test_command_rejects_unknown_fault(runner):
    done = runner("nemesis", "--faults", "burn")
    assert done.exit_code == 2
    assert "'burn' is not one of: kill_process" in done.stderr


def test_shared_disk_is_never_filled(tmp_path: Path, monkeypatch, runner):
    monkeypatch.setattr(command, "MAX_DISK", 1)
    done = runner("nemesis", "--disk", str(tmp_path))
    assert done.exit_code == 2
    assert "which would be filled up. Create a small one" in done.output


@pytest.fixture
def runner():
    from click.testing import CliRunner

    from superlearner.cli import main

    return lambda *words: CliRunner().invoke(main, words)
