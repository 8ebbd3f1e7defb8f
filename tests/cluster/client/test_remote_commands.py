"""The commands with ``--address`` or ``--scheduler-file``, on a Dask cluster with TLS."""

import json
import shutil
import subprocess
import sys

import dask
import pytest
from click.testing import CliRunner
from distributed import Client, Security

import superlearner as sl
from superlearner.cli.app import main
from superlearner.cluster.wire.keys import new_keys
from tests.support.cluster.apps import Counter
from tests.support.cluster.cluster_kit import dask_by_hand, end


def run(*words):
    return CliRunner().invoke(main, list(map(str, words)))


@pytest.mark.slow
@pytest.mark.full
def test_commands_operate_a_cluster_from_outside(tmp_path):
    keys, cert, key = new_keys(), tmp_path / "cert.pem", tmp_path / "key.pem"
    cert.write_text(keys["tls_client_cert"])
    key.write_text(keys["tls_client_key"])
    tls = ["--tls-ca-file", str(cert), "--tls-cert", str(cert), "--tls-key", str(key)]
    security = Security(tls_ca_file=str(cert), tls_client_cert=str(cert), tls_client_key=str(key))
    file, state = tmp_path / "scheduler.json", tmp_path / "state"
    with (
        dask_by_hand(tmp_path, ["a"], scheduler=[*tls, "--scheduler-file", str(file)], worker=tls) as address,
        Client(address, security=security, set_as_default=False) as client,
    ):
        client.wait_for_workers(1)
        there = ["--address", address, *tls]
        assert "control plane: not installed" in run("doctor", *there).stdout
        refused = run("status", *there)
        assert (refused.exit_code, "has no superlearner control plane" in refused.stderr) == (1, True)

        with sl.connect(client, state_dir=state) as cluster:
            cluster.create_sandbox("shop", Counter)
            assert [node["name"] for node in json.loads(run("status", "--json", *there).stdout)["nodes"]] == [
                "a"
            ]
            assert "shop" in run("ls", "--scheduler-file", file, *tls).stdout
            assert "sandbox_created" in run("history", "--sandbox", "shop", *there).stdout
            for words in (["op", *there, "get_sandbox", "shop"], ["op", "get_sandbox", "shop", *there]):
                assert '"shop"' in run(*words).stdout

            healthy = run("doctor", *there)
            assert healthy.exit_code == 0, healthy.stdout
            assert "node a: reachable directly" in healthy.stdout
            assert f"state directory: {state}, writable" in healthy.stdout
            with dask.config.set({"superlearner.relay": "always"}):
                assert "node a: reachable through the scheduler" in run("doctor", *there).stdout

            serve = [
                sys.executable,
                "-m",
                "superlearner",
                "serve",
                "--json",
                "--token-file",
                tmp_path / "tokens",
            ]
            with subprocess.Popen([*serve, *there], stdout=subprocess.PIPE, text=True) as server:
                try:
                    url = json.loads("".join(iter(server.stdout.readline, "}\n")) + "}")["url"]
                    url = url.partition("/api")[0]
                    served = run(
                        "op", "get_sandbox", "shop", "--url", url, "--token-file", tmp_path / "tokens"
                    )
                    assert '"shop"' in served.stdout, served.stderr
                finally:
                    end([server])

            cluster.destroy_sandbox("shop")
            shutil.rmtree(state)
            broken = run("doctor", *there)
            assert (broken.exit_code, f"{state} does not exist on the worker" in broken.stdout) == (1, True)


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("status --address tcp://127.0.0.1:1 --scheduler-file FILE", "not both"),
        ("ls --tls-cert FILE", "require --address"),
        ("ls --scheduler-file FILE", "is not a Dask scheduler file"),
        ("status --address tls://127.0.0.1:1", "pass --tls-ca-file"),
        ("status --address gateway://127.0.0.1:1/name", "pass --tls-ca-file"),
        ("status --address tcp://127.0.0.1:1 --tls-cert FILE", "is not encrypted"),
        ("doctor --address 127.0.0.1:1 --tls-ca-file FILE --tls-cert FILE", "must be in PEM format"),
        ("history --address 127.0.0.1:1 --open", "need the cluster's journal"),
        ("serve --address 127.0.0.1:1 --nodes 2", "only to the local cluster"),
    ],
)
def test_conflicting_or_incomplete_options_are_refused_before_connecting(words, says):
    result = run(*(__file__ if word == "FILE" else word for word in words.split()))
    assert result.exit_code == 2
    assert says in result.stderr


@pytest.mark.parametrize(
    ("command", "says"), [("ls", "No Dask scheduler is responding"), ("doctor", "missing  scheduler")]
)
def test_an_unreachable_scheduler_is_reported(command, says, unused_port):
    with dask.config.set({"superlearner.connect-timeout": 0.1}):
        result = run(command, "--address", f"127.0.0.1:{unused_port}")
    assert (result.exit_code, says in result.output) == (1, True)
