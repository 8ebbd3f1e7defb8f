"""Counts the instructions of Python's virtual machine on the hot paths, and compares them with the stored counts.

``python tests/benchmarks/instructions.py [record]``. Unlike seconds, the counts are the same on every machine, however
busy it is. What extension modules and the operating system do is not in them. They depend on the version of Python, so
each has its own.
"""

import asyncio
import json
import sys
from functools import partial
from pathlib import Path
from typing import Any

from superlearner.arsenal.json_output import to_json
from superlearner.arsenal.operations.sandboxes import ListedSandbox, SandboxList
from superlearner.arsenal.results.listing import node_summary
from superlearner.core.info import CheckpointInfo, NodeInfo, SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import Rows
from superlearner.core.spec import Checkpoint, Durability
from superlearner.otp import GenServer, Reply, Runtime, child, supervisor
from superlearner.sandbox.payloads import payload
from tests.benchmarks.control_figures import Machine
from tests.support.instruction_count import Count
from tests.support.sandbox.in_thread_hosts import InThreadHosts
from tests.support.sandbox.sandbox_kit import Node

STORED = Path(__file__).with_suffix(".json")
VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
#: How much more than the stored count is worth a warning.
TOLERANCE = 0.10
TIMES = 100


def control_events(count: Count) -> None:
    """Handle the events of sandboxes that are created, checkpointed and migrated, among 1,000 others."""
    machine = Machine(10)
    for n in range(1000):
        machine.create(f"old-{n}")
    with count.counting():
        for n in range(TIMES):
            machine.round(n)


class Counter(GenServer):
    def init(self) -> int:
        return 0

    def handle_call(self, request: Any, sender: Any, state: int) -> Reply:
        return Reply(state + 1, state + 1)


def calls(count: Count) -> None:
    """Call a server in a sandbox, one call after the other."""

    async def run() -> None:
        async with Runtime(supervisor([child(Counter, name="counter")]), asynchronous=True) as runtime:
            await runtime.call("counter", "increment")
            with count.counting():
                for _ in range(TIMES):
                    await runtime.call("counter", "increment")

    asyncio.run(run())


def calls_through_node(count: Count, durability: Durability = "interval") -> None:
    """Call a server through its node's instance, a socket and its host, which shares this thread to be counted."""

    async def run() -> None:
        node = Node(shared=InThreadHosts())
        box = await node.start(checkpoint=Checkpoint(every=3600.0, durability=durability))
        box.instance._host._watchdog.close()  # its pings would fall into the count at random
        await box.call("increment")
        request = payload.dumps("increment")
        with count.counting():
            for _ in range(TIMES):
                await box.ask("call", "counter", request)
        assert await box.call("value") == TIMES + 1
        await node.close()

    asyncio.run(run())


def listed_sandboxes(count: Count) -> None:
    """Show sandboxes over HTTP: look them up, send them to the server, and write them as JSON."""
    checkpoint = CheckpointInfo(1, 1, 200, 1.0, ("alpha",))
    rows = {f"s-{n}": SandboxInfo(f"s-{n}", "running", "alpha", checkpoint=checkpoint) for n in range(TIMES)}
    alpha = NodeInfo("alpha", "tls://alpha", 1, "up", "healthy")
    picture = ClusterSnapshot().changed(Rows(nodes={"alpha": alpha}, sandboxes=rows), 1)

    def answer() -> bytes:
        infos = payload.loads(payload.dumps(picture.sandboxes()))
        listed = [ListedSandbox.of(info, confirmed=True) for info in infos]
        return to_json(SandboxList(sandboxes=listed, total=len(listed), next=None, **node_summary({})))

    answer()  # fills the caches
    with count.counting():
        answer()


PATHS = {
    "a round of control events": control_events,
    "a call in a sandbox": calls,
    "a call through node and host": calls_through_node,
    "a durable call through node and host": partial(calls_through_node, durability="reply"),
    "a sandbox in a list": listed_sandboxes,
}


def measure() -> dict[str, int]:
    """Return the instructions of each path, for one of its `TIMES`."""
    found = {}
    for name, path in PATHS.items():
        count = Count()
        path(count)
        found[name] = round(count.value / TIMES)
    return found


def compare(now: dict[str, int], stored: dict[str, int]) -> list[str]:
    """Return a line for each path, and last one that says how many of them have grown."""
    lines, grown = [], 0
    for name, count in now.items():
        if name not in stored:
            lines.append(f"{name}: {count:,} instructions, none stored for Python {VERSION}")
            continue
        more = count / stored[name] - 1
        if more > TOLERANCE:
            grown += 1
        warning = "WARNING: " if more > TOLERANCE else ""
        lines.append(f"{warning}{name}: {count:,} instructions, {more:+.0%} to the stored {stored[name]:,}")
    return [
        *lines,
        f"WARNING: {grown} hot paths have grown" if grown else "no hot path is known to have grown",
    ]


def main() -> None:
    """Compare the counts with the stored ones, or store them."""
    stored = json.loads(STORED.read_text("utf-8"))
    now = measure()
    print(*compare(now, stored.get(VERSION, {})), sep="\n")
    if sys.argv[1:] == ["record"]:
        STORED.write_text(json.dumps(stored | {VERSION: now}, indent=2) + "\n")


if __name__ == "__main__":
    main()
