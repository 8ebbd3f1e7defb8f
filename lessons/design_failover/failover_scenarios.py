"""The directed runs of the box office. They know the witness's interface, but none of the servers' messages.

In each, `first` is the server that has answered the opening sale, and `second` is the other one.
"""

from contextlib import suppress
from functools import partial
from math import floor

from failover_rules import CONNECTED, CUSTOMERS, ON_TIME, OTHER, RESUMES, SERVERS, seat_of, unanswered

from superlearner.errors import InvalidSpec
from superlearner.teaching import DirectedRun
from superlearner.teaching.protocols import LATENCY

MEMBERS = (*SERVERS, "witness")
PER_SALE = "Messages per sale"
WHEN_IDLE = "Messages per second when idle"
MEASURED_SALES = 100
MEASURED_SECONDS = 10
#: Less than a message takes, so that a script sees each message before it arrives.
TICK = 0.9 * LATENCY

# -- Moves


def is_idle(run, customer):
    return all(one.client != customer for one in unanswered(run))


def begin(run, customer, *request):
    """Make a request, unless the customer is still waiting, which a correct design may have to let happen."""
    if is_idle(run, customer):
        run.request(customer, *request)


def wait(run, until, seconds=RESUMES + 0.1, step=LATENCY):
    """Let time pass until a condition holds; return the messages that were seen in flight."""
    seen = {}
    end = run.time + seconds
    while not until() and run.time < end:
        seen.update(dict.fromkeys(run.in_flight))
        run.sleep(step)
    return list(seen)


def ask(run, customer, *request):
    if is_idle(run, customer):
        run.request(customer, *request)
        wait(run, partial(is_idle, run, customer), step=0.25)


def talk(run, group, until=lambda: False, held=()):
    """Deliver the messages within a group, except those that are `held`. No time passes."""
    for _ in range(40):
        waiting = [one for one in run.select(group, group) if one not in held]
        if not waiting or until():
            return
        run.deliver(waiting[0])


def hurry(run, customer, members, held=(), rounds=60):
    """Let the clocks of some members race until a customer has an answer. For all others, time stands still."""
    answered = partial(is_idle, run, customer)
    for _ in range(rounds):
        for name in (*members, customer):
            talk(run, (customer, *members), answered, held)
            if answered():
                return
            fire_timer(run, name)


def fire_timer(run, name):
    with suppress(InvalidSpec):  # it has none
        run.timeout(name)


def open_up(run, swapped=False):
    """Give the servers time to pair up, and sell a seat; return `first` and `second`."""
    run.sleep(CONNECTED)
    run.request("ann", "buy", 1)
    run.stabilize()
    talk(run, MEMBERS)  # a fault in the middle of a heartbeat would warn its sender
    first = run.memo.get("serving", SERVERS[0])
    return (OTHER[first], first) if swapped else (first, OTHER[first])


def audit(run, customer, server):
    for seat in dict.fromkeys(map(seat_of, reversed(run.history))):
        ask(run, customer, "owner", seat, server)


def leave_to(run, server):
    """Cut the other server off, with Ann and her retries, and ask this one about every seat."""
    run.partition([[OTHER[server], "ann"]])
    audit(run, "cat", server)


def finish(run):
    run.stabilize()
    audit(run, "cat", None)


# -- Without faults


def rivals(run):
    for seat in (1, 2):
        for customer, server in zip(CUSTOMERS, (*SERVERS, SERVERS[0]), strict=True):
            run.request(customer, "buy", seat, server)
        run.stabilize()
        for server in SERVERS:
            audit(run, "cat", server)
        run.stabilize()


def sell_quickly(run, seats):
    """Sell seats one after the other. Time passes only while a sale waits for a timer."""
    for seat in seats:
        run.request("ann", "buy", seat)
        run.deliver_all(until=partial(is_idle, run, "ann"))
        if not is_idle(run, "ann"):
            run.stabilize()


def long_evening(run):
    _, second = open_up(run)
    sell_quickly(run, range(2, MEASURED_SALES))
    run.partition([[OTHER[second]]])
    for seat in (MEASURED_SALES - 1, 1):
        ask(run, "bob", "buy", seat, second)


