"""The challenge of lesson 10. Its system is in the lesson's text."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, finders


def shown_notes(seen: Observation) -> list[Any]:
    return [call for call in seen.calls if call.subject == "board/board" and call.outcome == "ok"]


def epochs_of_hall(events: Sequence[Any]) -> set[int]:
    return {event.epoch for event in events if event.sandbox == "hall" and event.epoch}


def is_genuine(seen: Observation, call: Any) -> bool:
    """Return whether the hall had reached the epoch of a note by the time that it was delivered."""
    return call.argument["epoch"] in epochs_of_hall(finders.before(seen, call, seen.events))


def forged(seen: Observation) -> list[Any] | None:
    return [call for call in shown_notes(seen) if not is_genuine(seen, call)] or None


def went_back(seen: Observation) -> list[Any] | None:
    accepted = [call for call in shown_notes(seen) if call.value == call.argument and is_genuine(seen, call)]
    for first, second in pairwise(accepted):
        if second.value["epoch"] < first.value["epoch"]:
            return [first, second]
    return None


CHALLENGE = Challenge(
    id="challenge",
    title="Yesterday's news",
    system="fenced_shop",
    calls=("Hall", "board"),
    kills=("Hall", "board"),
    faults=("migrate", "pause_node", "kill_sandbox", "kill_node"),
    passed=went_back,
    evidence="a reply of the board with one of the hall's epochs, and a later reply with an older one",
    praise="The board's process crashed, and its supervisor restarted it from init, at epoch 0. With the highest "
    "epoch forgotten, the late note looked new.",
    fix={'name="board")': 'name="board", recover=True)'},
    why="A crash now restores the checkpoint, with the highest epoch in it. A fence is state, and it must survive "
    "every failure of the resource that it protects.",
    mistakes=(
        Mistake(
            "forged",
            forged,
            "A note had an epoch that did not come from the hall, so it does not count.",
            "Make each note with write(hall, text). What gives the hall a new epoch?",
            {'write(hall, "60 seats are free")': '{"text": "forged", "epoch": 9999}'},
        ),
        Mistake(
            "one-epoch",
            lambda seen: [] if len(epochs_of_hall(seen.events)) < 2 else None,
            "The hall had the same epoch throughout.",
            "A restart on the same node keeps the epoch. What raised it in section 3?",
            {"hall.migrate()": "pass"},
        ),
        Mistake(
            "fenced",
            lambda seen: [call for call in shown_notes(seen) if call.value != call.argument] or None,
            "The board rejected your late note.",
            "The comparison is correct. What does the board compare the note with?",
            {'board.kill("board")': "pass"},
        ),
    ),
    hints=(
        "What must the board remember to reject an old note? Could it ever forget that?",
        "Recall lesson 1: one kind of failure starts again from init. Durable replies do not change that.",
        "Keep a note, replace the hall, and deliver a new note. Kill the board's process before the old one arrives.",
    ),
)
