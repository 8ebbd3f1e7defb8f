"""The questions of lesson 2: pure functions of what was recorded."""

from seat_challenge import CHALLENGE

from superlearner.otp import child, supervisor
from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Mismatch,
    Mistake,
    Prediction,
    Raised,
    Recall,
    finders,
)
from superlearner.teaching.content.shop import Session

NOTICED = Recall(
    id="noticed",
    question="Lesson 1: a process was killed. What detected that and restarted it?",
    choices={"node": "Its node.", "supervisor": "Its supervisor.", "caller": "Its next caller."},
    right="supervisor",
    why="The supervisor runs in the same sandbox, and is notified whenever one of its children exits.",
)
STATE = Recall(
    id="state",
    question="Lesson 1: the counter reached 5 and was killed. What value did the new one report?",
    choices={"five": "5", "zero": "0", "checkpoint": "The value in its last checkpoint."},
    right="zero",
    why="A new process starts from init. A checkpoint is restored only when the whole sandbox restarts.",
)
UNWATCHED = Prediction(
    id="unwatched",
    question="Ann holds seat A7, and her session is killed. Bob clicks on A7. What reply does he get?",
    choices={
        "yours": "“yours”: a dead session holds nothing.",
        "taken": "“taken”: the hall does not know that she has left.",
        "error": "An error: the hall crashed when it lost its customer.",
    },
    happened=lambda seen: finders.answer_after(
        seen, "process_exited", {"yours": "yours", "taken": "taken"}, "error"
    ),
    why="Nothing notified the hall, so A7 stays on hold forever for a session that no longer exists.",
    process="hall",
)
LINKED = Prediction(
    id="linked",
    question="Ann and Bob each hold a seat in the linked hall. Ann's session is killed. Which processes exit?",
    choices={
        "one": "Ann's session.",
        "two": "Ann's session and the hall.",
        "three": "Ann's session, the hall and Bob's session.",
    },
    happened=lambda seen: finders.who_died(seen, {"ann": "one", "ann hall": "two", "ann bob hall": "three"}),
    why="The exit spread from Ann to the hall, and from the hall to Bob. The restarted hall has no holds.",
)
LATE = Prediction(
    id="late",
    question="Ann's session has already exited when the desk calls monitor. What does the desk receive?",
    choices={
        "nothing": "Nothing: it has missed the exit.",
        "error": "No message: monitor raises an exception.",
        "news": "A Down message, immediately.",
    },
    happened=lambda seen: finders.answer_after(
        seen, "process_exited", {"": "nothing", "noproc": "news"}, "error"
    ),
    why="Its reason is noproc (no process): the session was gone before it was monitored.",
    process="hall",
)

#: Ann and Dan hold two seats each, and Dan pays for only one of his.
HOLDS = {"A1": "ann", "A2": "bob", "A3": "cid", "A4": "dan", "A6": "gus", "A7": "ann", "A8": "dan"}
SEATS = sorted([*HOLDS, "A5"])
#: The invariant: a seat is taken if and only if it was paid for, or its holder is still there.
TAKEN = ("A4", "A6")
EXPECTED = (
    {f"{name} holds {seat}": "yours" for seat, name in HOLDS.items()}
    | {"gus asks for A1": "taken", "dan pays A4": "paid"}
    | {
        f"{name} asks for {seat}": "taken" if seat in TAKEN else "yours"
        for name in ("fay", "hal")
        for seat in SEATS
    }
)
#: The replies to Fay that reveal each known mistake. The last one named is the wrong one.
SYMPTOMS = {
    "not-watching": {"A3": "taken", "A2": "taken", "A1": "taken"},
    "errors-only": {"A1": "yours", "A3": "taken"},
    "everybody": {"A1": "yours", "A6": "yours"},
    "sold-again": {"A1": "yours", "A6": "taken", "A4": "yours"},
    "other-seat": {"A1": "yours", "A8": "taken"},
    "second-seat": {"A1": "yours", "A7": "taken"},
}
CUSTOMERS = list(dict.fromkeys([*HOLDS.values(), "eve", "fay", "hal"]))
#: The sandbox in which a failure is repeated with few customers, for its replay.
CASE = "case"


