"""What is reported when a sandbox or the scheduler falls silent."""

import pytest

from superlearner.testing import VirtualCluster


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


class Book:
    entries = ()

    def add(self, entry):
        self.entries += (entry,)


def test_a_paused_sandbox_is_reported_once_and_so_is_its_recovery(cluster):
    cluster.actor(Book, name="book", unresponsive_after=0.5)
    cluster.chaos.pause_sandbox("book", 2)
    cluster.sleep(3)
    kinds = [event.kind for event in cluster.events(sandbox="book") if "responsive" in event.kind]
    assert kinds == ["sandbox_unresponsive", "sandbox_responsive"]
    assert cluster.alerts("firing") == []


def test_a_node_that_closes_without_a_lease_reports_that_it_could_not_save(cluster):
    cluster.actor(Book, name="book", node="alpha").add(1).result()
    simulation = cluster._session.simulation
    agent = simulation.plane.launcher.agents["alpha"]
    cluster.chaos.cut("scheduler", "alpha", one_way=True)
    cluster.sleep(1)
    while agent.lease.holds:
        cluster.sleep(0.1)
    simulation.plane.launcher._close_requests["alpha"].set()
    cluster.sleep(0.5)
    (failure,) = cluster.events(kind="checkpoint_failed")
    assert (failure.sandbox, failure.reason) == ("book", "its node's lease had expired")
