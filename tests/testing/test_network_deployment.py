"""`Network.deploy`: the rules on a virtual cluster, and what only real processes show."""

import asyncio
import logging
import os
import shutil
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner._util.paths import state_dir
from superlearner.core.checking.linearizability import Register, linearizable
from superlearner.otp import Down, GenServer, Reply, call, cast, monitor, self_, send_after, whereis
from superlearner.testing import Network, VirtualCluster
from superlearner.testing.network.deployment import step_log
from superlearner.views.debugger.text import transcript
from tests.support.testing import raft


class Probe(GenServer):
    """Greets its peers when it starts, and does what it is asked to."""

    trap_exit = True

    def init(self, me, peers, disk=None):
        self.disk = disk
        for peer in peers:
            cast(peer, ("hello", me))
        return {"heard": [], "saved": disk and disk.load()}

    def handle_cast(self, message, state):
        self.last = message
        state["heard"].append(message[1])
        return state

    def handle_info(self, message, state):
        return state | {"down": message.reason} if isinstance(message, Down) else state

    async def handle_call(self, request, sender, state):
        match request:
            case "save", value:
                self.disk.save(value)
                print("saved", value)  # noqa: T201
            case "ask", peer:
                with suppress(sl.CallTimeout):
                    return Reply(await call(peer, "pid", timeout=0.5), state)
                return Reply("silence", state)
            case "monitor", peer:
                monitor(peer)
                return Reply(await whereis(peer), state)
            case "pid":
                return Reply(os.getpid(), state)
            case "crash":
                return Reply(1 / 0, state)
        return Reply(state, state)

    def terminate(self, reason, state):
        self.disk and self.disk.save("terminated")


class Replica(GenServer):
    def init(self):
        return (0, ""), None

    def handle_call(self, request, sender, stored):
        return Reply(stored, stored if request == "get" else max(stored, request, key=lambda one: one[0]))


class Client:
    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def _ask_majority(self, request):
        replies = asyncio.as_completed([call(replica, request) for replica in self.replicas])
        return max([await next(replies), await next(replies)], key=lambda reply: reply[0])

    async def write(self, value):
        (counter, _), _ = await self._ask_majority("get")
        await self._ask_majority(((counter + 1, self.name), value))

    async def read(self):
        newest = await self._ask_majority("get")
        await self._ask_majority(newest)
        return newest[1]


PROBES = Network(Probe, disk=True)
REGISTER = Network(Replica, clients={"ann": Client, "bob": Client})


@pytest.fixture
def cluster(caplog):
    with caplog.at_level(logging.INFO, "superlearner"), VirtualCluster(nodes=3) as virtual:
        yield virtual


def steps(trace, *kinds):
    return [(frame.kind, frame.member or frame.groups) for frame in trace.frames if frame.kind in kinds]


def effects(trace, kind):
    return [effect.text for frame in trace.frames for effect in frame.effects if effect.kind == kind]


def assert_causal(trace):
    sent = set()
    for frame in trace.frames:
        assert not frame.message or frame.message in sent
        sent.update(message.id for message in frame.sent)
    assert [frame.at for frame in trace.frames] == sorted(frame.at for frame in trace.frames)


def eventually(cluster, find):
    for _ in range(600):
        with suppress(sl.SuperlearnerError):
            if found := find():
                return found
        cluster.sleep(0.1)
    pytest.fail("It did not happen within a minute.")


def test_members_run_on_their_own_nodes_and_the_rest_are_spread(cluster):
    with Network(Probe, ["delta", "gamma", "x", "beta", "y", "z"]).deploy(cluster) as live:
        places = {sandbox.id: sandbox.node for sandbox in cluster.sandboxes()}
        assert (places["beta"], places["gamma"]) == ("beta", "gamma")
        assert sorted(places.values()) == sorted(2 * ["alpha", "beta", "gamma"])
        cluster.sleep(0.5)
        assert sorted(live.call("z", "state")["heard"]) == ["beta", "delta", "gamma", "x", "y"]
    assert cluster.sandboxes() == []


