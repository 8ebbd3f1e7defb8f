"""What a seed decides, and which seed comes next. Pure functions."""

import random
from collections.abc import Iterator, Mapping, Sequence
from itertools import count

from superlearner._util.immutable import immutable
from superlearner.teaching.content.pager.causes import CAUSES

HALLS = ("jazz", "opera")
SANDBOXES = ("web", *HALLS, "prices", "mailer", "app")
#: The seeds that *Next night* chooses from.
SEEDS = range(100, 10_000)


@immutable
class Plan:
    """One night. Without a cause, it is the healthy shop."""

    seed: int
    cause: str | None
    #: The node of each sandbox. The halls and prices have one each.
    nodes: Mapping[str, str]
    #: The hall that a cause strikes, if it strikes one, and the other.
    hall: str
    other_hall: str
    #: Chooses among the forms of a cause.
    variant: int
    #: The red herrings: a hall whose latest release customers need, a sandbox that gets a harmless one, the hall
    #: that bots call, and a sandbox that has crashed once.
    needed_release: str | None
    harmless_release: str | None
    bots: str | None
    crash: str | None
    #: Whether the harmless release comes after a cause that is a change too.
    is_release_last: bool


def plan_of(seed: int, nodes: Sequence[str], *, is_healthy: bool = False) -> Plan:
    """Return the night of a seed, on three nodes.

    >>> plan_of(7, ["alpha", "beta", "gamma"]) == plan_of(7, ["gamma", "beta", "alpha"])
    True
    """
    rng = random.Random(f"{seed} night")
    hall, other_hall = rng.sample(HALLS, 2)
    places = dict(zip(("prices", *HALLS), rng.sample(sorted(nodes), 3), strict=True))
    places |= dict(zip(("web", "mailer", "app"), rng.sample(sorted(nodes), 3), strict=True))
    herrings = (
        rng.choice([None, other_hall]),
        rng.choice([None, "prices", *HALLS]),
        rng.choice([None, *HALLS]),
        rng.choice([None, "app", "prices", "mailer"]),
    )
    needed, harmless, bots, crash = (None, None, None, None) if is_healthy else herrings
    cause = None if is_healthy else cause_of(seed)
    return Plan(
        seed,
        cause,
        places,
        hall,
        other_hall,
        rng.randrange(6),
        needed,
        harmless,
        bots,
        crash,
        rng.random() < 0.5,
    )


def cause_of(seed: int) -> str:
    """Return the id of a seed's cause."""
    return random.Random(f"{seed} cause").choice(list(CAUSES))


def seeds_with(cause: str, first: int = 1) -> Iterator[int]:
    """Yield the seeds that have a cause."""
    return (seed for seed in count(first) if cause_of(seed) == cause)


def next_seed(results: Mapping[str, Sequence[bool]], rng: random.Random) -> int:
    """Choose a night, given whether each earlier night of a cause was solved.

    Causes that were met but never solved are the most likely, though never certain: that would give them away.
    Then come the new ones, and of those the warm-ups until two are solved.
    """
    solved = [id for id, nights in results.items() if any(nights)]

    def weight(id: str) -> float:
        if id in solved:
            return 1
        if results.get(id):
            return 60
        return 40 if CAUSES[id].is_warm_up == (len(solved) < 2) else 4

    (cause,) = rng.choices(list(CAUSES), [weight(id) for id in CAUSES])
    return next(seeds_with(cause, rng.choice(SEEDS)))
