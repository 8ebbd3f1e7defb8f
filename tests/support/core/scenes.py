"""Short scenarios for the control machine, for situations that random schedules rarely or never reach."""

from collections.abc import Callable

from superlearner.core.control.events import CreateRequested, InstanceStopped, NodeJoined, RegistryRestored
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.scheduling.rebalance import plan
from superlearner.core.spec import GroupSpec, Resources, SandboxSpec
from superlearner.core.supervision.restart import Backoff
from tests.support.core.driver import Driver

Machine = Callable[[ControlPolicy | None], ControlState]


def _cluster(
    machine: Machine, policy: ControlPolicy | None = None, nodes=("alpha", "beta", "gamma")
) -> Driver:
    cluster = Driver(machine(policy))
    for name in nodes:
        cluster.join(name)
    return cluster


def _owner(cluster: Driver, sandbox: str) -> tuple[str, int]:
    return sandbox, cluster.state.sandboxes[sandbox].epoch


def from_elsewhere(machine: Machine) -> None:
    """A sandbox begins with a checkpoint of another cluster, and loses its first node."""
    cluster = _cluster(machine)
    for node, epoch in (("alpha", 7), ("beta", 1)):
        version = CheckpointVersion.of("shop", epoch, 3, b"state", next_serial=9)
        spec = SandboxSpec("shop", node=node)
        cluster.tell(CreateRequested(spec, version, cause=cluster.cause(), at=cluster.at()))
        cluster.lose(node)
        cluster.rest()
        cluster.checkpoint(_owner(cluster, "shop"))
        cluster.rest()
        cluster.destroy("shop")
        cluster.rest()


def ends_while_it_moves(machine: Machine) -> None:
    """The owner exits while it quiesces, and while the new instance starts."""
    for restart in ("permanent", "transient", "temporary"):
        for reason in ("normal", "crash", ["shutdown", "done"]):
            for orders in (0, 1):
                for group in (None, "web"):
                    cluster = _cluster(machine)
                    cluster.group("web")
                    cluster.create("shop", node="alpha", restart=restart, group=group)
                    cluster.rest()
                    cluster.move("shop", "beta")
                    for _ in range(orders):
                        cluster.perform(0)
                        cluster.deliver(0)
                    cluster.exit(_owner(cluster, "shop"), reason=reason)
                    cluster.deliver(-1)
                    cluster.settle()


def quorum_lost_while_it_comes_to_rest(machine: Machine) -> None:
    """Half of the nodes are lost before the new instance is started; then they are back."""
    cluster = _cluster(machine, ControlPolicy(partition="quorum"), ("alpha", "beta", "gamma", "delta"))
    cluster.create("shop", node="alpha")
    cluster.rest()
    cluster.move("shop", "beta")
    cluster.lose("gamma")
    cluster.lose("delta")
    cluster.rest()
    cluster.move("shop", "beta")
    cluster.drain("alpha")
    cluster.settle()


def stopped_by_somebody_else(machine: Machine) -> None:
    """An instance disappears without an order to stop."""
    for restart in ("permanent", "transient", "temporary"):
        cluster = _cluster(machine)
        cluster.create("shop", restart=restart)
        cluster.rest()
        owner = _owner(cluster, "shop")
        del cluster.instances[owner]
        cluster.tell(InstanceStopped(*owner, cause=cluster.cause(), at=cluster.at()))
        cluster.settle()


def ends_too_often(machine: Machine) -> None:
    """A sandbox exceeds its restart intensity on each node in turn, and stays failed until it is restarted."""
    cluster = _cluster(machine, ControlPolicy(max_restarts=3, max_seconds=60.0))
    cluster.create("shop")
    cluster.rest()
    for _ in range(2):
        while cluster.state.sandboxes["shop"].status == "running":
            cluster.exit(_owner(cluster, "shop"), gave_up=True)
            cluster.settle()
        cluster.restart("shop")
        cluster.settle()


def few_tombstones(machine: Machine) -> None:
    """Most tombstones are evicted; recreated sandboxes get epochs above all evicted ones."""
    cluster = _cluster(machine, ControlPolicy(tombstones=1))
    for sandbox in ("shop", "shop", "bank", "game", "shop", "mill"):
        cluster.create(sandbox)
        cluster.rest()
        cluster.destroy(sandbox)
        cluster.rest()


