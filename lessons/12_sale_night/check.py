"""The questions of lesson 12: pure functions of what was recorded."""

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.check import Raised
from superlearner.teaching.schedules import Fault, schedule

HALF = Recall(
    id="half",
    question="Lesson 11: four nodes, and a cut leaves two on each side. Where may a hall be opened?",
    choices={"one": "On one side.", "both": "On both sides.", "none": "On neither."},
    right="none",
    why="Two of four is not more than half.",
)
STORED = Recall(
    id="stored",
    question="Lesson 6: when must a sale be stored, so that nothing paid is lost?",
    choices={"before": "Before it is confirmed.", "after": "Soon after.", "end": "When the hall stops."},
    right="before",
    why="A process may die right after its answer.",
)


def paid(seen):
    """Return how often Ann has paid, by the number of the receipt that came after hers."""
    last = seen.calls[-1] if seen.calls else None
    choice = {"receipt 1": "never", "receipt 2": "once", "receipt 3": "twice"}.get(last and last.value)
    return (choice, [*seen.of("fault_injected"), *seen.calls]) if choice else None


def after_two_losses(seen):
    lost, last = seen.of("node_lost"), seen.calls[-1].value if seen.calls else None
    choice = {"seat 1": "one", "seat 2": "two"}.get(last)
    return (
        (choice, [*lost, *seen.of("sandbox_restarted"), seen.calls[-1]]) if len(lost) > 1 and choice else None
    )


