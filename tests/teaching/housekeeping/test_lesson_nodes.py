"""A lesson gets the nodes that it needs, whatever was done to the cluster before."""

import threading
from pathlib import Path

import pytest

from superlearner.teaching import Progress, Questions
from superlearner.teaching.content.shop import Hall, Payments
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.housekeeping.required_nodes import NODES
from superlearner.testing import VirtualCluster

LESSONS = Path(__file__).parents[3]


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def questions(lesson: str, cluster) -> Questions:
    return Questions(find_lesson(lesson, LESSONS), Progress(), cluster)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("drained", [NODES[1:2], NODES[:2]], ids=len)
def test_drained_node_returns_before_next_experiment(drained, cluster, capsys):
    q = questions("08", cluster)
    for node in drained:
        cluster.drain(node)
    with q.experiment("rule") as seen:
        for name in ("payments", "standby", "reserve"):
            box = q.start(Payments, name, labels={"job": "pay"}, anti_affinity={"job": "pay"})
        cluster.chaos.kill_node(box.info().node)
        seen.wait("sandbox_lost")
        seen.wait("node_joined")
        box.call("Payments", "pay", timeout=30)
    assert q.lesson.questions()["rule"].choices["down"] in capsys.readouterr().out
    assert [node.name for node in cluster.nodes()] == list(NODES)


def test_a_node_that_was_killed_is_waited_for(cluster):
    cluster.chaos.kill_node("beta")
    with questions("11", cluster).experiment("cable"):
        assert {node.status for node in cluster.nodes()} == {"up"}


def test_result_affected_by_another_node_names_it(cluster, capsys):
    q = questions("08", cluster)
    cluster.add_node("delta")
    with q.experiment("copies"):
        for node in ("beta", "gamma"):
            q.start(Hall, f"large-hall-{node}", node=node, resources={"cpu": 4})
        for name in ("payments", "standby"):
            q.start(Payments, name)
    assert 'cluster.drain("delta")' in capsys.readouterr().out


def test_node_under_fault_is_named(cluster, capsys):
    q = questions("01", cluster)
    with cluster.chaos.pause_node("beta"):
        cluster.wait(threading.Event(), 5.0)  # longer than its lease
        with q.experiment("node"):
            q.start(Hall)
    assert "node beta is frozen" in capsys.readouterr().out