def remembered_twice(machine: Machine) -> None:
    """An earlier run is restored into a cluster that already has some of its sandboxes."""
    cluster = _cluster(machine)
    cluster.group("web")
    cluster.create("shop", group="web")
    cluster.create("bank")
    cluster.rest()
    sandboxes = [
        SavedSandbox(SandboxSpec(id, group=group), epoch)
        for epoch, (id, group) in enumerate(
            [("shop", "web"), ("bank", None), ("game", "back"), ("farm", "back"), ("mill", "gone")], start=3
        )
    ]
    sandboxes.append(SavedSandbox(SandboxSpec("mint", group="back"), 9, "stopped", "normal"))
    groups = (SavedGroup(GroupSpec("web"), ("shop",)), SavedGroup(GroupSpec("back"), ("farm",), failed=True))
    for _ in range(2):
        cluster.tell(RegistryRestored(tuple(sandboxes), groups, cause=cluster.cause(), at=cluster.at()))
        cluster.settle()
    cluster.restart_group("back")
    cluster.settle()


def restarted_by_hand_and_by_its_group(machine: Machine) -> None:
    """A restart of a stopped member is requested while its group is about to start all members."""
    for strategy in ("one_for_one", "rest_for_one", "one_for_all"):
        cluster = _cluster(machine)
        cluster.group("web", strategy=strategy)
        for sandbox, restart in (("db", "permanent"), ("shop", "permanent"), ("mail", "transient")):
            cluster.create(sandbox, group="web", restart=restart)
        cluster.rest()
        cluster.exit(_owner(cluster, "mail"), reason="normal")
        cluster.rest()
        cluster.exit(_owner(cluster, "db"))
        cluster.deliver(0)
        cluster.restart("mail")
        cluster.settle()


def group_gives_up(machine: Machine) -> None:
    """A group exceeds its restart intensity while one member is already down, and is then restarted."""
    for strategy in ("one_for_one", "rest_for_one", "one_for_all"):
        cluster = _cluster(machine, ControlPolicy(backoff=Backoff(first=0.5)))
        cluster.group("web", strategy=strategy, max_restarts=1)
        for sandbox, restart in (("mail", "transient"), ("db", "permanent"), ("shop", "permanent")):
            cluster.create(sandbox, group="web", restart=restart)
        cluster.rest()
        cluster.exit(_owner(cluster, "mail"), reason="normal")
        cluster.rest()
        for _ in range(2):
            cluster.exit(_owner(cluster, "db"))
            cluster.settle()
        cluster.restart("shop")
        cluster.restart_group("web")
        cluster.settle()


def some_labels_in_common(machine: Machine) -> None:
    """Sandboxes that avoid others with two labels, where some have one of them."""
    cluster = _cluster(machine, nodes=("alpha", "beta"))
    cluster.create("db", node="alpha", labels={"app": "db", "zone": "a"})
    cluster.create("log", node="beta", labels={"app": "db"})
    cluster.rest()
    both = {"app": "db", "zone": "a"}
    cluster.create("shop", node="beta", anti_affinity=both)
    cluster.create("bank", node="alpha", anti_affinity=both)
    cluster.create("web", node="beta", labels={"app": "db", "tier": "front"})
    cluster.create("mail", node="beta", labels={"tier": "front", **both})
    cluster.rest()
    cluster.drain("beta")
    cluster.rest()


def drains(machine: Machine) -> None:
    """Drain a node with more sandboxes than can migrate concurrently; draining a missing node, or twice, is refused."""
    cluster = _cluster(machine)
    for number in range(7):
        cluster.create(f"shop-{number}", node="alpha")
    cluster.rest()
    for node in ("alpha", "alpha", "nowhere"):
        cluster.drain(node)
    cluster.rest()
    cluster.drain("beta")
    cluster.lose("beta")
    cluster.settle()


def rebalances(machine: Machine) -> None:
    """A new node takes its share of the other nodes' sandboxes."""
    cluster = _cluster(machine, nodes=("alpha", "beta"))
    for number in range(8):
        cluster.create(
            f"shop-{number}",
            **({"resources": Resources(cpu=0.1 * (number + 1), memory=1000 * number)} if number else {}),
        )
    cluster.rest()
    for node, cpu in (("alpha", 0.9), ("beta", 0.2)):
        cluster.sample(node, cpu=cpu, memory_used=500, memory_total=1000, network=0.1)
    joined = NodeJoined("gamma", "tcp://gamma", 100_000, 4.0, cause=cluster.cause(), at=cluster.at())
    cluster.nodes["gamma"] = joined.address
    cluster.tell(joined)
    loads = [node.load for node in cluster.state.nodes.values()]
    for move in plan(cluster.state.sandboxes.values(), loads):
        cluster.move(move.sandbox, move.target)
        cluster.rest()


SCENES = (
    from_elsewhere,
    ends_while_it_moves,
    quorum_lost_while_it_comes_to_rest,
    stopped_by_somebody_else,
    ends_too_often,
    few_tombstones,
    remembered_twice,
    restarted_by_hand_and_by_its_group,
    group_gives_up,
    some_labels_in_common,
    drains,
    rebalances,
)
