"""What the tour says: the headline, the sentence below it, and the table of results."""

from typing import NamedTuple, get_args

from superlearner.teaching.content.honest_hall.box_office import BoxOffice
from superlearner.teaching.content.honest_hall.show import Fault, Saving, Show, Strike
from superlearner.teaching.housekeeping.pager_night import HOW_TO_END, NIGHT_IS_RUNNING
from superlearner.views.text.numbers import count, seconds

COLUMNS: dict[Fault, str] = {"process": "Process killed", "node": "Node killed", "network": "Node cut off"}
ROWS: dict[Saving, str] = {
    "never": "never saves",
    "every 2 s": "saves every 2 s",
    "every sale": "saves every sale",
}
SHARED_DISK = "* Machines without a shared disk would have lost the latest sales."


class Reading(NamedTuple):
    """The lesson that explains a result."""

    notebook: str
    title: str


_RESTARTS = Reading("01_a_process_that_dies.ipynb", "Lesson 1: A process that dies")
_CHECKPOINTS = Reading("06_memory_that_survives.ipynb", "Lesson 6: Memory that survives")
_LEASES = Reading("10_slow_is_not_dead.ipynb", "Lesson 10: Slow is not dead")
_PARTITIONS = Reading("11_split_in_two.ipynb", "Lesson 11: Split in two")


class Caption(NamedTuple):
    """What is happening, and why."""

    headline: str
    sentence: str
    reading: Reading | None = None


def caption(office: BoxOffice) -> Caption:
    """Describe the present moment."""
    show = office.show
    plan = office.plan
    if not office.running:
        return Caption("The hall is closed.", "Run this cell again to open it.")
    if office.meets_night:
        return Caption("The hall is closed.", f"{NIGHT_IS_RUNNING} {HOW_TO_END}")
    if office.problem:
        return Caption("This round was abandoned.", office.problem)
    if show.strike is not None and show.is_over:
        sentence, reading = _explanation(show, show.strike)
        return Caption(show.seats.verdict(), f"{sentence} {_invitation(show, office)}", reading)
    if not office.is_selling and show.customers:
        return Caption("Paused.", "No new customers arrive until you continue.")
    if not office.is_selling:
        return Caption(
            "Keep the hall honest: one seat, one owner.",
            "Open the doors, and customers start to buy seats. Then break something, and see who gets which seat.",
        )
    if show.strike is not None:
        return _recovery(show, show.strike)
    if plan is not None:
        victim = "The process" if plan[0] == "process" else "Its node"
        fate = "cut off" if plan[0] == "network" else "killed"
        return Caption(f"{victim} will be {fate} after seat {plan[1]}.", f"This hall {ROWS[show.saving]}.")
    return Caption(
        "Seats are selling. Now break something.",
        f"The hall counts its sales in memory, and {ROWS[show.saving]}. Which seat will it sell after a fault?",
    )


def _recovery(show: Show, strike: Strike) -> Caption:
    victim = "The process" if strike.fault == "process" else f"Node {strike.node}"
    fate = "cut off" if strike.fault == "network" else "killed"
    if show.restart is not None:
        sentence = f"The hall has restarted on {show.restart.node}. Watch which seats it sells."
    elif strike.fault == "network":
        sentence = (
            f"Customers wait: no other hall may start while the one on {strike.node} could still be selling."
        )
    else:
        sentence = "Customers wait for the hall to restart."
    return Caption(f"{victim} was {fate} after seat {strike.sold}.", sentence)


def _explanation(show: Show, strike: Strike) -> tuple[str, Reading]:
    """Explain a result from the customers' replies and the restart's event."""
    assert show.restart is not None
    oversold = show.seats.oversold
    had_sold = f"The hall had sold {count(strike.sold, 'seat')}"
    if show.saving == "never":
        return f"{had_sold} and saved nothing, so after its restart it began again at seat 1.", _RESTARTS
    if oversold and not show.restart.detail.get("restored"):
        return (
            f"{had_sold}, but the fault came before its first save, so it began again at seat 1.",
            _CHECKPOINTS,
        )
    if oversold:
        return (
            f"{had_sold}, but it restarted from a checkpoint that had only {oversold[0] - 1}.",
            _CHECKPOINTS,
        )
    if show.needed_shared_disk:
        store = show.restart.detail["restored_from"]
        return (
            f"The last checkpoint of {strike.node} reached only the {store}, which these nodes share: "
            "machines without a shared disk would have lost the latest sales."
        ), _PARTITIONS
    if show.saving == "every 2 s":
        return "That was luck: the hall had sold nothing since its last checkpoint.", _CHECKPOINTS
    saved = "Each sale was saved before its customer got the ticket"
    if strike.fault == "network":
        return (
            f"{saved}, but customers waited up to {seconds(show.longest_wait)} until the scheduler gave up on "
            f"{strike.node}."
        ), _LEASES
    return f"{saved}, so the new hall continued with seat {strike.sold + 1}.", _CHECKPOINTS


def _invitation(show: Show, office: BoxOffice) -> str:
    if show.saving == "never":
        return "What if it saves?"
    if show.seats.oversold:
        return "Can you make it lose nothing?"
    if show.saving == "every 2 s":
        return "Now kill its node." if show.needed_shared_disk else "Try the same fault again."
    tried = [office.results.get((show.saving, fault)) for fault in get_args(Fault)]
    if all(one is not None and not one.seats.oversold for one in tried):
        return "You have kept the hall honest through all three faults."
    return "Does that hold for the other faults?"


def result(show: Show | None) -> str:
    """Return a cell of the table."""
    if show is None:
        return "not tried"
    if oversold := show.seats.oversold:
        return f"✕ {len(oversold)} sold twice"
    if show.needed_shared_disk:
        return "none: shared disk*"
    return "✓ none sold twice" if show.saving == "every sale" else "none, by luck"


def doors_label(office: BoxOffice) -> str:
    """Return the text of the button that starts and stops the customers."""
    if office.is_selling:
        return "Pause"
    if office.show.is_over:
        return "Next show"
    return "Continue" if office.show.customers else "Open the doors"
