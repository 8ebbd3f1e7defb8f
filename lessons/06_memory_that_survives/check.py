"""The questions of lesson 6: pure functions of what was recorded."""

from contextlib import ExitStack, nullcontext
from itertools import combinations

from order_challenge import CHALLENGE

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

FUSE = Recall(
    id="fuse",
    question="Lesson 5: with three restarts allowed, a child fails a fourth time. What does its supervisor do?",
    choices={
        "again": "It restarts the child one more time.",
        "without": "It keeps running without that child.",
        "ends": "It stops all its children and exits.",
    },
    right="ends",
    why="The restart intensity is exceeded, so the failure escalates to the next level.",
)
BOOK = Recall(
    id="book",
    question="Lesson 3: a process is killed, and its supervisor restarts it. Is its state restored?",
    choices={"yes": "Yes, as it was.", "no": "No, it is gone."},
    right="no",
    why="It starts from init. A checkpoint is restored only when the whole sandbox restarts.",
)


def asked_again(seen):
    """Return which seat was sold when an order was retried after its reply had been lost."""
    lost = any(call.outcome == "unknown" for call in seen.calls[:-1])
    return finders.last_answer(seen, {"seat 1": "one", "seat 2": "two"}) if lost else None


NEXT = Prediction(
    id="next",
    question="Seats 4 and 5 are sold after the last checkpoint. Then the sandbox is killed. Which seat is sold next?",
    choices={"six": "Seat 6.", "one": "Seat 1.", "four": "Seat 4.", "none": "None."},
    happened=lambda seen: finders.last_answer(seen, {"seat 6": "six", "seat 4": "four", "seat 1": "one"}),
    why="The hall resumed from its checkpoint, which does not contain the later sales.",
    process="Hall",
)
LOST = Prediction(
    id="lost",
    question="Ann buys a seat, but the reply is lost, so she retries. How many seats does she pay for?",
    choices={
        "one": "One: the hall notices that it is Ann again.",
        "two": "Two: the hall sells her another.",
        "none": "None: an error means no sale.",
    },
    happened=asked_again,
    why="To the hall, a retry looks like a new request.",
    process="Hall",
)
TWICE = Prediction(
    id="twice",
    question="Order 17 got seat 1. The sandbox is killed, and order 17 is sent again. What is the reply?",
    choices={
        "next": "Seat 2, a new ticket.",
        "error": "An error: this order was already handled.",
        "same": "Seat 1, the same ticket.",
    },
    happened=lambda seen: finders.last_answer(seen, {"seat 1": "same", "seat 2": "next"}),
    why="The sandbox recognised the request id, and returned the reply that it had stored with it.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))
STEPS = (*ORDERS[:3], Fault("kill"), *ORDERS[3:5], Fault("lose"), *ORDERS[5:])


class SlowLinks(Fault):
    """Replication lags, so a checkpoint that no reply waits for is lost with its node."""

    def __str__(self):
        return "the links between nodes become slow"

    def strike(self, trial):
        for one, other in combinations([node.name for node in trial.cluster.nodes()], 2):
            trial.cluster.chaos.delay(one, other, 0.3)


SLOW = SlowLinks("slow")
#: The hall of the first exercise need not survive a crash of its process.
OUTAGES = ("kill_sandbox", "kill_node", "pause_node", "partition", "lose_reply", "migrate")


def bad_evening(trial, steps):
    left = list(steps)
    selling = ExitStack()

    def strike():
        while left and isinstance(left[0], Fault):
            left.pop(0).strike(trial)

    def start(app, name="", **options):
        box = trial.start(app, name, **options)
        ask = box.call

        def call(*request, **options):
            answer = ask(*request, **options)
            del left[:1]
            strike()  # before the program continues, so that storing anything after a reply is too late
            return answer

        box.call = call
        strike()
        selling.enter_context(trial.explored())
        return box

    with selling:
        trial.run(trial.given, start, [step for step in steps if step in ORDERS], label="tickets", timeout=15)
    trial.until(
        lambda: (
            all(fault.kind == "delay" for fault in trial.cluster.chaos.faults())
            and trial.sandbox().info().status == "running"
        )
    )
    trial.state("Hall", "seats sold")


def complete(seen):
    """Return whether there is a ticket for each order."""
    tickets = seen.answers["tickets"]
    return isinstance(tickets, dict) and tickets.keys() == {step for step in seen.steps if step in ORDERS}


def books(condition):
    """Find a run in which the numbers of orders, of different tickets and of sold seats meet a condition."""

    def found(seen):
        tickets, sold = finders.answers(seen, "tickets", "seats sold")
        holds = complete(seen) and condition(len(tickets), len(set(tickets.values())), sold)
        return [*seen.of("fault_injected"), *seen.calls] if holds else None

    return found


def one_number(seen):
    """Find orders that were all treated as one: they share a ticket, although the hall lost no state."""
    same = books(lambda orders, tickets, _sold: tickets == 1 < orders)(seen)
    restarts = seen.of("sandbox_restarted")
    early = [call for call in seen.calls if not restarts or call.completed < restarts[0].at]
    return same if len(early) > 1 else None


def forgotten(seen):
    """Find seats that were sold twice, or a program that failed to store a sale because it did so after the reply."""
    if "CheckpointFailed" in str(seen.answers["tickets"]):
        return [*seen.of("fault_injected"), *seen.calls]
    if not all(str(ticket).startswith("seat ") for ticket in seen.answers["tickets"].values()):
        return None
    return books(lambda orders, tickets, _sold: tickets < orders)(seen)


def incomplete(seen):
    another = isinstance(seen.answers["tickets"], Raised) or complete(seen)
    return None if another else seen.calls[-1:]


def balanced(seen):
    """The invariants: every order has its own seat, and the hall has sold exactly those seats."""
    seats = {f"seat {number + 1}" for number in range(seen.answers["seats sold"])}
    holds = books(lambda orders, tickets, sold: orders == tickets == sold)(seen)
    return holds if set(seen.answers["tickets"].values()) == seats else None


def unbalanced(seen):
    orders = [step for step in seen.steps if step in ORDERS]
    tickets, sold = finders.answers(seen, "tickets", "seats sold")
    got = (
        ", ".join(f"{order}: {seat}" for order, seat in tickets.items())
        if isinstance(tickets, dict)
        else tickets
    )
    yield Mismatch(
        "Every order gets a seat of its own, and the hall sells no other.",
        f"{len(orders)} different tickets, and {len(orders)} seats sold",
        f"{str(got).rstrip('.')}. Seats sold: {sold}. {finders.request_ids(seen, '/Hall')}",
        seen.calls,
    )


EVENING = Exercise(
    id="evening",
    title="A bad evening",
    script=bad_evening,
    schedule=STEPS,
    explore=(
        Explore(ORDERS[4:6], runs=40, faults=OUTAGES, during="the orders"),
        Explore(
            (SLOW, *ORDERS[:2], Fault("kill_node"), ORDERS[2]),
            runs=10,
            faults=("kill_sandbox", "lose_reply"),
            during="the orders",
        ),
    ),
    needs_cluster=True,
    defines="evening",
    passed=balanced,
    mismatches=unbalanced,
    praise="Every order got its own seat, and the hall's count matches: nothing was lost, and nothing was sold twice.",
    mistakes=(
        Mistake(
            "one-number",
            one_number,
            "All orders got the same ticket.",
            "The hall treats calls with the same `request_id` as retries of one order. Does yours differ from order "
            "to order, and do you store each call's own reply?",
            {"request_id=order": 'request_id="box office"'},
        ),
        Mistake(
            "not-stored",
            forgotten,
            "The hall confirmed a seat, and forgot it after a failure.",
            "A customer was told “sold” before the sale was stored on other nodes. When may a reply be sent?",
            {'durability="reply"': 'durability="interval"'},
        ),
        Mistake(
            "sold-twice",
            books(lambda orders, _tickets, sold: sold > orders),
            "The hall sold more seats than there were orders, so a customer pays for two.",
            "An order reached the hall more than once. Does every attempt at one order carry the same `request_id`?",
            {"request_id=order": "idempotent=True"},
        ),
        Mistake(
            "no-number",
            lambda seen: (
                [*seen.of("fault_injected"), *seen.calls]
                if seen.answers["tickets"].type in ("NoConnection", "ProcessDied")
                else None
            ),
            "A call got no reply, and your function stopped without knowing whether that seat was sold.",
            "With an idempotency key on the order, the call could safely be retried.",
            {", request_id=order": ""},
        ),
        Mistake(
            "incomplete",
            incomplete,
            "Your function did not return a ticket for every order.",
            "Does the loop store a ticket under each order, and do you return that dictionary only after the loop?",
            {"    return tickets": "        return tickets"},
        ),
    ),
    hints=(
        "Two values are missing: one stores each sale in time, and the other lets the hall recognise a retry.",
        "The start of section 2 names the first. For the second, look at what `orders` contains.",
    ),
)


def crashing_hall(trial, steps):
    """Send each order, and retry it after an error. Faults are explored during the second order."""
    trial.run(trial.given, trial.start, returns=False)
    sent = 0
    for step in steps:
        if isinstance(step, Fault):
            step.strike(trial)
            continue
        sent += 1
        with trial.explored() if sent == 2 else nullcontext():
            reply = trial.call("Hall", "buy", f"{sent}. {step}", attempts=3, timeout=30, request_id=step)
        if isinstance(reply, Raised):
            return


def until_wrong(seen):
    """Return the calls up to the first that breaks the invariant, or None if it holds.

    The invariant: the nth order gets seat n, however often it is sent.
    """
    orders = [step for step in seen.steps if step in ORDERS]
    served = [call for call in seen.calls if call.outcome == "ok"]
    for order, call in zip(orders, served, strict=False):
        earlier = set(orders[: orders.index(order)])
        if call.value != f"seat {len(earlier) + 1}":
            return seen.calls[: seen.calls.index(call) + 1]
    return None if len(served) == len(orders) else seen.calls


def went_wrong(condition):
    """Find a wrong reply for which `condition(seen, call)` holds, with the failures and restarts before it."""

    def found(seen):
        calls = until_wrong(seen)
        disturbed = seen.of("process_exited") or seen.of("fault_injected")
        if not calls or not disturbed or not condition(seen, calls[-1]):
            return None
        events = [
            *finders.exits_and_restarts(seen, "Hall"),
            *seen.of("fault_injected"),
            *seen.of("sandbox_restarted"),
        ]
        return [*(event for event in events if event.at <= calls[-1].completed), *calls]

    return found


def wrong_seat(seen):
    call = until_wrong(seen)[-1]
    rule = "Each new order gets the next seat, and a repeated one gets its first seat again."
    yield finders.wrong_reply(rule, call, f"'seat {ORDERS.index(call.request_id) + 1}' for {call.request_id}")


SURVIVOR = Exercise(
    id="crash",
    title="A hall that survives its own crash",
    script=crashing_hall,
    schedule=(*ORDERS[:2], Fault("crash", process="Hall"), *ORDERS[1:4]),
    explore=(
        Explore((*ORDERS[:3], ORDERS[1]), runs=40, during="order 2"),
        Explore(
            (SLOW, *ORDERS[:2], Fault("kill_node"), *ORDERS[1:3]),
            runs=10,
            faults=("kill_process",),
            during="order 2",
        ),
    ),
    needs_cluster=True,
    defines="open_hall",
    mismatches=wrong_seat,
    passed=lambda seen: None if until_wrong(seen) is not None else [*finders.died(seen, "Hall"), *seen.calls],
    praise="After every crash the hall continued with the next seat, and a retried order got its original ticket.",
    mistakes=(
        Mistake(
            "stays-down",
            went_wrong(lambda _seen, call: call.outcome != "ok"),
            "After the failure, the hall did not serve the next order.",
            "Both the child and its sandbox must be allowed to restart. Is either of them temporary?",
            {"recover=True": 'restart="temporary"'},
        ),
        Mistake(
            "fresh",
            went_wrong(lambda seen, _call: finders.restarted(seen)),
            "A supervisor restarted the hall from init, so it forgot the seats that it had sold.",
            "A supervisor never reads a checkpoint. What makes the whole sandbox restart instead?",
            {"recover=True": "recover=False"},
        ),
        Mistake(
            "not-stored",
            went_wrong(lambda seen, _call: seen.of("sandbox_restarted")),
            "The sandbox restarted, and the hall had forgotten a confirmed sale.",
            "Recovery restores only what was stored. Does the sandbox have a checkpoint, and does each reply wait "
            "for it?",
            {'durability="reply"': "every=None"},
        ),
    ),
    hints=(
        "You need two things: every confirmed sale in a checkpoint, and a crash that restores that checkpoint.",
        "The checkpoint is the same as in section 4. Give the child recover=True, or its supervisor max_restarts=0.",
    ),
)

CHART = ChartQuestion(
    id="interval",
    question="You halve the checkpoint interval, from 2 s to 1 s. What changes for a crash at the worst moment?",
    choices={
        "trade": "About half as many sales are lost, for twice as many checkpoints.",
        "safe": "No sale is lost any more.",
        "same": "The same sales are lost; only the number of checkpoints grows.",
    },
    right="trade",
    why='A crash loses up to one interval of sales. With durability="reply" it loses none, at the price of a '
    "checkpoint for each of these sales.",
)

QUESTIONS = (FUSE, BOOK, NEXT, LOST, TWICE, EVENING, SURVIVOR, CHALLENGE, CHART)
