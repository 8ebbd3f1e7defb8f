"""Rebalancing counts what sandboxes keep using, and ignores its noise."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.control.records import SandboxRecord
from superlearner.core.scheduling.node_loads import NodeLoad
from superlearner.core.scheduling.rebalance import plan
from superlearner.core.scheduling.usage import FEWEST, WINDOW, Usage, sustained_usage
from superlearner.core.spec import SandboxSpec

NODES = ("alpha", "beta", "gamma")
GIB = 2**30
PAIRS = dict(zip("abcdef", [node for node in NODES for _ in range(2)], strict=True))


def planned(places, usage):
    loads = {node: NodeLoad(node, memory_total=16 * GIB, cpus=4) for node in NODES}
    records = [
        SandboxRecord(id, SandboxSpec(id), "running", node, "tcp://a", 1) for id, node in places.items()
    ]
    for record in records:
        loads[record.node] = replace(loads[record.node].reserve(record.spec), fresh_cpu=0)
    return plan(records, loads.values(), usage)


def after(places, moves):
    return places | {move.sandbox: move.target for move in moves}


def test_two_busy_sandboxes_are_separated_and_not_reunited():
    for used in (Usage(0, 0.9), Usage(3 * GIB, 0)):
        usage = {"a": used, "b": used}
        assert planned(PAIRS, {}) == []
        places = after(PAIRS, planned(PAIRS, usage))
        assert places["a"] != places["b"]
        assert planned(places, usage) == []


@given(st.lists(st.floats(0, 0.25), min_size=6, max_size=6))
def test_a_little_use_moves_nothing(cores):
    assert planned(PAIRS, {id: Usage(GIB // 8, cpu) for id, cpu in zip(PAIRS, cores, strict=True)}) == []


@given(
    st.lists(
        st.tuples(st.sampled_from(NODES), st.just(0.0) | st.floats(0.5, 1), st.floats(0.95, 1.05)), max_size=9
    )
)
def test_noise_starts_no_second_plan(sandboxes):
    places = {str(n): node for n, (node, _, _) in enumerate(sandboxes)}
    usage = {str(n): Usage(0, cpu) for n, (_, cpu, _) in enumerate(sandboxes)}
    noisy = {str(n): Usage(0, cpu * factor) for n, (_, cpu, factor) in enumerate(sandboxes)}
    moves = planned(places, usage)
    assert planned(after(places, moves), noisy if moves else usage) == []


def test_usage_is_recent_and_outlasts_a_burst():
    def usage(*cores):
        samples = [{"at": at, "sandboxes": {"a": {"memory": 0, "cpu": cpu}}} for at, cpu in enumerate(cores)]
        return sustained_usage(samples).get("a")

    assert usage(*[1] * (FEWEST - 1)) is None
    assert usage(*[0] * 8, *[1] * 7).cpu == 0
    assert usage(*[0] * 50, *[1] * WINDOW).cpu == 1
