"""On a Dask cluster without a state directory, durable is never silently temporary."""

import pytest

import superlearner as sl
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.errors import Unsupported
from tests.support.cluster.cluster_kit import dask_by_hand

pytestmark = pytest.mark.slow
REFUSED = r"'tickets' cannot be durable: .* nothing was changed\. .*state_dir=False"


class Tickets:
    def __init__(self, key=None):
        self.sold = 0

    def sell(self):
        self.sold += 1
        return self.sold


def sell(cluster):
    return cluster.actor(Tickets, name="tickets", get_if_exists=True).sell().result(120)


def test_what_is_named_and_durable_is_refused_until_a_client_accepts_its_loss(tmp_path):
    with dask_by_hand(tmp_path, ["a"]) as address, sl.connect(address) as cluster:
        for declare in (
            lambda: sell(cluster),
            lambda: cluster.actors(Tickets, name="tickets"),
            lambda: cluster.create_sandbox("tickets", "superlearner.cli.demo_app:Counter", durable=True),
        ):
            with pytest.raises(Unsupported, match=REFUSED):
                declare()
        assert cluster.sandboxes() == []
        assert cluster.actor(Tickets).sell().result(120) == 1

        plain = cluster.actor(Tickets, name="tickets", durable=False)
        assert plain.sell().result(120) == 1
        for if_exists in ("replace", "reload"):
            with pytest.raises(Unsupported, match=REFUSED):
                cluster.actor(Tickets, name="tickets", if_exists=if_exists)
        with pytest.raises(sl.InvalidSpec, match="cannot adopt one; nothing was changed"):
            sl.connect(address, state_dir=tmp_path / "state")
        assert plain.sell().result(120) == 2

        sl.connect(address, state_dir=False).close()
        assert cluster.actor(Tickets, name="tickets", if_exists="reload").sell().result(120) == 3


def test_an_empty_cluster_adopts_a_state_directory_and_keeps_its_clients(tmp_path):
    state = tmp_path / "state"
    with dask_by_hand(tmp_path, ["a"]) as address, sl.connect(address) as early:
        early.actor(Tickets, name="tickets", durable=False)
        early.destroy_sandbox("tickets")
        in_use = StateDirectory(state)
        in_use.lock()
        with pytest.raises(sl.InvalidSpec, match="in use by another manager"):
            sl.connect(address, state_dir=state)
        in_use.close()
        with pytest.raises(Unsupported, match=REFUSED):
            sell(early)

        with sl.connect(address, state_dir=state) as cluster:
            assert sell(cluster) == 1
        assert sell(early) == 2
        with pytest.raises(sl.InvalidSpec, match="already running with state_dir="):
            sl.connect(address, state_dir=False)
    with sl.Cluster(nodes=1, state_dir=state) as cluster:
        assert sell(cluster) == 3


def test_true_is_not_a_state_directory():
    with pytest.raises(sl.InvalidSpec, match="must be a path, an s3:// URL or False"):
        sl.connect("tcp://127.0.0.1:1", state_dir=True)
