"""The questions of lesson 7: pure functions of what was recorded."""

from dataclasses import replace

from superlearner import Checkpoint
from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.grading.schedules import Fault

STORED = Recall(
    id="stored",
    question="Lesson 6: the hall replies “sold”, and then its sandbox dies. Is the ticket still sold?",
    choices={
        "yes": "Yes, because it has replied.",
        "no": "No, a restart forgets it.",
        "depends": "Only if it was stored first.",
    },
    right="depends",
    why="A reply does not mean that the state is stored, unless you ask for that.",
)
COMPANY = Recall(
    id="company",
    question="Lesson 5: a supervisor gives up. What happens to its healthy children?",
    choices={"on": "They keep running.", "stop": "They are stopped.", "anew": "They are restarted."},
    right="stop",
    why="It stops all its children and exits, and the level above decides what happens next.",
)
NOTE = Prediction(
    id="note",
    question="The hall has restarted. The kiosk calls the pid that it stored. What does the customer get?",
    choices={
        "ticket": "A ticket, immediately.",
        "error": "An error, immediately.",
        "waits": "A ticket, after a wait.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 2": "ticket"}, "error"),
    why="A pid belongs to one process and is never reused.",
    process="kiosk",
)
THANKS = Prediction(
    id="thanks",
    question="The hotel kiosk casts three orders to the old pid. Then Dan buys at the hall. Which seat does he "
    "get?",
    choices={
        "four": "Seat 4: three are sold.",
        "none": "None: he gets an error.",
        "one": "Seat 1: none is sold.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 4": "four", "seat 1": "one"}),
    why="None of the orders arrived. A cast to a dead process fails silently.",
    process="kiosk",
)
NODE = Prediction(
    id="node",
    question="Seat 1 is sold, and the hall's node is killed. What does the next call to the hall's name return?",
    choices={
        "error": "An error, immediately.",
        "one": "Seat 1, for a second time.",
        "two": "Seat 2, a little late.",
    },
    happened=lambda seen: finders.answer_after(seen, "node_lost", {"seat 1": "one", "seat 2": "two"}),
    why="The sandbox failed over to another node with the hall's state, and the name followed it.",
    process="Hall",
)

ORDERS = tuple(f"order {number}" for number in range(1, 9))
KILLED_AT_WORK = "the hall's sandbox is killed while the hall works on the next order"
#: Longer than the timeouts of a kiosk that retries, so an attempt that it has abandoned still sells a seat.
STALLED = "the hall takes 12 s to handle the next order"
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
    chaos = trial.cluster.chaos
    patience = 5
    for step in steps:
        if step in ORDERS:
            trial.call("kiosk", step, step, timeout=patience)
            continue
        patience = 30  # a repair takes longer
        if step == KILLED_AT_WORK:
            trial.until(lambda: not chaos.faults())
            hall.suspend("Hall")
            trial.later(0.5, lambda cluster: cluster.chaos.kill_sandbox(hall.id))
        elif step == STALLED:
            hall.suspend("Hall")
            trial.later(12, lambda cluster: cluster.sandbox(hall.id).resume("Hall"))
        else:
            step.strike(trial)
    trial.call("hall/Hall", "buy", "at the hall", timeout=30, request_id="at the hall", probe=True)


def until_wrong(seen):
    """Return the faults and the orders up to the first that did not get the next seat."""
    wrong = (number for number, call in enumerate(seen.calls, 1) if call.value != f"seat {number}")
    calls = seen.calls[: next(wrong, None)]
    return [*(event for event in seen.of("fault_injected") if event.at <= calls[-1].completed), *calls]


def tickets(condition):
    """Find a run in which `condition(tickets by order, orders without a ticket)` holds."""

    def found(seen):
        got = {step: str(seen.answers.get(step)) for step in seen.steps if step in ORDERS}
        none = [order for order, ticket in got.items() if not ticket.startswith("seat ")]
        proof = until_wrong(seen)
        return proof if seen.crash is None and condition(got, none) else None

    return found


def one_seat_each(seen):
    """The invariant: each order got the next seat, and the hall has sold those seats and no others."""
    got = [seen.answers[step] for step in (*seen.steps, "at the hall") if step in (*ORDERS, "at the hall")]
    kept = got == [f"seat {number}" for number in range(1, len(got) + 1)]
    return [*seen.of("fault_injected"), *seen.calls[:-1]] if kept else None


