"""The things to try in the live panel."""

from dataclasses import replace
from typing import Any, NamedTuple

from superlearner.teaching import Goal
from superlearner.testing import Network

#: How many committed entries a follower must lack to be far behind.
_FAR = 10


class _Status(NamedTuple):
    term: int
    leader: str | None
    log: list[tuple[int, Any]]
    commit: int


def _statuses(run: Any) -> dict[str, _Status]:
    return {name: _Status(*run.ask(name, "status")) for name in run.faults}


def _struck(run: Any, fault: str) -> list[str]:
    return [name for name, faults in run.faults.items() if fault in faults]


def _a_deposed_leader_holds_an_order(run: Any) -> bool:
    leaders = {name: status for name, status in _statuses(run).items() if status.leader == name}
    for name, status in leaders.items():
        orders = [entry for entry in status.log[status.commit :] if entry[1] is not None]
        if orders and any(other.term > status.term for other in leaders.values()):
            run.memo["doomed"] = name, orders[-1]
            return True
    return False


def _the_order_is_overwritten(run: Any) -> bool:
    name, entry = run.memo["doomed"]
    return entry not in _statuses(run)[name].log


def _two_are_killed(run: Any) -> bool:
    return len(_struck(run, "killed")) == 2


def _an_abandoned_order_is_committed(run: Any) -> bool:
    offers = (one for one in run.history if one.kind == "offer" and one.invoked >= run.since)
    abandoned = {one.argument[0] for one in offers if one.reason}
    committed = (entry for status in _statuses(run).values() for entry in status.log[: status.commit])
    return any(command in abandoned for _, command in committed)


def _a_dead_follower_is_far_behind(run: Any) -> bool:
    statuses = _statuses(run)
    commit = max(status.commit for status in statuses.values())
    run.memo["commit"] = commit
    return any(len(statuses[name].log) + _FAR <= commit for name in _struck(run, "killed"))


def _all_have_caught_up(run: Any) -> bool:
    return all(status.commit >= run.memo["commit"] for status in _statuses(run).values())


def _one_is_cut_off(run: Any) -> bool:
    return bool(_struck(run, "cut off"))


def _a_follower_refuses(run: Any) -> bool:
    return any(message.text.startswith("('refused',") for message in run.delivered)


def _ignoring_logs(network: Network) -> Network:
    """Return the network with a subclass of its Raft, which votes as in lesson 15."""
    raft = network.classes["alpha"]

    def on_vote_request(self: Any, node: Any, candidate: str, *_log_end: Any) -> None:
        if node.voted_for in (None, candidate):
            node.voted_for = candidate
            self.send(node, "vote", [candidate])
            self.wait_for_leader(node)

    return replace(network, members=type("CarelessRaft", (raft,), {"on_vote_request": on_vote_request}))


def _another_entry_is_committed_in_its_place(run: Any) -> bool:
    confirmed = (one for one in run.history if one.outcome == "ok")
    seats = {one.value: one.argument if one.kind == "order" else one.argument[0] for one in confirmed}
    return run.violation is not None and any(
        index in seats and command != seats[index]
        for status in _statuses(run).values()
        for index, (_, command) in enumerate(status.log[: status.commit], 1)
    )


GOALS = (
    Goal(
        "Get two leaders at once",
        "**Cut off** the leader, and wait for a second one. Send an order to each. Find the entry that will be "
        "overwritten, and then **Heal** the old leader.",
        "The old leader appended its order, but no majority stored it, so it was never confirmed. The new leader "
        "committed an entry of a later term at the same index. After the heal, the old leader saw that term and "
        "stepped down, and `on_append` replaced its entry. No customer was promised that seat.",
        reached=[_a_deposed_leader_holds_an_order, _the_order_is_overwritten],
    ),
    Goal(
        "Commit an order after its customer has given up",
        "**Kill** both followers, and send an order to the leader. Wait until it is “not confirmed”. Has it failed? "
        "**Restart** one follower, and then the other.",
        "The entry waited in the leader's log. With one follower back, two of three nodes stored it, and it was "
        "committed. So a timeout does not mean that an order has failed: its outcome is unknown. If a follower is "
        "still down, **Restart** it now.",
        reached=[_two_are_killed, _an_abandoned_order_is_committed],
    ),
    Goal(
        "Leave a follower far behind",
        "**Kill** a follower, and tick **Keep sending** for ten seconds. Do the customers need that follower? Then "
        "**Restart** it.",
        "The other two were a majority, so orders were still committed. The leader's *next* mark for the dead "
        "follower stayed where its log ended. After the restart, the leader sent the missing entries from there, in "
        "batches.",
        reached=[_a_dead_follower_is_far_behind, _all_have_caught_up],
    ),
    Goal(
        "Make a follower refuse",
        "**Cut off** the leader, and wait for a second one. **Kill** that one, **Restart** it, and wait for the next "
        "election. Where is the *next* mark of the node that is cut off? Then **Heal** it.",
        "A new leader assumes that every log is as long as its own, so its *next* mark was too far ahead. The old "
        "leader did not have the entry before that mark, and refused. `on_refused` moved the mark back to where the "
        "logs match, and the leader sent its entries from there.",
        reached=[_one_is_cut_off, _a_follower_refuses],
    ),
    Goal(
        "Lose a confirmed order",
        "For this goal, the panel runs a subclass of the Raft that ignores logs when voting; no cell is changed. "
        "**Cut off** a follower, and send an order to the leader. Once it is confirmed, **Kill** the leader, and "
        "**Heal** the follower.",
        "The follower had missed the order, but its lost elections gave it the highest term. The other node voted for "
        "it without comparing logs, so it became the leader, and overwrote a committed entry. The comparison in "
        "`on_vote_request` prevents this: every majority includes a node that has the entry.",
        reached=_another_entry_is_committed_in_its_place,
        variant=("changed to ignore logs when voting", _ignoring_logs),
    ),
)
