"""The directed runs. None of them assumes which messages the kiosks send, or when they save."""

import random
from collections import Counter
from functools import partial
from itertools import cycle, islice, permutations

from seat_rules import CUSTOMERS, KIOSKS, is_between_kiosks, unsold, waiting

from superlearner.teaching import DirectedRun
from superlearner.teaching.protocols import LATENCY, outlast_timers

FULL_SIZE = {"seats": 300}
#: What a kiosk must sell alone, and in how many seconds.
SHARE = 60
SHARE_SECONDS = 30
#: Less than a message takes, so that a script sees each message before it arrives.
TICK = 0.9 * LATENCY
#: The most old messages that arrive again together.
ECHOES = 30
#: How often two kiosks hear each other's old requests, to push the oldest messages out of a bounded memory.
EXCHANGES = 130
BLACKOUTS = 25
UNSERVED = "Customers unserved when cut off"
EVEN = "Messages, even demand"
SKEWED = "Messages, all at one kiosk"

# -- What customers do


def order(run, customer, kiosk):
    """Let a customer begin a new order, unless they are still waiting."""
    if all(one.client != customer for one in waiting(run)):
        run.request(customer, "buy", kiosk, len(run.history) + 1)


def order_everywhere(run):
    for customer, kiosk in zip(CUSTOMERS, KIOSKS, strict=True):
        order(run, customer, kiosk)


def sell(run, kiosks, count):
    """Sell seats one at a time without faults, at these kiosks in turn."""
    for kiosk in islice(cycle(kiosks), count):
        order(run, "ann", kiosk)
        run.stabilize()


def sell_out(run, kiosk):
    """End the faults, and sell the rest at one kiosk. Then ask each kiosk for a seat too many."""
    run.stabilize()
    sell(run, [kiosk], len(unsold(run)))
    order_everywhere(run)
    run.sleep(0.5)


def messages_of_a_queue(run, kiosk, ticks=150):
    """Keep a kiosk busy until the hall is full. Yield each message between kiosks, for the caller to deliver."""
    for _ in range(ticks):
        if not unsold(run):
            return
        order(run, "ann", kiosk)
        for _ in run.in_flight:
            message = run.in_flight[0]
            if is_between_kiosks(message):
                yield message
            else:
                run.deliver(message)
        run.sleep(TICK)


# -- What may happen to a message


def is_lost(run, message):
    run.drop(message)


def is_lost_in_a_blackout(run, message):
    run.drop(message)
    blackout(run)


def is_lost_among_old_ones(run, message):
    run.drop(message)
    echo(run, lost=message)


def is_not_saved(run, message):
    run.deliver(message)
    run.lose_power()
    run.restart(message.target)


def is_followed_by_a_restart(run, message):
    run.deliver(message)
    run.restart(message.target)


def is_the_last_for_long(run, message):
    run.deliver(message)
    long_outage(run)


def is_the_last_for_many_retries(run, message):
    run.deliver(message)
    kiosk, _ = run.history[-1].argument
    run.partition([[kiosk, "ann"]])
    outlast_timers(run, ["ann"])
    blackout(run)  # a kiosk that waits in its handler could not clear so many retries in time


def long_outage(run):
    run.partition([name] for name in (*KIOSKS, *CUSTOMERS))
    outlast_timers(run, KIOSKS)


def blackout(run):
    for kiosk in KIOSKS:
        run.restart(kiosk)


def many_blackouts(run):
    for _ in range(BLACKOUTS):
        blackout(run)


def echo(run, lost=None):
    """Deliver old messages between kiosks again, in any order."""
    old = [message for message in run.memo["messages"] if message is not lost]
    for message in random.Random(run.seed).sample(old, min(len(old), ECHOES)):
        run.duplicate(message)
    run.sleep(0.2)


MISHAPS = {
    "a message between kiosks is lost": is_lost,
    "a message is lost, and all kiosks restart": is_lost_in_a_blackout,
    "a kiosk loses power while it handles a message": is_not_saved,
    "a kiosk loses power just after a message": is_followed_by_a_restart,
    "the network fails for a long time": is_the_last_for_long,
}

# -- The runs


def crowd(run):
    for _ in range(run.network.seats):
        order_everywhere(run)
        run.stabilize()


def last_seat(run):
    sell(run, ["beta"], run.network.seats - 1)
    order_everywhere(run)
    run.stabilize()


def repeated_orders(run, kiosks, count):
    """Repeat the first orders after more sales, after a blackout, and when the hall is full."""

    def repeat():
        for sale in run.history[:6]:
            run.request("ann", "buy", *sale.argument)
            run.stabilize()

    sell(run, kiosks, count)
    repeat()
    blackout(run)
    repeat()
    sell(run, kiosks, len(unsold(run)))
    repeat()


def one_mishap(run, mishap, position):
    """Strike one message while a kiosk has a queue. Then the customers move to another kiosk."""
    busy, other = ("beta", "gamma") if position % 2 else ("gamma", "alpha")
    for number, message in enumerate(messages_of_a_queue(run, busy)):
        if number == position:
            mishap(run, message)
            break
        run.deliver(message)
    sell_out(run, other)


