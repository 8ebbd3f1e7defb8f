"""Placement, rebalancing and health on small and large machines."""

from collections import Counter
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.control.labels import Labels
from superlearner.core.control.records import SandboxRecord
from superlearner.core.scheduling.node_loads import NodeLoad, Ranking
from superlearner.core.scheduling.placement import place
from superlearner.core.scheduling.rebalance import plan, planning, pressure
from superlearner.core.spec import Resources, SandboxSpec

MIB = 2**20
GIB = 2**30
APART = {"labels": {"app": "db"}, "anti_affinity": {"app": "db"}}
SIZES = [(cores, memory) for cores in (2, 8, 64) for memory in (GIB, 512 * GIB)]
sizes = pytest.mark.parametrize(("cores", "memory"), SIZES)


class Machines:
    """Nodes with sandboxes, which refuse what placement would refuse."""

    def __init__(self, sizes):
        self.loads = {
            f"n{n}": NodeLoad(f"n{n}", memory, cpus=cores) for n, (cores, memory) in enumerate(sizes)
        }
        self.records = {}
        self.labels = Labels()

    def put(self, spec, node=None):
        ranking = Ranking(self.loads.values())
        node = place(spec, ranking, node=node, neighbour=partial(self.labels.neighbour, spec)).node
        if node is not None:
            self.loads[node] = self.loads[node].reserve(spec)
            self.labels.add(node, spec)
            self.records[spec.id] = SandboxRecord(spec.id, spec, "running", node, f"tcp://{node}", 1)
        return node

    def add(self, count, node=None, **resources):
        for _ in range(count):
            assert self.put(SandboxSpec(f"s{len(self.records)}", resources=Resources(**resources)), node)

    def rebalance(self):
        moves = plan(self.records.values(), self.loads.values())
        for move in moves:
            record = self.records[move.sandbox]
            assert record.node == move.source != move.target
            assert self.put(record.spec, move.target)
            self.loads[move.source] = self.loads[move.source].release(record.spec, fresh=False)
            self.labels.remove(move.source, record.spec)
        return moves

    @property
    def counts(self):
        return [load.sandboxes for load in self.loads.values()]


@pytest.mark.slow_after(4)
@sizes
@pytest.mark.parametrize("burst", [1, 30])
@pytest.mark.parametrize("used", [(0.2, 0.2, 0.2), (0.07, 0.11, 0.13), (0.47, 0.48, 0.52)])
def test_placement_spreads_over_similar_nodes(cores, memory, burst, used):
    machines = Machines([(cores, memory)] * 3)
    for _ in range(30 // burst):
        for (node, load), share in zip(machines.loads.items(), used, strict=True):
            machines.loads[node] = load.measured(int(share * memory), memory, 0.0, 0.0)
        machines.add(burst)
    assert machines.counts == pytest.approx([10, 10, 10], abs=1)


@sizes
def test_placement_avoids_a_busy_node(cores, memory):
    machines = Machines([(cores, memory)] * 2)
    machines.loads["n0"] = machines.loads["n0"].measured(int(0.9 * memory), memory, 0.9, 0.0)
    machines.add(4)
    assert machines.counts == [0, 4]


@pytest.mark.slow_after(5)
@sizes
@pytest.mark.parametrize("needs", [{}, {"memory": 64 * MIB}, {"cpu": 0}, {"cpu": 0, "memory": 64 * MIB}])
def test_rebalance_spreads_with_the_fewest_migrations(cores, memory, needs):
    machines = Machines([(cores, memory)] * 3)
    machines.add(10, "n0", **needs)
    moves = machines.rebalance()
    assert (machines.counts, len(moves)) == ([4, 3, 3], 6)
    assert not any("is 0% full" in move.reason for move in moves)
    assert machines.rebalance() == []


@sizes
def test_memory_reservation_does_not_hide_an_imbalance(cores, memory):
    machines = Machines([(cores, memory)] * 2)
    machines.add(1, "n0", memory=200 * MIB)
    machines.add(7, "n1")
    machines.rebalance()
    assert machines.counts == [4, 4]


def test_stuck_fullest_node_does_not_end_the_plan():
    machines = Machines([(8, GIB)] * 3)
    machines.add(1, "n0", cpu=7)
    machines.add(8, "n1")
    machines.rebalance()
    assert machines.counts == [1, 4, 4]


def test_unequal_machines_get_proportional_shares():
    machines = Machines([(2, GIB), (8, GIB), (64, GIB)])
    machines.add(74, "n0")
    assert set(Counter(move.sandbox for move in machines.rebalance()).values()) == {1}
    assert machines.counts == [2, 8, 64]


def test_sandboxes_that_avoid_each_other_swap_through_a_third_node():
    machines = Machines([(2, 512 * GIB), (2, GIB), (8, GIB)])
    large = Resources(cpu=0, memory=400 * MIB)
    machines.put(SandboxSpec("large", resources=large, **APART), "n2")
    machines.put(SandboxSpec("small", resources=Resources(cpu=0), **APART), "n0")
    machines.put(SandboxSpec("other", resources=large), "n1")
    moves = [(move.sandbox, move.target) for move in machines.rebalance()]
    assert moves == [("other", "n0"), ("small", "n1"), ("large", "n0"), ("small", "n2")]


needs = st.builds(
    Resources, cpu=st.sampled_from([0, 0.1, 0.3, 1, 4]), memory=st.sampled_from([None, MIB, 400 * MIB])
)
constraints = st.sampled_from([{}, {}, APART, {"workers": ["n0", "n1"]}])


@given(
    st.lists(st.sampled_from(SIZES), min_size=2, max_size=5),
    st.lists(st.tuples(st.sampled_from(["n0", "n1", "n2"]), needs, constraints), max_size=25),
)
def test_plan_is_allowed_and_final(sizes, sandboxes):
    machines = Machines(sizes)
    for number, (node, resources, options) in enumerate(sandboxes):
        machines.put(SandboxSpec(f"s{number}", resources=resources, **options), node)
    fullest = max(map(pressure, machines.loads.values()))
    machines.rebalance()
    assert max(map(pressure, machines.loads.values())) <= fullest + 1e-9
    assert machines.rebalance() == []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("occupied", [0.1, 0.5, 1.0])
@pytest.mark.parametrize("variety", [0, 1e-6])
def test_planning_steps_grow_linearly(occupied, variety):
    def steps(nodes):
        loads = [NodeLoad(f"n{number}", cpus=4) for number in range(nodes)]
        records = []
        for number in range(15 * nodes // 2):
            spec = SandboxSpec(f"s{number}", resources=Resources(cpu=0.1 + variety * number))
            home = number % int(occupied * nodes)
            loads[home] = loads[home].reserve(spec)
            records.append(SandboxRecord(spec.id, spec, "running", f"n{home}", "tcp://node", 1))
        return len(list(planning(records, loads)))

    assert steps(100) <= 11 * steps(10)
