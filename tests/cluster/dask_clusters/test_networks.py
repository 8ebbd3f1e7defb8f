"""A Dask cluster in network namespaces, whose links the kernel cuts, behaves as on the fault-injecting transport.

It needs root, `ip`, and a kernel with network namespaces, veth and bridges::

    pytest -m network tests/cluster/dask_clusters/test_networks.py
"""

import contextlib
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

import psutil
import pytest

from tests.support.cluster.cluster_kit import dask_by_hand, end, start_worker
from tests.support.cluster.network_kit import Network, Refused, Remote, why_not

NODES = ("alpha", "beta", "gamma")
LEASE = 2.0
#: Seconds that TCP may take to retransmit after a cut, because of its exponential backoff.
AGAIN = 40.0
VALUE = "cluster.call('shop/counter', 'value', timeout=15, idempotent=True)"
EPOCH = "cluster.sandbox('shop').info().epoch"
INCREMENT = "cluster.call('shop/counter', 'increment', timeout={})"

pytestmark = pytest.mark.network


@pytest.fixture(scope="module", autouse=True)
def possible():
    if (reason := why_not()) is not None:
        pytest.skip(reason)


class Place(NamedTuple):
    """A cluster with a client on a machine of its own, and one on the machine of alpha."""

    network: Network
    ann: Remote
    bob: Remote
    #: Starts a node's worker again.
    start: Callable[[str], subprocess.Popen[str]]


@contextlib.contextmanager
def cluster(folder, **settings: str) -> Iterator[Place]:
    # A busy machine takes its time to start so many processes.
    patience = {"DASK_SUPERLEARNER__CONNECT_TIMEOUT": "60"}
    settings = {"DASK_SUPERLEARNER__LEASE": str(LEASE), **patience, **settings}
    with contextlib.ExitStack() as stack:
        network = Network()
        stack.callback(network.close)
        network.open(["scheduler", *NODES, "ann"])
        where = lambda name: (network.address(name), network.within(name))
        address = stack.enter_context(dask_by_hand(folder, NODES, where=where, env=settings))
        clients = []
        for name in ("ann", "alpha"):
            clients.append(Remote(network, name, address, settings))
            stack.callback(clients[-1].close)
        clients[0]("wait_for_nodes(3)")
        yield Place(network, *clients, partial(start_worker, folder, address, where=where, env=settings))


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("network")) as found:
        yield found


@pytest.fixture
def counter(place):
    """The OS process of a sandbox on alpha whose stored state is 3."""
    place.ann("cluster.create_sandbox('shop', shop(), node='alpha').id")
    place.ann("cluster.sandbox('shop').replace_state('counter', 3)")
    place.ann("cluster.sandbox('shop').checkpoint()")
    assert place.bob(VALUE) == 3
    yield psutil.Process(place.ann("cluster.sandbox('shop').info().pid"))
    place.ann("cluster.destroy_sandbox('shop')")


@pytest.mark.parametrize("how", ["silence", "unplug"])
def test_partitioned_node_is_replaced_and_fences_itself(place, counter, how):
    network, ann, bob, _ = place
    epoch = ann(EPOCH)
    ann("mark()")
    before_cut = time.time()
    getattr(network, how)("alpha")
    after_cut = time.time()
    assert ann(VALUE) == 3, "the client fails over"
    assert ann(EPOCH) == epoch + 1
    assert ann("cluster.sandbox('shop').info().node") in {"beta", "gamma"}
    suspected = ann("wait('node_suspected', 1, node='alpha')")
    lost = ann("wait('node_lost', 1, node='alpha')")
    # Its last heartbeat arrived up to a quarter of its lease before the cut.
    assert before_cut + LEASE / 4 <= suspected <= after_cut + LEASE
    assert before_cut + LEASE * 3 / 4 <= lost <= after_cut + LEASE + 1.0, "not before its lease has expired"
    assert counter.status() == psutil.STATUS_STOPPED, "its node has suspended it without an order"
    with pytest.raises(Refused, match=r"^(CallTimeout|NoConnection|StaleEpoch)"):
        bob(INCREMENT.format(1.0))  # the minority does not serve
    network.plug("alpha")
    for kind in ("node_joined", "node_fenced"):
        ann(f"wait({kind!r}, {AGAIN}, node='alpha')")
    counter.wait(5)
    assert ann("[node.status for node in cluster.nodes()]") == ["up"] * 3
    assert bob(INCREMENT.format(AGAIN)) == 4, "the refused call had no effect"
    assert ann(VALUE) == 4


