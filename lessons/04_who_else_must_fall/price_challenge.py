"""The challenge of lesson 4. Its system is in the lesson's text."""

from itertools import pairwise
from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, finders

COPIES = {"poster", "till"}


def prices_differ(seen: Observation) -> list[Any] | None:
    """Find two different prices, of which the first was still valid when the second was given."""
    asked = [call for call in seen.calls if call.subject in COPIES and call.outcome == "ok"]
    for first, second in pairwise(asked):
        exits = seen.of("process_exited", first.subject)
        is_current = finders.before(seen, first, exits) == finders.before(seen, second, exits)
        if first.subject != second.subject and first.value != second.value and is_current:
            return [first, second]
    return None


CHALLENGE = Challenge(
    id="challenge",
    title="The price on the poster",
    system="poster_shop",
    calls=("prices", "poster", "till"),
    kills=("prices", "poster", "till"),
    passed=prices_differ,
    evidence="replies in which the poster and the till have different prices at the same time",
    praise="The till is last in the list, so it restarted alone and copied the new price. The poster kept the old "
    "one. Two copies that are taken at different times need not agree.",
    fix={'child(PriceCopy, "prices", id="till"': 'child(PriceCopy, "poster", id="till"'},
    why="The till must agree with the poster, so it copies from the poster. If the poster restarts, rest_for_one "
    "restarts the till too. Restarting both under one_for_all would also work, but disturbs more.",
    mistakes=(
        Mistake(
            "not-asked",
            lambda seen: [] if COPIES - {call.subject for call in seen.calls} else None,
            "You did not ask both of them.",
            "Only replies count. Does your attack end by asking both the poster and the till?",
            {'box.call("till", "price")': "pass"},
        ),
        Mistake(
            "together",
            lambda seen: seen.of("process_exited", "poster") or None,
            "When the poster restarted, the till restarted with it.",
            "Under rest_for_one, does every kill restart both copies?",
            {'box.kill("till")': 'box.kill("prices")'},
        ),
    ),
    hints=(
        "When does each copy read the price? Must those two moments be close together?",
        "Work out who restarts after each of the three possible kills. One of them separates the copies.",
        "Raise the price, then make only the till restart. Ask both afterwards.",
    ),
)
