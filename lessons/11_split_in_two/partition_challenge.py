"""The challenge of lesson 11. Its system is in the lesson's text."""

from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, finders


def failed_over(seen: Observation) -> list[Any] | None:
    """Find a failover of the hall while the cable was still cut."""
    healed = max((event.at for event in seen.of("fault_reverted")), default=0)
    return [one for one in seen.of("sandbox_restarted") if one.sandbox == "hall" and one.at <= healed] or None


def kiosk_cut_off(seen: Observation) -> list[Any] | None:
    homes = {event.node for event in seen.of("sandbox_started") if event.sandbox == "kiosk"}
    return [event for event in seen.of("node_lost") if event.node in homes] or None


def seats_left(seen: Observation) -> list[Any] | None:
    sold = {call.value for call in seen.calls}
    return [] if "seat 4" in sold and not sold >= {"seat 1", "seat 2", "seat 3"} else None


CHALLENGE = Challenge(
    id="challenge",
    title="The back row",
    system="back_row_shop",
    calls=("kiosk", "Hall"),
    faults=("partition",),
    passed=finders.shared_seat,
    evidence="replies that give the same seat to two different names",
    praise="The kiosk could not reach the hall, and sold from the back row. But the hall sells those seats too, and "
    "neither knows what the other has sold. Starting at opposite ends only postpones the collision.",
    fix={"[1, 2, 3, 4]  # the free seats": "[1, 2]  # the back row belongs to the kiosk"},
    why="Each seat now has one seller, who needs nobody's agreement. That does not beat the CAP theorem: the hall "
    'says "sold out" while the kiosk still has seats, so the shop no longer behaves like a single copy.',
    mistakes=(
        Mistake(
            "seats-left",
            seats_left,
            "The kiosk sold from the back row, but the hall never got that far.",
            "Your partition works. What happens on a busier evening?",
            {'("Ann", "Bob", "Cid", "Dan")': '("Ann",)'},
        ),
        Mistake(
            "kiosk-cut-off",
            kiosk_cut_off,
            "The kiosk's node was cut off from the scheduler, and so from your customers.",
            'Who must still reach the kiosk? Section 2 shows how to choose the side of "scheduler".',
            {'[["scheduler", "gamma"], ["alpha", "beta"]]': '[["gamma"], ["alpha", "beta"]]'},
        ),
        Mistake(
            "failed-over",
            failed_over,
            "The scheduler still had a quorum, so the hall failed over.",
            "In which of this lesson's partitions did a hall stay closed?",
            {'[["scheduler", "gamma"], ["alpha", "beta"]]': '[["alpha"], ["beta", "gamma"]]'},
        ),
    ),
    hints=(
        "Which seats can the hall sell, and which the kiosk? When would both sell the same one?",
        "The kiosk's node must keep its lease, while the hall can neither be reached nor fail over. See section 2.",
        "Sell all four seats. Then leave the scheduler alone with gamma, and send a fifth customer to the kiosk.",
    ),
)
