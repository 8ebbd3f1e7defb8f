"""The challenge of lesson 2. Its system is in the lesson's text."""

from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, finders


def held_twice(seen: Observation) -> list[Any] | None:
    """Find a seat that was granted while a living session still held it."""
    holds: dict[Any, Any] = {}
    for call in seen.calls:
        if call.value == "released":
            holds.pop(call.argument[1], None)
        elif call.value == "yours":
            earlier = holds.get(call.argument[1])
            exits = finders.before(seen, call, seen.of("process_exited"))
            if earlier and earlier.subject not in {call.subject, *(event.name for event in exits)}:
                return [earlier, *exits, call]
            holds[call.argument[1]] = call
    return None


CHALLENGE = Challenge(
    id="challenge",
    title="A change of mind",
    system="tidy_shop",
    calls=("ann", "bob", "cid"),
    kills=("ann", "bob", "cid"),
    passed=held_twice,
    evidence='a reply "yours" for a seat that another living session still holds',
    praise="A customer released a seat, but stayed on the watched list. When that session exited, the hall freed "
    "a seat that by then belonged to someone else.",
    fix={"if session == down.pid:": 'if session == down.pid and hall["held"].get(seat) == session:'},
    why="A Down message says who has left, not what they hold now. So check the current holder before you free a seat.",
    mistakes=(
        Mistake(
            "nobody-left",
            lambda seen: None if seen.of("process_exited") else [],
            "No session exited.",
            "Which of the hall's methods has your attack not reached yet, and what makes it run?",
            {'box.kill("ann")': "pass"},
        ),
    ),
    hints=(
        "The hall keeps two records, held and watched. Can you make them disagree?",
        "After Ann releases a seat, what does watched still say? What will the hall do when she leaves?",
        "Let a seat change hands, and only then kill its first holder. A third customer can now ask for it.",
    ),
)
