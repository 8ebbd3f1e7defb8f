"""Whom the verdict of a live run blames, and when it must not pass."""

import asyncio
from dataclasses import replace

import pytest

from superlearner.otp import GenServer, Reply, call
from superlearner.teaching import Finale
from superlearner.teaching.protocols import live_verdict
from superlearner.teaching.protocols.finale import play_script
from superlearner.teaching.protocols.live_run import LiveRun, Plan
from superlearner.teaching.protocols.live_verdict import NOT_JUDGED, NOTHING_BROKE, judge
from superlearner.testing import Network, Register, VirtualCluster
from superlearner.testing.network.deployment.watched import WatchedDeployment
from tests.support.teaching.live_kit import finish, press


class Memory(GenServer):
    """Forgets its value at a restart."""

    def init(self, me, peers, disk):
        return {"value": None}

    def handle_call(self, request, sender, state):
        if request != "read":
            state["value"] = request
        return Reply(state["value"], state)


class Client:
    def __init__(self, name, members):
        pass

    async def write(self, value):
        await call("alpha", value, timeout=0.5)

    async def read(self):
        return await call("alpha", "read", timeout=0.5)


def write_then_read(_chance, number):
    return ("write", 7) if number == 1 else "read"


def network(server=Memory, **options):
    options.setdefault("clients", {"ann": Client})
    return Network(server, 1, disk=True, workload=write_then_read, deadline=1, **options)


@pytest.fixture
def start(monkeypatch):
    monkeypatch.setattr(live_verdict, "_SETTLING", 1.0)
    runs = []

    def start(network, finale=None):
        live = WatchedDeployment(network, cluster, "live-", owned=True)
        runs.append(LiveRun(Plan(network, "Yours", finale), cluster, live))
        return runs[-1]

    with VirtualCluster() as cluster:
        yield start
        for run in runs:
            run.live.close()


def unsettled(_live):
    raise AssertionError("They have not settled.")


def test_replies_from_before_a_fault_are_no_recovery(start):
    class DeafAfterRestart(Memory):
        def init(self, me, peers, disk):
            self.is_deaf = disk.load()
            disk.save(True)
            return super().init(me, peers, disk)

        async def handle_call(self, request, sender, state):
            if self.is_deaf:
                await asyncio.Event().wait()
            return super().handle_call(request, sender, state)

    run = start(network(DeafAfterRestart))
    press(run, "Send as ann", "Kill alpha", pause=0.3)
    verdict = judge(run, "run", by_hand=False)
    assert verdict.outcome == "wrong"
    assert verdict.message.startswith("No request was answered after the faults had ended. 1 of ")


@pytest.mark.parametrize(("faults", "result"), [(["restart"], "wrong"), (["partition"], NOT_JUDGED)])
def test_a_lost_write_counts_only_under_the_faults_of_the_network(start, faults, result):
    run = start(network(model=Register(), faults=faults))
    press(run, "Send as ann", "Kill alpha", pause=0.3)
    verdict = finish(run)
    assert (verdict.label or verdict.outcome) == result
    assert "violates linearizability" in verdict.message


def test_one_client_that_hangs_fails_a_run_by_hand(start):
    class Stuck(Client):
        async def read(self):
            await asyncio.Event().wait()

    verdict = finish(start(network(clients={"ann": Client, "bob": Stuck})))
    assert verdict.outcome == "wrong"
    assert "bob still had no reply" in verdict.message


@pytest.mark.parametrize(
    ("hindrance", "excuse"), [(None, ""), ("lost node", "lost a node"), ("other fault", "has other faults")]
)
def test_members_that_do_not_settle_are_wrong_unless_the_cluster_has_held_them_up(start, hindrance, excuse):
    run = start(network(), Finale(network, unsettled))
    if hindrance == "lost node":
        run.cluster.chaos.kill_node(run.cluster.sandbox(run.live.sandbox("alpha")).info().node)
        run.cluster.sleep(2)
    elif hindrance == "other fault":
        run.cluster.chaos.delay("alpha", "beta", 0.001)
    verdict = finish(run)
    assert (verdict.label or verdict.outcome) == (NOT_JUDGED if hindrance else "wrong")
    assert excuse in verdict.message


def test_nothing_excuses_a_broken_rule(start):
    def stays_empty(run):
        assert run.states["alpha"]["value"] is None, "It has a value."

    run = start(network(), Finale(network, lambda _: "Fine.", always=stays_empty))
    run.cluster.chaos.delay("alpha", "beta", 0.001)
    press(run, "Send as ann", pause=1)
    verdict = finish(run)
    assert verdict.outcome == "wrong"
    assert verdict.message.startswith("It has a value.")


@pytest.mark.parametrize(
    ("says", "result"),
    [(lambda _: "Fine.", NOTHING_BROKE), (lambda _: False, "wrong"), (lambda _: {}["typo"], NOT_JUDGED)],
    ids=["holds", "returns False", "has a bug"],
)
def test_a_finale_passes_only_what_it_has_checked(start, says, result):
    verdict = finish(start(network(), Finale(network, says)))
    assert (verdict.label or verdict.outcome) == result


def test_a_stopped_run_is_not_judged(start):
    run = start(network())
    run.stop_reason = "Its time is up."
    verdict = finish(run)
    assert (verdict.label, verdict.message) == (NOT_JUDGED, "The run was stopped. Its time is up.")


def test_the_script_shows_every_member_of_the_node_that_it_cuts_off(start):
    crowded = Network(Memory, 5, disk=True, deadline=1)
    finale = Finale(network, lambda _: "Fine.", victim=lambda _: "alpha", seconds=1)
    run = start(crowded, finale)
    nodes = {name: run.live.sandbox(name).info().node for name in crowded.classes}
    neighbours = [name for name, node in nodes.items() if node == nodes["alpha"]]
    assert len(neighbours) > 1

    assert play_script(finale, run, "run").outcome == "passed"
    cuts = [one for one in run.live.outages if one.fault == "cut off"]
    assert [one.member for one in cuts] == neighbours
    assert all(one.end <= run.live.time for one in cuts)


def test_the_script_kills_a_member_only_once_it_has_something_to_lose(start):
    class Late(Client):
        async def write(self, value):
            await asyncio.sleep(1.2)  # until the script's first two phases are over
            await super().write(value)

    finale = Finale(network, lambda _: "Fine.", seconds=2.5)
    run = start(replace(network(clients={"ann": Late}, model=Register()), deadline=5), finale)
    verdict = play_script(finale, run, "run")
    assert verdict.outcome == "wrong"
    assert "violates linearizability" in verdict.message


def test_the_script_does_not_wait_forever_for_a_first_reply(start):
    class Mute(Memory):
        async def handle_call(self, request, sender, state):
            await asyncio.Event().wait()

    finale = Finale(network, lambda _: "Fine.", seconds=2.5)
    run = start(network(Mute), finale)
    assert play_script(finale, run, "run").message.startswith("No request was answered")
    assert [one.fault for one in run.live.outages] == ["killed", "cut off"]
