"""The nemesis on a virtual cluster: reproducible runs, shrinking, and bugs planted in the real code."""

import asyncio
import shlex
from dataclasses import replace

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.cli.nemesis import Plan
from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.node.agent import NodeAgent
from superlearner.cluster.node.replicator import Replicator
from superlearner.core.checking.verdicts import NOTHING_LOST
from superlearner.core.durability.replies import Replication
from superlearner.core.durability.stamps import Horizon
from superlearner.core.fault_kinds import Step
from superlearner.errors import InvalidSpec
from superlearner.pickling.objects.references import SharingCheck
from superlearner.testing.nemesis import relay, runner
from superlearner.testing.nemesis.fault_schedule import FaultSchedule, supported
from superlearner.testing.nemesis.feed import ONCE_IN_ORDER, FeedClient
from superlearner.testing.nemesis.invariants import REPLICAS_EXIST, STARTS
from superlearner.testing.nemesis.ledger import LedgerClient
from superlearner.testing.nemesis.report import NemesisReport
from superlearner.testing.nemesis.runner import FINISHES, LEFT, LIVENESS, READABLE, simulate_nemesis
from superlearner.testing.nemesis.table import SAME_AS_DICT, TableClient


def nemesis(*words: str):
    return CliRunner().invoke(main, ["nemesis", *words])


@pytest.mark.slow
def test_a_seed_gives_the_same_history_every_time():
    schedule = FaultSchedule.generate(1, 3.0, simulated=True)
    first, second = simulate_nemesis(schedule), simulate_nemesis(schedule)
    assert first.verdict is True, str(first)
    assert first.count("ok") > 10
    assert any(done.refused is None for done in first.done)
    assert list(first.lines()) == list(second.lines())


def test_each_supported_fault_is_drawn_and_only_one_node_is_ever_killed():
    schedule = FaultSchedule.generate(4, 3000.0, simulated=True)
    assert {step.verb for step in schedule.steps} == set(supported(simulated=True))
    assert {step.args for step in schedule.steps if step.verb == "kill_node"} == {("alpha",)}
    with pytest.raises(InvalidSpec, match="'fill_disk' needs a real cluster"):
        FaultSchedule.generate(4, faults=["fill_disk"], simulated=True)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--faults kill_scheduler", "It needs a real cluster"),
        ("--faults burn", "'burn' is not one of"),
        ("--state 8", "need a real cluster"),
        ("--seed 1 --steps 999", "The last step is"),
    ],
)
def test_the_command_refuses_what_a_simulation_cannot_run(words: str, said: str):
    done = nemesis("--simulated", *words.split())
    assert (done.exit_code, said in done.stderr) == (2, True), done.output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "said"), [(None, "calls acknowledged"), ("repeats", "took effect 2 times"), ("loses", "was lost")]
)
def test_the_relay_checks_messages_between_sandboxes(monkeypatch, bug, said):
    cast = relay.cast
    if bug == "repeats":
        monkeypatch.setattr(relay, "cast", lambda *message: [cast(*message), cast(*message)])
    elif bug == "loses":
        monkeypatch.setattr(relay, "call", lambda *_, **__: asyncio.sleep(0))
    monkeypatch.setattr(runner, "WORKLOADS", (relay.RelayClient,))
    steps = (Step(0.5, "migrate_sandbox", ("actor", "auto")),)
    report = simulate_nemesis(FaultSchedule(1, seconds=1.5, steps=steps, simulated=True))
    (verdict,) = (one for one in report.verdicts if one.promise == relay.RELAYED)
    assert verdict.holds is (bug is None)
    assert said in verdict.why


def test_an_interrupt_reports_the_seeds_so_far(monkeypatch):
    def play(_plan, seed):
        if seed:
            raise KeyboardInterrupt
        return NemesisReport(FaultSchedule(seed, simulated=True), ())

    monkeypatch.setattr(Plan, "play", play)
    assert "Interrupted after 1 seed" in nemesis("--simulated").stderr


def test_an_error_of_a_workload_is_a_verdict(monkeypatch):
    class Broken(LedgerClient):
        async def create(self):
            raise KeyError("oops")

    monkeypatch.setattr(runner, "WORKLOADS", (Broken,))
    (verdict,) = simulate_nemesis(FaultSchedule(0, seconds=1.0, simulated=True)).verdicts
    assert (verdict.promise, verdict.holds, "KeyError: 'oops'" in verdict.why) == (FINISHES, False, True)


@pytest.mark.slow
# With seed 21, a checkpoint's report arrives after one of its holders has restarted.
@pytest.mark.parametrize("seed", [21, *range(20)])
@pytest.mark.full
def test_a_long_schedule_violates_no_guarantee(seed: int):
    report = simulate_nemesis(FaultSchedule.generate(seed, 30.0, simulated=True))
    assert report.verdict is True, f"{report}\nReproduce: superlearner nemesis --simulated --seed {seed}"


# -- Planted bugs


