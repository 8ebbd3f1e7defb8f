"""The finale of lesson 25, and the things to try in its live panel."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import permutations
from typing import Any

from clerk_pictures import OUTCOME, draw_versions
from clerk_rules import serializable_network
from clerk_skew import CopyingStore
from clerks import (
    ABORTED,
    CLERKS,
    JAZZ,
    ROCK,
    STORE,
    PausingClerk,
    Step,
    any_transaction,
    guest,
    has_committed,
    overlap,
    reads,
    sale,
    tickets,
    used,
    written,
)

from superlearner.teaching import Finale, Goal
from superlearner.testing import Cell, Network, Operation, Row


def _deployed(store: type) -> Network:
    """Return a network with only two lists, so that its picture fits the panel."""
    return replace(serializable_network(store), workload=partial(any_transaction, shows=(JAZZ, ROCK)))


def _double_booked(run: Any) -> list[str]:
    """Return the guests to whom two committed transactions have each sold a ticket."""
    sales = [one.argument for one in run.history if has_committed(one)]
    counts = Counter(name for steps in sales for name in {name for _, name in tickets(steps)})
    return [name for name, count in counts.items() if count > 1]


def _draw_with_guests(run: Any) -> Iterator[Row]:
    yield from draw_versions(run)
    for name in _double_booked(run)[-1:]:
        yield Row(name, {OUTCOME: Cell("paid twice", tone=3)}, "on both lists")


def _pausing(store: type) -> Network:
    return replace(_deployed(store), clients=dict.fromkeys(CLERKS, PausingClerk), picture=_draw_with_guests)


def _without_validation(network: Network) -> Network:
    return replace(network, members={STORE: CopyingStore})


def _audit(live: Any) -> str:
    """End the history with a transaction that reads every list, so that the model sees any sale that was lost."""
    steps = [*reads(JAZZ, ROCK), ("append", JAZZ, f"Inspector{len(live.history)}")]
    reply = live.request("cy", "transact", steps, timeout=3 * PausingClerk.PAUSE)
    assert reply != ABORTED, "A transaction was aborted, although nothing else was running."
    outcomes = [has_committed(one) for one in live.history if one.outcome == "ok"]
    return f"Transactions committed: {outcomes.count(True)} of {len(outcomes)}."


def _waiting(run: Any) -> list[Operation]:
    return [one for one in run.history if one.outcome == "unknown" and not one.reason]


def _sell(show: str, other: str, live: Any, number: int) -> tuple[str, list[Step]]:
    """Serve the guest who is waiting for a ticket to the other show, or else a new one."""
    tried = {ticket for one in live.history for ticket in tickets(one.argument)}
    waiting = (name for one in _waiting(live) for _, name in tickets(one.argument))
    name = next((name for name in waiting if (show, name) not in tried), guest(number))
    return "transact", reads(other) + sale(name, show)


def _overlapping(run: Any) -> Iterator[tuple[Operation, Operation]]:
    """Yield each committed sale of this goal, with each finished transaction that overlapped it and used its list."""
    finished = [one for one in run.history if one.outcome == "ok" and one.invoked >= run.since]
    for first, second in permutations(finished, 2):
        if (
            has_committed(first)
            and written(first.argument) & used(second.argument)
            and overlap(first, second)
        ):
            yield first, second


def _a_reader_has_overlapped_a_sale(run: Any) -> bool:
    return any(not written(second.argument) for _, second in _overlapping(run))


def _crossed(run: Any) -> Iterator[Operation]:
    """Yield each sale that has overlapped a committed one, where each read the list that only the other wrote."""
    for first, second in _overlapping(run):
        if written(second.argument) & used(first.argument) and not written(second.argument) & written(
            first.argument
        ):
            yield second


def _a_crossed_sale_is_aborted(run: Any) -> bool:
    return not all(map(has_committed, _crossed(run)))


def _a_guest_has_paid_twice(run: Any) -> bool:
    return bool(_double_booked(run))


def _the_store_dies_during_a_sale(run: Any) -> bool:
    run.memo["open"] = {one.number for one in _waiting(run) if written(one.argument)}
    return "killed" in run.faults[STORE] and bool(run.memo["open"])


def _that_sale_has_failed(run: Any) -> bool:
    ended = (one for one in run.history if one.number in run.memo["open"])
    return "killed" not in run.faults[STORE] and any(one.reason or one.value == ABORTED for one in ended)


GOALS = (
    Goal(
        "Read the past",
        "Press **Ann sells jazz**, and while she pauses, **Cy reads both**. When Ann commits, which version of jazz "
        "does Cy's snapshot have?",
        "Cy kept the version from before Ann's commit, and neither waited for the other. The worked store lets Cy "
        "commit: a transaction that only reads takes its place in the order at its snapshot.",
        reached=_a_reader_has_overlapped_a_sale,
    ),
    Goal(
        "Have a commit refused",
        "Both shows are tonight, so Ann and Bob should not both sell a guest a ticket. Press **Ann sells jazz**, "
        "and while she pauses, **Bob sells rock**, to the same guest. Each checks both lists. Do both commit?",
        "One sale was aborted. It had read a list that had a newer version by the time of its commit, so it had "
        "decided on outdated facts. A second try would read the new list.",
        reached=_a_crossed_sale_is_aborted,
    ),
    Goal(
        "Lose an open transaction",
        "Press **Ann sells jazz**. While she pauses, **Kill** the store, and **Restart** it. Is her guest on the list?",
        "Ann's write was only in the store's memory, so it is gone, while the committed versions came back from the "
        "disk. If her commit found the store down, she has no reply, and must read the list to find out.",
        reached=[_the_store_dies_during_a_sale, _that_sale_has_failed],
    ),
    Goal(
        "Cause write skew",
        "This store does not validate reads. Press **Ann sells jazz**, and while she pauses, **Bob sells rock**. Each "
        "checks that the guest has no ticket for tonight. How many does the guest pay for?",
        "The guest has paid for two shows at the same time. The clerks wrote different lists, so both committed, and "
        "each missed the other's sale. **Finish and judge** finds that cycle.",
        reached=_a_guest_has_paid_twice,
        variant=("replaced by a store with only snapshot isolation", _without_validation),
    ),
)

FINALE = Finale(
    _deployed,
    _audit,
    buttons={
        "Ann sells jazz": ("ann", partial(_sell, JAZZ, ROCK)),
        "Bob sells rock": ("bob", partial(_sell, ROCK, JAZZ)),
        "Cy reads both": ("cy", lambda _live, _number: ("transact", reads(JAZZ, ROCK))),
    },
    by_hand=_pausing,
    goals=GOALS,
)
