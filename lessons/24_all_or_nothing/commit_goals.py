"""The things to try in the live panel, with two-phase commit."""

from itertools import combinations
from typing import Any

from superlearner.teaching import Goal


def _prepared(run: Any, service: str) -> set[Any]:
    return {order for order, state in run.ask(service, "status").items() if state == "prepared"}


def _an_order_is_in_doubt(run: Any) -> bool:
    run.memo["in doubt"] = _prepared(run, "hall") & _prepared(run, "bank")
    return "killed" in run.faults["shop"] and bool(run.memo["in doubt"])


def _it_is_decided(run: Any) -> bool:
    return not run.memo["in doubt"] & (_prepared(run, "hall") | _prepared(run, "bank"))


def _the_bank_is_frozen(run: Any) -> bool:
    return "frozen" in run.faults["bank"]


def _an_undecided_order_has_blocked_another(run: Any) -> bool:
    finished = [one for one in run.history if one.outcome == "ok" and one.invoked >= run.since]
    for first, second in combinations(finished, 2):
        _, seat, _ = first.argument
        if seat in second.argument and second.invoked < first.completed and second.value == "aborted":
            return True
    return False


GOALS = (
    Goal(
        "Block a transaction",
        "**Freeze** the bank, and press **Buy a new seat**. When the hall has prepared, **Kill** the shop, and "
        "**Thaw** the bank. How long does the seat stay locked? Then **Restart** the shop.",
        "It stayed locked for as long as the shop was down. Both participants had voted yes. For all they knew, the "
        "shop might have committed the order or aborted it, so even asking each other would not have helped. After "
        "the restart, the worked shop finds no decision on its disk, and aborts the order, which frees the seat.",
        reached=[_an_order_is_in_doubt, _it_is_decided],
    ),
    Goal(
        "Lose a seat that is not sold",
        "**Freeze** the bank. Press **Buy a new seat**, and then **Buy the same seat**. What is the second customer "
        "told? Then **Thaw** the bank.",
        "Bob's order was aborted, because the hall had promised the seat to Ann's, which was still undecided. Hers "
        "commits if you thaw the bank in time. Otherwise it is aborted too, and Bob was refused a seat that nobody "
        "got.",
        reached=[_the_bank_is_frozen, _an_undecided_order_has_blocked_another],
    ),
)
