"""The election and the log of Raft as a GenServer, with twelve well-known mistakes that can be switched on."""

import random

from superlearner.otp import GenServer, Reply, cast, self_, send_after
from superlearner.testing import Network

BUGS = {
    "no_log_check": "votes without comparing logs",
    "length_only": "compares logs by length alone",
    "figure_8": "commits an entry of an older term by counting replicas",
    "always_truncate": "truncates the log without a conflict",
    "commit_too_far": "a follower commits past the last entry of the request",
    "match_from_log": "takes the match index from its own log's length",
    "stale_reply": "acts on a reply from an earlier term",
    "vote_not_saved": "does not save its vote",
    "log_not_saved": "saves entries after acknowledging them",
    "heartbeat_unchecked": "skips the log check when there are no entries",
    "match_kept": "keeps match indexes from an earlier term as leader",
    "votes_kept": "keeps votes from an earlier term",
}


class Node:
    def __init__(self, me, peers, disk):
        self.me, self.peers, self.disk = me, peers, disk
        self.term, self.vote, log = disk.load() or (0, None, ())
        self.log, self.commit, self.leader, self.timer = list(log), 0, None, 0
        self.votes, self.next, self.match = set(), {}, {}


class Raft(GenServer):
    BUG, BATCH = None, 2

    def init(self, me, peers, disk):
        n = Node(me, peers, disk)
        self.wait(n)
        return n

    def handle_call(self, request, sender, n):
        return Reply((n.term, n.leader, tuple(n.log), n.commit), n)

    def wait(self, n, seconds=None):
        n.timer += 1
        send_after(self_(), n.timer, seconds or random.uniform(0.3, 0.6))

    def send(self, n, peer, *message, save=True):
        if save:
            n.disk.save((n.term, None if self.BUG == "vote_not_saved" else n.vote, tuple(n.log)))
        cast(peer, (n.term, n.me, *message))

    def enter(self, n, term):
        n.term, n.leader, n.vote = term, None, None
        if self.BUG != "votes_kept":
            n.votes = set()

    def last(self, n):
        return n.log[-1][0] if n.log else 0, len(n.log)

    def handle_info(self, timer, n):
        if timer == n.timer and n.leader == n.me:
            self.lead(n)
        elif timer == n.timer:
            self.enter(n, n.term + 1)
            n.vote = n.me
            n.votes.add(n.me)
            for peer in n.peers:
                self.send(n, peer, "vote?", self.last(n))
            self.wait(n)
        return n

    def lead(self, n):
        for peer in n.peers:
            at = n.next[peer]
            self.send(
                n, peer, "append", at, n.log[at - 1][0] if at else 0, n.log[at : at + self.BATCH], n.commit
            )
        self.wait(n, 0.1)

    def handle_cast(self, message, n):
        term, peer, *body = message
        if peer is None:  # a client's command
            if n.leader == n.me:
                n.log.append((n.term, body[0]))
                self.lead(n)
            return n
        if term > n.term:
            self.enter(n, term)
        if term < n.term and not (self.BUG == "stale_reply" and body[0] == "appended"):
            return n
        match body:
            case "vote?", last if n.vote in (None, peer):
                mine = self.last(n)
                if self.BUG == "no_log_check" or (
                    last[1] >= mine[1] if self.BUG == "length_only" else last >= mine
                ):
                    n.vote = peer
                    self.send(n, peer, "vote")
                    self.wait(n)
            case ("vote",) if n.leader is None and n.vote == n.me:
                n.votes.add(peer)
                if len(n.votes) > (len(n.peers) + 1) / 2:
                    n.leader, n.next = n.me, dict.fromkeys(n.peers, len(n.log))
                    n.match = dict.fromkeys(n.peers, 0) | (n.match if self.BUG == "match_kept" else {})
                    self.lead(n)
            case "append", at, before, entries, commit:
                n.leader = peer
                self.wait(n)
                fits = at <= len(n.log) and (not at or n.log[at - 1][0] == before)
                if not fits and (entries or self.BUG != "heartbeat_unchecked"):
                    self.send(n, peer, "refused", at)
                    return n
                if self.BUG == "log_not_saved":
                    n.disk.save((n.term, n.vote, tuple(n.log)))
                if self.BUG == "always_truncate" or n.log[at : at + len(entries)] != entries:
                    n.log[at:] = entries
                n.commit = max(
                    n.commit,
                    min(
                        commit, len(n.log) if self.BUG == "commit_too_far" else at + len(entries), len(n.log)
                    ),
                )
                self.send(n, peer, "appended", at + len(entries), save=self.BUG != "log_not_saved")
            case "refused", at if n.leader == n.me:
                n.next[peer] = max(0, min(n.next[peer], at - 3))
            case "appended", upto if n.leader == n.me:
                n.match[peer] = max(n.match[peer], len(n.log) if self.BUG == "match_from_log" else upto)
                n.next[peer] = min(n.match[peer], len(n.log))
                agreed = min(len(n.log), sorted([len(n.log), *n.match.values()])[len(n.peers) // 2])
                if agreed > n.commit and (self.BUG == "figure_8" or n.log[agreed - 1][0] == n.term):
                    n.commit = agreed
        return n


def one_leader_per_term(run):
    for name, node in run.states.items():
        if node.leader == name:
            first = run.memo.setdefault(("leader", node.term), name)
            assert first == name, f"term {node.term} has two leaders: {first} and {name}"


def committed_entries_stay(run):
    states = run.states
    if not run.steps or (name := run.steps[-1].member) not in states:
        return
    node, count = states[name], run.memo.get("committed", 0)
    run.memo["log", name] = list(node.log)
    assert node.commit <= len(node.log), f"{name} has erased a committed entry"
    for index in range(count if node.leader == name else min(count, node.commit)):
        entry, term = run.memo[index]
        if node.log[index : index + 1] != [entry]:
            assert index >= node.commit, (
                f"{name} has committed {node.log[index]}, not {entry}, at index {index}"
            )
            assert node.term < term, f"the leader {name} lacks the committed entry {entry} at index {index}"
    for index in range(count, node.commit):
        entry = node.log[index]
        logs = (
            states[one].log if one in states else run.memo.get(("log", one), [])
            for one in [name, *node.peers]
        )
        holders = sum(log[index : index + 1] == [entry] for log in logs)
        assert holders > (len(node.peers) + 1) / 2, f"{name} has committed {entry}, which only {holders} have"
        run.memo[index], run.memo["committed"] = (entry, node.term), index + 1


def network(bug=None, nodes=3, **options):
    return Network(
        type("Raft", (Raft,), {"BUG": bug}),
        nodes,
        disk=True,
        always=[one_leader_per_term, committed_entries_stay],
        workload=lambda _random, number: (0, None, number),
        **options,
    )