def test_a_timer_is_recorded_with_its_message_as_in_a_simulation(cluster):
    class Alarm(GenServer):
        def init(self):
            send_after(self_(), ("ring", 7), 0.5)
            return 0

        def handle_info(self, message, count):
            return count + 1

    network = Network(Alarm, nodes=1)
    with network.deploy(cluster) as live:
        cluster.sleep(1)
    run = network.run()
    run.sleep(1)
    assert effects(live.trace, "timer") == effects(run.trace, "timer") == ["('ring', 7)"]


@pytest.mark.slow
def test_a_killed_member_is_silent_until_it_restarts_with_only_its_disk(cluster, caplog):
    with PROBES.deploy(cluster) as live:
        live.call("beta", ("save", 7))
        assert live.call("alpha", ("monitor", "beta")).sandbox == "beta"
        live.kill("beta")
        cluster.sleep(2)
        assert live.call("alpha", ("ask", "beta")) == "silence"
        assert live.call("alpha", "state")["down"] == "noconnection"
        with pytest.raises(sl.NoProcess, match="The member is down"):
            live.call("beta", "state")
        live.restart("beta")
        assert live.call("beta", "state") == {"heard": [], "saved": 7}
        cluster.sleep(3)
        assert (cluster.alerts(), caplog.messages) == ([], [])
    trace = live.trace
    assert not trace.real
    assert steps(trace, "kill", "restart") == [("kill", "beta"), ("restart", "beta")]
    assert (effects(trace, "write"), effects(trace, "print")) == (["7"], ["saved 7"])
    assert effects(trace, "timeout") == ["beta"]
    assert sum(len(frame.lost) for frame in trace.frames) == 1
    assert "Properties are not checked" in live._repr_mimebundle_()["text/plain"]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill_sandbox", "kill_process", "kill_node", "partition"])
def test_a_member_restarts_on_its_own_node_after_a_fault(cluster, fault):
    target = {"kill_process": "beta/beta", "partition": [["beta"], ["alpha", "gamma"]]}.get(fault, "beta")
    with PROBES.deploy(cluster) as live:
        live.call("beta", ("save", 7))
        cluster.sleep(1)  # a greeting that is still on its way could reach the restarted member
        assert sorted(live.call("beta", "state")["heard"]) == ["alpha", "gamma"]
        getattr(cluster.chaos, fault)(target)
        if fault == "partition":
            cluster.sleep(5)
            assert live.call("alpha", ("ask", "beta")) == "silence"
            cluster.chaos.heal()
        assert eventually(cluster, lambda: live.call("beta", "state")) == {"heard": [], "saved": 7}
        assert live.sandbox("beta").info().node == "beta"
        assert steps(live.trace, "kill", "restart") == [("kill", "beta"), ("restart", "beta")]
        assert not [alert for alert in cluster.alerts() if alert.rule.endswith("_state")]


@pytest.mark.slow
def test_a_member_stays_down_if_the_network_allows_no_restarts(cluster):
    with Network(Probe).deploy(cluster) as live:
        cluster.chaos.kill_sandbox("beta")
        cluster.sleep(2)
        assert live.call("alpha", ("ask", "beta")) == "silence"


def test_a_member_does_not_restart_without_its_disk(cluster):
    with PROBES.deploy(cluster) as live:
        [folder] = Path(live._scratch.name).glob("*/beta")
        shutil.rmtree(folder)
        with pytest.raises(sl.StartFailed, match="its disk is missing from node beta"):
            live.restart("beta")


