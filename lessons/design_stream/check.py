"""The exercises and walkthroughs of "Keep the totals exact"."""

from dataclasses import replace

from stream_rules import network
from stream_scenarios import MEASURE, READS, SCENARIOS, WRITES
from stream_walkthroughs import replays, resumes

from superlearner.teaching import Mistake, Suite, Walkthrough, broke, exercise

UNREADABLE = Mistake(
    "unreadable",
    broke("readable"),
    "The screen cannot read a total.",
    'Does the key with the show\'s name always hold a dict such as {"total": 25}?',
    example={'{"total": total}': "total"},
)
MISCOUNTED = Mistake(
    "miscounted",
    broke("sum_of_a_prefix"),
    "A sale was counted twice, or skipped.",
    "Look at the last write. How could its sender have known which sales the stored total already included?",
    example={'state["offset"] += 1': "pass"},
)
WENT_BACK = Mistake(
    "went_back",
    broke("never_decreases"),
    "An older total replaced a newer one.",
    "The sender of the last write was behind. Could it have seen that from the value that it replaced?",
    example={'old["total"] < total': 'old["total"] != total'},
)
INCOMPLETE = Mistake(
    "incomplete",
    broke("complete"),
    "A sale did not reach the screen.",
    "If a write fails, or its sender crashes just before it, who tries again? Does that need a new sale?",
    example={'old is None or old["total"] < total': "old is None"},
)

CORRECT = exercise(
    Suite(network, SCENARIOS),
    id="correct",
    title="Exact totals",
    defines="Consumer",
    likely=("a consumer stops for good", "the job moves back and forth"),
    praise="Every total was exact, never decreased, and ended complete.",
    starter_mistake="miscounted",
    mistakes=(UNREADABLE, MISCOUNTED, WENT_BACK, INCOMPLETE),
    hints=(
        "A consumer can crash between any two writes. What can its successor tell from the store alone?",
        "You cannot prevent a sale from being processed twice. What would make the second time harmless?",
        "The coordinator's reply may be outdated when it arrives. Who is in a position to refuse a late write?",
        "The idea is an idempotent write: recompute totals from the log, or commit each one with its offset.",
    ),
)

BUDGET = exercise(
    Suite(network, (*SCENARIOS, MEASURE)),
    id="budget",
    title="Few writes, and a short recovery",
    defines="ThriftyConsumer",
    praise="The totals were exact, within the budget.",
    includes="correct",
    budget={WRITES: 25, READS: 200},
    starter_mistake="rereads",
    mistakes=(
        replace(UNREADABLE, example={"old, new)": 'old, new["total"])'}),
        replace(MISCOUNTED, example={"+ len(sales)": "+ 1"}),
        replace(WENT_BACK, example={'counted["total"] + added': 'counted["total"] + added if added else 0'}),
        replace(INCOMPLETE, example={', "circus")': ")"}),
        Mistake(
            "lags",
            broke("fresh"),
            "The screen fell behind.",
            "How many sales a second can your consumer handle? What is the longest that one waits to be written?",
            example={"1)\n        return state": "4)\n        return state"},
        ),
        Mistake(
            "rereads",
            broke("budget", during=READS),
            "Recovery reads too much of the log.",
            "Where does a restarted consumer begin to read? Does that point advance when a show sells nothing?",
            example={"counted = old": 'await call("log", ("read", 0), timeout=0.5)\n        counted = old'},
        ),
        Mistake(
            "many_writes",
            broke("budget", during=WRITES),
            "The store gets too many writes.",
            "A sale may take 5 s to appear. How many sales could share a write? Are both consumers writing?",
            example={
                "1)\n        return state": "0.1)\n        return state",
                'owner == state["me"]': "True",
            },
        ),
    ),
    hints=(
        "Does the screen have to show every intermediate total?",
        "What must a restarted consumer know to skip most of the log? Which of those facts must change together?",
        "The ideas are batching, and a checkpoint that holds an offset together with the sums up to it.",
    ),
)

QUESTIONS = (CORRECT, BUDGET)
WALKTHROUGHS = (
    Walkthrough("a", "Design A at work", network=network, script=replays, of="correct", folded=True),
    Walkthrough("b", "Design B at work", network=network, script=resumes, of="budget", folded=True),
)
