"""The things to try in the live panel."""

from typing import Any

from superlearner.teaching import Goal


def _logs_of_leaders(run: Any) -> dict[str, list[tuple[int, Any]]]:
    statuses = {name: run.ask(name, "status") for name in run.faults}
    return {name: log for name, (_, leader, log, _) in statuses.items() if leader == name}


def _two_leaders_have_appended_one_sale(run: Any) -> bool:
    """Look for equal commands of different terms, which cannot be copies of one entry."""
    entries = [entry for log in _logs_of_leaders(run).values() for entry in log if entry[1] is not None]
    is_doubled = any(one[1] == other[1] and one[0] != other[0] for one in entries for other in entries)
    return is_doubled and _a_leader_is_cut_off(run)


def _one_leads(run: Any) -> bool:
    return len(_logs_of_leaders(run)) == 1


def _a_leader_is_cut_off(run: Any) -> bool:
    return any("cut off" in run.faults[name] for name in _logs_of_leaders(run))


def _is_answered(run: Any, kind: str) -> bool:
    return any(one.kind == kind and one.outcome == "ok" and one.invoked >= run.since for one in run.history)


def _a_sale_passes_it_by(run: Any) -> bool:
    return _a_leader_is_cut_off(run) and _is_answered(run, "add")


def _a_read_passes_it_by(run: Any) -> bool:
    return _a_leader_is_cut_off(run) and _is_answered(run, "read")


def _covered(run: Any, name: str) -> int:
    """Return the index of the last entry in a member's snapshot."""
    index, _ = run.ask(name, "snapshot")
    return int(index)


def _a_dead_member_needs_a_snapshot(run: Any) -> bool:
    for name, faults in run.faults.items():
        _, _, log, _ = run.ask(name, "status")
        discarded = min(_covered(run, other) for other in run.faults if other != name)
        if "killed" in faults and _covered(run, name) + len(log) < discarded:
            run.memo["behind"] = name, discarded
            return True
    return False


def _it_has_the_snapshot(run: Any) -> bool:
    name, discarded = run.memo["behind"]
    return bool(_covered(run, name) >= discarded)


GOALS = (
    Goal(
        "Put one sale into two logs",
        "Press **Sell as ann**, so that she knows the leader. **Cut off** that leader, and sell again. Find her "
        "request in both leaders' logs. How often has it counted once you **Heal** the old one?",
        "It has counted once. The old leader could not commit the request, so Ann timed out, and sent it to another "
        "member with the same number. The old copy is overwritten. Had both been committed, her session would have "
        "kept the second from counting.",
        reached=[_two_leaders_have_appended_one_sale, _one_leads],
    ),
    Goal(
        "Try to read the past",
        "Press **Read as bob**, so that he knows the leader. **Cut off** that leader, and press **Sell as ann**. When "
        "she has her reply, the old leader's data is out of date. Read again: which value does Bob get?",
        "Bob got the new value, a little late. He asked the old leader first, but no majority confirmed that it still "
        "leads, so it did not answer. He timed out, and found the new leader. **Heal** the old one before you go on.",
        reached=[_a_leader_is_cut_off, _a_sale_passes_it_by, _a_read_passes_it_by],
    ),
    Goal(
        "Make a member need a snapshot",
        "**Kill** a follower, and tick **Keep sending** until the others have a snapshot beyond the end of its log. "
        "They take one every 20 entries. Then **Restart** it.",
        "The leader had discarded the entries that the follower needed, so it sent its snapshot. The follower's data "
        "and sessions jumped ahead in one step, and only later entries arrive through the log.",
        reached=[_a_dead_member_needs_a_snapshot, _it_has_the_snapshot],
    ),
)
