"""The challenge of lesson 9. Its system is in the lesson's text."""

from itertools import combinations
from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, finders


def offered_twice(seen: Observation) -> list[Any] | None:
    offers = [call for call in seen.calls if str(call.value).startswith("How about")]
    for first, second in combinations(offers, 2):
        if first.value == second.value and first.argument != second.argument:
            return [first, second]
    return None


CHALLENGE = Challenge(
    id="challenge",
    title="An offer on the move",
    system="offering_shop",
    calls=("Hall",),
    faults=("migrate",),
    passed=finders.shared_seat,
    evidence="replies that give the same seat to two different customers who have paid",
    praise="A migration carries the state, and OfferingHall.offered is not part of it. The new hall began "
    "again at 0, and offered a seat that was already on offer.",
    fix={
        "    offered = 0  # the highest seat on offer\n": "",
        'max(OfferingHall.offered, hall["sold"])': 'max([hall["sold"], *hall["offers"].values()])',
        "                OfferingHall.offered = seat\n": "",
    },
    why="The hall now works out the next seat from its state alone. An open file makes a migration fail, but a value "
    "in a class, in self or in a global variable is simply left behind.",
    mistakes=(
        Mistake(
            "only-offered",
            offered_twice,
            "You are close: two customers were offered the same seat.",
            "An offer is not a ticket yet. Have both customers paid?",
            {'hall.call("Hall", ("pay", "Bob"))': "pass"},
        ),
    ),
    hints=(
        "The hall remembers three things. Which of them travel with it?",
        "Only the state travels, and a class attribute stays behind. When does that loss change the next offer?",
        "Migrate while one customer has an offer but has not paid. Let a second one ask, and then let both pay.",
    ),
)
