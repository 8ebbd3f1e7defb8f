"""A state directory is a path that the scheduler and every worker share."""

import socket
from pathlib import Path

import pytest
from distributed import Client

import superlearner as sl
from superlearner._util import paths
from superlearner.cluster.client.history import open_history
from superlearner.cluster.storage.probe import why_not_shared
from superlearner.errors import Unsupported
from tests.support.cluster.cluster_kit import dask_by_hand, end, start_worker
from tests.support.cluster.power_cut import wait_until

#: One path, but another directory for each working directory, like a scratch disk on each machine.
SCRATCH = "/proc/self/cwd/state"
COUNTER = "superlearner.cli.demo_app:Counter"


@pytest.mark.parametrize(
    "url", ["s3://key:secret@bucket/state", Path("gs://bucket"), "cache::s3://b", "file:///x"]
)
def test_a_url_never_becomes_a_local_folder(url, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with monkeypatch.context() as patch, socket.create_server(("127.0.0.1", 0)) as scheduler:
        patch.setenv("SUPERLEARNER_STATE_DIR", str(url))
        patch.setenv("SUPERLEARNER_RUNTIME_DIR", str(url))
        for use in (
            lambda: sl.connect(f"tcp://127.0.0.1:{scheduler.getsockname()[1]}", state_dir=url),
            lambda: sl.LocalSandboxManager(url),
            lambda: sl.DualSandboxManager(state_dir=url),
            lambda: open_history(url),
            paths.state_dir,
            paths.runtime_dir,
        ):
            with pytest.raises(sl.InvalidSpec, match="is a URL") as caught:
                use()
            assert "secret" not in str(caught.value)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("path", ["state", "run-12:30/state", "./s3:/bucket", "/data/s3://x"])
def test_a_path_may_contain_a_colon(path):
    assert paths.local_path(path, "state_dir") == Path(path)


@pytest.mark.slow
def test_scheduler_never_runs_without_its_configured_bucket(tmp_path):
    options, env = (
        ["--preload", "superlearner.cluster.preload"],
        {"DASK_SUPERLEARNER__STATE_DIR": "gs://b/state"},
    )
    with (
        dask_by_hand(tmp_path, [], scheduler=options, env=env) as address,
        pytest.raises(sl.InvalidSpec, match="state-dir is a URL"),
    ):
        sl.connect(address)
    assert not (tmp_path / "gs:").exists()


@pytest.mark.full
def test_every_worker_proves_that_it_shares_the_directory(tmp_path):
    elsewhere, workers = tmp_path / "another machine", []
    (elsewhere / "state").mkdir(parents=True)
    with dask_by_hand(tmp_path, []) as address, Client(address, set_as_default=False) as client:
        try:
            workers.append(start_worker(elsewhere, address, "early", ["--no-nanny"]))
            client.wait_for_workers(1, timeout=60)
            with pytest.raises(Unsupported, match="is not shared"):
                sl.connect(address, state_dir=SCRATCH)
            # A shared directory passes without a fingerprint, as on another machine.
            assert list(client.run(why_not_shared, str(tmp_path), None).values()) == [None]
            end([workers.pop()])
            with sl.connect(address, state_dir=SCRATCH) as cluster:

                def alerted():
                    return any("is not shared" in alert.summary for alert in cluster.alerts("firing"))

                workers.append(start_worker(elsewhere, address, "late", ["--no-nanny"]))
                wait_until(alerted)
                with pytest.raises(Unsupported, match=r"Worker late: .* is not shared"):
                    cluster.create_sandbox("shop", COUNTER)
                workers.append(start_worker(tmp_path, address, "good", ["--no-nanny"]))
                client.wait_for_workers(2, timeout=60)
                assert cluster.create_sandbox("shop", COUNTER).info().node == "good"
                end([workers.pop(0)])
                wait_until(lambda: not alerted())
        finally:
            end(workers)
    assert not list((elsewhere / "state").iterdir())
