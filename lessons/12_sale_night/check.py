"""The questions of lesson 12: pure functions of what was recorded."""

from charge_challenge import CHALLENGE

from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Explore,
    Mismatch,
    Mistake,
    Prediction,
    Raised,
    Recall,
    finders,
)
from superlearner.teaching.grading.schedules import Fault

HALF = Recall(
    id="half",
    question="Lesson 11: a partition splits four nodes two and two. Where may a new hall start?",
    choices={"one": "On one side.", "both": "On both sides.", "none": "On neither."},
    right="none",
    why="Two of four is not a majority.",
)
STORED = Recall(
    id="stored",
    question="Lesson 6: when must a sale be stored, so that nothing paid is lost?",
    choices={"before": "Before it is confirmed.", "after": "Soon after.", "end": "When the hall stops."},
    right="before",
    why="A process can crash right after it replies.",
)


def paid(seen):
    """Return how often Ann has paid, by the number of the receipt that came after hers."""
    last = seen.calls[-1].value if seen.calls else None
    choice = {"receipt 1": "never", "receipt 2": "once", "receipt 3": "twice"}.get(last)
    if choice is None:
        return None
    # The replay rests on the last piece of evidence, which should be Ann's.
    *anns, next_customer = seen.calls
    return choice, [*seen.of("fault_injected"), next_customer, *anns]


def after_two_losses(seen):
    lost = seen.of("node_lost")
    last = seen.calls[-1].value if seen.calls else None
    choice = {"seat 1": "one", "seat 2": "two"}.get(last)
    return (
        (choice, [*lost, *seen.of("sandbox_restarted"), seen.calls[-1]]) if len(lost) > 1 and choice else None
    )


