"""Fault injection on an externally started Dask cluster."""

import pytest

import superlearner as sl
from superlearner.errors import Unsupported
from tests.support.cluster.apps import shop
from tests.support.cluster.cluster_kit import dask_by_hand, wait_for_nodes


@pytest.mark.slow
@pytest.mark.full
def test_unsupported_transport_names_the_alternative(tmp_path):
    with dask_by_hand(tmp_path, ["left", "right"]) as address, sl.connect(address) as cluster:
        wait_for_nodes(cluster, 2)
        with pytest.raises(Unsupported, match=r"no fault was injected.*--protocol faulty"):
            cluster.chaos.cut("left", "right")
        with pytest.raises(Unsupported, match="nothing was paused"):
            cluster.chaos.pause_node("left")
        assert cluster.chaos.heal() == []


@pytest.mark.slow
@pytest.mark.full
def test_faulty_transport_allows_link_faults(tmp_path):
    preload = ("--preload", "superlearner.cluster.preload")
    with (
        dask_by_hand(
            tmp_path,
            ["left", "right"],
            scheduler=("--protocol", "faulty", *preload),
            worker=(*preload, "--preload-nanny", preload[1]),
        ) as address,
        sl.connect(address) as cluster,
    ):
        wait_for_nodes(cluster, 2)
        sandbox = cluster.create_sandbox("shop", shop(), node="left")
        with cluster.chaos.cut("left", "client"), pytest.raises(sl.CallTimeout):
            sandbox.call("counter", "increment", timeout=0.3)
        assert sandbox.call("counter", "value", timeout=5) == 1
