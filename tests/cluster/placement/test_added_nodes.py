"""Nodes that are added while the cluster runs."""

import threading

import pytest

import superlearner as sl
from tests.support.cluster.cluster_kit import awaiting


@pytest.mark.slow
@pytest.mark.full
def test_node_killed_while_joining_is_restarted():
    """Then its nanny has not yet noticed that the worker runs, and Dask would give it up."""
    killers = []

    def kill(event: sl.Event) -> None:
        if event.node == "added" and not killers:
            killers.append(threading.Thread(target=cluster.chaos.kill_node, args=["added"]))
            killers[0].start()

    with sl.Cluster(nodes=["first"]) as cluster:
        stop = cluster.subscribe(kill, "node_joined")
        with (
            awaiting(cluster, "node_joined", node="added") as joined,
            awaiting(cluster, "node_lost", node="added") as lost,
        ):
            cluster.add_node("added")
            joined()
            lost()
            joined()
        stop()
        killers[0].join()
        assert cluster.status().nodes == ("added", "first")
