"""The manual's first program on externally started Dask clusters, with TLS and over SSH."""

import json
import os
import subprocess
import sys

import pytest
from distributed import Client, LocalCluster, Security, SSHCluster

import superlearner as sl
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.wire import tls
from tests.support.cluster.cluster_kit import TLS_PRELOAD, dask_by_hand, wait_for_nodes
from tests.support.cluster.ssh_kit import SSHD, ssh_server


class Counter:
    def __init__(self, n=0):
        self.n = n

    def increment(self):
        self.n += 1
        return self.n


def counts(cluster):
    """Count with an actor: here, in a task, and after its worker has been retired."""
    wait_for_nodes(cluster, 2)
    counter = cluster.actor(Counter, 41, name="counter", durable=False)
    assert counter.increment().result() == 42
    node = next(node for node in cluster.nodes() if "counter" in node.sandboxes)
    with cluster.get_client() as client:
        assert client.submit(lambda: sl.connect().actor("counter").increment().result()).result() == 43
        assert list(client.retire_workers(workers=[node.address])) == [node.address]
    assert counter.increment().result() == 44


def as_a_script(function, *args):
    """Run a function of this file as a separate script: such Dask clusters leave sockets and processes behind."""
    command = [sys.executable, __file__, function.__name__, json.dumps(args)]
    subprocess.run(command, check=True, env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)})


def count_with_temporary_keys():
    with (
        LocalCluster(
            n_workers=2,
            protocol="tls://",
            security=True,
            dashboard_address="127.0.0.1:0",
            scheduler_kwargs={"preload": TLS_PRELOAD},
        ) as dask,
        sl.connect(dask) as cluster,
    ):
        counts(cluster)


@pytest.mark.slow
@pytest.mark.full
def test_a_local_dask_cluster_with_temporary_keys():
    as_a_script(count_with_temporary_keys)


def socket_modules(server):
    """Return the modules of the socket classes with which a Dask server makes and accepts TLS connections."""
    contexts = servers.connection_args(server)["ssl_context"], servers.listener_args(server)[0]["ssl_options"]
    return {context.sslsocket_class.__module__ for context in contexts}


def protect_a_plain_scheduler():
    # Without workers, because one could be lost as it registers: see TLS_PRELOAD.
    with LocalCluster(n_workers=0, security=True, host="127.0.0.1", dashboard_address="127.0.0.1:0") as dask:
        assert socket_modules(dask.scheduler) == {"ssl"}
        with sl.connect(dask):
            assert socket_modules(dask.scheduler) == {tls.__name__}


@pytest.mark.slow
@pytest.mark.full
def test_connecting_keeps_tls_errors_apart_in_a_plain_scheduler():
    as_a_script(protect_a_plain_scheduler)


@pytest.mark.slow
@pytest.mark.full
def test_commands_with_keys_in_files(tmp_path):
    keys = Security.temporary()
    files = {
        "ca-file": keys.tls_ca_file,
        "cert": keys.tls_client_cert,  # the same for all roles
        "key": keys.tls_client_key,
    }
    options = []
    for name, text in files.items():
        (tmp_path / name).write_text(text)
        options += [f"--tls-{name}", str(tmp_path / name)]
    security = Security(
        tls_ca_file=str(tmp_path / "ca-file"),
        tls_client_cert=str(tmp_path / "cert"),
        tls_client_key=str(tmp_path / "key"),
        require_encryption=True,
    )
    with dask_by_hand(
        tmp_path,
        ["a", None],
        scheduler=[*options, "--protocol", "tls", "--preload", TLS_PRELOAD],
        worker=options,
    ) as address:
        assert address.startswith("tls://")
        with pytest.raises(sl.InvalidSpec, match="pass its keys"):
            sl.connect(address)
        with sl.connect(address, security=security) as cluster:
            counts(cluster)


def count_by_ssh(options):
    """Count on three hosts, which are all this one."""
    here = {"host": "127.0.0.1"}
    with (
        SSHCluster(
            ["127.0.0.1"] * 3,
            connect_options=options,
            scheduler_options={**here, "port": 0, "dashboard_address": "127.0.0.1:0"},
            worker_options={**here, "nthreads": 1},
        ) as dask,
        sl.connect(dask) as cluster,
    ):
        counts(cluster)
        with Client(dask) as client:
            client.shutdown()  # Dask would leave its processes alone for some seconds


@pytest.mark.network
@pytest.mark.skipif(SSHD is None, reason="there is no SSH server")
def test_a_cluster_by_ssh(tmp_path, unused_port):
    pytest.importorskip("asyncssh")
    with ssh_server(tmp_path, unused_port) as options:
        as_a_script(count_by_ssh, options)


if __name__ == "__main__":
    globals()[sys.argv[1]](*json.loads(sys.argv[2]))
