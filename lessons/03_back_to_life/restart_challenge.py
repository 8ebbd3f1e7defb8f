"""The challenge of lesson 3. Its system is in the lesson's text."""

from collections import Counter
from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation


def exits(seen: Observation) -> list[Any]:
    """Return the jobs' own exits, without those that the supervisor has ordered."""
    return [one for one in seen.of("process_exited") if one.reason != "shutdown" and one.name != "root"]


def too_often(seen: Observation) -> list[Any] | None:
    times = Counter(event.name for event in exits(seen))
    return [event for event in exits(seen) if times[event.name] > 2] or None


def closed_early(seen: Observation) -> list[Any] | None:
    gave_up = seen.of("supervisor_gave_up")
    return [*exits(seen), *gave_up] if gave_up and not too_often(seen) else None


CHALLENGE = Challenge(
    id="challenge",
    title="Closing time",
    system="busy_shop",
    calls=("till", "receipt", "prices", "gong"),
    passed=closed_early,
    evidence="a supervisor that gives up, although no job has exited more than twice",
    praise="The limit belongs to the supervisor, so all its children share it. The till needed two restarts, and "
    'so did the price import, because "done" counts as a failure.',
    fix={'child(Errand, "done",': 'child(Errand, "normal",'},
    why="A finished import now stays down, and uses no restarts, so calling it again raises NoProcess. The limit is "
    "still shared: two jobs that really fail could close the shop together.",
    mistakes=(
        Mistake(
            "too-often",
            too_often,
            "One job exited more than twice, and the claim promises nothing about that.",
            "Must all the restarts come from the same job?",
            {"range(2)": "range(3)"},
        ),
        Mistake(
            "not-restarted",
            lambda seen: exits(seen) if len(exits(seen)) > 3 else None,
            "There were more than three exits, but the shop is still open.",
            "The supervisor counts restarts, not exits. In the replay, which jobs came back?",
            {'range(2):\n        box.call("prices",': '("receipt", "gong"):\n        box.call(_,'},
        ),
    ),
    hints=(
        "Whose restarts does max_restarts=3 count: each job's separately, or all of them together?",
        "Compare each job's restart type with its exit reason. Only two of the four ever come back.",
        "You need four such exits. Crash the till twice with a bad entry, and let the price import finish twice.",
    ),
)