def evening(trial):
    """Play the whole evening, which decides the verdict. Then repeat only what concerns one wrong reply."""
    play(trial, CUSTOMERS, SEATS)
    answers = trial.answers
    if answers == EXPECTED or any(isinstance(reply, Raised) for reply in answers.values()):
        return
    known = [("fay", [*replies][-1]) for replies in SYMPTOMS.values() if has_symptom(answers, replies)]
    asker, *_, seat = known[0] if known else wrong_labels(answers)[0].split()
    involved = {HOLDS.get(seat, "eve"), asker}
    if "gus" in involved:  # he stays, so it takes another customer's exit to lose his seat
        involved.add("ann")
    if asker == "hal":
        involved.add("fay")
    play(trial, [name for name in CUSTOMERS if name in involved], [seat], CASE)


def play(trial, customers, seats, case=""):
    """Five customers hold seats, and four leave. Eve leaves before the hall sees her request.

    Fay then asks for the `seats` and leaves too, and Hal asks for them again. Only the given `customers` take part.
    """
    prefix = case and f"{case}/"

    def call(name, request, label=None, **options):
        if name in customers:
            trial.call(prefix + name, request, None if case else label, **options)

    def kill(name):
        if name in customers:
            trial.kill(prefix + name)

    visits = [child(Session, id=name, name=name, restart="temporary") for name in customers]
    box = trial.start(supervisor([child(trial.given, id="hall", name="hall"), *visits]), case, case=True)
    for seat, name in HOLDS.items():
        call(name, ("hold", seat), f"{name} holds {seat}")
    if "A1" in seats:
        call("gus", ("hold", "A1"), "gus asks for A1")
    call("dan", ("pay", "A4"), "dan pays A4")
    kill("ann")
    call("bob", "crash", ends=True)
    call("cid", "goodbye", ends=True)
    call("dan", "goodbye", ends=True)
    if "eve" in customers:
        box.suspend("hall")
        trial.cast(f"{prefix}eve", ("hold", "A5"))
        trial.until(lambda: box.process("hall").mailbox)
        kill("eve")
        box.resume("hall")
    for seat in seats:
        call("fay", ("hold", seat), f"fay asks for {seat}")
    if "hal" in customers:
        kill("fay")
        for seat in seats:
            call("hal", ("hold", seat), f"hal asks for {seat}")


def has_symptom(answers, replies):
    return all(answers.get(f"fay asks for {seat}") == reply for seat, reply in replies.items())


def wrong_labels(answers):
    return [label for label, reply in EXPECTED.items() if answers.get(label) != reply]


def story_of(seen, asker, seat):
    """Return what led to a customer's replies about a seat: in the small case, if they are the same there."""

    def calls(subject):
        return [call for call in seen.calls if call.subject == subject and call.argument[1:] == (seat,)]

    def replies(subject):
        return [call.value for call in calls(subject)]

    prefix = f"{CASE}/" if replies(f"{CASE}/{asker}") == replies(asker) else ""
    asked = calls(prefix + asker)
    if asker != "fay":
        return asked
    holder = HOLDS.get(seat, "eve")
    exits = [one for one in seen.of("process_exited", holder) if (one.sandbox == CASE) == bool(prefix)]
    return [*calls(prefix + holder), *(one for one in exits if one.at <= asked[0].completed), *asked]


def heard(mistake):
    """Find a run in which the hall survived, and gave Fay the replies that reveal a mistake."""

    def found(seen):
        if finders.died(seen, "hall") or not has_symptom(seen.answers, SYMPTOMS[mistake]):
            return None
        *_, seat = SYMPTOMS[mistake]
        return story_of(seen, "fay", seat)

    return found


def seats_follow_holders(seen):
    holds = seen.answers == EXPECTED and not seen.of("process_exited", "hall")
    return [*finders.died(seen), *seen.calls[-len(SEATS) :]] if holds else None


