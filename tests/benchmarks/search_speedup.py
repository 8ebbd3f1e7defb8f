"""Measure how much faster a search is on a local cluster: ``python tests/benchmarks/search_speedup.py [SECONDS]``.

It searches lesson 15's voter in this process for a minute, and then plays as many runs on the cluster. The latter time
includes starting and destroying the actors, but not starting the cluster.
"""

import os
import sys

from protocols import worked_voter

import superlearner as sl
from superlearner.teaching.content import election
from superlearner.testing import explore

SECONDS = 60.0


def main() -> None:
    seconds = float(sys.argv[1]) if sys.argv[1:] else SECONDS
    network = election.network(worked_voter())
    alone = explore(network, seconds=seconds)
    alone.assert_ok()
    with sl.Cluster(nodes=3) as cluster:
        divided = explore(network, runs=alone.runs, cluster=cluster)
    divided.assert_ok()

    for label, report in {"one process": alone, "cluster": divided}.items():
        print(f"{label:12} {report.runs:7,} runs {report.steps:11,} steps {report.seconds:6.1f} s")
    print(f"{alone.seconds / divided.seconds:.2f} times as fast on {os.cpu_count()} cores")


if __name__ == "__main__":
    main()
