"""The things to try in the live panel."""

from typing import Any

from superlearner.teaching import Goal


def _a_kiosk_is_cut_off(run: Any) -> bool:
    return any("cut off" in faults for faults in run.faults.values())


def _new_posts_are_in_different_orders(run: Any) -> bool:
    new = {one.value for one in run.history if one.invoked >= run.since}
    orders = {tuple(text for text in run.ask(name, "shown") if text in new) for name in run.faults}
    return len(orders) > len({frozenset(order) for order in orders})


def _a_post_waits_for_a_dead_kiosk(run: Any) -> bool:
    running = [name for name, faults in run.faults.items() if "killed" not in faults]
    run.memo["held"] = [(name, text) for name in running for text in run.ask(name, "held")]
    return len(running) < len(run.faults) and bool(run.memo["held"])


def _the_post_is_shown(run: Any) -> bool:
    return all(text in run.ask(name, "shown") for name, text in run.memo["held"])


GOALS = (
    Goal(
        "Make two boards disagree",
        "**Cut off** gamma. Press **Post at alpha** and **Post at gamma**, and then **Heal** gamma. Which post comes "
        "first?",
        "Alpha and gamma each show their own post first. Neither author had seen the other's post, so the two are "
        "concurrent, and causal delivery allows either order. The boards will never agree on it.",
        reached=[_a_kiosk_is_cut_off, _new_posts_are_in_different_orders],
    ),
    Goal(
        "Let an answer arrive before its question",
        "**Cut off** gamma. Press **Post at alpha**, and once beta shows it, **Post at beta**. Now **Kill** alpha, and "
        "**Heal** gamma. What does gamma show? Then **Restart** alpha.",
        "Beta's post reached gamma, but stayed dashed: it depends on alpha's, which only alpha sends. Gamma's board "
        "held it back for as long as alpha was down. After the restart, it shows both, in order.",
        reached=[_a_post_waits_for_a_dead_kiosk, _the_post_is_shown],
    ),
)
