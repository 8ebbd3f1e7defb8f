"""How the control plane's CPU time grows with a virtual cluster of 20 sandboxes per node.

    python tests/benchmarks/control_scaling.py [--nodes N ...] [--against PYTHON]

Only the turns of the scheduler's event loop count, not those of the simulated nodes, sandboxes and client. Dask, TLS
and the journal are not simulated. ``--against`` repeats each size with the superlearner of another interpreter.
"""

import argparse
import asyncio
import gc
import json
import statistics
import subprocess
import sys
import time

from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.event_loop import VirtualLoop

PER_NODE = 20
#: Simulated seconds of idling, which include one periodic check of the alerts.
IDLE = 30
ROUNDS = 3


class Stopwatch:
    """Times each turn of the scheduler's event loop."""

    def __init__(self):
        self.turns = []
        run_calls = VirtualLoop._run_calls

        def timed(loop):
            if loop.process.name != "scheduler":
                run_calls(loop)
                return
            began = time.process_time()
            run_calls(loop)
            self.turns.append(time.process_time() - began)

        VirtualLoop._run_calls = timed

    def time(self, work, *arguments):
        """Return the scheduler's CPU seconds during `work`."""
        self.turns.clear()
        work(*arguments)
        assert self.turns, "the scheduler did nothing"
        return sum(self.turns)


async def populate(cluster, nodes):
    """Fill every second node with sandboxes, and call each once."""
    for node in nodes[::2]:
        ids = [f"{node}-{number}" for number in range(2 * PER_NODE)]
        application = "superlearner.cli.demo_app:Counter"
        await asyncio.gather(*(cluster.create_sandbox(id, application, node=node) for id in ids))
    await asyncio.gather(
        *(cluster.call(f"{one.id}/Counter", "increment") for one in await cluster.sandboxes())
    )


def fail_over(cluster, node):
    cluster.chaos.kill_node(node)
    cluster.sleep(0.5)


def measure(count):
    """Return the CPU seconds of each scenario on a cluster of `count` nodes."""
    gc.disable()  # a collection would charge the scheduler for the objects of all simulated processes
    watch = Stopwatch()
    nodes = [f"n{number}" for number in range(count)]
    with VirtualCluster(nodes=nodes, seed=1) as cluster:
        cluster.run(populate(cluster.awaited(), nodes))
        cluster.sleep(3)
        found = {"idle second": watch.time(cluster.sleep, IDLE) / IDLE}
        found["rebalance plan"] = statistics.median(watch.time(cluster.rebalance) for _ in range(ROUNDS))
        found["its longest turn"] = max(watch.turns)
        failovers = []
        for node in nodes[: 2 * ROUNDS : 2]:
            failovers.append(watch.time(fail_over, cluster, node))
            assert len(cluster.sandboxes(status="running")) == count * PER_NODE
            cluster.sleep(2)
        return found | {"node's failover": statistics.median(failovers)}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[10, 100])
    parser.add_argument("--against", metavar="PYTHON")
    parser.add_argument("--one", type=int, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.one:
        print(json.dumps(measure(options.one)))
        return
    for python in filter(None, (sys.executable, options.against)):
        commands = ([python, __file__, "--one", str(count)] for count in options.nodes)
        results = [json.loads(subprocess.check_output(command)) for command in commands]
        print(f"{python}\n{'nodes':18}", *(f"{count:13}" for count in options.nodes))
        for name in results[0]:
            cells = (f"{1000 * result[name]:10.1f} ms" for result in results)
            print(f"{name:18}", *cells, f"{results[-1][name] / results[0][name]:8.1f} times", flush=True)


if __name__ == "__main__":
    main()
