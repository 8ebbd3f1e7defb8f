"""The networks of lesson 16, with the requirements of its exercises."""

import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf
from typing import Any

from superlearner.otp import GenServer, Reply
from superlearner.teaching.content.register import (
    DEADLINE,
    MAJORITY,
    heard_from_a_majority,
    network,
    never_raises,
    operations_return,
    record_replies,
    replies_heard,
)
from superlearner.teaching.grading.comparable import comparable
from superlearner.teaching.protocols import (
    LATENCY,
    MAX_RATE,
    NODES,
    LessonNetwork,
    text_of,
)
from superlearner.testing import Cell, Contradiction, Network, Operation, Register, Row
from superlearner.testing.network.simulation.violations import Unordered, linearizable
from superlearner.testing.network.simulation.world import World

#: Failures show the learner's lines, not these.
__tracebackhide__ = True
__codeviewhide__ = True
ACKNOWLEDGE = "acknowledge"


# -- Asking a majority


class Echo(GenServer):
    """A replica that replies with its name and the request, or with None to ``"acknowledge"``."""

    def init(self, me: str, peers: list[str]) -> str:
        """Keep the name."""
        return me

    def handle_call(self, request: Any, sender: Any, state: str) -> Reply:
        """Reply."""
        return Reply(None if request == ACKNOWLEDGE else (state, request), state)

    def handle_cast(self, message: Any, state: str) -> str:
        """Ignore a cast, since there is nobody to reply to."""
        return state


def _replies(run: World) -> list[Any] | None:
    """Return what ``ask_majority`` has just returned."""
    return None if run.returned is None else list(comparable(run.returned.value))


def returns_replies(run: World) -> None:
    """Require a list of genuine replies to this request."""
    if (operation := run.returned) is not None:
        request = operation.argument
        replies = comparable(operation.value)
        genuine = [None if request == ACKNOWLEDGE else (name, request) for name in NODES]
        valid = isinstance(replies, list | tuple | set) and all(reply in genuine for reply in replies)
        assert valid, f"{text_of(replies)} is not a list of replies to {request!r}, such as {genuine[0]}."


def counts_each_replica_once(run: World) -> None:
    """Require that the replies are from different replicas."""
    replies = _replies(run)
    if replies is not None and None not in replies:
        assert len(set(replies)) == len(replies), f"{text_of(replies)} counts one replica more than once."


def returns_a_majority(run: World) -> None:
    """Require enough replies."""
    if (replies := _replies(run)) is not None:
        assert len(replies) >= MAJORITY, (
            f"ask_majority returned fewer than three replies: {text_of(replies)}."
        )


def _request(rng: random.Random, number: int) -> tuple[str, str]:
    return "ask_majority", ACKNOWLEDGE if rng.random() < 0.2 else f"request {number}"


def who_replied(run: World) -> Iterator[Row]:
    """Draw which replicas are running, above those that have replied to the client."""
    running = run.states
    yield Row(
        "status", {name: Cell("up" if name in running else "down") for name in NODES}, heading="replica"
    )
    yield from replies_heard(run)


def majority_network(function: Any) -> Network:
    """Return five replicas, and the client ann, whose operation ``ask_majority`` calls `function`."""

    class Asker:
        ask = staticmethod(function)

        def __init__(self, _name: str, replicas: list[str]) -> None:
            self.replicas = replicas

        async def ask_majority(self, request: Any) -> Any:
            return await self.ask(list(self.replicas), request)

    return LessonNetwork(
        Echo,
        NODES,
        clients={"ann": Asker},
        workload=_request,
        always=[
            record_replies,
            never_raises,
            returns_replies,
            counts_each_replica_once,
            returns_a_majority,
            heard_from_a_majority,
        ],
        eventually=[operations_return],
        deadline=DEADLINE,
        latency=LATENCY,
        max_rate=2 * MAX_RATE,
        made=(majority_network, function),
        picture=who_replied,
    )


# -- The register


def _history(run: World) -> tuple[list[Operation], list[Operation]] | None:
    """Return the writes and the finished reads, if a read has just returned."""
    if run.returned is None or run.returned.kind != "read":
        return None
    reads = [
        replace(one, value=comparable(one.value))
        for one in run.history
        if one.kind == "read" and one.completed
    ]
    writes = [one for one in run.history if one.kind == "write"]
    return writes, sorted(reads, key=lambda one: one.completed or 0)


def _describe_read(read: Operation) -> str:
    return f"{read.client} read {text_of(read.value)}"


def _overlap(one: Operation, other: Operation) -> bool:
    return one.invoked <= (other.completed or inf) and other.invoked <= (one.completed or inf)


class _WrongRead(Unordered, Contradiction):
    """Marks the operations that have no order, and in the picture the replies of the read that has just returned."""

    def __init__(self, message: str, operations: Sequence[Operation], read: Operation) -> None:
        super().__init__(message, operations)
        self.look = tuple((read.client, name) for name in NODES)


def _require_an_order(operations: list[Operation], read: Operation, problem: str) -> None:
    try:
        linearizable(operations, Register(), f"{_describe_read(read)}, {problem}.")
    except Unordered as error:
        raise _WrongRead(str(error), error.operations, read) from None


def reads_a_written_value(run: World) -> None:
    """Require that a read returns a written value, or None."""
    if history := _history(run):
        writes, reads = history
        read = reads[-1]
        if read.value not in (None, *(write.argument for write in writes)):
            raise _WrongRead(f"{_describe_read(read)}, which no client wrote.", [read], read)


def sees_finished_writes(run: World) -> None:
    """Require that each read alone is consistent with the writes."""
    if history := _history(run):
        writes, reads = history
        read = reads[-1]
        _require_an_order([*writes, read], read, "but a later write had finished before that read began")


def writes_have_one_order(run: World) -> None:
    """Require that the reads that overlap no write agree on the order of the writes."""
    if history := _history(run):
        writes, reads = history
        quiet = [read for read in reads if not any(_overlap(read, write) for write in writes)]
        if reads[-1] in quiet:
            _require_an_order([*writes, *quiet], reads[-1], "which contradicts an earlier read")


def never_goes_back(run: World) -> None:
    """Require that the whole history is linearizable."""
    if history := _history(run):
        writes, reads = history
        _require_an_order([*writes, *reads], reads[-1], "which contradicts an earlier read")


def _operation(rng: random.Random, number: int) -> tuple[Any, ...]:
    if rng.random() < 0.6:
        return ("read",)
    # Repeated prices and a price of 0 catch solutions that compare values, or test their truth.
    return "write", rng.choice((40, 40, 0, *(rng.randrange(10, 100) for _ in range(3))))


def concurrent_writes(run: World) -> bool:
    """Return whether two writes are pending."""
    return sum(run.history[index].kind == "write" for index in run.pending.values()) > 1


def register_network(client: Any, *, atomic: bool) -> Network:
    """Return the register, with the requirements of stage three if `atomic`, otherwise of stage two."""
    consistency = [reads_a_written_value, sees_finished_writes, writes_have_one_order]
    if atomic:
        consistency.append(never_goes_back)
    return network(client, *consistency, workload=_operation, sometimes=[concurrent_writes])