ANN = Prediction(
    id="ann",
    question="The hall freezes after Ann has paid. She is asked to try again, and does. How often is she charged?",
    choices={"never": "Not at all.", "once": "Once.", "twice": "Twice."},
    happened=paid,
    why="The fault was in the hall, but the damage is in the payment service.",
)
REPAIR = Prediction(
    id="repair",
    question="The hall has sold one seat. Its node dies, and so does the node that it fails over to. What is "
    "sold next?",
    choices={
        "one": "Seat 1: no replica is left.",
        "none": "Nothing: it stays down.",
        "two": "Seat 2: the sale survived.",
    },
    happened=after_two_losses,
    why="Another replica of the checkpoint was left, and killed nodes restart.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))
AGAIN = " again"
CRASHES = ("kill_process", "kill_sandbox", "lose_reply")


class Rush(tuple):
    """Orders that are placed at the same time. Faults strike while they are served."""

    __slots__ = ()

    def __str__(self):
        return " and ".join(self)


NIGHTS = (
    Explore(
        ("order 8", Rush(["order 2"]), "order 6", "order 2 again"), runs=45, faults=CRASHES, during="order 2"
    ),
    Explore(("order 1", Rush(["order 2"]), "order 3", "order 1 again"), runs=65, during="order 2"),
    Explore(
        ("order 5", Rush(["order 12", "order 3", "order 12 again"]), "order 5 again"),
        runs=30,
        seed=1,
        during="orders 12 and 3",
    ),
    Explore(
        ("order 7", Fault("kill_node", "hall"), "order 4", Rush(["order 7 again"]), "order 9"),
        runs=20,
        seed=2,
        during="the repeated order 7",
    ),
)
#: An order arrives while a service is unreachable, so that the kiosk's call to it waits or fails.
OUTAGES = {
    seed: ("order 1", Fault("freeze", service), "order 2", "order 3")
    for seed, service in enumerate(("payments", "hall"), 1)
}


def sale_night(trial, steps):
    trial.run(trial.given, trial.start, timeout=20, returns=False)
    customer = {"attempts": 5, "timeout": 5}  # after an error a customer retries, with the same order number
    for step in steps:
        if isinstance(step, str):
            trial.call("kiosk/kiosk", step.removesuffix(AGAIN), step, **customer)
            continue
        customer["timeout"] = 60  # a recovery takes longer
        if isinstance(step, Fault):
            step.strike(trial)
            if step.kind == "kill_node":
                trial.wait("node_joined")  # one node at a time is down
            continue
        with trial.explored():
            trial.call_concurrently("kiosk/kiosk", {one: one.removesuffix(AGAIN) for one in step}, **customer)
    trial.call("hall/Hall", "buy", "hall", timeout=30, request_id="the last one", probe=True)
    trial.call("payments/Payments", "pay", "payments", timeout=30, request_id="the last one", probe=True)


def replies(seen):
    """Return each order with the reply that its customer finally got; a repeated order appears twice."""
    return [
        (label.removesuffix(AGAIN), got) for label, got in seen.answers.items() if label.startswith("order ")
    ]


def totals(seen):
    """Return the seats sold and the payments taken, from the numbers that the check itself got afterwards."""
    return [int(seen.answers[name].split()[-1]) - 1 for name in ("hall", "payments")]


def promises_kept(orders, tickets, seats, payments):
    """The invariants: each order has one seat of its own, which the hall sold, and was charged once."""
    sold = [f"seat {number}" for number in range(1, seats + 1)]
    return sorted(tickets) == sorted(sold) and orders == seats == payments


def all_served(seen):
    failed = any(isinstance(reply, Raised) for _, reply in replies(seen))
    return None if failed else night(promises_kept)(seen)


def night(condition, sandbox=None, *, forgot=None):
    """Find a run in which `condition(number of orders, tickets, seats sold, payments)` holds.

    The evidence is the faults, the restarts of `sandbox`, and the relevant sales. If `forgot` is True or False, that
    sandbox must or must not have restarted.
    """

    def found(seen):
        orders = {order for order, _ in replies(seen)}
        held = dict.fromkeys((order, str(got)) for order, got in replies(seen) if not isinstance(got, Raised))
        tickets = [ticket for _, ticket in held]
        seats, payments = totals(seen)
        again = [event for event in seen.of("sandbox_restarted") if event.sandbox == sandbox]
        if not condition(len(orders), tickets, seats, payments) or forgot not in (None, bool(again)):
            return None
        sales = [call for call in seen.calls if call.subject == "kiosk/kiosk"]
        twice = next((ticket for ticket in tickets if tickets.count(ticket) > 1), None)
        if twice is not None:  # what lies between the two buyers is enough
            first, *later = [call for call in sales if call.value == twice]
            second = next(call for call in later if call.argument != first.argument)
            events = [*seen.of("fault_injected"), *again]
            return [
                first,
                *(event for event in events if first.invoked < event.at < second.completed),
                second,
            ]
        return [*seen.of("fault_injected"), *again, *sales]

    return found


def reset_by_a_crash(seen):
    """Find a service that its supervisor restarted from `init`, in a night that broke a promise."""
    resets = [event for event in seen.of("restart_scheduled") if event.name in ("Hall", "Payments")]
    if not resets or all_served(seen) is not None:
        return None
    crashes = [event for event in seen.of("process_exited", resets[0].name) if event.at <= resets[0].at]
    sales = [call for call in seen.calls if call.subject == "kiosk/kiosk" and call.outcome == "ok"]
    before = [call for call in sales if call.completed <= resets[0].at]
    return [*before[-1:], *crashes[-1:], resets[0], *sales[len(before) :][:1]]


def without_a_seat(seen):
    """Find the first customer whose reply is not a ticket; the evidence includes the faults before it."""
    for call in seen.calls:
        if call.subject == "kiosk/kiosk" and call.outcome == "ok" and not str(call.value).startswith("seat "):
            return [*(event for event in seen.of("fault_injected") if event.at < call.invoked), call]
    return None


def unserved(seen):
    """Find a customer who gave up after a fault."""
    faults = [*seen.of("fault_injected"), *finders.killed(seen)]
    is_disturbed = any(event.kind != "restart_scheduled" for event in faults)
    if not is_disturbed or not any(isinstance(reply, Raised) for _, reply in replies(seen)):
        return None
    return [*faults, *[call for call in seen.calls if call.outcome != "ok"][-1:]]


def mismatches(seen):
    for call in seen.calls:
        if call.subject == "kiosk/kiosk" and call.outcome == "ok" and not str(call.value).startswith("seat "):
            yield finders.wrong_reply(
                "A customer gets a seat or an error.", call, f"a seat for {call.argument}"
            )
    for order, reply in replies(seen):
        if isinstance(reply, Raised):
            yield Mismatch(
                "A customer who retries is served.",
                f"a seat for {order}",
                f"five errors, the last a {reply.type}",
            )
    orders = len(dict(replies(seen)))
    seats, payments = totals(seen)
    tickets = ", ".join(
        f"{order}: {seat}" for order, seat in dict.fromkeys((order, str(got)) for order, got in replies(seen))
    )
    service = "payments/Payments" if payments != orders else "hall/Hall"
    yield Mismatch(
        "Each order has one seat of its own, which the hall has sold, and is charged once.",
        f"tickets for the seats 1 to {orders}, {orders} seats sold and {orders} payments",
        f"{tickets}. Seats sold: {seats}. Payments: {payments}. "
        f"{finders.request_ids(seen, service, until=seen.calls[-2].invoked)}",
    )


SHOP = Exercise(
    id="shop",
    title="Sale night",
    script=sale_night,
    schedule=ORDERS,
    schedules=OUTAGES,
    explore=NIGHTS,
    needs_cluster=True,
    defines="open_shop",
    passed=all_served,
    mismatches=mismatches,
    praise="All three promises held in every one of these nights.",
    mistakes=(
        Mistake(
            "no-seat",
            without_a_seat,
            "A customer got neither a seat nor an error, and went home. If they had paid, their money is lost.",
            'Look at what the customer got. The kiosk must pass on the hall\'s reply to "buy", and must not turn an '
            "error into a reply: customers retry only after an error.",
            {
                '        ticket = await call(shop["hall"], "buy", timeout=20, request_id=order)\n': """\
        try:
            ticket = await call(shop["hall"], "buy", timeout=1, request_id=order)
        except sl.CallTimeout:
            return Reply("Please try again.", shop)
"""
            },
        ),
        Mistake(
            "unserved",
            unserved,
            "A customer retried five times, and got only errors.",
            "Every part of the shop must come back after a fault, and find the others again. Which one did not?",
            {'name="kiosk")': 'name="kiosk", restart="temporary")'},
        ),
        Mistake(
            "reset",
            reset_by_a_crash,
            "The second promise is broken: a service crashed, and forgot sales that it had confirmed.",
            "Its supervisor restarted it from `init`, and the next checkpoint overwrote the good one. Which option of "
            "`child` restarts it from its checkpoint instead?",
            {'name="Hall", recover=True': 'name="Hall"'},
        ),
        Mistake(
            "same-seat",
            night(lambda _orders, tickets, *_: len(set(tickets)) < len(tickets), "hall", forgot=False),
            "The first promise is broken: two customers have the same seat.",
            "The hall never restarted, so it has forgotten nothing. Does each order reach it with its own "
            "request id, and does the kiosk pass on the hall's reply?",
            {'"buy", timeout=20, request_id=order': '"buy", timeout=20, request_id="buy"'},
        ),
        Mistake(
            "two-buyers",
            night(lambda _orders, tickets, *_: len(set(tickets)) < len(tickets), "hall", forgot=True),
            "The first promise is broken: two customers have the same seat.",
            "After its restart, the hall did not know about all its sales. What must be stored before it replies?",
            {'"hall", checkpoint=stored': '"hall"'},
        ),
        Mistake(
            "not-charged",
            night(lambda orders, _tickets, _seats, payments: payments < orders, "payments", forgot=False),
            "There are fewer payments than orders.",
            "The payment service never restarted, so it has forgotten nothing. Does each order reach it with "
            "its own request id?",
            {'"pay", timeout=20, request_id=order': '"pay", timeout=20, request_id="pay"'},
        ),
        Mistake(
            "forgotten",
            night(lambda orders, _tickets, _seats, payments: payments < orders, "payments", forgot=True),
            "The second promise is broken: a customer has a seat, but the payment service has no record of it.",
            "Either it forgot a receipt when it restarted, or the kiosk ignored a failed payment. Is the service as "
            "durable as the hall?",
            {'"payments", checkpoint=stored': '"payments"'},
        ),
        Mistake(
            "charged-twice",
            night(lambda orders, _tickets, _seats, payments: payments > orders, "payments"),
            "The third promise is broken: there are more payments than orders.",
            "An order arrived twice. How can the payment service recognise a retry, even after the kiosk has "
            "restarted?",
            {'"pay", timeout=20, request_id=order': '"pay", timeout=20'},
        ),
        Mistake(
            "empty-seat",
            night(lambda orders, _tickets, seats, _payments: seats > orders, "hall"),
            "More seats were sold than there were orders: one stays empty, and nobody else can buy it.",
            "An order reached the hall more than once. Does it carry the same request id each time, even after the "
            "kiosk has restarted?",
            {'"buy", timeout=20, request_id=order': '"buy", timeout=20'},
        ),
        Mistake(
            "wrong-seat",
            night(
                lambda orders, tickets, *sold: (
                    len(tickets) >= orders and not promises_kept(orders, tickets, *sold)
                ),
                "hall",
            ),
            "The first promise is broken: the customers' tickets are not the seats that the hall sold.",
            "Only the hall knows which seat an order has. Does the kiosk always pass on its reply?",
            {"Reply(ticket,": 'Reply(order.replace("order", "seat"),'},
        ),
    ),
    hints=(
        "Lesson 6: store before you reply, and use `recover=True` to keep the state when a process crashes.",
        "Lesson 7: a `call` with the order number as its `request_id` is safe to retry.",
    ),
)

CHART = ChartQuestion(
    id="loss",
    question="Which test tells the shop with request ids from the shop without them?",
    choices={
        "lossy": "One that loses replies, even just one in five.",
        "any": "Any test with twenty orders.",
        "extreme": "Only one that loses half of the replies.",
    },
    right="lossy",
    why="At 0 % both lines are at zero, so the broken shop passes. A test finds only the bugs whose faults it "
    "injects.",
)

QUESTIONS = (HALF, STORED, ANN, REPAIR, SHOP, CHALLENGE, CHART)
