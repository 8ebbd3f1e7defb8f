"""Operations on processes: lists with unresponsive nodes, termination, messages, states."""

import json
import os
import queue
import threading
import time

import pytest

import superlearner as sl
from superlearner.arsenal.json_output import to_json
from superlearner.errors import (
    MethodRaised,
    NodeNotAvailable,
    NotEnded,
    NoTrace,
    ProcessNotFound,
    TooManyTraces,
    Unsupported,
)
from superlearner.otp import GenServer
from tests.support.arsenal.arsenal_kit import fetch
from tests.support.arsenal.examples_processes import opened
from tests.support.arsenal.trees import Clerk, Stubborn


class Blocking(GenServer):
    """A plain handler that never returns, which blocks its whole sandbox."""

    def init(self):
        return 0

    def handle_cast(self, message, state):
        while True:
            time.sleep(3600)


class Odd(Clerk):
    """Its state cannot be converted to JSON."""

    def init(self):
        return {"open": {1}, "pair": (1, 2)}


@pytest.fixture
def sandbox(world) -> sl.Sandbox:
    return opened(world)


class TestList:
    @pytest.mark.slow_after(1)
    @pytest.mark.parametrize("sort", ["pid", "mailbox", "messages", "restarts"])
    def test_pages_list_each_process_once_in_order(self, cluster, sandbox, sort):
        sandbox.suspend("ann")
        for _ in range(3):
            sandbox.send("ann", "hello")
            sandbox.call("bob", "hello")
        sandbox.terminate("till")
        sandbox.which_children("shop")
        rows, cursor = [], None
        while True:
            part = cluster.ops.list_processes(sandbox=sandbox.id, limit=2, cursor=cursor, sort=sort)
            assert part.total == 5
            rows += part.processes
            cursor = part.next
            if cursor is None:
                break
        assert len({row.pid for row in rows}) == len(rows) == 5
        if sort != "pid":
            assert rows[0].name == {"mailbox": "ann", "messages": "bob", "restarts": "till"}[sort]
            numbers = [getattr(row, sort) for row in rows]
            assert numbers == sorted(numbers, reverse=True)

    @pytest.mark.slow
    def test_list_covers_all_nodes_and_can_be_filtered(self, world, cluster):
        ids = {node: opened(world, node=node).id for node in ("alpha", "beta", "gamma")}
        found = cluster.ops.list_processes(limit=1000, type="supervisor")
        assert set(ids.values()) <= {row.sandbox for row in found.processes}
        assert {row.type for row in found.processes} == {"supervisor"}
        only = cluster.ops.list_processes(node="beta", limit=1000)
        assert {row.node for row in only.processes} == {"beta"}
        assert cluster.ops.list_processes(node="beta", sandbox=ids["alpha"]).total == 0

    def test_unknown_target_is_named(self, cluster, sandbox):
        with pytest.raises(sl.UnknownNode):
            cluster.ops.list_processes(node="delta")
        with pytest.raises(sl.NoSandbox):
            cluster.ops.list_processes(sandbox="nobody")
        with pytest.raises(sl.NoProcess, match="Did you mean 'ann'"):
            cluster.ops.get_process(sandbox.id, "anm")

    def test_failed_sandbox_lists_no_processes(self, world, cluster):
        sandbox = opened(world, restart="temporary")
        ended = ended_of(sandbox)
        sandbox.crash("shop")
        assert ended.wait(10)
        found = cluster.ops.list_processes(limit=1000)
        assert sandbox.id not in {row.sandbox for row in found.processes}
        assert sandbox.id not in {failure.sandbox for failure in found.sandbox_failures}


def ended_of(sandbox: sl.Sandbox) -> threading.Event:
    """Return an event that is set once the registry knows that a sandbox has stopped permanently."""
    ended = threading.Event()

    def note(event):
        if event.sandbox == sandbox.id and event.kind in {"sandbox_failed", "sandbox_stopped"}:
            ended.set()

    sandbox.cluster.subscribe(note)
    return ended


