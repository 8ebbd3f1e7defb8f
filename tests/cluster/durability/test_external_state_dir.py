"""With a state directory, an externally managed Dask cluster recovers all durable state."""

import os

import pytest
from distributed import Client

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from tests.support.cluster.cluster_kit import dask_by_hand


class Counter:
    def __init__(self):
        self.n = 0

    def increment(self):
        self.n += 1
        return self.n


@pytest.mark.slow
def test_durable_state_survives_scheduler_death(tmp_path):
    state = tmp_path / "state"
    with dask_by_hand(tmp_path, ["a", "b"]) as address:
        with sl.connect(address, state_dir=state) as cluster:
            counter = cluster.actor(Counter, name="counter", durable=True)
            assert [counter.increment().result() for _ in range(3)] == [1, 2, 3]
            with (
                dask_by_hand(tmp_path, ["c"]) as another,
                pytest.raises(sl.InvalidSpec, match="in use by another manager"),
            ):
                sl.connect(another, state_dir=state)
            with pytest.raises(sl.InvalidSpec, match="is already running with state_dir="):
                sl.connect(address, state_dir=tmp_path / "other")
            with Client(address, set_as_default=False) as client:
                pid = client.run_on_scheduler(os.getpid)
        send_signal(pid, SIGKILL)

    with dask_by_hand(tmp_path, ["a", "b"]) as address, sl.connect(address, state_dir=state) as cluster:
        assert cluster.actor("counter").increment().result() == 4
        assert cluster.events(kind="cluster_started")[0].seq == 1  # the history continues too

    # The preload also recovers the state when no client connects, and after a graceful shutdown.
    options = ["--preload", "superlearner.cluster.preload"]
    env = {"DASK_SUPERLEARNER__STATE_DIR": str(state)}
    with (
        dask_by_hand(tmp_path, ["a"], scheduler=options, env=env) as address,
        sl.connect(address) as cluster,
    ):
        assert cluster.actor("counter").increment().result() == 5