def mismatches(seen):
    """Yield the first customer who did not get the next seat."""
    for number, call in enumerate(seen.calls, 1):
        if call.value != f"seat {number}":
            who = call.argument if call.subject == "kiosk" else "the next customer at the hall"
            found = finders.wrong_reply("Each order gets the next seat.", call, f"'seat {number}' for {who}")
            sold = int(seen.calls[-1].value.split()[-1]) - 1
            orders = len(seen.calls) - 1
            remarks = [f"{found.observed}."]
            # Without a seat for this customer, the totals only count the consequences.
            if str(call.value).startswith("seat ") and sold != orders:
                remarks.append(f"In all, the hall sold {sold} seat{'s' * (sold != 1)} for {orders} orders.")
            until = min(call.completed, seen.calls[-1].invoked)
            ids = finders.request_ids(seen, "hall/Hall", until=until)
            if str(call.value).startswith("seat ") or "No call" in ids:  # otherwise the ids are not the cause
                remarks.append(ids)
            yield replace(found, observed=" ".join(remarks).rstrip())


KIOSK = Exercise(
    id="kiosk",
    title="A kiosk for every evening",
    script=a_long_evening,
    schedule=STEPS,
    schedules={
        1: (*ORDERS[:5], Fault("freeze", "hall"), *ORDERS[5:]),
        2: (*ORDERS[:5], STALLED, *ORDERS[5:]),
    },
    needs_cluster=True,
    defines="Kiosk",
    passed=one_seat_each,
    mismatches=mismatches,
    praise="Eight orders, eight seats. The hall had four pids on two nodes, and the kiosk never needed to know.",
    mistakes=(
        Mistake(
            "asked-before",
            tickets(lambda got, none: "order 3" not in none and "no process" in got["order 5"]),
            "An order failed. Your kiosk had just looked up the hall's pid when that process was killed.",
            "Anything can happen between a lookup and a call. What could do both for you?",
            {"call(state, ": "call(await whereis(state), "},
        ),
        Mistake(
            "noted",
            tickets(lambda _got, none: none[:1] == ["order 3"]),
            "The hall's sandbox was killed, and the next customer got no seat.",
            "A pid is valid only until a restart. Does your kiosk call something that stays valid, and can that "
            "call wait and retry until the hall is back?",
            {"return hall": "return await whereis(hall)"},
        ),
        Mistake(
            "impatient",
            tickets(lambda _got, none: none[:1] == ["order 6"]),
            "The hall was slow to reply, and a customer got no seat.",
            "A call that has timed out may still sell a seat. Wait longer, or retry with the same `request_id`.",
            {"timeout=30": "timeout=8"},
        ),
        Mistake(
            "sold-twice",
            tickets(lambda got, _none: int([*got.values()][-1].split()[-1]) > len(got)),
            "The hall sold more seats than there were orders, so a customer pays twice.",
            "Does an order reach the hall more than once? If so, every attempt must carry the same `request_id`.",
            {
                "ticket = await call(state": "for _ in range(9):\n            try:\n"
                "                return Reply(await call(state",
                ", request_id=order)": "), state)\n            except Exception:\n                ticket = None",
            },
        ),
        Mistake(
            "no-number",
            tickets(lambda _got, none: none[:1] == ["order 4"]),
            "A reply from the hall was lost, and that customer got no seat.",
            "Does `call` get the order number as its `request_id`, like order 17 in lesson 6? With it, and enough "
            "time, it can retry safely.",
            {", request_id=order": ""},
        ),
        Mistake(
            "one-number",
            tickets(lambda got, _none: set(got.values()) == {"seat 1"}),
            "Every customer got seat 1.",
            "Each order must reach the hall with its own `request_id`. A repeated id gets the first reply again.",
            {"request_id=order": 'request_id="order"'},
        ),
        Mistake(
            "invented",
            lambda seen: seen.calls[-2:] if [*seen.answers.values()].count("seat 1") > 1 else None,
            "Your kiosk handed out seats that the hall never sold, so the hall sold seat 1 again.",
            "Only the hall knows which seats are free. Where does your kiosk get its reply from?",
            {'await call(state, "buy", timeout=30, request_id=order)': 'order.replace("order", "seat")'},
        ),
        Mistake(
            "no-answer",
            tickets(
                lambda got, none: none and [*got] == none and not any("Died" in got[order] for order in none)
            ),
            "No customer got a seat number.",
            'Look at what the customers got instead. Does your kiosk `call` the hall with "buy", and pass that '
            "reply on as the first argument of Reply?",
            {"await call(state": "cast(state", ", timeout=30, request_id=order": ""},
        ),
    ),
    hints=(
        "Store something that stays valid when the hall is on another node, and call that.",
        "For the fourth and fifth orders, `call` takes a `request_id`.",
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
    why="The hotel loses every order, because nothing tells it that its pid is stale. The station loses one: its "
    "crash makes it look up the new pid.",
)

QUESTIONS = (STORED, COMPANY, NOTE, THANKS, NODE, KIOSK, CHART)
