"""The questions of lesson 10: pure functions of what was recorded."""

import random
from typing import NamedTuple

from fence_challenge import CHALLENGE

from superlearner import Checkpoint
from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Explore, Mistake, Prediction, Recall, finders
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.grading.seeds import seeded

REFUSED = Recall(
    id="refused",
    question="Lesson 9: a hall's migration fails halfway. Where is the hall now?",
    choices={
        "gone": "Nowhere: it is lost.",
        "there": "On the new node, empty.",
        "here": "On the old node, intact.",
    },
    right="here",
    why="A migration can be rolled back until the state has arrived.",
)
EPOCH = Recall(
    id="epoch",
    question="Lesson 7: what raises the epoch of a hall's sandbox?",
    choices={
        "seats": "Each seat that it sells.",
        "seconds": "Each second that it runs.",
        "editions": "Each placement on a node.",
    },
    right="editions",
    why="It increases whenever the scheduler places the sandbox on a node, as in a failover.",
)


def silence(seen):
    """Return whether a node that was silent for a while was replaced, or recovered."""
    lost = seen.of("node_lost")
    back = seen.of("node_recovered")
    opened = seen.of("sandbox_restarted")
    if lost:
        return ("replaced", [*seen.of("node_suspected"), *lost, *opened]) if opened else None
    return ("waits", [*seen.of("node_suspected"), *back]) if back else None


def who_sells(seen):
    """Return which hall sold after the frozen node had resumed."""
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
    question="The hall's node misses its heartbeats for two seconds. What does the scheduler do?",
    choices={
        "replaced": "It moves the hall to another node.",
        "second": "It starts a second hall as well.",
        "waits": "It suspects the node, but waits.",
    },
    happened=silence,
    why="Two seconds are not enough to tell a slow node from a dead one.",
    process="Hall",
)
LONG = Prediction(
    id="long",
    question="The whole machine freezes for longer than its lease, and then wakes up. Which hall may sell?",
    choices={
        "old": "Only the old one.",
        "both": "Both of them.",
        "new": "Only the new one.",
        "none": "Neither of them.",
    },
    happened=who_sells,
    why="The lease expired, the failover raised the epoch, and the old hall was fenced.",
    process="Hall",
)
LATE = Prediction(
    id="late",
    question="The new hall's note is on the board. Then the old hall's note arrives. What does the board show?",
    choices={"new": "The new hall's note.", "old": "The old hall's note."},
    happened=on_the_board,
    why="The old hall is fenced, but its note is not. The board shows whatever arrives last.",
)


class Note(NamedTuple):
    text: str
    #: Which hall wrote it: 0 is the oldest.
    hall: int
    clock: int

    def __str__(self):
        return f"hall {self.hall + 1} writes “{self.text}”"


FREEZE = "the node of the hall freezes"
STEPS = (
    Note("90 free", 0, 1000),
    Note("89 free", 0, 1001),
    FREEZE,
    Note("91 free", 1, 700),  # a ticket came back, and the clock of this node is slow
    Note("88 free", 0, 1002),
    Note("87 free", 0, 1003),
    Note("90 free", 1, 701),
    Note("70 free", 2, 2000),
    Note("85 free", 1, 702),
    Note("86 free", 0, 1004),
    Note("69 free", 2, 2001),
)
#: Different halls write the same text, so only the epoch tells their notes apart.
SAME_TEXTS = (
    FREEZE,
    Note("90 free", 0, 1000),
    Note("90 free", 1, 1100),
    Note("89 free", 0, 1001),
    Note("88 free", 1, 1101),
    Note("88 free", 0, 1002),
    Note("87 free", 0, 1003),
    Note("87 free", 2, 1200),
    Note("90 free", 2, 1201),
)


def delayed_notes(seed):
    """Return the notes of five halls whose clocks differ. Those of one hall stay in order, but any may be late."""
    rng = random.Random(seeded(seed))
    halls = sorted([*range(5)] * 5, key=lambda hall: hall + rng.uniform(0, 3))
    clocks = [rng.randrange(100, 5000) for _ in range(5)]
    texts = rng.sample(range(100), len(halls))
    return FREEZE, *(Note(f"{texts[n]} free", hall, clocks[hall] + n) for n, hall in enumerate(halls))


