"""A real Dask Gateway with its local backend, on loopback. Its proxy leads only to the scheduler."""

import os
import subprocess
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

import superlearner as sl
from tests.support.cluster.cluster_kit import end
from tests.support.pace import scaled

CONFIG = """
c.DaskGateway.address = "127.0.0.1:0"
c.Proxy.address = c.Proxy.tcp_address = "127.0.0.1:{port}"
c.DaskGateway.backend_class = "dask_gateway_server.backends.local.UnsafeLocalBackend"
c.LocalBackend.clusters_directory = {folder!r}
c.LocalBackend.inherited_environment = {inherited!r}
c.LocalClusterConfig.scheduler_cmd = [{python!r}, "-m", "dask", "scheduler", "--no-dashboard"]
c.LocalClusterConfig.worker_cmd = [{python!r}, "-m", "dask", "worker", "--no-dashboard", "--host", "127.0.0.1"]
"""


class Counter:
    n = 0

    def increment(self):
        self.n += 1
        return self.n

    def gateway_variables(self):
        return [name for name in os.environ if name.startswith("DASK_GATEWAY")]


def use(url):
    """What a user does; in a process of its own, since Gateway's client leaves threads behind."""
    import dask
    from dask_gateway import BasicAuth, Gateway

    from tests.support.cluster.cluster_kit import awaiting, wait_for_nodes

    dask.config.set({"gateway.http-client.proxy": False})
    with (
        Gateway(url, auth=BasicAuth("ann")) as gateway,
        gateway.new_cluster() as there,
        sl.connect(there) as cluster,
    ):
        cluster.scale(2)
        wait_for_nodes(cluster, 2)
        counters = [cluster.actor(Counter, node=node.name, durable=True) for node in cluster.nodes()]
        calls = [counters[0].increment() for _ in range(50)]
        assert [call.result() for call in calls] == list(range(1, 51))
        variables = counters[0].gateway_variables().result()
        assert "DASK_GATEWAY_CLUSTER_NAME" in variables
        assert "DASK_GATEWAY_API_TOKEN" not in variables
        with there.get_client() as client:
            assert client.submit(lambda proxy: proxy.increment().result(), counters[1]).result() == 1

        with awaiting(cluster, "node_forgotten") as forgotten:
            there.scale(1)
            forgotten()
        assert [counter.increment().result() for counter in counters] == [51, 2]
        assert len(cluster.nodes()) == 1
        cluster.adapt(minimum=0, maximum=2)

        with sl.connect(there.scheduler_address, security=there.security) as by_address:
            assert by_address.actor(by_address.sandboxes()[0].id) in counters


def wait_for_proxy(port):
    """The proxy is a process of its own, which may listen and learn its routes after the server has started."""
    deadline = time.monotonic() + scaled(30)
    while time.monotonic() < deadline:
        with suppress(ConnectionError), closing(HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("GET", "/api/version")
            with connection.getresponse() as response:
                if response.status == 200:
                    return
        time.sleep(0.05)
    pytest.fail("The gateway's proxy does not respond.")


@pytest.mark.full
def test_actors_work_behind_a_gateway_and_survive_scaling_down(tmp_path, unused_port):
    config = tmp_path / "gateway.py"
    inherited = [name for name in os.environ if name.startswith(("PATH", "PYTHON", "TMPDIR", "SUPERLEARNER"))]
    config.write_text(
        CONFIG.format(port=unused_port, folder=str(tmp_path), inherited=inherited, python=sys.executable)
    )
    command = [sys.executable, "-m", "dask_gateway_server", "-f", str(config)]
    with subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert any("Dask-Gateway server started" in line for line in server.stderr)
            wait_for_proxy(unused_port)
            user = [sys.executable, __file__, f"http://127.0.0.1:{unused_port}"]
            env = os.environ | {"PYTHONPATH": str(Path(__file__).parents[3])}
            subprocess.run(user, env=env, check=True, timeout=scaled(80))
        finally:
            end([server])


if __name__ == "__main__":
    use(sys.argv[1])