ANN = Prediction(
    id="ann",
    question="The hall freezes after Ann has paid. She is asked to try again, and does. How often has she paid?",
    choices={"never": "Not at all.", "once": "Once.", "twice": "Twice."},
    happened=paid,
    why="The fault was in the hall, and the damage is at the payments.",
)
REPAIR = Prediction(
    id="repair",
    question="The hall has sold one seat. Its node dies, and at once the next node that it is on. What is sold next?",
    choices={"one": "Seat 1: the copy is used up.", "none": "Nothing: two are too many.", "two": "Seat 2."},
    happened=after_two_losses,
    why="There was one more copy, and killed nodes come back.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))


def sale_night(trial, steps):
    trial.run(trial.given, trial.start, timeout=20, returns=False)
    patience = 5  # a repair takes longer
    for step in steps:
        if isinstance(step, Fault):
            step.strike(trial)
            patience = 60
            continue
        for _ in range(5):  # after an error the customer comes again, with the same order number
            if not isinstance(trial.call("kiosk/kiosk", step, step, timeout=patience), Raised):
                break
            trial.until(lambda: not trial.cluster.chaos.faults(), timeout=10)
    trial.until(lambda: not trial.cluster.chaos.faults(), timeout=10)
    trial.call("hall/Hall", "buy", "hall", timeout=30, request_id="the last one")
    trial.call("payments/Payments", "pay", "payments", timeout=30, request_id="the last one")


def night(condition, sandbox=None, *, forgot=None):
    """Find nights whose orders, tickets, and numbers of sold seats and payments fulfil a condition.

    Told are the faults, what they did to a sandbox, and the sales that count. With `forgot` the sandbox must have been
    started again, or must not.
    """

    def found(seen):
        orders = [step for step in seen.steps if step in ORDERS]
        tickets = [seen.answers[order] for order in orders if not isinstance(seen.answers[order], Raised)]
        seats, payments = (int(seen.answers[name].split()[-1]) - 1 for name in ("hall", "payments"))
        again = [event for event in seen.of("sandbox_restarted") if event.sandbox == sandbox]
        if not condition(len(orders), tickets, seats, payments) or forgot not in (None, bool(again)):
            return None
        sales = [call for call in seen.calls if call.subject == "kiosk/kiosk"]
        twice = next((ticket for ticket in tickets if tickets.count(ticket) > 1), None)
        if twice is not None:  # what lies between the two buyers is enough
            first, second = [call for call in sales if call.value == twice][:2]
            events = [*seen.of("fault_injected"), *again]
            return [
                first,
                *(event for event in events if first.invoked < event.at < second.completed),
                second,
            ]
        last = [call for call in seen.calls[-2:] if call.subject.startswith(f"{sandbox}/")]
        return [*seen.of("fault_injected"), *again, *sales, *last]

    return found


def without_a_seat(seen):
    """Find customers who got an answer that is no ticket; told are the faults before the first of them."""
    for call in seen.calls:
        if call.subject == "kiosk/kiosk" and call.outcome == "ok" and not str(call.value).startswith("seat "):
            return [*(event for event in seen.of("fault_injected") if event.at < call.invoked), call]
    return None


SHOP = Exercise(
    id="shop",
    title="Sale night",
    script=sale_night,
    schedule=ORDERS,
    schedules={seed: schedule(seed, ORDERS, ("hall", "payments"), "kiosk") for seed in range(1, 11)},
    needs_cluster=True,
    defines="open_shop",
    passed=night(lambda orders, tickets, *sold: len(set(tickets)) == orders == sold[0] == sold[1]),
    praise="All three promises were kept, in each of these nights.",
    mistakes=(
        Mistake(
            "no-seat",
            without_a_seat,
            "A customer got neither a seat nor an error, and went home. Whoever has paid by then has lost the money.",
            "Customers come again after an error, and after no other answer. What does your kiosk do with an error?",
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
            "same-seat",
            night(lambda _orders, tickets, *_: len(set(tickets)) < len(tickets), "hall", forgot=False),
            "The first promise is broken: two customers have the same seat.",
            "The hall was never started again, so it has forgotten nothing. Does each order reach it, with a number of "
            "its own?",
            {'"buy", timeout=20, request_id=order': '"buy", timeout=20, request_id="buy"'},
        ),
        Mistake(
            "two-buyers",
            night(lambda _orders, tickets, *_: len(set(tickets)) < len(tickets), "hall", forgot=True),
            "The first promise is broken: two customers have the same seat.",
            "After its restart the hall did not know all that it had sold. What must be stored before it answers?",
            {'"hall", checkpoint=stored': '"hall"'},
        ),
        Mistake(
            "not-charged",
            night(lambda orders, _tickets, _seats, payments: payments < orders, "payments", forgot=False),
            "There are fewer payments than orders.",
            "The payments were never started again, so they have forgotten nothing. Does each order reach them, with a "
            "number of its own?",
            {'"pay", timeout=20, request_id=order': '"pay", timeout=20, request_id="pay"'},
        ),
        Mistake(
            "forgotten",
            night(lambda orders, _tickets, _seats, payments: payments < orders, "payments", forgot=True),
            "The second promise is broken: a customer has paid, and the payments know nothing of it.",
            "They have told a receipt number, and then forgotten it. What did you do for the hall?",
            {'"payments", checkpoint=stored': '"payments"'},
        ),
        Mistake(
            "charged-twice",
            night(lambda orders, _tickets, _seats, payments: payments > orders, "payments"),
            "The third promise is broken: there are more payments than orders.",
            "An order came twice, since its first answer was lost. How can the payments recognise it?",
            {'"pay", timeout=20, request_id=order': '"pay", timeout=20'},
        ),
        Mistake(
            "empty-seat",
            night(lambda orders, _tickets, seats, _payments: seats > orders, "hall"),
            "More seats were sold than there were orders: one stays empty, and nobody else can buy it.",
            "The payments recognise an order that comes again. Does the hall?",
            {'"buy", timeout=20, request_id=order': '"buy", timeout=20'},
        ),
    ),
    hints=(
        "Lesson 6: store before you answer.",
        "Lesson 7: a `call` that has the number of the order as its `request_id` can be sent again.",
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

QUESTIONS = (HALF, STORED, ANN, REPAIR, SHOP, CHART)
