"""The things to try in the live panel."""

from typing import Any

from superlearner.teaching import Goal
from superlearner.teaching.content.election import status_of
from superlearner.teaching.protocols import NODES


def _leaders(run: Any) -> dict[str, int]:
    """Return the term of each voter that is running, and believes that it leads."""
    statuses = {name: status_of(run, name) for name in NODES if "killed" not in run.faults[name]}
    return {name: term for name, (term, leader) in statuses.items() if leader == name}


def _cut_off(run: Any) -> list[str]:
    return [name for name in NODES if "cut off" in run.faults[name]]


def _two_lead(run: Any) -> bool:
    leaders = _leaders(run)
    return len(leaders) > 1 and any(name in leaders for name in _cut_off(run))


def _one_leads(run: Any) -> bool:
    return len(_leaders(run)) == 1 and not _cut_off(run)


def _a_follower_is_ahead(run: Any) -> bool:
    for leader, term in _leaders(run).items():
        if not run.faults[leader] and any(status_of(run, name).term > term for name in _cut_off(run)):
            run.memo["leader"] = leader, term
            return True
    return False


def _the_leader_steps_down(run: Any) -> bool:
    leader, term = run.memo["leader"]
    return bool(status_of(run, leader).term > term)


def _a_minority_has_no_leader(run: Any) -> bool:
    survivors = [name for name in NODES if "killed" not in run.faults[name]]
    run.memo["term"] = max(status_of(run, name).term for name in NODES)
    return len(survivors) < len(NODES) / 2 and not _leaders(run)


def _a_new_term_is_won(run: Any) -> bool:
    return any(term > run.memo["term"] for term in _leaders(run).values())


GOALS = (
    Goal(
        "Get two leaders at once",
        "**Cut off** the leader, and wait for another. Is the election's rule broken? Then **Heal** it.",
        "The old leader heard nothing, so it still believed that it led. But the two led different terms, and the "
        "rule is one leader *per term*. After the heal, the first message with the newer term made the old leader "
        "step down.",
        reached=[_two_lead, _one_leads],
    ),
    Goal(
        "Depose a leader without touching it",
        "**Cut off** a follower for five seconds, and watch its term. Then **Heal** it.",
        "The follower started election after election, and won none, so its term climbed. When it returned, that "
        "term made a healthy leader step down. Raft's *pre-vote* extension prevents this: a node first asks whether "
        "it could win, and only then raises its term.",
        reached=[_a_follower_is_ahead, _the_leader_steps_down],
    ),
    Goal(
        "Take away the majority",
        "**Kill** two followers, and then the leader. Can the other two elect one? Then **Restart** any voter.",
        "A candidate needs three of the five votes, however many voters are running. The two survivors got at most "
        "two, so their terms rose without a winner. One restart made a majority possible again.",
        reached=[_a_minority_has_no_leader, _a_new_term_is_won],
    ),
)
