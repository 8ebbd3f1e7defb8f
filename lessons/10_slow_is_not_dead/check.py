"""The questions of lesson 10: pure functions of what was recorded."""

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.shop import Hall

REFUSED = Recall(
    id="refused",
    question="Lesson 9: a hall is to move, and half-way that turns out to be impossible. Where is it?",
    choices={"gone": "Nowhere.", "there": "On the new node, without its state.", "here": "Where it was."},
    right="here",
    why="A move can be called off until the state has arrived.",
)
EPOCH = Recall(
    id="epoch",
    question="Lesson 7: what does the epoch of a hall count?",
    choices={"seats": "Its seats.", "seconds": "How long it has been open.", "editions": "Its editions."},
    right="editions",
    why="It grows whenever the cluster gives the hall a place.",
)


def silence(seen):
    """Tell what came of a node that was silent for a while."""
    lost, back = seen.of("node_lost"), seen.of("node_recovered")
    opened = seen.of("sandbox_restarted")
    if lost:
        return ("replaced", [*seen.of("node_suspected"), *lost, *opened]) if opened else None
    return ("waits", [*seen.of("node_suspected"), *back]) if back else None


def who_sells(seen):
    """Tell who sold after a node had woken up again."""
    events = [
        event for event in seen.events if event.kind in ("node_lost", "sandbox_restarted", "node_fenced")
    ]
    sold = seen.of("sandbox_restarted") and seen.calls and seen.calls[-1].outcome == "ok"
    return ("new", events) if sold and seen.of("node_fenced") else None


def on_the_board(seen):
    shown = [call for call in seen.calls if call.subject == "board/PlainBoard"]
    choices = {"98 seats are free": "old", "60 seats are free": "new"}
    choice = choices.get(shown[1].value) if len(shown) > 1 and seen.of("sandbox_restarted") else None
    return (choice, [*seen.of("sandbox_restarted"), *shown]) if choice else None


SHORT = Prediction(
    id="short",
    question="The hall's node says nothing for two seconds. What does the cluster do?",
    choices={
        "replaced": "It opens the hall on another node.",
        "second": "It opens a second hall, just in case.",
        "waits": "It suspects the node, and waits.",
    },
    happened=silence,
    why="Two seconds were not enough to tell slow from dead.",
    process="Hall",
)
LONG = Prediction(
    id="long",
    question="The node freezes for longer than its lease, and then wakes up. Which hall may sell?",
    choices={"old": "The old one: it was first.", "both": "Both.", "new": "The new one.", "none": "None."},
    happened=who_sells,
    why="With the lease the right to sell had ended, on both sides.",
    process="Hall",
)
LATE = Prediction(
    id="late",
    question="The new hall's note is on the board. Then the old hall's note arrives. What does the board show?",
    choices={"new": "The new hall's: the old hall has no say any more.", "old": "The old hall's note."},
    happened=on_the_board,
    why="The old hall is fenced, and its letter is not. The board shows what comes last.",
)


def notes(trial):
    hall = trial.start(Hall, "hall", labels={"part": "hall"})
    board = trial.start(trial.given, anti_affinity={"part": "hall"}).which_children("root")[0].id

    def epoch():
        return trial.cluster.whereis(f"{hall.id}/Hall").epoch

    def show(label, text, epoch, clock):
        trial.call(board, {"text": text, "epoch": epoch, "clock": clock}, label)

    old = epoch()
    show("first", "90 free", old, 1000)
    show("second", "89 free", old, 1001)
    with trial.cluster.chaos.pause_node(hall.info().node):
        hall.call("Hall", "buy", timeout=30, idempotent=True)
    show("new hall", "91 free", epoch(), 700)  # a ticket came back, and the clock of this node is slow
    show("late note", "88 free", old, 1002)
    show("last", "90 free", epoch(), 701)


def shown(**wanted):
    """Find a board that showed these texts; told are their notes, and what came before the last of them."""

    def found(seen):
        texts = {label.replace(" ", "_"): text for label, text in seen.answers.items()}
        if not wanted.items() <= texts.items():
            return None
        notes = dict(zip(texts, (call for call in seen.calls if call.subject != "hall/Hall"), strict=True))
        calls = [notes[label] for label in wanted]
        events = [*seen.of("fault_injected"), *seen.of("sandbox_restarted")]
        return [*(event for event in events if event.at < calls[-1].completed), *calls]

    return found


BOARD = Exercise(
    id="board",
    title="A board that does not fall for old notes",
    script=notes,
    needs_cluster=True,
    defines="Board",
    passed=shown(first="90 free", second="89 free", new_hall="91 free", late_note="91 free", last="90 free"),
    praise="The late note was refused, and all others were shown. Between two halls the epoch decides, no clock.",
    mistakes=(
        Mistake(
            "nothing-shown",
            shown(first="welcome"),
            "Your board still said “welcome” after the first note.",
            "At the start its epoch is 0, and each hall has a larger one. Which notes does your condition refuse?",
            {'note["epoch"] < shown["epoch"]': 'note["epoch"] != shown["epoch"]'},
        ),
        Mistake(
            "once-only",
            shown(first="90 free", second="90 free"),
            "The second note of the same hall was refused.",
            "A hall writes many notes, all with its epoch. Which ones are too old?",
            {'note["epoch"] < shown["epoch"]': 'note["epoch"] <= shown["epoch"]'},
        ),
        Mistake(
            "clock",
            shown(second="89 free", new_hall="89 free"),
            "The new hall wrote, and your board refused it.",
            "Its clock was five minutes slow. Whose clock is right? Is there a number that needs no clock?",
            {'note["epoch"] < shown["epoch"]': 'note["clock"] < shown["clock"]'},
        ),
        Mistake(
            "late",
            shown(new_hall="91 free", late_note="88 free"),
            "The late note of the old hall is on the board.",
            "What does that note have that is smaller than in the one before it?",
            {'note["epoch"] < shown["epoch"]': "not note"},
        ),
    ),
    hints=(
        "The condition compares two numbers: one of the note, one of what is shown.",
        "Lesson 7: epochs only grow.",
    ),
)

CHART = ChartQuestion(
    id="lease",
    question="Which lease avoids every needless failover and also keeps the outage under 3 s?",
    choices={"none": "None of them.", "short": "2 s.", "long": "6 s."},
    right="none",
    why="The lease must outlast the longest stall, 4.5 s, and an outage lasts about one lease. The cluster cannot "
    "tell slow from dead, so you choose which cost to pay.",
)

QUESTIONS = (REFUSED, EPOCH, SHORT, LONG, LATE, BOARD, CHART)