def notes(trial, steps):
    """Show each note to a durable board; faults are explored while it gets the last two."""
    hall = trial.start(Hall, "hall", labels={"part": "hall"})
    board = child(trial.given, id="Board", name="Board", recover=True)
    trial.start(board, anti_affinity={"part": "hall"}, checkpoint=Checkpoint(durability="reply"))
    epochs = [hall.info().epoch]

    def play(part, patience):
        for number, step in part:
            if step == FREEZE:
                with trial.cluster.chaos.pause_node(hall.info().node, sandboxes=True):
                    hall.call("Hall", "buy", timeout=30, idempotent=True)
                epochs.extend(hall.info().epoch + later for later in (0, 10, 11, 100))
            else:
                note = {"text": step.text, "epoch": epochs[step.hall], "clock": step.clock}
                trial.call("Board", note, f"note {number}", timeout=patience, request_id=str(number))

    numbered = list(enumerate(steps))
    play(numbered[:-2], patience=5)
    with trial.explored():
        play(numbered[-2:], patience=30)  # for a failover


class Slip(NamedTuple):
    """The first note after which the board showed the wrong text."""

    note: Note
    #: What the board showed, and the note that it should have shown before this one.
    reply: str
    before: Note
    #: The note that arrived before it.
    previous: Note
    #: Whether that note had the text that was already on display.
    repeated: bool
    evidence: list


def first_slip(seen):
    """Check the invariant: the board shows the last note of the newest hall that it has heard from."""
    calls = [call for call in seen.calls if call.subject != "hall/Hall"]
    before = Note("welcome", -1, 0)
    previous = before
    repeated = False
    for number, note in enumerate(step for step in seen.steps if step != FREEZE):
        right = note if note.hall >= before.hall else before
        call = calls[number]
        if call.value != right.text:
            shown = calls[max(0, number - 2) : number + 1]
            # The check also writes for later halls, whose epochs the one real restart does not explain.
            epochs = {one.argument["epoch"] for one in shown}
            restarts = [e for e in seen.of("sandbox_restarted") if e.sandbox != "hall" or e.epoch in epochs]
            told = [event for event in (*seen.of("fault_injected"), *restarts) if event.at < call.completed]
            evidence = [*told, *shown]
            return Slip(note, call.value, before, previous, repeated, evidence)
        repeated = note.text == before.text
        before = right
        previous = note
    return None


def rejected(condition):
    """Find a current note that was not shown."""

    def found(seen):
        slip = first_slip(seen)
        return slip.evidence if slip and slip.reply == slip.before.text and condition(slip) else None

    return found


def accepted(condition):
    """Find a stale note that was shown."""

    def found(seen):
        slip = first_slip(seen)
        return slip.evidence if slip and slip.reply == slip.note.text and condition(slip, seen) else None

    return found


def board_restarted(seen):
    return any(
        event.sandbox != "hall" for event in [*seen.of("sandbox_restarted"), *seen.of("sandbox_moved")]
    )


def mismatches(seen):
    slip = first_slip(seen)
    call = slip.evidence[-1]
    right = slip.note if slip.note.hall >= slip.before.hall else slip.before
    epochs = [
        one.argument["epoch"]
        for one in seen.calls[: seen.calls.index(call)]
        if isinstance(one.argument, dict)
    ]
    why = f"this note has epoch {call.argument['epoch']}, and the highest before it was {max(epochs, default=0)}"
    rule = "The board shows a note unless it has seen a higher epoch."
    yield finders.wrong_reply(rule, call, f"{right.text!r}, because {why}")


