"""A replicated register: five replicas, three clients, and what is required of every operation."""

from __future__ import annotations

from functools import partialmethod
from typing import Any

from superlearner.core.checking.linearizability import Register
from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer
from superlearner.teaching.protocols.runner import (
    LATENCY,
    MAJORITY,
    MAX_RATE,
    NODES,
    LessonNetwork,
    names,
)
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.spec import Network, Property
from superlearner.testing.network.world import World

CLIENTS = ("ann", "bob", "cy")
#: Seconds in which an operation must return once a majority is reachable.
DEADLINE = 3.0


def never_raises(run: World) -> None:
    """Require that an operation keeps retrying instead of raising."""
    if (operation := run.returned) is not None:
        assert operation.outcome == "ok", f"{operation.client}'s {operation.call} raised {operation.reason}"


def heard_from_a_majority(run: World) -> None:
    """Require that a client does not finish without a majority."""
    step = run.steps[-1] if run.steps else None
    heard = run.memo.setdefault("heard", {})
    if step is not None and step.kind == "request":
        heard[step.member] = set()
    message = run.received
    if message is not None and message.target in heard and message.source in NODES:
        heard[message.target].add(message.source)
    if (operation := run.returned) is not None:
        replicas = heard[operation.client]
        what = f"{operation.client}'s {operation.call} returned after hearing from {names(replicas)}"
        assert len(replicas) >= MAJORITY, f"{what}, which is not a majority."


def operations_return(run: World) -> None:
    """Require that every operation returns soon after a majority has become reachable."""
    for client, index in run.pending.items():
        seconds = run.network.deadline
        call = run.history[index].call
        raise AssertionError(
            f"A majority has been reachable for {seconds:g} s, but {client}'s {call} has not returned."
        )


def _without_arguments(self: GenServer, replica: type[GenServer], _me: str, _peers: list[str]) -> Any:
    return replica.init(self)


def network(client: Any, *consistency: Property, **options: Any) -> Network:
    """Return five replicas and three clients; `consistency` are further safety properties."""
    replica = getattr(client, "replica", None)
    if not (isinstance(replica, type) and issubclass(replica, GenServer)):
        raise InvalidSpec(f"{client.__name__}.replica must be a subclass of GenServer.")
    started = type(replica.__name__, (replica,), {"init": partialmethod(_without_arguments, replica)})
    return LessonNetwork(
        started,
        NODES,
        clients=dict.fromkeys(CLIENTS, client),
        always=[never_raises, heard_from_a_majority, *consistency],
        eventually=[operations_return],
        deadline=DEADLINE,
        latency=LATENCY,
        max_rate=2 * MAX_RATE,
        made=(network, client),
        **options,
    )


def perform(run: NetworkRun, client: str, *request: Any) -> float:
    """Run one operation to completion, and return how long it took."""
    began = run.time
    run.request(client, *request)
    run.stabilize()
    return run.time - began


def latencies(client: type, *, slow: int, delay: float) -> dict[str, float]:
    """Return the seconds that a write and a read take when `slow` replicas reply `delay` seconds late.

    Raises `AssertionError` if an operation does not return, or returns a wrong value.
    """

    def link(source: str, *_: Any) -> float:
        return delay if source in NODES[:slow] else 0.0

    run = network(client, model=Register(), link=link).run()
    took = {}
    if run.violation is None:
        took["write"] = perform(run, "bob", "write", 40)
    if run.violation is None:
        took["read"] = perform(run, "bob", "read")
    assert run.violation is None, run.violation.message
    return took


def time_operations(cluster: Any, client: type, *, slow: int, delay: float) -> dict[str, float]:
    """Call `latencies`, as the notebooks of release 0.2.0 do. The cluster is not used."""
    return latencies(client, slow=slow, delay=delay)
