"""The exercises of the seats."""

from dataclasses import replace

from seat_rules import network
from seat_scenarios import EVEN, LONG_RUNS, MEASURED, SCENARIOS, SEARCHES, SKEWED, UNSERVED
from seat_walkthroughs import DESIGNS

from superlearner.teaching import Mistake, Suite, broke, exercise

SOLD_TWICE = Mistake(
    "sold-twice",
    broke("sold_once"),
    "A seat was sold twice.",
    "Follow that seat through the run. Who was entitled to sell it at each step, and did the disks agree?",
    example={'kiosk["me"] != "alpha"': "False"},
)
FORGETS_ORDER = Mistake(
    "forgets-order",
    broke("same_seat", "seat_again"),
    "A repeated order did not get its seat again.",
    "How does a kiosk recognise an order that it has served? Does that work after a restart, and in a full hall?",
    example={"order not in book and ": ""},
)
STRANDED = Mistake(
    "stranded",
    broke("sells_out"),
    "A customer kept waiting, although a seat was empty.",
    "Which kiosk could sell that seat now, and does it know? What would bring the seat and the order together?",
    example={"len(book) < self.SEATS": "len(book) < self.SEATS - 1"},
)

CORRECT = exercise(
    Suite(network, (*SCENARIOS, *LONG_RUNS), searches=SEARCHES),
    id="correct",
    title="Every seat, once",
    defines="Kiosk",
    likely=("a customer keeps trying at a kiosk that is cut off", "very old messages arrive again"),
    praise="No seat was sold twice, and none was lost.",
    starter_mistake="sold-twice",
    mistakes=(SOLD_TWICE, FORGETS_ORDER, STRANDED),
    hints=(
        "Two kiosks both believe that a seat is free. Who decides?",
        "Must anybody be served during a fault? And what becomes of a seat if the reply that names it is lost?",
        "Use a single writer for each seat, and make orders idempotent: save the id and the seat together.",
    ),
)
BUDGET = exercise(
    Suite(network, (*SCENARIOS, *MEASURED, *LONG_RUNS), searches=SEARCHES),
    id="budget",
    title="Seats on a budget",
    defines="ThriftyKiosk",
    likely=("old orders are repeated",),
    praise="Your kiosks are within the budget. No seat was sold twice, and none was lost.",
    includes="correct",
    budget={UNSERVED: 0, EVEN: 100, SKEWED: 150},
    starter_mistake="depends",
    mistakes=(
        replace(SOLD_TWICE, example={"self.disk.save(kiosk)  # before": "# before"}),
        replace(FORGETS_ORDER, example={'if order not in kiosk["sales"]:': "if True:"}),
        replace(STRANDED, example={"[::2]": "[1::2]"}),
        Mistake(
            "depends",
            broke("budget", during=UNSERVED),
            "Your kiosks met the requirements, but one that is cut off sells too little.",
            "What could the kiosks have agreed on before the first message?",
            example={"names[seat % 3]": "names[0]"},
        ),
        Mistake(
            "talks",
            broke("budget"),
            "Your kiosks met the requirements, but they send too many messages.",
            "How many sales does one exchange make possible? Do the kiosks talk when nobody needs anything?",
            example={"[::2]": "[:1]"},
        ),
    ),
    hints=(
        "Which seats can a kiosk sell without asking? What should happen when it has none left?",
        "If the right to sell a seat moves, what happens when that message is lost, or arrives again much later?",
        (
            "This is escrow: divide the seats, and hand them over in batches. The giver saves first and never takes "
            "them back. The hand-over is repeated until it arrives, and a version makes old copies harmless."
        ),
    ),
)

QUESTIONS = (CORRECT, BUDGET)
WALKTHROUGHS = DESIGNS
