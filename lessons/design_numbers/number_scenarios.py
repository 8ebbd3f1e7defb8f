"""The directed runs. None of them assumes which messages the kiosks send, or when they save."""

from functools import partial

from number_rules import CUSTOMERS, KIOSKS

from superlearner.teaching import DirectedRun
from superlearner.teaching.protocols import outlast_timers

#: More tickets than fit between two kiosks' first numbers, or into a kiosk's part of what a restart adds to the bound.
QUEUE = 300
#: Enough restarts to use up the bound's initial allowance, at three numbers too many each.
RESTARTS = 175
#: The most old messages that arrive again together.
ECHOES = 12
#: The most messages that are delivered for one ticket before time passes.
DELIVERIES = 20
#: A queue takes no time, so its messages must not count as a flood.
BURST = {"max_rate": 100_000}
MESSAGES = "Messages between kiosks"
WRITES = "Disk writes for 900 tickets"


def take(run, kiosk, after_delivery=lambda: None):
    """Let Ann take a ticket, in no time if the kiosks need no timer for it."""
    run.request("ann", "ticket", kiosk)
    for _ in range(DELIVERIES):
        if run.deliver_all(limit=1):
            after_delivery()
        if run.history[-1].outcome == "ok":
            return
    run.stabilize()


def take_everywhere(run):
    for kiosk in KIOSKS:
        take(run, kiosk)


def blackout(run):
    for kiosk in KIOSKS:
        run.restart(kiosk)


def ask_everywhere(run):
    """Send each customer who is not waiting to their own kiosk."""
    waiting = {one.client for one in run.history if one.outcome != "ok"}
    for customer, kiosk in zip(CUSTOMERS, KIOSKS, strict=True):
        if customer not in waiting:
            run.request(customer, "ticket", kiosk)


def take_among_old_messages(run):
    """At each kiosk, let the oldest messages from the others arrive again just after a customer's request."""
    for kiosk in KIOSKS:
        run.request("ann", "ticket", kiosk)
        for message in [one for one in run.memo["messages"] if one.target == kiosk][:ECHOES]:
            run.duplicate(message)
        run.stabilize()
        take(run, kiosk)


def together(run):
    ask_everywhere(run)
    run.stabilize()


def cut_off(run):
    take_everywhere(run)
    run.partition(zip(CUSTOMERS, KIOSKS, strict=True))
    ask_everywhere(run)
    run.sleep(30)
    run.stabilize()
    take_everywhere(run)


def long_outage(run):
    """Outlast the kiosks' own timers, and then those of the customers who keep asking."""
    take_everywhere(run)
    run.partition(zip(CUSTOMERS, KIOSKS, strict=True))
    outlast_timers(run, KIOSKS)
    ask_everywhere(run)
    outlast_timers(run, CUSTOMERS)
    blackout(run)  # a kiosk that waits in its handler could not clear so many retries in time
    run.stabilize()
    take_among_old_messages(run)


def many_restarts(run, kiosk):
    take(run, kiosk)
    take_everywhere(run)
    for count in (1, 1, 2, 0, 1, 3, *[0] * 20, 1):
        run.restart(kiosk)
        for _ in range(count):
            take(run, kiosk)
    blackout(run)
    take_everywhere(run)


def restart_after_each_ticket(run):
    """Waste as many numbers as possible, so that even a small excess over the bound adds up."""
    for _ in range(RESTARTS):
        run.request("ann", "ticket", "gamma")
        run.stabilize()
        run.restart("gamma")


def long_queue(run, kiosk):
    take_everywhere(run)
    for _ in range(QUEUE):
        take(run, kiosk)
    take_among_old_messages(run)
    blackout(run)
    take_among_old_messages(run)


def restarts_after_a_long_queue(run):
    """A kiosk may reserve more numbers at a time once it has been busy."""
    long_queue(run, "gamma")
    restart_after_each_ticket(run)


def cut_at_a_write(run, write, *, lost):
    """Sell until a write of the kiosks, and cut the power during it or just after it."""
    target = run.writes + write
    victims = []

    def cut():
        if run.writes >= target and not victims:
            victims.append((lost and run.lose_power()) or run.steps[-1].member)
            run.restart(victims[0])

    while not victims and len(run.history) < QUEUE:
        take(run, "beta", cut)
    take_everywhere(run)


def ordinary_day(run):
    for _ in range(QUEUE):
        together(run)
    return {MESSAGES: len(run.memo["messages"]), WRITES: run.writes}


SCENARIOS = (
    DirectedRun("three customers arrive together", together),
    *(DirectedRun(f"{one} restarts again and again", partial(many_restarts, kiosk=one)) for one in KIOSKS),
    DirectedRun("a kiosk restarts after each ticket", restart_after_each_ticket, BURST),
    DirectedRun("the kiosks cannot reach each other", cut_off),
    *(
        DirectedRun(f"the power fails {when} a write", partial(cut_at_a_write, write=write, lost=lost), BURST)
        for write in (1, 2, 3)
        for when, lost in (("during", True), ("just after", False))
    ),
    *(DirectedRun("one kiosk has a long queue", partial(long_queue, kiosk=one), BURST) for one in KIOSKS[:2]),
    DirectedRun("a kiosk has a long queue, and then keeps restarting", restarts_after_a_long_queue, BURST),
    DirectedRun("the kiosks cannot reach each other for a long time", long_outage),
)
MEASURED = DirectedRun("each kiosk issues 300 tickets", ordinary_day, measures=True)
#: A search fires the customers' timeouts early, so a kiosk may need long for its backlog.
SEARCHES = ({"deadline": 90},)
