"""The questions of lesson 9: pure functions of what was recorded."""

from contextlib import suppress
from tempfile import NamedTemporaryFile

from superlearner import MoveFailed
from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders

EMPTY = Recall(
    id="empty",
    question="Lesson 8: a node joins, and is empty. The others are full. What moves to it by itself?",
    choices={"share": "Its share.", "newest": "The newest sandboxes.", "nothing": "Nothing."},
    right="nothing",
    why="A place is chosen at the start. Moves happen when somebody asks for them.",
)
ORDER = Recall(
    id="order",
    question="Lesson 6: order 17 is sent twice, with its number. What does the second one get?",
    choices={"same": "The same ticket.", "next": "The next seat.", "error": "An error."},
    right="same",
    why="The hall stores the number together with the sale.",
)


def sales(seen):
    """Return the calls that failed, and the sales of the first seat that was sold twice."""
    failed = [call for call in seen.calls if call.outcome != "ok"]
    twice = finders.sold_twice([(call.value, call) for call in seen.calls if call not in failed])
    return failed, next(iter(twice.values()), [])


def by_hand(seen):
    failed, twice = sales(seen)
    sold_on = failed and any(call.outcome == "ok" and call.invoked > failed[0].invoked for call in seen.calls)
    return ("again" if twice else "errors", [*twice[:1], *failed[:1], *twice[1:]]) if sold_on else None


def drained(seen):
    failed, twice = sales(seen)
    moved = [*seen.of("sandbox_moving"), *seen.of("sandbox_moved")]
    asked = len(moved) == 2 and seen.calls and not any(map(finders.unheard, failed))
    return ("error" if failed else "old" if twice else "waits", moved) if asked else None


def called_off(seen):
    refused = seen.of("move_rolled_back")
    later = [call for call in seen.calls if refused and call.invoked > refused[0].at]
    choice = {"seat 4": "stays", "seat 1": "empty"}.get(later[0].value) if later else None
    return (choice, [*refused, later[0]]) if choice else None


HAND = Prediction(
    id="hand",
    question="The hall is closed on alpha, and a new one is opened on beta at once. What do the customers notice?",
    choices={
        "wait": "Nothing but a short wait.",
        "errors": "Some get an error. Then the next seats are sold.",
        "again": "Some get an error. Then seat 1 is sold once more.",
    },
    happened=by_hand,
    why="Between the two there was no hall, and the new one began with an empty book.",
    process="Hall",
)
DRAIN = Prediction(
    id="drain",
    question="Delta is drained, and the hall is on the move. What happens to those who order right now?",
    choices={
        "error": "They get an error, and have to come again.",
        "old": "The old hall still serves them, and the new one does not know of it.",
        "waits": "They wait a moment, and the new hall serves them.",
    },
    happened=drained,
    why="The order waited at the door until the state had arrived.",
    process="Hall",
)
FILE = Prediction(
    id="file",
    question="Three seats are sold, and the state holds an open file. The hall is to move. What happens?",
    choices={
        "empty": "It arrives, and has forgotten the three seats.",
        "lost": "It is lost on the way.",
        "stays": "It stays where it is, and sells seat 4.",
    },
    happened=called_off,
    why="An open file cannot be copied. So the move was called off before anything was lost.",
    process="Hall",
)


MOVE = "the hall moves"
STEPS = ("Ann buys", "Bob buys", MOVE, "Cid buys", "Dan buys", MOVE, "Eve buys", "Fay buys", MOVE)


def three_moves(trial, steps):
    with NamedTemporaryFile("r") as paper:
        hall = trial.start(child(trial.given, paper.name, id="Hall", name="Hall"))
        for step in steps:
            if step != MOVE:
                trial.call("Hall", "buy", step)
                continue
            with suppress(MoveFailed):  # the record has it
                hall.migrate()
        trial.answers["paper"] = paper.read().splitlines()


def tickets(condition):
    """Find an evening on which the seats that were sold, and those on the paper, fulfil a condition."""

    def found(seen):
        *sold, paper = seen.answers.values()
        return [*seen.of("sandbox_moved"), *seen.calls[-2:]] if condition(sold, paper) else None

    return found


def seats(sold):
    """Return whether the seats were sold one after the other."""
    return sold == [f"seat {number}" for number in range(1, len(sold) + 1)]


TRAVEL = Exercise(
    id="travel",
    title="A hall that can travel",
    script=three_moves,
    schedule=STEPS,
    needs_cluster=True,
    defines="TravellingHall",
    passed=tickets(lambda sold, paper: seats(sold) and sold == paper),
    praise="Three moves, and each seat once: for the customers, and on the paper.",
    mistakes=(
        Mistake(
            "handle",
            lambda seen: seen.of("move_rolled_back") or None,
            "Your hall could not move: there is something in its state that cannot be copied.",
            "What would another machine do with a file that is open on this one? What could it open itself?",
            {
                '"paper": name': '"paper": open(name, "a")',
                'with open(state["paper"], "a") as paper': 'if paper := state["paper"]',
            },
        ),
        Mistake(
            "erased",
            tickets(lambda sold, paper: seats(sold) and paper == sold[-1:] != sold),
            "All seats were sold, and only the last one stands on the paper.",
            "“w” begins an empty file each time it is opened. Which letter goes on at the end?",
            {'"a")': '"w")'},
        ),
        Mistake(
            "unprinted",
            tickets(lambda sold, paper: seats(sold) and sold and not paper),
            "The seats were sold, and the paper is empty.",
            "A file has its text when it is closed. Which file did you open, and when is it closed?",
            {", file=paper": ""},
        ),
    ),
    hints=("A name can travel, an open file cannot.", "Open the file when you print, and close it again."),
)

CHART = ChartQuestion(
    id="pause",
    question="How does the pause of a migration depend on the size of the state?",
    choices={
        "grows": "It grows with the size, and even an empty state needs a pause.",
        "proportional": "It grows with the size, and an empty state needs no pause.",
        "constant": "It does not: callers wait only while the name is switched.",
    },
    right="grows",
    why="Hover over the first point: the handover itself takes time. Callers also wait while the state is saved "
    "and loaded, so keep it small.",
)

QUESTIONS = (EMPTY, ORDER, HAND, DRAIN, FILE, TRAVEL, CHART)
