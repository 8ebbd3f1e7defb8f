"""`explore` divides the runs of a `Network` among a cluster's actors."""

import os
from dataclasses import replace

import pytest

import superlearner as sl
from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer, cast
from superlearner.testing import Network, VirtualCluster, explore

pytestmark = pytest.mark.slow


class Greeter(GenServer):
    def init(self, me, peers):
        cast(peers[0], me)
        return 0

    def handle_cast(self, peer, greetings):
        return greetings + 1


GREETERS = Network(Greeter, sometimes=[lambda run: len(run.states) < 3])


@pytest.fixture(scope="module")
def cluster():
    with sl.Cluster(nodes=3) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def leaves_no_actor(cluster):
    yield
    assert not cluster.sandboxes()


def summary(report):
    token = report.counterexample and report.counterexample.token
    return report.outcome, report.runs, report.steps, report.coverage, report.note, token


def in_one_process(network, runs):
    return summary(explore(network, runs=runs))


@pytest.mark.full
def test_the_lowest_numbered_failure_is_reported(cluster):
    network = replace(GREETERS, always=[lambda run: run.seed < 74 or not run.steps])
    report = explore(network, runs=1_000_000, cluster=cluster)
    assert (report.outcome, report.runs) == ("failed", 75)
    assert summary(report) == in_one_process(network, 1_000_000)


@pytest.mark.full
def test_the_report_does_not_depend_on_the_cluster(cluster):
    network = replace(GREETERS, workload=lambda _random, number: number)
    alone = in_one_process(network, 60)
    assert summary(explore(network, runs=60, cluster=cluster)) == alone
    with VirtualCluster() as simulated:
        assert summary(explore(network, runs=60, cluster=simulated)) == alone


@pytest.mark.full
def test_a_lost_worker_does_not_change_the_report(cluster):
    killed = []

    def kill_once(_report):
        if not killed:
            killed.append(cluster.sandboxes()[0].node)
            cluster.chaos.kill_node(killed[0])

    report = explore(GREETERS, runs=150, cluster=cluster, progress=kill_once)
    assert killed
    assert summary(report) == in_one_process(GREETERS, 150)


@pytest.mark.full
def test_a_failure_that_only_workers_have(cluster):
    caller = os.getpid()
    report = explore(replace(GREETERS, always=[lambda _run: os.getpid() == caller]), runs=50, cluster=cluster)
    assert report.outcome == "nondeterministic"
    assert "PYTHONHASHSEED" in report.note


@pytest.mark.full
def test_an_interrupt_or_the_time_limit_ends_the_search(cluster):
    def interrupt(_report):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        explore(GREETERS, runs=1_000_000, cluster=cluster, progress=interrupt)
    assert explore(GREETERS, seconds=0.5, cluster=cluster).ok


@pytest.mark.full
def test_a_member_that_exits_its_process_is_not_retried_forever(cluster):
    class Exits(Greeter):
        def handle_cast(self, peer, greetings):
            os._exit(1)

    with pytest.raises(sl.SuperlearnerError, match="abandoned"):
        explore(Network(Exits), runs=5, cluster=cluster)


def test_invalid_uses(cluster):
    with pytest.raises(InvalidSpec, match=r"superlearner\.connect"):
        explore(GREETERS, cluster="local")
    with pytest.raises(InvalidSpec, match="Only the search of a Network"):
        explore(print, cluster=cluster)
