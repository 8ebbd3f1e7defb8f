"""What a Dask scheduler keeps of destroyed actors, and what it tells a client that is too old."""

import asyncio
import gc

import pytest
from click.testing import CliRunner
from distributed import Client

import superlearner as sl
from superlearner.cli.app import main
from superlearner.errors import Unsupported
from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.cluster.dask_processes import Dask

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with dask_by_hand(tmp_path_factory.mktemp("dask"), ["a"]) as address:
        yield address


@pytest.mark.full
def test_destroyed_actors_leave_no_series_or_task_groups(address):
    class Cart:
        pass

    async def wait_for_tasks(states, dask_scheduler):
        while [task.state for task in dask_scheduler.tasks.values()] != states:  # noqa: ASYNC110
            await asyncio.sleep(0.02)

    def kept(dask_scheduler):
        gc.collect()
        spans = dask_scheduler.extensions["spans"].spans.values()
        assert all(span.stop for span in spans)  # as Dask's dashboard reads them
        groups = sum(type(one).__name__ == "TaskGroup" for one in gc.get_objects())
        return set(dask_scheduler.task_prefixes), groups, len(spans)  # each prefix has its series

    with Client(address, set_as_default=False) as client:
        client.wait_for_workers(1)
        with sl.connect(address, state_dir=False) as cluster:
            found = []
            for name in ("cart-of-ann", "cart-of-joe", "basket", "trolley"):
                cluster.actor(Cart, name=name)
                client.run_on_scheduler(wait_for_tasks, ["memory"])
                cluster.destroy_sandbox(name)
                client.run_on_scheduler(wait_for_tasks, [])
                found.append(client.run_on_scheduler(kept))
    assert found[-1] == found[1]


def test_a_connection_makes_two_of_the_remote_calls_that_dask_logs(tmp_path):
    """The scheduler of a ``SubprocessCluster`` freezes once its unread log has filled a pipe."""
    dask = Dask(tmp_path / "dask", workers=["a"])
    try:
        sl.connect(dask.address).close()
        before = dask.log.read_text().count("Run out-of-band function")
        sl.connect(dask.address).close()
        assert dask.log.read_text().count("Run out-of-band function") - before == 2
    finally:
        dask.kill()


def test_old_client_is_told_to_upgrade_itself(address, monkeypatch):
    with sl.connect(address):
        pass
    for module in ("control.versions", "client.connection.transport"):
        monkeypatch.setattr(f"superlearner.cluster.{module}.PROTOCOL_VERSION", sl.__protocol_version__ - 1)
    with pytest.raises(Unsupported, match="Upgrade this client"):
        sl.connect(address)
    for command in ("doctor", "status"):
        assert "Upgrade this client" in CliRunner().invoke(main, [command, "--address", address]).output