@pytest.mark.slow
def test_cuts_that_split_the_members_are_shown_as_a_partition(cluster):
    with PROBES.deploy(cluster) as live:
        cluster.chaos.cut("alpha", "beta")
        cluster.chaos.cut("alpha", "gamma")
        assert live.call("alpha", ("ask", "beta")) == "silence"
        cluster.chaos.heal()
        assert live.call("alpha", ("ask", "beta")) == live.call("beta", "pid")
    assert steps(live.trace, "partition", "heal", "kill") == [
        ("partition", (("alpha",), ("beta", "gamma"))),
        ("heal", ()),
    ]


@pytest.mark.slow
def test_operations_are_recorded_and_one_without_a_majority_stays_unknown(cluster):
    with REGISTER.deploy(cluster) as live:
        live.kill("gamma")
        live.request("ann", "write", 3)
        assert live.request("bob", "read") == 3
        live.kill("beta")
        with pytest.raises(sl.CallTimeout):
            live.request("ann", "write", 4, timeout=1)
        with pytest.raises(sl.InvalidSpec, match="no method 'reed'"):
            live.request("ann", "reed")
        with pytest.raises(sl.InvalidSpec, match="The clients are: ann, bob"):
            live.request("alpha", "read")
    assert [(one.call, one.outcome) for one in live.history] == [
        ("write(3)", "ok"),
        ("read()", "ok"),
        ("write(4)", "unknown"),
    ]
    assert [(one.call, one.result) for one in live.trace.operations] == [
        ("write(3)", "None"),
        ("read()", "3"),
        ("write(4)", ""),
    ]


@pytest.mark.slow
def test_a_crash_is_shown_with_its_line_and_is_silence_for_peers(cluster, caplog):
    with PROBES.deploy(cluster) as live:
        with pytest.raises(sl.ProcessDied, match="ZeroDivisionError"):
            live.call("beta", "crash")
        assert live.call("alpha", ("ask", "beta")) == "silence"
        assert "beta has crashed" in caplog.text
        live.restart("beta")
        assert live.call("alpha", ("ask", "beta")) != "silence"
    assert "✕ crash (beta): beta crashed: ZeroDivisionError" in transcript(live.trace)
    assert "return Reply(1 / 0, state)" in live.trace.violation.details


@pytest.mark.slow
def test_the_violation_is_the_earliest_crash_and_names_its_step(cluster, monkeypatch):
    with PROBES.deploy(cluster) as live:
        for name in ("beta", "alpha"):
            with pytest.raises(sl.ProcessDied):
                live.call(name, "crash")
            cluster.sleep(0.5)
    trace = live.trace
    frame = trace.frames[trace.violation.step]
    assert frame.member == "beta"
    assert "error" in [effect.kind for effect in frame.effects]
    assert f"This happened in step {trace.violation.step}." in transcript(trace)

    monkeypatch.setattr("superlearner.testing.network.deployment.step_log.MAX_STEPS", 1)
    assert live.trace.violation.step == 0
    assert "This happened in" not in transcript(live.trace)


@pytest.mark.slow
def test_a_failed_start_leaves_nothing_behind_and_spares_other_deployments(cluster):
    class Broken(GenServer):
        def init(self, me, peers):
            return {"alpha": 1}[me]

    with PROBES.deploy(cluster) as live:
        with pytest.raises(sl.SandboxExists, match="prefix"):
            PROBES.deploy(cluster)
        with pytest.raises(sl.StartFailed, match="KeyError") as raised:
            Network(Broken).deploy(cluster, "second-")
        assert '{"alpha": 1}[me]' in raised.value.__notes__[0]
        assert len(cluster.sandboxes()) == 3
        assert live.call("alpha", ("ask", "beta")) != "silence"


def test_sandboxes_can_be_created_by_the_caller_under_any_id(cluster):
    def create(app, name, **options):
        cluster.sleep(1)
        return cluster.create_sandbox(f"{name}-of-a-check", app, **options)

    with PROBES.deploy(cluster, _create=create) as live:
        assert live.call("alpha", ("ask", "beta")) == live.sandbox("beta").info().pid
    assert live.trace.frames[-1].at < 1  # time begins when all sandboxes exist


