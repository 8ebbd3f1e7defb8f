"""The questions of lesson 2: pure functions of what was recorded."""

from superlearner.otp import child, supervisor
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.shop import Session

NOTICED = Recall(
    id="noticed",
    question="Lesson 1: a process was killed. Who noticed, and started it again?",
    choices={"node": "Its node.", "supervisor": "Its supervisor.", "caller": "The next one who called it."},
    right="supervisor",
    why="It lives in the same sandbox, and is told of each end of its children.",
)
STATE = Recall(
    id="state",
    question="Lesson 1: the counter had counted to 5 and was killed. What did the new one say?",
    choices={"five": "5", "zero": "0", "checkpoint": "The number of its last checkpoint."},
    right="zero",
    why="A new process begins with init. Checkpoints come back when the whole OS process has died.",
)
UNWATCHED = Prediction(
    id="unwatched",
    question="Ann holds seat A7, and her session is killed. Bob clicks on A7. What does he hear?",
    choices={
        "yours": "“yours”: a dead session holds nothing.",
        "taken": "“taken”: the hall does not know that she has gone.",
        "error": "An error: the hall broke when it lost its customer.",
    },
    happened=lambda seen: finders.answer_after(
        seen, "process_exited", {"yours": "yours", "taken": "taken"}, "error"
    ),
    why="Nobody has told the hall. A7 is on hold for ever, for a customer who does not exist.",
    process="hall",
)
LINKED = Prediction(
    id="linked",
    question="Ann and Bob each hold a seat in the roped hall. Ann's session is killed. Who ends?",
    choices={
        "one": "Ann's session.",
        "two": "Ann's session and the hall.",
        "three": "Ann's session, the hall and Bob's session.",
    },
    happened=lambda seen: finders.who_died(seen, {"ann": "one", "ann hall": "two", "ann bob hall": "three"}),
    why="Ann pulled the hall down, and the hall pulled Bob. The supervisor started a new hall, which knows nothing.",
)
LATE = Prediction(
    id="late",
    question="Ann's session has ended already. Then the desk calls monitor. What does the desk hear?",
    choices={
        "nothing": "Nothing, ever: the end is over.",
        "error": "No message: the call of monitor raises an exception.",
        "news": "A message with the news of her end, at once.",
    },
    happened=lambda seen: finders.answer_after(
        seen, "process_exited", {"": "nothing", "noproc": "news"}, "error"
    ),
    why="The reason is noproc, “no process”: she had gone before anybody asked.",
    process="hall",
)

VISITS = {"ann": "A1", "bob": "A2", "cid": "A3", "dan": "A4", "gus": "A6"}


def evening(trial):
    """Five hold a seat, and four of them leave. Eve leaves before the hall hears of her. Fay asks for all seats."""
    visits = [child(Session, id=name, name=name, restart="temporary") for name in (*VISITS, "eve", "fay")]
    trial.start(supervisor([child(trial.given, id="hall", name="hall"), *visits]))
    for name, seat in VISITS.items():
        trial.call(name, ("hold", seat), f"{name} holds {seat}")
    trial.call("dan", ("pay", "A4"), "dan pays A4")
    trial.kill("ann")
    trial.call("bob", "crash", ends=True)
    trial.call("cid", "goodbye", ends=True)
    trial.call("dan", "goodbye", ends=True)
    box = trial.sandbox()
    box.suspend("hall")
    trial.cast("eve", ("hold", "A5"))
    trial.until(lambda: box.process("hall").mailbox)
    trial.kill("eve")
    box.resume("hall")
    for seat in ("A1", "A2", "A3", "A4", "A5", "A6"):
        trial.call("fay", ("hold", seat), f"fay asks for {seat}")


def heard(**wanted):
    """Find an evening on which Fay heard these answers, in a hall that lived through it."""

    def found(seen):
        right = all(seen.answers.get(f"fay asks for {seat}") == answer for seat, answer in wanted.items())
        return [*finders.died(seen), *seen.calls[-6:]] if right and not finders.died(seen, "hall") else None

    return found


HALL = Exercise(
    id="hall",
    title="A hall that knows who has left",
    script=evening,
    defines="WatchfulHall",
    passed=heard(A1="yours", A2="yours", A3="yours", A4="taken", A5="yours", A6="taken"),
    praise="Five customers left in five ways. Each seat on hold was free again, and the one that was paid stayed sold.",
    mistakes=(
        Mistake(
            "linked",
            lambda seen: finders.died(seen, "hall", reason="killed") or None,
            "The hall died with its customer.",
            "Who else was in the queue? You want to hear of an end, not to share it.",
            {"monitor(sender.pid)": "link(sender.pid)"},
        ),
        Mistake(
            "not-watching",
            heard(A1="taken", A2="taken", A3="taken"),
            "Customers have left, and their seats are still on hold.",
            "handle_info waits for news: who has asked for it? And when it comes, whose seats does the hall take back?",
            {"monitor(sender.pid)": "pass"},
        ),
        Mistake(
            "errors-only",
            heard(A1="yours", A3="taken"),
            "The seat of the killed session is free. Cid said goodbye politely, and his is still on hold.",
            "Does it matter to the next customer why the last one has left?",
            {"if holder != gone": 'if holder != gone or message.reason == "normal"'},
        ),
        Mistake(
            "everybody",
            heard(A1="yours", A6="yours"),
            "Gus holds A6 and still looks for his card. It was given away.",
            "Others have left, and one has paid. Each time the hall returns a new dictionary: who is missing in it?",
            {" if holder != gone": " if False"},
        ),
        Mistake(
            "sold-again",
            heard(A1="yours", A4="yours", A6="taken"),
            "Dan has paid for A4 and went home. Now his seat is on offer once more.",
            "What distinguishes a seat that was paid for? The hall must know it, too.",
            {'held | {seat: "sold"}': "held"},
        ),
    ),
    hints=(
        "Three places: ask for the news, remember what is sold, and free the right seats when the news comes.",
        "monitor(sender.pid) asks for the news. In handle_info, `gone` is the pid that has ended.",
        "Keep the seats whose holder is not `gone`: {seat: holder for seat, holder in held.items() if ...}.",
    ),
)

CHART = ChartQuestion(
    id="crowd",
    question="One session is killed. As the shop gets more customers, how does the damage change?",
    choices={
        "links": "It grows with links, and stays the same with monitors.",
        "both": "It grows with both, but faster with links.",
        "neither": "It stays the same: two processes with links, one with monitors.",
    },
    right="links",
    why="With links the exit spreads through the hall to every session: 9 processes for 8 customers. A monitor "
    "only delivers a message.",
)

QUESTIONS = (NOTICED, STATE, UNWATCHED, LINKED, LATE, HALL, CHART)
