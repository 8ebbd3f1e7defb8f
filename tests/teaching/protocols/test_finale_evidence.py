"""What a failed finale says about crashes, backlog, handler times and the machine."""

import asyncio

import pytest

from superlearner.core.checking.protocol_trace import Effect, Frame, ProtocolTrace, TracedMessage
from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.teaching.protocols.finale_evidence import MachineLoad, describe_load, evidence
from superlearner.testing import Network, VirtualCluster


class Clerk(GenServer):
    """Alpha sends a message twice a second; a request changes where it goes, or crashes the member."""

    def init(self, me, peers):
        if me == "alpha":
            send_after(self_(), "tick", 0.5)
        return "beta"

    def handle_info(self, tick, target):
        cast(target, ("wait", 0))
        send_after(self_(), tick, 0.5)
        return target

    async def handle_cast(self, message, target):
        kind, argument = message
        if kind == "target":
            return argument
        await asyncio.sleep(argument)
        return target


def deployed_findings(*casts):
    """Return the findings of a deployment, 4 s after it has got these casts."""
    with VirtualCluster(2) as cluster, Network(Clerk, 2).deploy(cluster) as live:
        for name, message in casts:
            live.cast(name, message)
        cluster.sleep(4)
        return findings_in(live.trace)


def findings_in(trace, killed=()):
    return {name: text for _, name, text in evidence(trace, killed, MachineLoad()).steps}


def findings(*frames, killed=()):
    trace = ProtocolTrace(("alpha", "beta"), frames=[Frame("start", 0), *frames], real=True)
    return findings_in(trace, killed)


def send(at, *ids):
    sent = [TracedMessage(id, "alpha", "beta", "cast", f"('order', {id})") for id in ids]
    return Frame("timer", at, "alpha", sent=sent, duration=0)


def deliver(at, id, duration=0.001):
    return Frame("deliver", at, "beta", id, duration=duration)


def test_a_slow_handler_shows_as_a_backlog():
    found = findings(send(1, "1", "2", "3"), deliver(1, "1", 2), deliver(3, "2"))
    assert found["Backlog"] == (
        "Up to 3 messages waited for beta, and 1 at the end. The longest wait was 2.0 s, for beta."
    )
    assert found["Handlers"] == "The longest step, which ends at an await, took 2.0 s on beta."


def test_an_async_handler_is_timed_to_its_end_and_holds_up_its_mailbox():
    found = deployed_findings(("beta", ("wait", 2.2)))
    assert "The slowest took 2.2 s: beta was handling ('wait', 2.2)." in found["Handlers"]
    assert "had not finished" not in found["Handlers"]
    assert "up to 4 messages waited in the mailbox of beta" in found["Backlog"]
    assert "Names" not in found


def test_a_crashed_member_has_no_backlog_and_no_unfinished_handler():
    found = deployed_findings(("beta", ("wait", "long")))
    assert found["Crashes"].startswith("beta crashed: TypeError")
    assert found["Backlog"] == "No messages were sent to a running member."
    assert "had not finished" not in found["Handlers"]


def test_a_message_to_an_unknown_name_is_reported_with_the_nearest_name():
    found = deployed_findings(("alpha", ("target", "Betta")))
    assert found["Names"].endswith("There is no member 'Betta' for this message. Did you mean 'beta'?")
    assert found["Crashes"].startswith("None")


@pytest.mark.parametrize(
    ("begin", "end"),
    [
        (Frame("kill", 2, "beta", variables={"beta": None}), Frame("restart", 8, "beta", duration=0)),
        (Frame("partition", 2, groups=(("alpha",), ("beta",))), Frame("heal", 8)),
    ],
)
def test_messages_that_a_fault_holds_up_are_not_a_backlog(begin, end):
    frames = send(1, "1"), begin, send(3, "2", "3"), end, deliver(8, "2"), send(9, "4"), deliver(9.5, "4")
    assert findings(*frames)["Backlog"].startswith(
        "Up to 1 message waited for beta, and 0 at the end. The longest wait was 500 ms, for beta."
    )


def test_a_handler_that_never_returns_is_named():
    found = deployed_findings(("beta", ("wait", 3600)))
    assert "beta was handling ('wait', 3600), and had not finished" in found["Handlers"]


def test_a_task_that_blocks_its_member_is_named():
    found = findings(Frame("timer", 1, "beta"), send(9, "2"))
    assert "At 1.0 s beta was running a task, and had not finished 8.0 s later." in found["Handlers"]


def test_only_the_finales_own_kill_is_not_a_crash():
    kill = Frame("kill", 2, "beta")
    assert findings(kill, killed=["beta"])["Crashes"].startswith("None")
    error = Frame("timer", 3, "alpha", effects=[Effect("alpha", "error", "  File ...\nKeyError: 7")])
    assert findings(kill, error, kill, killed=["beta"])["Crashes"] == (
        "1 error, the first on alpha at 3.0 s: KeyError: 7. "
        "The OS process of beta died 1 time without being killed by the finale."
    )


@pytest.mark.parametrize(
    ("busy", "nodes", "judgement"),
    [
        (60, 50, "Not overloaded"),
        (99, 20, "Overloaded, mostly by other programs"),
        (99, 80, "Overloaded, mostly by the cluster"),
    ],
)
def test_an_overloaded_machine_is_attributed(busy, nodes, judgement):
    assert describe_load(busy, nodes).startswith(judgement)


def test_a_message_that_still_waits_counts_for_the_longest_wait():
    assert "The longest wait was 5.0 s" in findings(send(1, "1"), Frame("wait", 6))["Backlog"]