@pytest.mark.slow
def test_a_deployment_leaves_a_later_one_with_the_same_ids_alone(cluster):
    earlier = PROBES.deploy(cluster)
    for sandbox in cluster.sandboxes():
        cluster.destroy_sandbox(sandbox.id)
    with PROBES.deploy(cluster) as live:
        earlier.close()
        assert live.call("alpha", ("ask", "beta")) != "silence"


@pytest.mark.slow
def test_a_long_recording_keeps_its_last_steps(cluster, monkeypatch):
    monkeypatch.setattr(step_log, "MAX_STEPS", 40)
    monkeypatch.setattr(step_log, "_FILE_SIZE", 4000)
    with raft.network().deploy(cluster) as live:
        cluster.sleep(3)
    trace = live.trace
    assert (len(trace.frames), set(trace.frames[0].variables)) == (41, set(trace.members))
    assert trace.frames[0].at > 1
    assert "is cut" in trace.note
    assert "missing" not in trace.note
    assert_causal(trace)


@pytest.mark.slow
def test_a_delivery_follows_its_send_although_the_senders_clock_is_ahead(cluster):
    with PROBES.deploy(cluster) as live:
        cluster.sleep(0.5)
        cluster.run(live._command(live._members["alpha"], "poll", 1000.0, {}))
        live.call("alpha", ("ask", "beta"))
    assert_causal(live.trace)
    assert steps(live.trace, "deliver")[-2:] == [("deliver", "beta"), ("deliver", "alpha")]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("own_folders")
def test_raft_and_a_register_survive_real_kills_and_partitions():
    def leader_among(names):
        return next((name for name in names if live.call(name, "status")[1] == name), None)

    def commit(command, names):
        def committed():
            _, _, log, count = live.call(leader := leader_among(names) or names[0], "status")
            if command not in [entry for _, entry in log[:count]]:
                return live.cast(leader, (0, None, command))
            return leader

        return eventually(cluster, committed)

    names = ["alpha", "beta", "gamma"]
    (abandoned := state_dir() / "deployments" / "abandoned").mkdir(parents=True)
    os.utime(abandoned, (0, 0))
    with sl.Cluster(nodes=3) as cluster:
        with raft.network().deploy(cluster) as live:
            first = commit("a", names)
            process = psutil.Process(live.sandbox(first).info().pid)
            live.kill(first)
            process.wait(30)
            others = [name for name in names if name != first]
            second = commit("b", others)
            live.restart(first)
            assert "a" in [entry for _, entry in live.call(first, "status")[2]]
            others = [name for name in names if name != second]
            with cluster.chaos.partition([[second], others]):
                commit("c", others)
            eventually(cluster, lambda: "c" in [entry for _, entry in live.call(second, "status")[2]])
            disks = list(state_dir().glob("deployments/*/*/disk"))
            assert [stat.S_IMODE(disk.stat().st_mode) for disk in disks] == [0o600] * 3
        assert live.trace.real
        assert {("kill", first), ("restart", first), ("heal", ())} <= set(
            steps(live.trace, "kill", "restart", "heal")
        )
        assert_causal(live.trace)

        with REGISTER.deploy(cluster) as live, ThreadPoolExecutor() as pool:

            def work(client):
                for number in range(10):
                    live.request(client, "write", f"{client} {number}", timeout=30)
                    live.request(client, "read", timeout=30)

            list(pool.map(work, ["ann", "bob"]))
            cluster.chaos.kill_node("gamma")
            list(pool.map(work, ["ann", "bob"]))
        assert linearizable(live.history, Register()).holds
        assert len(live.trace.operations) == len(live.history) == 80
        assert not [frame for frame in live.trace.frames if frame.kind == "wait"]
        assert (cluster.sandboxes(), list(state_dir().glob("deployments/*"))) == ([], [])
        late = Network(Replica, ["alpha"]).deploy(cluster)
    late.close()
    assert not list(state_dir().glob("deployments/*"))
