"""superlearner as a guest on a Dask cluster: environment, logs, scaling down and uninstalling."""

import logging
import os

import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.control.scheduler_log import SchedulerLog
from superlearner.cluster.node import worker_log
from superlearner.errors import Unsupported
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, wait_for_nodes


class Counter:
    n = 0

    def increment(self):
        self.n += 1
        return self.n

    def variables(self, *names):
        return [os.environ.get(name) for name in names]

    def complain(self):
        logging.getLogger("payments").error("payment failed")


def plugins(client):
    on_scheduler = client.run_on_scheduler(
        lambda dask_scheduler: [*dask_scheduler.plugins, *dask_scheduler.worker_plugins]
    )
    on_workers = client.run(lambda dask_worker: list(dask_worker.plugins)).values()
    return {name for names in (on_scheduler, *on_workers) for name in names if "superlearner" in name}


@pytest.mark.slow
@pytest.mark.full
def test_environment_logs_scaling_down_and_uninstalling(tmp_path):
    env = {"TEAM_DATABASE": "orders", "JUPYTERHUB_API_TOKEN": "secret"}
    with (
        dask_by_hand(tmp_path, ["a", "b"], env=env) as address,
        Client(address, set_as_default=False) as client,
    ):
        client.wait_for_workers(2)
        with sl.connect(client, state_dir=False) as cluster:
            counter = cluster.actor(Counter, name="counter", node="a")
            names = "TEAM_DATABASE", "OMP_NUM_THREADS", "JUPYTERHUB_API_TOKEN", "DASK_INTERNAL_INHERIT_CONFIG"
            assert counter.variables(*names).result() == ["orders", "1", None, None]

            counter.complain().result()
            cluster.migrate_sandbox("counter")
            assert cluster.sandbox("counter").logs() == "payment failed\n--- migrated from a ---\n"
            assert "[counter] payment failed" in str(client.get_worker_logs())

            with pytest.raises(
                Unsupported, match=r"would delete these sandboxes: counter\. Nothing was changed"
            ):
                cluster.uninstall()
            cluster.destroy_sandbox("counter")
            cluster.uninstall()
            assert plugins(client) == set()

        with sl.connect(client, state_dir=tmp_path / "state") as cluster:
            counters = [cluster.actor(Counter, name=f"on-{node}", node=node) for node in "ab"]
            assert [counter.increment().result() for counter in counters] == [1, 1]
            assert client.sync(client.scheduler.workers_to_close) == ()  # what adaptive scaling asks
            with awaiting(cluster, "node_forgotten") as forgotten:
                assert len(client.retire_workers(n=1)) == 1
                forgotten()
            assert client.gather(client.map(lambda proxy: proxy.increment().result(), counters)) == [2, 2]
            assert "has left" in str(client.get_scheduler_logs())
            cluster.uninstall()
            assert plugins(client) == set()
            assert client.submit(sum, [1, 2]).result() == 3

        with sl.connect(client, state_dir=tmp_path / "state") as cluster:
            wait_for_nodes(cluster, 1)
            assert cluster.actor("on-a") == counters[0]
            assert client.submit(lambda proxy: proxy.increment().result(), counters[0]).result() == 3


def test_the_worker_log_joins_partial_lines_and_limits_the_rate(caplog, monkeypatch):
    now = [0.0]
    monkeypatch.setattr(worker_log, "monotonic", lambda: now[0])
    monkeypatch.setattr(worker_log.logger, "handlers", [caplog.handler])
    monkeypatch.setattr(worker_log.logger, "propagate", False)
    log = worker_log.WorkerLog("shop")
    with caplog.at_level(logging.INFO, worker_log.logger.name):
        for data in (b"hel", b"lo\n" + b"x" * 5000, b"\n", b"flood\n" * 1000, b"flood\n"):
            log.write(data)
        now[0] = 1.0
        log.write(b"last words")
        log.write(b"")
    assert [message.removeprefix("[shop] ") for message in caplog.messages] == [
        *("hello", "x" * 2000, *["flood"] * 98),
        *("(lines omitted: more than 100 per second)", "last words"),
    ]


def test_the_scheduler_log_has_lost_nodes_and_each_change_of_the_quorum(caplog, monkeypatch):
    logger = logging.getLogger("distributed.scheduler.superlearner")
    monkeypatch.setattr(logger, "handlers", [caplog.handler])
    monkeypatch.setattr(logger, "propagate", False)
    log = SchedulerLog()
    with caplog.at_level(logging.WARNING, logger.name):
        for node in "ab":
            log.note(sl.Event("node_lost", node=node, reason="the lease ran out"), sl.NoQuorum(1, 3))
        log.note(sl.Event("node_joined", node="a"), None)
    assert caplog.messages == [
        "Node a is lost: the lease ran out",
        f"Quorum lost: {sl.NoQuorum(1, 3)}",
        "Node b is lost: the lease ran out",
        "Quorum restored",
    ]
