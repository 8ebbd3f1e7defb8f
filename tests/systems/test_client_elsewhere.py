"""A program on another system uses a Dask cluster on Linux, or a simulated one if its own cannot start."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster.cluster_kit import TLS_PRELOAD

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

CLUSTER = f"""
import sys
from pathlib import Path
from distributed import LocalCluster

with LocalCluster(
    n_workers=2,
    security=True,
    host="127.0.0.1",
    dashboard_address="127.0.0.1:0",
    scheduler_kwargs=dict(preload={TLS_PRELOAD!r}),
) as dask:
    Path("cert.pem").write_text(dask.security.tls_client_cert)
    Path("key.pem").write_text(dask.security.tls_client_key)
    print(dask.scheduler_address, flush=True)
    sys.stdin.read()
"""
CLIENT = """
import sys
from pathlib import Path
import superlearner as sl
from distributed import Security
from tally import Tally

address, state = sys.argv[1:]
keys = Security(tls_ca_file="cert.pem", tls_client_cert="cert.pem", tls_client_key="key.pem", require_encryption=True)
if Path.cwd().drive:
    try:
        sl.connect(address, security=keys, state_dir="state")
    except sl.InvalidSpec as error:
        assert "is not an absolute path on the scheduler" in str(error)
    else:
        sys.exit("a path on a drive was accepted")
with sl.connect(address, security=keys, state_dir=Path(state)) as cluster:
    tally = cluster.actor(Tally, name="tally", durable=True)
    tally.add(40).result()
    large = bytes(range(256)) * 20_000
    assert tally.echo(large).result() == large
    assert isinstance(tally.add("text").exception(), TypeError)
    cluster.sandbox("tally").migrate()
    cluster.chaos.kill_sandbox("tally")
    print("total", tally.add(2).result())
"""
TALLY = """
class Tally:
    total = 0

    def add(self, number):
        self.total += number
        return self.total

    def echo(self, value):
        return value
"""


@pytest.mark.full
def test_a_client_and_the_commands_use_a_linux_cluster_over_tls(system, tmp_path_factory):
    linux = tmp_path_factory.mktemp("linux")
    state = linux / "state"
    (system.folder / "tally.py").write_text(TALLY)
    with subprocess.Popen(
        [sys.executable, "-c", CLUSTER], cwd=linux, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as cluster:
        address = cluster.stdout.readline().strip()
        for file in linux.glob("*.pem"):
            shutil.copy(file, system.folder)
        output = system.script(CLIENT, address, str(state))
        assert output.startswith("total 42\n")
        assert "Traceback" not in output
        assert list(state.glob("sandboxes/tally/*.checkpoint"))

        remote = [
            f"--address={address}",
            "--tls-ca-file=cert.pem",
            "--tls-cert=cert.pem",
            "--tls-key=key.pem",
        ]
        assert "tally" in str(json.loads(system.command("op", "list_sandboxes", *remote)))
        assert "sandbox_created" in system.command("history", *remote)
        assert "healthy" in system.command("status", *remote)
        assert f"{state}, writable by all workers" in system.command("doctor", *remote)

    shutil.copytree(state, system.folder / "copy #1")
    copy = {"SUPERLEARNER_STATE_DIR": f"{system.own_path}/copy #1"}
    assert "sandbox_created" in system.command("history", **copy)
    system.command("history", "--save=run.html", **copy)
    assert "A recorded run" in (system.folder / "run.html").read_text("utf-8")


def test_a_failed_start_names_the_simulation_which_runs_the_readmes_example(system):
    readme = (Path(__file__).parents[2] / "README.md").read_text("utf-8")
    example = readme.partition("```python\n")[2].partition("```")[0]
    refusal = system.script(example, code=1, DASK_SUPERLEARNER__START_TIMEOUT="0.01").splitlines()[-1]
    assert "DaemonFailed: The local cluster was not ready within 0.01 s" in refusal
    assert "SUPERLEARNER_SIMULATED" in refusal
    assert "seat 1\nseat 2\n" in system.script(example, SUPERLEARNER_SIMULATED="1")


@pytest.mark.full
def test_a_token_file_is_written_and_read(system):
    system.command("token", "add", "laptop", "--access=read", "--token-file=tokens.json")
    assert "laptop" in system.command("token", "list", "--token-file=tokens.json")
