"""How an election is judged on the cluster, where only the voters' reports are known."""

from functools import partial
from typing import Any

from election_goals import GOALS

from superlearner.teaching import Finale
from superlearner.teaching.content import election
from superlearner.teaching.protocols import NODES
from superlearner.testing import Contradiction
from superlearner.testing.network.deployment import Deployment


def one_leader_per_term(run: Any) -> None:
    """Require that all reports about a term, however old, name the same leader."""
    for name in NODES:
        term, leader = election.status_of(run, name)
        if leader is None:
            continue
        first, named = run.memo.setdefault(term, (name, leader))
        if named != leader:
            raise Contradiction(
                f"Term {term} may have only one leader, but {first} has named {named}, and {name} names {leader}.",
                look=[(first, "leader"), (name, "leader")],
            )


def agreement(live: Deployment) -> str:
    """Require that all voters follow one leader."""
    (term, leader), *others = {tuple(live.call(name, "status")) for name in NODES}
    assert not others, "The voters do not agree on a term and its leader."
    assert leader is not None, "The voters have no leader."
    return f"All five voters agree that {leader} leads term {term}, and no two reports gave a term different leaders."


FINALE = Finale(partial(election.network, disk=True), agreement, always=one_leader_per_term, goals=GOALS)