@pytest.mark.slow
@pytest.mark.full
def test_unresponsive_sandbox_is_reported_within_five_seconds(world):
    with sl.Cluster(nodes=3) as cluster:
        here = cluster.create_sandbox("here", Clerk, node="alpha")
        frozen = cluster.create_sandbox("frozen", Clerk, node="beta")
        blocked = cluster.create_sandbox("blocked", Blocking, node="gamma", shutdown=0.1)
        pid = frozen.process("Clerk").pid
        blocked.cast("Blocking", "now")
        cluster.chaos.pause_node("beta")
        try:
            began = time.monotonic()
            found = cluster.ops.list_processes()
            assert time.monotonic() - began < 5.0
            assert {row.sandbox for row in found.processes} == {here.id}
            assert (found.nodes_successful, found.nodes_failed) == (["alpha", "gamma"], ["beta"])
            assert [failure.node for failure in found.failures] == ["beta"]
            told = {failure.sandbox: failure.code for failure in found.sandbox_failures}
            assert told["blocked"] == "call_timeout"
            assert set(told) == {"blocked", "frozen"}
            with pytest.raises(NodeNotAvailable) as refused:
                cluster.ops.terminate_process("beta", pid, confirm=True)
            assert refused.value.definite
        finally:
            cluster.chaos.heal()


class TestTerminate:
    def test_the_brackets_of_a_pid_may_be_left_out(self, cluster, sandbox):
        node, pid = sandbox.info().node, sandbox.process("ann").pid
        done = cluster.ops.terminate_process(node, pid.strip("<>"), confirm=True)
        assert (done.pid, done.reason) == (pid, "killed")
        with pytest.raises(ProcessNotFound):
            cluster.ops.terminate_process(node, pid, confirm=True)

    def test_a_process_is_only_found_on_its_node(self, cluster, sandbox):
        node, pid = sandbox.info().node, sandbox.process("ann").pid
        other = next(name for name in cluster.status().nodes if name != node)
        for where, which in ((other, pid), (node, "<a.nobody.1>"), (node, "nonsense")):
            with pytest.raises(ProcessNotFound, match="nothing was done"):
                cluster.ops.terminate_process(where, which, confirm=True)
        with pytest.raises(sl.UnknownNode):
            cluster.ops.terminate_process("delta", pid, confirm=True)
        assert sandbox.process("ann").pid == pid

    def test_survival_of_trapping_process_is_reported(self, world, cluster):
        sandbox = cluster.create_sandbox(world.fresh(), Stubborn)
        where = sandbox.info().node, sandbox.process("Stubborn").pid
        with pytest.raises(NotEnded, match="'kill'"):
            cluster.ops.terminate_process(*where, reason="please", timeout=0.05, confirm=True)
        assert cluster.ops.terminate_process(*where, confirm=True).reason == "killed"

    def test_terminating_root_restarts_sandbox(self, cluster, sandbox):
        told: queue.SimpleQueue = queue.SimpleQueue()
        stop = cluster.subscribe(told.put, "sandbox_restarted")
        done = cluster.ops.terminate_process(sandbox.info().node, sandbox.process("shop").pid, confirm=True)
        assert done.terminated
        while told.get(timeout=20).sandbox != sandbox.id:
            pass
        stop()
        assert sandbox.call("ann", "hello", timeout=20.0, idempotent=True) == "hello"


class TestMessages:
    def test_casts_and_plain_messages_arrive(self, cluster, sandbox):
        for form in ("cast", "send"):
            sent = cluster.ops.send_message(sandbox.id, "ann", message={"tuple": [1]}, form=form)
            assert (sent.form, sent.reply) == (form, None)
        assert sandbox.get_state("ann") == [("cast", (1,)), ("info", (1,))]

    @pytest.mark.slow
    @pytest.mark.parametrize("form", ["call", "cast", "send"])
    def test_missing_process_is_reported(self, cluster, sandbox, form):
        with pytest.raises(sl.NoProcess, match="Did you mean 'bob'"):
            cluster.ops.send_message(sandbox.id, "bop", message=1, form=form)

    def test_plain_message_is_sent_unconverted(self, cluster, sandbox):
        sent = cluster.ops.send_message(sandbox.id, "ann", message={"tuple": [1]}, plain=True)
        assert sent.in_words == ["$"]
        assert sent.reply == "{'tuple': [1]}"

    def test_non_json_reply_is_described(self, cluster, sandbox):
        sent = cluster.ops.send_message(sandbox.id, "ann", message="secret")
        assert (sent.reply, sent.in_words) == ("{1, 2}", ["$"])

    def test_audit_log_omits_message_content(self, cluster, sandbox):
        cluster.ops.send_message(sandbox.id, "ann", message="between us")
        told = [event for event in cluster.events(kind="operation_called") if event.name == "send_message"]
        assert told
        assert "between us" not in json.dumps([event.as_dict() for event in told])


