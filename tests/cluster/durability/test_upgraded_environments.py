"""Real clusters that restart after a package has changed."""

import os
import sys
import uuid
from contextlib import contextmanager

import pytest

import superlearner as sl
from superlearner.cluster.storage.bucket import Bucket
from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.s3_kit import BUCKET, options
from tests.support.pace import scaled

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

ROWS = "class Row(bytes): pass"
METERS = """
from superlearner.otp import GenServer

class Meter(GenServer):
    version = {unit!r}

    def init(self):
        return 2

    def code_change(self, old_version, minutes):
        return minutes * 60
"""


def store_class():
    class Store:
        def __init__(self):
            self.rows = []
            self.index = sl.DurableDict()

        def fill(self, count):
            from rows import Row

            self.rows = [Row(os.urandom(1000)) for _ in range(count)]
            self.index.update((number, os.urandom(1000)) for number in range(count))

        def sizes(self):
            return len(self.rows), len(self.index)

    return Store


@pytest.fixture
def library(tmp_path, monkeypatch):
    """Stands for the workers' site-packages."""
    folder = tmp_path / "library"
    folder.mkdir()
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    yield folder
    sys.modules.pop("meters", None)


@pytest.fixture(params=["directory", pytest.param("bucket", marks=pytest.mark.full)])
def storage(request, tmp_path):
    if request.param == "directory":
        return {"state_dir": tmp_path / "state"}
    endpoint = request.getfixturevalue("s3_endpoint")
    return {"state_dir": f"s3://{BUCKET}/{uuid.uuid4().hex}", "storage_options": options(endpoint)}


def segments(state_dir, storage_options=None):
    names = Bucket(state_dir, storage_options).keys("sandboxes") if storage_options else state_dir.rglob("*")
    return [name for name in names if str(name).endswith(".segment")]


@contextmanager
def run_of(folder, storage):
    with dask_by_hand(folder, ["alpha"]) as address, sl.connect(address, **storage) as cluster:
        yield cluster


def test_states_survive_a_missing_module_and_an_upgraded_package(tmp_path, library, storage):
    (library / "rows.py").write_text(ROWS)
    (library / "meters.py").write_text(METERS.format(unit="minutes"))
    with run_of(tmp_path, storage) as cluster:
        cluster.create_sandbox(
            "meter", "meters:Meter", checkpoint=sl.Checkpoint(durability="reply")
        ).checkpoint()
        for name in ("store", "unwanted"):
            cluster.actor(store_class(), name=name, durable=False).fill(500).result(scaled(60))
        (library / "rows.py").unlink()
        for name in ("store", "unwanted"):
            with pytest.raises(sl.SandboxFailed, match="No module named 'rows'"):
                cluster.sandbox(name).restart()

    (library / "rows.py").write_text(ROWS)
    (library / "meters.py").write_text(METERS.format(unit="time in seconds"))
    with run_of(tmp_path, storage) as cluster:
        cluster.sandbox("meter").checkpoint()
        cluster.sandbox("meter").restart()
        assert cluster.sandbox("meter").get_state("Meter") == 120

        cluster.sandbox("store").restart()
        assert cluster.actor("store").sizes().result(scaled(60)) == (500, 500)

        cluster.destroy_sandbox("store")
        assert segments(**storage)
        cluster.destroy_sandbox("unwanted")
        wait_until(lambda: not segments(**storage))