BOARD = Exercise(
    id="board",
    title="A board that rejects stale notes",
    script=notes,
    schedule=STEPS,
    schedules={**{seed: delayed_notes(seed) for seed in (1, 2, 3)}, 4: SAME_TEXTS},
    explore=(
        Explore(
            (FREEZE, Note("60 free", 2, 500), Note("98 free", 0, 900), Note("59 free", 2, 501)),
            runs=20,
            faults=("kill_process:main/Board", "kill_sandbox:main", "migrate:main", "lose_reply"),
            during="the last two notes",
        ),
    ),
    needs_cluster=True,
    defines="Board",
    mismatches=mismatches,
    passed=lambda seen: None if first_slip(seen) else [*seen.of("sandbox_restarted"), *seen.calls],
    praise="The late notes were rejected and all others were shown. Between two halls the epoch decides, not "
    "the clock.",
    mistakes=(
        Mistake(
            "nothing-shown",
            rejected(lambda slip: slip.reply == "welcome"),
            "Your board still said “welcome” after the first note.",
            "The board's epoch starts at 0, and every hall has a higher one. Which branch does this note take, and "
            "which text does that branch reply with?",
            {'note["epoch"] < shown["epoch"]': 'note["epoch"] != shown["epoch"]'},
        ),
        Mistake(
            "once-only",
            rejected(lambda slip: slip.note.hall == slip.before.hall),
            "A further note from the same hall was rejected.",
            "A hall writes many notes, all with the same epoch. Which notes are really stale?",
            {'note["epoch"] < shown["epoch"]': 'note["epoch"] <= shown["epoch"]'},
        ),
        Mistake(
            "clock",
            rejected(lambda slip: slip.note.clock < slip.before.clock),
            "Your board rejected a note from the new hall.",
            "Which two values does your condition compare for this note? The new hall's clock is slow, but its "
            "epoch is higher.",
            {'note["epoch"] < shown["epoch"]': 'note["clock"] < shown["clock"]'},
        ),
        Mistake(
            "newer",
            rejected(lambda slip: slip.note.hall > slip.before.hall),
            "Your board rejected the first note from a newer hall.",
            "Epochs are numbers, and can increase by more than one. Which notes does your condition reject?",
            {
                'note["epoch"] < shown["epoch"]': 'shown["epoch"] and not 0 <= note["epoch"] - shown["epoch"] < 10'
            },
        ),
        Mistake(
            "forgot",
            accepted(lambda _slip, seen: board_restarted(seen)),
            "After the board had restarted from its checkpoint, it accepted a late note.",
            "Does your condition compare the note's epoch with the highest so far? Is that in the state? A "
            "checkpoint contains nothing else.",
            {
                'if note["epoch"] < shown["epoch"]': 'self.top = max(note["epoch"], getattr(self, "top", 0))\n'
                '        if note["epoch"] < self.top',
                "def init(": '__transient__ = ("top",)\n\n    def init(',
            },
        ),
        Mistake(
            "same-text",
            accepted(lambda slip, _seen: slip.repeated),
            "Two halls wrote the same text, and then your board accepted a late note.",
            "Equal texts can have different epochs. Does the board keep the highest, even if its text stays the same?",
            {
                'note["epoch"] < shown["epoch"]': 'note["epoch"] < shown["epoch"] or note["text"] == shown["text"]'
            },
        ),
        Mistake(
            "late",
            accepted(lambda slip, _seen: slip.previous == slip.before),
            "The old hall's late note is on the board.",
            "That note's epoch is lower than the one before. Did the board keep the higher epoch in its state, does "
            "your condition compare the two, and which text do you reply with when you reject a note?",
            {'note["epoch"] < shown["epoch"]': "not note"},
        ),
        Mistake(
            "lowered",
            accepted(lambda slip, _seen: slip.previous != slip.before),
            "Your board rejected one late note, but accepted the next.",
            "Does the board compare each note with the highest epoch so far? A rejected note must not lower that, and "
            "a late note may come from a hall that the board has never heard from.",
            {'Reply(shown["text"], shown)': 'Reply(shown["text"], note | {"text": shown["text"]})'},
        ),
    ),
    hints=(
        "The condition compares two numbers: one from the new note, and one from the note on display.",
        "Epochs only increase, so a lower epoch means an older hall.",
    ),
)

CHART = ChartQuestion(
    id="lease",
    question="Which lease avoids every needless failover and also keeps the outage under 3 s?",
    choices={"none": "None of them.", "short": "2 s.", "long": "6 s."},
    right="none",
    why="The lease must outlast the longest stall, 4.5 s, and an outage lasts about one lease. The scheduler cannot "
    "tell slow from dead, so you choose which cost to pay.",
)

QUESTIONS = (REFUSED, EPOCH, SHORT, LONG, LATE, BOARD, CHALLENGE, CHART)
