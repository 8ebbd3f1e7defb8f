"""The questions of lesson 9: pure functions of what was recorded."""

from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from offer_challenge import CHALLENGE

from superlearner import MoveFailed
from superlearner.otp import child
from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Explore,
    Mismatch,
    Mistake,
    Prediction,
    Recall,
    finders,
)

EMPTY = Recall(
    id="empty",
    question="Lesson 8: an empty node joins, and the others are full. What moves to it automatically?",
    choices={"share": "Its fair share.", "newest": "The newest sandbox.", "nothing": "No sandbox at all."},
    right="nothing",
    why="Placement is decided when a sandbox starts. It is rebalanced only if you ask.",
)
ORDER = Recall(
    id="order",
    question="Lesson 6: order 17 is sent twice with the same request id. What does the second request get?",
    choices={"same": "The same ticket.", "next": "The next seat.", "error": "An error."},
    right="same",
    why="The hall stores the request id together with the sale.",
)


def sales(seen):
    """Return the calls that failed, and the sales of the first seat that was sold twice."""
    failed = [call for call in seen.calls if call.outcome != "ok"]
    twice = finders.sold_twice([(call.value, call) for call in seen.calls if call not in failed])
    return failed, next(iter(twice.values()), [])


def by_hand(seen):
    failed, twice = sales(seen)
    sold_on = failed and any(call.outcome == "ok" and call.invoked > failed[0].invoked for call in seen.calls)
    if not sold_on:
        return None
    choice = "again" if twice else "errors"
    return choice, [*twice[:1], *failed[:1], *twice[1:]]


def drained(seen):
    failed, twice = sales(seen)
    moved = [*seen.of("sandbox_moving"), *seen.of("sandbox_moved")]
    asked = len(moved) == 2 and seen.calls and not any(map(finders.failed_in_transit, failed))
    if not asked:
        return None
    if failed:
        return "error", moved
    if twice:
        return "old", moved
    return "waits", moved


def called_off(seen):
    refused = seen.of("move_rolled_back")
    later = [call for call in seen.calls if refused and call.invoked > refused[0].at]
    choice = {"seat 4": "stays", "seat 1": "empty"}.get(later[0].value) if later else None
    return (choice, [*refused, later[0]]) if choice else None


HAND = Prediction(
    id="hand",
    question="The hall is stopped on alpha, and a new one is started on beta a moment later. What do the "
    "customers notice?",
    choices={
        "wait": "A short wait, and then the next seats are sold.",
        "errors": "Some errors, and then the next seats are sold.",
        "again": "Some errors, and then seat 1 is sold again.",
    },
    happened=by_hand,
    why="For a moment there was no hall, and the new one started with an empty state.",
    process="Hall",
)
DRAIN = Prediction(
    id="drain",
    question="Delta is drained, and the hall is migrating. What happens to customers who order right now?",
    choices={
        "error": "They get an error, and have to order again.",
        "old": "The old hall serves them, and the sale is lost.",
        "waits": "They wait briefly, and the new hall serves them.",
    },
    happened=drained,
    why="Their orders were queued until the state had arrived.",
    process="Hall",
)
FILE = Prediction(
    id="file",
    question="Three seats are sold, and the state holds an open file. What happens when you migrate the sandbox?",
    choices={
        "empty": "It arrives empty, and sells seat 1.",
        "lost": "It is lost on the way, and sells nothing.",
        "stays": "It stays where it is, and sells seat 4.",
    },
    happened=called_off,
    why="An open file cannot be serialised, so the migration was rolled back before anything was lost.",
    process="Hall",
    broken=True,
)


MOVE = "the hall moves"
RUSH = "three customers buy at the same time"
SALE = "a customer buys"
STEPS = (SALE, SALE, MOVE) * 3


def travels(trial, steps):
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder:  # Windows cannot delete an open file
        paper = Path(folder, "paper")
        paper.touch()
        hall = trial.start(child(trial.given, str(paper), id="Hall", name="Hall"))
        for number, step in enumerate(steps):
            if step == MOVE:
                with suppress(MoveFailed):  # the record has it
                    hall.migrate()
            elif step == SALE:
                trial.call("Hall", "buy", f"sale {number}")
            else:
                with trial.explored():
                    trial.call_concurrently(
                        "Hall", {f"rush {number}{one}": "buy" for one in "abc"}, timeout=30
                    )
        trial.answers["paper"] = paper.read_text().splitlines()


