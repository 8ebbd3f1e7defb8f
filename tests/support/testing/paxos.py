"""Single-decree Paxos, with three mistakes that can be switched on."""

import random

from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.testing import Network

BUGS = {
    "last_value": "a proposer adopts the last accepted value that it hears of, not the one with the highest ballot",
    "promise_not_saved": "an acceptor forgets its promise in a restart",
    "old_promise": "a proposer counts promises for an earlier ballot",
}
NO_BALLOT = (0, "")


class Paxos(GenServer):
    """Each member is an acceptor, and proposes its own name until it knows the decision."""

    BUG = None

    def init(self, me, peers, disk):
        self.me = me
        self.members = [me, *peers]
        self.disk = disk
        send_after(self_(), "propose", random.uniform(0.2, 0.6))
        saved = disk.load() or {"round": 0, "promised": NO_BALLOT, "accepted": None}
        return saved | {"ballot": None, "promises": {}, "value": None, "accepts": set(), "decided": None}

    def save(self, state):
        promised = NO_BALLOT if self.BUG == "promise_not_saved" else state["promised"]
        self.disk.save({"round": state["round"], "promised": promised, "accepted": state["accepted"]})

    def broadcast(self, kind, ballot, detail=None):
        for member in self.members:
            cast(member, (kind, self.me, ballot, detail))

    def is_majority(self, members):
        return 2 * len(members) > len(self.members)

    def handle_info(self, timer, state):
        send_after(self_(), "propose", random.uniform(0.2, 0.6))
        if state["decided"] is None:
            state["round"] = max(state["round"], state["promised"][0]) + 1
            state.update(ballot=(state["round"], self.me), promises={}, value=None, accepts=set())
            self.save(state)
            self.broadcast("prepare", state["ballot"])
        return state

    def handle_cast(self, message, state):
        kind, sender, ballot, detail = message
        is_current = ballot == state["ballot"]
        match kind:
            case "prepare" if ballot >= state["promised"]:
                state["promised"] = ballot
                self.save(state)
                cast(sender, ("promise", self.me, ballot, state["accepted"]))
            case "accept" if ballot >= state["promised"]:
                state.update(promised=ballot, accepted=(ballot, detail))
                self.save(state)
                cast(sender, ("accepted", self.me, ballot, None))
            case "promise" if is_current or (self.BUG == "old_promise" and state["ballot"]):
                state["promises"][sender] = detail
                if state["value"] is None and self.is_majority(state["promises"]):
                    state["value"] = self.choose(list(filter(None, state["promises"].values())))
                    self.broadcast("accept", state["ballot"], state["value"])
            case "accepted" if is_current:
                state["accepts"].add(sender)
                if self.is_majority(state["accepts"]):
                    state["decided"] = state["value"]
        return state

    def choose(self, accepted):
        if not accepted:
            return self.me
        _, value = accepted[-1] if self.BUG == "last_value" else max(accepted)
        return value


def one_decision(run):
    for name, state in run.states.items():
        if (value := state["decided"]) is not None:
            assert run.memo.setdefault("decided", value) == value, f"{name} has decided on a second value"


def network(bug=None):
    return Network(type("Paxos", (Paxos,), {"BUG": bug}), disk=True, always=[one_decision])
