"""Searches that fail. `record.py` stores their replay tokens, so the code here must keep its behaviour."""

import random

from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.testing import Network, explore


class Counter:
    def __init__(self):
        self.count = 0

    def increment(self):
        self.count += 1
        return self.count


def count_to_three(cluster):
    """Fails after a fault, because the actor is not durable."""
    counter = cluster.actor(Counter, name="counter", durable=False)
    with cluster.chaos.explored():
        replies = [counter.increment().result() for _ in range(3)]
    assert replies == [1, 2, 3]


class ForgetfulVoter(GenServer):
    """Elects a leader for each term. It saves its term, but not its vote."""

    def init(self, me, peers, disk):
        self.me = me
        self.peers = peers
        self.disk = disk
        send_after(self_(), "timeout", random.uniform(0.3, 0.6))
        return {"term": disk.load() or 0, "vote": None, "leader": False}

    def handle_info(self, message, state):
        send_after(self_(), "timeout", random.uniform(0.3, 0.6))
        term = state["term"] + 1
        self.disk.save(term)
        for peer in self.peers:
            cast(peer, ("request_vote", term, self.me))
        return {"term": term, "vote": self.me, "leader": False}

    def handle_cast(self, message, state):
        kind, term, sender = message
        if term > state["term"]:
            self.disk.save(term)
            state = {"term": term, "vote": None, "leader": False}
        if term < state["term"]:
            return state
        if kind == "vote" and state["vote"] == self.me:
            return state | {"leader": True}
        if kind == "request_vote" and state["vote"] is None:
            cast(sender, ("vote", term, self.me))
            return state | {"vote": sender}
        return state


def one_leader_per_term(run):
    for name, state in run.states.items():
        if state["leader"]:
            first = run.memo.setdefault(state["term"], name)
            assert first == name, f"term {state['term']} has two leaders: {first} and {name}"


class EagerReplica(GenServer):
    """Replicates each request to its peers, which apply a duplicated message twice."""

    def init(self, me, peers):
        self.peers = peers
        return []

    def handle_cast(self, message, state):
        kind, number = message
        if kind == "add":
            for peer in self.peers:
                cast(peer, ("replicate", number))
        return [*state, number]


def applied_once(run):
    for name, requests in run.states.items():
        assert len(requests) == len(set(requests)), f"{name} has applied a request twice: {requests}"


def numbered_request(_random, number):
    return ("add", number)


#: By name: what is explored, and the faults that the search may inject.
SEARCHES = {
    "lost_reply": (count_to_three, ["lose_reply"]),
    "killed_node": (count_to_three, ["kill_node"]),
    "forgotten_vote": (Network(ForgetfulVoter, disk=True, always=[one_leader_per_term]), None),
    "duplicate": (Network(EagerReplica, always=[applied_once], workload=numbered_request), None),
    "ordered": (Network(ForgetfulVoter, disk=True, ordered=True, always=[one_leader_per_term]), None),
}


def find_failures() -> dict[str, dict[str, str]]:
    """Return the replay token and the summary of each search's counterexample."""
    failures = {}
    for name, (subject, faults) in SEARCHES.items():
        counterexample = explore(subject, runs=50, faults=faults).counterexample
        failures[name] = {"token": counterexample.token, "summary": counterexample.summary}
    return failures
