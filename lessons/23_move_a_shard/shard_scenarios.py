"""Directed runs of lesson 23, which measure costs or reach what the search finds too seldom."""

from functools import partial

from shard_rules import CLIENTS, SERVERS, handover_network, restart_network, servers_of

from superlearner.teaching import DirectedRun, Suite
from superlearner.teaching.protocols import REST

#: The most old messages that arrive again in a directed run.
ECHOES = 30
#: The requests of a burst, and the seconds of a long pause.
BURST = 40
PAUSE = 300


def buy(run, customer, show="jazz"):
    run.request(customer, "buy", show, len(run.history) + 1)


def configure(run, jazz, rock="alpha", operator="cy"):
    run.request(operator, "configure", len(run.history) + 1, {"jazz": jazz, "rock": rock})


def calm(run):
    buy(run, "ann")
    run.stabilize()
    written = run.writes
    closed = 0
    sent = 0
    configure(run, "beta")
    for _ in range(100):
        before = run.in_flight
        run.sleep(0.01)
        if not servers_of(run.memo["record"], "jazz"):
            closed += 1
        sent += sum(one not in before and {one.source, one.target} <= {*SERVERS} for one in run.in_flight)
    run.stabilize()
    costs = {
        "Seconds for which a moving show is closed": closed / 100,
        "Messages between servers, per move": sent,
    }
    if run.network.disk:
        costs["Disk writes per move"] = run.writes - written
    return costs


def advance(run, count):
    """Deliver this many messages to servers; those from other servers go first."""
    for _ in range(count):
        waiting = run.select(target=SERVERS)
        if waiting:
            run.deliver(min(waiting, key=lambda one: one.source in CLIENTS))
        else:
            run.sleep(0.1)  # a design may send only when a timer fires


def echo(run):
    """Deliver the oldest messages to servers again."""
    for message in [*run.memo["record"].messages.values()][:ECHOES]:
        run.duplicate(message)
        run.deliver(run.newest())


def cut(run, seconds=1):
    run.partition([[server] for server in SERVERS])
    run.sleep(seconds)
    run.heal()


def restart(run, servers=SERVERS):
    for server in servers:
        run.restart(server)


def power_failure(run, write):
    """Let the power fail in the last step, and let what that step has sent arrive before the restart."""
    down = run.lose_power(write)
    run.sleep(0.1)
    if down:
        run.restart(down)


def lose(run):
    """Lose what the servers have just sent each other, and return it."""
    return run.drop_all(SERVERS, SERVERS)


def split(run):
    """Let a customer on each side of a partition try to buy; bob is trying already."""
    run.partition([["alpha", "ann"]])
    buy(run, "ann")
    run.sleep(2)


def wait(run, seconds):
    run.stabilize()
    run.sleep(seconds)


def rush(run):
    for _ in range(BURST):
        run.stabilize()
        buy(run, "ann")
    run.stabilize()


