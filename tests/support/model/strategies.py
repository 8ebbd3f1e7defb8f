"""Hypothesis strategies for schedules; Hypothesis comes with the ``test`` extra.

>>> from hypothesis import given
>>> from tests.support.model.simulation import simulate
>>> @given(schedules())
... def test_my_promise(schedule):
...     assert simulate(schedule).ok
"""

from hypothesis import strategies as st

from superlearner.core.fault_kinds import Step
from tests.support.model.schedule import CLIENTS, NODES, SANDBOXES, Schedule

#: Shorter and longer than the lease and the timeout between peers.
_SECONDS = st.sampled_from((0.2, 1.0, 2.5, 3.2, 5.5, 8.0))
_DELAY = st.sampled_from((0.1, 0.4, 0.9))


def schedules(most_nodes: int = 4, most_steps: int = 12) -> st.SearchStrategy[Schedule]:
    """Return a strategy for schedules that create a sandbox first, followed by any steps."""
    nodes = NODES[:most_nodes]
    create = Step(0.5, "create", (CLIENTS[0], SANDBOXES[0], nodes[0], "permanent", 2))
    more = st.lists(_steps(nodes), max_size=most_steps)
    steps = more.map(lambda drawn: (create, *sorted(drawn, key=lambda step: step.at)))
    seeds = st.integers(0, 2**16)
    return st.builds(Schedule, seeds, st.just(nodes), watched=st.booleans(), steps=steps)


def _steps(nodes: tuple[str, ...]) -> st.SearchStrategy[Step]:
    node = st.sampled_from(nodes)
    client = st.sampled_from(CLIENTS)
    sandbox = st.just(SANDBOXES[0])
    anybody = st.sampled_from((*nodes, *CLIENTS, "scheduler"))
    arguments = {
        "call": st.tuples(client, sandbox, st.integers(0, 10**6), st.booleans(), st.just(True)),
        "move": st.tuples(client, sandbox, st.sampled_from(("auto", *nodes))),
        "restart": st.tuples(client, sandbox),
        "crash": st.tuples(node, _SECONDS),
        "pause": st.tuples(node, _SECONDS),
        "block": st.tuples(node, _SECONDS),
        "hold_up": st.tuples(_SECONDS),
        "isolate": st.tuples(node, _SECONDS),
        "fade": st.tuples(node, _DELAY, _SECONDS),
        "cut": st.tuples(anybody, anybody, _SECONDS),
        "part": st.tuples(st.sets(node, min_size=1).map(lambda some: tuple(sorted(some))), _SECONDS),
        "break_": st.tuples(st.just("scheduler"), node, st.just("commands")),
        "kill": st.tuples(sandbox),
        "raise_": st.tuples(sandbox),
        "poison": st.tuples(sandbox, _SECONDS),
        "crash_all": st.tuples(_SECONDS),
        "reset": st.tuples(client, sandbox),
        "slow": st.tuples(node, _DELAY, _SECONDS),
    }
    at = st.floats(0.8, 12.0).map(lambda when: round(when, 3))
    return st.one_of(*(st.builds(Step, at, st.just(verb), args) for verb, args in arguments.items()))