def measure(run):
    open_up(run)
    before = run.messages_sent
    run.sleep(MEASURED_SECONDS)
    idle_rate = (run.messages_sent - before) / MEASURED_SECONDS

    before = run.messages_sent
    began = run.time
    sell_quickly(run, range(2, 2 + MEASURED_SALES))
    extra = run.messages_sent - before - idle_rate * (run.time - began)
    # Rounding down forgives the heartbeats at the edges of the period.
    return {PER_SALE: floor(10 * extra / MEASURED_SALES) / 10, WHEN_IDLE: idle_rate}


# -- One server is lost


def take_turns(run, victim, crashes):
    """Lose each server in turn, in the middle of a sale. Sales go on while it is away, and while it returns."""
    open_up(run)
    for turn in (1, 2, 3):
        begin(run, "ann", "buy", 100 * turn)
        run.sleep((turn + 0.5) * LATENCY)
        if crashes:
            run.kill(victim)
        else:
            run.partition([[victim]])
        wait(run, partial(is_idle, run, "ann"), step=0.25)
        audit(run, "cat", OTHER[victim])
        ask(run, "bob", "buy", 100 * turn + 1)
        if crashes:
            run.restart(victim)
        else:
            run.heal()
        ask(run, "bob", "buy", 100 * turn + 2, victim)
        run.sleep(CONNECTED + 0.01)
        victim = OTHER[victim]


def lost_before_any_sale(run, victim):
    run.sleep(CONNECTED)
    run.kill(victim)
    ask(run, "ann", "buy", 1)


def far_behind(run):
    first, second = open_up(run)
    run.kill(second)
    for seat in range(2, 26):
        ask(run, "ann", "buy", seat)
    run.restart(second)
    run.sleep(CONNECTED + 0.01)
    run.kill(first)
    audit(run, "cat", second)


def stale_survivor(run, swapped, restarts):
    first, second = open_up(run, swapped)
    run.partition([[second]])
    ask(run, "ann", "buy", 2, first)
    run.kill(first)
    run.heal()
    if restarts:
        run.restart(second)
    begin(run, "bob", "buy", 2, second)
    hurry(run, "bob", (second, "witness"), rounds=150)
    finish(run)


# -- Both are alive, but apart


def cut_off_with_a_customer(run, swapped):
    first, second = open_up(run, swapped)
    run.partition([[first, "ann"]])
    begin(run, "ann", "buy", 2, first)
    ask(run, "bob", "buy", 2, second)
    run.sleep(RESUMES)
    run.stabilize()
    run.sleep(CONNECTED)
    leave_to(run, first)


def race_for_the_witness(run, swapped):
    """Let each server get as far as a compare-and-set, before the witness sees either."""
    first, second = open_up(run, swapped)
    for server, customer in ((first, "ann"), (second, "bob")):
        begin(run, customer, "buy", 2, server)
        proposes = partial(run.select, server, "witness", "cas")
        for _ in range(60):
            talk(run, (server, customer, "witness"), proposes)
            if proposes():
                break
            fire_timer(run, server)
    hurry(run, "ann", (first, "witness"), rounds=20)
    talk(run, (second, "bob", "witness"))
    begin(run, "cat", "buy", 2, second)
    hurry(run, "cat", (second, "witness"), rounds=20)
    finish(run)


def paused(run, request, reaches, restarts=False, swapped=False):
    first, second = open_up(run, swapped)
    begin(run, "bob", "buy", 2, second)
    hurry(run, "bob", (second, "witness"), rounds=150)
    run.drop_all(target=first)
    if restarts:
        run.restart(first)
        run.restart(second)
    begin(run, "ann", request, 2, first)
    hurry(run, "ann", (first, second if reaches == "peer" else reaches), rounds=8)
    finish(run)


# -- A sale is interrupted


def start_sale(run, server, deliveries):
    talk(run, MEMBERS)
    begin(run, "ann", "buy", 2, server)
    run.deliver_all(limit=deliveries)


