"""The exercises of the ticket numbers."""

from dataclasses import replace

from number_rules import network
from number_scenarios import MEASURED, MESSAGES, SCENARIOS, SEARCHES, WRITES
from number_walkthroughs import DESIGNS

from superlearner.teaching import Mistake, Suite, broke, exercise

FORGETS = Mistake(
    "forgets",
    broke("unique", "increasing", during="restart"),
    "After a restart, a kiosk repeated a number or went back.",
    "What was on the disk when the power failed? Which numbers could customers have had by then?",
    example={'kiosk["disk"].save(kiosk["count"])': "pass"},
)
COLLIDES = Mistake(
    "collides",
    broke("unique"),
    "Two tickets got the same number.",
    "When the second was issued, what could its kiosk know of the first? What entitled it to that number?",
    example={'kiosk["me"] == "alpha"': "True"},
)
TOO_HIGH = Mistake(
    "too-high",
    broke("short"),
    "A number was too high.",
    "How many numbers go unused at the start, with each ticket, and with each restart?",
    example={'kiosk["count"] += 1': 'kiosk["count"] += 1000'},
)
UNSERVED = Mistake(
    "unserved",
    broke("served"),
    "A customer never got a ticket.",
    "What is that kiosk waiting for? If it was lost, who sends it again?",
    example={"timeout=0.5": "timeout=0.01"},
)

CORRECT = exercise(
    Suite(network, SCENARIOS, searches=SEARCHES),
    id="correct",
    title="Unique ticket numbers",
    defines="Kiosk",
    likely=("the kiosks cannot reach each other for a long time",),
    praise="Every customer got a number of their own.",
    starter_mistake="collides",
    mistakes=(FORGETS, COLLIDES, TOO_HIGH, UNSERVED),
    hints=(
        "Two kiosks are asked at the same moment. Can any announcement arrive in time?",
        "Take one number, say 7. How many kiosks may decide to issue it? What must such a kiosk remember?",
        "Give each number a single owner: use a central sequencer, or partition the numbers among the kiosks.",
    ),
)
BUDGET = exercise(
    Suite(network, (*SCENARIOS, MEASURED), searches=SEARCHES),
    id="budget",
    title="Ticket numbers on a budget",
    defines="ThriftyKiosk",
    praise="Your kiosks are within the budget, and every customer got a number of their own.",
    includes="correct",
    budget={MESSAGES: 0, WRITES: 24},
    starter_mistake="talks",
    mistakes=(
        replace(FORGETS, example={'save(kiosk["reserved"])': 'save(kiosk["used"])'}),
        replace(COLLIDES, example={' + kiosk["offset"]': ""}),
        replace(UNSERVED, example={"Reply(number, kiosk)": "Reply(None, kiosk)"}),
        replace(TOO_HIGH, example={"BLOCK = 50": "BLOCK = 1000"}),
        Mistake(
            "talks",
            broke("budget", during=MESSAGES),
            "Your kiosks met the requirements, but they send each other messages.",
            "What does each kiosk know from the start that sets it apart from the others?",
            example={
                'kiosk["used"] += 1': 'kiosk["used"] += 1; cast("alpha", "sold")',
                "BLOCK = 50": "BLOCK = 50\n    def handle_cast(self, _, state): return state",
            },
        ),
        Mistake(
            "writes",
            broke("budget", during=WRITES),
            "Your kiosks met the requirements, but they write too often.",
            "After a restart, must a kiosk know exactly where it had stopped?",
            example={"BLOCK = 50": "BLOCK = 10"},
        ),
    ),
    hints=(
        "Which numbers could a kiosk call its own forever, without asking and without running out?",
        "Gaps are allowed. Could one write say something about tickets that have not been issued yet?",
        "Interleave the kiosks' numbers, and reserve them in blocks: save a high-water mark before you use them.",
    ),
)

QUESTIONS = (CORRECT, BUDGET)
WALKTHROUGHS = DESIGNS
