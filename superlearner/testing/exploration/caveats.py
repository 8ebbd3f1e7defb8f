"""The warnings of a search of a `Network`: why its outcome may mean less than it seems to."""

from collections.abc import Iterator

from superlearner.core.checking.transactions import Transactions
from superlearner.testing.exploration.batches import Tally
from superlearner.testing.network.simulation.member import COPIED_SENDER
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.violations import situations
from superlearner.testing.network.simulation.world import MAX_WARNINGS


def caveats(network: Network, tally: Tally, *, passed: bool) -> Iterator[str]:
    """Yield each warning. Only a pass is warned about low coverage: a counterexample is valid anyway."""
    harmless = {COPIED_SENDER} if passed else set()
    yield from sorted(tally.warnings - harmless)[:MAX_WARNINGS]
    if tally.shared:
        names = ", ".join(sorted(tally.shared)[:MAX_WARNINGS])
        yield (
            f"Runs have changed {names}. All members and all runs share the variables of an installed package, unlike "
            "real processes, so the outcome may be wrong. Give each member objects of its own, or import the package "
            "from a source checkout."
        )
    if not passed:
        return

    has_peers = len(network.classes) + len(network.clients) > 1
    if has_peers and not tally.messages:
        yield "No message was delivered in any run, so the network's faults tested nothing."
    completed = "committed" if isinstance(network.model, Transactions) else "completed"
    for kind in sorted(tally.operations.keys() - tally.completed):
        yield (
            f"No {kind} {completed} in any run of the search ({tally.operations[kind]:,} began), so the pass says "
            "nothing about that operation."
        )
    if tally.dead_task:
        yield (
            f"A background task died in {tally.runs_with_dead_tasks:,} of {tally.runs:,} runs, "
            f"first {tally.dead_task}"
        )
    unreached = [name for name in situations(network) if not tally.reached[name]]
    if unreached:
        yield f"No run reached {', '.join(unreached)}, so the pass says nothing about such runs."
    yield from missing_requests(network, tally)


def missing_requests(network: Network, tally: Tally) -> Iterator[str]:
    """Yield a warning if some of the network's ``requests`` were never made."""
    members: dict[str, list[str]] = {}
    for member, words in (network.requests or {}).items():
        for word in words:
            if (member, word) not in tally.requested:
                members.setdefault(word, []).append(member)
    if not members:
        return

    missing = "; ".join(f"{word!r} at {', '.join(names)}" for word, names in members.items())
    if network.clients:
        advice = "and those go to the clients"
    elif network.workload is None:
        advice = f"so add one, such as workload=lambda random, number: random.choice({list(members)})"
    else:
        advice = "so let it return these words too, or search for longer"
    yield f"These requests were never made: {missing}. A search makes only the requests of a workload, {advice}."
