"""A lease that one granter gives to one of two holders at a time, with three mistakes that can be switched on."""

import time

from superlearner.otp import GenServer, Reply, cast, self_, send_after
from superlearner.testing import Network

BUGS = {
    "counts_from_arrival": "a holder counts its lease from the grant's arrival, not from its request",
    "forgets_on_restart": "the granter does not wait for earlier leases after a restart",
    "old_release": "the granter takes a release of an earlier lease for one of the current lease",
}
LEASE = 1.0
RENEWAL = 0.3
#: A holder releases its lease after this many grants.
GRANTS = 3
#: Seconds that a mistaken holder allows for the delay of a grant.
MARGIN = 0.1


class Granter(GenServer):
    BUG = None

    def init(self, me, peers, disk):
        has_restarted = disk.load() and self.BUG != "forgets_on_restart"
        disk.save(True)
        return {"holder": None, "asked": 0.0, "until": time.monotonic() + LEASE if has_restarted else 0.0}

    def handle_cast(self, message, state):
        kind, name, sent = message
        is_holder = name == state["holder"]
        if kind == "release":
            if is_holder and (sent >= state["asked"] or self.BUG == "old_release"):
                state.update(holder=None, until=0.0)
        elif is_holder or time.monotonic() >= state["until"]:
            asked = max(sent, state["asked"]) if is_holder else sent
            state.update(holder=name, asked=asked, until=time.monotonic() + LEASE)
            cast(name, sent)
        return state


class Holder(GenServer):
    """Its messages carry the time at which it sent them, by its own clock."""

    BUG = None

    def init(self, me, peers, disk):
        send_after(self_(), "tick", RENEWAL)
        return {"me": me, "until": 0.0, "grants": 0, "released": time.monotonic()}

    def handle_info(self, tick, state):
        send_after(self_(), "tick", RENEWAL)
        now = time.monotonic()
        if state["grants"] < GRANTS:
            cast("granter", ("ask", state["me"], now))
        else:
            state.update(until=0.0, grants=0, released=now)
            cast("granter", ("release", state["me"], now))
        return state

    def handle_cast(self, asked, state):
        if asked > state["released"]:
            began = time.monotonic() - MARGIN if self.BUG == "counts_from_arrival" else asked
            state.update(until=max(state["until"], began + LEASE), grants=state["grants"] + 1)
        return state

    def handle_call(self, request, sender, state):
        return Reply(time.monotonic() < state["until"], state)


def one_holder(run):
    assert sum(run.ask(name) for name in run.states if name != "granter") <= 1, "both hold the lease"


def network(bug=None):
    granter = type("Granter", (Granter,), {"BUG": bug})
    holder = type("Holder", (Holder,), {"BUG": bug})
    return Network(
        {"granter": granter, "ann": holder, "bob": holder},
        disk=True,
        always=[one_holder],
        faults=["lose_message", "duplicate_message", "delay_message", "partition", "restart"],
    )
