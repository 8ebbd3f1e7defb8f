"""Directed runs of lesson 25: each anomaly, at each point at which one transaction can interrupt another."""

from collections.abc import Iterator
from functools import partial

from clerk_rules import serializable_network, snapshot_network
from clerks import (
    FOLK,
    JAZZ,
    ROCK,
    SOUL,
    STORE,
    Clerk,
    HesitantClerk,
    SlowClerk,
    Step,
    guest,
    reads,
    sale,
)

from superlearner.teaching import DirectedRun, Suite
from superlearner.testing import NetworkRun

#: How many commits an old transaction lives through.
MANY = 110
#: Snapshots alone do not settle a race between writers, so in stage one only Ann commits changes.
ONE_WRITER = {"clients": {"ann": Clerk, "bob": HesitantClerk, "cy": HesitantClerk}}
SLOW_BOB = {"clients": {"ann": Clerk, "bob": SlowClerk, "cy": Clerk}}
#: The anomalies that share a hint.
_KINDS = {
    **dict.fromkeys(("no_dirty_reads", "intermediate read"), "dirty read"),
    "incompatible order": "lost update",
    **dict.fromkeys(("read skew", "non-repeatable read", "long fork"), "skewed reads"),
}


def proceed(run: NetworkRun, clerk: str, calls: int = 100) -> None:
    """Deliver a clerk's next calls and their replies; by default, all that are left."""
    run.deliver_all((clerk, STORE), (clerk, STORE), limit=2 * calls)


def start(run: NetworkRun, clerk: str, steps: list[Step], calls: int = 1) -> None:
    """Let a clerk make the first calls of a transaction, of which "begin" is one."""
    run.request(clerk, "transact", steps)
    proceed(run, clerk, calls)


def prepare(run: NetworkRun, clerk: str, steps: list[Step]) -> None:
    """Run a transaction up to its commit."""
    start(run, clerk, steps, 1 + len(steps))


def complete(run: NetworkRun, clerk: str, steps: list[Step]) -> None:
    prepare(run, clerk, steps)
    proceed(run, clerk)


def look(run: NetworkRun) -> None:
    complete(run, "cy", reads(JAZZ, ROCK, FOLK))


def one_by_one(run: NetworkRun, *, restarting: bool = False) -> None:
    for clerk, steps in (
        ("bob", reads(JAZZ)),
        ("ann", sale("Ada", JAZZ)),
        ("bob", reads(JAZZ, ROCK)),
        ("ann", sale("Ben", JAZZ, ROCK)),
        ("bob", sale("Dev", ROCK)),
        ("ann", sale("Eva", FOLK)),
        ("ann", sale("Fay", JAZZ)),
    ):
        complete(run, clerk, steps)
        if restarting:
            run.restart(STORE)
    look(run)


def own_writes(run: NetworkRun) -> None:
    complete(run, "ann", sale("Ada", JAZZ) + reads(JAZZ, ROCK))
    complete(run, "ann", sale("Ben", JAZZ) + sale("Dev", JAZZ, ROCK) + reads(JAZZ, ROCK))
    look(run)


def uncommitted(run: NetworkRun) -> None:
    """Read after Bob has abandoned a sale, after he has begun again, and after a restart."""
    complete(run, "ann", sale("Ada", JAZZ))
    prepare(run, "bob", sale("Ben", JAZZ, ROCK))
    look(run)
    complete(run, "bob", reads(JAZZ, ROCK))
    complete(run, "ann", sale("Dev", JAZZ, FOLK))
    look(run)
    run.restart(STORE)
    look(run)


def interrupted(run: NetworkRun, bob: list[Step], ann: list[Step], calls: int, *, is_new: bool) -> None:
    """Let Ann run a whole transaction after some of Bob's calls. Then both try again, one after the other."""
    if not is_new:
        complete(run, "ann", sale("Zoe", JAZZ, ROCK, FOLK))
        start(run, "ann", ann)  # this time, the one who begins first also commits first
    start(run, "bob", bob, calls)
    if is_new:
        start(run, "ann", ann)
    proceed(run, "ann")
    proceed(run, "bob")
    look(run)
    complete(run, "bob", sale("Max", JAZZ, ROCK))
    complete(run, "ann", sale("Ned", JAZZ, FOLK))


def at_every_call(title: str, bob: list[Step], ann: list[Step]) -> Iterator[DirectedRun]:
    for is_new in (False, True):
        for calls in range(len(bob) + 1, 0, -1):
            yield DirectedRun(title, partial(interrupted, bob=bob, ann=ann, calls=calls, is_new=is_new))


def readers_of_two_ages(run: NetworkRun) -> None:
    """Let the younger of two readers finish first, while sales go on."""
    complete(run, "ann", sale("Ada", JAZZ, ROCK))
    start(run, "bob", reads(JAZZ, ROCK, JAZZ), 2)
    complete(run, "ann", sale("Ben", JAZZ, ROCK))
    start(run, "cy", reads(ROCK, JAZZ), 2)
    complete(run, "ann", sale("Dev", JAZZ, ROCK))
    proceed(run, "cy")
    complete(run, "ann", sale("Eva", JAZZ, ROCK))
    look(run)
    proceed(run, "bob")