def glimpse(run, deliveries, swapped, request, restarts):
    """Let Bob ask one server about a sale in progress. What he is told must outlive that server."""
    servers = open_up(run)
    start_sale(run, servers[0], deliveries)
    asked, survivor = reversed(servers) if swapped else servers
    if restarts:
        run.restart(servers[0])
    begin(run, "bob", request, 2, asked)
    talk(run, (asked, "ann", "bob", "witness"))
    run.partition([[asked, "ann", "bob"]])
    ask(run, "cat", "buy", 2, survivor)
    finish(run)


def gap(run):
    """Lose what the first of two concurrent sales sends to the other server."""
    first, second = open_up(run)
    begin(run, "ann", "buy", 2, first)
    talk(run, ("ann", first, "witness"))
    run.drop_all(first, second)
    begin(run, "bob", "buy", 3, first)
    hurry(run, "bob", (first, second, "witness"), rounds=10)
    run.deliver_all(target="ann")
    leave_to(run, second)


def abandoned_sale(run):
    """Let a server return with a sale that only it knows of, after the seat has been reported as free."""
    first, second = open_up(run)
    run.partition([[first, "ann"]])
    begin(run, "ann", "buy", 2, first)
    ask(run, "bob", "buy", 3, second)
    run.partition([["ann"]])
    run.sleep(CONNECTED)
    ask(run, "bob", "buy", 2, second)
    leave_to(run, first)


def power_failure(run, deliveries):
    first, _ = open_up(run)
    start_sale(run, first, deliveries)
    victim = run.lose_power()
    if victim in SERVERS:
        talk(run, (*MEMBERS, "ann"))
        run.restart(victim)
        leave_to(run, victim)
        finish(run)


def blackout(run, survivor):
    open_up(run)
    for name in MEMBERS:
        run.restart(name)
    leave_to(run, survivor)
    ask(run, "bob", "buy", 2, survivor)
    for name in MEMBERS:
        run.restart(name)
    finish(run)


# -- A server returns


def sell_without_second(run):
    first, second = open_up(run)
    run.partition([[second]])
    ask(run, "ann", "buy", 2, first)
    run.heal()
    return first, second


def interrupted_return(run, mishap):
    """Disturb the first compare-and-set after a server's return, and sell a seat that this server does not hear of."""
    first, second = sell_without_second(run)
    proposals = partial(run.select, SERVERS, "witness", "cas")
    wait(run, proposals)
    held = proposals()
    if mishap == "lost reply":
        run.deliver_all(target="witness")
        run.drop_all("witness")
    elif mishap == "restart":
        run.restart(first)
    if mishap != "loss":
        begin(run, "bob", "buy", 3, first)
        hurry(run, "bob", (first, "witness"), held, rounds=20)
    run.deliver_all(target="witness")
    leave_to(run, second)
    run.restart(second)
    finish(run)


def busy_return(run):
    """Keep selling while a server returns, and lose the other one as soon as the witness has heard of that."""
    first, second = sell_without_second(run)
    for seat in range(3, 60):
        if run.select(SERVERS, "witness", "cas"):
            break
        begin(run, ("ann", "bob")[seat % 2], "buy", seat, first)
        run.sleep(LATENCY)
    run.sleep(LATENCY)
    leave_to(run, second)


def sale_during_return(run, writes):
    """Sell a seat while the returning server's report of its progress travels, and let it hear nothing more.

    That report is its first message to the other server or the witness, once there have been so many disk writes.
    """
    first, second = sell_without_second(run)
    target = run.writes + writes
    wait(run, lambda: run.writes >= target and run.select(second, MEMBERS), step=TICK)
    begin(run, "bob", "buy", 3, first)
    talk(run, ("bob", first, "witness"))
    for _ in range(round(2 / TICK)):
        run.drop_all(first, second)
        if run.deliver_all(SERVERS, "witness", "cas"):
            break
        run.sleep(TICK)
    leave_to(run, second)


# -- Old messages


def repeat(run, messages, sources, targets):
    for message in messages:
        if message.source in sources and message.target in targets:
            run.duplicate(message)
            run.deliver(run.newest(message.source, message.target))