def tickets(condition):
    """Find a run in which `condition(seats sold, lines on the paper)` holds."""

    def found(seen):
        # The padding sorts "seat 9" before "seat 10".
        sold = sorted((call.value for call in seen.calls), key=lambda seat: str(seat).rjust(9))
        holds = condition(sold, seen.answers["paper"])
        return [*seen.of("sandbox_moved"), *seen.calls[-2:]] if holds else None

    return found


def seats(sold):
    """Return whether the seats were sold one after the other."""
    return sold == [f"seat {number}" for number in range(1, len(sold) + 1)]


def mismatches(seen):
    for event in seen.of("move_rolled_back"):
        yield Mismatch("The hall can migrate at any time.", "a migration", f"a rollback: {event.reason}")
    replies = [call.value for call in seen.calls]
    paper = seen.answers["paper"]
    right = [f"seat {number}" for number in range(1, len(replies) + 1)]
    if sorted(map(str, replies)) != sorted(right):
        yield Mismatch(
            "Seats are sold one after the other.",
            f"the replies {right}",
            f"the replies {replies}",
            seen.calls,
        )
    yield Mismatch(
        "The file has one line for each sale, in order.",
        f"the lines {right}",
        f"the lines {paper[:20]}",
        seen.calls,
    )


TRAVEL = Exercise(
    id="travel",
    title="A hall that can travel",
    script=travels,
    schedule=STEPS,
    schedules={1: (MOVE, SALE, MOVE, MOVE, SALE), 2: (*[SALE] * 11, MOVE, SALE, MOVE, RUSH)},
    explore=(Explore((SALE, RUSH, SALE), runs=20, faults=("migrate",), during="the three purchases"),),
    needs_cluster=True,
    defines="TravellingHall",
    mismatches=mismatches,
    passed=tickets(lambda sold, paper: seats(sold) and sold == paper),
    praise="Whenever the hall migrated, every seat was sold once and printed once.",
    mistakes=(
        Mistake(
            "handle",
            lambda seen: seen.of("move_rolled_back")[:1] or None,
            "Your hall could not migrate: something in its state cannot be serialised.",
            "Another machine cannot use a file that is open on this one. What would let it open the file itself?",
            {
                '"paper": name': '"paper": open(name, "a")',
                'with open(state["paper"], "a") as paper': 'if paper := state["paper"]',
            },
        ),
        Mistake(
            "erased",
            tickets(lambda sold, paper: seats(sold) and paper == sold[-1:] != sold),
            "All the seats were sold, but only the last one is in the file.",
            "Mode “w” empties the file each time it is opened. Which mode appends?",
            {'"a")': '"w")'},
        ),
        Mistake(
            "unprinted",
            tickets(lambda sold, paper: seats(sold) and sold and not paper),
            "The seats were sold, but the file is empty.",
            "Does your code write to the file whose name init gets? Without `file=`, `print` writes to the screen, "
            "and buffered text is written only when the file is closed. Also, `init` runs again after each "
            "migration, so it must not empty the file.",
            {", file=paper": ""},
        ),
        Mistake(
            "left-behind",
            tickets(lambda sold, _paper: None not in sold and len(set(sold)) < len(sold)),
            "Two customers got the same reply.",
            "Does each sale raise the number, and put it into both the reply and the state that you return? Only "
            "the state travels.",
            {'{**state, "sold": seat}': "state"},
        ),
        Mistake(
            "misprinted",
            tickets(lambda sold, paper: seats(sold) and paper != sold),
            "The file does not list exactly the seats that were sold.",
            "Compare the observed lines with the expected ones. Each sale must append one whole line, such as “seat "
            "1”, and it must be in the file before you reply.",
            {'print("seat", seat,': 'print("seat", seat - 1,'},
        ),
    ),
    hints=(
        "A file name can travel; an open file cannot.",
        "Open the file when you print, and close it again.",
    ),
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
    why="Look at the first point: the handover itself takes time. Callers also wait while the state is saved "
    "and loaded, so keep it small.",
)

QUESTIONS = (EMPTY, ORDER, HAND, DRAIN, FILE, TRAVEL, CHALLENGE, CHART)
