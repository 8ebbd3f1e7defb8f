"""The questions of lesson 5: pure functions of what was recorded."""

from itertools import pairwise

from superlearner.otp import child, supervisor
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.shop import Bank, Hall

MIDDLE = Recall(
    id="middle",
    question="Lesson 4: prices, seats, till under rest_for_one. The seats die. Who is started again?",
    choices={"seats": "The seats.", "after": "The seats and the till.", "all": "All three."},
    right="after",
    why="The strategy restarts the dead child and those after it in the list.",
)
PRINTER = Recall(
    id="printer",
    question="Lesson 3: a permanent printer does its work and ends as planned. What does its supervisor do?",
    choices={"nothing": "Nothing: it was planned.", "again": "It starts the printer again, and counts that."},
    right="again",
    why="Permanent means always, and each restart uses up the limit.",
)


def storm(seen):
    return finders.gave_up(seen, "cards") or None


def beside(seen):
    stopped = seen.of("process_exited", "hall")
    return ("stopped", [*storm(seen), *stopped]) if storm(seen) and stopped else None


def knocks(seen):
    if not storm(seen):
        return None
    # Each restart is a knock. The bank's own count may have been read before the storm was over.
    number = storm(seen)[-1].detail["restart"]
    return "few" if number < 10 else "dozens" if number < 80 else "hundred", storm(seen)


def after_the_end(seen):
    failed = seen.of("sandbox_failed")
    return ("alarm", [*finders.tries(seen), *failed]) if failed else None


BESIDE = Prediction(
    id="beside",
    question="The bank is closed, and the adapter has to start anew. What becomes of the hall beside it?",
    choices={
        "sells": "It sells on, for cash.",
        "waits": "It waits until the adapter is back.",
        "stopped": "It is stopped.",
    },
    happened=beside,
    why="The adapter failed at each start. At the fourth failure the supervisor gave up, with all its children.",
    process="hall",
)
PATIENCE = Prediction(
    id="patience",
    question="A hundred restarts are allowed within a minute. How often does the closed bank hear a knock?",
    choices={"few": "A few times.", "dozens": "Some dozens of times.", "hundred": "About a hundred times."},
    happened=knocks,
    why="The supervisor does not wait between its tries. It spent the restarts of a minute as fast as it could.",
    process="cards",
)
ALARM = Prediction(
    id="alarm",
    question="The supervisor gives up, and the sandbox may be started again. The bank stays closed. How does it end?",
    choices={
        "ever": "The cluster starts the shop again and again, without an end.",
        "down": "The cluster does nothing: the shop has given up.",
        "alarm": "The cluster tries several times, also on other nodes. Then it stops, and raises an alert.",
    },
    happened=after_the_end,
    why="Between these tries it waits, each time longer. What fails everywhere is not the fault of a node.",
    process="cards",
)


def a_closed_bank(trial):
    trial.start(Bank, "bank")
    cards = child(trial.given, f"{trial.sandbox('bank').id}/Bank", id="cards", name="cards")
    trial.start(supervisor([child(Hall, id="hall", name="hall"), cards]), restart="temporary")
    trial.call("hall", "buy", "first customer")
    trial.call("cards", "pay", "while it is closed")
    bank = trial.sandbox("bank")
    trial.until(lambda: len(bank.call("Bank", "knocks")) >= 4, timeout=2)
    trial.call("bank/Bank", "open")
    trial.until(lambda: trial.call("cards", "pay", "when it is open") != "cash only", timeout=3)
    trial.call("bank/Bank", "knocks", "knocks")
    trial.call("hall", "buy", "second customer")


def too_soon(seen):
    """Tell whether the third wait was less than four times the first, 0.1 s; a busy machine makes each one longer."""
    waits = [later - earlier for earlier, later in pairwise(seen.answers["knocks"])]
    return len(waits) >= 3 and waits[2] < min(0.4, 3.3 * waits[0])


def patient(seen):
    paid = finders.answers(seen, "first customer", "while it is closed", "when it is open", "second customer")
    return seen.calls[-2:] if paid == ("seat 1", "cash only", "paid by card", "seat 2") else None


CARDS = Exercise(
    id="cards",
    title="An adapter that can wait",
    script=a_closed_bank,
    defines="PatientCards",
    passed=patient,
    praise="The hall sold on, the bank heard few knocks, and card payments worked soon after it had opened.",
    mistakes=(
        Mistake(
            "storm",
            storm,
            "The adapter died whenever the door was closed. Its supervisor gave up, and the hall was stopped with it.",
            "Is a closed bank an error of the adapter? Let it live, and try again later.",
            {'send_after(self_(), "knock", state["wait"])': 'raise ConnectionError("closed")'},
        ),
        Mistake(
            "never-again",
            lambda seen: seen.calls[-2:] if len(seen.answers["knocks"]) == 1 else None,
            "The bank has opened, and the adapter still says “cash only”: it had knocked once, and not again.",
            "Who sends the next knock? Nobody else will.",
            {'send_after(self_(), "knock", state["wait"])': "pass"},
        ),
        Mistake(
            "no-growth",
            lambda seen: seen.calls[-2:-1] if too_soon(seen) else None,
            "The adapter knocks again too soon, as a thousand other shops might: look at the seconds.",
            "Each time it should wait twice as long. Where does it remember how long it waited?",
            {'state["wait"] * 2': 'state["wait"]'},
        ),
        Mistake(
            "too-late",
            lambda seen: seen.calls[-2:-1] if seen.answers["when it is open"] == "cash only" else None,
            "The bank opened seconds ago, and the adapter still says “cash only”: its next knock is too far away.",
            "Twice as long is enough. Begin with the short wait that init sets.",
            {'state["wait"] * 2': 'state["wait"] * 10'},
        ),
    ),
    hints=(
        "Two things are missing when the door is closed: the next knock, and a longer wait for the one after it.",
        'send_after(self_(), "knock", state["wait"]) sends the next one.',
        'The new state has a new "wait": twice the old one.',
    ),
)

CHART = ChartQuestion(
    id="peak",
    question="The bank cannot handle twelve retries at the same moment. Which change alone lowers that peak?",
    choices={"jitter": "Jitter.", "backoff": "A larger backoff factor.", "either": "Either of the two."},
    right="jitter",
    why="Backoff cuts the total by more than half, but the shops still retry in step, so the peak stays at 12. "
    "Jitter spreads them out. Use both.",
)

QUESTIONS = (MIDDLE, PRINTER, BESIDE, PATIENCE, ALARM, CARDS, CHART)
