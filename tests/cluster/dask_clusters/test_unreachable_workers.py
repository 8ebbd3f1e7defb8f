"""A client on a real network that has a route to the scheduler, and none to the worker."""

from contextlib import ExitStack

import pytest

from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.cluster.network_kit import Network, Remote, why_not


@pytest.mark.network
def test_calls_are_relayed_when_packets_to_the_worker_are_dropped(tmp_path):
    if (reason := why_not()) is not None:
        pytest.skip(reason)
    with ExitStack() as stack:
        network = Network()
        stack.callback(network.close)
        network.open(["scheduler", "alpha", "ann"])
        network.cut("ann", "alpha")
        where = lambda name: (network.address(name), network.within(name))
        address = stack.enter_context(dask_by_hand(tmp_path, ["alpha"], where=where))
        ann = Remote(network, "ann", address, {})
        stack.callback(ann.close)
        ann("cluster.actor(__import__('collections').UserList, name='log').append('entry').result(60)")
        assert ann("cluster.actor('log').data") == ["entry"]
