"""The steps of `self_test`. Each prints its name first; the last line on stderr says why it has failed."""

import sys
import time

import superlearner as sl

_POLL = 0.1


class _Counter:
    count = 0

    def increment(self) -> int:
        self.count += 1
        return self.count


def main() -> None:
    """Check that a durable actor survives a kill of its process and a freeze of its node."""

    def expect(count: int) -> None:
        if counter.increment().result() != count:
            raise RuntimeError("a durable actor has lost its state")

    print("starting three nodes", flush=True)
    with sl.Cluster(nodes=3) as cluster:
        print("starting a sandbox", flush=True)
        counter = cluster.actor(_Counter, name="counter")
        expect(1)

        print("recovering a killed sandbox", flush=True)
        cluster.chaos.kill_sandbox("counter")
        expect(2)

        print("recovering from a frozen node", flush=True)
        sandbox = cluster.sandbox("counter")
        frozen = str(sandbox.info().node)
        with cluster.chaos.pause_node(frozen):
            while any(node.name == frozen and node.status == "up" for node in cluster.nodes()):
                time.sleep(_POLL)
            expect(3)
            if sandbox.info().node == frozen:
                raise RuntimeError("the node has kept running")
        print("stopping the cluster", flush=True)


if __name__ == "__main__":
    try:
        main()
    except sl.SuperlearnerError as error:
        first, *output = error.what().splitlines()
        sys.exit(" ".join([first, *output[-1:]]))
