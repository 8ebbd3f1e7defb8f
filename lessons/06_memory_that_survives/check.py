"""The questions of lesson 6: pure functions of what was recorded."""

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Raised, Recall, finders
from superlearner.teaching.schedules import Fault

FUSE = Recall(
    id="fuse",
    question="Lesson 5: three restarts are allowed, and a child fails for the fourth time. And its supervisor?",
    choices={
        "again": "It starts the child once more.",
        "without": "It goes on without that child.",
        "ends": "It stops all its children, and ends.",
    },
    right="ends",
    why="The limit is a fuse. What happens next is decided one level higher.",
)
BOOK = Recall(
    id="book",
    question="Lesson 3: a process is killed, and its supervisor starts it again. Is its state back?",
    choices={"yes": "Yes, as it was.", "no": "No, it is gone."},
    right="no",
    why="It begins with init. A checkpoint comes back only when the whole OS process has died.",
)


def asked_again(seen):
    """Tell which seat was sold when an order came again whose answer had been lost."""
    lost = any(call.outcome == "unknown" for call in seen.calls[:-1])
    return finders.last_answer(seen, {"seat 1": "one", "seat 2": "two"}) if lost else None


NEXT = Prediction(
    id="next",
    question="Seats 1 to 3, a checkpoint, seats 4 and 5. The OS process is killed. Which seat is sold next?",
    choices={"six": "Seat 6.", "one": "Seat 1.", "four": "Seat 4.", "none": "None."},
    happened=lambda seen: finders.last_answer(seen, {"seat 6": "six", "seat 4": "four", "seat 1": "one"}),
    why="The hall went on from the photo. It does not know what it sold after that.",
    process="Hall",
)
LOST = Prediction(
    id="lost",
    question="Ann has bought a seat, and the answer was lost. She tries again. How many seats does she pay for?",
    choices={
        "one": "One: the hall notices that it is Ann again.",
        "two": "Two.",
        "none": "None: an error means no sale.",
    },
    happened=asked_again,
    why="To the hall a repeated question looks like a new one.",
    process="Hall",
)
TWICE = Prediction(
    id="twice",
    question="Order 17 got seat 1. The OS process is killed. Then order 17 is sent once more. What comes back?",
    choices={
        "next": "Seat 2.",
        "error": "An error: this order was handled already.",
        "same": "Seat 1, the same ticket.",
    },
    happened=lambda seen: finders.last_answer(seen, {"seat 1": "same", "seat 2": "next"}),
    why="The sandbox found the number, and gave the answer that it had stored with it.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))
STEPS = (*ORDERS[:3], Fault("kill"), *ORDERS[3:5], Fault("lose"), *ORDERS[5:])


def bad_evening(trial, steps):
    left = list(steps)

    def strike():
        while left and isinstance(left[0], Fault):
            left.pop(0).strike(trial)

    def start(app, name="", **options):
        box = trial.start(app, name, **options)
        ask = box.call

        def call(*request, **options):
            answer = ask(*request, **options)
            del left[:1]
            strike()  # before the program goes on: what it stores after an answer comes too late
            return answer

        box.call = call
        strike()
        return box

    trial.run(trial.given, start, [step for step in steps if step in ORDERS], label="tickets", timeout=15)
    trial.until(lambda: not trial.cluster.chaos.faults())
    trial.state("Hall", "seats sold")


def complete(seen):
    """Return whether there is a ticket for each order."""
    tickets = seen.answers["tickets"]
    return isinstance(tickets, dict) and tickets.keys() == {step for step in seen.steps if step in ORDERS}


def books(condition):
    """Find evenings whose orders, tickets, and seats that the hall has sold, fulfil a condition."""

    def found(seen):
        tickets, sold = finders.answers(seen, "tickets", "seats sold")
        holds = complete(seen) and condition(len(tickets), len(set(tickets.values())), sold)
        return [*seen.of("fault_injected"), *seen.calls] if holds else None

    return found


def forgotten(seen):
    """Find seats that were sold twice, or a program that had a sale stored after its answer, when it was gone."""
    if "CheckpointFailed" in str(seen.answers["tickets"]):
        return [*seen.of("fault_injected"), *seen.calls]
    return books(lambda orders, tickets, _sold: tickets < orders)(seen)


def incomplete(seen):
    another = isinstance(seen.answers["tickets"], Raised) or complete(seen)
    return None if another else seen.calls[-1:]


EVENING = Exercise(
    id="evening",
    title="A bad evening",
    script=bad_evening,
    schedule=STEPS,
    needs_cluster=True,
    defines="evening",
    passed=books(lambda orders, tickets, sold: orders == tickets == sold),
    praise="Eight orders, eight tickets, eight seats in the book: nothing was lost, and nothing was sold twice.",
    mistakes=(
        Mistake(
            "one-number",
            books(lambda orders, tickets, _sold: tickets == 1 < orders),
            "All orders got the same ticket.",
            "To the hall they were one order, handed in eight times. What differs from order to order?",
            {"request_id=order": 'request_id="box office"'},
        ),
        Mistake(
            "not-stored",
            forgotten,
            "The hall had confirmed a seat, and forgot it when its OS process was killed.",
            "A customer was told “sold” before that was stored. When may an answer leave?",
            {'durability="reply"': 'durability="interval"'},
        ),
        Mistake(
            "sold-twice",
            books(lambda orders, _tickets, sold: sold > orders),
            "The book has more seats sold than there were orders. Somebody pays for two.",
            "An answer was lost, and the order was sent again. How could the hall have recognised it?",
            {"request_id=order": "idempotent=True"},
        ),
        Mistake(
            "no-number",
            lambda seen: (
                [*seen.of("fault_injected"), *seen.calls]
                if "NoConnection" in str(seen.answers["tickets"])
                else None
            ),
            "An answer was lost, and your program does not know whether that seat was sold. It ended there.",
            "With a number on the order it could simply ask again.",
            {", request_id=order": ""},
        ),
        Mistake(
            "incomplete",
            incomplete,
            "Your program did not return a ticket for each order.",
            "The dictionary `tickets` is complete when the loop has ended. Return it there, and as it is.",
            {"    return tickets": "        return tickets"},
        ),
    ),
    hints=(
        "Two answers are missing: one is about storing, the other about recognising.",
        "Section 2 begins with a word for the first one. For the second, look at what `orders` gives you.",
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

QUESTIONS = (FUSE, BOOK, NEXT, LOST, TWICE, EVENING, CHART)
