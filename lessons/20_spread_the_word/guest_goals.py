"""The things to try in the live panel."""

from typing import Any

from superlearner.teaching import Goal

#: The guest whom the panel's buttons add and remove.
GUEST = "Ada"


def _listing(run: Any) -> set[str]:
    return {name for name in run.faults if GUEST in run.ask(name, "value")}


def _a_gate_is_cut_off(run: Any) -> bool:
    return any("cut off" in faults for faults in run.faults.values())


def _a_remove_has_missed_an_add(run: Any) -> bool:
    edits = [one for one in run.history if one.outcome == "ok" and one.invoked >= run.since]
    adds = [one.value.seen for one in edits if one.argument == ("add", GUEST)]
    removes = [one.value.seen for one in edits if one.argument == ("remove", GUEST)]
    return any(add[name] > remove[name] for add in adds for remove in removes for name in run.faults)


def _all_gates_agree_to_list_her(run: Any) -> bool:
    first, *others = (run.ask(name, "seen") for name in run.faults)
    return all(seen == first for seen in others) and _listing(run) == set(run.faults)


def _only_dead_gates_list_her(run: Any) -> bool:
    listing = _listing(run)
    return bool(listing) and all("killed" in run.faults[name] for name in listing)


def _no_gate_lists_her(run: Any) -> bool:
    return not _listing(run)


GOALS = (
    Goal(
        "Add and remove concurrently",
        "Press **Add Ada at alpha**, and wait until all gates list her. **Cut off** gamma. Press **Add Ada at gamma**, "
        "and after that **Remove Ada at alpha**. Is she listed once you **Heal** gamma?",
        "Every gate lists her, although you pressed the remove last. A remove cancels only the adds that its gate "
        "has seen, and gamma's had not reached alpha, so it still stands. The time on your clock plays no part.",
        reached=[_a_gate_is_cut_off, _a_remove_has_missed_an_add, _all_gates_agree_to_list_her],
    ),
    Goal(
        "Try to bring a guest back",
        "While all gates list Ada, **Kill** gamma. Press **Remove Ada at alpha**, and **Restart** gamma, whose disk "
        "still lists her. Does its gossip put her back?",
        "She stays removed. Gamma had only adds that the remove has cancelled, and the other gates remember that, so "
        "gamma dropped her at its first merge. With a plain union of sets, she would have returned everywhere.",
        reached=[_only_dead_gates_list_her, _no_gate_lists_her],
    ),
)