class TestStates:
    def test_non_json_state_is_described(self, world, cluster):
        sandbox = cluster.create_sandbox(world.fresh(), Odd)
        state = cluster.ops.get_process_state(sandbox.id, "Odd")
        assert state.value == {"open": "{1}", "pair": {"tuple": [1, 2]}}
        assert state.in_words == ["$.open"]
        assert json.loads(to_json(state))["value"] == state.value

    def test_stateless_process_is_reported(self, cluster, sandbox):
        with pytest.raises(Unsupported):
            cluster.ops.replace_process_state(sandbox.id, "desk", value=1)

    def test_a_state_is_read_while_it_is_suspended(self, cluster, sandbox):
        cluster.ops.suspend_process(sandbox.id, "ann")
        sandbox.cast("ann", 1)
        assert cluster.ops.get_process_state(sandbox.id, "ann").value == []
        assert cluster.ops.resume_process(sandbox.id, "ann").suspended is False


class Unpicklable:
    def __init__(self):
        self.lock = threading.Lock()

    def __getstate__(self):
        raise TypeError("it has a lock")


class Tickets:
    def __init__(self):
        self.buyers = {"seat 1": "Ann"}
        self.itself = self

    def buyer(self, seat):
        return self.buyers[seat]

    def lock(self):
        self.itself = Unpicklable()


class TestActors:
    @pytest.fixture
    def tickets(self, world, cluster):
        return cluster.actor(Tickets, name=world.fresh(), checkpoint=sl.Checkpoint(every=None)).key

    def test_only_operate_sees_attributes(self, server, tickets):
        url = f"{server.url}/api/v1/distributed/sandboxes/{tickets}/processes/actor/state"
        state = fetch(url, token=server.tokens["operate"]).json
        assert state["value"]["buyers"] == {"seat 1": "Ann"}
        assert state["in_words"] == ["$", "$.itself"]
        assert fetch(url, token=server.tokens["read"]).json["value"] == "Tickets"

    def test_reading_a_state_builds_no_copy(self, world, cluster, server, tmp_path):
        class Embedder:
            def __init__(self, loads):
                self.loads = loads
                with loads.open("a") as file:
                    print(os.getpid(), file=file)

            def __reduce__(self):
                return type(self), (self.loads,)

        name = world.fresh()
        loads = tmp_path / "loads"
        cluster.actor(Embedder, loads, name=name)
        url = f"{server.url}/api/v1/distributed/sandboxes/{name}/processes/actor/state"
        for token in server.tokens.values():
            assert "Embedder" in fetch(url, token=token).json["value"]
        assert str(os.getpid()) not in loads.read_text().split()
        assert cluster.sandbox(name).get_state("actor").loads == loads
        assert str(os.getpid()) in loads.read_text().split()

    def test_only_operate_gets_the_summary_of_an_unpicklable_actor(self, cluster, server, tickets):
        cluster.ops.call_actor(tickets, method="lock")
        url = f"{server.url}/api/v1/distributed/sandboxes/{tickets}/processes/actor/state"
        summary = fetch(url, token=server.tokens["operate"]).json["value"]
        assert summary == {"buyers": "dict, 1 item", "itself": "Unpicklable"}
        assert fetch(url, token=server.tokens["read"]).json["value"] == "Tickets"

    @pytest.mark.parametrize("arguments", [{"args": ["between us"]}, {"kwargs": {"seat": "between us"}}])
    def test_exception_reaches_the_caller_but_not_the_event_log(self, cluster, tickets, arguments):
        with pytest.raises(MethodRaised, match="KeyError: 'between us'"):
            cluster.ops.call_actor(tickets, method="buyer", **arguments)
        record = cluster.events(kind="operation_called")[-1]
        assert (record.name, record.detail["outcome"]) == ("call_actor", "method_raised")
        assert "between us" not in json.dumps([event.as_dict() for event in cluster.events()])


class TestTraces:
    def test_trace_reports_exit_of_os_process(self, cluster, sandbox):
        begun = cluster.ops.start_trace(sandbox.id)
        sandbox.restart()
        with pytest.raises(NoTrace, match="none"):
            cluster.ops.read_trace(sandbox.id, begun.trace)

    def test_concurrent_traces_are_limited(self, cluster, sandbox):
        for _ in range(8):
            cluster.ops.start_trace(sandbox.id)
        with pytest.raises(TooManyTraces):
            cluster.ops.start_trace(sandbox.id)

    def test_finished_trace_is_readable(self, cluster, sandbox):
        begun = cluster.ops.start_trace(sandbox.id, limit=2)
        sandbox.call("ann", "hello")
        read = cluster.ops.read_trace(sandbox.id, begun.trace)
        assert (read.running, read.total, read.next) == (False, 2, 2)
        assert cluster.ops.read_trace(sandbox.id, begun.trace, since=2).events == []