def mismatches(seen):
    if exits := seen.of("process_exited", "hall"):
        rule = "The hall keeps running, however a customer leaves."
        yield Mismatch(rule, "no exit of the hall", f"the hall exited with {exits[0].reason!r}", exits[:1])
    wrong = wrong_labels(seen.answers)
    name, *_, seat = wrong[0].split()
    wrong = [label for label in wrong if label.startswith(name)]

    def listed(replies):
        return f"{name} gets " + ", ".join(
            f"{replies.get(label)!r} for {label.split()[-1]}" for label in wrong
        )

    rule = "A seat is taken only if it was paid for, or if its holder is still there."
    yield Mismatch(rule, listed(EXPECTED), listed(seen.answers), story_of(seen, name, seat))


HALL = Exercise(
    id="hall",
    title="A hall that knows who has left",
    script=evening,
    defines="WatchfulHall",
    passed=seats_follow_holders,
    mismatches=mismatches,
    praise="However a customer left, their held seats were released, and the paid seat stayed sold.",
    mistakes=(
        Mistake(
            "linked",
            lambda seen: finders.died(seen, "hall", reason="killed")[-1:] or None,
            "The hall died with its customer.",
            "Other customers still need the hall. It should be notified of an exit, not share it.",
            {"monitor(sender.pid)": "link(sender.pid)"},
        ),
        Mistake(
            "not-watching",
            heard("not-watching"),
            "Customers have left, but their seats are still on hold.",
            "Three things must happen: the hall monitors the session, handle_info gets its Down message, and it "
            "returns a state without the seats of the pid that exited. What do you compare that pid with, and is "
            "that what you stored?",
            {"monitor(sender.pid)": "pass"},
        ),
        Mistake(
            "errors-only",
            heard("errors-only"),
            "Cid left normally, and his seat is still on hold. The killed session's seat was released.",
            "Does every Down message release its session's seats, whatever the exit reason and wherever they are in "
            "the dictionary?",
            {"if holder != gone": 'if holder != gone or message.reason == "normal"'},
        ),
        Mistake(
            "everybody",
            heard("everybody"),
            "Gus is still holding A6 while he looks for his card. It was given away.",
            "Follow A6 through the dictionaries that the hall returns after a hold, a payment and an exit. Is the "
            "seat stored as a key, and does each of them keep it?",
            {" if holder != gone": " if False"},
        ),
        Mistake(
            "sold-again",
            heard("sold-again"),
            "Dan paid for A4 and went home, and now his seat is for sale again.",
            "What does the hall keep under this seat after the payment? Does that entry stay when Dan's session "
            "exits?",
            {'held | {seat: "sold"}': "held"},
        ),
        Mistake(
            "other-seat",
            heard("other-seat"),
            "Dan paid for A4 only and left, but his other seat, A8, is still on hold.",
            "One customer can hold several seats. A payment affects only one of them, and an exit all that are "
            "unpaid.",
            {'held | {seat: "sold"}': '{s: "sold" if h == sender.pid else h for s, h in held.items()}'},
        ),
        Mistake(
            "second-seat",
            heard("second-seat"),
            "Ann held two seats when she was killed, and only one of them was released.",
            "One Down message may have to release several seats.",
            {"if holder != gone": 'if holder != gone or seat == "A7"'},
        ),
    ),
    hints=(
        "There are three steps: monitor the session, record what is sold, and release the right seats on Down.",
        "monitor(sender.pid) asks for the Down message. In handle_info, `gone` is the pid that exited.",
        "Keep the seats whose holder is not `gone`: {seat: holder for seat, holder in held.items() if ...}.",
    ),
)

CHART = ChartQuestion(
    id="crowd",
    question="You killed a session, with and without links. With more customers, how does the damage change?",
    choices={
        "links": "It grows with links, and stays the same with monitors.",
        "both": "It grows with both, but faster with links.",
        "neither": "It stays the same: two processes with links, one with monitors.",
    },
    right="links",
    why="With links the exit spreads through the hall to every session: 4 processes for 3 customers, and 101 for 100. "
    "A monitor only delivers a message.",
)

QUESTIONS = (NOTICED, STATE, UNWATCHED, LINKED, LATE, HALL, CHALLENGE, CHART)