def outlived(run: NetworkRun, waiting: dict[str, list[Step]]) -> None:
    """Let Ann change three lists after the other clerks' first reads, and then make many sales for soul."""
    complete(run, "ann", sale("Pia", JAZZ, ROCK))
    for clerk, steps in waiting.items():
        start(run, clerk, steps, 2)
    complete(run, "ann", reads(FOLK) + sale("Ada", JAZZ, ROCK, SOUL))
    for number in range(MANY):
        complete(run, "ann", sale(guest(100 + number), SOUL))
    for clerk in waiting:
        proceed(run, clerk)


def outliving(**waiting: list[Step]) -> DirectedRun:
    """Return a run in which a reader and these clerks wait. It is long, so each stage has only one."""
    waiting = {"cy": reads(JAZZ, SOUL, ROCK), **waiting}
    options = {"clients": dict.fromkeys(("ann", *waiting), Clerk)}
    return DirectedRun(f"a transaction outlasts {MANY} others", partial(outlived, waiting=waiting), options)


def dawdling(run: NetworkRun, bob: list[Step], ann: list[Step]) -> None:
    """Let Ann commit after slow Bob's first read, and again whenever he pauses."""
    complete(run, "ann", sale("Pia", JAZZ, ROCK))
    run.request("bob", "transact", bob)
    run.sleep(SlowClerk.PAUSE * 1.5)
    complete(run, "ann", ann)
    for number in range(len(bob) + 1):
        run.sleep(SlowClerk.PAUSE - 1)
        complete(run, "ann", sale(guest(100 + number), SOUL))
    run.sleep(SlowClerk.PAUSE)


def restarted(run: NetworkRun, calls: int) -> None:
    """Restart the store while slow Bob pauses after some calls. A call in flight would only time out."""
    complete(run, "ann", sale("Pia", JAZZ, ROCK))
    run.request("bob", "transact", sale("Ben", JAZZ, ROCK) + reads(FOLK, SOUL))
    run.sleep(SlowClerk.PAUSE * (calls - 0.5))
    complete(run, "ann", sale("Ada", FOLK, SOUL))
    run.restart(STORE)
    run.sleep(SlowClerk.PAUSE * 8)
    look(run)


def power_failure(run: NetworkRun) -> None:
    complete(run, "ann", sale("Ada", JAZZ))
    for write in (1, 2):
        prepare(run, "ann", sale(guest(100 + write), JAZZ, ROCK))
        run.deliver_all("ann", STORE)
        run.lose_power(write)
        run.restart(STORE)
        run.sleep(3)
        look(run)


def race(run: NetworkRun, *transactions: list[Step], restarting: bool = False) -> None:
    """Bring up to three transactions to their commits, and then let them commit in turn."""
    if restarting:
        one_by_one(run)
        run.restart(STORE)
    clerks = list(run.network.clients)[: len(transactions)]
    for clerk, steps in zip(clerks, transactions, strict=True):
        prepare(run, clerk, steps)
    for clerk in clerks:
        proceed(run, clerk)
    look(run)


def racing(title: str, *transactions: list[Step]) -> Iterator[DirectedRun]:
    """Yield a race, and the same in reverse order after a restart."""
    yield DirectedRun(title, lambda run: race(run, *transactions))
    yield DirectedRun(title, lambda run: race(run, *reversed(transactions), restarting=True))


def after_a_failure(run: NetworkRun, clerk: str, *, is_abandoned: bool) -> None:
    """Let a clerk sell after Bob has failed to. If it is Bob, Ann changes a list that only his failed sale has read."""
    prepare(run, "bob", reads(SOUL) + sale("Ben", ROCK, JAZZ, FOLK))
    if is_abandoned:
        run.drop_all("bob", STORE)
        run.sleep(3)
    else:
        complete(run, "ann", sale("Ada", JAZZ))
        proceed(run, "bob")
    prepare(run, clerk, sale("Dev", ROCK, FOLK))
    if clerk == "bob":
        complete(run, "ann", sale("Eva", SOUL))
    proceed(run, clerk)
    look(run)


def witnessed(run: NetworkRun, cy: list[Step], calls: int, *, reads_late: bool) -> None:
    """Bob comes before Ann, but Cy sees Ann's sale without his: the read-only anomaly of snapshot isolation.

    Bob commits after some of Cy's calls. He reads jazz before Ann's commit, or else after it.
    """
    bob = reads(ROCK, JAZZ) + sale("Ben", ROCK)
    start(run, "bob", bob, 2 if reads_late else 1 + len(bob))
    complete(run, "ann", sale("Ada", JAZZ))
    start(run, "cy", cy, calls)
    proceed(run, "bob")
    proceed(run, "cy")


def witnessing(title: str, cy: list[Step]) -> Iterator[DirectedRun]:
    for reads_late in (False, True):
        for calls in range(len(cy) + 2, 0, -1):
            yield DirectedRun(title, partial(witnessed, cy=cy, calls=calls, reads_late=reads_late))