def backlog(run):
    """Announce many configurations while no shard can travel."""
    for number in range(BURST // 4):
        configure(run, SERVERS[(number + 1) % 3], SERVERS[(number + 2) % 3])
        for _ in range(2 * len(SERVERS)):
            for message in run.in_flight:
                if "cy" in (message.source, message.target):
                    run.deliver(message)
        lose(run)
        if run.history[-1].outcome != "ok":  # a design may reply only when the shard has arrived
            run.stabilize()
    settle(run)
    echo(run)
    settle(run)


def settle(run):
    run.stabilize()
    run.sleep(0.1)


def first_move(run):
    configure(run, "beta", "gamma")
    settle(run)


def old_requests(run, delays=()):
    for customer, show in (("ann", "jazz"), ("bob", "jazz"), ("ann", "rock"), ("ann", "jazz")):
        buy(run, customer, show)
        run.stabilize()
    for delay in delays:
        delay(run)
    echo(run)


def interrupted(run, route, after, faults):
    """Move the shows along a route. Faults strike in the last move, while bob waits for a reply that was lost."""
    for owners in route[:-1]:
        buy(run, "ann")
        configure(run, *owners)
        settle(run)
    buy(run, "bob")
    run.sleep(0.04)
    run.drop_all(target="bob")
    configure(run, *route[-1])
    advance(run, after)
    for fault in faults:
        fault(run)
    run.stabilize()
    buy(run, "ann")
    buy(run, "bob", "rock")
    run.stabilize()
    echo(run)
    settle(run)


def overtaken(run, jazz, informed, faults, route=()):
    """Move the shows along a route. Then let a configuration reach some servers after the next one has."""
    for owners in route:
        configure(run, *owners)
        settle(run)
    configure(run, "beta", operator="ann")
    older = run.in_flight
    configure(run, jazz)
    newer = [one for one in run.in_flight if one not in older and one.target in informed]
    for message in newer:
        run.deliver(message)
    run.deliver_all(target="cy")
    for fault in faults:
        fault(run)
    for message in older:
        run.deliver(message)
    run.partition([["cy"]])
    run.sleep(0.5)
    run.stabilize()
    run.sleep(1)
    run.stabilize()


def skipped(run, home):
    """Move jazz to beta and back. Beta misses the first configuration, so to it the owners look unchanged."""
    configure(run, home)
    settle(run)
    configure(run, "beta", operator="ann")
    run.deliver_all("ann", ["alpha", "gamma"])
    run.partition([["ann"]])
    run.sleep(1)
    configure(run, home)
    run.sleep(1)
    run.stabilize()


def redirected(run, mute, jazz):
    """Lose all that one server tells the others during a move, and until the next configuration has arrived."""
    for owner, operator in (("beta", "ann"), (jazz, "cy")):
        configure(run, owner, operator=operator)
        for _ in range(40):
            run.sleep(0.025)
            run.drop_all(mute, SERVERS)
    settle(run)


def late_retry(run):
    """Bob's reply is lost, and Ann buys a ticket before he tries again."""
    buy(run, "bob")
    run.deliver_all("bob")
    run.drop_all(target="bob")
    buy(run, "ann")
    run.stabilize()


def passed_on(run):
    """Beta's acknowledgements are lost until the show has left it again; the first move must still end."""
    configure(run, "beta", operator="ann")
    run.deliver_all(["ann", "alpha"])
    run.partition([["alpha"]])
    configure(run, "gamma")
    run.sleep(1)
    wait(run, REST + 5)


def at_each_message(title, route, *faults):
    """Return a run with these faults for each moment of a move. The search needs many long runs to find the same."""
    return [
        DirectedRun(title, partial(interrupted, route=route, after=n, faults=faults)) for n in range(1, 6)
    ]


def in_each_order(title, *faults):
    return [
        DirectedRun(title, partial(overtaken, jazz=jazz, informed=informed, faults=faults))
        for jazz in ("alpha", "gamma")
        for informed in (["beta"], ["beta", "gamma"], SERVERS)
    ]


def lose_and_echo(run):
    """Lose what the servers have just sent each other, and repeat their messages from earlier moves."""
    lost = lose(run)
    for message in [*run.memo["record"].messages.values()][:ECHOES]:
        if message.source in SERVERS and message not in lost:
            run.duplicate(message)
            run.deliver(run.newest())


ONCE = [("beta",)]
BOTH = [("beta", "gamma")]
THERE_AND_BACK = [("beta",), ("alpha",)]
LINK_FAULTS = (
    DirectedRun("nothing fails", calm, measures=True),
    DirectedRun("the first configuration moves both shows", first_move),
    DirectedRun("old requests arrive again", old_requests),
    DirectedRun("old requests arrive after many others", partial(old_requests, delays=[rush])),
    DirectedRun("configurations pile up", backlog),
    *at_each_message("a message is lost", ONCE, lose, partial(wait, seconds=REST + 5)),
    *at_each_message("customers buy on both sides of a partition", ONCE, split),
    *at_each_message("links fail during a move", ONCE, cut),
    *at_each_message("two shows move", BOTH, cut),
    *at_each_message("a show moves back", THERE_AND_BACK, echo),
    *at_each_message("a show makes the same move again", [*THERE_AND_BACK, *ONCE], lose_and_echo),
    *at_each_message("links fail for a minute", [("beta", "beta")], partial(cut, seconds=60))[:2],
    *in_each_order("configurations arrive out of order"),
    *(
        DirectedRun(
            "a show must move on before its move has ended", partial(redirected, mute=mute, jazz=jazz)
        )
        for mute in ("alpha", "beta")
        for jazz in ("alpha", "gamma")
    ),
    *at_each_message(
        "old messages arrive after five minutes", THERE_AND_BACK, partial(wait, seconds=PAUSE), echo
    )[:1],
    DirectedRun("another customer buys before a retry", late_retry),
    DirectedRun("a copy arrives after its show has moved on", passed_on),
)
SKIPS = tuple(
    DirectedRun("a server misses a configuration", partial(skipped, home=home)) for home in ("alpha", "gamma")
)
CRASHES = (
    *at_each_message("the old owner restarts", ONCE, partial(restart, servers=["alpha"])),
    *at_each_message("the new owner restarts", ONCE, partial(restart, servers=["beta"])),
    *at_each_message("all servers restart", BOTH, cut, restart),
    *at_each_message("all servers restart", [("beta",), ("gamma",)], settle, restart, echo)[:1],
    *at_each_message("all servers restart", [("beta",), ("gamma",), ("beta",)], restart, echo)[1:3],
    *at_each_message("the power fails", ONCE, partial(power_failure, write=1)),
    *(
        one
        for write in (2, 3)
        for one in at_each_message(
            "the power fails while two shows move", BOTH, partial(power_failure, write=write)
        )
    ),
    *in_each_order("servers restart between two configurations", restart),
    DirectedRun(
        "servers that have had a show restart between two configurations",
        partial(overtaken, jazz="gamma", informed=["beta"], faults=[restart], route=[*BOTH, ("alpha",)]),
    ),
)


def features(run):
    """Return the features that distinguish the causes of a violation."""
    frames = run.trace.frames
    record = run.memo["record"]
    found = {
        "sends first": any(
            frame.sent and any(effect.kind == "power_failure" for effect in frame.effects) for frame in frames
        ),
        "restarted": any(step.kind in ("kill", "restart") or step.failing_write for step in run.steps),
        "repeated message": record.repeated,
        "moved": record.moved,
        "nothing sent": not any(message.source in SERVERS for message in record.messages.values()),
        "nobody serves": "served by nobody" in run.violation.message,
    }
    found["repeated after a restart"] = found["restarted"] and found["repeated message"]
    found["lost in a restart"] = found["restarted"] and found["nobody serves"]
    found["cut short"] = any(step.failing_write > 1 for step in run.steps) and not found["nobody serves"]
    return {feature for feature, present in found.items() if present}


HANDOVER_SUITE = Suite(handover_network, (*LINK_FAULTS, *SKIPS), runs=50, features=features)
RESTART_SUITE = Suite(restart_network, (*LINK_FAULTS, *CRASHES, *SKIPS), runs=50, features=features)
