"""The customers, and the requirements. These read only the customers' history and the simulator's counts."""

import asyncio
from contextlib import suppress

from superlearner.errors import CallTimeout
from superlearner.otp import call
from superlearner.teaching.protocols import LATENCY, text_of
from superlearner.testing import Cell, Contradiction, Network, Row

__tracebackhide__ = True

KIOSKS = ("alpha", "beta", "gamma")
CUSTOMERS = ("ann", "bob", "cy")
#: By how much the bound on the numbers grows.
PER_REQUEST = 10
PER_RESTART = 500
DEADLINE = 15
#: How many of the latest tickets the picture has.
DRAWN = 8


class Customer:
    """Asks one kiosk until it replies with a number."""

    def __init__(self, name, kiosks):
        pass

    async def ticket(self, kiosk):
        while True:
            with suppress(CallTimeout):
                number = await call(kiosk, "ticket", timeout=1)
                if number is not None:
                    return number
                await asyncio.sleep(0.2)


def is_request(message):
    """Return whether an arrival raises the bound. A duplicate does, since it may be a request that was passed on."""
    is_duplicate = message.deliveries > 1 or (message.related and message.related.kind == message.kind)
    return message.source in CUSTOMERS or (is_duplicate and message.target in KIOSKS)


def tally(run):
    """Count the requests and the restarts, and collect the messages between kiosks."""
    counts = run.memo.setdefault("counts", {"requests": 0, "restarts": 0})
    if run.received and is_request(run.received):
        counts["requests"] += 1
    run.memo.setdefault("messages", []).extend(
        one for one in run.sent if one.source in KIOSKS and one.target in KIOSKS and one.source != one.target
    )
    kind = run.steps[-1].kind if run.steps else "start"
    if kind == "restart":
        counts["restarts"] += 1
    elif kind == "stabilize":  # it restarts the kiosks that were down
        counts["restarts"] += len(KIOSKS) - run.memo["running"]
    run.memo["running"] = len(run.states)


def valid(run):
    """Require that a ticket number is an integer, and not negative."""
    if (ticket := run.returned) and not (type(ticket.value) is int and ticket.value >= 0):
        raise AssertionError(f"{ticket.argument} replied {text_of(ticket.value)}.")


def unique(run):
    """Require that no two tickets have the same number."""
    if ticket := run.returned:
        number = ticket.value
        if first := run.memo.get(("number", number)):
            raise Contradiction(
                f"{ticket.client} got number {number} from {ticket.argument}, "
                f"and {first.client} had got it from {first.argument}.",
                look=[(ticket.argument, number), (first.argument, number)],
            )
        run.memo["number", number] = ticket


def increasing(run):
    """Require that a customer gets a higher number than those who had left that kiosk before."""
    if ticket := run.returned:
        kiosk = ticket.argument
        earlier = run.memo.setdefault(("tickets", kiosk), [])
        for one in earlier:
            if one.value > ticket.value and one.completed < ticket.invoked:
                raise Contradiction(
                    f"{kiosk} issued number {ticket.value} after number {one.value}.",
                    look=[(kiosk, ticket.value), (kiosk, one.value)],
                )
        earlier.append(ticket)


def short(run):
    """Require that a number is below 500, plus 10 for each request and 500 for each restart so far."""
    if ticket := run.returned:
        counts = run.memo["counts"]
        bound = PER_REQUEST * counts["requests"] + PER_RESTART * (counts["restarts"] + 1)
        if ticket.value >= bound:
            raise Contradiction(
                f"{ticket.argument} issued number {ticket.value}, and the bound was {bound} "
                f"(requests: {counts['requests']}, restarts: {counts['restarts']}).",
                look=[(ticket.argument, ticket.value)],
            )


def served(run):
    """Require that, without faults, every customer gets a ticket in time."""
    for one in run.history:
        assert one.outcome == "ok", f"{one.client} is still waiting at {one.argument}."


def tickets(run):
    """Draw the latest tickets, and any earlier one with the number of one of them."""
    issued = [one for one in run.history if type(one.value) is int]
    issued.sort(key=lambda one: one.completed)
    latest = {one.value for one in issued[-DRAWN:]}
    for tone, kiosk in enumerate(KIOSKS, 1):
        holders = {}
        for one in issued:
            if one.argument == kiosk and one.value in latest:
                holders.setdefault(one.value, []).append(one.client)
        cells = {number: Cell(", ".join(names), tone=tone) for number, names in holders.items()}
        yield Row(kiosk, cells, heading="number")


def network(kiosk):
    return Network(
        kiosk,
        KIOSKS,
        disk=True,
        clients=dict.fromkeys(CUSTOMERS, Customer),
        workload=lambda chance, _number: ("ticket", chance.choice(KIOSKS)),
        always=[tally, valid, unique, increasing, short],
        eventually=[served],
        deadline=DEADLINE,
        latency=LATENCY,
        picture=tickets,
    )
