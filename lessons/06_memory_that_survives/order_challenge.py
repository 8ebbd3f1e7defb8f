"""The challenge of lesson 6. Its system is in the lesson's text."""

from superlearner.teaching import Challenge, Mistake, finders

CHALLENGE = Challenge(
    id="challenge",
    title="Numbered orders",
    system="numbered_shop",
    calls=("office",),
    kills=("office", "Hall"),
    faults=("kill_sandbox", "kill_node", "drop"),
    passed=finders.shared_seat,
    evidence="replies that give the same seat to two different names",
    praise="The office lost count, and used an order number again. The hall took the new order for a retry, and "
    "faithfully repeated its earlier reply.",
    fix={"order {office['count']}": "order of {customer}"},
    why="The key now comes from the customer's request, so no crash can change it, or give it to someone else. A name "
    "is enough here, where each buys one seat. In a real shop, the browser makes a random key for each order.",
    mistakes=(
        Mistake(
            "restored",
            lambda seen: seen.of("sandbox_restarted") or None,
            "A sandbox restarted, and its checkpoint brought back all that it had confirmed.",
            "Which kind of failure does not restore a checkpoint? Section 5 is about it.",
            {'office.kill("office")': "cluster.chaos.kill_sandbox(hall.id)"},
        ),
    ),
    hints=(
        "The hall never forgets a sale. When does it give the same reply twice on purpose?",
        "Two customers would need the same key. Where do the keys come from, and does that survive every crash?",
        "The office has no recover=True. Kill its process between two customers, and it counts from the start.",
    ),
)
