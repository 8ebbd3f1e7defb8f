"""A replicated register: five replicas, three clients, and what is required of every operation."""

from collections.abc import Iterator
from functools import partialmethod
from typing import Any

from superlearner._util.durations import Duration, in_seconds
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
from superlearner.testing import Cell, Row
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.spec import Network, Property
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.network.simulation.violations import Contradiction
from superlearner.testing.network.simulation.world import World

#: The code view shows the learner's lines, not the wrapper of the replica.
__codeviewhide__ = True

CLIENTS = ("ann", "bob", "cy")
#: Seconds in which an operation must return once a majority is reachable.
DEADLINE = 3.0


def record_replies(run: World) -> None:
    """Remember each client's latest call to each replica, or else the reply to it, for the picture."""
    latest: dict[tuple[str, str], Message] = run.memo.setdefault("latest", {})
    if run.steps and run.steps[-1].kind == "request":
        for replica in NODES:
            latest.pop((run.steps[-1].member, replica), None)
    reply = run.received
    if reply is not None and reply.kind == "reply":
        link = reply.target, reply.source
        if link in latest and _request_of(latest[link]) == _request_of(reply):
            latest[link] = reply
    for message in run.sent:
        if message.kind == "call":
            latest[message.source, message.target] = message


def _request_of(message: Message) -> object:
    """Return the serialised request of a call, or of the call that a reply answers."""
    while message.related is not None:
        message = message.related
    return message.payload.data


def _stored_cell(run: World, stored: object) -> Cell:
    """Return a pair as a value tagged with its version, in the colour of its write; anything else as text."""
    if not (isinstance(stored, tuple) and len(stored) == 2):
        return Cell(text_of(stored))
    version, value = stored
    written = [content_of(one.argument) for one in run.history if one.kind == "write"]
    content = content_of(value)
    return Cell(text_of(value), text_of(version), written.index(content) + 1 if content in written else 0)


def replies_heard(run: World) -> Iterator[Row]:
    """Draw each client's latest operation, with the replies to its latest requests."""
    latest = run.memo.get("latest", {})
    operations = {one.client: one for one in run.history}
    for client in filter(operations.__contains__, CLIENTS):
        operation = operations[client]
        cells = {}
        for replica in NODES:
            message = latest.get((client, replica))
            if message is None:
                continue
            if message.kind == "call":
                cells[replica] = Cell("no reply", dashed=True)
            elif operation.kind == "ask_majority":
                cells[replica] = Cell("replied", tone=2)
            else:
                cells[replica] = _stored_cell(run, message.value)

        if operation.reason:
            note = "raised"
        elif operation.completed is None:
            note = "waiting" if operation.kind == "ask_majority" else f"in {operation.call}"
        elif operation.kind == "read":
            note = f"read {text_of(operation.value)}"
        elif operation.kind == "write":
            note = f"wrote {text_of(operation.argument)}"
        else:
            note = "returned"
        yield Row(client, cells, note, heading="replica", legend={"dashed": "no reply to the latest request"})


def versions_and_values(run: World) -> Iterator[Row]:
    """Draw what each replica stores, above what each client has heard from it."""
    states = run.states
    stored = {name: _stored_cell(run, states[name]) if name in states else Cell("down") for name in NODES}
    yield Row("stored", stored, heading="replica")
    yield from replies_heard(run)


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
        if len(replicas) < MAJORITY:
            look = [(operation.client, name) for name in NODES if name not in replicas]
            raise Contradiction(f"{what}, which is not a majority.", look=look)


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
        always=[record_replies, never_raises, heard_from_a_majority, *consistency],
        eventually=[operations_return],
        deadline=DEADLINE,
        latency=LATENCY,
        max_rate=2 * MAX_RATE,
        made=(network, client),
        picture=versions_and_values,
        **options,
    )


def perform(run: NetworkRun, client: str, *request: Any) -> float:
    """Run one operation to completion, and return how long it took."""
    began = run.time
    run.request(client, *request)
    run.stabilize()
    return run.time - began


def latencies(client: type, *, slow: int, delay: Duration) -> dict[str, float]:
    """Return the seconds that a write and a read take when `slow` replicas reply `delay` seconds late.

    Raises `AssertionError` if an operation does not return, or returns a wrong value.
    """
    seconds = in_seconds(delay, "delay")

    def link(source: str, *_: Any) -> float:
        return seconds if source in NODES[:slow] else 0.0

    run = network(client, model=Register(), link=link).run()
    took = {}
    if run.violation is None:
        took["write"] = perform(run, "bob", "write", 40)
    if run.violation is None:
        took["read"] = perform(run, "bob", "read")
    assert run.violation is None, run.violation.message
    return took
