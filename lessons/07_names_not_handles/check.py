"""The questions of lesson 7: pure functions of what was recorded."""

from superlearner import Checkpoint
from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.schedules import Fault
from superlearner.teaching.shop import Hall

STORED = Recall(
    id="stored",
    question="Lesson 6: the hall says “sold”, and then its OS process dies. Is the ticket still sold?",
    choices={"yes": "Yes.", "no": "No.", "depends": "Only if that was stored before it was said."},
    right="depends",
    why="Answered is not stored, unless you ask for that.",
)
COMPANY = Recall(
    id="company",
    question="Lesson 5: a supervisor gives up. What becomes of its healthy children?",
    choices={"on": "They go on without it.", "stop": "They are stopped.", "anew": "They are started again."},
    right="stop",
    why="It ends with all its children, and the level above decides.",
)
NOTE = Prediction(
    id="note",
    question="The hall was started anew. The kiosk calls the pid on its note. What does the customer get?",
    choices={
        "ticket": "A ticket: the old pid leads to the new process.",
        "error": "An error.",
        "waits": "A ticket, after some waiting.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 2": "ticket"}, "error"),
    why="A pid belongs to one process, and goes with it. Nobody will ever have it again.",
    process="kiosk",
)
THANKS = Prediction(
    id="thanks",
    question="Three guests order at the hotel, with the old pid. Then Dan buys at the hall. Which seat does he get?",
    choices={"four": "Seat 4.", "none": "None: the kiosk fails at the first order.", "one": "Seat 1."},
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 4": "four", "seat 1": "one"}),
    why="No order has arrived. A cast to somebody who is gone says nothing.",
    process="kiosk",
)
NODE = Prediction(
    id="node",
    question="Seat 1 is sold, and the hall's node is killed. What comes of the next call to the hall's name?",
    choices={"error": "An error.", "one": "Seat 1 once more.", "two": "Seat 2, a little late."},
    happened=lambda seen: finders.answer_after(seen, "node_lost", {"seat 1": "one", "seat 2": "two"}),
    why="The hall has come back on another node, with all that it had stored, and the name leads there.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))
KILLED_AT_WORK = "the OS process of the hall is killed while it works on the next order"
STEPS = (
    *ORDERS[:2],
    Fault("kill", "hall"),
    ORDERS[2],
    Fault("lose", "hall", ""),
    ORDERS[3],
    KILLED_AT_WORK,
    *ORDERS[4:6],
    Fault("kill_node", "hall"),
    *ORDERS[6:],
)


def a_long_evening(trial, steps):
    hall = trial.start(Hall, "hall", checkpoint=Checkpoint(durability="reply"), labels={"part": "hall"})
    kiosk = child(trial.given, f"{hall.id}/Hall", id="kiosk", name="kiosk")
    trial.start(kiosk, anti_affinity={"part": "hall"})  # the kiosk must not die with the hall's node
    chaos, patience = trial.cluster.chaos, 5
    for step in steps:
        if step in ORDERS:
            trial.call("kiosk", step, step, timeout=patience)
            continue
        patience = 30  # a repair takes longer
        if step == KILLED_AT_WORK:
            trial.until(lambda: not chaos.faults())
            hall.suspend("Hall")
            trial.later(0.5, lambda cluster: cluster.chaos.kill_sandbox(hall.id))
        else:
            step.strike(trial)


def tickets(condition):
    """Find evenings whose tickets by their orders, and the orders that got none, fulfil a condition."""

    def found(seen):
        got = {step: str(seen.answers.get(step)) for step in seen.steps if step in ORDERS}
        none = [order for order, ticket in got.items() if not ticket.startswith("seat ")]
        proof = [*seen.of("fault_injected"), *seen.calls]
        return proof if seen.crash is None and condition(got, none) else None

    return found


KIOSK = Exercise(
    id="kiosk",
    title="A kiosk for every evening",
    script=a_long_evening,
    schedule=STEPS,
    needs_cluster=True,
    defines="Kiosk",
    passed=tickets(lambda got, _none: [*got.values()] == [f"seat {n}" for n in range(1, len(got) + 1)]),
    praise="Eight orders, eight seats. The hall had four pids on two nodes, and the kiosk did not have to know.",
    mistakes=(
        Mistake(
            "asked-before",
            tickets(lambda got, none: "order 3" not in none and "no process" in got["order 5"]),
            "An order failed. Your kiosk had just asked for the hall's pid, and then that process was killed.",
            "Between looking up and calling, anything may happen. Who could do both for you?",
            {"call(state, ": "call(await whereis(state), "},
        ),
        Mistake(
            "noted",
            tickets(lambda _got, none: none[:1] == ["order 3"]),
            "The hall was back at once, and your kiosk called a process that no longer existed.",
            "What it noted in the morning was right until the first restart. What stays right?",
            {"return hall": "return await whereis(hall)"},
        ),
        Mistake(
            "sold-twice",
            tickets(lambda got, _none: int([*got.values()][-1].split()[-1]) > len(got)),
            "The hall has sold more seats than there were orders. Somebody pays for two.",
            "Your kiosk asked again after an answer was lost. How could the hall have recognised the order?",
            {
                "ticket = await call(state": "for _ in range(9):\n            try:\n"
                "                return Reply(await call(state",
                ", request_id=order)": "), state)\n            except Exception:\n                ticket = None",
            },
        ),
        Mistake(
            "no-number",
            tickets(lambda _got, none: none[:1] == ["order 4"]),
            "An answer was lost, and your kiosk does not know whether that seat was sold.",
            "Each customer brings a number. With it, `call` could simply ask again: remember order 17 in lesson 6.",
            {", request_id=order": ""},
        ),
        Mistake(
            "no-answer",
            tickets(
                lambda got, none: none and [*got] == none and not any("Died" in got[order] for order in none)
            ),
            "No customer got a seat number.",
            "Does your kiosk wait for the hall's answer? `cast` has none, and `call` needs an `await`.",
            {"await call(state": "cast(state", ", timeout=30, request_id=order": ""},
        ),
    ),
    hints=(
        "Keep what is still right when the hall is on another node, and call that.",
        "One thing more: the fifth order. `call` takes a request_id.",
    ),
)

CHART = ChartQuestion(
    id="stale",
    question="The hall has restarted once. Which kiosk keeps losing orders?",
    choices={
        "hotel": "The hotel's, which never sees an error.",
        "station": "The station's, which crashes.",
        "both": "Both, because both have stored a pid.",
    },
    right="hotel",
    why="The hotel's line rises with every order. The station's stays at 1: its crash makes it look up the new "
    "pid.",
)

QUESTIONS = (STORED, COMPANY, NOTE, THANKS, NODE, KIOSK, CHART)