@pytest.mark.slow
@pytest.mark.parametrize("planted", [False, True])
def test_a_long_pause_reveals_a_sandbox_that_executes_forgotten_retries(monkeypatch, planted):
    monkeypatch.setattr(runner, "WORKLOADS", (FeedClient,))
    if planted:
        monkeypatch.setattr(Horizon, "add", lambda *_: None)
    report = simulate_nemesis(
        FaultSchedule(0, seconds=1.0, steps=(Step(0.2, "pause_client", (3.0,)),), simulated=True)
    )
    (verdict,) = (one for one in report.verdicts if one.promise == ONCE_IN_ORDER)
    assert verdict.holds is not planted
    assert ("applied twice" if planted else "4 retries refused") in verdict.why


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


async def count_a_timeout_as_stored(self, version, peers, *, real=Replicator.replicate, **options):
    """The replicator counts the peers that have timed out, if no other has confirmed."""
    copies = await real(self, version, peers, **options)
    silent = tuple(peer[0] for peer in peers if not self._peers.silent.choose((peer,), needed=False))
    return copies if copies.nodes else replace(copies, nodes=silent)


async def fetch_the_first_replica(self, sandbox, sources, *, real=Replicator.fetch):
    """The replicator asks no other node if its own has a replica, however old."""
    return await real(self, sandbox, ()) or await real(self, sandbox, sources)


async def fetch_the_oldest_replica(self, sandbox, sources, *, real=Replicator.fetch):
    """The replicator sorts the replicas the wrong way."""
    return sorted(await real(self, sandbox, sources))[:1]


async def give_up_on_a_silent_holder(self, sandbox, sources, *, real=Replicator.fetch):
    """The replicator fetches nothing unless all holders respond."""
    try:
        for _, address in sources:
            await self._peers.ask(address, "running")
    except OSError:
        sources = ()
    return await real(self, sandbox, sources)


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


#: Each bug with the method that it replaces, a seed and a duration that find it, and the guarantee that it violates.
PLANTED = [
    (acknowledge_before_replicating, Replicator, "replicate", 3, 5.0, NOTHING_LOST),
    (replicate_the_previous_state, Replicator, "replicate", 3, 5.0, NOTHING_LOST),
    (count_a_timeout_as_stored, Replicator, "replicate", 4, 10.0, REPLICAS_EXIST),
    (fetch_the_first_replica, Replicator, "fetch", 4, 10.0, STARTS),
    (fetch_the_oldest_replica, Replicator, "fetch", 4, 10.0, STARTS),
    (give_up_on_a_silent_holder, Replicator, "fetch", 2, 20.0, STARTS),
    (ignore_the_order_to_rejoin, NodeAgent, "on_lease", 7, 5.0, LIVENESS),
    (forget_to_resume, ControlDriver, "_send_order", 1, 5.0, READABLE),
    (forget_to_stop, ControlDriver, "_retry_until_done", 0, 5.0, LEFT),
]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("planted", PLANTED, ids=lambda row: row[0].__name__)
@pytest.mark.usefixtures("fixed_workloads")
def test_a_planted_bug_is_caught(planted, monkeypatch):
    bug, part, method, first, seconds, guarantee = planted

    def violates(schedule: FaultSchedule) -> bool:
        return (guarantee, False) in [(one.promise, one.holds) for one in simulate_nemesis(schedule).verdicts]

    # Later seeds run only if a change has shifted the timing.
    schedules = (FaultSchedule.generate(seed, seconds, simulated=True) for seed in range(first, first + 20))
    with monkeypatch.context() as patch:
        patch.setattr(part, method, bug)
        found = next(filter(violates, schedules), None)
    assert found is not None
    assert simulate_nemesis(found).verdict is True


@pytest.mark.slow
@pytest.mark.full
def test_a_durable_dict_that_overlooks_a_shared_value_is_caught(monkeypatch):
    monkeypatch.setattr(runner, "WORKLOADS", (TableClient,))
    monkeypatch.setattr(SharingCheck, "is_shared", lambda *_: False)
    report = simulate_nemesis(FaultSchedule(0, seconds=5.0, simulated=True))
    assert [verdict.promise for verdict in report.verdicts if not verdict.holds] == [SAME_AS_DICT]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("fixed_workloads")
def test_command_prints_how_to_reproduce_a_shrunk_failure(monkeypatch):
    bug, part, method, seed, seconds, _ = PLANTED[-1]
    monkeypatch.setattr(part, method, bug)
    done = nemesis("--simulated", "--seed", str(seed), "--seconds", str(seconds))
    assert done.exit_code == 1
    (command,) = [line for line in done.stdout.splitlines() if line.startswith("Reproduce: ")]
    words = shlex.split(command.removeprefix("Reproduce: superlearner nemesis "))
    assert words[-2] == "--steps"
    assert (
        FaultSchedule.generate(seed, seconds, simulated=True).steps[int(words[-1])].verb == "migrate_sandbox"
    )
    assert "(simulated): a guarantee was violated" in done.stdout
    assert nemesis(*words).stdout == done.stdout
