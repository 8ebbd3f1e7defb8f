"""Captioned runs of lesson 25. Each asserts its captions, and the answer to the question that follows it."""

from typing import Any

from clerk_pictures import OUTCOME, READS, WRITES
from clerk_rules import unjudged
from clerk_scenarios import complete, prepare, proceed, start
from clerks import ABORTED, JAZZ, ROCK, STORE, reads, sale

from superlearner.testing import Network, NetworkRun


def given_store(snapshots: type) -> Network:
    """Return the network of the class that the worked solution of stage one extends."""
    return unjudged(snapshots.__bases__[0])


def versions(run: NetworkRun, key: str) -> Any:
    return run.states[STORE]["versions"][key]


def snapshot_of(run: NetworkRun, clerk: str) -> Any:
    return run.states[STORE]["open"][clerk]["snapshot"]


def told(run: NetworkRun, clerk: str) -> Any:
    return next(one.value for one in reversed(run.history) if one.client == clerk)


def serve(run: NetworkRun, clerk: str) -> Any:
    """Deliver any reply to a clerk and then its next call, and return the store's reply, which stays in flight."""
    run.deliver_all(STORE, clerk)
    run.deliver(run.oldest(clerk, STORE))
    return run.oldest(STORE, clerk).value


def one_sale(run: NetworkRun) -> None:
    start(run, "ann", sale("Ada", JAZZ))
    assert serve(run, "ann") == ()
    run.say("Ann begins a transaction, and **reads** the list for jazz. It is empty.", (JAZZ, 0))
    serve(run, "ann")
    assert versions(run, JAZZ) == [(0, ())]
    run.say(
        "She **writes** it back with Ada on it. The store only notes that in her transaction.",
        ("ann", WRITES),
    )
    complete(run, "bob", reads(JAZZ))
    assert told(run, "bob") == [()]
    run.say("Bob reads the list now, and finds it **still empty**: Ann has not committed.", (JAZZ, 0))
    assert serve(run, "ann") == "committed"
    assert versions(run, JAZZ) == [(1, ("Ada",))]
    run.say("Ann **commits**. The store saves her write as commit 1, and replaces the list.", (JAZZ, 1))
    proceed(run, "ann")
    complete(run, "bob", reads(JAZZ))
    assert told(run, "bob") == [("Ada",)]
    run.say("Bob reads again, and now **sees Ada**.", (JAZZ, 1))


def half_a_pass(run: NetworkRun) -> None:
    start(run, "bob", reads(JAZZ, ROCK))
    assert serve(run, "bob") == ()
    run.say("Bob wants to compare the two lists. He reads jazz, which is **empty**.", (JAZZ, 0))
    complete(run, "ann", sale("Ada", JAZZ, ROCK))
    run.say("Ann sells Ada a pass. **One commit** puts Ada on both lists.", (JAZZ, 1), (ROCK, 1))
    assert serve(run, "bob") == ("Ada",)
    run.say("Bob reads rock, and **finds Ada**. To him, she has only half a pass.", (ROCK, 1))


def snapshot(run: NetworkRun) -> None:
    complete(run, "ann", sale("Zoe", JAZZ))
    assert versions(run, JAZZ) == [(0, ()), (1, ("Zoe",))]
    run.say(
        "Commit 1 has put Zoe on the jazz list. The store **keeps the old version** too.",
        (JAZZ, 0),
        (JAZZ, 1),
    )
    start(run, "bob", reads(JAZZ, ROCK))
    assert snapshot_of(run, "bob") == 1
    run.say("Bob begins. The latest commit is 1, so that is his **snapshot**.", ("bob", 1))
    assert serve(run, "bob") == ("Zoe",)
    run.say("He reads jazz, and gets version 1, **without Ada**.", (JAZZ, 1))
    complete(run, "ann", sale("Ada", JAZZ, ROCK))
    run.say(
        "Ann sells Ada a pass. Commit 2 **adds a version** to each list. Bob's snapshot stays.",
        (JAZZ, 2),
        (ROCK, 2),
    )
    assert serve(run, "bob") == ()
    run.say(
        "Bob reads rock. Version 2 is too new for him, so he gets version 0, also **without Ada**.", (ROCK, 0)
    )
    start(run, "cy", reads(JAZZ, ROCK))
    assert snapshot_of(run, "cy") == 2
    run.say(
        "Cy begins now, with snapshot 2, and sees the **whole pass**. Nobody sees half of it.",
        (JAZZ, 2),
        (ROCK, 2),
    )


def overwritten(run: NetworkRun) -> None:
    prepare(run, "ann", sale("Ada", JAZZ))
    prepare(run, "bob", sale("Ben", JAZZ))
    proceed(run, "ann")
    proceed(run, "bob")
    assert versions(run, JAZZ) == [(0, ()), (1, ("Ada",)), (2, ("Ben",))]
    run.say("Both began with snapshot 0. The newest version has Ben, and **Ada is lost**.", (JAZZ, 2))


def first_wins(run: NetworkRun) -> None:
    prepare(run, "ann", sale("Ada", JAZZ))
    prepare(run, "bob", sale("Ben", JAZZ))
    assert snapshot_of(run, "ann") == snapshot_of(run, "bob") == 0
    run.say(
        "Ann and Bob have both read the empty list, and each has written a new one.",
        ("ann", WRITES),
        ("bob", WRITES),
    )
    assert serve(run, "ann") == "committed"
    run.say("Ann commits first. Jazz has **no version newer than her snapshot**, so she succeeds.", (JAZZ, 1))
    proceed(run, "ann")
    assert serve(run, "bob") == ABORTED
    run.say(
        "Bob's snapshot was 0, but jazz **now has version 1**. His write would erase it, so the store aborts him.",
        (JAZZ, 1),
        ("bob", OUTCOME),
    )
    proceed(run, "bob")
    prepare(run, "bob", sale("Ben", JAZZ))
    assert snapshot_of(run, "bob") == 1
    run.say(
        "Bob **tries again**, from the beginning. With snapshot 1, he reads Ada, and adds Ben.",
        ("bob", WRITES),
    )
    assert serve(run, "bob") == "committed"
    assert versions(run, JAZZ)[-1] == (2, ("Ada", "Ben"))
    run.say("Nobody has changed jazz since, so he commits. **Both sales** are on the list.", (JAZZ, 2))


def validation(run: NetworkRun) -> None:
    prepare(run, "ann", reads(ROCK) + sale("Ada", JAZZ))
    prepare(run, "bob", reads(JAZZ) + sale("Ada", ROCK))
    assert run.states[STORE]["open"]["bob"]["reads"] == {JAZZ, ROCK}
    run.say(
        "Neither clerk has found Ada on a list. The store has **noted what each has read**.",
        ("ann", READS),
        ("bob", READS),
    )
    start(run, "cy", reads(JAZZ, ROCK), 3)
    run.say("Cy has read both lists too, and will write nothing.", ("cy", READS))
    assert serve(run, "ann") == "committed"
    run.say("Ann commits. Both lists are **still as she read them**, so she succeeds.", (JAZZ, 1), (ROCK, 0))
    proceed(run, "ann")
    assert serve(run, "bob") == ABORTED
    run.say(
        "Bob writes only rock. But he **has read jazz, and that has changed**, so the store aborts him.",
        (JAZZ, 1),
        ("bob", OUTCOME),
    )
    proceed(run, "bob")
    assert serve(run, "cy") == "committed"
    run.say(
        "Cy's reads are outdated too, but Cy has **changed nothing**, and simply comes before Ann.",
        ("cy", OUTCOME),
    )