def test_decisions_pause_without_quorum_and_resume_after_healing(place, counter):
    network, ann, *_ = place
    ann("cluster.create_sandbox('bank', shop(), node='beta').id")
    ann("cluster.sandbox('bank').replace_state('counter', 7)")
    ann("cluster.sandbox('bank').checkpoint()")
    ann("mark()")
    for name in ("beta", "gamma"):
        network.silence(name)
    ann("wait('sandbox_lost', 15, sandbox='bank')")
    assert ann("cluster.status().quorum") is False
    assert ann(INCREMENT.format(5.0)) == 4, "a node with a valid lease keeps serving"
    with pytest.raises(Refused, match=r"^NoQuorum"):
        ann("cluster.create_sandbox('mail', shop())")
    with pytest.raises(Refused, match=r"^NoQuorum"):
        ann("cluster.migrate_sandbox('shop')")
    for name in ("beta", "gamma"):
        network.plug(name)
    ann(f"wait('sandbox_restarted', {AGAIN}, sandbox='bank')")
    for name in ("beta", "gamma"):
        ann(f"wait('node_joined', {AGAIN}, node={name!r})")
    assert ann("cluster.call('bank/counter', 'value', timeout=15)") == 7
    assert ann("cluster.status().quorum") is True
    ann("cluster.destroy_sandbox('bank')")


def test_cut_link_blocks_only_its_users(place, counter):
    network, ann, bob, _ = place
    epoch = ann(EPOCH)
    network.cut("ann", "alpha")
    with pytest.raises(Refused, match=r"^CallTimeout"):
        ann(INCREMENT.format(1.0))
    assert bob(VALUE) == 3
    assert ann("[node.status for node in cluster.nodes()]") == ["up"] * 3
    network.heal("ann", "alpha")
    # The call that timed out was in flight: it is executed before the next one.
    assert ann(INCREMENT.format(AGAIN)) == 5
    assert ann(EPOCH) == epoch


@pytest.mark.timeout(300)
def test_node_exits_after_long_partition_and_can_be_restarted(tmp_path):
    # TCP gives up after 12 s here (in Dask: after 30 s). A Dask worker that has lost its scheduler exits with its
    # nanny, and the machine's process manager has to start another.
    with cluster(tmp_path, DASK_DISTRIBUTED__COMM__TIMEOUTS__TCP="12s") as place:
        ann, network = place.ann, place.network
        ann("cluster.create_sandbox('shop', shop(), node='alpha').id")
        ann("cluster.sandbox('shop').replace_state('counter', 3)")
        ann("cluster.sandbox('shop').checkpoint()")
        worker = psutil.Process(ann("[node.pid for node in cluster.nodes() if node.name == 'alpha'][0]"))
        nanny = worker.parent()
        ann("mark()")
        network.silence("alpha")
        assert ann(VALUE) == 3
        psutil.wait_procs([worker, nanny], timeout=90)
        assert not worker.is_running()
        assert ann(INCREMENT.format(5.0)) == 4
        network.plug("alpha")
        again = place.start("alpha")
        try:
            ann("wait('node_joined', 60, node='alpha')")
            ann("cluster.migrate_sandbox('shop', 'alpha')")
            assert ann(EPOCH) == 3
            assert place.bob(INCREMENT.format(60.0)) == 5
        finally:
            end([again])