def features(run: NetworkRun) -> set[str]:
    """Name the anomaly of a failed run."""
    assert run.violation is not None
    anomaly = run.violation.anomaly or run.violation.property
    return {_KINDS.get(anomaly, anomaly)}


def features_without_races(run: NetworkRun) -> set[str]:
    """Name the anomaly of a run in which no writers overlap, so that only a stale read can have lost an update."""
    found = features(run)
    return {"stale read"} if "lost update" in found else found


PASS = sale("Ada", JAZZ, ROCK)
READING = (
    DirectedRun("the clerks take turns", one_by_one),
    DirectedRun("a clerk reads what it has written", own_writes),
    DirectedRun("a sale is never committed", uncommitted, ONE_WRITER),
    *at_every_call("Ann sells while Bob reads", reads(JAZZ, ROCK, JAZZ), PASS),
    DirectedRun("two readers have different snapshots", readers_of_two_ages),
    *racing("the clerks sell for different shows", sale("Gus", JAZZ), sale("Hal", ROCK), sale("Ida", FOLK)),
    *racing(
        "two clerks read a list that nobody changes",
        *(reads(FOLK) + sale("Gus", key) for key in (JAZZ, ROCK)),
    ),
    DirectedRun("the store restarts", partial(one_by_one, restarting=True)),
    *(
        DirectedRun("the store restarts during a sale", partial(restarted, calls=calls), SLOW_BOB)
        for calls in (3, 6, 7)
    ),
    DirectedRun("the power fails during a commit", power_failure),
    DirectedRun("a reader takes half an hour", partial(dawdling, bob=reads(JAZZ, ROCK), ann=PASS), SLOW_BOB),
    DirectedRun("a slow clerk is alone", partial(dawdling, bob=sale("Ben", ROCK), ann=reads(ROCK)), SLOW_BOB),
)

SAME_SHOW = "two clerks sell for the same show"
ADA = sale("Ada", JAZZ)
BEN = sale("Ben", JAZZ)
WRITING = (
    *at_every_call(SAME_SHOW, BEN, ADA),
    *racing(SAME_SHOW, sale("Gus", JAZZ), sale("Hal", JAZZ, ROCK)),
    *racing(SAME_SHOW, sale("Gus", ROCK), sale("Hal", JAZZ, ROCK, FOLK)),
    *racing(SAME_SHOW, sale("Gus", FOLK, ROCK), sale("Hal", JAZZ, ROCK)),
    *racing("three clerks sell for the same show", *(sale(name, JAZZ) for name in ("Gus", "Hal", "Ida"))),
    *racing(
        "a third clerk commits between two rivals", sale("Gus", JAZZ), sale("Hal", ROCK), sale("Ida", JAZZ)
    ),
    DirectedRun("a sale takes half an hour", partial(dawdling, bob=BEN, ann=ADA), SLOW_BOB),
    *(
        DirectedRun(
            f"a sale follows one that was {'abandoned' if is_abandoned else 'aborted'}",
            partial(after_a_failure, clerk=clerk, is_abandoned=is_abandoned),
        )
        for clerk, is_abandoned in (("cy", False), ("bob", False), ("bob", True))
    ),
)

CROSSED = "each clerk reads the list that the other changes"
ADA_CHECKED = reads(ROCK) + ADA
BEN_CHECKED = reads(JAZZ) + sale("Ben", ROCK)
VALIDATING = (
    *at_every_call(CROSSED, BEN_CHECKED, ADA_CHECKED),
    *at_every_call(CROSSED, sale("Ben", ROCK) + reads(JAZZ), ADA + reads(ROCK)),
    *racing(
        CROSSED, reads(FOLK, ROCK, SOUL) + sale("Gus", JAZZ), reads(SOUL, JAZZ, FOLK) + sale("Hal", ROCK)
    ),
    *racing(CROSSED, reads(ROCK) + sale("Gus", JAZZ, FOLK), reads(JAZZ) + sale("Hal", ROCK, SOUL)),
    *racing(
        "each of three clerks reads the list that the next changes",
        reads(ROCK) + sale("Gus", JAZZ),
        reads(FOLK) + sale("Hal", ROCK),
        reads(JAZZ) + sale("Ida", FOLK),
    ),
    *witnessing("a reader sees one of two overlapping sales", reads(JAZZ, ROCK)),
    *witnessing("a third seller sees one of two overlapping sales", reads(JAZZ, ROCK) + sale("Gus", FOLK)),
    DirectedRun("a sale takes half an hour", partial(dawdling, bob=BEN_CHECKED, ann=ADA_CHECKED), SLOW_BOB),
)

SNAPSHOTS_SUITE = Suite(
    snapshot_network, (*READING, outliving()), features=features_without_races, searches=(ONE_WRITER,)
)
CONFLICTS_SUITE = Suite(snapshot_network, (*READING, *WRITING, outliving(bob=BEN)), features=features)
SERIALIZABLE_SUITE = Suite(
    serializable_network,
    (*READING, *WRITING, *VALIDATING, outliving(bob=BEN, dee=reads(ROCK) + sale("Dev", FOLK))),
    features=features,
)