def old_return(run):
    first, second = sell_without_second(run)
    old = wait(run, lambda: False)
    run.partition([[second]])
    ask(run, "ann", "buy", 3, first)
    run.heal()
    repeat(run, old, MEMBERS, MEMBERS)
    run.deliver_all(target="witness")
    leave_to(run, second)


def old_copies(run):
    first, second = sell_without_second(run)
    old = wait(run, lambda: False)
    ask(run, "ann", "buy", 3, first)
    repeat(run, old, [first], [second])
    leave_to(run, second)


def old_confirmations(run, request):
    first, second = open_up(run)
    begin(run, "ann", "owner", 2, first)
    old = wait(run, lambda: False, seconds=1)
    begin(run, "bob", "buy", 2, second)
    hurry(run, "bob", (second, "witness"), rounds=150)
    begin(run, "ann", request, 2, first)
    talk(run, ("ann", first))
    repeat(run, old, [second], [first])
    talk(run, ("ann", first))


def variants(title, script, *cases, options=None):
    """Return a directed run for each dict of arguments."""
    return [DirectedRun(title, partial(script, **case), options or {}) for case in cases]


APART = "the servers cannot reach each other"
PAUSED = "a server is paused while the other one sells a seat"
STALE = "a server misses a sale, and then the other one crashes"
INTERRUPTED = "a server is lost in the middle of a sale"
POWER = "the power fails"
RETURNS = "a server returns, and then the other one is lost"
OLD = "old messages arrive again"

EITHER = ({"swapped": False}, {"swapped": True})

SCENARIOS = (
    DirectedRun("three customers want the same seat", rivals),
    *variants(APART, cut_off_with_a_customer, *EITHER),
    *variants(
        STALE, stale_survivor, {"swapped": False, "restarts": False}, {"swapped": True, "restarts": True}
    ),
    *variants(APART, race_for_the_witness, *EITHER),
    *variants(
        PAUSED,
        paused,
        {"request": "owner", "reaches": "peer"},
        {"request": "owner", "reaches": "witness"},
        {"request": "owner", "reaches": "peer", "swapped": True},
        {"request": "buy", "reaches": "peer"},
        {"request": "buy", "reaches": "peer", "restarts": True},
    ),
    *variants(POWER, blackout, *({"survivor": name} for name in SERVERS)),
    *variants(
        INTERRUPTED,
        glimpse,
        {"deliveries": 1, "swapped": False, "request": "owner", "restarts": False},
        {"deliveries": 1, "swapped": False, "request": "buy", "restarts": False},
        {"deliveries": 1, "swapped": False, "request": "buy", "restarts": True},
        {"deliveries": 1, "swapped": False, "request": "owner", "restarts": True},
        {"deliveries": 2, "swapped": True, "request": "owner", "restarts": True},
        {"deliveries": 3, "swapped": False, "request": "owner", "restarts": True},
        {"deliveries": 4, "swapped": True, "request": "owner", "restarts": True},
    ),
    DirectedRun(INTERRUPTED, gap),
    *variants(POWER, power_failure, *({"deliveries": count} for count in range(1, 5))),
    *variants(
        RETURNS, interrupted_return, *({"mishap": one} for one in ("loss", "delay", "lost reply", "restart"))
    ),
    DirectedRun(RETURNS, busy_return),
    DirectedRun(RETURNS, abandoned_sale),
    DirectedRun(OLD, old_return),
    DirectedRun(OLD, old_copies),
    *variants(OLD, old_confirmations, {"request": "owner"}, {"request": "buy"}),
    *variants(
        "a server crashes before the first sale",
        lost_before_any_sale,
        *({"victim": name} for name in SERVERS),
        options=ON_TIME,
    ),
    *variants(
        "the servers are lost in turn",
        take_turns,
        {"victim": "alpha", "crashes": True},
        {"victim": "beta", "crashes": False},
        options=ON_TIME,
    ),
    DirectedRun(RETURNS, far_behind, ON_TIME),
    DirectedRun("many seats are sold", long_evening),
)
MEASURE = DirectedRun("nothing fails", measure, measures=True)
#: These follow the measured run, whose seed, and so whose costs, depend on its position.
REJOINS = variants(
    "a server returns during a sale", sale_during_return, *({"writes": count} for count in range(3))
)