def old_messages(run, kiosks, *, restarts):
    for kiosk in kiosks:
        sell(run, [kiosk], len(unsold(run)) // 2)
        if restarts:
            blackout(run)
        echo(run)
    sell_out(run, kiosks[0])


def run_dry(run, kiosk):
    """Sell at a kiosk until it cannot serve a customer alone; return what it has sent the others for that order."""
    while unsold(run):
        before = len(run.memo["messages"])
        order(run, "ann", kiosk)
        run.deliver_all(["ann", kiosk], ["ann", kiosk])
        needs_help = bool(waiting(run))
        run.stabilize()
        if needs_help:
            return [message for message in run.memo["messages"][before:] if message.source == kiosk]
    return []


def very_old_messages(run):
    """Repeat the first messages and orders after many exchanges and a long outage, and again after many restarts."""
    requests = []
    for kiosk, peer in permutations(("beta", "gamma")):
        requests += [message for message in run_dry(run, kiosk) if message.target == peer][:1]
    oldest = run.memo["messages"][:ECHOES]
    for message in requests * EXCHANGES:
        run.duplicate(message)
        run.sleep(0.1)
    for interlude in (long_outage, many_blackouts):
        interlude(run)
        run.stabilize()
        for message in oldest:
            run.duplicate(message)
        run.request("ann", "buy", *run.history[0].argument)
        run.stabilize()
    sell_out(run, "alpha")


def rough_night(run):
    chance = random.Random(run.seed)
    for kiosk in chance.sample(KIOSKS, len(KIOSKS)):
        for message in messages_of_a_queue(run, kiosk, ticks=70):
            if chance.random() < 0.25:
                chance.choice([is_lost, is_lost_in_a_blackout, is_followed_by_a_restart])(run, message)
            else:
                run.deliver(message)
        run.stabilize()
        echo(run)
    sell_out(run, chance.choice(KIOSKS))


def apart(run):
    run.partition(zip(CUSTOMERS, KIOSKS, strict=True))
    for _ in range(2 * run.network.seats):
        order_everywhere(run)
        run.sleep(1)
    sell_out(run, "beta")


def alone_from_the_start(run):
    run.partition(zip(CUSTOMERS, KIOSKS, strict=True))
    wanted = SHARE * len(KIOSKS)
    served = Counter()
    while served.total() < wanted and run.time < SHARE_SECONDS:
        for customer, kiosk in zip(CUSTOMERS, KIOSKS, strict=True):
            if served[customer] < SHARE:
                order(run, customer, kiosk)
        run.sleep(0.1)
        served = Counter(one.client for one in run.history if one.outcome == "ok")
    return {UNSERVED: wanted - served.total()}


def whole_sale(run, kiosks, label):
    sell(run, kiosks, run.network.seats)
    return {label: len(run.memo["messages"])}


SCENARIOS = (
    DirectedRun("customers come to all kiosks together", crowd),
    *(DirectedRun("all customers come to one kiosk", partial(sell_out, kiosk=one)) for one in KIOSKS),
    DirectedRun("three customers want the last seat", last_seat, {"seats": 3}),
    DirectedRun("orders are repeated", partial(repeated_orders, kiosks=KIOSKS, count=3)),
    DirectedRun("orders are repeated", partial(repeated_orders, kiosks=["beta"], count=5)),
    DirectedRun("the kiosks cannot reach each other", apart),
    *(
        DirectedRun(title, partial(one_mishap, mishap=mishap, position=position))
        for title, mishap in MISHAPS.items()
        for position in range(6)
    ),
    *(
        DirectedRun(
            "old messages arrive again",
            partial(old_messages, kiosks=kiosks, restarts=restarts),
            {"seats": 18},
        )
        for kiosks in (KIOSKS, KIOSKS[::-1])
        for restarts in (False, True)
    ),
    *(
        DirectedRun(
            "a message is lost, and old ones arrive again",
            partial(one_mishap, mishap=is_lost_among_old_ones, position=position),
            {"seats": 12},
        )
        for position in range(4, 10)
    ),
    DirectedRun("a larger hall sells out under many faults", rough_night, {"seats": 75}),
    DirectedRun("old orders are repeated", partial(repeated_orders, kiosks=["beta"], count=290), FULL_SIZE),
)
#: These follow the measured runs, whose seeds, and so whose costs, depend on their position.
LONG_RUNS = (
    DirectedRun(
        "a customer keeps trying at a kiosk that is cut off",
        partial(one_mishap, mishap=is_the_last_for_many_retries, position=0),
    ),
    DirectedRun("very old messages arrive again", very_old_messages, {"seats": 36}),
)
MEASURED = (
    DirectedRun("each kiosk is cut off from the start", alone_from_the_start, FULL_SIZE, measures=True),
    DirectedRun("demand is even", partial(whole_sale, kiosks=KIOSKS, label=EVEN), FULL_SIZE, measures=True),
    DirectedRun(
        "all come to gamma", partial(whole_sale, kiosks=["gamma"], label=SKEWED), FULL_SIZE, measures=True
    ),
)
#: Small halls, so that the kiosks run out of seats while there are faults. A search fires the customers' timeouts
#: early, so a kiosk may need long for its backlog.
SEARCHES = ({"seats": 6, "deadline": 90}, {"seats": 12, "deadline": 90})
